"""Reports what this node can apply, and its location. On the leader's node, also raises the cluster's command version.

`tick` is called in the node's event loop, and never waits. A new leader needs no data from here.
"""

import math
from collections.abc import Callable
from typing import Final

from msgspec.structs import replace
from structlog.typing import FilteringBoundLogger

from cluster.node.consensus.node_commands import NodeCommands
from cluster.node.consensus.proposer import Unavailable
from cluster.raft.status import EngineStatus
from cluster.services.site.file_facts import has_directories_apart
from cluster.services.site.stored_file import find_lost_facts, site_file
from cluster.state.apply import State
from cluster.state.core.commands import Command
from cluster.state.core.results import Code, Result
from cluster.state.members import locations
from cluster.state.members import reads as member_reads
from cluster.state.members.commands import (
    RaiseVersion,
    RaiseWithLostFacts,
    RaiseWithMigration,
    ReportMember,
    SetLocation,
)
from cluster.state.members.records import MemberReport
from cluster.state.members.versions import common_version, is_served, may_lack_facts, needs_migration
from cluster.state.site.revisions import head_of

INTERVAL_S: Final = 0.2
RETRY_S: Final = 1.0


def find_due_report(state: State, member_id: str, own: MemberReport) -> ReportMember | None:
    """The report that this node should make; None if it has reported the same already, or is not a member."""
    if member_id not in member_reads.members(state):
        return None
    known = member_reads.member_reports(state).get(member_id)
    if known is not None and replace(known, reported_ms=0) == replace(own, reported_ms=0):
        return None
    return ReportMember(own.command_version, own.release, own.kek_ids, own.data_key_number)


def find_due_location(state: State, member_id: str, configured: str) -> SetLocation | None:
    """The command that reports the location in this node's configuration; None unless that is new to the cluster."""
    member = member_reads.members(state).get(member_id)
    if not configured or member is None or not is_served(state):
        return None
    is_known = locations.record_of(state, member.name).configured == configured
    return None if is_known else SetLocation(member.name, configured)


def find_due_version_rise(state: State) -> RaiseVersion | None:
    """Return the command that raises the version to the highest that all members and this program support, or None."""
    version = min(common_version(state), state.vocabulary.version)
    if version <= state.identity.command_version or state.settings.version_rise_held:
        return None
    if may_lack_facts(state, version) and (lost := find_lost_facts(state)):
        return RaiseWithLostFacts(version, has_directories_apart(site_file(state)), head_of(state).revision, lost)
    if needs_migration(state, version):
        return RaiseWithMigration(version, has_directories_apart(site_file(state)))
    # Below that, the migration does what the earlier releases did at their own rises.
    return RaiseVersion(version) if is_served(state) else None


class VersionReporter:
    """Proposes reports and version upgrades. `own()` returns this node's up-to-date report."""

    def __init__(
        self,
        member_id: str,
        node_commands: NodeCommands,
        *,
        state: Callable[[], State],
        status: Callable[[], EngineStatus],
        own: Callable[[], MemberReport],
        monotonic: Callable[[], float],
        log: FilteringBoundLogger,
        location: Callable[[], str] = str,
    ) -> None:
        self._location = location
        self._member_id = member_id
        self._node_commands = node_commands
        self._state = state
        self._status = status
        self._own = own
        self._monotonic = monotonic
        self._log = log
        self._waiting = False
        self._next_at = -math.inf

    def tick(self) -> None:
        """Propose what is due. Called every few milliseconds."""
        now = self._monotonic()
        if self._waiting or now < self._next_at:
            return
        self._next_at = now + INTERVAL_S
        state = self._state()
        status = self._status()
        if not status.quorum or not status.caught_up:
            return
        report = find_due_report(state, self._member_id, self._own())
        if report is not None:
            self._propose(report, "report")
            return
        location = find_due_location(state, self._member_id, self._location())
        if location is not None:
            self._propose(location, "location")
        elif status.role == "leader" and (rise := find_due_version_rise(state)) is not None:
            self._log.info("cluster_version_rises", command_version=rise.command_version)
            self._propose(rise, "raise", version=rise.command_version)

    def _propose(self, command: Command, name: str, *, version: int | None = None) -> None:
        self._waiting = self._node_commands.submit(command, name, self._on_answer, version=version)

    def _on_answer(self, outcome: Result | Unavailable) -> None:
        self._waiting = False
        if isinstance(outcome, Unavailable) or outcome.code is not Code.OK:
            self._next_at = self._monotonic() + RETRY_S
