"""The model's rules, and what keeps the histories independent of the product."""

import ast
from collections import Counter
from pathlib import Path

import pytest

from tests.admission.coverage import list_calls, list_commands
from tests.admission.excuses import list_excused_calls, list_excused_commands
from tests.admission.model import AnyOf, Model

PRODUCT = {"agent", "cluster", "connectors", "datastore", "factors", "frontends", "tools"}
LAUNCHERS = {"installed.py", "warm_agent.py"}  # they start the product's command


def change(model, steps, caller="desk"):
    for step in steps:
        model.record(caller, step, **{"opens" if step == "+" else "shuts": ["gate"]})


@pytest.mark.parametrize(
    ("before", "after", "verdict"),
    [
        ("+", "", True),
        ("+", "-", False),
        ("+", "-+", True),
        ("+-", "+", None),
        ("+-", "", False),
        ("", "+", None),
        ("", "+-", False),
    ],
)
def test_a_recovery_admits_what_its_point_and_the_end_admit_and_refuses_what_the_end_refuses(before, after, verdict):
    model = Model()
    change(model, before + after)
    model.record_recovery("restores", len(before), [])
    assert model.admits("gate") is verdict


@pytest.mark.parametrize(("after", "verdict"), [("+", True), ("+-", False)])
def test_an_import_after_a_recovery_brings_back_only_what_nobody_has_shut(after, verdict):
    model = Model()
    change(model, after)
    model.record_recovery("restores", 0, [])
    model.record_import("hr", "imports", ["gate"])
    assert model.admits("gate") is verdict


@pytest.mark.parametrize(("by_desk", "by_hr", "verdict"), [("", "-", True), ("-", "-", False), ("-", "+", False)])
def test_undoing_a_caller_leaves_the_changes_of_others(by_desk, by_hr, verdict):
    model = Model()
    change(model, "+" + by_desk)
    change(model, by_hr, "hr")
    model.record_recovery("restores", 1, [], lambda each: each.caller == "hr")
    assert model.admits("gate") is verdict


def test_an_undecided_gate_leaves_a_verdict_open_only_if_it_matters():
    model = Model()
    model.record("desk", "adds", opens=["open"], shuts=["shut"])
    model.record("desk", "adds later", opens=["lost"])
    model.record_recovery("restores", 1, [])
    needs = [["lost", "shut"], ["lost", "open"], AnyOf(("lost", "open")), AnyOf(("lost", "shut")), "never opened"]
    assert [model.admits(each) for each in needs] == [False, None, True, None, False]


def test_an_explanation_has_only_the_changes_of_its_gates_and_the_later_recoveries():
    model = Model()
    model.record_recovery("an early restore", 0, [])
    model.record("desk", "adds anna", opens=["anna"])
    model.record("hr", "adds ben", opens=["ben"])
    model.record_recovery("a late restore", 3, [])
    assert [line.strip() for line in model.explain(["anna"], 1)] == ["1 desk: adds anna", "3 recovery: a late restore"]


def test_the_histories_import_nothing_of_the_server():
    imported = set()
    for file in Path(__file__).parent.rglob("*.py"):
        for node in ast.walk(ast.parse("" if file.name in LAUNCHERS else file.read_text())):
            if isinstance(node, ast.Import):
                imported |= {alias.name.partition(".")[0] for alias in node.names}
            elif isinstance(node, ast.ImportFrom):
                imported.add(node.module.partition(".")[0])
    assert "watchword" in imported
    assert imported & PRODUCT == set()


def test_each_excuse_names_a_call_or_a_command_once():
    excused = Counter(list_excused_calls() + list_excused_commands())
    assert set(excused) - list_calls() - list_commands() == set()
    assert [name for name, count in excused.items() if count > 1] == []
