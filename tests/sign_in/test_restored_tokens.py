"""The commands that undo a mass mistake with tokens or users' details, against the services of a node."""

import io
import json

import pytest

from cluster.services.tokens import deleted_tokens
from cluster.state.tokens.commands import EraseToken
from tests.support.rules.fixtures import org
from tests.support.rules.organization import organization, problems
from tests.support.services.site import RecordingNode
from tools.users import import_preview
from watchword import errors
from watchword.v1 import administration_pb2 as administration
from watchword.v1.settings_pb2 import Settings

__all__ = ["org"]

KEEPING = Settings(deleted_users_days=30, keep_deleted_tokens=True)


@pytest.fixture
def give_input(monkeypatch):
    def give(*lines):
        monkeypatch.setattr("sys.stdin", io.TextIOWrapper(io.BytesIO("\r\n".join(lines).encode())))

    return give


async def add_with_token(org, user_id):
    await org.add(user_id)
    (token,) = await org.operator.list_tokens(user_id)
    return token.token_id


async def test_since_restores_one_callers_deletions_after_a_preview(org, capsys, monkeypatch):
    monkeypatch.setattr(deleted_tokens, "PAGE", 2)
    await org.operator.set_settings(KEEPING)
    token_ids = {}
    for name in ("earlier", "anna", "ben", "staff", "again", "gone", "lost", "other"):
        token_ids[name] = await add_with_token(org, name)
        await org.role("operator" if name == "other" else "helpdesk").delete_token(token_ids[name])
        org.node.now_ms += 2 * 86_400_000 if name == "earlier" else 1
    await org.operator.set_user_role("staff", administration.ROLE_HELPDESK)
    await org.operator.add_token("again", administration.TOKEN_TYPE_TOTP)
    await org.operator.delete_user("gone")
    await org.operator.report_lost("lost")
    since = ("token", "restore", "--since", str(org.date(-1)))

    assert await org.command(*since, "--yes") == 2, "it needs a caller"
    assert await org.command(*since, "--client", "helpdesk") == 2, "it needs a confirmation"
    assert await org.command(*since, "--client", "help", "--yes") == 0
    assert "not deleted by help, but by: helpdesk, operator" in capsys.readouterr().err
    assert await org.command(*since, "--dry-run") == 0
    preview = capsys.readouterr().out
    assert f"skipping {token_ids['again']} of again: the user has enrolled again" in preview
    assert token_ids["other"] in preview
    assert await org.operator.list_tokens("anna") == []

    assert await org.command(*since, "--client", "helpdesk", "--yes", "--json") == 1
    answer = json.loads(capsys.readouterr().out)
    assert sorted(token["user_id"] for token in answer["tokens"]) == ["anna", "ben"]
    assert [token["why"] for token in answer["skipped"]] == ["staff", "enrolled_again", "user_deleted"]
    assert await org.verify("anna", "vpn") == "ACCEPTED"

    chosen = [token_ids[name] for name in ("staff", "lost")]
    assert await org.command("token", "restore", *chosen, "--yes", "--json") == 1
    answer = json.loads(capsys.readouterr().out)
    assert answer["skipped"] == [{"token_id": token_ids["lost"], "why": "not_kept"}]
    assert await org.verify("staff", "vpn") == "ACCEPTED"


async def test_a_loss_between_the_preview_and_the_confirmation_counts(org):
    await org.operator.set_settings(KEEPING)
    await org.operator.delete_token(await add_with_token(org, "anna"))
    (shown,) = await org.operator.list_deleted_tokens()
    with pytest.raises(errors.NotAllowed):
        await org.role("helpdesk").restore_token(shown)
    await org.operator.report_lost("anna")
    with pytest.raises(errors.NotFound, match="no deleted token"):
        await org.operator.restore_token(shown, chosen_by_id=True)


async def test_without_the_setting_a_deletion_is_final_and_the_command_says_how_to_change_that(org, capsys):
    await org.operator.set_settings(Settings(keep_deleted_tokens=False))
    token_id = await add_with_token(org, "anna")
    assert await org.command("token", "delete", token_id) == 0
    assert capsys.readouterr().out == f"deleted {token_id}\n"
    assert await org.command("token", "restore", token_id, "--yes") == 1
    assert "settings set keep_deleted_tokens on" in capsys.readouterr().err


