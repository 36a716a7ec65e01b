"""Starts a machine's node and agent, and waits until they work."""

import asyncio
from collections.abc import Awaitable, Callable
from pathlib import Path
from typing import Final

import tomli_w

from agent.directory import OPTIONS_FILE
from agent.machine.host import AGENT, NODE, Host, this_host
from agent.machine.own_profiles import repair_root_profile
from cluster.node.configuration.options import load_configuration
from cluster.node.progress import ProgressDeadline
from cluster.node.time_service import time_service_notice
from datastore.private_files import replace_file
from frontends.site import reading
from tools.cluster.services_view import services_of
from tools.long_work import showing_node_progress
from tools.nodes.join_codes import bootstrap_address, create_code
from tools.nodes.node_operator import write_operator_profile
from tools.output import Output, format_command
from watchword.errors import InvalidArgument, NotAllowed, Unavailable
from watchword.internal_client import InternalClient
from watchword.paths import exists
from watchword.profile import load_profile

WAIT_S: Final = 180.0
CALL_S: Final = 30.0
POLL_S: Final = 0.25
JOINING_MACHINES: Final = 2


async def wait_until[T](
    condition: Callable[[], Awaitable[T]], what: str, advice: str, wait_s: float = WAIT_S, node: Path | None = None
) -> T:
    """The first result of `condition` that is true. Raises Unavailable.

    A node that has not caught up yet may not know the caller, so a refusal counts as not yet, too.
    The time begins anew whenever the node in the directory `node` makes progress with its data.
    """
    patience = ProgressDeadline(node, wait_s)
    while True:
        try:
            if result := await condition():
                return result
        except Unavailable, NotAllowed:
            pass
        if patience.has_run_out():
            raise Unavailable(
                f"{what}{', and made no progress for' if node else ' within'} {wait_s:.0f} s", advice=advice
            )
        await asyncio.sleep(POLL_S)


def client_of(host: Host) -> InternalClient:
    return InternalClient(load_profile(host.profile), timeout_s=CALL_S)


async def start_node(host: Host, name: str) -> None:
    """Returns when the node votes and serves, and root has a profile."""

    async def serves() -> bool:
        if not exists(host.profile):
            if host.container:
                return False  # it writes the profile itself
            await write_operator_profile(host.config, host.profile.parent)
        await repair_root_profile(host)
        async with client_of(host) as client:
            answers = (await client.get_statuses(timeout_s=2)).values()
        own = (each for each in answers if not isinstance(each, Exception) and each.node.id == name)
        return any(each.quorum and each.node.voter and each.node.serving for each in own)

    advice = f"check that the machines reach each other's ports, run: watchword diagnose --config {host.config}"
    with showing_node_progress(host.node):
        host.start(NODE)
        await wait_until(serves, "the node has not begun to serve", advice, node=host.node)


async def warn_of_time_service(output: Output) -> None:
    if notice := await asyncio.to_thread(time_service_notice):
        output.note(f"warning: {notice}")


def start_agent(host: Host, address: str) -> None:
    """`address`: how gateways reach this machine."""
    host.agent.mkdir(mode=0o700, parents=True, exist_ok=True)
    if not exists(host.agent / OPTIONS_FILE):
        replace_file(host.agent / OPTIONS_FILE, tomli_w.dumps({"host": address}).encode())
    host.start(AGENT)


async def wait_until_enrolled(host: Host, client: InternalClient, name: str) -> None:
    async def has_reported() -> bool:
        machines = (await client.list_machines()).machines
        return exists(host.agent / "client") and any(each.name == name and each.report.release for each in machines)

    await wait_until(has_reported, "the agent has not reported", host.log_advice(AGENT))


async def services_here(client: InternalClient, name: str, output: Output) -> list[str]:
    """Wait until the agent has dealt with the site. Returns the services that run, and warns about the others."""

    async def list_services_if_settled() -> list[list[dict[str, str]]]:
        found = await client.list_machines()
        own = [each for each in services_of(found) if each["machine"] == name]
        return [own] if all(each["state"] in {"running", "failed"} for each in own) else []

    (own,) = await wait_until(list_services_if_settled, "the services have not started", this_host().log_advice(AGENT))
    for service in own:
        if service["state"] == "failed":
            output.note(
                f"warning: {service['service']} does not run here: {service['problem'] or 'see `watchword status`'}"
            )
    return [each["service"] for each in own if each["state"] == "running"]


async def prepare_backups(host: Host, client: InternalClient, output: Output) -> None:
    """Make the site's folder for backups on this machine, and warn if the node can't write there."""
    from tools.install.ask_services import prepare_folder

    if folder := reading.parse_site_file((await client.get_site()).file).get("backups", {}).get("directory"):
        try:
            await prepare_folder(host, folder)
        except InvalidArgument as error:
            output.note(f"warning: this machine makes no backups yet: {error}")


async def start_services(host: Host, name: str, address: str, output: Output) -> list[str]:
    """Start the agent beside a node that serves. Returns the services that run."""
    async with client_of(host) as client:
        await prepare_backups(host, client, output)
        start_agent(host, address)
        await wait_until_enrolled(host, client, name)
        return await services_here(client, name, output)


async def join_command(host: Host, client: InternalClient, machines: int = JOINING_MACHINES) -> str:
    """The command that the next machines run."""
    server = bootstrap_address(str(load_configuration(host.config).client))
    return f"watchword join {server} {await create_code(client, machines=machines)}"


def join_lines(command: str) -> list[str]:
    return ["On each other machine, within an hour:", *format_command(command)]
