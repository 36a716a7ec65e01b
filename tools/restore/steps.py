"""The steps that all variants of `watchword restore` share, from the arguments to the report."""

import os
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from cluster.node.histories.choosing import HistorySelector
from cluster.node.restore.damage import count_rest
from cluster.node.restore.plan import RestorePlan
from cluster.node.restore.restored_node import Restoration, restore_in_memory, write_restored
from cluster.node.restore.revocations.choice import parse_answer
from cluster.node.restore.revocations.model import Kind
from cluster.node.storage.replay import Until
from cluster.services.core.slices import run_at_once
from cluster.services.rules import rejected_front_ends
from cluster.services.site.stored_file import site_file
from cluster.state.clients.reads import operators
from cluster.state.restored_state import Options
from cluster.state.rules import unknown_applications
from datastore.files import RealFiles
from tools.install.kits import CLIENT_PREFIX
from tools.long_work import exit_if_stalled
from tools.output import Output
from tools.progress import Progress
from tools.restore import result_document
from tools.restore.arguments import RestoreArguments, RestoreExit
from tools.restore.offsite_fetcher import RecoveryTarget
from tools.restore.preparation import PreparedRestore, Purpose, list_revoked_clients, prepare
from tools.restore.report_form import print_report
from tools.restore.request import RestoreRequest
from tools.restore.restore_keys import RestoreKeys
from tools.restore.restore_report import build_dry_run_report
from tools.restore.result_document import LISTED_MAX
from tools.restore.revocation_counts import describe_row, rows_of
from tools.restore.site_folder import backup_folder_of, backups_table
from tools.times import moment


def read_source(
    arguments: RestoreArguments, keys: RestoreKeys, node_directory: Path | None, output: Output, now_ms: int
) -> PreparedRestore:
    until = Until(index=arguments.index, stamp_ms=arguments.at_ms)
    choice = HistorySelector(arguments.from_incarnation)
    wanted = RecoveryTarget(until, arguments.stored_before_ms, choice, arguments.recovery_key_files)
    purpose = Purpose.RESTORE
    if arguments.dry_run:
        purpose = Purpose.DRY_RUN
    elif arguments.trial:
        purpose = Purpose.REHEARSAL
    request = RestoreRequest(
        arguments.source,
        keys,
        wanted,
        arguments.after_break_in,
        node_directory,
        arguments.keep_one_time_codes,
        is_only_source=arguments.only_this_source,
        answer=parse_answer(arguments.undone_callers, keeps_all=arguments.keep_revocations),
    )
    prepared = prepare(request, purpose, output, now_ms)
    if purpose is not Purpose.DRY_RUN:
        for suggestion in prepared.later.better_sources:
            output.note(f"Nothing is written yet, and Ctrl-C stops this: {suggestion}.")
    return prepared


def choose_operator(named: str | None, prepared: PreparedRestore) -> tuple[str | None, list[str]]:
    """The operator who gets a new profile at a node that was set up by hand, and warnings.

    Revocations must not lock the operator out. So if they leave no operator, one gets a profile without being named.
    """
    names = sorted(name for name in operators(prepared.recovered.state) if not name.startswith(CLIENT_PREFIX))
    revoked = sorted(list_revoked_clients(prepared.choice.kept).intersection(names))
    if named is not None or not revoked:
        return named, []
    if revoked == names:
        return names[0], [f"all operators' certificates were revoked later, so {names[0]} gets a new profile"]
    advice = "if you have no other operator's profile, repeat the command with --operator NAME"
    return None, [f"the certificates of {', '.join(revoked)} stay revoked; {advice}"]


def options_in(arguments: RestoreArguments) -> Options:
    return Options(
        arguments.counter_jump,
        arguments.accept_earlier_clock,
        arguments.keep_one_time_codes,
        stopped_ms=arguments.stopped_ms,
    )


def build_incarnation(
    prepared: PreparedRestore, plan: RestorePlan, output: Output, now_ms: int
) -> tuple[Restoration, dict[str, Any]]:
    """Build the new incarnation in memory, and the report for --json. Raises NodeError."""
    output.note("Preparing the new incarnation.")
    restoration = restore_in_memory(prepared.recovered, plan, os.urandom, now_ms)
    document = result_document.build_restore_document(
        prepared.recovered, plan, restoration, now_ms, prepared.later.ends, prepared.choice
    )
    warnings = [*prepared.warnings, *check_result(prepared, plan, restoration)]
    return restoration, document | {"warnings": warnings, "dry_run": False}


