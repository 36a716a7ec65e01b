"""`user disable`, `user enable`, `unlock` and `bypass` for one user, for several, and for a list."""

import json
from typing import Any

import pytest

from cluster.services.errors import CallError, ErrorKind
from tests.support.client.fake_cluster import FakeNode
from tests.tools.in_process import Run, node, watchword
from watchword.v1 import administration_pb2 as administration
from watchword.v1 import codes_pb2

__all__ = ["node", "watchword"]  # fixtures

COMMANDS = [
    (("user", "disable"), "DisableUser", administration.DisableUserResponse(), "disabled"),
    (("user", "enable"), "EnableUser", administration.EnableUserResponse(), "enabled"),
    (("unlock",), "UnlockUser", administration.UnlockUserResponse(), "unlocked"),
    (("user", "enrol"), "SendEnrolment", codes_pb2.SendEnrolmentResponse(), "a setup link will be emailed to"),
]


@pytest.mark.parametrize(("command", "method", "answer", "verb"), COMMANDS)
def test_several_are_changed_and_an_error_names_the_user(
    watchword: Run, node: FakeNode, command: tuple[str, ...], method: str, answer: Any, verb: str
) -> None:
    node.answers[method] = [answer, CallError(ErrorKind.NO_SUCH_USER), answer]
    code, out, err = watchword(*command, "alice", "zoe", "carl", "alice")
    assert (code, out) == (1, f"{verb} alice\n{verb} carl\n")
    assert err.startswith("watchword: there is no user zoe: look for it with: watchword user list --search zoe\n")
    assert [request.user_id for request in node.asked(method)] == ["alice", "zoe", "carl"]


def test_a_list_is_read_from_standard_input(watchword: Run, node: FakeNode) -> None:
    node.answers["DisableUser"] = [administration.DisableUserResponse()]
    code, out, _ = watchword("user", "disable", "-", "--json", stdin="alice\r\n\n  berta \n")
    assert code == 0
    assert json.loads(out) == {
        "users": [{"user_id": "alice", "state": "disabled"}, {"user_id": "berta", "state": "disabled"}],
        "failed": [],
    }
    assert watchword("user", "disable", "-", stdin="\n")[0] == 2


@pytest.mark.parametrize("encoding", ["utf-8-sig", "utf-16"])
def test_a_list_as_windows_saves_it(watchword: Run, node: FakeNode, encoding: str) -> None:
    node.answers["DisableUser"] = [administration.DisableUserResponse()]
    assert watchword("user", "disable", "-", stdin='jürgen\r\n"berta\u00a0t"\r\n', encoding=encoding)[0] == 0
    assert [request.user_id for request in node.asked("DisableUser")] == ["jürgen", "berta t"]
    code, _, err = watchword("user", "disable", "-", stdin="anna\njürgen\n", encoding="cp1252")
    assert (code, "line 2 is not valid UTF-8" in err) == (2, True)
    assert len(node.asked("DisableUser")) == 2, "nobody is disabled if a part of the list is unknown"


def test_an_endless_list_is_refused(watchword: Run, node: FakeNode, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("tools.prompt.LINES_BYTES_MAX", 1 << 20)
    code, _, err = watchword("user", "disable", "-", stdin="anna\n" * (1 << 18))
    assert (code, "longer than 1 MiB; split it" in err.replace(":", ";"), node.asked("DisableUser")) == (2, True, [])


def test_one_user_has_the_json_of_the_first_release(watchword: Run, node: FakeNode) -> None:
    node.answers["UnlockUser"] = [administration.UnlockUserResponse(), CallError(ErrorKind.NO_SUCH_USER)]
    code, out, _ = watchword("unlock", "alice", "--json")
    assert (code, json.loads(out)) == (0, {"user_id": "alice", "locked": False})
    code, out, err = watchword("unlock", "zoe", "--json")
    document = json.loads(err)
    assert (code, out, document["error"], document["message"]) == (1, "", "NO_SUCH_USER", "there is no user zoe")


def test_without_a_quorum_the_others_are_not_tried(
    watchword: Run, node: FakeNode, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("watchword.client.TIMEOUT_S", 0.3)
    no_quorum = CallError(ErrorKind.NO_QUORUM)
    node.answers["DisableUser"] = [administration.DisableUserResponse(), no_quorum]
    code, out, _ = watchword("user", "disable", "alice", "berta", "carl", "--json")
    document = json.loads(out)
    assert (code, [each["user_id"] for each in document["users"]]) == (3, ["alice"])
    assert [(each["user_id"], each["error"]) for each in document["failed"]] == [
        ("berta", "NO_QUORUM"),
        ("carl", "NO_QUORUM"),
    ]
    assert {request.user_id for request in node.asked("DisableUser")} == {"alice", "berta"}


def test_each_bypass_is_printed_with_its_user(watchword: Run, node: FakeNode) -> None:
    node.answers["IssueBypass"] = [codes_pb2.IssueBypassResponse(passcode="ABCD2345", expires_ms=1_000)]
    code, out, err = watchword("bypass", "alice", "berta", "--reason", "ticket 17", "--seconds", "15m")
    assert (code, out) == (0, "alice\tABCD2345\nberta\tABCD2345\n")
    assert "until 1970-01-01 00:00:01Z" in err
    assert {request.seconds for request in node.asked("IssueBypass")} == {900}
