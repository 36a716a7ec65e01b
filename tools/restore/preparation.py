"""Reads and checks the source of every restore, dry run, drill, rehearsal and failover. DESIGN.md has the steps."""

from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field, replace
from enum import Enum, auto
from functools import partial
from pathlib import Path
from typing import Final

from cryptography import x509

from agent.machine import host as hosts
from cluster.node.certificates.checks import check_authority
from cluster.node.configuration.options import BackupOptions
from cluster.node.errors import CertificateError, DataRefusedError, DirectoryError
from cluster.node.histories.choosing import HistorySelector
from cluster.node.restore.damage import count_rest, describe_damage
from cluster.node.restore.period_replay import END_MS, Observer, PeriodReplay, ReplayResult
from cluster.node.restore.revocations.choice import Choice, count_users, list_unmatched_callers, merge_histories
from cluster.node.restore.revocations.model import Kind, Revocation
from cluster.node.restore.source import BACKUP, NODE, recover_source
from cluster.node.restore.state_copy import RecoveredState, StateCopy
from cluster.node.storage.replay import EVERYTHING, Until
from cluster.services.site.stored_file import site_file
from cluster.state.apply import State
from cluster.state.clients import reads as client_reads
from cluster.state.clients.records import ROLES
from cluster.state.core.errors import DamagedState
from cluster.state.core.names import client_name
from cluster.state.members.origins import origins_of
from datastore.backups.files import BackupFiles
from datastore.folder_owner import is_folder
from datastore.header import incarnation_name
from tools.install.kits import CLIENT_PREFIX
from tools.long_work import exit_if_stalled
from tools.output import Output
from tools.progress import Progress
from tools.restore import from_offsite, memory, recovery_key_files, site_folder
from tools.restore.continuation import check_records, make_contradiction_error
from tools.restore.later_histories import LaterFindings, gather_later_findings
from tools.restore.offer_question import decide_on_offers, warn_of_offers
from tools.restore.offsite_fetcher import FetchResult, RecoveryTarget, trusted_keys
from tools.restore.request import OpenedSource, RestoreRequest
from tools.restore.restore_keys import RestoreKeys
from tools.restore.result_document import LISTED_MAX
from tools.restore.revocation_question import decide
from tools.times import duration
from watchword.errors import FailedPrecondition

SCHEDULES_MAX: Final = 2  # a recovery point that is older than so many backup intervals is outdated


class Purpose(Enum):
    RESTORE = auto()
    DRY_RUN = auto()
    DRILL = auto()
    REHEARSAL = auto()
    FAILOVER = auto()


@dataclass(frozen=True, slots=True)
class PreparedRestore:
    """Data that a real restore accepts. `failures` fail a drill or a rehearsal; a restore gets them as `warnings`."""

    recovered: RecoveredState
    warnings: tuple[str, ...]
    failures: tuple[str, ...] = ()
    later: LaterFindings = field(default_factory=LaterFindings)
    choice: Choice = field(default_factory=Choice)
    fetched: FetchResult | None = None  # if the source is the off-site storage


def prepare(request: RestoreRequest, purpose: Purpose, output: Output, now_ms: int) -> PreparedRestore:
    """Read the source and judge it. Changes nothing. Raises NodeError, DatastoreError and WatchwordError."""
    until = request.wanted.until
    choice = replace(request.wanted.choice, now_ms=now_ms)
    dated = replace(request, wanted=replace(request.wanted, choice=choice))
    with open_source(dated, output) as source, exit_if_stalled(output):
        if purpose in {Purpose.DRY_RUN, Purpose.DRILL}:  # these run beside a node
            has_later_state = purpose is Purpose.DRY_RUN and until != EVERYTHING
            states_in_memory = 2 if has_later_state else 1
            size = states_in_memory * memory.largest_backup_bytes(source.path, source.choice, until)
            memory.check_memory_and_disk(size, output, writes_node=purpose is Purpose.DRILL)
        if purpose is not Purpose.DRILL:  # a drill shows this as one of its steps
            output.note(f"Reading and verifying {request.source or 'the copies'}.")
        recovered = read_state(source, request)
        later = LaterFindings()
        if purpose is not Purpose.DRILL:
            recovered, later = gather_later_findings(request, source, recovered, output, is_failover=False)
            _check_later_data(request, recovered, later)
    return _judge_findings(request, source, recovered, later, purpose, output, now_ms)


