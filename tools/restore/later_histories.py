"""Gathers what happened after the recovery point, in every history of the cluster that this machine can reach.

The invariant: a history that goes on after the recovery point is either *read* or *counted*. If it is read, the new
incarnation refuses its used codes. If it can't be read, counter-based tokens jump once more for it. In both cases, the
new incarnation gets a higher number. One ledger follows those on the site's line, and any other only offers its
revocations. `preparation` decides whether a finding stops the restore. Without a target, the source is first continued.

For example, a user is disabled on Wednesday. On Friday the site is restored to Monday, runs for an hour, and is then
restored to Tuesday:

    incarnation 1    Monday ---- Tuesday (recovery point) ---- Wednesday ---- Friday
    incarnation 2       `---- an hour on Friday

Incarnation 1 is replayed from the recovery point, and shows the disabled user. Incarnation 2 is replayed from its
*fork* on Monday, and shows the codes of that hour, and whether the user was enabled again. It also lacks Tuesday's new
users, but it has lacked them since the fork, so they don't count as deleted. The new incarnation gets the number 3.

Data is *proven* if a key-encryption key opens it and there was no break-in. All histories are first replayed with those
keys alone, so that a forged file can't hide anything.
"""

from collections import defaultdict
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field, replace
from functools import cached_property, partial
from pathlib import Path
from typing import Final

from cluster.node.errors import DataRefusedError
from cluster.node.histories.history import History
from cluster.node.progress import OnProgress
from cluster.node.restore.archive_source import ARCHIVE
from cluster.node.restore.history_replay import (
    HistoryFiles,
    HistoryReplay,
    ReadProblem,
)
from cluster.node.restore.retired_keys import SiteKeys
from cluster.node.restore.revocations.comparison import Comparison
from cluster.node.restore.revocations.ledger import Fork, RevocationLedger
from cluster.node.restore.revocations.model import Kind, Revocation, Target
from cluster.node.restore.revocations.offers import Finding, OtherHistory
from cluster.node.restore.source import BACKUP
from cluster.node.restore.state_copy import RecoveredState, StateCopy
from cluster.node.storage.replay import EVERYTHING, Until
from cluster.state.apply import State
from cluster.state.break_in.records import open_break_in
from cluster.state.codes_used_later import LaterTokenUse
from cluster.state.members import reads as member_reads
from cluster.state.members.origins import TakenLine
from cluster.state.members.records import Member, Reached
from cluster.state.rekeyed_state import mark_secrets
from cluster.state.restored_state import Options, Successor, reincarnate, with_upgraded_records
from datastore.header import header_of
from datastore.recipients import OpeningKeys
from tools.output import Output
from tools.progress import Progress
from tools.restore.continuation import Continuation, continue_source, has_same_secret, make_damage_error
from tools.restore.differences import UndoneChange, list_undone
from tools.restore.found_histories import FoundHistories, LaterHistory
from tools.restore.history_finder import HistoryFinder
from tools.restore.request import OpenedSource, RestoreRequest
from tools.restore.site_editor import edit_site_file
from tools.restore.site_folder import backup_folder_of, former_folders, reported_folders
from tools.times import moment

UNREAD_JUMPS_MAX: Final = 4  # so that the skipped codes are still recognized, and lock nobody out
REPLAYED_ENTRIES_MAX: Final = 200_000  # outside the source; beyond that, a later backup stands for the entries

type OnLoad = Callable[[State], None]


@dataclass(frozen=True, slots=True)
class HistoryEnd:
    """The last state of a later history, with the changes that the restore undoes, and where its site ran.

    `is_rekeyed`: it is another incarnation, whose restore has replaced the keys after a break-in.
    Unless it `is_of_site`, it is a copy or a restore that was given up, and its changes are no loss.
    """

    incarnation: int
    stamp_ms: int
    is_proven: bool
    undone: list[UndoneChange]
    folder: Path | None
    addresses: list[str]
    peer_addresses: list[str]
    is_rekeyed: bool
    is_of_site: bool = True


@dataclass(slots=True)
class LaterFindings:
    """What the report says about later histories. What shapes the new state is in `RecoveredState.later`.

    `revocations` are those of the site's line. `offers` are those of other histories, with the incarnation of each.
    """

    ends: list[HistoryEnd] = field(default_factory=list)
    revocations: list[Revocation] = field(default_factory=list)
    offers: list[tuple[str, Finding]] = field(default_factory=list)
    keys: SiteKeys = field(default_factory=SiteKeys)
    warnings: list[str] = field(default_factory=list)
    better_sources: list[str] = field(default_factory=list)  # they are among the warnings too
    places_with_changes: list[Path] = field(default_factory=list)  # other than the source, and only proven changes
    damage: DataRefusedError | None = None  # why the source was not continued to the end of its history


