"""`watchword backup …`: create, verify, list and prune backups of the cluster."""

import errno
from pathlib import Path
from typing import TYPE_CHECKING, Annotated

import typer

from tools.backup.archives import FolderArgument, folder_or_default
from tools.kek_source import KekOption
from tools.output import ExitCode, is_terminal
from tools.session import EndpointOption, Session, command, group
from watchword.errors import InvalidArgument
from watchword.plurals import counted

if TYPE_CHECKING:
    from datastore.backups.files import BackupFiles
    from tools.backup.listing import DirectoryPruningPlan, ListedBackup

backups = group("backup", "Create, verify, list and prune backups.")


def register(app: typer.Typer) -> None:
    app.add_typer(backups)


@command(backups, "create")
async def create(
    session: Session,
    target: Annotated[
        str | None,
        typer.Argument(
            metavar="[FILE|DIR]",
            help=(
                "A new file, an existing directory in which it is named automatically, or - for standard output. "
                "Default: the site's backup folder."
            ),
            show_default=False,
        ),
    ] = None,
    recipient: Annotated[
        list[str] | None,
        typer.Option(
            "--recipient",
            metavar="KEY",
            help=(
                "A public recovery key (recovery.pub, or its contents) whose private key can also decrypt the "
                "backup. May be repeated."
            ),
            show_default=False,
        ),
    ] = None,
    kek: KekOption = None,
    without_key: Annotated[
        bool,
        typer.Option("--without-key", help="Do not decrypt the backup here; only compare it with the node's checksum."),
    ] = False,
    replace: Annotated[bool, typer.Option("--replace", help="Replace FILE if it exists.")] = False,
    endpoint: EndpointOption = None,
) -> ExitCode:
    """Back up the running cluster and verify the backup.

    The backup contains the whole state of the cluster, but not the audit trail. It is encrypted with the key-encryption
    key, which is not included: keep a copy of that key elsewhere. The site's recovery keys open it too.

    The saved file is compared with what the node sent, and is decrypted if a key is available. A failed backup leaves
    no file behind.

    Exit codes: 3 if no node can create a backup now; 4 if the backup is incomplete or cannot be saved.

    With --json: {"file", "size_bytes", "sha256", "verified", "cluster_id", "incarnation", "index", "term", "created",
    "users", "tokens", "schema", "digest", "opens_under"}; "verified" is "opened" or "compared"

    For example: watchword backup create /mnt/backups/ --recipient recovery.pub
    """
    from tools.backup import creation, default_folder
    from tools.backup.incoming_backup import resolve_backup_target
    from tools.kek_source import found_keys

    if without_key and kek:
        raise InvalidArgument("--without-key and --kek cannot be combined", field="kek", advice="use one of them")
    if target == "-" and (is_terminal() or session.output.as_json):
        what = "a backup can't be written to a terminal, or mixed with --json"
        raise InvalidArgument(what, field="FILE|DIR", advice="pipe it to a program without --json, or name a file")
    if target is None:
        target = f"{await default_folder.find_site_folder(session, endpoint)}/"
    place = None if target == "-" else resolve_backup_target(target, replace=replace)
    recipients = creation.load_recipient_texts(recipient or [])
    keys = None if without_key else found_keys(session, kek)
    async with session.client(endpoint=endpoint) as client:
        await creation.back_up(client, place, recipients, keys, session.output)
    return ExitCode.OK


@command(backups, "verify")
def verify(
    session: Session,
    file: Annotated[
        Path,
        typer.Argument(
            metavar="FILE|DIR",
            readable=False,  # root may have to read it as the owner of its folder
            help="A backup, a copy of mfa.data, or a directory of backups and archives.",
            show_default=False,
        ),
    ],
    kek: KekOption = None,
) -> int:
    """Check that a backup is complete and intact.

    Reads the whole file and checks every record. No cluster is needed. A successful check is recorded in FILE.verified
    for `watchword backup list`. A directory is checked as by `watchword archive verify`.

    Exit codes: 0 if the backup is intact; 1 if it is not; 2 for a usage error; 3 for a wrong key; 4 if it is from a
    newer release.

    With --json: {"ok", "cluster_id", "incarnation", "index", "term", "created", "users", "tokens", "schema", "digest"},
    and "error" (DAMAGED, FOREIGN_FILE, DATA_REFUSED, WRONG_KEY or NEWER_FORMAT) and "message" if it is not good
    """
    from datastore.errors import DatastoreError
    from datastore.folder_owner import is_folder
    from tools.backup.archives import verify_directory
    from tools.backup.verification import note_verification, verify_backup
    from tools.kek_source import required_keys
    from tools.times import moment

    if is_folder(file):
        return verify_directory(session, file, kek)
    keys = required_keys(session, kek)
    try:
        verdict = verify_backup(file, keys)
    except DatastoreError as error:
        raise InvalidArgument(str(error), field="FILE", advice="") from error
    document = verdict.document()
    if verdict.checked is None:
        session.output.answer(document, f"not good: {verdict.what}")
        return verdict.code
    session.output.answer(
        document,
        (
            f"good: {counted(document['users'], 'user')}, {counted(document['tokens'], 'token')}, up to"
            f" entry {document['index']}"
        ),
        f"cluster {document['cluster_id']}, incarnation {document['incarnation']}, made {moment(document['created'])}",
        f"state digest {document['digest']}",
    )
    if not note_verification(file, document["digest"], opened=True):
        session.output.note(
            f"{file}.verified cannot be written: `watchword backup list` will not show that it was verified"
        )
    return verdict.code


