"""Maps refusals by the replicated state, and commands that got no result, to errors."""

from collections.abc import Mapping
from typing import Final

from google.rpc.status_pb2 import Status

from cluster.services.core.node_interfaces import Unavailable, UnavailableCause
from cluster.services.errors import CallError, ErrorKind, invalid
from cluster.state.core.commands import Command
from cluster.state.core.results import Code, Result

# The command fields that identify a command's subject.
_NAMES: Final = ("token_id", "serial", "name", "member_id", "mail_id", "code_id")

# Keyed by the result's code and field, or as a fallback by the code alone.
_KINDS: Final[Mapping[tuple[Code, str] | Code, ErrorKind]] = {
    (Code.NOT_FOUND, "user_id"): ErrorKind.NO_SUCH_USER,
    (Code.NOT_FOUND, "former_user"): ErrorKind.NO_FORMER_USER,
    (Code.NOT_FOUND, "deleted_user"): ErrorKind.NO_DELETED_USER,
    (Code.NOT_FOUND, "deleted_token"): ErrorKind.NO_DELETED_TOKEN,
    (Code.NOT_FOUND, "token_id"): ErrorKind.NO_SUCH_TOKEN,
    (Code.NOT_FOUND, "serial"): ErrorKind.NO_SUCH_SERIAL_NUMBER,
    (Code.NOT_FOUND, "name"): ErrorKind.NO_SUCH_CLIENT,
    (Code.NOT_FOUND, "api_key"): ErrorKind.NO_SUCH_API_KEY,
    (Code.NOT_FOUND, "machine"): ErrorKind.NO_SUCH_MACHINE,
    (Code.NOT_FOUND, "site_secret"): ErrorKind.NO_SUCH_SECRET,
    (Code.NOT_FOUND, "lease"): ErrorKind.NO_SUCH_LEASE,
    (Code.NOT_FOUND, "member_id"): ErrorKind.NO_SUCH_NODE,
    (Code.NOT_FOUND, "invitation"): ErrorKind.NO_INVITATION,
    (Code.NOT_FOUND, "join_code"): ErrorKind.NO_JOIN_CODE,
    (Code.NOT_FOUND, "code_id"): ErrorKind.NO_SUCH_JOIN_CODE,
    (Code.NOT_FOUND, "mail_id"): ErrorKind.NO_SUCH_MAIL,
    (Code.NOT_FOUND, "sign_in"): ErrorKind.NO_SUCH_SIGN_IN,
    (Code.NOT_FOUND, "bound_group"): ErrorKind.NO_SUCH_BOUND_GROUP,
    (Code.NOT_FOUND, "connector"): ErrorKind.NO_SUCH_CONNECTOR,
    (Code.ALREADY_EXISTS, "user_id"): ErrorKind.USER_EXISTS,
    (Code.ALREADY_EXISTS, "secret"): ErrorKind.TOKEN_EXISTS,
    (Code.ALREADY_EXISTS, "serial"): ErrorKind.SERIAL_NUMBER_EXISTS,
    (Code.ALREADY_EXISTS, "name"): ErrorKind.CLIENT_EXISTS,
    (Code.ALREADY_EXISTS, "machine"): ErrorKind.MACHINE_EXISTS,
    (Code.ALREADY_EXISTS, "api_key"): ErrorKind.API_KEY_EXISTS,
    Code.ALREADY_EXISTS: ErrorKind.NODE_EXISTS,  # its id, its name or one of its addresses
    (Code.PERMISSION_DENIED, "user_id"): ErrorKind.HELPDESK_LIMIT,
    (Code.PERMISSION_DENIED, "without_code"): ErrorKind.HELPDESK_PIN_LIMIT,
    (Code.PERMISSION_DENIED, "certificate_needed"): ErrorKind.CERTIFICATE_NEEDED,
    (Code.PERMISSION_DENIED, "network"): ErrorKind.EXEMPTIONS_ROLE_NEEDED,
    (Code.PERMISSION_DENIED, "staff_member"): ErrorKind.STAFF_MEMBER,
    (Code.PERMISSION_DENIED, "staff_by_key"): ErrorKind.STAFF_BY_KEY,
    (Code.PERMISSION_DENIED, "protected_user"): ErrorKind.PROTECTED_USER,
    (Code.PERMISSION_DENIED, "protection_pending"): ErrorKind.PROTECTION_PENDING,
    (Code.PERMISSION_DENIED, "outside_scope"): ErrorKind.OUTSIDE_SCOPE,
    (Code.PERMISSION_DENIED, "machine"): ErrorKind.NOT_THIS_MACHINE,
    (Code.PERMISSION_DENIED, "not_renewable"): ErrorKind.NOT_RENEWABLE,
    (Code.PERMISSION_DENIED, "machine_removed"): ErrorKind.MACHINE_REMOVED,
    (Code.PERMISSION_DENIED, "application"): ErrorKind.NOT_THIS_APPLICATION,
    Code.PERMISSION_DENIED: ErrorKind.ROLES_CHANGED,
    Code.RESOURCE_EXHAUSTED: ErrorKind.TOO_MANY_REQUEST_IDS,
    Code.REQUEST_ID_REUSED: ErrorKind.REQUEST_ID_REUSED,
    Code.LATE: ErrorKind.OUTCOME_UNKNOWN,
    Code.STALE: ErrorKind.CHANGED_MEANWHILE,
}

