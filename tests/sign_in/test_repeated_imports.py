"""Repeated imports and lost phones, with the commands and the import folder, against the services of a node."""

import base64
import json
import os
import stat

import pytest

from connectors.imports.drop_folder.configuration import load_configuration
from connectors.imports.drop_folder.folder import DropFolder, Secrets, state_of
from connectors.imports.drop_folder.import_file import import_file
from tests.support.rules.fixtures import org
from tests.support.rules.organization import PHONE
from watchword import errors
from watchword.v1 import administration_pb2 as administration
from watchword.v1.people_pb2 import HeldLease

__all__ = ["org"]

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


@pytest.fixture
def run(org, capsys):
    async def run(*words):
        assert await org.command(*map(str, words), "--json") == 0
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

    await run("token", "import", file, "--revive")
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
    assert any(doubt.startswith("lines 2, 3: these users stay disabled") for doubt in answer["doubts"])
    assert await enabled() == ["carla"]
    await run("user", "import", file, "--revive", "--yes")
    assert await enabled() == ["anna", "ben", "carla"]


async def test_a_token_import_names_the_deleted_users_whom_it_adds(org, run, tmp_path):
    await org.add("anna", token=False)
    await org.operator.delete_user("anna")
    (tmp_path / "tokens.csv").write_text(token_table(anna="S1"))
    answer = await run("token", "import", tmp_path / "tokens.csv", "--create-users")
    assert any(doubt.startswith("line 2: these users were deleted") for doubt in answer["doubts"])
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
    assert await _drop(org, tmp_path, token_table(anna="")) == {"done": 0o600}, "others can read the secrets"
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
