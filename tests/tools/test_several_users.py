"""`user disable`, `user enable`, `unlock` and `bypass` for one user, for several, and for a list."""

import asyncio
import json
from typing import Any

import pytest

from cluster.services.errors import CallError, ErrorKind
from tests.support.client.fake_cluster import FakeNode
from tests.tools.in_process import Run, node, watchword
from tools.users.several_users import GROUP_SIZE
from watchword.client import Client
from watchword.errors import NoQuorum, NotFound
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
    node.answers[method] = [CallError(ErrorKind.NO_SUCH_USER), answer]
    code, out, err = watchword(*command, "zoe", "alice", "carl", "alice")
    assert (code, out) == (1, f"{verb} alice\n{verb} carl\n")
    assert err.startswith("watchword: there is no user zoe: look for it with: watchword user list --search zoe\n")
    assert sorted(request.user_id for request in node.asked(method)) == ["alice", "carl", "zoe"]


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
    node.answers["DisableUser"] = [CallError(ErrorKind.NO_QUORUM)]
    code, out, _ = watchword("user", "disable", "berta", "carl", "--json")
    document = json.loads(out)
    assert (code, document["users"]) == (3, [])
    assert [(each["user_id"], each["error"], each["outcome"]) for each in document["failed"]] == [
        ("berta", "NO_QUORUM", "unknown"),
        ("carl", "NO_QUORUM", "not_tried"),
    ]
    assert {request.user_id for request in node.asked("DisableUser")} == {"berta"}


class Calls:
    """Replaces the client's calls. Later ones of a group end first, and those for the users in `errors` fail."""

    def __init__(self, monkeypatch: pytest.MonkeyPatch, **errors: Exception) -> None:
        self.errors = errors
        self.users: list[str] = []
        self.active = 0
        self.active_max = 0
        monkeypatch.setattr(Client, "disable_user", self.call)
        monkeypatch.setattr(Client, "set_membership", self.call)

    async def call(self, user: str, *_: object, **__: object) -> None:
        self.users.append(user)
        self.active += 1
        self.active_max = max(self.active_max, self.active)
        for _turn in range(2 * (GROUP_SIZE - self.active) + 1):
            await asyncio.sleep(0)
        self.active -= 1
        if user in self.errors:
            raise self.errors[user]


USERS = [f"u{number}" for number in range(40)]
IN_GROUPS = [("user", "disable"), ("group", "add", "VPN"), ("group", "remove", "VPN")]


@pytest.mark.parametrize("command", IN_GROUPS)
def test_a_list_is_changed_in_groups_and_printed_in_its_order(
    watchword: Run, monkeypatch: pytest.MonkeyPatch, command: tuple[str, ...]
) -> None:
    calls = Calls(monkeypatch)
    code, out, _ = watchword(*command, *USERS)
    assert (code, calls.active_max) == (0, GROUP_SIZE)
    assert [word for word in out.split() if word in USERS] == USERS


@pytest.mark.parametrize("command", IN_GROUPS)
def test_an_outage_names_every_entry_whose_outcome_is_unknown(
    watchword: Run, monkeypatch: pytest.MonkeyPatch, command: tuple[str, ...]
) -> None:
    calls = Calls(monkeypatch, u3=NoQuorum("no majority"), u9=NoQuorum("no majority"))
    code, out, err = watchword(*command, *USERS)
    assert (code, calls.users) == (3, USERS[: 3 + GROUP_SIZE])
    assert {word for word in out.split() if word in USERS} == set(calls.users) - {"u3", "u9"}
    assert err.splitlines()[1:] == [
        "the outcome is unknown for: u3, u9",
        "not tried: 21 more users; repeat the command",
    ]


def test_the_json_of_an_outage_accounts_for_every_entry(watchword: Run, monkeypatch: pytest.MonkeyPatch) -> None:
    Calls(monkeypatch, u2=NotFound("unknown"), u3=NoQuorum("no majority"), u9=NoQuorum("no majority"))
    document = json.loads(watchword("user", "disable", *USERS, "--json")[1])
    outcomes = {each["user_id"]: each["outcome"] for each in document["failed"]}
    assert outcomes == {"u2": "refused", "u3": "unknown", "u9": "unknown"} | dict.fromkeys(USERS[19:], "not_tried")
    assert [each["user_id"] for each in document["users"]] == [user for user in USERS if user not in outcomes]


def test_group_add_begins_no_change_after_an_error(watchword: Run, monkeypatch: pytest.MonkeyPatch) -> None:
    calls = Calls(monkeypatch, u2=NotFound("unknown"), u9=NoQuorum("no majority"))
    code, out, err = watchword("group", "add", "VPN", *USERS, "--json")
    assert (code, out, json.loads(err)["message"]) == (1, "", "u2: unknown (the outcome is unknown for: u9)")
    calls = Calls(monkeypatch, u2=NotFound("unknown"))
    assert (watchword("group", "add", "VPN", *USERS)[0], calls.users) == (1, USERS[: 2 + GROUP_SIZE])


def test_all_users_are_listed_in_large_pages(watchword: Run, node: FakeNode) -> None:
    node.answers["ListUsers"] = [
        administration.ListUsersResponse(next_page_token="2"),
        administration.ListUsersResponse(),
    ]
    assert watchword("user", "list", "--all")[0] == 0
    assert [request.page_size for request in node.asked("ListUsers")] == [1000, 1000]


def test_each_bypass_is_printed_with_its_user(watchword: Run, node: FakeNode) -> None:
    node.answers["IssueBypass"] = [codes_pb2.IssueBypassResponse(passcode="ABCD2345", expires_ms=1_000)]
    code, out, err = watchword("bypass", "alice", "berta", "--reason", "ticket 17", "--seconds", "15m")
    assert (code, out) == (0, "alice\tABCD2345\nberta\tABCD2345\n")
    assert "until 1970-01-01 00:00:01Z" in err
    assert {request.seconds for request in node.asked("IssueBypass")} == {900}
