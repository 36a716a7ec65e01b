"""The steps that all variants of `watchword restore` share, from the arguments to the report."""

import os
from typing import Any

from cluster.node.restore.histories import Choice
from cluster.node.restore.plan import Plan
from cluster.node.restore.restored_node import Restoration, restore_in_memory, write_restored
from cluster.node.storage.replay import Until
from cluster.state.restored_state import Options
from datastore.files import RealFiles
from tools.long_work import exiting_if_stalled
from tools.output import Output
from tools.progress import Progress
from tools.restore import report
from tools.restore.arguments import RestoreArguments, RestoreExit
from tools.restore.fetching import Wanted
from tools.restore.keys import Keys
from tools.restore.preparation import Prepared, Purpose, Request, prepare


def read_source(asked: RestoreArguments, keys: Keys, output: Output, now_ms: int) -> Prepared:
    until, choice = Until(index=asked.index, stamp_ms=asked.at_ms), Choice(asked.from_incarnation)
    wanted = Wanted(until, asked.stored_before_ms, choice, asked.recovery_key_files)
    purpose = Purpose.DRY_RUN if asked.dry_run else Purpose.REHEARSAL if asked.trial else Purpose.RESTORE
    return prepare(Request(asked.source, keys, wanted, asked.after_break_in), purpose, output, now_ms)


def options_in(asked: RestoreArguments) -> Options:
    return Options(asked.counter_jump, asked.accept_earlier_clock, asked.keep_one_time_codes)


def build_incarnation(
    prepared: Prepared, plan: Plan, output: Output, now_ms: int
) -> tuple[Restoration, dict[str, Any]]:
    """The new incarnation in memory, and the report for --json. Raises NodeError."""
    output.note("Preparing the new incarnation.")
    made = restore_in_memory(prepared.recovered, plan, os.urandom, now_ms)
    document = report.document_of(prepared.recovered, plan, made, now_ms)
    return made, document | {"warnings": [*prepared.warnings], "dry_run": False}


def write_node(plan: Plan, made: Restoration, output: Output, now_ms: int) -> None:
    output.note("Writing the node's files.")
    with exiting_if_stalled(output), Progress("data") as progress:
        write_restored(RealFiles(), plan, made, os.urandom, now_ms, progress.part)


def end_dry_run(prepared: Prepared, document: dict[str, Any], output: Output) -> int:
    of_node = dict.fromkeys(("incarnation_id", "member_id", "config", "profile", "kek"))
    output.answer(document | of_node | {"dry_run": True}, *report.dry_run_lines(document, prepared.recovered))
    report.print_warnings(document, output)
    return RestoreExit.OK
