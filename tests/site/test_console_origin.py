"""A machine with other pages gets nothing that opens the console, or else it is refused or reported."""

import json

import pytest

from agent.renewal import list_served_certificates
from cluster.services.tokens import passkeys
from tests.site.console_origins import ADMIN, APART, SHARED, WEB
from tests.support.rules.consoles import operator_with_passkey
from tests.support.rules.fixtures import org
from tests.support.rules.organization import organization, unmigrated_node
from tests.support.site.documents import WHOLE, changed, delivery, needs, options_of, refusal
from tests.support.site.web import ACME, BEHIND, TEMPORARY, behind_haproxy
from watchword.errors import FailedPrecondition
from watchword.v1.settings_pb2 import Settings

__all__ = ["org"]  # the fixture
OWN_KEY = {"console.certificate_file": "secret:admin.pem", "console.key": "secret:admin-key.pem"}


async def accepting(org, browser, asker=""):
    """The services that accept the browser's answer to a challenge of this role, or else to their own."""

    async def signed(role):
        return browser.get(await org.role(asker or role).begin_passkey())

    found = {
        "console": (await org.role("console").sign_in_staff(passkey=await signed("console"))).session,
        "portal": (await org.role("portal").open_session(passkey=await signed("portal"))).session,
        "frontend": (await org.frontend.verify("olga", passkey=await signed("frontend"))).accepted,
    }
    return {name for name, accepted in found.items() if accepted}


async def test_a_challenge_works_only_for_the_service_that_asked(org):
    browser = await operator_with_passkey(org)
    for role in ("portal", "console", "frontend"):
        assert await accepting(org, browser, role) == {role}, "another service's challenge was accepted"


async def test_a_challenge_that_names_no_service_works_for_none(org, monkeypatch):
    browser, challenge = await operator_with_passkey(org), passkeys.Passkeys._make_challenge
    monkeypatch.setattr(passkeys.Passkeys, "_make_challenge", lambda self, purpose, _mark: challenge(self, purpose))
    assert await accepting(org, browser) == set()


async def test_only_a_passkey_used_at_console_url_opens_the_console(org):
    browser = await operator_with_passkey(org)
    await org.operator.set_settings(Settings(passkey_origins=f"{WEB} {ADMIN}"))
    await org.manage(APART, console=[])
    assert await accepting(org, browser) == {"portal", "frontend"}, "the origins are not separate"
    browser.origin = ADMIN
    assert await accepting(org, browser) == {"console"}, "the origins are not separate"
    await org.manage(SHARED, console=[])
    browser.origin = WEB
    assert "console" in await accepting(org, browser)


async def test_a_new_cluster_gives_no_machine_the_shared_name_without_the_console(org):
    async def is_refused(call):
        with pytest.raises(FailedPrecondition, match="console_url"):
            await call

    await org.manage(SHARED, console=[], portal=[])
    await org.machine("inside", "console", "portal")
    await org.machine("outside", "app", "radius")
    await is_refused(org.machine("dmz", "portal"))
    await is_refused(org.operator.set_machine("inside", ["oidc"]))
    await is_refused(org.operator.create_join_code(bytes(32), machines=1, with_node=False, services=["portal"]))
    await org.manage(APART, console=[], portal=[])
    await org.machine("dmz", "portal")
    await is_refused(org.manage(SHARED, console=[], portal=[]))


async def test_an_upgraded_cluster_keeps_such_a_machine_and_names_it(tmp_path, capsys):
    async def named():
        return [each.machine for each in await org.operator.list_problems() if each.name == "console_shares_name"]

    async with organization(tmp_path, unmigrated_node()) as org:
        await org.manage(SHARED, console=[], portal=[])
        assert await org.command("machine", "invite", "inside", "--out", str(tmp_path / "inside")) == 0
        assert "of all services" in capsys.readouterr().out
        assert await org.command("machine", "invite", "dmz", "--services", "portal", "--out", f"{tmp_path}/dmz") == 0
        assert "console_url" in capsys.readouterr().err
        await org.raise_version()
        await org.manage(f"{SHARED}# other changes stay possible", console=[], portal=[])
        assert await named() == ["dmz"]
        await org.manage(APART, console=[], portal=[])
        assert await named() == []


async def test_join_codes_are_listed_and_revoked(org, capsys):
    async def printed(*words):
        assert await org.command("machine", *words, "--json") == 0
        return json.loads(capsys.readouterr().out)

    await org.operator.create_join_code(b"\xab" * 32, machines=1, with_node=False, services=["radius"])
    assert [(each["id"], each["services"]) for each in (await printed("codes"))["codes"]] == [("abababab", ["radius"])]
    await printed("revoke-code", "ABABABAB")
    assert await printed("codes") == {"codes": []}


@pytest.mark.parametrize("site", [TEMPORARY, ACME, changed(OWN_KEY)], ids=["temporary", "acme", "file"])
def test_only_the_console_gets_the_key_of_console_url(site):
    site = changed({"web.console_url": ADMIN}, site)
    keys = {"admin-key.pem", "watchword.console-certificate", "watchword.console-acme"}
    assert [service for service, secrets in needs(site)["secrets"].items() if keys & {*secrets}] == ["console"]
    found = behind_haproxy(delivery(site))
    hosts = [each["host"] for each in options_of(found["haproxy"])["hosts"] if "console" in each["services"]]
    assert (
        hosts
        == [each.entrance.host for each in list_served_certificates(delivery(site, ["console"]), BEHIND)]
        == [ADMIN[8:]]
    )
    assert (options_of(found["console"])["base"], options_of(found["portal"])["base"]) == (ADMIN, WEB)


def test_a_console_url_that_separates_nothing_is_refused():
    apart = changed({"web.console_url": ADMIN})
    assert refusal(apart).startswith("console.key")
    assert refusal(changed(OWN_KEY | {"console.key": WHOLE["web"]["key"]}, apart)).startswith("console.key")
    assert refusal(changed(OWN_KEY | {"web.console_url": f"{WEB}:9443"})).startswith("web.console_url")
    assert refusal(changed(OWN_KEY)).startswith("console.certificate_file")


async def test_console_url_must_be_in_the_domain_of_passkeys(org, tmp_path, capsys):
    (tmp_path / "site.toml").write_text(f'{SHARED}console_url = "https://adminmfa.example.org"\n')
    assert await org.command("site", "apply", str(tmp_path / "site.toml")) == 2, "another domain was accepted"
    assert ADMIN in capsys.readouterr().err
