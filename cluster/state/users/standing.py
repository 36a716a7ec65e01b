"""Tells users who have a directory account from those who have none, and those of whom that is not known.

A user whom no connector synchronizes may still have an account, such as one that was disabled before the first
synchronization. So only an operator's mark says that there is none.
"""

from enum import IntEnum

from msgspec.structs import replace

from cluster.state.core.command_registry import handles
from cluster.state.core.context import Context, Reads
from cluster.state.core.results import RESULT_OK, Code, Refused, Result
from cluster.state.core.store import SINGLE, Transaction
from cluster.state.rules.records import DIRECTORY_REPORTS
from cluster.state.settings.records import SETTINGS
from cluster.state.site.records import NEEDS
from cluster.state.users import watched_accounts
from cluster.state.users.commands import SetLocal
from cluster.state.users.records import LOCAL_USERS, existing_user
from cluster.state.users.resolver import bound_account, is_local


class Standing(IntEnum):
    """The numbers match the gRPC API."""

    WITHOUT_DIRECTORY = 0  # the site has none
    SYNCHRONIZED = 1
    LOCAL = 2
    UNMATCHED = 3


def standing_of(reads: Reads, user_id: str) -> Standing:
    if bound_account(reads, user_id):
        return Standing.SYNCHRONIZED
    if is_local(reads, user_id.encode()):
        return Standing.LOCAL
    return Standing.UNMATCHED if _has_directory(reads) else Standing.WITHOUT_DIRECTORY


def _has_directory(reads: Reads) -> bool:
    """Whether the site file has a directory, or a connector has reported and was not retired."""
    reports = (reads.read(DIRECTORY_REPORTS, key) for key in reads.keys(DIRECTORY_REPORTS))
    return reads.read_packed(NEEDS, b"directory") is not None or any(each and each.at_ms for each in reports)


def is_strict(reads: Reads) -> bool:
    """Whether the checks apply that an upgraded cluster gets when its version rises to 15."""
    settings = reads.read(SETTINGS, SINGLE)
    assert settings is not None, "every state has settings"
    return not settings.lenient_directory


def needs_mark(reads: Reads, user_id: str) -> bool:
    """Whether the user can't sign in without a password until an operator has marked the user as local."""
    return standing_of(reads, user_id) is Standing.UNMATCHED and is_strict(reads)


@handles(SetLocal)
def set_local(transaction: Transaction, command: SetLocal, context: Context) -> Result:
    """Mark or unmark a user as local.

    Raises Refused: NOT_FOUND (`user_id`), FAILED_PRECONDITION (`synchronized_user`).
    """
    key = command.user_id.encode()
    existing_user(transaction, command.user_id)
    if command.local == is_local(transaction, key):
        return RESULT_OK
    if not command.local:
        transaction.delete(LOCAL_USERS, key)
        return context.user_result("user_unmarked_local", command.user_id)
    if bound_account(transaction, command.user_id):
        raise Refused(Code.FAILED_PRECONDITION, "synchronized_user")
    transaction.write(LOCAL_USERS, key, True)
    done = context.user_result("user_marked_local", command.user_id)
    return replace(done, events=(*done.events, *watched_accounts.end(transaction, command.user_id, context)))
