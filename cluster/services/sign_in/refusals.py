"""Turns the refusals that a front end reports into a command, which has no names but those of users."""

from collections import Counter
from collections.abc import Sequence

from cluster.services import limits
from cluster.services.core import fields
from cluster.services.errors import CallError, invalid
from cluster.state.core.context import Reads
from cluster.state.sign_in.commands import RecordRefusals, ReportedRefusal
from cluster.state.sign_in.records import CAUSE, REPEATS_MAX, REPORTED_REFUSALS_MAX
from cluster.state.users.resolver import Match, resolve
from watchword.names import is_visible
from watchword.v1.first_factor_pb2 import RefusedSignIn


def command_of(reads: Reads, refusals: Sequence[RefusedSignIn]) -> RecordRefusals:
    """Build the command, in which equal refusals are counted together.

    Raises CallError (INVALID_ARGUMENT) only if there are too many, since a stranger may have chosen any field.
    """
    if len(refusals) > REPORTED_REFUSALS_MAX:
        raise invalid("refusals", f"must have at most {REPORTED_REFUSALS_MAX} entries")
    counts = Counter[tuple[str, str, str, str]]()
    for refusal in refusals:
        cause = refusal.cause if CAUSE.fullmatch(refusal.cause) else ""
        application = _keep_if_displayable(refusal.application, limits.APPLICATION_BYTES_MAX)
        address = _keep_if_displayable(refusal.address, limits.ADDRESS_BYTES_MAX)
        counts[_user_of(reads, refusal), cause, application, address] += refusal.count or 1
    return RecordRefusals(tuple(ReportedRefusal(*key, min(times, REPEATS_MAX)) for key, times in counts.items()))


def _user_of(reads: Reads, refusal: RefusedSignIn) -> str:
    try:
        found = resolve(reads, fields.user_id(refusal.user_id), refusal.directory_id)
    except CallError:
        return ""
    return found.user_id if found.match is Match.USER else ""


def _keep_if_displayable(text: str, bytes_max: int) -> str:
    return text if len(text.encode()) <= bytes_max and is_visible(text) else ""
