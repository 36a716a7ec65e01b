"""Delayed phone numbers and lost text messages in the console and the commands, with the cluster's real services."""

import json

import pytest

from cluster.state.clients.records import LEASES
from frontends.console.notices import DONE, WRONG
from tests.support.console.desk import desk, text_of
from tests.support.portal.visitor import alert
from tests.support.rules.directory import Connector
from tools.users import enrollment
from watchword.v1 import errands_pb2 as errands
from watchword.v1 import people_pb2 as people
from watchword.v1.challenges_pb2 import OUTCOME_NO_LINE

__all__ = ["desk"]  # fixtures

OLD, NEW, OTHER = (f"+49171392001{digit}" for digit in range(3))
CONFIRM = "/person/confirm-phones"


@pytest.fixture
async def directory(desk):
    """It has replaced Ben's number OLD with NEW."""
    await desk.cluster.open_phones()
    connector = await Connector.of(desk.cluster)
    for number in (OLD, NEW):
        assert not await connector.put("ben", "1", phone=number, method=people.METHOD_TEXT_MESSAGE)
    return connector


async def former_numbers(desk):
    return list((await desk.operator.get_user("ben")).user.phone_delay.phones)


async def test_an_operator_confirms_the_numbers_that_the_page_has_shown(desk, directory):
    assert f"{CONFIRM}?user=ben" in (await desk.get("/person?user=ben")).text
    form = await desk.get(f"{CONFIRM}?user=ben")
    assert f"{OLD} After the change {NEW}" in text_of(form)
    await directory.put("ben", "1", phone=OTHER)
    refused = await desk.send(form, CONFIRM)
    assert alert(refused) == WRONG["changed_meanwhile"]
    assert await former_numbers(desk) == [OLD]

    assert f"After the change {OTHER}" in text_of(refused)
    confirmed = await desk.send(refused, CONFIRM)
    assert alert(confirmed) == DONE["phones_confirmed"]
    assert CONFIRM not in confirmed.text
    assert await former_numbers(desk) == []


async def test_a_removal_needs_no_confirmation(desk, directory):
    await directory.put("ben", "1", phone="")
    assert CONFIRM not in (await desk.get("/person?user=ben")).text
    assert await former_numbers(desk) == []


@pytest.mark.usefixtures("directory")
async def test_whatever_repeats_the_stored_number_says_that_the_delay_remains(desk, tmp_path, capsys):
    form = await desk.get("/person/change?user=ben")
    assert alert(await desk.send(form, "/person/change", phone=NEW)) == WRONG["phones_still_delayed"]
    form = await desk.get("/person/change?user=ben")
    assert alert(await desk.send(form, "/person/change", display_name="Ben")) == DONE["saved_but_delayed"]

    assert await desk.cluster.command("user", "set", "ben", "--phone", NEW) == 0
    said = capsys.readouterr().out
    assert said.startswith("ben has these values already\n")
    assert f"user confirm-phones ben {NEW}" in said

    (tmp_path / "users.csv").write_text(f"user,phone\nben,{NEW}\n")
    assert await desk.cluster.command("user", "import", str(tmp_path / "users.csv"), "--yes") == 0
    assert "an import doesn’t confirm it" in " ".join("".join(capsys.readouterr()).split())

    changes = [people.PersonChange(user_id=name, person=people.Person(phone=NEW)) for name in ("ben", "anna")]
    request = people.PutPeopleRequest(request_id="repeated", changes=changes)
    response = await desk.operator._call(lambda stubs: stubs.people.PutPeople, request)
    assert [result.phone_stays_delayed for result in response.results] == [True, False]
    assert await former_numbers(desk) == [OLD]


@pytest.mark.usefixtures("directory")
async def test_a_script_must_name_the_numbers_that_it_confirms(desk, capsys):
    assert await desk.cluster.command("user", "show", "ben") == 0
    assert f"watchword user confirm-phones ben {NEW}\n" in capsys.readouterr().out
    assert await desk.cluster.command("user", "show", "ben", "--json") == 0
    assert json.loads(capsys.readouterr().out)["phone_delay"]["phones"] == [OLD]
    for numbers in ((), (OTHER,), ("none",)):
        assert await desk.cluster.command("user", "confirm-phones", "ben", *numbers) != 0
    assert await former_numbers(desk) == [OLD]
    assert await desk.cluster.command("user", "confirm-phones", "ben", NEW) == 0
    assert await former_numbers(desk) == []


@pytest.mark.usefixtures("directory")
@pytest.mark.parametrize("agrees", [False, True])
async def test_a_terminal_shows_the_numbers_and_asks(desk, capsys, monkeypatch, agrees):
    monkeypatch.setattr(enrollment, "is_interactive", lambda: True)
    monkeypatch.setattr(enrollment, "ask_to_confirm", lambda *_, **__: agrees)
    assert await desk.cluster.command("user", "confirm-phones", "ben") == int(not agrees)
    assert f"{OLD}\nafter the change: {NEW}" in capsys.readouterr().err
    assert await former_numbers(desk) == ([] if agrees else [OLD])


@pytest.mark.usefixtures("directory")
async def test_the_page_says_where_a_code_went_that_nobody_entered_and_why_it_was_refused(desk):
    challenge = await desk.cluster.frontend.begin("ben", bytes(16))
    page = text_of(await desk.get("/person?user=ben"))
    assert f"A texted code has not been entered. Text message to {OLD}, " in page

    lease = people.HeldLease(name="texts", epoch=desk.cluster.node.state.read(LEASES, b"texts").epoch)
    job = errands.Errand(challenge_id=challenge.challenge_id, attempt=1)
    await desk.cluster.role("caller").report(lease, job, OUTCOME_NO_LINE, detail="HTTP 403")
    page = text_of(await desk.get("/person?user=ben"))
    assert f"The provider did not accept the last text message. Text message to {OLD}, " in page
    assert "Result: “HTTP 403”." in page


@pytest.mark.usefixtures("directory")
async def test_the_form_for_a_lost_phone_lists_both_numbers_and_release_names_each(desk):
    async def barred():
        return list((await desk.operator.get_user("ben")).user.barred_phones)

    form = await desk.get("/person/lost?user=ben")
    assert f"{OLD} Former number" in text_of(form)
    assert f"Where is the new number {NEW}?" in text_of(form)
    await desk.send(form, "/person/lost", **{"lost-phone": "no"})
    assert await barred() == [OLD]

    page = await desk.send(await desk.get("/person/lost?user=ben"), "/person/lost", **{"lost-phone": "on"})
    assert text_of(page).count(f"Release {OLD}") == text_of(page).count(f"Release {NEW}") == 1
    await desk.post("/person/do", do="release-phones", user="ben", token=NEW)
    assert await barred() == [OLD]
