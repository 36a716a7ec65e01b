"""Synchronization watches the accounts of users whom it has never adopted. With OpenLDAP and Samba."""

import asyncio
from contextlib import asynccontextmanager, closing

import pytest

from cluster.state.staff.records import STAFF as STAFF_ROLES
from connectors.directory.unmatched import entries_by_name, state_of
from connectors.directory.users import Entry
from connectors.lease import run_under_lease
from tests.support.directory import examples, openldap, samba
from tests.support.directory.examples import PEOPLE, STAFF
from tests.support.directory.hidden import Connector, domain
from tests.support.directory.servers import ldif, modification
from tests.support.rules.organization import organization, problems, unmigrated_node
from watchword.errors import InvalidArgument
from watchword.v1.administration_pb2 import ROLE_OPERATOR
from watchword.v1.identities_pb2 import AccountState

__all__ = ["domain"]  # fixtures

pytestmark = pytest.mark.timeout(300)
FORMER = f"ou=former,{openldap.BASE}"
LEAVER = "a leaver is enabled"


def leaver(name):
    entry = ldif(f"uid={name},{FORMER}", "inetOrgPerson", uid=name, cn=name, sn=name, nsAccountLock="TRUE")
    return entry.replace("\n\n", "\nobjectClass: extensibleObject\n\n")


@asynccontextmanager
async def with_leavers(folder, names, most=500, node=None):
    """The item selects only Anna. The leavers have tokens, and disabled accounts outside the base."""
    units = (ldif(each, "organizationalUnit") for each in (PEOPLE, FORMER))
    entries = "".join((*units, examples.entry("anna"), *map(leaver, names)))
    with closing(await asyncio.to_thread(openldap.Slapd, folder, entries, most)) as slapd:
        async with organization(folder, node) as org:
            for name in (*names, "anna", "guest"):
                await org.add(name)
            text = examples.ldap(slapd).partition("[[items]]")[0] + f'base = "{PEOPLE}"\n[[items]]\nname = "all"'
            yield org, slapd, Connector(org, folder, openldap.READER_PASSWORD, text)


async def test_status_names_a_leaver_and_a_run_disables_the_leaver_once_the_version_has_risen(tmp_path):
    async with with_leavers(tmp_path, ["lena", "otto"], node=unmigrated_node()) as (org, slapd, connector):
        await org.operator.set_user_role("lena", ROLE_OPERATOR)
        await connector.sync()
        assert await org.verify("lena", "vpn") == "ACCEPTED"
        assert problems(org) == ["account_disabled", "staff_unmatched"]
        assert "are disabled (lena, otto): let the cluster's version rise" in connector.status()
        assert "nor local (lena)" in connector.status()

        await org.raise_version()
        await connector.sync(full=False)
        assert await org.verify("lena", "vpn") == "DISABLED", LEAVER
        assert await connector.enabled() == {"anna", "guest"}
        assert problems(org) == ["staff_unmatched"]

        # Nothing is logged while nothing changes.
        index, found = org.node.state.changed_index, {"lena": AccountState.ACCOUNT_STATE_DISABLED}
        await org.role("connector").report_accounts("directory", 1, found)
        assert org.node.state.changed_index == index
        for wrong in ({"lena": 9}, dict.fromkeys(map(str, range(101)), 1)):
            with pytest.raises(InvalidArgument, match="at most 100"):
                await org.role("connector").report_accounts("directory", 1, wrong)

        slapd.change(modification(f"uid=lena,{FORMER}", "nsAccountLock") + f"dn: uid=otto,{FORMER}\nchangetype: delete")
        await connector.sync(full=False)
        assert await org.verify("lena", "vpn") == "ACCEPTED"
        assert await connector.enabled() == {"anna", "guest", "lena"}, LEAVER
        await org.operator.enable_user("otto")
        await org.operator.set_local("lena")
        await connector.sync(full=False)
        assert problems(org) == ["account_overridden"]


async def test_leavers_neither_need_an_approval_nor_wait_for_one(tmp_path):
    names = [f"leaver{number}" for number in range(105)]
    async with with_leavers(tmp_path, names, node=unmigrated_node()) as (org, slapd, connector):
        connector.departures_max = 0
        slapd.change(examples.entry("berta"))
        await connector.sync()
        await org.raise_version()
        assert (await connector.sync()).waiting is None
        assert await connector.enabled() == {"anna", "berta", "guest"}, LEAVER

        slapd.change(f"dn: uid=berta,{PEOPLE}\nchangetype: delete\n\n" + leaver("guest"))
        assert (await connector.sync()).waiting is not None
        assert await connector.enabled() == {"anna", "berta"}, LEAVER


def passed_on(name, *, is_selected=True):
    new = examples.entry(name) if is_selected else leaver(name).replace("TRUE", "FALSE")
    return f"dn: uid={name},{FORMER}\nchangetype: delete\n\n{new}"


