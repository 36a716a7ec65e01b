"""Asking only about changed users, and comparing page by page, give the same results as comparing all at once."""

import asyncio
import time
from collections import Counter
from contextlib import asynccontextmanager, closing
from functools import partial
from random import Random

import pytest

from cluster.services.rules import rules
from cluster.state.core import copy_on_write
from cluster.state.users import reads
from connectors.directory import cluster, comparing, reading
from connectors.directory.account_marks import ldap_time
from connectors.directory.comparing import Comparing
from connectors.directory.configuration import load_configuration
from connectors.directory.hidden_members import certain_users, possible_ids
from connectors.directory.options import AttributeOptions, ItemOptions
from connectors.directory.plan import KnownUser, plan, still_enabled
from connectors.directory.rule_groups import follow_groups
from connectors.directory.users import Entry, UserDetails
from connectors.lease import run_under_lease
from demo.directory.server import LdapServer
from tests.support.directory.hidden import Connector
from tests.support.rules import directory
from tests.support.rules.examples import rule
from tests.support.rules.organization import organization
from watchword.client import Client
from watchword.errors import InvalidArgument
from watchword.v1.administration_pb2 import TOKEN_TYPE_HOTP
from watchword.v1.identities_pb2 import USER_SELECTION_UNMATCHED

DIFFERS = "the result differs"
BASE, LONG_AGO = "dc=example", "20200101000000Z"
ATTRIBUTES = AttributeOptions(user_name=("uid",))
ITEMS = (ItemOptions("first", group="one"), ItemOptions("second", group="two", enabled=False), ItemOptions("third"))
SITE = """[directory]
kind = "ldap"
servers = ["ldap://127.0.0.1:{port}"]
allow_plain = true
bind_name = "cn=reader,dc=example"
password = "file:password"
[[items]]
name = "sales"
filter = "(ou=sales)"
group = "sales"
[[items]]
name = "staff"
filter = "(|(ou=sales)(ou=office))"
group = "staff"
"""


def untidy(random):
    """Entries and users whose IDs and names collide in every way."""
    ids, names = [f"id{number}" for number in range(12)], [f"name{number}" for number in range(12)]

    def entry(number):
        name = random.choice([*names, ""]) if random.random() < 0.2 else names[number]
        values = {"uid": (name,), "mail": (random.choice(["a@example.org", "b@example.org", "wrong"]),)}
        return Entry(ids[number] if random.random() < 0.95 else "", values, random.choice([True, True, False, None]))

    entries = [entry(number % 12) for number in range(14)]
    found = [(item, random.sample(entries, random.randrange(8))) for item in ITEMS]
    possible = {ITEMS[0]: random.sample(entries, 6)} if random.random() < 0.3 else {}
    first, second = random.sample(range(12), 2)
    names[first], names[second] = names[second], names[first]
    known = [
        KnownUser(ids[number], names[number], person, left_ms=random.choice([0, 0, 0, 1, 99]))
        for number in random.sample(range(12), random.randrange(13))
        for person in [UserDetails(enabled=random.random() < 0.7, mail="a@example.org", group="one")]
    ]
    return found, possible, known


def test_the_pages_do_not_change_the_result(monkeypatch):
    monkeypatch.setattr(comparing, "NEW_AT_ONCE", 2)
    for seed in range(1_500):
        found, possible, known = untidy(random := Random(seed))
        examined = {f"id{random.randrange(12)}" for _ in range(4)} if seed % 2 else None
        planner = partial(plan, now_ms=100, remove_after_ms=50, examined=examined, by_names=seed % 5 == 0)
        desired = certain_users(found, possible, ATTRIBUTES, known)
        undecided = possible_ids(possible) - desired.people.keys()
        decided = [each for each in known if each.user_id not in desired.unidentified and each.id not in undecided]
        problems = Counter((*desired.problems, *(() if examined else still_enabled(desired.people, decided))))

        paged, size = Comparing(found, possible, ATTRIBUTES, examined, planner), random.randrange(1, 5)
        for start in range(0, len(known), size):
            paged.add(known[max(0, start - 1) : start + size])  # some come twice
        assert Counter(paged.finish()) == Counter(planner(desired.people, decided)), f"{DIFFERS} with seed {seed}"
        assert (Counter(paged.problems), paged.people, paged.known) == (problems, len(desired.people), len(decided))


