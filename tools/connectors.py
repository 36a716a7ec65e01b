"""`watchword connector …`: programs that connect the cluster to directories, files, phones and email servers."""

import importlib.util
from collections.abc import Awaitable, Callable
from pathlib import Path
from typing import TYPE_CHECKING, Annotated

import typer

from tools.output import ExitCode
from tools.session import Session, command, group
from tools.unit_credentials import lend_credentials

if TYPE_CHECKING:
    from structlog.typing import FilteringBoundLogger

LIBRARIES = {"aiosmtplib", "jinja2"}  # that only connectors need

connectors = group("connector", "Run a connector for a directory, files, email or phones.")

ConfigOption = Annotated[
    Path,
    typer.Option(
        "--config",
        help="The connector's configuration, in TOML.",
        metavar="FILE",
        show_default=False,
        callback=lend_credentials,
    ),
]
InsteadOfSiteOption = Annotated[
    Path | None,
    typer.Option(
        "--config",
        help="A hand-written configuration. Default: the site file, for root on a machine that runs the service.",
        metavar="FILE",
        show_default=False,
        callback=lend_credentials,
    ),
]


def register(app: typer.Typer) -> None:
    app.add_typer(connectors)


@command(connectors, "directory")
async def directory(_session: Session, config: ConfigOption) -> ExitCode:
    """Synchronize users from Active Directory or LDAP.

    Runs until SIGTERM. You can run it on several machines: one instance is active, and another takes over if it fails.
    The profile needs the connector role: watchword client add directory --role connector. docs/examples describes
    the configuration.

    Exit codes: 2 if the configuration is invalid.

    For example: watchword connector directory --config /etc/watchword/directory.toml
    """
    from connectors.directory.configuration import load_configuration
    from connectors.directory.daemon import serve

    configuration = load_configuration(config)
    return await run_until_stopped(configuration.options.log_level, lambda log: serve(configuration, log))


@command(connectors, "voice")
async def voice(session: Session, config: ConfigOption) -> ExitCode:
    """Call users who sign in by phone.

    Runs until SIGTERM. Calls go through a PBX or a SIP provider. You can run it on several machines: one instance is
    active, and another takes over if it fails. The profile needs the caller role: watchword client add voice --role
    caller. docs/examples/voice.toml is an example.

    Exit codes: 2 if the configuration is invalid.

    For example: watchword connector voice --config /etc/watchword/voice.toml
    """
    from connectors.voice.configuration import load_configuration
    from connectors.voice.running import run

    if importlib.util.find_spec("baresip") is None:
        return session.output.not_installed("baresip-python")
    configuration = load_configuration(config)
    return await run_until_stopped(configuration.options.log_level, lambda log: run(configuration, log))


@command(connectors, "syslog")
async def syslog(_session: Session, config: ConfigOption) -> ExitCode:
    """Forward the audit trail to a SIEM.

    Runs until SIGTERM, and sends each sign-in and change by syslog over TLS as it happens. After an interruption, the
    connector resumes where it stopped. The profile needs the auditor role: watchword client add siem --role auditor.
    docs/siem.md describes the configuration.

    Exit codes: 2 if the configuration is invalid.

    For example: watchword connector syslog --config /etc/watchword/syslog.toml
    """
    from connectors.syslog.configuration import load_configuration
    from connectors.syslog.running import run

    configuration = load_configuration(config)
    return await run_until_stopped(configuration.options.log_level, lambda log: run(configuration, log))


async def run_until_stopped(log_level: str, work: Callable[[FilteringBoundLogger], Awaitable[object]]) -> ExitCode:
    """Run `work`, which does not end by itself, and cancel it on SIGTERM or SIGINT."""
    import asyncio
    import os
    import sys

    from cluster.node.logs import make_logger, redirect_standard_logs
    from cluster.node.service_manager import ServiceManager
    from cluster.node.signals import handling_signals

    log = make_logger(sys.stderr, log_level)
    redirect_standard_logs(log)
    working = asyncio.ensure_future(work(log))
    with handling_signals(working.cancel, log):
        log.info("started")
        manager = ServiceManager.from_environment(os.environ, os.getpid())
        manager.tell("READY=1")
        feeding = asyncio.ensure_future(manager.feed_watchdog())
        await asyncio.wait({working})
    feeding.cancel()
    if not working.cancelled():
        working.result()
    log.info("stopped")
    return ExitCode.OK


def missing_library(session: Session, error: ModuleNotFoundError) -> ExitCode:
    """Print how to install a library that a node's installation does not have. Raises any other import error again."""
    if error.name not in LIBRARIES:
        raise error
    return session.output.not_installed(error.name)