def check_result(prepared: PreparedRestore, plan: RestorePlan, restoration: Restoration) -> Iterator[str]:
    """List the warnings that depend on the new incarnation."""
    if plan.kek.id in prepared.later.keys.retired:
        advice = "rotate the key as soon as the node runs"
        if not plan.options.failover:
            advice = f"name the present key with the first --kek, or {advice}"
        yield f"the key-encryption key {plan.kek.id} was retired, and seals the restored cluster again; {advice}"
    for row in rows_of(restoration.refused)[:LISTED_MAX]:
        yield f"the restored site refuses this later revocation, so it is not in force: {describe_row(row)}; repeat it"
    if held := restoration.closed.held_back:
        yield (
            f"data that may be forged moves the token {held[0]}{count_rest(tuple(held))} further than a restore allows,"
            " so used codes may work again; use the newest kit or key, or resynchronize or replace these tokens"
        )
    if imported := restoration.closed.imported:
        yield (
            f"an import after the recovery point has advanced the counter of the token {imported[0]}"
            f"{count_rest(tuple(imported))}, and these codes stay skipped; if that import was wrong, delete the tokens"
            " and import them again with --revive"
        )
    if ahead := restoration.closed.ahead:
        yield (
            "these time-based tokens were used at a time that this machine's clock has not reached, and accept no code"
            f" until then: {', '.join(ahead)}; check the clock, and if it is right, replace them"
        )
    if plan.options.stopped_ms is not None and restoration.closed.stopped_ms is None:
        why = "a later incarnation can't be read, and may have run at any time"
        if restoration.closed.ran_until_ms:
            why = f"the old site was still running at {moment(restoration.closed.ran_until_ms)}"
        yield f"--stopped-at is ignored, because {why}; time-based tokens wait as usual"
    yield from _warn_of_site(prepared, plan, restoration)


def _warn_of_site(prepared: PreparedRestore, plan: RestorePlan, restoration: Restoration) -> Iterator[str]:
    before = prepared.recovered.state
    if not unknown_applications.is_enforced(before):
        # The counts of sign-ins end at the recovery point, which may be long ago.
        prediction = rejected_front_ends.warn_of_restore(restoration.state, before.position.stamp_ms)
        for warning in run_at_once(prediction):
            yield f"{warning.text}; {rejected_front_ends.REMEDY}"
    has_removal = any(each.kind is Kind.RECIPIENT_REMOVED for each in prepared.choice.kept)
    if has_removal and not backups_table(site_file(restoration.state)).get("recipients"):
        yield (
            "all backup recipients were removed later, so no recovery key opens new backups; make a kit with"
            " `watchword kit create`, or add your key to backups.recipients"
        )
    folder = backup_folder_of(restoration.state)
    last = max((end for end in prepared.later.ends if end.is_of_site), key=lambda end: end.stamp_ms, default=None)
    if last and last.is_proven and last.folder not in {None, folder} and plan.options.trial is None:
        yield (
            f"the site last wrote its backups to {last.folder}, but the restored site file names"
            f" {folder or 'no folder'}; correct backups.directory there if that is wrong"
        )


def write_node(plan: RestorePlan, restoration: Restoration, output: Output, now_ms: int) -> None:
    output.note("Writing the node's files.")
    with exit_if_stalled(output), Progress("data") as progress:
        write_restored(RealFiles(), plan, restoration, os.urandom, now_ms, progress.part)


def end_dry_run(arguments: RestoreArguments, document: dict[str, Any], output: Output) -> int:
    of_node = dict.fromkeys(("incarnation_id", "member_id", "config", "profile", "kek", "fences_former_nodes"))
    output.answer(document | of_node | {"dry_run": True})
    may_state_stop = arguments.stopped_ms is None and not (arguments.after_break_in or arguments.although_running)
    print_report(build_dry_run_report(document, may_state_stop=may_state_stop), output)
    return RestoreExit.OK
