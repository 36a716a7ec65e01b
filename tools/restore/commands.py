"""`watchword restore`: makes the first node of a restored cluster."""

from enum import StrEnum
from pathlib import Path
from typing import Annotated

import typer

from agent.machine.volumes import node_directory
from tools.nodes.commands import HostsOption, LocationOption, MetricsOption
from tools.restore.arguments import RestoreArguments
from tools.session import Command, Session, command
from tools.times import moment_ms

COUNTER_JUMP = 20
COUNTER_JUMP_MAX = 100_000

KekOption = Annotated[
    list[Path] | None,
    typer.Option(
        "--kek",
        metavar="FILE",
        help="The cluster's key-encryption key. May be repeated for former keys.",
        show_default=False,
    ),
]

DirectoryOption = Annotated[
    Path | None,
    typer.Option(
        "--dir",
        help="A new or empty directory for the node. Not with --kit.",
        callback=node_directory,
        metavar="NODE_DIR",
        show_default=False,
    ),
]
KitOption = Annotated[
    Path | None,
    typer.Option(
        help="The recovery kit.",
        metavar="FILE",
        show_default=False,
    ),
]
OwnKeyOption = Annotated[
    bool,
    typer.Option(
        "--own-key",
        help="Like --kit, but with the key and the CA certificate of this machine's node. Never after a break-in.",
    ),
]
DryRunOption = Annotated[
    bool,
    typer.Option("--dry-run", help="Only show what would be restored and undone."),
]
BreakInOption = Annotated[
    bool,
    typer.Option(
        "--after-break-in",
        help="With --kit: replace the keys that an intruder may have.",
    ),
]
TrialOption = Annotated[
    bool,
    typer.Option(
        "--trial",
        help="With --kit: rehearse on a spare machine, beside the live site.",
    ),
]
AllowOption = Annotated[
    list[str] | None,
    typer.Option(
        "--allow",
        help="With --trial: an IP address or network that the rehearsal answers, besides loopback. May be repeated.",
        metavar="ADDRESS",
        show_default=False,
    ),
]
SourceArgument = Annotated[
    Path | None,
    typer.Argument(
        metavar="[SOURCE]",
        readable=False,  # root may have to read it as the owner of its folder
        help="A backup, a copy of mfa.data, a stopped node's directory, or a directory of backups and archives. With"
        " --kit, the default is the off-site storage.",
        show_default=False,
    ),
]
AtOption = Annotated[
    str | None,
    typer.Option(
        help="Restore to this point in time, such as 2026-03-01T02:30:00Z.", metavar="TIME", show_default=False
    ),
]
IndexOption = Annotated[
    int | None, typer.Option(help="Restore the state after this log entry.", metavar="N", min=1, show_default=False)
]
CounterJumpOption = Annotated[
    int,
    typer.Option(
        help="How many codes of each counter-based (hotp) token to skip.", metavar="N", min=0, max=COUNTER_JUMP_MAX
    ),
]
EarlierClockOption = Annotated[
    bool,
    typer.Option(
        "--accept-earlier-clock", help="Restore even if this machine's clock is behind the data. Check the clock first."
    ),
]
StoppedAtOption = Annotated[
    str | None,
    typer.Option(
        help="The former nodes have not run since this time, so authenticator apps need not wait. If that is false,"
        " their last codes work once more.",
        metavar="TIME",
        show_default=False,
    ),
]
KeepCodesOption = Annotated[
    bool,
    typer.Option(
        "--unsafe-keep-one-time-codes",
        help="Keep recovery codes and bypasses. Codes used after the backup become valid again.",
    ),
]
RecoveryKeyOption = Annotated[
    Path | None,
    typer.Option(
        help="A recovery key that decrypts the source.",
        metavar="FILE",
        show_default=False,
    ),
]
WriteKekOption = Annotated[
    Path | None,
    typer.Option(
        help="A new file for the new key-encryption key, outside of NODE_DIR. Required with --recovery-key alone.",
        metavar="FILE",
        show_default=False,
    ),
]
NodeNameOption = Annotated[
    str | None,
    typer.Option(
        help="The node's name.",
        metavar="NAME",
        show_default=False,
    ),
]
NodeAddressOption = Annotated[
    str | None,
    typer.Option(
        help="The node's address for clients.",
        metavar="HOST:PORT",
        show_default=False,
    ),
]
PeerOption = Annotated[
    str | None,
    typer.Option(
        help="The node's address for other nodes.",
        metavar="HOST:PORT",
        show_default=False,
    ),
]
OperatorOption = Annotated[
    str | None,
    typer.Option(
        help="Write a profile with a new certificate for this operator to NODE_DIR, even if it was revoked later.",
        metavar="NAME",
        show_default=False,
    ),
]
IncarnationOption = Annotated[
    int | None,
    typer.Option(
        help="The number of the new incarnation. Needed only if an earlier restore has left no trace here.",
        metavar="N",
        min=2,
        max=2**31 - 1,
        show_default=False,
    ),
]


class RecoveryKeyFiles(StrEnum):
    USE = "use"
    SKIP = "skip"


StoredBeforeOption = Annotated[
    str | None,
    typer.Option(
        help="Use only off-site copies that were stored before this time.", metavar="TIME", show_default=False
    ),
]
FromIncarnationOption = Annotated[
    str, typer.Option(help="Restore this history, if the command lists several.", metavar="ID", show_default=False)
]
AlthoughRunningOption = Annotated[
    bool, typer.Option("--although-running", help="With --kit: restore even if the old site still runs.")
]
RecoveryKeyFilesOption = Annotated[
    RecoveryKeyFiles | None,
    typer.Option(
        help="What to do with files that only the recovery key opens, which may be forged.", show_default=False
    ),
]

