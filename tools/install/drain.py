"""`watchword drain`: waits until the site can do without this machine, and keeps the others from being drained.

The lease MAINTENANCE decides between machines that ask at once. The conditions are checked again under it, since its
last holder may have stopped just before it expired.
"""

import asyncio
import time
from collections.abc import Iterator
from contextlib import AsyncExitStack, suppress
from dataclasses import dataclass, replace
from ipaddress import IPv4Address
from typing import Final

from agent import certificates, directory
from agent.floating import share_of
from agent.machine import network
from agent.machine.host import Host
from agent.maintenance import DRAIN_FILE, load_drain, save_drain, voters_in
from cluster.state.site.declarations import ROUTES, SERVICES
from cluster.state.site.records import MAINTENANCE
from frontends.site.running import services_of
from tools.output import ExitCode, Output
from tools.times import moment, now_ms
from watchword.errors import FailedPrecondition, Unavailable, WatchwordError
from watchword.internal_client import InternalClient
from watchword.paths import exists
from watchword.problems import current_statuses
from watchword.profile import Profile, load_profile
from watchword.v1.site_pb2 import Delivery, ListMachinesResponse

POLL_S: Final = 1.0
HAND_OVER_S: Final = 15.0
ASKING_S: Final = 90.0  # the lease's time until the answer is yes, so that a killed command blocks nobody for long
# The services without which some sign-ins fail.
FOR_SIGN_INS: Final = frozenset(
    name for name, each in SERVICES.items() if each.command == "web" or {"frontend", "caller"} & {*each.roles}
)


def list_services_that_would_stop(found: ListMachinesResponse, name: str) -> Iterator[tuple[str, bool]]:
    """Each service for sign-ins that only this machine runs now, and whether another one should. It is pure."""
    rows = [each for each in services_of(found) if each["service"] in FOR_SIGN_INS]
    for service in (each["service"] for each in rows if each["machine"] == name and each["state"] == "running"):
        others = [each["state"] for each in rows if each["service"] == service and each["machine"] != name]
        if "running" not in others:
            yield service, bool(others)


@dataclass
class _Draining:
    """`agent` has the agent's certificate. `operator` has root's, which a machine without a node lacks."""

    host: Host
    name: str
    agent: InternalClient
    operator: InternalClient | None
    floating: tuple[IPv4Address, ...]
    interrupted: tuple[str, ...] = ()  # what no other machine could take over, however long this waited

    async def attempt(self, for_s: float) -> str:
        """Returns why the machine can't be spared now, or "". Raises WatchwordError."""
        if why := await self._obstacle():
            return why
        if not (epoch := await self._lease()):
            return "another machine is being drained"
        save_drain(self.host, epoch, ASKING_S)
        if why := await self._hand_over() or await self._obstacle():
            return why
        await self.agent.renew_lease(MAINTENANCE, epoch, for_s)
        save_drain(self.host, epoch, for_s)
        return ""

    async def _obstacle(self) -> str:
        answers = await self.agent.get_statuses()
        voters = voters_in(answers)
        statuses = current_statuses(answers).values()
        for answer in answers.values() if not statuses else ():
            if isinstance(answer, WatchwordError) and not isinstance(answer, Unavailable):
                raise answer
        if not voters.quorum:
            return "the cluster has no quorum"
        if voters.drained not in {"", self.name}:
            return f"{voters.drained} is drained, and is not back yet"
        if voters.need(self.name):
            return f"sign-ins would stop, since {', '.join(sorted(voters.names - voters.serving))} does not serve"
        alone = (
            dict(list_services_that_would_stop(await self.operator.list_machines(), self.name)) if self.operator else {}
        )
        self.interrupted = ("node",) * (self.name in voters.names and len(voters.names) < 3) + tuple(alone)
        return next((f"{each} runs on no other machine now" for each, should in alone.items() if should), "")

    async def _lease(self) -> int:
        """Its epoch, or 0. One from before a reboot is not renewed, since the agent may be releasing it."""
        try:
            if (earlier := load_drain(self.host.agent)) and earlier.is_before_reboot:
                with suppress(FailedPrecondition):
                    return (await self.agent.renew_lease(MAINTENANCE, earlier.epoch, ASKING_S)).epoch
            return (await self.agent.acquire_lease(MAINTENANCE, ASKING_S)).epoch
        except FailedPrecondition as error:
            if error.reason != "LEASE_HELD":
                raise
        return 0

    async def _hand_over(self) -> str:
        """The agent lowers this machine's priority for the floating addresses when it finds the drain."""
        if self.operator and "node" not in self.interrupted and (await self.agent.get_status()).leader == self.name:
            await self.operator.transfer_leadership()
        deadline = time.monotonic() + HAND_OVER_S
        while ROUTES.keys().isdisjoint(self.interrupted) and (held := [*filter(network.is_own, self.floating)]):
            if time.monotonic() > deadline:
                return f"no other machine takes the floating address {held[0]}"
            await asyncio.sleep(POLL_S / 4)
        return ""


