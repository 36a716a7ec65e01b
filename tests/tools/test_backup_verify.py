"""`watchword backup verify`: exit codes, JSON, and the record of a good backup."""

import json
import os
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import pytest

from datastore.backups.files import BackupFiles
from datastore.backups.verification_record import read_record
from datastore.files import RealFiles
from datastore.keys import key_text, write_kek_file
from tests.support.datastore.sample import with_version
from tests.support.node.backups import CREATED_MS, PATH, new_files, new_ring, on_disk, write_backup
from tests.support.state.populated import busy
from tools.main import run

KEYS = new_ring()


@dataclass
class Place:
    directory: Path
    backup: Path
    kek: Path
    other_kek: Path


@pytest.fixture
def place(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Place:
    monkeypatch.setenv("WATCHWORD_PROFILE", str(tmp_path / "none.toml"))
    files = new_files()
    write_backup(files, busy().state, KEYS)
    for name, ring in (("kek", KEYS), ("other", new_ring(5))):
        write_kek_file(RealFiles(), str(tmp_path / name), key_text(ring.kek))
    (tmp_path / "backups").mkdir()
    backup = on_disk(files, tmp_path / "backups", path=PATH)
    return Place(tmp_path, backup, tmp_path / "kek", tmp_path / "other")


def verify(capsys: pytest.CaptureFixture[str], *arguments: object) -> tuple[int, dict[str, Any]]:
    code = run(["backup", "verify", *map(str, arguments), "--json"])
    output = capsys.readouterr()
    return code, json.loads(output.out or output.err)


def test_a_good_backup_is_described_and_recorded_as_verified(place: Place, capsys: pytest.CaptureFixture[str]) -> None:
    code, document = verify(capsys, place.backup, "--kek", place.kek)
    assert code == 0
    assert list(document) == [
        *("ok", "cluster_id", "incarnation", "index", "term", "created", "users", "tokens", "schema", "digest")
    ]
    state = busy().state
    assert document["ok"] is True
    assert (document["cluster_id"], document["incarnation"]) == (state.identity.cluster_id, 1)
    assert (document["index"], document["term"]) == (state.position.index, state.position.term)
    assert (document["created"], document["users"], document["tokens"]) == (CREATED_MS, 2, 3)
    record = read_record(BackupFiles(), str(place.backup))
    assert record is not None
    assert record.digest == document["digest"]
    assert record.opened


def test_the_description_as_text(place: Place, capsys: pytest.CaptureFixture[str]) -> None:
    assert run(["backup", "verify", str(place.backup), "--kek", str(place.kek)]) == 0
    assert capsys.readouterr().out.startswith("good: 2 users, 3 tokens, up to entry ")


def test_a_nodes_data_file_is_verified_without_a_record_beside_it(
    place: Place, capsys: pytest.CaptureFixture[str]
) -> None:
    copy = place.backup.rename(place.backup.with_name("mfa.data"))
    copy.chmod(0o644)
    assert verify(capsys, copy, "--kek", place.kek)[0] == 0
    assert [path.name for path in copy.parent.iterdir()] == ["mfa.data"]


@pytest.mark.parametrize(
    ("what", "code", "word"),
    [
        ("empty", 1, "DAMAGED"),
        ("cut", 1, "DAMAGED"),
        ("flipped", 1, "DAMAGED"),
        ("foreign", 1, "FOREIGN_FILE"),
        ("pipe", 1, "DAMAGED"),
        ("newer", 4, "NEWER_FORMAT"),
        ("other key", 3, "WRONG_KEY"),
    ],
)
def test_a_bad_file_has_an_exit_code_and_a_reason(
    place: Place, capsys: pytest.CaptureFixture[str], what: str, code: int, word: str
) -> None:
    data = place.backup.read_bytes()
    match what:
        case "empty":
            place.backup.write_bytes(b"")
        case "cut":
            place.backup.write_bytes(data[:-1])
        case "flipped":
            place.backup.write_bytes(data[:-20] + bytes([data[-20] ^ 1]) + data[-19:])
        case "foreign":
            place.backup.write_bytes(b"PK\3\4" + bytes(1000))
        case "pipe":
            place.backup.unlink()
            os.mkfifo(place.backup)
        case "newer":
            place.backup.write_bytes(with_version(data, 2))
    kek = place.other_kek if what == "other key" else place.kek
    found, document = verify(capsys, place.backup, "--kek", kek)
    assert (found, document["ok"], document["error"]) == (code, False, word)
    assert document["digest"] is None
    assert str(place.backup) in document["message"]
    assert "join" not in document["message"], "it is no node's own file"
    assert ("--kek" in document["message"]) == (what == "other key")
    assert "truncated" in document["message"] or what != "cut"
    assert read_record(BackupFiles(), str(place.backup)) is None


def test_wrong_use(place: Place, capsys: pytest.CaptureFixture[str]) -> None:
    assert verify(capsys, place.backup)[0] == 2, "no key"
    assert verify(capsys, place.backup.with_name("none"), "--kek", place.kek)[0] == 2
    assert verify(capsys, place.backup, "--kek", place.backup)[0] == 2, "not a key"
    assert verify(capsys, "--kek", place.kek)[0] == 2
    code, document = verify(capsys, place.backup, "--kek", place.directory / "none")
    assert (code, document["error"]) == (2, "UNUSABLE_KEY")


def test_a_backup_in_a_read_only_directory_is_verified(place: Place, capsys: pytest.CaptureFixture[str]) -> None:
    (place.backup.parent / f"{place.backup.name}.verified").mkdir()
    assert run(["backup", "verify", str(place.backup), "--kek", str(place.kek)]) == 0
    assert "will not show" in capsys.readouterr().err
    assert [each.name for each in place.backup.parent.iterdir() if each.name.endswith(".tmp")] == []


def test_a_recovery_pair_is_never_replaced_and_opens_its_backups(
    place: Place, capsys: pytest.CaptureFixture[str]
) -> None:
    from dataclasses import replace

    from datastore.recipients import load_recipient

    assert run(["key", "recovery-pair", "--out", str(place.directory), "--json"]) == 0
    made = json.loads(capsys.readouterr().out)
    assert Path(made["private_file"]).stat().st_mode & 0o777 == 0o600
    recipient = load_recipient(RealFiles(), made["public_file"])
    assert recipient == load_recipient(RealFiles(), made["recipient"])
    files = new_files()
    write_backup(files, busy().state, replace(KEYS, recipients=(recipient,)))
    backup = on_disk(files, place.directory, "other.backup")
    assert verify(capsys, backup, "--kek", made["private_file"])[0] == 0
    assert verify(capsys, backup, "--kek", place.other_kek)[0] == 3
    before = Path(made["private_file"]).read_bytes()
    assert run(["key", "recovery-pair", "--out", str(place.directory)]) == 2
    assert run(["key", "recovery-pair", "--out", str(place.directory / "none")]) == 2
    assert Path(made["private_file"]).read_bytes() == before
    assert made["recipient"].encode() in before
    assert "recovery-pair" not in capsys.readouterr().out
