"""Compares the members' records, which the running digest does not cover.

Every node hashes its records as they are after the entry that begins a comparison, and reports the hash. The schedule
and the findings are replicated, so they survive restarts and leader changes. A finding stands until the member agrees
with a majority, or is removed.
"""

from collections import Counter
from collections.abc import Iterable, Iterator
from typing import Any, Final

import msgspec
from msgspec.structs import replace

from cluster.state.core.command_registry import handles
from cluster.state.core.context import Context, Reads
from cluster.state.core.digest import DIGEST_BYTES
from cluster.state.core.results import RESULT_OK, Code, Refused, Result
from cluster.state.core.store import IDENTITY, SINGLE, Table, Transaction
from cluster.state.members.commands import BeginComparison, ReportRecords
from cluster.state.members.membership import own_member
from cluster.state.members.records import COMPARED, COMPARISON, MEMBERS, Compared
from cluster.state.settings.records import SETTINGS
from cluster.state.sign_in.records import ATTEMPTS

INTERVAL_MS: Final = 12 * 3_600_000
REPEAT_MS: Final = 10 * 60_000  # for a member that has missed the comparison, or differs
# Release 0.1.0 packed these with other trailing defaults than later releases. So after a rolling upgrade from it, nodes
# may keep equal values as different bytes.
_REPACKED: Final[dict[str, Table[Any]]] = {each.name: each for each in (ATTEMPTS, SETTINGS)}


def comparable(records: Iterable[tuple[str, bytes, bytes]]) -> Iterator[tuple[str, bytes, bytes]]:
    """The records in a form that does not depend on the release that wrote them."""
    for name, key, packed in records:
        yield name, key, _repack(_REPACKED[name], packed) if name in _REPACKED else packed


def _repack(table: Table[Any], packed: bytes) -> bytes:
    try:
        return table.encode(table.decode(packed))
    except msgspec.DecodeError, UnicodeDecodeError:
        return packed  # damage must show as a difference


def begun_ms(reads: Reads) -> int:
    """When the latest comparison began, which also identifies it; 0 before the first."""
    return reads.read(COMPARISON, SINGLE) or 0


def findings(reads: Reads) -> dict[str, Compared]:
    """What is known of each member's records, by member id. It is empty for a single node, which compares nothing."""
    keys = reads.keys(MEMBERS)
    return {key.decode(): reads.read(COMPARED, key) or Compared() for key in keys} if len(keys) > 1 else {}


def is_due(reads: Reads, member_id: str, now_ms: int) -> bool:
    """Whether this member may begin a comparison."""
    own = findings(reads).get(member_id)
    identity = reads.read(IDENTITY, SINGLE)
    assert identity is not None, "every state has one"
    # After a restore with an earlier clock, the cluster's creation may lie in the future.
    age_ms = abs(now_ms - (begun_ms(reads) or identity.created_ms))
    return own is not None and age_ms >= (INTERVAL_MS if own.records_hash and not own.differs_ms else REPEAT_MS)


@handles(BeginComparison)
def begin_comparison(transaction: Transaction, _: BeginComparison, context: Context) -> Result:
    """Does nothing unless it is due, since several nodes ask at once, and a node's clock may be wrong."""
    if not is_due(transaction, own_member(transaction, context), context.now_ms):
        return RESULT_OK
    # The limit keeps the time for which the whole cluster was off from counting against a member.
    waited_ms = min(context.now_ms - (begun_ms(transaction) or context.now_ms), INTERVAL_MS)
    for member_id, compared in findings(transaction).items():
        missed_ms = 0 if compared.records_hash else compared.missed_ms + waited_ms
        transaction.write(COMPARED, member_id.encode(), replace(compared, records_hash=b"", missed_ms=missed_ms))
    transaction.write(COMPARISON, SINGLE, context.now_ms)
    return RESULT_OK


@handles(ReportRecords)
def report_records(transaction: Transaction, command: ReportRecords, context: Context) -> Result:
    """Store a member's hash, and judge all hashes so far. The hash of an earlier comparison is ignored."""
    member_id = own_member(transaction, context)
    if len(command.records_hash) != DIGEST_BYTES:
        raise Refused(Code.INVALID_ARGUMENT, "records_hash")
    found = findings(transaction)
    if found and command.begun_ms == transaction.read(COMPARISON, SINGLE):
        found[member_id] = replace(found[member_id], records_hash=command.records_hash, missed_ms=0)
        for judged_id, compared in _judge_answers(found, context.now_ms).items():
            transaction.write(COMPARED, judged_id.encode(), compared)
    return RESULT_OK


def _judge_answers(found: dict[str, Compared], now_ms: int) -> dict[str, Compared]:
    """The new findings of the members that have answered. A majority is one of all members, not of the answers."""
    answers = {member_id: each for member_id, each in found.items() if each.records_hash}
    [(common, votes)] = Counter(each.records_hash for each in answers.values()).most_common(1)
    has_majority = 2 * votes > len(found)
    # A member that is known to differ casts no doubt on the others.
    is_disputed = len({each.records_hash for each in answers.values() if not each.is_outvoted}) > 1

    def judge(compared: Compared) -> Compared:
        if has_majority and compared.records_hash == common:
            return Compared(common)
        if has_majority or is_disputed:
            return replace(
                compared, differs_ms=compared.differs_ms or now_ms, is_outvoted=compared.is_outvoted or has_majority
            )
        return compared

    return {member_id: judge(each) for member_id, each in answers.items()}
