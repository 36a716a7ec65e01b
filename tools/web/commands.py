"""`watchword web`: the web front end."""

from pathlib import Path
from typing import Annotated

import typer

from tools.output import ExitCode, Output
from tools.radius import run_until_stopped
from tools.session import (
    CommandGroup,
    JsonOption,
    ProfileOption,
    Session,
    VerboseOption,
    begin_group,
    command,
    paragraphs,
)
from tools.unit_credentials import lend_credentials
from tools.web.entra import entra
from tools.web.languages import languages
from watchword.errors import AlreadyExists

HELP = """Serve the sign-in pages, the portal and the console.

Microsoft Entra ID, plug-ins and applications can ask for a second factor there, and users can enroll their own.

`watchword web --config FILE` serves until SIGTERM. Run as many of these as you like, behind a load balancer.
docs/examples/web.toml is an example.

Exit codes: 0 after SIGTERM; 2 if the configuration, a secret's file, the profile or an address cannot be used.

With --json and --check: {"tables"}

For example: watchword web --config /var/lib/watchword-web/web.toml
"""

web = typer.Typer(name="web", help=paragraphs(HELP), add_completion=False, rich_markup_mode=None, cls=CommandGroup)
web.add_typer(entra)


def register(app: typer.Typer) -> None:
    command(web, "languages")(languages)
    app.add_typer(web)


@web.callback(invoke_without_command=True)
def serve_pages(
    context: typer.Context,
    config: Annotated[
        Path | None,
        typer.Option(
            "--config",
            help="The configuration, in TOML.",
            metavar="FILE",
            show_default=False,
            callback=lend_credentials,
        ),
    ] = None,
    check: Annotated[bool, typer.Option("--check", help="Only check the configuration.")] = False,
    profile: ProfileOption = None,
    as_json: JsonOption = False,
    verbose: VerboseOption = False,
) -> None:
    if context.invoked_subcommand is not None:
        begin_group(context, profile, as_json, verbose)
        return
    output = Output(as_json, verbose)
    if config is None:
        raise typer.Exit(int(output.wrong_use("--config is missing", "add --config FILE, or a command from --help")))
    raise typer.Exit(int(serve(config, output, check=check)))


def serve(config: Path, output: Output, *, check: bool) -> int:
    """Serve until SIGTERM, or only check the configuration; returns the exit code."""
    import asyncio
    import sys
    from functools import partial

    import uvloop

    from cluster.node.logs import Threshold, make_logger, redirect_standard_logs
    from frontends.errors import ConfigurationError
    from frontends.web_server.configuration import load_configuration
    from frontends.web_server.running import checked_services, run

    threshold = Threshold("info")
    log = make_logger(sys.stderr, threshold)
    redirect_standard_logs(log)
    try:
        configuration = load_configuration(config)
        threshold.level = configuration.options.log_level
        if check:
            tables = asyncio.run(checked_services(configuration, log))
            output.answer({"tables": tables}, f"{config} is correct: it serves {', '.join(tables) or 'no pages yet'}")
        else:
            uvloop.run(run_until_stopped(partial(run, configuration, log), log))
    except ConfigurationError as error:
        return output.wrong_use(error.problem, error.advice)
    return ExitCode.OK


@command(web, "signing-key")
def signing_key(
    session: Session,
    file: Annotated[Path, typer.Argument(help="A new file.", metavar="FILE", show_default=False)],
) -> ExitCode:
    """Generate a signing key for [entra] and [oidc].

    The key signs the ID tokens sent to Microsoft and other applications. The file contains the private key and its
    certificate. Deploy it to all web servers on the same day: the key is published immediately, and is used for signing
    two days later, unless it is the only key.

    With --json: {"file"}
    """
    import os
    from datetime import UTC, datetime

    from frontends.web.signing import new_key_file

    try:
        with open(os.open(file, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600), "wb") as new:
            new.write(new_key_file("Watchword", datetime.now(UTC)))
    except FileExistsError:
        raise AlreadyExists(f"{file} exists already", advice="name a new file") from None
    session.output.answer({"file": str(file)}, f"{file} has a new signing key")
    return ExitCode.OK
