"""The audit trail says what changed and who changed it, and its searches say what they don't understand."""

import json
from pathlib import Path
from typing import Any

import pytest

from cluster.node.events.trail import Trail
from cluster.services import limits
from connectors.syslog.message import event_message
from tests.console.trail import follow, rows_of, sheet_of, trail
from tests.support.console.desk import SITE, Desk, desk, text_of
from tests.support.rules.organization import WRONG
from tools.site import changes
from watchword.v1 import console_pb2 as console
from watchword.v1.events_pb2 import ReadEventsRequest
from watchword.v1.settings_pb2 import OATH_PIN_REQUIRED, Settings
from watchword.v1.site_pb2 import EditableApplication

__all__ = ["desk", "trail"]

RULE = '[[rules]]\nname = "No contractors"\naction = "deny"\napplications = ["campus"]\n'


async def searched(desk: Desk, capsys: Any, *options: str) -> tuple[int, list[dict[str, Any]], str]:
    code = await desk.cluster.command("events", "search", "--json", *options)
    out, err = capsys.readouterr()
    return code, json.loads(out)["events"] if out else [], out + err


@pytest.mark.usefixtures("trail")
async def test_rules_settings_and_applications_have_old_and_new_values(desk: Desk, tmp_path: Path, capsys: Any) -> None:
    async def newest(kind: str) -> str:
        return rows_of(await desk.get(f"/audit?kind={kind}"))[0]

    await desk.cluster.apply(RULE + "report_only = true\n")
    await desk.cluster.apply(RULE + 'users = ["anna"]\nnetworks = ["192.0.2.0/24"]\nuntil = 2099-03-31\n')
    expected = "Users: not set → anna Networks: not set → 192.0.2.0/24 Last day: not set → 2099-03-31"
    assert f"{expected} Report only: on → off" in await newest("rule_changed")
    assert "Report only: on → off" in sheet_of(await desk.get("/audit/table?kind=rule_changed"))[0][7]

    revision, secret = (await desk.operator.get_site()).revision, ""
    for number, peer in enumerate(("203.0.113.1", "203.0.113.2")):
        wanted = EditableApplication(kind="radius", peers=[peer])
        secret = (await desk.operator.change_application("vpn", wanted, revision + number)).secret or secret
    assert "vpn addresses: 203.0.113.1 → 203.0.113.2 operator" in await newest("application_changed")
    file = SITE.replace('"accept"', '"reject"\nattributes = {Filter-Id = "hunter2"}')
    await changes.activate(desk.operator, file, revision + 2)
    assert "on_unavailable: accept → reject" in (row := await newest("application_applied"))
    assert "attributes: not set → Filter-Id = [withheld]" in row
    assert "addresses: 203.0.113.2" in await newest("application_dropped")
    assert "Application saved" in rows_of(await desk.get("/audit?application=campus"))[0]

    await desk.operator.set_settings(Settings(lockout_duration_ms=60_000, oath_pin=OATH_PIN_REQUIRED))
    rows = " ".join(rows_of(await desk.get("/audit?kind=settings_changed")))
    assert ("Lockout duration: 15 min → 1 min" in rows, "PIN before the code: off → required" in rows) == (True, True)
    _, (event,), _ = await searched(desk, capsys, "--subject", "oath_pin=required")
    assert event["changes"] == [
        {"field": "oath_pin", "old": ["off"], "new": ["required"], "unchanged": 0, "omitted": 0}
    ]

    stored = "".join(each.read_text() for each in (tmp_path / "events").iterdir())
    assert [each for each in (secret, "hunter2", "anna") if each in stored] == []
    (changed,) = (await desk.operator.list_changes(console.ListChangesRequest(kinds=["rule_changed"]))).changes
    assert [b"anna" in event_message(changed, "host", names=each) for each in (True, False)] == [True, False]


