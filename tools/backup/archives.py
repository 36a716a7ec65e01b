"""`watchword archive …`: checks a directory of archives and scheduled backups, without a cluster."""

from dataclasses import asdict
from pathlib import Path
from typing import TYPE_CHECKING, Annotated, Any

import typer

from tools.kek_source import KekOption
from tools.output import ExitCode
from tools.session import Session, command, group
from tools.times import moment
from watchword.errors import InvalidArgument

if TYPE_CHECKING:
    from cluster.node.restore.folder_check import CheckedIncarnation
    from datastore.backups.listing import IncarnationFiles

archives = group("archive", "List and verify the files of the continuous archive.")
FolderArgument = Annotated[
    Path | None,
    typer.Argument(
        metavar="[DIR]",
        readable=False,
        show_default=False,
        help="The backup directory. Default: the current directory if it has backups, or else the site's folder.",
    ),
]
COLUMNS = ("INCARNATION", "BACKUPS", "FROM INDEX", "TO INDEX", "ARCHIVES", "GAPS", "OLDEST BACKUP", "LAST WRITTEN")
CORE_COLUMNS = ("INCARNATION", "BACKUPS", "GAPS", "OLDEST BACKUP", "LAST WRITTEN")


def register(app: typer.Typer) -> None:
    app.add_typer(archives)


def folder_or_default(session: Session, directory: Path | None) -> Path:
    if directory is not None:
        return directory
    from tools.backup.default_folder import find_default_folder

    return find_default_folder(session)


@command(archives, "list", has_table=True)
def list_(session: Session, directory: FolderArgument = None) -> ExitCode:
    """Show the times and the log entries that the archive covers.

    There is one row for each incarnation of the cluster. A restore starts a new incarnation. Only the names of archive
    files and the headers of backups are read, so no key is needed. `watchword status` has the verified period.

    With --json: {"incarnations": [{"incarnation", "backups", "archives", "first_index", "last_index", "oldest_backup",
    "newest_backup", "oldest_backup_ms", "last_written_ms", "gaps": [{"first_index", "last_index", "bridged_at"}]}]}
    """
    directory = folder_or_default(session, directory)
    incarnations = list_incarnations(directory)
    if session.output.as_json:
        session.output.answer({"incarnations": incarnations})
    elif incarnations:
        print_archives(session, incarnations)
    else:
        session.output.note(f"{directory} has no backups and no archive files")
    return ExitCode.OK


def print_archives(session: Session, incarnations: list[dict[str, Any]]) -> None:
    """Print the archives as a table, unless there are none."""
    if incarnations:
        session.output.table(COLUMNS, [_format_row(each) for each in incarnations], CORE_COLUMNS)


@command(archives, "verify")
def verify(session: Session, directory: FolderArgument = None, kek: KekOption = None) -> int:
    """Check that the cluster can be restored from a directory.

    Reads all files, checks for gaps between them, and reads the latest state as a restore does. It fails on the damage
    that fails a drill, and never on the files' age. Older files that need a former key are only counted.

    Exit codes: 0 if the files are intact and a backup covers any gap; 1 if a file is damaged or missing; 2 for a usage
    error; 3 for a wrong key; 4 if the files are from a newer release.

    With --json: {"ok", "incarnations": [{"incarnation", "ok", "backups", "archives", "first_index", "last_index",
    "oldest_backup", "newest_backup", "reach", "gaps": [{"first_index", "last_index", "bridged_at"}], "problems",
    "with_former_key"}]}; "reach" is the last entry that a restore would have; with exit code 3 or 4, also "error" and
    "message"
    """
    return verify_directory(session, folder_or_default(session, directory), kek)


def verify_directory(session: Session, directory: Path, kek: list[Path] | None) -> int:
    """Verify a directory, for both `archive verify` and `backup verify`."""
    from cluster.node.errors import NewerDataError
    from cluster.node.restore.folder_check import check_directory
    from datastore.backups.files import BackupFiles
    from datastore.errors import DatastoreError, NewerFormat, WrongKey
    from tools.backup.verification import VerifyCode
    from tools.kek_source import required_keys
    from tools.progress import Progress

    keys = required_keys(session, kek)
    try:
        with Progress(f"verifying {directory}") as progress:
            checked = check_directory(BackupFiles(), str(directory), keys, progress.part)
    except WrongKey as error:
        return _print_refusal(session, VerifyCode.WRONG_KEY, "WRONG_KEY", error)
    except (NewerFormat, NewerDataError) as error:
        return _print_refusal(session, VerifyCode.NEWER, "NEWER_FORMAT", error)
    except DatastoreError as error:
        raise InvalidArgument(str(error), field="DIR", advice="") from error
    ok = bool(checked) and all(each.ok for each in checked)
    documents = []
    for incarnation in checked:
        fields = {name: value for name, value in asdict(incarnation).items() if name != "prefix"}
        documents.append({"ok": incarnation.ok, **fields})
    session.output.answer({"ok": ok, "incarnations": documents}, *_describe_checks(directory, checked))
    return VerifyCode.GOOD if ok else VerifyCode.NOT_GOOD


