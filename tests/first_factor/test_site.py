"""Applications ask for the directory's password by default, and new options are refused during an upgrade."""

import json
from pathlib import PurePath
from unittest.mock import AsyncMock

import pytest

from agent.plans import plans_of
from agent.program_files import OPTIONS_FILE
from cluster.services.rules.applications import checks_password
from cluster.services.rules.loosening import list_loosened_options
from cluster.services.site.new_options import new_options
from cluster.state.core.commands import VERSION
from cluster.state.site.records import NEEDS
from cluster.state.site.upgrades import EARLIER_RELEASES, oldest_in_use, takes_options_of_0_5
from frontends.site import reading, services
from frontends.site.machine_options import MachineOptions
from tests.released.releases import COMMAND_VERSIONS, PREVIOUS
from tests.support.first_factor.wiki import LET_IN
from tools.site import changes
from watchword.errors import FailedPrecondition
from watchword.v1.cluster_pb2 import GetStatusResponse
from watchword.v1.site_pb2 import Delivery, EditableApplication, MachineReport
from watchword.version import __version__

WEB = '[web]\naddress = "https://mfa.example.org"\n'
WIKI = f'{WEB}[applications.wiki]\nkind = "oidc"\nredirect_uris = ["https://wiki.example.org/"]\n'
NEW_OPTION = "later.option = 1"  # stands for any that the previous release doesn't know
COMPLETE = f'{WIKI}first_factor = "directory"\n'
ADD = ("application", "add", "wiki", "--oidc", "https://wiki.example.org/")
OWN_PASSWORDS = ("--first-factor", "application")
DIRECTORY = (
    '[directory]\nkind = "ldap"\nservers = ["ldaps://dc.example"]\nbind_as = "{user}"\nbase = "dc=example"\n'
    'bind_name = "cn=reader"\npassword = "secret:reader"\nitems = [{name = "all", base = "dc=example"}]\n'
)
WARNING = "wiki refuses all sign-ins"


async def application(org, name):
    return reading.parse_site_file((await org.operator.get_site()).file)["applications"][name]


async def password_problems(org):
    return [each.text for each in await org.operator.list_problems() if each.name == "no_password_check"]


async def test_without_a_directory_the_command_requires_the_option(org, capsys):
    await changes.activate(org.operator, WEB, 0)
    assert await org.command(*ADD) == 2, LET_IN
    assert "--first-factor" in capsys.readouterr().err
    assert "wiki" not in str(await org.operator.list_secrets())
    assert await org.command(*ADD, *OWN_PASSWORDS) == 0


async def test_with_a_directory_the_command_writes_the_default_out(org):
    await org.operator.set_secret("reader", b"a password", 0)
    await changes.activate(org.operator, WEB + DIRECTORY, 0)
    assert await org.command(*ADD) == 0
    assert (await application(org, "wiki"))["first_factor"] == "directory"


async def test_commands_and_status_warn_while_no_directory_checks_the_password(org, tmp_path, capsys):
    await org.operator.set_secret("reader", b"a password", 0)
    await changes.activate(org.operator, WEB, 0)
    for line in (
        'first_factor = "directory"',
        "",
        'first_factor = "application"',
        "password_checked = true",
        DIRECTORY,
    ):
        (tmp_path / "site.toml").write_text(WIKI + line)
        assert await org.command("site", "apply", str(tmp_path / "site.toml")) == 0
        assert (WARNING in capsys.readouterr().err) == (not line)
        assert [WARNING in each for each in await password_problems(org)] == ([] if line else [True])


async def test_status_names_a_revision_of_an_earlier_release_until_the_option_is_set(org, tmp_path, monkeypatch):
    await org.operator.set_secret("reader", b"a password", 0)
    with monkeypatch.context() as earlier:
        earlier.setattr(services, "checks_passwords_by_default", lambda _tables: False)
        await changes.activate(org.operator, WIKI + DIRECTORY, 0)
    (problem,) = await password_problems(org)
    assert "wiki may refuse sign-ins" in problem
    (tmp_path / "site.toml").write_text(COMPLETE + DIRECTORY)
    assert await org.command("site", "apply", str(tmp_path / "site.toml")) == 0
    assert not await password_problems(org)


@pytest.mark.parametrize("is_delivered", [True, False])
def test_a_machine_runs_its_services_even_if_it_has_not_got_the_directory(is_delivered):
    file = (WIKI + DIRECTORY).encode()
    names = services.needs_of(services.validate_site_file(file))["secrets"]["oidc"]
    secrets = [{"name": name, "value": b"value"} for name in names if is_delivered or name != "reader"]
    (plan,) = plans_of(
        Delivery(file=file, services=["oidc"], secrets=secrets), MachineOptions(haproxy=False), PurePath()
    )
    assert ("ldap" in json.loads(plan.files[OPTIONS_FILE])["oidc"]) == is_delivered


def test_a_directory_that_cannot_check_passwords_does_not_make_the_file_invalid():
    incomplete = DIRECTORY.replace('base = "dc=example"\n', "")
    with pytest.raises(reading.SiteError, match=r"directory\.base"):
        services.validate_site_file((COMPLETE + incomplete).encode())
    needs = services.needs_of(services.validate_site_file((WIKI + incomplete).encode()))
    assert "reader" not in needs["secrets"]["oidc"]


