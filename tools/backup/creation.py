"""Creates a backup: receives it from a node, verifies it, and moves it into place."""

import os
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import Any

from agent.machine.ownership import hand_over
from datastore.backup_files import BackupFiles
from datastore.errors import DatastoreError, NotFound, StorageFailed
from datastore.recipients import load_recipient, parse_recipient, recipient_text
from datastore.wrapping import Opens
from tools.backup.receiving import NotStored, Receiving, Target
from tools.backup.verification import note_verification
from tools.progress import Progress
from watchword.client import Client
from watchword.errors import InvalidArgument, Unexpected, one_line
from watchword.v1 import backup_pb2 as messages


def recipient_texts(given: Sequence[str]) -> list[str]:
    """Load the public keys, each given as text or as a file name. Raises InvalidArgument."""
    return [_recipient_text(each) for each in given]


def _recipient_text(given: str) -> str:
    try:
        return recipient_text(load_recipient(BackupFiles(), given))
    except NotFound as error:
        raise InvalidArgument(
            f"--recipient {one_line(given)}: this is neither a file nor a recipient's key",
            field="recipient",
            advice=(
                "specify the recovery.pub file from `watchword key recovery-pair`, or the key in it, which begins "
                "with recipient:1:"
            ),
        ) from error
    except DatastoreError as error:
        raise InvalidArgument(f"--recipient: {error.problem}", field="recipient", advice=error.advice) from error


async def check_keys(client: Client, recipients: Sequence[str], keys: Opens) -> None:
    """Check that the keys can decrypt the backup, before a node creates and records one.

    Raises:
        InvalidArgument: they are neither the cluster's nor a recipient's.
    """
    try:
        cluster = await client.get_keys()
    except Unexpected:
        return  # older releases lack this call; the backup is still decrypted later
    needed = [kek_id for kek_id in (cluster.kek_id, cluster.previous_kek_id) if kek_id]
    recipient_ids = {parse_recipient("the recipient", word).id for word in recipients}
    if needed and not {*needed, *recipient_ids} & set(keys.ids):
        raise InvalidArgument(
            f"no backup was made: the cluster's key-encryption key is {' or '.join(needed)}, the keys given are"
            f" {' and '.join(keys.ids)}",
            field="kek",
            advice="name the cluster's key with --kek, or add --without-key to compare only the bytes",
            reason="WRONG_KEY",
        )


async def create(
    client: Client,
    target: Target,
    recipients: Sequence[str],
    keys: Opens | None,
    check_size: Callable[[int], None] = lambda _bytes: None,
) -> dict[str, Any]:
    """Make a backup, and return the document of `backup create --json`. Raises NotStored if the disk fails.

    `check_size` may refuse the backup by its size, before its data arrives.
    """
    try:
        receiving = Receiving(BackupFiles(), target, os.urandom(8).hex())
        try:
            return await _receive(client, receiving, recipients, keys, check_size)
        finally:
            receiving.close()
    except StorageFailed as error:
        what = f"the backup cannot be stored: {os.strerror(error.errno) if error.errno else error.action}"
        raise NotStored(what, advice="free space there, or use another directory; no part of it is left") from error
    except DatastoreError as error:
        raise NotStored(str(error)) from error


async def _receive(
    client: Client,
    receiving: Receiving,
    recipients: Sequence[str],
    keys: Opens | None,
    check_size: Callable[[int], None],
) -> dict[str, Any]:
    with Progress("backup") as progress:
        async for part in client.create_backup(recipients):
            receiving.take(part)
            if part.HasField("description"):
                check_size(part.description.size_bytes)
            _show_progress(part, receiving, progress)
        receiving.verify(keys, progress.count)
    path = receiving.give_name()
    hand_over(path, path.parent)
    described = receiving.description
    assert described is not None, "the backup was received"
    note_verification(path, described.digest.hex(), opened=keys is not None, sha256=described.sha256.hex())
    return backup_document(path, described, opened=keys is not None)


def _show_progress(part: messages.CreateBackupResponse, receiving: Receiving, progress: Progress) -> None:
    if part.HasField("progress"):
        progress.part(part.progress.done, part.progress.of)
    elif receiving.description is not None:
        progress.part(receiving.received, receiving.description.size_bytes)


def backup_document(path: Path, described: messages.BackupDescription, *, opened: bool) -> dict[str, Any]:
    return {
        "file": str(path),
        "size_bytes": described.size_bytes,
        "sha256": described.sha256.hex(),
        "verified": "opened" if opened else "compared",
        "cluster_id": described.cluster_id,
        "incarnation": described.incarnation_counter,
        "index": described.index,
        "term": described.term,
        "created": described.created_ms,
        "users": described.counts.get("users", 0),
        "tokens": described.counts.get("tokens", 0),
        "schema": described.schema,
        "digest": described.digest.hex(),
        "opens_under": list(described.key_ids),
    }
