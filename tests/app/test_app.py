"""The app's pages in this process, with a substitute for the cluster."""

import html
import re
from pathlib import Path

import pytest
from hypothesis import HealthCheck, given, settings
from hypothesis import strategies as st

from frontends.app.notices import DONE, ENDS, WRONG
from frontends.errors import ConfigurationError
from tests.app.fake import CODE, NUMBER, FakeAppCluster, a_question
from tests.support.portal.visitor import MARKUP, Visitor, alert, title
from tests.support.web.in_process import Web, web
from watchword import errors
from watchword.v1 import app_pb2 as app


@pytest.fixture
def cluster() -> FakeAppCluster:
    return FakeAppCluster()


@pytest.fixture
def site(tmp_path: Path, cluster: FakeAppCluster) -> Web:
    return web(tmp_path, 'posts_per_second = 10000\norganisation = "Example Ltd"\n[app]\n', cluster)


def activated(site: Web) -> Visitor:
    visitor = Visitor(site)
    visitor.post("/", code=CODE)
    assert title(visitor.post("/activate/passkey", passkey="{}")) == "Ready"
    return visitor


def asked(site: Web, cluster: FakeAppCluster) -> Visitor:
    visitor = activated(site)
    cluster.waiting.questions.append(a_question())
    assert title(visitor.get("/")) == "Are you trying to sign in?"
    return visitor


def test_from_a_code_to_an_app(site: Web, cluster: FakeAppCluster) -> None:
    visitor = Visitor(site)
    assert title(visitor.get("/")) == "Set up this device"
    for wrong in ("ABCD-2345", "x" * 100, ""):
        answer = visitor.post("/", code=wrong)
        assert alert(answer) == (WRONG["code"] if wrong else "")
    assert "<strong>anna</strong>" in visitor.post("/", code=f" {CODE} ").text
    assert visitor.get("/activate/passkey").json()["challenge"]
    cluster.outcome = app.ActivateResponse.OUTCOME_FULL
    assert alert(visitor.post("/activate/passkey", passkey="{}")) == WRONG["full"]
    cluster.outcome = app.ActivateResponse.OUTCOME_PASSKEY
    assert alert(visitor.post("/activate/passkey", passkey="{}")) == WRONG["passkey_not_made"]
    cluster.outcome = 0
    assert title(visitor.post("/activate/passkey", passkey="{}")) == "Ready"
    assert alert(Visitor(site).post("/", code=CODE)) == WRONG["code"]


def test_the_visit_secret_is_in_a_long_lived_cookie_that_scripts_and_other_sites_do_not_get(site: Web) -> None:
    visitor = activated(site)
    answer = site.client.get("/", headers={"cookie": f"__Host-device={visitor.cookies['__Host-device']}"})
    (cookie,) = answer.headers.get_list("set-cookie")
    assert {"HttpOnly", "Secure", "Path=/", "SameSite=lax", "Max-Age=34560000"} <= set(cookie.split("; "))
    assert title(answer) == "Ready"


def test_an_approval(site: Web, cluster: FakeAppCluster) -> None:
    visitor = asked(site, cluster)
    page = visitor.get("/").text
    assert all(each in page for each in ("VPN", "192.0.2.7", "anna", "2026-12-23"))
    for number, notice in (("4", "digits"), ("4x", "digits"), ("٤٧", "digits")):
        assert alert(visitor.post("/answer", question="q1", number=number, passkey="{}")) == WRONG[notice]
    assert alert(visitor.post("/answer", question="q1", number=NUMBER)) == WRONG["not_confirmed"]
    assert title(visitor.post("/answer", question="q1", number=NUMBER, passkey="{}")) == "Approved"
    assert ("answer", "q1", app.ANSWER_APPROVE, NUMBER, "{}") in cluster.calls
    assert title(visitor.get("/")) == "Ready"


@pytest.mark.parametrize(
    ("outcome", "notice"),
    [(app.AnswerResponse.OUTCOME_WRONG_NUMBER, "wrong_number"), (app.AnswerResponse.OUTCOME_OVER, "over")],
)
def test_an_approval_that_does_not_count(site: Web, cluster: FakeAppCluster, outcome: int, notice: str) -> None:
    visitor = asked(site, cluster)
    cluster.outcome = outcome
    answer = visitor.post("/answer", question="q1", number="11", passkey="{}")
    assert title(answer) == ENDS[notice][0]


