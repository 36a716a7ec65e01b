"""`watchword agent`: runs the site's services on this machine."""

from pathlib import Path
from typing import Annotated, Final

import typer

from tools.output import ExitCode, Output
from tools.session import Session, command

CHILD_MODULE: Final = "tools.agent_child"  # installed units use this name too


def register(app: typer.Typer) -> None:
    command(app, "agent")(agent)


def agent(
    session: Session,
    directory: Annotated[
        Path, typer.Option("--dir", metavar="DIR", help="The agent's own directory.", show_default=False)
    ],
    node: Annotated[
        Path | None,
        typer.Option(metavar="FILE", help="The configuration of this machine's node.", show_default=False),
    ] = None,
    systemd: Annotated[
        bool, typer.Option("--systemd", help="Run the services in the packaged units. This needs root.")
    ] = False,
) -> int:
    """Run the services of the site file on this machine, until SIGTERM.

    The agent gets their options, secrets and certificates from the cluster, restarts them when these change, and starts
    them from its last good revision while the cluster is down. At its first start, it gets its own certificate through
    --node. A machine without a node needs a directory from `watchword machine invite`. With --systemd, which
    watchword-agent.service uses, the packaged node is the default. docs/architecture.md has more.

    Exit codes: 0 after SIGTERM; 2 if the directory, the node's files or agent.toml cannot be used; 7 if
    this machine is a copy of one that is running.

    For example: watchword agent --dir agent --node node/watchword.toml
    """
    return run_agent(directory, node, session.output, systemd=systemd)


def run_agent(directory: Path, node: Path | None, output: Output, *, systemd: bool = False) -> int:
    """Run an agent until SIGTERM, and return the exit code."""
    from agent.running import serve
    from cluster.node.errors import NodeError
    from datastore.errors import DatastoreError
    from tools.nodes.errors import print_node_error

    try:
        serve(directory, node, CHILD_MODULE, systemd=systemd)
    except (NodeError, DatastoreError) as error:
        return print_node_error(error, output)
    return ExitCode.OK
