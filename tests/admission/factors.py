"""What users sign in with, and how each is tried."""

import base64
import secrets
import time
from contextlib import aclosing, contextmanager, suppress
from datetime import UTC, datetime
from urllib.parse import parse_qsl, urlsplit

import pyotp
from cryptography.hazmat.primitives.asymmetric import padding, rsa
from cryptography.hazmat.primitives.hashes import SHA256
from cryptography.hazmat.primitives.serialization import Encoding, PublicFormat

from demo.telephones.passkey import Browser
from tests.admission.history import Credential, History, MustWait
from tests.admission.model import Needs
from tests.admission.profiles import SERVICES
from tests.admission.site import CALL_S, Caller
from tests.admission.users import CALLS_ARE_ALLOWED, INTRANET, User
from tests.support.app_phone import Phone
from watchword import AccessContext, Verification, WatchwordError
from watchword.errors import NotFound
from watchword.v1 import challenges_pb2, people_pb2, settings_pb2, store_app_pb2

PORTAL, APP = "https://mfa.example.org", "https://app.mfa.example.org"
PRESSES = 5  # how often a user presses the token's button when its code was skipped
SKIPPED_MAX = 1000
STEP_S = 30
REFUSALS_TOLERATED = 2  # of the five that lock a user


def access_to(application: str) -> AccessContext:
    return AccessContext(application, password_checked=True)


@contextmanager
def lease(history: History, name: str):
    services = history.site.caller(SERVICES)
    epoch = services.acquire_lease(name, 60).epoch
    try:
        yield people_pb2.HeldLease(name=name, epoch=epoch)
    finally:
        services.release_lease(name, epoch)


@contextmanager
def pins_required(history: History):
    """Require PINs for a moment. Hashing one for each sign-in would make a history many times longer."""
    operator = history.site.caller()
    operator.set_settings(settings_pb2.Settings(oath_pin=settings_pb2.OATH_PIN_REQUIRED))
    try:
        yield
    finally:
        operator.set_settings(settings_pb2.Settings(oath_pin=settings_pb2.OATH_PIN_OFF))


class Factor(Credential):
    """A credential of a user."""

    token_id = ""

    def __init__(self, name: str, holder: User) -> None:
        super().__init__(f"{name} of {holder.label}")
        self.holder = holder

    def is_private(self, history: History) -> bool:
        return True

    def verify(self, history: History, application: str, passcode: str = "", **options) -> Verification:
        if self.holder.is_own_user:
            result = history.site.caller(application).verify(self.holder.own_id, passcode)
        else:
            result = history.site.caller().verify(self.holder.name, passcode, access=access_to(application), **options)
        self.last_reason = result.reason
        assert result.reason != "LOCKED", f"a lockout hides whether {self.name} gets in"
        if not result.accepted and result.reason != "RESTORED":
            self.holder.refusals_left -= 1
            if self.holder.refusals_left < 0:
                self.unlock(history)
        return result

    def unlock(self, history: History) -> None:
        """The site has the default lockout, which would hide a later acceptance."""
        with suppress(NotFound):
            history.site.caller().unlock_user(self.holder.name)
            self.holder.refusals_left = REFUSALS_TOLERATED


class Device(Factor):
    """A factor that staff can disable and delete. `is_valid` is shut once it can't be restored."""

    method = "code"
    is_on_phone = True

    def __init__(self, name: str, holder: User, token_id: str) -> None:
        super().__init__(name, holder)
        self.token_id = token_id
        self.is_valid = f"{name} is not revoked"
        self.is_enabled = f"{name} is enabled"
        self.is_kept = f"{name} is not deleted"
        self.is_assigned = f"{name} is assigned to {holder.label}"

    @property
    def gates(self) -> list[str]:
        return [self.is_valid, self.is_enabled, self.is_kept, self.is_assigned]


class Counter:
    """The inside of a counter-based token, which no recovery changes. It has a serial number if it is hardware."""

    def __init__(self, name: str, *, is_hardware: bool) -> None:
        self.name, self.is_hardware = name, is_hardware
        self.secret = base64.b32encode(secrets.token_bytes(20)).decode()
        self.codes = pyotp.HOTP(self.secret, digits=8)
        self.position = 0
        self.used: list[str] = []

    def press(self) -> str:
        self.position += 1
        self.used.append(self.codes.at(self.position - 1))
        return self.used[-1]


