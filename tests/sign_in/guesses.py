"""Every call that takes a user's code or PIN, with a right secret or a wrong one."""

import secrets
from collections.abc import Awaitable, Callable
from random import Random
from typing import Any, NamedTuple

from cluster.state.challenges.records import CHALLENGES
from cluster.state.core import codec
from cluster.state.core.results import Next, Reason, Result
from cluster.state.genesis import FIRST_SETTINGS
from cluster.state.mail.records import MAILS, MailKind
from cluster.state.tokens.records import TOKENS
from factors.ms_chap import response_of
from factors.otp import Algorithm, Otp, code_at
from tests.support.rules.organization import PHONE, Organization
from tests.support.services.site import RecordingNode
from watchword.access import AccessContext
from watchword.browser_calls import SignInDescription
from watchword.errors import WatchwordError
from watchword.methods import API_VALUES, CALL, TEXT
from watchword.v1 import settings_pb2
from watchword.v1.administration_pb2 import ROLE_AUDITOR, TOKEN_TYPE_HOTP
from watchword.v1.challenges_pb2 import OUTCOME_PRESSED, OUTCOME_REPLIED
from watchword.v1.errands_pb2 import Errand
from watchword.v1.people_pb2 import HeldLease
from watchword.v1.self_service_pb2 import Link, SetOwnPinResponse

PIN, NEW_PIN = "739184", "620571"
VPN = AccessContext("vpn", password_checked=True)


class CountingNode(RecordingNode):
    """A new cluster's node. `examined` counts the secrets that it has found to be wrong."""

    def __init__(self) -> None:
        super().__init__(settings=FIRST_SETTINGS)
        self.examined, self.kinds = 0, set[int]()

    def _count(self, command: bytes, result: Result) -> Result:
        self.kinds.add(codec.kind_of(command))
        by_phone = any(each.kind == "phone_tried" or each.reason is Reason.WRONG for each in result.events)
        self.examined += by_phone or result.reason is Reason.WRONG or result.field in {"code", "first_code"}
        return result

    async def propose(self, command: bytes, timeout_s: float, client: str = "") -> Result:
        return self._count(command, await super().propose(command, timeout_s, client))

    def submit(self, command: bytes, timeout_s: float, answer: Callable[[Any], None], client: str = "") -> None:
        super().submit(command, timeout_s, lambda result: answer(self._count(command, result)), client)


class Target(NamedTuple):
    """A call that is ready for a secret and a request ID. `send` returns the whole answer."""

    right: str
    send: Callable[[str, str], Awaitable[Any]]
    is_accepted: Callable[[Any], Any] = lambda answer: answer.accepted

    def wrong(self, random: Random) -> str:
        return f"{(int(self.right) + random.randrange(1, 10**6) * 10 ** (len(self.right) - 6))}".zfill(12)[
            -len(self.right) :
        ]

    async def answer(self, secret: str, request_id: str = "") -> Any:
        try:
            return await self.send(secret, request_id or secrets.token_hex(8))
        except WatchwordError as error:
            return error.reason

    async def accepts(self, secret: str, request_id: str = "") -> bool:
        answer = await self.answer(secret, request_id)
        return not isinstance(answer, str) and bool(self.is_accepted(answer))


