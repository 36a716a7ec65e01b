"""Things that happen to a company's accounts and users, and the promises that each sign-in is checked against.

Safety: no assertion names an account that is disabled, or whose password was never given. Only an account's own
password and device change that password, and an expired one admits nobody until then.
Access: an enabled user with the right password and device gets in, or `user show` names the reason.
Groups: see `group_history`. Single sign-on: see `session_history`.

Who gave which password is noted here, from what the users typed. The cluster is asked only what an operator can see:
which users exist, with which account and devices. To add an operation, write a method and list it in `choices`.
"""

import asyncio
import secrets
import time
from collections import Counter
from collections.abc import Iterable, Iterator
from random import Random
from typing import Any, NamedTuple

import tomli_w

from cluster.state.restored_state import Options
from connectors.directory.configuration import load_configuration
from connectors.directory.run import synchronise
from demo.directory.entries import BASE
from demo.telephones.passkey import Browser
from tests.sign_in.expected import ACCEPTS_EXPIRED, AFTER_PASSWORD, FOR_STAFF, SESSIONS, WITH_PASSKEYS
from tests.sign_in.group_history import GroupHistory
from tests.sign_in.session_history import SessionHistory
from tests.support.radius.in_process import written
from tests.support.rules.organization import ORIGIN
from tests.support.sign_in.attempts import Admitted, Attempt
from tests.support.sign_in.browser import Tab
from tests.support.sign_in.company import Company, Person
from tests.support.sign_in.directory import DOMAIN, SERVICE_PASSWORD, Account
from tests.support.sign_in.paths import SHORTCUTS, portal_session, sign_in
from tests.support.sign_in.servers import APPLICATIONS
from tests.support.state.restored import restore
from watchword.methods import CODE, PASSKEY
from watchword.v1.administration_pb2 import ROLE_AUDITOR, ROLE_UNSPECIFIED, USER_STATE_ENABLED, User
from watchword.v1.authentication_pb2 import DECISION_REJECT, Reason

LOGONS = ("alex", "kim", "sam")  # so few that names are often reused
STEP_MS = 20 * 60_000
REVOCATIONS = ("blocked", "phone lost", "deleted and restored")
RECORDED_S = 10  # refusals are recorded in the background


class Device(NamedTuple):
    """The holder knows the password of `holder.account`, which need not be the account of the device's user."""

    token_id: str
    method: str
    holder: Person

    def __repr__(self) -> str:
        return f"{self.method} {self.token_id} of {self.holder.account}"


