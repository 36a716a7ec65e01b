"""Who may get in, according to what was done. It knows no table, no kind of revocation and no code of the product.

A *gate* is a statement that must hold for somebody to get in, such as "anna is enabled". Each change opens and shuts
some gates, and each credential needs some. Three rules hold for every gate, whatever it stands for:

- An import opens only a gate that nobody has shut.
- After a recovery, a gate that was shut at the end of the site's history is shut, unless that was undone.
- After a recovery, a gate that was open both at the recovery point and at the end is open.

For any other gate, a recovery may give either result. It then has no verdict until the next change of that gate.
"""

from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import dataclass, field
from enum import Enum, auto


class Gate(Enum):
    OPEN = auto()
    SHUT = auto()
    LOST = auto()  # it was first opened after a recovery point, so an import may open it again
    UNDECIDED = auto()  # it was shut at a recovery point, and open at the end


class AnyOf(tuple):
    """Needs of which one must be met. In a list, all must be."""

    __slots__ = ()


type Needs = str | AnyOf | list[Needs]


def gates_in(needs: Needs) -> Iterator[str]:
    if isinstance(needs, str):
        yield needs
    else:
        for part in needs:
            yield from gates_in(part)


@dataclass(frozen=True)
class Change:
    caller: str
    text: str
    gates: dict[str, Gate]
    kind: str = ""
    is_recovery: bool = False
    withheld: frozenset[str] = frozenset()  # the shut gates that an import asked for


@dataclass
class Model:
    gates: dict[str, Gate] = field(default_factory=dict)
    changes: list[Change] = field(default_factory=list)

    def admits(self, needs: Needs) -> bool | None:
        """Whether these needs are met; None if a recovery has left that open."""
        if isinstance(needs, str):
            return {Gate.OPEN: True, Gate.SHUT: False, None: False}.get(self.gates.get(needs))
        verdicts = {self.admits(part) for part in needs}
        decisive = isinstance(needs, AnyOf)
        if decisive in verdicts:
            return decisive
        return None if None in verdicts else not decisive

    def is_shut(self, gate: str) -> bool:
        return self.gates.get(gate) is Gate.SHUT

    def is_new(self, gate: str) -> bool:
        """Whether the site knows of no change of this gate."""
        return self.gates.get(gate, Gate.LOST) is Gate.LOST

    def record(
        self, caller: str, text: str, *, opens: Iterable[str] = (), shuts: Iterable[str] = (), kind: str = ""
    ) -> None:
        self._add(Change(caller, text, dict.fromkeys(shuts, Gate.SHUT) | dict.fromkeys(opens, Gate.OPEN), kind))

    def record_import(self, caller: str, text: str, gates: Sequence[str]) -> None:
        opened = dict.fromkeys(filter(self.is_new, gates), Gate.OPEN)
        self._add(Change(caller, text, opened, withheld=frozenset(filter(self.is_shut, gates))))

    def record_recovery(
        self, text: str, point: int, invalidated: Iterable[str], is_undone: Callable[[Change], bool] = lambda _: False
    ) -> None:
        """`point`: how many changes the restored data has. `invalidated`: the gates that every recovery shuts."""
        at_point = self.gates_at(point)
        at_end = at_point | _replay(change for change in self.changes[point:] if not is_undone(change))
        restored = {gate: _recover(at_point.get(gate), at_end.get(gate)) for gate in self.gates}
        restored |= dict.fromkeys(invalidated, Gate.SHUT)
        differences = {gate: state for gate, state in restored.items() if state is not self.gates.get(gate)}
        self._add(Change("", text, differences, is_recovery=True))

    def note_event(self, text: str) -> None:
        """Note a step of a recovery that must change no gate."""
        self._add(Change("", text, {}, is_recovery=True))

    def gates_at(self, point: int) -> dict[str, Gate]:
        return _replay(self.changes[:point])

    def gates_changed_since(self, point: int) -> set[str]:
        return set(_replay(self.changes[point:]))

    def explain(self, needs: Needs, since: int) -> list[str]:
        """The recoveries since change `since`, and the changes that have decided these needs, one line each."""
        gates = set(gates_in(needs))
        lines = []
        for number, change in enumerate(self.changes):
            if gates & {*change.gates, *change.withheld} or (change.is_recovery and number >= since):
                lines.append(f"{number:5} {change.caller or 'recovery'}: {change.text}")
        return lines

    def _add(self, change: Change) -> None:
        self.changes.append(change)
        self.gates |= change.gates


def _replay(changes: Iterable[Change]) -> dict[str, Gate]:
    return {gate: state for change in changes for gate, state in change.gates.items()}


def _recover(at_point: Gate | None, at_end: Gate | None) -> Gate:
    if at_end is Gate.SHUT:
        return Gate.SHUT
    if at_point is Gate.OPEN and at_end is Gate.OPEN:
        return Gate.OPEN
    if at_point in {None, Gate.LOST} and at_end is not Gate.UNDECIDED:
        return Gate.LOST
    return Gate.UNDECIDED
