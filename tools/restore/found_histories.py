"""Places the histories that were found: which go on after the recovery point, which are the site's, and their forks."""

from collections.abc import Sequence
from dataclasses import replace
from itertools import product, zip_longest
from pathlib import Path
from typing import NamedTuple

from cluster.node.backup.backup_directory import CLOCK_DIFFERENCE_MS_MAX
from cluster.node.backup.log_positions import LogPoint
from cluster.node.errors import DirectoryError
from cluster.node.histories.choosing import Undecided, choose_newest
from cluster.node.histories.history import History, name_parent
from cluster.node.histories.line import as_replaced, as_reverted, find_end_on_line, find_last_read, point_of, trace_line
from cluster.node.progress import OnProgress
from cluster.node.restore.history_replay import (
    HistoryFiles,
    HistoryReplay,
    find_last_shared_entry,
    group_by_history,
    join_parts,
)
from cluster.node.restore.state_copy import RecoveredState, StateCopy
from cluster.node.storage.replay import EVERYTHING, Until
from cluster.state.apply import State
from cluster.state.members.foreign_entries import foreign_entry
from cluster.state.members.origins import origins_of
from cluster.state.members.other_uses import find_successor
from datastore.recipients import OpeningKeys
from tools.restore.history_finder import HistoryFinder
from tools.restore.request import OpenedSource, RestoreRequest

HistoryParts = Sequence[HistoryFiles]  # the files of one history, in all places


class LaterHistory(NamedTuple):
    """A history that goes on after the recovery point.

    If it `is_on_line`, the site's line follows it `until` that entry. Whatever any history has after `until` is only
    offered. None stands for its fork.
    """

    parts: HistoryParts
    history: History
    is_on_line: bool
    until: Until | None


