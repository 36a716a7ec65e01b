"""`watchword export …`: export users to an encrypted file that only its recipients can decrypt."""

import os
from pathlib import Path
from typing import TYPE_CHECKING, Annotated

import typer

from tools.kek_source import KekOption, required_keys
from tools.output import ExitCode
from tools.session import Session, command, group
from watchword.errors import InvalidArgument, Unavailable, Unexpected, WatchwordError
from watchword.plurals import counted

if TYPE_CHECKING:
    from datastore.header import Identity
    from watchword.client import Client

KIND = "export"
SCHEMA = 1
PAGE_SIZE = 1000

RecipientOption = Annotated[
    list[str],
    typer.Option(
        "--recipient",
        help="The public key to encrypt for: recovery.pub, or its contents. May be repeated.",
        metavar="KEY",
        show_default=False,
    ),
]

exports = group("export", "Export users to an encrypted file.")


def register(app: typer.Typer) -> None:
    app.add_typer(exports)


@command(exports, "create")
async def create(
    session: Session,
    file: Annotated[Path, typer.Argument(metavar="FILE", help="A new file.", show_default=False)],
    recipient: RecipientOption,
) -> ExitCode:
    """Export all users to an encrypted file.

    The file contains phone numbers, email addresses and groups, but no tokens, PINs or secrets. `watchword key
    recovery-pair` generates the recipient's keys, and `watchword export open` decrypts the file. Requires the operator,
    helpdesk, auditor or connector role.

    With --json: {"file", "people"}

    For example: watchword export create people.sealed --recipient recovery.pub
    """
    from connectors.imports.users.export import header, lines_of
    from datastore.errors import DatastoreError
    from datastore.files import RealFiles
    from datastore.recipients import SealingKeys, parse_recipient
    from datastore.sealed import SealedWriter
    from datastore.wrapping import new_data_key
    from tools.backup.creation import load_recipient_texts
    from tools.progress import Progress

    recipients = load_recipient_texts(recipient)
    keys = SealingKeys(new_data_key(os.urandom), tuple(parse_recipient("the recipient", each) for each in recipients))
    users = 0
    page_token = ""
    async with session.client() as client:
        identity = await identity_of(client)
        try:
            writer = SealedWriter(RealFiles(), str(file), identity, KIND, SCHEMA, keys, os.urandom)
            try:
                with Progress("users") as progress:
                    writer.write(header().encode())
                    while True:
                        page = await client.list_users(page_size=PAGE_SIZE, page_token=page_token)
                        writer.write(lines_of(page.users).encode())
                        users += len(page.users)
                        page_token = page.next_page_token
                        progress.count(users)
                        if not page_token:
                            break
                writer.finish()
            except BaseException:
                writer.abandon()
                raise
        except DatastoreError as error:
            raise InvalidArgument(str(error), field="file") from error
    session.output.answer({"file": str(file), "people": users}, f"wrote {counted(users, 'user')} to {file}")
    return ExitCode.OK


async def identity_of(client: Client) -> Identity:
    """Ask any node for the cluster's identity. Raises the last node's error if none answers."""
    from datastore.header import Identity

    last_error: WatchwordError = Unavailable("no node answers")
    for status in (await client.get_statuses()).values():
        if not isinstance(status, WatchwordError):
            return Identity(status.cluster_id, status.incarnation.counter, status.incarnation.id)
        last_error = status
    raise last_error


@command(exports, "open")
def open_(
    session: Session,
    file: Annotated[Path, typer.Argument(metavar="FILE", help="An export of users or of tokens.", show_default=False)],
    out: Annotated[Path, typer.Option("--out", help="A new file for the CSV.", metavar="FILE", show_default=False)],
    kek: KekOption = None,
) -> ExitCode:
    """Decrypt an export, and write it as CSV.

    `watchword user import` reads the CSV. No cluster is needed for this command.

    With --json: {"file", "bytes"}

    For example: watchword export open people.sealed --kek recovery.key --out people.csv
    """
    from datastore.backups.files import BackupFiles
    from datastore.errors import DatastoreError
    from datastore.sealed import SealedReader

    size = 0
    try:
        with SealedReader(BackupFiles(file), str(file), required_keys(session, kek), None, KIND, SCHEMA) as reader:
            descriptor = os.open(out, os.O_WRONLY | os.O_CREAT | os.O_EXCL | os.O_CLOEXEC, 0o600)
            try:
                with os.fdopen(descriptor, "wb") as written:
                    for chunk in reader.chunks():
                        size += written.write(chunk)
            except BaseException:
                out.unlink()  # a partial file would look complete
                raise
    except DatastoreError as error:
        raise Unexpected(str(error)) from error
    except OSError as error:
        raise InvalidArgument(
            f"{out} cannot be written ({error.strerror})", field="out", advice="name a new file with --out"
        ) from error
    session.output.answer(
        {"file": str(out), "bytes": size}, f"wrote {size:,} bytes to {out}; delete the file after use"
    )
    return ExitCode.OK
