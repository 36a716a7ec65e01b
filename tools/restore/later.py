"""Gathers what happened after the recovery point, in every history of the cluster that this machine can reach.

For example, a user is disabled on Wednesday. On Friday the site is restored to Monday, runs for an hour, and is then
restored to Tuesday. Incarnation 1 shows the disabled user, and incarnation 2 the codes of that hour. Incarnation 2 also
lacks Tuesday's new users, but it has lacked them from its beginning, so they are not listed as deleted.

Data is *proven* if a key-encryption key opens it and there was no break-in. Each history is first replayed with those
keys alone, so that a forged file can't hide anything.
"""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field, replace
from functools import cached_property
from pathlib import Path
from typing import Final

from cluster.node.backup.folder import CLOCK_DIFFERENCE_MS_MAX
from cluster.node.backup.log_positions import Point
from cluster.node.progress import OnProgress
from cluster.node.restore.archive_source import ARCHIVE
from cluster.node.restore.retired_keys import SiteKeys
from cluster.node.restore.state_copy import Recovered, StateCopy
from cluster.node.restore.traces import Replay, Trace, by_history
from cluster.node.storage.replay import EVERYTHING
from cluster.state.apply import State
from cluster.state.break_in.exposure import open_break_in
from cluster.state.codes_used_later import LaterUse
from cluster.state.members import reads as member_reads
from cluster.state.members.origins import origins_of
from cluster.state.members.records import Member, Origin
from cluster.state.rekeyed_state import mark_secrets
from cluster.state.restored_state import Options, Successor, reincarnate
from datastore.header import header_of, incarnation_name
from datastore.recipients import OpeningKeys
from tools.output import Output
from tools.progress import Progress
from tools.restore.differences import Change, list_undone
from tools.restore.places import Places
from tools.restore.request import Request, Source
from tools.restore.site_folder import folder_of, former_folders
from tools.times import moment

UNREAD_JUMPS_MAX: Final = 4  # so that the skipped codes are still recognized, and lock nobody out


@dataclass(frozen=True, slots=True)
class End:
    """The last state of a later history, with the changes that the restore undoes, and where its site ran.

    `is_rekeyed`: it is another incarnation, whose restore has replaced the keys after a break-in.
    """

    incarnation: int
    stamp_ms: int
    is_proven: bool
    undone: list[Change]
    folder: Path | None
    addresses: list[str]
    is_rekeyed: bool


@dataclass(slots=True)
class Later:
    """The findings, apart from those that shape the new state. These are in `Recovered.later`."""

    ends: list[End] = field(default_factory=list)
    keys: SiteKeys = field(default_factory=SiteKeys)
    warnings: list[str] = field(default_factory=list)


def gather(request: Request, source: Source, recovered: Recovered, output: Output) -> tuple[Recovered, Later]:
    """Returns `recovered` with the highest incarnation and the used codes, and the other findings."""
    places = Places(request, source, recovered, output)
    places.add_folders(filter(None, [folder_of(recovered.state)]), must_exist=True)
    places.add_folders(former_folders(recovered.state))
    while True:
        with Progress("later data") as progress:
            gathering = _Gathering(request, source, recovered, places, progress.part)
            gathering.run()
        if not places.add_folders(gathering.folders):  # otherwise the share has moved, and the histories go on there
            return gathering.finish()


