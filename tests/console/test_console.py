"""The console's pages in this process, with a substitute for the cluster."""

import base64
import html
import io
import json
import re
from pathlib import Path

import openpyxl
import pytest
from hypothesis import HealthCheck, given, settings
from hypothesis import strategies as st

from cluster.state.staff import scopes
from frontends.console import sign_in_problems, words
from frontends.console.notices import DONE, WRONG
from frontends.console.pages import PROOF_GOOD_S
from tests.console.visits import signed_in
from tests.support.console.fake import ALL_MAY, CODE, LOCKED, MARKUP, NOW_MS, FakeConsoleCluster, a_memory, explained
from tests.support.portal.fake import FakePortalCluster
from tests.support.portal.visitor import Visitor, alert, title
from tests.support.web.in_process import BASE, Web, web
from watchword import errors
from watchword.v1 import administration_pb2 as administration
from watchword.v1 import authentication_pb2 as authentication
from watchword.v1 import console_pb2 as console
from watchword.v1 import settings_pb2

PAGES = ("", "/people", "/sign-ins", "/reports", "/mail", "/phones", "/directory", "/settings", "/person?user=anna")
FURTHER_PAGES = (
    "/applications",
    "/rules",
    "/servers",
    "/backups",
    "/tokens",
    "/people/import",
    "/person/lost?user=anna",
)


def test_why_anna_cant_sign_in_and_the_button_that_mends_it(site: Web, cluster: FakeConsoleCluster) -> None:
    visitor = signed_in(site)
    page = visitor.get("/console/people?text=ann")  # one match, so this is her page
    said = " ".join(html.unescape(re.sub("<[^>]+>", "", page.text)).split())
    assert "Locked until" in said
    assert "Failed attempts: 5. Last attempt: VPN, from 192.0.2.7," in said
    back = "/console/person?user=anna"
    assert alert(visitor.post("/console/person/do", do="unlock", user="anna", back=back)) == DONE["unlocked"]
    assert cluster.calls == [("unlock_user", "anna")]


def test_a_helpdesk_learns_that_only_operators_help_colleagues(site: Web, cluster: FakeConsoleCluster) -> None:
    cluster.people["bert"] = explained("bert", LOCKED)
    cluster.people["bert"].may.clear()
    assert "Ask an operator to fix this." not in signed_in(site).get("/console/person?user=bert").text
    cluster.people["bert"].user.role = administration.ROLE_AUDITOR
    assert "Ask an operator to fix this." in signed_in(site).get("/console/person?user=bert").text


def test_a_helpdesk_is_told_once_why_a_user_is_off_limits(site: Web, cluster: FakeConsoleCluster) -> None:
    async def refuse(*_: object, **__: object) -> None:
        raise errors.NotAllowed("refused", reason=cluster.people["anna"].refusal)

    visitor, back = signed_in(site), "/console/person?user=anna"
    vars(cluster)["unlock_user"] = refuse
    for refusal in sorted(scopes.REFUSALS):
        cluster.people["anna"].refusal = refusal.upper()
        assert WRONG[refusal] in visitor.get(back).text
        page = visitor.post("/console/person/do", do="unlock", user="anna", back=back)
        assert (alert(page), page.text.count(WRONG[refusal])) == (WRONG[refusal], 1)


def test_a_token_with_a_number_is_taken_back_and_not_deleted(site: Web, cluster: FakeConsoleCluster) -> None:
    cluster.people["bert"].tokens.add(token_id="t3", serial="GALT1002", state=administration.TOKEN_STATE_ACTIVE)
    visitor = signed_in(site)
    offered = re.findall(
        r"/(remove-device|take-token)\?user=bert&amp;token=(\w+)", visitor.get("/console/person?user=bert").text
    )
    assert offered == [("remove-device", "t1"), ("remove-device", "t2"), ("take-token", "t3")]
    assert "iPhone" in visitor.get("/console/person/remove-device?user=bert&token=t1").text
    assert not cluster.calls
    visitor.post("/console/person/remove-device", user="bert", token="t1")
    done = visitor.post("/console/person/take-token", user="bert", token="t3", serial="GALT1002")
    assert (alert(done), cluster.calls) == (
        DONE["token_taken_back"],
        [("delete_token", "t1", True), ("unassign_token", "GALT1002")],  # the removal is final
    )


def test_a_remembered_browser_is_named_and_can_be_forgotten(site: Web, cluster: FakeConsoleCluster) -> None:
    cluster.people["bert"].attempts.add(decision=authentication.DECISION_ACCEPT, token_id="remembered-browser")
    visitor = signed_in(site)
    assert "Remembered browser" in visitor.get("/console/person?user=bert").text
    visitor.post("/console/person/do", do="forget-browser", user="bert", token="b1")
    assert cluster.calls == [("forget_browser", "bert", "b1")]


