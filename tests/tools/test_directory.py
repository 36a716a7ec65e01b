"""`watchword directory`: its summary and its status."""

from types import SimpleNamespace

from connectors.directory.approval import Losses, new_waiting
from connectors.directory.plan import Action, Change
from connectors.directory.run import Comparison
from connectors.directory.run_state import Memory
from connectors.directory.users import UserDetails
from tools.users.directory_view import print_comparison, status_document, status_lines


def test_an_account_that_the_directory_has_disabled_is_counted_as_disabled() -> None:
    changes = (
        Change(Action.DISABLE, "1", "anna"),
        Change(Action.CHANGE, "2", "ben", UserDetails(enabled=False)),
        Change(Action.CHANGE, "3", "carl", UserDetails(enabled=True)),
    )
    answers = []
    session = SimpleNamespace(output=SimpleNamespace(answer=lambda *answer: answers.extend(answer)))
    print_comparison(session, Comparison(changes, (), 3, 10, full=True), done=True)
    document, summary = answers
    assert summary == "3 users compared: disable 2, change 1"
    assert [each["action"] for each in document["changes"]] == ["disable", "change", "change"]


def test_before_an_approval_the_status_warns_of_tokens_that_would_be_lost() -> None:
    memory = Memory(waiting=new_waiting(Losses(["1", "2"]), 0), replaced=2)
    *_, lost, advice, _approve = status_lines(status_document(memory, "", running=False))
    assert (lost.startswith("2 of them"), "plan --same-people" in advice) == (True, True)
