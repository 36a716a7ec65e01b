"""`watchword secret …`: the passwords, keys and files that the site file names."""

import sys
from pathlib import Path
from typing import Annotated

import typer

from tools.output import ExitCode
from tools.prompt import is_interactive, read_secret
from tools.session import Session, command, group
from tools.site.files import read_file
from tools.times import moment
from watchword.errors import InvalidArgument, NotFound
from watchword.paths import is_dir

secret = group("secret", "Passwords, keys and files that the site file names.")

NameArgument = Annotated[str, typer.Argument(metavar="NAME", help='As in "secret:NAME".', show_default=False)]


def register(app: typer.Typer) -> None:
    app.add_typer(secret)


def value_in(path: Path) -> bytes:
    """The value for a file or a folder. Raises InvalidArgument."""
    from frontends.site import folders

    try:
        return folders.pack_folder(path) if is_dir(path) else read_file(path)
    except OSError as error:
        raise InvalidArgument(f"{path} can't be read ({error.strerror})", advice="check its permissions") from error


@command(secret, "set")
async def set_(
    session: Session,
    name: NameArgument,
    file: Annotated[
        Path | None,
        typer.Option(metavar="PATH", help="Store this file or folder, of at most 1 MiB.", show_default=False),
    ] = None,
) -> ExitCode:
    """Store a secret, from a prompt, standard input or a file.

    Services that use it restart, one machine at a time. No command shows it again.

    With --json: {"name"}

    For example: watchword secret set corp-ca --file ca.pem
    """
    from tools.site import changes
    from watchword.parts import CONTENT_BYTES_MAX

    if file is not None:
        value = value_in(file)
    elif is_interactive():
        value = read_secret("secret").encode()
    else:
        value = sys.stdin.buffer.read(CONTENT_BYTES_MAX + 1) if sys.stdin else b""
    if not value.strip():
        raise InvalidArgument("the secret is empty", advice="write it to standard input, or use --file PATH")
    if len(value) > CONTENT_BYTES_MAX:
        raise InvalidArgument("the secret is larger than 1 MiB", advice="store a smaller one")
    async with session.client() as client:
        before = (await client.list_machines()).changed_ms
        await changes.store_secret(client, name, value)
        if (await client.list_machines()).changed_ms != before:
            await changes.wait_until_applied(client, session.output)
    session.output.answer({"name": name}, f'The secret is stored. The site file names it as "secret:{name}".')
    return ExitCode.OK


@command(secret, "list", has_table=True)
async def list_(session: Session) -> ExitCode:
    """List the secrets, without their values.

    With --json: {"secrets": [{"name", "version", "set_ms", "set_by", "services"}]}
    """
    async with session.client() as client:
        found = await client.list_secrets()
    if session.output.as_json:
        fields = ("name", "version", "set_ms", "set_by")
        listed = [{field: getattr(each, field) for field in fields} | {"services": [*each.services]} for each in found]
        session.output.answer({"secrets": listed})
    else:
        rows = [(each.name, " ".join(each.services) or "unused", moment(each.set_ms), each.set_by) for each in found]
        columns = ("SECRET", "READ BY", "SET", "BY")
        session.output.table(columns, rows, columns[:3], empty="There are no secrets yet.")
    return ExitCode.OK


@command(secret, "rotate")
async def rotate(session: Session, name: NameArgument) -> ExitCode:
    """Replace an application's secret, or a generated key.

    An application's new secret is printed once, and its sign-ins fail until you enter it there. A key's previous value
    stays valid, so that users notice nothing. If a key has leaked, rotate it twice.

    With --json: {"name", "secret"}; the secret is null for a key
    """
    from cluster.state.site.records import GENERATED
    from tools.site import changes

    async with session.client() as client:
        found = next((each for each in await client.list_secrets() if each.name == name), None)
        if found is None:
            raise NotFound(f"there is no secret {name}", reason="NO_SUCH_SECRET", advice="see `watchword secret list`")
        is_key = name.startswith(GENERATED)
        if not is_key and not any(use.startswith("applications.") and use.endswith(".secret") for use in found.uses):
            advice = f"change it at its source, then run: watchword secret set {name}"
            raise InvalidArgument(f"Watchword can't generate the secret {name}", advice=advice)
        value = changes.new_value(name)
        await client.set_secret(name, value, found.version)
        shown = None if is_key else value.decode()
        lines = [f"{name} has a new value."] if is_key else ["Enter this secret in the application:", f"  {shown}"]
        session.output.answer({"name": name, "secret": shown}, *lines)
        await changes.wait_until_applied(client, session.output)
    return ExitCode.OK


@command(secret, "remove")
async def remove(session: Session, name: NameArgument) -> ExitCode:
    """Delete a secret that the site file no longer uses.

    With --json: {"name"}
    """
    async with session.client() as client:
        await client.remove_secret(name)
    session.output.answer({"name": name}, f"The secret {name} is deleted.")
    return ExitCode.OK