def test_a_session_of_single_sign_on_is_listed_and_can_be_ended(site: Web, cluster: FakeConsoleCluster) -> None:
    cluster.people["bert"].web_sessions.add(browser_id="s1", application="wiki, chat", signed_in_ms=1, until_ms=2)
    cluster.people["bert"].may_forget_browsers = True
    visitor = signed_in(site)
    page = visitor.get("/console/person?user=bert").text
    assert ("wiki, chat" in page, 'value="end-session"' in page) == (True, True)
    visitor.post("/console/person/do", do="end-session", user="bert", token="s1")
    assert cluster.calls == [("forget_browser", "bert", "s1")]


def test_a_full_name_leads_to_the_user_and_the_others_are_one_step_away(site: Web, cluster: FakeConsoleCluster) -> None:
    cluster.people["joanna"] = explained("joanna")
    page = signed_in(site).get("/console/people?text=Anna")
    assert title(page) == "anna"
    (link,) = re.findall('<a href="(/console/people[?]text[^"]+)">', page.text)
    assert title(signed_in(site).get(html.unescape(link))) == "Users"


def test_a_former_name_leads_to_the_users_who_have_a_part_of_it(site: Web) -> None:
    page = signed_in(site).get("/console/people?text=anna.klein")
    assert "No users found." in page.text
    assert '<a href="/console/person?user=anna">' in page.text


def test_the_name_of_a_deleted_user_leads_to_the_reason(site: Web, cluster: FakeConsoleCluster) -> None:
    deleted = console.Hindrance(kind=console.HINDRANCE_KIND_DELETED, since_ms=NOW_MS, by="client/directory")
    cluster.people["zoe"] = console.ExplainPersonResponse(hindrances=[deleted])
    cluster.unlisted.add("zoe")
    assert "Deleted" in signed_in(site).get("/console/people?text=zoe").text


@pytest.mark.parametrize("page", [*PAGES, *FURTHER_PAGES])
def test_nobody_sees_a_page_without_a_session(site: Web, page: str) -> None:
    assert title(Visitor(site).get(f"/console{page}")) == "Sign in to the console"


def test_the_bare_address_leads_to_the_console_unless_there_is_a_portal(tmp_path: Path) -> None:
    console, portal = (web(tmp_path, f"{tables}[console]\n", FakePortalCluster()) for tables in ("", "[portal]\n"))
    assert console.client.get("/").headers["location"] == "/console"
    assert portal.client.get("/").status_code == 200


def test_nobody_without_a_role_gets_in(site: Web, cluster: FakeConsoleCluster) -> None:
    cluster.role = administration.ROLE_UNSPECIFIED
    visitor = Visitor(site)
    assert alert(visitor.post("/console/sign-in", user="zoe", code=CODE)) == WRONG["no_role"]
    assert title(visitor.get("/console/people")) == "Sign in to the console"


@pytest.mark.parametrize(("origin", "page"), [(BASE, "Dashboard"), (f"{BASE}.example.com", "Sign in to the console")])
def test_only_a_passkey_that_was_used_on_this_site_counts(site: Web, origin: str, page: str) -> None:
    client_data = base64.urlsafe_b64encode(json.dumps({"origin": origin}).encode()).decode().rstrip("=")
    answer = json.dumps({"right": True, "response": {"clientDataJSON": client_data}})
    assert title(Visitor(site).post("/console/passkey", passkey=answer)) == page


def test_a_code_alone_is_not_enough(site: Web, cluster: FakeConsoleCluster) -> None:
    cluster.confirmed = False
    visitor = Visitor(site)
    assert alert(visitor.post("/console/sign-in", user="boss", code=CODE)) == WRONG["code_alone"]
    assert not cluster.sessions


def test_who_has_to_sign_in_again_comes_back_to_the_page(site: Web, cluster: FakeConsoleCluster) -> None:
    visitor = signed_in(site)
    cluster.sessions.clear()
    assert alert(visitor.get("/console/person?user=anna")) == WRONG["session_over"]
    assert title(visitor.post("/console/sign-in", user="boss", code=CODE)).startswith("anna")


@pytest.mark.parametrize("back", ["https://example.org/", "//example.org", "/", "/consoles", "/console/" + "x" * 2000])
def test_no_form_leads_to_another_site(site: Web, back: str) -> None:
    answer = signed_in(site).post("/console/person/do", do="unlock", user="anna", back=back)
    assert answer.url.path == "/console"


