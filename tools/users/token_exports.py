"""`watchword token export`, and the reader that `token import` uses for such files."""

import contextlib
from collections.abc import Callable, Iterable, Iterator, Sequence
from pathlib import Path
from typing import TYPE_CHECKING, Annotated

import typer

from tools.backup.exports import KIND, SCHEMA, RecipientOption
from tools.output import ExitCode
from tools.session import Session, command
from tools.users.tokens import tokens
from watchword.errors import InvalidArgument, Unexpected
from watchword.plurals import counted

if TYPE_CHECKING:
    from datastore.files import File
    from datastore.recipients import OpeningKeys
    from watchword.client import Client
    from watchword.v1.backup_pb2 import TokenExportEnd


def register(_app: typer.Typer) -> None:
    """Adds a command to the group of another module."""
    command(tokens, "export")(export)


async def export(
    session: Session,
    file: Annotated[Path, typer.Argument(metavar="FILE", help="A new file.", show_default=False)],
    recipient: RecipientOption,
    with_secrets: Annotated[
        bool, typer.Option("--with-secrets", help="Required: with this file, its recipients can generate all codes.")
    ] = False,
    application: Annotated[
        str, typer.Option(help="Export the tokens of this program's own users, instead of the site's.", metavar="NAME")
    ] = "",
) -> ExitCode:
    """Export all active tokens to an encrypted file.

    The file is for another cluster, and only its recipients can decrypt it. On the other cluster, run: watchword token
    import FILE --kek recovery.key. Codes that were used here before the export are not accepted there. See
    docs/import.md. Requires the operator role.

    With --json: {"file", "tokens", "left_out"}

    For example: watchword token export tokens.sealed --recipient recovery.pub --with-secrets
    """
    from datastore.errors import DatastoreError
    from datastore.files import RealFiles
    from tools.backup.creation import load_recipient_texts
    from tools.progress import Progress

    if not with_secrets:
        raise InvalidArgument(
            "the file will hold the secrets of all tokens",
            field="with_secrets",
            advice="add --with-secrets to confirm; `watchword export create` exports users without secrets",
        )
    recipients = load_recipient_texts(recipient)
    files = RealFiles()
    try:
        async with session.client() as client:
            written = files.create(str(file))
            try:
                with Progress("bytes") as shown:
                    end = await _receive_export(client, recipients, application, written, shown.count)
                written.sync()
            except BaseException:
                with contextlib.suppress(DatastoreError):
                    files.remove(str(file))  # a partial file cannot be decrypted
                raise
            finally:
                written.close()
    except DatastoreError as error:
        raise InvalidArgument(str(error), field="file") from error
    left_out = f"; {end.left_out:,} are disabled or not confirmed, and were left out" if end.left_out else ""
    document = {"file": str(file), "tokens": end.tokens, "left_out": end.left_out}
    session.output.answer(document, f"wrote {counted(end.tokens, 'token')} to {file}{left_out}")
    return ExitCode.OK


async def _receive_export(
    client: Client, recipients: Sequence[str], application: str, written: File, show: Callable[[int], None]
) -> TokenExportEnd:
    async for part in client.export_tokens(recipients, application=application):
        if part.HasField("end"):
            return part.end
        written.append(part.data)
        show(written.size())
    raise Unexpected("the connection ended before the export was complete", advice="repeat the command")


def is_sealed(path: Path) -> bool:
    """Whether a file is what `watchword token export` writes."""
    from datastore.header import MAGIC

    try:
        with path.open("rb") as file:
            return file.read(len(MAGIC)) == MAGIC
    except OSError:
        return False  # the error comes when the file is read


def sealed_lines(path: Path, keys: OpeningKeys) -> Iterator[str]:
    """The decrypted lines, which are never written to a disk. Raises Unexpected if the file or the key is wrong."""
    from datastore.backups.files import BackupFiles
    from datastore.errors import DatastoreError
    from datastore.sealed import SealedReader

    try:
        with SealedReader(BackupFiles(path), str(path), keys, None, KIND, SCHEMA) as reader:
            yield from _lines(reader.chunks())
    except DatastoreError as error:
        raise Unexpected(str(error)) from error


def _lines(chunks: Iterable[bytes]) -> Iterator[str]:
    rest = b""
    for chunk in chunks:
        *whole, rest = (rest + chunk).split(b"\n")
        yield from (f"{line.decode()}\n" for line in whole)
    if rest:
        yield rest.decode()
