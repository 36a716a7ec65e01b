"""Repeated imports and lost phones, with the commands and the import folder, against the services of a node."""

import base64
import json
import os
import stat

import pyotp
import pytest

from connectors.imports.drop_folder.configuration import load_configuration
from connectors.imports.drop_folder.folder import DropFolder, Secrets, state_of
from connectors.imports.drop_folder.import_file import import_file
from tests.support.rules.fixtures import org
from tests.support.rules.organization import PHONE, held_node, organization
from watchword import errors
from watchword.v1 import administration_pb2 as administration
from watchword.v1.people_pb2 import HeldLease

__all__ = ["org"]

ONLY_NAMED = "a row was revived that nobody has named"
STILL_WORKS = "a token that the file revokes still works"
EXPORTED = """\
- active: true
  counter: 0
  info_list:
    tokenkind: {kind}
  locked: false
  otpkey: '{key}'
  otplen: 6
  owner: anna@corp
  revoked: false
  serial: {kind}
  type: totp
  window: 10
"""


def secret_of(name):
    return base64.b32encode(name.encode().ljust(20, b".")).decode()


def token_table(**serials):
    rows = "".join(f"{serial},{user},{secret_of(user)},totp,30\n" for user, serial in serials.items())
    return f"serial,user,secret,type,interval\n{rows}"


def commands_in(answer):
    """The commands that bring back the withheld rows. Each is also in a warning."""
    for row in answer["withheld"]:
        assert any(doubt.startswith(f"line {row['line']}: ") and row["command"] in doubt for doubt in answer["doubts"])
    return [row["command"] for row in answer["withheld"]]


@pytest.fixture
def run(org, capsys):
    async def run(*words, code=0):
        assert await org.command(*map(str, words), "--json") == code, "the import has another exit code"
        return json.loads(capsys.readouterr().out)

    return run


async def test_an_import_skips_and_names_revoked_tokens_until_they_are_revived(org, run, tmp_path):
    file = tmp_path / "tokens.csv"
    file.write_text(token_table(anna="", ben="S1"))
    await run("token", "import", file, "--create-users")
    await org.operator.report_lost("anna")
    file.write_text(token_table(anna="", ben="S1", carla="S2"))

    answer = await run("token", "import", file, "--create-users")
    assert answer["plan"] == {"skipped as revoked": 1, "unchanged": 1, "added": 1, "users added": 1}
    assert any(doubt.startswith("line 2: not imported, because") for doubt in answer["doubts"])
    assert await org.operator.list_tokens("anna") == []
    with pytest.raises(errors.FailedPrecondition, match="--revive") as refused:
        await org.operator.add_token("anna", administration.TOKEN_TYPE_TOTP, secret=base64.b32decode(secret_of("anna")))
    assert refused.value.reason == "SECRET_REVOKED"

    await run("token", "import", file, "--revive", "anna")
    assert await org.verify("anna", "vpn") == "ACCEPTED"
    await org.operator.report_lost("anna")
    await run("token", "add", "anna", "--secret", secret_of("anna"), "--revive")
    assert await org.verify("anna", "vpn") == "ACCEPTED"
    assert await org.operator.has_token("anna", base64.b32decode(secret_of("anna")))


async def test_an_import_names_the_users_who_stay_disabled_until_they_are_revived(org, run, tmp_path):
    async def enabled():
        users = (await org.operator.list_users()).users
        return [user.user_id for user in users if user.state == administration.USER_STATE_ENABLED]

    file = tmp_path / "users.csv"
    file.write_text("user,enabled\nanna,yes\nben,yes\ncarla,no\n")
    await run("user", "import", file)
    await org.operator.disable_user("anna")
    await org.operator.delete_user("ben")
    file.write_text("user,enabled\nanna,yes\nben,yes\ncarla,yes\n")

    answer = await run("user", "import", file)
    assert answer["plan"] == {"unchanged": 1, "added": 1, "enabled again": 1}
    assert commands_in(answer) == [f"watchword user import FILE --revive {name}" for name in ("anna", "ben")]
    assert await enabled() == ["carla"]
    await run("user", "import", file, "--revive", "Ben", "--yes")
    assert await enabled() == ["ben", "carla"], ONLY_NAMED
    await run("user", "import", file, "--revive", "anna", "--yes")
    assert await enabled() == ["anna", "ben", "carla"]