COLUMNS = ("FILE", "AGE", "ENTRY", "CLUSTER", "INCARNATION", "BYTES", "VERIFIED", "CREATED")
CORE_COLUMNS = ("FILE", "AGE", "VERIFIED")


@command(backups, "list", has_table=True)
def list_(session: Session, directory: FolderArgument = None) -> ExitCode:
    """List the backups in a directory, newest first.

    VERIFIED is "opened" if the backup was decrypted and all records were read, "compared" if it was compared with the
    node's checksum, and "made" if only the node that created it has verified it. It is "damaged" if a node has
    found that since. No key is needed.

    With --json: {"directory", "backups": [{"file", "cluster_id", "incarnation", "index", "created", "age_seconds",
    "size_bytes", "verified", "verified_ms", "damaged"}], "archives": what `watchword archive list` answers}
    """
    from tools.backup.archives import list_incarnations, print_archives
    from tools.backup.listing import list_backups
    from tools.times import duration, moment, now_ms

    directory = folder_or_default(session, directory)
    now = now_ms()
    backups_found = list_backups(_open_directory(directory), directory)
    if session.output.as_json:
        documents = [each.document(now) for each in backups_found]
        archives = [each for each in list_incarnations(directory) if each["archives"]]
        session.output.answer({"directory": str(directory), "backups": documents, "archives": archives})
        return ExitCode.OK
    rows = [
        (
            Path(backup.path).name,
            duration(max(0, now - backup.made_ms)),
            str(backup.index),
            backup.identity.cluster_id[:8],
            str(backup.identity.incarnation_counter),
            str(backup.size_bytes),
            _describe_verification(backup, now),
            moment(backup.made_ms),
        )
        for backup in backups_found
    ]
    session.output.table(COLUMNS, rows, CORE_COLUMNS, empty=f"no backups in {directory.absolute()}")
    print_archives(session, [each for each in list_incarnations(directory) if each["archives"]])
    return ExitCode.OK


def _describe_verification(backup: ListedBackup, now_ms: int) -> str:
    """Describe how and when a backup was verified. The text is shorter on a terminal, so that file names fit."""
    from tools.times import duration, moment

    if not backup.verification_method:
        return "damaged" if backup.damaged else ""
    at_ms = backup.verified_ms or 0
    when = f"{duration(max(0, now_ms - at_ms))} ago" if is_terminal() else moment(at_ms)
    return f"{backup.verification_method} {when}"


PruneKekOption = Annotated[
    list[Path] | None,
    typer.Option(
        "--kek",
        help="Check the backups and archive files by decrypting them with this key. May be repeated.",
        metavar="FILE",
        show_default=False,
    ),
]


