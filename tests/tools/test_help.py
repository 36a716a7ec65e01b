"""The ways in which people ask for help all work, and none lets a user in."""

import json
import subprocess
import sys

import pytest

from tests.tools.process import watchword
from tools.main import run
from tools.output import indent_sentence, wrap_line
from tools.words import name_user
from watchword.errors import NotFound
from watchword.version import __version__


@pytest.mark.parametrize(
    ("arguments", "words"),
    [
        ((), ("First steps", "watchword user add alice", "drill")),
        (("-h",), ("First steps", "drill")),
        (("--help",), ("First steps", "drill")),
        (("help",), ("First steps", "diagnose", "--profile", "Exit codes")),
        (("-h", "user"), ("First steps", "drill")),
        (("user",), ("Usage: watchword user", "disable")),
        (("user", "-h"), ("Usage: watchword user", "disable")),
        (("help", "user"), ("Usage: watchword user", "disable")),
        (("user", "help"), ("Usage: watchword user", "disable")),
        (("user", "help", "add"), ("Usage: watchword user add", "--phone")),
        (("help", "user", "add"), ("Usage: watchword user add", "--phone")),
        (("help", "verify"), ("Usage: watchword verify", "PASSCODE")),
        (("--version",), (__version__,)),
    ],
)
def test_it_helps(arguments: tuple[str, ...], words: tuple[str, ...]) -> None:
    done = watchword(*arguments)
    assert (done.returncode, done.stderr) == (0, "")
    for each in words:
        assert each in done.stdout


def test_the_help_begins_with_the_first_steps(capsys: pytest.CaptureFixture[str]) -> None:
    run(["--help"])
    assert "  First steps:" in capsys.readouterr().out.splitlines()[:5]


def test_the_option_describes_the_everyday_commands_and_the_command_all(capsys: pytest.CaptureFixture[str]) -> None:
    run(["--help"])
    short = capsys.readouterr().out
    run(["help"])
    assert ("\n  failover " in short, "\n  failover " in capsys.readouterr().out) == (False, True)
    assert (len(short.splitlines()) <= 50, "`watchword help`" in short) == (True, True)


def test_an_unknown_name_is_suggested_whole_for_a_search() -> None:
    name_user(error := NotFound("no user", reason="NO_SUCH_USER"), "Rossi")
    assert error.advice.endswith("--search Rossi")


@pytest.mark.parametrize(
    ("typed", "meant"),
    [
        ("app", "application"),
        ("logs", "events"),
        ("user search", "list"),
        ("snapshot", "backup create"),
        ("rehearse", "restore --trial"),
    ],
)
def test_a_command_is_suggested(typed: str, meant: str, capsys: pytest.CaptureFixture[str]) -> None:
    assert run(typed.split()) == 2
    assert f"did you mean {meant}?" in capsys.readouterr().err


def test_advice_fits_the_terminal_and_its_command_can_be_copied(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("COLUMNS", "30")
    monkeypatch.setattr(sys.stdout, "isatty", lambda: True)
    assert (
        wrap_line("it is off: run `watchword setup backups`", sys.stdout) == "it is off: run\n`watchword setup backups`"
    )
    assert indent_sentence("the entry does not match its filter") == ["  the entry does not match its", "    filter"]


def test_a_program_without_a_command_gets_an_error_and_no_help() -> None:
    for arguments in (("--json",), ("user", "--json"), ("--json", "user")):
        done = watchword(*arguments)
        assert (done.returncode, done.stdout, json.loads(done.stderr)["error"]) == (2, "", "WRONG_USE")
    assert json.loads(watchword("--version", "--json").stdout) == {"version": __version__}


@pytest.mark.parametrize(
    "typed", [("-h",), ("-vh",), ("-h", "123456"), ("alice", "-h"), ("--help",), ("--version",), ("--json", "-h")]
)
def test_the_help_of_verify_lets_nobody_in(typed: tuple[str, ...]) -> None:
    """Scripts use the exit code, and a person may type -h as a user name."""
    assert watchword("verify", *typed).returncode == 2


def test_a_reader_that_ends_early_is_no_error() -> None:
    script = f'set -o pipefail; {sys.executable} -P -m tools.main help | head -n 1; echo "${{PIPESTATUS[0]}}"'
    done = subprocess.run(["bash", "-c", script], capture_output=True, text=True, check=False, timeout=60)
    assert done.stderr == ""
    assert done.stdout.startswith("Usage: watchword")


@pytest.mark.parametrize("words", [("user", "add"), ("backup", "create")])
def test_help_breaks_no_word_and_shows_no_braces(words: tuple[str, ...]) -> None:
    lines = watchword("help", *words, COLUMNS="80").stdout.splitlines()
    assert max(map(len, lines)) <= 80
    assert [line for line in lines if line.endswith("-") or (line.startswith("Usage:") and "{" in line)] == []