async def test_a_token_import_names_the_deleted_users_whom_it_adds(org, run, tmp_path):
    await org.add("anna", token=False)
    await org.operator.delete_user("anna")
    (tmp_path / "tokens.csv").write_text(token_table(anna="S1"))
    answer = await run("token", "import", tmp_path / "tokens.csv", "--create-users")
    assert commands_in(answer) == ["watchword user enable anna"]
    assert await org.verify("anna", "vpn") == "DISABLED"


async def test_a_lost_phone_ends_the_apps_from_privacyidea(org, run, tmp_path):
    kinds = ("software", "hardware", "other")
    file = tmp_path / "tokens.yaml"
    file.write_text("".join(EXPORTED.format(kind=kind, key=kind.encode().ljust(20).hex()) for kind in kinds))
    await run("token", "import", file, "--create-users")
    token_ids = {token.serial: token.token_id for token in await org.operator.list_tokens("anna")}
    answer = await run("user", "lost", "anna")
    assert answer["deleted_tokens"] == [token_ids["software"]]
    assert answer["disabled_tokens"] == [token_ids["other"]]


async def test_a_repeated_import_records_the_kind(org, run, tmp_path):
    file = tmp_path / "tokens.csv"
    file.write_text(token_table(anna="S1"))
    answer = await run("token", "import", file, "--create-users")
    assert any("--kind hardware" in doubt for doubt in answer["doubts"])
    assert (await run("token", "import", file, "--kind", "hardware"))["plan"] == {"kind recorded": 1}
    assert (await run("token", "import", file))["plan"] == {"unchanged": 1}
    await org.operator.report_lost("anna")
    assert await org.verify("anna", "vpn") == "ACCEPTED"


async def test_revive_needs_names_and_covers_only_their_rows(org, run, tmp_path):
    file = tmp_path / "tokens.csv"
    file.write_text(token_table(anna="S1", ben="S2", carla="S3", dirk="S4", eva="S5"))
    await run("token", "import", file, "--create-users")
    for serial in ("S1", "S2"):
        await run("token", "delete", (await org.operator.find_token(serial)).token_id)
    await run("token", "unassign", "S3")
    await run("token", "unassign", "S4")
    await run("token", "assign", "S4", "eva")

    async def holders():
        return [user for user in ("anna", "ben", "carla", "dirk") if await org.operator.list_tokens(user)]

    commands = [f"watchword token import FILE --revive S{number}" for number in (1, 2, 3, 4)]
    answer = await run("token", "import", file)
    assert (answer["plan"], commands_in(answer)) == ({"skipped as revoked": 4, "unchanged": 1}, commands)
    answer = await run("token", "import", file, "--revive", code=1)
    assert commands_in(answer) == commands
    assert await holders() == [], ONLY_NAMED
    assert await org.command("token", "import", str(file), "--revive", "S1", "S9") == 2, "a typo went unnoticed"
    assert await org.command("token", "import", str(file), "S1") == 2
    assert await holders() == []


async def test_revive_takes_serial_numbers_users_and_files(org, run, tmp_path):
    file = tmp_path / "tokens.csv"
    file.write_text(token_table(anna="S1", ben="S2", carla="S3", dirk="S4"))
    await run("token", "import", file, "--create-users", "--kind", "app")
    for user in ("anna", "ben", "dirk"):
        await org.operator.report_lost(user)
    await run("token", "unassign", "S3")
    (tmp_path / "names").write_text("Ben\r\n\ns3\n")
    await run("token", "import", file, "--revive", "S1", f"@{tmp_path / 'names'}")
    holders = [user for user in ("anna", "ben", "carla", "dirk") if await org.operator.list_tokens(user)]
    assert holders == ["anna", "ben", "carla"], ONLY_NAMED


