"""Records drills: the latest results for the list of problems, and the evidence of each in its audit event."""

from msgspec.msgpack import encode
from msgspec.structs import asdict, replace

from cluster.state.core.command_registry import handles
from cluster.state.core.context import Context
from cluster.state.core.results import Code, Refused, Result, ValuesEvent
from cluster.state.core.store import SINGLE, Transaction
from cluster.state.site.commands import DRILL_TEXT_BYTES_MAX, RecordDrill, RecordDrillEvidence, RecordOffsiteDrill
from cluster.state.site.records import LAST_DRILL, LAST_OFFSITE_DRILL, Drill, OffsiteDrill


@handles(RecordDrill)
def record_drill(transaction: Transaction, command: RecordDrill, context: Context) -> Result:
    transaction.write(LAST_DRILL, SINGLE, Drill(context.now_ms, command.failed_step, command.recovery_ms))
    return _finished(command, context)


@handles(RecordOffsiteDrill)
def record_offsite_drill(transaction: Transaction, command: RecordOffsiteDrill, context: Context) -> Result:
    drill = OffsiteDrill(context.now_ms, command.failed_step, command.recovery_ms, command.offsite_url)
    transaction.write(LAST_OFFSITE_DRILL, SINGLE, drill)
    return _finished(command, context)


@handles(RecordDrillEvidence)
def record_drill_evidence(transaction: Transaction, command: RecordDrillEvidence, context: Context) -> Result:
    evidence = command.evidence
    texts = (evidence.source, evidence.cluster_id, evidence.backup, evidence.problem)
    if max(len(text.encode()) for text in texts) > DRILL_TEXT_BYTES_MAX:
        raise Refused(Code.INVALID_ARGUMENT, "evidence")
    if command.is_only_evidence:
        result = _finished(command, context)
    elif command.offsite_url:
        result = record_offsite_drill(transaction, command, context)
    else:
        result = record_drill(transaction, command, context)
    (event,) = result.events
    return replace(result, events=(ValuesEvent(**asdict(event), after=encode(command)),))


def _finished(command: RecordDrill, context: Context) -> Result:
    return context.change_result("drill_finished", command.failed_step or "ok")