class Calls:
    """Each public method prepares one call for anna, as an attacker who lacks only its secret would."""

    def __init__(self, org: Organization) -> None:
        self._org, self._reader, self._portal = org, org.role("everything"), org.role("portal")
        self._leases: dict[str, HeldLease] = {}
        self._leased_ms = 0
        self._token_id = ""

    def _passcode(self) -> str:
        return (PIN if self._org.requires_pins else "") + self._org.code("anna")

    async def _connect(self) -> None:
        if self._org.node.now_ms >= self._leased_ms + 3_600_000:
            self._leases, self._leased_ms = await self._org.open_phones(), self._org.node.now_ms

    async def _session(self) -> bytes:
        return (await self._portal.open_session("anna", passcode=self._passcode())).session

    async def verify(self, **how: Any) -> Target:
        how = how or {"access": VPN}
        return Target(self._passcode(), lambda text, id_: self._reader.verify("anna", text, request_id=id_, **how))

    async def passcode_only(self) -> Target:
        return await self.verify(access=AccessContext("wifi"))

    async def without_password(self) -> Target:
        return await self.verify(without_password=True)

    async def stream(self) -> Target:
        async def send(text: str, id_: str) -> Any:
            async with self._reader.stream() as verifier:
                return await verifier.verify("anna", text, request_id=id_)

        return Target(self._passcode(), send)

    async def ms_chap(self) -> Target:
        async def send(text: str, id_: str) -> Any:
            asked = secrets.token_bytes(8)
            found = await self._reader.verify_ms_chap("anna", asked, response_of(text, asked), request_id=id_)
            return found.verification

        return Target(self._passcode(), send)

    async def identify(self) -> Target:
        call, who = self._reader.identify_by_code, SignInDescription("anna", AccessContext("wiki"), "wiki")
        return Target(self._passcode(), lambda text, id_: call(who, "", text, request_id=id_), bool)

    def _opening(self, call: Callable[..., Any], field: str = "session") -> Target:
        return Target(
            self._passcode(), lambda text, id_: call("anna", passcode=text, request_id=id_), lambda e: getattr(e, field)
        )

    async def portal(self) -> Target:
        return self._opening(self._portal.open_session)

    async def console(self) -> Target:
        await self._org.operator.set_user_role("anna", ROLE_AUDITOR)
        return self._opening(self._org.role("console").sign_in_staff)

    async def caller(self) -> Target:
        return self._opening(self._portal.prove_caller, "accepted")

    async def first_pin(self) -> Target:
        link = Link(secret=(await self._org.operator.show_link("anna")).secret, browser=bytes(16))
        opening = self._opening(lambda _, **given: self._portal.open_session(pin_link=link, **given))
        return opening._replace(right=self._org.code("anna"))

    async def change_pin(self) -> Target:
        call, code = self._reader.change_pin, self._org.code("anna")
        return Target(PIN, lambda text, id_: call("anna", text, code, NEW_PIN, access=VPN, request_id=id_))

    async def begin(self, role: str = "everything") -> Target:
        await self._connect()
        call, how = self._org.role(role).begin, {"method": CALL, "access": None if role == "portal" else VPN}
        return Target(
            PIN, lambda text, id_: call("anna", bytes(16), pin=text, request_id=id_, **how), lambda e: e.is_open
        )

    async def begin_at_portal(self) -> Target:
        return await self.begin("portal")

    async def keypad(self, method: str = CALL) -> Target:
        """The answer includes what the front end learns."""
        await self._connect()
        begun = await self._reader.begin("anna", bytes(16), method=method, access=VPN)
        key = begun.challenge_id or "00" * 24
        lease, outcome = ("voice", OUTCOME_PRESSED) if method == CALL else ("texts", OUTCOME_REPLIED)

        def challenge() -> Any:
            return self._org.node.state.read(CHALLENGES, bytes.fromhex(key))

        answer = challenge().answer if challenge() else ""
        named_digit = answer if method == CALL else ""  # whoever has the phone hears it

        async def send(text: str, id_: str) -> Any:
            job, report = Errand(challenge_id=key, attempt=begun.attempt), self._org.role("caller").report
            following = await report(self._leases[lease], job, outcome, digits=named_digit + text, request_id=id_)
            return following, challenge() and challenge().reason

        return Target(answer.removeprefix(named_digit) or PIN, send, lambda each: each[0] == Next.VERIFIED)

    async def reply(self) -> Target:
        return await self.keypad(TEXT)

    async def confirm_pin(self) -> Target:
        session = await self._session()
        return Target(PIN, lambda text, id_: self._portal.confirm_session(session, pin=text, request_id=id_), bool)

    async def confirm_email(self) -> Target:
        session, state, mailer = await self._session(), self._org.node.state, self._org.role("mailer")
        if state.count(MAILS) > 50:  # taking them drops the expired ones
            await mailer.take_mail(HeldLease(name="mail", epoch=(await mailer.acquire_lease("mail", 10)).epoch), 50)
        await self._portal.mail_confirmation(session)
        mails = (state.read(MAILS, key) for key in reversed(state.keys(MAILS)))
        code, call = next((e.pin for e in mails if e.kind is MailKind.CONFIRMATION), PIN), self._portal.confirm_session
        return Target(code, lambda text, id_: call(session, mailed_code=text, request_id=id_), bool)

    async def set_pin(self) -> Target:
        session, call = await self._session(), self._portal.set_own_pin
        is_set = SetOwnPinResponse.OUTCOME_SET.__eq__
        return Target(PIN, lambda text, id_: call(session, text, NEW_PIN, request_id=id_), is_set)

    async def _new_token(self, *, pending: bool) -> tuple[str, Otp]:
        """The last one is kept until it has accepted a code."""
        if token := self._org.node.state.read(TOKENS, self._token_id.encode()):
            if not token.counter:
                return self._token_id, token.otp
            await self._org.operator.delete_token(self._token_id)
        secret = f"{self._org.node.state.position.index:020}".encode()
        added = await self._org.operator.add_token("anna", TOKEN_TYPE_HOTP, secret=secret, pending=pending)
        self._token_id = added.token_id
        return self._token_id, Otp(secret, Algorithm.SHA1, 6)

    async def confirm_token(self) -> Target:
        (token, otp), call = await self._new_token(pending=True), self._org.role("helpdesk").confirm_token

        async def send(text: str, id_: str) -> None:
            await call(token, text, request_id=id_)  # its empty receipt would look like the reason of an error

        return Target(code_at(otp, 0), send, lambda answer: answer is None)

    async def resync_token(self) -> Target:
        (token, otp), call = await self._new_token(pending=False), self._org.role("helpdesk").resync_token
        first, second = code_at(otp, 50), code_at(otp, 51)
        return Target(second, lambda text, id_: call(token, first, text, request_id=id_), lambda _: True)


