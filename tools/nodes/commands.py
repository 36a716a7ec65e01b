"""`watchword serve`, `init` and `node …`: clusters and their nodes."""

from pathlib import Path
from typing import TYPE_CHECKING, Annotated, Any

import typer

from agent.machine.volumes import node_directory
from tools.output import ExitCode
from tools.prompt import STANDARD_INPUT, secret_argument
from tools.session import Session, command, group
from tools.times import moment, seconds_option

if TYPE_CHECKING:
    from tools.cluster.view import ClusterView
    from watchword.v1.cluster_pb2 import NodeStatus

# Members are added and removed one at a time. The cluster lets a second request wait this long.
WAIT_S = 30.0
COLUMNS = ("NODE", "ROLE", "VOTES", "ADDRESS", "PEER ADDRESS", "MEMBER ID")
CORE = ("NODE", "ROLE", "VOTES", "ADDRESS", "PEER ADDRESS")

DirectoryOption = Annotated[
    Path,
    typer.Option(
        "--dir",
        help="A new or empty directory for the node. On a new volume, the folder `node` is created in it.",
        callback=node_directory,
        metavar="NODE_DIR",
        show_default=False,
    ),
]
AddressOption = Annotated[
    str,
    typer.Option(help="The address at which clients reach the node.", metavar="HOST:PORT", show_default=False),
]
NameOption = Annotated[
    str | None, typer.Option(help="The node's name. Default: its address.", metavar="NAME", show_default=False)
]
PeerOption = Annotated[
    str | None,
    typer.Option(
        help="The address at which other nodes reach the node. Default: port + 1.",
        metavar="HOST:PORT",
        show_default=False,
    ),
]
MetricsOption = Annotated[
    str | None,
    typer.Option(
        help="The address for metrics and health checks. Default: port + 2.", metavar="HOST:PORT", show_default=False
    ),
]
HostsOption = Annotated[
    list[str] | None,
    typer.Option(
        "--host",
        help=(
            "An additional host name or IP address that clients use for this node. May be repeated. Names of all "
            "nodes, such as a load balancer's, belong in the site file."
        ),
        metavar="HOST",
        show_default=False,
    ),
]
WriteKekOption = Annotated[
    Path | None,
    typer.Option(
        help="A new file for the key-encryption key, outside of NODE_DIR.", metavar="FILE", show_default=False
    ),
]
LocationOption = Annotated[
    str | None,
    typer.Option(
        "--location",
        help="The machine's location, such as the name of its data center.",
        metavar="NAME",
        show_default=False,
    ),
]
NodeArgument = Annotated[str, typer.Argument(metavar="ID", help="A node's name or member id.", show_default=False)]

nodes = group("node", "Add, list, recover and remove cluster nodes.")


def register(app: typer.Typer) -> None:
    command(app, "serve")(serve)
    command(app, "init")(init)
    app.add_typer(nodes)


def serve(
    session: Session,
    config: Annotated[
        Path, typer.Option("--config", help="The node's configuration, in TOML.", metavar="FILE", show_default=False)
    ],
    accept_clock: Annotated[
        bool,
        typer.Option(
            "--accept-clock",
            help="Start a single node whose clock is more than 30 days ahead of its data. Check the clock first.",
        ),
    ] = False,
    repair: Annotated[
        bool,
        typer.Option(
            "--repair",
            help="If the data file is damaged, use the last known good copy, provided that nothing is lost.",
        ),
    ] = False,
) -> int:
    """Run one node in the foreground.

    On SIGTERM, the node reports itself as not serving, completes pending requests, transfers leadership and saves its
    state. Use `watchword diagnose` to check whether the node can start.

    Exit codes: 0 after SIGTERM; 2 if the configuration, a certificate, a port or the clock is wrong, or another process
    runs as this node; 4 for anything unexpected; 5 if the data or its key was refused; 6 if storage failed; 7 if the
    node was removed from the cluster.

    For example: watchword serve --config /var/lib/watchword/node/watchword.toml
    """
    from tools.nodes.node_process import load_node

    load_node()
    from tools.nodes.serve import serve_command

    return serve_command(config, output=session.output, accept_clock=accept_clock, repair=repair)


