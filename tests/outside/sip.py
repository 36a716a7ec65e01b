"""The voice connector's trunks. tests/connectors/voice/test_trunk_faults.py has servers that die during a call."""

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from functools import partial
from pathlib import Path
from typing import Literal

from connectors.voice.options import TrunkOptions
from connectors.voice.trunks import Trunk
from tests.outside.adapter import TIMEOUT_S, Client, Connection
from tests.support.voice.calling import Cluster, caller_of, job_to, open_telephones, short_prompts, sip_process

WORKING_TIMEOUT_S = 10.0


@asynccontextmanager
async def client(transport: Literal["udp", "tcp"], ports: list[int], directory: Path) -> AsyncIterator[Client]:
    """The first trunk uses `transport`. The simulated telephones behind the second one speak only UDP."""
    faulty = TrunkOptions(f"127.0.0.1:{ports[0]}", transport, timeout_s=TIMEOUT_S)
    others = (TrunkOptions(f"127.0.0.1:{port}", timeout_s=WORKING_TIMEOUT_S) for port in ports[1:])
    trunks = [Trunk(options, "") for options in (faulty, *others)]
    async with sip_process() as process:
        caller = caller_of(trunks, short_prompts(directory), process)

        async def request() -> bool:
            cluster = Cluster()
            await caller.carry_out(job_to("005"), cluster.report)  # "busy" is the quickest answer of a telephone
            return cluster.reports[0][0] != "NO_LINE"

        yield Client(request, lambda: trunks[0].route.error)


@asynccontextmanager
async def working(_directory: Path) -> AsyncIterator[int]:
    async with open_telephones("127.0.0.1") as telephones:
        yield telephones.port


CONNECTIONS = [
    Connection("sip-tcp", partial(client, "tcp"), working, dialog=(b"", b"SIP/2.0 100 Try")),
    # Without `working`: SIP repeats an unanswered datagram for 32 s, which would count as new contacts.
    Connection("sip-udp", partial(client, "udp"), transport="udp"),
]
