"""Creates a backup: receives it from a node, verifies it, and moves it into place."""

import errno
import os
import shutil
import stat
import sys
import tempfile
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import Any

from agent.machine.host import this_host
from cluster.node.backup.problems import remedy_for
from datastore.backups.files import BackupFiles
from datastore.errors import DatastoreError, NotFound, StorageFailed
from datastore.recipients import OpeningKeys, load_recipient, recipient_text
from datastore.wrapping import KeyUnwrapper
from tools.backup.incoming_backup import BackupTarget, IncomingBackup, NotStored
from tools.backup.verification import note_verification
from tools.long_work import exit_if_stalled, note_progress
from tools.output import ExitCode, Output
from tools.progress import Progress
from watchword.client import Client
from watchword.errors import InvalidArgument, WatchwordError, one_line
from watchword.plurals import counted
from watchword.v1 import backup_pb2 as messages


def load_recipient_texts(given: Sequence[str]) -> list[str]:
    """Load the public keys, each given as text or as a file name. Raises InvalidArgument."""
    return [_load_recipient_text(each) for each in given]


def _load_recipient_text(given: str) -> str:
    try:
        return recipient_text(load_recipient(BackupFiles(given), given))
    except NotFound as error:
        raise InvalidArgument(
            f"--recipient {one_line(given)}: this is neither a file nor a public recovery key",
            field="recipient",
            advice=(
                "specify the recovery.pub file from `watchword key recovery-pair`, or the key in it, which begins "
                "with recipient:1:"
            ),
        ) from error
    except DatastoreError as error:
        raise InvalidArgument(f"--recipient: {error.problem}", field="recipient", advice=error.advice) from error


async def check_keys(client: Client, keys: OpeningKeys) -> None:
    """Check that the keys can decrypt the backup, before a node creates and records one.

    Raises:
        InvalidArgument: they are neither the cluster's nor a recipient's.
    """
    cluster = await client.get_keys()
    needed = [kek_id for kek_id in (cluster.kek_id, cluster.previous_kek_id) if kek_id]
    has_recovery_key = len(keys.keks) < len(keys.keys)  # only the node knows its recipients
    if needed and not has_recovery_key and not {*needed} & set(keys.ids):
        raise InvalidArgument(
            f"no backup was made: the cluster's key-encryption key is {' or '.join(needed)}, the keys given are"
            f" {' and '.join(keys.ids)}",
            field="kek",
            advice="name the cluster's key with --kek, or add --without-key to compare only the bytes",
            reason="WRONG_KEY",
        )


async def back_up(
    client: Client, target: BackupTarget | None, recipients: Sequence[str], keys: OpeningKeys | None, output: Output
) -> None:
    """Do the work of `watchword backup create`. Without a target, the backup goes to standard output."""
    if keys is not None:
        await check_keys(client, keys)
    if target is None:
        document = await _create_on_standard_output(client, recipients, keys, output)
    else:
        with exit_if_stalled(output, ExitCode.UNEXPECTED):
            document = await create(client, target, recipients, keys)
    await _confirm_to_cluster(client, document, output)
    lines = (
        (
            f"{document['file']}: {counted(document['users'], 'user')},"
            f" {counted(document['tokens'], 'token')}, up to entry {document['index']}"
        ),
        f"verified: {'opened, and all records are readable' if keys else 'it has the same bytes as on the node'}",
    )
    if target is None:
        output.note("; ".join(lines))
        return
    output.answer(document, *lines)
    if keys is None:
        output.note(
            f"to test decryption too, name a file with the key: watchword backup verify {document['file']} --kek KEY"
        )


