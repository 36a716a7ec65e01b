"""The table of challenges limits how many are open, and neither their rate nor other clients."""

import random

import pytest

from cluster.state.challenges import challenge_ends
from cluster.state.challenges.commands import BeginChallenge, CancelChallenge
from cluster.state.challenges.records import ACCEPTANCE_TOLD_MS, CHALLENGES
from cluster.state.core.records import Role
from cluster.state.core.results import Code
from cluster.state.users.records import Method
from tests.support.state.accounts import CLIENTS, Accounts
from tests.support.state.fixtures import reloaded

FRONTEND = CLIENTS[Role.FRONTEND]


@pytest.fixture(autouse=True)
def small_table(monkeypatch):
    monkeypatch.setattr(challenge_ends, "CHALLENGES_MAX", 40)
    monkeypatch.setattr(challenge_ends, "EARLIER_CHALLENGES_MAX", 40)
    monkeypatch.setattr(challenge_ends, "CROWDED", 4)


def text(cluster, number):
    user = f"user-{number}"
    cluster.take_leases()
    cluster.user(user, phone=f"+4930231251{number:02}", method="3", allowed="3")
    cluster.network.drawn = random.Random(number).getrandbits(120)
    command = BeginChallenge(user, bytes(16), Method.TEXT_MESSAGE)
    return cluster.run(command, client=FRONTEND, generated=cluster.network.facts(user))


@pytest.mark.parametrize(("version", "begun"), [(8, 40), (9, 60)])
def test_ended_challenges_make_room_but_open_and_recent_ones_stay(version, begun):
    cluster, keys = Accounts(version, text_valid_ms=540_000), []
    for number in range(60):
        if key := bytes.fromhex(text(cluster, number).token_id):
            keys.append(key)
            if number >= 5:
                cluster.ok(CancelChallenge(key), client=FRONTEND)
        recent = keys[-(ACCEPTANCE_TOLD_MS // 9_000 + 1) :]
        assert all(cluster.state.read(CHALLENGES, each) for each in (*keys[:5], *recent))
        cluster.now_ms += 9_000
        if number == 30:
            cluster.state = reloaded(cluster.state)
    assert len(keys) == begun


def test_one_front_end_leaves_a_quarter_of_the_table():
    cluster = Accounts()
    results = [text(cluster, number) for number in range(31)]
    assert [each.code for each in results] == [Code.OK] * 30 + [Code.FAILED_PRECONDITION]
    cluster.state = reloaded(cluster.state)
    assert text(cluster, 31).field == "challenges_max"
    cluster.set_pin("user-31")
    assert cluster.begin("user-31", method=Method.TEXT_MESSAGE, pin_right=True).token_id, "another client has no room"
