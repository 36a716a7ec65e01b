"""The manual's commands and configuration examples for RADIUS."""

import re
import textwrap
from pathlib import Path

PAGE = Path(__file__).resolve().parents[3] / "docs" / "radius.md"
GATEWAYS = PAGE.with_name("gateways")
EXAMPLES = PAGE.with_name("examples")
MOVING = PAGE.with_name("moving") / "radius.md"
BLOCK = re.compile(r"^ *```toml (?P<name>[a-z-]+)\n(?P<text>.*?)^ *```$", re.MULTILINE | re.DOTALL)


def blocks() -> dict[str, str]:
    """The two example files, the groups of commands in the comments of the smaller one, and the rule for forwarding."""
    least = (EXAMPLES / "radius.toml").read_text()
    commands = [each.replace("# $ ", "") for each in re.findall(r"(?m)(?:^# \$ .*\n)+", least)]
    return {
        "least": least.partition("\n\n")[2],
        "complete": (EXAMPLES / "radius-complete.toml").read_text(),
        **dict(zip(("prepare", "check", "try", "renew"), commands, strict=True)),
        **{match["name"]: textwrap.dedent(match["text"]) for match in BLOCK.finditer(MOVING.read_text())},
    }


def dictionary() -> str:
    return (EXAMPLES / "dictionary.example").read_text()