def init(
    session: Session,
    directory: DirectoryOption,
    address: AddressOption,
    name: NameOption = None,
    peer_address: PeerOption = None,
    metrics_address: MetricsOption = None,
    hosts: HostsOption = None,
    location: LocationOption = None,
    kek: Annotated[
        Path | None,
        typer.Option(
            help="An existing key-encryption key, instead of --write-kek.", metavar="FILE", show_default=False
        ),
    ] = None,
    write_kek: WriteKekOption = None,
    key_directory: Annotated[
        Path | None,
        typer.Option(
            "--key-dir",
            help="Where to write the keys of the root CA and the operator. Default: beside the key-encryption key.",
            metavar="DIR",
            show_default=False,
        ),
    ] = None,
) -> int:
    """Create the first node of a new production cluster.

    Writes the certificate authority, keys, the node's configuration, and a profile with the operator and frontend
    roles. The node is not started; the next steps are printed. When run as root, the files are given to the owner of
    NODE_DIR's parent directory.

    Either --write-kek or --kek is required, so that a copy of NODE_DIR has no key that opens it.

    With --json: {"name", "member_id", "cluster_id", "config", "profile", "root_key", "kek"}

    For example: watchword init --dir node --address 192.0.2.1:7400 --write-kek kek.key
    """
    from tools.nodes.joining import choose_kek_file, init_command, options_of

    options = options_of(directory, address, name, peer_address, metrics_address, hosts or (), location)
    kek_file = choose_kek_file(directory, kek, write_kek)
    return init_command(options, kek_file, key_directory, session.output)


@command(nodes, "invite")
async def invite(
    session: Session,
    seconds: Annotated[
        int,
        typer.Option(
            "--for",
            "--seconds",
            help="How long it is valid: 1h, 2d, or a number of seconds. Default: 1h.",
            metavar="DURATION",
            parser=seconds_option("--for", 60, 604_800),
            show_default=False,
        ),
    ] = 3_600,
) -> ExitCode:
    """Print a single-use token that lets a machine join.

    Keep it secret until it is used. On the new machine, `watchword node join` asks for it.

    With --json: {"token", "expires"}
    """
    from agent.machine.service import join_line

    async with session.client() as client:
        invited = await client.invite(seconds)
    session.output.answer({"token": invited.token, "expires": invited.expires_ms}, invited.token)
    session.output.note(f"valid once, until {moment(invited.expires_ms)}; on the new machine, run:")
    session.output.note(f"  {join_line()}")
    return ExitCode.OK


@command(nodes, "join")
async def join(
    session: Session,
    directory: DirectoryOption,
    address: AddressOption,
    token: Annotated[
        str,
        typer.Option(
            help="The token from `watchword node invite`. If omitted or -, the command prompts for it.",
            metavar="TOKEN",
            show_default=False,
        ),
    ] = STANDARD_INPUT,
    name: NameOption = None,
    peer_address: PeerOption = None,
    metrics_address: MetricsOption = None,
    hosts: HostsOption = None,
    location: LocationOption = None,
    kek: Annotated[
        Path | None,
        typer.Option(
            help="The cluster's key-encryption key. With --write-kek instead, the cluster sends it.",
            metavar="FILE",
            show_default=False,
        ),
    ] = None,
    write_kek: WriteKekOption = None,
    without_address_check: Annotated[
        bool,
        typer.Option(
            "--without-address-check",
            help="Do not check that this machine has the addresses. For use behind NAT.",
        ),
    ] = False,
) -> ExitCode:
    """Create a node on this machine and add it to a cluster.

    Then start it with `watchword serve`. It becomes a voter once it has received the cluster's data. If `join` is
    interrupted, run it again with the same token and options. Either --write-kek or --kek is required.

    Exit codes: 1 if the token is used or expired, or if another node has the name or an address; nothing was changed.

    With --json: {"name", "member_id", "cluster_id", "config", "kek"}
    """
    from tools.nodes.joining import choose_kek_file, join_command, options_of

    options = options_of(directory, address, name, peer_address, metrics_address, hosts or (), location)
    kek_file = choose_kek_file(directory, kek, write_kek)
    return await join_command(
        secret_argument(token, "token"),
        options,
        kek_file,
        session.output,
        tries_addresses=not without_address_check,
    )