def test_a_bypass_needs_a_fresh_proof_and_is_shown_once(
    site: Web, cluster: FakeConsoleCluster, now_s: list[float]
) -> None:
    visitor = signed_in(site)
    now_s[0] += PROOF_GOOD_S + 1
    assert alert(visitor.get("/console/person/bypass?user=anna")) == WRONG["proof_needed"]
    assert title(visitor.post("/console/sign-in", user="boss", code=CODE)) == "Create a bypass code"
    shown = visitor.post("/console/person/bypass", user="anna", reason="ticket 4711", seconds="3600")
    assert "ABCD-2345" in shown.text
    assert cluster.calls == [("issue_bypass", "anna", "ticket 4711", 3600)]
    assert all("ABCD" not in visitor.get(f"/console{page}").text for page in PAGES)


def test_several_users_are_listed_first_and_then_told_what_came_of_each(site: Web, cluster: FakeConsoleCluster) -> None:
    visitor = signed_in(site)
    listed = visitor.post("/console/people/several", do="send-link", all="on")
    assert "<li>anna</li><li>bert</li>" in listed.text
    assert not cluster.calls
    (chosen,) = re.findall('name="chosen" value="([^"]+)"', listed.text)
    cluster.people["carl"] = explained("carl")  # added meanwhile, and not on the list
    cluster.fails_once = errors.FailedPrecondition("no", reason="HAS_FACTOR")
    done = visitor.post("/console/people/done", chosen=chosen)
    assert "Links sent: 1" in done.text
    assert "already has a sign-in method" in done.text
    assert cluster.calls == [("send_enrolment", "bert")]


def test_texts_stay_texts_in_a_spreadsheet(site: Web) -> None:
    table = signed_in(site, administration.ROLE_AUDITOR).get("/console/reports/table?kind=bypasses").content
    sheet = openpyxl.load_workbook(io.BytesIO(table)).active
    assert sheet is not None
    rows = list(sheet.iter_rows(min_row=2))
    assert [[cell.data_type for cell in row] for row in rows] == [["s", "d", "s"]] * 2
    assert [rows[0][2].value, rows[1][0].value, rows[1][2].value] == ["=1+1", "0012", "+49 30 123"]


def test_settings_are_shown_before_they_are_changed(site: Web, cluster: FakeConsoleCluster) -> None:
    visitor = signed_in(site, administration.ROLE_OPERATOR)
    shown = visitor.post("/console/settings", lockout_failures="10", oath_pin="required")
    assert "Users without a PIN" in html.unescape(shown.text)
    assert not cluster.calls
    visitor.post("/console/settings/done", lockout_failures="10", oath_pin="required")
    wanted = settings_pb2.Settings(lockout_failures=10, oath_pin=settings_pb2.OATH_PIN_REQUIRED)
    assert cluster.calls == [("set_settings", wanted)]


def test_an_operator_approves_the_run_that_the_page_shows(site: Web, cluster: FakeConsoleCluster) -> None:
    cluster.memory = a_memory()
    page = signed_in(site).get("/console/directory").text
    for each in ("130 users would be disabled or removed, or lose a phone number.", ">carl</a>", "CN=Zoe"):
        assert each in page
    assert 'name="run"' not in signed_in(site).get("/console/directory").text
    visitor = signed_in(site, administration.ROLE_OPERATOR)
    (run,) = re.findall('name="run" value="([0-9a-f]+)"', visitor.get("/console/directory").text)
    assert alert(visitor.post("/console/directory", name="directory", run=run)) == DONE["approved"]
    assert cluster.calls == [("approve_connector", "directory", run)]


def test_every_kind_has_plain_words() -> None:
    """A new hindrance, reason or setting needs a sentence here."""
    kinds = {name.removeprefix(sign_in_problems.PREFIX) for name in console.HindranceKind.DESCRIPTOR.values_by_name}
    assert kinds - {"UNSPECIFIED"} <= sign_in_problems.KINDS.keys()
    assert set(words.REASONS) == set(authentication.Reason.values()) - {0, authentication.REASON_ACCEPTED}
    assert set(words.STATES) == set(console.PersonState.values()) - {0}


@settings(max_examples=20, deadline=None, suppress_health_check=[HealthCheck.function_scoped_fixture])
@given(text=st.text(max_size=40).map(lambda text: text + MARKUP))
def test_text_of_users_stays_text(site: Web, cluster: FakeConsoleCluster, text: str) -> None:
    hindrance = console.Hindrance(kind=console.HINDRANCE_KIND_BLOCKED, detail=text, until_ms=NOW_MS)
    found = explained("anna", hindrance)
    found.may[:] = ALL_MAY
    found.user.person.mail = found.user.person.group = found.tokens[0].name = found.attempts[0].client.application = (
        text
    )
    cluster.people["anna"] = cluster.people[text] = found
    visitor = signed_in(site, administration.ROLE_OPERATOR)
    for page in (*PAGES, "/people?text=a", "/person/change?user=anna"):
        assert "<script>alert" not in visitor.get(f"/console{page}").text
