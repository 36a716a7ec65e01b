"""`watchword rules`, and the rules in `site show`, `site apply`, `status` and `bypass`."""

import json
from pathlib import Path
from typing import Any

import pytest

from frontends.site import texts
from tests.support.rules.examples import rule
from tests.support.rules.front_end_names import introduce_applications
from tests.support.rules.organization import Organization, organization
from tests.support.services.site import RecordingNode
from tools.cluster.settings import settings_document
from tools.site.commands import shown_site

Capture = pytest.CaptureFixture[str]
VPN = 'applications = ["vpn"]'
ONE_GROUP = rule(VPN, 'groups = ["VPN"]', name="VPN users") + rule(VPN, 'action = "deny"', name="VPN: nobody else")


async def test_from_the_dry_run_to_the_explanation(org: Organization, tmp_path: Path, capsys: Capture) -> None:
    async def document(*words: str) -> Any:
        capsys.readouterr()
        assert await org.command("rules", *words, "--json") == 0
        return json.loads(capsys.readouterr().out)

    await org.add("anna", group="vpn")
    await org.add("new", token=False, group="vpn")
    await introduce_applications(org.frontend, ONE_GROUP)
    file = tmp_path / "rules.toml"
    file.write_text(ONE_GROUP, encoding="utf-16", newline="\r\n")  # as PowerShell writes it
    tried = await document("apply", str(file), "--dry-run")
    assert (tried["changed"], tried["warnings"][-1]["users"]) == (False, 1)
    assert await org.command("rules", "apply", str(file)) == 2, "there is no terminal to ask on"
    assert (await document("apply", str(file), "--yes"))["revision"] == 1
    explained = await document("explain", "Anna", "--application", "vpn")
    assert (explained["action"], explained["rule"], explained["methods"]) == ("require", "VPN users", ["code"])
    assert (await document("explain", "anna", "--application", "wiki"))["rule"] is None
    assert await org.command("rules", "explain", "nobody", "--application", "vpn") == 0
    assert "miss  VPN users (groups)\nhit   VPN: nobody else (decides)\n" in capsys.readouterr().out

    shown = (await document("show"))["file"]
    file.write_text(shown)
    assert not (await document("apply", str(file), "--yes"))["changed"]
    await org.apply(rule())
    assert await org.command("rules", "apply", str(file), "--yes") == 1
    file.write_text(rule('action = "allow"'))
    assert await org.command("rules", "apply", str(file), "--yes") == 2
    assert 'rule "One": action: "allow" is not possible' in capsys.readouterr().err
    assert (await document("forwarded")) == {"users": []}


async def test_edit_applies_the_text_of_the_editor(org: Organization, monkeypatch: pytest.MonkeyPatch) -> None:
    await org.apply(rule())
    monkeypatch.setenv("VISUAL", "sed -i s/One/Two/")
    assert await org.command("rules", "edit", "--yes") == 0
    assert (await org.operator.get_rules()).file.decode() == rule(name="Two")


async def test_the_site_file_shows_and_takes_the_rules(org: Organization, tmp_path: Path, capsys: Capture) -> None:
    async def applied(text: str) -> tuple[int, str]:
        (tmp_path / "site.toml").write_text(text)
        code = await org.command("site", "apply", str(tmp_path / "site.toml"))
        return code, (await org.operator.get_rules()).file.decode()

    site, rules = '[organization]\nname = "Example"\n', "# Why this rule exists.\n" + rule()
    assert await applied(site + rules) == (0, rules)
    assert (await org.operator.get_site()).file.decode() == site
    assert await applied(site) == (0, rules), "a file without rules leaves them alone"
    assert await applied(site.replace("Example", "Other") + rule("action = 1")) == (2, rules)
    assert (await org.operator.get_site()).revision == 1
    capsys.readouterr()
    assert await org.command("site", "show") == 0
    shown = capsys.readouterr().out
    assert await applied(shown.replace(rules, "")) == (0, "")
    assert await applied(shown) == (1, ""), "the rules have changed since"


SETTINGS_OF_VERSION_14 = {"keep_deleted_tokens", "mobile_first"}


async def test_a_site_file_that_an_earlier_release_has_shown_can_change_settings(
    org: Organization, tmp_path: Path
) -> None:
    present = settings_document(await org.operator.get_settings())
    earlier = {name: value for name, value in present.items() if name not in SETTINGS_OF_VERSION_14}
    shown = texts.format_site_file("", 0, earlier)
    file = tmp_path / "site.toml"
    file.write_text(shown.replace('issuer = "Watchword"', 'issuer = "Example"'))
    assert await org.command("site", "apply", str(file)) == 0
    file.write_text(shown)
    assert await org.command("site", "apply", str(file)) == 1, "the settings have changed since"
    assert (await org.operator.get_settings()).issuer == "Example"


@pytest.mark.parametrize("version", [13, 14])
async def test_the_site_file_has_only_the_settings_of_the_clusters_version(tmp_path: Path, version: int) -> None:
    async with organization(tmp_path, RecordingNode(command_version=version)) as cluster:
        _, shown = await shown_site(cluster.operator)
    names = texts.split_operator_file(shown.encode()).settings.keys()
    assert "long_locks" in names
    assert names & SETTINGS_OF_VERSION_14 == (SETTINGS_OF_VERSION_14 if version == 14 else set())


def test_rules_that_are_written_inline_stay_rules_in_the_site_file() -> None:
    inline = 'rules = [{name = "One"}]\n'
    again = texts.split_operator_file(
        texts.format_site_file('[organization]\nname = "x"\n', 1, {"ring_ms": 1}, inline, 2).encode()
    )
    assert texts.have_same_rules(again.rules, inline)
    assert (again.settings, again.rules_revision) == ({"ring_ms": 1}, 2)


async def test_status_and_bypass_warn(org: Organization, capsys: Capture) -> None:
    await org.add("anna")
    await org.apply(rule('applications = ["wiki"]', 'methods = ["code"]', f"until = {org.date(5)}"))
    await org.command("status")
    assert f'the rule "One" ends after {org.date(5)}' in capsys.readouterr().err
    assert await org.command("bypass", "anna", "--reason", "ticket 1") == 0
    assert "an access rule refuses this bypass for: wiki" in capsys.readouterr().err
