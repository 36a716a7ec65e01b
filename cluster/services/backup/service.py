"""The Backup service, with which operators get an encrypted copy of the state, or of all tokens, from any node."""

import asyncio
from contextlib import suppress
from typing import Any, Final

import msgspec
from grpc import aio

from cluster.services import limits
from cluster.services.backup.source import (
    BackupFailed,
    BackupInProgress,
    BackupSource,
    BackupView,
    NoRecipient,
    NoRoom,
    TooManyBackups,
)
from cluster.services.core import fields
from cluster.services.core.gate import current_caller
from cluster.services.core.refusals import raise_if_refused
from cluster.services.core.state_gateway import StateGateway
from cluster.services.errors import CallError, ErrorKind, invalid
from cluster.services.owned.listing import check_may_list
from cluster.state.core.commands import Command
from cluster.state.members.commands import AnnounceBackup, BackupMade, ConfirmBackup, RecordBackup, RecordTokenExport
from cluster.state.members.records import STATE_DIGEST_BYTES
from cluster.state.members.versions import can_propose
from cluster.state.tokens.records import TOKENS
from watchword.v1 import backup_pb2, backup_pb2_grpc

type Context = aio.ServicerContext[Any, Any]
Response: Final = backup_pb2.CreateBackupResponse


class BackupService(backup_pb2_grpc.BackupServicer):
    """Implements Backup. `source` writes and reads the files in threads, so that the event loop is not blocked."""

    def __init__(
        self,
        gateway: StateGateway,
        source: BackupSource,
        *,
        write_s: float = limits.DOWNLOAD_WRITE_S_MAX,
    ) -> None:
        self._gateway = gateway
        self._source = source
        self._write_s = write_s

    async def Create(  # type: ignore[override]  # noqa: N802 - named as in the contract; it writes its responses itself
        self, request: backup_pb2.CreateBackupRequest, context: Context
    ) -> None:
        request_id = fields.request_id(request.request_id)
        recipients = _check_recipients(request)
        # From here on the state has every change that was acknowledged before this call.
        state = await self._gateway.read_latest_state(context)
        try:
            with self._source.make(state.snapshot(), recipients, skip_check=request.skip_check) as in_progress:
                backup = await self._wait_with_progress(in_progress, context)
                # Record it before sending the first byte: a client that disconnects at the end still has the backup.
                await self._record(backup, request_id)
                await self._send(in_progress, backup, context)
            if not request.needs_confirmation:
                with suppress(CallError):  # the client has its backup, even if the cluster can't count it now
                    await self._confirm(backup.index, backup.digest, f"sent-{backup.sha256[:16].hex()}")
        except TooManyBackups:
            raise CallError(ErrorKind.TOO_MANY_BACKUPS, f"writing {limits.BACKUPS_MAX} backups, the maximum") from None
        except NoRoom:
            raise CallError(ErrorKind.NO_ROOM) from None
        except NoRecipient as error:
            raise _recipient_error(error) from None
        except BackupFailed:
            raise CallError(ErrorKind.BACKUP_FAILED) from None
        except TimeoutError:
            raise CallError(ErrorKind.ANSWERS_NOT_READ) from None

    async def Confirm(  # noqa: N802 - as above
        self, request: backup_pb2.ConfirmBackupRequest, context: Context
    ) -> backup_pb2.ConfirmBackupResponse:
        request_id = fields.request_id(request.request_id)
        if len(request.digest) != STATE_DIGEST_BYTES:
            raise invalid("digest", f"must have {STATE_DIGEST_BYTES} bytes")
        state = await self._gateway.read_latest_state(context)
        index = fields.check_range("index", request.index, 1, state.position.index)
        await self._confirm(index, request.digest, request_id)
        return backup_pb2.ConfirmBackupResponse()

    async def _confirm(self, index: int, digest: bytes, request_id: str) -> None:
        command = ConfirmBackup(index, digest)
        if can_propose(self._gateway.state, command):
            await self._propose(command, request_id)

    async def ExportTokens(  # type: ignore[override]  # noqa: N802 - as above
        self, request: backup_pb2.ExportTokensRequest, context: Context
    ) -> None:
        request_id = fields.request_id(request.request_id)
        recipients = _check_recipients(request)
        if not recipients:
            raise invalid("recipients", "must name at least one recipient")
        state = await self._gateway.read_latest_state(context)
        if request.application:
            check_may_list(state, request.application)
        tokens = state.snapshot().tables[TOKENS.name]
        try:
            with self._source.export_tokens(tokens, recipients, request.application) as export:
                # Before the first byte is sent, as above.
                await self._propose(RecordTokenExport(export.recipient_ids), request_id)
                while data := await export.read_next_part():
                    current_caller().authorize()
                    for start in range(0, len(data), limits.BACKUP_PART_BYTES_MAX):
                        part = data[start : start + limits.BACKUP_PART_BYTES_MAX]
                        await self._write(context, backup_pb2.ExportTokensResponse(data=part))
                end = backup_pb2.TokenExportEnd(tokens=export.tokens, left_out=export.left_out)
                await self._write(context, backup_pb2.ExportTokensResponse(end=end))
        except TooManyBackups:
            raise CallError(ErrorKind.TOO_MANY_BACKUPS, "exporting tokens") from None
        except NoRecipient as error:
            raise _recipient_error(error) from None
        except TimeoutError:
            raise CallError(ErrorKind.ANSWERS_NOT_READ) from None

    async def _wait_with_progress(self, in_progress: BackupInProgress, context: Context) -> BackupView:
        """Send the progress until the backup is written, and return its description."""
        while (backup := await in_progress.wait_until_written(limits.BACKUP_PROGRESS_S)) is None:
            current_caller().authorize()
            done, total = in_progress.progress
            await self._write(context, Response(progress=backup_pb2.BackupProgress(done=done, of=total)))
        return backup

    async def _record(self, backup: BackupView, request_id: str) -> None:
        generated = msgspec.msgpack.encode(BackupMade(backup.index, backup.digest))
        ids = backup.recipient_ids
        command: Command = AnnounceBackup(ids)
        if not can_propose(self._gateway.state, command):  # a cluster that is too old to serve is backed up too
            command = RecordBackup(ids[: limits.BACKUP_RECIPIENTS_MAX])
        await self._propose(command, request_id, generated)

    async def _propose(self, command: Command, request_id: str, generated: bytes = b"") -> None:
        """Propose with the default deadline: the call's own deadline covers the transfer of the whole file."""
        caller = current_caller().identity
        result = await self._gateway.propose(command, request_id, caller, limits.DEADLINE_S_DEFAULT, generated)
        raise_if_refused(result)

    async def _send(self, in_progress: BackupInProgress, backup: BackupView, context: Context) -> None:
        await self._write(context, Response(description=description_of(backup)))
        offset = 0
        while offset < backup.size_bytes:
            current_caller().authorize()
            data = await in_progress.read(offset, limits.BACKUP_READ_BYTES)
            if not data:
                raise BackupFailed
            for start in range(0, len(data), limits.BACKUP_PART_BYTES_MAX):
                await self._write(context, Response(data=data[start : start + limits.BACKUP_PART_BYTES_MAX]))
            offset += len(data)
        await self._write(context, Response(end=backup_pb2.BackupEnd(sha256=backup.sha256)))

    async def _write(
        self, context: Context, response: backup_pb2.CreateBackupResponse | backup_pb2.ExportTokensResponse
    ) -> None:
        async with asyncio.timeout(self._write_s):
            await context.write(response)


def _check_recipients(request: backup_pb2.CreateBackupRequest | backup_pb2.ExportTokensRequest) -> tuple[str, ...]:
    if len(request.recipients) > limits.BACKUP_RECIPIENTS_MAX:
        raise invalid("recipients", f"must be at most {limits.BACKUP_RECIPIENTS_MAX}")
    recipients = (
        fields.check_max_bytes("recipients", recipient, limits.RECIPIENT_BYTES_MAX) for recipient in request.recipients
    )
    return tuple(dict.fromkeys(recipients))


def _recipient_error(error: NoRecipient) -> CallError:
    return invalid("recipients", f"number {error.position + 1} is not a recipient: {error}")


def description_of(backup: BackupView) -> backup_pb2.BackupDescription:
    return backup_pb2.BackupDescription(
        size_bytes=backup.size_bytes,
        sha256=backup.sha256,
        cluster_id=backup.cluster_id,
        incarnation_counter=backup.incarnation_counter,
        incarnation_id=backup.incarnation_id,
        index=backup.index,
        term=backup.term,
        stamp_ms=backup.stamp_ms,
        created_ms=backup.created_ms,
        schema=backup.schema,
        digest=backup.digest,
        counts=backup.counts,
        key_ids=backup.key_ids,
    )
