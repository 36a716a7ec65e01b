"""Gathers what happened after the recovery point, in every history of the cluster that this machine can reach.

The invariant: a history that goes on after the recovery point is either *read* or *counted*. If it is read, the new
incarnation refuses its used codes and keeps its revocations, and the report lists its other changes. If it can't be
read, counter-based tokens jump once more for it. In both cases, the new incarnation gets a higher number.
`preparation` decides whether a finding stops the restore. Without a target, the source is first continued.

For example, a user is disabled on Wednesday. On Friday the site is restored to Monday, runs for an hour, and is then
restored to Tuesday:

    incarnation 1    Monday ---- Tuesday (recovery point) ---- Wednesday ---- Friday
    incarnation 2       `---- an hour on Friday

Incarnation 1 is replayed from the recovery point, and shows the disabled user. Incarnation 2 is replayed from its
*fork* on Monday, and shows the codes of that hour. It also lacks Tuesday's new users, but it has lacked them since the
fork, so they are not listed as deleted. The new incarnation gets the number 3.

Data is *proven* if a key-encryption key opens it and there was no break-in. Each history is first replayed with those
keys alone, so that a forged file can't hide anything.
"""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field, replace
from functools import cached_property
from itertools import product
from pathlib import Path
from typing import Final, NamedTuple

from cluster.node.backup.backup_directory import CLOCK_DIFFERENCE_MS_MAX
from cluster.node.backup.log_positions import LogPoint
from cluster.node.errors import DataRefusedError
from cluster.node.progress import OnProgress
from cluster.node.restore.archive_source import ARCHIVE
from cluster.node.restore.history_replay import (
    HistoryFiles,
    HistoryReplay,
    ReadProblem,
    find_last_shared_entry,
    group_by_history,
)
from cluster.node.restore.retired_keys import SiteKeys
from cluster.node.restore.revocations.comparison import Comparison
from cluster.node.restore.revocations.ledger import RevocationLedger
from cluster.node.restore.revocations.model import Revocation
from cluster.node.restore.source import BACKUP
from cluster.node.restore.state_copy import RecoveredState, StateCopy
from cluster.node.storage.replay import EVERYTHING
from cluster.state.apply import State
from cluster.state.break_in.records import open_break_in
from cluster.state.codes_used_later import LaterTokenUse
from cluster.state.members import reads as member_reads
from cluster.state.members.foreign_entries import ForeignEntry, foreign_entry
from cluster.state.members.origins import origins_of
from cluster.state.members.records import Member, Origin
from cluster.state.rekeyed_state import mark_secrets
from cluster.state.restored_state import Options, Successor, reincarnate
from datastore.header import header_of, incarnation_name
from datastore.recipients import OpeningKeys
from tools.output import Output
from tools.progress import Progress
from tools.restore.continuation import Continuation, continue_source, has_same_secret, make_damage_error
from tools.restore.differences import UndoneChange, list_undone
from tools.restore.history_finder import HistoryFinder
from tools.restore.request import OpenedSource, RestoreRequest
from tools.restore.site_folder import backup_folder_of, former_folders, reported_folders
from tools.times import moment

UNREAD_JUMPS_MAX: Final = 4  # so that the skipped codes are still recognized, and lock nobody out
REPLAYED_ENTRIES_MAX: Final = 200_000  # outside the source; beyond that, a later backup stands for the entries

HistoryParts = Sequence[HistoryFiles]  # the files of one history, in all places


@dataclass(frozen=True, slots=True)
class HistoryEnd:
    """The last state of a later history, with the changes that the restore undoes, and where its site ran.

    `is_rekeyed`: it is another incarnation, whose restore has replaced the keys after a break-in.
    """

    incarnation: int
    stamp_ms: int
    is_proven: bool
    undone: list[UndoneChange]
    folder: Path | None
    addresses: list[str]
    peer_addresses: list[str]
    is_rekeyed: bool
    revocations: list[Revocation] = field(default_factory=list)


@dataclass(slots=True)
class LaterFindings:
    """What the report says about later histories. What shapes the new state is in `RecoveredState.later`."""

    ends: list[HistoryEnd] = field(default_factory=list)
    keys: SiteKeys = field(default_factory=SiteKeys)
    warnings: list[str] = field(default_factory=list)
    better_sources: list[str] = field(default_factory=list)  # they are among the warnings too
    places_with_changes: list[Path] = field(default_factory=list)  # other than the source, and only proven changes
    damage: DataRefusedError | None = None  # why the source was not continued to the end of its history


