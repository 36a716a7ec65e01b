"""The view that results from the statuses of several nodes."""

import pytest

from tools.cluster.view import not_asked, view_of
from watchword.errors import NoConnection
from watchword.problems import id_of, of_cluster
from watchword.v1 import cluster_pb2 as cluster

LEADER, FOLLOWER = cluster.NODE_ROLE_LEADER, cluster.NODE_ROLE_FOLLOWER
GONE = NoConnection("no connection")


def node(number: int, role: int, **more: int) -> cluster.NodeStatus:
    return cluster.NodeStatus(
        id=f"node-{number}",
        member_id=f"{number}" * 32,
        address=f"h{number}:1",
        role=role,  # type: ignore[arg-type]
        voter=True,
        **more,  # type: ignore[arg-type]
    )


def answer(of: cluster.NodeStatus, *peers: cluster.NodeStatus, **more: object) -> cluster.GetStatusResponse:
    fields = {"quorum": True, "failure_tolerance": 1, "leader": "node-1", **more}
    response = cluster.GetStatusResponse(node=of, peers=peers, **fields)  # type: ignore[arg-type]
    if not response.incarnation.counter:
        response.incarnation.counter = 1
    return response


def healthy() -> dict[str, cluster.GetStatusResponse | NoConnection]:
    first, second, third = (node(n, LEADER if n == 1 else FOLLOWER, term=2, commit_index=9) for n in (1, 2, 3))
    return {
        "h1:1": answer(first, second, third),
        "h2:1": answer(second, first, third),
        "h3:1": answer(third, first, second),
    }


def test_a_healthy_cluster() -> None:
    view = view_of(healthy())
    assert (view.quorum, view.failure_tolerance, view.leader) == (True, 1, "node-1")
    assert [(row["id"], row["role"]) for row in view.nodes] == [
        ("node-1", "leader"),
        ("node-2", "follower"),
        ("node-3", "follower"),
    ]
    assert view.headline() == "the cluster tolerates 1 node failure"
    document = view.document()
    assert list(document) == [
        "quorum",
        "failure_tolerance",
        "leader",
        "command_version",
        "nodes",
        "leases",
        "keys",
        "last_backup",
        "unsafe_settings",
        "waiting_changes",
        "failed_servers",
        "locations",
        "preferred_location",
        "trial",
    ]
    assert {
        "id",
        "member_id",
        "address",
        "role",
        "term",
        "commit_index",
        "applied_index",
        "digest",
        "digest_index",
    } <= (document["nodes"][0].keys())
    assert document["nodes"][0]["commit_index"] == 9
    assert document["nodes"][0]["applied_index"] is None


def test_a_silent_node_is_unreachable_even_if_others_hear_it() -> None:
    view = view_of({**healthy(), "h3:1": GONE})
    assert view.nodes[2]["role"] == "unreachable"
    assert view.nodes[2]["id"] == "node-3"
    assert view.nodes[2]["term"] == 2


def test_a_node_that_was_not_asked_is_shown_as_the_best_informed_node_reports_it() -> None:
    first = healthy()["h1:1"]
    view = view_of({"h1:1": first})
    assert [row["role"] for row in view.nodes] == ["leader", "follower", "follower"]


def test_a_nodes_own_status_counts() -> None:
    answers = healthy()
    answers["h2:1"] = answer(node(2, cluster.NODE_ROLE_CANDIDATE, term=2), quorum=False, leader="")
    view = view_of(answers)
    assert view.nodes[1]["role"] == "candidate"
    assert view.quorum


def test_the_leader_of_the_latest_term_counts() -> None:
    answers = healthy()
    answers["h2:1"] = answer(node(2, LEADER, term=3), leader="node-2", failure_tolerance=0)
    view = view_of(answers)
    assert (view.leader, view.failure_tolerance) == ("node-2", 0)
    assert "tolerates no further failure" in view.headline()


def test_without_a_quorum_the_tolerance_is_zero() -> None:
    view = view_of({"h1:1": answer(node(1, cluster.NODE_ROLE_CANDIDATE), quorum=False), "h2:1": GONE, "h3:1": GONE})
    assert (view.quorum, view.failure_tolerance, view.leader) == (False, 0, None)
    assert view.headline().startswith("NO QUORUM")


