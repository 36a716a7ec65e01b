"""Runs keepalived for the site's floating addresses, and tells it whether this machine's pages work.

It needs only the last good revision, and no cluster. Its failure is reported as a problem, and holds back no change.
"""

import asyncio
import ssl
import time
from collections.abc import AsyncIterator, Callable, Iterator
from contextlib import asynccontextmanager, suppress
from dataclasses import dataclass
from ipaddress import IPv4Address
from typing import Final

import msgspec
from structlog.typing import FilteringBoundLogger

from agent.hand_over import delay_connections
from agent.machine import network
from agent.plans import Plan
from agent.processes import Launcher, Supervised
from agent.program_files import OPTIONS_FILE
from frontends.site import services
from frontends.site.browsers import entrances_of
from frontends.site.keepalived import HANDICAP_FILE, KEEPALIVED, Handicap, parse_addresses
from frontends.site.machine_options import MachineOptions
from frontends.site.reading import SiteError, tables_in
from watchword.problems import notice, warning
from watchword.v1.problems_pb2 import SiteProblem
from watchword.v1.site_pb2 import Delivery

CHECK_S: Final = 1.0
ANSWER_S: Final = 3.0
UNHEALTHY_S: Final = 4.0  # longer than an election, which is no reason to move the address
HAND_OVER_S: Final = 4.0
DISMISSALS: Final = 4


@dataclass(frozen=True, slots=True)
class Share:
    """The addresses that a machine may hold, and its pages' port. `obstacle` says why it can hold none after all."""

    addresses: tuple[IPv4Address, ...] = ()
    port: int = 0
    obstacle: str = ""


def share_of(delivery: Delivery, machine: MachineOptions) -> Share:
    """Only a machine that serves all pages of the host name takes part. It is pure. Raises SiteError."""
    tables = tables_in(delivery.file)
    addresses = parse_addresses(tables.get("web", {}).get("floating_addresses", ()))
    if not addresses or delivery.HasField("trial"):
        return Share()
    needed = services.services_in(tables)
    whole, own = (
        next((each for each in entrances_of(tables, running, machine) if each.table == "web"), None)
        for running in (needed, {*needed} & {*delivery.services})
    )
    if own is None or own != whole:
        return Share()
    if f"0.0.0.0:{own.port}" not in own.listen:
        return Share(addresses, own.port, f"web_listen in its agent.toml lacks 0.0.0.0:{own.port}; add that")
    return Share(addresses, own.port)


def plan_of(share: Share, routes: list[network.Route]) -> Plan | None:
    """None if the machine is in the subnet of no address. It is pure."""
    subnets = ((each, network.subnet_of(each, routes)) for each in share.addresses)
    places = [{"address": str(address), "interface": subnet.interface} for address, subnet in subnets if subnet]
    if share.obstacle or not places:
        return None
    return Plan(KEEPALIVED, KEEPALIVED, (), (), {OPTIONS_FILE: msgspec.json.encode({"places": places})})


async def is_healthy(port: int) -> bool:
    """Ask this machine's own pages, as a load balancer would."""
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    # The certificate may be a temporary one, and nothing secret is sent.
    tls.check_hostname = False
    tls.verify_mode = ssl.CERT_NONE
    with suppress(OSError, ValueError):
        async with asyncio.timeout(ANSWER_S):
            reader, writer = await asyncio.open_connection("127.0.0.1", port, ssl=tls)
            try:
                writer.write(b"GET /health HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n")
                return (await reader.readline()).startswith(b"HTTP/1.1 200 ")
            finally:
                writer.transport.abort()
    return False