class _OtherIncarnation(NamedTuple):
    """A later history of another incarnation than the restored one. It has no ends if it could not be read."""

    number: int
    ends: list[HistoryEnd]


def gather_later_findings(
    request: RestoreRequest, source: OpenedSource, recovered: RecoveredState, output: Output
) -> tuple[RecoveredState, LaterFindings]:
    """Returns `recovered` with the highest incarnation and the used codes, and the other findings."""
    finder = HistoryFinder(request, source, recovered, output)
    finder.search_known_places()
    while True:
        with Progress("later data") as progress:
            scan = _LaterHistoryScan(request, source, recovered, finder, progress.part)
            continuation = scan.continue_source()
            if continuation.recovered is not recovered:
                recovered = continuation.recovered
                scan = _LaterHistoryScan(request, source, recovered, finder, progress.part)
                scan.named_folders += [*former_folders(recovered.state), *reported_folders(recovered.state)]
            scan.read_later_histories()
        # The later data may say that the share has moved. The histories then go on there, so they are read again.
        has_found_more = finder.search_folders(scan.named_folders)
        if not has_found_more:
            recovered, findings = scan.conclude()
            findings.damage = make_damage_error(continuation) if continuation.damage else None
            return recovered, findings


class _LaterHistoryScan:
    """One pass over the histories that the finder has found. `named_folders` are the backup folders that they name."""

    def __init__(
        self,
        request: RestoreRequest,
        source: OpenedSource,
        recovered: RecoveredState,
        finder: HistoryFinder,
        on_progress: OnProgress,
    ) -> None:
        self.named_folders: list[Path] = []
        self._request = request
        self._source = source
        self._recovered = recovered
        self._finder = finder
        self._on_progress = on_progress
        self._own = recovered.identity
        self._recovery_point = recovered.state.position
        self._now_ms = source.choice.now_ms or 0
        self._foreign_entry = foreign_entry(recovered.state)
        self._histories = self._group_histories()
        self._comparison = Comparison(recovered.state, self._now_ms)
        self._findings = LaterFindings()
        self._proven_use = LaterTokenUse()
        self._unproven_use = LaterTokenUse()
        self._problems: list[ReadProblem] = []
        self._other_incarnations: list[_OtherIncarnation] = []

    def continue_source(self) -> Continuation:
        """Go on with the later entries of the source's own history, unless two histories both continue it."""
        recovered = self._recovered
        own = [parts for parts in self._select_later_histories() if self._is_restored_history(parts)]
        may_continue = self._request.wants_latest and recovered.kind != BACKUP
        if not may_continue or len(own) != 1 or not self._list_later_places(own[0]):
            return Continuation(recovered)
        replay = self._new_replay(own[0], self._keys_with_proof)
        replay.may_skip = True
        return continue_source(recovered, replay)

    @property
    def _keys_with_proof(self) -> OpeningKeys:
        """The keys whose files have at least the proof of the restored state."""
        keys = self._finder.keys
        file = self._recovered.file
        opened = keys.opened_by_recovery_key | self._source.keys.opened_by_recovery_key
        return keys if {file, str(self._source.path / file)} & opened else OpeningKeys(keys.keks)

    def read_later_histories(self) -> None:
        for parts in self._select_later_histories():
            history = parts[0].history
            count_before = len(self._findings.ends)
            try:
                self._read_history(parts)
            except Exception as error:  # noqa: BLE001 - forged records may break any assumption
                self._finder.note_problem(parts[0].place, f"comparing it has failed: {type(error).__name__}")
            if history.incarnation != self._own.name:
                self._other_incarnations.append(_OtherIncarnation(history.counter, self._findings.ends[count_before:]))

    def conclude(self) -> tuple[RecoveredState, LaterFindings]:
        numbers = [part.history.counter for part in self._finder.found]
        highest = max([self._recovered.highest_incarnation, *numbers])
        use = self._count_jumps(highest)
        file_times_ms = [part.history.written_ms or 0 for part in self._finder.found]
        use.written_ms = max([0, *file_times_ms, *(end.stamp_ms for end in self._findings.ends)])
        passed_over = self._assign_problems()
        self._collect_key_ids()
        self._findings.better_sources += dict.fromkeys(self._suggest_better_sources())
        warnings = [*self._finder.list_warnings(), *self._findings.better_sources]
        self._findings.warnings += dict.fromkeys(warnings)
        recovered = replace(self._recovered, highest_incarnation=highest, later=use, passed_over=passed_over)
        return recovered, self._findings

    # Step 1: select the histories that go on after the recovery point

    def _group_histories(self) -> list[list[HistoryFiles]]:
        """Group the files that were found, oldest incarnation first. The other side of a revert stays apart."""
        foreign = [part for part in self._finder.found if self._is_other_side(part)]
        others = [part for part in self._finder.found if part not in foreign]
        groups = [*group_by_history(others), *group_by_history(foreign)]
        return sorted(groups, key=lambda parts: parts[0].history.counter)

    def _is_other_side(self, part: HistoryFiles) -> bool:
        """Whether a record shows that these files and the restored state are on different sides of a revert."""
        return self._has_foreign_entry(part) or self._is_reverted_node(part)

    def _has_foreign_entry(self, part: HistoryFiles) -> bool:
        """Whether a folder has the history that the cluster has recorded as another one, as after a revert.

        Once the reverted nodes have passed that history's last entry, the files alone make it look like their past.
        """
        entry = self._foreign_entry
        if entry is None or part.is_node or part.history.incarnation != self._own.name:
            return False
        return part.history.passes_through(point_of(entry))

    def _is_reverted_node(self, part: HistoryFiles) -> bool:
        """Whether a node has recorded the source's history as another one.

        That is asked only if the node's journal begins after the recovery point. Otherwise its entries show it.
        """
        if not part.is_node or self._foreign_entry is not None or part.history.incarnation != self._own.name:
            return False
        index = self._recovery_point.index
        if part.last_index <= index or part.has_entries_from(index):
            return False
        entry = self._finder.read_foreign_entry(part)
        if entry is None:
            return False
        in_source = (each.history for each in self._finder.found if each.place == self._source.path)
        return any(each.incarnation == self._own.name and each.passes_through(point_of(entry)) for each in in_source)

    def _select_later_histories(self) -> list[list[HistoryFiles]]:
        return [parts for parts in self._histories if self._is_later(parts)]

    def _is_later(self, parts: HistoryParts) -> bool:
        """Whether this history goes on after the recovery point.

        Clocks may have been wrong. So a higher number counts at any date, and no date in the future counts.
        """
        if self._is_restored_history(parts):
            return any(part.last_index > self._recovery_point.index for part in parts)
        history = parts[0].history
        if history.counter < self._own.incarnation_counter:
            written_ms = history.written_ms or 0
            return self._recovery_point.stamp_ms < written_ms <= self._now_ms + CLOCK_DIFFERENCE_MS_MAX
        if history.prefix:
            return True
        # Only a backup's name shows this history, and that lacks the incarnation's ID. It may be a known incarnation.
        known_numbers = {part.history.counter for part in self._finder.found if part.history.prefix}
        return history.counter != self._own.incarnation_counter and history.counter not in known_numbers

    def _list_later_places(self, parts: HistoryParts) -> list[Path]:
        """The other places that have later data of this history, the one with the most first."""
        later = [part for part in parts if part.place != self._source.path and self._is_later([part])]
        return [part.place for part in sorted(later, key=lambda part: (-part.last_index, part.is_node))]

    def _is_restored_history(self, parts: HistoryParts) -> bool:
        """Whether the recovery point can lie in this history."""
        if any(map(self._is_other_side, parts)):
            return False
        at = self._recovery_point
        point = LogPoint(at.index, at.term, at.stamp_ms, at.running_digest)
        return all(part.history.incarnation == self._own.name and part.history.line.admits(point) for part in parts)

    # Step 2: replay each of them, and collect its used codes

    def _read_history(self, parts: HistoryParts) -> None:
        """Replay a history with the keys that prove it, and again with all keys if those can read more."""
        keys = self._finder.keys
        fork = self._recovered.copy if self._is_restored_history(parts) else self._find_fork(parts)
        if keys.keks and not self._request.is_after_break_in:
            replay = self._new_replay(parts, OpeningKeys(keys.keks))
            # Only entries name the callers of revocations, so none are skipped in the source, or if they are few.
            in_source = any(part.place == self._source.path and self._is_later([part]) for part in parts)
            is_long = max(part.last_index for part in parts) - self._recovery_point.index > REPLAYED_ENTRIES_MAX
            replay.may_skip = is_long and not in_source
            self._replay_to_end(replay, fork, is_proven=True)
            has_recovery_key = keys.keks != keys.keys
            if not (replay.lacks_key and has_recovery_key):
                self._problems += replay.problems
                return
        replay = self._new_replay(parts, keys)
        self._replay_to_end(replay, fork, is_proven=False)
        self._problems += replay.problems

    def _new_replay(self, parts: HistoryParts, keys: OpeningKeys) -> HistoryReplay:
        return HistoryReplay(parts, keys, self._finder.check_room, self._on_progress)

    def _find_baseline(self, parts: HistoryParts, fork: StateCopy | None) -> StateCopy | None:
        """The state against which a history's revocations count.

        An incarnation's first state already has those that its recovery has kept, and it may be the only evidence left.
        So the baseline is the state from which that recovery began.
        """
        if fork is None or fork is self._recovered.copy:
            return fork
        located = self._locate_fork(parts)
        if located is None or located[0] == fork.identity.name:
            return fork
        return self._find_fork(parts, in_parent=True)

    def _find_fork(self, parts: HistoryParts, *, in_parent: bool = False) -> StateCopy | None:
        """The state at which another history began, or parted from the restored one. None if it can't be read."""
        located = self._locate_fork(parts)
        if located is None:
            return None
        incarnation, index = located
        keys = self._keys_with_proof  # a forged fork would hide changes

        candidates = [] if in_parent else [parts]
        if incarnation != parts[0].history.incarnation:
            candidates += [other for other in self._histories if other[0].history.incarnation == incarnation]
        elif incarnation == self._own.name:  # both sides of a revert have the fork, but one may have dropped its files
            candidates += [other for other in self._histories if self._is_restored_history(other)]
        candidates.append([])  # without any files, the recovered state itself may be the fork
        for candidate in candidates:
            has_recovered_state = incarnation == self._own.name and self._is_restored_history(candidate)
            known = self._recovered.copy if has_recovered_state else None
            fork = self._new_replay(candidate, keys).replay_to_index(index, known)
            if fork is not None:
                return fork
        return None

    def _locate_fork(self, parts: HistoryParts) -> tuple[str, int] | None:
        """The incarnation and the log index of a history's fork."""
        incarnation = parts[0].history.incarnation
        for origin in origins_of(self._recovered.state).values():
            if _parent_of(origin) == incarnation:  # the restored history descends from it
                return incarnation, origin.index
        if incarnation == self._own.name:  # the nodes were reverted to snapshots
            return incarnation, self._find_last_shared_index(parts)
        own_origin = _origin_of(parts)
        if own_origin is None:
            return None
        return _parent_of(own_origin), own_origin.index

    def _find_last_shared_index(self, parts: HistoryParts) -> int:
        """The last entry that is known to belong both to this history and to the restored one, or 0.

        Two folders share whole files. A node's journal has no such ends, so its entries are compared with the archive.
        """
        restored_parts = [part for part in self._finder.found if self._is_restored_history([part])]
        shared_ends = _list_file_ends(parts) & _list_file_ends(restored_parts)
        indexes = [end.index for end in shared_ends]
        for one, other in (*product(parts, restored_parts), *product(restored_parts, parts)):
            if one.is_node and not other.is_node:
                indexes.append(find_last_shared_entry(one, other, self._keys_with_proof, self._own))
        return max(indexes, default=0)

    def _replay_to_end(self, replay: HistoryReplay, fork: StateCopy | None, *, is_proven: bool) -> None:
        use = self._proven_use if is_proven else self._unproven_use
        ledger = RevocationLedger(self._comparison, self._recovered.state)
        baseline = self._find_baseline(replay.parts, fork)

        def on_load(state: State, *, is_fork: bool = False) -> None:
            use.follow(state, self._recovered.state)
            ledger.follow(state, is_fork=is_fork)

        start = None
        if fork is not None and fork.identity.name == replay.parts[0].history.incarnation:
            start = replace(fork, state=fork.state.copy())
            on_load(start.state, is_fork=baseline is fork)
        last = replay.replay_to_end(start, on_load)
        if last is None:
            return
        if fork is self._recovered.copy and not replay.has_advanced:
            return  # nothing after the recovery point could be read

        stamp_ms = last.state.position.stamp_ms
        if not is_proven:
            stamp_ms = min(max(stamp_ms, 0), self._now_ms)
        # This date can stop the restore, so it counts only if the source itself has later data.
        if any(part.place == self._source.path and self._is_later([part]) for part in replay.parts):
            use.stamp_ms = max(use.stamp_ms, stamp_ms)
        parted_ms = self._find_parted_ms(replay.parts, baseline, last.state)
        revocations = ledger.conclude(last.state, baseline.state if baseline else None, parted_ms)
        self._note_end(replay.parts, fork, last.state, stamp_ms, revocations, is_proven=is_proven)

    # Step 3: compare its last state with the restored one

    def _note_end(
        self,
        parts: HistoryParts,
        fork: StateCopy | None,
        last: State,
        stamp_ms: int,
        revocations: list[Revocation],
        *,
        is_proven: bool,
    ) -> None:
        self._findings.keys.note_state(last)
        if self._request.is_after_break_in:
            self._proven_use.exposed |= mark_secrets(last)
        number = parts[0].history.counter
        has_proof = is_proven or self._has_same_proof(last)
        end = HistoryEnd(
            incarnation=number,
            stamp_ms=stamp_ms,
            is_proven=is_proven,
            undone=[],
            folder=backup_folder_of(last),
            addresses=[member.client_address for member in member_reads.members(last).values()],
            peer_addresses=[member.peer_address for member in member_reads.members(last).values()],
            is_rekeyed=self._is_rekeyed(parts, last),
            revocations=[replace(each, incarnation=number, is_proven=has_proof) for each in revocations],
        )
        self._findings.ends.append(end)  # first, so that its revocations count even if the list can't be made
        end.undone.extend(self._list_undone(fork, last, self._find_parted_ms(parts, fork, last)))
        self.named_folders += [*former_folders(last), *reported_folders(last)]
        if (
            has_proof
            and not self._is_in_source(parts)
            and any(change.kind != "machine_removed" for change in end.undone)
        ):
            self._findings.places_with_changes += self._list_later_places(parts)[:1]

    def _has_same_proof(self, last: State) -> bool:
        """Whether data that only the recovery key opens is as good as the restored state, which needed it too."""
        if self._request.is_after_break_in or self._keys_with_proof is not self._finder.keys:
            return False
        return has_same_secret(self._recovered.state, last)

    def _is_in_source(self, parts: HistoryParts) -> bool:
        """Whether the source has this other history too. The choice between them is made then."""
        if self._is_restored_history(parts):
            return False
        return any(part.place == self._source.path and self._is_later([part]) for part in parts)

    def _find_parted_ms(self, parts: HistoryParts, fork: StateCopy | None, last: State) -> int:
        """The last moment that a history is known to share with the restored one."""
        parted_ms = self._recovery_point.stamp_ms
        if fork is not None:
            return parted_ms
        if self._foreign_entry is not None and any(map(self._has_foreign_entry, parts)):
            return min(parted_ms, self._foreign_entry.parted_ms)
        if parts[0].history.incarnation == self._own.name and (reported := foreign_entry(last)) is not None:
            return min(parted_ms, reported.parted_ms)  # it is the history of the reverted nodes
        origin = _origin_of(parts)
        return parted_ms if origin is None else min(parted_ms, origin.last_ms)

    def _list_undone(self, fork: StateCopy | None, last: State, parted_ms: int) -> list[UndoneChange]:
        """The changes that a history has made itself. What it has inherited at its fork is none of them."""
        inherited = None
        if fork is not None and fork is not self._recovered.copy:
            inherited = _apply_restore(fork.state, keeps_codes=False)
        return list_undone(last, self._restored_state, inherited, self._now_ms, parted_ms)

    @cached_property
    def _restored_state(self) -> State:
        return _apply_restore(self._recovered.state, keeps_codes=self._request.keeps_one_time_codes)

    def _is_rekeyed(self, parts: HistoryParts, last: State) -> bool:
        break_in = open_break_in(last)
        origin = _origin_of(parts)
        if break_in is None or origin is None:
            return False
        return parts[0].history.counter > self._own.incarnation_counter and break_in.keys_ms == origin.at_ms

    # Step 4: account for what could not be read, and for the keys

    def _count_jumps(self, highest: int) -> LaterTokenUse:
        """Return all used codes, with the number of incarnations for which counters must jump instead."""
        without_proof = self._count_unread(highest, needs_proof=True)
        unread = self._count_unread(highest, needs_proof=False)
        if unread > UNREAD_JUMPS_MAX:
            self._findings.warnings.append(
                f"file names suggest {unread} later incarnations that can't be read, and counter-based tokens skip the"
                f" codes of only {UNREAD_JUMPS_MAX}; if the site was really restored that often, raise --counter-jump"
            )
        unproven = replace(self._unproven_use, highest=highest, unread=min(unread, UNREAD_JUMPS_MAX))
        return replace(
            self._proven_use, highest=highest, unread=min(without_proof, UNREAD_JUMPS_MAX), unproven=unproven
        )

    def _count_unread(self, highest: int, *, needs_proof: bool) -> int:
        """The number of later incarnations that were not read.

        A number without any file counts too, unless an incarnation that was read has already jumped for it. For
        example, if 1 is restored, 3 was read and 5 is unreadable, then 4 and 5 count, but 2 doesn't.
        """
        unread = 0
        highest_read = self._own.incarnation_counter
        for other in self._other_incarnations:
            if any(end.is_proven or not needs_proof for end in other.ends):
                highest_read = max(highest_read, other.number)
            else:
                unread += 1
        with_files = {other.number for other in self._other_incarnations}
        without_files = set(range(highest_read + 1, highest + 1)) - with_files
        return unread + len(without_files)

    def _assign_problems(self) -> tuple[str, ...]:
        """Return the problems of the source, which count as its damage. Those of other places become warnings."""
        passed_over = list(self._recovered.passed_over)
        skips_on_purpose = self._request.wanted.recovery_key_files == "skip"
        for problem in self._problems:
            if problem.place == self._source.path and not skips_on_purpose:
                passed_over.append(problem.reason)
            else:
                self._finder.note_problem(problem.place, problem.reason)
        return tuple(dict.fromkeys(passed_over))

    def _collect_key_ids(self) -> None:
        """Note the keys of the restored state, and those in all headers, which need no key to be read."""
        keys = self._findings.keys
        keys.note_state(self._recovered.state)
        if self._recovered.summary is not None:  # the source is a single file
            header = header_of(self._source.files, self._recovered.file)
            keys.note_file(self._own.incarnation_counter, self._recovery_point.index, header.kek_ids)
        for part in self._finder.found:
            for index, key_ids in part.list_key_ids():
                keys.note_file(part.history.counter, index, key_ids)
        if self._source.fetched is not None:
            for number, index, stored_key_ids in self._source.fetched.with_other_keys:
                keys.note_file(number, index, stored_key_ids)

    def _suggest_better_sources(self) -> Iterator[str]:
        """Name the other places that have more of what the operator has asked for."""
        if self._request.is_only_source:
            return
        until = self._request.wanted.until
        wants_latest = until == EVERYTHING or self._recovered.kind != ARCHIVE
        in_source = {part.history.incarnation for part in self._finder.found if part.place == self._source.path}
        for part in self._list_newer_parts_elsewhere():
            history = part.history
            began_ms = history.began_ms or 0
            if wants_latest:
                if not part.is_node:
                    yield f"the site's backup folder {part.place} has later data; to keep it, restore from that folder"
            elif history.incarnation not in in_source and 0 < began_ms <= (until.stamp_ms or 0):
                yield (
                    f"this source lacks incarnation {history.counter}, which began at {moment(began_ms)},"
                    f" before --at; if that one was in use, restore from {part.place}"
                )

    def _list_newer_parts_elsewhere(self) -> Iterator[HistoryFiles]:
        restored = (self._own.incarnation_counter, self._recovery_point.index)
        for parts in self._select_later_histories():
            for part in parts:
                if part.place != self._source.path and (part.history.counter, part.last_index) > restored:
                    yield part


def point_of(entry: ForeignEntry) -> LogPoint:
    return LogPoint(entry.index, entry.term, entry.stamp_ms or None, entry.digest)


def _origin_of(parts: HistoryParts) -> Origin | None:
    """The restore or failover that began this history's incarnation, if any place shows it."""
    for part in parts:
        origin = part.history.origins.get(part.history.counter)
        if origin is not None:
            return origin
    return None


def _parent_of(origin: Origin) -> str:
    return incarnation_name(origin.from_counter, origin.from_incarnation)


def _list_file_ends(parts: HistoryParts) -> set[LogPoint]:
    return {piece.end for part in parts for piece in part.history.pieces}


def _apply_restore(state: State, *, keeps_codes: bool) -> State:
    """The state without what every restore ends, so that this is not listed as a change."""
    identity = state.identity
    member = Member("restored", "", "")
    now_ms = state.position.stamp_ms
    successor = Successor(identity.incarnation_counter + 1, identity.incarnation_id, "0" * 32, member, now_ms)
    restored, _ = reincarnate(state, successor, Options(counter_jump=0, keep_one_time_codes=keeps_codes))
    return restored
