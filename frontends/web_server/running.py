"""Runs the web server: opens the sockets and the connection to the cluster, and shuts down gracefully."""

import asyncio
import socket
from collections.abc import Callable
from contextlib import AbstractContextManager, AsyncExitStack, nullcontext, suppress
from pathlib import Path

import uvicorn
from starlette.types import ASGIApp
from structlog.typing import FilteringBoundLogger

from connectors.certificates import cluster_client
from connectors.reporting import report_in_background
from frontends.addresses import listen
from frontends.connection_limits import CONNECTIONS_MAX
from frontends.errors import ConfigurationError
from frontends.sign_in.browser import WebSignIns
from frontends.web import languages
from frontends.web.forms import FormSealer
from frontends.web.limits import ConnectionLimit
from frontends.web.look import template_values
from frontends.web.pages import PageRenderer
from frontends.web.site import WebSite
from frontends.web_server.application import application, services_of
from frontends.web_server.configuration import Configuration
from frontends.web_server.connections import Connection
from frontends.web_server.tls import server_tls
from watchword.errors import WatchwordError
from watchword.internal_client import InternalClient

STOPPING_S_MAX = 15  # for requests that are being answered
GOODBYE_S = 1.0
KEEP_ALIVE_S = 60  # longer than load balancers keep idle connections: otherwise they may use one that is closing
HEALTH_KEPT_S = 2.0
PIN_SETTING_S = 5.0


async def run(
    configuration: Configuration, log: FilteringBoundLogger, stop: asyncio.Event, ready: Callable[[], object]
) -> None:
    """Serve until `stop` is set.

    Raises:
        ConfigurationError: a service's options are wrong, or the server can't listen on an address.
        watchword.errors.ProfileError: the profile can't be used.
    """
    async with cluster_client(configuration.profile, prefer_leader=True) as client, AsyncExitStack() as stack:
        site = site_of(configuration, client, log)
        options = configuration.options
        await stack.enter_async_context(report_in_background(client, site.sign_ins.admission.load))
        if any((options.entra, options.oidc, options.plugins, options.saml)):  # no other role may ask about names
            await stack.enter_async_context(site.sign_ins.admission.exchange_names_with(client))
        services = services_of(configuration, site)
        app = application(configuration, site, services, Health(client).serves)
        sockets = [listen(address) for address in configuration.listen]
        sockets += [listen_for_proxy(configuration.socket)] if configuration.socket else []
        server = server_of(app, configuration)
        background = [asyncio.create_task(work()) for service in services for work in service.background]
        background.append(asyncio.create_task(follow_status(client, site)))
        serving = asyncio.create_task(server.serve(sockets))
        log.info("listening", addresses=list(configuration.options.listen))
        ready()
        await stop.wait()
        server.should_exit = True
        await serving
        for task in background:
            task.cancel()


def server_of(app: ASGIApp, configuration: Configuration) -> Server:
    """Build the HTTP server, and load its certificate and key."""

    class LimitedConnection(Connection):
        limit = ConnectionLimit(configuration.proxies)

    tls = server_tls(configuration)
    settings = uvicorn.Config(
        app,
        http=LimitedConnection,
        ws="none",
        lifespan="off",
        log_config=None,
        access_log=False,
        server_header=False,
        proxy_headers=False,  # the guard does that
        limit_concurrency=CONNECTIONS_MAX,
        timeout_keep_alive=KEEP_ALIVE_S,
        timeout_graceful_shutdown=STOPPING_S_MAX,
        ssl_context_factory=None if tls is None else lambda _settings, _default: tls,
    )
    settings.load()
    return Server(settings)


async def checked_services(configuration: Configuration, log: FilteringBoundLogger) -> list[str]:
    """Run all checks that need no other machine, and return the names of the configured services.

    Raises ConfigurationError or watchword.errors.ProfileError.
    """
    async with cluster_client(configuration.profile) as client:
        return [service.name for service in services_of(configuration, site_of(configuration, client, log))]


def site_of(configuration: Configuration, client: InternalClient, log: FilteringBoundLogger) -> WebSite:
    options = configuration.options
    return WebSite(
        base=options.base.removesuffix(":443"),
        directory=configuration.directory,
        cluster=client,
        sign_ins=WebSignIns(client, log),
        pages=pages_of(configuration),
        forms=FormSealer(configuration.state_keys),
        log=log,
        session_lifetime_s=options.session_lifetime_s,
    )


def pages_of(configuration: Configuration) -> PageRenderer:
    languages.use_added(configuration.translations)
    options = configuration.options
    has_home = options.app is not None
    has_portal = options.portal is not None or options.portal_elsewhere
    return PageRenderer(
        **template_values(configuration.look), pins=options.pins, has_home=has_home, has_portal=has_portal
    )


async def follow_status(client: InternalClient, site: WebSite) -> None:
    """Poll the cluster's PIN setting for the pages. If a poll fails, the previous value is kept."""
    while True:
        with suppress(WatchwordError):
            status = await client.get_status()
            if status.quorum and status.HasField("pins_required"):
                site.pages.share(pins=status.pins_required)
        await asyncio.sleep(PIN_SETTING_S)


class Server(uvicorn.Server):
    """A uvicorn server that leaves signal handling to the command, which also notifies systemd."""

    def capture_signals(self) -> AbstractContextManager[None]:  # type: ignore[override]
        return nullcontext()

    async def shutdown(self, sockets: list[socket.socket] | None = None) -> None:
        cutting = asyncio.create_task(self._cut_off())
        await super().shutdown(sockets)
        cutting.cancel()

    async def _cut_off(self) -> None:
        """Abort connections that only wait for the client's TLS close_notify, which idle clients never send."""
        while True:
            closing = [each.transport for each in self.server_state.connections if each.transport.is_closing()]
            await asyncio.sleep(GOODBYE_S)
            for transport in closing:
                if not transport.get_write_buffer_size():
                    transport.abort()


class Health:
    """The health check for load balancers. It queries the nodes at most every two seconds."""

    def __init__(self, client: InternalClient) -> None:
        self._client = client
        self._asking: asyncio.Task[bool] | None = None
        self._until = 0.0

    async def serves(self) -> bool:
        """Whether at least one node reports that the cluster has a quorum."""
        now = asyncio.get_running_loop().time()
        if self._asking is None or (self._asking.done() and now >= self._until):
            self._until = now + HEALTH_KEPT_S
            self._asking = asyncio.create_task(self._client.has_quorum())
        return await asyncio.shield(self._asking)


def listen_for_proxy(path: Path) -> socket.socket:
    """Open a Unix socket. The proxy has another user, so the folder decides who can reach it."""
    listener = socket.socket(socket.AF_UNIX)
    try:
        if path.is_socket():
            path.unlink()
        listener.bind(str(path))
        path.chmod(0o666)
        listener.listen(512)
    except OSError as error:
        listener.close()
        raise ConfigurationError(f"{path}: can't listen ({error.strerror}); correct `listen`") from error
    return listener