class CounterToken(Device):
    """A counter-based token in one user's hand. Hardware can have several holders in turn."""

    def __init__(self, counter: Counter, holder: User, token_id: str = "") -> None:
        super().__init__(counter.name, holder, token_id)
        self.counter = counter
        self.is_on_phone = not counter.is_hardware

    def is_private(self, history: History) -> bool:
        return not any(each.counter is self.counter and each is not self for each in history.find(CounterToken))

    def attempt(self, history: History, application: str, pin: str = "") -> bool:
        counter = self.counter
        for position in range(counter.position, counter.position + SKIPPED_MAX, PRESSES):
            result = self.verify(history, application, pin + counter.codes.at(position))
            if result.accepted:
                counter.position = position
                counter.press()
            if result.reason != "RESTORED":
                break
        return result.accepted

    def replay(self, history: History, application: str) -> bool:
        used = self.counter.used
        return any(self.verify(history, application, code).accepted for code in dict.fromkeys(used[:1] + used[-1:]))


class AuthenticatorApp(Device):
    def __init__(self, name: str, holder: User, token_id: str, uri: str) -> None:
        super().__init__(name, holder, token_id)
        self._codes = pyotp.parse_uri(uri)
        self._used_step = 0
        self.receipt = ""

    def first_code(self) -> str:
        self._used_step = int(time.time()) // STEP_S
        return self._codes.generate_otp(self._used_step)

    def attempt(self, history: History, application: str) -> bool | None:
        step = int(time.time()) // STEP_S + 1  # it is valid even if the present step ends meanwhile
        if step <= self._used_step:
            return None
        result = self.verify(history, application, self._codes.generate_otp(step))
        if result.reason == "RESTORED":
            raise MustWait(result.retry_after_s)
        if result.accepted:
            self._used_step, self.receipt = step, result.receipt
        return result.accepted

    def replay(self, history: History, application: str) -> bool:
        code = self._codes.generate_otp(self._used_step)
        return bool(self._used_step) and self.verify(history, application, code).accepted


class Passkey(Device):
    method = "passkey"

    def __init__(self, name: str, holder: User) -> None:
        super().__init__(name, holder, "")
        self.browser = Browser(PORTAL, secrets.token_bytes(16))

    def sign(self, caller: Caller) -> str:
        return self.browser.get(caller.begin_passkey())

    def attempt(self, history: History, application: str) -> bool:
        return self.verify(history, application, passkey=self.sign(history.site.caller())).accepted


class Challenged(Factor):
    """A factor that the cluster contacts."""

    contact = ""

    def attempt(self, history: History, application: str) -> bool:
        front_end = history.site.caller()
        session = secrets.token_bytes(16)
        access = access_to(application)
        challenge = front_end.begin(self.holder.name, session, method=self.contact, shows_number=True, access=access)
        if challenge.is_open and self.answer(history, challenge):
            challenge = front_end.await_(challenge.challenge_id, timeout_s=CALL_S)
        elif challenge.is_open:
            front_end.cancel(challenge.challenge_id)
        self.last_reason = challenge.reason
        self.unlock(history)  # ignored requests would pause the phone
        return challenge.accepted

    def answer(self, history: History, challenge) -> bool:
        """Approve the request, if it reaches this phone. Returns whether it did."""
        raise NotImplementedError


class WatchwordApp(Challenged, Device):
    method, contact = "app", "APP"

    def __init__(self, name: str, holder: User) -> None:
        super().__init__(name, holder, "")
        self._phone = Phone(APP)

    def activate(self, history: History, code: str) -> None:
        relay = history.site.caller(SERVICES)
        self.token_id = relay.run(self._phone.activate(relay.client, code)).device_id

    def answer(self, history: History, challenge) -> bool:
        relay = history.site.caller(SERVICES)
        if not (visit := relay.open_visit(self._phone.browser.get(relay.begin_visit())).visit):
            return False
        self._phone.visit = visit
        for question in relay.get_questions(visit).questions:
            relay.run(self._phone.approve(relay.client, question, challenge.number))
            return True
        return False


