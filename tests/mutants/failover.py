"""Mutants for failover and fencing. Simulated histories catch most of them."""

from dataclasses import dataclass

from cluster.node.events import earlier_trails
from cluster.node.histories import fence_files, fence_rules
from cluster.raft import fence_notice
from cluster.state import restored_state
from cluster.state.members import failovers
from tests.mutants.credentials import editing
from tests.mutants.mutant import Mutant, Simulation, Test
from tests.raft.remedies import replacing
from tools.restore import differences

ONE = "after a failover only one side accepts sign-ins"
ONLY = "only an authenticated failover fences"
KEPT = "a fence survives a restart"
UNDONE = "a second failover undoes the first"
_NOT_FENCED = "not fenced after the link is back"


@dataclass(frozen=True, slots=True)
class Failovers(Simulation):
    @property
    def where(self) -> str:
        return f"simulation of failovers, from seed {self.first} on"

    def _run(self, seed: int) -> str | None:
        from tests.simulation.failover import run_failover

        return run_failover(seed).failure


def _row(name, guards, edit, complaint, first=0):
    return Mutant(name, guards, editing(*edit) if isinstance(edit, tuple) else edit, Failovers(first=first), complaint)


_records, _may_announce = restored_state._StateConverter.records, fence_notice.may_announce

MUTANTS = (
    Mutant(
        "list_only_known_revocations",
        "nothing that was revoked comes back unannounced",
        replacing(differences, "_find_unequal_records", lambda *_: ()),
        Test("tests/failover/test_differences.py::test_each_change_is_listed_once"),
        "not listed",
    ),
    Mutant(
        "hide_earlier_trails",
        "searches reach across a failover",
        replacing(earlier_trails, "_is_readable", lambda _: False),
        Test("tests/node/test_earlier_trails.py::test_each_event_is_found_once_and_the_outage_is_named"),
        "old . NEW",
    ),
    _row("forget_the_failover", ONE, (_records, "if self._options.failover", "if False"), _NOT_FENCED),
    _row(
        "tell_no_former_member",
        ONE,
        (failovers.new_failover, "in members), *list_fenced", "in ()), *list_fenced"),
        _NOT_FENCED,
    ),
    _row("forget_earlier_failovers", ONE, (failovers.new_failover, "*list_fenced_peers(before)", ""), _NOT_FENCED),
    _row("keep_the_notice_to_oneself", ONE, (fence_rules.fence_for, "if key != member_id", "if False"), _NOT_FENCED),
    _row("ignore_an_equal_failover", ONE, (fence_notice.fences, ") > own", ")[0] > own[0]"), _NOT_FENCED, first=12),
    _row(
        "obey_an_earlier_failover", ONE, (fence_notice.fences, ") > own", ") != own"), "no side not fenced|accepts no"
    ),
    _row("leave_a_rival_unanswered", ONE, (fence_rules.notice_of, ", *answered", ","), _NOT_FENCED, first=51),
    Mutant(
        "fence_by_a_drill",
        ONLY,
        editing(_records, "if self._options.failover", "if True"),
        Test("tests/node/test_pauses.py::test_a_drill_does_not_repeat_the_notice_of_an_earlier_failover"),
        "a drill sends a notice",
    ),
    Mutant(
        "fence_by_a_drill_of_a_failover",
        ONLY,
        editing(
            restored_state._StateConverter._choose_conversions,
            "_list_tables(Restore.EMPTIED),",
            "{*_list_tables(Restore.EMPTIED)} - (set() if self._options.failover else {'failover'}),",
        ),
        Test("tests/node/test_pauses.py::test_a_drill_does_not_repeat_the_notice_of_an_earlier_failover"),
        "a drill sends a notice",
    ),
    _row("fence_by_a_client", ONLY, (_may_announce, "return False", "return True"), "a client's"),
    _row(
        "fence_by_another_cluster",
        ONLY,
        (_may_announce, "certified_cluster_id == cluster_id and ", ""),
        "another cluster",
    ),
    _row("fence_by_a_removed_node", ONLY, (_may_announce, " and not was_removed(member_id)", ""), "a removed node"),
    _row(
        "forget_a_fence",
        KEPT,
        replacing(fence_files, "write_fence", lambda *_: None),
        "both accept .* after a restart",
        first=7,
    ),
    _row(
        "undo_with_a_low_number",
        UNDONE,
        (fence_rules.plan_takeover, "fence.notice.counter if fence else 0", "0"),
        f"{_NOT_FENCED}|accepts no sign-in",
    ),
)
