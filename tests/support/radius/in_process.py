"""Runs the RADIUS server in the test's process, with a substitute for the cluster."""

import asyncio
import io
from collections.abc import AsyncIterator, Sequence
from contextlib import asynccontextmanager
from dataclasses import dataclass, field
from ipaddress import ip_address
from pathlib import Path

from cluster.node.logs import make_logger
from factors.ms_chap import Exchange, authenticator_response, find_password, master_key
from frontends.addresses import Address
from frontends.names import Domains
from frontends.radius.configuration import Configuration, load_configuration
from frontends.radius.running import sign_in_of
from frontends.radius.server import Server
from frontends.radius.sign_in import AccessRequests
from frontends.radius.sockets import listen
from frontends.sign_in.accounts import AccountNames
from frontends.sign_in.gateways import Gateways
from tests.support.radius.asking import SECRET
from watchword import errors
from watchword.access import Requirement
from watchword.challenge import Challenge
from watchword.gateway_exemptions import EnrollmentStatus
from watchword.ms_chap_calls import MsChapVerification
from watchword.v1.first_factor_pb2 import RefusedSignIn
from watchword.verification import Verification

ACCEPTED = Verification(accepted=True, reason="", advice="", token_id="")
EXEMPTED = Challenge(True, "ACCEPT", token_id="bypass", group="Staff", further_groups="Admins")
REFUSED_CHALLENGE = Challenge(accepted=False, decision="REJECT", advice="TRY_AGAIN")
REJECTED = Verification(accepted=False, reason="", advice="TRY_AGAIN", token_id="")


@dataclass
class FakeCluster:
    """Accepts each of its codes once, and remembers request ids. If `fails` is set, every call raises it."""

    codes: set[str] = field(default_factory=set)
    repeated: set[str] = field(default_factory=set)
    users: set[str] = field(default_factory=set)
    newcomers: set[str] = field(default_factory=set)
    accepted: Verification = ACCEPTED
    fails: Exception | None = None
    hangs: bool = False
    has_quorum: bool = False  # although calls fail or hang
    asked: list[tuple[str, ...]] = field(default_factory=list)
    answers: dict[str, Verification] = field(default_factory=dict)
    pin_fails: Exception | None = None
    kept: list[bytes] = field(default_factory=list)
    requests: dict[str, tuple[str, bytes]] = field(default_factory=dict)
    challenges: dict[str, Challenge] = field(default_factory=dict)
    ends: list[Challenge] = field(default_factory=list)
    begun: list[tuple[str, str, bytes, dict[str, object]]] = field(default_factory=list)
    refused_sign_ins: list[RefusedSignIn] = field(default_factory=list)
    cancelled: list[str] = field(default_factory=list)
    exempted: set[str] = field(default_factory=set)
    exempting: list[dict[str, object]] = field(default_factory=list)

    async def record_refusals(self, refusals: Sequence[RefusedSignIn]) -> None:
        self.refused_sign_ins += refusals

    async def assess(self, user: str, **_details: object) -> Requirement:
        await self._answers()
        return Requirement()

    async def verify(
        self, user: str, passcode: str, *, application: str, address: str, request_id: str, **_details: object
    ) -> Verification:
        self.asked.append((user, passcode, application, address))
        await self._answers()
        if request_id not in self.answers:
            self.answers[request_id] = self.accepted if passcode in self.codes else REJECTED
            self.codes.discard(passcode)
        return self.answers[request_id]

    async def verify_ms_chap(
        self,
        user: str,
        challenge: bytes,
        nt_response: bytes,
        *,
        application: str,
        address: str,
        request_id: str,
        access: object = None,
    ) -> MsChapVerification:
        """The codes include those of requests that are repeated."""
        exchange = Exchange(challenge, nt_response)
        typed = find_password([*self.codes, *self.repeated], exchange) or ""
        self.repeated.add(typed)
        found = await self.verify(user, typed, application=application, address=address, request_id=request_id)
        if not found.accepted:
            return MsChapVerification(found, b"", b"")
        return MsChapVerification(found, authenticator_response(typed, exchange), master_key(typed, exchange))

    async def change_pin(
        self,
        user: str,
        old_pin: str,
        code: str,
        new_pin: str,
        *,
        application: str,
        address: str,
        request_id: str,
        access: object = None,
    ) -> Verification:
        self.asked.append((user, old_pin, code, new_pin))
        if self.pin_fails is not None:
            raise self.pin_fails
        return ACCEPTED if code in self.codes else REJECTED

    async def begin(self, user: str, session: bytes, *, method: str, **details: object) -> Challenge:
        """The answers that a test has prepared in `challenges`, by method. A session joins what it has begun."""
        await self._answers()
        if method == "OATH_TOKEN":
            return Challenge(accepted=False, decision="CHALLENGE", method=method, others=tuple(self.challenges))
        self.begun.append((user, method, session, details))
        return self.challenges.get(method or "PHONE_CALL", REFUSED_CHALLENGE)

    async def exempt(self, user: str, **details: object) -> Challenge:
        """Accepts those in `exempted`."""
        await self._answers()
        self.exempting.append(details)
        return EXEMPTED if user in self.exempted else REFUSED_CHALLENGE

    async def await_(self, challenge_id: str, *, timeout_s: float, attempt: int = 0) -> Challenge:
        """The next end that a test has prepared; without one the phone rings."""
        await self._answers()
        if self.ends:
            return self.ends.pop(0)
        await asyncio.sleep(min(timeout_s, 0.01))
        return self.challenges["PHONE_CALL"]

    async def cancel(self, challenge_id: str) -> None:
        self.cancelled.append(challenge_id)

    async def put_continuation(
        self, user_id: str, contents: bytes, *, seconds: int, request_id: str | None = None
    ) -> bytes:
        await self._answers()
        if request_id is not None:
            if self.requests.setdefault(request_id, (user_id, contents)) != (user_id, contents):
                raise errors.InvalidArgument("was used", field="request_id")
            return b"not looked at"
        self.kept.append(contents)
        return len(self.kept).to_bytes(32, "big")

    async def get_continuation(self, continuation_id: bytes) -> bytes | None:
        await self._answers()
        number = int.from_bytes(continuation_id, "big")
        return self.kept[number - 1] if number <= len(self.kept) else None

    async def find_continuation(self, user_id: str, request_id: str) -> bytes | None:
        await self._answers()
        owner, contents = self.requests.get(request_id, ("", None))
        return contents if owner == user_id else None

    async def get_enrollment_status(self, user: str) -> EnrollmentStatus:
        await self._answers()
        if user in self.newcomers:
            return EnrollmentStatus.NEVER_HAD_A_TOKEN
        return EnrollmentStatus.USER if user in self.users else EnrollmentStatus.UNKNOWN

    async def serves(self) -> bool:
        return self.fails is None

    async def is_down(self, timeout_s: float) -> bool:
        return (self.hangs or self.fails is not None) and not self.has_quorum

    async def _answers(self) -> None:
        if self.hangs:
            await asyncio.Event().wait()
        if self.fails is not None:
            raise self.fails


