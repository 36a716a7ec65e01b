"""`watchword drill`: tests a restore in isolation from the cluster."""

from pathlib import Path
from typing import Annotated

import typer

from tools.kek_source import KekOption
from tools.session import EndpointOption, Session, command
from watchword.errors import InvalidArgument


def register(app: typer.Typer) -> None:
    command(app, "drill")(drill)


def drill(
    session: Session,
    source: Annotated[
        Path | None,
        typer.Option(
            "--from",
            metavar="FILE|DIR",
            readable=False,
            help="Test this backup, copy of mfa.data, or folder of backups.",
            show_default=False,
        ),
    ] = None,
    live: Annotated[
        bool, typer.Option("--live", help="Make a new backup of the cluster first. This is the default without --from.")
    ] = False,
    stored: Annotated[
        bool, typer.Option("--stored", help="Test the site's backup folder, or the folder in --from.")
    ] = False,
    kit: Annotated[
        Path | None,
        typer.Option(
            metavar="FILE", help="Test this recovery kit, with the off-site copies or with --from.", show_default=False
        ),
    ] = None,
    kek: KekOption = None,
    endpoint: EndpointOption = None,
) -> int:
    """Test that a backup can be restored.

    The command creates a backup, restores it to a temporary node on loopback, compares the data, signs in a test user
    on that node, and cleans up. With --from alone, it does not contact the cluster.

    With --stored or --kit, it restores the newest stored backup and the archive after it, as you would after a
    disaster, and `watchword status` reports a failure of the site's own copies. It fails if the site has no backup
    folder, if a restore would refuse the data or skip a damaged copy, if renamed files hide later changes, or if the
    copies have stayed behind the running nodes, or with --from alone behind the present, for over two backup intervals.

    `watchword report drills` lists those that have contacted the cluster. In a container, or as root on an installed
    machine, you need no --kek. The step "site" checks that the backup's site file is valid and has all its secrets.

    A drill that would not fit into the available memory stops before it loads the backup, with NOT_ENOUGH_MEMORY.
    If a container's data volume is too small, the error is NOT_ENOUGH_DISK.

    Exit codes: 0 if all steps succeeded; 1 if one failed; 2 for a usage error.

    With --json: {"ok", "at", "source", "cluster_id", "incarnation", "backup", "index", "counts": {"users", "tokens",
    "applications"}, "recovery_point", "recovery_point_seconds", "recovery_time_seconds", "totp_wait_seconds",
    "digest_equal", "steps": [{"name", "ok", "seconds"}]}, and "error" and "message" if a step failed; "source" is
    stored, offsite, new or given; recovery_point is the time of the data that came back, in milliseconds since 1970
    like "at", recovery_point_seconds its age, recovery_time_seconds the time from reading the backup to the first
    sign-in, and totp_wait_seconds how much longer time-based tokens wait, or null if there are none

    For example: watchword drill --stored --json
    """
    from datastore.folder_owner import is_folder
    from tools.drill.run import DrillArguments, drill_command
    from tools.install import kits
    from tools.restore.restore_keys import keys_for_command, keys_from_kit

    if source is not None and (live or endpoint):
        raise InvalidArgument(
            "--from cannot be combined with --live or --endpoint", field="from", advice="use one of them"
        )
    if sum((live, stored, bool(kit))) > 1:
        raise InvalidArgument("the options name more than one backup to test", advice="use --live, --stored or --kit")
    if kit is not None:
        keys = keys_from_kit(kits.read(kit, session.output))
        return drill_command(session, DrillArguments(source, keys, endpoint, source is None or is_folder(source)))
    return drill_command(session, DrillArguments(source, keys_for_command(session, kek), endpoint, stored))
