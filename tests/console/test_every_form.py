"""No form of the console or the portal takes wrong input, or a record that is gone, for an outage, or loses entries."""

from urllib.parse import urlsplit

import pytest

from frontends.console.notices import WRONG
from tests.support.console.desk import RULES, SITE, desk, running_portal, signed_in, text_of
from tests.support.web.forms import walk
from tools.site import changes
from watchword.v1.administration_pb2 import ROLE_AUDITOR, ROLE_HELPDESK, ROLE_OPERATOR, TOKEN_TYPE_HOTP, AddTokenRequest

__all__ = ["desk"]  # the fixture

pytestmark = pytest.mark.timeout(600)
NUMBER = "9" * 30
TEXTS = ("a\tb\x07", "a\u200bb", "-1", NUMBER, "²")
DATES = ("0026-12-01", "1969-12-01", "9999-12-31", "0001-01-01T00:00", "9999-12-31T23:59")
GATEWAY = """[applications.gateway]
kind = "radius"
addresses = ["192.0.2.10"]
secret = "secret:gateway"
password = "passcode"
"""
REFUSED = 'role="alert"'


def is_secret(field):
    return field.get("type") == "password" or "code" in field.classes


def takes_any_text(field):
    """A rule's period is hidden unless it is chosen."""
    return field.get("type") not in {"number", "date"} and field.name != "remember"


def cases_for(form):
    """Yield entries for a form, and those that must be kept: a wrong text in each field, then a text in all fields."""
    fields = form.typed_fields
    needed = {each.name: "123456" for each in fields if not each.value and "required" in each.attrib}
    needed |= dict.fromkeys(form.element.xpath(".//input[@type='checkbox']/@name")[-1:], "on")
    for field in fields:
        for text in DATES if "date" in field.get("type", "") else TEXTS:
            yield needed | {field.name: text}, [text] * (text == NUMBER and not is_secret(field))
    entries = {each.name: f"typed-{number}" for number, each in enumerate(fields) if takes_any_text(each)}
    if entries:
        yield needed | entries, [entries[each.name] for each in fields if each.name in entries and not is_secret(each)]


async def submit_wrong_input(forms):
    """Return what went wrong."""
    faults = []
    for form in forms:
        for entries, kept in cases_for(form):
            page = await form.submit(entries)
            if page.status_code >= 500:
                faults.append((form.action, entries, page.status_code))
            elif form.element.method == "POST" and REFUSED in page.text:
                faults += [(form.action, entries, "lost", each) for each in kept if each not in page.text]
    return faults


async def submit_unchanged(forms):
    faults = []
    for form in forms:
        required = {each.name: "123456" for each in form.typed_fields if not each.value and "required" in each.attrib}
        page = await form.submit(required)
        if page.status_code >= 500:
            faults.append((form.action, form.values, page.status_code))
    return faults


@pytest.fixture
async def console_forms(desk):
    await desk.operator.set_secret("gateway", b"the secret of the gateway", 0)
    await changes.activate(desk.operator, SITE + GATEWAY, 1)
    await desk.cluster.apply(RULES.replace("administrators", "vpn"))
    stock = AddTokenRequest(type=TOKEN_TYPE_HOTP, secret=bytes(range(20)), serial="S-1")
    assert await desk.operator.put_tokens([stock])
    starts = (
        "/console/person?user=anna",
        "/console/application?name=gateway",
        "/console/rules/edit?rule=1",
        "/console",
    )
    forms = await walk(desk.browser, *starts)
    reached = {urlsplit(each.action).path.removeprefix("/console") for each in forms}
    assert reached >= {"/settings", "/person/bypass", "/person/resync", "/application/edit", "/reports", "/branding"}
    return forms


@pytest.mark.long
async def test_the_console_marks_wrong_input_and_keeps_the_entries(console_forms):
    assert not (faults := await submit_wrong_input(console_forms)), "\n".join(map(repr, faults))


@pytest.mark.long
async def test_the_console_says_when_a_record_is_gone(desk, console_forms):
    await desk.operator.delete_user("anna")
    await desk.operator.delete_token((await desk.operator.find_token("S-1")).token_id)
    await desk.cluster.apply("")
    await changes.activate(desk.operator, SITE, 2)
    assert not (faults := await submit_unchanged(console_forms)), "\n".join(map(repr, faults))


FORMS_OF_HELPDESKS = ("person/bypass", "person/resync", "person/verify", "person/lost", "tokens/assign")
FORMS_OF_OPERATORS = (
    *("person/add", "person/change", "person/block", "person/disable", "person/delete"),
    *("people/import", "tokens/import", "applications/add", "group/add", "rules/edit"),
)


@pytest.mark.parametrize(
    ("role", "allowed"),
    [
        (ROLE_AUDITOR, ()),
        (ROLE_HELPDESK, FORMS_OF_HELPDESKS),
        (ROLE_OPERATOR, FORMS_OF_HELPDESKS + FORMS_OF_OPERATORS),
    ],
)
async def test_a_form_opens_only_for_the_roles_that_can_submit_it(desk, role, allowed):
    await desk.operator.set_user_role("olga", role)
    async with signed_in(desk.cluster, desk.site, desk.passkey) as again:
        for path in FORMS_OF_HELPDESKS + FORMS_OF_OPERATORS:
            page = await again.get(f"/{path}?user=anna")
            assert page.status_code == 200, path
            assert (WRONG["not_allowed"] not in text_of(page)) == (path in allowed), path


@pytest.fixture
async def portal_forms(desk, tmp_path):
    async with running_portal(desk.cluster, tmp_path) as (_, browser):
        forms = await walk(browser, "/me", "/pin", "/verify")
        assert {urlsplit(each.action).path for each in forms} >= {"/device", "/add/phone", "/settings", "/not-me"}
        yield forms


async def test_the_portal_marks_wrong_input_and_keeps_the_entries(portal_forms):
    assert not (faults := await submit_wrong_input(portal_forms)), "\n".join(map(repr, faults))


async def test_the_portal_says_when_a_device_is_gone(desk, portal_forms):
    spare = (await desk.operator.add_token("paula", TOKEN_TYPE_HOTP)).token_id
    await desk.operator.delete_token(spare)
    for form in portal_forms:
        for field in form.element.xpath(".//input[@name='token_id']"):
            field.value = spare
    assert not (faults := await submit_unchanged(portal_forms)), "\n".join(map(repr, faults))
