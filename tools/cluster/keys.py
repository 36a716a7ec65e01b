"""`watchword key …`: the cluster's keys, and recovery keys, which are kept offline."""

import os
from pathlib import Path
from typing import Annotated

import typer

from tools.cluster import key_rotation
from tools.output import ExitCode
from tools.session import Session, command, group
from watchword.errors import InvalidArgument

RECOVERY_KEY_FILE = "recovery.key"
RECIPIENT_FILE = "recovery.pub"

keys = group("key", "Manage the keys that encrypt data and backups.")


def register(app: typer.Typer) -> None:
    key_rotation.register(keys)
    app.add_typer(keys)


@command(keys, "recovery-pair")
def recovery_pair(
    session: Session,
    out: Annotated[
        Path, typer.Option("--out", metavar="DIR", help="An existing directory for the two files.")
    ] = Path(),
) -> ExitCode:
    """Generate a recovery key pair for decrypting backups.

    Pass DIR/recovery.pub to `watchword backup create --recipient`. DIR/recovery.key decrypts those backups, so store it
    offline. No cluster is needed for this command.

    With --json: {"id", "recipient", "private_file", "public_file"}
    """
    from datastore.errors import AlreadyExists, DatastoreError
    from datastore.files import RealFiles
    from datastore.keys import write_kek_file
    from datastore.recipients import new_recovery_key, recipient_text, recovery_text

    key = new_recovery_key(os.urandom)
    word = recipient_text(key.recipient)
    private = out / RECOVERY_KEY_FILE
    public = out / RECIPIENT_FILE
    files = RealFiles()
    try:
        if files.exists(str(public)):
            raise AlreadyExists(str(public))
        write_kek_file(files, str(private), recovery_text(key))
        write_kek_file(files, str(public), f"# Recipient of Watchword backups; no secret.\n{word}\n")
    except DatastoreError as error:
        raise InvalidArgument(str(error), field="out") from error
    document = {"id": key.id, "recipient": word, "private_file": str(private), "public_file": str(public)}
    session.output.answer(document, word)
    session.output.note(f"move {private} to a safe place: it opens every backup that is made for this recipient")
    return ExitCode.OK
