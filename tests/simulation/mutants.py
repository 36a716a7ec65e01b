"""Mutants of the product: each function removes one safeguard.

tests/mutants/histories.py has the failure that each must cause.
"""

from collections.abc import Sequence
from hashlib import blake2b
from typing import Any

import pytest
from cryptography.exceptions import InvalidTag
from msgspec.structs import replace

from cluster.node.consensus.proposer import Proposer
from cluster.raft import follower, membership_change
from cluster.raft.entry_builder import EntryBuilder
from cluster.raft.follower import Follower
from cluster.raft.log import EngineLog
from cluster.raft.matching import Matched, Rejected
from cluster.raft.membership import Configuration
from cluster.raft.membership_change import MembershipChanges
from cluster.raft.replication import Replication
from cluster.raft.snapshot_transfer import SnapshotReceiver
from cluster.raft.votes import Ballot
from cluster.raft.wire import Wire
from cluster.services.sign_in import sign_ins
from cluster.state.apply import State
from cluster.state.clients import leases
from cluster.state.clients.records import Lease, check_lease
from cluster.state.core.codec import pack
from cluster.state.core.commands import Barrier
from cluster.state.core.request_memory import RequestMemory
from cluster.state.core.results import Code, Result
from cluster.state.members import joining
from cluster.state.sign_in import one_time_codes, pins
from cluster.state.sign_in.commands import PinSplit
from cluster.state.sign_in.records import PINS
from cluster.state.tokens import code_search
from datastore import sealed, segment
from datastore.journal import JournalEntry, PendingSync
from factors.lockout import Lockout, record_failure
from tests.support.datastore.memory_files import MemoryFile, MemoryFiles


def acknowledge_before_the_sync(patch: pytest.MonkeyPatch) -> None:
    post = Wire.post

    def at_once(self: Wire, member: str, body: Any, *, claims: bool = False) -> None:
        post(self, member, body)

    patch.setattr(Wire, "post", at_once)


def count_the_leaders_unsynced_self(patch: pytest.MonkeyPatch) -> None:
    def from_memory(self: Replication, peer: str, *, alive_only: bool = False, heard: bool = True) -> None:
        match = self.progress[peer].match
        if peer not in self._membership.other_voters:
            return
        self.core.acknowledge(peer, None if alive_only or not match else match, heard=heard)

    patch.setattr(Replication, "_report_progress", from_memory)
    patch.setattr(Replication, "_durable_commit_index", property(lambda self: self.core.commit_index))


def commit_with_one_follower(patch: pytest.MonkeyPatch) -> None:
    """An acknowledgement of one follower counts for all of them."""
    tell = Replication._report_progress

    def for_all(self: Replication, peer: str, *, alive_only: bool = False, heard: bool = True) -> None:
        tell(self, peer, alive_only=alive_only, heard=heard)
        match = min(self.progress[peer].match, self._journal.synced_index)
        for other in self._membership.other_voters:
            if match and not alive_only and peer in self._membership.other_voters:
                self.core.acknowledge(other, match, heard=heard)

    patch.setattr(Replication, "_report_progress", for_all)


def take_out_two_members_at_once(patch: pytest.MonkeyPatch) -> None:
    def without(self: Configuration, member_id: str) -> Configuration:
        voters = [voter for voter in self.voters if voter != member_id]
        return Configuration(tuple(voters[:-1] if len(voters) > 1 else voters), self.learners)

    patch.setattr(Configuration, "without_member", without)
    patch.setattr(membership_change, "find_objection", lambda current, new: None)
    patch.setattr(
        MembershipChanges,
        "_find_objection",
        lambda self, new: None if self.core.is_leader else "this node is not the leader",
    )


def vote_before_the_vote_is_on_disk(patch: pytest.MonkeyPatch) -> None:
    def in_memory(self: EngineLog, term: int, voted_for: str | None) -> None:
        journal = self._journal
        journal.current_term, journal.voted_for = term, voted_for

    patch.setattr(EngineLog, "setCurrentTerm", in_memory)


