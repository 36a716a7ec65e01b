"""`watchword machine …`: the machines whose agents run the site's services."""

from collections.abc import Collection
from hashlib import sha256
from pathlib import Path
from typing import TYPE_CHECKING, Annotated, Final

import typer

from cluster.state.site.declarations import SERVICES, has_pages_without_console, services_at
from tools.nodes.commands import LocationOption
from tools.output import ExitCode, Output, format_command, shown_path
from tools.session import Session, command, group
from tools.times import moment
from watchword.errors import FailedPrecondition, InvalidArgument, NotFound

if TYPE_CHECKING:
    from watchword.internal_client import InternalClient
    from watchword.v1.site_pb2 import ListMachinesResponse

machine = group("machine", "The machines that run the site's services.")

NameArgument = Annotated[str, typer.Argument(metavar="NAME", help="The machine's name.", show_default=False)]
WITH_NODE: Final = "a node, with all data and the key-encryption key"
SERVICES_HELP: Final = f"The services that it may run, separated by commas: {', '.join(SERVICES)}. Or all, or none."


def register(app: typer.Typer) -> None:
    app.add_typer(machine)


def services_in(text: str) -> list[str]:
    """Raises InvalidArgument."""
    words = text.replace(",", " ").split()
    if words in (["all"], ["none"]):
        return list(SERVICES) if words == ["all"] else []
    if not words or (unknown := [each for each in words if each not in SERVICES]):
        what = f"there is no service {unknown[0]}" if words else "--services is empty"
        raise InvalidArgument(what, advice=f"choose from {', '.join(SERVICES)}, or write all or none")
    return words


@command(machine, "list", has_table=True)
async def list_(session: Session) -> ExitCode:
    """List the machines and their services.

    With --json: {"revision", "machines": [{"name", "allowed", "services", "online", "revision", "release",
    "problem", "location"}]}
    """
    from tools.cluster.services_view import is_silent

    async with session.client() as client:
        found = await client.list_machines()
    listed = [
        {"name": each.name, "allowed": [*each.allowed], "services": [*each.services], "online": not is_silent(each)}
        | {field: getattr(each.report, field) for field in ("revision", "release", "problem")}
        | {"location": each.location or None}
        for each in found.machines
    ]
    if session.output.as_json:
        session.output.answer({"revision": found.revision, "machines": listed})
        return ExitCode.OK
    rows = [
        (
            each.name,
            "offline" if is_silent(each) else "failed" if each.report.problem else "online",
            str(each.report.revision),
            " ".join(each.services),
            "all" if len(each.allowed) == len(SERVICES) else " ".join(each.allowed) or "none",
            each.location,
            each.report.release,
        )
        for each in found.machines
    ]
    columns = ("MACHINE", "STATE", "REVISION", "RUNS", "MAY RUN", "LOCATION", "VERSION")
    core = columns[: 6 if any(each.location for each in found.machines) else 5]
    session.output.table(columns, rows, core, empty="There are no machines yet: see `watchword agent --help`.")
    return ExitCode.OK


@command(machine, "code")
async def code(
    session: Session,
    machines: Annotated[int, typer.Option(metavar="N", min=1, max=16, help="How many machines may use it.")] = 1,
    without_node: Annotated[
        bool, typer.Option("--without-node", help="The machines only run services, as in a DMZ.")
    ] = False,
    services: Annotated[str, typer.Option(metavar="LIST", help=SERVICES_HELP, show_default=False)] = "",
) -> ExitCode:
    """Print a join code, and the command for the new machines.

    The code is valid for an hour; keep it secret until then. Without --services, a new machine may run all. A new
    machine must reach TCP port 7403 of the node, which is its port for clients plus 3.

    With --json: {"code", "server", "machines", "with_node", "id"}

    For example: watchword machine code --without-node --services portal,app
    """
    from cluster.state.members.join_codes import id_of
    from tools.nodes.join_codes import bootstrap_address, create_code, decode

    allowed = _services_of_new(services)
    async with session.client() as client:
        allowed = await _available(client, allowed)
        text = await create_code(client, machines=machines, with_node=not without_node, services=allowed)
        server = bootstrap_address((await client.get_status()).node.address)
        _warn_of_console(await client.list_machines(), allowed, session.output)
    code_id = id_of(sha256(decode(text)[1]).digest())
    session.output.answer(
        {"code": text, "server": server, "machines": machines, "with_node": not without_node, "id": code_id},
        f"This code grants {_grants(allowed or SERVICES) if without_node else WITH_NODE}.",
        f"To revoke it, run: watchword machine revoke-code {code_id}",
        f"Within an hour, run this on {'the' if machines == 1 else 'each'} new machine:",
        *format_command(f"watchword join {server} {text}"),
    )
    return ExitCode.OK


