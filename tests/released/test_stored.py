"""What a release stored opens in this program: whole, unchanged, and everybody signs in."""

import asyncio
import hashlib
import json
import tomllib
from pathlib import Path

import pyotp
import pytest

from cluster.services.settings.settings import settings_message
from cluster.state.core.commands import VERSION
from cluster.state.genesis import FIRST_SETTINGS
from cluster.state.rules.commands import ReplaceRules
from cluster.state.settings.declarations import DECLARATIONS, OFFERED
from tests.released.decisions import read_decisions, start_with_contractor
from tests.released.releases import (
    COMMAND_VERSIONS,
    DELETED_SECRET,
    HERE,
    LOST_SECRET,
    OWN_USER,
    PIN,
    PORT,
    PRINTED,
    RESTORABLE_SECRET,
    TOTP_SECRET,
    StoredCluster,
    missing,
    needs_migration,
    stored_archives,
)
from tests.support.end_to_end.running import Process, code, wait_for
from tests.support.long import long_except
from tools.cluster.settings import settings_document

pytestmark = pytest.mark.timeout(600)  # these tests wait for each other, and start many processes
ARCHIVES = stored_archives()
ARCHIVES_WITH_RULES = [(release, name) for release, name in ARCHIVES if COMMAND_VERSIONS[release] >= ReplaceRules.SINCE]
NEWEST = (ARCHIVES[-1][0], "cluster")


def site_in(shown: str) -> dict:
    """The output of `site show` without the settings and their digest.

    The backup folder is left out too: the encrypted data has the path at which the cluster was recorded.
    """
    tables = tomllib.loads(shown)
    tables.get("backups", {}).pop("directory", None)
    del tables["settings"]  # they are compared apart
    return tables | {"revision": tables["revision"].split("-")[::2]}


def check_migration(stored: StoredCluster, before: dict) -> dict:
    """Every setting is as it was, or as in a new cluster and named by an event. Returns those that have stayed."""
    assert stored.answer("status")["unsafe_settings"] == []
    changed = {subject.partition(" ")[0] for subject in stored.migration_events()} & DECLARATIONS.keys()
    now = stored.answer("settings", "show")
    of_new_cluster = settings_document(settings_message(FIRST_SETTINGS))
    assert "call_expects" in changed
    assert {name: now[name] for name in changed & now.keys()} == {
        name: of_new_cluster[name] for name in changed & OFFERED.keys()
    }
    return {name: value for name, value in before.items() if name in OFFERED and name not in changed}


def check_deleted_token(
    stored: StoredCluster, user: str, secret: str, used_codes: int, *, is_kept: bool = False
) -> None:
    """A token that the release has deleted needs --revive, unless it is kept. It then refuses its used codes."""
    add = ("token", "add", user, "--type", "hotp", "--secret", secret)
    exit_code, out, err = stored.run(*add)
    if is_kept:
        assert exit_code == 0, err
    else:
        assert "was reported lost, deleted or disabled" in out + err
        stored.answer(*add, "--revive")
    token = pyotp.HOTP(secret)
    for counter in range(used_codes):
        assert stored.verify(user, token.at(counter)) == "REJECT", f"code {counter} was used before the deletion"
    assert stored.verify(user, token.at(used_codes)) == "ACCEPT"


def check_unknown_applications(stored: StoredCluster, user: str, passcode: str) -> None:
    """A site with permitted groups rejects a front end that names no application, or an unknown one."""
    for options in ((), ("--application", "mistyped")):
        assert stored.answer("verify", user, passcode, *options)["reason"] == "UNKNOWN_APPLICATION"


def check_restorable_token(stored: StoredCluster) -> None:
    """A deleted token that the release has kept comes back, and refuses the code that it had accepted."""
    token = pyotp.HOTP(RESTORABLE_SECRET)
    assert stored.verify("dora", token.at(1)) == "REJECT"
    stored.answer("token", "restore", stored.stored("restorable")["token_id"], "--yes")
    assert [stored.verify("dora", token.at(counter)) for counter in (0, 1)] == ["REJECT", "ACCEPT"]


