"""A substitute for the cluster behind the portal. Real nodes are in test_browser.py."""

import json
import secrets
from collections.abc import Sequence
from dataclasses import dataclass, field
from typing import Any

from tests.support.web.in_process import FakeCluster
from watchword import errors
from watchword.challenge import Challenge
from watchword.self_service_calls import SelfServiceCalls
from watchword.v1 import app_pb2 as app
from watchword.v1 import authentication_pb2 as authentication
from watchword.v1 import people_pb2 as people
from watchword.v1 import self_service_pb2 as portal
from watchword.v1.self_service_pb2 import ProveCallerResponse

NOW_MS = 1_798_000_000_000
LINK, CODE, RECOVERY_CODE = "a-link", "755224", "ABCD1234"
ALL = portal.Permissions(devices=True, passkeys=True, recovery_codes=True, pin=True, phones=True, method=True, app=True)
SECRET = "JBSWY3DPEHPK3PXPJBSWY3DPEHPK3PXP"
PASSKEY_OPTIONS = {"challenge": "AAAA", "rpId": "mfa.example.org"}


def a_user(**changes: Any) -> portal.Self:
    return portal.Self(**({"user_id": "anna", "may": ALL, "has_mail": True, "pin_length_min": 4} | changes))


@dataclass
class FakePortalCluster(FakeCluster, SelfServiceCalls):
    """One person, `own`. `fails`: raised by every call with a session, `fails_once` by the next.

    `calls` has what was called, with what.
    """

    own: portal.Self = field(default_factory=a_user)
    confirmed: bool = False
    sessions: set[bytes] = field(default_factory=set)
    holder: bytes = b""  # the browser that holds the link
    link_is_over: bool = False
    pin_methods: Sequence[people.Method.ValueType] = ()  # with which the link sets a PIN, and nothing else
    calls: list[tuple[Any, ...]] = field(default_factory=list)
    fails_once: Exception | None = None
    pin_outcome: int = portal.SetOwnPinResponse.OUTCOME_SET
    phone_answers: bool = True
    is_texting: bool = False  # the code for a new number is still valid
    password_allowed: bool = True

    def _opened(self, method: int, accepted: bool, user: str = "") -> portal.OpenSessionResponse:
        if not accepted:
            return portal.OpenSessionResponse(decision=authentication.DECISION_REJECT)
        self.sessions.add(session := secrets.token_bytes(16))
        return portal.OpenSessionResponse(
            decision=authentication.DECISION_ACCEPT,
            session=session,
            user_id=user or self.own.user_id,
            method=method,  # type: ignore[arg-type]
            confirmed=self.confirmed,
        )

    def _check(self, session: bytes, *called: Any) -> None:
        self.calls.append(called)
        if (fails := self.fails_once or self.fails) is not None:
            self.fails_once = None
            raise fails
        if session not in self.sessions:
            raise errors.FailedPrecondition("the session is over", reason="SESSION_OVER")

    async def open_session(  # type: ignore[override]
        self,
        user_id: str = "",
        *,
        passcode: str = "",
        passkey: str = "",
        challenge_id: str = "",
        link: portal.Link | None = None,
        pin_link: portal.Link | None = None,
        request_id: str | None = None,
        **_: Any,
    ) -> portal.OpenSessionResponse:
        self.calls.append(("open_session", user_id, request_id))
        if link is not None:
            if not self._holds(link):
                return self._opened(authentication.PROOF_LINK, accepted=False)
            self.holder = link.browser
            return self._opened(authentication.PROOF_LINK, accepted=True)
        if pin_link is not None:
            user_id = self.own.user_id if self._holds(pin_link) else ""
        if challenge_id:
            accepted = self.phone_answers if pin_link else self.challenge.accepted
            return self._opened(authentication.PROOF_PHONE_CALL, accepted=accepted)
        if passkey:
            return self._opened(authentication.PROOF_PASSKEY, accepted=json.loads(passkey).get("right", False))
        accepted = user_id == self.own.user_id and passcode in self.codes
        self.codes.discard(passcode)
        return self._opened(authentication.PROOF_CODE, accepted=accepted)

    def _holds(self, link: portal.Link) -> bool:
        return link.secret == LINK and not self.link_is_over and self.holder in {b"", link.browser}

    async def close_session(self, session: bytes, *, request_id: str | None = None) -> None:
        self.sessions.discard(session)

    async def get_link(self, link: portal.Link) -> portal.GetLinkResponse:
        return portal.GetLinkResponse(
            user_id=self.own.user_id if self._holds(link) else "",
            language=self.own.language,
            for_pin=bool(self.pin_methods),
            methods=self.pin_methods,
        )

    async def begin_by_link(self, link: portal.Link, *, method: str, **_: Any) -> Challenge:  # type: ignore[override]
        decision = "CHALLENGE" if method == "TEXT_MESSAGE" else "PENDING"
        return Challenge(accepted=False, decision=decision, challenge_id="call", method=method, where="…4711")

    async def begin_passkey(self) -> str:
        return json.dumps(PASSKEY_OPTIONS)

    async def begin_password(self, *, session: bytes = b"", **_: Any) -> portal.BeginPasswordResponse:  # type: ignore[override]
        if session:
            self._check(session, "begin_password")
        return portal.BeginPasswordResponse(allowed=self.password_allowed, user_id=self.own.user_id)

    async def finish_password(  # type: ignore[override]
        self, begin_request_id: str, *, session: bytes = b"", asked: bool = True, **_: Any
    ) -> None:
        if session:
            self._check(session, "finish_password", asked)

    async def prove_caller(self, _user_id: str = "", *, passcode: str = "", **_: Any) -> ProveCallerResponse:  # type: ignore[override]
        return ProveCallerResponse(accepted=True, word="MOMUMAMO") if passcode in self.codes else ProveCallerResponse()

    async def mail_confirmation(self, session: bytes, **_: Any) -> bool:  # type: ignore[override]
        self._check(session, "mail_confirmation")
        return portal.SECOND_PROOF_EMAIL in self.own.second_proofs

    async def confirm_session(self, session: bytes, *, pin: str = "", mailed_code: str = "", **_: Any) -> bool:  # type: ignore[override]
        self._check(session, "confirm_session")
        return CODE in (pin, mailed_code)

    async def get_self(self, session: bytes) -> portal.Self:
        self._check(session, "get_self")
        return self.own

    async def add_device(self, session: bytes, type_: Any, **_: Any) -> portal.AddDeviceResponse:  # type: ignore[override]
        self._check(session, "add_device", type_)
        if type_ == portal.DEVICE_TYPE_PASSKEY:
            return portal.AddDeviceResponse(passkey_options=json.dumps(PASSKEY_OPTIONS))
        uri = f"otpauth://totp/Example:{self.own.user_id}?secret={SECRET}&issuer=Example"
        return portal.AddDeviceResponse(token_id="app", uri=uri, secret=SECRET)

    async def confirm_device(  # type: ignore[override]
        self, session: bytes, *, code: str = "", passkey: str = "", name: str = "", **_: Any
    ) -> portal.ConfirmDeviceResponse:
        self._check(session, "confirm_device", code, name)
        if not passkey and code not in self.codes:
            return portal.ConfirmDeviceResponse(outcome=portal.ConfirmDeviceResponse.OUTCOME_WRONG)
        self.link_is_over = True
        type_ = portal.DEVICE_TYPE_PASSKEY if passkey else portal.DEVICE_TYPE_APP
        token_id = f"token-{len(self.own.devices)}"
        self.own.devices.add(token_id=token_id, type=type_, name=name, enabled=True, created_ms=NOW_MS)
        return portal.ConfirmDeviceResponse(outcome=portal.ConfirmDeviceResponse.OUTCOME_CONFIRMED, token_id=token_id)

    async def rename_device(self, session: bytes, token_id: str, name: str, **_: Any) -> None:  # type: ignore[override]
        self._check(session, "rename_device", token_id, name)

    async def remove_device(self, session: bytes, token_id: str, **_: Any) -> None:  # type: ignore[override]
        self._check(session, "remove_device", token_id)

    async def issue_own_activation(self, session: bytes, *, request_id: str | None = None) -> app.Activation:
        self._check(session, "issue_own_activation", request_id)
        return app.Activation(code="K7QM-3RXP", uri="https://app.example.org/#K7QM3RXP")

    async def issue_own_recovery_codes(self, session: bytes, **_: Any) -> Sequence[str]:  # type: ignore[override]
        self._check(session, "issue_own_recovery_codes")
        self.own.recovery_codes = 10
        return [f"ABCD{number:04}" for number in range(10)]

    async def set_own_pin(self, session: bytes, old_pin: str, new_pin: str, **_: Any) -> Any:  # type: ignore[override]
        self._check(session, "set_own_pin", old_pin, new_pin)
        self.own.has_pin = self.pin_outcome == portal.SetOwnPinResponse.OUTCOME_SET
        return self.pin_outcome

    async def begin_phone(self, session: bytes, number: str, *, method: str = "PHONE_CALL", **_: Any) -> Challenge:  # type: ignore[override]
        self._check(session, "begin_phone", number, method)
        if not number.startswith("+"):
            raise errors.InvalidArgument("not a phone number", field="number")
        decision = "CHALLENGE" if method == "TEXT_MESSAGE" else "PENDING"
        return Challenge(accepted=False, decision=decision, challenge_id="call", method=method, where="…4711")

    async def await_(self, challenge_id: str, *, timeout_s: float = 0, **_: Any) -> Challenge:
        if self.begun:  # to sign in, and not to test a new phone
            return self.challenge
        if self.is_texting:
            return Challenge(accepted=False, decision="CHALLENGE")
        return Challenge(accepted=self.phone_answers, decision="ACCEPT" if self.phone_answers else "REJECT")

    async def confirm_phone(self, session: bytes, challenge_id: str, *, code: str = "", **_: Any) -> bool:  # type: ignore[override]
        self._check(session, "confirm_phone", code)
        if self.phone_answers and (not code or code in self.codes):
            self.own.phone = "…4711"
            return True
        return False

    async def set_own_person(self, session: bytes, **changes: Any) -> None:  # type: ignore[override]
        changes.pop("request_id", None)
        self._check(session, "set_own_person", changes)

    async def report_sign_in(self, session: bytes, at_ms: int, **_: Any) -> None:  # type: ignore[override]
        self._check(session, "report_sign_in", at_ms)


def settled_user() -> portal.Self:
    """A person with one of everything."""
    own = a_user(
        recovery_codes=3,
        has_pin=True,
        needs_pin=True,
        phone="…4711",
        phone_methods=[people.METHOD_PHONE_CALL, people.METHOD_TEXT_MESSAGE],
        methods=[people.METHOD_OATH_TOKEN, people.METHOD_PHONE_CALL],
        method=people.METHOD_OATH_TOKEN,
    )
    own.devices.add(token_id="t1", type=portal.DEVICE_TYPE_APP, name="Anna’s phone", enabled=True, last_used_ms=NOW_MS)
    own.devices.add(token_id="t2", type=portal.DEVICE_TYPE_PASSKEY, name="Windows", enabled=True, synced=True)
    own.devices.add(token_id="t3", type=portal.DEVICE_TYPE_HARDWARE, serial="GALT 1234567")
    for number, (application, accepted) in enumerate([("VPN", True), ("VPN", False), ("Microsoft", True)]):
        own.sign_ins.add(
            at_ms=NOW_MS - number * 5_000_000,
            accepted=accepted,
            method=authentication.PROOF_CODE,
            client=authentication.ClientInfo(application=application, address="192.0.2.7"),
            reported=number == 2,
        )
    return own
