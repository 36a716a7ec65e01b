"""Delays new connections to a floating address that is about to move.

The move resets all open connections. Browsers repeat a request that fails on a connection that they have used before,
but show an error if the connection is new. So nftables drops connection requests for a few seconds, in which the new
connections get their first answers. Clients repeat a dropped request, which then reaches the next holder.
"""

import asyncio
import math
from asyncio.subprocess import DEVNULL, PIPE
from collections.abc import AsyncIterator, Sequence
from contextlib import asynccontextmanager
from typing import Final

from structlog.typing import FilteringBoundLogger

from agent.processes import short

NFT: Final = "/usr/sbin/nft"
FIRST_ANSWER_S: Final = 3.0
_REMOVE: Final = "add table ip watchword; delete table ip watchword"


def rules_of(addresses: Sequence[str], for_s: float) -> str:
    """The addresses expire in the kernel, so a killed agent blocks nothing for longer. It is pure."""
    return f"""{_REMOVE}
table ip watchword {{
    set moving {{ type ipv4_addr; timeout {math.ceil(for_s)}s; elements = {{ {", ".join(addresses)} }}; }}
    chain input {{ type filter hook input priority 0; ip daddr @moving tcp flags & (syn | ack) == syn drop; }}
}}
"""


@asynccontextmanager
async def delay_connections(addresses: Sequence[str], move_s: float, log: FilteringBoundLogger) -> AsyncIterator[None]:
    """The block moves the addresses, within `move_s`. It also runs if nftables fails."""
    if not addresses:
        yield
        return
    try:
        if why := await _nft(rules_of(addresses, FIRST_ANSWER_S + move_s)):
            log.warning("connections_not_delayed", why=why)
        else:
            await asyncio.sleep(FIRST_ANSWER_S)
        yield
    finally:
        await _nft(_REMOVE)


async def _nft(commands: str) -> str:
    """Returns why they have failed, or ""."""
    try:
        process = await asyncio.create_subprocess_exec(NFT, commands, stdin=DEVNULL, stderr=PIPE, env={})
    except OSError as error:
        return f"{NFT} can't be run ({error.strerror}); install nftables"
    _, said = await process.communicate()
    return short(f"nft has failed: {said.decode(errors='replace')}") if process.returncode else ""
