"""An `Organization` with a directory, all front ends, and people who hold devices."""

import asyncio
import secrets
import ssl
from collections.abc import AsyncIterator, Awaitable, Callable, Sequence
from contextlib import AsyncExitStack, asynccontextmanager
from dataclasses import dataclass, field
from itertools import count
from pathlib import Path
from typing import Any

import httpx
import tomli_w

from cluster.state.challenges.records import CHALLENGES, USER_CHALLENGES, Challenge
from cluster.state.core.commands import VERSION
from cluster.state.mail.records import MAILS, USER_MAILS
from cluster.state.settings.declarations import DECLARATIONS
from cluster.state.settings.records import Settings
from cluster.state.users.records import USERS
from demo.directory.entries import BASE, SERVICE_ACCOUNT
from demo.telephones.passkey import Browser
from tests.support.app_phone import Phone
from tests.support.directory.servers import certified
from tests.support.rules.organization import Organization, organization
from tests.support.services.direct_node import CLIENT_ROLES
from tests.support.services.site import CSR, RecordingNode, leaf_of
from tests.support.sign_in.directory import Account, Directory
from tests.support.sign_in.servers import APPLICATIONS, PROGRAMS, Servers
from watchword.client import Client
from watchword.methods import API_VALUES, APP, BYPASS, CALL, PASSKEY, RECOVERY_CODE, TEXT
from watchword.v1 import administration_pb2 as administration
from watchword.v1 import people_pb2 as people
from watchword.v1 import settings_pb2

PIN = "739184"
SYNCED = "synced passkey"  # in place of a method
APP_URL = "https://app.mfa.example.org"
# Nobody has a PIN; the setting `oath_pin` requires one; or the user's `pin_mode` asks for it with the phone's methods.
NO_PIN, PIN_REQUIRED, PIN_MODE = PINS = ("no-pin", "pin-required", "pin-mode")


@dataclass(eq=False)
class Person:
    """What someone knows and holds. `user` is the name in the cluster."""

    user: str
    account: Account | None = None
    pin: str = ""
    secret: bytes = field(default_factory=lambda: secrets.token_bytes(20))  # of a TOTP token
    typed_at: int = 0  # the time step of its last code
    fallback: str = ""  # a recovery code or a bypass
    passkey: Browser | None = None
    app: Phone | None = None


