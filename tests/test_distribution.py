"""The pinned packages: complete, with hashes, without addresses, and without packages that have our names."""

import importlib.metadata
import re
from pathlib import Path

import pytest

ROOT = Path(__file__).resolve().parent.parent
NAMES = ("agent", "cluster", "connectors", "datastore", "demo", "factors", "frontends", "tools", "watchword")
PINS = ("requirements.txt", "requirements-dev.txt")
PIN = re.compile(r"^([A-Za-z0-9._-]+)==([^ ;\\]+)", re.MULTILINE)


def test_no_pinned_package_has_one_of_our_names() -> None:
    installed = importlib.metadata.packages_distributions()
    for name in NAMES:
        providers = set(installed.get(name, []))
        assert providers <= {"watchword-server"}, f"{providers} has a package {name}, which could hide ours"


@pytest.mark.parametrize("file", PINS)
def test_pins_contain_no_address(file: str) -> None:
    text = (ROOT / file).read_text()
    assert "://" not in text
    assert not re.search(r"^\s*(-i|-f|--\S*index\S*|--find-links|--trusted-host)", text, re.MULTILINE)


@pytest.mark.parametrize("file", PINS)
def test_every_pin_has_a_hash(file: str) -> None:
    text = (ROOT / file).read_text()
    pins = PIN.split(text)[1:]
    assert len(pins) >= 3 * 15
    for name, _version, rest in zip(pins[::3], pins[1::3], pins[2::3], strict=True):
        assert "--hash=sha256:" in rest, f"{name} in {file} has no hash"


def test_development_has_the_versions_of_production() -> None:
    production, development = (dict(PIN.findall((ROOT / file).read_text())) for file in PINS)
    assert production.items() <= development.items()