def test_no_node_answers() -> None:
    view = view_of({"h1:1": GONE, "h2:1": GONE})
    assert not view.quorum
    assert [(row["id"], row["role"], row["address"]) for row in view.nodes] == [
        ("h1:1", "unreachable", "h1:1"),
        ("h2:1", "unreachable", "h2:1"),
    ]


def test_nodes_of_an_older_incarnation_do_not_count() -> None:
    answers = healthy()
    old = answer(node(3, LEADER, term=99), leader="node-3", incarnation=cluster.Incarnation(counter=1))
    for name in ("h1:1", "h2:1"):
        response = answers[name]
        assert isinstance(response, cluster.GetStatusResponse)
        response.incarnation.counter = 2
    view = view_of({**answers, "h3:1": old})
    assert view.leader == "node-1"
    assert "node_before_restore:h3:1" in map(id_of, of_cluster({**answers, "h3:1": old}))


@pytest.mark.parametrize(("role", "word"), [(cluster.NODE_ROLE_NON_VOTER, "non-voter"), (0, "unreachable")])
def test_the_names_of_roles_are_stable(role: int, word: str) -> None:
    assert view_of({"h1:1": answer(node(1, role))}).nodes[0]["role"] == word


def test_members_outside_the_profile_are_asked_too() -> None:
    first, second = node(1, LEADER), node(2, FOLLOWER)
    away = node(3, cluster.NODE_ROLE_UNREACHABLE)
    assert not_asked({"h1:1": answer(first, second, away)}) == ("h2:1",)
    # The profile may use other addresses: members are compared by their ids, and none is asked twice.
    assert not_asked({"vpn:1": answer(first, second), "h2.example:1": answer(second, first)}) == ()
    assert not_asked({"h1:1": answer(first, second), "h2:1": GONE}) == ()
    assert not_asked({"h1:1": GONE}) == ()


def seen_by_leader(*unreachable: int) -> cluster.GetStatusResponse:
    others = [node(n, cluster.NODE_ROLE_UNREACHABLE if n in unreachable else FOLLOWER, term=2) for n in (2, 3)]
    return answer(node(1, LEADER, term=2), *others, failure_tolerance=1 - len(unreachable), leader_member_id="1" * 32)


def test_a_silent_node_does_not_count_even_if_the_leader_hears_it() -> None:
    answers = {**healthy(), "h1:1": seen_by_leader()}
    assert view_of(answers).failure_tolerance == 1
    assert view_of({**answers, "h3:1": GONE}).failure_tolerance == 0
    # It counts once if the leader does not hear it either.
    assert view_of({"h1:1": seen_by_leader(3), "h3:1": GONE}).failure_tolerance == 0
    # An address that only the profile knows may be of any member that has not answered.
    assert view_of({"h1:1": seen_by_leader(), "vpn-3:1": GONE}).failure_tolerance == 0
    assert view_of({**answers, "vpn-9:1": GONE}).failure_tolerance == 1


def test_the_tolerance_that_a_follower_reports_does_not_count() -> None:
    """Followers of older releases report one, from their own connections."""
    follower = answer(node(2, FOLLOWER, term=2), node(1, LEADER), node(3, FOLLOWER), leader_member_id="1" * 32)
    third = answer(node(3, FOLLOWER, term=2), node(1, LEADER), node(2, FOLLOWER), leader_member_id="1" * 32)
    view = view_of({"h2:1": follower, "h3:1": GONE})
    assert (view.quorum, view.failure_tolerance) == (True, 0)
    assert view.headline().startswith("the cluster tolerates no further failure, as seen from here")
    assert view_of({"h2:1": follower, "h3:1": third}).failure_tolerance == 1
    assert view_of({"h1:1": GONE, "h2:1": follower, "h3:1": third}).failure_tolerance == 0


def test_a_node_without_a_leader_does_not_count() -> None:
    alone = answer(node(3, cluster.NODE_ROLE_CANDIDATE, term=2), quorum=False, leader="")
    assert view_of({**healthy(), "h1:1": seen_by_leader(), "h3:1": alone}).failure_tolerance == 0


def test_lag_is_counted_from_what_the_leader_has_committed() -> None:
    """A node that receives nothing does not know how far it is behind."""
    leads = answer(node(1, LEADER, term=2, commit_index=5_010, applied_index=5_010, lag=0))
    behind = answer(node(3, FOLLOWER, term=2, commit_index=10, applied_index=10, lag=0))
    assert [row["lag"] for row in view_of({"h1:1": leads, "h3:1": behind}).nodes] == [0, 5_000]
