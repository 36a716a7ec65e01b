"""Mutants for the hazards in development/pysyncobj.md: each removes one remedy, and names the test that must fail."""

from collections.abc import Callable
from dataclasses import dataclass

import pysyncobj.pickle as engine_pickle
import pysyncobj.syncobj as engine_module

from cluster.raft import applying, follower, matching, progress
from cluster.raft.elections import Elections
from cluster.raft.entry_builder import EntryBuilder
from cluster.raft.log import EngineLog
from cluster.raft.pysyncobj_patches import Core
from cluster.raft.rollback_detection import PeerHistory
from cluster.raft.snapshot_transfer import SnapshotReceiver
from cluster.raft.votes import Ballot
from datastore.journal_output import ChangeSealer
from tests.raft import remedies as without
from tests.raft import test_hazards_durability as durable
from tests.raft import test_hazards_elections as elects
from tests.raft import test_hazards_engine as engines
from tests.raft import test_hazards_matching as matches
from tests.raft import test_hazards_snapshots as snaps
from tests.raft.remedies import TakeOut, first, nothing, replacing


@dataclass(frozen=True, slots=True)
class Remedy:
    """`row`: the hazard's number in development/pysyncobj.md. `complaint`: a part of the failure or its line."""

    row: int
    test: Callable[[], None]
    take_out: TakeOut
    complaint: str

    @property
    def name(self) -> str:
        return f"{self.test.__name__.removeprefix('test_hazard_')}-{self.take_out.__name__}"


