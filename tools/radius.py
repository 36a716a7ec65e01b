"""`watchword radius`: the RADIUS front end."""

import os
from pathlib import Path
from typing import TYPE_CHECKING, Annotated

import typer

from tools.output import ExitCode, Output
from tools.session import Session, command
from tools.unit_credentials import lend_credentials

if TYPE_CHECKING:
    import asyncio
    from collections.abc import Awaitable, Callable

    from structlog.typing import FilteringBoundLogger

    from watchword.profile import Profile

CHECK_S = 3.0


def register(app: typer.Typer) -> None:
    command(app, "radius")(radius)


def radius(
    session: Session,
    config: Annotated[
        Path,
        typer.Option(
            "--config",
            help="The configuration, in TOML.",
            metavar="FILE",
            show_default=False,
            callback=lend_credentials,
        ),
    ],
    check: Annotated[bool, typer.Option("--check", help="Only check the configuration.")] = False,
) -> int:
    """Run a RADIUS server for VPNs and other clients.

    Runs until SIGTERM. You can run any number of instances. docs/examples/radius.toml is an example.

    Exit codes: 0 after SIGTERM; 2 if the configuration, a secret's file, the profile or an address cannot be used.

    With --json and --check: {"clients"}

    For example: watchword radius --config /var/lib/watchword-radius/radius.toml
    """
    return serve(config, session.output, check=check)


def serve(config: Path, output: Output, *, check: bool) -> int:
    """Serve until SIGTERM, or only check the configuration; returns the exit code."""
    import asyncio
    import sys
    from datetime import UTC, datetime
    from functools import partial

    from cluster.node.logs import Threshold, make_logger, redirect_standard_logs
    from frontends.errors import ConfigurationError
    from frontends.radius.configuration import load_configuration
    from frontends.radius.configuration_warnings import warnings_about
    from frontends.radius.running import first_factors_of, run
    from watchword.credentials import load_credentials
    from watchword.profile import load_profile

    threshold = Threshold("info")
    log = make_logger(sys.stderr, threshold)
    redirect_standard_logs(log)
    try:
        configuration = load_configuration(config)
        threshold.level = configuration.options.log_level
        if check:
            load_credentials(load_profile(configuration.profile), datetime.now(UTC))
            first_factors_of(configuration)
            warnings = [*warnings_about(configuration)]
            for warning in warnings:
                if output.as_json:
                    log.warning(warning.event, **warning.fields)
                output.note(f"warning: {warning}")
            options = [client.options for client in configuration.clients]
            looks_up = not all(each.require_token and each.require_user_match for each in options)
            exempts = any(each.exempt_networks for each in options)
            if looks_up or exempts:
                asyncio.run(check_role(load_profile(configuration.profile), looks_up=looks_up, exempts=exempts))
            clients = len(configuration.clients)
            verdict = "can be used" if warnings else "is correct"
            output.answer({"clients": clients}, f"{config} {verdict}: {clients} client{'s' * (clients > 1)}")
        else:
            asyncio.run(run_until_stopped(partial(run, configuration, log), log))
    except ConfigurationError as error:
        return output.wrong_use(error.problem, error.advice)
    return ExitCode.OK


async def check_role(profile: Profile, *, looks_up: bool, exempts: bool) -> None:
    """Raises ConfigurationError if the cluster refuses the calls for users without a token, or for exempt networks."""
    import secrets
    from contextlib import suppress

    from frontends.errors import ConfigurationError
    from frontends.sign_in.cluster import WatchwordCluster
    from watchword.errors import NotAllowed, Unavailable
    from watchword.internal_client import InternalClient

    nobody = secrets.token_hex(16)
    async with InternalClient(profile, timeout_s=CHECK_S) as client, client.stream() as verifier:
        try:
            with suppress(Unavailable):
                if looks_up:
                    await WatchwordCluster(client, verifier).get_enrollment_status(nobody)
                if exempts:
                    await client.exempt(nobody, network=True)
        except NotAllowed as error:
            raise ConfigurationError(
                f"{profile.certificate_file} lacks the role that exempt_networks, require_token = false and"
                " require_user_match = false need; make another one: watchword client add NAME --role frontend"
                " --role exemptions"
            ) from error


async def run_until_stopped(
    run: Callable[[asyncio.Event, Callable[[], object]], Awaitable[None]], log: FilteringBoundLogger
) -> None:
    """Run a server and report its state to systemd.

    `run` receives an event that SIGTERM and SIGINT set, and a function to call when the server is ready.
    """
    import asyncio

    from cluster.node.service_manager import ServiceManager
    from cluster.node.signals import handling_signals

    loop = asyncio.get_running_loop()
    stop = asyncio.Event()
    manager = ServiceManager.from_environment(os.environ, os.getpid())
    feeding = loop.create_task(manager.feed_watchdog())
    with handling_signals(stop.set, log):
        await run(stop, lambda: manager.tell("READY=1"))
    feeding.cancel()
