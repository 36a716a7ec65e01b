"""`watchword ldap`: the LDAP proxy."""

from pathlib import Path
from typing import Annotated

import typer

from tools.output import ExitCode
from tools.session import Session, command


def register(app: typer.Typer) -> None:
    command(app, "ldap")(ldap)


def ldap(
    session: Session,
    config: Annotated[
        Path,
        typer.Option("--config", help="The configuration that the agent writes.", metavar="FILE", show_default=False),
    ],
) -> int:
    """Run the LDAP proxy. The agent does this for you.

    Runs until SIGTERM. To set it up, use `watchword application add NAME --ldap ADDRESS`; see docs/ldap.md.

    Exit codes: 0 after SIGTERM; 2 if the configuration, a secret's file, the profile or an address cannot be used.

    With --json: nothing
    """
    import asyncio
    import sys
    from functools import partial

    from cluster.node.logs import Threshold, make_logger, redirect_standard_logs
    from frontends.errors import ConfigurationError
    from frontends.ldap_proxy.configuration import load_configuration
    from frontends.ldap_proxy.running import run
    from tools.radius import run_until_stopped

    threshold = Threshold("info")
    log = make_logger(sys.stderr, threshold)
    redirect_standard_logs(log)
    try:
        configuration = load_configuration(config)
        threshold.level = configuration.options.log_level
        asyncio.run(run_until_stopped(partial(run, configuration, log), log))
    except ConfigurationError as error:
        return session.output.wrong_use(error.problem, error.advice)
    return ExitCode.OK