@command(machine, "codes", has_table=True)
async def codes(session: Session) -> ExitCode:
    """List the join codes that have not expired.

    With --json: {"codes": [{"id", "expires_ms", "machines", "with_node", "services", "used_by"}]}; empty services
    mean all
    """
    async with session.client() as client:
        found = await client.list_join_codes()
    if session.output.as_json:
        listed = [
            {field: getattr(each, field) for field in ("id", "expires_ms", "machines", "with_node")}
            | {"services": [*each.services], "used_by": [*each.used_by]}
            for each in found
        ]
        session.output.answer({"codes": listed})
        return ExitCode.OK
    rows = [
        (
            each.id,
            moment(each.expires_ms),
            f"{len(each.used_by)} of {each.machines}",
            "yes" if each.with_node else "no",
            " ".join(each.services) or "all",
            " ".join(each.used_by),
        )
        for each in found
    ]
    columns = ("ID", "EXPIRES", "USED", "NODE", "SERVICES", "USED BY")
    session.output.table(columns, rows, empty="There are no valid join codes.")
    return ExitCode.OK


@command(machine, "revoke-code")
async def revoke_code(
    session: Session,
    code_id: Annotated[str, typer.Argument(metavar="ID", help="From `machine codes`.", show_default=False)],
) -> ExitCode:
    """Revoke a join code.

    Machines that have joined with it stay: see `watchword machine remove`.

    With --json: {"id"}
    """
    async with session.client() as client:
        await client.revoke_join_code(code_id)
    session.output.answer({"id": code_id}, f"The join code {code_id} is revoked. Machines that have joined stay.")
    return ExitCode.OK


async def _available(client: InternalClient, services: list[str]) -> list[str]:
    """During an upgrade, "all" means the services that the cluster has so far."""
    if services != list(SERVICES):
        return services
    known = services_at((await client.get_status()).command_version)
    return [each for each in services if each in known]


def _grants(services: Collection[str]) -> str:
    if len(services) == len(SERVICES):
        return "the secrets and roles of all services; --services limits them"
    return f"the secrets and roles of {', '.join(services) or 'no service'}"


def _warn_of_console(found: ListMachinesResponse, services: Collection[str], output: Output) -> None:
    if found.console_shares_name and has_pages_without_console(services):
        output.note(
            "warning: this machine's pages share the console's host name, so it could take over staff sessions;"
            " add console_url to the table [web] (see docs/machines.md)"
        )


def _services_of_new(text: str) -> list[str]:
    allowed = services_in(text) if text else []
    if text and not allowed:
        raise InvalidArgument("a new machine needs a service", advice="name at least one with --services")
    return allowed


@command(machine, "invite")
async def invite(
    session: Session,
    name: NameArgument,
    out: Annotated[Path, typer.Option(metavar="DIR", help="A new directory for its agent.", show_default=False)],
    services: Annotated[str, typer.Option(metavar="LIST", help=SERVICES_HELP, show_default=False)] = "",
) -> ExitCode:
    """Add a machine without a node, and write its certificate.

    Move the directory to that machine: it contains a private key. The agent gets only the secrets and roles of the
    machine's services. Without --services, a new machine may run all. Inviting a known machine again ends its earlier
    certificates, and it keeps its services.

    With --json: {"name", "directory", "allowed"}

    For example: watchword machine invite dmz-1 --services portal,app --out dmz-1
    """
    from agent.enrollment import enroll

    allowed = _services_of_new(services)
    async with session.client() as client:
        await enroll(client, name, out, session.profile().endpoints, await _available(client, allowed))
        found = await client.list_machines()
    granted = next(([*each.allowed] for each in found.machines if each.name == name), allowed or [*SERVICES])
    _warn_of_console(found, granted, session.output)
    session.output.answer(
        {"name": name, "directory": str(out.absolute()), "allowed": granted},
        f"This invitation grants {_grants(granted)}.",
        f"Move {shown_path(out)} to {name}, and start its agent there:",
        f"  watchword agent --dir {shown_path(out)}",
    )
    return ExitCode.OK


