"""`watchword status` and the console's overview show a RADIUS server's failed upstream server, with real processes."""

import asyncio
from contextlib import closing
from pathlib import Path

import pytest
from pyrad.dictionary import Dictionary
from pyrad.packet import AcctPacket

from tests.support.end_to_end.profiles import run
from tests.support.end_to_end.running import WAIT_S, Cluster
from tests.support.radius.asking import SECRET, accounting_request
from tests.support.radius.in_process import client
from tests.support.radius.serving import RadiusServers, frontend

pytestmark = pytest.mark.timeout(240)


class AccountingServer(asyncio.DatagramProtocol):
    """Acknowledges each record, once it has been switched on."""

    is_on = False
    transport: asyncio.DatagramTransport

    def datagram_received(self, data: bytes, addr: tuple[str, int]) -> None:
        if self.is_on:
            record = AcctPacket(packet=data, secret=SECRET.encode(), dict=Dictionary())
            self.transport.sendto(record.CreateReply().ReplyPacket(), addr)


async def shows_failure(cluster: Cluster, port: int, *, expected: bool) -> None:
    """Send accounting records until every node's status shows a failure, or none does."""
    loop = asyncio.get_running_loop()
    gateway, _ = await loop.create_datagram_endpoint(asyncio.DatagramProtocol, remote_addr=("127.0.0.1", port))
    async with cluster.client() as operator, asyncio.timeout(WAIT_S):
        with closing(gateway):
            while any(
                bool(getattr(status, "failed_servers", ())) != expected
                for status in (await operator.get_statuses()).values()
            ):
                gateway.sendto(accounting_request().RequestPacket())
                await asyncio.sleep(0.3)


@pytest.mark.long
async def test_status_names_a_failed_server_once_until_it_answers_again(tmp_path: Path) -> None:
    loop = asyncio.get_running_loop()
    transport, upstream = await loop.create_datagram_endpoint(AccountingServer, local_addr=("127.0.0.1", 0))
    upstream.transport, address = transport, f"127.0.0.1:{transport.get_extra_info('sockname')[1]}"
    options = f'{client()}[accounting]\nservers = ["{address}"]\nsecret = "file:secret"\ntimeout_s = 1\n'
    cluster = await asyncio.to_thread(Cluster.start, tmp_path / "cluster")
    with closing(transport), closing(cluster), closing(RadiusServers(frontend(cluster))) as servers:
        port = await asyncio.to_thread(servers.start, options)
        await shows_failure(cluster, port, expected=True)
        (failed,) = (await run(cluster, "status", "--json"))["failed_servers"]
        assert (failed["client"], failed["kind"], failed["server"]) == ("radius", "accounting", address)
        problem = f"{address}: no answer within the timeout"
        assert (await run(cluster, "status", "--check", expected=1)).count(f"client radius can't use {problem}") == 1
        async with cluster.client() as operator:
            overview = {each.name: (each.subject, each.text) for each in (await operator.get_overview()).problems}
        assert overview["server_failed"] == ("radius", problem)
        upstream.is_on = True
        await shows_failure(cluster, port, expected=False)