def prepare_failover(request: RestoreRequest, own: RecoveredState, output: Output, now_ms: int) -> PreparedRestore:
    """Do what `prepare` does, for the state that was read from the node in `request.source`.

    No later data stops it. It only raises FailedPrecondition if many revocations need an answer.
    """
    assert request.source is not None, "a failover continues from a node's directory"
    source = OpenedSource(request.source, request.keys.opening, HistorySelector(now_ms=now_ms), BackupFiles())
    recovered, later = gather_later_findings(request, source, own, output, is_failover=True)
    return _judge_findings(request, source, recovered, later, Purpose.FAILOVER, output, now_ms)


def _check_later_data(request: RestoreRequest, recovered: RecoveredState, later: LaterFindings) -> None:
    """Refuse to drop later changes, unless the operator has asked for that."""
    if later.damage is not None:
        raise later.damage
    if recovered.continued_from:
        _check_authority(recovered.state, f"the later data in {recovered.continued_from[-1]}", request.keys)
    has_chosen_history = bool(request.wanted.choice.incarnation) and recovered.kind != BACKUP
    if request.wants_latest and later.places_with_changes and not has_chosen_history:
        raise FailedPrecondition(
            f"{later.places_with_changes[-1]} has later changes that {request.source or 'the off-site storage'} lacks",
            reason="LATER_DATA",
            advice="restore from there, or add --only-this-source to go back in time",
        )


def _judge_findings(
    request: RestoreRequest,
    source: OpenedSource,
    recovered: RecoveredState,
    later: LaterFindings,
    purpose: Purpose,
    output: Output,
    now_ms: int,
) -> PreparedRestore:
    """Turn what was read into warnings and failures."""
    until = request.wanted.until
    backup_path = str(source.path / recovered.file) if source.fetched else recovered.file
    warnings = recovery_key_files.warn_of_recovery_key_files(
        (backup_path, *recovered.archives), source.keys, source.files
    )
    if warnings and purpose is Purpose.RESTORE and not request.wanted.recovery_key_files:
        recovery_key_files.ask_at_terminal(warnings[0], output)
    warnings += later.warnings
    if until.stamp_ms is not None and until.stamp_ms > now_ms:
        warnings.append("--at is in the future, so nothing is taken back; is its time zone right? Z means UTC")
    faults = [*describe_damage(recovered)]
    was_off = recovered.has_next_entry or (recovered.kind == NODE and bool(recovered.entries_left_out))
    # A drill of the running cluster's copies asks its nodes whether these have stopped.
    is_excused = was_off or (purpose is Purpose.DRILL and request.wanted.choice.is_running)
    about_age = _warn_of_old_recovery_point(recovered, request.wanted, now_ms, was_off=was_off)
    if is_excused:
        warnings += about_age
    else:
        faults += about_age

    may_ask = purpose in {Purpose.RESTORE, Purpose.FAILOVER}
    accepted, offered = decide_on_offers(later.offers, request.answer, recovered.identity.name, output, may_ask=may_ask)
    revocations = merge_histories([*later.revocations, *accepted])
    choice = decide(revocations, request.answer, count_users(recovered.state), output, may_ask=may_ask)
    choice = replace(choice, offered=tuple(offered))
    line = recovered.line._replace(undone_callers=choice.answer.undone_callers)
    recovered = replace(recovered, revocations=choice.kept, line=line)
    warnings += warn_of_offers(offered)
    warnings += _warn_of_undone_revocations(choice, list_unmatched_callers(revocations, request.answer))
    if purpose in {Purpose.DRILL, Purpose.REHEARSAL}:
        return PreparedRestore(recovered, tuple(warnings), tuple(faults), later, choice)
    if not request.is_after_break_in:  # that restore ends the access of all kits
        warnings += _warn_of_retired_kits(recovered, choice, request.keys)
    return PreparedRestore(recovered, (*warnings, *faults), (), later, choice, source.fetched)


def _warn_of_undone_revocations(choice: Choice, unmatched_callers: list[str]) -> Iterator[str]:
    """Warn of what is undone although the operator has not asked for it, and of the reverse."""
    for caller in unmatched_callers:
        yield f"the later data has no revocation by {caller}, so --undo-revocations-by undoes none; check the name"
    if choice.over_limit:
        yield (
            f"data that may be forged shows too many revocations by {choice.over_limit[0]}"
            f"{count_rest(choice.over_limit)}, so they are not in force; repeat those that are genuine"
        )
    for revocation in choice.undone:
        if revocation.obstacle and revocation.is_proven and not choice.answer.undoes(revocation):
            yield (
                f"the secret {revocation.subject} has its earlier value again, because {revocation.obstacle}; correct"
                " these tables, and then set it with `watchword secret set`"
            )


