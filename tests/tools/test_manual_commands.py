"""Each command that the manual names exists, with its options. Errors and settings are pages of the manual, too."""

import re
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
import typer

from tools.main import application

ROOT = Path(__file__).parents[2]
PAGES = [*ROOT.glob("*.md"), *ROOT.glob("docs/**/*.md"), *ROOT.glob("*/DESIGN.md"), *ROOT.glob("cluster/*/DESIGN.md")]
OF_ALL = {"--json", "--profile", "--verbose", "--wide", "--help"}
WATCHWORD: Any = typer.main.get_command(application())


def commands_in(text: str) -> Iterator[str]:
    """What stands between backticks, and the lines of examples."""
    text = text.replace("\\\n", " ")
    yield from re.findall(r"`(watchword [^`]+)`", text)
    for example in re.findall(r"```.*?\n(.*?)```", text, re.DOTALL):
        yield from re.findall(r"^ *(watchword [a-z][^#&|\n]*)", example, re.MULTILINE)


def unknown_in(line: str) -> str:
    """The first word that is no command or option; empty if there is none."""
    command, words = WATCHWORD, line.split()[1:]
    while words and re.fullmatch(r"[a-z][a-z-]+", words[0]) and hasattr(command, "commands"):
        if words[0] not in command.commands:
            return words[0]
        command = command.commands[words.pop(0)]
    known = {name for option in command.params for name in (*option.opts, *option.secondary_opts)} | OF_ALL
    options = (found[0] for word in words if (found := re.match(r"--[a-z][a-z-]*", word)))
    return next((option for option in options if option not in known), "")


@pytest.mark.parametrize("line", ["watchword user unfreeze anna", "watchword user list --nobody"])
def test_a_wrong_command_is_found(line: str) -> None:
    assert unknown_in(line)


def test_the_commands_in_the_manual_exist() -> None:
    lines = [(page.name, line) for page in PAGES for line in commands_in(page.read_text())]
    assert len(lines) > 300
    assert [(page, line) for page, line in lines if unknown_in(line)] == []