OnlyThisSourceOption = Annotated[
    bool,
    typer.Option("--only-this-source", help="Go back to this data, even if another place has later changes."),
]
UndoRevocationsOption = Annotated[
    list[str] | None,
    typer.Option(
        "--undo-revocations-by",
        help="Undo the later revocations of this caller, such as hr, key/hr, person/anna, unknown or all, or only"
        " those of one kind, as in hr:user_deleted. A reported loss stays unless phone_lost or all is named. May be"
        " repeated.",
        metavar="CALLER[:KIND]",
        show_default=False,
    ),
]
KeepRevocationsOption = Annotated[
    bool,
    typer.Option("--keep-revocations", help="Keep all later revocations in force without asking, however many."),
]


OPTION_GROUPS = {
    "Kind of restore": "--dry-run --trial --allow --after-break-in --although-running",
    "Keys": "--kit --own-key --kek --recovery-key --write-kek",
    "Data to restore": "--at --index --only-this-source --from-incarnation --stored-before --recovery-key-files",
    "Later revocations": "--undo-revocations-by --keep-revocations",
    "Protection against reused codes": (
        "--stopped-at --counter-jump --accept-earlier-clock --unsafe-keep-one-time-codes"
    ),
    "New node": "--dir --name --address --peer-address --metrics-address --host --location --operator --incarnation",
}


class _CommandWithOptionGroups(Command):
    option_groups = OPTION_GROUPS


def parse_stop(stopped_at: str | None) -> int | None:
    """Parse --stopped-at. An empty text, as from an unset variable of a script, states nothing."""
    return moment_ms("stopped-at", stopped_at, zone=True) if stopped_at else None


def register(app: typer.Typer) -> None:
    command(app, "restore", cls=_CommandWithOptionGroups)(restore)


def restore(
    session: Session,
    source: SourceArgument = None,
    directory: DirectoryOption = None,
    kit: KitOption = None,
    own_key: OwnKeyOption = False,
    dry_run: DryRunOption = False,
    after_break_in: BreakInOption = False,
    although_running: AlthoughRunningOption = False,
    trial: TrialOption = False,
    allow: AllowOption = None,
    at: AtOption = None,
    index: IndexOption = None,
    stopped_at: StoppedAtOption = None,
    counter_jump: CounterJumpOption = COUNTER_JUMP,
    accept_earlier_clock: EarlierClockOption = False,
    unsafe_keep_one_time_codes: KeepCodesOption = False,
    kek: KekOption = None,
    recovery_key: RecoveryKeyOption = None,
    write_kek: WriteKekOption = None,
    name: NodeNameOption = None,
    address: NodeAddressOption = None,
    peer_address: PeerOption = None,
    metrics_address: MetricsOption = None,
    hosts: HostsOption = None,
    location: LocationOption = None,
    operator: OperatorOption = None,
    incarnation: IncarnationOption = None,
    stored_before: StoredBeforeOption = None,
    from_incarnation: FromIncarnationOption = "",
    recovery_key_files: RecoveryKeyFilesOption = None,
    only_this_source: OnlyThisSourceOption = False,
    undone_callers: UndoRevocationsOption = None,
    keep_revocations: KeepRevocationsOption = False,
) -> int:
    """Restore the cluster from a backup, as its first node.

    Begin with --dry-run, before you stop anything. It reads and checks the same data, and changes nothing.

    With --kit, or in a container, it also starts the node and all services. With --dir, you start the node yourself.
    Later revocations stay in force. docs/restore.md has the steps, and docs/backup-reference.md the details.

    Exit codes: 1 if the source is incomplete or damaged, if another place has later changes, if many revocations need
    an answer, or if the old site is running; 2 for a usage error; 3 for a wrong key; 4 if the source is from a newer
    release. In these cases, no node is created. A rehearsal also exits with 1 if one of its checks fails.

    With --json: an object that docs/backup-reference.md describes

    For example: watchword restore --kit watchword-recovery-kit.txt /mnt/backups
    """
    from tools.restore.restore_run import restore_command

    asked = RestoreArguments(
        source=source,
        directory=directory,
        at_ms=None if at is None else moment_ms("at", at, zone=True),
        index=index,
        counter_jump=counter_jump,
        accept_earlier_clock=accept_earlier_clock,
        keep_one_time_codes=unsafe_keep_one_time_codes,
        keks=tuple(kek or ()),
        recovery_key=recovery_key,
        write_kek=write_kek,
        name=name,
        address=address,
        peer_address=peer_address,
        metrics_address=metrics_address,
        hosts=tuple(hosts or ()),
        operator=operator,
        incarnation=incarnation or 0,
        location=location or "",
        after_break_in=after_break_in,
        although_running=although_running,
        trial=trial,
        allowed=tuple(allow or ()),
        stored_before_ms=None if stored_before is None else moment_ms("stored-before", stored_before, zone=True),
        stopped_ms=parse_stop(stopped_at),
        from_incarnation=from_incarnation,
        recovery_key_files=recovery_key_files or "",
        kit=kit,
        own_key=own_key,
        dry_run=dry_run,
        only_this_source=only_this_source,
        undone_callers=tuple(undone_callers or ()),
        keep_revocations=keep_revocations,
    )
    return restore_command(session, asked)
