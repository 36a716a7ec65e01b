"""`watchword failover` and `rejoin`."""

from collections.abc import Awaitable, Callable
from pathlib import Path
from typing import TYPE_CHECKING, Annotated

import typer

from tools.output import ExitCode
from tools.restore.commands import (
    COUNTER_JUMP,
    CounterJumpOption,
    KeepRevocationsOption,
    OnlyThisSourceOption,
    OperatorOption,
    StoppedAtOption,
    UndoRevocationsOption,
    parse_stop,
)
from tools.session import Session, command
from watchword.errors import InvalidArgument

if TYPE_CHECKING:
    from tools.failover.local_node import LocalNode

DirectoryOption = Annotated[
    Path | None,
    typer.Option(
        "--dir",
        metavar="NODE_DIR",
        help="The directory of a stopped node that was set up by hand. Start it yourself afterward.",
        show_default=False,
    ),
]


def register(app: typer.Typer) -> None:
    command(app, "failover")(failover)
    command(app, "rejoin")(rejoin)


async def _run_on_node(
    directory: Path | None, session: Session, action: Callable[[LocalNode], Awaitable[ExitCode]]
) -> ExitCode:
    from cluster.node.errors import NodeError
    from datastore.errors import DatastoreError
    from tools.failover.local_node import open_local_node
    from tools.nodes.errors import print_files_error

    try:
        with open_local_node(directory) as place:
            return await action(place)
    except (NodeError, DatastoreError) as error:
        return print_files_error(error, session.output)


async def failover(
    session: Session,
    directory: DirectoryOption = None,
    yes: Annotated[bool, typer.Option("--yes", help="Do not ask, and keep the later revocations.")] = False,
    stopped_at: StoppedAtOption = None,
    counter_jump: CounterJumpOption = COUNTER_JUMP,
    only_this_source: OnlyThisSourceOption = False,
    undone_callers: UndoRevocationsOption = None,
    keep_revocations: KeepRevocationsOption = False,
    operator: OperatorOption = None,
    lift: Annotated[
        bool, typer.Option("--lift", help="Instead, let this fenced node serve again, although a failover replaced it.")
    ] = False,
    send_notice: Annotated[
        bool,
        typer.Option("--send-notice", help="Instead, let this restored node fence the former nodes after a pause."),
    ] = False,
    fence_all: Annotated[
        bool, typer.Option("--fence-all", help="Also fence the nodes that a restore separates from this one.")
    ] = False,
) -> ExitCode:
    """Continue on this machine after the majority of the nodes is gone.

    It says what is lost and what may be, asks, and starts a new cluster from this node's data, with this machine's
    services. Codes that may have been used stay closed, as after a restore. The old nodes are fenced as soon as they
    can be reached: they stop serving until `watchword rejoin`. A failover on a fenced node undoes a mistaken one.
    Nodes that a restore separates from this one are fenced only if you confirm that, which --yes doesn't.

    It first continues with the later entries in the backup folder. That also holds after all nodes were reverted to
    snapshots, or the site went on without them, unless --only-this-source keeps their present state. In any case, the
    later revocations stay in force.

    Use --stopped-at only if you know that the other nodes are off, and not just cut off from this one.

    Exit codes: 1 if you did not confirm, or if many revocations need an answer; 2 if the node in NODE_DIR is running.

    With --json: what `watchword restore` answers, and "kept", the directory of the old files; with --lift {"lifted"};
    with --send-notice {"notified"}
    """
    from cluster.node.restore.revocations.choice import parse_answer
    from tools.failover import taking_over

    if operator is not None and directory is None:
        raise InvalidArgument("--operator needs --dir", field="operator", advice="root gets a new profile by itself")
    if lift and send_notice:
        raise InvalidArgument("--lift and --send-notice exclude each other", advice="give only one of them")
    answer = parse_answer(undone_callers or (), keeps_all=keep_revocations or (yes and not undone_callers))
    options = taking_over.FailoverOptions(
        counter_jump, only_this_source, answer, operator, parse_stop(stopped_at), fence_all
    )

    async def work(place: LocalNode) -> ExitCode:
        if lift:
            return taking_over.lift_fence(place, session, yes=yes)
        if send_notice:
            return taking_over.order_notice(place, session, yes=yes)
        return await taking_over.fail_over(place, session, options, yes=yes)

    return await _run_on_node(directory, session, work)


async def rejoin(
    session: Session,
    server: Annotated[
        str | None, typer.Argument(metavar="[HOST]", help="A machine of the new cluster.", show_default=False)
    ] = None,
    code: Annotated[
        str | None, typer.Argument(metavar="[CODE]", help="From `watchword machine code` there.", show_default=False)
    ] = None,
    directory: DirectoryOption = None,
    yes: Annotated[bool, typer.Option("--yes", help="Repeat the revocations without asking.")] = False,
    compare: Annotated[bool, typer.Option("--compare", help="Only list the revocations, and offer them.")] = False,
) -> ExitCode:
    """Let this machine join the cluster that a failover or a restore has made.

    The node's old files are kept. It then lists the changes that only this node has seen, and offers to repeat its
    revocations: disabled and blocked users, lost phones, removed devices and roles, revoked certificates and API keys,
    and changed secrets. A deleted user or device is only disabled. Nothing is offered that the recovery has already
    read, or that the new cluster has changed since. Other changes, such as rules, a PIN or a setting, are listed for
    you to make by hand. With --dir, an operator's profile takes the place of HOST and CODE.

    If a restore has gone back to before more than 10 of them without reading them, --yes repeats none of those.

    With --json: {"name", "config", "kept", "compared_until", "revocations": [{"kind", "subject", "text", "offered",
    "repeated", "file"}]}
    """
    from tools.failover import rejoining
    from tools.prompt import secret_argument

    if server is None and directory is None and not compare:
        raise InvalidArgument("HOST is missing", advice="`watchword machine code` in the new cluster prints it")
    host_and_code = (server, secret_argument(code, "join code")) if server else None

    async def work(place: LocalNode) -> ExitCode:
        if compare:
            return await rejoining.compare_only(place, session, repeat=yes)
        return await rejoining.rejoin(place, session, host_and_code, repeat=yes)

    return await _run_on_node(directory, session, work)
