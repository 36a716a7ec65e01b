"""`watchword setup`, `join`, `restart`, `drain`, `leave` and `kit …`: what root runs on an installed machine."""

import contextlib
import shutil
from collections.abc import Iterator
from enum import StrEnum
from pathlib import Path
from typing import TYPE_CHECKING, Annotated

import typer

from tools.install.container_advice import INSTEAD_OF_TOPIC, JOINS_BY_ITSELF
from tools.nodes.commands import LocationOption
from tools.output import ExitCode
from tools.prompt import ask_to_confirm, is_interactive
from tools.session import Session, command, group
from watchword.errors import FailedPrecondition, InvalidArgument
from watchword.paths import exists

if TYPE_CHECKING:
    from agent.machine.host import Host

kit = group("kit", "The recovery kit, which restores a cluster from its backups.")
KitArgument = Annotated[Path, typer.Argument(metavar="KIT", help="The kit's file.", show_default=False)]


class Topic(StrEnum):
    WEB = "web"
    DIRECTORY = "directory"
    MAIL = "mail"
    GATEWAY = "gateway"
    BACKUPS = "backups"
    ADMINISTRATOR = "administrator"
    TPM = "tpm"


def register(app: typer.Typer) -> None:
    for function in (setup, join, restart, drain, leave):
        command(app, function.__name__)(function)
    app.add_typer(kit)


@contextlib.contextmanager
def _lock_machine_for_change(*, fits_containers: bool = False, topic: Topic | None = None) -> Iterator[Host]:
    """This machine, for one command at a time. Errors of the node's files become errors of the command."""
    from agent.machine import host
    from cluster.node.errors import NodeError
    from datastore.errors import DatastoreError

    here = host.this_host()
    if here.container and not fits_containers:
        advice = INSTEAD_OF_TOPIC[topic] if topic else JOINS_BY_ITSELF
        raise FailedPrecondition("this command is for installed machines", reason="NOT_INSTALLED", advice=advice)
    try:
        with here.changing():
            yield here
    except (NodeError, DatastoreError) as error:
        raise FailedPrecondition(error.problem, reason="NODE_FILES", advice=error.advice) from error
    except OSError as error:
        what = f"{error.filename or 'a file'} can't be used ({error.strerror})"
        raise FailedPrecondition(what, reason="NODE_FILES", advice="fix this, and run the command again") from error


@contextlib.contextmanager
def _resumable(session: Session, words: str) -> Iterator[None]:
    """After Ctrl-C or Ctrl-D, say how to go on."""
    from asyncio import CancelledError

    try:
        yield
    except KeyboardInterrupt, EOFError, CancelledError:
        session.output.note("")
        session.output.note(f"Interrupted. To continue, run `watchword {words}` again.")
        raise typer.Exit(ExitCode.INTERRUPTED) from None


async def setup(
    session: Session,
    topic: Annotated[
        Topic | None,
        typer.Argument(
            metavar="[TOPIC]",
            help="Add one topic to an existing cluster: web, directory, mail, gateway, backups, administrator or tpm.",
            show_default=False,
        ),
    ] = None,
    answers: Annotated[
        Path | None,
        typer.Option(metavar="FILE", help="Take the answers from a TOML file: see docs/setup.md.", show_default=False),
    ] = None,
    location: LocationOption = None,
) -> ExitCode:
    """Create a cluster on this machine, and start its services.

    It asks about the web name, the directory, email, the first gateway, backups and your own account, and tests each
    answer. After you confirm a summary, it prints your setup link, what to enter at the gateway, the recovery
    kit's passphrase, and the command for any other machines. If it is interrupted, run it again, to continue or start
    over. It never changes an existing cluster, unless you name a topic. The topic tpm seals this machine's
    key-encryption key with a TPM that was added later.

    Exit codes: 1 if this machine belongs to a cluster; 2 if an answer in the file is wrong.

    With --json: {"administrator": {"user_id", "url", "console"}, "gateway": {"name", "servers", "secret"}, "kit",
    "passphrase", "join"}; "join" is null for a site of one machine
    """
    from agent.machine import sealing
    from tools.install import setup as steps
    from tools.install.dialog import Dialog
    from tools.nodes.joining import checked_location

    if topic is not None and location is not None:
        raise InvalidArgument("--location is for a new cluster", advice="use `watchword machine set NAME --location`")
    with _lock_machine_for_change(topic=topic) as host, _resumable(session, f"setup {topic}" if topic else "setup"):
        if topic is None:
            host.check_free_for(steps.COMMAND)
            return await steps.set_up(host, Dialog(session.output, answers), checked_location(location))
        if topic is not Topic.TPM:
            host.check_not_trial()  # its questions send test emails, and write to the backup folder
            return await steps.add_topic(session, host, Dialog(session.output, answers), topic)
        sealing.seal_stored(host)
    session.output.answer({"sealed": True}, "The TPM has sealed the key-encryption key, and its file is erased.")
    return ExitCode.OK