class Company:
    """`route` chooses the machines for each request. If there are several, all get it, as after a lost answer."""

    async def start(self, org: Organization, folder: Path, stack: AsyncExitStack, pins: str) -> None:
        self.org, self.folder, self._stack, self._pins = org, folder, stack, pins
        self.directory, self._numbers = Directory(), count(1)
        self._programs: dict[str, Client] = {}
        listener = await asyncio.start_server(self.directory.serve, "127.0.0.1", 0)
        stack.callback(listener.close)
        self.ldap = {"servers": [f"ldap://127.0.0.1:{listener.sockets[0].getsockname()[1]}"], "allow_plain": True}
        self.ldap |= {"bind_name": SERVICE_ACCOUNT, "password": "file:reader", "base": BASE, "timeout_s": 30}
        oath_pin = settings_pb2.OATH_PIN_REQUIRED if pins == PIN_REQUIRED else settings_pb2.OATH_PIN_OFF
        await org.operator.set_settings(settings_pb2.Settings(oath_pin=oath_pin, app_address=APP_URL, app_number=False))
        await self._store_site()
        await org.role("mailer").acquire_lease("mail", 3600)
        self.leases = await org.open_phones()
        self.servers = self.machine("present")
        self.route: Callable[[], Awaitable[Sequence[Servers]]] = self._to_the_present
        self.http = await stack.enter_async_context(httpx.AsyncHTTPTransport(verify=False))

    async def allow_password_changes(self) -> None:
        """The front ends that start from now on have `change_passwords`, and the TLS that it needs."""
        ca_file, tls = certified(self.folder / "tls", "127.0.0.1"), ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        tls.load_cert_chain(ca_file.with_name("cert.pem"), ca_file.with_name("key.pem"))
        listener = await asyncio.start_server(self.directory.serve, "127.0.0.1", 0, ssl=tls)
        self._stack.callback(listener.close)
        url = f"ldaps://127.0.0.1:{listener.sockets[0].getsockname()[1]}"
        ldap = self.ldap | {"servers": [url, f"{url}/"], "ca_file": str(ca_file), "change_passwords": True}
        self.servers = Servers(self.org, self.folder / "changing", ldap, self._stack)

    async def _store_site(self) -> None:
        """Of the site file, the node needs only the plug-ins' origins, the programs, and who has sessions."""
        plugins = {name: {"kind": "plugin", **own} for name, own in APPLICATIONS["plugins"].items()}
        programs = {name: {"kind": "program", **own} for name, own in PROGRAMS.items()}
        shared = {
            name: {"kind": kind, **own}
            for kind in ("oidc", "saml")
            for name, own in APPLICATIONS[kind].items()
            if own.get("single_sign_on")
        }
        self.site = plugins | programs | shared if self.org.node.state.identity.command_version == VERSION else {}
        services = {service: [*names] for service, names in APPLICATIONS.items()}
        await self.org.manage(tomli_w.dumps({"applications": self.site}), **services, directory=[])

    async def program(self, name: str) -> Client:
        if name not in self._programs:
            added = await self.org.operator.add_client(
                f"of-{name}", [administration.ROLE_PROGRAM], CSR, application=name
            )
            self._programs[name] = self.org.client(leaf_of(added))
        return self._programs[name]

    def machine(self, name: str, program: Sequence[str] = ()) -> Servers:
        return Servers(self.org, self.folder / name, self.ldap, self._stack, program)

    async def _to_the_present(self) -> Sequence[Servers]:
        return [self.servers]

    async def send[T](self, service: str, request: Callable[[int], Awaitable[T]], *, may_repeat: bool) -> T:
        """Make a request to the port of each machine on the route, and return the last answer."""
        machines = await self.route()
        return [await request(await each.port(service)) for each in machines[0 if may_repeat else -1 :]][-1]

    async def hire(self, method: str, /, *others: str, **details: Any) -> Person:
        """A new synchronized user who has this method, or a token that it replaces, and may read the console."""
        org, number = self.org, next(self._numbers)
        account = Account(f"user{number}")
        self.directory.accounts.append(account)
        self.directory.publish()
        person = Person(account.name, account, "" if self._pins == NO_PIN else PIN)
        if method in {CALL, TEXT}:
            details = {"phone": f"+49302312{number:04}", "method": API_VALUES[method]} | details
        if "directory" not in self.leases:
            epoch = (await org.role("connector").acquire_lease("directory", 3600)).epoch
            self.leases["directory"] = people.HeldLease(name="directory", epoch=epoch)
        await self._synchronize(person, people.Person(mail=account.mail, pin_mode=self._pins == PIN_MODE, **details))
        for each in (method, *others):
            await self.enroll(person, each)
        if person.pin:
            await org.operator.set_pin(person.user, person.pin)
        await org.operator.set_user_role(person.user, administration.ROLE_AUDITOR)
        return person

    async def rename(self, person: Person, name: str) -> None:
        former, person.user = person.user, name
        await self._synchronize(person, people.Person(), former)
        assert self.org.node.state.read_packed(USERS, former.encode()) is None

    async def _synchronize(self, person: Person, details: people.Person, former: str = "") -> None:
        change = people.PersonChange(
            user_id=person.user, source_id=person.account.id, person=details, former_user_id=former
        )
        assert await self.org.role("connector").put_people([change], lease=self.leases["directory"]) == [None]

    async def enroll(self, person: Person, method: str) -> None:
        """An operator hands out the device, or the link or code for it. PASSKEY is a security key."""
        org = self.org
        if method in {PASSKEY, SYNCED}:
            person.passkey, _ = await org.add_passkey(
                await org.session_by_link(person.user), is_synced=method == SYNCED
            )
        elif method == APP:
            person.app = Phone(APP_URL)
            await person.app.activate(org.role("relay"), (await org.operator.issue_activation(person.user)).code)
        elif method not in {CALL, TEXT, ""}:
            await org.operator.add_token(person.user, administration.TOKEN_TYPE_TOTP, secret=person.secret)
        if method == RECOVERY_CODE:
            person.fallback = (await org.operator.issue_recovery_codes(person.user))[0]
        elif method == BYPASS:
            person.fallback = (await org.operator.issue_bypass(person.user, "lost token")).passcode

    def challenge(self, person: Person) -> tuple[bytes, Challenge] | None:
        """The open call, text message or approval request, with its ID."""
        own = self.org.node.state.read(USER_CHALLENGES, person.user.encode())
        found = own and self.org.node.state.read(CHALLENGES, own.latest)
        return (own.latest, found) if found and not found.ended_ms else None

    def emails(self, person: Person) -> list[str]:
        state = self.org.node.state
        return [state.read(MAILS, each).kind.name for each in state.read(USER_MAILS, person.user.encode()) or ()]

    async def raise_version(self) -> None:
        await self.org.raise_version()
        await self._store_site()


@asynccontextmanager
async def company(folder: Path, pins: str = NO_PIN, version: int = VERSION, **values: int) -> AsyncIterator[Company]:
    """The cluster is a new one of this command version, except for these `values` of its settings."""
    initial = {name: each.initial for name, each in DECLARATIONS.items() if each.since <= version}
    node = RecordingNode(roles=CLIENT_ROLES, settings=Settings(**initial | values), command_version=version)
    async with organization(folder, node) as org, AsyncExitStack() as stack:
        await (made := Company()).start(org, folder, stack, pins)
        yield made
