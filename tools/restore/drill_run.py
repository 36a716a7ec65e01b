"""The steps of `watchword drill`, and its report.

| why the drill stops | what remains |
|---|---|
| a failed step, or a signal | nothing: the node is stopped, and the directory removed |
| `kill -9` | the directory, which only its user can read; the next drill removes it |
"""

from __future__ import annotations

import contextlib
import os
import shutil
import time
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from agent.machine import host as hosts
from cluster.node.backup.file_check import CheckedBackup, check_backup
from cluster.node.clock import system_wall_ms
from cluster.node.directory import DATA_FILE
from cluster.node.restore.plan import Plan
from cluster.node.restore.restored_node import KEK_FILE, Restoration, restore
from cluster.node.restore.source import recover_source
from cluster.node.restore.state_copy import Recovered
from cluster.state.apply import At
from cluster.state.core import digest
from cluster.state.core.records import SCHEMA_VERSION
from datastore.backup_files import BackupFiles
from datastore.datafile import DataFileSummary, state_digest
from datastore.files import RealFiles
from datastore.keys import KeyEncryptionKey, new_kek
from datastore.recipients import OpeningKeys, RecoveryKey, recipient_text
from tools.backup import creation
from tools.backup.receiving import target_of
from tools.install import kit_offsite
from tools.install.kit_file import Kit
from tools.output import ExitCode, is_terminal
from tools.progress import Progress
from tools.restore import drill_stored, from_offsite
from tools.restore.drill_canary import operator_of, sign_in
from tools.restore.drill_node import IsolatedNode, new_node
from tools.restore.drill_place import awaited, ended_in_order, new_place, uninterrupted
from tools.restore.drill_site import check_site, has_site
from tools.restore.drill_steps import RestoreDiffers, StepFailed, Steps
from tools.restore.fetching import Wanted
from tools.session import Session
from watchword.errors import WatchwordError
from watchword.v1.cluster_pb2 import GetStatusResponse
from watchword.v1.site_pb2 import Drill as DrillResult

RECORD_S = 10.0
BACKUP, VERIFY, RESTORE, COMPARE, START, SIGN_IN, SITE, TEAR_DOWN = (
    "backup",
    "verify",
    "restore",
    "compare",
    "start",
    "sign_in",
    "site",
    "tear_down",
)


@dataclass(frozen=True, slots=True)
class Asked:
    """The command's arguments. Without `source` or `is_stored`, a backup of the running cluster is made."""

    source: Path | None
    keys: OpeningKeys
    endpoint: str | None
    is_stored: bool = False
    kit: Kit | None = None  # for the off-site copies


@dataclass(slots=True)
class Findings:
    """The measured times and the result of the data comparison. A field is None if the drill stopped earlier."""

    recovery_point_s: float | None = None
    recovery_time_s: float | None = None
    digest_equal: bool | None = None


def drill_command(session: Session, asked: Asked) -> ExitCode:
    names = [VERIFY, RESTORE, COMPARE, START, SIGN_IN, TEAR_DOWN]
    asks_cluster = asked.is_stored or asked.source is None
    steps = Steps([BACKUP, *names] if asks_cluster else names, time.monotonic)
    findings = Findings()
    with ended_in_order(), new_place() as place:
        _run_steps(session, asked, place, steps, findings)
    document = document_of(steps, findings)
    if asks_cluster:
        awaited(_record(session, asked, document))
    session.output.answer(document, *_lines(document))
    return ExitCode.OK if steps.ok else ExitCode.REJECTED


async def _record(session: Session, asked: Asked, document: dict[str, Any]) -> None:
    """Tell the cluster the result, for its list of problems. The result stands even if that is not possible."""
    failed = next((each["name"] for each in document["steps"] if each["ok"] is False), "")
    result = DrillResult(failed_step=failed, recovery_ms=round(1000 * (document["recovery_time_seconds"] or 0)))
    if asked.kit is not None and (reader := kit_offsite.reader_in(asked.kit)):
        result.offsite_url = reader.access.options.url
    try:
        async with session.client(timeout_s=RECORD_S) as client:
            if failed or asked.is_stored or "backups" not in (await client.list_machines()).services:
                await client.record_drill(result)
            else:  # a new backup says nothing about the stored ones, so it must not hide their failure
                session.output.note("This tested a new backup. For `watchword status`, only --stored or --kit counts.")
    except WatchwordError as error:
        session.output.note(f"warning: the result is not recorded: {error}")


def _run_steps(session: Session, asked: Asked, place: Path, steps: Steps, findings: Findings) -> None:
    drill = Drill(session, asked, place)
    with contextlib.suppress(StepFailed):
        try:
            _restore_and_sign_in(drill, steps, findings)
        finally:
            with uninterrupted():
                steps.run(TEAR_DOWN, drill.tear_down)


