"""Tests the table of mutants and each of the four verdicts. `make mutants` runs all mutants."""

import ast
from collections import Counter
from pathlib import Path

import pytest

from tests.mutants.__main__ import main, print_results
from tests.mutants.measuring import Verdict, measure
from tests.mutants.mutant import ROOT, Mutant, Scenario, Test
from tests.mutants.table import MUTANTS
from tests.raft.remedies import replacing

HAZARDS = range(1, 34)
PROMISES = {
    "sync before acknowledgement",
    "the leader's own sync",
    "request memory",
    "contents of a request",
    "counter past the code",
    "lockout counted once",
    "the leader's time stamp",
    "epoch of a lease",
    "member check",
    "incarnation check",
    "last-chunk flag",
    "fresh key after a torn journal",
    "digest comparison",
    "fail-closed without quorum",
    "restore: counters jump",
    "restore: time steps closed",
    "restore: codes closed",
    "key rotation waits for all",
    "revocation at once",
    "archive gap",
    "scrub",
    "mail once where nothing died",
    "a file is imported whole or not at all",
    "no entities in XML",
    "a guess never sets a phone",
    "a small Excel file cannot exhaust an import",
    "no acceptance after a crash",
    "one ring for one sign-in",
    "another session never joins",
    "acceptance looks again",
    "limits of calls",
}


class Thing:
    def is_good(self) -> bool:
        return True


def a_check() -> None:
    assert Thing().is_good(), "the thing is not good"


def mutant(value: bool, complaint: str, check: object = a_check) -> Mutant:
    assert callable(check)
    return Mutant("one", "it", replacing(Thing, "is_good", lambda _: value), Scenario(check), complaint)


def test_every_hazard_and_every_promise_has_a_mutant() -> None:
    guarded = {mutant.guards for mutant in MUTANTS}
    assert {f"hazard {row}" for row in HAZARDS} <= guarded
    assert guarded >= PROMISES


def test_names_are_unique() -> None:
    assert [name for name, times in Counter(mutant.name for mutant in MUTANTS).items() if times > 1] == []


@pytest.mark.parametrize("mutant", MUTANTS, ids=lambda mutant: mutant.name)
def test_a_mutants_patch_applies(mutant: Mutant) -> None:
    """The patched attribute exists: `monkeypatch` raises an error otherwise."""
    with pytest.MonkeyPatch.context() as patch:
        mutant.patch(patch)


def test_no_mutants_pattern_matches_an_unrelated_failure() -> None:
    others = ("AssertionError: assert 1 == 2", "TypeError: code() takes no quorum", "FileNotFoundError: [Errno 2] gone")
    assert [mutant.name for mutant in MUTANTS if any(map(mutant.matches, others))] == []


def test_the_named_tests_exist() -> None:
    named = [each.caught_by.node_id.partition("::") for each in MUTANTS if isinstance(each.caught_by, Test)]
    trees = {path: ast.parse((ROOT / path).read_bytes()) for path in {path for path, _, _ in named}}
    for path, _, name in named:
        functions = (each for each in trees[path].body if isinstance(each, ast.FunctionDef | ast.AsyncFunctionDef))
        assert name.partition("[")[0] in {each.name for each in functions}


@pytest.mark.parametrize(
    ("value", "complaint", "verdict"),
    [
        (False, "not good", Verdict.CAUGHT),
        (False, "something else", Verdict.WRONG),
        (True, "not good", Verdict.SURVIVED),
    ],
)
def test_a_verdict(value: bool, complaint: str, verdict: Verdict) -> None:
    assert measure(mutant(value, complaint)).verdict is verdict


def test_a_test_that_also_fails_with_the_safeguard_is_not_measured() -> None:
    def fails_always() -> None:
        raise AssertionError("the thing is not good")

    assert measure(mutant(False, "not good", fails_always)).verdict is Verdict.NOT_MEASURED


def test_a_surviving_mutant_fails_the_command(capsys: pytest.CaptureFixture[str]) -> None:
    caught, survives = mutant(False, "not good"), mutant(True, "not good")
    assert print_results([measure(caught)], [caught]) == 0
    assert capsys.readouterr().out.endswith("1 of 1 mutants caught\n")
    assert print_results([measure(survives)], [survives]) == 1
    assert capsys.readouterr().out.endswith("0 of 1 mutants caught\n")


@pytest.mark.long
def test_one_of_each_kind_is_caught_in_processes_of_their_own(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    """One is caught by a pytest test, one by a scripted Raft conversation, one by the simulation."""
    names = ("believe_that_digests_agree", HAZARD, "count_no_failures")
    arguments = [part for name in names for part in ("--only", name)]
    assert main([*arguments, "--jobs", "2", "--json", str(tmp_path / "found.json")]) == 0
    assert capsys.readouterr().out.endswith("3 of 3 mutants caught\n")


HAZARD = "14_a_commit_index_beyond_what_matches_is_capped-follower.min"