@command(machine, "set")
async def set_(
    session: Session,
    name: NameArgument,
    services: Annotated[str | None, typer.Option(metavar="LIST", help=SERVICES_HELP, show_default=False)] = None,
    location: LocationOption = None,
) -> ExitCode:
    """Set a machine's location, or the services that it may run.

    The certificates of other services stop working at once. If you no longer trust the machine, also replace their
    secrets. --location also works for a node without an agent, and an empty one removes the location.

    With --json: {"name", "allowed", "location"}, with null for what was not set

    For example: watchword machine set node-1 --services radius,directory,mail
    """
    from tools.site import changes

    if services is None and location is None:
        raise InvalidArgument("there is nothing to set", advice="add --services LIST or --location NAME")
    allowed = None if services is None else services_in(services)
    lines = []
    async with session.client() as client:
        if location is not None:
            await client.set_location(name, location)
            lines.append(f"{name} is at the location {location}." if location else f"{name} has no location.")
        if allowed is not None:
            allowed = await _available(client, allowed)
            await client.set_machine(name, allowed)
            await changes.wait_until_applied(client, session.output)
            lines.append(f"{name} may run: {', '.join(allowed) or 'nothing'}")
    session.output.answer({"name": name, "allowed": allowed, "location": location}, *lines)
    return ExitCode.OK


@command(machine, "remove")
async def remove(
    session: Session,
    name: NameArgument,
    with_node: Annotated[bool, typer.Option("--with-node", help="Remove its node too, as for a dead machine.")] = False,
    yes: Annotated[bool, typer.Option("--yes", help="Do not ask for a confirmation.")] = False,
) -> ExitCode:
    """Remove a machine, and revoke its certificates.

    Without --with-node, its node stays, and still counts toward the majority. If a node that is removed has the last
    audit trail of a period, the command warns, and asks at a terminal.

    Exit codes: 1 if the remaining nodes that respond would not form a majority, or if you did not confirm.

    With --json: {"name", "node_removed"} and any "warnings"

    For example: watchword machine remove vpn-3 --with-node
    """
    from agent.machine.own_profiles import WAIT_S
    from tools.nodes.last_trail import LastTrail, last_trail
    from tools.nodes.node_operator import is_operator_of

    if with_node and is_operator_of(session.profile(), name):
        raise FailedPrecondition(f"{name} is this machine", advice="to remove it, run `watchword leave`")
    async with session.client(timeout_s=WAIT_S) as client:
        status = await client.get_status()
        has_node = any(each.id == name for each in (status.node, *status.peers))
        trail = await last_trail(session.profile(), status, name) if with_node else LastTrail(name)
        if not trail.is_accepted(session.output, yes=yes):
            return ExitCode.REJECTED
        if removes_node := with_node and has_node:
            await client.remove_member(name)  # first, since the cluster may refuse it
        try:
            await client.remove_machine(name)
        except NotFound:
            if not removes_node:
                raise
    lines = [f"{name} is removed. If it was stolen, replace the secrets of its services."]
    if removes_node:
        lines = [
            f"{name} and its node are removed. If it was stolen, see docs/break-in.md.",
            "To add a replacement, run: watchword machine code",
        ]
    elif has_node:
        lines.append("Its node stays. To remove that too, repeat this command with --with-node.")
    session.output.answer({"name": name, "node_removed": removes_node, **trail.document}, *lines)
    trail.advise(session.output)
    return ExitCode.OK
