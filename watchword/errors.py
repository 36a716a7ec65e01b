"""The exceptions of the client library. Each says in one line what happened and what to do next.

No message contains a passcode, a PIN or a secret. An error may name a field of the request, but not its value.
"""


class WatchwordError(Exception):
    """The base of all errors of this library.

    `message` says what happened, and `advice`, which may be empty, what to do next. `reason` is a stable identifier for
    programs: the one that the node sent, or else that of the class.
    """

    reason = "UNEXPECTED"
    _separator = ": "

    def __init__(self, message: str, *, advice: str = "", reason: str = "") -> None:
        self.message = one_line(message)
        self.advice = one_line(advice)
        self.reason = reason or type(self).reason
        super().__init__(self.message)

    @property
    def problem(self) -> str:
        """What happened, without the advice: the same as `message`."""
        return self.message

    def __str__(self) -> str:
        return f"{self.message}{self._separator}{self.advice}" if self.advice else self.message


class ProfileError(WatchwordError):
    """The connection profile, or a file that it names, can't be used. Nothing was sent."""

    reason = "PROFILE"


class CredentialsError(ProfileError):
    """The certificate, its key or the CA's certificate is missing, unreadable, expired or not yet valid."""

    reason = "CREDENTIALS"
    expired = False  # whether a certificate's expiry is the cause


class UnsupportedRuntime(WatchwordError):
    """gRPC can't work where the call was made: under gevent, or in a second event loop. Nothing was sent."""

    reason = "UNSUPPORTED_RUNTIME"


class NotAllowed(WatchwordError):
    """The cluster does not accept this certificate, or its roles do not allow the call."""

    reason = "NOT_ALLOWED"


class InvalidArgument(WatchwordError):
    """A field of the request has an invalid value. `field` names it; it is empty if the node did not name one."""

    reason = "INVALID_ARGUMENT"

    def __init__(self, message: str, *, field: str = "", advice: str = "", reason: str = "") -> None:
        super().__init__(message, advice=advice, reason=reason)
        self.field = field


class NotFound(WatchwordError):
    """The user, token, client, node, lease or other resource that the call names does not exist."""

    reason = "NOT_FOUND"


class AlreadyExists(WatchwordError):
    """The user, token, client or node that the call adds already exists."""

    reason = "ALREADY_EXISTS"


class FailedPrecondition(WatchwordError):
    """The call is not possible in the current state: for example, the token is not pending, or the code is wrong."""

    reason = "FAILED_PRECONDITION"


class Unavailable(WatchwordError):
    """No node decided in time. The call may still have taken effect: repeat it with the same `request_id`.

    If `not_sent` is true, the call had no effect, because no attempt left this machine.
    """

    reason = "UNAVAILABLE"
    not_sent = False


class NoQuorum(Unavailable):
    """Nodes are reachable, but no majority of the cluster is available."""

    reason = "NO_QUORUM"


class OlderIncarnation(Unavailable):
    """The response came from a node whose data is older than the cluster's last restore. It was not used."""

    reason = "OLDER_INCARNATION"

    def __init__(self, endpoint: str, found: int, newest: int, file: str = "") -> None:
        forget = f"remove {file} and restart this client" if file else "restart this client"
        advice = (
            f"if that node belongs to the live site, as after a repeated restore or a rehearsal, {forget};"
            " otherwise stop that node"
        )
        seen = f"the cluster's latest is {newest}" if found != newest else "another restore has the same number"
        super().__init__(f"{endpoint} belongs to incarnation {found}, but {seen}", advice=advice)


class Overloaded(Unavailable):
    """Nodes are reachable, but cannot accept the request now, for example because their queues are full."""

    reason = "OVERLOADED"


class NoConnection(Unavailable):
    """No endpoint could be reached."""

    reason = "NO_CONNECTION"
    refused = False  # whether the machine answered, but nothing listens on the port
    closed_at_once = False  # whether the connection was accepted and then closed, as a node does at its limit


class NoAnswerInTime(Unavailable):
    """No response arrived in time."""

    reason = "DEADLINE"


class Unexpected(WatchwordError):
    """A node failed, or sent a response that this client does not understand."""

    reason = "UNEXPECTED"


class TruthWarning(RuntimeWarning):
    """Raised when a program tests the truth of a sign-in's result instead of its `accepted`.

    It is a defect of the program, so `except WatchwordError` doesn't catch it. No filter for warnings suppresses it.
    """


def one_line(text: str) -> str:
    """The text without line breaks and control characters, which could change a terminal or forge lines of a log."""
    if not text.isprintable():
        text = "".join(character if character.isprintable() else " " for character in text)
    return " ".join(text.split())