def test_no_takes_one_tap_and_then_says_why(site: Web, cluster: FakeAppCluster) -> None:
    visitor = asked(site, cluster)
    assert title(visitor.post("/answer", question="q1", no="1")) == "Sign-in denied"
    assert cluster.calls[-2] == ("answer", "q1", app.ANSWER_DECLINE, "", "")
    assert alert(visitor.post("/mistake")) == DONE["mistake"]
    cluster.waiting.questions.append(a_question())
    page = visitor.post("/answer", question="q1", no="1").text
    assert 'name="question" value="q1"' in page
    assert title(visitor.post("/answer", question="q1", not_me="1")) == ENDS["blocked"][0]
    assert ("answer", "q1", app.ANSWER_NOT_ME, "", "") in cluster.calls


def test_the_page_notices_a_question_and_its_end(site: Web, cluster: FakeAppCluster) -> None:
    visitor = activated(site)
    assert visitor.get("/questions?known=").status_code == 202
    cluster.waiting.questions.append(a_question())
    assert visitor.get("/questions?known=").status_code == 200
    assert visitor.get("/questions?known=q1").status_code == 202


def test_a_removed_device(site: Web, cluster: FakeAppCluster) -> None:
    visitor = activated(site)
    cluster.visit = bytes(31) + b"1"
    answer = visitor.get("/")
    assert (title(answer), alert(answer)) == ("Open the app", WRONG["visit_over"])
    assert title(visitor.get("/")) == "Set up this device"
    assert alert(visitor.post("/open/passkey", passkey='{"right": false}')) == WRONG["not_opened"]
    assert title(visitor.post("/open/passkey", passkey='{"right": true}')) == "Ready"


def test_notifications(site: Web, cluster: FakeAppCluster) -> None:
    visitor = activated(site)
    keys = {"p256dh": "A" * 87, "auth": "A" * 22}
    assert visitor.post("/notifications", address="https://push.example/1", **keys).status_code == 204
    assert ("set_push", "https://push.example/1", 65, 16) in cluster.calls
    assert visitor.post("/notifications", address="https://other.example/1", **keys).status_code == 400
    assert visitor.post("/notifications", address="https://push.example/1", auth="ä").status_code == 400
    assert visitor.post("/notifications", address="").status_code == 204
    assert cluster.calls[-1] == ("set_push", "", 0, 0)


def test_what_makes_it_an_app(site: Web) -> None:
    visitor = Visitor(site, language="de")
    manifest = visitor.get("/manifest.json").json()
    assert (manifest["name"], manifest["display"]) == ("Example Ltd", "standalone")
    assert all(visitor.get(each["src"]).headers["content-type"] == each["type"] for each in manifest["icons"])
    worker = visitor.get("/worker.js")
    assert worker.headers["content-type"].startswith("text/javascript")
    assert worker.text.startswith('const [TITLE, TEXT] = ["Möchten Sie sich anmelden?"')
    assert "manifest-src 'self'" in visitor.get("/").headers["content-security-policy"]


@settings(max_examples=10, deadline=None, suppress_health_check=[HealthCheck.function_scoped_fixture])
@given(text=st.text(min_size=1, max_size=30).map(lambda text: text + MARKUP))
def test_texts_from_outside_stay_text(site: Web, text: str) -> None:
    cluster = site.cluster
    assert isinstance(cluster, FakeAppCluster)
    cluster.activation_codes.add(CODE)
    visitor = asked(site, cluster)
    cluster.waiting.questions[0].application = cluster.waiting.questions[0].address = text
    cluster.waiting.user_id = cluster.waiting.device_name = cluster.waiting.push_key = text
    question = visitor.get("/").text
    assert text.replace("\r", "") in html.unescape(question).replace("\r", "")
    answers = [question, visitor.post("/answer", question=text, attempt=text, no=text).text, visitor.get("/").text]
    answers += [
        visitor.post("/", code=text).text,
        visitor.post("/open/passkey", passkey="{}", attempt=text).text,
    ]
    for page in answers:
        assert not re.search("<script>|<b>", page)


def test_the_app_stands_alone(tmp_path: Path) -> None:
    with pytest.raises(ConfigurationError, match="own"):
        web(tmp_path, '[app]\n[mailbox]\ndirectory = "mail"\n', FakeAppCluster())


def test_no_log_has_a_name_a_code_or_a_secret(site: Web, cluster: FakeAppCluster) -> None:
    visitor = asked(site, cluster)
    visitor.post("/answer", question="q1", number=NUMBER, passkey="{}")
    log = site.log.getvalue()
    assert "app_answer" in log
    for each in ("anna", CODE, "/answer", "q1", "VPN", visitor.cookies["__Host-device"]):
        assert each not in log


def test_the_cluster_is_away(site: Web, cluster: FakeAppCluster) -> None:
    visitor = activated(site)
    cluster.fails = errors.Unavailable("no quorum")
    answer = visitor.get("/")
    assert title(answer) == "Sign-in is temporarily unavailable"
    assert 'href="/"' in answer.text  # on a home screen, there is no other way back
    assert visitor.get("/questions?known=").status_code == 503
