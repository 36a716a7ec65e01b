"""The committed logs of all incarnations of a cluster.

A restore begins a new incarnation, which continues an earlier one from some entry on. The model of that point is built
by applying the log again up to there.
"""

from collections.abc import Callable
from dataclasses import dataclass, field

from tests.simulation.checks import Applied, Results
from tests.simulation.ledger import Effects, Ledger

Step = tuple[int, Applied, Results]


@dataclass(slots=True)
class Incarnation:
    """One incarnation. It continues entry `from_index` of `before`.

    `tail`: entries that a machine's journal had after `from_index`, and that no machine had applied.
    """

    number: int
    from_index: int
    before: Incarnation | None = None
    tail: tuple[Step, ...] = ()
    effects: Effects | None = None
    entries: dict[int, tuple[Applied, Results]] = field(default_factory=dict)

    def record(self, index: int, applied: Applied, results: Results) -> None:
        self.entries[index] = (applied, results)

    def steps(self, up_to: int) -> list[Step | Effects]:
        """All entries and restores that lead to entry `up_to`, from the cluster's first entry on."""
        steps: list[Step | Effects] = []
        if self.before is not None and self.effects is not None:
            steps += [*self.before.steps(self.from_index), *self.tail, self.effects]
        first = self.tail[-1][0] if self.tail else self.from_index
        return steps + [(index, *self.entries[index]) for index in range(first + 1, up_to + 1)]


class Incarnations:
    """All incarnations. `now` is the present one, `ledger` its model."""

    def __init__(self, make: Callable[[], Ledger], from_index: int) -> None:
        self._make = make
        self.now = Incarnation(1, from_index)
        self._all = [self.now]
        self.ledger = make()
        self._ever: dict[str, int] = {}  # over all earlier incarnations
        self._epochs: dict[str, int] = {}
        self.used: list[tuple[str, str]] = []

    def on_first(self, index: int, applied: Applied, results: Results) -> None:
        self.now.record(index, applied, results)
        self.ledger.on_first(index, applied, results)

    def go_on(
        self,
        incarnation: Incarnation,
        from_index: int,
        tail: tuple[Step, ...],
        stamp_ms: int,
        jump: int,
        later: dict[str, int],
    ) -> None:
        """Begins the incarnation of a restored cluster.

        `later`: by event-based token, the last used counter that the restore's source knows after the recovery point.
        """
        lost = self.ledger
        for known, told in ((self._ever, lost.accounts.ever), (self._epochs, lost.leases.epochs)):
            for name, value in told.items():
                known[name] = max(known.get(name, 0), value)
        self.used = list(dict.fromkeys([*self.used, *lost.accounts.used]))
        at_the_point = self.ledger_at(incarnation, from_index, tail)
        kept = at_the_point.accounts
        spent = {
            token_id: position
            for token_id, position in self._ever.items()
            # Time steps stay closed, except for a token that was resynchronised after the recovery point. Counters are
            # protected by `later` and by the jump.
            if not kept.is_event_based(token_id)
            and kept.resynchronised[token_id] == lost.accounts.resynchronised[token_id]
        }
        effects = Effects(stamp_ms, jump, {**spent, **later}, dict(self._epochs))
        at_the_point.restored(effects)
        self.ledger = at_the_point
        self.now = Incarnation(self.now.number + 1, from_index, incarnation, tail, effects)
        self._all.append(self.now)

    def of(self, number: int) -> Incarnation:
        return self._all[number - 1]

    def ledger_at(self, incarnation: Incarnation, index: int, tail: tuple[Step, ...]) -> Ledger:
        ledger = self._make()
        for step in [*incarnation.steps(index), *tail]:
            if isinstance(step, Effects):
                ledger.restored(step)
            else:
                ledger.on_first(*step)
        return ledger
