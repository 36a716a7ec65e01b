"""Runs the RADIUS server: opens the sockets and the connection to the cluster, and shuts down gracefully."""

import asyncio
from collections.abc import Callable
from functools import partial

from structlog.typing import FilteringBoundLogger

from connectors.certificates import cluster_client
from connectors.reporting import report_in_background
from frontends.disconnects import deliver_in_background
from frontends.names import Domains
from frontends.password.options import tables_of
from frontends.radius import disconnects
from frontends.radius.configuration import Configuration
from frontends.radius.configuration_warnings import warnings_about
from frontends.radius.eap import EapSignIn
from frontends.radius.first_factor import FirstFactor
from frontends.radius.forwarding import Forwarding
from frontends.radius.relay import Relay
from frontends.radius.server import RequestHandler, Server
from frontends.radius.sign_in import AccessRequests
from frontends.radius.sockets import listen_on_all
from frontends.radius.upstream import Upstream
from frontends.sign_in.cluster import WatchwordCluster
from frontends.sign_in.gateways import Gateways
from watchword.client import TIMEOUT_S_MAX


async def run(
    configuration: Configuration, log: FilteringBoundLogger, stop: asyncio.Event, ready: Callable[[], object]
) -> None:
    """Serve until `stop` is set.

    Raises:
        ConfigurationError: the server can't listen on an address.
        watchword.errors.ProfileError: the profile can't be used.
    """
    async with cluster_client(configuration.profile, timeout_s=TIMEOUT_S_MAX, prefer_leader=True) as client:
        sign_in = sign_in_of(configuration, WatchwordCluster(client, client.stream()), log)
        server = Server(configuration, sign_in, log, partial(disconnects.record_before_accepting, client))
        sending = deliver_in_background(client, disconnects.senders_of(configuration.clients), log)
        async with report_in_background(client, server.load), sign_in.admission.exchange_names_with(client), sending:
            sockets = listen_on_all(server.receive, configuration.listen)
            log.info("listening", addresses=list(configuration.options.listen), clients=len(configuration.clients))
            for warning in warnings_about(configuration):
                log.warning(warning.event, **warning.fields)
            ready()
            await stop.wait()
            await server.drain()
            for listening in sockets:
                listening.close()


def sign_in_of(
    configuration: Configuration, cluster: WatchwordCluster, log: FilteringBoundLogger | None = None
) -> RequestHandler:
    """Build the request handler."""
    options = configuration.options
    state_key = configuration.state_key
    domains = Domains(options.domains, options.domain_aliases)
    shared = Gateways.from_options(
        cluster, domains, tables_of(options.ldap), configuration.ldap, log, options.bind_names
    )
    sign_in = AccessRequests(shared, state_key, options, first_factors_of(configuration, log))
    handler = EapSignIn(sign_in, state_key, options.challenge_s, options.prompts.password)
    if options.forward is None or configuration.forward is None:
        return handler
    return Forwarding(handler, sign_in, Relay(options.forward, configuration.forward, log), cluster, state_key, options)


def first_factors_of(configuration: Configuration, log: FilteringBoundLogger | None = None) -> dict[str, FirstFactor]:
    """The upstream servers, by the value of the option `password`."""
    found: dict[str, FirstFactor] = {}
    upstream = configuration.options.upstream
    if upstream is not None and configuration.upstream is not None:
        found["radius"] = Upstream(upstream, configuration.upstream, log)
        found["relay"] = Relay(upstream, configuration.upstream, log)
    return found
