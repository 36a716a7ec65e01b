"""Calls and texts on the page that Microsoft sends people to."""

import re
from dataclasses import replace
from html import unescape
from pathlib import Path

import httpx
import pytest

from frontends.web import second_factor
from tests.support.web.entra import form_in
from tests.support.web.entra_service import CODE, OPTIONS, Entra, entra
from tests.support.web.in_process import OTHER_SITE, OWN, FakeCluster
from tests.support.web.phones import ACCEPTED, ASKS, RINGS, calling, wait_for_phone
from watchword import errors
from watchword.challenge import Challenge
from watchword.verification import Verification

ENDED = replace(RINGS, decision="REJECT", advice="TRY_AGAIN")


def wait(site: Entra, page: str, headers: dict[str, str] = OWN) -> httpx.Response:
    return wait_for_phone(site.web, page, headers)


def method_of(site: Entra, page: str) -> str:
    (method,) = site.claims(form_in(page)[1]["id_token"])["amr"]
    return str(method)


def test_a_call(tmp_path: Path) -> None:
    """Another web program tells its end, with one token for everybody who asks."""
    site = calling(tmp_path)
    page = site.ask().text
    assert "Answer the call to …4711, and follow its instructions." in page
    other = entra(tmp_path, site.web.cluster)
    waiting = wait(other, page)
    assert (waiting.status_code, "Answer the call to …4711" in waiting.text) == (202, True)
    site.web.cluster.challenge = ACCEPTED
    ends = [wait(each, waiting.text).text for each in (site, other)]
    ends.append(site.answer(form_in(page)[1], way="WAIT").text)  # the button
    assert {method_of(site, each) for each in ends} == {"tel"}
    assert len({form_in(each)[1]["id_token"] for each in ends}) == 1
    assert len(site.web.cluster.begun) == 1
    assert "4711" not in site.web.log.getvalue()


def test_the_same_question_twice_is_one_call(tmp_path: Path) -> None:
    """A browser sends Microsoft's form again if somebody reloads the page. Another sign-in is another call."""
    site = calling(tmp_path)
    site.ask()
    site.web.post("/entra/authorize", site.asked, OTHER_SITE)
    site.ask()
    first, again, other = site.web.cluster.begun
    assert first == again
    assert first != other


def test_a_number_on_the_screen(tmp_path: Path) -> None:
    page = calling(tmp_path, replace(RINGS, number="42")).ask().text
    assert '<p class="number">42</p>' in page


def test_the_backup_phone_rings(tmp_path: Path) -> None:
    site = calling(tmp_path)
    page = site.ask().text
    site.web.cluster.challenge = replace(RINGS, where="…0815", attempt=2)
    waiting = wait(site, page)
    assert (waiting.status_code, "Answer the call to …0815" in waiting.text) == (200, True)


def test_after_a_call_without_hash_there_are_other_ways(tmp_path: Path) -> None:
    site = calling(tmp_path)
    page = site.ask().text
    site.web.cluster.challenge = ENDED
    ended = wait(site, page).text
    assert "The call wasn’t confirmed" in ended
    assert re.findall('name="way" value="([A-Z_]+)"', ended) == ["CODE", "PHONE_CALL", "TEXT_MESSAGE", "FALLBACK"]
    _, fields = form_in(ended)
    site.web.cluster.challenge = RINGS
    assert "We’re calling you" in site.answer(fields, way="PHONE_CALL", code="").text
    (_, first), (_, second) = site.web.cluster.begun
    assert first != second, "the same session would get the end of the first call again"
    assert method_of(site, site.answer(fields, code=CODE).text) == "otp"


@pytest.mark.parametrize("pressed", [{"way": "CODE"}, {"not_me": "1"}])
def test_the_phone_stops_ringing(tmp_path: Path, pressed: dict[str, str]) -> None:
    site = calling(tmp_path)
    answer = site.answer(form_in(site.ask().text)[1], **pressed)
    assert answer.status_code == 200
    assert site.web.cluster.cancelled == ["c1"]


