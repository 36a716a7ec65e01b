"""The client's calls for backups and exports of tokens."""

from collections.abc import AsyncGenerator, Callable, Sequence
from contextlib import aclosing
from typing import TYPE_CHECKING

import grpc
import grpc.aio
from google.protobuf.message import Message

from watchword.calls import Calls
from watchword.v1 import backup_pb2 as backup

if TYPE_CHECKING:
    from watchword.calls import Stubs

# A node reports its progress about twice a second. A node that sends nothing for this time has failed.
SILENCE_S_MAX = 60.0


class BackupCalls(Calls):
    """A part of `watchword.client.Client`."""

    async def create_backup(
        self,
        recipients: Sequence[str] = (),
        *,
        request_id: str | None = None,
        needs_confirmation: bool = False,
        skip_check: bool = False,
    ) -> AsyncGenerator[backup.CreateBackupResponse]:
        """Back up the cluster. Yields progress reports, a description, the bytes of the backup, and an end message.

        The first available node makes the backup. proto/watchword/v1/backup.proto describes the messages. The call has
        no time limit, but fails if the node sends nothing for a minute.
        """
        request = backup.CreateBackupRequest(
            request_id=self._request_id(request_id),
            recipients=recipients,
            needs_confirmation=needs_confirmation,
            skip_check=skip_check,
        )
        async with self._open_stream(lambda stubs: stubs.backup.Create, request) as responses:
            async for response in responses:
                yield response

    async def confirm_backup(self, index: int, digest: bytes, *, request_id: str | None = None) -> None:
        """Report that a backup with `needs_confirmation` is stored. The values are those of its description."""
        request = backup.ConfirmBackupRequest(request_id=self._request_id(request_id), index=index, digest=digest)
        await self._call(lambda stubs: stubs.backup.Confirm, request)

    async def export_tokens(
        self, recipients: Sequence[str], *, application: str = "", request_id: str | None = None
    ) -> AsyncGenerator[backup.ExportTokensResponse]:
        """Export all active tokens. Yields a file that only the recipients can decrypt, then an end message.

        With `application`, they are those of the users that this program owns, instead of the site's.
        """
        request = backup.ExportTokensRequest(
            request_id=self._request_id(request_id), recipients=recipients, application=application
        )
        async with self._open_stream(lambda stubs: stubs.backup.ExportTokens, request) as responses:
            async for response in responses:
                yield response

    def _open_stream[Request: Message, Response: Message](
        self, method: Callable[[Stubs], grpc.aio.UnaryStreamMultiCallable[Request, Response]], request: Request
    ) -> aclosing[AsyncGenerator[Response]]:
        return aclosing(
            self._read_stream(
                lambda stubs: method(stubs)(request, metadata=self._incarnations.report), self._timeout_s, SILENCE_S_MAX
            )
        )
