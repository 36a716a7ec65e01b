"""Runs the manual's command lines in the test's process, in a directory and with an operator's profile."""

import re
import shlex
from dataclasses import dataclass
from pathlib import Path

import pytest

from tools.main import run

DOCS = Path(__file__).resolve().parents[2] / "docs"


def commands_of(page: str) -> list[str]:
    """The arguments of each `watchword` command on a page, or in the comments of an example file, in order."""
    return re.findall(r"^(?: *|# \$ )watchword (.+)$", (DOCS / page).read_text(), re.MULTILINE)


def block_of(page: str, kind: str) -> str:
    """The first code block of that kind."""
    match = re.search(rf"```{kind}\n(.*?)```", (DOCS / page).read_text(), re.DOTALL)
    assert match is not None
    return match[1]


@dataclass
class Typed:
    """Runs commands in `directory`."""

    directory: Path
    profile: Path
    monkeypatch: pytest.MonkeyPatch
    capsys: pytest.CaptureFixture[str]
    notes: str = ""  # the last command's standard error

    def __call__(self, line: str, code: int = 0) -> str:
        """Run a command, which must exit with `code`. Returns its standard output."""
        self.monkeypatch.setenv("WATCHWORD_PROFILE", str(self.profile))
        self.monkeypatch.chdir(self.directory)
        self.capsys.readouterr()
        found = run(shlex.split(line))
        said = self.capsys.readouterr()
        assert found == code, said.out + said.err
        self.notes = said.err
        return said.out