async def create(
    client: Client,
    target: BackupTarget,
    recipients: Sequence[str],
    keys: KeyUnwrapper | None,
    check_size: Callable[[int], None] = lambda _bytes: None,
) -> dict[str, Any]:
    """Make a backup, and return the document of `backup create --json`. Raises NotStored if the disk fails.

    `check_size` may refuse the backup by its size, before its data arrives. The cluster does not count this backup.
    """
    try:
        incoming = IncomingBackup(BackupFiles(), target, os.urandom(8).hex())
        try:
            return await _receive(client, incoming, recipients, keys, check_size)
        finally:
            incoming.close()
    except StorageFailed as error:
        what = f"the backup cannot be stored: {os.strerror(error.errno) if error.errno else error.action}"
        remedy = "check the folder's owner and mode" if error.errno == errno.EACCES else remedy_for(error)
        raise NotStored(what, advice=f"{remedy}, or use another directory; no part of it is left") from error
    except DatastoreError as error:
        raise NotStored(str(error)) from error


async def _create_on_standard_output(
    client: Client, recipients: Sequence[str], keys: KeyUnwrapper | None, output: Output
) -> dict[str, Any]:
    """Make a backup, and print it. It is verified in a temporary folder first, so a reader never gets a bad one."""
    this_host().use_scratch()
    with tempfile.TemporaryDirectory(prefix="watchword-backup-") as folder:
        with exit_if_stalled(output, ExitCode.UNEXPECTED):
            document = await create(client, BackupTarget(Path(folder), None), recipients, keys)
        _copy_to_standard_output(Path(document["file"]))  # without a limit, since the reader may wait for a person
    return document | {"file": "standard output"}


def _copy_to_standard_output(path: Path) -> None:
    try:
        with path.open("rb") as file, open(sys.stdout.fileno(), "wb", closefd=False) as out:
            shutil.copyfileobj(file, out)
            out.flush()
            if stat.S_ISREG(os.fstat(out.fileno()).st_mode):
                os.fsync(out.fileno())
    except OSError as error:
        what = f"the backup was not written completely: {error.strerror}"
        raise NotStored(what, advice="discard it, and check the program or the disk that receives it") from error


async def _confirm_to_cluster(client: Client, document: dict[str, Any], output: Output) -> None:
    """Tell the cluster that the backup is stored. The backup is good even if that fails."""
    try:
        await client.confirm_backup(document["index"], bytes.fromhex(document["digest"]))
    except WatchwordError as error:
        output.note(f"warning: the backup is stored, but `watchword status` won't count it: {error}")


async def _receive(
    client: Client,
    incoming: IncomingBackup,
    recipients: Sequence[str],
    keys: KeyUnwrapper | None,
    check_size: Callable[[int], None],
) -> dict[str, Any]:
    with Progress("backup") as progress:
        async for part in client.create_backup(recipients, needs_confirmation=True, skip_check=keys is not None):
            note_progress()
            incoming.take_message(part)
            if part.HasField("description"):
                check_size(part.description.size_bytes)
            _show_progress(part, incoming, progress)
        incoming.verify(keys, progress.part)
    path = incoming.rename_into_place()
    description = incoming.description
    assert description is not None, "the backup was received"
    note_verification(path, description.digest.hex(), opened=keys is not None, sha256=description.sha256.hex())
    return backup_document(path, description, opened=keys is not None)


def _show_progress(part: messages.CreateBackupResponse, incoming: IncomingBackup, progress: Progress) -> None:
    if part.HasField("progress"):
        progress.part(part.progress.done, part.progress.of, "writing")
    elif incoming.description is not None:
        progress.part(incoming.received, incoming.description.size_bytes, "receiving")


def backup_document(path: Path, description: messages.BackupDescription, *, opened: bool) -> dict[str, Any]:
    return {
        "file": str(path),
        "size_bytes": description.size_bytes,
        "sha256": description.sha256.hex(),
        "verified": "opened" if opened else "compared",
        "cluster_id": description.cluster_id,
        "incarnation": description.incarnation_counter,
        "index": description.index,
        "term": description.term,
        "created": description.created_ms,
        "users": description.counts.get("users", 0),
        "tokens": description.counts.get("tokens", 0),
        "schema": description.schema,
        "digest": description.digest.hex(),
        "opens_under": list(description.key_ids),
    }