def check_deleted_tokens(stored: StoredCluster, command_version: int) -> None:
    if (stored.directory / "kim.json").exists():
        check_deleted_token(stored, "kim", pyotp.parse_uri(stored.stored("kim")["uri"]).secret, used_codes=3)
    elif command_version >= 13:
        check_deleted_token(stored, "erin", DELETED_SECRET, used_codes=1, is_kept=command_version >= 14)

    if (stored.directory / "lea.json").exists():  # it was deleted during a break-in
        assert stored.run("token", "restore", stored.stored("lea")["token_id"], "--yes")[0] != 0
        check_deleted_token(stored, "lea", pyotp.parse_uri(stored.stored("lea")["uri"]).secret, used_codes=1)
    elif command_version >= 14:
        check_restorable_token(stored)


def check_lost_token(stored: StoredCluster) -> None:
    """A token that was reported lost signs nobody in, and its secret comes back only with --revive."""
    token = pyotp.HOTP(LOST_SECRET)
    assert [stored.verify("mia", token.at(counter)) for counter in range(3)] == ["REJECT"] * 3
    add = ("token", "add", "mia", "--type", "hotp", "--secret", LOST_SECRET)
    exit_code, out, err = stored.run(*add)
    assert (exit_code != 0, "was reported lost" in out + err) == (True, True), out + err
    stored.answer(*add, "--revive")
    assert stored.verify("mia", token.at(3)) == "ACCEPT"


def check_own_user(stored: StoredCluster) -> None:
    """A program's own user signs in there and nowhere else, and a recovery code that was used stays used."""
    if (stored.directory / "shop.json").exists():
        own_user = stored.stored("shop")
        used, unused = own_user["used"], own_user["unused"][0]
    else:
        own_user = stored.stored("own-user")
        used, unused, *_ = own_user["codes"]
    shop = ("--profile", str(stored.directory / "shop" / "client.toml"))
    assert stored.verify(OWN_USER, pyotp.parse_uri(own_user["uri"]).at(stored.now()), *shop) == "ACCEPT"
    assert stored.verify(OWN_USER, used, *shop) == "REJECT"
    assert stored.verify(f"APP:shop:{OWN_USER}", unused) == "REJECT"
    assert stored.verify(OWN_USER, unused, *shop) == "ACCEPT"