def remove_a_tail_that_nobody_contradicted(patch: pytest.MonkeyPatch) -> None:
    def untrimmed(
        prev_index: int, prev_term: int, entries: list[JournalEntry], log: Any, commit_index: int
    ) -> Rejected | Matched:
        if log.term_at(prev_index) != prev_term:
            return Rejected(commit_index + 1)
        index = entries[-1].index if entries else prev_index
        return Matched(index, prev_index, prev_term, tuple(entries))

    patch.setattr(follower, "match", untrimmed)


def stamp_with_the_own_clock_alone(patch: pytest.MonkeyPatch) -> None:
    patch.setattr(EntryBuilder, "_choose_stamp", lambda self: self._clock.wall_ms())


def forget_request_ids(patch: pytest.MonkeyPatch) -> None:
    patch.setattr(RequestMemory, "find", lambda self, *request: None)


def leave_the_counter_where_it_is(patch: pytest.MonkeyPatch) -> None:
    used = code_search.use_code
    patch.setattr(
        code_search, "use_code", lambda token, position, now_ms: replace(used(token, position, now_ms), counter=0)
    )


def leave_the_step_open(patch: pytest.MonkeyPatch) -> None:
    used = code_search.use_code
    patch.setattr(
        code_search, "use_code", lambda token, position, now_ms: replace(used(token, position, now_ms), last_step=-1)
    )


def count_a_failure_twice(patch: pytest.MonkeyPatch) -> None:
    def twice(lockout: Lockout, now_ms: int, policy: Any, passcode: bytes) -> Lockout:
        return record_failure(record_failure(lockout, now_ms, policy, passcode), now_ms, policy, passcode)

    patch.setattr("cluster.state.sign_in.failures.record_failure", twice)


def count_no_failures(patch: pytest.MonkeyPatch) -> None:
    patch.setattr("cluster.state.sign_in.failures.record_failure", lambda lockout, now_ms, policy, passcode: lockout)


def count_each_repetition(patch: pytest.MonkeyPatch) -> None:
    patch.setattr("cluster.state.sign_in.authentication._has_failed_before", lambda *arguments: False)


def call_a_sync_done_that_never_ran(patch: pytest.MonkeyPatch) -> None:
    patch.setattr(PendingSync, "run", lambda self: setattr(self, "done", True))


def write_without_syncing(patch: pytest.MonkeyPatch) -> None:
    patch.setattr(MemoryFile, "sync", lambda self: None)


def rename_without_syncing_the_directory(patch: pytest.MonkeyPatch) -> None:
    patch.setattr(MemoryFiles, "sync_directory", lambda self, path: None)


def answer_any_group_that_waits(patch: pytest.MonkeyPatch) -> None:
    applied = Proposer.on_group_applied

    def careless(self: Proposer[Result], group_id: bytes, results: Sequence[Result]) -> None:
        fitting = [name for name, group in self._groups.items() if len(group.commands) == len(results)]
        applied(self, group_id if group_id in self._groups or not fitting else fitting[0], results)

    patch.setattr(Proposer, "on_group_applied", careless)


def acknowledge_the_own_tail_unmatched(patch: pytest.MonkeyPatch) -> None:
    append = Follower._append

    def boastful(self: Follower, peer: str, term: int, matched: Matched, commit_index: int) -> None:
        last = max(matched.index, self._journal.last_index)
        append(self, peer, term, Matched(last, matched.prev_index, matched.prev_term, matched.entries), commit_index)

    patch.setattr(Follower, "_append", boastful)


def install_a_snapshot_behind_the_commit(patch: pytest.MonkeyPatch) -> None:
    patch.setattr(SnapshotReceiver, "_log_includes", lambda self, meta: False)


