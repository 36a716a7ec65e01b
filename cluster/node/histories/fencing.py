"""Sends the notice of a failover or a restore to the replaced nodes, and runs a node that it has fenced.

A fenced node takes no part in its cluster and answers no client. It keeps running only to say why on its metrics port,
and to pass the notice on to members that the new cluster does not know.
"""

import asyncio
import contextlib
import json
import ssl
from collections.abc import Callable, Collection, Iterable
from http import HTTPStatus
from typing import Final, NoReturn

from structlog.typing import FilteringBoundLogger

from cluster.node.certificates.listening_sockets import listen
from cluster.node.certificates.tls_files import peer_contexts
from cluster.node.histories.fence_files import describe_fence
from cluster.node.histories.fence_rules import Fence
from cluster.node.metrics.exposition import CONTENT_TYPE
from cluster.node.metrics.port import JSON
from cluster.node.metrics.responder import HttpResponder, Page
from cluster.node.startup import PreparedNode
from cluster.raft.fence_notice import Notice, encode_notice
from cluster.raft.framing import encode_frame
from cluster.state.core.names import parse_address
from watchword.lookups import lookups

# An attempt is short and soon repeated, so that a link that returns is used within seconds.
AGAIN_S: Final = 1.0
ATTEMPT_S: Final = 3.0
_METRICS: Final = b"""# TYPE watchword_fenced gauge
watchword_fenced 1
# TYPE watchword_serving gauge
watchword_serving 0
"""


async def announce(
    current: Callable[[], Iterable[tuple[Notice, Collection[str]]]], tls: Callable[[], ssl.SSLContext]
) -> NoReturn:
    """Send the current notices again and again, since a node may return, or be reverted to a snapshot, at any time."""
    while True:
        for notice, addresses in current():
            frame = encode_frame(encode_notice(notice))
            await asyncio.gather(*(_send(frame, address, tls()) for address in addresses))
        await asyncio.sleep(AGAIN_S)


async def _send(frame: bytes, address: str, tls: ssl.SSLContext) -> None:
    with contextlib.suppress(OSError, ValueError):
        host, port = parse_address(address)
        ip_addresses = await lookups.resolve(host, ATTEMPT_S)
        await asyncio.gather(*(_send_to(frame, host, each, port, tls) for each in ip_addresses))


async def _send_to(frame: bytes, host: str, ip_address: str, port: int, tls: ssl.SSLContext) -> None:
    with contextlib.suppress(OSError, ValueError):
        async with asyncio.timeout(ATTEMPT_S):
            reader, writer = await asyncio.open_connection(ip_address, port, ssl=tls, server_hostname=host)
            try:
                writer.write(frame)
                await reader.read(1)  # the other node closes the connection when it has read the frame
            finally:
                writer.transport.abort()


async def stand_by(
    prepared: PreparedNode, fence: Fence, log: FilteringBoundLogger, until: asyncio.Future[None]
) -> None:
    """Run as a fenced node until `until` is done."""
    configuration = prepared.configuration
    reason = describe_fence(fence.notice)
    log.error("fenced", reason=reason, way_out="let it join the new cluster with `watchword rejoin`")

    def page(code: HTTPStatus, **document: str) -> Callable[[], Page]:
        return lambda: Page(code, json.dumps(document).encode() + b"\n", JSON)

    responder = HttpResponder(
        {
            "/metrics": lambda: Page(HTTPStatus.OK, _METRICS, CONTENT_TYPE),
            "/healthz": page(HTTPStatus.OK, status="fenced"),
            "/readyz": page(HTTPStatus.SERVICE_UNAVAILABLE, status="not serving", reason=reason),
        }
    )
    tls = peer_contexts(*configuration.tls_files, prepared.opened.keys.keks)[1]
    passing_on = asyncio.ensure_future(announce(lambda: [(fence.notice, fence.peers)], lambda: tls))
    until.add_done_callback(lambda _: passing_on.cancel())
    if "metrics_address" in configuration.ports:
        await responder.start(listen(configuration.ports["metrics_address"], "metrics_address"))
    await asyncio.wait({passing_on})
    await responder.close()