@pytest.mark.parametrize(("version", "archive"), long_except(ARCHIVES, NEWEST))
def test_a_stored_cluster_opens_whole_and_everybody_signs_in(stored: StoredCluster, version: str) -> None:
    for number in (1, 2, 3):
        stored.serve(number)
    stored.until_serving()
    wait_for(lambda: stored.answer("status")["command_version"] == VERSION, "the rise of the command version")

    kept = [name for name in PRINTED if (stored.directory / f"{name}.json").exists()]
    assert len(kept) >= 4
    has_saml = (stored.directory / "saml.json").exists()
    has_wiki = (stored.directory / "wiki.json").exists()
    for name in kept:
        old, new = stored.stored(name), stored.answer(*PRINTED[name].split())
        if name == "staff":  # a report may gain columns, and some clusters got these afterward
            new["columns"] = new["columns"][: len(old["columns"])]
            later = {"vpn", "hanna", "till", *(["pages"] if has_wiki else [])}
            later |= {"shop"} if (stored.directory / "shop.json").exists() else set()
            new["rows"] = [row for row in new["rows"] if row["who"] not in later]
        if name == "carla" and has_saml:  # she joined this group afterward
            new["groups"].remove("local:Berlin")
        if name == "settings" and needs_migration(version):
            old = check_migration(stored, old)
        if name == "site":
            old["file"], new["file"] = site_in(old["file"]), site_in(new["file"])
        assert missing(old, new, name) == []

    if (shown := stored.directory / "site.toml").exists():
        old, new = site_in(shown.read_text()), site_in(stored.run("site", "show")[1])
        if (stored.directory / "shop.json").exists():  # the next revision added that program
            old["revision"][0] = str(int(old["revision"][0]) + 1)
        assert missing(old, new) == []

    if has_saml:
        old, new = stored.stored("saml"), stored.answer("application", "show", "portal-vpn")
        assert (new["entity_id"], new["certificate"]) == (old["entity_id"], old["certificate"])
        assert stored.answer("user", "show", "hanna")["scope"] == ["local:Berlin"]

    for name in (each for each in ("wiki", "notes") if (stored.directory / f"{each}.json").exists()):
        old, new = stored.stored(name), stored.answer("application", "show", name)
        assert (new["issuer"], new["client_id"]) == (old["issuer"], old["client_id"])

    added = stored.answer("events", "search", "--user", "anna", "--kind", "user_added")["events"]
    assert [event["at_ms"] for event in added][-1:] == [stored.stored("anna")["created_ms"]]

    assert stored.verify("anna", PIN + code(3)) == "REJECT"  # it was used before the cluster stopped
    assert stored.verify("anna", PIN + code(4)) == "ACCEPT"
    assert stored.verify("anna", PIN + code(4)) == "REJECT"
    totp = pyotp.TOTP(TOTP_SECRET, digits=8, digest=hashlib.sha256)
    assert stored.verify("anna", PIN + totp.at(stored.now())) == "ACCEPT"
    assert stored.verify("anna", PIN + stored.stored("recovery")["codes"][0]) == "ACCEPT"
    assert stored.verify("dora", PIN + code(1)) == "ACCEPT"

    if COMMAND_VERSIONS[version] >= 10:  # the program's certificate still stands for its application
        kiosk = ("--profile", str(stored.directory / ("till" if has_wiki else "kiosk") / "client.toml"))
        assert stored.verify("anna", PIN + code(5), *kiosk) == "ACCEPT"
        assert stored.verify("dora", PIN + code(2), *kiosk) == "REJECT"  # she is not in its permitted group
        check_unknown_applications(stored, "dora", PIN + code(3))
        assert stored.verify("dora", PIN + code(3)) == "ACCEPT"

    if COMMAND_VERSIONS[version] >= 15:
        check_own_user(stored)

    # Nobody else has a PIN.
    stored.answer("settings", "set", "oath_pin", "off")
    assert stored.verify("erin", stored.stored("bypass")["passcode"]) == "ACCEPT"
    if version == "0.1.0":
        assert stored.verify("bjørn", code(1)) == "REJECT"  # locked
        stored.answer("unlock", "bjørn")
    assert stored.verify("bjørn", code(1)) == "ACCEPT"

    check_deleted_tokens(stored, COMMAND_VERSIONS[version])
    if (stored.directory / "shop.json").exists():
        check_lost_token(stored)

    if COMMAND_VERSIONS[version] >= 12:
        locked = "jan" if has_wiki else "guessed"
        assert stored.verify(locked, code(1)) == "REJECT"
        stored.answer("settings", "set", "long_locks", "off")
        assert stored.verify(locked, code(2)) == "ACCEPT"

    if COMMAND_VERSIONS[version] >= 9:
        deleted = "ines" if has_wiki else "former"
        assert stored.verify(deleted, code(1)) == "REJECT"
        stored.answer("user", "restore", deleted)
        assert [stored.verify(deleted, code(counter)) for counter in (0, 1)] == ["REJECT", "ACCEPT"]

    stored.stop(1)
    assert stored.answer("events", "verify", str(stored.directory / "cluster" / "node-1" / "events"))["intact"]