@command(backups, "prune")
def prune(
    session: Session,
    directory: FolderArgument = None,
    keep_hourly: Annotated[int | None, typer.Option(metavar="N", min=0, help="Keep N hourly backups.")] = None,
    keep_daily: Annotated[int | None, typer.Option(metavar="N", min=0, help="Keep N daily backups.")] = None,
    keep_weekly: Annotated[int | None, typer.Option(metavar="N", min=0, help="Keep N weekly backups.")] = None,
    keep_monthly: Annotated[int | None, typer.Option(metavar="N", min=0, help="Keep N monthly backups.")] = None,
    kek: PruneKekOption = None,
    dry_run: Annotated[bool, typer.Option("--dry-run", help="Only print what would be removed.")] = False,
    yes: Annotated[bool, typer.Option("--yes", help="Do not ask before keeping less than the site does.")] = False,
) -> ExitCode:
    """Delete old backups according to a retention policy.

    By default, it keeps what the site keeps, as the nodes or the newest backup's record say. Without scheduled backups,
    that is 24 hourly, 7 daily, 4 weekly and 12 monthly backups. With any --keep option, the others are 0, and keeping
    less than the site needs a confirmation. Periods without a backup do not count. A few more are kept, so that a
    restore reaches back over the longest period. All files are checked first, and only an intact one replaces another.
    Without --kek, a backup is checked by its recorded checksum, and archive files can't be checked. The newest intact
    backup is always kept.

    Unneeded archive files and partial files more than a day old are also deleted. Other files are left alone, and
    so are backups that you have named yourself. The nodes prune the site's folder themselves, and report a loss if
    this command keeps less there than they do.

    Exit codes: 1 if keeping less was not confirmed, or the site's retention is not known.

    With --json: {"directory", "dry_run", "kept": [FILE], "removed": [FILE], "newest_verified": [FILE], "unverified":
    [CLUSTER_ID], "archives_removed": [FILE], "reasons": {FILE: TEXT}}
    """
    from cluster.node.backup.pruning import delete_planned
    from datastore.backups.retention import KeepNumbers
    from datastore.errors import DatastoreError
    from tools.backup import listing
    from tools.backup.incoming_backup import NotStored
    from tools.backup.site_retention import choose_retention, describe_retention
    from tools.kek_source import required_keys
    from tools.long_work import exit_if_stalled
    from tools.times import now_ms

    numbers = (keep_hourly, keep_daily, keep_weekly, keep_monthly)
    given = None if all(each is None for each in numbers) else KeepNumbers(*(each or 0 for each in numbers))
    directory = folder_or_default(session, directory)
    keys = required_keys(session, kek) if kek else None
    try:
        with exit_if_stalled(session.output, ExitCode.UNEXPECTED):
            files = _open_directory(directory)
            listed = listing.list_backups(files, directory)
        keep = choose_retention(session, listed, given, is_confirmed=yes or dry_run)
        if keep is None:
            session.output.note("Nothing was changed.")
            return ExitCode.REJECTED
        if given is None:
            session.output.note(f"Keeping {describe_retention(keep)} backups.")
        with exit_if_stalled(session.output, ExitCode.UNEXPECTED):
            plan = listing.plan_directory(files, directory, listed, keep, keys)
            if not dry_run:
                delete_planned(files, str(directory), plan.reasons)
                for path in listing.find_leftover_files(files, directory, now_ms()):
                    files.remove(path)
    except DatastoreError as error:
        raise NotStored(str(error)) from error
    _print_pruning(session, directory, listed, plan, dry_run=dry_run)
    return ExitCode.OK


def _print_pruning(
    session: Session, directory: Path, listed: list[ListedBackup], plan: DirectoryPruningPlan, *, dry_run: bool
) -> None:
    from datastore.backups.listing import BACKUP_SUFFIX
    from datastore.backups.retention import Reason

    deleted = [path for path, reason in plan.reasons.items() if reason.deletes]
    removed = [path for path in deleted if path.endswith(BACKUP_SUFFIX)]
    archives = [path for path in deleted if not path.endswith(BACKUP_SUFFIX)]
    kept = [backup.path for backup in listed if backup.path not in removed]
    document = {
        "directory": str(directory),
        "dry_run": dry_run,
        "kept": kept,
        "removed": removed,
        "newest_verified": plan.newest_verified,
        "unverified": plan.unverified,
        "archives_removed": archives,
        "reasons": {path: reason.value for path, reason in plan.reasons.items()},
    }
    verb = "would remove" if dry_run else "removed"
    lines = [f"{verb} {path}: {plan.reasons[path].value}" for path in removed]
    if archives:
        lines.append(f"{verb} {len(archives)} archive files that no backup needs any more")
    session.output.answer(document, *lines, f"kept {len(kept)}, {verb} {len(removed)}")
    if {Reason.AFTER_UNCHECKED, Reason.DOUBTFUL} & {*plan.reasons.values()}:
        session.output.note(
            "some backups were kept because files are damaged, misdated or unchecked: --json gives the reasons, and"
            " --kek checks the files of that key"
        )
    for cluster_id in plan.in_doubt:
        session.output.note(
            f"several incarnations of cluster {cluster_id} may be in use, so each keeps its own backups"
        )
    for cluster_id in plan.unverified:
        session.output.note(
            f"no backup of cluster {cluster_id} was removed, since none is known to be good: verify one with"
            " `watchword backup verify FILE`"
        )


def _open_directory(directory: Path) -> BackupFiles:
    """Check that a directory can be listed, and return the access to its files. Raises InvalidArgument."""
    from datastore.backups.files import BackupFiles
    from datastore.errors import DatastoreError, StorageFailed

    try:
        BackupFiles().list(str(directory))
    except DatastoreError as error:
        number = error.errno if isinstance(error, StorageFailed) else errno.ENOENT
        if number in {errno.ENOENT, errno.ENOTDIR}:
            problem = f"{directory} is not a directory"
            raise InvalidArgument(problem, field="DIR", advice="name a directory with backups") from error
        advice = "check its mount, owner and mode" if number == errno.EACCES else error.advice
        raise InvalidArgument(error.problem, field="DIR", advice=advice) from error
    return BackupFiles()
