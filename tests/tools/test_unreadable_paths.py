"""What can't be looked at is never taken for missing.

Root may read everything, so these tests use a link to itself, which fails for every user.
"""

import errno
import os
from types import SimpleNamespace

import pytest

from agent.directory import load_kept, load_options
from datastore.backups.files import BackupFiles
from datastore.errors import StorageFailed
from datastore.files import RealFiles
from frontends.site.folders import pack_folder, unpack_folder
from tests.support.setup.hosts import FolderHost
from tools.main import run
from tools.restore.history_finder import HistoryFinder
from watchword import paths
from watchword.errors import InvalidArgument


def unreadable(path):
    path.parent.mkdir(parents=True, exist_ok=True)
    path.symlink_to(path)
    return path


def test_only_a_path_that_is_known_to_be_missing_is_missing(tmp_path):
    (tmp_path / "file").touch()
    (tmp_path / "link").symlink_to("missing")
    found = {
        name: (paths.exists(tmp_path / name), paths.is_file(tmp_path / name), paths.is_dir(tmp_path / name))
        for name in ("", "file", "link", "missing", "file/below")
    }
    assert found == {"": (True, False, True), "file": (True, True, False)} | dict.fromkeys(
        ("link", "missing", "file/below"), (False, False, False)
    )
    assert paths.exists(tmp_path / "link", follow=False)
    assert paths.list_matching(tmp_path, "f*") == [tmp_path / "file"]
    assert paths.list_matching(tmp_path / "missing") == paths.list_matching(tmp_path / "file") == []


@pytest.mark.parametrize("look", [paths.exists, paths.is_file, paths.is_dir, paths.list_matching])
def test_an_error_is_raised(tmp_path, look):
    with pytest.raises(paths.PathUnreadable) as raised:
        look(unreadable(tmp_path / "loop"))
    assert (raised.value.errno, raised.value.filename) == (errno.ELOOP, str(tmp_path / "loop"))


@pytest.mark.parametrize("files", [RealFiles(), BackupFiles()])
def test_a_data_file_that_may_not_be_seen_is_not_missing(tmp_path, monkeypatch, files):
    def refuse(path, **_options):
        raise PermissionError(errno.EACCES, os.strerror(errno.EACCES), path)

    with monkeypatch.context() as patch:
        patch.setattr(os, "lstat", refuse)
        with pytest.raises(StorageFailed):
            files.exists(str(tmp_path / "mfa.data"))
    assert not files.exists(str(tmp_path / "mfa.data"))


def test_an_agent_takes_neither_its_options_nor_its_last_revision_for_none(tmp_path):
    unreadable(tmp_path / "agent.toml")
    unreadable(tmp_path / "last-good")
    with pytest.raises(InvalidArgument, match=r"agent\.toml can't be read"):
        load_options(tmp_path)
    assert load_kept(tmp_path) is None


def test_a_machine_whose_node_cannot_be_seen_is_not_free(tmp_path):
    host = FolderHost.new(tmp_path / "vpn-1")
    unreadable(host.node)
    with pytest.raises(paths.PathUnreadable):
        host.check_free_for("setup")


def test_a_folder_is_stored_whole_or_not_at_all(tmp_path):
    (tmp_path / "en").mkdir()
    (tmp_path / "en" / "link.txt").write_text("Hello")
    unreadable(tmp_path / ".git" / "hidden")
    assert [*unpack_folder("templates", pack_folder(tmp_path))] == ["en/link.txt"]
    unreadable(tmp_path / "de")
    with pytest.raises(paths.PathUnreadable):
        pack_folder(tmp_path)


def test_a_restore_names_a_folder_that_may_hide_former_nodes(tmp_path):
    problems = {}
    finder = SimpleNamespace(note_problem=problems.__setitem__)
    HistoryFinder._search_renamed(finder, unreadable(tmp_path / "lib") / "node")
    assert "may hold former nodes" in problems.get(tmp_path / "lib", ""), "later data may be overlooked"


def test_a_command_names_the_path(tmp_path, capsys):
    node = unreadable(tmp_path / "node")
    words = ["init", "--dir", str(node), "--name", "one", "--address", "127.0.0.1:24500"]
    assert run([*words, "--write-kek", str(tmp_path / "kek.key")]) == 2
    assert f"{node} can't be read" in capsys.readouterr().err
    assert not (tmp_path / "kek.key").exists()
