"""The steps of `watchword drill`. `evidence.py` has its report.

| why the drill stops | what remains |
|---|---|
| a failed step, or a signal | nothing: the node is stopped, and the directory removed |
| `kill -9`, or storage that hangs | the directory, which only its user can read; the next drill removes it |

The drill loads the users once, and releases them before it starts the node, so that they are never in memory twice.
"""

import contextlib
import os
import shutil
import time
from collections.abc import Sequence
from dataclasses import dataclass, replace
from itertools import chain, repeat
from pathlib import Path
from typing import Any

from agent.machine.host import this_host
from cluster.node.backup.file_check import check_state
from cluster.node.certificates.own_credentials import issue_node_credentials
from cluster.node.clock import system_wall_ms
from cluster.node.directory import DATA_FILE
from cluster.node.interpreter import release_memory
from cluster.node.restore.restored_node import restore
from cluster.node.restore.state_copy import RecoveredState
from cluster.services.problems.site import DRILL_LACKS_MEMORY
from cluster.state.app.records import APP_DEVICES
from cluster.state.apply import Position, State
from cluster.state.core import digest
from cluster.state.core.records import SCHEMA_VERSION
from cluster.state.core.request_memory import CLIENTS, REQUESTS
from cluster.state.core.store import LARGE_ORDERED_TABLES, USER_TABLES
from cluster.state.tokens.records import PASSKEYS, TOKENS
from datastore.datafile import iterate_with_pauses, read_data_file, state_digest
from datastore.files import RealFiles
from datastore.recipients import OpeningKeys, RecoveryKey, recipient_text
from tools.backup import creation
from tools.backup.default_folder import choose_mounted, list_site_folders, statuses_of
from tools.backup.incoming_backup import resolve_backup_target
from tools.drill import evidence, stored_copies
from tools.drill.canary import get_operator_credentials, sign_in
from tools.drill.cleanup import ignore_signals, interrupt_on_signals, run_interruptibly, temporary_drill_directory
from tools.drill.evidence import DrillFindings
from tools.drill.isolated_node import IsolatedNode, make_loopback_node
from tools.drill.site_check import check_site, has_site
from tools.drill.steps import RestoreDiffers, StepFailed, Steps
from tools.install import kit_offsite
from tools.install.kit_file import Kit
from tools.long_work import exit_if_stalled
from tools.output import ExitCode
from tools.progress import Progress
from tools.restore import memory
from tools.restore.offsite_fetcher import RecoveryTarget
from tools.restore.request import RestoreRequest
from tools.restore.restore_keys import RestoreKeys
from tools.restore.result_document import count_seconds_until
from tools.session import Session
from watchword.errors import FailedPrecondition, WatchwordError
from watchword.v1.cluster_pb2 import GetStatusResponse
from watchword.v1.site_pb2 import Drill as DrillResult

RECORD_S = 10.0
BACKUP = "backup"
VERIFY = "verify"
RESTORE = "restore"
COMPARE = "compare"
START = "start"
SIGN_IN = "sign_in"
SITE = "site"
TEAR_DOWN = "tear_down"


@dataclass(frozen=True, slots=True)
class DrillArguments:
    """The command's arguments. Without `source` or `is_stored`, a backup of the running cluster is made."""

    source: Path | None
    keys: RestoreKeys
    endpoint: str | None
    is_stored: bool = False

    @property
    def offsite_kit(self) -> Kit | None:
        """The kit, if its off-site copies are tested."""
        return self.keys.kit if self.source is None else None

    @property
    def kind_of_source(self) -> str:
        if self.offsite_kit is not None:
            return evidence.OFFSITE
        if self.is_stored:
            return evidence.STORED
        return evidence.NEW if self.source is None else evidence.GIVEN


def drill_command(session: Session, arguments: DrillArguments) -> ExitCode:
    names = [VERIFY, RESTORE, COMPARE, START, SIGN_IN, TEAR_DOWN]
    asks_cluster = arguments.is_stored or arguments.source is None
    steps = Steps([BACKUP, *names] if asks_cluster else names, time.monotonic)
    findings = DrillFindings(system_wall_ms(), arguments.kind_of_source)
    this_host().use_scratch()
    # Another program fetches the off-site copies, with its own timeouts.
    limit = exit_if_stalled(session.output) if arguments.offsite_kit is None else contextlib.nullcontext()
    with limit, interrupt_on_signals(), temporary_drill_directory() as place:
        _run_steps(session, arguments, place, steps, findings)
    if asks_cluster:
        run_interruptibly(_record_result(session, arguments, evidence.build_drill_message(steps.failure, findings)))
    session.output.answer(evidence.build_drill_document(steps, findings), *evidence.describe_drill(steps, findings))
    return ExitCode.OK if steps.ok else ExitCode.REJECTED


