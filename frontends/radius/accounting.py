"""Accounting (RFC 2866): each record is relayed if `[accounting]` is configured, then logged and acknowledged.

Watchword decides nothing by these records, but some gateways end a connection if they get no acknowledgment.
"""

import hmac
import secrets
from hashlib import sha256

from structlog.typing import FilteringBoundLogger

from frontends.errors import NoDecision
from frontends.radius import packets
from frontends.radius.configuration import Configuration, RadiusClient
from frontends.radius.errors import Discarded
from frontends.radius.packets import Code, Hop, Request, Type
from frontends.radius.upstream_servers import ServerGroup, exchange

RELAYED_MAX = 256  # concurrently, so that an unresponsive accounting server leaves sockets and memory for sign-ins
STATUSES = {1: "start", 2: "stop", 3: "interim_update", 7: "accounting_on", 8: "accounting_off"}
NOT_RELAYED = frozenset({Type.PROXY_STATE, Type.MESSAGE_AUTHENTICATOR})


class Accounting:
    """Answers the Accounting-Requests of all clients."""

    def __init__(self, configuration: Configuration, log: FilteringBoundLogger) -> None:
        self._configuration = configuration
        self._log = log
        self._servers = ServerGroup(
            configuration.accounting.servers if configuration.accounting else (), "accounting", log
        )
        self._relayed = 0

    async def answer(self, request: Request, client: RadiusClient) -> bytes:
        """The Accounting-Response. Raises Discarded if the record was not stored, so that the gateway repeats it."""
        await self._relay(request)
        # Some gateways put the user's name into the session id, and the log holds no names.
        session = hmac.digest(self._configuration.state_key, request.value(Type.ACCT_SESSION_ID) or b"", sha256)
        self._log.info(
            "accounting",
            client=client.options.name,
            status=STATUSES.get(_number(request, Type.ACCT_STATUS_TYPE), "other"),
            session=session[:8].hex(),
            seconds=_number(request, Type.ACCT_SESSION_TIME),
        )
        proxies = (each for each in request.attributes if each[0] == Type.PROXY_STATE)
        return packets.accounting_packet(Code.ACCOUNTING_RESPONSE, request.identifier, proxies, request.hop)

    async def _relay(self, request: Request) -> None:
        upstream = self._configuration.accounting
        options = self._configuration.options.accounting
        if upstream is None or options is None:
            return
        if self._relayed >= RELAYED_MAX:
            raise Discarded("too many accounting records wait for the accounting servers")
        attributes = (each for each in request.attributes if each[0] not in NOT_RELAYED)
        hop = Hop(upstream.secret, packets.NO_AUTHENTICATOR)
        data = packets.accounting_packet(Code.ACCOUNTING_REQUEST, secrets.randbelow(256), attributes, hop)

        def is_authentic(reply: bytes) -> bool:
            is_response = reply[:2] == bytes([Code.ACCOUNTING_RESPONSE, data[1]])
            return is_response and packets.is_authentic(reply, Hop(upstream.secret, data[4 : packets.HEADER_BYTES]))

        self._relayed += 1
        try:
            await self._servers.ask(lambda server: exchange(server, data, is_authentic, options.timeout_s))
        except NoDecision:
            raise Discarded("no accounting server answers") from None
        finally:
            self._relayed -= 1


def _number(request: Request, kind: Type) -> int:
    return int.from_bytes((request.value(kind) or b"")[:4], "big")
