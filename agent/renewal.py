"""Gets and renews the certificates for browsers by ACME, and reports on all of them.

One machine at a time orders, under a lease, and stores the result as a secret. That reaches the machines like any other
change. After a failure it keeps the lease during its pause, since CAs limit failed validations.
A CA may ask any machine that the name leads to, so the pause ends when another machine begins to serve the pages.
`watchword site check` ends it too.
"""

import asyncio
import time
from collections.abc import Callable, Iterator
from contextlib import suppress
from dataclasses import dataclass
from datetime import UTC, datetime
from typing import Final

from cryptography import x509
from structlog.typing import FilteringBoundLogger

from agent.browser_certificates import issued_pem, report_of, served_chain
from agent.certificates import is_due
from agent.leases import hold_lease
from agent.plans import Plan, plan_of
from agent.processes import Launcher, Supervised, short
from agent.program_files import PAUSE
from cluster.state.site.records import RENEWAL
from frontends.site import services
from frontends.site.browsers import Entrance, entrances_of
from frontends.site.machine_options import MachineOptions
from frontends.site.reading import SiteError, tables_in
from watchword.errors import WatchwordError
from watchword.internal_client import InternalClient
from watchword.v1.site_pb2 import CertificateReport, Delivery

JOB_S: Final = 240.0
LOOK_S: Final = 1.0
OTHERS_S: Final = 10.0  # between two attempts to get the lease
PAUSES_S: Final = (60.0, 600.0, 6000.0, 86_400.0)  # as Let's Encrypt asks
PAUSES_IN_A_LIFETIME: Final = 30  # at least, so that a certificate for a few days gets several attempts too
WITHOUT_HAPROXY: Final = "ACME needs HAProxy, which this machine does not use"


@dataclass(frozen=True, slots=True)
class Served:
    """`chain`: None for a temporary certificate. `order`: the job that gets a new one, if this machine can."""

    entrance: Entrance
    chain: bytes | None
    order: Plan | None


def list_served_certificates(delivery: Delivery, machine: MachineOptions) -> list[Served]:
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


def pause_s(due_for_s: float, chain: bytes | None) -> float:
    """The pause after a failed order. It follows from the time, because machines don't know each other's attempts."""
    pause = next((each for each in PAUSES_S if due_for_s < each), PAUSES_S[-1])
    if chain is None:
        return pause
    first = x509.load_pem_x509_certificates(chain)[0]
    lifetime_s = (first.not_valid_after_utc - first.not_valid_before_utc).total_seconds()
    return min(pause, max(PAUSES_S[0], lifetime_s / PAUSES_IN_A_LIFETIME))


class Renewal:
    """`occasion` returns another value whenever there is a reason to try again at once."""

    def __init__(
        self,
        client: InternalClient,
        launcher: Launcher,
        machine: MachineOptions,
        log: FilteringBoundLogger,
        occasion: Callable[[], object],
    ) -> None:
        self._client = client
        self._launcher = launcher
        self._machine = machine
        self._log = log
        self._served: list[Served] = []
        self._changed_ms = 0
        self._is_trial = False
        self._occasion = occasion
        self._due_since_s: float | None = None
        self._problems: dict[str, str] = {}  # by host name

    async def take(self, delivery: Delivery, changed_ms: int) -> None:
        """Note what the machine runs now, and the latest change that it has dealt with."""
        served = []
        with suppress(SiteError):
            served = await asyncio.to_thread(list_served_certificates, delivery, self._machine)
        if served != self._served:
            self._served = served
            self._due_since_s = None
            self._problems = {}
        self._changed_ms = changed_ms
        self._is_trial = delivery.HasField("trial")

    def reports(self) -> Iterator[CertificateReport]:
        for served in self._served:
            report = report_of(served.entrance, served.chain, datetime.now(UTC))
            is_unable = served.entrance.source == "acme" and served.order is None
            report.problem = WITHOUT_HAPROXY if is_unable else self._problems.get(served.entrance.host, "")
            yield report

    async def run(self) -> None:
        """Run until cancelled."""
        while True:
            await asyncio.sleep(LOOK_S)
            if self._list_due_certificates() and not self._is_trial:
                with suppress(WatchwordError):  # the agent logs that it can't follow the cluster
                    await self._take_turn()
                if self._list_due_certificates():
                    await self._pause(OTHERS_S, self._served, self._occasion())

    def _list_due_certificates(self) -> list[Served]:
        now = datetime.now(UTC)
        return [each for each in self._served if each.order and (each.chain is None or is_due(each.chain, now))]

    async def _take_turn(self) -> None:
        since_s = self._due_since_s = self._due_since_s or time.monotonic()
        served = self._served
        async with hold_lease(self._client, RENEWAL, 0) as is_held:
            # Otherwise another machine may just have stored a certificate.
            while is_held and (await self._client.follow_site()).changed_ms == self._changed_ms:
                occasion = self._occasion()
                due = self._list_due_certificates()
                seconds = min((pause_s(time.monotonic() - since_s, each.chain) for each in due), default=0)
                for certificate in due:
                    seconds = max(seconds, await self._order(certificate))
                await self._pause(seconds, served, occasion)
                if self._served is not served or self._occasion() == occasion:
                    return  # the next attempt may be another machine's

    async def _pause(self, seconds: float, served: list[Served], occasion: object) -> None:
        """It ends early when the options, the certificates or the occasion change."""
        deadline = time.monotonic() + seconds
        while time.monotonic() < deadline and self._served is served and self._occasion() == occasion:  # noqa: ASYNC110
            await asyncio.sleep(LOOK_S)

    async def _order(self, served: Served) -> float:
        """Returns the pause that the CA has asked for, or 0."""
        assert served.order is not None, "only those are due"
        entrance = served.entrance
        problems = self._problems
        lines: list[bytes] = []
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
                await self._client.store_certificate(entrance.secret, value)
                self._log.info("acme_renewed", host=entrance.host)
                return 0
        except (OSError, WatchwordError) as error:
            problem = short(f"it can't be stored ({error})")
        problems[entrance.host] = problem or "the job has returned no certificate"
        self._log.error("acme_failed", host=entrance.host, why=problems[entrance.host])
        asked = (each.strip().removeprefix(PAUSE.encode()) for each in lines if each.startswith(PAUSE.encode()))
        return max((float(each) for each in asked if each.isdigit()), default=0)
