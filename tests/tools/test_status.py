"""`watchword status` with a profile that does not have every node."""

import json
import re
from pathlib import Path

import pytest

from tests.support.client.fake_cluster import FakeCluster, FakeNode
from tools import output
from tools.cluster import status
from tools.main import run
from watchword.problems import critical, notice, outage
from watchword.v1 import cluster_pb2 as cluster
from watchword.v1.problems_pb2 import ListProblemsResponse, SiteProblem
from watchword.v1.site_pb2 import ListMachinesResponse


def answer(own: cluster.NodeStatus, *peers: cluster.NodeStatus) -> cluster.GetStatusResponse:
    incarnation = cluster.Incarnation(counter=1)
    return cluster.GetStatusResponse(
        quorum=True, failure_tolerance=1, leader="node-1", node=own, peers=peers, incarnation=incarnation
    )


def member(number: int, node: FakeNode, **own: int) -> cluster.NodeStatus:
    role = cluster.NODE_ROLE_LEADER if number == 1 else cluster.NODE_ROLE_FOLLOWER
    return cluster.NodeStatus(
        id=f"node-{number}",
        member_id=f"{number}" * 32,
        address=node.endpoint,
        role=role,
        voter=True,
        **own,  # type: ignore[arg-type]
    )


def test_a_node_that_is_down_is_named(
    fake_cluster: FakeCluster, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    first, second = fake_cluster.start(2)
    monkeypatch.setenv("WATCHWORD_PROFILE", str(fake_cluster.profile_path()))
    first.answers["GetStatus"] = [answer(member(1, first, term=2), member(2, second))]
    second.stop()
    assert run(["status"]) == 0
    out, err = capsys.readouterr()
    assert f"node-2 ({second.endpoint}) does not answer: start it\n" in err
    assert re.match("[0-9] of 2 nodes; ", out)


@pytest.mark.parametrize("on_terminal", [True, False])
def test_an_election_is_awaited_on_a_terminal(
    fake_cluster: FakeCluster, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str], on_terminal: bool
) -> None:
    """A person who has started the first node looks at once, and must not read that the quorum is lost."""
    (node,) = fake_cluster.start(1)
    monkeypatch.setenv("WATCHWORD_PROFILE", str(fake_cluster.profile_path()))
    monkeypatch.setattr(status, "is_terminal", lambda: on_terminal)
    without = cluster.GetStatusResponse(node=member(1, node), incarnation=cluster.Incarnation(counter=1))
    node.answers["GetStatus"] = [without, without, answer(member(1, node))]
    assert run(["status"]) == (0 if on_terminal else 3)
    assert ("NO QUORUM" in capsys.readouterr().out) != on_terminal
    monkeypatch.setattr(status, "ELECTION_S", 0.0)
    node.answers["GetStatus"] = [without]
    assert run(["status"]) == 3


@pytest.mark.parametrize("second_runs", [True, False])
def test_nodes_outside_the_profile_are_asked_too(
    fake_cluster: FakeCluster,
    monkeypatch: pytest.MonkeyPatch,
    capsys: pytest.CaptureFixture[str],
    second_runs: bool,
) -> None:
    first, second = fake_cluster.start(2)
    profile = fake_cluster.profile_path()
    lines = profile.read_text().splitlines()
    profile.write_text("\n".join([f'endpoints = ["{first.endpoint}"]', *lines[1:]]) + "\n")
    monkeypatch.setenv("WATCHWORD_PROFILE", str(profile))
    own = {"term": 2, "commit_index": 9, "applied_index": 9}
    first.answers["GetStatus"] = [answer(member(1, first, **own), member(2, second, lag=0))]
    second.answers["GetStatus"] = [answer(member(2, second, **own), member(1, first))]
    if not second_runs:
        second.stop()
    assert run(["status"]) == 0
    output = capsys.readouterr()
    assert ("add it to the endpoints of the profile" in output.err) != second_runs
    assert run(["status", "--json"]) == 0
    rows = {row["id"]: row["applied_index"] for row in json.loads(capsys.readouterr().out)["nodes"]}
    assert rows == {"node-1": 9, "node-2": 9 if second_runs else None}