class Accounts(LdapServer):
    """A directory with two groups. Their members change with their lists, and with names and primary groups."""

    def __init__(self, count):
        self.accounts, self._made, self.listed = {}, 0, {"vpn": ["user1"], "wiki": ["user2"]}
        for number in range(count):
            self.add(f"user{number}")
        self.grow_old()

    def add(self, name):
        self._made += 1
        self.accounts[key := f"id-{self._made}"] = {}
        self.change(key, uid=name, ou="office", gidNumber="1")

    def change(self, key, **values):
        self.accounts[key] |= values | {"modifyTimestamp": ldap_time(time.time())}

    def grow_old(self):
        for each in self.accounts.values():
            each["modifyTimestamp"] = LONG_AGO
        self.publish()

    def publish(self):
        entries = {
            "": {"objectClass": ["top"], "namingContexts": [BASE]},
            BASE: {"objectClass": ["domain"]},
            f"cn=reader,{BASE}": {"objectClass": ["applicationProcess"]},
        }
        for number, name in enumerate(("vpn", "wiki"), 1):
            group = {"cn": [name], "entryUUID": [name], "gidNumber": [str(number)], "memberUid": self.listed[name]}
            entries[f"cn={name},{BASE}"] = {"objectClass": ["posixGroup"], **group}
        for key, each in self.accounts.items():
            values = {name: [value] for name, value in each.items()}
            entries[f"cn={key},{BASE}"] = {"objectClass": ["person"], "entryUUID": [key], **values}
        super().__init__(entries, "secret")

    def change_one(self, random):
        key = random.choice([*self.accounts])
        free = random.choice(sorted({f"user{n}" for n in range(40)} - {each["uid"] for each in self.accounts.values()}))
        match random.randrange(9):
            case 0:
                self.add(free)
            case 1:
                del self.accounts[key]
            case 2:
                self.add(self.accounts.pop(key)["uid"])
            case 3:
                self.change(key, uid=free)
            case 4:
                self.change(key, nsAccountLock=random.choice(["true", "false"]))
            case 5:
                self.change(key, ou=random.choice(["sales", "office", "former"]))
            case 6:
                self.change(key, gidNumber=random.choice("123"))
            case 7:
                self.listed[random.choice(["vpn", "wiki"])] = [f"user{random.randrange(20)}" for _ in range(3)]
            case _:
                self.change(key, mail=f"{random.randrange(100)}@example.org")
        self.publish()


@asynccontextmanager
async def synchronized(folder, accounts):
    folder.mkdir(exist_ok=True)
    with closing(await asyncio.start_server(accounts.serve, "127.0.0.1", 0)) as server:
        async with organization(folder) as org:
            connector = Connector(org, folder, "secret", SITE.format(port=server.sockets[0].getsockname()[1]))
            await org.apply_unchecked(rule('groups = ["vpn", "wiki"]'))
            await connector.sync()
            yield connector


async def state_of(connector):
    """The users and the memberships. Each user then gets a token, which shows later whether it is the same user."""
    operator, users = connector.org.operator, {}
    for each in (await operator.list_users()).users:
        users[each.user_id] = (each.source.id, bool(each.source.left_ms), each.state, each.person, each.token_count)
        if not each.token_count:
            await operator.add_token(each.user_id, TOKEN_TYPE_HOTP)
    return users, await connector.org.role("connector").list_memberships("directory")


async def groups_of_accounts(connector, accounts):
    stored = await connector.org.role("connector").list_memberships("directory")
    return {each["uid"]: stored.get(each["uid"]) for each in accounts.accounts.values()}


@pytest.mark.parametrize("seed", [0, *(pytest.param(seed, marks=pytest.mark.long) for seed in range(1, 20))])
async def test_changes_and_then_a_full_run_end_like_a_full_run_alone(tmp_path, monkeypatch, seed):
    for name, size in (("PAGE_SIZE", 9), ("ASKED", 2), ("ACCOUNTS_A_CALL", 1)):
        monkeypatch.setattr(cluster, name, size)
    random, accounts, applied = Random(seed), Accounts(16), 0
    async with synchronized(tmp_path / "both", accounts) as both, synchronized(tmp_path / "full", accounts) as full:
        for _ in range(12 if seed else 4):
            assert await state_of(both) == await state_of(full), DIFFERS
            before = set(accounts.accounts)
            for _ in range(random.randrange(1, 5)):
                accounts.change_one(random)
            changes = await both.sync(full=False)
            assert not changes.full
            applied += len(changes.changes)
            accounts.grow_old()
            early = await groups_of_accounts(both, accounts)
            client = both.org.role("connector")
            await run_under_lease(client, "directory", partial(follow_groups, client, load_configuration(both.file)))
            assert early == await groups_of_accounts(both, accounts), "reading all members has found other groups"
            left, _ = await both.sync(), await full.sync()
            assert not left.changes or before - accounts.accounts.keys(), "a change has waited for the full run"
        assert await state_of(both) == await state_of(full), DIFFERS
    assert applied


