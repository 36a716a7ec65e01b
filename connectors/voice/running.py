"""Runs the voice connector until it is stopped. It is active whenever no other voice connector is."""

import asyncio
from typing import NoReturn

from structlog.typing import FilteringBoundLogger

from connectors.certificates import cluster_client
from connectors.jobs import serve_jobs
from connectors.voice.caller import Caller
from connectors.voice.calls import SipProcess
from connectors.voice.configuration import Configuration
from watchword.v1.phones_pb2 import Routes

LEASE = "voice"


async def run(configuration: Configuration, log: FilteringBoundLogger) -> NoReturn:
    """Call users until canceled. Raises errors that a retry can't fix, such as NotAllowed."""
    registered = [trunk for trunk in configuration.trunks if trunk.options.register]
    processes = [SipProcess(configuration.begin_of(place), log) for place in range(configuration.options.processes)]

    def least_busy() -> SipProcess:
        return min(processes, key=lambda process: (not process.is_ready, process.active))

    caller = Caller(configuration.options, configuration.trunks, configuration.prompts, least_busy, log)
    async with cluster_client(configuration.profile) as client:
        tasks = [asyncio.ensure_future(process.run()) for process in processes]
        try:
            await processes[0].wait_until_ready()
            await serve_jobs(
                client,
                LEASE,
                caller.carry_out,
                log,
                lambda: Routes(routes=[trunk.route for trunk in configuration.trunks]),
                # Many PBXs allow one registration for each extension, so only one process of the lease's holder has it.
                connect=lambda: processes[0].keep_registered(registered),
            )
        finally:
            for task in tasks:
                task.cancel()
            await asyncio.gather(*tasks, return_exceptions=True)
