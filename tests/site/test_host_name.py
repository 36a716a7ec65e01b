"""A new host name or floating address says first what it interrupts, by every command that can change it."""

import json
from unittest.mock import AsyncMock, Mock

import pytest

from agent.machine import host
from cluster.services.problems import host_name
from cluster.state.settings.declarations import Settings
from frontends.site import texts
from tests.support.console.desk import SITE, desk
from tools.install import ask_services
from tools.site import changes
from watchword.v1.site_pb2 import ListMachinesResponse

__all__ = ["desk"]
APPLIED, ENTITY_ID = "it was applied", "https://mfa.example.org/saml/gate/metadata"
FILE = f"""{SITE}
# The VPN
[applications.gate]
kind = "saml"
acs_urls = ["https://vpn.example.org/acs"]
entity_ids = ["gate"]
first_factor = "directory"

[applications.wiki]
kind = "oidc"
redirect_uris = ["https://wiki.example.org/back"]
"""
MOVED = FILE.replace("mfa.example.org", "login.example.com")
ANSWERS = '[web]\nname = "login.example.com"\ncertificate = "temporary"\n'


@pytest.fixture
async def run(desk, tmp_path, capsys, monkeypatch):
    """Runs a command on a machine in 192.0.2.0/24. A text of several lines is passed as a file."""

    async def run(*words):
        file = tmp_path / "given.toml"
        file.write_text("".join(each for each in words if "\n" in each))
        file.chmod(0o600)
        code = await desk.cluster.command(*(str(file) if "\n" in each else each for each in words))
        said = capsys.readouterr()
        return code, json.loads(said.out) if "--json" in words else said.out + said.err

    monkeypatch.setattr(host.Host, "is_member", True)
    monkeypatch.setattr(host.Host, "is_in_subnet", lambda _, address: str(address).startswith("192.0.2."))
    monkeypatch.setattr(
        host.Host, "why_taken", lambda _, each: "" if str(each).startswith("192.0.2.3") else "it is not free"
    )
    monkeypatch.setattr(host.Host, "check_installed", Mock())
    monkeypatch.setattr(host, "this_host", lambda: host.Host(tmp_path))
    monkeypatch.setattr(ask_services, "_resolves", AsyncMock(return_value=set()))
    await changes.activate(desk.operator, FILE, 1)
    return run


async def interrupted(run, text):
    _, found = await run("site", "apply", text, "--dry-run", "--json")
    return {each["kind"]: each["names"] for each in found["interruptions"]}


async def without_passkeys(desk):
    return [each.subject for each in await desk.operator.list_problems() if each.name == "passkeys_unusable"]


@pytest.mark.parametrize(
    ("address", "domain", "service", "count"),
    [
        ("https://MFA.example.org:443", "mfa.example.org", "portal", 0),
        ("https://mfa.example.org:8443", "mfa.example.org", "portal", 1),
        ("https://notmfa.example.org", "mfa.example.org", "saml", 1),
        ("https://api.example.com", "mfa.example.org", "api", 0),
        ("https://192.0.2.1", "", "portal", 0),
    ],
)
def test_passkeys_are_missed_only_where_pages_offer_them(address, domain, service, count):
    found = host_name.problems(address, Settings(passkey_domain=domain), ListMachinesResponse(services=[service]))
    assert len([*found]) == count


async def entity_id(run):
    return (await run("application", "show", "gate", "--json"))[1]["entity_id"]


@pytest.fixture
def moving(monkeypatch, tmp_path):
    """The commands that change the host name."""
    monkeypatch.setenv("VISUAL", "sed -i /^address/s/mfa.example.org/login.example.com/")
    monkeypatch.setattr("tempfile.tempdir", str(tmp_path))
    return ("site", "apply", MOVED), ("site", "edit"), ("setup", "web", "--answers", ANSWERS)


def lists_all(said):
    return all(f": {each}\n" in said for each in ("olga", "gate", "wiki"))


async def test_at_a_terminal_each_command_lists_what_is_affected_and_asks(desk, run, moving, monkeypatch):
    def typing(answer):
        monkeypatch.setattr("sys.stdin", Mock(isatty=lambda: True, readline=lambda: answer))

    assert await interrupted(run, MOVED) == {"passkeys": ["olga"], "saml": ["gate"], "oidc": ["wiki"]}
    typing("n\n")
    for words in (*moving[:2], ("setup", "web", "--answers", ANSWERS + "apply_anyway = false\n")):
        _, said = await run(*words)
        assert (await desk.operator.get_site()).revision == 2, APPLIED
        assert lists_all(said), said
    typing("y\n")
    assert (await run("site", "apply", MOVED, "--json"))[1]["changed"]
    typing("n\n")
    assert [(await run("site", "revert", "2", *each))[0] for each in ((), ("--yes",))] == [1, 0], APPLIED


