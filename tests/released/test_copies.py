"""The backup folder, the off-site copies and the recovery kit that each release has made bring its cluster back."""

import pytest

from cluster.node.restore.source import recover_source
from datastore.backups.files import BackupFiles
from datastore.recipients import OpeningKeys, parse_recovery_key
from tests.released.releases import COMMAND_VERSIONS, HERE, PIN, PORT, extract, needs_migration
from tests.support.end_to_end.running import Process, code
from tests.support.long import long_except
from tests.support.offsite.folders import LocalStore
from tools.install import kit_file, kit_offsite, kits
from tools.restore.offsite_fetcher import OffsiteFetcher, RecoveryTarget

pytestmark = pytest.mark.timeout(600)  # the tests of stored clusters wait for each other
RELEASES = [*COMMAND_VERSIONS]
WITH_KITS = RELEASES[2:]  # kits and off-site copies began with 0.3.0


@pytest.fixture
def pause_s():
    """The copies were recorded in the minutes after their cluster."""
    return 900


def unpack_copies(version, tmp_path):
    extract(HERE / version / "copies.tar.gz", tmp_path)
    return tmp_path / "copies"


def open_kit(copies):
    body = kit_file.body_of("kit", (copies / "kit.txt").read_bytes())
    return kit_file.open_kit("kit", body, (copies / "passphrase").read_text())


@pytest.mark.parametrize("version", WITH_KITS)
def test_the_kits_recovery_key_opens_off_site_copies_with_the_state_of_the_folder(version, tmp_path):
    copies = unpack_copies(version, tmp_path)
    kit = open_kit(copies)
    account = kit_offsite.reader_in(kit)
    assert (account.cluster_id, account.access.secret) == (kits.cluster_of(kit), "the-readers-secret")
    keys = OpeningKeys((parse_recovery_key("kit", kit.files[kit_file.RECOVERY_KEY]),))
    store = LocalStore(tmp_path / "storage")
    for file in (copies / "offsite").iterdir():
        store.put(file, file.name)
    for name in ("incoming", "fetched"):
        (tmp_path / name).mkdir()

    OffsiteFetcher(
        store, keys, RecoveryTarget(recovery_key_files="use"), tmp_path / "incoming", tmp_path / "fetched"
    ).fetch(account.cluster_id)

    fetched = recover_source(BackupFiles(), tmp_path / "fetched", keys).state
    near = recover_source(BackupFiles(), copies / "backups", keys).state
    assert fetched.position == near.position
    assert any(name == "users" and key == b"latecomer" for name, key, _ in fetched.records())


@pytest.mark.parametrize("version", long_except(RELEASES, "0.3.0"))
def test_a_folder_is_restored_with_its_archive_and_gets_safe_settings(stored, version, tmp_path):
    """With a kit, its key opens the folder, and its operator uses the restored cluster."""
    copies = unpack_copies(version, tmp_path)
    key = stored.directory / "cluster" / "kek.key"
    operator = stored.environment["WATCHWORD_PROFILE"]
    if version in WITH_KITS:
        kits.unpack(open_kit(copies), tmp_path / "kit")
        key = tmp_path / "kit" / kit_file.KEK
        operator = str(tmp_path / "kit" / "client.toml")
    node = tmp_path / "restored"
    report = stored.answer(
        *("restore", str(copies / "backups"), "--dir", str(node), "--name", "node-1"),
        *("--kek", str(key), "--address", f"127.0.0.1:{PORT}"),
    )
    stored.nodes[1] = Process("serve", "--config", str(node / "watchword.toml"), environment=stored.environment)
    stored.nodes[1].says('"event": "started"')

    assert stored.verify("anna", PIN + code(24)) == "ACCEPT"
    assert "latecomer" in {user["user_id"] for user in stored.answer("user", "list", "--profile", operator)["users"]}
    assert stored.answer("status")["unsafe_settings"] == []
    if needs_migration(version):
        assert "call_expects is now digit; to undo this: watchword settings set call_expects hash" in report["migrated"]
        assert sorted(stored.migration_events()) == sorted(report["migrated"])
    else:
        assert report["migrated"] == []
