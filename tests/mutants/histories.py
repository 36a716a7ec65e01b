"""Mutants that the simulation must catch.

Each row has the patch, the promise that it breaks, a pattern for the failure message, and the simulation's conditions.
"""

from typing import NamedTuple

from tests.mutants.mutant import Mutant, Patch, Simulation
from tests.simulation import mutants as without
from tests.simulation import restore_mutants as restoring


class HistoryMutant(NamedTuple):
    patch: Patch
    guards: str
    complaint: str
    simulation: Simulation = Simulation()


def restored(source: str = "copy", severity: float = 0.2, first: int = 0) -> Simulation:
    return Simulation(severity=severity, source=source, first=first)


HISTORIES = (
    HistoryMutant(without.acknowledge_before_the_sync, "sync before acknowledgement", "disks"),
    HistoryMutant(without.count_the_leaders_unsynced_self, "the leader's own sync", "disks"),
    HistoryMutant(without.commit_with_one_follower, "fail-closed without quorum", "disks", Simulation(nodes=5)),
    HistoryMutant(without.take_out_two_members_at_once, "one member at a time", "one voter changed|disks|lead in term"),
    HistoryMutant(
        without.vote_before_the_vote_is_on_disk,
        "sync before a vote",
        "lead in term|two leaders|applied another|logs of|RolledBack|SafetyViolation",
    ),
    HistoryMutant(without.remove_a_tail_that_nobody_contradicted, "hazard 1", "SafetyViolation|disks|committed"),
    HistoryMutant(
        without.stamp_with_the_own_clock_alone, "the leader's time stamp", "went back|future|wait for answers"
    ),
    HistoryMutant(without.forget_request_ids, "request memory", "at first, then|spent"),
    HistoryMutant(without.leave_the_counter_where_it_is, "counter past the code", "spent", Simulation(first=2)),
    HistoryMutant(without.leave_the_step_open, "time step closed", "spent"),
    HistoryMutant(without.count_a_failure_twice, "lockout counted once", "locked, but got"),
    HistoryMutant(without.count_each_repetition, "a repeated passcode is one failure", "locked, but got"),
    HistoryMutant(without.count_no_failures, "lockout", "locked, but got"),
    HistoryMutant(without.call_a_sync_done_that_never_ran, "sync of the journal", "could not start: JournalLost"),
    HistoryMutant(
        without.write_without_syncing,
        "sync of files",
        r"could not start: Damaged: \S+ is damaged|removed index \d+, which is committed",
    ),
    HistoryMutant(
        without.rename_without_syncing_the_directory,
        "sync of directories",
        "this node has no data file|JournalLost|the segment is missing|RolledBack",
    ),
    HistoryMutant(
        without.answer_any_group_that_waits, "answers by group", "the log has|was answered .*, then|not in the log"
    ),
    HistoryMutant(
        without.acknowledge_the_own_tail_unmatched,
        "hazard 1",
        "disks|logs of|applied another|SafetyViolation",
        Simulation(emphasis={"loss": 0.3, "isolate_leader": 1.5}, first=121),
    ),
    HistoryMutant(
        without.install_a_snapshot_behind_the_commit,
        "hazard 20",
        "went back|SafetyViolation",
        Simulation(emphasis={"duplication": 0.3, "isolate_leader": 1.5}, first=89),
    ),
    HistoryMutant(
        without.count_a_vote_twice,
        "hazard 15",
        "lead in term|two leaders|disks|applied another|which is committed|differs at committed",
        Simulation(nodes=5, emphasis={"duplication": 0.4, "partition": 1.5, "crash_leader": 1.0}, first=5),
    ),
    HistoryMutant(
        without.hand_a_group_over_only_once, "unknown outcomes", "no answer|wait for answers", Simulation(first=16)
    ),
    HistoryMutant(without.let_them_wait_past_the_deadline, "an answer in time", "past the deadline"),
    HistoryMutant(without.read_without_asking_the_others, "reads are fresh", "has a stale state"),
    HistoryMutant(without.hear_a_holder_whose_epoch_is_over, "epoch of a lease", "was renewed under epoch"),
    HistoryMutant(without.give_an_epoch_twice, "epoch of a lease", "was used before|was renewed under epoch"),
    HistoryMutant(without.leave_a_recovery_code_where_it_is, "recovery code spent", "accepted a code that was spent"),
    HistoryMutant(without.take_a_wrong_pin_for_right, "PIN", "with a wrong PIN", Simulation(first=1)),
    HistoryMutant(without.decide_by_a_pin_that_was_changed, "PIN", "with a wrong PIN"),
    HistoryMutant(without.let_two_in_by_one_invitation, "invitation used once", "admitted two machines"),
    HistoryMutant(
        without.hear_a_client_that_was_revoked, "revocation at once", "guest.* was answered", Simulation(first=1)
    ),
    HistoryMutant(without.write_the_journal_in_the_clear, "files are sealed", "can be read in"),
    HistoryMutant(without.write_data_files_in_the_clear, "files are sealed", "can be read in"),
    HistoryMutant(
        restoring.leave_the_steps_of_the_present_open, "restore: time steps closed", "spent", restored(first=3)
    ),
    HistoryMutant(restoring.leave_the_counters_where_they_were, "restore: counters jump", "spent", restored(first=2)),
    HistoryMutant(
        restoring.leave_recovery_codes_and_bypasses_open,
        "restore: codes closed",
        "spent",
        Simulation(severity=0.2, source="copy", first=29, seeds_max=60),
    ),
    HistoryMutant(restoring.give_epochs_anew, "restore: epochs go on", "was used before", restored()),
    HistoryMutant(
        restoring.archive_what_is_not_committed,
        "archive of what is committed",
        "no machine applied|is not the applied one|another state|for another history",
        restored("archive"),
    ),
    HistoryMutant(
        restoring.leave_gaps,
        "archive gap",
        "nothing bridges them|nothing can be restored",
        restored("archive", 0.6, first=21),
    ),
    HistoryMutant(restoring.leave_the_journal_out, "restore: journal replayed", "had entries up to", restored("node")),
    HistoryMutant(
        restoring.listen_to_another_incarnation,
        "incarnation check",
        "of another incarnation|two leaders|SafetyViolation",
        restored("node", first=2),
    ),
)


def mutants() -> list[Mutant]:
    return [
        Mutant(history.patch.__name__, history.guards, history.patch, history.simulation, history.complaint)
        for history in HISTORIES
    ]
