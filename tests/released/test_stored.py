"""What a release stored opens in this program: whole, unchanged, and everybody signs in."""

from __future__ import annotations

import hashlib
import json
import tomllib
from pathlib import Path

import pyotp
import pytest

from tests.released.releases import HERE, PIN, PORT, PRINTED, TOTP_SECRET, StoredCluster, missing
from tests.support.end_to_end.running import Process, code
from tests.support.long import long_except

pytestmark = pytest.mark.timeout(600)  # these tests wait for each other, and start many processes
ARCHIVES = [(each.parent.name, each.name.removesuffix(".tar.gz")) for each in sorted(HERE.glob("*/cluster*.tar.gz"))]
NEWEST = next(each for each in ARCHIVES if each[0] == ARCHIVES[-1][0])


def site_in(shown: str) -> dict:
    """The output of `site show` without the digest of the settings, since a release may add settings."""
    tables = tomllib.loads(shown)
    return tables | {"revision": tables["revision"].split("-")[::2]}


@pytest.mark.parametrize(("version", "archive"), long_except(ARCHIVES, NEWEST))
def test_a_stored_cluster_opens_whole_and_everybody_signs_in(stored: StoredCluster, version: str) -> None:
    for number in (1, 2, 3):
        stored.serve(number)
    stored.until_serving()

    kept = [name for name in PRINTED if (stored.directory / f"{name}.json").exists()]
    assert len(kept) >= 4
    has_saml = (stored.directory / "saml.json").exists()
    for name in kept:
        old, new = stored.stored(name), stored.answer(*PRINTED[name].split())
        if name == "staff":  # a report may gain columns, and some clusters got these two afterward
            new["columns"] = new["columns"][: len(old["columns"])]
            new["rows"] = [row for row in new["rows"] if row["who"] not in {"vpn", "hanna"}]
        if name == "carla" and has_saml:  # she joined this group afterward
            new["groups"].remove("local:Berlin")
        if name == "site":
            old["file"], new["file"] = site_in(old["file"]), site_in(new["file"])
        assert missing(old, new, name) == []

    if (shown := stored.directory / "site.toml").exists():
        assert missing(site_in(shown.read_text()), site_in(stored.run("site", "show")[1])) == []

    if has_saml:
        old, new = stored.stored("saml"), stored.answer("application", "show", "portal-vpn")
        assert (new["entity_id"], new["certificate"]) == (old["entity_id"], old["certificate"])
        assert stored.answer("user", "show", "hanna")["scope"] == ["local:Berlin"]

    added = stored.answer("events", "search", "--user", "anna", "--kind", "user_added")["events"]
    assert [event["at_ms"] for event in added][-1:] == [stored.stored("anna")["created_ms"]]

    assert stored.verify("anna", PIN + code(3)) == "REJECT"  # it was used before the cluster stopped
    assert stored.verify("anna", PIN + code(4)) == "ACCEPT"
    assert stored.verify("anna", PIN + code(4)) == "REJECT"
    totp = pyotp.TOTP(TOTP_SECRET, digits=8, digest=hashlib.sha256)
    assert stored.verify("anna", PIN + totp.at(stored.now())) == "ACCEPT"
    assert stored.verify("anna", PIN + stored.stored("recovery")["codes"][0]) == "ACCEPT"
    assert stored.verify("dora", PIN + code(1)) == "ACCEPT"

    # Nobody else has a PIN.
    stored.answer("settings", "set", "oath_pin", "off")
    assert stored.verify("erin", stored.stored("bypass")["passcode"]) == "ACCEPT"
    if version == "0.1.0":
        assert stored.verify("bjørn", code(1)) == "REJECT"  # locked
        stored.answer("unlock", "bjørn")
    assert stored.verify("bjørn", code(1)) == "ACCEPT"

    stored.stop(1)
    assert stored.answer("events", "verify", str(stored.directory / "cluster" / "node-1" / "events"))["intact"]


@pytest.mark.parametrize(("version", "archive"), long_except(ARCHIVES, ARCHIVES[0]))
def test_a_released_backup_is_restored(stored: StoredCluster, tmp_path: Path) -> None:
    node = tmp_path / "restored"
    answer = stored.answer(
        *("restore", str(stored.directory / "one.qbk"), "--dir", str(node), "--name", "node-1"),
        *("--kek", str(stored.directory / "cluster" / "kek.key"), "--address", f"127.0.0.1:{PORT}"),
    )
    assert answer["incarnation"]
    process = Process("serve", "--config", str(node / "watchword.toml"), environment=stored.environment)
    stored.nodes[1] = process
    process.says('"event": "started"')

    assert stored.verify("anna", PIN + code(3)) == "REJECT"  # it was used after the backup was made
    assert stored.verify("anna", PIN + code(24)) == "ACCEPT"
    assert stored.verify("anna", PIN + stored.stored("recovery")["codes"][0]) == "REJECT"
    assert {user["user_id"] for user in stored.answer("user", "list")["users"]} >= {"anna", "dora"}


def test_what_is_missing_is_noticed() -> None:
    old = json.loads('{"a": [1, {"b": 2}], "c": null}')
    assert missing(old, {"a": [1, {"b": 2, "new": 3}], "c": None, "d": 4}) == []
    assert missing(old, {"a": [1, {"b": 3}]}) == [".a[1].b: 2, now 3", ".c"]
