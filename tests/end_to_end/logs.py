"""Reads events from a node's log."""

import json
from pathlib import Path
from typing import Any


def events(log: Path, name: str) -> list[dict[str, Any]]:
    lines = log.read_text().splitlines(keepends=True) if log.exists() else []
    return [json.loads(line) for line in lines if f'"event": "{name}"' in line and line.endswith("\n")]
