"""`backup list` and `backup prune`: the last good backup is never removed, and neither are other files."""

import contextlib
import json
import os
import random
from collections.abc import Iterable
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any

import pytest

from cluster.node.backup.pruning import delete_planned
from datastore.backups.files import BackupFiles
from datastore.backups.names import backup_name
from datastore.backups.retention import KeepNumbers
from datastore.backups.verification_record import VerificationRecord, sha256_of, write_record
from datastore.files import RealFiles
from datastore.header import Identity
from datastore.keys import key_text, write_kek_file
from tests.support.datastore.sample import OTHER_CLUSTER
from tests.support.node.backups import PATH, identity_of, new_files, new_ring, write_backup
from tests.support.state.fixtures import new_state
from tools import output
from tools.backup import commands
from tools.backup.listing import list_backups, plan_directory
from tools.main import run

KEYS = new_ring()
NOON = datetime(2026, 3, 1, 12, 0, tzinfo=UTC)
OWN = identity_of(new_state())
NOTHING = KeepNumbers(0, 0, 0, 0)


def put(directory: Path, name: str | None = None, *, hours: int = 0, index: int = 0, own: Identity = OWN) -> Path:
    """Make a backup; without `name` it has the name that `backup create` gives."""
    state, files = new_state(), new_files()
    for _ in range(index):
        state.apply(state.position.index + 1, 1, 0, [])
    write_backup(files, state, KEYS, identity=own, seed=hours + 1)
    made_ms = int((NOON - timedelta(hours=hours)).timestamp() * 1000)
    path = directory / (name or backup_name(own, state.position.index, made_ms))
    path.write_bytes(files.contents(PATH))
    path.chmod(0o600)
    os.utime(path, ns=(made_ms * 1_000_000,) * 2)
    if name is None:
        note(path)  # as a node leaves it
    return path


def note(path: Path, sha256: str | None = None) -> None:
    record = VerificationRecord("00", sha256 or sha256_of(BackupFiles(), str(path)), path.stat().st_size, 5, True)
    write_record(RealFiles(), str(path), record, "x")


def damage(path: Path) -> None:
    data = path.read_bytes()
    path.write_bytes(data[:-1] + bytes([data[-1] ^ 1]))


def removed_of(directory: Path, keep: KeepNumbers = NOTHING, *, keys: bool = False) -> set[str]:
    files = BackupFiles()
    made = plan_directory(files, directory, list_backups(files, directory), keep, KEYS if keys else None)
    return {Path(path).name for path, reason in made.reasons.items() if reason.deletes}


def names(paths: Iterable[Path]) -> set[str]:
    return {path.name for path in paths}


def test_other_files_and_a_nodes_own_files_are_not_listed(tmp_path: Path) -> None:
    real = put(tmp_path)
    put(tmp_path, "mfa.data")
    put(tmp_path, "mfa.data.7")
    put(tmp_path, ".watchword-0011.part")
    (tmp_path / "other.backup").write_bytes(b"PK\3\4")
    (tmp_path / "empty.backup").touch()
    (tmp_path / "link.backup").symlink_to(real)
    (tmp_path / "directory.backup").mkdir()
    os.mkfifo(tmp_path / "pipe.backup")
    assert [Path(each.path) for each in list_backups(BackupFiles(), tmp_path)] == [real]


def test_backups_are_sorted_by_log_index_even_if_a_clock_was_set_back(tmp_path: Path) -> None:
    put(tmp_path, hours=0, index=1)
    later = put(tmp_path, hours=9, index=5)
    assert Path(list_backups(BackupFiles(), tmp_path)[0].path) == later
    assert later.name not in removed_of(tmp_path)


def unverified(directory: Path, *, hours: int, index: int = 0) -> Path:
    Path(f"{(path := put(directory, hours=hours, index=index))}.verified").unlink()
    return path


def test_a_backup_that_the_operator_has_named_is_never_removed(tmp_path: Path) -> None:
    note(put(tmp_path, "before-the-upgrade.backup", hours=9))
    _, older = put(tmp_path, index=2), put(tmp_path, hours=5, index=1)
    assert removed_of(tmp_path) == names([older])


def test_the_newest_good_backup_is_kept_even_if_the_numbers_are_zero(tmp_path: Path) -> None:
    _, middle, oldest = (unverified(tmp_path, hours=at, index=9 - at) for at in range(3))
    assert removed_of(tmp_path) == set(), "no backup was verified"
    note(oldest)
    assert removed_of(tmp_path) == set(), "no checked backup replaces the later ones"
    note(middle)
    assert removed_of(tmp_path) == names([oldest])