@command(nodes, "recover")
async def recover(
    session: Session,
    directory: Annotated[
        Path, typer.Option("--dir", help="The directory of the stopped node.", metavar="NODE_DIR", show_default=False)
    ],
    although_good: Annotated[
        bool,
        typer.Option(
            "--although-good",
            help="Recover even if the node's data is intact, for example after its IP address has changed.",
        ),
    ] = False,
) -> ExitCode:
    """Rebuild a damaged or outdated node from the other nodes.

    The node must be stopped. It rejoins as a new member, with the name, addresses and key-encryption key in its
    configuration. Its old data files, journal and audit trail are renamed to NAME.damaged-TIME. If `recover` is
    interrupted, run it again.

    In a single-node cluster, the command instead lists the last known good copies, with the command that restores each.

    Exit codes: 1 if the node's data is intact, or if this is the cluster's only node; 2 if the node is running; 3 if
    the other nodes do not respond or have no quorum. Nothing is changed in these cases.

    With --json: {"name", "member_id", "removed", "config", "set_aside"}

    For example: watchword node recover --dir /var/lib/watchword/node --profile client.toml
    """
    from tools.nodes.recovery import recover_command

    return await recover_command(directory.absolute(), session, although_good=although_good)


@command(nodes, "renew")
def renew(
    session: Session,
    directory: Annotated[
        Path, typer.Option("--dir", help="The directory of the stopped node.", metavar="NODE_DIR", show_default=False)
    ],
) -> int:
    """Renew the certificate of a stopped node.

    A running node renews its own certificate, so this is needed only if it expired while the node was off. It needs no
    other node and no profile, and no data is lost. Check this machine's clock first.

    Exit codes: 2 if the node runs, or if the certificate can't be renewed here; 5 if the node's data or key is refused.

    With --json: {"name", "config", "until_ms"}

    For example: watchword node renew --dir /var/lib/watchword/node
    """
    from tools.nodes.renewal import renew_command

    return renew_command(directory.absolute(), session.output)


@command(nodes, "list", has_table=True)
async def list_nodes(session: Session) -> ExitCode:
    """List the nodes with their roles and addresses.

    `watchword status` shows more about each.

    With --json: {"nodes": [{"id", "member_id", "address", "peer_address", "role", "voter"}]}
    """
    view = await _view(session)
    rows = [
        {name: node[name] for name in ("id", "member_id", "address", "peer_address", "role", "voter")}
        for node in view.nodes
    ]
    if session.output.as_json:
        session.output.answer({"nodes": rows})
    else:
        session.output.table(COLUMNS, [_row(row) for row in rows], CORE)
    return ExitCode.OK


def _row(node: dict[str, Any]) -> tuple[str, ...]:
    return (
        node["id"],
        node["role"],
        "yes" if node["voter"] else "no",
        node["address"] or "",
        node["peer_address"] or "",
        node["member_id"] or "",
    )


async def _view(session: Session) -> ClusterView:
    from tools.cluster.status import refusal_of
    from tools.cluster.view import view_of
    from watchword.errors import Unavailable

    async with session.client() as client:
        answers = await client.get_statuses()
    refusal = refusal_of(answers)
    if refusal is not None:
        raise refusal
    silent = [answer for answer in answers.values() if isinstance(answer, Unavailable)]
    if len(silent) == len(answers):
        raise silent[0]
    return view_of(answers)


