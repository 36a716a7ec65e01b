"""Runs the pages of `watchword web` in the test's process, with a substitute for the cluster."""

import asyncio
import io
import secrets
import time
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

import httpx
from starlette.types import ASGIApp

from cluster.node.logs import make_logger
from frontends.sign_in.browser import WebSignIns
from frontends.web.forms import FormSealer
from frontends.web.site import WebService, WebSite
from frontends.web_server.application import application, services_of
from frontends.web_server.configuration import load_configuration
from frontends.web_server.running import pages_of
from watchword import errors
from watchword.access import AccessContext, Requirement
from watchword.browser_calls import Remembered, SignInDescription
from watchword.challenge import Challenge
from watchword.v1.browsers_pb2 import FinishSignInRequest, FinishSignInResponse, RequestSetupLinkResponse
from watchword.v1.first_factor_pb2 import RefusedSignIn
from watchword.v1.identities_pb2 import FindAccountResponse, GetClaimsResponse
from watchword.verification import Verification

BASE = "https://mfa.example.org"
OWN = {"sec-fetch-site": "same-origin"}
OTHER_SITE = {"sec-fetch-site": "cross-site", "origin": "https://login.microsoftonline.com"}
ACCEPTED = Verification(accepted=True, reason="", advice="", token_id="")
REJECTED = Verification(accepted=False, reason="", advice="TRY_AGAIN", token_id="")
BY_CODE = Challenge(accepted=False, decision="CHALLENGE", method="OATH_TOKEN")


def accepted_by(method: str, advice: str = "") -> Verification:
    return Verification(accepted=True, reason="", advice=advice, token_id="", method=method)