async def test_a_script_needs_yes_for_a_new_host_name(desk, run, moving):
    for words in moving:
        code, said = await run(*words)
        is_setup = words[0] == "setup"
        assert (code != 0, lists_all(said), ("apply_anyway" if is_setup else "--yes") in said) == (True,) * 3, APPLIED
        assert b"https://login.example.com" not in (await desk.operator.get_site()).file, APPLIED
        confirmed = (*words[:-1], f"{ANSWERS}\napply_anyway = true") if is_setup else (*words, "--yes")
        assert (await run(*confirmed))[0] == 0
        assert b"https://login.example.com" in (await desk.operator.get_site()).file
        assert await entity_id(run) == ENTITY_ID
        code, reverted = await run("site", "revert", "2", "--json", "--yes")
        assert (code, reverted["changed"], bool(reverted["interruptions"])) == (0, True, True)
    assert (await run("site", "apply", texts.with_option(FILE, "idp_entity_id", {"gate": "urn:new"})))[0] == 1, APPLIED


async def test_a_saml_application_keeps_its_entity_id_until_it_names_another(desk, run):
    assert (await run("site", "apply", MOVED, "--yes"))[0] == 0
    assert await entity_id(run) == ENTITY_ID, "the entity ID has changed"
    assert b"# The VPN" in (await desk.operator.get_site()).file
    assert "nothing to change" in (await run("site", "apply", MOVED))[1]
    await desk.send(await desk.get("/application/edit?name=gate"), "/application/edit", name="VPN", entity_ids="gate")
    assert ((await desk.applications())["gate"]["name"], await entity_id(run)) == ("VPN", ENTITY_ID)
    assert await interrupted(run, texts.with_option(MOVED, "idp_entity_id", {"gate": "urn:new"})) == {
        "entity_id": ["gate"]
    }

    assert "passkeys don't work" in (await run("site", "apply", MOVED))[1]
    assert await without_passkeys(desk) == ["login.example.com"]
    settings = ("passkey_domain=login.example.com", "passkey_origins=", "app_address=", "--and-lose-passkeys")
    assert (await run("settings", "set", *settings))[0] == 0
    assert "passkeys don't work" not in (await run("site", "apply", MOVED))[1]
    assert await without_passkeys(desk) == []


async def test_passkeys_keep_working_at_a_name_in_their_domain(desk, run):
    below = FILE.replace("mfa.example.org", "eu.mfa.example.org")
    assert "passkeys" not in await interrupted(run, below)
    assert await interrupted(run, FILE.replace("mfa.example.org", "mfa.example.org:443")) == {}
    await run("site", "apply", below, "--yes")
    assert await without_passkeys(desk) == []
    desk.passkey.origin = "https://eu.mfa.example.org"
    assert (await desk.cluster.frontend.verify("olga", passkey=await desk.cluster.signed(desk.passkey))).accepted


async def test_a_mistyped_floating_address_replaces_no_working_one_unasked(run):
    def floating(*addresses):
        return FILE.replace("[web]", f"[web]\nfloating_addresses = {[*addresses]}")

    assert (await run("site", "apply", floating("192.0.2.30")))[0] == 0
    removed, unusable = {"floating_address_removed": ["192.0.2.30"]}, {"floating_address_unusable": []}
    for addresses, expected in {
        ("192.0.2.31",): removed,
        ("192.0.20.30",): removed | unusable,
        ("192.0.2.30", "192.0.2.1"): unusable,
        ("192.0.2.30", "198.51.100.30"): {},  # for the machines of another subnet
    }.items():
        assert await interrupted(run, floating(*addresses)) == expected, APPLIED
    assert (await run("site", "apply", floating("192.0.2.1")))[0] == 1, APPLIED
    code, said = await run("site", "apply", floating("192.0.2.31"))
    assert (code, "given up: 192.0.2.30" in said) == (1, True), APPLIED
    assert (await run("site", "apply", floating("192.0.2.31"), "--yes"))[0] == 0