_NO_ANSWER: Final[Mapping[UnavailableCause, ErrorKind]] = {
    UnavailableCause.NO_QUORUM: ErrorKind.NO_QUORUM,
    UnavailableCause.DEADLINE: ErrorKind.OUTCOME_UNKNOWN,
    UnavailableCause.STOPPED: ErrorKind.STOPPING,
    UnavailableCause.OUT_OF_SERVICE: ErrorKind.OUT_OF_SERVICE,
    UnavailableCause.CATCHING_UP: ErrorKind.CATCHING_UP,
}


def error_of_result(result: Result, about: str = "") -> CallError | None:
    """Return the error for a result, or None if it is OK. `about` is the command's subject (`subject_of`)."""
    code = result.code
    field = result.field
    if code is Code.OK:
        return None
    if code is Code.INVALID_ARGUMENT:
        return invalid(field, "the cluster refuses this value")
    if code is Code.FAILED_PRECONDITION:
        kind = ErrorKind.__members__.get(field.upper(), ErrorKind.INTERNAL)
    else:
        kind = _KINDS.get((code, field)) or _KINDS.get(code, ErrorKind.INTERNAL)
    return CallError(kind, about)


def raise_if_refused(result: Result, about: str = "") -> None:
    """Raises the error for a result that is not OK."""
    error = error_of_result(result, about)
    if error is not None:
        raise error


# Errors of a single element of a batch. Any other error, such as UNAVAILABLE, concerns the whole call.
_OF_ONE: Final = frozenset({"INVALID_ARGUMENT", "NOT_FOUND", "ALREADY_EXISTS", "FAILED_PRECONDITION"})
_ABOUT_STAFF: Final = frozenset({ErrorKind.STAFF_MEMBER, ErrorKind.HELPDESK_LIMIT})  # a list of users includes them
_OF_ALL: Final = frozenset({ErrorKind.LEASE_LOST.reason, ErrorKind.CLUSTER_VERSION.reason})


def status_of_element(refused: CallError) -> Status:
    """The error of one element of a batch. An error that concerns the whole batch is raised instead."""
    is_of_one = refused.code.name in _OF_ONE or refused.kind in _ABOUT_STAFF
    if not is_of_one or refused.reason in _OF_ALL:
        raise refused
    return refused.status()


def subject_of(command: Command) -> str:
    """Return the name or id of the command's subject, for an error message; empty if the subject is a user."""
    value = next(filter(None, (getattr(command, name, "") for name in _NAMES)), "")
    return value.hex() if isinstance(value, bytes) else value


def error_of_unavailable(error: Unavailable) -> CallError:
    """Return the error for a command that got no result."""
    return CallError(_NO_ANSWER[error.cause])
