"""`watchword config check` and `watchword diagnose`: whether a node can start, and if not, why."""

import asyncio
import os
from contextlib import suppress
from pathlib import Path
from typing import TYPE_CHECKING, Annotated

import typer

from tools.session import Session, command, group
from tools.times import now_ms
from watchword.errors import CredentialsError, ProfileError, WatchwordError

if TYPE_CHECKING:
    from cluster.node.configuration.options import LoadedConfiguration
    from cluster.node.diagnosis import Check

CONFIG_DEFAULT = Path("watchword.toml")
ASK_S = 3.0

config = group("config", "Check a node's configuration file.")


def register(app: typer.Typer) -> None:
    app.add_typer(config)
    command(app, "diagnose")(diagnose)


def print_checks(session: Session, checks: list[Check]) -> int:
    """Print one line per check, and return the exit code for the worst result."""
    from cluster.node.diagnosis import exit_code

    code = exit_code(checks)
    document = {
        "exit_code": code,
        "checks": [{"name": check.name, "verdict": check.verdict, "text": check.text} for check in checks],
    }
    session.output.answer(document, *(f"{check.verdict:<5}{check.name}: {check.text}" for check in checks))
    return code


def files_checked(path: Path) -> tuple[LoadedConfiguration | None, list[Check]]:
    from agent.machine.service import credentials
    from cluster.node.clock import system_wall_ms
    from cluster.node.diagnosis import check_files
    from datastore.files import RealFiles

    with credentials():
        configuration, checks = check_files(path, RealFiles(), system_wall_ms(), os.environ)
    if configuration is None:
        return None, checks
    return configuration, [_with_owners(check, configuration.directory) for check in checks]


def _with_owners(check: Check, directory: Path) -> Check:
    """Extend the permissions check to verify that the node's user owns all files. This also works for root."""
    from agent.machine.ownership import foreign_files, other_owner
    from cluster.node.diagnosis import Check, Verdict

    if check.name != "permissions" or (check.verdict is not Verdict.OK and other_owner(directory) is None):
        return check
    if foreign := foreign_files(directory):
        what = f"{foreign[0]} does not belong to the node's user; run: chown -R --reference={directory} {directory}"
        return Check(check.name, Verdict.FAIL, what)
    return (
        check if check.verdict is Verdict.OK else Check(check.name, Verdict.OK, f"{directory}: one user owns all files")
    )


@command(config, "check")
def check(
    session: Session,
    path: Annotated[Path, typer.Argument(metavar="FILE", help="The node's configuration.", show_default=False)],
) -> int:
    """Check a node's configuration, keys, certificates and data.

    Prints ok, warn or fail for each check. If the node is running, only the headers of its data are read.

    Exit codes: 0 if all checks are ok; 1 if there is a warning; 2 if the node cannot start.

    With --json: {"exit_code", "checks": [{"name", "verdict", "text"}]}

    For example: watchword config check /var/lib/watchword/node/watchword.toml
    """
    _, checks = files_checked(path)
    return print_checks(session, checks)


async def diagnose(
    session: Session,
    path: Annotated[
        Path, typer.Option("--config", metavar="FILE", help="The node's configuration.", show_default=True)
    ] = CONFIG_DEFAULT,
) -> int:
    """Check whether a node can start on this machine.

    Run it as root, or as the node's user. It does what `watchword config check` does, and also checks the disk (free
    space, and how long a synced write takes), DNS, the ports, and this machine's clock against the nodes of the
    profile.

    Exit codes: 0 if all checks are ok; 1 if there is a warning; 2 if the node cannot start.

    With --json: {"exit_code", "checks": [{"name", "verdict", "text"}]}

    For example: watchword diagnose --config /var/lib/watchword/node/watchword.toml --profile client.toml
    """
    from cluster.node.diagnosis import check_dns, check_machine

    configuration, checks = files_checked(path)
    if configuration is not None:
        endpoints: tuple[str, ...] = ()
        with suppress(ProfileError, CredentialsError):  # the check of the clock reports it
            endpoints = session.profile().endpoints
        checks += [*check_dns(configuration, endpoints), *check_machine(configuration), await _clock(session)]
    return print_checks(session, checks)


async def _clock(session: Session) -> Check:
    from cluster.node.diagnosis import Check, Verdict, check_clock
    from cluster.node.time_service import time_service_notice

    try:
        found = check_clock(await clock_offsets_ms(session))
    except (ProfileError, CredentialsError) as error:
        why = f"not compared with other nodes: {error.message}. Add --profile FILE, or check NTP (chronyc tracking)"
        found = Check("clock", Verdict.WARN, why)
    # The notice leaves the verdict as it is, because scripts rely on the exit code.
    notice = await asyncio.to_thread(time_service_notice)
    return Check(found.name, found.verdict, f"{found.text}. Note that {notice}") if notice else found


async def clock_offsets_ms(session: Session) -> dict[str, int]:
    """How far this machine's clock is ahead of each node's, by endpoint. Empty if no node answers."""
    offsets: dict[str, int] = {}
    for endpoint in session.profile().endpoints:
        async with session.client(endpoint=endpoint, timeout_s=ASK_S) as client:
            await client.get_statuses()  # connects, so that the next call measures one round trip
            before_ms = now_ms()
            (answer,) = (await client.get_statuses()).values()
            after_ms = now_ms()
        if not isinstance(answer, WatchwordError) and answer.wall_ms:
            offsets[endpoint] = (before_ms + after_ms) // 2 - answer.wall_ms
    return offsets
