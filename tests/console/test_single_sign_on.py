"""An application gets single sign-on only if the command or the console's form asks for it."""

import pytest

from cluster.state.browsers.records import WITHOUT_SESSIONS
from tests.support.console.desk import desk, text_of
from tests.support.oidc.flow import BACK
from tests.support.saml.documents import ACS, ENTITY

__all__ = ["desk"]  # the fixture
EDIT = "/application/edit"
ARGUMENTS = {"oidc": ("--oidc", BACK), "saml": ("--saml", ENTITY, "--acs-url", ACS)}
FIELDS = {"oidc": {"peers": BACK}, "saml": {"peers": ACS, "entity_ids": ENTITY}}
FOR_VPN = "Leave this off for a VPN."


async def shared(desk):
    return {
        name: each["first_factor"] for name, each in (await desk.applications()).items() if "single_sign_on" in each
    }


@pytest.mark.parametrize("kind", ARGUMENTS)
async def test_the_command_has_a_flag(desk, kind):
    first_factor = ("--first-factor", "directory")
    assert await desk.cluster.command("application", "add", "plain", *ARGUMENTS[kind], *first_factor) == 0
    assert await desk.cluster.command("application", "add", "wiki", *ARGUMENTS[kind], "--single-sign-on") == 0
    assert await shared(desk) == {"wiki": "directory"}


@pytest.mark.parametrize(
    "arguments", [("--radius", "192.0.2.1"), (*ARGUMENTS["oidc"], "--first-factor", "application")]
)
async def test_the_command_refuses_it_where_watchword_shows_no_first_page(desk, capsys, arguments):
    assert await desk.cluster.command("application", "add", "wiki", *arguments, "--single-sign-on") != 0
    assert "single_sign_on" in capsys.readouterr().err.replace("-", "_")
    assert "wiki" not in await desk.applications()


@pytest.mark.parametrize("kind", FIELDS)
async def test_the_form_of_a_new_application_offers_it_and_warns(desk, kind):
    form = await desk.get(f"{EDIT}?kind={kind}")
    assert (FOR_VPN in text_of(form), 'name="single_sign_on" value="1">' in form.text) == (True, True)
    await desk.send(form, EDIT, name="plain", **FIELDS[kind])
    form = await desk.get(f"{EDIT}?kind={kind}")
    refused = await desk.send(form, EDIT, name="plain", single_sign_on="1", **FIELDS[kind])
    assert 'name="single_sign_on" value="1" checked' in refused.text, "the corrected form would lack it"
    await desk.send(refused, EDIT, name="wiki", single_sign_on="1", **FIELDS[kind])
    assert await shared(desk) == {"wiki": "directory"}
    for name, word in (("plain", "Off"), ("wiki", "On")):
        assert f"Single sign-on {word}" in text_of(await desk.get(f"/application?name={name}"))


@pytest.mark.parametrize("kind", FIELDS)
async def test_the_form_switches_it_for_an_existing_application_after_a_review(desk, kind):
    await desk.send(await desk.get(f"{EDIT}?kind={kind}"), EDIT, name="wiki", **FIELDS[kind])
    before = await desk.applications()
    review = await desk.send(await desk.get(f"{EDIT}?name=wiki"), EDIT, name="wiki", single_sign_on="1", **FIELDS[kind])
    assert ("single_sign_on" in text_of(review), await shared(desk)) == (True, {})
    assert "Single sign-on On" in text_of(await desk.send(review, EDIT, reviewed="1"))
    form = await desk.get(f"{EDIT}?name=wiki")
    assert 'name="single_sign_on" value="1" checked' in form.text
    assert "Single sign-on On" in text_of(await desk.send(form, EDIT, name="Wiki", single_sign_on="1", **FIELDS[kind]))
    await desk.send(await desk.get(f"{EDIT}?name=wiki"), EDIT, name="wiki", **FIELDS[kind])
    assert await desk.applications() == before


async def test_the_form_does_not_drop_it_silently_if_the_application_checks_the_password(desk):
    fields = FIELDS["oidc"] | {"name": "wiki", "first_factor": "application", "single_sign_on": "1"}
    refused = await desk.send(await desk.get(f"{EDIT}?kind=oidc"), EDIT, **fields)
    assert ("only if Watchword checks" in refused.text, "wiki" in await desk.applications()) == (True, False)


async def test_the_applications_page_says_why_users_get_no_session(desk, monkeypatch):
    assert await desk.cluster.command("application", "add", "wiki", *ARGUMENTS["oidc"], "--single-sign-on") == 0
    assert "Users get no session" not in text_of(await desk.get("/application?name=wiki"))
    state, keys = type(desk.cluster.node.state), type(desk.cluster.node.state).keys
    monkeypatch.setattr(
        state, "keys", lambda self, table: [b"wiki"] if table is WITHOUT_SESSIONS else keys(self, table)
    )
    assert "Users get no session" in text_of(await desk.get("/application?name=wiki"))
