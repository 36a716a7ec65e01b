"""Puts together the list of problems as one node knows it. It is pure.

To add a problem, yield it from a function in `nodes`, `site` or `services`. What only one machine can see is set in the
node's `Problems`, or yielded in `agent/problems.py`. If it explains other problems, add it to `watchword/causes.py`.
"""

from collections.abc import Generator, Iterable

from cluster.services.members.trials import select_unexpected
from cluster.services.problems import backups, comparisons, long_locks, nodes, owners, services, site
from cluster.services.rules import rejected_front_ends
from cluster.services.site import saml_certificates
from cluster.state.api_keys.records import API_KEYS
from cluster.state.apply import State
from cluster.state.clients.records import ROLES
from cluster.state.site import saml_keys
from cluster.state.site.acknowledgments import list_in_effect
from watchword.problems import completed, listed
from watchword.v1.cluster_pb2 import GetStatusResponse
from watchword.v1.problems_pb2 import Acknowledgment, ListProblemsResponse, SiteProblem
from watchword.v1.site_pb2 import ListMachinesResponse

Listing = Generator[None, None, ListProblemsResponse]  # work for `run_in_slices`


def all_problems(
    status: GetStatusResponse,
    machines: ListMachinesResponse,
    reported: Iterable[SiteProblem],
    state: State,
    now_ms: int,
    of_file: Iterable[SiteProblem] = (),
) -> Listing:
    """`reported` has what the machines' agents have told this node, and `of_file` what it has read in the site file."""
    created_ms = state.identity.created_ms
    found = [
        *nodes.find_status_problems(status, created_ms, now_ms),
        *comparisons.find_record_problems(state, now_ms),
        *backups.find_folder_problems(state),
        *site.find_site_problems(machines, in_container=status.node.in_container),
        *of_file,
        *site.find_kit_problems(machines, status.keys.kek_id, now_ms, in_container=status.node.in_container),
        *site.find_schedule_problems(
            machines, has_archive=status.node.HasField("archive"), in_container=status.node.in_container
        ),
        *site.find_drill_problems(machines, created_ms, now_ms, in_container=status.node.in_container),
        *site.find_offsite_drill_problems(
            machines, {each.archive.folder for each in (status.node, *status.peers)}, now_ms
        ),
    ]
    yield
    found += services.find_state_problems(state, now_ms)
    found += owners.find_problems(state)
    found += yield from long_locks.problems(state, now_ms)
    found += yield from rejected_front_ends.find_problems(state, now_ms)
    for key in tuple(state.keys(ROLES)):
        yield
        found += services.find_client_problems(state, key.decode(), now_ms)
    for key in tuple(state.keys(API_KEYS)):
        yield
        found += services.find_api_key_problems(state, key.decode(), now_ms)
    # The first problem with an ID counts, so an agent can't replace what the node has found about its machine.
    found += completed({status.node.address: status}, reported)
    for application in saml_keys.applications(state):
        yield
        found += saml_certificates.problems_of(state, application, now_ms)
    acknowledgments = [
        Acknowledgment(id=key, at_ms=each.at_ms, until_ms=each.until_ms) for key, each in list_in_effect(state, now_ms)
    ]
    problems = listed(select_unexpected(state, found), acknowledgments)
    return ListProblemsResponse(problems=problems, acknowledgments=acknowledgments)
