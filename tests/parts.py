"""Divides the tests of `make test-all` into the quick part, which `make test` runs, and the slow part.

pytest -p tests.parts --part quick tests

A test is quick unless `tests/slow.txt` lists it. The quick part must pass on any machine, without root. So a test fails
there if it is skipped, or if it asks for a system package, even for one that is installed.
"""

import os
from functools import cache
from pathlib import Path

import pytest

LIST = "tests/slow.txt"
PART = "WATCHWORD_TESTS_PART"


@cache
def listed(root: Path) -> frozenset[str]:
    """Each entry is a file, or FILE::FUNCTION."""
    lines = (root / LIST).read_text().splitlines()
    return frozenset(each for each in lines if each and not each.startswith("#"))


def is_quick_part() -> bool:
    return os.environ.get(PART) == "quick"


def needs(package: str) -> None:
    """Call this before using a package that `make install` doesn't install."""
    if is_quick_part():
        pytest.fail(f"`make test` must not depend on {package}: add this test to {LIST}")


def _is_slow(root: Path, test: str) -> bool:
    return test.partition("[")[0] in listed(root) or test.partition("::")[0] in listed(root)


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--part", choices=("quick", "slow"), help=f"run only the tests that {LIST} lacks, or lists")


def pytest_configure(config: pytest.Config) -> None:
    os.environ[PART] = config.getoption("part") or ""


def pytest_ignore_collect(collection_path: Path, config: pytest.Config) -> bool | None:
    """Importing the slow files would take longer than thousands of quick tests."""
    path = os.path.relpath(collection_path, config.rootpath)
    return (config.getoption("part") == "quick" and _is_slow(config.rootpath, path)) or None


def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    if part := config.getoption("part"):
        items[:] = [each for each in items if _is_slow(config.rootpath, each.nodeid) == (part == "slow")]
