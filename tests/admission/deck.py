"""The changes that a history draws, and the order in which it draws them."""

from collections import Counter
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass

from tests.admission.history import History, NothingToDraw


@dataclass(frozen=True)
class Draw:
    """`copies`: how often it is in the deck. `needs_all_machines`: it would wait for a machine that is down.

    `prepare` makes a subject for it, if a history is about to end without having played it.
    """

    play: Callable[[History], None]
    copies: int
    needs_all_machines: bool
    prepare: Callable[[History], object] | None


DRAWS: list[Draw] = []


def draw(copies: int = 1, *, needs_all_machines: bool = False, prepare=None):
    """Add a function to the deck. It makes a change at the site, and records in the model what that must do."""

    def add(play):
        DRAWS.append(Draw(play, copies, needs_all_machines, prepare))
        return play

    return add


class Deck:
    """Every draw comes up once in a shuffled deck before that is shuffled again, so that short runs miss none."""

    def __init__(self, history: History) -> None:
        self._history = history
        self._draws = sorted(DRAWS, key=lambda each: each.play.__name__)
        self._left: list[Draw] = []
        self.played: Counter[str] = Counter()

    def play(self, count: int, *, with_all_machines: bool = True) -> None:
        """Make this many changes. After each, try the credentials that it concerns."""
        while count:
            playable = [each for each in self._left if with_all_machines or not each.needs_all_machines]
            if playable:
                self._left.remove(playable[0])
                count -= self._play(playable[0])
            else:
                cards = [each for each in self._draws for _ in range(each.copies) if each not in self._left]
                self._left += self._history.chance.sample(cards, len(cards))

    def play_these(self, *functions: Callable[[History], None]) -> None:
        """Play these draws out of turn, as far as they have a subject."""
        for function in functions:
            self._play(next(each for each in self._draws if each.play is function))

    def play_the_rest(self) -> None:
        """Play each draw that hasn't come up, if it has a subject or can prepare one."""
        for each in self._unplayed():
            if not self._play(each) and each.prepare:
                with suppress(NothingToDraw):
                    each.prepare(self._history)
                self._play(each)

    def play_every_draw(self) -> None:
        """Go on until every draw has been played. Other changes give a subject to those that have none."""
        for _ in range(50):
            self.play_the_rest()
            if not self._unplayed():
                return
            self.play(5)
        raise AssertionError(f"these draws never find a subject: {[each.play.__name__ for each in self._unplayed()]}")

    def _unplayed(self) -> list[Draw]:
        return [each for each in self._draws if not self.played[each.play.__name__]]

    def _play(self, card: Draw) -> bool:
        self._history.site.log(f"DRAW {card.play.__name__}", "")
        try:
            card.play(self._history)
        except NothingToDraw:
            return False
        self.played[card.play.__name__] += 1
        self._history.check_changed()
        return True
