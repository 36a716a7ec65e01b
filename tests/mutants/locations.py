"""Mutants for locations, the return of leadership, and the choice of near nodes."""

from cluster.node.consensus import versions
from cluster.node.consensus.members import Members
from cluster.node.consensus.preferred_leader import ReturnOfLeadership
from cluster.state.members import locations
from tests.mutants.credentials import editing
from tests.mutants.mutant import Mutant, Test
from watchword.nearness import Nearness

OWN = "only an operator sets another machine's location"
TRUE = "status promises only the losses that the cluster survives"
CALM = "leadership returns without flapping"
NEAR = "clients prefer near nodes that serve"

_OWN = "location_records", "a_node_or_a_machine_without_one_sets_only_its_own_location", "another's was set"
_LOSS = "location_records", "a_loss_is_survived_if_a_majority_is_online_elsewhere", "a wrong promise"
_ONCE = "location_records", "a_node_reports_its_configured_location_once_and_so_does_not_undo_an_operator"
_FIT = "preferred_leader", "leadership_returns_only_to_a_node_that_has_been_fit_for_a_while", "an unfit node"

# The name, the promise, the function with the text to replace, and the test's file, name and complaint.
_ROWS = (
    (("locate_another_node", OWN, locations.set_location, "].name == command.name", "].name"), _OWN),
    (("locate_a_node_as_an_agent", OWN, locations.set_location, " and command.name not in nodes", ""), _OWN),
    (("locate_another_machine", OWN, locations.set_location, "short) == command.name", "short)"), _OWN),
    (
        ("locate_during_an_upgrade", OWN, versions.find_due_location, " or not is_served(state)", ""),
        (*_ONCE, "older nodes would stop"),
    ),
    (("survive_by_offline_nodes", TRUE, locations.losses, "left.intersection(online)", "left"), _LOSS),
    (("survive_by_nodes_without_a_location", TRUE, locations.losses, '{location, ""}', "{location}"), _LOSS),
    (("return_to_a_wrong_clock", CALM, Members.preferred_successors, "< LEAD_MS_MAX", ">= 0"), _FIT),
    (("return_to_an_unsteady_node", CALM, ReturnOfLeadership.choose_target, "= {each:", "|= {each:"), _FIT),
    (
        ("return_without_backoff", CALM, ReturnOfLeadership.choose_target, "+= 1", "+= 0"),
        ("preferred_leader", "leadership_that_keeps_coming_back_is_handed_on_less_and_less_often", "leadership flaps"),
    ),
    (
        ("return_against_the_operator", CALM, Members._return_leadership, " or self._was_asked_to_lead()", ""),
        (
            "preferred_leader",
            "a_leader_that_an_operator_asked_for_stays_for_a_while_but_not_after_an_election",
            "the operator is overruled",
        ),
    ),
    (
        ("prefer_a_node_that_does_not_serve", NEAR, Nearness._measure, "if status.node.serving", ""),
        (
            "nearness",
            "a_node_that_is_near_is_not_preferred_if_it_does_not_serve_or_is_of_an_old_incarnation",
            "an unfit node was asked",
        ),
    ),
)

MUTANTS = tuple(
    Mutant(name, guards, editing(*edit), Test(f"tests/locations/test_{file}.py::test_{test}"), complaint)
    for (name, guards, *edit), (file, test, complaint) in _ROWS
)