class FoundHistories:
    """What a finder has found so far, as seen from the recovered state."""

    def __init__(
        self,
        request: RestoreRequest,
        source: OpenedSource,
        recovered: RecoveredState,
        finder: HistoryFinder,
        on_progress: OnProgress,
    ) -> None:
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

    @property
    def keys_with_proof(self) -> OpeningKeys:
        """The keys whose files have at least the proof of the restored state."""
        keys = self._finder.keys
        file = self._recovered.file
        opened = keys.opened_by_recovery_key | self._source.keys.opened_by_recovery_key
        return keys if {file, str(self._source.path / file)} & opened else OpeningKeys(keys.keks)

    def new_replay(self, parts: HistoryParts, keys: OpeningKeys) -> HistoryReplay:
        return HistoryReplay(parts, keys, self._finder.check_room, self._on_progress)

    # Which histories go on after the recovery point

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

    def select_later_histories(self) -> list[list[HistoryFiles]]:
        return [parts for parts in self._histories if self.is_later(parts)]

    def is_later(self, parts: HistoryParts) -> bool:
        """Whether this history goes on after the recovery point.

        Clocks may have been wrong. So a higher number counts at any date, and no date in the future counts.
        """
        if self.is_restored_history(parts):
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

    def list_later_places(self, parts: HistoryParts) -> list[Path]:
        """The other places that have later data of this history, the one with the most first."""
        later = [part for part in parts if part.place != self._source.path and self.is_later([part])]
        return [part.place for part in sorted(later, key=lambda part: (-part.last_index, part.is_node))]

    def is_restored_history(self, parts: HistoryParts) -> bool:
        """Whether the recovery point can lie in this history."""
        if any(map(self._is_other_side, parts)):
            return False
        at = self._recovery_point
        point = LogPoint(at.index, at.term, at.stamp_ms, at.running_digest)
        return all(part.history.incarnation == self._own.name and part.history.line.admits(point) for part in parts)

    def is_later_in_source(self, parts: HistoryParts) -> bool:
        return any(part.place == self._source.path and self.is_later([part]) for part in parts)

    # Which of them are the site's

    def place_later_histories(self, *, may_ask: bool) -> tuple[list[LaterHistory], list[str]]:
        """The later histories, those on the line first and in its order, and the names of the other incarnations.

        Raises DirectoryError if it `may_ask`, and the operator must say where the line ends.
        """
        parts_of = {join_parts(parts): parts for parts in sorted(self._histories, key=self._rank_branch)}
        restored = [history for history, parts in parts_of.items() if self.is_restored_history(parts)]
        own = as_reverted(self._complete(restored[0] if restored else None), self._foreign_entry)
        _, successor = find_successor(self._recovered.state) or ("", None)
        own = as_replaced(own, successor)
        own_parts = parts_of.pop(restored[0]) if restored else []
        parts_of = {own: own_parts, **parts_of}
        known = [*parts_of]

        line = trace_line(self._choose_end(own, known) if may_ask else own, known)
        if recorded := [each for each in (own, *restored[1:]) if each in line]:
            own = recorded[0]
        else:  # the operator has chosen this source
            line = trace_line(own, known)
        line = [each for each in line if each is own or self._is_first_branch(each, own, line, known)]
        ahead = line[line.index(own) :]

        placed = [
            LaterHistory(parts_of[each], each, True, find_end_on_line(each, following) if following else EVERYTHING)
            for each, following in zip_longest(ahead, ahead[1:])
        ]
        for history in (each for each in known if each not in ahead):
            is_past = history in line and history.incarnation != own.incarnation
            until = find_last_read(history, own) if is_past else None
            placed.append(LaterHistory(parts_of[history], history, False, until))
        others = {each.incarnation for each in known if each.pieces} - {each.incarnation for each in line}
        return [each for each in placed if each.parts and self.is_later(each.parts)], sorted(others)

    def _rank_branch(self, parts: HistoryParts) -> tuple[bool, bool, int]:
        """If nothing else tells which branch of an incarnation is the site's, the first in this order is."""
        is_named = any(part.history.name == self._request.wanted.choice.incarnation for part in parts)
        in_source = any(part.place == self._source.path for part in parts)
        return not is_named, not in_source, -max(part.last_index for part in parts)

    @staticmethod
    def _is_first_branch(history: History, own: History, line: Sequence[History], known: Sequence[History]) -> bool:
        if history.incarnation == own.incarnation:
            return own.is_reverted
        return history is next(each for each in known if each in line and each.incarnation == history.incarnation)

    def _complete(self, found: History | None) -> History:
        """The restored history, even if no place has files of it."""
        own = self._own
        origins = origins_of(self._recovered.state)
        history = found or History(own.cluster_id, own.incarnation_counter, own.name.partition("-")[2])
        origin = origins.get(own.incarnation_counter)
        began_ms = origin.at_ms if origin else history.began_ms or 0
        written_ms = max(history.written_ms or 0, self._recovery_point.stamp_ms)
        return replace(history, origins=origins, began_ms=began_ms, written_ms=written_ms)

    def _choose_end(self, own: History, known: Sequence[History]) -> History:
        """The history that was in use last, or that the operator has named."""
        readable: dict[str, History] = {}
        for history in known:
            if history is own or history.pieces:
                readable.setdefault(history.incarnation, history)
        if named := self._request.wanted.choice.incarnation:
            return next((each for each in known if named in {each.name, each.incarnation}), own)
        if all(each is own or each.counter < own.counter for each in readable.values()):
            return own
        try:
            return choose_newest([*readable.values()])
        except Undecided as error:
            raise DirectoryError(str(error)) from error

    # Their forks

    def find_baseline(self, parts: HistoryParts, fork: StateCopy | None) -> StateCopy | None:
        """The state against which a history's revocations count.

        An incarnation's first state already has those that its recovery has kept, and it may be the only evidence left.
        So the baseline is the state from which that recovery began.
        """
        if fork is None or fork is self._recovered.copy:
            return fork
        located = self._locate_fork(parts)
        if located is None or located[0] == fork.identity.name:
            return fork
        return self.find_fork(parts, in_parent=True)

    def find_fork(self, parts: HistoryParts, *, in_parent: bool = False) -> StateCopy | None:
        """The state at which another history began, or parted from the restored one. None if it can't be read."""
        located = self._locate_fork(parts)
        if located is None:
            return None
        incarnation, index = located
        keys = self.keys_with_proof  # a forged fork would hide changes

        candidates = [] if in_parent else [parts]
        if incarnation != parts[0].history.incarnation:
            candidates += [other for other in self._histories if other[0].history.incarnation == incarnation]
        elif incarnation == self._own.name:  # both sides of a revert have the fork, but one may have dropped its files
            candidates += [other for other in self._histories if self.is_restored_history(other)]
        candidates.append([])  # without any files, the recovered state itself may be the fork
        for candidate in candidates:
            has_recovered_state = incarnation == self._own.name and self.is_restored_history(candidate)
            known = self._recovered.copy if has_recovered_state else None
            fork = self.new_replay(candidate, keys).replay_to_index(index, known)
            if fork is not None:
                return fork
        return None

    def _locate_fork(self, parts: HistoryParts) -> tuple[str, int] | None:
        """The incarnation and the log index of a history's fork."""
        incarnation = parts[0].history.incarnation
        for origin in origins_of(self._recovered.state).values():
            if name_parent(origin) == incarnation:  # the restored history descends from it
                return incarnation, origin.index
        if incarnation == self._own.name:  # the nodes were reverted to snapshots
            return incarnation, self._find_last_shared_index(parts)
        own_origin = join_parts(parts).origin
        if own_origin is None:
            return None
        return name_parent(own_origin), own_origin.index

    def _find_last_shared_index(self, parts: HistoryParts) -> int:
        """The last entry that is known to belong both to this history and to the restored one, or 0.

        Two folders share whole files. A node's journal has no such ends, so its entries are compared with the archive.
        """
        restored_parts = [part for part in self._finder.found if self.is_restored_history([part])]
        shared_ends = _list_file_ends(parts) & _list_file_ends(restored_parts)
        indexes = [end.index for end in shared_ends]
        for one, other in (*product(parts, restored_parts), *product(restored_parts, parts)):
            if one.is_node and not other.is_node:
                indexes.append(find_last_shared_entry(one, other, self.keys_with_proof, self._own))
        return max(indexes, default=0)

    def find_parted_ms(self, parts: HistoryParts, fork: StateCopy | None, last: State | None) -> int:
        """The last moment that a history is known to share with the restored one."""
        parted_ms = self._recovery_point.stamp_ms
        if fork is not None:
            return parted_ms
        if self._foreign_entry is not None and any(map(self._has_foreign_entry, parts)):
            return min(parted_ms, self._foreign_entry.parted_ms)
        if last and parts[0].history.incarnation == self._own.name and (reported := foreign_entry(last)) is not None:
            return min(parted_ms, reported.parted_ms)  # it is the history of the reverted nodes
        origin = join_parts(parts).origin
        return parted_ms if origin is None else min(parted_ms, origin.last_ms)


def _list_file_ends(parts: HistoryParts) -> set[LogPoint]:
    return {piece.end for part in parts for piece in part.history.pieces}
