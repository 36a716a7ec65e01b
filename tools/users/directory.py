"""`watchword directory …`: users from Active Directory or LDAP."""

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from pathlib import Path
from typing import TYPE_CHECKING, Annotated

import typer

from tools.connectors import InsteadOfSiteOption
from tools.output import ExitCode
from tools.session import Session, command, group
from watchword.plurals import counted

if TYPE_CHECKING:
    from connectors.directory.configuration import Configuration
    from watchword.internal_client import InternalClient

directory = group("directory", "Check and synchronize users from Active Directory or LDAP.")
WAIT_S = 60  # for another run to end; a killed connector's lease has expired by then

LeaseOption = Annotated[
    str, typer.Option("--lease", metavar="NAME", help="The lease name in the connector's configuration.")
]
NameOption = Annotated[
    str, typer.Option("--directory", metavar="NAME", help="Use the site's [directories.NAME].", show_default=False)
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
async def check(session: Session, config: InsteadOfSiteOption = None, name: NameOption = "") -> ExitCode:
    """Test the connection and show sample users.

    Nothing is changed.

    With --json: {"server", "items": [{"name", "entries", "people", "sample": [{"user_id", "person"}]}], "problems":
    [{"who", "trouble", "where"}], "failed_servers": [{"server", "problem"}]}
    """
    from connectors.directory.preview import check as look
    from tools.users.directory_view import checked_document, checked_lines

    async with open_configuration(session, config, name) as configuration:
        found = await look(await _with_known_phone_order(session, configuration))
    session.output.answer(checked_document(found), *checked_lines(found))
    return ExitCode.OK


async def _with_known_phone_order(session: Session, configuration: Configuration) -> Configuration:
    """Ask the cluster for the order of phone numbers. The directory can also be checked without a cluster."""
    from connectors.directory.phone_order import with_phone_order
    from watchword.errors import WatchwordError
    from watchword.internal_client import InternalClient
    from watchword.profile import load_profile

    if configuration.options.attributes.phones is not None:
        return configuration
    try:
        async with InternalClient(load_profile(configuration.profile)) as client:
            return await with_phone_order(client, configuration)
    except WatchwordError:
        if not session.output.as_json:
            session.output.note("The cluster wasn't reached, so the order of phone numbers may differ.")
        return configuration


@command(directory, "groups")
async def groups(
    session: Session,
    config: InsteadOfSiteOption = None,
    name: NameOption = "",
    part: Annotated[str, typer.Argument(metavar="[PART]", help="Part of the group's name.", show_default=False)] = "",
) -> ExitCode:
    """List group names for use in the configuration.

    With --json: {"groups": [{"name", "description"}]}
    """
    from connectors.directory.preview import groups as look

    async with open_configuration(session, config, name) as configuration:
        found = await look(configuration, part)
    if session.output.as_json:
        session.output.answer({"groups": [{"name": name, "description": about} for name, about in found]})
    else:
        session.output.table(("GROUP", "DESCRIPTION"), found, empty="no groups")
    return ExitCode.OK


@command(directory, "plan")
async def plan(
    session: Session, config: InsteadOfSiteOption = None, name: NameOption = "", same_people: SameUsersOption = False
) -> ExitCode:
    """Show what a synchronization would change.

    All users are compared, and nothing is changed. Users who would stay neither synchronized nor local are listed as
    unmatched.

    Exit codes: 1 if the synchronization would need approval.

    With --json: {"full", "people", "changes": [{"action", "user_id", "fields"}], "departures", "run", "problems",
    "unmatched"}; "run" is null if no approval is needed; "action" is add, change, disable or remove
    """
    from connectors.directory.run import plan_full_run
    from tools.users.directory_view import print_comparison
    from watchword.v1.identities_pb2 import USER_SELECTION_UNMATCHED

    async with open_configuration(session, config, name) as configuration, client_of(configuration) as client:
        compared = await plan_full_run(client, configuration, by_names=same_people)
        adopted = {each.user_id for each in compared.changes}
        unmatched = [each for each in await client.select_users(USER_SELECTION_UNMATCHED) if each not in adopted]
    return print_comparison(session, compared, done=False, unmatched=unmatched)


@command(directory, "sync")
async def sync(
    session: Session,
    config: InsteadOfSiteOption = None,
    name: NameOption = "",
    full: Annotated[bool, typer.Option("--full", help="Compare all users, not only recent changes.")] = False,
    same_people: SameUsersOption = False,
) -> ExitCode:
    """Synchronize now, instead of at the connector's next run.

    If a synchronization is running, the command first waits up to a minute for it to end.

    Exit codes: 1 if the synchronization needs approval.

    With --json: the same fields as `watchword directory plan`, except "unmatched"
    """
    import asyncio

    from connectors.directory.run import synchronise
    from connectors.lease import HELD
    from tools.progress import Progress
    from tools.users.directory_view import print_comparison
    from watchword.errors import FailedPrecondition

    async with open_configuration(session, config, name) as configuration, client_of(configuration) as client:
        waited_s = 0
        while True:
            try:
                with Progress("changes") as progress:
                    compared = await synchronise(client, configuration, progress.part, full=full, by_names=same_people)
                return print_comparison(session, compared, done=True)
            except FailedPrecondition as error:
                if error.reason != HELD:
                    raise
                if waited_s >= WAIT_S:
                    error.advice = "try again when `watchword directory status` shows that its run has ended"
                    raise
            if not waited_s and not session.output.as_json:
                session.output.note("Waiting for the synchronization that is running.")
            await asyncio.sleep(1)
            waited_s += 1


@command(directory, "why", short_names="never")
async def why(
    session: Session,
    user: Annotated[str, typer.Argument(metavar="NAME", help="A logon name or email address.", show_default=False)],
    config: InsteadOfSiteOption = None,
    name: NameOption = "",
) -> ExitCode:
    """Explain why a user is or isn't synchronized.

    Nothing is changed.

    Exit codes: 1 if the user is not synchronized, or is disabled in Watchword.

    With --json: {"accounts": [{"entry", "user_id", "enabled", "items": [{"name", "result"}], "in_cluster", "overrides",
    "next", "problems"}], "needs_approval", "error"}; "result" is selected, selected_disabled, outside_base, filter,
    groups or hidden; "in_cluster" is enabled, disabled, departed or missing; "next" is an action of `directory plan`
    """
    from connectors.directory.explaining import explain
    from tools.users.directory_view import print_explanation

    async with open_configuration(session, config, name) as configuration, client_of(configuration) as client:
        return print_explanation(session, await explain(client, configuration, user))


@command(directory, "status")
async def status(session: Session, lease: LeaseOption = "directory") -> ExitCode:
    """Show the last synchronization and its problems.

    Exit codes: 1 if the connector has never run.

    With --json: {"ended_ms", "full_ms", "people", "done", "changes", "running", "run", "departures", "replaced",
    "error", "failed_servers", "texts_elsewhere", "problem_count", "problems", "disconnects": [{"run", "application",
    "users"}]}; "run" is null if no approval is needed
    """
    from connectors.directory.run_state import unpack_memory
    from tools.users.directory_view import status_document, status_lines
    from watchword.errors import NotFound

    async with session.client() as client:
        connector = await client.get_connector(lease)
        running = any(each.name == lease and each.held for each in await client.list_leases())
    if connector is None:
        raise NotFound(
            f"the connector {lease} has never run", advice="add a directory with `watchword setup directory`"
        )
    document = status_document(unpack_memory(connector.memory), connector.approved, running=running)
    document["disconnects"] = [
        {"run": each.run, "application": each.application, "users": each.users}
        for each in connector.waiting_disconnects
    ]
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

    This command also approves a large number of disconnects that a directory, a site file or an import has caused. For
    that, give it the ID that `watchword status` shows.

    Exit codes: 1 if no such run is awaiting approval.

    With --json: {"run", "departures"}
    """
    from cluster.state.disconnects.records import OF_SITE
    from connectors.directory.run_state import unpack_memory
    from watchword.errors import NotFound

    async with session.client() as client:
        connector = await client.get_connector(lease)
        waiting = unpack_memory(connector.memory).waiting if connector else None
        causes = filter(None, (connector, await client.get_connector(OF_SITE)))
        for cause in causes:
            for disconnect in cause.waiting_disconnects:
                if disconnect.run == run:
                    await client.approve_connector(cause.name, run)
                    text = f"disconnecting {counted(disconnect.users, 'user')} from {disconnect.application}"
                    session.output.answer({"run": run, "departures": disconnect.users}, text)
                    return ExitCode.OK
        if waiting is None or run not in {"", waiting.run}:
            raise NotFound(
                f"no run {run} waits for an approval".replace("  ", " "),
                advice="`watchword directory status` shows the run",
            )
        await client.approve_connector(lease, waiting.run)
    session.output.answer(
        {"run": waiting.run, "departures": waiting.departures},
        f"run {waiting.run} may disable or remove {counted(waiting.departures, 'user')}, or their phone numbers",
    )
    return ExitCode.OK


@asynccontextmanager
async def open_configuration(session: Session, config: Path | None, name: str) -> AsyncIterator[Configuration]:
    """The configuration in a file, or else that of one of the site's directories."""
    from connectors.directory.configuration import load_configuration
    from tools.site.local import options_file
    from watchword.errors import InvalidArgument

    if config and name:
        raise InvalidArgument("--config and --directory exclude each other", advice="leave out one of them")
    async with options_file(session, config, "directory", name and f"directory-{name}") as file:
        yield load_configuration(file)


def client_of(configuration: Configuration) -> InternalClient:
    """A client with the connector's own profile."""
    from watchword.client import TIMEOUT_S_MAX
    from watchword.internal_client import InternalClient
    from watchword.profile import load_profile

    return InternalClient(load_profile(configuration.profile), timeout_s=TIMEOUT_S_MAX)
