"""The commands and configuration examples of docs/radius.md."""

from __future__ import annotations

import re
from pathlib import Path

PAGE = Path(__file__).resolve().parents[2] / "docs" / "radius.md"
GATEWAYS = PAGE.with_name("gateways")
MOVING = PAGE.with_name("moving") / "radius.md"
BLOCK = re.compile(r"^ *```(?P<kind>sh run=|toml )(?P<name>[a-z-]+)\n(?P<text>.*?)^ *```$", re.MULTILINE | re.DOTALL)
DICTIONARY = re.compile(r"^ +VENDOR .*?END-VENDOR \w+$", re.MULTILINE | re.DOTALL)


def blocks() -> dict[str, str]:
    text = PAGE.read_text() + MOVING.read_text()
    return {match["name"]: match["text"] for match in BLOCK.finditer(text)}


def dictionary() -> str:
    found = DICTIONARY.search(PAGE.read_text())
    assert found is not None
    return found[0]
