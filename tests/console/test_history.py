"""The dashboard and the searches for sign-ins and changes, with the real services and a real audit trail."""

# ruff: noqa: F811 - `desk` is a fixture

import html
import re
from datetime import datetime
from itertools import pairwise
from typing import Any
from zoneinfo import ZoneInfo

import pytest

from cluster.node.events.trail import Trail
from cluster.services.staff import history
from frontends.console import change_labels, charts, trail_search
from frontends.console.clock import Clock
from tests.console.trail import follow, rows_of, sheet_of, trail  # noqa: F401 - a fixture
from tests.support.console.desk import RULES, Desk, desk, text_of  # noqa: F401 - a fixture
from tests.support.rules.directory import Connector
from tests.support.rules.examples import known, rule
from tests.support.rules.organization import DAY_MS, WRONG
from watchword import errors
from watchword.v1 import console_pb2 as console
from watchword.v1.first_factor_pb2 import RefusedSignIn


async def sign_in_again(desk: Desk) -> None:
    await desk.post("/passkey", passkey=await desk.cluster.signed(desk.passkey, "console"))


async def test_wrong_passwords_and_the_wait_are_shown_everywhere(desk: Desk, trail: Trail, capsys: Any) -> None:
    cluster = desk.cluster
    await (await Connector.of(cluster)).put("ben", "1")
    await cluster.add("ben")
    for number in range(cluster.node.state.settings.directory_lockout_threshold):
        await cluster.frontend.reserve_password_try("ben", "1", request_id=str(number))
    wrong = RefusedSignIn(cause="wrong_password", user_id="ben", application="wiki", address="192.0.2.7", count=3)
    await cluster.frontend.record_refusals([wrong])
    page, row = await desk.get("/person?user=ben"), "wiki 192.0.2.7 failed incorrect password (attempts: 3)"
    assert await cluster.command("user", "show", "ben") == 0
    printed = capsys.readouterr().out
    for text in (text_of(page), " ".join(printed.split())):
        assert re.search("No password tries left until .*Incorrect passwords: 3.*wiki, from 192.0.2.7", text)
    assert "watchword user unlock ben" in printed
    assert "WRONG_PASSWORD (3)" in printed
    assert row in text_of(page)
    assert row in rows_of(await desk.get("/sign-ins?user=ben&answer=refused"))[0]
    assert "Failed 3 " in text_of(await desk.get("?days=1"))
    assert 'value="unlock"' in page.text
    await desk.send(page, "/person/do", do="unlock")
    assert "No password tries" not in text_of(await desk.get("/person?user=ben"))


async def test_figures_lead_to_their_rows_and_sign_ins_are_found(desk: Desk, trail: Trail) -> None:
    cluster, frontend = desk.cluster, desk.cluster.frontend
    await cluster.apply(rule('applications = ["kiosk"]', 'action = "skip"', name="Kiosk") + known("vpn", "=Wiki"))
    await cluster.add("ben", token=False)
    passkey, token_id = await cluster.add_passkey(await cluster.session_by_link("ben"))
    cluster.node.now_ms += DAY_MS + -cluster.node.now_ms % DAY_MS + DAY_MS // 2
    for days in (15, 4, 1):
        await frontend.verify("anna", cluster.code("anna"), application="VPN", address="192.0.2.7")
        await frontend.verify("anna", WRONG, application="vpn", address="2001:db8::7")
        await frontend.verify("nobody", WRONG)
        await frontend.verify("ben", passkey=await cluster.signed(passkey), application="=Wiki")
        await cluster.assess("anna", "kiosk")
        cluster.node.now_ms += days * DAY_MS
    await cluster.operator.delete_token(token_id)
    await sign_in_again(desk)

    for days, failed, passkeys in ((1, 0, 1), (7, 4, 3)):
        page = await desk.get(f"?days={days}")
        assert f"Failed {failed} " in text_of(page)
        assert f"With a passkey: {passkeys} " in text_of(page)
        assert len(rows_of(await follow(desk, page, "Phishing-resistant"))) == passkeys, "even of a deleted passkey"
    assert "Users enrolled 66% Not enrolled yet: 1" in text_of(page)
    figures = re.findall(r'href="(/console/sign-ins\?[^"]+)">(?:\w+ <strong[^>]*>)?([1-9]\d*)<', page.text)
    assert len(figures) > 12
    for link, number in figures:
        assert len(rows_of(await desk.browser.get(html.unescape(link)))) == int(number), link
    month = await desk.get("?days=30")
    assert "Failed 6 " in text_of(month)
    assert "There are no figures from before" in text_of(month)
    assert rows_of(month)[-1].endswith("unknown")

    yesterday = await follow(desk, await desk.get("/sign-ins?user=Anna&answer=refused"), "Yesterday")
    (row,) = rows_of(yesterday)
    assert re.fullmatch("yesterday, 12:.* anna vpn 2001:db8::7 failed incorrect code", row)
    (cells,) = sheet_of(await follow(desk, yesterday, "Export"))
    assert (cells[1], cells[7]) == ("anna", "2001:db8::7")
    assert len(rows_of(await desk.get("/sign-ins?address=2001:DB8:0::7"))) == 3
    for wrong in ("first=x", "last=9999-12-31", "first=2026-02-02&last=2026-02-01", "method=99", "page=?"):
        assert trail_search.INVALID in text_of(await desk.get(f"/sign-ins?{wrong}"))


