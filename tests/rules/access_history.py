"""Things that move a company's state, and the promises about access that hold after each of them.

1. Nobody gains access, an exemption or a weaker method, unless a step has granted it or its review has reported it.
2. After a synchronization, no user with a disabled account is admitted, unless an operator has enabled that user.
3. After `site revert`, the permitted groups admit whom they admitted in that revision.
4. `rejoin --yes` destroys no device that the old side could have restored.
5. Sessions of single sign-on keep the promises in `session_history`.
6. A leaver's token works again only if the same account or an operator enables the user, whoever gets the name.

The judge is what front ends are told, never the review. To add an operation, write a method and list it in `choices`.
"""

import asyncio
import json
from collections import Counter
from collections.abc import AsyncIterator, Callable, Iterable, Iterator
from contextlib import asynccontextmanager, contextmanager, nullcontext, suppress
from copy import deepcopy
from dataclasses import dataclass, field
from random import Random
from typing import Any
from unittest import mock

import pytest
import tomli_w

from cluster.state.genesis import FIRST_SETTINGS
from cluster.state.invariants import find_violations
from cluster.state.restored_state import Options, Successor, reincarnate
from cluster.state.tokens.records import TOKENS
from cluster.state.users.records import DELETED_USERS
from connectors.directory.configuration import load_configuration
from connectors.directory.daemon import _new_groups
from connectors.directory.rule_groups import follow_groups
from connectors.directory.run import synchronise
from connectors.lease import run_under_lease
from demo.directory.entries import BASE, SERVICE_ACCOUNT
from factors.otp import Algorithm, Otp, code_at
from frontends.site.reading import parse_site_file
from tests.rules.session_history import SessionHistory
from tests.support.radius.in_process import written
from tests.support.rules.consoles import console_of, operator_with_passkey
from tests.support.rules.organization import ORIGIN, Organization, organization
from tests.support.services.site import RecordingNode
from tests.support.sign_in.directory import SERVICE_PASSWORD, Account, Directory, Group
from tests.support.state.fixtures import reloaded
from tests.support.state.former_side import compare_sides
from tests.support.state.restored import MEMBER
from tools.failover import repeating
from watchword.access import AccessContext
from watchword.errors import FailedPrecondition, InvalidArgument, NotFound
from watchword.v1.administration_pb2 import TOKEN_TYPE_TOTP, USER_STATE_ENABLED, User

OF_SITE = ("vpn", "wiki")
APPLICATIONS = (*OF_SITE, "shop")  # the shop's front end is not in the site file, and takes passkeys
WITH_SESSIONS = ("wiki", "shop")
LOCAL = ("Contractors", "Admins")
GROUPS = ("VPN", "directory:Wiki", "directory:Leavers", *(f"local:{each}" for each in LOCAL))
LIMITS = ((), (), ("VPN",), ("directory:Wiki",), ("directory:Wiki", "local:Admins"), ("local:Admins",))
EFFECTS = (
    {"action": "deny"},
    {"action": "deny"},
    {"action": "skip"},
    {"methods": ["passkey"]},
    {"methods": ["passkey"], "continue": True},
    {"unenrolled": "allow"},
    {},
)
STEP_MS = 10 * 60_000
OPERATOR = "olga"
UNSELECTED = "guests"  # a department that no item selects
ACCESS, EXEMPTION, CODE = "access", "exemption", "code"
OUTSIDER = "outsider"  # refused by the permitted groups

Grants = set[tuple[str, str]]  # pairs of an application and one of the words above


@dataclass
class Books:
    """What each person may have. A person is an account's ID, or the name of a user without an account."""

    entitled: dict[str, Grants] = field(default_factory=dict)
    unsynchronized: set[str] = field(default_factory=set)  # the directory has granted them something
    away: set[str] = field(default_factory=set)  # they were deleted, and no synchronization has seen them since
    overridden: set[str] = field(default_factory=set)
    leavers: dict[bytes, str] = field(default_factory=dict)  # by a token's secret: the account that has disabled it
    outsiders: dict[int, dict[str, Grants]] = field(default_factory=dict)  # by revision of the site file

    def grant(self, persons: Iterable[str]) -> None:
        for person in [*persons]:
            for each in (self.entitled, *self.outsiders.values()):
                each.pop(person, None)


