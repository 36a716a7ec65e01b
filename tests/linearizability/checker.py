"""Checks whether a history is linearizable: whether the model gives the same answers in some order of its operations.

The order must fit the times at which clients sent requests and got answers. The search is that of Wing and Gong with
the cache of Lowe: a configuration is a set of completed operations and the state after them, and none is searched
twice.

Users and leases do not affect each other, so each is searched alone. An operation without an answer may have happened
at any time after its beginning, or never. A configuration is skipped if the same state was reached with the same
answers and fewer operations without an answer.
"""

from collections.abc import Callable, Hashable, Iterable, Iterator, Sequence
from dataclasses import dataclass, replace
from math import inf
from typing import Any, NamedTuple

from tests.linearizability.administration import outcomes_for_user
from tests.linearizability.leases import Lease, outcomes_for_lease
from tests.linearizability.model import UNCHANGED, Users
from tests.linearizability.operations import Answer, Operation
from tests.linearizability.timing import Timing

CONFIGURATIONS_MAX = 100_000  # for one user or lease; then the result is undecided
SHOWN = 12

Step = Callable[[Any, Operation, Timing], Iterator[tuple[Answer, Any]]]
Asked = Hashable
Remembered = frozenset[tuple[str, Asked, Answer]]


class Refusal(NamedTuple):
    """A history that does not pass. `undecided`: not all orders were tried."""

    subject: str
    undecided: bool
    configurations: int
    reached: tuple[Operation, ...]  # the longest order that fits the model
    stuck: tuple[Operation, ...]  # the operations that could follow, but with other answers

    def __str__(self) -> str:
        what = "is undecided" if self.undecided else "has no order that the specification allows"
        order = "".join(f"\n    {line(each)}" for each in self.reached[-SHOWN:])
        stuck = "".join(f"\n    {line(each)}" for each in self.stuck)
        return (
            f"the history of {self.subject} {what} ({self.configurations} configurations); "
            f"the longest that there is ends with{order}\n  and can't go on with{stuck}"
        )


def line(operation: Operation) -> str:
    asked = " ".join(f"{name}={value}" for name, value in operation.arguments.items())
    answer = "?" if operation.answer is None else " ".join(operation.answer)
    began, ended = f"{operation.began:.4f}", "…" if operation.ended is None else f"{operation.ended:.4f}"
    return f"[{began}–{ended}] {operation.client} {operation.request_id} {operation.kind} {asked} -> {answer}"


def check(
    operations: Iterable[Operation],
    *,
    users: Users | None = None,
    timing: Timing | None = None,
    configurations_max: int = CONFIGURATIONS_MAX,
) -> list[Refusal]:
    """The refusals of a history; none if it passes. `users`: the state of every user at the beginning."""
    timing = timing or Timing()
    found = []
    for subject, history in partitioned(operations).items():
        lease = subject.startswith("lease ")
        initial: Any = Lease() if lease else users or Users()
        search = _Search(merged(history), outcomes_for_lease if lease else outcomes_for_user, timing)
        refusal = search.run(subject, initial, configurations_max)
        if refusal is not None:
            found.append(refusal)
    return found


def partitioned(operations: Iterable[Operation]) -> dict[str, list[Operation]]:
    """The operations by user or lease. Those about all users are in the history of each."""
    subjects: dict[str, list[Operation]] = {}
    everyone: list[Operation] = []
    for operation in operations:
        (subjects.setdefault(operation.subject, []) if operation.subject else everyone).append(operation)
    for subject, history in subjects.items():
        if subject.startswith("user "):
            history.extend(everyone)
    return subjects


def asked_of(operation: Operation) -> Asked:
    return (operation.kind, tuple(sorted(operation.arguments.items())))


def merged(history: Sequence[Operation]) -> list[Operation]:
    """The history with each request once: requests that are repeated under one id are applied once.

    The merged operation lasts from the first beginning to the first answer. Repetitions without an answer, or with the
    same one, are left out. Those with another answer stay, and will be refused.
    """
    groups: dict[Hashable, list[Operation]] = {}
    for number, each in enumerate(history):
        own = (each.client, each.request_id, asked_of(each)) if each.request_id else number
        groups.setdefault(own, []).append(each)
    kept: list[Operation] = []
    for group in groups.values():
        first, *others = sorted(group, key=lambda each: each.over)
        kept.append(replace(first, began=min(each.began for each in group)))
        kept += [each for each in others if each.answer not in (None, first.answer)]
    return sorted(kept, key=lambda each: (each.began, each.over))


def fits(answer: Answer, observed: Answer | None) -> bool:
    if observed == ("REJECTED",):
        return answer[0] not in ("ACCEPTED", "OK", "REFUSED", "NOT_FOUND")
    return observed is None or answer == observed