@dataclass(slots=True)
class _Reading:
    """One replay of the later histories with the same keys. `has_kek`: these are only key-encryption keys.

    `proven` has the ledger's revocations up to the first history without proof, and `unproven` those at its end.
    """

    keys: OpeningKeys
    has_kek: bool
    ledger: RevocationLedger
    proven: list[Revocation] = field(default_factory=list)
    unproven: list[Revocation] | None = None
    has_read_line: bool = False


def gather_later_findings(
    request: RestoreRequest, source: OpenedSource, recovered: RecoveredState, output: Output, *, is_failover: bool
) -> tuple[RecoveredState, LaterFindings]:
    """Returns `recovered` with the highest incarnation and the used codes, and the other findings.

    Raises NodeError if the line's end is in doubt, or proven data can't be compared. A failover goes on even then.
    """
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
            scan.read_later_histories(may_stop=not is_failover and not request.is_after_break_in)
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
        self._own = recovered.identity
        self._recovery_point = recovered.state.position
        self._now_ms = source.choice.now_ms or 0
        self._found = FoundHistories(request, source, recovered, finder, on_progress)
        self._comparison = Comparison(recovered.state, self._now_ms, edit_site_file)
        self._findings = LaterFindings()
        self._proven_use = LaterTokenUse()
        self._unproven_use = LaterTokenUse()
        self._problems: list[ReadProblem] = []
        self._later: list[LaterHistory] = []
        self._others: list[str] = []
        self._ends: defaultdict[History, list[HistoryEnd]] = defaultdict(list)
        self._offers: list[tuple[str, Finding, int]] = []  # with their incarnations, and the times of the forks
        self._changed_ms: dict[Target, int] = {}
        self._reached: dict[History, Reached] = {}

    def continue_source(self) -> Continuation:
        """Go on with the later entries of the source's own history, unless two histories both continue it."""
        recovered = self._recovered
        own = [parts for parts in self._found.select_later_histories() if self._found.is_restored_history(parts)]
        may_continue = self._request.wants_latest and recovered.kind != BACKUP
        if not may_continue or len(own) != 1 or not self._found.list_later_places(own[0]):
            return Continuation(recovered)
        replay = self._found.new_replay(own[0], self._found.keys_with_proof)
        replay.may_skip = True
        return continue_source(recovered, replay)

    def read_later_histories(self, *, may_stop: bool) -> None:
        """Replay the histories with the keys that prove them, and again with all keys if those can read more."""
        self._later, self._others = self._found.place_later_histories(may_ask=may_stop)
        keys = self._finder.keys
        unread = self._later
        if keys.keks and not self._request.is_after_break_in:
            reading = self._begin_reading(OpeningKeys(keys.keks), has_kek=True)
            unread = []
            for later in self._later:
                replay = self._read_history(later, reading, may_refuse=may_stop and not self._request.is_only_source)
                if replay.lacks_key and keys.keks != keys.keys:
                    unread.append(later)
                else:
                    self._problems += replay.problems
            self._findings.revocations = reading.proven
            self._changed_ms |= reading.ledger.changed_ms

        reading = self._begin_reading(keys, has_kek=False)
        is_line_unread = any(later.is_on_line for later in unread)
        for later in self._later:
            if later in unread or (later.is_on_line and is_line_unread):
                self._problems += self._read_history(later, reading, may_refuse=False).problems
        if is_line_unread and reading.unproven is None and reading.has_read_line:
            self._findings.revocations = []  # the second reading has as much proof, and has seen more
        self._findings.revocations += [*reading.proven, *(reading.unproven or ())]
        if reading.unproven is None:
            self._changed_ms |= reading.ledger.changed_ms
        for incarnation, finding, fork_ms in self._offers:
            if finding.offer is not None and self._changed_ms.get(finding.offer.target, 0) <= fork_ms:
                self._findings.offers.append((incarnation, finding))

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
        reached = [*self._reached.values()]
        if all(each.incarnation != self._own.name for each in reached):
            reached.append(_reached_in(self._own.name, self._recovered.state))
        line = TakenLine(tuple(reached), tuple(self._others))
        recovered = replace(self._recovered, highest_incarnation=highest, later=use, passed_over=passed_over, line=line)
        return recovered, self._findings

    # Step 1: replay each history, and collect its used codes and revocations

    def _begin_reading(self, keys: OpeningKeys, *, has_kek: bool) -> _Reading:
        return _Reading(keys, has_kek, RevocationLedger(self._comparison, self._recovered.state))

    def _read_history(self, later: LaterHistory, reading: _Reading, *, may_refuse: bool) -> HistoryReplay:
        replay = self._found.new_replay(later.parts, reading.keys)
        # Only entries name the callers of revocations, so none are skipped in the source, or if they are few.
        is_long = max(part.last_index for part in later.parts) - self._recovery_point.index > REPLAYED_ENTRIES_MAX
        replay.may_skip = reading.has_kek and is_long and not self._found.is_later_in_source(later.parts)
        try:
            self._replay(later, replay, reading)
        except Exception as error:  # forged records may break any assumption
            place = later.parts[0].place
            if may_refuse and later.is_on_line:
                raise DataRefusedError(
                    f"the later data in {place} can't be compared ({type(error).__name__}), so its revocations would be"
                    " lost; report this defect, and add --only-this-source to restore without them"
                ) from error
            self._finder.note_problem(place, f"comparing it has failed: {type(error).__name__}")
        return replay

    def _replay(self, later: LaterHistory, replay: HistoryReplay, reading: _Reading) -> None:
        """Replay a history from its fork: as far as it is the site's for the ledger, and the rest for its offers."""
        parts = later.parts
        fork = self._recovered.copy if self._found.is_restored_history(parts) else self._found.find_fork(parts)
        use = self._proven_use if reading.has_kek else self._unproven_use
        follow_use = partial(use.follow, restored=self._recovered.state)
        copy = None
        if fork is not None and fork.identity.name == later.history.incarnation:
            copy = replace(fork, state=fork.state.copy())
            follow_use(copy.state)

        revocations: list[Revocation] = []
        if later.is_on_line:
            copy, revocations = self._replay_on_line(later, replay, reading, fork, copy, follow_use)
        elif later.until is not None:
            copy = replay.replay_to_end(copy, follow_use, later.until)
        elif fork is None and later.history.incarnation == self._own.name:  # only dates show what both sides share
            copy = replay.replay_to_end(None, follow_use, Until(stamp_ms=self._found.find_parted_ms(parts, None, None)))
        if copy is None or copy.state.position.index < max(part.last_index for part in parts):
            copy, offered = self._replay_other(later, replay, reading, copy, follow_use)
            revocations += offered
        if copy is not None and (replay.has_advanced or fork is not self._recovered.copy):
            self._note_end(later, fork, copy.state, revocations, is_proven=reading.has_kek)

    def _replay_on_line(
        self,
        later: LaterHistory,
        replay: HistoryReplay,
        reading: _Reading,
        fork: StateCopy | None,
        start: StateCopy | None,
        follow_use: OnLoad,
    ) -> tuple[StateCopy | None, list[Revocation]]:
        def read_fork() -> Fork:
            baseline = self._found.find_baseline(later.parts, fork)
            return Fork(baseline.state if baseline else None, self._found.find_parted_ms(later.parts, baseline, None))

        def on_load(state: State) -> None:
            follow_use(state)
            ledger.follow(state)

        ledger = reading.ledger
        ledger.begin(later.history, read_fork)
        if start is not None:
            ledger.follow(start.state, is_fork=later.history.incarnation == self._own.name)
        last = replay.replay_to_end(start, on_load, later.until or EVERYTHING)
        if last is None:
            return None, []
        revocations = ledger.conclude(last.state)
        reading.has_read_line = True
        if reading.unproven is None and (reading.has_kek or self._has_same_proof(last.state)):
            reading.proven = revocations
            self._reached[later.history] = _reached_in(later.history.incarnation, last.state)
        else:
            reading.unproven = [replace(each, is_proven=False) for each in revocations]
        return last, list(revocations)

    def _replay_other(
        self, later: LaterHistory, replay: HistoryReplay, reading: _Reading, start: StateCopy | None, follow_use: OnLoad
    ) -> tuple[StateCopy | None, list[Revocation]]:
        def on_load(state: State) -> None:
            follow_use(state)
            other.follow(state)

        other = OtherHistory(later.history, self._comparison, self._recovered.state)
        if start is not None:
            other.follow(start.state)
        last = replay.replay_to_end(start, on_load)
        if last is None:
            return None, []
        has_proof = reading.has_kek or self._has_same_proof(last.state)
        findings = [finding for finding in other.conclude(last.state, is_proven=has_proof) if finding.offer is not None]
        self._offers += ((later.history.incarnation, finding, other.fork_ms or 0) for finding in findings)
        return last, [finding.revocation for finding in findings]

    # Step 2: compare its last state with the restored one

    def _note_end(
        self, later: LaterHistory, fork: StateCopy | None, last: State, known: list[Revocation], *, is_proven: bool
    ) -> None:
        parts = later.parts
        stamp_ms = last.position.stamp_ms if is_proven else min(max(last.position.stamp_ms, 0), self._now_ms)
        in_source = self._found.is_later_in_source(parts)
        if in_source:  # this date can stop the restore, so it counts only if the source itself has later data
            use = self._proven_use if is_proven else self._unproven_use
            use.stamp_ms = max(use.stamp_ms, stamp_ms)
        self._findings.keys.note_state(last)
        if self._request.is_after_break_in:
            self._proven_use.exposed |= mark_secrets(last)
        end = HistoryEnd(
            incarnation=later.history.counter,
            stamp_ms=stamp_ms,
            is_proven=is_proven,
            undone=[],
            folder=backup_folder_of(last),
            addresses=[member.client_address for member in member_reads.members(last).values()],
            peer_addresses=[member.peer_address for member in member_reads.members(last).values()],
            is_rekeyed=self._is_rekeyed(later.history, last),
            is_of_site=later.history.incarnation not in self._others,
        )
        self._findings.ends.append(end)  # first, so that its codes count as read even if the list can't be made
        self._ends[later.history].append(end)
        self.named_folders += [*former_folders(last), *reported_folders(last)]
        if not end.is_of_site:
            return
        end.undone.extend(self._list_undone(fork, last, self._found.find_parted_ms(parts, fork, last), known))
        # If the source has another history too, the choice between them has been made.
        is_chosen_against = in_source and not self._found.is_restored_history(parts)
        has_changes = any(change.kind != Kind.MACHINE_REMOVED for change in end.undone)
        if has_changes and not is_chosen_against and (is_proven or self._has_same_proof(last)):
            self._findings.places_with_changes += self._found.list_later_places(parts)[:1]

    def _has_same_proof(self, last: State) -> bool:
        """Whether data that only the recovery key opens is as good as the restored state, which needed it too."""
        if self._request.is_after_break_in or self._found.keys_with_proof is not self._finder.keys:
            return False
        return has_same_secret(self._recovered.state, last)

    def _list_undone(
        self, fork: StateCopy | None, last: State, parted_ms: int, known: list[Revocation]
    ) -> list[UndoneChange]:
        """The changes that a history has made itself. What it has inherited at its fork is none of them."""
        inherited = None
        if fork is not None and fork is not self._recovered.copy:
            inherited = _apply_restore(fork.state, keeps_codes=False)
        return list_undone(with_upgraded_records(last), self._restored_state, inherited, parted_ms, known)

    @cached_property
    def _restored_state(self) -> State:
        return _apply_restore(self._recovered.state, keeps_codes=self._request.keeps_one_time_codes)

    def _is_rekeyed(self, history: History, last: State) -> bool:
        break_in = open_break_in(last)
        origin = history.origin
        if break_in is None or origin is None:
            return False
        return history.counter > self._own.incarnation_counter and break_in.keys_ms == origin.at_ms

    # Step 3: account for what could not be read, and for the keys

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
        others = [later.history for later in self._later if later.history.incarnation != self._own.name]
        for other in others:
            if any(end.is_proven or not needs_proof for end in self._ends[other]):
                highest_read = max(highest_read, other.counter)
            else:
                unread += 1
        with_files = {other.counter for other in others}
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
        for later in self._later:
            for part in later.parts if later.history.incarnation not in self._others else ():
                if part.place != self._source.path and (part.history.counter, part.last_index) > restored:
                    yield part


def _reached_in(incarnation: str, state: State) -> Reached:
    at = state.position
    return Reached(incarnation, at.index, at.term, at.stamp_ms, at.running_digest)


def _apply_restore(state: State, *, keeps_codes: bool) -> State:
    """The state without what every restore ends, so that this is not listed as a change."""
    identity = state.identity
    member = Member("restored", "", "")
    now_ms = state.position.stamp_ms
    successor = Successor(identity.incarnation_counter + 1, identity.incarnation_id, "0" * 32, member, now_ms)
    options = Options(counter_jump=0, keep_one_time_codes=keeps_codes, is_for_comparison=True)
    restored, _ = reincarnate(state, successor, options)
    return restored
