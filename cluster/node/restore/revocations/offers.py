"""Finds what a history that is not the site's offers: the revocations that it has made since its fork.

Such a history may be a practice copy, so an offer never deletes. Nor does it override the site: a fact that the site
has changed since the fork is not offered.
"""

from collections.abc import Mapping
from dataclasses import dataclass, replace
from typing import Final

from cluster.node.histories.history import History
from cluster.node.restore.revocations.comparison import Comparison
from cluster.node.restore.revocations.ledger import Fork, RevocationLedger
from cluster.node.restore.revocations.model import Kind, Revocation, Target
from cluster.state.apply import State

_INSTEAD_OF_DELETING: Final[Mapping[Kind, Kind]] = {
    Kind.USER_DELETED: Kind.USER_DISABLED,
    Kind.TOKEN_DELETED: Kind.TOKEN_DISABLED,
}
# These take access away, and nothing else. Any other kind may also grant or delete, so it is only listed.
_OFFERED_AS_THEY_ARE: Final = frozenset(
    {
        Kind.USER_DISABLED,
        Kind.USER_BLOCKED,
        Kind.PHONE_LOST,
        Kind.TOKEN_DISABLED,
        Kind.TOKEN_UNASSIGNED,
        Kind.ROLE_REMOVED,
        Kind.SCOPE_LIMITED,
        Kind.CLIENT_REVOKED,
        Kind.API_KEY_REVOKED,
        Kind.SECRET_CHANGED,
    }
)


@dataclass(frozen=True, slots=True, eq=False)
class Finding:
    """A revocation of another history. `offer` is the form in which the site can take it over, if there is one."""

    revocation: Revocation
    offer: Revocation | None
    made_ms: int


class OtherHistory:
    """Reads one history from its fork. Call `follow` with each state that its replay loads, and then `conclude`.

    The first state stands for the fork. What that differs in is no offer, since the site may have changed it.
    """

    def __init__(self, history: History, comparison: Comparison, site: State) -> None:
        self.fork_ms: int | None = None
        self._history = replace(history, origins={})  # so that the ledger asks for the fork
        self._ledger = RevocationLedger(comparison, site)

    def follow(self, later: State) -> None:
        is_fork = self.fork_ms is None
        if is_fork:
            self.fork_ms = later.position.stamp_ms
            self._ledger.begin(self._history, lambda: Fork(later, later.position.stamp_ms))
        self._ledger.follow(later, is_fork=is_fork)

    def conclude(self, last: State, *, is_proven: bool = True) -> list[Finding]:
        made = (each for each in self._ledger.conclude(last) if not each.lifted_by and not each.is_routine)
        revocations = (replace(each, is_proven=is_proven) for each in made)
        offers = ((each, None if self._ledger.is_inherited(each) else _as_offer(each)) for each in revocations)
        return [Finding(each, offer, self._ledger.changed_ms[each.target]) for each, offer in offers]


def _as_offer(revocation: Revocation) -> Revocation | None:
    if revocation.kind is Kind.PHONE_CHANGED and revocation.restrict is not None:
        return replace(revocation, repeat=revocation.restrict)  # the number is barred, and not removed
    if revocation.kind in _OFFERED_AS_THEY_ARE and not revocation.obstacle:
        return revocation
    if revocation.kind in _INSTEAD_OF_DELETING and revocation.restrict is not None:
        target = Target(_INSTEAD_OF_DELETING[revocation.kind], revocation.subject)
        return replace(revocation, target=target, repeat=revocation.restrict, version=None)
    return None
