"""Each command that the manual, the console or a message names exists, with its options and arguments."""

import ast
import re
from collections.abc import Iterator
from functools import cache
from pathlib import Path
from typing import Any

import pytest
import typer

from tools.main import application

ROOT = Path(__file__).parents[2]
PAGES = [*ROOT.glob("*.md"), *ROOT.glob("docs/**/*.md"), *ROOT.glob("*/DESIGN.md"), *ROOT.glob("cluster/*/DESIGN.md")]
PAGES += ROOT.glob("development/*.md")
PACKAGES = ("agent", "cluster", "connectors", "datastore", "demo", "frontends", "tools", "watchword")
ENDED = {"tighten"}  # the notes of the releases that had these commands still name them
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
    command, words = WATCHWORD, [word for word in line.split()[1:] if word != "help"]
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
    lines = [(page, line) for page, line in lines if page != "CHANGELOG.md" or unknown_in(line) not in ENDED]
    assert len(lines) > 300
    assert [(page, line) for page, line in lines if unknown_in(line)] == []


def strings_in(node: ast.AST) -> Iterator[str]:
    """X stands for each value in an f-string."""
    if isinstance(node, ast.JoinedStr):
        yield "".join(each.value if isinstance(each, ast.Constant) else "X" for each in node.values)
    elif isinstance(node, ast.Constant):
        yield str(node.value)
    else:
        for child in ast.iter_child_nodes(node):
            yield from strings_in(child)


@cache
def messages() -> list[tuple[str, str]]:
    """The strings in the source, and the console's texts in each language."""
    sources = ((file, file.read_text()) for each in PACKAGES for file in (ROOT / each).rglob("*.py"))
    found = [
        (file.name, each)
        for file, text in sources
        if re.search("watchword (?!import)", text)
        for each in strings_in(ast.parse(text))
    ]
    pages = (*ROOT.glob("languages/*/pages.po"), *ROOT.glob("frontends/**/*.html"))
    return found + [(file.name, file.read_text()) for file in pages]


def test_the_commands_in_messages_and_in_the_console_exist() -> None:
    quoted = re.compile(r"(?:[`“„]|«\s|: |<code>|^ +)(watchword [^`“”»<;,(|\n]+)")
    lines = [(file, line) for file, text in messages() for line in quoted.findall(text)]
    assert len(lines) > 300
    assert [(file, line) for file, line in lines if unknown_in(line)] == []


def lacks_its_arguments(line: str) -> bool:
    command = WATCHWORD
    for word in line.split()[1:]:
        if word not in getattr(command, "commands", ()):
            return False
        command = command.commands[word]
    return any(each.required for each in command.params)


def test_a_command_that_readers_are_told_to_run_has_its_arguments() -> None:
    assert lacks_its_arguments("watchword site apply")
    told = re.compile(r"\b[Rr]un(?::\s|\s+[`“])(watchword [^`”;,(]+)")
    texts = [*messages(), *((page.name, page.read_text()) for page in PAGES)]
    assert [(file, line) for file, text in texts for line in told.findall(text) if lacks_its_arguments(line)] == []
