"""Guesses about a file, which take effect only after the operator has accepted them.

A reader passes its guesses to `select_accepted`, which raises Unconfirmed until each has an answer. `settle` gets the
answers from a terminal, and runs the reader again.
"""

import asyncio
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from types import MappingProxyType
from typing import Final

from watchword.errors import FailedPrecondition


@dataclass(frozen=True, slots=True)
class Proposal:
    """A guess. `option` and `value` are the command-line option that makes it explicit; both are empty if none does."""

    reason: str
    option: str = ""
    value: str = ""

    @property
    def question(self) -> str:
        return f"{self.reason[:1].upper()}{self.reason[1:]}. Use it?"


Answers = Mapping[Proposal, bool]
NO_ANSWERS: Final[Answers] = MappingProxyType({})


class Unconfirmed(FailedPrecondition):
    """The import has guessed something that the operator has not accepted. Nothing was imported."""

    reason = "MAPPING_UNCONFIRMED"

    def __init__(self, proposals: Sequence[Proposal]) -> None:
        options = " ".join(_as_option(each) for each in proposals if each.option)
        advice = f"if that is right, add {options}" if options else "if that is right, correct the heading"
        super().__init__("; ".join(each.reason for each in proposals), advice=f"{advice}{_otherwise(proposals)}")
        self.proposals = proposals
        self.otherwise = _otherwise(proposals).removeprefix("; ")


def _as_option(proposal: Proposal) -> str:
    name, is_column, heading = proposal.value.partition("=")
    return f'--column {name}="{heading}"' if is_column else f"--{proposal.option} {proposal.value}"


def _otherwise(proposals: Sequence[Proposal]) -> str:
    options = dict.fromkeys(each.option for each in proposals if each.option)
    ways = ["--ignore-columns" if each == "column" else f"--{each} with the right value" for each in options]
    return f"; if that is wrong, add {' or '.join(ways)}" if ways else ""


def select_accepted(proposals: Sequence[Proposal], answers: Answers) -> list[Proposal]:
    """Return the proposals that were accepted. Raises Unconfirmed if some have no answer yet."""
    if unanswered := [each for each in proposals if each not in answers]:
        raise Unconfirmed(unanswered)
    return [each for each in proposals if answers[each]]


async def settle[T](read: Callable[[Answers], T], ask: Callable[[str], bool] | None = None) -> T:
    """Run `read` until all its proposals have answers. Raises Unconfirmed if one needs `ask`, and there is none."""
    answers: dict[Proposal, bool] = {}
    while True:
        try:
            # Reading can take long (a key derivation, a large workbook), and a lease must be renewed meanwhile.
            return await asyncio.to_thread(read, answers)
        except Unconfirmed as error:
            if ask is None:
                raise
            proposals = error.proposals
        answers |= {each: ask(each.question) for each in proposals}
