"""The check of a directory of backups and archive files: gaps, damage, and the last entry that can be restored."""

import json
from pathlib import Path
from typing import Any

import pytest

from cluster.node.restore.folder_check import CheckedIncarnation, FoundGap, check_directory
from datastore.archive import archive_name
from datastore.backups.listing import list_archives, list_directory
from datastore.errors import WrongKey
from datastore.files import RealFiles
from datastore.keys import KeyRing, key_text, new_kek, write_kek_file
from tests.support.node.archive_stage import EVERY_S, IDENTITY, KEYS, PATH, Node, Stage, run_nodes
from tools.main import run


@pytest.fixture
def stage() -> Stage:
    """Two backups an hour apart, and archive files from the first one on."""
    stage = Stage()
    node = Node(stage, 1, leads=True)
    run_nodes(stage, [node], 20, stage.commit)
    stage.clock.seconds += EVERY_S
    run_nodes(stage, [node], 20, stage.commit)
    return stage


def check(stage: Stage) -> CheckedIncarnation:
    (checked,) = check_directory(stage.files, PATH, KEYS)
    return checked


def remove_entry(stage: Stage, index: int) -> FoundGap:
    (archive,) = [
        one for one in list_archives(stage.files, PATH, IDENTITY) if one.first_index <= index <= one.last_index
    ]
    stage.files.remove(archive.path)
    return FoundGap(archive.first_index, archive.last_index, None)


async def test_a_good_directory_leads_to_its_last_entry(stage: Stage) -> None:
    checked = check(stage)
    assert checked.ok
    assert (checked.incarnation, checked.backups, checked.gaps, checked.problems) == (1, 2, (), ())
    assert checked.reach == checked.last_index == stage.tip()
    assert checked.newest_backup is not None
    assert checked.last_index is not None
    assert checked.newest_backup < checked.last_index


async def test_a_gap_that_nothing_bridges_is_not_good(stage: Stage) -> None:
    newest = list_directory(stage.files, PATH).files_of(IDENTITY).backups[-1].index
    gap = remove_entry(stage, newest + 20)
    checked = check(stage)
    assert not checked.ok
    assert checked.gaps == (gap,)
    assert checked.reach == gap.first_index - 1


async def test_a_gap_before_a_backup_is_bridged_and_reported(stage: Stage) -> None:
    newest = list_directory(stage.files, PATH).files_of(IDENTITY).backups[-1].index
    gap = remove_entry(stage, 30)
    checked = check(stage)
    assert checked.gaps == (FoundGap(gap.first_index, gap.last_index, newest),)
    assert checked.ok
    assert checked.reach == stage.entries[: checked.last_index][-1].index


async def test_every_damaged_file_is_named(stage: Stage) -> None:
    archives = list_archives(stage.files, PATH, IDENTITY)
    backup = list_directory(stage.files, PATH).files_of(IDENTITY).backups[-1]
    damaged = [archives[1].path, archives[4].path, backup.path]
    for path in damaged:
        data = stage.files.contents(path)
        stage.files.overwrite(path, data[:-30] + bytes([data[-30] ^ 1]) + data[-29:])
    checked = check(stage)
    assert not checked.ok
    for path in damaged:
        assert len([problem for problem in checked.problems if path in problem]) == 1, path
    assert "join as a new member" not in "".join(checked.problems), "this helps a node's own files only"
    oldest = list_directory(stage.files, PATH).files_of(IDENTITY).backups[0]
    assert checked.newest_backup == oldest.index, "the newest good backup"


async def test_overlaps_that_disagree_are_found(stage: Stage) -> None:
    other = Stage(7)
    other.clock.seconds += 5
    other.commit(20)
    node = Node(other, 2, leads=True)
    written = node.archiver._directory.write_entries(other.entries[4:9], bytes(32))
    name = archive_name(IDENTITY, written.first_index, written.last_index)
    stage.files.overwrite(f"{PATH}/{name}", other.files.contents(f"{PATH}/{name}"))
    checked = check(stage)
    assert not checked.ok
    assert "hold different entries at index" in checked.problems[0]


async def test_entries_of_another_history_are_found_by_the_digest(stage: Stage) -> None:
    newest = list_directory(stage.files, PATH).files_of(IDENTITY).backups[-1].index
    tail = [one for one in list_archives(stage.files, PATH, IDENTITY) if one.first_index > newest]
    last = tail[-1]
    Node(stage, 2).archiver._directory.write_entries(stage.entries[last.first_index - 1 : last.last_index], b"\1" * 32)
    checked = check(stage)
    assert not checked.ok
    assert "different histories" in checked.problems[0]


