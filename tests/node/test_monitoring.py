"""Health checks, metrics and audit trail of a single node: normally, with a full disk, and after a failure."""

import json
from collections.abc import AsyncIterator
from http import HTTPStatus
from pathlib import Path
from typing import Any

import pytest
from prometheus_client.parser import text_string_to_metric_families

from cluster.node.consensus.observation import Observation
from cluster.node.consensus.proposer import Unavailable, UnavailableCause
from cluster.node.metrics.exposition import Exposition, Sources
from cluster.node.metrics.port import healthz, readyz
from cluster.node.metrics.responder import Page
from cluster.services.core.gate import Gate
from cluster.state.core.results import Code, Event, Reason, Result
from cluster.state.sign_in import refusals, tallies
from datastore.errors import StorageFailed
from datastore.files import RealFiles
from tests.node.endpoints import until
from tests.node.lone import BARRIER, Lone
from tests.support.node.directories import make_cluster
from tests.support.node.trails import CLUSTER_ID, events_in, lines_in, quiet_log


@pytest.fixture
async def lone(tmp_path: Path) -> AsyncIterator[Lone]:
    lone = Lone(make_cluster(tmp_path, nodes=1)[0])
    yield lone
    await lone.consensus.close()


def sources(lone: Lone) -> Sources:
    gate = Gate(cluster_id=CLUSTER_ID, roles_of=lambda _: frozenset(), is_revoked=lambda _: False, log=quiet_log())
    chain = (lone.directory / "node.pem").read_bytes()
    return Sources(lone.consensus, lone.views, gate, chain_pem=lambda: chain)


def exported(lone: Lone) -> dict[str, float]:
    """The page's values, by the metric's name without its prefix and with its labels."""
    page = Exposition(sources(lone)).page().decode()
    lines = (line.rpartition(" ") for line in page.splitlines() if not line.startswith("#"))
    return {name.removeprefix("watchword_"): float(value) for name, _, value in lines}


def answer_of(page: Page) -> tuple[HTTPStatus, dict[str, Any]]:
    return page.status, json.loads(page.body)


async def test_healthz_is_ok_while_the_node_runs_and_readyz_while_it_serves(lone: Lone) -> None:
    await until(lone.views.is_ready)
    assert answer_of(healthz(sources(lone))) == (HTTPStatus.OK, {"status": "ok", "events": "ok", "files": "ok"})
    status, document = answer_of(readyz(sources(lone)))
    assert (status, document["reason"]) == (HTTPStatus.SERVICE_UNAVAILABLE, "starting or stopping")
    lone.views.serving = lone.views.takes_calls = True
    assert answer_of(readyz(sources(lone))) == (HTTPStatus.OK, {"status": "serving", "reason": ""})


async def test_after_a_failure_healthz_and_readyz_fail(lone: Lone) -> None:
    await until(lone.views.is_ready)
    lone.consensus.fail(StorageFailed("journal", "sync"))
    assert answer_of(healthz(sources(lone)))[0] is HTTPStatus.SERVICE_UNAVAILABLE
    assert answer_of(readyz(sources(lone))) == (
        HTTPStatus.SERVICE_UNAVAILABLE,
        {"status": "not serving", "reason": "stopped"},
    )


async def test_the_metrics_show_the_state_of_the_node(lone: Lone) -> None:
    await until(lone.views.is_ready)
    await lone.proposing.propose(BARRIER, 5.0)
    now = exported(lone)
    assert (now['role{role="leader"}'], now['role{role="follower"}']) == (1, 0)
    assert (now["quorum"], now["members"], now["failure_tolerance"], now["term"]) == (1, 1, 0, 1)
    assert now["applied_index"] == lone.consensus.state.position.index
    assert now["certificate_days_left"] > 30
    assert now["problems"] == 0
    lone.consensus.observation.problems.set("key_refused", "put the right key back")
    assert exported(lone)["problems"] == 1
    measures = lone.consensus.observation.measures
    assert (measures.leader_changes, measures.elections) == (1, 1)
    assert sum(measures.sync_seconds.counts) > 0
    assert sum(measures.commit_seconds.counts) == 1


