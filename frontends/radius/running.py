"""Runs the RADIUS server: opens the sockets and the connection to the cluster, and shuts down gracefully."""

import asyncio
from collections.abc import Callable
from typing import cast

from structlog.typing import FilteringBoundLogger

from connectors.certificates import cluster_client
from connectors.reporting import reporting
from frontends.password.directories import Directories
from frontends.password.options import tables_of
from frontends.radius.configuration import Configuration
from frontends.radius.configuration_warnings import warnings_about
from frontends.radius.eap import EapSignIn
from frontends.radius.first_factor import DirectoryCheck, FirstFactor
from frontends.radius.forwarding import Forwarding
from frontends.radius.relay import Relay
from frontends.radius.server import RequestHandler, Server
from frontends.radius.sign_in import AccessRequests
from frontends.radius.sockets import listen_on_all
from frontends.radius.upstream import Upstream
from frontends.sign_in.accounts import UserLookup
from frontends.sign_in.cluster import WatchwordCluster
from watchword.client import TIMEOUT_S_MAX


async def run(
    configuration: Configuration, log: FilteringBoundLogger, stop: asyncio.Event, ready: Callable[[], object]
) -> None:
    """Serve until `stop` is set.

    Raises:
        ConfigurationError: the server can't listen on an address.
        watchword.errors.ProfileError: the profile can't be used.
    """
    async with (
        cluster_client(configuration.profile, timeout_s=TIMEOUT_S_MAX, prefer_leader=True) as client,
        reporting(client),
    ):
        verifier = client.stream()
        sign_in = sign_in_of(configuration, WatchwordCluster(client, verifier), log)
        server = Server(configuration, sign_in, log)
        sockets = listen_on_all(server.receive, configuration.listen)
        log.info("listening", addresses=list(configuration.options.listen), clients=len(configuration.clients))
        for warning in warnings_about(configuration):
            log.warning(warning.event, **warning.fields)
        ready()
        await stop.wait()
        await server.drain()
        for each in sockets:
            each.close()


def sign_in_of(
    configuration: Configuration, cluster: WatchwordCluster, log: FilteringBoundLogger | None = None
) -> RequestHandler:
    """Build the request handler. A directory with a service account also looks up the users of all other clients."""
    ldap, first_factors = tables_of(configuration.options.ldap), first_factors_of(configuration, log)
    # With several directories, `[domains]` must not turn a name from one of them into that of another one's user.
    lookup = (
        cast("UserLookup", first_factors["ldap"]) if len(ldap) > 1 or any(each.bind_name for each in ldap) else None
    )
    options, state_key = configuration.options, configuration.state_key
    sign_in = AccessRequests(cluster, state_key, options, first_factors, lookup, log)
    handler = EapSignIn(sign_in, state_key, options.challenge_s, options.prompts.password)
    if options.forward is None or configuration.forward is None:
        return handler
    return Forwarding(handler, sign_in, Relay(options.forward, configuration.forward, log), cluster, state_key, options)


def first_factors_of(configuration: Configuration, log: FilteringBoundLogger | None = None) -> dict[str, FirstFactor]:
    """The configured password checks, by the value of the option `password`."""
    found: dict[str, FirstFactor] = {}
    ldap, upstream = configuration.options.ldap, configuration.options.upstream
    if ldap is not None:
        found["ldap"] = DirectoryCheck(Directories(tables_of(ldap), configuration.ldap, log))
    if upstream is not None and configuration.upstream is not None:
        found["radius"] = Upstream(upstream, configuration.upstream, log)
        found["relay"] = Relay(upstream, configuration.upstream, log)
    return found