@contextmanager
def open_source(request: RestoreRequest, output: Output) -> Iterator[OpenedSource]:
    """Yield the request's source. Off-site copies are fetched into a temporary folder."""
    keys = request.keys
    wanted = replace(request.wanted, choice=replace(request.wanted.choice, cluster_id=keys.cluster_id))
    if request.source is not None:
        if wanted.recovery_key_files == "skip":
            files = recovery_key_files.SkippingFiles(str(request.source), keys.opening)
            yield OpenedSource(request.source, trusted_keys(keys.opening, wanted), wanted.choice, files)
        else:
            yield OpenedSource(request.source, keys.opening, wanted.choice, BackupFiles(request.source))
        return
    assert keys.kit is not None, "only a kit can fetch the off-site copies"
    with from_offsite.fetch_to_folder(hosts.this_host(), keys.kit, keys.opening, wanted, output) as (folder, fetched):
        choice = replace(wanted.choice, incarnation=fetched.incarnation)
        yield OpenedSource(folder, trusted_keys(keys.opening, wanted), choice, BackupFiles(), fetched)


def read_state(source: OpenedSource, request: RestoreRequest) -> RecoveredState:
    """Read the state at the request's target, and check that it belongs to the keys' cluster."""
    with Progress("data") as progress:
        files = source.files
        until = request.wanted.until
        recovered = recover_source(files, source.path, source.keys, until, progress.part, source.choice)
    if not _is_consistent(recovered):
        raise make_contradiction_error(source.path, recovered.state.position.index, partial(_is_good_until, source))
    if source.fetched is not None:
        recovered = _add_fetch_result(recovered, source.fetched)
    _check_authority(recovered.state, recovered.file, request.keys)
    return recovered


def _is_consistent(recovered: RecoveredState) -> bool:
    if recovered.copy is not None and recovered.copy.summary.position.index < recovered.state.position.index:
        try:
            check_records(recovered.state)
        except DamagedState:
            return False
    return True


def _is_good_until(source: OpenedSource, index: int) -> bool:
    try:
        recovered = recover_source(source.files, source.path, source.keys, Until(index), choice=source.choice)
    except DataRefusedError:
        return True  # it is before the first backup, so the wrong entry comes later
    return _is_consistent(recovered)


def read_period[ObserverT: Observer](
    source: OpenedSource, request: RestoreRequest, new_observer: Callable[[], ObserverT], output: Output
) -> tuple[ReplayResult[ObserverT], list[str]]:
    """Show an observer the entries of the request's period. Also returns warnings about the files."""

    def check(copy: StateCopy) -> None:
        _check_authority(copy.state, copy.path, request.keys)
        issuing = client_reads.issuing_key(copy.state)  # a restore checks this later, in `check_restore`
        try:
            check_authority(issuing.certificate, issuing.private_key, issuing.root_certificate)
        except CertificateError as error:
            raise DataRefusedError(f"{copy.path}: {error}") from error

    if not is_folder(source.path):
        raise DirectoryError(f"{source.path}: is not a folder; name the folder with the backups and the archive")
    since_ms = request.wanted.since_ms or 0
    last_ms = request.wanted.until.stamp_ms or END_MS
    memory.check_memory_and_disk(
        memory.largest_backup_bytes(source.path, source.choice, Until(stamp_ms=last_ms)), output, writes_node=False
    )
    output.note(f"Replaying the archive in {request.source or 'the copies'}.")
    files = source.files
    folder = str(source.path)
    replayed = PeriodReplay(files, folder, source.keys, source.choice, since_ms, last_ms, check, new_observer).run()
    warnings = recovery_key_files.warn_of_recovery_key_files(replayed.used, source.keys, files)
    problems = tuple(dict.fromkeys(replayed.problems))
    if source.fetched:
        problems += tuple(_describe_skipped_copies(source.fetched))
    if problems:
        warnings.append(f"a copy is missing or was skipped{count_rest(problems)}: {problems[0]}")
    if replayed.rivals:
        warnings.append(f"{', '.join(replayed.rivals)} ran side by side; to see only one, add --from-incarnation ID")
    return replayed, warnings