async def test_damaged_files_are_reported(lone: Lone) -> None:
    await until(lone.views.is_ready)
    lone.consensus.observation.measures.damaged_files = 2
    status, document = answer_of(healthz(sources(lone)))
    assert (status, document["files"]) == (HTTPStatus.OK, "2 damaged")
    assert exported(lone)["damaged_files"] == 2


async def test_while_the_trail_cannot_be_written_no_data_file_is(lone: Lone) -> None:
    await until(lone.views.is_ready)
    await lone.proposing.propose(BARRIER, 5.0)
    folder = lone.directory / "events"
    folder.rename(lone.directory / "away")
    folder.touch()
    lone.events.note_position(lone.consensus.state.position.index)
    await until(lambda: bool(lone.events.trouble))
    assert answer_of(healthz(sources(lone))) == (
        HTTPStatus.OK,
        {"status": "ok", "events": "not written", "files": "ok"},
    )
    assert exported(lone)["events_failing"] == 1
    assert lone.views.cluster_status().node.events_failing
    assert not lone.consensus.write_data_file()
    folder.unlink()
    (lone.directory / "away").rename(folder)
    await until(lambda: not lone.events.trouble)
    assert lone.consensus.write_data_file()
    await lone.consensus.finish_data_file()
    assert lone.consensus.data_files.written_count == 1


async def test_a_data_file_is_published_after_its_events_are_durable(lone: Lone) -> None:
    await until(lone.views.is_ready)
    await lone.proposing.propose(BARRIER, 5.0)
    index = lone.consensus.state.position.index
    assert lone.consensus.write_data_file()
    await lone.consensus.finish_data_file()
    assert lone.consensus.data_files.current.position.index == index
    assert lone.events.durable_index >= index
    files, directory = RealFiles(), str(lone.directory / "events")
    assert ("position", index) in [(line.kind, line.index) for line in lines_in(files, directory)]
    assert events_in(files, directory) == []


async def test_a_sign_in_on_a_page_is_counted_once(lone: Lone) -> None:
    observation: Observation = lone.consensus.observation

    def answer(reason: Reason, kind: str = "", of_event: Reason = Reason.NONE, *, is_step: bool = False) -> None:
        event = Event(kind, "client", "request", "anna", "", reason or of_event, "wiki", "")
        events = (tallies.as_step(event) if is_step else event,) if kind else ()
        observation.on_answer(Result(Code.OK, reason, events=events), 0.01)

    answer(Reason.ACCEPTED)  # the password try
    answer(Reason.ACCEPTED, "verify", is_step=True)
    answer(Reason.ACCEPTED, tallies.FINISHED)
    answer(Reason.BLOCKED, refusals.KIND)  # another sign-in ends with a refusal
    answer(Reason.NONE, refusals.KIND, Reason.WRONG_PASSWORD)  # a front end reports its own
    assert observation.measures.decisions == {"ACCEPTED": 1, "BLOCKED": 1}


async def test_answers_are_counted_by_reason(lone: Lone) -> None:
    observation: Observation = lone.consensus.observation
    wrong = Event("verify", "client", "request", "anna", "", Reason.WRONG, "vpn", "")
    observation.on_answer(Result(Code.OK, Reason.WRONG, events=(wrong,)), 0.01)
    observation.on_answer(Result(Code.OK, Reason.WRONG), 0.01)  # the remembered answer to a repeated request
    observation.on_answer(Unavailable(UnavailableCause.DEADLINE), 1.0)
    assert observation.measures.decisions == {"WRONG": 1}
    assert observation.measures.unanswered == {"deadline": 1}
    assert sum(observation.measures.commit_seconds.counts) == 2
    observation.on_raft_event("digests_differ")
    observation.on_raft_event("snapshot_installed")
    assert observation.measures.digest_mismatches == 1
    observation.note_term(9, own_vote=True)
    observation.note_term(9, own_vote=True)
    observation.note_term(10, own_vote=False)
    assert observation.measures.elections >= 1


def test_prometheus_can_parse_the_metrics() -> None:
    from tests.support.node.metrics import page

    families = {family.name: family for family in text_string_to_metric_families(page().decode())}
    assert families["watchword_sync_seconds"].type == "histogram"
    assert families["watchword_decisions"].type == "counter"
