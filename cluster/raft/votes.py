"""Counts votes and pre-votes: one for each member and term (paper, section 5.2). Pure."""

from dataclasses import dataclass, field


@dataclass(slots=True)
class Ballot:
    """The votes, or pre-votes, of one term.  `opened`: monotonic seconds."""

    term: int
    opened: float
    granted_by: set[str] = field(default_factory=set)

    def grant(self, member_id: str, term: int) -> bool:
        """Count a vote. True if it is the member's first one in this ballot's term."""
        if term != self.term or member_id in self.granted_by:
            return False
        self.granted_by.add(member_id)
        return True


def majority(members: int) -> int:
    """The smallest number that is more than half of `members`."""
    return members // 2 + 1


def is_log_up_to_date(last_term: int, last_index: int, own_last_term: int, own_last_index: int) -> bool:
    """Whether a candidate's log is at least as up to date as ours: by last term, then by length (section 5.4.1)."""
    return (last_term, last_index) >= (own_last_term, own_last_index)
