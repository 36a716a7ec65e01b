"""Forwards what happens in consensus: events to the audit trail, counts to metrics, and problems to `status`."""

from collections.abc import Callable, Sequence

from structlog.typing import FilteringBoundLogger

from cluster.node.configuration.options import EventOptions
from cluster.node.consensus.proposer import Unavailable
from cluster.node.events.addresses import key_of
from cluster.node.events.lines import methods_of
from cluster.node.events.trail import DIRECTORY, Owner, Trail, TrailLimits
from cluster.node.events.writer import EventWriter
from cluster.node.measures import Measures
from cluster.node.problems import Problems
from cluster.node.storage.opened_node import OpenedNode
from cluster.services.challenges.waiting_room import WaitingRoom
from cluster.state.apply import State, client_prefix
from cluster.state.core.results import Reason, Result
from cluster.state.sign_in import refusals, tallies
from datastore.files import Files

CHALLENGES_OVER = frozenset({"challenge_ended", "challenge_refused"})
DIGEST_EVENTS = frozenset({"digests_differ", "state_diverged"})


class Observation:
    """Observes consensus. It is called in the event loop for every entry and answer, so each method must be fast."""

    def __init__(
        self, events: EventWriter, measures: Measures, problems: Problems, waiting_room: WaitingRoom | None = None
    ) -> None:
        self.waiting_room = waiting_room or WaitingRoom()
        self.events = events
        self.measures = measures
        self.problems = problems
        self._term = 0
        self._leader: str | None = None

    def on_entry_applied(self, index: int, stamp_ms: int, results: Sequence[Sequence[Result]], state: State) -> None:
        """Record an applied entry, with its results by group and the state after it.

        Raises:
            StorageFailed: the trail can't be written, and the queue of events is full.
        """
        if not results:
            return
        self.measures.groups_per_entry.observe(len(results))
        for group in results:
            self.measures.commands_per_group.observe(len(group))
        events = [event for group in results for result in group for event in result.events]
        if events:
            self.events.on_entry_applied(index, stamp_ms, events, key_of(state), methods_of(state, events))
            self.waiting_room.on_events_applied(events)
            for event in events:
                if event.kind in CHALLENGES_OVER:
                    self.measures.challenges[event.token_id, event.reason.name] += 1

    def on_answer(self, outcome: Result | Unavailable, seconds: float) -> None:
        """Record the outcome of a command of this node, and how long it took."""
        if isinstance(outcome, Unavailable):
            self.measures.unanswered[outcome.cause] += 1
            return
        self.measures.commit_seconds.observe(seconds)
        for event in outcome.events:
            # A refusal is this cluster's decision only if it is the command's result. Otherwise a front end reports it.
            if tallies.is_sign_in(event) or (event.kind == refusals.KIND and outcome.reason is not Reason.NONE):
                self.measures.decisions[event.reason.name] += 1

    def note_term(self, term: int, *, own_vote: bool) -> None:
        """Count elections that this node began: those in whose term it has voted for itself (`own_vote`)."""
        if term != self._term:
            self._term = term
            if own_vote:
                self.measures.elections += 1

    def on_leader_changed(self, leader: str | None) -> None:
        if leader is not None and leader != self._leader:
            self._leader = leader
            self.measures.leader_changes += 1

    def on_raft_event(self, event: str) -> None:
        if event in DIGEST_EVENTS:
            self.measures.digest_mismatches += 1


def trail_limits(options: EventOptions) -> TrailLimits:
    return TrailLimits(options.file_bytes, options.file_age_s * 1000, options.keep_files)


def follow_trail_limits(limits: TrailLimits, options: EventOptions) -> None:
    """Change the limits in place: the trail's thread reads them before each line and each new file."""
    limits.file_bytes = options.file_bytes
    limits.keep_files = options.keep_files
    limits.file_age_ms = options.file_age_s * 1000


def open_event_writer(
    files: Files,
    opened: OpenedNode,
    limits: TrailLimits,
    *,
    wall_ms: Callable[[], int],
    log: FilteringBoundLogger,
    on_defect: Callable[[Exception], None],
) -> EventWriter:
    """Open this node's audit trail. The writer is not started yet.

    Raises:
        DatastoreError: the trail can't be read or written.
    """
    identity = opened.identity
    owner = Owner(opened.member_id, identity.cluster_id, identity.incarnation_id)
    directory = str(opened.directory / DIRECTORY)
    writer = EventWriter(
        lambda index: Trail.open(files, directory, owner, index, wall_ms, limits),
        opened.data_file.position.index,
        pseudonym=opened.state.pseudonyms.pseudonym_of,
        prefix=client_prefix(identity.cluster_id),
        log=log,
        on_defect=on_defect,
    )
    if writer.trouble_at_start:
        log.error("events_damaged", reason=writer.trouble_at_start)
    return writer
