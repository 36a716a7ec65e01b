"""Mutants for what a site depends on: DNS, disks and clocks, and the way back after years without power."""

from cluster.node.clock import NodeClock
from cluster.node.consensus.members import Members
from cluster.raft.disk_pace import DiskPace
from cluster.raft.leadership_transfer import LeadershipTransfer
from cluster.raft.status import StatusReader
from cluster.services.audit.events import EventsService
from cluster.services.challenges.jobs import ErrandsService
from cluster.state.site.expired_profiles import renew_expired
from connectors.ldap import open_connection
from tests.mutants.credentials import editing
from tests.mutants.mutant import Mutant, Test

_DISKS = "simulation/test_slow_disks.py::test_"

# The name, the function with the text to replace, the test, and its complaint.
_ROWS = (
    (
        ("old_address_without_tls", open_connection, "has_tls=encrypts", "has_tls=True"),
        "client/test_lookups.py::test_no_password_goes_in_the_clear_to_an_address_from_a_file",
        "DID NOT RAISE",
    ),
    (
        ("transfer_outruns_the_disk", LeadershipTransfer.tick, "self._awaits_disk and", "False and"),
        f"{_DISKS}a_slow_leader_hands_over_once",
        "not exactly one handover",
    ),
    (
        ("one_faster_disk_suffices", DiskPace.observe, "len(faster) < majority", "not faster"),
        f"{_DISKS}leadership_stays_unless_a_majority_is_faster",
        "== 1",
    ),
    (
        ("slow_disk_is_preferred", Members.preferred_successors, "self._engine.is_slow(peer.member_id)", "False"),
        f"{_DISKS}the_preferred_location_takes_leadership_back_only_when_its_disk_has_recovered",
        "not exactly one handover",
    ),
    (
        ("one_clock_confirms", NodeClock.confirmed_ms, "if is_agreed", "if self.is_trusted()"),
        "node/test_certificate_renewal.py::test_a_clock_that_never_jumped_still_needs_a_majority",
        "the wrong clock decides",
    ),
    (
        ("revoked_root_is_renewed", renew_expired, " and not client.revoked_ms", ""),
        "state/test_join_codes.py::test_a_renewal_revives_nothing",
        "PERMISSION_DENIED",
    ),
    (
        ("jobs_stay_at_a_stale_node", ErrandsService._go_on, "require_current(self._stale_cause)", "pass"),
        "services/test_challenges.py::test_jobs_end_at_a_node_that_is_not_current",
        "the connector stays at this node",
    ),
    (
        ("stale_node_releases_the_lease", ErrandsService.Attend, " and self._stale_cause() is None", ""),
        "services/test_challenges.py::test_a_connector_that_is_sent_away_keeps_its_lease_and_its_jobs",
        "FAILED_PRECONDITION",
    ),
    (
        ("events_stay_at_a_stale_node", EventsService._end_if_stale, "require_current(self._stale_cause)", "pass"),
        "services/test_events.py::test_following_ends_at_a_node_that_is_not_current",
        "the follower stays at this node",
    ),
    (
        ("stale_node_answers_any_period", EventsService._may_lack_end_of_period, "not any(", "False and any("),
        "services/test_events.py::test_a_node_that_is_not_current_refuses_a_period_that_it_may_not_have_whole",
        "DID NOT RAISE",
    ),
    (
        ("unheard_follower_is_current", StatusReader.is_behind, " or self.follower.is_stalled()", ""),
        "raft/test_status.py::test_a_follower_that_lacks_one_entry_for_long_is_behind",
        "it waits for the entry without a limit",
    ),
    (
        ("ready_in_an_earlier_term", StatusReader._is_caught_up, "== self.core.term", "is not None"),
        "raft/test_status.py::test_a_follower_has_caught_up_only_with_an_entry_of_the_current_term",
        "it is ready with an old state",
    ),
    (
        ("ready_before_the_first_commit", StatusReader._is_caught_up, " or applied_index < first_commit_index", ""),
        "raft/test_status.py::test_a_follower_has_caught_up_only_with_what_was_committed_at_its_start",
        "it is ready with an old state",
    ),
)

MUTANTS = tuple(
    Mutant(name, "one failure around the cluster does no harm", editing(*edit), Test(f"tests/{test}"), complaint)
    for (name, *edit), test, complaint in _ROWS
)
