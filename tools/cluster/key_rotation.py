"""`watchword key new`, `key list` and `key rotate`: online rotation of the keys that encrypt the nodes' files."""

import asyncio
import os
import time
from pathlib import Path
from typing import TYPE_CHECKING, Annotated

import typer

from cluster.services.problems.nodes import describe_awaited_nodes, rotation_line
from tools.cluster.key_view import key_document
from tools.output import ExitCode
from tools.progress import Progress
from tools.session import Session, command
from tools.times import moment, seconds_option
from watchword.errors import InvalidArgument, Unavailable

if TYPE_CHECKING:
    from watchword.client import Client
    from watchword.v1.keys_pb2 import KeyStatus

COLUMNS = ("NODE", "DATA KEY", "KEY-ENCRYPTION KEYS HELD", "DONE")
LOOK_S = 0.5


def register(keys: typer.Typer) -> None:
    command(keys, "new")(new)
    command(keys, "list", has_table=True)(list_keys)
    command(keys, "rotate")(rotate)


def new(
    session: Session,
    file: Annotated[Path, typer.Argument(metavar="FILE", help="A new file, of mode 0600.", show_default=False)],
) -> ExitCode:
    """Write a new key-encryption key to a file.

    Copy the file to every node over a secure channel, store it on a different disk than the data, and set next_kek to
    it in each node's configuration. Then run `watchword key rotate --kek FILE`. No cluster is needed for this command.

    With --json: {"kek_id", "file"}
    """
    from datastore.errors import DatastoreError
    from datastore.files import RealFiles
    from datastore.keys import key_text, new_kek, write_kek_file

    kek = new_kek(os.urandom)
    try:
        write_kek_file(RealFiles(), str(file), key_text(kek))
    except DatastoreError as error:
        raise InvalidArgument(str(error), field="file") from error
    session.output.answer({"kek_id": kek.id, "file": str(file)}, kek.id)
    session.output.note(
        f'copy it to every node, add next_kek = "file:…" to each configuration, then: watchword key rotate --kek {file}'
    )
    return ExitCode.OK


async def list_keys(session: Session) -> ExitCode:
    """Show which keys each node uses, by number and id.

    With --json: {"number", "kek_id", "previous_kek_id", "retired_kek_id", "rotated_by", "rotated_ms", "done", "nodes":
    [{"id", "member_id", "data_key_number", "kek_ids", "done"}]}
    """
    async with session.client() as client:
        keys = await client.get_keys()
    if session.output.as_json:
        session.output.answer(key_document(keys))
        return ExitCode.OK
    since = f" since {moment(keys.rotated_ms)}" if keys.number else ""
    session.output.answer({}, f"key-encryption key {keys.kek_id}, data key {keys.number}{since}")
    rows = [
        (node.id, str(node.data_key_number), " ".join(node.kek_ids), "yes" if node.done else "no")
        for node in keys.nodes
    ]
    session.output.table(COLUMNS, rows)
    if line := rotation_line(keys):
        session.output.note(line)
    return ExitCode.OK


async def rotate(
    session: Session,
    kek: Annotated[
        Path | None,
        typer.Option(
            "--kek",
            metavar="FILE",
            help="Change to this key-encryption key, which every node must have. Only its id is sent.",
            show_default=False,
        ),
    ] = None,
    wait: Annotated[
        int,
        typer.Option(
            metavar="DURATION",
            help="How long to wait for the nodes: 10m, or a number of seconds. Default: 2m.",
            parser=seconds_option("--wait", 0, 86_400),
            show_default=False,
        ),
    ] = 120,
) -> ExitCode:
    """Rotate the encryption keys of all nodes without downtime.

    Every node generates a new data key. With --kek, all nodes also switch to a new key-encryption key and re-encrypt
    their existing files. The command is refused if a node lacks that key, or if another rotation is in progress.

    Exit codes: 0 once every node uses the new key; 3 if a node has not switched within --wait. That node switches when
    it is back online; check with `watchword key list`.

    With --json: what `watchword key list` answers

    For example: watchword key rotate --kek /mnt/keys/next.key
    """
    kek_id = _id_of(kek) if kek is not None else ""
    async with session.client() as client:
        keys = await client.rotate_keys(kek_id)
        session.output.note(f"started: {rotation_line(keys) or 'every node uses the new key'}")
        keys = await _wait_for_rotation(client, keys, wait)
    if keys.done:
        done = f"every node uses data key {keys.number}"
        if kek_id:
            done = f"every node uses key-encryption key {keys.kek_id}"
        session.output.answer(key_document(keys), done)
        if line := rotation_line(keys):
            session.output.note(line)
        return ExitCode.OK
    session.output.answer(
        key_document(keys),
        f"not complete: it waits for {describe_awaited_nodes(keys)}, and continues by itself once all nodes run",
    )
    session.output.note("start the nodes that are down, or remove those that are lost; `watchword key list` shows them")
    return ExitCode.NO_ANSWER


async def _wait_for_rotation(client: Client, keys: KeyStatus, wait_s: int) -> KeyStatus:
    """Wait until every node uses the new key or the timeout expires, and return the status."""
    until = time.monotonic() + wait_s
    with Progress("nodes with the new key") as progress:
        while not keys.done and time.monotonic() < until:
            progress.part(sum(node.done for node in keys.nodes), len(keys.nodes))
            await asyncio.sleep(LOOK_S)
            try:
                keys = await client.get_keys()
            except Unavailable:
                continue  # the rotation continues regardless
    return keys


def _id_of(file: Path) -> str:
    from datastore.errors import DatastoreError
    from datastore.files import RealFiles
    from datastore.keys import load_kek

    try:
        return load_kek(f"file:{file.absolute()}", RealFiles()).id
    except DatastoreError as error:
        raise InvalidArgument(str(error), field="kek") from error