async def test_one_change_lists_no_other_users_and_many_departures_still_wait(tmp_path, monkeypatch):
    monkeypatch.setattr(cluster, "ACCOUNTS_A_CALL", 10)
    async with synchronized(tmp_path, accounts := Accounts(40)) as connector:
        connector.departures_max, seen, get_user = '"10%"', set(), reads.get_user
        monkeypatch.setattr(reads, "get_user", lambda state, name, *at: seen.add(name) or get_user(state, name, *at))
        accounts.change("id-8", uid="renamed", gidNumber="2")
        accounts.publish()
        assert len((await connector.sync(full=False)).changes) == 1
        assert seen <= {"user7", "renamed"}, "other users were listed"
        stored = await connector.org.role("connector").list_memberships("directory")
        assert (len(stored), stored["renamed"]) == (40, {"wiki"})
        for first, count, waits in ((10, 4, False), (20, 5, True)):
            accounts.grow_old()
            for number in range(first, first + count):
                accounts.change(f"id-{number}", ou="former")
            accounts.publish()
            compared = await connector.sync(full=False)
            assert (compared.full, bool(compared.waiting)) == (False, waits), "the limit is another one"
        assert len(await connector.enabled()) == 36


async def test_a_changed_account_is_the_only_member_that_is_read_unless_its_groups_change(tmp_path, monkeypatch):
    async with synchronized(tmp_path, accounts := Accounts(9)) as connector:
        seen, entry_of = set(), reading.Ldap._entry_of
        monkeypatch.setattr(reading.Ldap, "_entry_of", lambda *each: seen.add(each[1].text("uid")) or entry_of(*each))
        asked, list_memberships = [], Client.list_memberships

        async def recorded(*arguments, **options):
            asked.append(options)
            return await list_memberships(*arguments, **options)

        monkeypatch.setattr(Client, "list_memberships", recorded)
        accounts.change("id-8", mail="new@example.org")
        accounts.publish()
        assert len((await connector.sync(full=False)).changes) == 1
        assert seen == {"user7"}, "unchanged members were read"
        assert asked == [{"user_ids": ["user7"]}], "the groups of other accounts were listed"
        accounts.change("id-8", gidNumber="3")
        accounts.publish()
        await connector.sync(full=False)
        assert "user7" not in await connector.members(), "a changed membership was missed"


async def test_a_node_lists_the_groups_of_the_named_accounts_only(tmp_path, monkeypatch):
    monkeypatch.setattr(cluster, "ASKED", 2)
    monkeypatch.setattr(rules, "PAGE_BYTES", 1)
    async with organization(tmp_path) as org:
        connector, client = await directory.Connector.of(org), org.role("connector")
        await connector.store_groups({f"user{number}": [f"group{number}"] for number in range(9)}, ())
        found = await cluster.memberships_among(client, "directory", ["user7", "user1", "user4", "none", "", "x" * 257])
        assert found == {f"user{number}": {f"group{number}"} for number in (1, 4, 7)}, DIFFERS
        assert await cluster.memberships_among(client, "directory", [""]) == {}
        with pytest.raises(InvalidArgument, match="at most 100"):
            await client.list_memberships("directory", user_ids=map(str, range(101)))


async def test_a_nodes_answers_follow_the_changes(tmp_path, monkeypatch):
    """The tables grow so much that records move to other pieces."""
    monkeypatch.setattr(copy_on_write, "RECORDS_PER_PIECE", 1)
    monkeypatch.setattr(copy_on_write, "PIECES_MIN", 2)
    monkeypatch.setattr(cluster, "ACCOUNTS_A_CALL", 1)
    random, unmatched, bound, stored = Random(0), set(), set(), {}
    async with organization(tmp_path) as org:
        connector, client = await directory.Connector.of(org), org.role("connector")
        for _ in range(30):
            name = f"user{random.randrange(15)}"
            if name in bound or (name in unmatched and random.random() < 0.5):
                await org.operator.delete_user(name)
                unmatched, bound = unmatched - {name}, bound - {name}
            elif name in unmatched:
                assert not await connector.put(name, f"id-{name}")
                unmatched, bound = unmatched - {name}, bound | {name}
            else:
                await org.operator.add_user(name)
                unmatched.add(name)
            expected = stored | {"other": frozenset({"vpn"})}
            groups = {f"account{random.randrange(300)}": random.sample("abc", random.randrange(3)) for _ in range(9)}
            await connector.store_groups(groups, ())
            stored = await client.list_memberships("directory")
            assert await cluster.stored_memberships(client, "directory", expected) == stored, DIFFERS
            assert await client.select_users(USER_SELECTION_UNMATCHED) == sorted(unmatched), DIFFERS
