"""The console puts what imports and the cluster report into the reader's words and language."""

import re
from contextvars import Context
from datetime import UTC, datetime
from functools import partial

import pytest

from cluster.state.challenges.jobs import BACKUP_MARK
from cluster.state.rules.records import ALLOWED, SKIPPED
from cluster.state.users.fraud_reports import REPORTED
from frontends.console.clock import Clock
from frontends.console.problems import PROBLEMS, format_problem
from frontends.console.sign_in_descriptions import describe_attempt
from frontends.web import languages
from tests.support.console.desk import desk, text_of  # noqa: F401 - a fixture
from tests.support.rules import organization
from watchword.v1.administration_pb2 import Attempt
from watchword.v1.console_pb2 import OverviewProblem

# ruff: noqa: F811 - the fixture


async def test_import_errors_are_translated_and_headings_stay_text(desk):
    desk.browser.headers["accept-language"] = "de"
    page = await desk.upload(b"user,email,phone,<b>%(x)s\nbert,b@example.org,,1\ncarl,c@,+49 1,2\n")
    text = text_of(page)
    assert "dies ist keine E-Mail-Adresse" in text
    assert "verwenden Sie das Format +49" in text
    assert text.index('Spalten, die nicht importiert werden: "<b>%(x)s"') < text.index("b@example.org")
    assert "<b>" not in page.text
    assert "ist eine PDF-Datei: speichern Sie" in text_of(await desk.upload(b"%PDF-1.7"))
    assert "scheint das Feld" in text_of(await desk.upload(b"user,xyz\nbert,+491701234567\ncarl,+491701234568\n"))
    tokens = {"file": ("tokens.csv", b"serial,secret,user\nA1," + b"a9" * 20 + b",nobody\n")}
    assert "der Benutzer existiert nicht" in text_of(await desk.browser.post("/console/tokens/import", files=tokens))


async def test_messages_about_other_formats_and_lost_tokens_are_translated(desk):
    desk.browser.headers["accept-language"] = "de"
    for data, expected in (
        (b"otpauth://totp/bert?counter=50&secret=" + b"JBSWY3DP" * 4, "nennt totp, hat aber einen Zähler"),
        (b"serial,secret,status\nA1," + b"a9" * 20 + b",lost", "kennzeichnet dieses Token als verloren"),
        (b'{"realm": "staff"', "kein vollständiger Export eines Keycloak-Realms"),
    ):
        page = await desk.browser.post("/console/tokens/import", files={"file": ("tokens", data + b"\n")})
        assert expected in text_of(page)


async def test_a_lost_phone_asks_where_a_passkey_is(desk, monkeypatch):
    monkeypatch.setattr(organization, "Browser", partial(organization.Browser, backup_flags=0))
    await desk.cluster.add("bert", token=False)
    await desk.cluster.add_passkey(await desk.cluster.session_by_link("bert"))
    (passkey,) = await desk.operator.list_tokens("bert")
    for answer, left in (("no", 1), ("on", 0)):
        page = await desk.get("/person/lost?user=bert")
        assert f'type="radio" name="lost-{passkey.token_id}" value="{answer}"' in page.text
        await desk.send(page, "/person/lost", **{f"lost-{passkey.token_id}": answer})
        assert len(await desk.operator.list_tokens("bert")) == left


@pytest.mark.parametrize(
    ("token_id", "note", "expected"),
    [
        ("phone-call", "pressed (from +4930123456)", "Phone call"),
        ("phone-call", f"busy (486), then {BACKUP_MARK}pressed", "Phone call · Backup phone"),
        ("remembered-browser", "Office (EU) (revision 2)", "Remembered browser · rule “Office (EU)”"),
        (SKIPPED, "Office (revision 2)", "No second factor required · rule “Office”"),
        (ALLOWED, REPORTED, "No second factor required · reported as fraud by the user"),
        ("bypass", "ticket 7 (urgent)", "Bypass · ticket 7 (urgent)"),
    ],
)
def test_a_sign_in_is_described_without_raw_details(token_id, note, expected):
    assert describe_attempt(Attempt(token_id=token_id, note=note), {}) == expected


def test_every_problem_of_the_site_has_its_wording():
    root = languages.LANGUAGES.parent
    source = "".join(
        each.read_text() for folder in ("cluster/services", "agent") for each in (root / folder).rglob("*.py")
    )
    names = set(re.findall(r'(?<![.\w])(?:critical|warning|notice|level)\)?\(\s*"(\w+)",', source))
    node = "".join(each.read_text() for each in (root / "cluster/node").rglob("*.py"))
    names |= set(re.findall(r'problems\.set\(\s*"(\w+)",', node))
    assert {"disk_slow", "kit_unverified", "machine_silent", "key_not_sealed"} <= names
    assert names - PROBLEMS.keys() == set()


@pytest.mark.parametrize(
    ("name", "subject", "expected"),
    [
        ("kit_unverified", "", "Bewahren Sie es getrennt"),
        ("unsafe_setting", "long_locks", "Um das zu verhindern, führen Sie „watchword settings set"),
        ("of_a_later_release", "vpn-1", '(auf Englisch): <span lang="en">&lt;b&gt;</span>'),
    ],
)
def test_problems_are_translated(name, subject, expected):
    request = Context()
    request.run(languages.choose, "de", "")
    problem = OverviewProblem(name=name, subject=subject, text="<b>")
    assert expected in request.run(format_problem, problem, Clock(UTC, datetime.now(UTC))).text