async def test_a_wrong_key_is_no_damage(stage: Stage) -> None:
    other = KeyRing.generate(new_kek(stage.chance.randbytes), stage.chance.randbytes)
    with pytest.raises(WrongKey):
        check_directory(stage.files, PATH, other)


@pytest.fixture
def place(tmp_path: Path, stage: Stage, monkeypatch: pytest.MonkeyPatch) -> Path:
    """A real directory with the same files, and the key's file."""
    monkeypatch.setenv("WATCHWORD_PROFILE", str(tmp_path / "none.toml"))
    monkeypatch.setenv("WATCHWORD_KEK_FILE", str(tmp_path / "kek"))
    write_kek_file(RealFiles(), str(tmp_path / "kek"), key_text(KEYS.kek))
    directory = tmp_path / "backups"
    directory.mkdir(mode=0o700)
    for name in stage.files.list(PATH):
        (directory / name).write_bytes(stage.files.contents(f"{PATH}/{name}"))
    return directory


def answer(capsys: pytest.CaptureFixture[str], *arguments: object) -> tuple[int, dict[str, Any]]:
    code = run([*map(str, arguments), "--json"])
    output = capsys.readouterr()
    return code, json.loads(output.out or output.err)


@pytest.mark.parametrize("command", [("archive", "verify"), ("backup", "verify")])
def test_the_command_reports_it(command: tuple[str, str], place: Path, capsys: pytest.CaptureFixture[str]) -> None:
    code, document = answer(capsys, *command, place)
    assert (code, document["ok"]) == (0, True)
    (incarnation,) = document["incarnations"]
    assert incarnation["reach"] == incarnation["last_index"]
    last = sorted(place.glob("*.archive"))[-3]
    last.unlink()
    code, document = answer(capsys, *command, place)
    assert (code, document["ok"]) == (1, False)
    (gap,) = document["incarnations"][0]["gaps"]
    assert f"{gap['first_index']:016d}-{gap['last_index']:016d}" in last.name
    assert run([*command, str(place)]) == 1
    words = capsys.readouterr().out
    assert f"no file has the entries from {gap['first_index']} to {gap['last_index']}" in words


def test_the_exit_code_for_files_that_need_another_key_or_release(
    place: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    other = place.parent / "other"
    write_kek_file(RealFiles(), str(other), key_text(new_kek(bytes)))
    assert answer(capsys, "archive", "verify", place, "--kek", other)[0] == 3
    empty = place.parent / "empty"
    empty.mkdir()
    assert answer(capsys, "archive", "verify", empty)[0] == 1
    assert answer(capsys, "archive", "verify", place.parent / "none")[0] == 2


def test_pruning_by_hand_removes_archive_files_too(place: Path, capsys: pytest.CaptureFixture[str]) -> None:
    kept = answer(capsys, "backup", "prune", place, "--keep-hourly", 1, "--yes")[1]
    assert kept["removed"] == [], "both are of this hour"
    arguments = ("backup", "prune", place, "--keep-hourly", 0, "--yes")
    _, planned = answer(capsys, *arguments, "--dry-run")
    assert len(planned["removed"]) == 1
    assert len(planned["archives_removed"]) > 3
    _, done = answer(capsys, *arguments)
    assert done["archives_removed"] == planned["archives_removed"]
    assert not [path for path in done["archives_removed"] if Path(path).exists()]
    assert answer(capsys, "archive", "verify", place)[0] == 0
    assert answer(capsys, *arguments)[1]["archives_removed"] == []


def test_a_list_needs_no_key(place: Path, capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.delenv("WATCHWORD_KEK_FILE")
    code, document = answer(capsys, "archive", "list", place)
    assert code == 0
    (incarnation,) = document["incarnations"]
    assert (incarnation["incarnation"], incarnation["backups"], incarnation["gaps"]) == (1, 2, [])
    assert answer(capsys, "backup", "list", place)[1]["archives"] == [incarnation]
    assert run(["backup", "list", str(place)]) == 0
    assert "GAPS" in capsys.readouterr().out
    assert run(["archive", "list", str(place)]) == 0
    assert "INCARNATION" in capsys.readouterr().out
