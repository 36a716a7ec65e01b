"""What root does for the packaged service: files belong to its user, and the key is named as its unit does."""

import json
import os
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest

from agent.machine import service
from datastore.files import RealFiles
from datastore.keys import CREDENTIALS_DIRECTORY, load_kek_file
from tests.support.end_to_end.running import free_ports
from tools.main import run

Run = Callable[..., tuple[int, dict[str, Any]]]

pytestmark = pytest.mark.skipif(os.geteuid() != 0, reason="machine: only root can give files away")
USER = 65_534


@pytest.fixture
def key(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """The key's file, which the installed unit names."""
    (tmp_path / "etc").mkdir()
    (tmp_path / "lib").mkdir(mode=0o700)
    os.chown(tmp_path / "lib", USER, USER)
    key = tmp_path / "etc" / "kek.key"
    unit = tmp_path / "watchword.service"
    unit.write_text(f"[Service]\nUser=watchword\nLoadCredential=watchword.kek:{key}\n")
    monkeypatch.setattr(service, "UNITS", (unit.with_name("absent.service"), unit))
    monkeypatch.delenv(CREDENTIALS_DIRECTORY, raising=False)
    monkeypatch.setenv("WATCHWORD_PROFILE", str(tmp_path / "no-profile"))
    return key


@pytest.fixture
def watchword(capsys: pytest.CaptureFixture[str]) -> Run:
    def watchword(*arguments: str | Path) -> tuple[int, dict[str, Any]]:
        code = run([*map(str, arguments), "--json"])
        printed = capsys.readouterr()
        document: dict[str, Any] = json.loads(printed.out or printed.err)
        return code, document

    return watchword


@pytest.fixture
def node(tmp_path: Path, key: Path, watchword: Run) -> Path:
    node = tmp_path / "lib" / "node"
    code, made = watchword("init", "--dir", node, "--address", f"127.0.0.1:{free_ports()}", "--write-kek", key)
    assert (code, made["kek"]) == (0, str(key))
    return node


def owners(directory: Path) -> set[int]:
    return {each.stat().st_uid for each in (directory, *directory.rglob("*"))}


def test_init_makes_a_node_that_the_service_can_start(node: Path, key: Path) -> None:
    assert owners(node) == {USER}
    assert (key.stat().st_uid, key.stat().st_mode & 0o777) == (0, 0o600)
    load_kek_file(RealFiles(), str(key))
    assert not (node / "kek.key").exists()
    assert 'kek = "credential:watchword.kek"' in (node / "watchword.toml").read_text()


def test_a_key_that_the_unit_does_not_name_stays_a_file(
    tmp_path: Path, key: Path, watchword: Run, capsys: pytest.CaptureFixture[str]
) -> None:
    other, address = tmp_path / "etc" / "other.key", "127.0.0.1:7400"
    assert run(["init", "--dir", str(tmp_path / "lib" / "a"), "--address", address, "--write-kek", str(other)]) == 0
    assert f'kek = "file:{other}"' in (tmp_path / "lib" / "a" / "watchword.toml").read_text()
    assert "watchword serve --config" in capsys.readouterr().out
    # Root's own nodes read the key themselves.
    assert watchword("init", "--dir", tmp_path / "b", "--address", address, "--write-kek", key)[0] == 0
    assert f'kek = "file:{key}"' in (tmp_path / "b" / "watchword.toml").read_text()
    assert owners(tmp_path / "b") == {0}


def test_the_command_for_the_next_machine_fits_the_service(key: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    assert service.join_line().endswith(f"--address HOST:7400 --write-kek {key}")
    monkeypatch.setattr(service, "UNITS", (key,))
    assert service.join_line() == "watchword node join --dir NODE_DIR --address HOST:PORT --write-kek FILE"


def test_a_key_is_never_written_over_another(tmp_path: Path, node: Path, key: Path, watchword: Run) -> None:
    before, new = key.read_bytes(), tmp_path / "lib" / "new"
    for wrong in (("--write-kek", key), ("--write-kek", tmp_path / "none" / "kek"), ("--write-kek", new, "--kek", key)):
        code, told = watchword("init", "--dir", new, "--address", "127.0.0.1:7400", *wrong)
        assert (code, told["field"]) == (2, "write-kek")
    assert (key.read_bytes(), new.exists()) == (before, False)
    assert node.exists()


def test_root_can_diagnose_the_service(node: Path, watchword: Run) -> None:
    code, told = watchword("config", "check", node / "watchword.toml")
    assert (code, {each["verdict"] for each in told["checks"]}) == (0, {"ok"}), told
    assert CREDENTIALS_DIRECTORY not in os.environ
    (node / "pid").write_text("")
    code, told = watchword("config", "check", node / "watchword.toml")
    assert (code, "chown -R" in told["checks"][1]["text"]) == (2, True)


def test_root_is_sent_to_the_service_and_leaves_nothing(node: Path, watchword: Run) -> None:
    code, told = watchword("serve", "--config", node / "watchword.toml")
    assert (code, "systemctl enable --now watchword" in told["message"] + told["advice"]) == (2, True)
    assert owners(node) == {USER}


def test_a_start_by_root_that_fails_leaves_no_file_of_root(node: Path, watchword: Run, tmp_path: Path) -> None:
    configuration = node / "watchword.toml"
    configuration.write_text(configuration.read_text().replace("credential:watchword.kek", f"file:{tmp_path}/none"))
    assert watchword("serve", "--config", configuration)[0] != 0
    assert (node / "pid").exists()
    assert owners(node) == {USER}