async def _record_result(session: Session, arguments: DrillArguments, result: DrillResult) -> None:
    """Tell the cluster the result, for its audit trail and its problems. The result stands even if that fails."""
    if arguments.offsite_kit is not None:
        if not (reader := kit_offsite.reader_in(arguments.offsite_kit)):
            return  # there was nothing to test
        result.offsite_url = reader.access.options.url
    try:
        async with session.client(timeout_s=RECORD_S) as client:
            folders = await list_site_folders(client, await statuses_of(client))
            why_ignored = await _explain_why_ignored(arguments, result, folders)
            if why_ignored:
                session.output.note(why_ignored)
            await client.record_drill(result, only_evidence=bool(why_ignored))
    except WatchwordError as error:
        session.output.note(f"warning: the result is not recorded: {error}")


async def _explain_why_ignored(arguments: DrillArguments, result: DrillResult, folders: Sequence[Path]) -> str:
    """Say why `watchword status` must ignore this result, which says nothing about the site's copies; or return ""."""
    found_fault = result.failed_step not in {"", DRILL_LACKS_MEMORY}
    # With --stored, another path may be the same share, so only its failure says nothing about the site.
    if (found_fault or arguments.keys.kit) and await stored_copies.is_other_folder(arguments.source, folders):
        return "This is not the site's backup folder, so `watchword status` ignores the result."
    if arguments.kind_of_source == evidence.STORED and arguments.source is None and not folders:
        return "The site stores no backups, so `watchword status` ignores the result."
    if folders and not (found_fault or arguments.is_stored):
        return "This was a drill with a new backup. For `watchword status`, only --stored or --kit counts."
    return ""


def _run_steps(session: Session, arguments: DrillArguments, place: Path, steps: Steps, findings: DrillFindings) -> None:
    drill = Drill(session, arguments, place)
    with contextlib.suppress(StepFailed):
        try:
            _restore_and_sign_in(drill, steps, findings)
        finally:
            with ignore_signals():
                steps.run(TEAR_DOWN, drill.tear_down)


def _restore_and_sign_in(drill: Drill, steps: Steps, findings: DrillFindings) -> None:
    """Run all steps except the final cleanup. Raises StepFailed."""
    if BACKUP in steps.all:
        steps.run(BACKUP, drill.take_backup)
    began = time.monotonic()
    as_of_ms = steps.run(VERIFY, lambda: drill.verify(findings.began_ms))
    findings.tested = drill.describe_data()
    findings.recovery_point_ms = as_of_ms
    findings.recovery_point_s = max(0, system_wall_ms() - as_of_ms) / 1000
    if steps.run(RESTORE, drill.restore):
        steps.add_before_last(SITE)
    findings.digest_equal = False
    state_without_users = steps.run(COMPARE, drill.compare)
    findings.digest_equal = True
    steps.run(START, lambda: drill.start(state_without_users))
    steps.run(SIGN_IN, lambda: drill.sign_in(state_without_users))
    findings.recovery_time_s = round(time.monotonic() - began, 3)
    findings.totp_wait_s = count_seconds_until(drill.totp_from_ms, system_wall_ms())
    if SITE in steps.all:
        steps.run(SITE, lambda: check_site(state_without_users))