def test_the_record_of_another_file_does_not_make_a_backup_good(tmp_path: Path) -> None:
    newest, oldest = (unverified(tmp_path, hours=at, index=9 - at) for at in range(2))
    note(oldest)
    note(newest)
    assert removed_of(tmp_path) == names([oldest])
    damage(newest)
    assert removed_of(tmp_path) == set(), "it was damaged later, so that the one before it is the newest good one"
    note(newest, "00" * 32)
    assert removed_of(tmp_path) == set()
    Path(f"{newest}.verified").write_bytes(b"{")
    assert removed_of(tmp_path) == set()


def test_a_truncated_backup_is_not_good_because_of_its_name(tmp_path: Path) -> None:
    newest, oldest = (put(tmp_path, hours=at, index=9 - at) for at in range(2))
    note(oldest)
    note(newest)
    newest.write_bytes(newest.read_bytes()[:-100])
    assert removed_of(tmp_path) == set()
    assert [each.verification_method for each in list_backups(BackupFiles(), tmp_path)] == [None, "opened"]


def test_with_a_key_the_newest_backup_is_opened(tmp_path: Path) -> None:
    newest, _, oldest = (put(tmp_path, hours=at, index=9 - at) for at in range(3))
    for note_of_one in tmp_path.glob("*.verified"):
        note_of_one.unlink()
    damage(newest)
    assert removed_of(tmp_path) == set(), "a copy may be incomplete although it has the right name"
    assert removed_of(tmp_path, keys=True) == names([oldest])


def test_the_backups_of_each_cluster_are_counted_separately(tmp_path: Path) -> None:
    own = [put(tmp_path, hours=at, index=9 - at) for at in range(2)]
    other = [put(tmp_path, f"other-{at}.backup", hours=at, index=9 - at, own=OTHER_CLUSTER) for at in range(2)]
    files = BackupFiles()
    made = plan_directory(files, tmp_path, list_backups(files, tmp_path), NOTHING, None)
    assert removed_of(tmp_path) == {own[1].name}
    assert made.unverified == [OTHER_CLUSTER.cluster_id]
    assert {*map(Path, made.reasons)} == {*own, *other}


def test_a_killed_prune_has_removed_none_of_the_backups_to_keep(tmp_path: Path) -> None:
    for cut in range(8):
        place = tmp_path / str(cut)
        place.mkdir()
        backups = [put(place, hours=at, index=9 - at) for at in range(4)]
        for path in backups:
            note(path)

        class Cut(BackupFiles):
            left = cut

            def remove(self, path: str) -> None:
                if self.left == 0:
                    raise InterruptedError
                self.left -= 1
                super().remove(path)

        files = Cut()
        made = plan_directory(files, place, list_backups(files, place), NOTHING, None)
        with contextlib.suppress(InterruptedError):
            delete_planned(files, str(place), made.reasons)
        assert backups[0].exists()
        for path in place.glob("*.backup"):
            assert sha256_of(BackupFiles(), str(path)), "each backup is complete or removed"
        assert removed_of(place) == names(path for path in backups[1:] if path.exists())


@pytest.mark.parametrize("keys", [False, True])
def test_a_damaged_backup_does_not_stand_for_its_day(tmp_path: Path, keys: bool) -> None:
    _, last, middle, first, _ = (put(tmp_path, hours=at, index=50 - at) for at in (0, 20, 21, 22, 48))
    assert removed_of(tmp_path, KeepNumbers(0, 7, 0, 0), keys=keys) == names([first, middle])
    damage(last)
    assert removed_of(tmp_path, KeepNumbers(0, 7, 0, 0), keys=keys) == names([first])


@pytest.mark.parametrize(("counter", "ended_hours"), [(2, 90), (2, 0), (1, 90)], ids=["abandoned", "beside", "twin"])
def test_each_history_that_may_be_live_keeps_its_own_retention(tmp_path: Path, counter: int, ended_hours: int) -> None:
    own = [put(tmp_path, hours=1 + at, index=9 - at) for at in range(6)]
    identity = Identity(OWN.cluster_id, counter, "ee" * 16)
    other = [put(tmp_path, hours=ended_hours + at, index=9 - at, own=identity) for at in range(6)]
    assert removed_of(tmp_path, KeepNumbers(2, 0, 0, 0)) == names([*own[3:], *other[3:]])


