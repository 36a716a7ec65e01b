"""Restarts an HAProxy that hangs. systemd's watchdog does that for the other programs, but HAProxy doesn't feed it."""

import asyncio
from collections.abc import Callable
from contextlib import suppress
from typing import Final

from agent.processes import Supervised
from frontends.addresses import parse_address

CHECK_S: Final = 10.0
CHECKS_MAX: Final = 18  # in a row, which makes the three minutes of WatchdogSec in the units


async def is_silent(listen: str) -> bool:
    """Whether a listener gives no sign of life. A closed connection is one, so neither TLS nor a service is needed."""
    address = parse_address(listen, "listen")
    loopback = "::1" if address.host.version == 6 else "127.0.0.1"
    try:
        async with asyncio.timeout(CHECK_S):
            with suppress(OSError):
                host = loopback if address.host.is_unspecified else str(address.host)
                reader, writer = await asyncio.open_connection(host, address.port)
                try:
                    writer.write(b"HEAD / HTTP/1.0\r\n\r\n")
                    await reader.read(1)
                finally:
                    writer.transport.abort()
    except TimeoutError:
        return True
    return False


async def watch(running: Callable[[], Supervised | None]) -> None:
    """Run until cancelled. It counts checks instead of time, so that pausing the machine causes no restart.

    Silence counts only after an answer, since a firewall may drop the check.
    """
    left = 0
    while True:
        program = running()
        if program is None or program.problem:
            left = 0
        elif not await is_silent(program.plan.listen[0]):
            left = CHECKS_MAX
        elif left:
            if not (left := left - 1):
                program.kill("it has not answered for three minutes")
            continue
        await asyncio.sleep(CHECK_S)
