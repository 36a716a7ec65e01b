"""`watchword join`: adds this machine to a cluster, and starts its node and services."""

from typing import Final

from agent.enrollment import CLIENT
from agent.machine.host import Host
from cluster.node.configuration.options import load_configuration
from tools.install import nodes, starting
from tools.nodes.join_codes import Admission, ExpiredCode, MistypedCode, NameTaken, OtherCluster, UsedCode, redeem
from tools.output import ExitCode, Output
from tools.prompt import STANDARD_INPUT, is_interactive, read_secret, typed_line
from watchword.errors import InvalidArgument, NoConnection, WatchwordError
from watchword.internal_client import InternalClient
from watchword.paths import exists
from watchword.profile import load_profile

COMMAND: Final = "join"
TOKEN_CHARACTERS_MIN: Final = 200  # longer than any code: a token from `watchword node invite`


async def join(
    host: Host, server: str, code: str | None, name: str, address: str, output: Output, location: str = ""
) -> ExitCode:
    host.check_free_for(COMMAND)
    if not host.is_member:
        nodes.plan_node(host, name, address, location)
        admission, name = await _get_admission(server, code, name, address, output)
        host.begin(COMMAND)
        if admission.invitation is not None:
            host.agent.mkdir(mode=0o700, parents=True, exist_ok=True)
            admission.invitation.write(host.agent / CLIENT)
        else:
            await nodes.join(host, nodes.plan_node(host, name, address, location), admission.token)
    if exists(host.config):
        node = load_configuration(host.config)
        name = node.options.name
        output.note("Joined. Receiving the cluster's data, and starting the services.")
        await starting.warn_of_time_service(output)
        await starting.start_node(host, name)
        running = await starting.start_services(host, name, node.client.host, output)
        async with starting.client_of(host) as client:
            status = await client.get_status()
        count = sum(each.voter for each in (status.node, *status.peers))
        lines = [f"{name} runs a node{''.join(f', {each}' for each in running)}.", _describe_cluster_size(count)]
    else:
        starting.start_agent(host, address)
        async with InternalClient(load_profile(host.agent / CLIENT / "client.toml")) as client:
            await client.get_status()
            if location:
                await client.set_location(name, location)
        running = []
        count = None
        lines = [f"{name} has joined without a node. `watchword status` on a node shows it."]
    host.finish()
    output.answer({"name": name, "nodes": count, "services": running}, *lines)
    return ExitCode.OK


def _describe_cluster_size(count: int) -> str:
    if count < 3:
        return "The cluster has 2 nodes, and tolerates no failure yet: add a third one."
    return f"The cluster has {count} nodes, and tolerates the failure of {(count - 1) // 2}."


async def _get_admission(
    server: str, code: str | None, name: str, address: str, output: Output
) -> tuple[Admission, str]:
    """At a terminal, whatever the cluster refuses is asked for again. Returns the machine's name, too."""
    asks = is_interactive() and not output.as_json
    while True:
        if code is None or code == STANDARD_INPUT:
            code = _ask_until_answered("Join code") if asks else read_secret("join code")
        if len(code) >= TOKEN_CHARACTERS_MIN:
            return Admission(token=code), name
        try:
            return await redeem(server, code, name=name, host=address), name
        except WatchwordError as error:
            wrong = isinstance(error, MistypedCode | UsedCode | ExpiredCode | OtherCluster | NameTaken | NoConnection)
            if not asks or not (wrong or isinstance(error, InvalidArgument)):
                raise
            output.note(f"That did not work: {error}")
            if isinstance(error, NameTaken) or getattr(error, "field", "") == "name":
                name = _ask_until_answered("Another name for this machine")
            elif not isinstance(error, MistypedCode | UsedCode | ExpiredCode):
                server = _ask_until_answered("A machine of the cluster", server)
            if isinstance(error, MistypedCode | UsedCode | ExpiredCode | OtherCluster):
                code = None


def _ask_until_answered(question: str, default: str = "") -> str:
    while True:
        if answer := typed_line(f"{question}{f' [{default}]' * bool(default)}: ") or default:
            return answer
