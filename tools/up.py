"""`watchword up`: a cluster on this machine, for development."""

from pathlib import Path
from typing import Annotated

import typer

from tools.nodes import development_defaults as defaults
from tools.session import Session, command


def register(app: typer.Typer) -> None:
    command(app, "up")(up)


def up(
    session: Session,
    directory: Annotated[
        Path, typer.Option("--dir", help="Where the cluster keeps all its files.", metavar="DIR")
    ] = defaults.DIRECTORY,
    nodes: Annotated[
        int | None,
        typer.Option(
            help=f"The number of nodes. Default at the first start: {defaults.NODES}.",
            metavar="N",
            min=1,
            max=defaults.NODES_MAX,
            show_default=False,
        ),
    ] = None,
    port: Annotated[
        int | None,
        typer.Option(
            help=f"The first of {defaults.PORTS} ports. Default at the first start: {defaults.PORT}.",
            metavar="PORT",
            min=1,
            max=defaults.PORT_MAX,
            show_default=False,
        ),
    ] = None,
    web: Annotated[
        bool,
        typer.Option(
            "--web", help="Also run the web pages and the Watchword app. DIR/web/addresses.json lists their URLs."
        ),
    ] = False,
    phones: Annotated[
        bool,
        typer.Option("--phones", help="Also run simulated phones for calls and texts. With --web, serve a demo page."),
    ] = False,
    no_samples: Annotated[
        bool, typer.Option("--no-samples", help="Start a new demo without its sample users and history.")
    ] = False,
) -> int:
    """Run a development cluster on this machine.

    It listens on loopback only, and runs in the foreground until Ctrl-C or SIGTERM. The next `watchword up` continues
    with the same data. If a node exits, it is not restarted, and instructions are printed.
    """
    from demo.up import up_command

    return up_command(
        directory, nodes=nodes, port=port, web=web, phones=phones, samples=not no_samples, output=session.output
    )