def test_monitoring_gets_one_line_and_its_own_exit_codes(
    fake_cluster: FakeCluster, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str], tmp_path: Path
) -> None:
    first, second = fake_cluster.start(2)
    monkeypatch.setenv("WATCHWORD_PROFILE", str(fake_cluster.profile_path()))
    well = [answer(member(1, first, term=2), member(2, second)), answer(member(2, second, term=2), member(1, first))]
    lost = cluster.GetStatusResponse(node=member(1, first), incarnation=cluster.Incarnation(counter=1))

    def check() -> tuple[int, str]:
        code = run(["status", "--check"])
        printed = capsys.readouterr()
        assert (printed.out.count("\n"), printed.err) == (1, "")
        return code, printed.out

    first.answers["GetStatus"], second.answers["GetStatus"] = [well[0]], [well[1]]
    code, line = check()
    assert (code, "problems_unknown" in line) == (1, True), "a missing list counts as an empty one"
    first.answers["ListProblems"] = [ListProblemsResponse()]
    assert check() == (0, "OK: the cluster can lose 1 more node\n")
    second.stop()
    code, line = check()
    assert (code, line.startswith("WARNING: "), "node-2" in line) == (1, True, True)
    monkeypatch.setattr(status, "RESTART_S", 0.0)
    first.answers["GetStatus"] = [lost, well[0]]
    assert check()[0] == 1, "a restart is an outage"
    first.answers["GetStatus"] = [lost]
    assert check()[0] == 2
    monkeypatch.setenv("WATCHWORD_PROFILE", str(tmp_path / "none"))
    code, line = check()
    assert (code, line.startswith("UNKNOWN: there is no profile")) == (3, True)


def test_only_an_outage_leads_the_status_and_is_critical_for_monitoring(
    fake_cluster: FakeCluster, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    (node,) = fake_cluster.start(1)
    monkeypatch.setenv("WATCHWORD_PROFILE", str(fake_cluster.profile_path()))
    monkeypatch.setattr(status, "RESTART_S", 0.0)

    def shown(*problems: SiteProblem, serving: bool = True) -> tuple[str, int, str]:
        node.answers["GetStatus"] = [answer(member(1, node, serving=serving))]
        node.answers["ListProblems"] = [ListProblemsResponse(problems=[critical("a", "soon"), *problems])]
        run(["status"])
        return capsys.readouterr().out.splitlines()[0], run(["status", "--check"]), capsys.readouterr().out

    assert shown()[:2] == ("1 of 1 nodes; the cluster tolerates 1 node failure", 1)
    assert shown(outage("z", "no radius: start it")) == (
        "OUTAGE: no radius",
        2,
        "CRITICAL: no radius: start it (z). the cluster can lose 1 more node. soon (a)\n",
    )
    headline, code, line = shown(serving=False)
    assert (headline, code) == ("OUTAGE: no node serves, so no user can sign in", 2)
    assert (line.startswith("CRITICAL: no node serves"), "can lose" in line) == (True, False)


def test_a_healthy_status_fits_24_lines(
    fake_cluster: FakeCluster, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    nodes, site = fake_cluster.start(3), ListMachinesResponse()
    monkeypatch.setenv("WATCHWORD_PROFILE", str(fake_cluster.profile_path()))
    monkeypatch.setattr(output, "terminal_width", lambda _: 80)
    for stream in ("stdout", "stderr"):
        monkeypatch.setattr(f"sys.{stream}.isatty", lambda: True)
    monkeypatch.setenv("TERM", "xterm")
    members = [member(number, node, serving=True) for number, node in enumerate(nodes, 1)]
    services = [f"service-{number}" for number in range(12)]
    notices = [notice(f"advice_{number}", "word " * 45) for number in range(8)]
    for node, own in zip(nodes, members, strict=True):
        site.machines.add(name=own.id, services=services).report.programs.add(services=services)
        node.answers["GetStatus"] = [answer(own, *(each for each in members if each is not own))]
        node.answers |= {"ListMachines": [site], "ListProblems": [ListProblemsResponse(problems=notices)]}
    assert run(["status"]) == 0
    screen = "".join(capsys.readouterr())
    assert (screen.startswith("Healthy"), "36 of 36 running" in screen, screen.count("\n") < 24) == (True,) * 3, screen
    assert run(["status", "--verbose"]) == 0
    screen = "".join(capsys.readouterr())
    assert (screen.count("service-11"), screen.count("advice_")) == (3, 8)