class AccessHistory:
    """`printed` returns what the commands have printed since its last call. `seen` counts what has happened."""

    def __init__(self, org: Organization, printed: Callable[[], tuple[str, str]], random: Random) -> None:
        self.org, self._operator, self._printed, self._random = org, org.operator, printed, random
        self.directory, self._books = Directory(), Books()
        self._users: dict[str, User] = {}
        self._secrets: dict[str, bytes] = {}  # by token ID
        self._deleted: set[str] = set()
        self._tokenless: set[str] = set()
        self._before_failover: tuple[Any, Books] | None = None
        self.old_side: Any = None
        self._steps: list[str] = []
        self.seen = Counter[str]()
        self.sessions = SessionHistory(org, self.seen)

    @asynccontextmanager
    async def running(self, folder: Any) -> AsyncIterator[AccessHistory]:
        async with await asyncio.start_server(self.directory.serve, "127.0.0.1", 0) as server:
            await self._start(folder, server.sockets[0].getsockname()[1])
            yield self

    async def _start(self, folder: Any, port: int) -> None:
        self._folder, self._passkey = folder, await operator_with_passkey(self.org)
        await self._operator.set_local(OPERATOR)
        await self.sessions.start()
        ldap = {"kind": "ldap", "servers": [f"ldap://127.0.0.1:{port}"], "allow_plain": True, "base": BASE}
        ldap |= {"bind_name": SERVICE_ACCOUNT}
        options = {"attributes": {"user_name": ["userPrincipalName"]}, "departures_max": 1000}
        options |= {"items": [{"name": "all", "base": BASE, "filter": f"(&(objectClass=person)(!(ou={UNSELECTED})))"}]}
        written(folder / "reader", SERVICE_PASSWORD)
        own = {"profile": str(self.org.profile("connector")), "directory": ldap | {"password": "file:reader"}}
        self._connector = load_configuration(written(folder / "directory.toml", tomli_w.dumps(own | options)))
        vpn = {"kind": "radius", "addresses": ["192.0.2.1"], "secret": "secret:vpn", "password": "ldap"}
        wiki = {"kind": "oidc", "redirect_uris": ["https://wiki.example.org/back"], "secret": "secret:wiki"}
        wiki |= {"first_factor": "directory", "single_sign_on": True}
        site = {"directory": ldap | options | {"password": "secret:reader"}, "web": {"address": ORIGIN}}
        site |= {"applications": {"vpn": vpn, "wiki": wiki}}
        for name in ("reader", *OF_SITE):
            await self._operator.set_secret(name, b"s" * 32, 0)
        for name in ("VPN", "Wiki", "Leavers"):
            self._new_group(name, [])
        for _ in range(3):
            await self.hire()
        self.directory.publish()
        await self._run("site", "apply", self._file(site))
        await self.do(self.synchronize)

    # The judge

    async def do(self, operation: Any, *arguments: Any) -> Any:
        self.org.node.now_ms += STEP_MS
        self._steps.append(f"{operation.__name__}{arguments}")
        try:
            result = await operation(*arguments)
            self.directory.publish()
            await self._judge()
            if await self._read_groups():  # as the connector does within seconds
                await self._judge()
            await self._settle()
        except Exception as error:
            error.add_note("\n".join(self._steps))
            raise
        self.seen[operation.__name__] += 1
        return result

    async def _judge(self) -> None:
        books = self._books
        self._users = {each.user_id: each for each in (await self._operator.list_users()).users}
        del self._users[OPERATOR]
        self.decided = {name: await self._decisions(name) for name in self._users}
        by_code = {name: [e for e in APPLICATIONS if (e, CODE) in each] for name, each in self.decided.items()}
        await self.sessions.check(self._users, by_code, [*WITH_SESSIONS])
        books.grant(books.unsynchronized)
        for name, decided in self.decided.items():
            grants = {each for each in decided if each[1] != OUTSIDER}
            gained = grants - books.entitled.get(self._person(name), grants)
            assert not gained, f"{name} has gained {sorted(gained)}"

    async def _settle(self) -> None:
        """From now on, everyone is entitled to no more than they have."""
        books, revision = self._books, (await self._operator.get_site()).revision
        present = {self._person(name): each for name, each in self.decided.items()}
        present = {person: each for person, each in present.items() if person not in books.away | books.unsynchronized}
        books.entitled |= {person: {e for e in each if e[1] != OUTSIDER} for person, each in present.items()}
        books.outsiders[revision] = {person: _outside(each) for person, each in present.items() if each}

    async def _secret_of(self, name: str) -> bytes | None:
        tokens = [each.token_id for each in (await self._operator.get_user(name)).tokens]
        return next((self._secrets[each] for each in reversed(tokens) if each in self._secrets), None)

    async def _decisions(self, name: str) -> Grants:
        found: Grants = set()
        secret = await self._secret_of(name)
        (self._tokenless.discard if secret else self._tokenless.add)(name)
        for application in APPLICATIONS:
            required = await self.org.assess(name, application)
            if required.kind == "DENY":
                found |= {(application, OUTSIDER)} if required.rule == "permitted_groups" else set()
            elif not required.disabled:
                found |= {(application, ACCESS), *[(application, EXEMPTION)] * (required.kind == "ACCEPT")}
            if secret and await self._accepts_code(name, secret, application):
                assert secret not in self._books.leavers, f"the token of the leaver {name} works again"
                found.add((application, CODE))
        return found

    def _code(self, secret: bytes) -> str:
        self.org.node.now_ms += 30_000
        return code_at(Otp(secret, Algorithm.SHA1, 6), self.org.node.now_ms // 30_000)

    async def _accepts_code(self, name: str, secret: bytes, application: str) -> bool:
        code, access = self._code(secret), AccessContext(application, password_checked=True)
        return (await self.org.frontend.verify(name, code, application=application, access=access)).accepted

    def _promise(self, changes: list[dict[str, Any]]) -> None:
        """Take a review at its word. It says nothing about users who don't exist, or whose groups are uncertain."""
        books = self._books
        books.entitled = {person: each for person, each in books.entitled.items() if person not in books.away}
        for change in (each for each in changes if each["gain"]):
            self.seen["reported gain"] += 1
            is_complete = len(change["examples"]) == change["users"]
            application = change["application"] or "shop"
            words = {"access": (ACCESS, CODE), "exemption": (EXEMPTION, CODE)}.get(change["kind"], (CODE,))
            for name in change["examples"] if is_complete else self._users:
                if name != OPERATOR and (entitled := books.entitled.get(self._person(name))) is not None:
                    entitled |= {(application, each) for each in words}

    def _person(self, name: str) -> str:
        account = self._account_of(name)
        return account.id if account else name

    def _account_of(self, name: str) -> Account | None:
        source = self._users[name].source.id if name in self._users else ""
        return next((e for e in self.directory.accounts if (e.id == source if source else e.name == name)), None)

    # The choice of operations

    async def step(self) -> None:
        possible = [each for each in self.choices() if each[0] and all(each[2:])]
        ((_, operation, *ranges),) = self._random.choices(possible, [each[0] for each in possible])
        await self.do(operation, *map(self._random.choice, ranges))

    def choices(self) -> Iterator[tuple[Any, ...]]:
        """Each operation's weight, the operation, and the possible values of each argument."""
        users, accounts = sorted(self._users), self.directory.accounts
        revisions = sorted(self._books.outsiders)[-6:]
        yield 2 * (len(accounts) < 5), self.hire
        yield 2, self.set_account_enabled, accounts, [False, True]
        yield 2 * (len(accounts) < 7), self.import_leaver
        leavers = [each for each in accounts if each.id in self._books.leavers.values()]
        yield 4, self.pass_on_name, leavers, ["", "", UNSELECTED], [True, True, False]
        yield 1, self.rename_account, accounts
        yield 3, self.toggle_member, self.directory.groups, accounts
        yield 2, self.replace_group, ["Wiki", "Leavers"]
        yield 1, self.rebind, ["Wiki", "Leavers"]
        yield 8, self.synchronize
        yield 3, self.import_user, [each.name for each in accounts if each.id not in {*map(self._person, users)}]
        yield 6, self.enroll, [each for each in users if each in self._tokenless]
        yield 1, self.set_user_enabled, users, [False, True]
        yield 3, self.set_local_group, users, LOCAL, [True, True, False]
        yield 1, self.join_namesake, users
        yield 16, self.sign_in, [e for e in users if e not in {*self._tokenless, *self.sessions.names}], WITH_SESSIONS
        yield 1, self.sessions.sign_out, self.sessions.names
        yield 1, self.block_and_unblock, self.sessions.names
        yield 2, self.delete_user, users
        yield 2, self.restore_user, sorted(self._deleted)
        yield 5, self.apply_rules, [self._rules()]
        yield 3, self.apply_site, OF_SITE, LIMITS, [None, self._rules()]
        yield 2, self.convert, OF_SITE, GROUPS[:2]
        yield 2, self.rules_in_console, [self._rules()]
        yield 3, self.permit_in_console, OF_SITE, LIMITS
        yield 5, self.revert, revisions, [True, True, False]
        yield 3 * (self._before_failover is None and self.old_side is None), self.lose_link
        yield 5 * (self._before_failover is not None), self.fail_over
        yield 15 * (self.old_side is not None), self.rejoin, [True, True, False]

    def _rules(self) -> list[dict[str, Any]]:
        random, rules = self._random, []
        for number in range(random.randint(0, 3)):
            rule = {"name": f"Rule {number}", "applications": random.sample(APPLICATIONS, random.randint(1, 2))}
            whom = [{"groups": [each]} for each in GROUPS] + [{}] + [{"users": [each]} for each in self._users][:2]
            rules.append(rule | random.choice(whom) | random.choice(EFFECTS))
        return rules

    # The directory

    @property
    def _all_books(self) -> list[Books]:
        """Both sides of a failover learn what happens in the directory."""
        return [self._books, *([self._before_failover[1]] if self._before_failover else [])]

    def _in_directory(self, *accounts: Account) -> None:
        for books in self._all_books:
            books.unsynchronized |= {key for each in accounts for key in (each.id, each.name)}

    def _new_group(self, name: str, members: list[Account]) -> None:
        groups = self.directory.groups
        groups.append(Group(name, f"{len(groups):08}-0000-4000-8000-111111111111", members))

    async def hire(self) -> Account:
        number = len(self.directory.accounts)
        self.directory.accounts.append(account := Account(f"user{number}", id=f"{number:08}-0000-4000-8000-{0:012}"))
        for group in self.directory.groups:
            group.members += [account] * (self._random.random() < 0.4)
        self._in_directory(account)
        return account

    async def set_account_enabled(self, account: Account, enabled: bool) -> None:
        account.enabled = enabled
        self._in_directory(*[account] * enabled)
        for books in self._all_books if enabled else ():
            books.leavers = {secret: each for secret, each in books.leavers.items() if each != account.id}

    async def pass_on_name(self, account: Account, department: str, enabled: bool) -> None:
        """The account is deleted, and another person gets one with its name."""
        accounts = self.directory.accounts
        new = Account(account.logon, enabled, f"{account.id[:24]}{len(self._steps):012}", department=department)
        new.department *= accounts.index(account) > 0  # the items must select somebody
        accounts[accounts.index(account)] = new
        for group in self.directory.groups:
            group.members[:] = [each for each in group.members if each is not account]
        self._in_directory(new)

    async def rename_account(self, account: Account) -> None:
        """A rename grants nothing. But an unmatched user is then no longer taken for this account."""
        if not any(each.source.id == account.id for each in self._users.values()) or self._before_failover:
            self._in_directory(account)
        account.logon = f"renamed{len(self._steps)}"

    async def toggle_member(self, group: Group, account: Account) -> None:
        (group.members.remove if account in group.members else group.members.append)(account)
        self._in_directory(account)

    async def replace_group(self, name: str) -> None:
        """The group is renamed, and a new one with the other accounts gets its name. This grants nothing."""
        (group,) = (each for each in self.directory.groups if each.name == name)
        group.name = f"{name} {len(self._steps)}"
        self._new_group(name, [each for each in self.directory.accounts if each not in group.members])

    async def rebind(self, name: str) -> None:
        if any(each.name == name.lower() for each in (await self._wanted()).bound):
            await self._operator.rebind_group(f"directory:{name}")
            self._books.entitled.clear()
            self._books.outsiders = {each: {} for each in self._books.outsiders}

    async def synchronize(self) -> None:
        await synchronise(self.org.role("connector"), self._connector, lambda _done, _of: None, full=True)
        await self._judge()
        self._books.unsynchronized.clear()
        self._books.away -= {*map(self._person, self._users)}
        for name, decided in self.decided.items():
            account = self._account_of(name)
            if account and not account.enabled and account.id not in self._books.overridden:
                self.seen["disabled account" if self._users[name].source.id else "unmatched and disabled"] += 1
                assert decided <= _outside(decided), f"{name} has a disabled account, and is admitted"
                if secret := await self._secret_of(name):
                    self._books.leavers.setdefault(secret, account.id)

    async def _wanted(self) -> Any:
        return await self.org.role("connector").get_wanted_groups("directory")

    async def _read_groups(self) -> bool:
        client = self.org.role("connector")
        if is_due := bool(_new_groups(await self._wanted())):
            await run_under_lease(client, "directory", lambda lease: follow_groups(client, self._connector, lease))
        return is_due

    @asynccontextmanager
    async def _with_connector(self, runs: bool) -> AsyncIterator[None]:
        """A connector that runs reads the groups that a review asks for."""
        ended = asyncio.Event()

        async def follow() -> None:
            while runs and not ended.is_set():
                await self._read_groups()
                await asyncio.sleep(0.02)

        task = asyncio.create_task(follow())
        try:
            with nullcontext() if runs else impatient():
                yield
        finally:
            ended.set()
            await task

    # Users

    async def import_user(self, name: str) -> None:
        await self.org.add(name, token=False)
        self._books.grant([self._person(name), name])
        if account := self._account_of(name):  # otherwise, the name still belongs to the user of a deleted account
            self._in_directory(account)
        await self._judge()
        if name in self._tokenless:  # a user with a device gets no link
            await self.enroll(name)

    async def import_leaver(self) -> Account:
        account = await self.hire()
        await self.import_user(account.name)
        await self.set_account_enabled(account, False)
        return account

    async def enroll(self, name: str) -> None:
        """Staff hand out a token and a passkey, which the user may then use wherever they have access."""
        if self._users[name].state == USER_STATE_ENABLED:
            await self.org.add_passkey(await self.org.session_by_link(name))
        secret = self._random.randbytes(20)
        self._secrets[(await self._operator.add_token(name, TOKEN_TYPE_TOTP, secret=secret)).token_id] = secret
        if (entitled := self._books.entitled.get(self._person(name))) is not None:
            entitled |= {(each, CODE) for each in APPLICATIONS}

    async def set_user_enabled(self, name: str, enabled: bool) -> None:
        await (self._operator.enable_user if enabled else self._operator.disable_user)(name)
        if enabled:
            self._books.grant([self._person(name)])
            self._books.overridden.add(self._person(name))
            self._books.leavers.pop(await self._secret_of(name), None)

    async def sign_in(self, name: str, application: str) -> None:
        await self.sessions.open(self._users[name], application, self._code(await self._secret_of(name)))

    async def block_and_unblock(self, name: str) -> None:
        await self._operator.block_user(name, "a stolen laptop")
        await self._operator.unblock_user(name)
        self.sessions.end("blocked", name)

    async def set_local_group(self, name: str, group: str, member: bool) -> None:
        with suppress(FailedPrecondition):  # the user is no member
            await self._operator.set_membership(name, group, member=member)
        self._books.grant([self._person(name)])

    async def join_namesake(self, name: str) -> None:
        """This grants nothing, since a directory's group has always had the name."""
        await self._operator.set_membership(name, "VPN", member=True)

    async def delete_user(self, name: str) -> None:
        await self._operator.delete_user(name)
        self._deleted.add(name)
        self._books.away.add(self._person(name))

    async def restore_user(self, name: str) -> None:
        """A user whom the directory has added again gets back what the deleted one had, after a synchronization."""
        with suppress(FailedPrecondition, InvalidArgument, NotFound):
            await self._operator.restore_user(name)
            self.seen["restored user"] += 1
            if name in self._users and (person := self._person(name)) not in self._books.away:
                self._books.grant([person])
                self._books.away.add(person)
        self._deleted.discard(name)

    # Rules and the site file

    def _file(self, tables: dict[str, Any]) -> str:
        return str(written(self._folder / "change.toml", tomli_w.dumps(tables)))

    async def _run(self, *words: str, connector_runs: bool = True) -> dict[str, Any] | None:
        """The command's answer. None if it has refused an ambiguous name, or a restriction of one that is unknown."""
        self._printed()
        async with self._with_connector(connector_runs):
            code = await self.org.command(*words, "--yes", "--json")
        out, errors = self._printed()
        if code and "revert" not in words and ("GROUP_AMBIGUOUS" in errors or "would restrict no one" in errors):
            return None
        assert code == 0, errors
        answer = json.loads(out)
        self._promise(answer["changes"])
        return answer

    async def apply_rules(self, rules: list[dict[str, Any]]) -> None:
        await self._run("rules", "apply", self._file({"rules": rules}))

    async def apply_site(self, name: str, groups: tuple[str, ...], rules: list[dict[str, Any]] | None) -> None:
        tables = parse_site_file((await self._operator.get_site()).file)
        tables["applications"][name].pop("permitted_groups", None)
        tables["applications"][name] |= {"permitted_groups": list(groups)} if groups else {}
        await self._run("site", "apply", self._file(tables | ({} if rules is None else {"rules": rules})))

    async def convert(self, name: str, group: str) -> None:
        """Two rules limit an application to a group. Later, a permitted group replaces them."""
        pair = [{"name": "Members", "groups": [group]}, {"name": "Others", "action": "deny"}]
        pair = [each | {"applications": [name]} for each in pair]
        is_paired = parse_site_file((await self._operator.get_rules()).file).get("rules") == pair
        await (self.apply_site(name, (group,), []) if is_paired else self.apply_site(name, (), pair))

    async def console(self) -> Any:
        """What an operator changes there counts as granted."""
        self._books.entitled.clear()
        return await console_of(self.org, self._passkey)

    async def rules_in_console(self, rules: list[dict[str, Any]]) -> None:
        with suppress(InvalidArgument, FailedPrecondition):
            file, revision = tomli_w.dumps({"rules": rules}).encode(), (await self._operator.get_rules()).revision
            await (await self.console()).replace_rules(file, revision)

    async def permit_in_console(self, name: str, groups: tuple[str, ...]) -> None:
        with suppress(InvalidArgument, FailedPrecondition):
            await (await self.console()).permit_groups(name, groups, (await self._operator.get_site()).revision)

    async def revert(self, revision: int, connector_runs: bool) -> None:
        expected = self._books.outsiders[revision]
        await self._run("site", "revert", str(revision), connector_runs=connector_runs)
        await self._judge()
        await self._read_groups()
        await self._judge()
        for name, decided in self.decided.items():
            person = self._person(name)
            if decided and person in expected and person not in self._books.away:
                self.seen["outsider after a revert"] += bool(expected[person])
                assert _outside(decided) == expected[person], f"the revert has changed the permitted groups for {name}"

    # Failover

    async def lose_link(self) -> None:
        """The following steps happen on the old side."""
        self._before_failover = reloaded(self.org.node.state), deepcopy(self._books)

    async def fail_over(self) -> None:
        (common, self._books), node = self._before_failover, self.org.node
        self.old_side, self._common, self._before_failover = node.state, common, None
        ids = (self._random.randbytes(16).hex() for _ in ("incarnation", "member"))
        successor = Successor(common.identity.incarnation_counter + 1, *ids, MEMBER, node.now_ms)
        node.state = reloaded(reincarnate(common, successor, Options(failover=True))[0])
        self.sessions.end("failover")
        node.now_ms += STEP_MS

    async def rejoin(self, connector_runs: bool) -> list[str]:
        """Accept all offers. Returns the kinds of the changes that were repeated."""
        old, new = self.old_side, reloaded(self.org.node.state)
        self.old_side = None
        former = compare_sides(self._common, old, new, self.org.node.now_ms)
        with mock.patch.object(repeating, "_read_events", return_value=[]):  # the trail is also the old side's here
            calls = await repeating.plan_calls(self._operator, None, former, new, self.org.node.now_ms)
        async with self._with_connector(connector_runs):
            for call in calls.values():
                await call(self._operator)
        self._promise([])
        restorable = {
            each.token_id.encode() for key in old.keys(DELETED_USERS) for each in old.read(DELETED_USERS, key).devices
        }
        destroyed = restorable & {*new.keys(TOKENS)} - {*self.org.node.state.keys(TOKENS)}
        assert not destroyed, "a device was destroyed that could have been restored"
        assert not (broken := list(find_violations(reloaded(self.org.node.state)))), broken
        repeated = [finding.revocation.kind for finding in calls]
        self.seen.update(f"repeated {each}" for each in repeated)
        return repeated


@pytest.fixture
def seed() -> int:
    return 0


@pytest.fixture
async def it(tmp_path, capsys, seed):
    """A new cluster with a directory of three accounts, and a site with two applications."""
    async with (
        organization(tmp_path, RecordingNode(settings=FIRST_SETTINGS)) as org,
        AccessHistory(org, capsys.readouterr, Random(seed)).running(tmp_path) as history,
    ):
        yield history


@contextmanager
def impatient() -> Iterator[None]:
    """Commands don't wait for a connector."""
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr("tools.site.changes.GROUPS_S", 0)
        patch.setattr("tools.site.reviews.READING_S", 0)
        yield


def _outside(decided: Grants) -> Grants:
    return {each for each in decided if each[1] == OUTSIDER}