@dataclass
class Running:
    port: int
    cluster: FakeCluster
    server: Server
    log: io.StringIO


def written(path: Path, text: str) -> Path:
    """Write a file that only its owner may read."""
    path.touch(0o600)
    path.write_text(text)
    return path


def configured(directory: Path, text: str) -> Configuration:
    """A configuration with the required options, followed by `text`."""
    written(directory / "secret", f"{SECRET}\n")
    path = directory / "radius.toml"
    path.write_text(f'listen = ["127.0.0.1:1812"]\nprofile = "client.toml"\nstate_key = "file:secret"\n{text}')
    return load_configuration(path)


def client(*lines: str) -> str:
    """A [[clients]] table for 127.0.0.1, with further options."""
    needed = ('name = "vpn"', 'addresses = ["127.0.0.1"]', 'secret = "file:secret"')
    return "\n".join(("[[clients]]", *needed, *lines, ""))


@asynccontextmanager
async def serving(
    directory: Path, text: str, cluster: FakeCluster | None = None, address: str = "127.0.0.1"
) -> AsyncIterator[Running]:
    configuration = configured(directory, text)
    cluster = cluster or FakeCluster()
    log = io.StringIO()
    logger = make_logger(log, "debug")
    server = Server(configuration, sign_in_of(configuration, cluster, logger), logger)
    socket = listen(server.receive, Address(ip_address(address), 0))
    try:
        yield Running(socket.port, cluster, server, log)
        await server.drain()
    finally:
        socket.close()


UNAVAILABLE = errors.NoQuorum("no majority answers")


def access_requests(cluster, key, options, checks, lookup=None) -> AccessRequests:
    """A request handler. `checks` has substitutes for the password checks, by the value of the option `password`."""
    accounts = AccountNames(Domains(options.domains, options.domain_aliases), lookup)
    return AccessRequests(Gateways(cluster, accounts, checks.get("ldap")), key, options, checks)
