"""Sends packets to other RADIUS servers over UDP, with one retransmission and failover to the next server."""

import asyncio
from collections.abc import Awaitable, Callable, Iterable

from structlog.typing import FilteringBoundLogger

from connectors.outgoing import Failover, NoServerAnswered, ServerFailed, problem_of
from frontends.addresses import Address
from frontends.errors import NoDecision
from frontends.radius import packets
from frontends.radius.errors import Discarded

SENDS = 2
SILENT_USERS = 3  # a server that answers none of so many users in a row has failed; fewer may have ignored their phones


class ServerGroup:
    """Equivalent servers. The log says when one of them fails, and when it answers again."""

    def __init__(self, servers: Iterable[Address], kind: str, log: FilteringBoundLogger | None) -> None:
        self._failover = Failover(servers, kind)
        self._log = log
        self._logged: dict[Address, str] = {}
        self._silent = {each: set[str]() for each in self._failover.list_servers()}  # in the order of `ask_once`

    async def ask[T](self, question: Callable[[Address], Awaitable[T]], only: str = "") -> T:
        """Return the first answer of a server, or ask `only` that one. Raises NoDecision if there is no answer."""
        among = [each for each in self._failover.list_servers() if only in {"", str(each)}]
        try:
            return await self._failover.ask(question, None, among)
        except NoServerAnswered as error:
            raise NoDecision(f"no upstream server answers ({error})") from None
        finally:
            self._log_changes()

    async def ask_once[T](self, question: Callable[[Address], Awaitable[T]], user: str, only: str = "") -> T:
        """Like `ask`, for a question that makes a phone ring, and may use up the request's time.

        It goes to the next server only if the network has refused it. A server without an answer is asked last from
        then on.
        """
        problems: list[str] = []
        try:
            for server in [each for each in self._silent if only in {"", str(each)}]:
                try:
                    answer = await question(server)
                except (ServerFailed, OSError) as error:
                    self._note_failure(server, user, error)
                    problems.append(f"{server}: {problem_of(error)}")
                    if isinstance(error, TimeoutError | ServerFailed):
                        break
                else:
                    self._silent[server].clear()
                    self._failover.record_answer(server)
                    return answer
        finally:
            self._log_changes()
        raise NoDecision(f"no upstream server answers ({'; '.join(problems) or 'no such server is configured'})")

    def _note_failure(self, server: Address, user: str, error: Exception) -> None:
        users = self._silent[server] = self._silent.pop(server)
        if not isinstance(error, TimeoutError):
            self._failover.failed(server, problem_of(error))
            return
        if len(users) < SILENT_USERS:
            users.add(user.casefold())
        if len(users) == SILENT_USERS:
            self._failover.failed(server, f"no answer for {SILENT_USERS} users in a row")

    def _log_changes(self) -> None:
        before = self._logged
        self._logged = dict(self._failover.problems)
        if self._log is None:
            return
        for server, problem in self._logged.items() - before.items():
            self._log.warning("upstream_server_failed", server=str(server), problem=problem)
        for server in before.keys() - self._logged.keys():
            self._log.info("upstream_server_recovered", server=str(server))


class _ReplyReceiver(asyncio.DatagramProtocol):
    """Sets `outcome` to the first authentic reply, or to the socket's error. Other datagrams are ignored."""

    def __init__(self, is_authentic: Callable[[bytes], bool]) -> None:
        self._is_authentic = is_authentic
        self.has_ignored = False
        self.outcome: asyncio.Future[bytes | Exception] = asyncio.get_running_loop().create_future()

    def datagram_received(self, data: bytes, addr: tuple[str, int]) -> None:  # noqa: ARG002  # asyncio's signature
        try:
            reply = packets.extract_packet(data)
        except Discarded:
            return
        if not self._is_authentic(reply):
            self.has_ignored = True
        elif not self.outcome.done():
            self.outcome.set_result(reply)

    def error_received(self, exc: Exception) -> None:
        if not self.outcome.done():
            self.outcome.set_result(exc)


async def exchange(
    server: Address, data: bytes, is_authentic: Callable[[bytes], bool], timeout_s: float, until: float | None = None
) -> bytes:
    """Send a packet, and return the reply. Raises OSError (also TimeoutError) or ServerFailed if there is none.

    With `until`, a time on the event loop's clock, the wait ends then. The packet is still repeated only at the start:
    a server that has forgotten its answer would call the user again.
    """
    loop = asyncio.get_running_loop()
    pause_s = timeout_s / SENDS if until is None else min(timeout_s, until - loop.time()) / SENDS
    transport, receiver = await loop.create_datagram_endpoint(
        lambda: _ReplyReceiver(is_authentic), remote_addr=(str(server.host), server.port)
    )
    try:
        for left in reversed(range(SENDS)):
            transport.sendto(data)
            await asyncio.wait([receiver.outcome], timeout=pause_s if left or until is None else until - loop.time())
            if receiver.outcome.done():
                outcome = receiver.outcome.result()
                if isinstance(outcome, Exception):
                    raise outcome
                return outcome
    finally:
        transport.close()
    raise ServerFailed("its answer has no valid authenticator") if receiver.has_ignored else TimeoutError
