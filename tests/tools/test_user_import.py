"""`user import` against a fake node: what it says about rows, and when it asks."""

import io
import json
import shlex
from collections.abc import Callable
from functools import partial
from pathlib import Path

import pytest

from connectors.imports.plan import Outcome
from connectors.imports.users.checkpoint import Checkpoint
from tests.support.client.fake_cluster import FakeCluster, FakeNode
from tools.main import run
from tools.users.import_dialog import result_line
from watchword.v1 import people_pb2 as people

Run = Callable[..., tuple[int, str, str]]
DOUBTFUL = "login,mail\nanna,staff@x.test\nben,staff@x.test\n"  # two people with one address


@pytest.fixture
def node(fake_cluster: FakeCluster) -> FakeNode:
    node: FakeNode = fake_cluster.start(1)[0]
    node.answers |= {"CheckPeople": [accepted], "PutPeople": [accepted]}
    return node


def accepted(request: people.PutPeopleRequest) -> people.PutPeopleResponse:
    return people.PutPeopleResponse(results=[people.PersonResult() for _ in request.changes])


@pytest.fixture
def watchword(import_file: Run) -> Run:
    return partial(import_file, "user")


@pytest.fixture
def terminal(monkeypatch: pytest.MonkeyPatch) -> None:
    for name in (
        "tools.prompt.is_interactive",
        *(f"tools.users.import_dialog.is_{each}" for each in ("interactive", "terminal")),
    ):
        monkeypatch.setattr(name, lambda: True)


def phones(node: FakeNode) -> list[str]:
    return [change.person.phone for request in node.asked("PutPeople") for change in request.changes]


@pytest.mark.usefixtures("terminal")
def test_a_terminal_confirms_the_plan(watchword: Run, node: FakeNode) -> None:
    changed = [people.PersonResult(exists=True, changed_fields=[name]) for name in ("phone", "enabled")]
    node.answers["CheckPeople"] = [people.PutPeopleResponse(results=[people.PersonResult(exists=False), *changed])]
    text = "user,phone,enabled\nanna,,yes\nben,+491701234567,yes\ncarl,,no\n"
    code, out, err = watchword(text, stdin="n\n")
    assert (code, out, node.asked("PutPeople")) == (1, "nothing was changed\n", [])
    assert err.index("plan: 1 added, 1 disabled, 1 phone changed") < err.index("[y/N]")
    assert watchword(text, stdin="y\n")[:2] == (0, "3 of 3 rows are in the cluster\n")
    assert "[y/N]" not in watchword(text, "--yes")[2]


GUESSED = "user,Colleague\nanna,+491701234567\n"


@pytest.mark.usefixtures("terminal")
@pytest.mark.parametrize(("answer", "phone"), [("n", ""), ("y", "+491701234567")])
def test_a_terminal_is_asked_about_a_guessed_column(watchword: Run, node: FakeNode, answer: str, phone: str) -> None:
    assert watchword(GUESSED, "--yes")[0] == 1, "--yes confirms a plan, but accepts no guess"
    code, _, err = watchword(GUESSED, stdin=f"{answer}\ny\n")
    assert (code, '"Colleague" seems to hold' in err, phones(node)) == (0, True, [phone])


def test_a_guess_never_sets_a_phone_for_a_script(watchword: Run, node: FakeNode) -> None:
    code, _, err = watchword(GUESSED, "--partial")
    assert (code, phones(node)) == (1, []), "a guess has set a phone"
    assert watchword(GUESSED, *shlex.split(err.partition("list.csv")[2]))[0] == 0, "the finished command"
    assert phones(node) == ["+491701234567"]


def test_a_guess_never_sets_a_status_for_a_script(watchword: Run) -> None:
    assert watchword("user,Newsletter status\nanna,inactive\n")[0] == 1


@pytest.mark.parametrize("options", [(), ("--partial",), ("--dry-run",)])
def test_an_import_says_that_it_enables_a_disabled_user(watchword: Run, node: FakeNode, options: tuple[str]) -> None:
    result = people.PersonResult(exists=True, changed_fields=["enabled"])
    node.answers["CheckPeople"] = [people.PutPeopleResponse(results=[result])]
    assert "line 2: these users are disabled in the cluster" in watchword("user,enabled\nanna,yes\n", *options)[2]
    assert json.loads(watchword("user,enabled\nanna,yes\n", "--json", *options)[1])["plan"] == {"enabled again": 1}


