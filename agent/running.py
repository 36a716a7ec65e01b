"""Starts an agent, and runs it until SIGTERM."""

import asyncio
import os
import shutil
import sys
from pathlib import Path
from typing import Final

import msgspec
from structlog.typing import FilteringBoundLogger

from agent.agent import Agent
from agent.certificates import enroll_by_node
from agent.children import Children
from agent.directory import load_options, make_runtime, profile_path
from agent.machine.host import this_host
from agent.machine.own_profiles import renew_if_expired
from agent.node_units import refuse_copy
from agent.processes import Launcher
from agent.program_files import HAPROXY_PATH
from agent.units import Units
from cluster.node.directory import DirectoryLock
from cluster.node.logs import make_logger, redirect_standard_logs
from cluster.node.service_manager import ServiceManager
from cluster.node.signals import handling_signals
from frontends.site.machine_options import MachineOptions
from watchword.errors import FailedPrecondition, InvalidArgument, Unavailable
from watchword.lookups import lookups
from watchword.paths import exists
from watchword.profile import load_profile
from watchword.version import __version__

RETRY_S: Final = 1.0
PACKAGED_NODE: Final = Path("/var/lib/watchword/node/watchword.toml")


def serve(directory: Path, node: Path | None, child_module: str, *, systemd: bool = False) -> None:
    """Run an agent until SIGTERM. Without systemd, it starts its programs with `python -m child_module`.

    Raises NodeError, DatastoreError or WatchwordError.
    """
    directory = directory.absolute()
    options = load_options(directory)
    if systemd and node is None and not options.node and exists(PACKAGED_NODE):
        node = PACKAGED_NODE
    if node is not None or options.node:
        options = msgspec.structs.replace(options, node=str(node.absolute() if node else directory / options.node))
    if options.haproxy is None:
        options = msgspec.structs.replace(options, haproxy=systemd and exists(Path(HAPROXY_PATH)))
    if (container := this_host().container) and container.ipv6:
        options = msgspec.structs.replace(options, ipv6=True)
    log = make_logger(sys.stderr, options.log_level)
    redirect_standard_logs(log)
    lookups.load(directory)
    try:
        directory.mkdir(mode=0o700, parents=True, exist_ok=True)
        lock = DirectoryLock.take(directory)
        runtime = None if systemd else make_runtime(directory, options)
        try:
            launcher = Children(runtime, directory, child_module) if runtime else Units()
            asyncio.run(_run_until_stopped(directory, launcher, options, log))
        finally:
            if runtime:
                shutil.rmtree(runtime, ignore_errors=True)
            lock.release()
    except OSError as error:
        raise InvalidArgument(f"{directory} can't be used ({error.strerror})", advice="name another one") from error


async def _run_until_stopped(
    directory: Path, launcher: Launcher, options: MachineOptions, log: FilteringBoundLogger
) -> None:
    manager = ServiceManager.from_environment(os.environ, os.getpid())

    async def work() -> None:
        await _get_certificate(directory, options.node, manager, log)
        running = Agent(directory, launcher, options, load_profile(profile_path(directory)), log)
        await running.run(lambda: manager.tell("READY=1", f"STATUS=Release {__version__}"))  # for `watchword restart`

    working = asyncio.ensure_future(work())
    feeding = asyncio.ensure_future(manager.feed_watchdog())
    guarding = asyncio.ensure_future(refuse_copy() if launcher.has_units and options.node else asyncio.Event().wait())

    def stop(*_: object) -> None:
        if not working.cancelling():
            working.cancel()

    guarding.add_done_callback(stop)
    with handling_signals(stop, log):
        log.info("started")
        await asyncio.wait({working})
    feeding.cancel()
    if not guarding.cancel():
        guarding.result()
    if not working.cancelled():
        working.result()
    log.info("stopped")


async def _get_certificate(directory: Path, node: str, manager: ServiceManager, log: FilteringBoundLogger) -> None:
    """Get the first certificate or renew an expired one, as soon as the node serves and all nodes are upgraded."""
    is_enrolled = exists(profile_path(directory))
    if not node and not is_enrolled:
        advice = "add --node FILE, or make the directory with `watchword machine invite`"
        raise InvalidArgument(f"{directory} has no certificate for an agent", advice=advice)
    logged = ""
    while node:
        try:
            if is_enrolled:
                await renew_if_expired(load_profile(profile_path(directory)), Path(node))
            else:
                await enroll_by_node(Path(node), directory)
        except (Unavailable, FailedPrecondition) as error:
            if is_enrolled:
                manager.report_waiting(
                    "its certificate has expired, and is renewed as soon as this machine's node serves"
                )
            if error.reason != logged:
                log.warning("cluster_not_followed", why=str(error))
            logged = error.reason
        else:
            return
        await asyncio.sleep(RETRY_S)