def _check_authority(state: State, file: str, keys: RestoreKeys) -> None:
    """Raise DataRefusedError unless the state's root certificates are among those that came with the keys."""
    root = client_reads.issuing_key(state).root_certificate
    if keys.roots is None:
        return
    state_roots = _parse_certificates(root)
    if state_roots and state_roots <= _parse_certificates(keys.roots):
        return
    message = (
        f"{file} is not from the cluster of this {'kit' if keys.kit else 'machine'}, or has"
        " another certificate authority; name that cluster's backups, and after `watchword authority replace` use"
        " the kit of the time that you restore"
    )
    origin = origins_of(state).get(state.identity.incarnation_counter)
    if origin:
        former = incarnation_name(origin.from_counter, origin.from_incarnation)
        message += f"; to repeat a restore after a break-in, add --from-incarnation {former}"
    raise DataRefusedError(message)


def _parse_certificates(pem: bytes) -> set[x509.Certificate]:
    try:
        return {*x509.load_pem_x509_certificates(pem)}
    except ValueError:
        return set()


def _describe_skipped_copies(fetched: FetchResult) -> list[str]:
    skipped = [f"{name} is incomplete, or was not sealed with this kit's key" for name in fetched.skipped[:LISTED_MAX]]
    if more := len(fetched.skipped[LISTED_MAX:]):
        skipped.append(f"{more:,} more such files")
    return skipped


def _add_fetch_result(recovered: RecoveredState, fetched: FetchResult) -> RecoveredState:
    return replace(
        recovered,
        file=Path(recovered.file).name,
        highest_incarnation=max(recovered.highest_incarnation, fetched.highest),
        passed_over=(*recovered.passed_over, *_describe_skipped_copies(fetched)),
    )


def _warn_of_old_recovery_point(
    recovered: RecoveredState, wanted: RecoveryTarget, now_ms: int, *, was_off: bool
) -> Iterator[str]:
    """Yield a warning if the recovery point is long before --at, or before the present.

    Without --at, an operator who has named a file, an entry or a time of storage expects old data.
    """
    at_ms = wanted.until.stamp_ms
    is_limited = wanted.stored_before_ms is not None or recovered.kind == BACKUP
    if wanted.until.index is not None or (at_ms is None and is_limited):
        return
    schedule_s = site_folder.backups_table(site_file(recovered.state)).get("schedule_s")
    interval_ms = 1000 * (schedule_s if isinstance(schedule_s, int) else BackupOptions().schedule_s)
    target_ms = now_ms if at_ms is None else min(at_ms, now_ms)
    age_ms = target_ms - recovered.state.position.stamp_ms
    if min(age_ms, target_ms - recovered.resumed_ms) <= SCHEDULES_MAX * interval_ms:
        return
    what = f"the recovery point is {duration(age_ms)} {'old' if target_ms == now_ms else 'before --at'}"
    if was_off:
        yield f"{what}, because the site was off in between; no change is missing"
    else:
        yield (
            f"{what}, although the site makes a backup every {duration(interval_ms)}; if the site has run since then,"
            " this source lacks its latest copies"
        )


def _warn_of_retired_kits(recovered: RecoveredState, choice: Choice, keys: RestoreKeys) -> Iterator[str]:
    """Warn of the restored state's kits that the later data has retired, or that the request's kit has succeeded."""
    restored_kits = _list_kit_clients(recovered.state)
    valid = [name for name, is_valid in restored_kits.items() if is_valid]
    revoked = list_revoked_clients(choice.kept)
    retired = list_revoked_clients(choice.undone)
    is_succeeded = keys.kit is not None and keys.kit.client not in restored_kits
    if revived := [name for name in valid if name not in revoked and (is_succeeded or name in retired)]:
        yield (
            f"the retired recovery kit {', '.join(revived)} has an operator's access again; retire it once more with"
            " `watchword kit create` and `watchword kit verify`"
        )
    elif valid and revoked.issuperset(valid):
        yield (
            f"the restored site knows only the retired recovery kit {', '.join(valid)}, whose certificate stays"
            " revoked; make a new one with `watchword kit create` and `watchword kit verify`"
        )


def list_revoked_clients(revocations: Iterable[Revocation]) -> set[str]:
    return {revocation.subject for revocation in revocations if revocation.kind is Kind.CLIENT_REVOKED}


def _list_kit_clients(state: State) -> dict[str, bool]:
    """Return the clients of all recovery kits, and whether each is valid."""
    clients = {client_name(key.decode()): state.read(ROLES, key) for key in state.keys(ROLES)}
    return {
        name: not client.revoked_ms for name, client in clients.items() if client and name.startswith(CLIENT_PREFIX)
    }
