"""The commands of remembered browsers, with the roles that may propose them."""

from cluster.state.core import answers
from cluster.state.core.commands import Command, Effect, allow
from cluster.state.core.records import Role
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
    ANSWER = answers.optional(answers.pair(answers.numbered(Proof), answers.NUMBER))  # how and when it signed in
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


class ForgetBrowser(Command, frozen=True):
    """Forgets one of a user's browsers, for the helpdesk."""

    KIND = 352
    SINCE = 7
    ACCESS = allow(Role.OPERATOR, Role.HELPDESK, console=True, effect=Effect.ACCOUNT)
    user_id: str
    browser_id: str


class ForgetOwnBrowser(Command, frozen=True):
    """Forgets one of the browsers of a session's user. One proof is enough, because this grants nothing."""

    KIND = 353
    SINCE = 7
    ACCESS = allow(Role.PORTAL)
    session: bytes
    browser_id: str
