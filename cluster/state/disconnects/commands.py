"""The commands of disconnects, with the roles that may propose them."""

from cluster.state.clients.commands import UnderLease
from cluster.state.core import answers
from cluster.state.core.commands import Command, Effect, allow
from cluster.state.core.records import Role
from cluster.state.disconnects.records import Progress


class RecordSignedIn(Command, frozen=True):
    """Records the name under which an application is about to let a user in. The answer is 0 if it must not."""

    KIND = 1180
    SINCE = 10
    ACCESS = allow(Role.FRONTEND, effect=Effect.OWN_USE)
    ANSWER = answers.NUMBER
    COST = 3
    user_id: str
    application: str
    name: bytes
    place: bytes = b""


class RecordWithoutSession(RecordSignedIn, frozen=True):
    """The same for an ID token without a session. `place` becomes the user's standing index, unless there is one."""

    KIND = 1221
    SINCE = 11
    ACCESS = RecordSignedIn.ACCESS
    RECORDED = 2  # the answer if the application is the caller's own, so that it may learn the index


class TakeDisconnects(Command, frozen=True):
    """Records the answers to earlier messages, by their keys, and takes those that are due at these applications.

    The answer is 1 if more may be due at once.
    """

    KIND = 1181
    SINCE = 10
    ACCESS = allow(Role.FRONTEND)
    ANSWER = answers.NUMBER
    COST = 600
    applications: tuple[str, ...]
    finished: tuple[tuple[bytes, Progress], ...] = ()


class SettleDisconnects(UnderLease, frozen=True):
    """Releases the disconnects that a directory has caused, at each application with at most `allowed` of them.

    The answer is the largest number at any application.
    """

    KIND = 1182
    SINCE = 10
    ACCESS = allow(Role.CONNECTOR)
    ANSWER = answers.NUMBER
    COST = 600
    allowed: int


class ApproveRevision(Command, frozen=True):
    """Approves the disconnects that a revision of the site file causes, even if its groups still wait."""

    KIND = 1222
    SINCE = 11
    ACCESS = allow(Role.OPERATOR, effect=Effect.NONE)
    COST = 600
    revision: int
