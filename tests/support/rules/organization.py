"""A node without Raft behind the real services, with users and clients of the library for each role."""

import asyncio
import json
import secrets
from collections.abc import AsyncIterator
from contextlib import AsyncExitStack, asynccontextmanager
from datetime import UTC, date, datetime
from pathlib import Path
from random import Random
from typing import Any
from unittest import mock

from cluster.services.api_keys.api_keys import ApiKeysService
from cluster.services.core.state_gateway import StateGateway
from cluster.services.problems.services import find_state_problems
from cluster.services.rules import restrictions
from cluster.services.staff.console_sessions import ConsoleSessions
from cluster.state.challenges.records import CHALLENGES
from cluster.state.core.codec import pack
from cluster.state.core.commands import VERSION
from cluster.state.members.commands import RaiseWithMigration, ReportMember
from cluster.state.settings.records import OathPin
from cluster.state.sign_in.attempts import locked_until_ms
from cluster.state.site.programs import applications_by_service
from cluster.state.site.records import SERVICE_ROLES
from demo.telephones.passkey import Browser
from factors.otp import Algorithm, Otp, code_at
from tests.support.rules import front_end_names
from tests.support.services.certificates import CLUSTER_ID, Leaf, client_uri
from tests.support.services.direct_node import MEMBER_ID
from tests.support.services.issuing import ROOT, ClusterAuthority
from tests.support.services.running_server import run_server
from tests.support.services.site import RecordingNode, Site
from tools.main import run
from watchword.access import AccessContext, Requirement
from watchword.client import Client
from watchword.v1 import administration_pb2 as administration
from watchword.v1 import people_pb2 as people
from watchword.v1 import phones_pb2 as phones
from watchword.v1 import self_service_pb2 as self_service
from watchword.v1 import settings_pb2
from watchword.v1.errands_pb2 import Errand

UNMIGRATED_VERSION = RaiseWithMigration.SINCE - 1
ORIGIN = "https://mfa.example.org"
PHONE = "+493023125001"
DAY_MS = 24 * 3600 * 1000
WRONG = "000000"