async def join(
    session: Session,
    server: Annotated[str, typer.Argument(metavar="HOST", help="A machine of the cluster.", show_default=False)],
    code: Annotated[
        str | None,
        typer.Argument(metavar="[CODE]", help="The join code. If omitted, it is asked for.", show_default=False),
    ] = None,
    name: Annotated[
        str,
        typer.Option("--name", metavar="NAME", help="This machine's name. Default: its host name.", show_default=False),
    ] = "",
    host: Annotated[
        str,
        typer.Option(
            "--host",
            metavar="HOST",
            help="How the others reach this machine. Default: its full name, or else its IP address.",
            show_default=False,
        ),
    ] = "",
    location: LocationOption = None,
) -> ExitCode:
    """Add this machine to a cluster, and start its services.

    `watchword setup` prints this command with a code, and so does `watchword machine code`. If it is interrupted, run
    it again.

    Exit codes: 1 if the code is used or expired, if the name is taken, or if this machine belongs to a cluster; 3 if
    HOST does not answer.

    With --json: {"name", "nodes", "services"}
    """
    from tools.install import join as steps

    with _lock_machine_for_change() as here, _resumable(session, "join"):
        name = name or here.name()
        host = host or here.address()
        return await steps.join(here, server, code, name, host, session.output, location or "")


async def restart(
    session: Session,
    force: Annotated[bool, typer.Option("--force", help="Restart even if sign-ins stop meanwhile.")] = False,
) -> ExitCode:
    """Restart this machine's node and services without failed sign-ins.

    It waits until the other nodes can do without this one, and returns when this one serves again. The package runs it
    after an upgrade. Restart one machine at a time.

    Exit codes: 3 if another node stays offline or drained for two minutes, or if this one does not come back.

    With --json: {"restarted"}, with the names of the units
    """
    from tools.install import maintenance

    with _lock_machine_for_change() as host:
        return await maintenance.restart(host, session.output, force=force)


async def drain(
    session: Session,
    wait: Annotated[
        int, typer.Option(metavar="MINUTES", min=0, max=1440, help="How long to wait until it can be spared.")
    ] = 30,
    hold: Annotated[
        int, typer.Option(metavar="MINUTES", min=1, max=60, help="How long the drain lasts without a reboot.")
    ] = 15,
    cancel: Annotated[bool, typer.Option("--cancel", help="End this machine's drain now.")] = False,
) -> ExitCode:
    """Prepare this machine for a reboot without failed sign-ins.

    It waits until the other machines can do without this one, and hands over leadership and the floating address. Only
    one machine is drained at a time, so a patch tool may run this on all at once. The drain ends when the machine
    serves again after its reboot.

    Exit codes: 0 only if the machine may be stopped; 3 if it can't be spared within the time; 1 if it has no agent, or
    if some nodes are too old for it.

    With --json: {"name", "until_ms", "interrupted"}, with the services that no other machine has, and "node" in a
    cluster of fewer than three; with --cancel {"was_drained"}

    For example: watchword drain && systemctl reboot
    """
    from tools.install import drain as steps

    with _lock_machine_for_change() as host:
        if cancel:
            return await steps.cancel(host, session.output)
        return await steps.drain(host, session.output, wait_s=60 * wait, for_s=60 * hold)


async def leave(
    session: Session,
    yes: Annotated[bool, typer.Option("--yes", help="Do not ask for a confirmation.")] = False,
    force: Annotated[
        bool, typer.Option("--force", help="Stop this machine even if the cluster can't remove it.")
    ] = False,
) -> ExitCode:
    """Remove this machine from its cluster, and stop its services.

    Its data and keys are renamed, not deleted. It can then join again, or set up another cluster. A rehearsal
    (`watchword restore --trial`) is ended, and its data and keys are erased. If the node has the last audit trail of a
    period, the command warns before it asks. A container then waits for a restore, or joins at its next start.

    Exit codes: 1 if you did not confirm, or if the other nodes would have no majority; 3 if the cluster has no quorum.

    With --json: {"name", "removed", "kept"} and any "warnings"
    """
    from tools.install import maintenance

    with _lock_machine_for_change(fits_containers=True) as host:
        question = f"Remove {host.name()} from its cluster? If it is the only node, all sign-ins stop."
        if host.is_trial:
            question = f"End the rehearsal on {host.name()}, and erase its data and keys?"
        trail = await maintenance.own_last_trail(host)
        trail.warn(session.output, will_ask=not yes and is_interactive())
        if host.is_member and not ask_to_confirm(question, yes):
            session.output.note("Nothing was changed.")
            return ExitCode.REJECTED
        return await maintenance.leave(host, session.output, trail, force=force)