async def test_the_history_of_a_rule_says_who_changed_what(desk: Desk, trail: Trail) -> None:
    await desk.cluster.apply_unchecked(RULES)
    await desk.cluster.apply_unchecked(RULES.replace('["administrators"]', '["board"]'))
    preview = await desk.get("/rules/move?revision=2&rule=1&to=2")
    await desk.send(preview, re.findall('method="post" action="/console(/rules[^"]*)"', preview.text)[0])
    page = await follow(desk, await desk.get("/rules"), 'History<span class="unseen"> Administrators')
    result = "Result: Require a second factor Allowed methods: Passkey, Code"
    assert [row.partition("Rule ")[2] for row in rows_of(page)] == [
        "changed Administrators Position: 1 → 2 olga console 192.0.2.1",
        "changed Administrators Groups: administrators → board operator certificate",
        f"added Administrators Groups: administrators {result} Position: 1 operator certificate",
    ]
    assert sheet_of(await follow(desk, page, "Export"))[0][1:4] == ("person/olga", "192.0.2.1", "Rule changed")
    await desk.cluster.apply("")
    await desk.cluster.operator.disable_user("anna")
    await desk.cluster.verify("anna", "campus")
    searches = {"by=Olga": 3, "address=192.0.2.1": 3, "application=Campus": 3, "user=anna": 1, "kind=users": 1}
    for query, count in {**searches, "kind=rule_removed": 2, "last=2020-01-01": 0}.items():
        assert len(rows_of(await desk.get(f"/audit?{query}"))) == count, query
    with pytest.raises(errors.NotAllowed):
        await desk.cluster.role("helpdesk").list_changes(console.ListChangesRequest())

    console_client = desk.cluster.role("console")
    proof = await desk.cluster.signed(desk.passkey, "console")
    second = await console_client.sign_in_staff(passkey=proof, address="192.0.2.2")
    await console_client.with_session(second.session).enable_user("anna")
    assert rows_of(await desk.get("/audit?user=anna"))[0].endswith("olga console"), "the address is not guessed"


async def test_pages_and_exports_say_what_is_missing(desk: Desk, trail: Trail, monkeypatch: pytest.MonkeyPatch) -> None:
    for _ in range(3):
        await desk.cluster.verify("anna", "vpn")
    monkeypatch.setattr(trail_search, "ROWS_MAX", 2)
    assert sheet_of(await desk.get("/sign-ins/table"))[2][0].startswith("Only the latest 2 ")
    assert "No entries match" in text_of(await desk.get("/sign-ins?user=olga&answer=refused"))
    trail.note_gap(0, 10_000, "a snapshot")
    for path in ("/sign-ins", "/audit"):
        text, file = (
            text_of(await desk.get(f"{path}?user=olga&address=::1")),
            await desk.get(f"{path}/table?user=olga&address=::1"),
        )
        assert "may be missing" in text, "the gap is reported"
        assert "No entries match" not in text
        assert "may be missing" in sheet_of(file)[0][0]
        assert "incomplete" in file.headers["content-disposition"]


@pytest.mark.parametrize(("zone", "hours"), [("Europe/Berlin", {24, 25}), ("Asia/Kolkata", {24})])
def test_days_are_those_of_the_reader(zone: str, hours: set[int]) -> None:
    clock = Clock(ZoneInfo(zone), datetime(2026, 10, 27, 9, tzinfo=ZoneInfo(zone)))
    edges = charts.edges_of(7, clock)
    assert [(clock.at(each).day, clock.at(each).hour, each % charts.HOUR_MS) for each in edges] == [
        (day, 0, 0) for day in range(21, 29)
    ]
    assert {(until - since) / charts.HOUR_MS for since, until in pairwise(edges)} == hours


def test_each_category_has_a_label_and_no_sign_in_is_a_change() -> None:
    assert history.SIGN_INS.isdisjoint(history.OF_ONE_USER)
    assert change_labels.KINDS.keys() == change_labels.CATEGORIES.keys()
