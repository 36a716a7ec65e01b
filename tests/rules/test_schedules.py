"""Weekdays and hours in rules, and the other things that a rule can say from command version 8 on."""

from datetime import datetime
from pathlib import Path
from random import Random
from zoneinfo import ZoneInfo

import msgspec
import pytest

from cluster.services.errors import CallError
from cluster.services.rules import time_zones
from cluster.services.rules.rule_file import rules_in
from cluster.state.rules import revisions
from tests.support.rules.directory import Connector
from tests.support.rules.examples import rule
from tests.support.rules.organization import DAY_MS, Organization
from tests.support.state.fixtures import reloaded
from watchword.v1.administration_pb2 import ROLE_OPERATOR

HOUR_MS = 3_600_000
TOKYO = 'time_zone = "Asia/Tokyo"'  # nine hours ahead of UTC
OTHERS = rule('applications = ["vpn", "console"]', 'action = "deny"', name="Others")
DAYTIME = rule('applications = ["vpn", "console"]', 'hours = ["09:00-17:00"]', TOKYO) + OTHERS
LONG_GROUP = "cn=" + "ä" * 1_021


@pytest.mark.parametrize("zone", ["America/New_York", "Australia/Lord_Howe", "Africa/Casablanca", "Asia/Kathmandu"])
def test_a_schedule_follows_the_local_clock(zone: str) -> None:
    text = rule('weekdays = ["Sat-mon", "wednesday"]', 'hours = ["8:00-12:15", "22:00-02:30"]', f'time_zone = "{zone}"')
    schedule, random = rules_in(text.encode())[0].schedule, Random(zone)
    assert schedule is not None
    changes = [since + step for since, _ in schedule.offsets[1:] for step in (-1, 0)]
    for minute in changes + [random.randrange(30_000_000, 55_000_000) for _ in range(3_000)]:
        local = datetime.fromtimestamp(minute * 60, ZoneInfo(zone))
        clock, today, yesterday = f"{local:%H:%M}", local.weekday(), (local.weekday() - 1) % 7
        is_open = not ("02:30" <= clock < "08:00" or "12:15" <= clock < "22:00")
        expected = is_open and (yesterday if clock < "02:30" else today) in {5, 6, 0, 2}
        assert schedule.includes(minute * 60_000 + 59_999) == expected, local


async def test_a_rule_applies_only_within_its_hours(org: Organization) -> None:
    await org.add("anna")
    await org.operator.set_user_role("anna", ROLE_OPERATOR)
    org.node.now_ms = (org.node.now_ms // DAY_MS + 2) * DAY_MS - HOUR_MS
    assert not await org.warnings(DAYTIME, "never_matches")
    await org.apply(DAYTIME)
    match = (await org.operator.explain_rules("anna", "vpn")).matches[0]
    assert (match.missed, match.schedule) == (["hours"], "daily 09:00-17:00 Asia/Tokyo")
    for hours, expected in ((0, "RULE_DENIED"), (1, "ACCEPTED"), (8, "RULE_DENIED")):
        org.node.now_ms += hours * HOUR_MS
        assert await org.verify("anna", "vpn") == expected


async def test_other_time_zone_data_counts_only_once_the_rules_are_applied_again(
    org: Organization, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    await org.add("anna")
    org.node.now_ms = (org.node.now_ms // DAY_MS + 1) * DAY_MS
    await org.apply(DAYTIME)
    monkeypatch.setattr(time_zones, "offsets_of", lambda _: ((0, 0),))
    org.node.state = reloaded(org.node.state)
    assert await org.verify("anna", "vpn") == "ACCEPTED"
    assert [each.kind for each in (await org.operator.get_rules()).warnings] == ["time_zone_changed"]
    (file := tmp_path / "rules.toml").write_text(DAYTIME)
    assert await org.command("rules", "apply", str(file), "--yes") == 0
    assert await org.verify("anna", "vpn") == "RULE_DENIED"


@pytest.mark.parametrize(
    ("lines", "words"),
    [
        (['hours = ["08:00-18:00"]'], "weekdays and hours need one"),
        ([TOKYO], "no effect without"),
        (['weekdays = ["mon"]', 'time_zone = "localtime"'], "not a known time zone"),
        (['weekdays = ["mon-"]', TOKYO], "not a weekday"),
        (['hours = ["08:00-08:00"]', TOKYO], "not a period"),
        (['hours = ["08:00-24:01"]', TOKYO], "not a period"),
        ([f'groups = ["{LONG_GROUP}a"]'], "1,024 characters"),
    ],
)
def test_a_wrong_value_is_refused_with_its_cause(lines: list[str], words: str) -> None:
    with pytest.raises(CallError, match=words):
        rules_in(rule(*lines).encode())


async def test_a_group_may_have_a_long_distinguished_name(org: Organization) -> None:
    await org.add("anna")
    await org.apply(rule(f'groups = ["{LONG_GROUP}"]', 'action = "skip"'))
    await (await Connector.of(org)).store_groups({"anna": [LONG_GROUP]}, [LONG_GROUP])
    assert (await org.assess("anna", "vpn")).accepted


def test_older_nodes_get_only_rules_that_they_can_read() -> None:
    assert len(msgspec.msgpack.decode(revisions.pack_rules(rules_in(OTHERS.encode())))[0]) == 11
    for text in (DAYTIME, rule(f'groups = ["{LONG_GROUP}"]')):
        assert [revisions.are_valid(rules_in(text.encode()), each) for each in (7, 8)] == [False, True]
