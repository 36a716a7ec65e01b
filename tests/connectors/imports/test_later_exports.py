"""Exports that meet a cluster which already has their tokens and users."""

import json

from connectors.imports.users.export import header, lines_of
from tests.support.rules.organization import organization


async def test_a_newer_export_advances_a_counter_as_its_preview_shows(tmp_path, capsys):
    async with organization(tmp_path) as org:
        await org.operator.add_user("anna")
        seen, file = [], tmp_path / "tokens.csv"
        for counter in (401, 460, 430):
            file.write_text(
                f"serial,user,type,counter,secret\nHW1,anna,hotp,{counter},KRUGS4ZANFZSA3LBMRSSA5LQEBZWKZLE\n"
            )
            capsys.readouterr()
            await org.command("token", "import", str(file), "--secrets", "base32", "--dry-run", "--json")
            (shown,) = json.loads(capsys.readouterr().out)["tokens"]
            await org.command("token", "import", str(file), "--secrets", "base32", "--yes")
            seen.append((shown["change"], (await org.operator.get_user("anna")).tokens[0].counter))
    assert seen == [("added", 401), ("counter advanced", 460), ("there already", 460)]


async def test_an_export_has_added_groups_and_its_import_changes_nothing(tmp_path):
    async with organization(tmp_path) as org:
        await org.add("anna", group="Sales", further_groups="Berlin")
        await org.command("group", "add", "VPN", "anna")
        users = (await org.operator.list_users()).users
        (file := tmp_path / "users.csv").write_text(header() + lines_of(users))
        assert "Sales; Berlin; VPN" in file.read_text()
        assert await org.command("user", "import", str(file)) == 0
        assert (await org.operator.list_users()).users == users