async def test_status_does_not_ask_to_keep_deleted_tokens(org):
    await org.operator.set_settings(KEEPING)
    while_kept = problems(org)
    await org.operator.set_settings(Settings(keep_deleted_tokens=False))
    assert problems(org) == while_kept


async def test_while_the_version_is_held_all_settings_can_be_written_back(tmp_path):
    async with organization(tmp_path, RecordingNode(command_version=EraseToken.SINCE - 1)) as held:
        settings = await held.operator.get_settings()
        settings.lockout_failures += 1
        await held.operator.set_settings(settings)
        assert await held.operator.get_settings() == settings

        settings.keep_deleted_tokens = True
        with pytest.raises(errors.FailedPrecondition) as refused:
            await held.operator.set_settings(settings)
        assert refused.value.reason == "CLUSTER_VERSION"


async def test_delete_takes_a_list_and_final_erases_a_kept_token(org, capsys, give_input):
    await org.operator.set_settings(KEEPING)
    annas, bens, carlas = [await add_with_token(org, name) for name in ("anna", "ben", "carla")]
    give_input(annas, "unknown", "", bens, annas)
    assert await org.command("token", "delete", "-", "--json") != 0
    answer = json.loads(capsys.readouterr().out)
    assert [token["token_id"] for token in answer["tokens"] if token["restorable_until_ms"]] == [annas, bens]
    assert [(error["token_id"], error["error"]) for error in answer["failed"]] == [("unknown", "NO_SUCH_TOKEN")]

    assert await org.command("token", "delete", "--final", annas, carlas) == 0
    assert capsys.readouterr().out == f"deleted {annas}\ndeleted {carlas}\n"
    assert [deleted.token.token_id for deleted in await org.operator.list_deleted_tokens()] == [bens]
    give_input()
    assert await org.command("token", "delete", "-") == 2


async def test_unassign_and_release_take_lists(org, give_input, tmp_path):
    for number, name in enumerate(("anna", "ben")):
        await org.add(name, token=False, phone=f"+4917122334{number}0")
        await org.operator.report_lost(name)
        assert (await org.operator.get_user(name)).user.barred_phones
    file = tmp_path / "tokens.csv"
    file.write_text(f"serial,secret,user,interval\nS1,{'A1' * 19}BC,anna,30\nS2,{'B1' * 19}CD,ben,30\n")
    assert await org.command("token", "import", str(file), "--yes") == 0

    give_input("S1", "S2")
    assert await org.command("token", "unassign", "-") == 0
    give_input("anna", "ben")
    assert await org.command("user", "release", "-") == 0
    for name in ("anna", "ben"):
        found = await org.operator.get_user(name)
        assert not found.tokens
        assert not found.user.barred_phones


async def test_the_preview_of_an_import_shows_the_values_that_it_would_replace(org, capsys, monkeypatch, tmp_path):
    await org.add("anna", phone="+491712233441", mail="anna@example.org")
    await org.add("ben", mail="ben@example.org")
    file = tmp_path / "people.csv"
    rows = [
        "anna,+491712233442,anna@example.org,yes",
        "ben,+491712233443,-,no",
        "new,+491712233444,new@example.org,yes",
    ]
    file.write_text("\n".join(["user,phone,mail,enabled", *rows]))
    command = ("user", "import", str(file))

    assert await org.command(*command, "--dry-run", "--json") == 0
    assert [tuple(value.values()) for value in json.loads(capsys.readouterr().out)["replaced"]] == [
        (2, "anna", "phone", "+491712233441", "+491712233442"),
        (3, "ben", "mail", "ben@example.org", ""),
        (3, "ben", "enabled", True, False),
    ]
    assert await org.command(*command, "--dry-run") == 0
    assert "3\tben\tmail\tben@example.org\t-\n" in capsys.readouterr().out

    monkeypatch.setattr(import_preview, "REPLACED_IN_PLAN_MAX", 1)
    monkeypatch.setattr("tools.users.import_dialog.is_interactive", lambda: True)
    monkeypatch.setattr("tools.users.import_dialog.is_terminal", lambda: True)
    monkeypatch.setattr("tools.users.import_dialog.ask_to_confirm", lambda _question, _yes: False)
    assert await org.command(*command) == 1
    plan = capsys.readouterr()
    assert "+491712233441" in plan.out
    assert "further values that would be replaced: 2; --dry-run shows them" in plan.err
    assert await org.command(*command, "--yes") == 0
    assert "+491712233441" not in "".join(capsys.readouterr()), "a script's log gets no old values"
