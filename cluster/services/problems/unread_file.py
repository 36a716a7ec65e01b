"""The problem of a stored site file that the cluster doesn't enforce. It is pure."""

from typing import Final

from cluster.state.apply import State
from cluster.state.site.lost_facts import find_lost
from cluster.state.site.records import FactsWithOwners
from watchword.problems import critical
from watchword.v1.problems_pb2 import SiteProblem

_NAMES_SHOWN_MAX: Final = 5


def find_problems(state: State, facts: FactsWithOwners | None, why_unreadable: str | None) -> list[SiteProblem]:
    """`facts` are those of the file that is in force, and `why_unreadable` concerns the latest revision."""
    lost = facts and find_lost(state, facts)
    if lost and lost.permitted:
        names = ", ".join(sorted(lost.permitted)[:_NAMES_SHOWN_MAX])
        problem = f"every user may enter {names}, because a node of an earlier release has dropped the permitted groups"
        advice = (
            "let the cluster's version rise, or use `watchword site edit` to remove each final comma and line break"
            " between { and }"
        )
    elif why_unreadable:
        problem = f"the stored site file can't be read, so no machine runs it ({why_unreadable})"
        advice = "go back with `watchword site revert`, or apply another file"
    else:
        return []
    return [critical("site_file_not_in_force", f"{problem}: {advice}")]