_BOTH = ("verify", "passcode_only", "without_password", "stream", "identify", "portal", "console", "caller")
# The name of each call, and whether the cluster requires PINs.
CASES = [
    *((name, False) for name in (*_BOTH, "ms_chap", "reply", "confirm_pin", "confirm_email")),
    *((name, False) for name in ("confirm_token", "resync_token")),
    *((name, True) for name in (*_BOTH, "first_pin", "change_pin", "begin", "begin_at_portal", "keypad", "set_pin")),
]
# Each call of the contract with a field that is named like a secret, and a case that guesses at it.
GUESSED = {
    "Administration.ConfirmToken": "confirm_token",
    "Administration.ResyncToken": "resync_token",
    "Authentication.ChangePin": "change_pin",
    "Authentication.IdentifyByCode": "identify",
    "Authentication.Verify": "verify",
    "Authentication.VerifyMsChap": "ms_chap",
    "Authentication.VerifyStream": "stream",
    "Challenges.Begin": "begin",
    "Console.SignIn": "console",
    "Errands.Report": "keypad",
    "SelfService.ConfirmSession": "confirm_pin",
    "SelfService.OpenSession": "portal",
    "SelfService.ProveCaller": "caller",
    "SelfService.SetOwnPin": "set_pin",
}
# The other such calls, by the reason why they need no lockout.
NOT_GUESSED = {
    "it stores the value": [
        *(f"Administration.{each}" for each in ("AddToken", "CheckToken", "PutTokens", "CheckTokens", "SetPin")),
        *("Cluster.CreateJoinCode", "SelfService.BeginPhone", "Challenges.RememberBrowser"),
    ],
    "the secret has at least 60 random bits": [
        *("App.BeginActivation", "App.Activate", "StoreApp.EnrolPhone", "Cluster.Join"),
        *(f"Challenges.{each}" for each in ("UseBrowser", "FinishSignIn", "UseWebSession", "EndWebSession")),
        *("SelfService.GetLink", "SelfService.BeginByLink"),
    ],
    "wrong guesses end the challenge": ["App.Answer", "StoreApp.AnswerSigned", "SelfService.ConfirmPhone"],
    "the caller's session was given the token's secret": ["SelfService.ConfirmDevice"],
}


async def set_up(org: Organization, name: str, *, pins: bool) -> Calls:
    oath_pin = settings_pb2.OATH_PIN_REQUIRED if pins else settings_pb2.OATH_PIN_OFF
    await org.operator.set_settings(settings_pb2.Settings(oath_pin=oath_pin, text_replies=True))
    await org.add("anna", mail="anna@example.org", phone=PHONE, method=API_VALUES[TEXT if name == "reply" else CALL])
    if name not in {"confirm_email", "first_pin"}:
        await org.operator.set_pin("anna", PIN)
    return Calls(org)