@pytest.mark.parametrize("options", [(), ("--dry-run",)])
async def test_an_import_that_skips_every_row_fails(org, run, tmp_path, options):
    await org.add("anna")
    await org.operator.report_lost("anna")
    revoked = EXPORTED.format(kind="software", key="ab" * 20).replace("revoked: false", "revoked: true")
    for text in (token_table(anna=""), revoked, "user,secret\nanna,\n"):
        (tmp_path / "tokens").write_text(text)
        code = await org.command("token", "import", str(tmp_path / "tokens"), *options)
        assert code == 1, "an import of nothing has succeeded"


async def test_while_the_version_is_held_an_import_adds_no_deleted_token_and_disables_a_revoked_one(tmp_path):
    async with organization(tmp_path, held_node()) as held:
        for setting in (("deleted_users_days", "30"), ("keep_deleted_tokens", "on")):
            assert await held.command("settings", "set", *setting) == 0
        file = tmp_path / "tokens.csv"
        rows = [f"S{user},{user},{secret_of(user)}" for user in ("anna", "ben")]
        file.write_text(f"serial,user,secret\n{rows[0]}\n{rows[1]}\n")
        assert await held.command("token", "import", str(file), "--create-users") == 0
        await held.operator.delete_token((await held.operator.find_token("Sanna")).token_id)
        file.write_text(f"serial,user,secret,status\n{rows[0]},\n{rows[1]},lost\n")
        assert await held.command("token", "import", str(file)) == 0
        assert await held.operator.list_tokens("anna") == [], "a deleted token has returned"
        assert (await held.operator.find_token("Sben")).state == administration.TOKEN_STATE_DISABLED


def _privacyidea(is_revoked):
    text = EXPORTED.format(kind="software", key=base64.b32decode(secret_of("anna")).hex())
    return text.replace("revoked: false", "revoked: true") if is_revoked else text


def _table(is_revoked):
    return f"serial,user,secret,status\nS1,anna,{secret_of('anna')},{'revoked' if is_revoked else 'active'}\n"


def _uri(is_revoked):
    return f"{'# stolen' if is_revoked else ''}\notpauth://totp/anna?secret={secret_of('anna')}\n"


def _freeipa(is_revoked):
    key = base64.b64encode(base64.b32decode(secret_of("anna"))).decode()
    return (
        "dn: ipatokenUniqueID=S1,cn=otp,dc=example,dc=com\nobjectClass: ipatokenTOTP\nipatokenUniqueID: S1\n"
        f"ipatokenOwner: uid=anna,cn=users,dc=example,dc=com\nipatokenOTPkey:: {key}\n"
        f"ipatokenDisabled: {'TRUE' if is_revoked else 'FALSE'}\n"
    )


@pytest.mark.parametrize("write", [_privacyidea, _table, _uri, _freeipa])
async def test_a_token_that_the_file_revokes_is_disabled_until_staff_enable_it(org, run, tmp_path, write):
    (tmp_path / "pilot").write_text(write(False))
    (tmp_path / "cutover").write_text(write(True))
    await run("token", "import", tmp_path / "pilot", "--create-users")
    (token,) = await org.operator.list_tokens("anna")

    async def is_active():
        return (await org.operator.list_tokens("anna"))[0].state == administration.TOKEN_STATE_ACTIVE

    assert (await run("token", "import", tmp_path / "cutover", "--dry-run"))["plan"] == {"disabled": 1}
    assert await is_active()
    assert (await run("token", "import", tmp_path / "cutover"))["plan"] == {"disabled": 1}
    assert not await is_active(), STILL_WORKS
    answer = await run("token", "import", tmp_path / "pilot", "--revive", "anna")
    assert commands_in(answer) == [f"watchword token enable {token.token_id}"]
    assert not await is_active()
    await org.operator.enable_token(token.token_id)
    assert (await run("token", "import", tmp_path / "cutover"))["plan"] == {"unchanged": 1}
    assert await is_active()


