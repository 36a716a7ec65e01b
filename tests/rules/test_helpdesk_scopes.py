"""Protected groups and helpdesk scopes, from the command line to a real OpenLDAP, and after a failover."""

import json

from connectors.directory.configuration import load_configuration
from connectors.directory.rule_groups import follow_groups
from tests.rules.entries import BASE, ENTRIES
from tests.support.directory import openldap
from tests.support.radius.in_process import written
from tests.support.rules.organization import problems
from tests.support.services.site import CSR, reason
from tests.support.state.fixtures import reloaded
from tests.support.state.former_side import list_kinds
from tools.restore.differences import list_undone
from watchword.v1.administration_pb2 import ROLE_HELPDESK
from watchword.v1.people_pb2 import HeldLease
from watchword.v1.settings_pb2 import Settings
from watchword.v1.site_pb2 import MachineReport


async def test_the_connector_follows_protected_groups_and_scopes(org, tmp_path):
    names = ("ben", "carl", "dora")  # in a group nested in VPN; in wiki; in none
    for name in names:
        await org.add(name)
    assert await org.command("settings", "set", "protected_groups", f"directory:CN=wiki,{BASE}; local:Board") == 0
    (tmp_path / "csr").write_bytes(CSR)
    words = ("client", "add", "desk", "--role", "helpdesk", "--groups", "directory:VPN", "--csr", str(tmp_path / "csr"))
    assert await org.command(*words) == 0
    desk, connector = org.role("desk"), org.role("connector")
    assert await reason(desk.unlock_user("ben")) == "PROTECTION_PENDING"
    assert problems(org) == ["protected_group_unread", "group_missing", "scope_group_unread"]
    slapd = openldap.Slapd(tmp_path, "".join(ENTRIES))
    try:
        written(tmp_path / "password", openldap.READER_PASSWORD)
        (tmp_path / "directory.toml").write_text(
            f'profile = "unused"\n[directory]\nkind = "ldap"\nservers = ["{slapd.url}"]\nca_file = "{slapd.ca_file}"\n'
            f'bind_name = "{openldap.READER}"\npassword = "file:password"\n[[items]]\nname = "all"'
        )
        lease = HeldLease(name="directory", epoch=(await connector.acquire_lease("directory", 3600)).epoch)
        await follow_groups(connector, load_configuration(tmp_path / "directory.toml"), lease)
    finally:
        slapd.close()
    assert problems(org) == ["group_missing"]  # local:Board
    assert [await reason(desk.unlock_user(name)) for name in names] == ["accepted", "PROTECTED_USER", "OUTSIDE_SCOPE"]
    pages = [await desk.explain_person(name) for name in names]
    assert [(each.refusal, bool(each.may)) for each in pages] == [
        ("", True),
        ("PROTECTED_USER", False),
        ("OUTSIDE_SCOPE", False),
    ]
    assert not (await connector.get_wanted_groups("other")).names


async def test_commands_set_and_show_a_scope(org, capsys):
    await org.add("bob")
    assert await org.command("user", "role", "bob", "helpdesk", "--groups", "local:B; local:A") == 0
    assert await org.command("user", "role", "bob", "helpdesk", "--groups", "") == 2
    assert "must name groups" in capsys.readouterr().err
    assert await org.command("user", "show", "bob") == 0
    assert "as helpdesk for local:A; local:B" in capsys.readouterr().out
    assert await org.command("api-key", "add", "desk", "--role", "helpdesk", "--groups", "local:A", "--json") == 0
    assert json.loads(capsys.readouterr().out)["scope"] == ["local:A"]


async def test_a_rejoin_offers_a_limited_scope_and_only_lists_what_may_stop_a_service(org):
    async def grant(services, scope, protected):
        await org.operator.set_machine("dmz", services)
        await org.operator.set_user_role("bob", ROLE_HELPDESK, scope=scope)
        await org.operator.set_settings(Settings(protected_groups=protected))
        return reloaded(org.node.state)

    await org.add("bob")
    await org.machine("dmz")
    new = await grant(["portal", "console"], [], "local:Legal")
    old = await grant(["portal", "ldap"], ["local:A"], "local:Board")
    found = dict(list_kinds(new, old, new.copy(), org.node.now_ms))
    assert found == {"services_withdrawn": False, "scope_limited": True}, "not listed"
    assert "protected_groups" in {each.subject for each in list_undone(old, new, None, new.position.stamp_ms)}


async def test_an_agent_reports_no_program_of_another_service(org):
    agent = org.client(await org.machine("branch", "radius"))
    programs = [{"name": each, "services": [each]} for each in ("radius", "console")]
    await agent.report_machine(MachineReport(programs=[*programs, {"name": "web", "services": ["console"]}]))
    (machine,) = (await org.operator.list_machines()).machines
    assert [each.name for each in machine.report.programs] == ["radius"], "another service was reported"
