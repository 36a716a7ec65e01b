"""What a service asks of the sign-in page, and what it gets back."""

from dataclasses import dataclass, field
from enum import IntEnum

import msgspec

from watchword.methods import ALL, BY_PHONE, CODE

NAME_BYTES_MAX = 256
VALID_S = 300  # from the first page to the last answer
ASKED_S = 20 * 60  # the whole sign-in, with an enrollment in between; a portal session lasts 15 minutes


class FirstFactorKind(IntEnum):
    """What a user gives first on our own pages. Sealed pages contain these numbers."""

    NONE = 0
    PASSWORD = 1
    PASSKEY = 2
    PIN = 3  # it is checked later, with the code
    EXPIRED_PASSWORD = 4  # it must be changed after the second factor, and ends no sign-in
    SESSION = 5  # of single sign-on


class UsedSession(msgspec.Struct, frozen=True, array_like=True):
    """A single sign-on session. The cluster checks it again when the sign-in finishes."""

    secret: bytes
    signed_in_s: int
    has_password: bool
    password_ms: int


class FirstFactorRecord(msgspec.Struct, frozen=True, array_like=True):
    """What our pages know about the first factor. `nonce` tells the sign-in from others with the same request."""

    nonce: bytes
    passwordless: bool
    proof: FirstFactorKind = FirstFactorKind.NONE
    directory_id: str = ""
    passkey_id: str = ""  # the token id of the passkey that was accepted in this sign-in
    password_ms: int | None = None  # its last change, as the server that has checked the password showed it
    session: UsedSession | None = None  # if it gives the first factor, or after a password the second


class SignInQuestion(msgspec.Struct, frozen=True, array_like=True):
    """A request for a user's second factor.

    - `user`: the name in the cluster. `shown` is the name that the user knows.
    - `application`: what the user signs in to, for the page and the audit trail. Access rules know it as `key`.
    - `context`: data that the service needs after the user has answered.
    - `without_password`: no password has been checked, so the page must reveal nothing about the user.
    - `leads_to`: the site to which the browser is redirected afterwards, such as `https://wiki.example.org`.
    - `phones`: a first factor was checked, so calls, text messages and approval requests are allowed.
    - `passkeys`: passkeys are accepted too.
    - `methods`: no other method is offered or accepted.
    - `needs_factor`: the application takes every acceptance as proof of a second factor, so no rule exempts the user.
    - `max_age_s`: a remembered browser counts only if its second factor is more recent than this.
    - `asked_s`: when the request arrived, with its proof of the password.
    - `first`: set only by `web.first_factor`. `permanent_id` is the user's before the second factor; claims need it.
    - `tab`: names the sign-in's cookie; see `web.history`.
    """

    user: str
    shown: str
    application: str
    context: bytes = b""
    without_password: bool = False
    leads_to: str = ""
    phones: bool = False
    passkeys: bool = False
    methods: tuple[str, ...] = tuple(sorted(ALL))
    key: str = ""
    needs_factor: bool = False
    max_age_s: int | None = None
    asked_s: int = 0
    first: FirstFactorRecord | None = None
    permanent_id: str = ""
    tab: str = ""

    def with_arrival_time(self, now_s: float) -> SignInQuestion:
        """The question with the time of its arrival, which never changes once it is set."""
        return msgspec.structs.replace(self, asked_s=self.asked_s or int(now_s))

    def left_s(self, now_s: float) -> int:
        """The longest time for which a page or a cookie with this question may be sealed."""
        return self.with_arrival_time(now_s).asked_s + ASKED_S - int(now_s)

    @property
    def has_expired_password(self) -> bool:
        """Such a password earns no exemption, remembered browser or enrollment."""
        return self.first is not None and self.first.proof is FirstFactorKind.EXPIRED_PASSWORD

    @property
    def has_session_first(self) -> bool:
        """A session earns no remembered browser and no enrollment, and no phone rings without a click."""
        return self.first is not None and self.first.proof is FirstFactorKind.SESSION

    @property
    def phone_methods(self) -> tuple[str, ...]:
        """The methods that the page may start."""
        return tuple(each for each in self.methods if each in BY_PHONE and self.phones)


@dataclass(frozen=True, slots=True)
class SignInResult:
    """The result of a question. Call `finishing.finish` before issuing a token or an assertion.

    - `accepted`: if false, the user has canceled, or has clicked "This wasn't me".
    - `at_s`: when the answered page was shown. If the form arrives twice, it is the same, and so is the token.
    - `method`: one of the question's methods, or empty if a rule has admitted the user without a second factor.
    - `remembered_s`: when the user gave the second factor, if a remembered browser or a session has it; otherwise 0.
    - `by_session`: it is a session that has it.
    - `visit`: random for each visit that needed no answer, since two of those may fall into the same second.
    - `proved_ms`: for a form that was accepted earlier, the time after which a revocation ends the sign-in.
    """

    accepted: bool
    question: SignInQuestion
    at_s: int
    method: str = CODE
    remembered_s: int = 0
    visit: bytes = field(default=b"", repr=False)
    proved_ms: int = 0
    by_session: bool = False

    @property
    def password_checked(self) -> bool:
        """Whether Watchword itself has checked the directory password."""
        return self.question.first is not None and self.question.first.proof is FirstFactorKind.PASSWORD

    @property
    def has_password(self) -> bool:
        """Whether Watchword has checked the password, now or at the beginning of the session."""
        session = self.question.first.session if self.question.first else None
        return self.password_checked or (session is not None and session.has_password)

    @property
    def pin_checked(self) -> bool:
        """Whether a PIN was the first factor. It has been checked only if the user is `accepted`."""
        return self.question.first is not None and self.question.first.proof is FirstFactorKind.PIN

    @property
    def signed_in_s(self) -> int:
        return self.remembered_s or self.at_s
