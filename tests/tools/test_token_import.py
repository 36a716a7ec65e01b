"""`token import` against a fake node: what it says about tokens, and when it asks."""

import json
import shlex
from collections.abc import Callable
from functools import partial
from pathlib import Path

import pytest

from tests.support.client.fake_cluster import FakeCluster, FakeNode
from tests.support.imports.reading_files import saved
from tools.users.token_imports import key_in
from watchword.v1 import administration_pb2 as administration
from watchword.v1.settings_pb2 import GetSettingsResponse, Settings

Run = Callable[..., tuple[int, str, str]]
SEEDS = [f"c{number}" * 20 for number in range(4)]
DOUBTFUL = "serial,secret,interval,remark\n" + "".join(
    f"{number},{seed},60,{'imepotea' if number == 2 else ''}\n" for number, seed in enumerate(SEEDS, 1)
)


@pytest.fixture
def node(fake_cluster: FakeCluster) -> FakeNode:
    node: FakeNode = fake_cluster.start(1)[0]
    settings = GetSettingsResponse(settings=Settings(tokens_per_user_max=10))
    node.answers |= {"GetSettings": [settings], "CheckTokens": [accepted], "PutTokens": [accepted]}
    return node


def accepted(request: administration.PutTokensRequest) -> administration.PutTokensResponse:
    return administration.PutTokensResponse(results=[administration.TokenResult() for _ in request.tokens])


@pytest.fixture
def watchword(import_file: Run) -> Run:
    return partial(import_file, "token")


def test_an_import_says_that_it_brings_back_a_deleted_token(
    watchword: Run, node: FakeNode, monkeypatch: pytest.MonkeyPatch
) -> None:
    node.answers["CheckTokens"] = [
        administration.PutTokensResponse(results=[administration.TokenResult(was_deleted=True)])
    ]
    text, warning = f"serial,secret,interval\n1,{SEEDS[0]},60\n", "line 2: these tokens were deleted from the cluster"
    with monkeypatch.context() as patch:
        for name in (
            "prompt.is_interactive",
            "users.import_dialog.is_interactive",
            "users.import_dialog.is_terminal",
        ):
            patch.setattr(f"tools.{name}", lambda: True)
        code, _, err = watchword(text, "--revive", "1", stdin="n\n")
    assert (code, node.asked("PutTokens"), err.index(warning) < err.index("[y/N]")) == (1, [], True)
    code, out, _ = watchword(text, "--revive", "1", "--json")
    assert (code, warning in "".join(json.loads(out)["doubts"])) == (0, True), "a script is told, and not asked"


def test_a_proposed_interval_ends_with_a_command_to_copy(watchword: Run, node: FakeNode) -> None:
    text = f"Time step: 60\nserial,secret\n1,{SEEDS[0]}\n"
    code, _, err = watchword(text)
    assert (code, node.asked("PutTokens"), err.strip().endswith("--interval 60")) == (1, [], True)
    assert watchword(text, "--interval", "30")[0] == 0


def test_lines_of_users_without_a_token_are_named(watchword: Run, tmp_path: Path) -> None:
    (tmp_path / "who.csv").write_text("serial,user\n1,anna\n2 (blue),ben\n")
    code, _, err = watchword(DOUBTFUL, "--users", str(tmp_path / "who.csv"))
    assert (code, "line 3: the file has no valid token" in err) == (0, True)
    out = watchword(DOUBTFUL, "--users", str(tmp_path / "who.csv"), "--json")[1]
    assert [doubt for doubt in json.loads(out)["doubts"] if "no valid token" in doubt]


def test_unclear_columns_are_asked_for_with_a_command_to_copy(watchword: Run, tmp_path: Path) -> None:
    text = DOUBTFUL.replace("interval", "Life time").replace("imepotea", "")
    code, _, err = watchword(text, "--type", "totp", "--column", "serial=serial", "--partial")
    command = err.partition("run: ")[2].partition(";")[0]
    assert (code, "may be meant for interval" in err) == (2, True)
    words = shlex.split(command)
    assert words[words.index("token") :][:3] == ["token", "import", str(tmp_path / "list.csv")]
    assert watchword(text, *words[words.index("token") + 3 :])[:2] == (0, "4 of 4 rows are in the cluster\n")
    assert words[-2:] == ["--column", "interval=Life time"]


def test_a_workbook_may_have_the_users_in_another_sheet(watchword: Run, node: FakeNode, tmp_path: Path) -> None:
    path = tmp_path / "both.xlsx"
    with saved(path, ["serial;secret;interval;user", f"7001;{SEEDS[0]};60;"], Issued=["serial;user", "7001;anna"]):
        pass
    assert 'sheets that are not imported: "Issued"' in watchword(path.read_bytes(), "--dry-run")[2]
    code, _, err = watchword(path.read_bytes(), "--users", str(tmp_path / "list.csv"))
    assert (code, "not imported" in err) == (0, False)
    assert [token.user_id for request in node.asked("PutTokens") for token in request.tokens] == ["anna"]


def test_a_list_of_users_that_contradicts_the_file_is_named(watchword: Run, tmp_path: Path) -> None:
    (tmp_path / "who.csv").write_text("serial,user\n1,anna\n")
    err = watchword(f"serial,secret,user\n1,{SEEDS[0]},ben\n", "--users", str(tmp_path / "who.csv"))[2]
    assert "list of users, line 2: the file of tokens names another user" in err


@pytest.mark.parametrize("encoding", ["ascii", "utf-8-sig", "utf-16"])
def test_a_key_as_windows_saves_it(tmp_path: Path, encoding: str) -> None:
    (tmp_path / "key").write_text(f"{SEEDS[0]}\r\n", encoding=encoding)
    assert key_in(tmp_path / "key").hex() == SEEDS[0]


def test_only_the_named_domain_is_taken_off(watchword: Run) -> None:
    names = ("anna@corp", "CORP\\ben", "anna@other", "carl")
    text = "secret,user\n" + "".join(f"{seed},{name}\n" for seed, name in zip(SEEDS, names, strict=True))
    for options, expected in (((), [*names]), (("--without-domain", "corp"), ["anna", "ben", "anna@other", "carl"])):
        found = json.loads(watchword(text, "--dry-run", "--json", *options)[1])
        assert [token["user"] for token in found["tokens"]] == expected