@pytest.mark.parametrize(("version", "archive"), long_except(ARCHIVES, ARCHIVES[0]))
def test_a_released_backup_is_restored(stored: StoredCluster, version: str, tmp_path: Path) -> None:
    node = tmp_path / "restored"
    answer = stored.answer(
        *("restore", str(stored.directory / "one.qbk"), "--dir", str(node), "--name", "node-1"),
        *("--kek", str(stored.directory / "cluster" / "kek.key"), "--address", f"127.0.0.1:{PORT}"),
    )
    assert answer["incarnation"]
    assert bool(answer["migrated"]) == needs_migration(version)
    assert any(f"127.0.0.1:{PORT}" in each for each in answer["address_changes"])
    process = Process("serve", "--config", str(node / "watchword.toml"), environment=stored.environment)
    stored.nodes[1] = process
    process.says('"event": "started"')

    assert stored.verify("anna", PIN + code(3)) == "REJECT"  # it was used after the backup was made
    assert stored.verify("anna", PIN + code(24)) == "ACCEPT"
    assert stored.verify("anna", PIN + stored.stored("recovery")["codes"][0]) == "REJECT"
    assert {user["user_id"] for user in stored.answer("user", "list")["users"]} >= {"anna", "dora"}


@pytest.mark.long
@pytest.mark.parametrize(
    ("version", "archive"),
    [
        ("0.5.0", "cluster-oidc"),
        ("0.6.0", "cluster-program"),
        ("0.7.0", "cluster-break-in"),
        ("0.8.0", "cluster-long-lock"),
        ("0.9.0", "cluster-deleted-token"),
        ("0.10.0", "cluster-unrestorable-token"),
        ("0.11.0", "cluster-own-user"),
        *((release, "cluster") for release, known in COMMAND_VERSIONS.items() if known >= COMMAND_VERSIONS["0.10.0"]),
    ],
)
def test_a_released_backup_folder_is_restored_with_its_archive(
    stored: StoredCluster, archive: str, tmp_path: Path
) -> None:
    cluster, node = stored.directory / "cluster", tmp_path / "restored"
    stored.answer(
        *("restore", str(cluster / "company" / "backups"), "--dir", str(node), "--name", "node-1"),
        *("--kek", str(cluster / "kek.key"), "--address", f"127.0.0.1:{PORT}"),
    )
    stored.nodes[1] = Process("serve", "--config", str(node / "watchword.toml"), environment=stored.environment)
    stored.nodes[1].says('"event": "started"')
    # These users were added after the folder's backup, so only its archive has them.
    if archive == "cluster":
        assert stored.verify("anna", PIN + code(24)) == "ACCEPT"
    else:
        stored.answer("user", "restore", "ines")
        assert stored.verify("ines", PIN + code(21)) == "ACCEPT"


@pytest.mark.long
@pytest.mark.parametrize(("version", "archive"), ARCHIVES_WITH_RULES)
def test_stored_rules_decide_as_in_their_release(
    stored: StoredCluster, version: str, archive: str, tmp_path: Path
) -> None:
    """The release's own nodes have made the expected decisions. Its logs in `tests/state` have random rules too."""
    expected = json.loads((HERE / version / f"{archive}-decisions.json").read_text())
    start_with_contractor(stored)
    assert any(" " in rule for by_rule in expected.values() for rule in by_rule)
    assert asyncio.run(read_decisions(stored)) == expected
    (again := tmp_path / "rules.toml").write_text(stored.run("rules", "show")[1] + "\n# applied again\n")
    assert stored.answer("rules", "apply", str(again), "--yes", "--now")["changed"]
    assert asyncio.run(read_decisions(stored)) == expected


def test_what_is_missing_is_noticed() -> None:
    old = json.loads('{"a": [1, {"b": 2}], "c": null}')
    assert missing(old, {"a": [1, {"b": 2, "new": 3}], "c": None, "d": 4}) == []
    assert missing(old, {"a": [1, {"b": 3}]}) == [".a[1].b: 2, now 3", ".c"]