async def test_a_list_of_users_that_marks_a_token_as_lost_disables_it(org, run, tmp_path):
    (tmp_path / "tokens.csv").write_text(token_table(anna="S1001"))
    await run("token", "import", tmp_path / "tokens.csv", "--create-users")
    (tmp_path / "list.csv").write_text("serial,user,status\nS1001,anna,lost\n")
    await run("token", "import", tmp_path / "tokens.csv", "--users", tmp_path / "list.csv")
    assert (await org.operator.find_token("S1001")).state == administration.TOKEN_STATE_DISABLED, STILL_WORKS


async def test_an_import_names_the_memberships_and_numbers_that_it_leaves_out(org, run, tmp_path):
    async def stored():
        person = (await org.operator.get_user("anna")).user.person
        return person.group, person.phone, person.language

    file = tmp_path / "users.csv"
    file.write_text(f"user,group,phone\nanna,VPN;Sales,{PHONE}\n")
    await run("user", "import", file)
    await run("group", "remove", "VPN", "anna")
    await run("user", "set", "anna", "--phone", "+493023125009")
    file.write_text(f"user,group,phone,language\nanna,VPN;Sales,{PHONE},de\n")
    (shown,) = (await run("user", "import", file, "--dry-run"))["people"]
    assert (shown["group"], shown.get("phone"), shown["language"]) == ("Sales", None, "de")
    answer = await run("user", "import", file)
    assert (answer["plan"], commands_in(answer)) == (
        {"language changed": 1},
        ["watchword user import FILE --revive anna"],
    )
    assert await stored() == ("Sales", "+493023125009", "de")
    await run("user", "import", file, "--revive", "anna")
    assert await stored() == ("VPN;Sales", PHONE, "de")


@pytest.mark.parametrize(
    ("text", "is_stored"),
    [("user,phone,extension\nanna,+493023125001,12\n", True), ("user,extension\nanna,12\n", False)],
)
async def test_a_plan_lists_a_part_of_a_number_only_if_it_is_stored(org, capsys, tmp_path, text, is_stored):
    (tmp_path / "users.csv").write_text(text)
    assert await org.command("user", "import", str(tmp_path / "users.csv")) == 0
    printed = capsys.readouterr().err
    assert (await org.operator.get_user("anna")).user.person.phone.endswith("x12") == is_stored
    assert ("--column extension=" in printed, 'not imported: "extension"' not in printed) == (is_stored, is_stored)


async def test_a_token_import_plans_no_phone_number_that_was_taken_away(org, run, tmp_path):
    sms = EXPORTED.format(kind="software", key="ab" * 20).replace("type: totp", "type: sms")
    (tmp_path / "tokens.yaml").write_text(sms.replace("    tokenkind", f"    phone: '{PHONE}'\n    tokenkind"))
    assert "phone numbers added" in (await run("token", "import", tmp_path / "tokens.yaml", "--create-users"))["plan"]
    await run("user", "set", "anna", "--phone", "")
    answer = await run("token", "import", tmp_path / "tokens.yaml", code=1)
    assert (answer["plan"], commands_in(answer)) == ({}, ["watchword token import FILE --revive anna"])
    await run("token", "import", tmp_path / "tokens.yaml", "--revive", "anna")
    assert (await org.operator.get_user("anna")).user.person.phone == PHONE


async def test_a_plan_adds_no_user_whom_the_cluster_would_refuse(run, tmp_path):
    (tmp_path / "tokens.csv").write_text(f"user,secret\nAPP:shop:1,{secret_of('anna')}\n")
    answer = await run("token", "import", tmp_path / "tokens.csv", "--create-users", "--dry-run", code=1)
    assert (answer["plan"], answer["wrong"]) == ({}, 1)