@pytest.mark.usefixtures("trail")
async def test_large_events_are_divided_among_responses(desk: Desk, monkeypatch: pytest.MonkeyPatch) -> None:
    await desk.cluster.apply("".join(RULE.replace("No contractors", str(each)) for each in range(9)))
    monkeypatch.setattr(limits, "MESSAGE_SENT_BYTES_MAX", 2_000)
    responses = [each async for each in desk.operator.read_events(ReadEventsRequest(kinds=["rule_added"]))]
    assert (len(responses) > 1, sum(len(each.events) for each in responses)) == (True, 9)
    first = await desk.operator.list_changes(console.ListChangesRequest(kinds=["rule_added"]))
    assert (len(first.changes) < 9, len(sheet_of(await desk.get("/audit/table?kind=rule_added")))) == (True, 9)


@pytest.mark.usefixtures("trail")
async def test_an_enrollment_names_the_user_who_enrolled(desk: Desk) -> None:
    await desk.cluster.add("alex", token=False)
    _, token_id = await desk.cluster.add_passkey(await desk.cluster.session_by_link("alex"))
    await desk.operator.delete_token(token_id)
    rows = rows_of(await desk.get("/audit?user=alex"))
    assert rows[0].endswith("Device deleted alex operator certificate")
    assert rows[1].endswith("Device added alex alex self-service")
    assert rows_of(await desk.get("/audit?by=alex")) == rows[1:3]
    assert sheet_of(await desk.get("/audit/table?by=alex"))[0][1] == "person/alex"


async def test_searches_take_names_addresses_and_networks(desk: Desk, trail: Trail, capsys: Any) -> None:
    users = {"maria.rossi": "Maria Rossi", "jo1": "Jo Lee", "jo2": "Jo Lee", "left": "Gone Away"}
    for number, (name, shown) in enumerate(users.items()):
        await desk.cluster.add(name, display_name=shown, mail=f"{number}@example.org")
        await desk.cluster.frontend.verify(name, WRONG, application="campus", address=f"192.0.{number}.7")
    await desk.cluster.frontend.verify("anna", WRONG, address="::ffff:192.0.0.9")
    await desk.cluster.frontend.verify("stranger", WRONG, address="00-11-22-33-44-55")
    await desk.operator.delete_user("left")
    counts = {("user", each): 1 for each in ("maria  ROSSI", "0@Example.org", "left", "stranger")}
    counts |= {("address", "192.0.0.0/23"): 3, ("address", "192.0.0.7/24"): 2, ("address", "00-11-22-33-44-55"): 1}
    for (field, text), count in counts.items():
        assert len(rows_of(await desk.get(f"/sign-ins?{field}={text}"))) == count, text
        _, events, _ = await searched(desk, capsys, f"--{field}", text, "--kind", "verify")
        assert len(events) == count, text
    for query, said in {
        "user=Jo Lee": "Several users match “Jo Lee”",
        "user=Rossi": "No user has the name or email address “Rossi”",
        "user=Gone Away": "For a deleted user, enter the user name",
        "address=192.0.2": "“192.0.2” is neither an IP address nor a network",
        "application=campsu": "No application is called “campsu”",
    }.items():
        for path in ("/sign-ins", "/audit"):
            assert said in text_of(page := await desk.get(f"{path}?{query}"))
            assert "No entries match" not in page.text
        assert said in sheet_of(await desk.get(f"/sign-ins/table?{query}"))[0][0]
    assert len(rows_of(await follow(desk, await desk.get("/sign-ins?user=Rossi"), "<bdi>Maria Rossi"))) == 1
    assert "No entries match" in text_of(await desk.get("/sign-ins?address=10.0.0.0/8&user=Maria Rossi"))
    for options, code, said in (
        (("--user", "Jo Lee"), 1, "several users are called Jo Lee"),
        (("--user", "Rossi"), 0, "no user has the name or email address Rossi"),
        (("--address", "192.0.2"), 0, "neither an IP address nor a network"),
    ):
        found = await searched(desk, capsys, *options)
        assert (found[0], said in found[2]) == (code, True), found
