"""Runs restore drills on a stopped node's files."""

import json
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest

from datastore.files import RealFiles
from datastore.keys import key_text, write_kek_file
from tests.support.node.stopped import KEK, Stopped, stopped_node
from tools.main import run

Run = Callable[..., tuple[int, dict[str, Any]]]


@pytest.fixture
def node(tmp_path: Path) -> Stopped:
    (tmp_path / "old").mkdir()
    return stopped_node(tmp_path / "old")


@pytest.fixture
def place(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """The directory for temporary files of drills."""
    (tmp_path / "places").mkdir()
    monkeypatch.setattr("tempfile.tempdir", str(tmp_path / "places"))
    return tmp_path / "places"


@pytest.fixture
def watchword(tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str], place: Path) -> Run:
    """Run a drill, and check that it leaves no files."""
    write_kek_file(RealFiles(), str(tmp_path / "kek"), key_text(KEK))
    monkeypatch.setenv("WATCHWORD_PROFILE", str(tmp_path / "no-profile"))
    monkeypatch.setenv("WATCHWORD_KEK_FILE", str(tmp_path / "kek"))

    def watchword(*arguments: str | Path) -> tuple[int, dict[str, Any]]:
        code = run(["drill", *map(str, arguments), "--json"])
        printed = capsys.readouterr()
        assert not list(place.iterdir())
        return code, json.loads(printed.out or printed.err)

    return watchword


def reached(told: dict[str, Any]) -> dict[str, bool]:
    return {step["name"]: step["ok"] for step in told["steps"] if step["seconds"] is not None}
