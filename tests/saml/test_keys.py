"""Each application's key, and what the console may write, with the real state and services."""

import pytest

from cluster.services.site import saml_certificates
from cluster.state.core.records import Role
from cluster.state.site import upgrades
from cluster.state.site.records import NEEDS, Application, Details, saml_key_of
from frontends.site.reading import parse_site_file
from tests.support.console.desk import SITE, desk, text_of
from tests.support.saml.documents import ACS, ENTITY, GATEWAY, OTHER_ACS
from tests.support.state.accounts import CLIENTS
from tests.support.state.applications import FILE, INVALID, WIKI, Desk
from tools.site import changes
from watchword.errors import FailedPrecondition
from watchword.signing_keys import VALID_DAYS
from watchword.v1.site_pb2 import EditableApplication

__all__ = ["desk"]

VPN, WEB = Application("saml", (ACS,), checks_passwords=True), Details((ENTITY,))
CHANGED = "the key has changed"


async def test_a_key_changes_only_in_two_steps(desk, monkeypatch):
    async def certificates():
        return [each.pem for each in await operator.get_saml_certificates("vpn")]

    async def warnings():
        return [each.text for each in await operator.list_problems() if each.name == "saml_certificate_expiring"]

    operator = desk.operator
    text = f'{SITE}[applications.vpn]\nkind="saml"\nentity_ids=["a"]\nacs_urls=["{ACS}"]\nfirst_factor="directory"\n'
    await changes.activate(operator, text, 1)
    (first,) = await certificates()
    assert ("PRIVATE" in first, await warnings()) == (False, [])
    with pytest.raises(FailedPrecondition, match="prepare-key"):
        await operator.change_saml_key("vpn", activate=True)
    with pytest.raises(FailedPrecondition, match="prepare-key"):
        await changes.store_secret(operator, saml_key_of("vpn"), b"another")
    with pytest.raises(FailedPrecondition, match="no SAML application"):
        await operator.change_saml_key("campus", activate=False)
    monkeypatch.setattr(saml_certificates, "WARNING_MS", 2 * VALID_DAYS * 86_400_000)
    assert "prepare-key vpn" in "".join(await warnings())
    await operator.change_saml_key("vpn", activate=False)
    both = await certificates()
    await operator.change_saml_key("vpn", activate=False)
    await changes.activate(operator, text, 2)
    assert await certificates() == [first, both[1]], CHANGED
    assert "activate-key vpn" in "".join(await warnings())
    await operator.change_saml_key("vpn", activate=True)
    assert await certificates() == [both[1]]


async def test_the_console_adds_an_application_from_its_metadata(desk):
    form = await desk.get("/application/edit?kind=saml")
    assert "whole XML file" in text_of(await desk.send(form, "/application/edit", name="vpn", metadata="<a"))
    assert "paste its metadata" in text_of(await desk.send(form, "/application/edit", name="vpn", peers=ACS))
    page = await desk.send(form, "/application/edit", name="vpn", metadata=GATEWAY.decode())
    (certificate,) = await desk.operator.get_saml_certificates("vpn")
    assert [each in page.text for each in ("/saml/vpn/sso", certificate.sha256, "PRIVATE")] == [True, True, False]
    expected = {"kind": "saml", "acs_urls": [ACS, OTHER_ACS], "entity_ids": [ENTITY], "first_factor": "directory"}
    assert (await desk.applications())["vpn"] == expected | {"acs_indexes": []}
    assert f">{ENTITY}</textarea>" in (await desk.get("/application/edit?name=vpn")).text


async def test_the_console_writes_the_first_factor_and_keeps_the_subject(desk):
    async def written(name):
        return [(await desk.applications())[name].get(each) for each in ("first_factor", "subject")]

    await desk.operator.change_application("old", EditableApplication(kind="oidc", peers=WIKI.peers), 1)
    await desk.send(await desk.get("/application/edit?kind=oidc"), "/application/edit", name="new", peers=OTHER_ACS)
    for name, first_factor, subject in (("old", None, None), ("new", "directory", "permanent_id")):
        await desk.send(await desk.get(f"/application/confirm?name={name}"), "/application/confirm", do="secret")
        assert await written(name) == [first_factor, subject]
        form = await desk.get(f"/application/edit?name={name}")
        asked = await desk.send(
            form,
            "/application/edit",
            peers=(await desk.applications())[name]["redirect_uris"][0],
            first_factor="application",
        )
        await desk.send(asked, "/application/edit")  # the console asks before it turns off the check of the password
        assert await written(name) == ["application", subject]


def test_each_application_has_a_key_that_only_the_saml_service_gets():
    site, names = Desk().sign_in(), ("vpn", "a" * 63, "a" * 64)
    assert {site.change(each, VPN, details=WEB) for each in names} == {site.change("wiki", WIKI)} == {"ok"}
    site.check()
    keys = {saml_key_of(each): site.secret(saml_key_of(each)) for each in names}
    assert len({*keys.values()}) == len(names)
    assert [each for each in site.state.keys(NEEDS) if keys.keys() & site.state.read(NEEDS, each).secrets] == [b"saml"]
    assert site.change("vpn", VPN, details=WEB, new_secret=True) == "application_fixed", CHANGED
    assert site.change("vpn", VPN, details=Details(('"],passwordless=true#',))) == "ok"
    assert parse_site_file(site.file)["applications"]["vpn"]["entity_ids"] == ['"],passwordless=true#']
    assert site.secret(saml_key_of("vpn")) == keys[saml_key_of("vpn")], CHANGED
    assert site.change("vpn", None) == "certificate_needed", CHANGED
    assert (site.change("vpn", None, by=CLIENTS[Role.OPERATOR]), site.secret(saml_key_of("vpn"))) == ("ok", None)
    site.check()


def test_an_older_console_cannot_drop_the_first_factor():
    site = Desk().sign_in()
    assert site.change("wiki", Application("oidc", WIKI.peers, checks_passwords=True), details=Details()) == "ok"
    site.check()
    assert site.change("wiki", WIKI) == "application_fixed", "the password is no longer checked"


def test_the_console_writes_nothing_that_an_agent_would_refuse(monkeypatch):
    site = Desk().sign_in()
    for application, web in (
        *((VPN, None), (VPN, Details()), (VPN, Details(("a b",))), (Application("saml", (ACS,)), WEB)),
        *((Application("oidc", WIKI.peers, checks_passwords=True), None), (Application("radius", ("::1",)), WEB)),
    ):
        site.change("vpn", application, details=web)
        assert site.file == FILE, INVALID
    monkeypatch.setattr(upgrades, "list_outdated_machines", lambda *_: ["vpn-2"])
    assert site.change("vpn", VPN, details=WEB) == "machine_outdated", INVALID
    assert site.change("vpn", Application("radius", ("::1",))) == "ok"
    assert b"method_in_password" not in site.file, INVALID
