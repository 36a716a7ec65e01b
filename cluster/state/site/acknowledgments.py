"""The warnings that an operator has declared as intended. Each expires, so that none is hidden for good."""

from collections.abc import Iterator
from typing import Final

from cluster.state.core.command_registry import handles
from cluster.state.core.context import Context, Reads
from cluster.state.core.fates import Fate, Restore
from cluster.state.core.records import Record
from cluster.state.core.results import Code, Refused, Result
from cluster.state.core.store import Table, Transaction
from cluster.state.site.commands import AcknowledgeProblem

DAYS_MAX: Final = 3_650
ID_BYTES_MAX: Final = 512
KEPT: Final = 256


class Acknowledgment(Record, frozen=True):
    """The table's key is the problem's ID."""

    at_ms: int
    until_ms: int


# After a break-in, they could hide warnings about the intruder's changes.
ACKNOWLEDGMENTS: Final = Table(
    "acknowledgments", Acknowledgment, restore=Restore.EMPTIED_IF_CLOCK_IS_EARLIER, break_in=Fate.EMPTIED
)


@handles(AcknowledgeProblem)
def acknowledge_problem(transaction: Transaction, command: AcknowledgeProblem, context: Context) -> Result:
    """If there are too many, the one that expires first is dropped, and its warning counts again."""
    key = command.problem_id.encode()
    if not 0 < len(key) <= ID_BYTES_MAX:
        raise Refused(Code.INVALID_ARGUMENT, "id")
    if not 0 <= command.days <= DAYS_MAX:
        raise Refused(Code.INVALID_ARGUMENT, "days")
    others = [(each.until_ms, name) for name, each in list_in_effect(transaction, -1) if name != command.problem_id]
    if len(others) >= KEPT:
        transaction.delete(ACKNOWLEDGMENTS, min(others)[1].encode())
    until_ms = context.now_ms + command.days * 86_400_000 if command.days else 0
    transaction.write(ACKNOWLEDGMENTS, key, Acknowledgment(context.now_ms, until_ms))
    return context.change_result("problem_acknowledged", f"{command.problem_id} {command.days}")


def list_in_effect(reads: Reads, now_ms: int) -> Iterator[tuple[str, Acknowledgment]]:
    for key in reads.keys(ACKNOWLEDGMENTS):
        if (found := reads.read(ACKNOWLEDGMENTS, key)) and now_ms < found.until_ms:
            yield key.decode(), found
