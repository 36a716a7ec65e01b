"""Asks the operator whose later revocations were the mistake, if there are many, before anything is written."""

from collections.abc import Sequence
from typing import Final

from cluster.node.restore.revocations.choice import (
    Answer,
    Choice,
    UserCounts,
    choose,
    list_unmatched_callers,
    needs_answer,
)
from cluster.node.restore.revocations.model import ALL, Revocation
from tools.output import Output
from tools.prompt import is_interactive, typed_line
from tools.restore.revocation_counts import CALLERS_SHOWN_MAX, count_by_caller, rows_of
from watchword.errors import FailedPrecondition

_NONE: Final = "none"


def decide(
    revocations: Sequence[Revocation], answer: Answer, user_counts: UserCounts, output: Output, *, may_ask: bool
) -> Choice:
    """Choose the revocations that stay. Raises FailedPrecondition if that needs an answer, and there is no terminal.

    A caller whom the later data doesn't know is no answer, since the name may be misspelled.
    """
    choice = choose(revocations, answer, user_counts)
    unmatched = list_unmatched_callers(revocations, answer)
    is_answered = answer.keeps_all or (bool(answer.undone_callers) and not unmatched)
    if is_answered or not may_ask or not needs_answer(choice):
        return choice
    counts = count_by_caller(rows_of(revocation for revocation in choice.kept if revocation.is_proven))
    if output.as_json or not is_interactive():
        raise _make_error(counts, unmatched)
    callers = _ask(counts, output)
    return choose(revocations, Answer((*answer.undone_callers, *callers)), user_counts)


def _make_error(counts: dict[str, str], unmatched: Sequence[str]) -> FailedPrecondition:
    listed = [f"{caller} ({text})" for caller, text in counts.items()][:CALLERS_SHOWN_MAX]
    if len(counts) > CALLERS_SHOWN_MAX:
        listed.append(f"{len(counts) - CALLERS_SHOWN_MAX} more, which --dry-run --json lists")
    message = f"these callers have made revocations after the recovery point: {'; '.join(listed)}"
    if unmatched:
        message = f"{unmatched[0]} has made no revocation, but {message}"
    advice = "add --undo-revocations-by CALLER for each one that was a mistake, or --keep-revocations if none was"
    return FailedPrecondition(message, reason="MANY_REVOCATIONS", advice=advice)


def _ask(counts: dict[str, str], output: Output) -> list[str]:
    output.note(
        "These callers have made revocations after the recovery point. They stay in force unless you undo them:"
    )
    by_number = {str(number): caller for number, caller in enumerate(counts, 1)}
    for number, caller in list(by_number.items())[:CALLERS_SHOWN_MAX]:
        output.note(f"  {number}. {caller}: {counts[caller]}")
    if len(counts) > CALLERS_SHOWN_MAX:
        output.note(f"  and {len(counts) - CALLERS_SHOWN_MAX} more, which --dry-run --json lists")
    while True:
        words = typed_line(f"Which of them made a mistake? Enter their numbers, {ALL} or {_NONE}: ").replace(",", " ")
        callers = [by_number.get(word, word) for word in words.split()]
        if callers == [_NONE]:
            return []
        if callers and all(caller == ALL or caller in counts for caller in callers):
            return callers
