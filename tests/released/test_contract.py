"""What programs rely on in a release is still there: commands, options, messages, the client library, error reasons."""

import inspect
import json
import re
import subprocess
import sys
from functools import cache
from pathlib import Path
from typing import Any

import pytest

from tests.released.describe import internal_calls
from tests.released.releases import COMMAND_VERSIONS, missing, old_program
from watchword.client import Client
from watchword.internal_client import InternalClient

pytestmark = pytest.mark.timeout(600)  # a whole program is compiled, which takes long on a busy machine

DESCRIBE = [sys.executable, "-P", str(Path(__file__).with_name("describe.py"))]
ROOT = Path(__file__).resolve().parents[2]
BECAME_OPTIONAL = ": False, now True"  # a parameter that has a default now can still be given
# The calls since the last release that other programs may use, such as "Challenges.Assess". They become a promise.
NEW_PUBLIC_CALLS: set[str] = set()
# What the open release ends on purpose. The changelog has the upgrade step. A release empties this.
ENDED: set[str] = {
    ".watchword.blocking.Client.repeat_access",
    ".watchword.client.Client.repeat_access",
    ".watchword.v1.ReplaceRulesRequest.bindings",
    *(f".watchword.v1.GroupBindings.{field}" for field in ("entries", "names")),
    *(f".watchword.v1.GroupBindings.Entry.{field}" for field in ("id", "lease", "name")),
    *(f".watchword.v1.GroupBindings.Name.{field}" for field in ("is_ambiguous", "is_inherited", "name", "sources")),
}


@cache
def described(directory: Path) -> dict[str, Any]:
    done = subprocess.run([*DESCRIBE, str(directory)], capture_output=True, check=True, text=True)
    contract: dict[str, Any] = json.loads(done.stdout)
    return contract


@pytest.fixture(scope="module")
def contracts(tmp_path_factory: pytest.TempPathFactory, version: str) -> tuple[dict[str, Any], dict[str, Any]]:
    program = tmp_path_factory.mktemp("release") / "program"
    old_program(version, program)
    return described(program), described(ROOT)


def test_what_a_program_uses_of_a_release_is_still_there(contracts: tuple[dict[str, Any], dict[str, Any]]) -> None:
    old, new = contracts
    assert {part: len(content) > 50 for part, content in old.items()} == dict.fromkeys(old, True)
    assert set(missing(old["commands"], new["commands"])) <= ENDED
    assert set(missing(old["messages"], new["messages"])) <= ENDED
    assert {f".{name}" for name in old["client"].keys() - new["client"].keys()} <= ENDED
    assert {each for each in missing(old["client"], new["client"]) if not each.endswith(BECAME_OPTIONAL)} <= ENDED
    assert set(old["reasons"]) - set(new["reasons"]) == set()


def test_a_new_call_is_declared_as_public_or_internal(contracts, version: str) -> None:
    old, new = contracts
    calls = {name for name, value in new["messages"].items() if isinstance(value, list) and len(value) == 2}
    assert "watchword.v1.Challenges.Assess" in calls
    if version == [*COMMAND_VERSIONS][-1]:
        added = {name.removeprefix("watchword.v1.") for name in calls - old["messages"].keys()}
        assert added == NEW_PUBLIC_CALLS, (
            'if only Watchword uses a call, begin its comment with "Internal:", and give InternalClient its method; '
            "otherwise add it to NEW_PUBLIC_CALLS, which is emptied at each release"
        )


def test_an_internal_call_is_not_part_of_the_promise() -> None:
    """So a later release may change it. Marking a released call counts as removing it."""
    promised = described(ROOT)
    names = [*promised["messages"], *promised["client"]]
    assert [name for name in names if "ReportAccounts" in name or name.endswith(".report_accounts")] == []
    assert {"watchword.v1.Administration.SetLocal", "watchword.client.Client.set_local"} <= {*names}


def test_the_calls_of_our_own_programs_are_internal_unless_the_http_api_offers_them() -> None:
    promised = described(ROOT)["messages"]
    services = ("App", "Console", "Errands", "SelfService", "Site", "StoreApp")
    calls = {name for name, value in promised.items() if isinstance(value, list) and len(value) == 2}
    assert {name for name in calls if name.split(".")[2] in services} == {
        f"watchword.v1.Console.{name}" for name in ("FindPeople", "ListGroups", "ListSignIns", "GetReport")
    }


def test_the_internal_client_adds_only_internal_calls() -> None:
    """So no method of a public call has left `Client` with them."""
    internal = internal_calls(ROOT) | {"watchword.v1.Rules.PutRulesPart"}  # with which the console sends a logo
    for name in set(dir(InternalClient)) - set(dir(Client)) - {"__slotnames__"}:  # which copying a client adds
        used = re.findall(r"stubs\.(\w+)\.([A-Z]\w+)", inspect.getsource(getattr(InternalClient, name)))
        assert {f"watchword.v1.{service.title().replace('_', '')}.{call}" for service, call in used} <= internal, name


def test_new_parameters_may_be_left_out(contracts: tuple[dict[str, Any], dict[str, Any]]) -> None:
    old, new = contracts
    needed = [
        f"{name}({parameter})"
        for name, parameters in old["client"].items()
        for parameter, optional in new["client"].get(name, {}).items()
        if not optional and parameter not in parameters
    ]
    assert needed == []


@pytest.mark.parametrize("part", ["exit codes", "audit events", "log events"])
def test_exit_codes_and_event_names_stay_the_same(contracts, part: str) -> None:
    old, new = contracts
    assert set(missing(old[part], new[part])) <= ENDED