class Organization(Site):
    """The node's time begins at the present, and moves only when a test moves it."""

    def __init__(self, *arguments: Any) -> None:
        super().__init__(*arguments)
        self._roles: dict[str, Client] = {}

    def role(self, name: str) -> Client:
        if name not in self._roles:
            self._roles[name] = self.client(self.server.authority.leaf(client_uri(name)))
        return self._roles[name]

    def profile(self, role: str, leaf: Leaf | None = None) -> Path:
        """Write the profile of a client with this role or `leaf`, for a program that reads its own files."""
        leaf, path = leaf or self.server.authority.leaf(client_uri(role)), self._folder / f"{role}.toml"
        lines = [f'endpoints = ["{self.server.address}"]']
        for name, data in (("ca", ROOT.chain_pem), ("certificate", leaf.certificate_pem), ("key", leaf.key_pem)):
            file = self._folder / f"{role}.{name}"
            file.touch(0o600)
            file.write_bytes(data)
            lines.append(f'{name}_file = "{file.name}"')
        path.write_text("\n".join(lines))
        return path

    async def command(self, *words: str) -> int:
        """Run `watchword` as an operator, and return the exit code."""
        return await asyncio.to_thread(run, [*words, "--profile", str(self.profile("operator"))])

    @property
    def frontend(self) -> Client:
        return self.role("frontend")

    @property
    def requires_pins(self) -> bool:
        return self.node.state.settings.oath_pin == OathPin.REQUIRED

    async def apply(self, text: str, **options: Any) -> Any:
        """Replace the rules, at a site where their applications have had sign-ins."""
        return await front_end_names.replace_rules(self.operator, self.frontend, text, **options)

    async def apply_unchecked(self, text: str, **options: Any) -> Any:
        """Store rules that restrict unknown users or groups, as earlier releases did, and as deletions leave them."""
        with mock.patch.object(restrictions, "check_new_entries", mock.AsyncMock()):
            return await self.apply(text, **options)

    async def warnings(self, text: str, kind: str) -> list[Any]:
        return [each for each in (await self.apply(text, dry_run=True)).warnings if each.kind == kind]

    async def add(self, user_id: str, *, token: bool = True, **person: Any) -> None:
        (result,) = await self.operator.put_people(
            [people.PersonChange(user_id=user_id, person=people.Person(**person))]
        )
        assert result is None, result
        if token:
            secret = self._secret(user_id)  # a deleted user with this name has had the same one
            revive = self.node.state.identity.command_version > UNMIGRATED_VERSION
            await self.operator.add_token(user_id, administration.TOKEN_TYPE_TOTP, secret=secret, revive=revive)

    def date(self, days: int) -> date:
        """The date so many days after the node's time."""
        return datetime.fromtimestamp((self.node.now_ms + days * DAY_MS) // 1000, UTC).date()

    def _secret(self, user_id: str) -> bytes:
        return user_id.encode().ljust(20, b".")

    def code(self, user_id: str) -> str:
        """A code that the user has not used yet."""
        self.node.now_ms += 30_000
        return code_at(Otp(self._secret(user_id), Algorithm.SHA1, 6), self.node.now_ms // 30_000)

    async def verify(self, user_id: str, application: str, passcode: str = "", address: str = "") -> str:
        """The reason of the decision, which an operator's certificate may see."""
        access = AccessContext(application, address, password_checked=True)
        return (await self.role("everything").verify(user_id, passcode or self.code(user_id), access=access)).reason

    async def assess(self, user_id: str, application: str, address: str = "", **options: Any) -> Requirement:
        access = AccessContext(application, address, options.pop("password_checked", True))
        return await options.pop("client", self.frontend).assess(user_id, access=access, **options)

    def keys_for(self, call: Errand) -> str:
        """What the user has to press before # in this call."""
        return self.node.state.read(CHALLENGES, bytes.fromhex(call.challenge_id)).answer

    async def raise_version(self) -> None:
        """Finish the upgrade of a cluster of an earlier command version."""
        sender = {"client": f"watchword://{CLUSTER_ID}/node/{MEMBER_ID}"}
        held = self.node.state.identity.command_version
        await self.node.propose(pack(ReportMember(VERSION, "new"), request_id="new", version=held, **sender), 1)
        await self.node.propose(pack(RaiseWithMigration(VERSION), request_id="raise", version=VERSION, **sender), 1)
        assert self.node.state.identity.command_version == VERSION

    async def lock_out(self, user_id: str) -> None:
        """Send wrong codes until the user is locked out, at the site's first application if it has one."""
        state = self.node.state
        of_site = (name for names in applications_by_service(state).values() for name in names)
        access = AccessContext(next(of_site, "no rule names this"), password_checked=True)
        for number in range(state.settings.lockout_failures):
            await self.frontend.verify(user_id, f"{number:06}", access=access)
        assert locked_until_ms(self.node.state, user_id.encode(), self.node.now_ms), "the codes were not examined"

    async def open_phones(self) -> dict[str, people.HeldLease]:
        """Allow calls and text messages, and hold the leases of their connectors for an hour."""
        await self.operator.set_countries([phones.Country(country="DE", calls=True, texts=True, home=True)])
        leases = {name: await self.role("caller").acquire_lease(name, 3600) for name in ("voice", "texts")}
        return {name: people.HeldLease(name=name, epoch=lease.epoch) for name, lease in leases.items()}

    async def session_by_link(self, user_id: str) -> bytes:
        link = self_service.Link(secret=(await self.operator.show_link(user_id)).secret, browser=bytes(16))
        return (await self.role("portal").open_session(link=link)).session

    async def session_by_code(self, user_id: str, code: str = "") -> bytes:
        """A portal session that may make changes, because the password has followed the code."""
        portal = self.role("portal")
        session = (await portal.open_session(user_id, passcode=code or self.code(user_id))).session
        if session:
            request_id = secrets.token_hex(8)
            await portal.begin_password(request_id=request_id, session=session)
            await portal.finish_password(request_id, session=session)
        return session

    async def add_passkey(self, session: bytes, *, is_synced: bool = True) -> tuple[Browser, str]:
        """Returns the browser that has the passkey, and the token id."""
        portal, browser = self.role("portal"), Browser(ORIGIN, secrets.token_bytes(16))
        browser.backup_flags *= is_synced
        options = (await portal.add_device(session, self_service.DEVICE_TYPE_PASSKEY)).passkey_options
        return browser, (await portal.confirm_device(session, passkey=browser.create(options))).token_id

    async def signed(self, browser: Browser, role: str = "frontend") -> str:
        return browser.get(await self.role(role).begin_passkey())

    async def manage(self, site: str = "", **applications: list[str]) -> None:
        """Store a site with these services, each with its applications."""
        roles = {service: sorted(SERVICE_ROLES[service]) for service in applications}
        needs = json.dumps({"roles": roles, "secrets": {}, "uses": {}, "application_keys": applications})
        await self.operator.activate_site(
            site.encode() or b"#", needs.encode(), (await self.operator.get_site()).revision
        )

    async def service(self, *services: str) -> Client:
        """A client with the certificate that an agent gets for these services."""
        return await self.program(await self.machine(f"machine-{secrets.token_hex(4)}"), *services)


@asynccontextmanager
async def organization(folder: Path, node: RecordingNode | None = None) -> AsyncIterator[Organization]:
    node = node or RecordingNode()
    node.random_bytes = Random(0).randbytes  # its own sequence ends after 255 calls
    async with AsyncExitStack() as stack:
        stack.callback(node.hashes.close)
        sessions = ConsoleSessions(StateGateway(node), lambda: node.now_ms)
        keys = ApiKeysService(StateGateway(node), lambda: node.now_ms)
        running = run_server(
            ClusterAuthority(), node.roles_of, node.services, node.is_revoked, sessions=sessions, api_keys=keys
        )
        made = Organization(node, await stack.enter_async_context(running), folder, stack)
        await made.operator.set_settings(
            settings_pb2.Settings(passkey_domain="mfa.example.org", passkey_origins=ORIGIN)
        )
        yield made


def held_node() -> RecordingNode:
    """A node whose version is held after an upgrade from the previous release."""
    return RecordingNode(command_version=VERSION - 1)


def unmigrated_node() -> RecordingNode:
    """A node that stores data as before the migration, with the unsafe values of the retired settings."""
    return RecordingNode(command_version=UNMIGRATED_VERSION)


def problems(org):
    return [each.name for each in find_state_problems(org.node.state, org.node.now_ms)]