def test_unused_columns_are_shown_without_secrets(watchword: Run) -> None:
    rows = "".join(f"user{number};A;Sommer;Winter2026!\n" for number in range(5))
    err = watchword(f"login;Zork;Kennwort;Misc\n{rows}anna;X;Herbst;\n", "--dry-run")[2]
    assert 'columns that are not imported: "Zork" (A: 5; X: line 7), "Kennwort", "Misc"\n' in err


def test_a_program_is_not_asked(watchword: Run) -> None:
    code, _, err = watchword(DOUBTFUL)
    assert (code, err.count("line 3: "), "[y/N]" in err) == (0, 1, False)


def test_an_error_in_many_rows_is_said_once(watchword: Run) -> None:
    rows = "".join(f"user{number},0171 2233{number}\n" for number in range(100, 600))
    code, out, err = watchword(f"login,phone\n{rows}")
    assert (code, out) == (1, "nothing was changed: 500 of 500 rows are wrong\n")
    assert err.startswith("lines 2, 3, 4, ")
    assert " and 480 more: phone: " in err
    assert err.count("--country") == 1


def test_a_line_of_totals_is_left_out(watchword: Run, node: FakeNode) -> None:
    code, out, err = watchword("login,mail\nanna,a@x.test\nben,ben@x.test\nSumme: 2 Personen,\n")
    assert (code, out) == (0, "2 of 2 rows are in the cluster\n")
    assert "line 4: skipped" in err


def test_an_error_about_columns_ends_with_a_command_to_copy(watchword: Run) -> None:
    code, _, err = watchword(
        "Kürzel;Handy dienstl.;E-Mail\nab;0171 2233441;ab@x.test\n", "--country", "DE", "--dry-run"
    )
    assert code == 2
    assert "user import" in err
    assert err.strip().endswith("--column 'user=Kürzel' --country DE --dry-run")


@pytest.mark.parametrize("is_given", [False, True])
def test_partial_is_not_advised_if_it_was_given(is_given: bool) -> None:
    line = result_line(Outcome(rows=3, wrong=1, done=0), dry_run=False, partial=is_given)
    assert ("--partial" in line) is not is_given


def test_a_notice_that_rows_are_missing_is_passed_on(watchword: Run) -> None:
    notice = "Exported data exceeded the allowed volume. Some data may have been omitted."
    code, _, err = watchword(f"login,mail\nanna,anna@x.test\nben,ben@x.test\n{notice}\n")
    assert (code, "line 4: skipped" in err, "the list is not complete" in err) == (0, True, True)


def test_the_country_of_the_addresses_is_proposed(watchword: Run) -> None:
    rows = "".join(f"user{number};0171 2233{number};user{number}@firma.de\n" for number in range(100, 110))
    code, _, err = watchword(f"login;phone;mail\n{rows}")
    assert (code, err.strip().endswith("--country DE")) == (1, True)


def test_leavers_are_disabled_only_if_the_operator_says_so(watchword: Run) -> None:
    text = "user,group,remark\nanna,a,\nben,a,resigned in May\ncarl,a,parental leave\n"
    for options, states in (((), [None, None, None]), (("--disable-leavers",), [None, False, None])):
        found = json.loads(watchword(text, "--dry-run", "--json", *options)[1])
        assert [person.get("enabled") for person in found["people"]] == states


def test_a_dry_run_says_that_empty_cells_remove_nothing(watchword: Run, node: FakeNode) -> None:
    for exists in (False, True):
        result = people.PersonResult(exists=exists, unchanged=exists)
        node.answers["CheckPeople"] = [people.PutPeopleResponse(results=[result])]
        _, out, err = watchword("user,phone\nanna,\n", "--dry-run")
        assert ("unchanged" in out, "write - to remove it" in err) == (exists, exists)


def states(watchword: Run, text: str, *options: str) -> dict[str, bool | None]:
    found = json.loads(watchword(text, "--dry-run", "--json", *options)[1])
    assert found["problems"] == []
    return {person["user"]: person.get("enabled") for person in found["people"]}


