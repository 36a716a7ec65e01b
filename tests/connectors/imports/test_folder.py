"""The drop folder: complete files are found, and each file is always in exactly one place."""

import asyncio
import errno
import os
from datetime import UTC, datetime
from pathlib import Path
from typing import Any, cast

import pytest
import structlog

from connectors.imports.drop_folder.configuration import load_configuration
from connectors.imports.drop_folder.folder import Arrivals, DropFolder, State, state_of
from connectors.imports.drop_folder.watching import import_from
from connectors.imports.errors import FolderUnavailable
from connectors.imports.users.checkpoint import Checkpoint
from tests.connectors.imports.fake_users import Cluster
from tests.support.client.streaming import until
from watchword.v1.people_pb2 import HeldLease

FIRST, SECOND = (1, 10, 100), (1, 20, 200)


def test_a_file_is_complete_if_it_has_not_changed_for_a_while() -> None:
    arrivals = Arrivals(10.0)
    looks: list[tuple[float, dict[str, State], list[str]]] = [
        (0, {"a": FIRST}, []),
        (9, {"a": FIRST, "b": FIRST}, []),
        (11, {"a": SECOND, "b": FIRST}, []),
        (19, {"a": SECOND, "b": FIRST}, ["b"]),
        (20, {"a": SECOND}, []),
        (21, {"a": SECOND, "b": FIRST}, ["a"]),
        (25, {"b": FIRST}, []),
    ]
    for now_s, present, complete in looks:
        assert arrivals.complete(present, now_s) == complete, now_s


def test_files_are_found_claimed_and_moved_with_a_report(tmp_path: Path) -> None:
    folder = DropFolder(tmp_path, lambda: datetime(2026, 12, 17, 8, tzinfo=UTC))
    folder.prepare()
    folder.prepare()
    for name in ("a.csv", ".hidden", "b.csv.part", "c.tmp", "d.csv.progress", "E.TMP", "~$f.xlsx", "Thumbs.db"):
        (tmp_path / name).write_text("x")
    (tmp_path / "directory.csv").mkdir()
    (tmp_path / "link.csv").symlink_to("/etc/passwd")
    assert sorted(folder.present()) == ["a.csv", "link.csv"]
    claimed = folder.claim("a.csv")
    assert (folder.list_claimed_files(), sorted(folder.present())) == ([claimed], ["link.csv"])
    with pytest.raises(FileNotFoundError):
        folder.claim("a.csv")  # as if another machine had claimed it
    folder.finish(claimed, ["line 7: no"], good=False, imported=state_of(claimed))
    assert folder.list_claimed_files() == []
    name = "20261217T080000.000000Z-a.csv"
    assert sorted(path.name for path in (tmp_path / "failed").glob("*")) == [name, f"{name}.report.txt"]
    assert (tmp_path / "failed" / f"{name}.report.txt").read_text() == "line 7: no\n"


def test_a_file_that_a_program_still_writes_is_not_taken(tmp_path: Path) -> None:
    folder = DropFolder(tmp_path)
    folder.prepare()
    path = tmp_path / "people.csv"
    with path.open("w") as written:
        written.write("user\nanna\n")
        written.flush()
        assert not folder.is_whole("people.csv", is_old=True)
    assert folder.is_whole("people.csv", is_old=False)
    path.write_text("user\nann" + "\0" * 99)
    assert not folder.is_whole("people.csv", is_old=False), "a copy has made room for the rest"
    path.write_text("user\nann")
    assert not folder.is_whole("people.csv", is_old=False), "its last line has no end"
    assert folder.is_whole("people.csv", is_old=True)


def test_what_lies_in_done_is_what_was_imported(tmp_path: Path) -> None:
    """A program can have the file open while it is moved, and write to it afterwards."""
    folder = DropFolder(tmp_path)
    folder.prepare()
    (tmp_path / "people.csv").write_text("user\nanna\n")
    with (tmp_path / "people.csv").open("a") as late:
        claimed = folder.claim("people.csv")
        imported = state_of(claimed)
        late.write("berta\n")
        late.flush()
        assert not folder.finish(claimed, [], good=True, imported=imported)
        assert [*folder.present()] == [claimed.name]
        claimed = folder.claim(claimed.name)
        assert folder.finish(claimed, [], good=True, imported=state_of(claimed))
        assert folder.take_back_changed() == []
        late.write("carl\n")
    assert folder.take_back_changed() == [claimed.name]
    assert [*folder.present()] == [claimed.name]
    assert [*(tmp_path / "done").iterdir()] == []


