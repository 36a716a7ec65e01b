"""Data files and backups yield only to sign-ins, and neither a stop nor readiness depends on their size."""

import asyncio
import threading
import time

import pytest

from cluster.node.pace import PAUSE_FACTOR, PAUSE_S_MAX, SIGN_INS_WITHIN_S, Pace
from cluster.state.core.codec import pack
from cluster.state.core.names import client_prefix
from cluster.state.core.records import Role
from cluster.state.genesis import build_joining_state
from cluster.state.sign_in.commands import Verify
from tests.node.endpoints import until
from tests.node.lone import BARRIER, Lone
from tests.support.node.directories import close, make_cluster, opened


def test_work_pauses_in_proportion_while_users_sign_in_and_otherwise_not_at_all():
    now_s, used_s, slept = 100.0, 0.0, []
    pace = Pace(lambda: now_s, lambda: used_s, slept.append)

    def work(seconds):
        nonlocal used_s
        used_s += seconds
        pace.pause()

    work(3)
    assert not slept, "an idle node has paused"
    pace.note_sign_in()
    for each in (0.001, 0.002, 3):
        work(each)
    now_s += SIGN_INS_WITHIN_S
    work(0.001)
    assert slept == pytest.approx([PAUSE_FACTOR * 0.001, PAUSE_FACTOR * 0.002, PAUSE_S_MAX])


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
