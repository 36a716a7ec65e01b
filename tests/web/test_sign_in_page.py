"""What the sign-in page does with the cluster's answer to "what must this user do here?"."""

import re
import time
from pathlib import Path

import httpx
import pytest

from frontends.web.browsers import browser_name
from tests.support.oidc.flow import CODE, Flow, answer_in, oidc_files
from tests.support.oidc.pushed import CHECKED, claims
from tests.support.web.entra import form_in
from tests.support.web.entra_service import entra
from tests.support.web.in_process import FakeCluster, web
from tests.support.web.phones import ASKS
from tests.web.sign_in_page import arrive, cookies_of, flow_with, press
from watchword.access import Requirement

WEEK = Requirement(methods=frozenset({"CODE", "RECOVERY_CODE"}), remember_ms=7 * 86_400_000)


def heading(page: httpx.Response) -> str:
    return re.search("<h1>(.*)</h1>", page.text)[1]


def options(page: httpx.Response) -> list[str]:
    return re.findall('class="option" name="way" value="([A-Z_]+)"', page.text)


@pytest.mark.parametrize(
    ("methods", "last", "shown", "others"),
    [
        ({"CODE"}, "", "Enter your code", []),
        ({"PASSKEY"}, "", "Use a passkey to sign in", []),
        ({"CODE", "PASSKEY", "RECOVERY_CODE"}, "PASSKEY", "Use a passkey to sign in", ["CODE", "FALLBACK"]),
        ({"CODE", "PASSKEY"}, "CODE", "Enter your code", ["PASSKEY"]),
        ({"BYPASS"}, "", "Enter a recovery or bypass code", []),
    ],
)
def test_the_page_shows_the_last_method_and_offers_only_what_works(tmp_path, methods, last, shown, others) -> None:
    page = arrive(flow_with(tmp_path, Requirement(methods=frozenset(methods), last_method=last)))
    assert (heading(page), options(page), "Other options" in page.text) == (shown, others, bool(others))


def test_a_passkey_starts_by_itself_only_after_the_user_has_chosen_it(tmp_path: Path) -> None:
    flow = flow_with(tmp_path, Requirement(methods=frozenset({"CODE", "PASSKEY"}), last_method="PASSKEY"))
    page = arrive(flow)
    assert "data-start" not in page.text
    assert "data-start" in flow.answer(flow.answer(page, way="CODE"), way="PASSKEY").text


def test_after_an_approval_the_app_asks_first(tmp_path: Path) -> None:
    flow = flow_with(tmp_path, Requirement(methods=frozenset({"CODE", "APP"}), last_method="APP"))
    flow.web.cluster.challenge = ASKS
    page = arrive(flow)
    assert (heading(page), options(page), flow.web.cluster.ways) == ("Check your phone", ["CODE"], [("APP", "")])
    page = flow.answer(page, way="CODE")
    assert (heading(page), options(page)) == ("Enter your code", ["APP"])


@pytest.mark.parametrize("kind", ["ACCEPT", "DENY", "LOCKED", "NO_FACTOR", "ENROLL"])
def test_without_a_password_every_name_gets_the_same_page(tmp_path: Path, kind: str) -> None:
    flow = flow_with(tmp_path, Requirement(kind))
    page = flow.authorize()
    assert page.status_code == 200, "the page tells"
    assert (heading(page), options(page)) == ("Enter your code", ["PASSKEY", "FALLBACK"]), "the page tells"
    assert "didn’t work" in flow.answer(page, code="000000").text


def test_without_a_password_the_browser_knows_its_last_method(tmp_path: Path) -> None:
    flow = flow_with(tmp_path, Requirement())
    cookies = cookies_of(flow.answer(flow.authorize(), passkey=CODE))
    page = flow.web.client.get("/oidc/authorize", params=flow.question, headers=cookies)
    assert heading(page) == "Use a passkey to sign in"


@pytest.mark.parametrize(
    ("kind", "shown"),
    [
        ("DENY", "You don’t have access"),
        ("NO_FACTOR", "You need a sign-in method"),
        ("LOCKED", "Your account is temporarily locked"),
        ("EMAIL_LINK", "You haven’t set up two-step verification"),
        ("A_NEWER_KIND", "You don’t have access"),
    ],
)
def test_an_obstacle_is_explained_and_leads_back_without_a_token(tmp_path: Path, kind: str, shown: str) -> None:
    flow = flow_with(tmp_path, Requirement(kind))
    page = arrive(flow)
    assert heading(page) == heading(press(flow.web, page, "remember")) == shown
    assert answer_in(press(flow.web, page, "back"))["error"] == "access_denied"
    site = entra(tmp_path, flow.web.cluster)
    assert form_in(press(site.web, site.ask(), "back").text)[1].keys() == {"error", "state"}


def test_the_attempt_that_locks_the_account_says_until_when(tmp_path: Path) -> None:
    flow = flow_with(tmp_path, Requirement())
    page = arrive(flow)
    flow.web.cluster.requirement = Requirement("LOCKED", locked_until_ms=1_800_000_001_000)
    assert "locked until <time" in (locked := flow.answer(page, code="000000").text)
    assert "2027-01-15 08:01 UTC" in locked


