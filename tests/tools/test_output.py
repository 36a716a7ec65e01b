"""Tables, lines and moments, as they are printed."""

import io

import pytest

from tools.output import Output, wrap_line
from tools.table import table_lines
from tools.times import moment

ADDRESS = "node-1.a-rather-long-name.example:7400"


@pytest.fixture
def _terminal(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("COLUMNS", "20")
    monkeypatch.setattr("tools.output.is_terminal", lambda: True)


@pytest.mark.usefixtures("_terminal")
def test_a_narrow_terminal_breaks_cells_and_cuts_nothing_off(capsys: pytest.CaptureFixture[str]) -> None:
    Output().table(("NODE", "ADDRESS"), [("node-1", ADDRESS)])
    _, *lines = capsys.readouterr().out.splitlines()
    assert all(len(line) <= 20 for line in lines)
    assert "".join(line[8:] for line in lines) == ADDRESS


def test_one_long_cell_is_broken_before_the_time_of_every_row() -> None:
    rows = [("2026-11-24 08:00:00Z", "verify"), ("2026-11-24 08:00:01Z", "a-long-setting")]
    assert list(table_lines(("TIME", "SUBJECT"), rows, 35)) == [
        "TIME                  SUBJECT",
        "2026-11-24 08:00:00Z  verify",
        "2026-11-24 08:00:01Z  a-long-settin",
        "                      g",
    ]


def test_a_cell_is_broken_between_words_if_they_fit() -> None:
    assert [*table_lines(("RUNS",), [("alerts backups mail radius",)], 12)][1:] == ["alerts", "backups mail", "radius"]
    assert list(table_lines(("USER", "LAST ERROR"), [("alice@example.org", "")], 27)) == [
        "USER               LAST",
        "                   ERROR",
        "alice@example.org",
    ]


@pytest.mark.usefixtures("_terminal")
def test_a_narrow_terminal_gets_the_core_columns_and_wide_gets_all(capsys: pytest.CaptureFixture[str]) -> None:
    table = (("NODE", "ROLE", "ADDRESS"), [("node-1", "leader", ADDRESS)], ("NODE", "ROLE"))
    Output().table(*table)
    assert capsys.readouterr().out == "\x1b[1mNODE    ROLE\x1b[0m\nnode-1  leader\n"
    Output(wide=True).table(*table)
    assert f"node-1  leader  {ADDRESS}\n" in capsys.readouterr().out


def test_an_empty_table_says_so_on_a_terminal_only(
    capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    for terminal, shown in ((True, "no users\n"), (False, "USER\tSTATE\n")):
        monkeypatch.setattr("tools.output.is_terminal", lambda terminal=terminal: terminal)
        Output().table(("USER", "STATE"), [], empty="no users")
        assert capsys.readouterr().out == shown


def test_other_programs_get_all_columns(capsys: pytest.CaptureFixture[str]) -> None:
    Output().table(("NODE", "ROLE"), [("node-1", "leader")], ("NODE",))
    assert capsys.readouterr().out == "NODE\tROLE\nnode-1\tleader\n"


class Terminal(io.StringIO):
    def isatty(self) -> bool:
        return True


def test_notes_are_wrapped_between_words_and_commands_stay_whole(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("COLUMNS", "20")
    note, command = "there is no such user: look for it", "  watchword node join --token -"
    assert wrap_line(note, Terminal()) == "there is no such\nuser: look for it"
    assert wrap_line(command, Terminal()) == command
    assert wrap_line(note, io.StringIO()) == note


@pytest.mark.usefixtures("_terminal")
def test_control_characters_in_a_cell_are_not_printed(capsys: pytest.CaptureFixture[str]) -> None:
    Output().table(("USER",), [("\x1b]0;t\x07[b]al[/b]\nroot",)])
    shown = capsys.readouterr().out
    assert "\x1b]" not in shown
    assert "\x07" not in shown
    assert "[b]al[/b] root" in shown


def test_control_characters_in_a_line_are_not_printed(capsys: pytest.CaptureFixture[str]) -> None:
    Output().answer({}, "damaged: x\x1b[2J\ngood.backup", "    a\tb")
    Output().note("x\ngood\x9b2J")
    shown = capsys.readouterr()
    assert shown.out == "damaged: x [2J good.backup\n    a\tb\n"
    assert shown.err == "x good 2J\n"


def test_a_moment_is_shown_in_utc() -> None:
    assert moment(0) == ""
    assert moment(1_764_000_000_999) == "2025-11-24 16:00:00Z"


@pytest.mark.parametrize(
    ("prefix", "command"),
    [
        ("/opt/watchword/.venv", "sh packaging/install.sh"),
        ("/srv/venv", "/srv/venv/bin/pip install --require-hashes -r requirements.txt"),
    ],
)
def test_a_missing_package_is_named_with_the_command_that_installs_it(
    monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str], prefix: str, command: str
) -> None:
    monkeypatch.setattr("sys.prefix", prefix)
    monkeypatch.setattr("pathlib.Path.exists", lambda _: True)  # the environment has pip, unlike the Debian package's
    assert Output().not_installed("baresip-python") == 2
    assert capsys.readouterr().err.endswith(
        f"baresip-python is not installed: in the directory of the release, run: {command}\n"
    )
