"""Data files and backups yield only to sign-ins, and neither a stop nor readiness depends on their size."""

import asyncio
import threading
import time

import pytest

from cluster.node.pace import PAUSE_FACTOR, PAUSE_S_MAX, QUIET_S, SIGN_INS_WITHIN_S, Pace, make_thread_clock
from cluster.state.core.codec import pack
from cluster.state.core.names import client_prefix
from cluster.state.core.records import Role
from cluster.state.genesis import build_joining_state
from cluster.state.sign_in.commands import Verify
from tests.node.endpoints import until
from tests.node.lone import BARRIER, Lone
from tests.support.node.directories import close, make_cluster, opened


class Worker:
    """A thread beside an event loop, which works for `loop_work_s` more seconds whenever it can."""

    def __init__(self):
        self.now_s = 100.0
        self.used_s = 0.0
        self.loop_used_s = 0.0
        self.loop_work_s = 0.0
        self.pace = Pace(lambda: self.now_s, lambda: self.loop_used_s, lambda: self.used_s, self._pass_time)

    def _pass_time(self, seconds):
        self.now_s += seconds
        done_s = min(seconds, self.loop_work_s)
        self.loop_work_s -= done_s
        self.loop_used_s += done_s

    def work(self, milliseconds):
        """Return the seconds that it has slept."""
        began_s = self.now_s
        for _ in range(milliseconds):
            self.used_s += 0.001
            self._pass_time(0.001)
            self.pace.pause()
        return round(self.now_s - began_s - milliseconds / 1000, 6)


def test_work_does_not_yield_to_other_calls():
    worker = Worker()
    worker.loop_work_s = 10.0
    assert worker.work(1000) == 0, "an idle node has paused"
    worker.pace.note_sign_ins(1)
    worker.now_s += SIGN_INS_WITHIN_S
    assert worker.work(1000) == 0


def test_work_yields_during_a_sign_in_and_not_afterward():
    worker = Worker()
    worker.pace.note_sign_ins(1)
    assert worker.work(1000) == 0, "it has paused for a sign-in that was over"
    worker.loop_work_s = 0.011
    assert worker.work(1) == pytest.approx(0.010 + QUIET_S), "it has not slept until the loop was quiet"
    assert worker.work(1000) == 0


def test_under_overload_work_takes_a_quarter_of_the_time():
    worker = Worker()
    worker.pace.note_sign_ins(1)
    worker.work(1000)
    worker.loop_work_s = 10.0
    assert worker.work(1) == pytest.approx(PAUSE_S_MAX, abs=QUIET_S), "a quiet time has earned a long pause"
    assert worker.work(500) == pytest.approx(PAUSE_FACTOR * 0.5, rel=0.01)


@pytest.mark.parametrize(("a_second", "is_busy"), [(10, False), (20, True)])
@pytest.mark.parametrize("in_one_entry", [1, 10])
def test_a_node_is_busy_only_while_many_users_sign_in(a_second, is_busy, in_one_entry):
    worker = Worker()
    assert not worker.pace.is_busy
    for _ in range(30 * a_second // in_one_entry):
        worker.now_s += in_one_entry / a_second
        worker.pace.note_sign_ins(in_one_entry)
    assert worker.pace.is_busy == is_busy
    worker.now_s += SIGN_INS_WITHIN_S
    assert not worker.pace.is_busy


async def test_a_worker_reads_the_processor_time_of_the_loop_and_not_its_own():
    loop_time = make_thread_clock()
    before_s = time.thread_time()
    assert before_s <= await asyncio.to_thread(loop_time) <= time.thread_time()


async def test_a_sign_in_slows_the_work_down_and_other_entries_do_not(tmp_path):
    lone = Lone(make_cluster(tmp_path, nodes=1, roles=(Role.OPERATOR, Role.FRONTEND))[0])
    await until(lone.views.is_ready)
    await lone.proposing.propose(BARRIER, 5.0)
    before, client = (
        lone.consensus.pace.has_sign_ins,
        f"{client_prefix(lone.consensus.state.identity.cluster_id)}client/op",
    )
    await lone.proposing.propose(pack(Verify("anna", "123456"), request_id="1", client=client), 5.0)
    after = lone.consensus.pace.has_sign_ins
    await lone.consensus.close()
    assert (before, after) == (False, True)


async def test_a_stop_abandons_an_unfinished_data_file_and_loses_nothing(tmp_path, monkeypatch):
    writing = threading.Event()

    def pause(_pace):
        writing.set()
        while not lone.consensus.data_files._is_abandoned:
            time.sleep(0.001)

    monkeypatch.setattr(Pace, "pause", pause)
    lone = Lone(make_cluster(tmp_path, nodes=1)[0])
    await until(lone.views.is_ready)
    index = lone.consensus.state.position.index
    assert lone.consensus.write_data_file()
    await until(writing.is_set)
    await lone.consensus.close()
    await asyncio.sleep(0)
    assert [each.name for each in lone.directory.glob("mfa.data*")] == ["mfa.data"], "the stop has waited for the file"
    again = opened(lone.directory)
    close(again)
    assert again.data_file.position.index < index <= again.journal.last_index
    assert not lone.failures


async def test_a_node_without_its_data_is_not_ready_although_its_log_has_caught_up(tmp_path):
    lone = Lone(make_cluster(tmp_path, nodes=1)[0])
    await until(lone.views.is_ready)
    state = lone.consensus.state
    lone.consensus.replica.replace(build_joining_state(cluster=state.identity, members={}, root_certificate=b""))
    takes_calls = lone.views.is_ready() or lone.views.awaits_election()
    lone.consensus.replica.replace(state)
    await lone.consensus.close()
    assert not takes_calls, "an empty node is ready"