async def test_a_change_in_the_console_leaves_the_directory_to_an_application_that_needs_it_by_default(org):
    for name in ("reader", "wiki"):
        await org.operator.set_secret(name, b"a password", 0)
    await changes.activate(org.operator, f'{WIKI}secret = "secret:wiki"\n{DIRECTORY}', 0)
    assert list((await org.operator.get_site()).editable) == ["wiki"]
    await org.operator.change_application("chat", EditableApplication(kind="oidc", peers=["https://chat.example/"]), 1)
    assert "reader" in org.node.state.read(NEEDS, b"oidc").secrets


@pytest.mark.parametrize(
    ("before", "after", "is_loosened"),
    [
        ({}, {"first_factor": "application"}, True),
        ({}, {"password_checked": True}, True),
        ({"first_factor": "directory"}, {}, False),
    ],
)
def test_a_review_knows_the_default(before, after, is_loosened):
    assert checks_password({"kind": "oidc"})
    assert bool(list_loosened_options({"kind": "oidc", **before}, {"kind": "oidc", **after})) == is_loosened


@pytest.mark.parametrize(("options", "subject"), [((), "permanent_id"), (("--subject", "name"), "name")])
async def test_new_applications_get_the_permanent_id_by_default(org, options, subject):
    await org.operator.set_secret("reader", b"a password", 0)
    await changes.activate(org.operator, WEB + DIRECTORY, 0)
    assert await org.command("application", "add", "new", *ADD[3:], *options) == 0
    stored = reading.parse_site_file((await org.operator.get_site()).file)
    assert stored["applications"]["new"]["subject"] == subject


async def test_new_options_wait_for_every_machine(org, monkeypatch):
    agent = org.client(await org.machine("dmz"))
    await agent.report_machine(MachineReport(release=PREVIOUS))
    await changes.activate(org.operator, COMPLETE, 0)
    tables = services.validate_site_file(COMPLETE.encode())
    with monkeypatch.context() as patch:  # as if this release knew the option
        patch.setattr(services, "validate_site_file", lambda _file: tables)
        with pytest.raises(FailedPrecondition, match=r"is new, and an earlier release runs on dmz"):
            await changes.activate(org.operator, NEW_OPTION, 1)
    with pytest.raises(FailedPrecondition, match="previous release"):
        await org.manage(NEW_OPTION)  # without the checks of the commands
    await agent.report_machine(MachineReport(release=__version__))
    await org.manage(NEW_OPTION)
    await agent.report_machine(MachineReport(release=PREVIOUS))
    await org.manage(f"{NEW_OPTION}\n[portal]")  # other changes remain possible


async def test_a_machine_with_0_5_takes_no_feature_of_that_release_away(org):
    await changes.activate(org.operator, WEB, 0)
    agent = org.client(await org.machine("dmz"))
    await agent.report_machine(MachineReport(release="0.5.0"))
    assert (oldest_in_use(org.node.state), takes_options_of_0_5(org.node.state)) == ("0.5", True)
    assert await org.command(*ADD, *OWN_PASSWORDS) == 0
    assert b"token_lifetime_s" in (await org.operator.get_site()).file
    await agent.report_machine(MachineReport(release="0.4.0"))
    assert not takes_options_of_0_5(org.node.state)


def test_every_earlier_release_with_agents_is_listed():
    earlier = {name.rpartition(".")[0]: known + 1 for name, known in COMMAND_VERSIONS.items() if 7 <= known < VERSION}
    assert earlier == EARLIER_RELEASES


async def test_new_options_wait_for_the_command_version(org, monkeypatch):
    operator = org.operator
    monkeypatch.setattr(operator, "get_status", AsyncMock(return_value=GetStatusResponse(command_version=VERSION - 1)))
    await changes.check_new_options(operator, WIKI)
    with pytest.raises(FailedPrecondition, match=f"command version {VERSION - 1}"):
        await changes.check_new_options(operator, NEW_OPTION)


@pytest.mark.parametrize(
    ("text", "found"),
    [
        ("alerts.to = []", []),
        ("later.to = []", ["later"]),
        ('web = {console_url = "", acme.later = ""}', ["web.acme.later"]),
        ('applications.a.kind = "later"', ["applications.a"]),
        ('applications.a = {kind = "ldap", later = 1, code_digits = 6}', ["applications.a.later"]),
        ('applications.a = {kind = "radius", groups.x.y = 1}', []),
        ('directories.b.items = [{method = "code"}, {method = "later"}]', ['directories.b.items.method = "later"']),
        ("texts.http.fields.messages = [{to = {number = 1}}]", []),
    ],
)
def test_what_the_previous_release_does_not_know_is_found(text, found):
    assert list(new_options(reading.parse_site_file(text.encode()))) == found


@pytest.mark.parametrize("text", [f"{WIKI}passwordless = true", f"{COMPLETE}password_checked = true"])
def test_contradictory_options_are_refused(text):
    with pytest.raises(reading.SiteError, match="needs first_factor"):
        services.validate_site_file(text.encode())


def test_only_the_complete_sign_in_gets_the_service_account_even_with_bind_as():
    for text, is_complete in ((WIKI, True), (COMPLETE, True), (f'{WIKI}first_factor = "application"\n', False)):
        needs = services.needs_of(services.validate_site_file((text + DIRECTORY).encode()))
        assert ("reader" in needs["secrets"]["oidc"]) == is_complete
