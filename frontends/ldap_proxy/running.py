"""Runs the LDAP proxy: opens the sockets and the connection to the cluster, and admits the applications."""

import asyncio
import socket
import time
from collections import Counter
from collections.abc import AsyncIterator, Callable
from contextlib import ExitStack, asynccontextmanager
from functools import partial
from ipaddress import ip_address
from typing import Final

from structlog.typing import FilteringBoundLogger

from connectors.certificates import cluster_client
from connectors.reporting import report_in_background
from frontends.addresses import listen
from frontends.ldap_proxy.configuration import Application, Configuration
from frontends.ldap_proxy.connection import Context, serve
from frontends.sign_in.admission import FrontEndAdmission
from frontends.sign_in.binds import BindDirectory, Binds
from watchword.internal_client import InternalClient

CONNECTIONS_MAX: Final = 4_000  # of all applications
WARNING_PAUSE_S: Final = 10.0
ACCEPT_PAUSE_S: Final = 0.1


async def run(
    configuration: Configuration, log: FilteringBoundLogger, stop: asyncio.Event, ready: Callable[[], object]
) -> None:
    """Serve until `stop` is set. Raises ConfigurationError or watchword.errors.ProfileError."""
    admission = FrontEndAdmission(log, configuration.options.ldap)
    async with (
        cluster_client(configuration.profile, prefer_leader=True) as client,
        report_in_background(client, admission.load),
        admission.exchange_names_with(client),
        serve_in_background(configuration, client, log, admission=admission),
    ):
        log.info("listening", addresses=list(configuration.options.listen), clients=len(configuration.applications))
        ready()
        await stop.wait()


@asynccontextmanager
async def serve_in_background(
    configuration: Configuration,
    cluster: InternalClient,
    log: FilteringBoundLogger,
    now_s: Callable[[], float] = time.time,
    admission: FrontEndAdmission | None = None,
) -> AsyncIterator[None]:
    """Listen and serve until the block ends, which closes all connections."""
    server = _Server(
        configuration, Binds(cluster, configuration.state_key, now_s, log, admission or FrontEndAdmission(log)), log
    )
    with ExitStack() as stack:
        listeners = [stack.enter_context(listen(address)) for address in configuration.all_addresses]
        accepting = [asyncio.create_task(server.accept(each)) for each in listeners]
        try:
            yield
        finally:
            tasks = [*accepting, *server.connections]
            for task in tasks:
                task.cancel()
            await asyncio.gather(*tasks, return_exceptions=True)


class _Server:
    def __init__(self, configuration: Configuration, binds: Binds, log: FilteringBoundLogger) -> None:
        self._configuration = configuration
        self._binds = binds
        self._log = log
        self._directories = BindDirectory.all_of(configuration.options.ldap, configuration.accesses, log)
        self._open: Counter[str] = Counter()
        self._warned_s: dict[tuple[str, str], float] = {}
        self.connections: set[asyncio.Task[None]] = set()

    async def accept(self, listener: socket.socket) -> None:
        listener.setblocking(False)
        port = listener.getsockname()[1]
        while True:
            try:
                accepted, (host, *_) = await asyncio.get_running_loop().sock_accept(listener)
            except OSError as error:
                self._warn(error.strerror or "accept failed", None, "", port)
                await asyncio.sleep(ACCEPT_PAUSE_S)
                continue
            application = self._configuration.application_at(ip_address(host), port)
            if application is None or self._is_full(application):
                self._warn(
                    "unknown_address" if application is None else "too_many_connections", application, host, port
                )
                accepted.close()
            else:
                self._open[application.options.name] += 1
                self.connections.add(task := asyncio.create_task(self._serve(application, accepted, host)))
                task.add_done_callback(partial(self._on_connection_ended, application, accepted))
            await asyncio.sleep(0)  # a flood of connections must not starve those that are open

    def _is_full(self, application: Application) -> bool:
        options = application.options
        return self._open[options.name] >= options.connections_max or len(self.connections) >= CONNECTIONS_MAX

    def _warn(self, why: str, application: Application | None, address: str, port: int) -> None:
        """Anyone can connect, so this is logged only now and then."""
        client = application.options.name if application else ""
        now_s = asyncio.get_running_loop().time()
        if now_s - self._warned_s.get((why, client), float("-inf")) >= WARNING_PAUSE_S:
            self._warned_s[why, client] = now_s
            self._log.warning("ldap_connection_refused", why=why, client=client, address=address, port=port)

    async def _serve(self, application: Application, accepted: socket.socket, host: str) -> None:
        options = self._configuration.options
        index = application.directory
        log = self._log.bind(client=application.options.name, address=host)
        tls = self._configuration.tls
        directory = self._directories[index]
        context = Context(application, directory, options.ldap[index].base, self._binds, tls, options.idle_s, log)
        try:
            accepted.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)
            await serve(context, accepted)
        except Exception:  # a defect must end only this connection
            log.exception("ldap_connection_failed")

    def _on_connection_ended(self, application: Application, accepted: socket.socket, task: asyncio.Task[None]) -> None:
        self._open[application.options.name] -= 1
        self.connections.discard(task)
        accepted.close()  # if no transport has taken it yet
