"""The records and tables of staff. The rules in `core.records` apply."""

from typing import Final

from cluster.state.core.fates import Fate, Kind, Listed, Restore
from cluster.state.core.records import Record, Role
from cluster.state.core.store import DISCARDED, KEPT, RESTORED, Table

STAFF_ROLES: Final = frozenset({Role.OPERATOR, Role.HELPDESK, Role.AUDITOR})
STAFF_MAX: Final = 10_000
SCOPE_GROUPS_MAX: Final = 500  # different groups in the scopes of all helpdesks together
SESSION_MS: Final = 8 * 3600 * 1000  # from the proof
IDLE_MS: Final = 15 * 60 * 1000  # a session ends after this time without activity
PROOF_MS: Final = 10 * 60 * 1000  # issuing a bypass needs a proof that is at most this old
USE_NOTED_MS: Final = 60 * 1000  # activity is written to the log at most this often


class StaffRole(Record, frozen=True):
    """A user's role in the console. The table's key is the user id."""

    role: Role
    since_ms: int
    by: str  # an identity, stored as in Attempt
    strict: bool = False  # became staff since command version 7, so devices of unknown origin need approval
    scope: tuple[str, ...] = ()  # the groups to which a helpdesk is limited: see `staff.scopes`


class WaitingChange(Record, frozen=True):
    """A directory's change to a staff account that awaits approval. The table's key is the user id.

    `values` are as in PutUser, sorted by field. `renamed`: the directory has changed the user's name.
    """

    values: tuple[tuple[str, str], ...] = ()
    renamed: bool = False


STAFF: Final = Table(
    "staff",
    StaffRole,
    later_fields=2,
    of_user=DISCARDED,
    revoked=KEPT,
    in_order=True,
    restore=Restore.KEPT,
    break_in=(Kind.STAFF,),
    differences=Listed("console role of", ignored=("since_ms", "by")),
)
WAITING_CHANGES: Final = Table(
    "waiting_changes", WaitingChange, of_user=RESTORED, revoked=KEPT, restore=Restore.KEPT, break_in=Fate.HARMLESS
)
