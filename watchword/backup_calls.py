"""The client's calls for backups and exports of tokens."""

import asyncio
from collections.abc import AsyncGenerator, Callable, Sequence
from typing import TYPE_CHECKING, cast

import grpc
import grpc.aio

from watchword import errors
from watchword.calls import Calls, Request, Response, newer_call
from watchword.grpc_errors import RETRIED, preferred
from watchword.incarnation import checked_error
from watchword.v1 import backup_pb2 as backup

if TYPE_CHECKING:
    from watchword.calls import Stubs

# A node reports its progress about twice a second. A node that sends nothing for this time has failed.
SILENCE_S_MAX = 60.0


class BackupCalls(Calls):
    """A part of `watchword.client.Client`."""

    async def create_backup(
        self, recipients: Sequence[str] = (), *, request_id: str | None = None, needs_confirmation: bool = False
    ) -> AsyncGenerator[backup.CreateBackupResponse, None]:
        """Back up the cluster. Yields progress reports, a description, the bytes of the backup, and an end message.

        The first available node makes the backup. proto/watchword/v1/backup.proto describes the messages. The call has
        no time limit, but fails if the node sends nothing for a minute.
        """
        request = backup.CreateBackupRequest(
            request_id=self._request_id(request_id), recipients=recipients, needs_confirmation=needs_confirmation
        )
        async for response in self._streamed(lambda stubs: stubs.backup.Create, request):
            yield response

    async def confirm_backup(self, index: int, digest: bytes, *, request_id: str | None = None) -> None:
        """Report that a backup with `needs_confirmation` is stored. The values are those of its description."""
        request = backup.ConfirmBackupRequest(request_id=self._request_id(request_id), index=index, digest=digest)
        with newer_call():
            await self._call(lambda stubs: stubs.backup.Confirm, request)

    async def export_tokens(
        self, recipients: Sequence[str], *, request_id: str | None = None
    ) -> AsyncGenerator[backup.ExportTokensResponse, None]:
        """Export all active tokens. Yields a file that only the recipients can decrypt, then an end message."""
        request = backup.ExportTokensRequest(request_id=self._request_id(request_id), recipients=recipients)
        async for response in self._streamed(lambda stubs: stubs.backup.ExportTokens, request):
            yield response

    async def _streamed(
        self, method: "Callable[[Stubs], grpc.aio.UnaryStreamMultiCallable[Request, Response]]", request: Request
    ) -> AsyncGenerator[Response, None]:
        """Yield the responses of the first node that sends any."""
        failed: list[errors.Unavailable] = []
        for endpoint, stubs in self._in_turn():
            call = method(stubs)(request)
            began = False
            try:
                # A node that accepts the call sends its metadata at once.
                async with asyncio.timeout(self._timeout_s):
                    metadata = await call.initial_metadata()
                while True:
                    async with asyncio.timeout(SILENCE_S_MAX):
                        response = await call.read()
                    if response is grpc.aio.EOF:
                        return
                    if not began:  # a node that refuses the call sends no metadata
                        self._incarnations.check(metadata, endpoint)
                    began = True
                    yield cast("Response", response)
            except errors.OlderIncarnation as older:
                if began:
                    raise
                failed.append(older)
            except TimeoutError:
                silent = errors.NoAnswerInTime(f"{endpoint} did not answer in time")
                if began:
                    raise silent from None
                failed.append(silent)
            except grpc.aio.AioRpcError as rpc_error:
                error = checked_error(rpc_error, endpoint, self._incarnations)
                if isinstance(error, errors.OlderIncarnation) and not began:
                    failed.append(error)
                    continue
                if began or rpc_error.code() not in RETRIED or not isinstance(error, errors.Unavailable):
                    raise error from rpc_error
                failed.append(error)
            finally:
                call.cancel()
            self._failed(stubs, failed[-1])
        raise preferred(failed)
