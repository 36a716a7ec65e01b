"""The records and the tables of remembered browsers and of single sign-on. The rules in `core.records` apply."""

from hashlib import blake2b
from typing import Final

from msgspec.structs import replace

from cluster.state.core import features
from cluster.state.core.fates import Fate, Restore, Unlisted
from cluster.state.core.records import Record
from cluster.state.core.store import DISCARDED, ENDED, KEPT, RESTORED, Table
from cluster.state.sessions.records import Proof

BROWSERS_MAX: Final = 10  # of one user; one more replaces the oldest
DIGEST_BYTES: Final = 32
NAME_BYTES_MAX: Final = 64
REMEMBER_WITHIN_MS: Final = 5 * 60 * 1000  # after the second factor
RECHECK_WITHIN_MS: Final = 10 * 60 * 1000  # longer than any page is valid after the second factor
# A recovery code or a bypass works once, so a sign-in with one is never remembered.
METHODS: Final = frozenset({Proof.CODE, Proof.PASSKEY, Proof.PHONE_CALL, Proof.TEXT_MESSAGE, Proof.APP})
_ID_BYTES: Final = 8
SIGN_IN_ID_BYTES: Final = 8
FINISHED_KEPT: Final = 4  # of one user
WEB_SESSIONS_MAX: Final = 5  # of one user; one more replaces the one that has gone unchanged the longest
SPENT_SESSIONS_MAX: Final = 10  # of one user; one more replaces the oldest
APPLICATIONS_MAX: Final = 200  # of one session
SESSION_MS_MAX: Final = 7 * 24 * 3600 * 1000


class Browser(Record, frozen=True):
    """A browser that is remembered for one application. `digest` is the SHA-256 of the secret in its cookie."""

    digest: bytes
    key: str  # of the application, as rules know it
    application: str  # as users know it
    name: str  # such as "Firefox (Windows)"
    proof: Proof  # this and the next two fields describe the original sign-in
    token_id: str
    signed_in_ms: int
    until_ms: int  # fixed: using the browser does not extend it

    @property
    def id(self) -> str:
        return self.digest[:_ID_BYTES].hex()


class Browsers(Record, frozen=True):
    """A user's remembered browsers, oldest first. Expired ones are removed when the record is next written.

    No sign-in up to `spent_ms` can be remembered anymore: it has been remembered already, or was revoked since.
    """

    browsers: tuple[Browser, ...] = ()
    spent_ms: int = 0


class Factor(Record, frozen=True):
    proof: Proof
    token_id: str


class SpentSession(Record, frozen=True):
    """What a sign-out needs of a session that can no longer sign in. It has no proof, so it admits nobody.

    `digest` is that of the browser's present cookie, which may be a later session's.
    """

    digest: bytes
    seed: bytes
    applications: tuple[str, ...]

    def index_at(self, application: str) -> str:
        """The session's name at one application, which no other application can guess."""
        return blake2b(application.encode(), key=self.seed, digest_size=16).hexdigest()


class WebSession(Record, frozen=True):
    """A session of single sign-on. `digest` and `name` are as in Browser.

    - `seed` gives its index at each application. A new sign-in in the same browser keeps it.
    - `password_ms`: the account's last password change, as the directory showed it. Local users have no account.
    - `has_password`: otherwise the first of its `factors` is a passkey that stood for both.
    - `signed_in_ms`: the time of the first factor's sign-in. Neither a use nor a further factor extends `until_ms`.
    """

    digest: bytes
    seed: bytes
    name: str
    directory_id: str
    password_ms: int
    has_password: bool
    factors: tuple[Factor, ...]
    signed_in_ms: int
    opened_ms: int
    until_ms: int
    applications: tuple[str, ...]  # as rules know them
    is_trusted: bool | None = None  # see `callers.SessionRight`; None if release 0.6.0 has opened it

    @property
    def id(self) -> str:
        return self.digest[:_ID_BYTES].hex()

    @property
    def as_spent(self) -> SpentSession:
        return SpentSession(self.digest, self.seed, self.applications)

    def index_at(self, application: str) -> str:
        return self.as_spent.index_at(application)


class WebSessions(Record, frozen=True):
    """A user's sessions. No sign-in up to `spent_ms` opens one, so an old form can't undo a sign-out.

    `lacks_password_time`: the last full sign-in got no session, as the directory shows no time of the password change.
    """

    sessions: tuple[WebSession, ...] = ()
    spent_ms: int = 0
    spent: tuple[SpentSession, ...] = ()
    lacks_password_time: bool = False

    @property
    def for_sign_out(self) -> tuple[SpentSession, ...]:
        return (*self.spent, *(each.as_spent for each in self.sessions))

    def with_only(self, sessions: tuple[WebSession, ...], command_version: int) -> WebSessions:
        """The record with only these sessions. All others become spent."""
        if command_version < features.SPENT_SESSIONS:
            return replace(self, sessions=sessions)
        spent = tuple(each for each in self.for_sign_out if all(each.seed != one.seed for one in sessions))
        return replace(self, sessions=sessions, spent=spent[-SPENT_SESSIONS_MAX:])


WEB_SESSIONS: Final = Table(
    "web_sessions",
    WebSessions,
    later_fields=2,
    later_inner_fields=1,
    of_user=DISCARDED,
    revoked=ENDED,
    restore=Restore.EMPTIED,
    break_in=Fate.SIGNED_OUT,
    differences=Unlisted.ENDED,
)
# By application: when a sign-in last got no session, because the directory shows no time of the password change.
WITHOUT_SESSIONS: Final = Table(
    "without_sessions", int, restore=Restore.KEPT, break_in=Fate.HARMLESS, differences=Unlisted.COUNTS
)
BROWSERS: Final = Table(
    "browsers",
    Browsers,
    of_user=DISCARDED,
    revoked=ENDED,
    restore=Restore.EMPTIED,
    break_in=Fate.SIGNED_OUT,
    differences=Unlisted.ENDED,
)
# No earlier sign-in may be completed.
REVOKED: Final = Table(
    "revoked_sign_ins",
    int,
    of_user=DISCARDED,
    revoked=ENDED,
    restore=Restore.KEPT,
    break_in=Fate.HARMLESS,
    differences=Unlisted.COUNTS,
)
# The latest sign-ins' ids.
FINISHED: Final = Table(
    "finished_sign_ins",
    tuple[bytes, ...],
    of_user=RESTORED,
    revoked=KEPT,
    restore=Restore.KEPT,
    break_in=Fate.HARMLESS,
    differences=Unlisted.COUNTS,
)
