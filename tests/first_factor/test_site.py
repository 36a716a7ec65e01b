"""The commands warn about applications without a password, and refuse new options during an upgrade."""

import asyncio
from unittest.mock import AsyncMock

import pytest

from cluster.services.site.new_options import new_options
from cluster.state.core.commands import VERSION
from cluster.state.site.upgrades import EARLIER_RELEASES, oldest_in_use, takes_options_of_0_4, takes_options_of_0_5
from frontends.site import reading, services
from tests.released.releases import COMMAND_VERSIONS
from tests.support.first_factor.wiki import LET_IN
from tools.site import changes
from watchword.errors import FailedPrecondition
from watchword.v1.cluster_pb2 import GetStatusResponse
from watchword.v1.settings_pb2 import Settings
from watchword.v1.site_pb2 import MachineReport
from watchword.version import __version__

WEB = '[web]\naddress = "https://mfa.example.org"\n'
WIKI = f'{WEB}[applications.wiki]\nkind = "oidc"\nredirect_uris = ["https://wiki.example.org/"]\n'
COMPLETE = f'{WIKI}first_factor = "directory"\n'
ADD = ("application", "add", "wiki", "--oidc", "https://wiki.example.org/")
WARNING = "wiki signs users in without a password"


async def test_commands_and_status_warn_until_a_password_is_checked(org, tmp_path, capsys):
    await changes.activate(org.operator, WEB, 0)
    assert await org.command(*ADD) == 0
    assert WARNING in capsys.readouterr().err
    for line in ('first_factor = "directory"', "", 'first_factor = "application"', "password_checked = true"):
        (tmp_path / "site.toml").write_text(WIKI + line)
        assert await org.command("site", "apply", str(tmp_path / "site.toml")) == 0
        assert (WARNING in capsys.readouterr().err) == (not line)
        assert any(WARNING in each.text for each in await org.operator.list_problems()) == (not line)


async def test_new_applications_get_the_permanent_id_unless_the_cluster_keeps_names(org):
    await changes.activate(org.operator, WEB, 0)
    for name, by_name, options, subject in (
        ("upgraded", True, (), None),
        ("complete", True, ("--first-factor", "directory"), "permanent_id"),
        ("new", False, (), "permanent_id"),
        ("told", False, ("--subject", "name"), "name"),
    ):
        await org.operator.set_settings(Settings(subject_by_name=by_name))
        assert await org.command("application", "add", name, *ADD[3:], *options) == 0
        assert (
            reading.parse_site_file((await org.operator.get_site()).file)["applications"][name].get("subject")
            == subject
        )


async def test_new_options_wait_for_every_machine(org, capsys):
    await changes.activate(org.operator, WEB, 0)
    agent = org.client(await org.machine("dmz"))
    await agent.report_machine(MachineReport(release="0.3.0"))
    assert not takes_options_of_0_4(org.node.state), LET_IN
    (refusal,) = await asyncio.gather(changes.activate(org.operator, COMPLETE, 1), return_exceptions=True)
    assert "applications.wiki.first_factor" in str(refusal), LET_IN
    for text in (COMPLETE, "applications = 1", "directories.a = 1"):  # without the checks of the commands
        (refusal,) = await asyncio.gather(org.manage(text), return_exceptions=True)
        assert "previous release" in str(refusal), LET_IN
    assert await org.command(*ADD, "--passwordless") != 0
    assert "dmz" in capsys.readouterr().err
    assert "wiki" not in str(await org.operator.list_secrets())
    await agent.report_machine(MachineReport(release=__version__))
    assert takes_options_of_0_4(org.node.state)
    await changes.activate(org.operator, COMPLETE, 1)
    await agent.report_machine(MachineReport(release="0.3.0"))
    await changes.activate(org.operator, f"{COMPLETE}[portal]", 2)  # other changes remain possible


async def test_a_machine_holds_back_only_the_options_that_its_release_does_not_know(org):
    agent = org.client(await org.machine("dmz"))
    await agent.report_machine(MachineReport(release="0.4.0"))
    await changes.activate(org.operator, COMPLETE, 0)
    later = 'plugins.prompts.pin = "PIN:"'
    with pytest.raises(FailedPrecondition, match=r"plugins\.prompts\.pin is new, and an earlier release runs on dmz"):
        await changes.check_new_options(org.operator, later)
    with pytest.raises(FailedPrecondition, match="previous release"):
        await org.manage(later)
    await agent.report_machine(MachineReport(release=__version__))
    await org.manage(later)


async def test_a_machine_with_0_5_takes_no_feature_of_that_release_away(org):
    await changes.activate(org.operator, WEB, 0)
    agent = org.client(await org.machine("dmz"))
    await agent.report_machine(MachineReport(release="0.5.0"))
    assert (oldest_in_use(org.node.state), takes_options_of_0_5(org.node.state)) == ("0.5", True)
    assert await org.command(*ADD) == 0
    assert b"token_lifetime_s" in (await org.operator.get_site()).file
    await agent.report_machine(MachineReport(release="0.4.0"))
    assert not takes_options_of_0_5(org.node.state)


def test_every_earlier_release_with_agents_is_listed():
    earlier = {name.rpartition(".")[0]: known + 1 for name, known in COMMAND_VERSIONS.items() if 7 <= known < VERSION}
    assert earlier == EARLIER_RELEASES


async def test_new_options_wait_for_the_command_version(org, monkeypatch):
    operator = org.operator
    monkeypatch.setattr(operator, "get_status", AsyncMock(return_value=GetStatusResponse(command_version=7)))
    await changes.check_new_options(operator, WIKI)
    with pytest.raises(FailedPrecondition, match="command version 7"):
        await changes.check_new_options(operator, COMPLETE)


@pytest.mark.parametrize(
    ("text", "found"),
    [
        ("alerts.to = []", ["alerts"]),
        ('web = {console_url = "", acme.eab_key_id = ""}', ["web.console_url", "web.acme.eab_key_id"]),
        ('applications.a.kind = "saml"', ["applications.a"]),
        ('applications.a = {kind = "ldap", port = 1, code_digits = 6}', ["applications.a.port"]),
        (
            'applications.a = {kind = "radius", nas_identifiers = [], groups.x.y = 1}',
            ["applications.a.nas_identifiers"],
        ),
        ('directories.b.items = [{method = "token"}, {method = "code"}]', ['directories.b.items.method = "code"']),
        ("texts.http.fields.messages = [{to = {number = 1}}]", []),
    ],
)
def test_what_the_previous_release_does_not_know_is_found(text, found):
    assert list(new_options(reading.parse_site_file(text.encode()), "0.3")) == found


@pytest.mark.parametrize("text", [f"{WIKI}passwordless = true", f"{COMPLETE}password_checked = true"])
def test_contradictory_options_are_refused(text):
    with pytest.raises(reading.SiteError, match="needs first_factor"):
        services.validate_site_file(text.encode())


def test_only_the_complete_sign_in_gets_the_service_account_even_with_bind_as():
    directory = (
        '[directory]\nkind = "ldap"\nservers = ["ldaps://dc.example"]\nbind_as = "{user}"\nbase = "dc=example"\n'
        'bind_name = "cn=reader"\npassword = "secret:reader"\nitems = [{name = "all", base = "dc=example"}]'
    )
    for text in (WIKI, COMPLETE):
        needs = services.needs_of(services.validate_site_file((text + directory).encode()))
        assert ("reader" in needs["secrets"]["oidc"]) == (text == COMPLETE)