@command(nodes, "remove")
async def remove(
    session: Session,
    node: NodeArgument,
    yes: Annotated[bool, typer.Option("--yes", help="Do not ask for a confirmation.")] = False,
) -> ExitCode:
    """Permanently remove a node from the cluster.

    If the node is running, it stops. To return, it must join again with an empty directory. If it has the last audit
    trail of a period, the command warns, and asks at a terminal.

    Exit codes: 1 if the remaining nodes that respond would not form a majority, or if you did not confirm.

    With --json: {"member_id"} and any "warnings"
    """
    from agent.machine.host import this_host
    from tools.nodes.last_trail import last_trail
    from tools.nodes.node_operator import remove_node

    async with session.client(timeout_s=WAIT_S) as client:
        trail = await last_trail(session.profile(), await client.get_status(), node)
        if not trail.is_accepted(session.output, yes=yes):
            return ExitCode.REJECTED
        member_id = await remove_node(client, session.profile(), node)
        session.output.answer({"member_id": member_id, **trail.document}, f"removed {node}")
        trail.advise(session.output)
        statuses = [answer for answer in (await client.get_statuses()).values() if not isinstance(answer, Exception)]
    if any(
        status.quorum and status.HasField("failure_tolerance") and not status.failure_tolerance for status in statuses
    ):
        adding = "machine code" if this_host().agent.exists() else "node invite"
        session.output.note(f"sign-ins now stop if one more node fails: add a replacement with `watchword {adding}`")
    return ExitCode.OK


@command(nodes, "transfer")
async def transfer(
    session: Session,
    node: Annotated[
        str | None,
        typer.Argument(metavar="[ID]", help="The next leader's name or member id. Default: any other node."),
    ] = None,
) -> ExitCode:
    """Transfer leadership to another node.

    Use this before maintenance on the current leader. No requests fail. After 15 minutes, leadership returns to the
    preferred location, if there is one.

    With --json: {"leader", "member_id"}
    """
    async with session.client(timeout_s=WAIT_S) as client:
        leads = await client.transfer_leadership(node or "")
    session.output.answer({"leader": leads.name, "member_id": leads.member_id}, f"{leads.name} is the leader")
    return ExitCode.OK


@command(nodes, "accept-clock")
async def accept_clock(
    session: Session,
    node: Annotated[
        str | None,
        typer.Argument(
            metavar="[ID]", help="The node's name or member id. Default: the node that reports clock_jumped."
        ),
    ] = None,
) -> ExitCode:
    """Confirm that a node's clock is correct after a jump.

    A node whose clock jumped by more than 5 s cannot be the leader until a majority of clocks agree with it, or until
    you run this command. Check the clock first, in the CLOCK column of `watchword status`. If a single node refuses to
    start, use `watchword serve --accept-clock`.

    With --json: {"node", "wall_ms", "was_doubted", "recorded"}; "recorded" is false if the audit trail has no event of
    it
    """
    from watchword.errors import InvalidArgument

    async with session.client() as client:
        answers = await client.get_statuses()
    found = [
        (endpoint, answer.node)
        for endpoint, answer in answers.items()
        if not isinstance(answer, Exception)
        and (node in (answer.node.id, answer.node.member_id) if node else _reports_a_jump(answer.node))
    ]
    if len(found) != 1:
        what = "more than one node reports clock_jumped" if found else "no node reports clock_jumped"
        if node is not None:
            what = f"no node that answers has the name or id {node}"
        raise InvalidArgument(what, field="ID", advice="`watchword node list` shows the names")
    endpoint, asked = found[0]
    async with session.client(endpoint=endpoint) as client:
        accepted = await client.accept_clock(asked.member_id)
    document = {
        "node": accepted.name,
        "wall_ms": accepted.wall_ms,
        "was_doubted": accepted.was_doubted,
        "recorded": accepted.recorded,
    }
    change = "accepted" if accepted.was_doubted else "nothing to accept"
    session.output.answer(document, f"{accepted.name}: {change}, its clock shows {moment(accepted.wall_ms)}")
    return ExitCode.OK


def _reports_a_jump(node: NodeStatus) -> bool:
    return any(problem.name == "clock_jumped" for problem in node.problems)