HAZARDS: tuple[Remedy, ...] = (
    Remedy(
        1,
        matches.test_hazard_01_a_late_append_removes_nothing_that_matches,
        without.messages_pass_untouched,
        "an acknowledged tail is kept",
    ),
    Remedy(
        1,
        matches.test_hazard_01_only_what_was_compared_is_acknowledged_and_committed,
        without.prev_moves_to_the_own_tail,
        'assert stage.last(AppendReply, "c") == AppendReply(True, 2)',
    ),
    Remedy(
        1,
        matches.test_hazard_01_what_conflicts_is_replaced_from_the_first_conflict_on,
        without.known_entries_are_dropped_by_index,
        'assert [(held.index, held.term) for held in stage["a"].log] == [(2, 1), (3, 3)]',
    ),
    Remedy(
        1,
        matches.test_hazard_01_a_conflict_at_the_commit_index_is_fatal,
        without.known_entries_are_dropped_by_index,
        "DID NOT RAISE SafetyViolation",
    ),
    Remedy(
        2,
        matches.test_hazard_02_an_acknowledgement_of_another_term_counts_nothing,
        without.any_term_counts,
        "no follower has acknowledged an entry in this term",
    ),
    Remedy(
        2,
        matches.test_hazard_02_a_frame_carries_the_term_in_which_it_was_made,
        without.frames_carry_the_term_of_their_leaving,
        "assert [frame.term for frame in acknowledgements] == [1]",
    ),
    Remedy(
        3,
        durable.test_hazard_03_an_acknowledgement_waits_for_the_sync_of_what_it_claims,
        without.frames_do_not_wait,
        'assert stage.bodies("b") == []',
    ),
    Remedy(
        3, durable.test_hazard_03_a_vote_waits_for_its_sync, without.frames_do_not_wait, "assert stage.sent(Vote) == []"
    ),
    Remedy(
        3,
        durable.test_hazard_03_no_frame_of_a_term_leaves_before_the_term_is_on_disk,
        without.frames_do_not_wait,
        "assert stage.network == []",
    ),
    Remedy(
        3,
        durable.test_hazard_03_a_leader_counts_itself_only_up_to_what_it_has_synced,
        without.the_leader_counts_its_memory,
        "assert a.core.commit_index < index",
    ),
    Remedy(
        3,
        durable.test_hazard_03_nothing_is_applied_beyond_the_synced_index,
        replacing(applying, "min", first),
        "assert alone.machine.payloads == []",
    ),
    Remedy(
        4,
        durable.test_hazard_04_a_snapshot_replaces_the_log_in_one_step,
        without.a_reset_clears_before_it_writes,
        "does not exist",
    ),
    Remedy(
        4,
        durable.test_hazard_04_an_entry_is_added_only_behind_the_last_one,
        without.the_journal_takes_any_index,
        "DID NOT RAISE AssertionError",
    ),
    Remedy(
        5,
        durable.test_hazard_05_a_start_believes_nothing_committed_that_the_data_file_does_not_hold,
        without.the_stored_commit_index_is_believed,
        'assert stage["a"].core.commit_index == 3',
    ),
    Remedy(
        6,
        engines.test_hazard_06_the_engine_unpickles_nothing,
        replacing(engine_module, "pickle", engine_pickle),
        "DID NOT RAISE SafetyViolation",
    ),
    Remedy(
        7,
        durable.test_hazard_07_a_segment_has_a_limit,
        replacing(ChangeSealer, "_would_overflow", lambda *_: False),
        "assert all(len(contents) <= limits.segment_bytes_max for contents in files.values())",
    ),
    Remedy(
        7,
        durable.test_hazard_07_memory_leads_the_disk_only_for_what_nobody_was_told,
        without.frames_do_not_wait,
        "assert stage.sent(AppendReply) == []",
    ),
    Remedy(
        8,
        snaps.test_hazard_08_the_engine_writes_no_dump,
        without.the_engine_compacts,
        "the engine attempted to write a snapshot by itself",
    ),
    Remedy(
        9,
        engines.test_hazard_09_what_is_larger_than_an_entry_is_refused_at_the_door,
        replacing(EntryBuilder, "_find_objection", nothing),
        "assert a.refused == [large.group_id]",
    ),
    Remedy(
        9,
        engines.test_hazard_09_large_entries_arrive_whole,
        without.the_engine_sends_entries,
        "the engine attempted to send append_entries",
    ),
    Remedy(
        10,
        elects.test_hazard_10_an_isolated_member_does_not_raise_its_term,
        replacing(Elections, "may_campaign", lambda _: True),
        'assert stage["c"].engine.status().term == before',
    ),
    Remedy(
        10,
        elects.test_hazard_10_no_vote_against_a_live_leader,
        replacing(Elections, "leader_is_live", lambda _: False),
        "assert stage.sent(Vote) == []",
    ),
    Remedy(
        10,
        elects.test_hazard_10_a_leader_of_an_older_term_learns_of_it,
        replacing(Elections, "on_outdated", nothing),
        'assert (stage["a"].engine.status().role, stage["a"].engine.status().term) == ("follower", 5)',
    ),
    Remedy(
        10,
        elects.test_hazard_10_a_leader_without_a_majority_gives_up_in_an_election_timeout,
        without.the_fallback_is_the_engines_own,
        "assert not a.is_leader",
    ),
    Remedy(
        11,
        engines.test_hazard_11_an_entry_whose_apply_fails_is_not_applied_again,
        without.last_applied_moves_after_apply,
        "assert applied == [2]",
    ),
    Remedy(
        12,
        engines.test_hazard_12_what_a_deposed_leader_can_not_append_is_refused_by_its_group_id,
        replacing(EntryBuilder, "refuse_all", nothing),
        "their callers get an answer instead of waiting for ever",
    ),
    Remedy(
        13,
        engines.test_hazard_13_a_proposal_is_appended_at_once_and_nobody_is_notified,
        without.the_engine_notifies,
        'assert not hasattr(stage["a"].core, "_SyncObj__pipeNotifier")',
    ),
    Remedy(
        14,
        matches.test_hazard_14_nothing_is_committed_by_a_message_that_compares_nothing,
        without.every_message_carries_the_commit_index,
        "assert a.core.commit_index == 1",
    ),
    Remedy(
        14,
        matches.test_hazard_14_a_commit_index_beyond_what_matches_is_capped,
        replacing(follower, "min", first),
        'assert stage["a"].machine.payloads == [b"2"]',
    ),
    Remedy(
        15, elects.test_hazard_15_a_vote_counts_once, replacing(Ballot, "grant", lambda *_: True), "a does not campaign"
    ),
    Remedy(15, elects.test_hazard_15_a_stranger_has_no_vote, without.strangers_are_heard, "DID NOT RAISE FrameRefused"),
    Remedy(
        16,
        matches.test_hazard_16_a_change_of_members_in_the_log_is_refused_at_the_door,
        without.any_entry_passes,
        "DID NOT RAISE FrameRefused",
    ),
    Remedy(
        16,
        matches.test_hazard_16_the_engine_changes_no_members,
        without.the_engine_changes_members,
        "attempted to pickle an object",
    ),
    Remedy(
        17,
        durable.test_hazard_17_a_failed_sync_is_final,
        without.a_failed_sync_is_tried_again,
        "DID NOT RAISE StorageFailed",
    ),
    Remedy(
        18,
        durable.test_hazard_18_the_engine_can_clear_nothing,
        replacing(EngineLog, "clear", nothing),
        "DID NOT RAISE SafetyViolation",
    ),
    Remedy(
        19,
        snaps.test_hazard_19_a_snapshot_with_a_part_missing_is_not_acknowledged,
        without.parts_are_stored_as_they_come,
        "assert stage.last(SnapshotReply) == SnapshotReply(meta.name, 100)",
    ),
    Remedy(
        19,
        snaps.test_hazard_19_a_snapshot_that_can_not_be_read_is_not_acknowledged,
        without.a_snapshot_is_acknowledged_when_it_has_arrived,
        "assert AppendReply(True, 20) not in stage.sent(AppendReply)",
    ),
    Remedy(
        19,
        snaps.test_hazard_19_a_snapshot_is_acknowledged_only_once_installed_and_synced,
        without.a_snapshot_is_acknowledged_when_it_has_arrived,
        "assert stage.sent(AppendReply) == []",
    ),
    Remedy(
        20,
        snaps.test_hazard_20_a_late_snapshot_takes_nothing_back,
        replacing(SnapshotReceiver, "_log_includes", lambda *_: False),
        "assert (a.machine.payloads, a.log) == before",
    ),
    Remedy(
        21,
        matches.test_hazard_21_a_rejection_leads_only_into_the_leaders_log,
        replacing(progress, "min", first),
        "the entry before the next one is in the log",
    ),
    Remedy(
        21,
        matches.test_hazard_21_a_late_rejection_leads_not_below_what_matches,
        replacing(progress, "max", first),
        'assert {append.prev_index for append in stage.sent(Append, "b")} == {last}',
    ),
    Remedy(
        22,
        snaps.test_hazard_22_a_follower_behind_costs_a_tick_no_more_than_a_part,
        without.parts_are_read_whenever_asked,
        "assert a.snapshots.reads == 1",
    ),
    Remedy(
        23,
        matches.test_hazard_23_an_entry_for_another_code_version_is_refused_at_the_door,
        without.any_entry_passes,
        "DID NOT RAISE FrameRefused",
    ),
    Remedy(
        24,
        elects.test_hazard_24_a_stranger_changes_no_term_and_is_no_connection,
        without.strangers_are_heard,
        "DID NOT RAISE FrameRefused",
    ),
    Remedy(
        25,
        snaps.test_hazard_25_the_engine_compacts_nothing,
        replacing(EngineLog, "deleteEntriesTo", nothing),
        "DID NOT RAISE SafetyViolation",
    ),
    Remedy(
        25,
        snaps.test_hazard_25_a_follower_slightly_late_needs_no_snapshot,
        without.the_engine_compacts,
        "the engine attempted to write a snapshot by itself",
    ),
    Remedy(
        26,
        elects.test_hazard_26_nobody_elects_itself_but_in_a_cluster_of_one,
        without.the_engine_may_start_without_itself,
        "DID NOT RAISE SafetyViolation",
    ),
    Remedy(
        27,
        matches.test_hazard_27_a_long_conflict_is_found_in_a_round_trip_a_term,
        replacing(matching, "_first_of_term", lambda _, index, __: index),
        "one round trip an entry",
    ),
    Remedy(
        28,
        elects.test_hazard_28_a_member_that_came_back_with_less_is_refused,
        replacing(PeerHistory, "_is_behind", lambda *_: False),
        "DID NOT RAISE RolledBack",
    ),
    Remedy(
        29,
        elects.test_hazard_29_a_leader_whose_only_follower_is_being_filled_stays,
        without.heartbeats_get_no_answer,
        "assert (a.is_leader, a.engine.status().term) == (True, term)",
    ),
    Remedy(
        29,
        snaps.test_hazard_29_a_follower_that_is_being_filled_answers,
        without.heartbeats_get_no_answer,
        'assert HeartbeatReply() in stage.bodies("b")',
    ),
    Remedy(
        30,
        engines.test_hazard_30_an_entry_is_appended_in_the_call_that_stamped_it,
        without.proposals_wait_in_the_engines_queue,
        "the engine attempted to send apply_command",
    ),
    Remedy(
        31,
        engines.test_hazard_31_apply_knows_index_and_term_and_leaves_the_loop_time,
        without.the_engine_applies,
        "the engine attempted to unpickle bytes",
    ),
    Remedy(
        32,
        engines.test_hazard_32_time_never_goes_back_whoever_leads,
        without.stamps_begin_anew,
        "assert b.machine.log[-1].stamp_ms >= stamp",
    ),
    Remedy(
        32,
        engines.test_hazard_32_time_never_goes_back_behind_a_data_file,
        without.only_the_log_is_asked_for_the_last_stamp,
        "assert a.machine.log[-1].stamp_ms >= stamp",
    ),
    Remedy(
        33,
        elects.test_hazard_33_a_wished_for_election_is_recognised_by_the_voters,
        without.a_wish_for_an_election_is_not_remembered,
        'assert stage["c"].is_leader',
    ),
    Remedy(
        33,
        elects.test_hazard_33_a_transfer_that_came_to_nothing_does_not_keep_the_timer_from_being_reset,
        replacing(Core, "clear_transfer", nothing),
        "frames of a leader reset the election timer",
    ),
)
