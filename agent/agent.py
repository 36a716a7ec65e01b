"""Follows the cluster, and keeps this machine's programs as the site file says.

A change is checked before a running program is stopped. Machines restart programs in turns, under a lease. If a change
fails here, this machine returns to its last good revision and reports the cause, and the others don't take the change.
The cause may pass, so the machine tries again, and the others follow once it succeeds. A program that is slow to start
holds back the others in the same way, but is left to start.
"""

import asyncio
import socket
import time
from collections.abc import Callable, Sequence
from contextlib import nullcontext, suppress
from dataclasses import replace
from datetime import UTC, datetime
from functools import partial
from ipaddress import ip_address
from pathlib import Path
from typing import Final

from structlog.typing import FilteringBoundLogger

from agent import certificates, haproxy_watchdog, problems
from agent.authority import AuthorityFollower
from agent.backups import NodeBackups
from agent.checks import Checks
from agent.directory import Kept, load_kept, save_kept
from agent.floating import Floating
from agent.leases import hold_lease
from agent.machine.own_profiles import renew_if_expired
from agent.maintenance import Maintenance, is_drained
from agent.node_units import NodeUnits
from agent.offsite.watch import OffsiteWatch
from agent.ordering import start_all, stop_all
from agent.plans import Plan, fallback, plans_of
from agent.processes import Launcher, Supervised, short
from agent.renewal import Renewal
from agent.trial.launching import Guarded
from cluster.node.container import note_services_started
from cluster.node.errors import NodeError
from cluster.node.known_addresses import keep_addresses
from cluster.state.site.records import TURN
from datastore.errors import DatastoreError
from frontends.site import offsite
from frontends.site.machine_options import MachineOptions
from frontends.site.reading import SiteError
from frontends.site.services import HAPROXY
from watchword.credentials import load_credentials
from watchword.errors import WatchwordError
from watchword.internal_client import InternalClient
from watchword.lookups import host_of
from watchword.machines import STILL_STARTING
from watchword.profile import Profile
from watchword.v1.site_pb2 import Delivery, MachineReport, SiteProgress
from watchword.version import __version__

FOLLOW_S: Final = 1.0
TURN_WAIT_S: Final = 300.0  # after this time a machine goes on without its turn, so that no other can stop it for good
SETTLE_S: Final = 3.0  # lets gateways that have failed over finish, before the next machine restarts
REVIEW_S: Final = 86_400.0  # between two checks for certificates that need renewal
# A failed change is tried again after RETRY_S, and the pause then doubles. If an attempt has stopped a working program,
# the pause grows up to REVIEW_S.
RETRY_S = 15.0
RETRY_S_MAX = 120.0
REPORT_S: Final = 30.0  # an unchanged report is repeated, since a restore forgets it; that costs no log entry