class StoreApp(Challenged, Device):
    """privacyIDEA Authenticator."""

    method, contact = "app", "APP"

    def __init__(self, name: str, holder: User) -> None:
        super().__init__(name, holder, "")
        self._key = rsa.generate_private_key(65537, 2048)

    def activate(self, history: History, uri: str) -> None:
        code = dict(parse_qsl(urlsplit(uri).query))
        self.token_id = code["serial"]
        public = self._key.public_key().public_bytes(Encoding.DER, PublicFormat.SubjectPublicKeyInfo)
        history.site.caller(SERVICES).enrol_phone(self.token_id, code["enrollment_credential"], public)

    def answer(self, history: History, challenge) -> bool:
        relay, now = history.site.caller(SERVICES), datetime.now(UTC).isoformat()
        with suppress(WatchwordError):  # the cluster no longer knows the phone
            for question in relay.list_signed(self.token_id, now, self._sign(self.token_id, now)):
                signature = self._sign(question.nonce, self.token_id, challenge.number)
                fields = {"serial": self.token_id, "nonce": question.nonce, "number": challenge.number}
                relay.answer_signed(store_app_pb2.AnswerSignedRequest(**fields, signature=signature))
                return True
        return False

    def _sign(self, *values: str) -> bytes:
        return self._key.sign("|".join(values).encode(), padding.PKCS1v15(), SHA256())


class PhoneNumber(Challenged):
    """`is_valid`: it is the user's number in effect."""

    method, contact = "call", "PHONE_CALL"

    def __init__(self, number: str, holder: User) -> None:
        super().__init__(f"number {number}", holder)
        self.number = number
        self.is_released = f"{number} is not reported lost"
        self.held = None

    @property
    def gates(self) -> list[str]:
        return [self.is_valid, self.is_released]

    def needs_at(self, application: str) -> Needs:
        return [super().needs_at(application), CALLS_ARE_ALLOWED]

    def is_private(self, history: History) -> bool:
        return False  # only one connector has the lease

    def attempt(self, history: History, application: str) -> bool:
        with lease(history, "voice") as self.held:
            return super().attempt(history, application)

    def answer(self, history: History, challenge) -> bool:
        connector = history.site.caller(SERVICES)

        async def wait_for_job():
            async with aclosing(connector.client.attend(self.held)) as jobs:
                async for job in jobs:
                    if job.challenge_id == challenge.challenge_id:
                        break
            return job

        job = connector.run(wait_for_job())
        if job.to == self.number:
            connector.report(self.held, job, challenges_pb2.OUTCOME_PRESSED, digits=job.digit or challenge.number)
        return job.to == self.number


class OneTimeCodes(Factor):
    is_on_phone = ends_with_recovery = True

    def __init__(self, name: str, holder: User, codes: list[str]) -> None:
        super().__init__(name, holder)
        self.unused, self._used = list(codes), []
        self.receipt = ""

    @property
    def is_scarce(self) -> bool:
        return len(self.unused) < 5

    def attempt(self, history: History, application: str) -> bool | None:
        if not self.unused:
            return None
        result = self.verify(history, application, self.unused[-1])
        if result.accepted:
            self._used.append(self.unused.pop())
            self.receipt = result.receipt
        return result.accepted

    def replay(self, history: History, application: str) -> bool:
        return any(self.verify(history, application, code).accepted for code in self._used[-1:])


class RecoveryCodes(OneTimeCodes):
    method = "recovery-code"


class BypassCode(OneTimeCodes):
    method = "bypass"


def find_working_token(history: History, user: User, application: str = INTRANET) -> CounterToken | None:
    tokens = history.find(CounterToken, user)
    return next((token for token in tokens if history.holds(token.needs_at(application))), None)


class Pin(Factor):
    applications = (INTRANET,)

    def __init__(self, digits: str, holder: User) -> None:
        super().__init__(f"PIN {digits}", holder)
        self.digits = digits

    def is_private(self, history: History) -> bool:
        return False  # it changes a setting

    def attempt(self, history: History, application: str) -> bool | None:
        if not (token := find_working_token(history, self.holder)):
            return None
        with pins_required(history):
            return token.attempt(history, application, self.digits)