def test_an_emailed_link_and_a_refused_one(tmp_path: Path) -> None:
    flow = flow_with(tmp_path, Requirement("EMAIL_LINK"))
    page = arrive(flow)
    assert "can’t give you a setup link" in press(flow.web, page, "enroll").text
    sent = press(flow.web, page, "email")
    assert heading(sent) == "Check your email"
    flow.web.cluster.requirement = Requirement()
    assert heading(press(flow.web, sent, "again")) == "Enter your code"


def test_a_long_request_from_microsoft_outlasts_the_enrollment(tmp_path: Path) -> None:
    site = entra(tmp_path, FakeCluster(codes={CODE}, requirement=Requirement("ENROLL")))
    left = press(site.web, site.ask(state="s" * 4_500), "enroll")
    assert left.headers["location"].startswith("/enrol?t=link&then=entra")
    assert all(len(each) < 4_096 for each in left.headers.get_list("set-cookie"))
    site.web.cluster.requirement = Requirement()
    assert site.web.client.get("/entra/answer?enrolled").status_code == 410
    page = site.web.client.get("/entra/answer?enrolled", headers=cookies_of(left))
    assert "Setup is complete" in page.text
    assert form_in(site.answer(form_in(page.text)[1], code=CODE).text)[1]["state"] == "s" * 4_500


def test_a_token_after_an_exemption_claims_no_factor(tmp_path: Path) -> None:
    flow = flow_with(tmp_path, Requirement("ACCEPT"))
    found = claims(flow, answer_in(arrive(flow))["code"])
    assert found["sub"] == "alice"
    assert not found.keys() & {"amr", "acr"}, "claims more than happened"
    site = entra(tmp_path, flow.web.cluster)  # the cluster never exempts a user there
    assert form_in(site.ask().text)[1].keys() == {"error", "state"}


@pytest.mark.parametrize(
    ("proxies", "forwarded", "trusted"),
    [
        ("", "", "127.0.0.1"),
        ('"127.0.0.1"', "192.0.2.7", "192.0.2.7"),
        ("", "192.0.2.7", ""),
        ('"127.0.0.1"', "", ""),
        ('"127.0.0.1"', "198.51.100.1, 192.0.2.7", ""),
    ],
)
def test_rules_never_get_the_address_of_a_proxy(tmp_path: Path, proxies: str, forwarded: str, trusted: str) -> None:
    flow = flow_with(tmp_path, Requirement(), f"proxies = [{proxies}]")
    arrive(flow, {"x-forwarded-for": forwarded} if forwarded else None)
    assert [(each.key, each.user_address) for each in flow.web.cluster.assessed] == [("wiki", trusted)], "a proxy's"


def test_a_remembered_browser_reports_the_original_sign_in(tmp_path: Path) -> None:
    flow = flow_with(tmp_path, WEEK)
    asked = flow.answer(arrive(flow), code=CODE)
    assert heading(asked) == "Remember this browser?"
    assert "set-cookie" not in press(flow.web, asked, "forget").headers
    ended = press(flow.web, asked, "remember")
    assert re.fullmatch(
        r"__Host-remember-\w+=\w{64}; HttpOnly; Max-Age=604\d\d\d; Path=/; SameSite=lax; Secure",
        ended.headers["set-cookie"],
    )
    found = claims(flow, answer_in(arrive(flow, cookies_of(ended), max_age="7200"))["code"])
    assert found["amr"] == ["otp"]
    assert found["auth_time"] < time.time() - 3500, "claims more than happened"
    for changes in ({"max_age": "60"}, {"max_age": "soon"}, {"prompt": "consent login"}, {"login_hint": "bob"}):
        assert arrive(flow, cookies_of(ended), **changes).status_code == 200, "the browser was accepted"


def test_visits_within_one_second_each_get_their_own_code(tmp_path: Path) -> None:
    now_s = time.time()
    oidc_files(tmp_path)
    cluster = FakeCluster(codes={CODE}, requirement=WEEK)
    flow = Flow(web(tmp_path, f"posts_per_second = 1000\n{CHECKED}", cluster, now_s=lambda: now_s))
    first = press(flow.web, flow.answer(arrive(flow), code=CODE), "remember")
    visits = [first, arrive(flow, cookies_of(first)), arrive(flow, cookies_of(first))]
    cluster.requirement = Requirement("ACCEPT")
    visits += [arrive(flow), arrive(flow)]
    assert [each.status_code for each in visits] == [303] * 5
    assert len({answer_in(each)["code"] for each in visits}) == 5


def test_microsofts_post_comes_back_with_the_cookie(tmp_path: Path) -> None:
    site = entra(tmp_path, FakeCluster(codes={CODE}, requirement=WEEK))
    page = site.page()
    assert "page" in page, "an account is bound without a second factor"
    cookies = cookies_of(press(site.web, site.answer(page, code=CODE), "remember"))
    arrival = site.ask()
    assert "data-submit" in arrival.text
    token = site.claims(form_in(press(site.web, arrival, headers=cookies).text)[1]["id_token"])
    assert (token["amr"], token["auth_time"] < time.time() - 3500) == (["otp"], True)


def test_browser_names() -> None:
    edge = "Mozilla/5.0 (Windows NT 10.0) AppleWebKit/537.36 Chrome/130.0 Safari/537.36 Edg/130.0"
    assert [browser_name(each) for each in (edge, "Firefox/130.0", "curl")] == ["Edge (Windows)", "Firefox", ""]