def _restore_and_sign_in(drill: Drill, steps: Steps, findings: Findings) -> None:
    """Run all steps except the final cleanup. Raises StepFailed."""
    began_ms = system_wall_ms()
    if BACKUP in steps.all:
        steps.run(BACKUP, drill.take_backup)
    checked = steps.run(VERIFY, drill.verify)
    if isinstance(checked, Recovered):
        as_of_ms = checked.state.position.stamp_ms
    else:  # changes made during a new backup may be missing from it, so measure from its start
        as_of_ms = began_ms if BACKUP in steps.all else checked.summary.created_ms
    findings.recovery_point_s = max(0, system_wall_ms() - as_of_ms) / 1000
    began = time.monotonic()
    recovered, made = steps.run(RESTORE, lambda: drill.restore(checked))
    if has_site(made.state):
        steps.add_before_last(SITE)
    findings.digest_equal = False
    steps.run(COMPARE, lambda: drill.compare(checked, recovered, made))
    findings.digest_equal = True
    steps.run(START, lambda: drill.start(made))
    steps.run(SIGN_IN, lambda: drill.sign_in(made))
    findings.recovery_time_s = round(time.monotonic() - began, 3)
    if SITE in steps.all:
        steps.run(SITE, lambda: check_site(made.state))


class Drill:
    """The backup and the restored node of one drill."""

    def __init__(self, session: Session, asked: Asked, place: Path) -> None:
        self._session = session
        self._asked = asked
        self._place = place
        self._backup = asked.source
        self._isolated: IsolatedNode | None = None
        self._kek: KeyEncryptionKey | None = None  # used only by the restored node
        self._reported: bytes | None = None  # the digest that the node reported with the backup
        self._stored: drill_stored.Stored | None = None
        self._downloads = contextlib.ExitStack()

    def take_backup(self) -> None:
        if self._asked.is_stored:
            self._stored = self._find_stored()
            if self._stored is not None:
                return
        (self._place / "backup").mkdir(mode=0o700)
        document = awaited(self._take_backup())
        self._backup, self._reported = Path(document["file"]), bytes.fromhex(document["digest"])

    def _find_stored(self) -> drill_stored.Stored | None:
        """None if the site has no folder for backups."""
        asked, output = self._asked, self._session.output

        async def ask() -> tuple[Path | None, list[GetStatusResponse]]:
            async with self._session.client(endpoint=asked.endpoint) as client:
                await drill_stored.check_own_history(client)
                return asked.source or await drill_stored.site_folder(client), await drill_stored.statuses_of(client)

        folder, statuses = awaited(ask())
        if asked.kit is not None:
            wanted = Wanted(choice=drill_stored.running(statuses[0].incarnation))
            fetching = from_offsite.fetched(hosts.this_host(), asked.kit, asked.keys, wanted, output)
            folder, fetched = self._downloads.enter_context(fetching)
            if fetched.skipped:
                problem = f"the off-site file {fetched.skipped[0]} is incomplete, or was not sealed with this kit's key"
                raise RestoreDiffers(problem, advice="check the storage, and that the kit is the latest one")
            return drill_stored.Stored(folder, statuses[0].incarnation)
        if folder is None:
            return None
        stored = drill_stored.stored_in(folder, statuses)
        if not stored.is_shared:
            output.note(f"warning: {folder} would not survive its machine; --kit tests the off-site copies")
        return stored

    async def _take_backup(self) -> dict[str, Any]:
        keys = self._asked.keys
        recipients = [recipient_text(key.recipient) for key in keys.keys if isinstance(key, RecoveryKey)]
        async with self._session.client(endpoint=self._asked.endpoint) as client:
            return await creation.create(client, target_of(str(self._place / "backup")), recipients, keys)

    def verify(self) -> CheckedBackup | Recovered:
        if self._stored is not None:
            return drill_stored.recovered_from(self._stored, self._asked.keys)
        assert self._backup is not None, "it was named, or made"
        with Progress("verifying") as progress:
            checked = check_backup(BackupFiles(), str(self._backup), self._asked.keys, progress.count)
        if self._reported is not None and checked.summary.digest != self._reported:
            raise RestoreDiffers("the backup differs from what the node reported")
        return checked

    def restore(self, checked: CheckedBackup | Recovered) -> tuple[Recovered, Restoration]:
        if isinstance(checked, Recovered):
            recovered = checked
        else:
            assert self._backup is not None, "it was verified"
            recovered = recover_source(BackupFiles(), self._backup, self._asked.keys)
        node = new_node()
        self._isolated = IsolatedNode(self._place / "node", node, self._place / "output")
        plan = Plan(
            directory=self._place / "node",
            node=node,
            kek=new_kek(os.urandom),
            kek_spec=f"file:{KEK_FILE}",
            writes_kek=True,
        )
        self._kek = plan.kek
        return recovered, restore(RealFiles(), recovered, plan, os.urandom, system_wall_ms())

    def compare(self, checked: CheckedBackup | Recovered, recovered: Recovered, made: Restoration) -> None:
        """Compare the source with the restored state, the new node's data file and, if possible, the live nodes."""
        assert self._kek is not None, "it was restored"
        if isinstance(checked, CheckedBackup):  # an archive is compared with its digests while it is read
            _same_state(checked, recovered)
        written = check_backup(RealFiles(), str(self._place / "node" / DATA_FILE), OpeningKeys((self._kek,)))
        _goes_on_from(recovered.state.position, written.summary, made)
        if self._reported is not None or self._stored is not None:
            awaited(self._compare_with_nodes(recovered))

    async def _compare_with_nodes(self, recovered: Recovered) -> None:
        """Compare the backup's digest with that of each live node that reports a digest for the same log index."""
        async with self._session.client() as client:
            answers = await client.get_statuses()
        for endpoint, answer in answers.items():
            if isinstance(answer, WatchwordError) or answer.cluster_id != recovered.identity.cluster_id:
                continue
            node, at = answer.node, recovered.state.position
            if node.HasField("digest_index") and node.digest_index == at.index and node.digest != at.running_digest:
                raise RestoreDiffers(f"the data of {endpoint} at entry {at.index} differs from the backup")

    def start(self, made: Restoration) -> None:
        assert self._isolated is not None, "it was restored"
        self._isolated.start(operator_of(made.state, system_wall_ms()))

    def sign_in(self, made: Restoration) -> None:
        assert self._isolated is not None, "it was started"
        awaited(sign_in(self._isolated, operator_of(made.state, system_wall_ms()), made.state))

    def tear_down(self) -> None:
        try:
            if self._isolated is not None:
                self._isolated.stop()
        finally:
            shutil.rmtree(self._place)
            self._downloads.close()