@pytest.mark.parametrize("heading", ["counter", "counter (last used)", "last_t", "last_step"])
@pytest.mark.parametrize("is_repeated", [False, True])
async def test_an_apps_last_step_and_drift_are_stored(org, run, tmp_path, heading, is_repeated):
    await org.add("anna", token=False)
    file = tmp_path / "tokens.csv"
    if is_repeated:
        file.write_text(token_table(anna=""))
        await run("token", "import", file)
    step = org.node.state.position.stamp_ms // 30_000 + 6
    file.write_text(f"user,secret,type,drift,{heading}\nanna,{secret_of('anna')},totp,6,{step}\n")
    assert (await run("token", "import", file))["plan"] == {"counter advanced" if is_repeated else "added": 1}
    assert (await run("token", "import", file))["plan"] == {"unchanged": 1}
    app = pyotp.TOTP(secret_of("anna"))
    assert await org.verify("anna", "vpn", app.at(30 * step)) != "ACCEPTED", "a used code works again"
    assert await org.verify("anna", "vpn", app.at(30 * (step + 1))) == "ACCEPTED", "the drift was dropped"


async def _drop(org, root, text):
    """Import a file as the connector does. Returns the modes of the files that still have its text."""
    (root / "imports.toml").write_text('profile = "client.toml"\nfolder = "drop"\n')
    configuration = load_configuration(root / "imports.toml")
    configuration.folder.mkdir(exist_ok=True)
    folder = DropFolder(configuration.folder)
    folder.prepare()
    (configuration.folder / "box.csv").write_text(text)
    (configuration.folder / "box.csv").chmod(0o644)
    claimed = folder.claim("box.csv")
    imported = state_of(claimed)
    report = await import_file(org.operator, configuration, claimed, HeldLease())
    assert folder.finish(claimed, report.lines, good=report.good, imported=imported, secrets=report.secrets)
    assert folder.take_back_changed() == []
    files = (path for path in configuration.folder.rglob("*") if path.is_file() and path.read_text() == text)
    return {path.parent.name: stat.S_IMODE(path.stat().st_mode) for path in files}


async def test_the_import_folder_deletes_a_token_file_once_every_row_is_imported(org, tmp_path):
    await org.add("anna", token=False)
    assert await _drop(org, tmp_path, token_table(anna="")) == {}, "the secrets were kept"
    assert len(list((tmp_path / "drop" / "done").glob("*.report.txt"))) == 1


async def test_the_import_folder_keeps_any_other_token_file_private(org, tmp_path):
    await org.add("anna")
    await org.operator.report_lost("anna")
    assert await _drop(org, tmp_path, token_table(anna="")) == {"failed": 0o600}, "others can read the secrets"
    await org.add("ben", token=False)
    assert await _drop(org, tmp_path, token_table(anna="", ben="")) == {"done": 0o600}, "others can read the secrets"
    assert await _drop(org, tmp_path, token_table(nobody="")) == {"failed": 0o600}
    assert await _drop(org, tmp_path, f"unreadable {secret_of('anna')}\0\n") == {"failed": 0o600}


def test_the_import_folder_changes_no_file_behind_a_link(tmp_path):
    outside = tmp_path / "outside"
    outside.write_text("secrets")
    outside.chmod(0o644)
    (tmp_path / "drop").mkdir()
    folder = DropFolder(tmp_path / "drop")
    folder.prepare()
    for link in (os.symlink, os.link):
        link(outside, tmp_path / "drop" / "box.csv")
        claimed = folder.claim("box.csv")
        folder.finish(claimed, [], good=False, imported=state_of(claimed), secrets=Secrets.POSSIBLE)
        assert stat.S_IMODE(outside.stat().st_mode) == 0o644
    copy = tmp_path / "drop" / "failed" / claimed.name
    assert copy.read_text() == "secrets"
    assert stat.S_IMODE(copy.stat().st_mode) == 0o600


async def test_the_portal_is_told_why_a_number_is_not_tried(org):
    await org.open_phones()
    await org.add("anna", token=False, phone=PHONE)
    await org.operator.report_lost("anna")
    session = await org.session_by_link("anna")
    for number, reason in ((PHONE, "METHOD_NOT_ALLOWED"), ("+33123456789", "COUNTRY_CLOSED")):
        assert (await org.role("portal").begin_phone(session, number, method="PHONE_CALL")).reason == reason
    assert (await org.role("portal").get_self(session)).phone_barred