async def drain(host: Host, output: Output, *, wait_s: float, for_s: float) -> ExitCode:
    profile, kept = _agent_of(host)
    name = certificates.machine_name(profile)
    floating = share_of(Delivery.FromString(kept.delivery), directory.load_options(host.agent)).addresses
    async with AsyncExitStack() as stack:
        agent = await stack.enter_async_context(InternalClient(profile))
        operator = None
        if exists(host.profile):
            own = replace(load_profile(host.profile), endpoints=profile.endpoints)
            operator = await stack.enter_async_context(InternalClient(own))
        draining = _Draining(host, name, agent, operator, floating)
        await _wait_until_drained(draining, output, wait_s, for_s)
    if "node" in draining.interrupted:
        output.note("warning: with fewer than three nodes, sign-ins stop while this machine is down")
    elif draining.interrupted:
        output.note(f"warning: only this machine runs {', '.join(draining.interrupted)}")
    until_ms = now_ms() + round(1000 * for_s)
    document = {"name": name, "until_ms": until_ms, "interrupted": draining.interrupted}
    output.answer(document, f"{name} is drained. Reboot it before {moment(until_ms)}.")
    return ExitCode.OK


async def _wait_until_drained(draining: _Draining, output: Output, wait_s: float, for_s: float) -> None:
    deadline = time.monotonic() + wait_s
    said = ""
    while True:
        why = "interrupted"
        try:
            why = await draining.attempt(for_s)
        except Unavailable as error:
            why = error.message
        finally:
            if why:
                with suppress(WatchwordError):  # the lease then expires
                    await _end_drain(draining.host, draining.agent)
        if not why:
            return
        if time.monotonic() >= deadline:
            raise Unavailable(f"{draining.name} can't be spared: {why}", advice="don't stop it; see `watchword status`")
        if why != said:
            output.note(f"Waiting: {(said := why)}.")
        await asyncio.sleep(POLL_S)


async def cancel(host: Host, output: Output) -> ExitCode:
    async with InternalClient(_agent_of(host)[0]) as agent:
        was_drained = await _end_drain(host, agent)
    text = "This machine is not drained any more." if was_drained else "This machine is not drained."
    output.answer({"was_drained": was_drained}, text)
    return ExitCode.OK


async def _end_drain(host: Host, agent: InternalClient) -> bool:
    """End this machine's drain, and return whether there was one. Raises WatchwordError.

    If the machine has rebooted since the drain began, the agent ends it instead.
    """
    if (found := load_drain(host.agent)) is None or not found.is_before_reboot:
        return False
    await agent.release_lease(MAINTENANCE, found.epoch)
    (host.agent / DRAIN_FILE).unlink()
    return True


def _agent_of(host: Host) -> tuple[Profile, directory.Kept]:
    """The agent's profile with all nodes, and what else the agent has kept."""
    if not exists(directory.profile_path(host.agent)):
        advice = "without an agent, check `watchword status` before you stop a machine"
        raise FailedPrecondition("this machine has no agent of a cluster", reason="NO_AGENT", advice=advice)
    profile = load_profile(directory.profile_path(host.agent))
    kept = directory.load_kept(host.agent) or directory.Kept()
    return replace(profile, endpoints=kept.endpoints or profile.endpoints), kept