@dataclass(slots=True)
class _Frame:
    """A configuration, and the operations that may come next. Masks have one bit for each operation."""

    answered: int  # mask of the completed operations with an answer
    unanswered: int  # mask of the completed operations without one
    state: Any
    remembered: Remembered
    first: int  # the position of the first operation with an answer that is not completed
    by: int  # the operation that led to this configuration
    onwards: Iterator[_Frame] | None = None


class _Search:
    def __init__(self, history: list[Operation], step: Step, timing: Timing) -> None:
        self._history, self._step, self._timing = history, step, timing
        self._answered = [place for place, each in enumerate(history) if each.answer is not None]
        self._open = [place for place, each in enumerate(history) if each.answer is None]
        ids = [(each.client, each.request_id) for each in history]
        self._repeated = [bool(own[1]) and ids.count(own) > 1 for own in ids]
        self._seen: dict[Hashable, list[int]] = {}

    def run(self, subject: str, initial: Any, configurations_max: int) -> Refusal | None:
        stack = [_Frame(0, 0, initial, frozenset(), 0, -1)]
        longest: list[_Frame] = []
        looked_at = 0
        while stack:
            frame = stack[-1]
            if frame.first == len(self._answered):
                return None
            if frame.onwards is None:
                looked_at += 1
                if looked_at > configurations_max:
                    break
                if frame.answered.bit_count() > (longest[-1].answered.bit_count() if longest else -1):
                    longest = list(stack)
                frame.onwards = self._onwards(frame)
            onwards = next(frame.onwards, None)
            if onwards is None:
                stack.pop()
            elif self._is_new(onwards):
                stack.append(onwards)
        reached = tuple(self._history[frame.by] for frame in longest[1:])
        stuck = tuple(self._history[place] for place in self._next_answered(longest[-1]))
        return Refusal(subject, bool(stack), looked_at, reached, stuck)

    def _is_new(self, frame: _Frame) -> bool:
        used = self._seen.setdefault((frame.answered, frame.state, frame.remembered), [])
        if any(before & frame.unanswered == before for before in used):
            return False
        used.append(frame.unanswered)
        return True

    def _next_answered(self, frame: _Frame) -> list[int]:
        """The operations that may come next, because no other one had ended when they began. First ended, first."""
        bound, found = inf, []
        for number in range(frame.first, len(self._answered)):
            place = self._answered[number]
            if self._history[place].began > bound:
                break
            if not frame.answered >> place & 1:
                found.append(place)
                bound = min(bound, self._history[place].over)
        return sorted(found, key=lambda place: self._history[place].over)

    def _onwards(self, frame: _Frame) -> Iterator[_Frame]:
        ready = self._next_answered(frame)
        idle = next((each for place in ready if (each := self._idle(frame, place))), None)
        if idle is not None:
            yield idle
            return
        for place in ready:
            for state, remembered in self._outcomes(frame, place):
                yield self._after(frame, place, state, remembered)
        bound = min(self._history[place].over for place in ready)
        for place in self._open:
            if self._history[place].began > bound:
                break
            if not frame.unanswered >> place & 1:
                for state, remembered in self._outcomes(frame, place):
                    if (state, remembered) != (frame.state, frame.remembered):  # otherwise nothing has changed
                        yield _Frame(
                            frame.answered, frame.unanswered | 1 << place, state, remembered, frame.first, place
                        )

    def _after(self, frame: _Frame, place: int, state: Any, remembered: Remembered) -> _Frame:
        answered, first = frame.answered | 1 << place, frame.first
        while first < len(self._answered) and answered >> self._answered[first] & 1:
            first += 1
        return _Frame(answered, frame.unanswered, state, remembered, first, place)

    def _idle(self, frame: _Frame, place: int) -> _Frame | None:
        """An operation that may come now and never changes anything. If it may come later, it may also come now."""
        answer = self._history[place].answer
        if answer is None or answer[0] not in UNCHANGED or self._repeated[place]:
            return None
        found = any(state == frame.state for state, _ in self._outcomes(frame, place))
        return self._after(frame, place, frame.state, frame.remembered) if found else None

    def _outcomes(self, frame: _Frame, place: int) -> Iterator[tuple[Any, Remembered]]:
        """The outcomes that the model allows and that fit the answer. A repeated request id changes nothing."""
        operation, repeated = self._history[place], self._repeated[place]
        own, asked = f"{operation.client} {operation.request_id}", asked_of(operation)
        before = [each for each in frame.remembered if each[0] == own] if repeated else []
        for _, first_asked, answer in before:
            if fits(answer if first_asked == asked else ("REFUSED",), operation.answer):
                yield frame.state, frame.remembered
        if before:
            return
        for answer, state in self._step(frame.state, operation, self._timing):
            if fits(answer, operation.answer):
                yield state, frame.remembered | {(own, asked, answer)} if repeated else frame.remembered