def test_a_history_that_has_ended_expires_as_a_whole(tmp_path: Path) -> None:
    former = [put(tmp_path, hours=9 + at, index=9 - at) for at in range(6)]
    for at in range(3):
        put(tmp_path, hours=at, index=9 - at, own=Identity(OWN.cluster_id, 2, "ee" * 16))
    assert removed_of(tmp_path, KeepNumbers(3, 0, 0, 0)) == set()
    assert removed_of(tmp_path, KeepNumbers(2, 0, 0, 0)) == names(former)


# The commands


def watchword(capsys: pytest.CaptureFixture[str], *arguments: object) -> tuple[int, dict[str, Any]]:
    code = run([*map(str, arguments), "--json"])
    output = capsys.readouterr()
    return code, json.loads(output.out or output.err)


def test_list_shows_each_backup_and_its_verification(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    unknown, made = put(tmp_path, "a.backup", hours=5, index=1), put(tmp_path, hours=0, index=3)
    noted = put(tmp_path, "b.backup", hours=2, index=2)
    note(noted)
    code, document = watchword(capsys, "backup", "list", tmp_path)
    assert code == 0
    found = [(each["file"], each["verified"], each["index"]) for each in document["backups"]]
    assert found == [(str(made), "opened", 4), (str(noted), "opened", 3), (str(unknown), None, 2)]
    assert document["backups"][1]["verified_ms"] == 5
    assert document["backups"][0]["age_seconds"] >= 0
    assert run(["backup", "list", str(tmp_path)]) == 0
    assert "opened 1970" in capsys.readouterr().out
    assert watchword(capsys, "backup", "list", tmp_path / "none")[0] == 2


def test_list_keeps_names_whole_on_a_terminal(
    tmp_path: Path, capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    made = put(tmp_path, hours=5, index=8)
    note(made)
    monkeypatch.setenv("COLUMNS", "80")
    for module in (output, commands):
        monkeypatch.setattr(module, "is_terminal", lambda: True)
    assert run(["backup", "list", str(tmp_path)]) == 0
    assert f"{made.name}  " in capsys.readouterr().out


def test_prune_with_dry_run_prints_what_prune_removes(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    backups = [put(tmp_path, hours=24 * at, index=30 - at) for at in range(6)]
    note(backups[5])
    stale, fresh = tmp_path / ".watchword-00.part", tmp_path / ".watchword-11.part"
    stale.touch()
    fresh.touch()
    os.utime(stale, (0, 0))
    before = names(tmp_path.iterdir())
    code, document = watchword(capsys, "backup", "prune", tmp_path, "--keep-daily", 3, "--dry-run")
    assert (code, document["dry_run"]) == (0, True)
    assert document["removed"] == [str(path) for path in reversed(backups[4:])]
    assert document["newest_verified"] == [str(backups[0])]
    assert names(tmp_path.iterdir()) == before
    code, document = watchword(capsys, "backup", "prune", tmp_path, "--keep-daily", 3)
    assert code == 0
    assert {name.removesuffix(".verified") for name in names(tmp_path.iterdir())} == names([*backups[:4], fresh])
    assert run(["backup", "prune", str(tmp_path), "--keep-daily", "-1"]) == 2
    assert run(["backup", "prune", str(tmp_path / "none")]) == 2


def test_prune_removes_nothing_if_no_backup_is_good(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    for at in range(3):
        unverified(tmp_path, hours=at)
    before = names(tmp_path.iterdir())
    assert run(["backup", "prune", str(tmp_path), "--keep-hourly", "1"]) == 0
    assert "verify one" in capsys.readouterr().err
    assert names(tmp_path.iterdir()) == before
    write_kek_file(RealFiles(), str(tmp_path / "kek"), key_text(KEYS.kek))
    arguments = ["backup", "prune", str(tmp_path), "--keep-hourly", "1", "--kek", str(tmp_path / "kek")]
    assert run(arguments) == 0
    assert len(list(tmp_path.glob("*.backup"))) == 2


def test_prune_without_numbers_uses_the_default_numbers(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    hours = sorted(random.Random(4).sample(range(4_000), 60))
    for at in hours:
        put(tmp_path, hours=at, index=1)
    code, document = watchword(capsys, "backup", "prune", tmp_path, "--dry-run")
    assert code == 0
    assert 7 < len(document["kept"]) < 60
