"""The tables that can become full, with their limits, for the metrics."""

from typing import Any, Final

from cluster.state.challenges.challenge_ends import challenges_max
from cluster.state.challenges.records import CHALLENGES
from cluster.state.core.store import Table
from cluster.state.invariants import RECORDS_MAX
from cluster.state.members.records import FORMER_MEMBERS
from cluster.state.rules.records import FORWARDED, FORWARDED_MAX, MEMBERSHIPS, MEMBERSHIPS_MAX
from cluster.state.sign_in.continuations import limits_at
from cluster.state.sign_in.records import CONTINUATIONS
from cluster.state.site.records import REVISIONS
from cluster.state.staff.records import STAFF, STAFF_MAX

_HISTORIES: Final = (FORMER_MEMBERS, REVISIONS)  # they keep their latest records, so it is normal that they are full


def table_limits(version: int) -> dict[Table[Any], int]:
    """The number of records that each table may hold in a cluster at this command version."""
    return {
        **{table: most for table, most in RECORDS_MAX if most > 1 and table not in _HISTORIES},
        CHALLENGES: challenges_max(version),
        CONTINUATIONS: limits_at(version)[0],
        FORWARDED: FORWARDED_MAX,
        MEMBERSHIPS: MEMBERSHIPS_MAX,
        STAFF: STAFF_MAX,
    }