@command(kit, "create")
async def create(
    session: Session,
    former: Annotated[
        Path | None,
        typer.Option(
            "--from",
            metavar="KIT",
            help="The former kit, whose root key and recovery key are kept. It asks for the passphrase.",
            show_default=False,
        ),
    ] = None,
    offsite_account: Annotated[
        str,
        typer.Option(
            metavar="NAME",
            help="An access key ID or SFTP user that may only read the off-site copies.",
            show_default=False,
        ),
    ] = "",
    offsite_secret: Annotated[
        Path | None,
        typer.Option(
            metavar="FILE", help="That account's secret key or SSH key. Default: it is asked for.", show_default=False
        ),
    ] = None,
) -> ExitCode:
    """Write a new recovery kit, and print its passphrase.

    Run it on a machine with a node, when `watchword status` says that it is due. Without --from, the kit gets a new
    recovery key; keep the former kit for as long as you keep its backups. With --from, it keeps the account for
    off-site copies.

    A new kit does not make a lost one useless: see docs/disaster-recovery.md#the-recovery-kit-is-lost.

    With --json: {"file", "passphrase", "has_root_key", "offsite": {"url", "can_write"}, "found_offsite_backup"}
    """
    from tools.install import kit_offsite, kits

    if offsite_secret and not offsite_account:
        return session.output.wrong_use("--offsite-secret needs an account", "add --offsite-account NAME")
    given = kit_offsite.Given(offsite_account, offsite_secret)
    with _lock_machine_for_change(fits_containers=True) as host:
        host.check_not_trial()
        opened = kits.read(former, session.output) if former else None
        async with session.client() as client:
            reader = await kit_offsite.new_reader(client, host, opened, given)
            if former and opened and exists(host.kit) and former.samefile(host.kit):
                kept = shutil.copy(former, host.kit.with_name(f"{opened.client}.txt"))
                session.output.note(f"The former kit is kept as {kept}. Move it away from this machine.")
            made = await kits.create(client, host, opened, reader)
    document = {"file": str(made.file), "passphrase": made.passphrase, "has_root_key": made.has_root_key}
    offsite = {"url": reader.access.options.url, "can_write": reader.can_write} if reader else None
    session.output.answer(
        document | {"offsite": offsite, "found_offsite_backup": reader.has_backup if reader else None}, *made.lines()
    )
    if reader and not reader.has_backup:
        session.output.note(
            "warning: the kit's account finds no backup of this cluster off site; when `watchword status` shows an"
            " off-site copy, check the kit with `watchword drill --kit KIT`"
        )
    if reader and reader.can_write:
        session.output.note("warning: the kit's account can write to the off-site storage; allow it only to read")
    if not made.has_root_key:
        session.output.note("This kit has no root key. A restore doesn't need it, but keep any file that has it.")
    return ExitCode.OK


@command(kit, "verify")
async def verify(session: Session, file: KitArgument) -> ExitCode:
    """Check the stored copy of the recovery kit, and its passphrase.

    This ends the warning in `watchword status`, revokes the certificates of earlier kits, and removes the kit and the
    root key from this machine.

    Exit codes: 1 if this is not the latest kit; 2 if the file is damaged or the passphrase is wrong.

    With --json: {"removed"}, with the paths of the files
    """
    from agent.machine import host
    from tools.install import kits

    async with session.client() as client:
        removed = await kits.verify(client, host.this_host(), file, session.output)
    lines = [f"Removed from this machine: {each}" for each in removed]
    session.output.answer({"removed": list(map(str, removed))}, "This copy opens, and is the latest kit.", *lines)
    session.output.note("Leave no copy of the kit on the machines of the cluster.")
    return ExitCode.OK


@command(kit, "open")
def open_(
    session: Session,
    file: KitArgument,
    out: Annotated[Path, typer.Option("--out", metavar="DIR", help="A new directory.", show_default=False)],
) -> ExitCode:
    """Write the keys and the profile in a recovery kit to files.

    No cluster is needed. The files give full access to the cluster and its backups, so delete them after use.

    With --json: {"directory", "files"}
    """
    from tools.install import kits

    opened = kits.read(file, session.output)
    kits.unpack(opened, out)
    names = sorted(opened.files)
    session.output.answer({"directory": str(out), "files": names}, *(str(out / each) for each in names))
    return ExitCode.OK