class Floating:
    """`good` returns the last good revision. `is_drained` may block."""

    def __init__(
        self,
        launcher: Launcher,
        machine: MachineOptions,
        good: Callable[[], Delivery],
        is_drained: Callable[[], bool],
        log: FilteringBoundLogger,
    ) -> None:
        self._launcher = launcher
        self._machine = machine
        self._good = good
        self._log = log
        self._read = Delivery()
        self._share = Share()
        self._program: Supervised | None = None
        self._obstacle = ""
        self._healthy_until_s = 0.0
        self._ask_drained = is_drained
        self._is_restarting = self._is_drained = False
        self._dismissals: dict[IPv4Address, int] = {}  # how many are left
        self._told: Handicap | None = None
        self._telling = asyncio.Lock()

    async def run(self) -> None:
        """Run until cancelled. keepalived then tells the others, of which one takes over at once."""
        dismissing = asyncio.create_task(self._keep_dismissing())
        try:
            while True:
                await self._review()
                await asyncio.sleep(CHECK_S)
        finally:
            dismissing.cancel()
            async with delay_connections(self.list_held_addresses(), HAND_OVER_S, self._log):
                await self._stop()
            await self._dismiss_clients()

    async def _keep_dismissing(self) -> None:
        while True:
            await self._dismiss_clients()
            await asyncio.sleep(CHECK_S / 2)

    async def _dismiss_clients(self) -> None:
        """End the connections to addresses that have moved. It is repeated, as the new holder may not be ready yet."""
        held = {IPv4Address(each) for each in self.list_held_addresses()}
        for address in self._dismissals.keys() - held:
            with suppress(OSError):  # the clients then notice it later
                await asyncio.to_thread(network.dismiss_clients, address)
        left = {address: count - 1 for address, count in self._dismissals.items() if count > 1}
        self._dismissals = left | dict.fromkeys(held, DISMISSALS)

    def list_held_addresses(self) -> list[str]:
        """The floating addresses that this machine holds now."""
        is_running = self._program is not None and not self._program.problem
        return [str(each) for each in self._share.addresses if is_running and network.is_own(each)]

    def problems(self) -> Iterator[SiteProblem]:
        if self._obstacle:
            yield notice("floating_address_unusable", f"this machine can hold no floating address: {self._obstacle}")
        elif self._program is not None and self._program.problem:
            yield warning("keepalived_failed", f"this machine can hold no floating address: {self._program.problem}")

    @asynccontextmanager
    async def hand_over_temporarily(self) -> AsyncIterator[None]:
        """Let a healthy machine take the addresses, while the block restarts this machine's pages."""
        self._is_restarting = True
        try:
            await self._tell()
            yield
        finally:
            self._is_restarting = False

    async def _review(self) -> None:
        if (good := self._good()) is not self._read:
            self._read = good
            try:
                self._share = await asyncio.to_thread(share_of, good, self._machine)
            except SiteError:  # no program runs such a file
                self._share = Share()
        plan = self._plan()
        if plan is not None:
            self._is_drained = await asyncio.to_thread(self._ask_drained)
            if await is_healthy(self._share.port):
                self._healthy_until_s = time.monotonic() + UNHEALTHY_S
        if plan != (self._program and self._program.plan):
            await self._stop()
            if plan is not None:
                self._program = Supervised(plan, self._launcher, self._log)
                await self._tell()
                await self._program.start()
        await self._tell()

    def _plan(self) -> Plan | None:
        self._obstacle = self._share.obstacle
        if not self._share.addresses:
            return None
        if not self._launcher.has_units:
            self._obstacle = "that needs the package and systemd; use a load balancer"
            return None
        plan = plan_of(self._share, network.routes())
        if plan is None and not self._obstacle:
            self._obstacle = "none is in its subnet; add one to web.floating_addresses"
        return plan

    async def _tell(self) -> None:
        """Give keepalived this machine's handicap. If that begins a planned hand-over, wait until it is over."""
        handicap = Handicap.LEAVING if self._is_restarting or self._is_drained else Handicap.NONE
        if time.monotonic() > self._healthy_until_s:
            handicap = Handicap.UNHEALTHY
        async with self._telling:
            moving = self.list_held_addresses() if (self._told, handicap) == (Handicap.NONE, Handicap.LEAVING) else []
            async with delay_connections(moving, HAND_OVER_S, self._log):
                self._publish(handicap)
                deadline = time.monotonic() + HAND_OVER_S
                while moving and self.list_held_addresses() and time.monotonic() < deadline:  # noqa: ASYNC110 - there is no event
                    await asyncio.sleep(CHECK_S / 10)

    def _publish(self, handicap: Handicap) -> None:
        if (
            self._program is not None
            and handicap != self._told
            and self._program.publish(HANDICAP_FILE, b"%d" % handicap)
        ):
            self._log.info("floating_priority", handicap=handicap.name.lower())
            self._told = handicap

    async def _stop(self) -> None:
        if self._program is not None:
            await self._program.stop()
        self._program = self._told = None
