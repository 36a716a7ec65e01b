"""Runs the push connector until it is stopped. It is active whenever no other push connector is."""

import asyncio
import time
from collections.abc import Callable
from typing import Final, NoReturn

from structlog.typing import FilteringBoundLogger

from connectors.certificates import cluster_client
from connectors.jobs import Report, serve_jobs
from connectors.push.configuration import Configuration
from connectors.push.keys import PushKey
from connectors.push.messages import Fate, Messages
from watchword.internal_client import InternalClient
from watchword.v1.errands_pb2 import Errand
from watchword.v1.people_pb2 import HeldLease
from watchword.v1.phones_pb2 import Routes

LEASE: Final = "push"


async def run(configuration: Configuration, log: FilteringBoundLogger) -> NoReturn:
    """Send push notifications until canceled. Raises errors that a retry can't fix, such as NotAllowed."""
    messages = Messages(configuration.options, configuration.access)
    try:
        async with cluster_client(configuration.profile) as client:
            waker = Waker(client, messages, log)
            await serve_jobs(client, LEASE, waker.carry_out, log, waker.told, waker.prepare)
    finally:
        await messages.close()


class Waker:
    """Runs the jobs that wake the app. `wall_ms` is the clock against which their expiry is measured."""

    def __init__(
        self,
        client: InternalClient,
        messages: Messages,
        log: FilteringBoundLogger,
        *,
        wall_ms: Callable[[], int] = lambda: time.time_ns() // 1_000_000,
    ) -> None:
        self._client = client
        self._messages = messages
        self._log = log
        self._wall_ms = wall_ms
        self._key = PushKey.new()
        self._lease = HeldLease()

    async def prepare(self, lease: HeldLease) -> None:
        """Load the cluster's key. If there is none yet, store this connector's key in the cluster."""
        self._lease = lease
        stored = await self._client.get_connector(lease.name)
        routes = Routes.FromString(stored.memory) if stored else Routes()
        if routes.push_private_key:
            self._key = PushKey.load(routes.push_private_key)
        else:
            await self._client.put_connector(lease, self.told().SerializeToString())

    def told(self) -> Routes:
        """Return the state that the cluster stores for operators, for the app's page, and for the next connector."""
        key = self._key
        return Routes(routes=self._messages.routes(), push_key=key.public, push_private_key=key.private)

    async def carry_out(self, job: Errand, _report: Report) -> None:
        """Wake all of the user's devices, and report the push subscriptions that no longer exist."""
        valid_s = (job.until_ms - self._wall_ms()) / 1000
        fates = await asyncio.gather(*(self._messages.send(self._key, to, valid_s) for to in job.push))
        sent = fates.count(Fate.SENT)
        failed = fates.count(Fate.FAILED)
        self._log.info("app_woken", sent=sent, gone=len(fates) - sent - failed, failed=failed)
        gone = [to.address for to, fate in zip(job.push, fates, strict=True) if fate is Fate.GONE]
        if gone:
            await self._client.report_gone(self._lease, job, gone)