def test_the_app(tmp_path: Path) -> None:
    site = calling(tmp_path, ASKS)
    page = site.ask().text
    assert "Check your phone" in page
    assert '<p class="number">47</p>' in page
    assert re.findall('name="way" value="([A-Z_]+)"', page) == ["WAIT", "CODE", "PHONE_CALL", "FALLBACK"]
    assert wait(site, page).status_code == 202
    site.web.cluster.challenge = replace(ASKS, accepted=True, decision="ACCEPT")
    ends = [wait(site, page), site.answer(form_in(page)[1], way="WAIT")]
    assert [method_of(site, each.text) for each in ends] == ["pop", "pop"]


def test_after_a_no_in_the_app_there_are_other_ways(tmp_path: Path) -> None:
    """A code that is typed while the app asks ends the question. If nobody did so, it would count as ignored."""
    site = calling(tmp_path, ASKS)
    page = site.ask().text
    assert "Enter your PIN" not in site.answer(form_in(page)[1], way="CODE", code="").text
    assert not site.web.cluster.cancelled
    site.answer(form_in(page)[1], not_me="1")
    assert site.web.cluster.cancelled == ["c1"]
    site.web.cluster.challenge = replace(ASKS, decision="REJECT", advice="TRY_AGAIN")
    ended = wait(site, page).text
    assert "The sign-in wasn’t approved" in ended
    assert re.findall('name="way" value="([A-Z_]+)"', ended) == ["APP", "CODE", "PHONE_CALL", "FALLBACK"]


def test_a_pin_before_the_app(tmp_path: Path) -> None:
    site = calling(tmp_path, replace(ENDED, method="APP", advice="ASK_PIN", others=()))
    page = site.ask().text
    assert "Next, you’ll approve the sign-in in the Watchword app." in page
    site.web.cluster.challenge = ASKS
    assert "Check your phone" in site.answer(form_in(page)[1], way="APP", pin="2468").text
    assert site.web.cluster.ways == [("", ""), ("APP", "2468")]


def test_a_text(tmp_path: Path) -> None:
    """It may need a PIN first."""
    site = calling(tmp_path, replace(ENDED, method="TEXT_MESSAGE", advice="ASK_PIN", others=("PHONE_CALL",)))
    asked = site.ask().text
    assert "Enter your PIN" in asked
    site.web.cluster.challenge = replace(RINGS, decision="CHALLENGE", method="TEXT_MESSAGE", others=("OATH_TOKEN",))
    texted = site.answer(form_in(asked)[1], way="TEXT_MESSAGE", pin="24 68").text
    assert site.web.cluster.ways == [("", ""), ("TEXT_MESSAGE", "2468")]
    assert "We texted a code to …4711" in texted
    site.web.cluster.accepted = Verification(
        accepted=True, reason="", advice="", token_id="text-message", method="TEXT_MESSAGE"
    )
    ends = [site.answer(form_in(texted)[1], code=CODE).text for _ in range(2)]
    assert [method_of(site, each) for each in ends] == ["sms", "sms"]


def test_after_a_wrong_texted_code_the_newest_message_is_recommended(tmp_path: Path) -> None:
    site = calling(tmp_path, replace(RINGS, decision="CHALLENGE", method="TEXT_MESSAGE"))
    page = site.ask().text
    advice = []
    for wrong in ("111111", "111112", "111113", "111114"):
        page = site.answer(form_in(page)[1], code=wrong).text
        advice.append(("newest text message" in page, "Contact your helpdesk" in page))
    assert advice == [(True, False)] * 3 + [(False, True)]


