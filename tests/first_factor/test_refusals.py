"""Refusals by front ends reach the user's history, the audit trail and the dashboard, within limits."""

import asyncio

import pytest
from structlog.testing import CapturingLogger

from cluster.state.core.results import Reason
from cluster.state.sign_in import refusals, spraying, tallies
from cluster.state.sign_in.problems import Kind, Remedy, explain
from cluster.state.sign_in.records import ATTEMPTS, REFUSALS_KEPT
from frontends.console.sign_in_problems import WITH_DETAIL
from frontends.console.words import REASONS
from frontends.sign_in import refusals as recording
from tests.support.first_factor.wiki import CAFE, HOME
from tests.support.rules.directory import Connector
from tests.support.rules.organization import DAY_MS
from tests.support.web.in_process import FakeCluster
from watchword import errors
from watchword.v1.first_factor_pb2 import RefusedSignIn
from watchword.v1.settings_pb2 import Settings

HOUR_MS = DAY_MS // 24
LOST, FLOODED, LEAKED = "the refusal is not on record", "the flood has no limit", "a typed name was kept"


def note(recorder, user="anna", why="wrong_password", **details):
    recorder.note(why, user=user, **{"directory_id": "", "application": "wiki", "address": CAFE} | details)


async def refuse(org, *users, why="wrong_password", addresses=(CAFE,)):
    await org.frontend.record_refusals(
        [RefusedSignIn(cause=why, user_id=user, application="wiki", address=at) for user in users for at in addresses]
    )


def events(org, kind="sign_in_refused"):
    return [each for each in org.node.recorded if each.kind == kind]


async def history(org):
    attempts = (await org.operator.get_user("anna")).attempts
    return [(Reason(each.reason).name, each.count, each.client.address, each.note) for each in attempts]


@pytest.mark.parametrize("role", ["frontend", "portal", "console"])
async def test_refusals_are_counted_together_under_the_accounts_user(org, role):
    await (await Connector.of(org)).put("anna", "1")
    recorder = recording.Refusals(org.role(role))
    note(recorder, "Anna")
    note(recorder, "renamed", directory_id="1")
    note(recorder, why="a_later_cause", address=HOME)
    await recorder.flush()
    assert await history(org) == [("OTHER", 1, HOME, "a_later_cause"), ("WRONG_PASSWORD", 2, CAFE, "")], LOST
    assert [(each.user_id, each.application, each.count) for each in events(org)] == [
        ("anna", "wiki", 2),
        ("anna", "wiki", 1),
    ]


async def test_unknown_names_are_only_counted(org, monkeypatch):
    proposed, propose, recorder = [], org.node.propose, recording.Refusals(org.frontend)
    monkeypatch.setattr(org.node, "propose", lambda packed, *more: proposed.append(packed) or propose(packed, *more))
    for name in ("hunter2", "hunter2\0", "hunter2\ud800", "hunter2" * 10_000, ""):
        note(recorder, name)
    await recorder.flush()
    assert [b"hunter2" in each for each in proposed] == [False], LEAKED
    assert [(each.user_id, each.reason, each.count) for each in events(org)] == [("", Reason.UNKNOWN_USER, 5)]


async def test_the_largest_batch_is_accepted(org):
    recorder, long = recording.Refusals(org.frontend), "ä" * 500
    for number in range(65):
        note(recorder, f"{number:256}", long, directory_id="1" * 256, application=long, address=long)
    await recorder.flush()
    assert [each.count for each in events(org)] == [64, 1]


async def test_a_flood_displaces_nothing_and_is_still_counted(org):
    await org.add("anna")
    await org.verify("anna", "wiki")
    attempts = org.node.state.read(ATTEMPTS, b"anna")
    await refuse(org, "anna", why="password_expired")
    await refuse(org, "anna", addresses=[f"192.0.2.{each}" for each in range(60)])
    found = await history(org)
    assert org.node.state.read(ATTEMPTS, b"anna") == attempts
    assert [each[0] for each in found[REFUSALS_KEPT - 1 :]] == ["PASSWORD_EXPIRED", "ACCEPTED"], LOST
    assert [found[0], found[-3]] == [("WRONG_PASSWORD", 1, "192.0.2.59", ""), ("WRONG_PASSWORD", 52, "", "")]
    assert len(events(org)) == 1 + refusals.USER_EVENTS_MAX, FLOODED
    counts = {each.reason: each.number for each in tallies.list_for_hour(org.node.state, org.node.now_ms)}
    assert counts[Reason.WRONG_PASSWORD] == 60
    org.node.now_ms += HOUR_MS
    await refuse(org, "anna")
    assert len(events(org)) == 2 + refusals.USER_EVENTS_MAX


