"""`watchword directory …`: users from Active Directory or LDAP."""

from typing import TYPE_CHECKING, Annotated

import typer

from tools.connectors import ConfigOption
from tools.output import ExitCode
from tools.session import Session, command, group

if TYPE_CHECKING:
    from connectors.directory.configuration import Configuration
    from watchword.client import Client

directory = group("directory", "Check and synchronize users from Active Directory or LDAP.")

LeaseOption = Annotated[
    str, typer.Option("--lease", metavar="NAME", help="The lease name in the connector's configuration.")
]
SameUsersOption = Annotated[
    bool,
    typer.Option(
        "--same-people",
        help=(
            "After a directory migration: match entries with new IDs to users by name, so that they keep their tokens."
        ),
    ),
]


def register(app: typer.Typer) -> None:
    app.add_typer(directory)


@command(directory, "check")
async def check(session: Session, config: ConfigOption) -> ExitCode:
    """Test the connection and show sample users.

    Nothing is changed.

    With --json: {"server", "items": [{"name", "entries", "people", "sample": [{"user_id", "person"}]}], "problems":
    [{"who", "trouble", "where"}], "failed_servers": [{"server", "problem"}]}
    """
    from connectors.directory.configuration import load_configuration
    from connectors.directory.preview import check as look
    from tools.users.directory_view import checked_document, checked_lines

    found = await look(load_configuration(config))
    session.output.answer(checked_document(found), *checked_lines(found))
    return ExitCode.OK


@command(directory, "groups")
async def groups(
    session: Session,
    config: ConfigOption,
    part: Annotated[str, typer.Argument(metavar="[PART]", help="Part of the group's name.", show_default=False)] = "",
) -> ExitCode:
    """List group names for use in the configuration.

    With --json: {"groups": [{"name", "description"}]}
    """
    from connectors.directory.configuration import load_configuration
    from connectors.directory.preview import groups as look

    found = await look(load_configuration(config), part)
    if session.output.as_json:
        session.output.answer({"groups": [{"name": name, "description": about} for name, about in found]})
    else:
        session.output.table(("GROUP", "DESCRIPTION"), found, empty="no groups")
    return ExitCode.OK


@command(directory, "plan")
async def plan(session: Session, config: ConfigOption, same_people: SameUsersOption = False) -> ExitCode:
    """Show what a synchronization would change.

    All users are compared, and nothing is changed.

    Exit codes: 1 if the synchronization would need approval.

    With --json: {"full", "people", "changes": [{"action", "user_id", "fields"}], "departures", "run", "problems"};
    "run" is null if no approval is needed; "action" is add, change, disable or remove
    """
    from connectors.directory.configuration import load_configuration
    from connectors.directory.run import planned
    from tools.users.directory_view import print_comparison

    configuration = load_configuration(config)
    async with client_of(configuration) as client:
        compared = await planned(client, configuration, by_names=same_people)
    return print_comparison(session, compared, done=False)


@command(directory, "sync")
async def sync(
    session: Session,
    config: ConfigOption,
    full: Annotated[bool, typer.Option("--full", help="Compare all users, not only recent changes.")] = False,
    same_people: SameUsersOption = False,
) -> ExitCode:
    """Synchronize now, without waiting for the connector.

    Exit codes: 1 if the synchronization needs approval.

    With --json: as for `watchword directory plan`
    """
    from connectors.directory.configuration import load_configuration
    from connectors.directory.run import synchronise
    from tools.progress import Progress
    from tools.users.directory_view import print_comparison

    configuration = load_configuration(config)
    async with client_of(configuration) as client:
        with Progress("changes") as progress:
            compared = await synchronise(client, configuration, progress.part, full=full, by_names=same_people)
    return print_comparison(session, compared, done=True)


@command(directory, "status")
async def status(session: Session, lease: LeaseOption = "directory") -> ExitCode:
    """Show the last synchronization and its problems.

    Exit codes: 1 if the connector has never run.

    With --json: {"ended_ms", "full_ms", "people", "done", "changes", "running", "run", "departures", "replaced",
    "error", "failed_servers", "problem_count", "problems"}; "run" is null if no approval is needed
    """
    from connectors.directory.run_state import unpacked
    from tools.users.directory_view import status_document, status_lines
    from watchword.errors import NotFound

    async with session.client() as client:
        connector = await client.get_connector(lease)
        running = any(each.name == lease and each.held for each in await client.list_leases())
    if connector is None:
        raise NotFound(
            f"the connector {lease} has never run", advice="start it: watchword connector directory --config FILE"
        )
    document = status_document(unpacked(connector.memory), connector.approved, running=running)
    session.output.answer(document, *status_lines(document))
    return ExitCode.OK


@command(directory, "approve")
async def approve(
    session: Session,
    run: Annotated[
        str,
        typer.Argument(
            metavar="[RUN]",
            help="The run shown by `directory status`. Default: the one awaiting approval.",
            show_default=False,
        ),
    ] = "",
    lease: LeaseOption = "directory",
) -> ExitCode:
    """Approve a run that would disable or remove many users.

    The connector repeats the run within seconds. The approval covers only the users whom this run would disable or
    remove.

    Exit codes: 1 if no such run is awaiting approval.

    With --json: {"run", "departures"}
    """
    from connectors.directory.run_state import unpacked
    from watchword.errors import NotFound

    async with session.client() as client:
        connector = await client.get_connector(lease)
        waiting = unpacked(connector.memory).waiting if connector else None
        if waiting is None or run not in {"", waiting.run}:
            raise NotFound(
                f"no run {run} waits for an approval".replace("  ", " "),
                advice="`watchword directory status` shows the run",
            )
        await client.approve_connector(lease, waiting.run)
    session.output.answer(
        {"run": waiting.run, "departures": waiting.departures},
        f"run {waiting.run} may disable or remove {waiting.departures} users",
    )
    return ExitCode.OK


def client_of(configuration: "Configuration") -> "Client":
    """A client with the connector's own profile."""
    from watchword.client import TIMEOUT_S_MAX, Client
    from watchword.profile import load_profile

    return Client(load_profile(configuration.profile), timeout_s=TIMEOUT_S_MAX)