@dataclass
class FakeCluster:
    """Accepts each of its codes once, and remembers request ids. If `fails` is set, every call raises it."""

    codes: set[str] = field(default_factory=set)
    accepted: Verification = ACCEPTED
    fails: Exception | None = None
    pin_fails: Exception | None = None
    asked: list[dict[str, str]] = field(default_factory=list)
    apart: list[bool] = field(default_factory=list)  # for each attempt, whether its failure would count apart
    pins: list[tuple[str, ...]] = field(default_factory=list)
    answers: dict[str, Verification] = field(default_factory=dict)
    challenge: Challenge = BY_CODE  # of each call or text that is begun
    begun: list[tuple[str, bytes]] = field(default_factory=list)
    ways: list[tuple[str, str]] = field(default_factory=list)  # the method and the PIN of each
    reported: list[tuple[str, str]] = field(default_factory=list)
    refused_sign_ins: list[RefusedSignIn] = field(default_factory=list)
    cancelled: list[str] = field(default_factory=list)
    kept: dict[str, tuple[str, bytes | None]] = field(default_factory=dict)
    passkey_options: str = ""
    bound: dict[str, str] = field(default_factory=dict)  # users by account
    permanent_ids: dict[str, str] = field(default_factory=dict)
    claims: dict[str, object] = field(default_factory=dict)  # of every user
    requirement: Requirement = field(default_factory=Requirement)
    assessed: list[AccessContext] = field(default_factory=list)
    browsers: dict[bytes, Remembered] = field(default_factory=dict)  # each was remembered an hour ago

    @property
    def failures(self) -> int:
        """How many attempts the cluster would count."""
        return sum(not each.accepted for each in self.answers.values())

    async def record_refusals(self, refusals: Sequence[RefusedSignIn]) -> None:
        self.refused_sign_ins += refusals

    async def assess(self, user_id: str, *, access: AccessContext, **_details: object) -> Requirement:
        self.assessed.append(access)
        return self.requirement if access.password_checked else Requirement()

    async def remember_browser(self, sign_in: SignInDescription, secret: bytes, method: str, name: str = "") -> int:
        now_ms = int(time.time() * 1000)
        self.browsers[secret] = Remembered(method, now_ms - 3_600_000)
        return now_ms + self.requirement.remember_ms

    async def use_browser(
        self, sign_in: SignInDescription, secret: bytes, methods: Iterable[str], max_age_s: int | None = None
    ) -> Remembered | None:
        found = self.browsers.get(secret)
        return found if found and found.method in methods and (max_age_s is None or max_age_s > 3600) else None

    async def recheck_sign_in(self, sign_in: SignInDescription, method: str, proved_ms: int = 0) -> int | None:
        self._check_available()
        return int(time.time() * 1000)

    async def is_user_active(self, user_id: str, permanent_id: str, generation: int) -> bool:
        self._check_available()
        return True

    async def finish_sign_in(self, sign_in: SignInDescription, proved: FinishSignInRequest) -> FinishSignInResponse:
        """Decides by the request alone. The tests in `tests/sign_in` have a real cluster's decisions."""
        permanent_id = await self.get_permanent_id(sign_in.user_id)
        if proved.HasField("claims") and proved.permanent_id != permanent_id:
            return FinishSignInResponse(cause="no_longer_valid")
        claims = GetClaimsResponse(signed_in=True, permanent_id=permanent_id, **self.claims)
        if proved.claims.needs_email and not claims.email:
            return FinishSignInResponse(cause="no_email_address")
        if proved.unsuitable or proved.claims.email:
            return FinishSignInResponse(cause="request_not_met")
        return FinishSignInResponse(accepted=True, claims=claims)

    async def end_web_session(self, sign_in: SignInDescription, secret: bytes, cause: int, index: str | None) -> bool:
        """No request has a session's index."""
        return index is None

    async def request_setup_link(
        self, sign_in: SignInDescription, *, by_email: bool, request_id: str | None = None
    ) -> RequestSetupLinkResponse:
        granted = self.requirement.kind == ("EMAIL_LINK" if by_email else "ENROLL")
        return RequestSetupLinkResponse(granted=granted, secret="" if by_email else "link")

    async def verify(
        self,
        user_id: str,
        passcode: str = "",
        *,
        application: str = "",
        address: str = "",
        access: AccessContext | None = None,
        without_password: bool = False,
        passkey: str = "",
        request_id: str | None = None,
    ) -> Verification:
        self.apart.append(without_password)
        self.asked.append({"user": user_id, "passcode": passcode, "application": application, "address": address})
        return self._decide(passcode or passkey, request_id)

    async def begin_passkey(self) -> str:
        if not self.passkey_options:
            raise errors.FailedPrecondition("there is no domain for passkeys", reason="NO_PASSKEY_DOMAIN")
        return self.passkey_options

    async def change_pin(
        self,
        user_id: str,
        old_pin: str,
        code: str,
        new_pin: str,
        *,
        application: str = "",  # the client's signature
        address: str = "",  # the client's signature
        access: AccessContext | None = None,
        request_id: str | None = None,
    ) -> Verification:
        self.pins.append((user_id, old_pin, code, new_pin))
        if self.pin_fails is not None:
            if isinstance(self.pin_fails, errors.Unavailable):  # only the answer is lost
                self._decide(code, request_id)
            raise self.pin_fails
        return self._decide(code, request_id)

    async def begin(
        self,
        user_id: str,
        session: bytes,
        *,
        method: str = "",
        shows_number: bool = False,
        passkeys: bool = False,
        pin: str = "",
        application: str = "",
        address: str = "",
        access: AccessContext | None = None,
        request_id: str | None = None,
    ) -> Challenge:
        if self.fails is not None:
            raise self.fails
        self.begun.append((user_id, session))
        self.ways.append((method, pin))
        return self.challenge

    async def await_(self, challenge_id: str, *, timeout_s: float, attempt: int = 0) -> Challenge:
        assert challenge_id == self.challenge.challenge_id
        if self.fails is not None:
            raise self.fails
        return self.challenge

    async def cancel(self, challenge_id: str) -> None:
        self.cancelled.append(challenge_id)

    async def put_continuation(
        self, user_id: str, contents: bytes, *, seconds: int, request_id: str | None = None
    ) -> bytes:
        if self.fails is not None:
            raise self.fails
        request_id = request_id or secrets.token_hex(8)
        if self.kept.setdefault(request_id, (user_id, contents)) != (user_id, contents):
            raise errors.InvalidArgument("was used", field="request_id")
        return request_id.encode()

    async def take_continuation(self, continuation_id: bytes, *, request_id: str | None = None) -> bytes | None:
        if self.fails is not None:
            raise self.fails
        return self.kept.pop(continuation_id.decode(errors="replace"), ("", None))[1]

    async def find_continuation(self, user_id: str, request_id: str) -> bytes | None:
        owner, contents = self.kept.get(request_id, ("", None))
        return contents if owner == user_id else None

    async def find_account(self, account: str, user_id: str) -> FindAccountResponse:
        self._check_available()
        user = self.bound.get(account, "" if user_id in self.bound.values() else user_id)
        return FindAccountResponse(user_id=user, bound=account in self.bound)

    async def bind_account(self, account: str, user_id: str) -> None:
        if (await self.find_account(account, user_id)).user_id != user_id:
            raise errors.FailedPrecondition("bound otherwise", reason="NOT_BINDABLE")
        self.bound[account] = user_id

    async def report_fraud(self, user_id: str, *, application: str = "", address: str = "") -> None:
        self._check_available()
        self.reported.append((user_id, application))

    async def get_permanent_id(self, user_id: str) -> str:
        self._check_available()
        return self.permanent_ids.setdefault(user_id, secrets.token_hex(16))

    def _check_available(self) -> None:
        if self.fails is not None:
            raise self.fails

    def _decide(self, passcode: str, request_id: str | None) -> Verification:
        if self.fails is not None:
            raise self.fails
        request_id = request_id or secrets.token_hex(8)
        if request_id not in self.answers:
            self.answers[request_id] = self.accepted if passcode in self.codes else REJECTED
            self.codes.discard(passcode)
        return self.answers[request_id]


