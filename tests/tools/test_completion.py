"""Completion in a shell, and rules that the help of every command keeps."""

import os
import shutil
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest
import typer

from tests.support.end_to_end.running import COMMAND
from tools.generate_reference.commands import command_contexts
from tools.main import SECTIONS, application


def complete(*words: str) -> list[str]:
    environment = {
        **os.environ,
        "_WATCHWORD_COMPLETE": "complete_bash",
        "COMP_WORDS": " ".join(["watchword", *words]),
        "COMP_CWORD": str(len(words)),
    }
    done = subprocess.run(COMMAND, env=environment, capture_output=True, text=True, timeout=60, check=False)
    assert done.stderr == ""
    return done.stdout.split()


@pytest.mark.parametrize(
    ("words", "offered"),
    [
        (["sta"], ["status"]),
        (["config", ""], ["check"]),
        (["token", "re"], ["recovery", "restore", "resync"]),
        (["diagnose", "--conf"], ["--config"]),
    ],
)
def test_tab_completes_commands_and_options(words: list[str], offered: list[str]) -> None:
    assert sorted(complete(*words)) == offered


def test_the_bash_script_is_valid(tmp_path: Path) -> None:
    bash = shutil.which("bash")
    if bash is None:
        pytest.skip("machine: no bash")
    environment = {**os.environ, "_WATCHWORD_COMPLETE": "source_bash"}
    script = subprocess.run(COMMAND, env=environment, capture_output=True, text=True, timeout=60, check=False).stdout
    assert "complete -o default" in script
    assert subprocess.run([bash, "-n"], input=script, text=True, timeout=60, check=False).returncode == 0


def commands(app: typer.Typer, *before: str) -> Iterator[tuple[str, str]]:
    """Every command with its help."""
    for each in app.registered_commands:
        yield " ".join([*before, each.name or ""]), each.help or ""
    for group in app.registered_groups:
        assert group.typer_instance is not None
        yield from commands(group.typer_instance, *before, str(group.typer_instance.info.name))


EACH_ALONE = """
import sys
from tests.tools.test_completion import commands
from tools.main import MODULES, OWN, application

def made(words):
    for name in MODULES:
        sys.modules.pop(f"tools.{name}", None)
    return {name for name, _ in commands(application(words))}

for name in sorted(made(())):
    if name not in made({name.split()[0]}):
        print(name)
"""


def test_every_command_is_made_by_the_modules_that_its_first_word_names() -> None:
    done = subprocess.run([sys.executable, "-c", EACH_ALONE], capture_output=True, text=True, timeout=60, check=True)
    assert done.stdout == ""


def test_every_help_begins_with_a_sentence() -> None:
    found = dict(commands(application()))
    assert {"status", "serve", "config check", "diagnose", "user add"} <= set(found)
    assert [
        name for name, text in found.items() if len(text) < 20 or not text.split("\n")[0].rstrip().endswith(".")
    ] == []


def test_a_group_s_help_has_one_line_a_command() -> None:
    """On 80 columns. The line is the first sentence of the command's own help."""
    cut = [
        f"{context.command_path}: {line.strip()}"
        for context in {each.parent.command_path: each.parent for each in command_contexts()}.values()
        for line in context.get_help().splitlines()
        if line.endswith("...") and "Usage" not in line
    ]
    assert cut == []


def test_every_command_is_in_a_section_of_the_first_help() -> None:
    first_words = {each.command_path.split()[1] for each in command_contexts()}
    assert first_words == {name for names in SECTIONS.values() for name in names}