class History:
    """`seen` counts the results of sign-ins."""

    def __init__(self, firm: Company) -> None:
        self._firm, self._operator = firm, firm.org.operator
        self._accounts, self._devices = firm.directory.accounts, list[Device]()
        self._users: dict[str, User] = {}
        self._owners: dict[str, User] = {}  # by token ID
        self._local: set[str] = set()
        self._adopted: set[str] = set()  # the IDs of accounts that got an existing user
        self._earned: set[tuple[str, str]] = set()  # a passkey, and an account whose password was given with it
        self._steps: list[str] = []
        self.groups, self.sessions = GroupHistory(firm), SessionHistory(firm)
        self.seen = Counter[str]()

    async def start(self) -> None:
        firm = self._firm
        await firm.allow_password_changes()
        for service in APPLICATIONS:
            await firm.servers.port(service)  # their certificates are dated by the node's clock, which will run ahead
        await self.groups.start()
        written(firm.folder / "reader", SERVICE_PASSWORD)
        options = {"profile": str(firm.org.profile("connector")), "directory": firm.ldap | {"kind": "ldap"}}
        options |= {"attributes": {"user_name": ["userPrincipalName"]}, "departures_max": 1000}
        options |= {"items": [{"name": "all", "base": BASE}]}
        self._connector = load_configuration(written(firm.folder / "directory.toml", tomli_w.dumps(options)))

    async def do(self, operation: Any, *arguments: Any) -> Any:
        self._firm.org.node.now_ms += STEP_MS
        self._steps.append(f"{operation.__name__}{arguments}")
        try:
            result = await operation(*arguments)
            if operation not in {self.sign_in, self.sessions.use}:
                self._firm.directory.publish()
                await self._look()
            await self.sessions.follow(self._users, len(self._steps))
        except Exception as error:
            error.add_note("\n".join(self._steps))
            raise
        return result

    async def step(self, random: Random) -> None:
        possible = [each for each in self.choices(random) if all(each[2:])]
        ((_, operation, *ranges),) = random.choices(possible, [each[0] for each in possible])
        await self.do(operation, *map(random.choice, ranges))

    def choices(self, random: Random) -> Iterator[tuple[Any, ...]]:
        """Each operation's weight, the operation, and the possible values of each argument."""
        users, names = [*self._users], [f"{each}@{DOMAIN}" for each in LOGONS]
        free = [logon for logon, name in zip(LOGONS, names, strict=True) if not self._account_named(name)]
        working = [each for each in self._devices if each.token_id in self._owners]
        devices = Counter(each.user_id for each in self._owners.values())
        with_room = [each for each in users if self._is_enabled(each) and devices[each] < 4]
        yield 4, self.create_account, free
        yield 3, self.set_account_enabled, self._accounts, [False, True, True]
        yield 2, self.rename_account, self._accounts, free
        yield 4, self.expire_password, self._accounts
        yield 1, self.reset_password, self._accounts
        yield 1, self.delete_account, self._accounts
        yield 6 * bool(self._accounts), self.synchronize  # it refuses an empty directory
        yield 6, self.import_user, [each for each in names if each not in users]
        yield 2, self.set_user_enabled, users, [False, True, True]
        yield 2, self.delete_user, users
        yield 1, self.mark_local, [each for each in users if not self._source(each) and not self._account_named(each)]
        yield 4, self.enroll, with_room, [CODE], [True, True, False]
        yield 10, self.enroll, [each for each in with_room if not devices[each]], [PASSKEY], [True, True, False]
        yield 1, self.reset_pin, users
        yield 2, self.revoke, [each for each in users if self._is_enabled(each)], REVOCATIONS
        yield 1, self.delete_device, working
        yield 1, self.restore_cluster, [False, True]
        yield 4, self.add_passkey, [each for each in working if self._owners[each.token_id].user_id in with_room]
        yield from self.groups.choices(users)
        yield from self.sessions.choices()
        for device in (each for each in working if self._is_in_order(each)):
            paths = ["oidc-session", "saml", "oidc-passwordless" if device.method == PASSKEY else "oidc-session"]
            yield 4, self.sign_in, [device], paths
        for weight, among in ((40, working), (2, self._devices)):
            for device in random.sample(among, min(1, len(among))):
                shortcuts = [path for path, (method, *_) in SHORTCUTS.items() if method == device.method]
                paths = sorted(WITH_PASSKEYS) + shortcuts * 2 + ["radius-ask"] * (device.method == CODE)
                yield weight, self.sign_in, [device], paths, ["password", "factor", *[""] * 10]

    async def create_account(self, logon: str) -> Account:
        self._accounts.append(Account(logon, id=f"{len(self._steps):08}-0000-4000-8000-000000000000"))
        return self._accounts[-1]

    async def set_account_enabled(self, account: Account, enabled: bool) -> None:
        account.enabled = enabled

    async def expire_password(self, account: Account) -> None:
        account.is_expired = True

    async def reset_password(self, account: Account) -> None:
        account.set_password(f"{account.password}!")

    async def rename_account(self, account: Account, logon: str) -> None:
        account.logon = logon

    async def delete_account(self, account: Account) -> None:
        account.enabled = False
        self._accounts.remove(account)
        self.groups.forget(account)

    async def synchronize(self) -> None:
        unbound = [each for each in self._users if not self._source(each)]
        await synchronise(self._firm.org.role("connector"), self._connector, lambda _done, _of: None, full=True)
        await self._look()
        self._adopted |= {*map(self._source, unbound)} - {""}
        assert not any(map(self._source, self._local)), "a local user was adopted"
        await self.groups.check({name: self._source(name) for name in self._users}, self._local)

    async def import_user(self, name: str) -> None:
        await self._firm.org.add(name, token=False)

    async def set_user_enabled(self, name: str, enabled: bool) -> None:
        await (self._operator.enable_user if enabled else self._operator.disable_user)(name)

    async def delete_user(self, name: str) -> None:
        await self._operator.delete_user(name)
        self._local.discard(name)
        self.groups.forget_user(self._source(name))
        self._adopted.discard(self._source(name))

    async def revoke(self, name: str, how: str) -> None:
        """Afterward, the user can sign in as before."""
        operator = self._operator
        if how == "blocked":
            await operator.block_user(name, "a stolen laptop")
            await operator.unblock_user(name)
        elif how == "phone lost":
            await operator.report_lost(name, keep=[key for key, each in self._owners.items() if each.user_id == name])
        else:
            permanent_id = await self._firm.org.frontend.get_permanent_id(name)
            await operator.delete_user(name)
            await operator.restore_user(name, permanent_id=permanent_id)
            await operator.enable_user(name)
        self.sessions.end(how, name)

    async def delete_device(self, device: Device) -> None:
        await self._operator.delete_token(device.token_id)
        self.sessions.end("device deleted", self._owners[device.token_id].user_id)

    async def restore_cluster(self, failover: bool) -> None:
        """The backup is of this very moment."""
        node = self._firm.org.node
        node.state = restore(node.state, node.now_ms, Options(failover=failover)).driver.state
        self.sessions.end("cluster restored")

    async def mark_local(self, name: str) -> None:
        await self._operator.set_local(name)
        self._local.add(name)

    async def enroll(self, name: str, method: str, knows_password: bool) -> Device:
        """Staff give a device and the PIN to the account's owner, or to someone else."""
        holder = Person(name, self._account_of(name) if knows_password else None)
        await self._firm.enroll(holder, method)
        device = await self._new_device(holder, method)
        await self.reset_pin(name)
        return device

    async def reset_pin(self, name: str) -> None:
        pin = "".join(f"{each}{(int(each) + 5) % 10}" for each in f"{len(self._steps):04}")  # new, and without runs
        await self._operator.set_pin(name, pin)
        self.sessions.end("new PIN", name)
        for each in self._devices:
            if self._owners.get(each.token_id) is self._users[name]:
                each.holder.pin = pin

    async def add_passkey(self, device: Device) -> Device | None:
        """The holder signs in to the portal, and creates a passkey there."""
        attempt = self._attempt(device)
        tab = await portal_session(attempt)
        self._note(device, attempt)
        if tab is None:
            return None
        holder = Person(attempt.name, device.holder.account, passkey=Browser(ORIGIN, secrets.token_bytes(16)))
        await tab.open("/add")
        await tab.enter(passkey=holder.passkey.create(await tab.passkey_options()))
        self._note(added := await self._new_device(holder, PASSKEY), attempt)
        return added

    async def sign_in(self, device: Device, path: str, wrong: str = "") -> bool:
        attempt, user, own = self._attempt(device, wrong), self._owners.get(device.token_id), device.holder.account
        if path in AFTER_PASSWORD and not (own and own.enabled):
            return False  # the application refuses the password
        if user and path in FOR_STAFF:
            await self._operator.set_user_role(user.user_id, ROLE_AUDITOR)
            self.sessions.end("new role", user.user_id)
        passwords = {each: each.password for each in self._accounts}
        admitted = await sign_in(path, attempt)
        for changed in (each for each, before in passwords.items() if each.password != before):
            assert user, "a deleted device has changed a password"
            assert changed is own is self._account_of(user.user_id), "another user's device has changed a password"
            assert attempt.wrong not in attempt.given, "a wrong proof has changed a password"
        self._note(device, attempt)
        name = user.user_id if admitted and user and (user.source.id or user.user_id in self._local) else ""
        self.sessions.keep(attempt, path, name, self._account_of(name) if name and self._source(name) else None)
        if admitted:
            assert user, "a deleted device was accepted"
            self._check_safety(device, path, attempt, admitted)
        elif user:
            await self._check_access(device, path, attempt)
        if user and path in FOR_STAFF:
            await self._operator.set_user_role(user.user_id, ROLE_UNSPECIFIED)
        self.seen["refused" if not admitted else "password" if "password" in attempt.given else "no password"] += 1
        return admitted is not None

    def _check_safety(self, device: Device, path: str, attempt: Attempt, admitted: Admitted) -> None:
        name = self._owners[device.token_id].user_id
        assert self._is_enabled(name), "a disabled user got in"
        assert attempt.wrong not in attempt.given, "a wrong proof was accepted"
        assert admitted.user in {"", name}, "the assertion names another user"
        if "password" in attempt.given and path not in ACCEPTS_EXPIRED:
            assert not device.holder.account.is_expired, "an expired password was accepted"
        source, account = self._source(name), self._account_of(name)
        if path == "portal" and source and "password" not in attempt.given:
            assert device.method == PASSKEY, "a PIN replaced the password in the portal"
            assert (device.token_id, source) in self._earned, "the portal never got the account's password"
        if path in AFTER_PASSWORD or path in SESSIONS or path == "radius-ask":
            return  # these issue no assertion about the account
        if name in self._local or (not source and not account):
            assert name in self._local, "an unmatched user got in"
            assert not admitted.email, "a user without an account got an account's email address"
            return
        assert account, "the assertion names a deleted account"
        assert account.enabled, "the assertion names a disabled account"
        if "password" in attempt.given:
            assert device.holder.account is account, "another account's password was accepted"
        else:
            assert device.method == PASSKEY, "a PIN replaced the password"
            assert "passwordless" in path, "the application doesn't allow a passkey alone"
            assert (device.token_id, account.id) in self._earned, "the account's password was never given"

    async def _check_access(self, device: Device, path: str, attempt: Attempt) -> None:
        """Only an earlier mistake may keep out a user for whom everything is in order."""
        user, own = self._owners[device.token_id], device.holder.account
        name, is_by_pin = user.user_id, path.endswith("-pin")
        if name in self._local:
            is_own, is_in_order = own is None, path in {*SHORTCUTS, *SESSIONS} and "code-first" not in path
        else:
            is_own = own is not None and own is self._account_of(name)
            is_in_order = is_own and own.enabled and self._source(name) and own.name == name and not is_by_pin
        is_by_name = path in AFTER_PASSWORD or is_by_pin
        if not is_own or (is_by_name and attempt.name != name):
            return  # the attempt may count as another user's, or as nobody's
        reasons = await self._reasons_shown(attempt)
        assert reasons, f"`user show` doesn't say why {path} refused"
        if is_in_order and self._is_enabled(name) and attempt.wrong not in attempt.given:
            typo = {"REASON_WRONG_PASSWORD"} if "code-first" in path else set()
            reasons = await self._reasons_shown(attempt, but={*typo, "REASON_PASSWORD_EXPIRED"})
            assert reasons == {"REASON_NO_TRIES_LEFT"}, f"{path} kept out an honest user: {reasons}"

    async def _reasons_shown(self, attempt: Attempt, but: Iterable[str] = ()) -> set[str]:
        """The reasons of this step's refusals, from the call that `user show` makes.

        Until a rename is synchronized, the typed name may be another user's, who then gets the refusal.
        """
        until_s = time.monotonic() + RECORDED_S
        names = {attempt.person.user, attempt.name}
        if named := self._account_named(attempt.name):
            names |= {each for each in self._users if self._source(each) == named.id}
        while True:
            shown = [await self._operator.get_user(each) for each in self._users.keys() & names]
            latest = [each for user in shown for each in user.attempts if each.client.address == attempt.address]
            reasons = {Reason.Name(each.reason) for each in latest if each.decision == DECISION_REJECT} - {*but}
            if reasons or time.monotonic() > until_s:
                return reasons
            await asyncio.sleep(0.02)

    def _attempt(self, device: Device, wrong: str = "") -> Attempt:
        """An account's owner types its present name, even if the cluster doesn't know it yet."""
        holder, user = device.holder, self._owners.get(device.token_id)
        holder.user = user.user_id if user else holder.user
        name = holder.account.name if holder.account else holder.user
        address = f"2001:db8::{len(self._steps)}"
        return Attempt(self._firm, holder, device.method, name, wrong, address, tab=Tab(self._firm, address))

    def _note(self, device: Device, attempt: Attempt) -> None:
        if device.holder.account and {"password", "factor"} <= attempt.given and not attempt.wrong:
            self._earned.add((device.token_id, device.holder.account.id))

    async def _look(self) -> None:
        self._users = {each.user_id: each for each in (await self._operator.list_users()).users}
        self._owners = {}
        for name, user in self._users.items():
            self._owners |= {each.token_id: user for each in (await self._operator.get_user(name)).tokens}

    async def _new_device(self, holder: Person, method: str) -> Device:
        await self._look()
        (token_id,) = self._owners.keys() - {each.token_id for each in self._devices}
        self._devices.append(Device(token_id, method, holder))
        return self._devices[-1]

    def _is_in_order(self, device: Device) -> bool:
        name, own = self._owners[device.token_id].user_id, device.holder.account
        return self._is_enabled(name) and (name in self._local or bool(own and own.id == self._source(name)))

    def _is_enabled(self, name: str) -> bool:
        return self._users[name].state == USER_STATE_ENABLED

    def _source(self, name: str) -> str:
        return self._users[name].source.id

    def _account_named(self, name: str) -> Account | None:
        return next((each for each in self._accounts if each.name == name), None)

    def _account_of(self, name: str) -> Account | None:
        """The account that an application takes this user for."""
        if source := self._source(name):
            return next((each for each in self._accounts if each.id == source), None)
        return self._account_named(name)
