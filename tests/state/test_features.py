"""Keeps the numbers of command versions in one table, `cluster/state/core/features.py`."""

import re
from functools import cache
from pathlib import Path

import pytest

from cluster.state.core import features
from cluster.state.core.commands import VERSION
from cluster.state.core.records import COMMAND_VERSION_FIRST

ROOT = Path(__file__).resolve().parents[2]
TABLE = {name: version for name, version in vars(features).items() if name.isupper()}
# 0 and 1 are lower bounds of valid input, and no release has them.
_NUMBER = r"(?:[2-9]|\d\d+)\b"
_VERSION = r"command_version(?:_of\(\w+\))?"
_CONSTANT = r"(?!VERSION\b|VERSION_SERVED_MIN\b|COMMAND_VERSION_|features\.)(?:[a-z_]+\.)?[A-Z_][A-Z0-9_]*\b(?!\[)"
OUTSIDE_THE_TABLE = re.compile(
    r"^\w*SINCE\b[^=]*= \d"
    rf"|{_VERSION} (?:[<>]=?|[=!]=) (?:{_NUMBER}|{_CONSTANT})"
    rf"|\b{_NUMBER} (?:[<>]=?|[=!]=) [\w.]*{_VERSION}"
    rf"|\bversion [<>]=? {_NUMBER}"
)


@cache
def sources() -> dict[str, str]:
    """The server's source code. The client library imports nothing of the server, so it can't use the table."""
    packages = ("cluster", "connectors", "frontends", "agent", "demo", "tools")
    paths = (path for package in packages for path in (ROOT / package).rglob("*.py"))
    return {str(path.relative_to(ROOT)): path.read_text(encoding="utf-8") for path in paths}


def test_no_command_version_is_named_outside_the_table() -> None:
    lines = ((path, line) for path, text in sources().items() for line in text.splitlines())
    suspects = ((path, line) for path, line in lines if "version" in line or "SINCE" in line)
    assert [f"{path}: {line.strip()}" for path, line in suspects if OUTSIDE_THE_TABLE.search(line)] == []


@pytest.mark.parametrize(
    "line",
    [
        "LARGER_SINCE: Final = 8",
        "if context.command_version >= 9:",
        "if command_version_of(reads) < LARGER:",
        "if context.command_version < limits.LARGER:",
        "if 10 <= context.command_version:",
        "if version > 7:",
    ],
)
def test_a_version_outside_the_table_is_noticed(line: str) -> None:
    assert OUTSIDE_THE_TABLE.search(line)


def test_every_feature_is_used() -> None:
    used = {name for text in sources().values() for name in re.findall(r"features\.(\w+)", text)}
    assert TABLE.keys() - used == set()


def test_the_table_is_sorted_by_version_and_has_only_known_versions() -> None:
    versions = [COMMAND_VERSION_FIRST + 1, *TABLE.values(), VERSION]
    assert versions == sorted(versions)