@dataclass
class Browser:
    """Sends requests to an application in this process, each in an event loop of its own."""

    app: ASGIApp

    def get(self, path: str, **options: Any) -> httpx.Response:
        return self.request("GET", path, **options)

    def post(self, path: str, **options: Any) -> httpx.Response:
        return self.request("POST", path, **options)

    def request(self, method: str, path: str, **options: Any) -> httpx.Response:
        async def send() -> httpx.Response:
            transport = httpx.ASGITransport(self.app, client=("127.0.0.1", 1))
            async with httpx.AsyncClient(transport=transport, base_url=BASE) as client:
                answer = await client.request(method, path, **options)
            await asyncio.sleep(0)  # what a page leaves for later begins, and the substitute ends it at once
            return answer

        return asyncio.run(send())


@dataclass
class Web:
    """One web program. `log` has what it logged."""

    client: Browser
    cluster: FakeCluster
    site: WebSite
    log: io.StringIO

    def post(self, path: str, fields: Mapping[str, str], headers: Mapping[str, str] = OWN) -> httpx.Response:
        return self.client.post(path, data=dict(fields), headers=dict(headers))


def web(
    directory: Path,
    tables: str = "",
    cluster: FakeCluster | None = None,
    services: tuple[WebService, ...] | None = None,
    now_s: Callable[[], float] = time.time,
) -> Web:
    """Start a web program. `tables`: what its configuration has besides what it must have. `services`: instead of those
    that the configuration has.
    """
    (directory / "state.key").write_text("a secret of at least sixteen bytes\n")
    (directory / "state.key").chmod(0o600)
    file = directory / "web.toml"
    file.write_text(
        f'listen = ["127.0.0.1:8080"]\nbase = "{BASE}"\nprofile = "client.toml"\n'
        f'state_keys = ["file:state.key"]\n{tables}'
    )
    configuration = load_configuration(file)
    log = io.StringIO()
    cluster, logger = cluster or FakeCluster(), make_logger(log, "info")
    site = WebSite(
        base=BASE,
        directory=directory,
        cluster=cluster,
        sign_ins=WebSignIns(cluster, logger),
        pages=pages_of(configuration),
        forms=FormSealer(configuration.state_keys, now_s),
        log=logger,
        now_s=now_s,
    )

    async def serves() -> bool:
        return cluster.fails is None

    app = application(configuration, site, services_of(configuration, site) if services is None else services, serves)
    return Web(Browser(app), cluster, site, log)
