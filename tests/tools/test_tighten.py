"""`watchword tighten`, in a cluster that has the settings of the first release."""

import json

from cluster.state.settings.declarations import DECLARATIONS, unsafe_settings
from tests.support.first_factor.directory import connector, passkey_of
from tests.support.rules.fixtures import org
from tools.site import tighten

__all__ = ["connector", "org"]  # fixtures


def unsafe(org):
    return [name for name, _ in unsafe_settings(org.node.state.settings, org.node.state.identity.command_version)]


def test_every_unsafe_setting_says_whom_its_change_affects():
    assert [name for name, each in DECLARATIONS.items() if bool(each.risk) != bool(each.affects)] == []
    assert all(DECLARATIONS[name].risk for name in tighten.PREVIEWS)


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
    before = unsafe(org)
    assert await org.command("tighten", "--dry-run", "--json") == 0
    listed = {each["name"]: each["affected"] for each in json.loads(capsys.readouterr().out)["settings"]}
    assert list(listed) == before
    assert [each["names"] for each in listed["lenient_directory"]] == [["guest"], ["alice"], ["bob"]]
    assert await org.command("tighten") == 2
    assert await org.command("tighten", "ring_ms", "--yes") == 2
    assert unsafe(org) == before
    monkeypatch.setattr(tighten, "confirmed", lambda question, yes: yes or "lenient_directory" not in question)
    assert await org.command("tighten") == 1
    assert unsafe(org) == ["lenient_directory"]
    assert await org.command("tighten", "lenient_directory", "--yes") == 0
    assert unsafe(org) == []