async def test_each_reason_has_its_own_hourly_limit_of_events(org, monkeypatch):
    monkeypatch.setattr(refusals, "EVENTS_MAX", 3)
    await org.add("anna")
    for _ in range(2):
        await refuse(org, "nobody", addresses=[f"192.0.2.{each}" for each in range(9)])
        await refuse(org, "anna")
        org.node.now_ms += HOUR_MS
    assert [each.user_id for each in events(org)] == ["", "", "", "anna"] * 2, FLOODED
    assert [each.subject for each in events(org, "refusals_limited")] == ["UNKNOWN_USER"] * 2


@pytest.mark.parametrize(("users", "percent"), [(3, 5), (1, 75)])
async def test_spraying_causes_one_alert_a_day(org, monkeypatch, users, percent):
    monkeypatch.setattr(spraying, "USERS_MIN", users)
    monkeypatch.setattr(spraying, "PERCENT_MIN", percent)
    for name in "abcd":
        await org.add(name)
    await refuse(org, "d")
    org.node.now_ms += HOUR_MS
    await refuse(org, "a", "b", "nobody", addresses=(CAFE, HOME))
    await org.verify("a", "wiki")
    await refuse(org, "c")
    assert not events(org, "password_spraying"), "a false alert"
    for later_ms, alerts in ((0, 1), (DAY_MS - 1, 1), (1, 2)):
        org.node.now_ms += later_ms
        await refuse(org, *"bcd")
        assert len(events(org, "password_spraying")) == alerts, "a false alert"


async def test_the_recorder_is_bounded_and_outlives_errors(monkeypatch):
    class Failing:
        async def record_refusals(self, refusals):
            batches.put_nowait([each.count for each in refusals])
            raise errors.FailedPrecondition("no", reason="LIMIT_REACHED", advice="")

    monkeypatch.setattr(recording, "WAITING_MAX", 2)
    monkeypatch.setattr(recording, "PAUSE_S", 0)
    batches, log = asyncio.Queue(), CapturingLogger()
    recorder = recording.Refusals(Failing(), log)
    for _ in range(2):
        for name in "abcdeab":
            note(recorder, name)
        assert await batches.get() == [2, 2]
    assert [each.kwargs["count"] for each in log.calls] == [3, 4] * 2


async def test_a_few_refusals_go_at_once_and_the_rest_together(monkeypatch):
    monkeypatch.setattr(recording, "PAUSE_S", 3600)
    recorder = recording.Refusals(cluster := FakeCluster())
    for _ in range(100):
        note(recorder)
        await asyncio.sleep(0)
    await recorder.flush()
    assert [each.count for each in cluster.refused_sign_ins] == [1, 1, 1, 1, 96], FLOODED


def problems(org):
    return explain(org.node.state, "anna", org.node.now_ms, str).problems


async def test_the_helpdesk_sees_why_until_when_and_what_ends_it(org):
    await org.operator.set_settings(Settings(directory_lockout_threshold=3))
    await (await Connector.of(org)).put("anna", "1")
    await org.add("anna")
    await org.frontend.verify("anna", org.code("anna"), address=HOME)
    for count, (address, detail) in enumerate(((CAFE, "unfamiliar"), (HOME, "")), 1):
        await org.frontend.reserve_password_try("anna", "1", request_id=address, user_address=address)
        await refuse(org, "anna", addresses=[address])
        await refuse(org, "anna", why="no_tries_left")
        wait, wrong = problems(org)
        assert (wait.kind, wait.detail, wait.until_ms) == (Kind.NO_PASSWORD_TRIES, detail, org.node.now_ms + HOUR_MS)
        assert (wrong.detail, wrong.times, wrong.at.address) == ("WRONG_PASSWORD", count, address)
    assert Remedy.UNLOCK in wait.remedies
    await org.operator.unlock_user("anna")
    assert problems(org) == (wrong,)
    await org.verify("anna", "wiki")
    assert problems(org) == ()


async def test_every_cause_is_explained_for_a_day(org):
    await org.add("anna")
    for cause, reason in refusals.REASON_OF.items():
        await refuse(org, "anna", why=cause)
        assert reason in REASONS
        assert len(problems(org)) == (f"REFUSED {reason.name}" in WITH_DETAIL), cause
        org.node.now_ms += DAY_MS + 1
