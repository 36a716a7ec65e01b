"""The commands of remembered browsers and of single sign-on, with the roles that may propose them."""

from enum import IntEnum

from cluster.state.core import answers
from cluster.state.core.commands import Command, Effect, Passkey, allow
from cluster.state.core.records import Record, Role
from cluster.state.sessions.records import Proof


class RememberBrowser(Command, frozen=True):
    """Remembers a browser after this client's latest sign-in of the user with `method`."""

    KIND = 350
    SINCE = 7
    ACCESS = allow(Role.FRONTEND, effect=Effect.OWN_USE)
    ANSWER = answers.TEXT  # the browser's id
    COST = 3
    user_id: str
    digest: bytes
    method: Proof
    name: str = ""
    application: str = ""
    address: str = ""
    needs_factor: bool = False


class UseBrowser(Command, frozen=True):
    """Accepts a user in a remembered browser. The original sign-in must have one of `methods`, and fit `max_age_ms`."""

    KIND = 351
    SINCE = 7
    ACCESS = allow(Role.FRONTEND, effect=Effect.OWN_USE)
    ANSWER = answers.optional(answers.pair(answers.integer_of(Proof), answers.NUMBER))  # how and when it signed in
    COST = 3
    user_id: str
    digest: bytes
    methods: tuple[Proof, ...]
    max_age_ms: int | None = None
    application: str = ""
    address: str = ""
    needs_factor: bool = False


class RecheckSignIn(Command, frozen=True):
    """Asks whether a sign-in with `method` still stands, and changes nothing. browsers.proto explains `proved_ms`."""

    KIND = 640
    SINCE = 8
    ACCESS = allow(Role.FRONTEND, effect=Effect.OWN_USE)
    COST = 3
    user_id: str
    method: Proof
    proved_ms: int = 0
    application: str = ""
    address: str = ""
    needs_factor: bool = False


class FirstProof(IntEnum):
    """The first factor that a page has asked for itself. The numbers match the gRPC API."""

    NONE = 0
    PASSWORD = 1
    PASSKEY = 2
    PIN = 3
    SESSION = 4  # only in FinishWithSession


class AccountCheck(IntEnum):
    """What the directory has said about an account whose password was not given. The numbers match the gRPC API."""

    NOT_ASKED = 0
    PASSED = 1
    DISABLED = 2
    NO_ANSWER = 3


class WantedClaims(Record, frozen=True):
    groups: tuple[str, ...] = ()
    needs_email: bool = False
    email: str = ""


class FinishSignIn(RecheckSignIn, frozen=True):
    """Decides a sign-in on a page, and records its outcome. browsers.proto describes the fields."""

    KIND = 940
    SINCE = 9
    ACCESS = allow(Role.FRONTEND, effect=Effect.OWN_USE)
    ANSWER = answers.TEXT  # the cause of a refusal
    COST = 5
    sign_in_id: bytes = b""
    remembered: bool = False
    first: FirstProof = FirstProof.NONE
    permanent_id: str = ""
    directory_id: str = ""
    passkey_id: str = ""
    passwordless: bool = False
    account_check: AccountCheck = AccountCheck.NOT_ASKED
    claims: WantedClaims | None = None
    unsuitable: bool = False


class FinishWithSession(FinishSignIn, frozen=True):
    """The same at an application with single sign-on. `session` and `opens` are digests of cookies' secrets."""

    KIND = 1165
    SINCE = 10
    ACCESS = FinishSignIn.ACCESS
    session: bytes = b""
    by_session: bool = False
    opens: bytes = b""
    lifetime_ms: int = 0
    password_ms: int = 0
    browser_name: str = ""

    @property
    def uses_session(self) -> bool:
        return self.by_session or self.first is FirstProof.SESSION


class UseWebSession(Command, frozen=True):
    """Asks what a session is worth at an application, and changes nothing.

    The answer is None if the user must start again. Otherwise it is a second factor that counts here, or NONE.
    """

    KIND = 1166
    SINCE = 10
    ACCESS = FinishSignIn.ACCESS
    ANSWER = answers.optional(answers.integer_of(Proof))
    COST = 3
    user_id: str
    digest: bytes
    hints: tuple[str, ...] = ()
    application: str = ""
    address: str = ""


class EndCause(IntEnum):
    """Why a session ends before its time. The numbers match the gRPC API."""

    UNSPECIFIED = 0
    SIGNED_OUT = 1
    ACCOUNT_CHANGED = 2


class EndWebSession(Command, frozen=True):
    """Ends a session. With `index`, it ends only if that is its index at this application."""

    KIND = 1167
    SINCE = 10
    ACCESS = FinishSignIn.ACCESS
    ANSWER = answers.NUMBER
    COST = 3
    user_id: str
    digest: bytes
    cause: EndCause
    index: str | None = None
    application: str = ""
    address: str = ""


class ForgetBrowser(Command, frozen=True):
    """Forgets one of a user's browsers, or ends one of the sessions of single sign-on. For the helpdesk."""

    KIND = 352
    SINCE = 7
    ACCESS = allow(Role.OPERATOR, Role.HELPDESK, console=True, passkey=Passkey.NEVER, effect=Effect.ACCOUNT)
    user_id: str
    browser_id: str


class ForgetOwnBrowser(Command, frozen=True):
    """Forgets one of the browsers of a session's user. One proof is enough, because this grants nothing."""

    KIND = 353
    SINCE = 7
    ACCESS = allow(Role.PORTAL)
    session: bytes
    browser_id: str
