"""Runs the directory connector at intervals, on request, after an approval, and for new groups."""

import asyncio
from collections.abc import Awaitable, Callable
from contextlib import suppress
from functools import partial
from typing import NoReturn

from structlog.typing import FilteringBoundLogger

from connectors.certificates import cluster_client
from connectors.directory.configuration import Configuration
from connectors.directory.disconnects import DisconnectAllowance
from connectors.directory.rule_groups import follow_groups
from connectors.directory.run import now_ms, synchronise
from connectors.directory.run_state import due_ms, unpack_memory
from connectors.errors import ConfigurationError
from connectors.lease import HELD, run_under_lease
from watchword.client import TIMEOUT_S_MAX, Client
from watchword.errors import NotAllowed, ProfileError, WatchwordError
from watchword.v1.people_pb2 import HeldLease
from watchword.v1.rules_pb2 import GetWantedGroupsResponse

POLL_S = 10.0  # between checks for an approval
GROUPS_POLL_S = 2.0  # between checks for new groups, which need no log entry
POLL_S_MAX = 60.0  # another connector or an operator may have started a run in the meantime


async def serve(configuration: Configuration, log: FilteringBoundLogger) -> NoReturn:
    """Start each run when it is due, unless another connector holds the lease.

    Raises:
        ProfileError, NotAllowed: the profile or the certificate's roles are wrong.
    """
    options = configuration.options
    async with cluster_client(configuration.profile, timeout_s=TIMEOUT_S_MAX) as client:
        requested_ms = 0

        async def get_wait_s() -> float:
            nonlocal requested_ms
            connector = await client.get_connector(options.lease)
            memory = unpack_memory(connector.memory if connector else b"")
            requested_ms = connector.requested_ms if connector else 0
            if requested_ms != memory.requested_ms:
                return 0
            now = now_ms()
            until_s = (due_ms(memory, options, connector.approved if connector else "", now) - now) / 1000
            return min(until_s, POLL_S) if memory.waiting else until_s

        async def sleep(seconds: float) -> None:
            await _follow_new_groups(client, configuration, seconds, known_request_ms=requested_ms)

        await run_repeatedly(lambda: _run(client, configuration, log), get_wait_s, log, sleep)


async def _follow_new_groups(
    client: Client, configuration: Configuration, seconds: float, known_request_ms: int = 0
) -> None:
    """Wait for this long, or for an operator's next request. Meanwhile, read the groups that new rules wait for."""
    loop = asyncio.get_running_loop()
    lease = configuration.options.lease
    until_s = loop.time() + seconds
    tried = set[str]()
    while (left_s := until_s - loop.time()) > 0:
        await asyncio.sleep(min(left_s, GROUPS_POLL_S))
        with suppress(WatchwordError):  # the next run reports what is wrong
            wanted = await client.get_wanted_groups(lease)
            if wanted.requested_ms > known_request_ms and seconds > POLL_S:
                return  # a shorter wait may follow a failed run, which must not be repeated any sooner
            if new := _new_groups(wanted) - tried:
                await run_under_lease(client, lease, partial(_read_groups, client, configuration))
                tried.update(new)


async def _read_groups(client: Client, configuration: Configuration, lease: HeldLease) -> None:
    """This also finds who has left the groups that were already in use."""
    await follow_groups(client, configuration, lease)
    connector = await client.get_connector(lease.name)
    users = unpack_memory(connector.memory if connector else b"").people
    await DisconnectAllowance(client, lease, configuration.options, users).settle()


def _new_groups(wanted: GetWantedGroupsResponse) -> set[str]:
    unread = set(wanted.names) - {each.name for each in wanted.reported if each.known}
    foreign = {each.name for each in wanted.foreign} - {each.name for each in wanted.reported}
    return unread | foreign | {each.name for each in wanted.bound if each.is_released}


async def run_repeatedly(
    run: Callable[[], Awaitable[bool]],
    until_due_s: Callable[[], Awaitable[float]],
    log: FilteringBoundLogger,
    sleep: Callable[[float], Awaitable[None]] = asyncio.sleep,
) -> NoReturn:
    """Start the first run immediately, and each later one when it is due.

    `run` performs a run, and returns False if another connector is already performing one.
    """
    wait_s = 0.0
    while True:
        try:
            made = await run() if wait_s <= 0 else True
            wait_s = await until_due_s() if made else POLL_S
        except ProfileError, NotAllowed, ConfigurationError:
            raise
        except WatchwordError as error:
            # The message is not logged, since it may name users. `watchword directory status` shows it.
            log.warning("run_failed", reason=error.reason)
            wait_s = POLL_S
        await sleep(min(max(wait_s, 1.0), POLL_S_MAX))


async def _run(client: Client, configuration: Configuration, log: FilteringBoundLogger) -> bool:
    try:
        compared = await synchronise(client, configuration, lambda _done, _of: None, full=False)
    except WatchwordError as error:
        if error.reason != HELD:
            raise
        return False
    if compared.waiting is not None:
        log.warning("waits_for_approval", run=compared.waiting.run, departures=compared.waiting.departures)
    elif compared.full or compared.changes:
        log.info(
            "synchronised",
            full=compared.full,
            changes=len(compared.changes),
            departures=len(compared.departures),
            problems=len(compared.problems),
        )
    return True