async def test_a_selected_namesake_is_a_successor_within_departures_max(tmp_path):
    async with with_leavers(tmp_path, ["lena", "otto", "paul"]) as (org, slapd, connector):
        await org.operator.set_user_role("lena", ROLE_OPERATOR)
        await connector.sync()
        slapd.change(passed_on("lena") + passed_on("otto", is_selected=False))
        connector.departures_max = 0
        waiting = (await connector.sync(full=False)).waiting
        assert (waiting.departures, await connector.enabled()) == (1, {"anna", "guest"}), LEAVER
        await org.operator.approve_connector("directory", waiting.run)
        assert examples.done(await connector.sync(full=False)) == {"remove": ["lena"], "add": ["lena"]}
        assert [await org.verify(each, "vpn") for each in ("lena", "otto")] == ["NO_TOKEN", "DISABLED"], LEAVER
        assert org.node.state.count(STAFF_ROLES) == 0

        slapd.change(passed_on("paul"))
        await connector.sync(by_names=True)
        assert await org.verify("paul", "vpn") == "ACCEPTED"


async def test_an_account_is_learned_for_a_user_whom_the_last_release_has_disabled(tmp_path):
    async with with_leavers(tmp_path, ["lena", "otto"]) as (org, slapd, connector):
        client, found = org.role("connector"), dict.fromkeys(("lena", "otto"), AccountState.ACCOUNT_STATE_DISABLED)
        org.node.now_ms += 1000
        await run_under_lease(client, "directory", lambda lease: client.report_accounts(lease.name, lease.epoch, found))
        slapd.change(passed_on("otto"))
        (problem,) = (each for each in (await connector.sync()).problems if each.who == "otto")
        assert "a disabled user has this name" in problem.where
        slapd.change(modification(f"uid=lena,{FORMER}", "nsAccountLock"))
        await connector.sync()
        assert [await org.verify(each, "vpn") for each in ("lena", "otto")] == ["ACCEPTED", "DISABLED"], LEAVER
        await org.operator.enable_user("otto")
        assert examples.done(await connector.sync()) == {"add": ["otto"]}
        assert await org.verify("otto", "vpn") == "ACCEPTED"


async def test_a_refused_search_is_a_problem_and_does_not_stop_the_run(tmp_path):
    async with with_leavers(tmp_path, ["lena", "otto", "paul"], most=2) as (org, _, connector):
        assert examples.done(await connector.sync()) == {"add": ["anna"]}
        assert problems(org) == ["directory_unwatched"]


@pytest.mark.long
async def test_active_directory_finds_disabled_and_expired_accounts_under_each_spelling(domain, tmp_path):
    async with organization(tmp_path) as org:
        for name in ("carl", "carl@example.test", "example\\carl", "other\\carl", "dora"):
            await org.add(name, token=False)
        connector = Connector(org, tmp_path, samba.READER_PASSWORD, examples.active_directory(domain))
        await connector.sync()
        assert {each for each in await connector.enabled() if "carl" in each or each == "dora"} == {
            "other\\carl",
            "dora",
        }
        domain.change(modification(f"CN=Dora,{STAFF}", "accountExpires", "131000000000000000"))
        await connector.sync(full=False)
        assert "dora" not in await connector.enabled()

        await org.add("example.test\\carl", token=False)  # as release 0.6.0 disables a user, without an ID
        client, found = org.role("connector"), {"example.test\\carl": AccountState.ACCOUNT_STATE_DISABLED}
        await run_under_lease(client, "directory", lambda lease: client.report_accounts(lease.name, lease.epoch, found))
        await connector.sync()
        leavers = await client.list_unmatched_leavers()
        assert leavers["example.test\\carl"] == leavers["carl"] != set()


@pytest.mark.parametrize(
    ("name", "accounts", "expected"),
    [
        ("anna", [False], "DISABLED"),
        ("anna@corp.example", [False], "DISABLED"),
        ("corp\\anna", [False], "DISABLED"),
        ("anna@other.example", [False], "MISSING"),
        ("private@example.org", [False], "MISSING"),
        ("anna", [False, False], "DISABLED"),
        ("anna", [False, True], "ENABLED"),
        ("anna", [False, None], "UNSPECIFIED"),
        ("anna", [], "MISSING"),
    ],
)
def test_a_name_is_disabled_only_if_every_account_that_has_it_is(name, accounts, expected):
    values = {"uid": ("Anna",), "mail": ("private@example.org",)}
    entries = [Entry("id", values, enabled, "uid=Anna,dc=corp,dc=example") for enabled in accounts]
    assert state_of(entries_by_name([name], entries, ["uid"])[name]) == AccountState.Value(f"ACCOUNT_STATE_{expected}")