def test_a_text_may_be_answered(tmp_path: Path) -> None:
    """The page does not load itself again: the person may be typing the code."""
    texted = replace(RINGS, decision="CHALLENGE", method="TEXT_MESSAGE", reply=True)
    site = calling(tmp_path, texted)
    page = site.ask().text
    assert "http-equiv" not in page
    (address,) = re.findall(r'data-wait="([^"]+)"', page)
    assert site.web.client.get(unescape(address), headers=OWN).status_code == 202
    site.web.cluster.challenge = replace(texted, accepted=True, decision="ACCEPT")
    ends = [site.web.client.get(unescape(address), headers=OWN), site.answer(form_in(page)[1], way="WAIT", code="")]
    assert [method_of(site, each.text) for each in ends] == ["sms", "sms"]


def test_who_prefers_codes_may_choose_the_phone(tmp_path: Path) -> None:
    by_code = Challenge(accepted=False, decision="CHALLENGE", method="OATH_TOKEN", others=("PHONE_CALL",))
    site = calling(tmp_path, by_code)
    page = site.ask().text
    assert "Enter the code from your authenticator app" in page
    site.web.cluster.challenge = RINGS
    assert "We’re calling you" in site.answer(form_in(page)[1], way="PHONE_CALL", code="").text
    assert site.web.cluster.ways == [("", ""), ("PHONE_CALL", "")]


def test_microsoft_may_want_codes_only(tmp_path: Path) -> None:
    site = calling(tmp_path)
    claims = '{"id_token": {"acr": {"values": ["possession"]}, "amr": {"values": ["otp", "fido"]}}}'
    page = site.page(claims=claims)
    assert site.web.cluster.begun == []
    site.answer(page, way="PHONE_CALL", code="")
    assert site.web.cluster.begun == []


def test_only_our_own_page_asks_for_the_end(tmp_path: Path) -> None:
    site = calling(tmp_path)
    page = site.ask().text
    site.web.cluster.challenge = ACCEPTED
    assert wait(site, page, {"sec-fetch-site": "cross-site"}).status_code == 405
    assert site.web.client.get("/entra/answer").status_code == 405


def test_without_the_cluster_the_page_waits(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(second_factor, "PAUSE_S", 0)
    site = calling(tmp_path)
    page = site.ask().text
    site.web.cluster.fails = errors.NoQuorum("no majority")
    assert wait(site, page).status_code == 202
    monkeypatch.setattr(site.web.cluster, "find_account", FakeCluster().find_account)  # only the call fails
    assert "Enter the code from your authenticator app" in site.ask().text
    site.web.cluster.fails = None
    site.web.cluster.challenge = ACCEPTED
    assert method_of(site, wait(site, page).text) == "tel"


def test_after_several_wrong_codes_the_helpdesk_is_named(tmp_path: Path) -> None:
    """The page looks the same for a person who is locked out, and for one whom the cluster does not know."""
    site = entra(tmp_path)
    page = site.page()
    said = []
    for wrong in ("111111", "111112", "111113", "111114"):
        answer = site.answer(page, code=wrong).text
        said.append("Contact your helpdesk" in answer)
        _, page = form_in(answer)
    assert said == [False, False, False, True]


def test_only_allowed_methods_are_offered_and_started(tmp_path: Path) -> None:
    options = OPTIONS.replace("[entra]", '[entra]\nmethods = ["app", "code"]')
    site = entra(tmp_path, FakeCluster(challenge=ASKS), options=options)
    first = site.ask().text
    assert ("Approve in the Watchword app" in first, "Call me" in first) == (True, False)
    assert "does not accept" in site.answer(form_in(first)[1], way="PHONE_CALL").text
    assert site.web.cluster.begun == []
    asking = site.answer(form_in(first)[1], way="APP").text
    assert "Call me" not in asking
    site.web.cluster.challenge = ACCEPTED
    assert "does not accept" in wait(site, asking).text
    site.web.cluster.challenge = replace(ACCEPTED, method="APP")
    assert method_of(site, wait(site, asking).text) == "pop"
