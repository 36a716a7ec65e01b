"""Gets and renews the certificates for browsers by ACME, and reports on all of them.

One machine at a time orders, under a lease, and stores the result as a secret. That reaches the machines like any other
change. After a failure it keeps the lease during its pause, since CAs limit failed validations.
"""

import asyncio
import time
from collections.abc import Callable, Iterator
from contextlib import suppress
from dataclasses import dataclass
from datetime import UTC, datetime
from typing import Final

from structlog.typing import FilteringBoundLogger

from agent.browser_certificates import issued_pem, report_of, served_chain
from agent.certificates import is_due
from agent.leases import holding
from agent.plans import Plan, plan_of
from agent.processes import Launcher, Supervised, short
from cluster.state.site.records import RENEWAL
from frontends.site import services
from frontends.site.browsers import Entrance, entrances_of
from frontends.site.machine_options import MachineOptions
from frontends.site.reading import SiteError, tables_in
from watchword.client import Client
from watchword.errors import WatchwordError
from watchword.v1.site_pb2 import CertificateReport, Delivery

JOB_S: Final = 240.0
LOOK_S: Final = 1.0
OTHERS_S: Final = 10.0  # between two attempts to get the lease
# The first is short, because another machine may not have been listening on port 80 yet.
PAUSES_S: Final = (15.0, 600.0, 1800.0, 3600.0)
WITHOUT_HAPROXY: Final = "ACME needs HAProxy, which this machine does not use"


@dataclass(frozen=True, slots=True)
class Served:
    """`chain`: None for a temporary certificate. `order`: the job that gets a new one, if this machine can."""

    entrance: Entrance
    chain: bytes | None
    order: Plan | None


def served_of(delivery: Delivery, machine: MachineOptions) -> list[Served]:
    """Raises SiteError."""
    secrets = {each.name: each.value for each in delivery.secrets}
    return [
        Served(
            each,
            served_chain(each, secrets),
            plan_of(services.order_of(each), delivery) if each.source == "acme" and machine.haproxy else None,
        )
        for each in entrances_of(tables_in(delivery.file), delivery.services, machine)
        if each.source != "none"
    ]


class Renewal:
    def __init__(
        self, client: Callable[[], Client], launcher: Launcher, machine: MachineOptions, log: FilteringBoundLogger
    ) -> None:
        self._client, self._launcher, self._machine, self._log = client, launcher, machine, log
        self._served: list[Served] = []
        self._changed_ms = 0
        self._attempts = 0
        self._problems: dict[str, str] = {}  # by host name

    async def take(self, delivery: Delivery, changed_ms: int) -> None:
        """Note what the machine runs now, and the latest change that it has dealt with."""
        served = []
        with suppress(SiteError):
            served = await asyncio.to_thread(served_of, delivery, self._machine)
        if served != self._served:
            self._served, self._attempts, self._problems = served, 0, {}
        self._changed_ms = changed_ms

    def reports(self) -> Iterator[CertificateReport]:
        for each in self._served:
            report = report_of(each.entrance, each.chain, datetime.now(UTC))
            is_unable = each.entrance.source == "acme" and each.order is None
            report.problem = WITHOUT_HAPROXY if is_unable else self._problems.get(each.entrance.host, "")
            yield report

    async def run(self) -> None:
        """Run until cancelled."""
        while True:
            await asyncio.sleep(LOOK_S)
            if self._due():
                with suppress(WatchwordError):  # the agent logs that it can't follow the cluster
                    await self._take_turn()
                if self._attempts or self._due():
                    await self._pause(OTHERS_S, self._served)

    def _due(self) -> list[Served]:
        now = datetime.now(UTC)
        return [each for each in self._served if each.order and (each.chain is None or is_due(each.chain, now))]

    async def _take_turn(self) -> None:
        async with holding(self._client, RENEWAL, 0) as is_held:
            # Otherwise another machine may just have stored a certificate.
            if is_held and (await self._client().follow_site()).changed_ms == self._changed_ms:
                served, pause_s = self._served, PAUSES_S[min(self._attempts, len(PAUSES_S) - 1)]
                self._attempts += 1
                for each in self._due():
                    await self._order(each)
                await self._pause(pause_s, served)

    async def _pause(self, seconds: float, served: list[Served]) -> None:
        """It ends early when the options or certificates change."""
        deadline = time.monotonic() + seconds
        while time.monotonic() < deadline and self._served is served:  # noqa: ASYNC110
            await asyncio.sleep(LOOK_S)

    async def _order(self, served: Served) -> None:
        assert served.order is not None, "only those are due"
        entrance, problems = served.entrance, self._problems
        try:
            job = Supervised(served.order, self._launcher, self._log)
            try:
                lines, problem = await job.run_job("acme", JOB_S)
            finally:
                await job.stop()
            directory = entrance.given["acme"]["directory"]
            value = next((each for each in lines if issued_pem(each, entrance.host, directory)), b"")
            if (chain := issued_pem(value, entrance.host, directory)) and is_due(chain, datetime.now(UTC)):
                problem = "the new certificate is already due for renewal: check this machine's clock"
            elif chain:
                await self._client().store_certificate(entrance.secret, value)
                self._log.info("acme_renewed", host=entrance.host)
                return
        except (OSError, WatchwordError) as error:
            problem = short(f"it can't be stored ({error})")
        problems[entrance.host] = problem or "the job has returned no certificate"
        self._log.error("acme_failed", host=entrance.host, why=problems[entrance.host])