def _same_state(checked: CheckedBackup, recovered: Recovered) -> None:
    summary = checked.summary
    # A backup with an older schema is converted while it is read, after its own digest was checked.
    of_source = summary.digest if summary.schema == SCHEMA_VERSION else state_digest(checked.state.records())
    found = recovered.state.position
    own = (found.index, found.running_digest, state_digest(recovered.state.records()))
    if own != (summary.position.index, summary.position.running_digest, of_source):
        raise RestoreDiffers(f"the restored data differs from the source at entry {summary.position.index}")


def _goes_on_from(source: At, written: DataFileSummary, made: Restoration) -> None:
    """Check that the new node's data file continues from the source's last entry, with the new incarnation."""
    running = digest.reincarnated(
        source.running_digest, made.identity.incarnation_counter, made.identity.incarnation_id
    )
    found = written.position
    if (found.index, found.term, found.running_digest) != (source.index, source.term, running):
        raise RestoreDiffers(f"the restored node does not continue from entry {source.index} of the source")
    if written.digest != state_digest(made.state.records()):
        raise RestoreDiffers("the restored node's data file differs from the restored data")


def document_of(steps: Steps, findings: Findings) -> dict[str, Any]:
    document: dict[str, Any] = {
        "ok": steps.ok,
        "recovery_point_seconds": findings.recovery_point_s,
        "recovery_time_seconds": findings.recovery_time_s,
        "digest_equal": findings.digest_equal,
        "steps": [step.document() for step in steps.all.values()],
    }
    if steps.failure is not None:
        document["error"], document["message"] = steps.failure[1:]
    return document


STEP_WIDTH = 12


def _lines(document: dict[str, Any]) -> list[str]:
    lines = []
    for step in document["steps"]:
        how = "not done" if step["seconds"] is None else f"{'ok' if step['ok'] else 'FAILED'}\t{step['seconds']:.2f} s"
        line = f"{step['name']}\t{how}"
        lines.append(line.expandtabs(STEP_WIDTH) if is_terminal() else line)
    if not document["ok"]:
        return [*lines, f"the drill failed: {document['message']}"]
    point, took = document["recovery_point_seconds"], document["recovery_time_seconds"]
    return [
        *lines,
        f"recovery point {point:.1f} s, recovery time {took:.1f} s",
        "the restored data is the same, a user signed in, and the used code was refused",
    ]