class Agent:
    def __init__(
        self, directory: Path, launcher: Launcher, options: MachineOptions, profile: Profile, log: FilteringBoundLogger
    ) -> None:
        self._directory = directory
        self._launcher = launcher = Guarded(launcher)
        self._options = options
        self._profile = profile
        self._log = log
        kept = load_kept(directory)
        if kept is None:
            log.warning("last_good_unreadable")
        self._kept = kept or Kept()
        self._good = Delivery.FromString(self._kept.delivery)
        self._launcher.note(self._good)
        self._client = InternalClient(replace(profile, endpoints=self._kept.endpoints or profile.endpoints))
        self._running: dict[str, Supervised] = {}
        self._backups = NodeBackups(options)
        self._offsite = OffsiteWatch(options, self._backups, lambda: self._running.get(offsite.SERVICE))
        self._checks = Checks(lambda: [*self._running.values()], self._backups)
        self._renewal = Renewal(self._client, launcher, options, log, self._checks.occasion)
        self._floating = Floating(launcher, options, lambda: self._good, partial(is_drained, directory), log)
        name = certificates.machine_name(profile)
        self._maintenance = Maintenance(directory, name, self._is_back, log, may_inhibit=launcher.has_units)
        self._node_units = NodeUnits(name, Path(options.node).parent, log)
        self._authority = AuthorityFollower(profile, log)
        self._progress: SiteProgress | None = None  # as the nodes last told it
        self._dealt_with: SiteProgress | None = None
        self._problem = ""  # why the latest change has failed here
        self._has_interrupted = False  # whether the latest attempt has stopped a working program
        # Until the delivery is taken again:
        self._pause_s = 0.0
        self._due_s = time.monotonic() + REVIEW_S
        self._reported = (MachineReport(), 0.0)
        self._trouble = ""  # with the cluster, as it was last logged

    async def run(self, on_started: Callable[[], object]) -> None:
        """Run until cancelled, and then stop all programs. `on_started` is called when the last good revision runs."""
        following = asyncio.create_task(self._follow())
        renewing = asyncio.create_task(self._renewal.run())
        reporting = asyncio.create_task(self._report_problems())
        floating = asyncio.create_task(self._floating.run())
        guarding = asyncio.create_task(self._maintenance.run(self._client))
        watching = asyncio.create_task(self._watch_node())
        watchdog = asyncio.create_task(self._watch_haproxy())
        keeping = asyncio.create_task(keep_addresses(self._directory, self._node_hosts))
        try:
            with suppress(SiteError):  # such as an option that this release doesn't have; the cluster's file decides
                await self._switch(await self._plans(self._good, None))
            on_started()
            if self._running:
                note_services_started()
            while True:
                if time.monotonic() > self._due_s or self._backups.has_recovered() or self._offsite.needs_new_plan():
                    self._dealt_with = None
                try:
                    await self._step()
                except WatchwordError as error:
                    self._note_trouble(error)
                    await asyncio.sleep(FOLLOW_S)
                await asyncio.sleep(FOLLOW_S / 10)
        finally:
            for task in (following, reporting, renewing, floating, guarding, watching, watchdog, keeping):
                task.cancel()
            await asyncio.wait({renewing, floating, guarding})  # so the floating address leaves before the pages stop
            await stop_all([*self._running.values()])
            await self._client.close()

    def _node_hosts(self) -> set[str]:
        return {*map(host_of, self._kept.endpoints or self._profile.endpoints)}

    def _is_back(self) -> bool:
        """Whether the machine runs the latest change, and all programs for it."""
        return self._dealt_with is not None and not any(each.problem for each in self._running.values())

    async def _follow(self) -> None:
        """Keep telling the nodes that this agent runs, also while it restarts programs."""
        while True:
            try:
                self._progress = await self._ask_for_progress()
            except WatchwordError as error:
                self._progress = None
                self._note_trouble(error)
                if error.reason == "CERTIFICATE_REVOKED" and self._running:
                    await self._forget()
                await self._renew_if_expired()
            await asyncio.sleep(FOLLOW_S)

    async def _renew_if_expired(self) -> None:
        """Renew a certificate that expired while the cluster was down. The failed call is already logged."""
        with suppress(WatchwordError, NodeError, DatastoreError):
            if self._options.node and await renew_if_expired(self._profile, Path(self._options.node)):
                self._client.use_credentials(load_credentials(self._profile, datetime.now(UTC)))
                self._dealt_with = None  # the programs' certificates are as old

    async def _ask_for_progress(self) -> SiteProgress:
        return self._checks.extract_check_fields(
            await self._client.follow_site(self._offsite.copy(), self._floating.list_held_addresses())
        )

    async def _watch_node(self) -> None:
        if self._launcher.has_units and self._options.node:
            await self._node_units.run(self._client)

    async def _watch_haproxy(self) -> None:
        if self._launcher.has_units:  # systemd then also ends its worker
            await haproxy_watchdog.watch(lambda: self._running.get(HAPROXY))

    async def _report_problems(self) -> None:
        reports = problems.ProblemReports(self._directory)
        while True:
            self._node_units.tell_alerts(self._running)
            await reports.send(self._client, [*self._node_units.problems(), *self._floating.problems()])
            await asyncio.sleep(problems.REPORT_S)

    async def _forget(self) -> None:
        """The machine was removed: stop its programs, and delete their secrets."""
        running = self._running
        self._running = {}
        await stop_all([*running.values()])
        self._kept = Kept(endpoints=self._kept.endpoints)
        self._dealt_with = None
        self._keep(Delivery())
        await self._renewal.take(self._good, 0)

    def _note_trouble(self, error: WatchwordError) -> None:
        if error.reason != self._trouble:
            self._log.warning("cluster_not_followed", why=str(error))
        self._trouble = error.reason

    async def _step(self) -> None:
        """Deal with the latest change, if there is one, and report. Raises WatchwordError."""
        if (progress := self._progress) is None:
            return
        if await self._authority.install(self._client, self._kept, progress.authority):
            self._dealt_with = None
        # At every step, because a delivery that counts as dealt with may have brought a node that had just joined.
        await self._learn(progress.endpoints)
        if progress != self._dealt_with:
            is_repeated = self._dealt_with is None
            self._has_interrupted = False
            await certificates.renew_own(self._client, self._profile)
            if progress.changed_ms:
                await self._take()
            else:  # there is no site file, for instance after a restore to a time before it
                self._problem = await self._switch([]) or await self._backups.take(Delivery())
                self._keep(Delivery())
                await self._renewal.take(self._good, 0)
                self._dealt_with = progress
            self._plan_next_attempt(is_repeated=is_repeated)
            note_services_started()  # on a new volume, there was no last good revision
        await self._offsite.review(self._client)
        await self._report()
        await self._authority.report(self._client, [each.plan for each in self._running.values()])
        self._trouble = ""

    def _plan_next_attempt(self, *, is_repeated: bool) -> None:
        longest_s = REVIEW_S if self._has_interrupted else RETRY_S_MAX
        self._pause_s = min(max(RETRY_S, 2 * self._pause_s if is_repeated else 0), longest_s) if self._problem else 0.0
        self._due_s = time.monotonic() + (self._pause_s or REVIEW_S)

    async def _learn(self, members: Sequence[str]) -> None:
        """Use the addresses of all nodes, beside those in the profile. The programs get them without a restart."""
        endpoints = tuple(sorted({*self._profile.endpoints, *members}))
        if endpoints != self._kept.endpoints:
            self._kept.endpoints = endpoints
            self._client.use_endpoints(endpoints)
            for program in self._running.values():
                program.use_profile(certificates.program_profile(endpoints))

    async def _take(self) -> None:
        delivery = await self._client.deliver_site()
        if not await self._disturbs(delivery):
            await self._run(delivery)
            return
        async with hold_lease(self._client, TURN, TURN_WAIT_S):
            # It may have failed elsewhere meanwhile.
            if await self._ask_for_progress() != delivery.progress:
                delivery = await self._client.deliver_site()
            listening = {each for each in self._running.values() if each.plan.listen or each.plan.command == "web"}
            await self._run(delivery)
            await self._report()
            if listening - set(self._running.values()):
                await asyncio.sleep(SETTLE_S)

    async def _disturbs(self, delivery: Delivery) -> bool:
        """Whether a program would start or restart on a machine that runs a revision already."""
        try:
            return bool(self._good.revision and self._select_changed_plans(await self._plans(delivery, self._client)))
        except SiteError:
            return bool(delivery.services)

    async def _run(self, delivery: Delivery) -> None:
        """Run the delivered revision. If it fails or is held back, run the last good one (see `fallback`)."""
        has_good = bool(self._good.revision)
        is_held = has_good and bool(delivery.progress.held_by) and delivery.revision != self._good.revision
        self._problem = (
            "" if is_held else await self._backups.take(delivery, only_check=True) or await self._try(delivery)
        )
        if self._problem:
            self._log.error("change_failed", revision=delivery.revision, why=self._problem)
        starting = [name for name, each in self._running.items() if each.problem == STILL_STARTING]
        if starting and has_good and delivery.revision != self._good.revision and not (is_held or self._problem):
            # The program goes on starting, and the other machines wait until a later attempt finds that it works.
            self._problem = f"{starting[0][:64]}: {STILL_STARTING}"
            self._keep(fallback(self._good, delivery))
        elif not is_held and not (self._problem and has_good):
            self._keep(delivery if not self._problem else Delivery())
        elif not await self._try(earlier := fallback(self._good, delivery)):
            self._keep(earlier)
        await self._renewal.take(self._good, delivery.progress.changed_ms)
        self._dealt_with = self._progress = delivery.progress

    async def _try(self, delivery: Delivery) -> str:
        """Returns why the delivery can't be run, or ""."""
        try:
            return await self._switch(await self._plans(delivery, self._client)) or await self._backups.take(delivery)
        except SiteError as error:
            return short(str(error))

    async def _plans(self, delivery: Delivery, client: InternalClient | None) -> list[Plan]:
        """Raises SiteError, and with a client WatchwordError."""
        self._launcher.note(delivery)
        plans = await asyncio.to_thread(plans_of, delivery, self._options, self._launcher.state)
        found = [await certificates.add_certificate(each, self._kept, self._profile, client) for each in plans]
        found = [await self._offsite.complete_plan(each, delivery) for each in found if each is not None]
        return [each for each in found if each is not None]

    def _select_changed_plans(self, plans: Sequence[Plan]) -> list[Plan]:
        """Those that don't run as planned."""
        return [
            each
            for each in plans
            if (now := self._running.get(each.name)) is None or now.plan != each or now.has_failed
        ]

    async def _switch(self, plans: Sequence[Plan]) -> str:
        """Make the programs run as planned. Returns the first problem, or ""."""
        for name in self._running.keys() - {each.name for each in plans}:
            await self._running.pop(name).stop()
        new: list[Supervised] = []
        try:
            for plan in self._select_changed_plans(plans):
                new.append(Supervised(plan, self._launcher, self._log))
            replacing = [each for each in new if (now := self._running.get(each.plan.name)) and not now.has_failed]
            checks = await asyncio.gather(*(each.check() for each in replacing))
            causes = dict(zip(replacing, checks, strict=True))
            if not any(checks):
                self._has_interrupted = self._has_interrupted or bool(replacing)
                stops_pages = any(each.plan.command in {"web", HAPROXY} for each in replacing)
                async with self._floating.hand_over_temporarily() if stops_pages else nullcontext():
                    causes = dict(zip(new, await start_all(new, self._replace), strict=True))
        except OSError as error:
            return short(f"the programs' files can't be written ({error.strerror})")
        finally:
            await asyncio.gather(*(each.stop() for each in new if self._running.get(each.plan.name) is not each))
        return next((f"{each.plan.name[:64]}: {cause}" for each, cause in causes.items() if cause), "")

    async def _replace(self, program: Supervised) -> str:
        if (former := self._running.get(program.plan.name)) is not None:
            await former.stop()
        self._running[program.plan.name] = program
        return await program.start()

    def _keep(self, delivery: Delivery) -> None:
        """Make the delivery the last good one."""
        self._good = delivery
        self._kept.delivery = delivery.SerializeToString()
        used = {"+".join(each.plan.services) for each in self._running.values()}
        self._kept.certificates = {name: each for name, each in self._kept.certificates.items() if name in used}
        try:
            save_kept(self._directory, self._kept)
        except OSError as error:
            self._log.error("last_good_not_saved", why=error.strerror)

    async def _report(self) -> None:
        if self._dealt_with is None:
            return
        report = MachineReport(
            changed_ms=self._dealt_with.changed_ms,
            revision=self._good.revision,
            release=__version__,
            problem=self._problem,
        )
        for name, program in sorted(self._running.items()):
            addresses = list(dict.fromkeys(map(self._find_reachable_address, program.plan.listen)))
            report.programs.add(name=name, services=program.plan.services, addresses=addresses, problem=program.problem)
            if name == offsite.SERVICE:
                self._offsite.add_to(report.programs[-1])
        report.programs.extend(await self._backups.reports(self._client))
        report.certificates.extend(self._renewal.reports())
        self._checks.add_to(report)
        if report != self._reported[0] or time.monotonic() > self._reported[1] + REPORT_S:
            await self._client.report_machine(report)
            self._reported = report, time.monotonic()

    def _find_reachable_address(self, listen: str) -> str:
        """HOST:PORT, as other machines reach a program that listens there."""
        host, _, port = listen.rpartition(":")
        with suppress(ValueError):
            if self._options.host or ip_address(host.strip("[]")).is_unspecified:
                host = self._options.host or socket.gethostname()
        return short(f"[{host}]:{port}" if ":" in host and not host.startswith("[") else f"{host}:{port}")