@pytest.mark.parametrize("name", ["я" * 115 + ".csv", "x" + "я" * 125 + ".csv", "x" * 251 + ".csv"])
def test_long_names_are_shortened(tmp_path: Path, name: str) -> None:
    folder = DropFolder(tmp_path)
    folder.prepare()
    for each in (name, "яяя.csv"):
        (tmp_path / each).write_text(each)
        claimed = folder.claim(each)
        Checkpoint.load_or_create(claimed, "").store()
        folder.finish(claimed, [], good=True, imported=state_of(claimed))
        done = tmp_path / "done" / claimed.name
        assert (done.read_text(), done.suffix) == (each, ".csv")
        assert done.name.partition("-")[2][:100] == each[:100]
    assert folder.list_claimed_files() == []


async def test_a_missing_folder_is_used_once_it_is_mounted(tmp_path: Path) -> None:
    (tmp_path / "imports.toml").write_text('profile = "client.toml"\nfolder = "share/people"\n')
    configuration = load_configuration(tmp_path / "imports.toml")
    folder, client = DropFolder(configuration.folder), cast("Any", None)
    with structlog.testing.capture_logs() as logs, pytest.raises(FolderUnavailable):
        await import_from(folder, client, configuration, HeldLease(), structlog.get_logger())
    assert [(line["event"], line["reason"]) for line in logs] == [("folder_unavailable", "No such file or directory")]
    (tmp_path / "share" / "people").mkdir(parents=True)
    working = asyncio.ensure_future(import_from(folder, client, configuration, HeldLease(), structlog.get_logger()))
    async with asyncio.timeout(10):
        while not (tmp_path / "share" / "people" / "done").exists():  # noqa: ASYNC110
            await asyncio.sleep(0.01)
    working.cancel()
    with pytest.raises(asyncio.CancelledError):
        await working


async def test_a_file_that_cannot_be_claimed_does_not_stop_the_others(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    (tmp_path / "imports.toml").write_text('profile = "client.toml"\nfolder = "drop"\nquiet_s = 0\n')
    configuration = load_configuration(tmp_path / "imports.toml")
    rename = os.rename

    def renamed(source: Path, target: Path) -> None:
        if source.name == "a.csv":
            raise PermissionError(errno.EACCES, "Permission denied")
        rename(source, target)

    monkeypatch.setattr(os, "rename", renamed)
    configuration.folder.mkdir()
    for name in ("a.csv", "b.txt"):
        (configuration.folder / name).write_text("?")
    with structlog.testing.capture_logs() as logs, pytest.raises(FolderUnavailable):
        async with asyncio.timeout(30):
            await import_from(
                DropFolder(configuration.folder), cast("Any", None), configuration, HeldLease(), structlog.get_logger()
            )
    assert [line["log_level"] for line in logs if line["event"] == "file_failed"] == ["warning"], "b.txt"
    assert len(list((configuration.folder / "failed").glob("*-b.txt"))) == 1


async def test_the_log_warns_of_a_file_with_doubtful_rows(tmp_path: Path) -> None:
    (tmp_path / "imports.toml").write_text('profile = "client.toml"\nfolder = "drop"\nquiet_s = 0\n')
    configuration = load_configuration(tmp_path / "imports.toml")
    configuration.folder.mkdir()
    for name, second in (("clear.csv", "+491701234568"), ("doubtful.csv", "+491701234567")):
        (configuration.folder / name).write_text(f"user,phone\nanna,+491701234567\nberta,{second}\n")
    folder, client = DropFolder(configuration.folder), cast("Any", Cluster())
    with structlog.testing.capture_logs() as logs:
        working = asyncio.ensure_future(import_from(folder, client, configuration, HeldLease(), structlog.get_logger()))
        await until(lambda: sum(line["event"] == "file_imported" for line in logs) == 2)
        working.cancel()
        with pytest.raises(asyncio.CancelledError):
            await working
    warnings = [(line["event"], line["file"].partition("-")[2]) for line in logs if line["log_level"] == "warning"]
    assert warnings == [("file_has_doubtful_rows", "doubtful.csv")]
