"""A new RADIUS table must state `password`, and one that an earlier release has stored keeps its meaning."""

import tomllib

import pytest

from cluster.services.site.stated_options import find_omission
from cluster.state.site.records import Application
from frontends.site import services
from tests.support.rules.organization import held_node, organization
from tests.support.state.applications import VPN, Desk
from tools.site import changes
from watchword.errors import InvalidArgument

SILENT = '[applications.vpn]\nkind = "radius"\naddresses = ["192.0.2.10"]\nsecret = "secret:vpn"\n'
STATED = SILENT + 'password = "ignored"\n'
EDITED = SILENT + "timeout_s = 30\n"
REFUSAL = "applications.vpn must state `password`"
STORED = "a table without `password` was stored"


@pytest.mark.parametrize(
    ("before", "after", "is_refused"),
    [
        ("", SILENT, True),
        ("", STATED, False),
        (SILENT, EDITED, False),
        (SILENT, STATED, False),
        (STATED, SILENT, True),
        (SILENT.replace("applications.vpn", "applications.gate"), SILENT, True),
        (SILENT.replace("radius", "ldap"), SILENT, True),
        ("", SILENT.replace("radius", "ldap"), False),
        ("applications = 1", "applications.vpn = 1", False),
    ],
)
def test_only_a_table_that_lacks_the_option_already_may_lack_it(before, after, is_refused):
    assert (find_omission(tomllib.loads(before), tomllib.loads(after)) is not None) == is_refused


async def apply(org, folder, text, *options):
    (file := folder / "site.toml").write_text(text)
    return await org.command("site", "apply", str(file), "--yes", *options)


async def test_the_command_refuses_a_new_table_also_while_the_version_is_held(tmp_path, capsys):
    async with organization(tmp_path, held_node()) as org:
        await changes.store_secret(org.operator, "vpn", b"the gateway's secret")
        for options in ((), ("--dry-run",)):
            assert await apply(org, tmp_path, SILENT, *options) == 2, STORED
            assert REFUSAL in capsys.readouterr().err
        assert await apply(org, tmp_path, STATED) == 0


async def test_a_node_refuses_a_new_table_from_any_command_once_the_upgrade_is_complete(tmp_path):
    async with organization(tmp_path) as org:
        try:
            await org.manage(SILENT, radius=["vpn"])
        except InvalidArgument as error:
            refusal = str(error)
        else:
            pytest.fail(STORED)
        assert REFUSAL in refusal


async def test_a_table_of_the_previous_release_can_be_edited_and_brought_back(tmp_path):
    async def client_options():
        tables = services.validate_site_file((await org.operator.get_site()).file)
        return tables["applications"]["vpn"]

    async with organization(tmp_path, held_node()) as org:
        await changes.store_secret(org.operator, "vpn", b"the gateway's secret")
        await changes.activate(org.operator, SILENT, 0)  # as that release's command does during the upgrade
        await org.raise_version()
        assert await apply(org, tmp_path, EDITED) == 0
        assert await apply(org, tmp_path, STATED) == 0
        assert await apply(org, tmp_path, SILENT + "timeout_s = 40\n") == 2, STORED
        assert await org.command("site", "revert", "2", "--yes") == 0
        assert ((options := await client_options())["timeout_s"], "password" in options) == (30, False)


async def test_application_add_states_the_mode_without_a_directory(tmp_path):
    async with organization(tmp_path) as org:
        assert await org.command("application", "add", "vpn", "--radius", "192.0.2.10") == 0
        site = await org.operator.get_site()
        assert tomllib.loads(site.file.decode())["applications"]["vpn"]["password"] == "passcode"
        assert "vpn" in site.editable


def test_the_console_states_the_mode_and_can_edit_that_table_again():
    desk = Desk().sign_in()
    assert desk.change("vpn", VPN) == "ok"
    assert tomllib.loads(desk.file.decode())["applications"]["vpn"].get("password") == "passcode", STORED
    desk.check()
    assert desk.change("vpn", Application("radius", VPN.peers, checks_passwords=True)) == "ok"
    assert tomllib.loads(desk.file.decode())["applications"]["vpn"]["password"] == "ldap"
