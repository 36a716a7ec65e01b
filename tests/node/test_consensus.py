"""The consensus of a single node with real files and sockets, and how each kind of failure stops it."""

import asyncio
import errno
import os
from collections.abc import AsyncIterator
from dataclasses import replace
from pathlib import Path

import pytest

from cluster.services.core.node_interfaces import Unavailable, UnavailableCause
from cluster.state.core.results import Code
from datastore.errors import StorageFailed
from tests.node.endpoints import until
from tests.node.lone import BARRIER, Lone
from tests.support.node.directories import make_cluster, opened


@pytest.fixture
async def lone(tmp_path: Path) -> AsyncIterator[Lone]:
    lone = Lone(make_cluster(tmp_path, nodes=1)[0])
    yield lone
    await lone.consensus.close()


async def test_a_single_node_elects_itself_and_answers(lone: Lone) -> None:
    await until(lone.views.is_ready)
    result = await lone.proposing.propose(BARRIER, 5.0)
    assert result.code is Code.OK
    assert lone.failures == []


async def test_the_data_file_of_a_stopped_node_has_its_state(tmp_path: Path) -> None:
    directory = make_cluster(tmp_path, nodes=1)[0]
    for _ in range(2):
        lone = Lone(directory)
        await until(lone.views.is_ready)
        await asyncio.gather(*(lone.proposing.propose(BARRIER, 5.0) for _ in range(50)))
        assert lone.consensus.write_data_file()
        await lone.consensus.finish_data_file()
        at = lone.consensus.data_files.current.position  # the node may have proposed a report since then
        await lone.consensus.close()
        again = opened(directory)
        assert (again.state.position.index, again.state.running_digest) == (at.index, at.running_digest)
        again.journal.close()


async def test_a_node_that_lags_refuses_commands_at_once(lone: Lone, monkeypatch: pytest.MonkeyPatch) -> None:
    """It could answer only after it has caught up. The node's own commands are still proposed."""
    await until(lone.views.is_ready)
    monkeypatch.setattr(lone.consensus.engine, "is_behind", lambda: True)
    own = lone.consensus.proposer.unanswered
    with pytest.raises(Unavailable) as raised:
        await lone.proposing.propose(BARRIER, 5.0)
    assert raised.value.cause is UnavailableCause.CATCHING_UP
    assert lone.consensus.proposer.unanswered == own
    lost = replace(lone.consensus.engine.status(), quorum=False)
    monkeypatch.setattr(lone.consensus.engine, "status", lambda: lost)
    with pytest.raises(Unavailable) as raised:
        await lone.proposing.propose(BARRIER, 5.0)
    assert raised.value.cause is UnavailableCause.NO_QUORUM


async def test_a_node_is_not_ready_while_the_log_is_ahead_of_its_clock(
    lone: Lone, monkeypatch: pytest.MonkeyPatch
) -> None:
    await until(lone.views.is_ready)
    behind_ms = lone.consensus.state.position.stamp_ms - 3_600_000
    monkeypatch.setattr(type(lone.consensus.clock), "wall_ms", lambda _clock: behind_ms)
    assert not lone.views.is_ready()


async def test_a_node_out_of_service_hands_leadership_on(lone: Lone, monkeypatch: pytest.MonkeyPatch) -> None:
    """A leader manages members, keys and versions, which needs the current state."""
    await until(lone.views.is_ready)
    handed: list[str | None] = []
    monkeypatch.setattr(lone.consensus.members.driver, "request_transfer", handed.append)
    monkeypatch.setattr(type(lone.consensus.replica), "out_of_service", property(lambda _replica: True))
    await until(lambda: handed != [])
    assert set(handed) == {None}


async def stopped(lone: Lone, error: type[Exception]) -> None:
    """Check that the node has stopped: one failure was reported, and commands are refused."""
    assert [type(each) for each in lone.failures] == [error]
    assert not lone.views.is_ready()
    with pytest.raises(Unavailable) as raised:
        await lone.proposing.propose(BARRIER, 5.0)
    assert raised.value.cause is UnavailableCause.STOPPED
    await asyncio.sleep(0.05)
    assert len(lone.failures) == 1


async def test_hazard_17_a_failed_sync_stops_the_node_and_answers_waiting_callers(
    lone: Lone, monkeypatch: pytest.MonkeyPatch
) -> None:
    await until(lone.views.is_ready)

    def full(_: int) -> None:
        raise OSError(errno.ENOSPC, os.strerror(errno.ENOSPC))

    monkeypatch.setattr(os, "fdatasync", full)
    with pytest.raises(Unavailable) as raised:
        await lone.proposing.propose(BARRIER, 5.0)
    assert raised.value.cause is UnavailableCause.STOPPED
    await stopped(lone, StorageFailed)


async def test_a_failed_data_file_stops_the_node(lone: Lone, monkeypatch: pytest.MonkeyPatch) -> None:
    await until(lone.views.is_ready)
    await lone.proposing.propose(BARRIER, 5.0)

    def unwritable(*_: object, **__: object) -> int:
        raise OSError(errno.EIO, os.strerror(errno.EIO))

    monkeypatch.setattr("datastore.files.os.write", unwritable)
    assert lone.consensus.write_data_file()
    await until(lambda: bool(lone.failures))
    await stopped(lone, StorageFailed)


async def test_a_defect_in_the_engine_stops_the_node(lone: Lone, monkeypatch: pytest.MonkeyPatch) -> None:
    await until(lone.views.is_ready)

    def broken() -> None:
        raise ZeroDivisionError

    monkeypatch.setattr(lone.consensus.engine, "tick", broken)
    await until(lambda: bool(lone.failures))
    await stopped(lone, ZeroDivisionError)


async def test_a_cancelled_call_does_not_affect_others(lone: Lone) -> None:
    await until(lone.views.is_ready)
    gone = asyncio.create_task(lone.proposing.propose(BARRIER, 5.0))
    await asyncio.sleep(0)
    gone.cancel()
    assert (await lone.proposing.propose(BARRIER, 5.0)).code is Code.OK
    assert lone.failures == []


async def test_a_deadline_without_a_quorum_is_unavailable_in_time(tmp_path: Path) -> None:
    """The other two of three nodes do not run."""
    lone = Lone(make_cluster(tmp_path)[0])
    with pytest.raises(Unavailable) as raised:
        await lone.proposing.propose(BARRIER, 0.3)
    assert raised.value.cause is UnavailableCause.NO_QUORUM
    assert not lone.views.is_ready()
    await lone.consensus.close()