class Drill:
    """The backup and the restored node of one drill."""

    def __init__(self, session: Session, arguments: DrillArguments, place: Path) -> None:
        self._session = session
        self._arguments = arguments
        self._place = place
        self._backup = arguments.source
        self._isolated: IsolatedNode | None = None
        self._recovered: RecoveredState | None = None  # until it is compared
        self._restored: State | None = None  # likewise
        self._verified: tuple[Position, bytes] | None = None  # of a single file, with the digest of its records
        self._reported: tuple[str, int, str] | None = None  # with a new backup: its cluster, log index and digest
        self._stored: stored_copies.StoredCopies | None = None
        self.totp_from_ms = 0  # as in `InvalidationReport`

    def take_backup(self) -> None:
        if self._arguments.is_stored:
            self._stored = self._find_stored()
            return
        (self._place / "backup").mkdir(mode=0o700)
        document = run_interruptibly(self._take_backup())
        self._backup = Path(document["file"])
        self._reported = document["cluster_id"], document["index"], document["digest"]

    def _find_stored(self) -> stored_copies.StoredCopies:
        """Ask the cluster which copies to test. Raises WatchwordError if it has none."""
        arguments = self._arguments
        output = self._session.output

        async def ask() -> tuple[Path | None, bool, list[GetStatusResponse]]:
            async with self._session.client(endpoint=arguments.endpoint) as client:
                await stored_copies.check_own_history(client)
                statuses = await statuses_of(client)
                folders = await list_site_folders(client, statuses)
            if arguments.offsite_kit:
                return None, False, statuses
            if arguments.source is None and not folders:
                advice = "turn scheduled backups on (docs/backups.md), name a folder with --from, or use --live"
                raise FailedPrecondition("the site has no backup folder", reason="NO_BACKUP_FOLDER", advice=advice)
            folder = arguments.source or await choose_mounted(folders)
            return folder, await stored_copies.is_other_folder(arguments.source, folders), statuses

        folder, is_copy, statuses = run_interruptibly(ask())
        if folder is None or is_copy:  # such copies need not have the latest entries
            return stored_copies.StoredCopies(folder, statuses[0].incarnation, statuses=statuses, is_copy=is_copy)
        stored = stored_copies.find_stored_copies(folder, statuses)
        if not stored.is_shared:
            output.note(f"warning: {folder} would not survive its machine; --kit tests the off-site copies")
        return replace(stored, statuses=statuses)

    async def _take_backup(self) -> dict[str, Any]:
        keys = self._arguments.keys.opening
        recipients = [recipient_text(key.recipient) for key in keys.keys if isinstance(key, RecoveryKey)]
        async with self._session.client(endpoint=self._arguments.endpoint) as client:
            target = resolve_backup_target(str(self._place / "backup"))
            await creation.check_keys(client, keys)  # the next step opens the backup
            return await creation.create(
                client, target, recipients, None, lambda size: memory.check_memory_and_disk(size, self._session.output)
            )

    def verify(self, began_ms: int) -> int:
        """Read and verify the backup, and return the time of its data."""
        request = RestoreRequest(self._backup, self._arguments.keys)
        stored = self._stored
        if stored is not None:
            request = RestoreRequest(
                stored.folder,
                self._arguments.keys,
                RecoveryTarget(choice=stored_copies.choose_running_history(stored.incarnation)),
            )
        self._recovered = stored_copies.read_for_drill(
            request, self._session.output, began_ms, stored.index if stored else 0
        )
        state = self._recovered.state
        summary = self._recovered.summary
        if stored is not None:
            stored_copies.check_not_stopped(stored, state.position)
        if summary is None:
            return state.position.stamp_ms
        if self._reported not in {None, (summary.identity.cluster_id, summary.position.index, summary.digest.hex())}:
            raise RestoreDiffers("the backup differs from what the node reported")
        # A backup with an older schema is converted while it is read, after its own digest was checked.
        records = summary.digest if summary.schema == SCHEMA_VERSION else state_digest(state.records())
        position = summary.position
        self._verified = Position(position.index, position.term, position.stamp_ms, position.running_digest), records
        # Changes made during a new backup may be missing from it, so measure from its start.
        return summary.created_ms if self._reported is None else began_ms

    def describe_data(self) -> evidence.TestedData:
        """Describe what `verify` has read. New and fetched files are temporary, so their folder is left out."""
        assert self._recovered is not None, "it was verified"
        path = self._recovered.file
        is_temporary = self._arguments.kind_of_source in {evidence.NEW, evidence.OFFSITE}
        return evidence.TestedData.of(
            self._recovered, os.path.basename(path) if is_temporary else os.path.abspath(path)
        )

    def restore(self) -> bool:
        """Restore the temporary node. Returns whether its state has a site file."""
        assert self._recovered is not None, "it was verified"
        self._isolated = IsolatedNode(self._place / "node", make_loopback_node(), self._place / "output")
        with Progress("data") as progress:
            plan = self._isolated.plan
            now_ms = system_wall_ms()
            restoration = restore(RealFiles(), self._recovered, plan, os.urandom, now_ms, progress.part)
        self._restored = restoration.state
        self.totp_from_ms = restoration.closed.totp_from_ms
        return has_site(self._restored)

    def compare(self) -> State:
        """Compare the source with the restored state, the new node's data file and, if possible, the live nodes.

        Returns the restored state without its users.
        """
        assert self._isolated is not None, "it was restored"
        assert self._recovered is not None, "it was verified"
        assert self._restored is not None, "it was restored"
        source = self._recovered.state
        restored = self._restored
        plan = self._isolated.plan
        self._recovered = self._restored = None
        # An archive is compared with its digests while it is read.
        if self._verified is not None and self._verified != (source.position, state_digest(source.records())):
            raise RestoreDiffers(f"the restored data differs from the source at entry {self._verified[0].index}")
        path = str(plan.directory / DATA_FILE)
        with Progress("data") as progress:
            check_state(restored, path, progress.part)
            _check_data_file(path, OpeningKeys((plan.kek,)), source.position, restored, progress)
        if self._reported is not None or self._stored is not None:
            run_interruptibly(self._compare_with_nodes(restored.identity.cluster_id, source.position))
        return _copy_without_users(restored)

    async def _compare_with_nodes(self, cluster_id: str, position: Position) -> None:
        """Compare the backup's digest with that of each live node that reports a digest for the same log index."""
        async with self._session.client() as client:
            answers = await client.get_statuses()
        for endpoint, answer in answers.items():
            if isinstance(answer, WatchwordError) or answer.cluster_id != cluster_id:
                continue
            node = answer.node
            differs = node.digest != digest.hash_to_show(position.running_digest)
            if node.HasField("digest_index") and node.digest_index == position.index and differs:
                raise RestoreDiffers(f"the data of {endpoint} at entry {position.index} differs from the backup")

    def start(self, state: State) -> None:
        assert self._isolated is not None, "it was restored"
        release_memory()
        self._isolated.start(issue_node_credentials(state, system_wall_ms()))

    def sign_in(self, state: State) -> None:
        assert self._isolated is not None, "it was started"
        operator = run_interruptibly(
            get_operator_credentials(self._isolated, issue_node_credentials(state, system_wall_ms()))
        )
        run_interruptibly(sign_in(self._isolated, operator, state))

    def tear_down(self) -> None:
        try:
            if self._isolated is not None:
                self._isolated.stop()
        finally:
            shutil.rmtree(self._place)