def _print_refusal(session: Session, code: int, word: str, error: Exception) -> int:
    from tools.backup.error_messages import format_with_advice

    document = {"ok": False, "incarnations": [], "error": word, "message": format_with_advice(error)}
    session.output.answer(document, f"not good: {format_with_advice(error)}")
    return code


def _describe_checks(directory: Path, checked: list[CheckedIncarnation]) -> list[str]:
    if not checked:
        return [f"not good: {directory} has neither backups nor archives"]
    lines = []
    for incarnation in checked:
        name = f"incarnation {incarnation.incarnation}"
        reach = f", up to entry {incarnation.reach}" if incarnation.reach is not None else ""
        lines.append(f"{name}: {incarnation.backups} backups and {incarnation.archives} archive files{reach}")
        if incarnation.with_former_key:
            lines.append(
                f"{name}: {incarnation.with_former_key} older files were not checked; add their former key with --kek"
            )
        for gap in incarnation.gaps:
            missing = f"{name}: no file has the entries from {gap.first_index} to {gap.last_index}"
            after = "no backup bridges this" if gap.bridged_at is None else f"a backup bridges them at {gap.bridged_at}"
            lines.append(f"{missing}; {after}")
        lines += [f"{name}: {problem}" for problem in incarnation.problems]
    return [*lines, "good" if all(each.ok for each in checked) else "not good"]


def list_incarnations(directory: Path) -> list[dict[str, Any]]:
    """List the directory's contents by incarnation, from file names and headers.

    Raises:
        InvalidArgument: the directory cannot be read.
    """
    from datastore.backups.files import BackupFiles
    from datastore.backups.listing import list_directory
    from datastore.errors import DatastoreError

    try:
        holdings = list_directory(BackupFiles(), str(directory)).holdings
    except DatastoreError as error:
        raise InvalidArgument(str(error), field="DIR", advice="") from error
    return [_describe_holding(incarnation_files) for incarnation_files in holdings]


def _describe_holding(incarnation_files: IncarnationFiles) -> dict[str, Any]:
    """Describe the files of one incarnation, as a row of `archive list --json`."""
    from datastore.backups.listing import find_bridging_index, find_gaps

    backups = incarnation_files.backups
    archives = incarnation_files.archives
    backup_times = [_written_ms(backup.path) for backup in backups]
    last_archive_times = [_written_ms(archive.path) for archive in archives[-1:]]
    return {
        "incarnation": incarnation_files.incarnation_counter,
        "backups": len(backups),
        "archives": len(archives),
        "first_index": archives[0].first_index if archives else None,
        "last_index": max((archive.last_index for archive in archives), default=None),
        "oldest_backup": backups[0].index if backups else None,
        "newest_backup": backups[-1].index if backups else None,
        "oldest_backup_ms": min(filter(None, backup_times), default=None),
        "last_written_ms": max(filter(None, backup_times + last_archive_times), default=None),
        "gaps": [{**asdict(gap), "bridged_at": find_bridging_index(gap, backups)} for gap in find_gaps(archives)],
    }


def _written_ms(path: str) -> int | None:
    """Return the time in a backup's name, or else that of the file."""
    from datastore.backups.files import BackupFiles
    from datastore.backups.names import parse_backup_name

    if name := parse_backup_name(Path(path).name):
        return name.created_ms
    stamp = BackupFiles().read_version(path)
    return stamp.modified_ns // 1_000_000 if stamp else None


def _format_row(incarnation: dict[str, Any]) -> tuple[str, ...]:
    known = [index for index in (incarnation["oldest_backup"], incarnation["first_index"]) if index is not None]
    last = [index for index in (incarnation["newest_backup"], incarnation["last_index"]) if index is not None]
    gaps = ", ".join(f"{gap['first_index']}-{gap['last_index']}" for gap in incarnation["gaps"]) or "none"
    return (
        str(incarnation["incarnation"]),
        str(incarnation["backups"]),
        str(min(known, default="")),
        str(max(last, default="")),
        str(incarnation["archives"]),
        gaps,
        moment(incarnation["oldest_backup_ms"] or 0),
        moment(incarnation["last_written_ms"] or 0),
    )
