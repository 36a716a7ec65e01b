"""A client's connections: one to each endpoint, which is replaced if its node fails or the certificate changes.

An endpoint may be a load balancer, which chooses a node for each connection. A node that is cut off from its peers
keeps its connections open, so only a new connection reaches another one. The former connection stays open until its
calls have ended.
"""

import asyncio
import math
import os
import time
from collections import defaultdict
from collections.abc import Iterable
from contextlib import suppress
from typing import Final

from watchword import errors, runtime
from watchword.calls import TIMEOUT_S_MAX, Stubs
from watchword.credentials import CredentialFiles, Credentials
from watchword.failover import ReconnectBudget
from watchword.lookups import WAIT_S, lookups
from watchword.shared_name import SharedName, name_in
from watchword.transport import grpc_core
from watchword.transport.choice import uses_grpc_core
from watchword.transport.interface import Transport

# The reasons with which a node says that another one would do better. With the others, it may only be busy.
UNFIT: Final = frozenset({"NO_QUORUM", "OLDER_INCARNATION", "STOPPING", "OUT_OF_SERVICE", "CATCHING_UP", "NOT_FILLED"})
SILENT: Final = frozenset({errors.NoAnswerInTime.reason, "OUTCOME_UNKNOWN"})
LINGER_S: Final = TIMEOUT_S_MAX  # no single call takes longer
LOOKUP_AGAIN_S: Final = grpc_core.LOOKUP_AGAIN_S
FILES_AGAIN_S: Final = 1.0
FILES_WAIT_S: Final = 0.1  # a call doesn't wait any longer for a slow disk


def _choose_transport() -> Transport:
    if uses_grpc_core():
        return grpc_core.CoreChannel
    from watchword.transport.h2_channel import H2Channel  # noqa: PLC0415 - commands start sooner without h2

    return H2Channel


class Connections:
    """The connections that a client shares with its copies and its verifiers.

    They get a new certificate when `files` change, or when `use` is called. The first calls wait up to `start_s` for
    `shared_name` to choose a node.
    """

    def __init__(
        self, credentials: Credentials, files: CredentialFiles | None, shared_name: SharedName, start_s: float
    ) -> None:
        self.credentials = credentials
        self.files = files
        self._shared_name = shared_name
        self._start_s = start_s
        self._open_channel = _choose_transport()
        # The event loop and the process that have made the connections.
        self._loop: asyncio.AbstractEventLoop | None = None
        self._process_id = 0
        self._current: dict[str, Stubs] = {}
        self._retired: dict[Stubs, asyncio.Task[None]] = {}
        self._budgets = defaultdict[str, ReconnectBudget](ReconnectBudget)
        self._read_at = time.monotonic()

    def check(self) -> None:
        """Raise an error unless the connections work in this process and its running event loop."""
        runtime.check_process()
        if self._loop is not None and self._process_id != os.getpid():
            raise runtime.forked()
        if self._loop is not None and self._loop is not asyncio.get_running_loop():
            raise errors.UnsupportedRuntime(
                "this client belongs to another event loop, which may be closed",
                advice="use watchword.blocking.BlockingClient, or open and close a client in each loop",
            )

    async def prepare(self, endpoints: Iterable[str] = ()) -> None:
        """Begin a call: check the process, and take up changed certificate files.

        The first call also looks up the names in `endpoints`, since a `CoreChannel` can't wait for their addresses.
        """
        self.check()
        await self._shared_name.wait_for_start(self._start_s)
        if not self._current and uses_grpc_core():
            resolving = [lookups.resolve(name, WAIT_S) for name in map(name_in, endpoints) if name]
            await asyncio.gather(*resolving, return_exceptions=True)  # the call reports a failed lookup
        if self.files is not None and time.monotonic() - self._read_at >= FILES_AGAIN_S:
            self._read_at = math.inf  # until this reading has ended
            with suppress(RuntimeError):  # Python starts no thread once the main one has ended
                reading = asyncio.get_running_loop().run_in_executor(None, self.files.changed)
                reading.add_done_callback(self._on_files_read)
                await asyncio.wait({reading}, timeout=FILES_WAIT_S)

    def _on_files_read(self, reading: asyncio.Future[Credentials | None]) -> None:
        self._read_at = time.monotonic()
        if self.files is not None and not reading.cancelled() and (credentials := reading.result()) is not None:
            self.use(credentials)

    def to(self, endpoint: str) -> Stubs:
        """The connection for a call that begins now."""
        self.check()
        if (stubs := self._current.get(endpoint)) and stubs.channel.needs_replacement():
            self._retire(stubs)
        if endpoint not in self._current:
            self._loop = asyncio.get_running_loop()
            self._process_id = os.getpid()
            self._shared_name.look_up()
            self._current[endpoint] = Stubs(endpoint, self._open_channel(endpoint, self.credentials))
        return self._current[endpoint]

    def use(self, credentials: Credentials) -> None:
        if credentials != self.credentials:
            self.credentials = credentials
            for stubs in list(self._current.values()):
                self._retire(stubs)

    def failed(self, stubs: Stubs, error: errors.WatchwordError) -> None:
        """Replace the connection if its error says that this may help."""
        if isinstance(error, errors.Overloaded):
            self._budgets[stubs.endpoint].overloaded(time.monotonic())
        elif error.reason in UNFIT | SILENT:
            self.leave(stubs, is_silent=error.reason in SILENT)

    def leave(self, stubs: Stubs, *, is_silent: bool) -> None:
        """Have the next call connect anew, if the budget allows it and no other call has replaced this connection."""
        is_current = self._current.get(stubs.endpoint) is stubs
        if is_current and self._budgets[stubs.endpoint].take(time.monotonic(), is_silent=is_silent):
            self._retire(stubs)

    def _retire(self, stubs: Stubs) -> None:
        assert self._loop is not None, "it has made the connection"
        del self._current[stubs.endpoint]
        stubs.channel.retire()
        self._retired[stubs] = self._loop.create_task(self._close_when_idle(stubs))

    async def _close_when_idle(self, stubs: Stubs) -> None:
        await asyncio.sleep(LINGER_S)
        while stubs.channel.has_streams:  # noqa: ASYNC110 - there is no hurry
            await asyncio.sleep(LINGER_S)
        await stubs.channel.close()
        del self._retired[stubs]

    async def close(self) -> None:
        stubs = [*self._current.values(), *self._retired]
        waiting = [*self._retired.values()]
        self._current = {}
        self._retired = {}
        self._loop = None
        for task in waiting:
            task.cancel()
        await asyncio.gather(*(each.channel.close() for each in stubs))