def count_a_vote_twice(patch: pytest.MonkeyPatch) -> None:
    def each_time(self: Ballot, member_id: str, term: int) -> bool:
        if term != self.term:
            return False
        self.granted_by.add(f"{member_id}/{len(self.granted_by)}")
        return True

    patch.setattr(Ballot, "grant", each_time)


def hand_a_group_over_only_once(patch: pytest.MonkeyPatch) -> None:
    give = Proposer._send_group

    def once(self: Proposer[Any], group: Any, now: float) -> None:
        if not group.wait_s:
            give(self, group, now)
            group.wait_s = max(group.wait_s, 0.001)

    patch.setattr(Proposer, "_send_group", once)
    patch.setattr(Proposer, "_resend_all_groups", lambda self: None)


def let_them_wait_past_the_deadline(patch: pytest.MonkeyPatch) -> None:
    patch.setattr(Proposer, "_expire_commands", lambda self, now: None)


def read_without_asking_the_others(patch: pytest.MonkeyPatch) -> None:
    submit, barrier = Proposer.submit, pack(Barrier())

    def at_once(self: Proposer[Result], command: bytes, cost: int, deadline: float, resolve: Any) -> None:
        if command == barrier:
            self._call_soon(lambda: resolve(Result(Code.OK)))
        else:
            submit(self, command, cost, deadline, resolve)

    patch.setattr(Proposer, "submit", at_once)


def hear_a_holder_whose_epoch_is_over(patch: pytest.MonkeyPatch) -> None:
    patch.setattr(check_lease, "__code__", (lambda reads, name, epoch, context: None).__code__)


def give_an_epoch_twice(patch: pytest.MonkeyPatch) -> None:
    acquire = Lease

    def first(holder: str, epoch: int, until_ms: int, acquired_ms: int) -> Any:
        return acquire(holder, 1, until_ms, acquired_ms)

    patch.setattr(leases, "Lease", first)


def leave_a_recovery_code_where_it_is(patch: pytest.MonkeyPatch) -> None:
    patch.setattr(one_time_codes, "spend", lambda transaction, key, code, token_id: None)


def take_a_wrong_pin_for_right(patch: pytest.MonkeyPatch) -> None:
    def all_right(ways: Any, right: Any) -> tuple[PinSplit, ...]:
        return tuple(PinSplit(way.length, True, way.code) for way in ways)

    patch.setattr(sign_ins, "loggable_splits", all_right)


def decide_by_a_pin_that_was_changed(patch: pytest.MonkeyPatch) -> None:
    looked_at = pins._separate_pin

    def whichever(transaction: Any, command: Any, generated: Any) -> Any:
        pin = transaction.read(PINS, command.user_id.encode())
        return looked_at(transaction, command, replace(generated, version=pins.version_of(pin)))

    patch.setattr(pins, "_separate_pin", whichever)


def let_two_in_by_one_invitation(patch: pytest.MonkeyPatch) -> None:
    patch.setattr(joining, "replace", lambda invitation, **fields: invitation)


def hear_a_client_that_was_revoked(patch: pytest.MonkeyPatch) -> None:
    patch.setattr(State, "_may_propose", lambda self, client, kind: True)


class _NoCipher:
    """Detects damage as the real cipher does, but leaves the data readable."""

    def __init__(self, key: bytes) -> None:
        self._key = key

    def encrypt(self, nonce: bytes, data: bytes, context: bytes) -> bytes:
        return data + blake2b(nonce + context + data, key=self._key, digest_size=16).digest()

    def decrypt(self, nonce: bytes, closed: bytes, context: bytes) -> bytes:
        data = bytes(closed[:-16])
        if self.encrypt(nonce, data, context) != bytes(closed):
            raise InvalidTag
        return data


def write_the_journal_in_the_clear(patch: pytest.MonkeyPatch) -> None:
    patch.setattr(segment, "AESGCM", _NoCipher)


def write_data_files_in_the_clear(patch: pytest.MonkeyPatch) -> None:
    patch.setattr(sealed, "AESGCM", _NoCipher)
