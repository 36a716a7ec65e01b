"""Runs the mail connector until it is stopped. It is active whenever no other mail connector is."""

import asyncio
from typing import NoReturn

from structlog.typing import FilteringBoundLogger

from connectors.certificates import cluster_client
from connectors.lease import always_under_lease
from connectors.mail.configuration import Configuration
from connectors.mail.delivery import MailServer
from connectors.mail.outbox import Outbox
from watchword.client import Client
from watchword.errors import WatchwordError

RETRY_S = 2.0


async def run(configuration: Configuration, log: FilteringBoundLogger) -> NoReturn:
    """Send emails until canceled. Raises errors that a retry can't fix, such as NotAllowed."""
    options = configuration.options
    for notice in configuration.notices:
        log.warning("template_doubtful", what=notice)
    async with cluster_client(configuration.profile) as client:
        servers = [MailServer(configuration.server) for _ in range(options.server.connections)]
        outbox = Outbox(
            client,
            configuration,
            servers,
            await cluster_id(client),
            log,
            interval_s=configuration.interval_s,
            per_day=configuration.per_day,
        )
        sending = asyncio.ensure_future(always_under_lease(client, options.lease, outbox.work, log))
        try:
            await asyncio.wait({sending})
            sending.result()
        except asyncio.CancelledError:
            await outbox.finish()  # otherwise mail that the server has just accepted would be sent again
            raise
        finally:
            sending.cancel()
            await asyncio.gather(sending, return_exceptions=True)


async def cluster_id(client: Client) -> str:
    """The cluster's id, as soon as a node answers."""
    while True:
        for status in (await client.get_statuses()).values():
            if not isinstance(status, WatchwordError):
                return status.cluster_id
        await asyncio.sleep(RETRY_S)
