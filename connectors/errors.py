"""Errors that stop a connector. They derive from `watchword.errors`, which determines the exit codes of commands."""

from watchword.errors import FailedPrecondition, InvalidArgument, Unavailable


class ConfigurationError(InvalidArgument):
    """An option of a connector or a front end, or a file that it names, is missing or invalid.

    The advice is either passed as `advice`, or follows the first semicolon of the message.
    """

    reason = "CONFIGURATION"

    def __init__(self, message: str, *, field: str = "", advice: str = "", reason: str = "") -> None:
        if not advice and "; " in message:
            message, self._separator, advice = message.partition("; ")
        super().__init__(message, field=field, advice=advice, reason=reason)


class LeaseLost(FailedPrecondition):
    """The work was stopped, because the lease has expired or another connector has it."""

    reason = "LEASE_LOST"


class DirectoryUnavailable(Unavailable):
    """No server of the directory gives a complete answer. Nothing is changed after an incomplete one."""

    reason = "DIRECTORY_UNAVAILABLE"


class DirectoryRefused(FailedPrecondition):
    """The directory's answer shows that the configuration is wrong, such as a wrong password or an unknown group."""

    reason = "DIRECTORY_REFUSED"