class _Gathering:
    def __init__(
        self, request: Request, source: Source, recovered: Recovered, places: Places, on_progress: OnProgress
    ) -> None:
        self._request, self._source, self._recovered = request, source, recovered
        self._places, self._on_progress, self._groups = places, on_progress, by_history(places.traces)
        self._at, self._own = recovered.state.position, recovered.identity
        self._later, self._proven, self._unproven = Later(), LaterUse(), LaterUse()
        self._problems: list[tuple[Path, str]] = []
        self._others: list[tuple[int, list[End]]] = []  # the number and the ends of each other later history
        self.folders: list[Path] = []

    def run(self) -> None:
        for traces in filter(self._is_later, self._groups):
            first = len(self._later.ends)
            try:
                self._replay(traces)
            except Exception as error:  # noqa: BLE001 - forged records may break any assumption
                self._places.problems.setdefault(traces[0].place, f"comparing it has failed: {type(error).__name__}")
            if traces[0].history.incarnation != self._own.name:
                self._others.append((traces[0].history.counter, self._later.ends[first:]))

    def _continues(self, traces: Sequence[Trace]) -> bool:
        point = Point(self._at.index, self._at.term, self._at.stamp_ms, self._at.running_digest)
        return all(it.history.incarnation == self._own.name and it.history.line.admits(point) for it in traces)

    def _is_later(self, traces: Sequence[Trace]) -> bool:
        """Clocks may have been wrong. So a higher number counts at any date, and no date in the future counts."""
        if self._continues(traces):
            return any(each.last_index > self._at.index for each in traces)
        history, until_ms = traces[0].history, (self._source.choice.now_ms or 0) + CLOCK_DIFFERENCE_MS_MAX
        if history.counter >= self._own.incarnation_counter:  # a backup's name lacks the incarnation's ID
            known = {it.history.counter for it in self._places.traces if it.history.prefix}
            return bool(history.prefix) or history.counter not in {self._own.incarnation_counter, *known}
        return self._at.stamp_ms < (history.written_ms or 0) <= until_ms

    def _replay(self, traces: Sequence[Trace]) -> None:
        keys, continues = self._places.keys, self._continues(traces)
        fork = self._recovered.copy if continues else self._find_fork(traces)
        replay = Replay(traces, OpeningKeys(keys.keks), self._places.check_room, self._on_progress)
        if can_prove := bool(keys.keks) and not self._request.is_after_break_in:
            replay.may_skip_to = lambda place: place != self._source.path  # only those are checked for memory
            self._follow(replay, fork, self._proven)
        if not can_prove or (replay.lacks_key and keys.keks != keys.keys):
            replay = Replay(traces, keys, self._places.check_room, self._on_progress)
            self._follow(replay, fork, self._unproven)
        self._problems += replay.problems

    def _find_fork(self, traces: Sequence[Trace]) -> StateCopy | None:
        """The state at which another history began, or parted from the restored one."""
        name = parent = traces[0].history.incarnation
        if origin := next((it for it in origins_of(self._recovered.state).values() if _parent(it) == name), None):
            index = origin.index
        elif name == self._own.name:  # the nodes were reverted to snapshots
            own = {it.end for each in self._places.traces if self._continues([each]) for it in each.history.pieces}
            index = max((it.end.index for each in traces for it in each.history.pieces if it.end in own), default=0)
        elif origin := _origin_of(traces):
            index, parent = origin.index, _parent(origin)
        else:
            return None
        keys = self._places.keys  # a forged beginning would hide changes, so it needs the restored data's proof
        keys = keys if self._recovered.file in keys.opened_by_recovery_key else OpeningKeys(keys.keks)
        for group in (traces, *(it for it in self._groups if it[0].history.incarnation == parent != name), ()):
            known = self._recovered.copy if parent == self._own.name and self._continues(group) else None
            if found := Replay(group, keys, self._places.check_room, self._on_progress).to_index(index, known):
                return found
        return None

    def _follow(self, replay: Replay, fork: StateCopy | None, use: LaterUse) -> None:
        def on_load(state: State) -> None:
            use.take(state, self._recovered.state)
            use.watch(state)

        start, history = None, replay.traces[0].history
        if fork is not None and fork.identity.name == history.incarnation:
            on_load((start := replace(fork, state=fork.state.copy())).state)
        end = replay.to_end(start, on_load)
        if end is None or (replay.place is None and fork is self._recovered.copy):
            return
        state, origin, now_ms = end.state, _origin_of(replay.traces), self._source.choice.now_ms or 0
        stamp_ms = state.position.stamp_ms if use is self._proven else min(max(state.position.stamp_ms, 0), now_ms)
        if any(each.place == self._source.path and self._is_later([each]) for each in replay.traces):
            use.stamp_ms = max(use.stamp_ms, stamp_ms)  # a date in another place must not stop the restore
        self._later.keys.note_state(state)
        if self._request.is_after_break_in:
            self._proven.exposed |= mark_secrets(state)
        began = None if fork is None or fork is self._recovered.copy else _as_restored(fork.state, keeps_codes=False)
        parted_ms = min(self._at.stamp_ms, origin.last_ms) if origin and fork is None else self._at.stamp_ms
        undone = list_undone(state, self._restored, began, now_ms, parted_ms)
        break_in, is_newer = open_break_in(state), history.counter > self._own.incarnation_counter
        is_rekeyed = bool(is_newer and break_in and origin and break_in.keys_ms == origin.at_ms)
        addresses = [each.client_address for each in member_reads.members(state).values()]
        self._later.ends.append(
            End(history.counter, stamp_ms, use is self._proven, undone, folder_of(state), addresses, is_rekeyed)
        )
        self.folders += former_folders(state)

    @cached_property
    def _restored(self) -> State:
        return _as_restored(self._recovered.state, keeps_codes=self._request.keeps_one_time_codes)

    def finish(self) -> tuple[Recovered, Later]:
        recovered, later, places = self._recovered, self._later, self._places
        highest = max([recovered.highest_incarnation, *(each.history.counter for each in places.traces)])
        for use in (self._proven, self._unproven):
            unread = self._count_unread(highest, needs_proof=use is self._proven)
            use.highest, use.unread = highest, min(unread, UNREAD_JUMPS_MAX)
        if unread > UNREAD_JUMPS_MAX:
            later.warnings.append(
                f"file names suggest {unread} later incarnations that can't be read, and counter-based tokens skip the"
                f" codes of only {UNREAD_JUMPS_MAX}; if the site was really restored that often, raise --counter-jump"
            )
        skipped = [*recovered.passed_over]
        for place, problem in self._problems:
            if place == self._source.path and self._request.wanted.recovery_key_files != "skip":
                skipped.append(problem)
            else:
                places.problems.setdefault(place, problem)
        self._note_keys()
        later.warnings += dict.fromkeys((*places.list_warnings(), *self._better_sources()))
        use = replace(self._proven, unproven=self._unproven)
        return replace(recovered, highest_incarnation=highest, later=use, passed_over=(*dict.fromkeys(skipped),)), later

    def _count_unread(self, highest: int, *, needs_proof: bool) -> int:
        """A number without any file counts too, unless an incarnation that was read has already jumped for it."""
        read = [number for number, ends in self._others if any(each.is_proven or not needs_proof for each in ends)]
        unseen = {*range(max([self._own.incarnation_counter, *read]) + 1, highest + 1)} - {it for it, _ in self._others}
        return len(self._others) - len(read) + len(unseen)

    def _note_keys(self) -> None:
        keys, recovered, fetched = self._later.keys, self._recovered, self._source.fetched
        keys.note_state(recovered.state)
        if recovered.summary is not None:
            key_ids = header_of(self._source.files, recovered.file).kek_ids
            keys.note_file(self._own.incarnation_counter, self._at.index, key_ids)
        for trace in self._places.traces:
            for index, key_ids in trace.list_key_ids():
                keys.note_file(trace.history.counter, index, key_ids)
        for each in fetched.with_other_keys if fetched else ():
            keys.note_file(*each)

    def _better_sources(self) -> Iterator[str]:
        """Name the other places that have more of what the operator has asked for."""
        until, own = self._request.wanted.until, (self._own.incarnation_counter, self._at.index)
        in_source = {it.history.incarnation for it in self._places.traces if it.place == self._source.path}
        for trace in (it for each in filter(self._is_later, self._groups) for it in each):
            history, place = trace.history, trace.place
            if place == self._source.path or (history.counter, trace.last_index) <= own:
                continue
            if until == EVERYTHING or self._recovered.kind != ARCHIVE:
                if not trace.is_node:
                    yield f"the site's backup folder {place} has later data; to keep it, restore from that folder"
            elif history.incarnation not in in_source and 0 < (history.began_ms or 0) <= (until.stamp_ms or 0):
                yield (
                    f"this source lacks incarnation {history.counter}, which began at {moment(history.began_ms or 0)},"
                    f" before --at; if that one was in use, restore from {place}"
                )


def _origin_of(traces: Sequence[Trace]) -> Origin | None:
    return next(filter(None, (each.history.origins.get(each.history.counter) for each in traces)), None)


def _parent(origin: Origin) -> str:
    return incarnation_name(origin.from_counter, origin.from_incarnation)


def _as_restored(state: State, *, keeps_codes: bool) -> State:
    """The state without what every restore ends, so that this is not listed as a change."""
    own, member = state.identity, Member("restored", "", "")
    successor = Successor(own.incarnation_counter + 1, own.incarnation_id, "0" * 32, member, state.position.stamp_ms)
    return reincarnate(state, successor, Options(counter_jump=0, keep_one_time_codes=keeps_codes))[0]