def test_the_operator_says_what_a_word_means(watchword: Run) -> None:
    text = "user,enabled\nanna,active\nben,Bypass\ncarl,on  HOLD\ndora,\n"
    assert (
        "lines 3, 4: enabled: write yes or no, or define the word with an option such as --value " in watchword(text)[2]
    )
    values = ("--value", "enabled:bypass=yes", "--value", "enabled:On hold=no", "--value", "enabled:=no")
    assert states(watchword, text, *values) == {"anna": True, "ben": True, "carl": False, "dora": False}


def test_a_meaning_without_effect_is_named(watchword: Run) -> None:
    text = "user,group,Zustand\nanna,Sales,A\nben,Sales,X\n"
    assert 'group: no row has "sles"' in watchword(text, "--value", "group:Sles=sales")[2]
    assert "no row has" not in watchword(text, "--value", "group:Sales=sales")[2]
    assert "no column is used for enabled" in watchword(text, "--value", "enabled:X=no")[2]


def test_lines_are_left_out_or_disabled_as_notes_name_them(watchword: Run) -> None:
    text = "user,phone,enabled\nanna,,yes\nkrbtgt,,yes\n,12,yes\nben,,yes\ncarl,,yes\ndora,,yes\n"
    options = ("--skip-lines", "3-4", "--skip-lines", "3", "--disable-lines", "7, 5")
    assert states(watchword, text, *options) == {"anna": True, "ben": False, "carl": True, "dora": False}
    assert watchword(text, *options)[2].splitlines()[1:3] == [
        "lines 3, 4: skipped by --skip-lines",
        "lines 5, 7: disabled by --disable-lines",
    ]


@pytest.mark.parametrize(
    "options",
    [
        *(("--disable-lines", lines) for lines in ("2,9", "1", "3-2", "two", "2-")),
        ("--skip-lines", "4-999999999"),
        *(("--value", value) for value in ("Leave=no", "enabled:Leave", "phone:1=2")),
        ("--value", "enabled:a=no", "--value", "enabled:A=yes"),
    ],
)
def test_a_mistyped_decision_changes_nothing(watchword: Run, node: FakeNode, options: tuple[str, ...]) -> None:
    for further in ((), ("--partial",)):
        code, _, err = watchword("user\nanna\nben\n", *options, *further)
        assert (code, options[0] in err, node.asked("PutPeople")) == (2, True, [])


def test_a_narrow_terminal_does_not_break_the_command_to_copy(watchword: Run, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("COLUMNS", "40")
    monkeypatch.setattr("sys.stderr.isatty", lambda: True)
    *text, command = watchword("Kürzel;E-Mail\nab;ab@x.test\n", "--dry-run")[2].splitlines()
    assert max(map(len, text)) <= 40
    assert shlex.split(command)[1:3] + shlex.split(command)[-1:] == ["user", "import", "--dry-run"]


@pytest.mark.usefixtures("node")
def test_of_two_columns_for_a_field_the_first_is_suggested_and_naming_both_is_a_warning(watchword: Run) -> None:
    text = "username,group1,group2\nanna,Sales,VPN\n"
    code, _, said = watchword(text)
    assert code != 0
    assert "--column group=group1" in said
    code, _, said = watchword(text, "--column", "group=group1", "--column", "group=group2", "--dry-run")
    assert code == 0
    assert "--column group is given several times, and only group2 is read" in said


def test_users_are_imported_from_standard_input(watchword: Run, node: FakeNode, monkeypatch, capsys) -> None:
    def import_input(data: bytes) -> int:
        monkeypatch.setattr("sys.stdin", io.TextIOWrapper(io.BytesIO(data)))
        return run(("user", "import", "/dev/stdin"))

    stored = []
    monkeypatch.setattr(Checkpoint, "store", lambda checkpoint: stored.append(checkpoint.path.parent))
    assert import_input(b"user,phone\nanna,+493012345678\n") == 0
    assert phones(node) == ["+493012345678"]
    assert stored
    assert Path("/dev") not in stored
    assert import_input(b"") != 0
    assert "standard input is empty" in capsys.readouterr().err
    monkeypatch.setattr("tools.users.standard_input.INPUT_BYTES_MAX", 8)
    assert import_input(b"user\nanna\n") != 0
    assert "standard input is larger" in capsys.readouterr().err
