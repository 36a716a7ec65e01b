"""`watchword tighten`, in a cluster that has the settings of the first release."""

import json

import pytest

from cluster.state.core.records import Role
from cluster.state.settings.declarations import DECLARATIONS, unsafe_settings
from tests.support.first_factor.directory import connector, passkey_of
from tests.support.rules.organization import organization
from tests.support.services.direct_node import CLIENT_ROLES
from tests.support.services.site import RecordingNode
from tools.site import tighten
from tools.site.tighten_previews import PREVIEWS
from watchword.v1.administration_pb2 import ROLE_OPERATOR

__all__ = ["connector"]  # a fixture


@pytest.fixture
async def org(tmp_path):
    more = {"exempting": frozenset({Role.FRONTEND, Role.EXEMPTIONS}), "revoked": frozenset({Role.FRONTEND})}
    async with organization(tmp_path, RecordingNode(roles=CLIENT_ROLES | more)) as made:
        yield made


def unsafe(org):
    return [name for name, _ in unsafe_settings(org.node.state.settings, org.node.state.identity.command_version)]


def test_every_unsafe_setting_says_whom_its_change_affects():
    assert [name for name, each in DECLARATIONS.items() if bool(each.risk) != bool(each.affects)] == []
    assert set(PREVIEWS) == {name for name, each in DECLARATIONS.items() if each.risk}


async def test_it_names_the_affected_users_and_makes_only_confirmed_changes(org, connector, capsys, monkeypatch):
    await connector.store_groups({}, [])
    await connector.put("alice", "1")
    await connector.put("bob", "2")
    await org.operator.set_pin("bob", "739184")
    for name in ("guest", "contractor", "idle"):
        await org.add(name, token=False)
    for name in ("alice", "guest", "contractor"):
        await passkey_of(org, name)
    await org.operator.set_local("contractor")
    for name in ("guest", "idle"):
        await org.operator.set_user_role(name, ROLE_OPERATOR)
    before = unsafe(org)
    assert await org.command("tighten", "--dry-run", "--json") == 0
    listed = {each["name"]: each["affected"] for each in json.loads(capsys.readouterr().out)["settings"]}
    assert list(listed) == before
    assert [each["names"] for each in listed["lenient_directory"]] == [["guest"], ["alice"], ["bob"]]
    assert [each["names"] for each in listed["access_without_passkey"]] == [["idle"]]
    assert await org.command("tighten") == 2
    assert await org.command("tighten", "ring_ms", "--yes") == 2
    assert unsafe(org) == before
    monkeypatch.setattr(tighten, "ask_to_confirm", lambda question, yes: yes or "lenient_directory" not in question)
    assert await org.command("tighten") == 1
    assert unsafe(org) == ["lenient_directory"]
    assert await org.command("tighten", "lenient_directory", "--yes") == 0
    assert unsafe(org) == []


SITE = """
portal = {}
oidc = {acr_values = ["possession", "phr", "phrh"], acr_methods = {phrh = ["passkey"]}}
directory = {items = [{kind = "container"}], check_passwords = false}
directories.other = {}
[applications]
vpn = {kind = "radius"}
wiki = {kind = "oidc", first_factor = "application"}
mail = {kind = "oidc", first_factor = "directory"}
adfs = {kind = "plugin", password_checked = true}
logon = {kind = "plugin"}
"""


async def test_the_settings_of_earlier_releases_name_their_users_applications_and_clients(org, capsys):
    await org.manage(SITE)
    await org.add("only-a-code")
    await org.add("with-mail", mail="with-mail@example.com")
    await org.add("with-pin")
    await org.add("not-enrolled", token=False)
    await org.operator.set_pin("with-pin", "739184")
    await org.operator.revoke_client("revoked")
    assert await org.command("tighten", "--dry-run", "--json") == 0
    listed = {each["name"]: each["affected"] for each in json.loads(capsys.readouterr().out)["settings"]}
    names = {setting: [set(each["names"]) for each in affected] for setting, affected in listed.items()}
    front_ends = {"frontend", "everything", "exempting"}
    assert names["self_code_alone"] == [{"only-a-code"}]
    assert names["acr_any_method"] == [{"wiki"}, front_ends]
    assert "get phr for" in listed["acr_any_method"][0]["text"]
    assert names["frontends_exempt"] == [{"frontend", "everything"}]
    assert names["frontends_open_sessions"] == [front_ends]
    assert names["failure_budget_hour"] == [{"portal", "wiki", "mail", "logon"}, front_ends | {"portal", "console"}]
    assert names["long_locks"][0] == {"portal", "vpn", "wiki", "mail", "logon"}
    assert names["passwords_by_name"] == [{"directory"}, front_ends | {"portal", "console"}]
