"""The review of a site file compares two states, and the commands ask before anybody gains."""

from pathlib import Path
from typing import Any

import pytest

from tests.rules.test_review import changes_in
from tests.support.rules.examples import rule
from tests.support.rules.organization import Organization
from tools.site import changes, reviews

VPN = '[applications.vpn]\nkind = "radius"\naddresses = ["192.0.2.10"]\nsecret = "secret:vpn"\n'
LIMITED = VPN + 'permitted_groups = ["local:remote"]\n'
ORGANIZATION = '[organization]\nname = "Example"\n'


async def begin(org: Organization, site: str) -> None:
    await org.add("karla", group="sales")
    await org.add("lena", group="remote")
    await changes.store_secret(org.operator, "vpn", b"0123456789abcdef0123456789abcdef")
    await changes.activate(org.operator, site, 0)


async def reviewed(org: Organization, site: str | None, rules: str | None = None) -> Any:
    file = None if rules is None else rules.encode()
    return await org.operator.review_change(await changes.proposed(org.operator, site, file))


async def test_rules_and_permitted_groups_are_reviewed_together(org: Organization) -> None:
    await begin(org, LIMITED)
    stored = list(org.node.state.records())
    opened = await reviewed(org, VPN)
    assert (changes_in(opened), reviews.gains(opened)) == ([("vpn", "+access", 1, "karla")], True)
    closed = await reviewed(org, VPN, rule('applications = ["vpn"]', 'users = ["karla"]', 'action = "deny"'))
    assert (changes_in(closed), reviews.gains(closed)) == ([], False)
    assert list(org.node.state.records()) == stored, "a dry run stores nothing"


async def test_an_empty_file_needs_yes(org: Organization, tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    await begin(org, VPN)
    (file := tmp_path / "site.toml").write_text("# nothing\n")
    assert await org.command("site", "apply", str(file), "--dry-run") == 0
    assert "These applications will be removed: vpn\n" in capsys.readouterr().out
    assert await org.command("site", "apply", str(file)) == 1
    assert await org.operator.list_applications(), "the application stays"
    assert await org.command("site", "apply", str(file), "--yes") == 0
    assert not await org.operator.list_applications()