def _check_data_file(path: str, keys: OpeningKeys, source: Position, restored: State, progress: Progress) -> None:
    """Check that the new node's data file continues from the source's last entry, and has the restored records.

    The sum of the records' hashes doesn't depend on their order, so the state is not sorted a second time.
    """
    identity = restored.identity
    snapshot = restored.snapshot()
    running = digest.begin_incarnation(source.running_digest, identity.incarnation_counter, identity.incarnation_id)
    with read_data_file(RealFiles(), path, keys, None) as reader:
        position = reader.position
        if (position.index, position.term, position.running_digest) != (source.index, source.term, running):
            raise RestoreDiffers(f"the restored node does not continue from entry {source.index} of the source")
        stored_sum = sum(
            map(hash, iterate_with_pauses(reader.records(), lambda: progress.part(*reader.progress, "comparing")))
        )
    records_of_tables = (
        zip(repeat(name), piece, piece.values()) for name, table in snapshot.tables.items() for piece in table
    )
    restored_records = chain(*records_of_tables, snapshot.records_in((REQUESTS, CLIENTS)))
    if stored_sum != sum(map(hash, restored_records)):
        raise RestoreDiffers("the restored node's data file differs from the restored data")


def _copy_without_users(state: State) -> State:
    """Return the settings, rules, clients and site, which the later steps read beside the running node."""
    large = {*USER_TABLES, *LARGE_ORDERED_TABLES, TOKENS, PASSKEYS, APP_DEVICES}
    return state.copy(replaced={REQUESTS, CLIENTS, *(each.name for each in large)})
