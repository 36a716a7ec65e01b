"""The main commands against fake nodes: output, JSON and exit codes."""

import json
import shlex
from typing import Any

import grpc
import pytest

from cluster.services.errors import CallError, ErrorKind, invalid
from cluster.state.core.digest import hash_to_show
from tests.support.client.fake_cluster import HANG, FakeCluster, FakeNode
from tests.tools.in_process import Run, node, watchword
from tools.generate_reference.commands import command_contexts
from tools.users.typed_secret import typed_secret
from watchword.errors import InvalidArgument
from watchword.v1 import administration_pb2 as administration
from watchword.v1 import authentication_pb2 as authentication
from watchword.v1 import cluster_pb2 as cluster
from watchword.v1 import console_pb2, phones_pb2, settings_pb2
from watchword.v1.challenges_pb2 import Challenge
from watchword.v1.leases_pb2 import Lease
from watchword.v1.people_pb2 import METHOD_APP
from watchword.v1.site_pb2 import ListApplicationsResponse

__all__ = ["node", "watchword"]  # fixtures

SECRET = "JBSWY3DPEHPK3PXPJBSWY3DPEHPK3PXP"
URI = f"otpauth://totp/Watchword:alice?secret={SECRET}&issuer=Watchword"
ACCEPT = authentication.VerifyResponse(decision=authentication.DECISION_ACCEPT, token_id="t1")
REJECT = authentication.VerifyResponse(decision=authentication.DECISION_REJECT, reason=authentication.REASON_TOO_OLD)
NO_QUORUM = CallError(ErrorKind.NO_QUORUM)
USER = administration.User(user_id="alice", state=administration.USER_STATE_ENABLED, created_ms=1_000, token_count=1)
TOKEN = administration.Token(
    token_id="t1",
    type=administration.TOKEN_TYPE_TOTP,
    state=administration.TOKEN_STATE_ACTIVE,
    algorithm=administration.ALGORITHM_SHA256,
    digits=6,
    period=30,
    drift_steps=-1,
    created_ms=1_000,
)


def test_verify_accepts(watchword: Run, node: FakeNode) -> None:
    node.answers["Verify"] = [ACCEPT]
    assert watchword("verify", "alice", "123456") == (0, "ACCEPT\n", "")
    code, out, _ = watchword("verify", "alice", "123456", "--json", "--request-id", "one")
    assert (code, json.loads(out)) == (0, {"decision": "ACCEPT", "reason": None, "token_id": "t1"})
    assert node.asked("Verify")[-1].request_id == "one"


def test_verify_rejects_with_the_reason_if_the_node_sends_one(watchword: Run, node: FakeNode) -> None:
    node.answers["Verify"] = [REJECT]
    assert watchword("verify", "alice", "123456") == (1, "REJECT (too old)\n", "")
    code, out, _ = watchword("--json", "verify", "alice", "123456")
    assert (code, json.loads(out)) == (1, {"decision": "REJECT", "reason": "TOO_OLD", "token_id": None})


def test_verify_takes_an_unknown_decision_for_a_rejection(watchword: Run, node: FakeNode) -> None:
    unknown = authentication.VerifyResponse()
    unknown.decision = 42  # type: ignore[assignment]
    node.answers["Verify"] = [unknown]
    assert watchword("verify", "alice", "123456") == (1, "REJECT\n", "")


@pytest.mark.parametrize("arguments", [("alice",), ("alice", "-")])
def test_verify_reads_the_passcode_from_standard_input(watchword: Run, node: FakeNode, arguments: tuple[str]) -> None:
    node.answers["Verify"] = [ACCEPT]
    assert watchword("verify", *arguments, stdin="123 456\r\nrest\n")[0] == 0
    assert node.asked("Verify")[0].passcode == "123 456"


@pytest.mark.parametrize(
    ("answer", "code"),
    [
        (invalid("user_id", "must not be empty"), 2),
        (CallError(ErrorKind.REQUEST_ID_REUSED), 2),
        (CallError(ErrorKind.ROLES_CHANGED), 2),
        (CallError(ErrorKind.NO_IDENTITY, "is unknown"), 2),
        (NO_QUORUM, 3),
        (CallError(ErrorKind.QUEUE_FULL, "requests"), 3),
        (HANG, 3),
        (CallError(ErrorKind.INTERNAL), 4),
        (CallError(ErrorKind.NO_SUCH_USER), 4),
        (CallError(ErrorKind.TOKEN_STATUS, "abcd"), 4),
        (grpc.StatusCode.UNIMPLEMENTED, 4),
        (grpc.StatusCode.ALREADY_EXISTS, 4),
    ],
)
def test_verify_exits_1_for_a_rejection_and_nothing_else(
    watchword: Run, node: FakeNode, answer: Any, code: int
) -> None:
    node.answers["Verify"] = [answer]
    exit_code, out, err = watchword("verify", "alice", "987654", "--timeout", "0.3" if code == 3 else "30")
    assert (exit_code, out) == (code, "")
    assert err.startswith("watchword: ")
    assert err.count("\n") == 1
    assert "987654" not in err


def test_a_refused_call_is_no_rejection(watchword: Run, node: FakeNode) -> None:
    node.answers["Begin"] = [CallError(ErrorKind.CLUSTER_VERSION, "calls")]
    code, out, err = watchword("verify", "alice", "--by", "call")
    assert (code, out) == (4, "")
    assert err.startswith("watchword: ")


def test_verify_by_app_shows_the_number(watchword: Run, node: FakeNode) -> None:
    begun = {"challenge_id": "c", "method": METHOD_APP, "where": "Pixel", "number": "47"}
    node.answers["Begin"] = [Challenge(decision=authentication.DECISION_PENDING, **begun)]
    node.answers["Await"] = [Challenge(decision=authentication.DECISION_ACCEPT, **begun)]
    code, out, err = watchword("verify", "alice", "--by", "app")
    assert (code, out) == (0, "ACCEPT\n")
    assert "open the app on Pixel and enter 47" in err


def test_verify_without_an_answer_says_how_to_repeat_it(watchword: Run, node: FakeNode) -> None:
    node.answers["Verify"] = [NO_QUORUM]
    code, _, err = watchword("verify", "alice", "987654", "--timeout", "0.3", "--json")
    document = json.loads(err)
    assert (code, document["exit_code"], document["error"]) == (3, 3, "NO_QUORUM")
    assert f"--request-id {node.asked('Verify')[0].request_id}" in document["advice"]


def test_verify_asks_the_named_endpoint_only(watchword: Run, fake_cluster: FakeCluster, node: FakeNode) -> None:
    [other] = fake_cluster.start(1)
    other.answers["Verify"] = [ACCEPT]
    assert watchword("verify", "alice", "1", "--endpoint", other.endpoint)[0] == 0
    assert node.requests == []
    code, _, err = watchword("verify", "alice", "1", "--endpoint", "nowhere")
    assert (code, "HOST:PORT" in err) == (2, True)


@pytest.mark.parametrize(
    "arguments",
    [
        ("verify",),
        ("verify", "alice"),  # with nothing on standard input
        ("verify", "alice", "987654", "987655"),
        ("verify", "alice", "-987654"),
        ("verify", "alice", "98\udc807654"),
        ("verify", "alice", "987654", "--timeout", "0"),
        ("verify", "alice", "987654", "--timeout", "31"),
        ("verify", "alice", "987654", "--timeout", "nan"),
        ("verify", "alice", "987654", "--timeout", "soon"),
        ("verify", "alice", "987654", "--no-such-option"),
        ("verify", "alice", "987654" * 20_000),
        ("no-such-command",),
        ("help", "no-such-command"),
        ("token", "add", "alice", "--type", "sms"),
        ("token", "add", "alice", "--type", "totp", "--digits", "7"),
        ("token", "add", "alice", "--type", "totp", "--counter", "1"),
        ("token", "add", "alice", "--type", "hotp", "--period", "30"),
        ("token", "add", "alice", "--type", "totp", "--secret", "987654!"),
        ("user", "list", "--limit", "0"),
        ("user", "delete", "alice"),  # there is no terminal to confirm on
        ("--profile", "no-such-file", "status"),
        ("status", "--profile", "no-such-file"),
    ],
)
@pytest.mark.parametrize("as_json", [False, True])
def test_wrong_use_exits_2_with_one_line(watchword: Run, node: FakeNode, arguments: tuple[str], as_json: bool) -> None:
    code, out, err = watchword(*(["--json"] if as_json else []), *arguments)
    assert (code, out) == (2, "")
    assert err.count("\n") == 1
    assert "987654" not in err
    if as_json:
        assert json.loads(err)["exit_code"] == 2
    assert node.requests == []


@pytest.mark.parametrize(
    ("arguments", "words"),
    [
        (("user", "add", "bob", "987654"), "`user add` takes one USER (a name or value with spaces needs quotes)"),
        (("verify", "bob", "987", "654"), "takes only USER and PASSCODE (a passcode with spaces needs quotes)"),
        (("status", "987654"), "`status` takes no arguments"),
        (("987654",), "there is no such command"),
        (("bypass", "bob"), "add --reason TEXT, such as a ticket number"),
    ],
)
def test_wrong_use_says_what_the_command_takes(watchword: Run, arguments: tuple[str, ...], words: str) -> None:
    code, _, err = watchword(*arguments)
    assert (code, words in err, "654" in err) == (2, True, False), err


def test_users(watchword: Run, node: FakeNode) -> None:
    node.answers["AddUser"] = [administration.AddUserResponse(user=USER)]
    node.answers["DisableUser"] = [administration.DisableUserResponse()]
    node.answers["DeleteUser"] = [administration.DeleteUserResponse()]
    assert watchword("user", "add", "alice")[0] == 0
    assert watchword("user", "disable", "alice") == (0, "disabled alice\n", "")
    assert watchword("user", "delete", "alice", "--yes") == (0, "deleted alice\n", "")
    assert [name for name, _ in node.requests] == ["AddUser", "DisableUser", "DeleteUser"]
    assert all(request.user_id == "alice" and request.request_id for _, request in node.requests)


def test_the_next_command_can_be_pasted(watchword: Run, node: FakeNode, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("shutil.which", lambda _name: None)
    monkeypatch.setattr("sys.executable", "/opt/my programs/python")
    node.answers["AddUser"] = [administration.AddUserResponse(user=administration.User(user_id="eve müller"))]
    following = watchword("user", "add", "eve müller")[1].splitlines()[1]
    assert shlex.split(following) == ["/opt/my programs/watchword", "token", "add", "eve müller"]


def test_a_user_who_exists_is_named(watchword: Run, node: FakeNode) -> None:
    node.answers["AddUser"] = [CallError(ErrorKind.USER_EXISTS)]
    expected = "watchword: there is already a user alice: change that user, or choose another name\n"
    assert watchword("user", "add", "alice") == (1, "", expected)


def test_add_has_the_options_of_set() -> None:
    options = {each.command_path: {option.name for option in each.command.params} for each in command_contexts()}
    assert options["watchword user set"] - {"follow_directory"} == options["watchword user add"] - {"welcome"}


def test_deleting_asks_for_a_confirmation_on_a_terminal(
    watchword: Run, node: FakeNode, monkeypatch: pytest.MonkeyPatch
) -> None:
    node.answers["DeleteUser"] = [administration.DeleteUserResponse()]
    monkeypatch.setattr("tools.prompt.is_interactive", lambda: True)
    assert watchword("user", "delete", "alice", stdin="n\n")[0] == 1
    assert node.requests == []
    assert watchword("user", "delete", "alice", stdin="y\n")[0] == 0
    assert node.asked("DeleteUser")


@pytest.mark.parametrize(
    ("answer", "code"), [(CallError(ErrorKind.NO_SUCH_USER), 1), (CallError(ErrorKind.ROLES_CHANGED), 2)]
)
def test_a_users_error_has_its_code(watchword: Run, node: FakeNode, answer: Any, code: int) -> None:
    node.answers["GetUser"] = [answer]
    exit_code, out, err = watchword("user", "show", "alice", "--json")
    assert (exit_code, out, json.loads(err)["exit_code"]) == (code, "", code)


def test_show_has_the_last_attempts_and_why_each_failed(watchword: Run, node: FakeNode) -> None:
    attempt = administration.Attempt(
        at_ms=1_764_000_000_000,
        decision=authentication.DECISION_REJECT,
        reason=authentication.REASON_REPLAYED,
        token_id="t1",
        client_identity="watchword://c/client/vpn",
        client=authentication.ClientInfo(application="vpn", address="10.0.0.1"),
    )
    node.answers["GetUser"] = [administration.GetUserResponse(user=USER, tokens=[TOKEN], attempts=[attempt])]
    node.answers["GetSettings"] = [settings_pb2.GetSettingsResponse()]
    code, out, _ = watchword("user", "show", "alice")
    assert code == 0
    for words in ("alice", "enabled", "t1", "SHA256", "2025-11-24 16:00:00Z", "REPLAYED", "vpn", "10.0.0.1"):
        assert words in out
    document = json.loads(watchword("user", "show", "alice", "--json")[1])
    assert document["user_id"] == "alice"
    assert document["tokens"][0]["drift_steps"] == -1
    assert document["attempts"][0]["reason"] == "REPLAYED"


def test_show_tells_phones_with_the_app_apart(watchword: Run, node: FakeNode) -> None:
    phones = [administration.Token(token_id=name, type=administration.TOKEN_TYPE_PASSKEY) for name in "abc"]
    phones[1].app.push = True
    phones[2].app.push = False
    phones[2].app.SetInParent()
    node.answers["GetUser"] = [administration.GetUserResponse(user=USER, tokens=phones)]
    node.answers["GetSettings"] = [settings_pb2.GetSettingsResponse()]
    rows = [line.split("\t") for line in watchword("user", "show", "alice")[1].splitlines()]
    assert [row[1] for row in rows if row[0] in {"a", "b", "c"}] == ["passkey", "app", "app without push"]


def test_a_wide_list_has_phone_numbers(watchword: Run, node: FakeNode) -> None:
    user = administration.User(user_id="anna", person={"phone": "+493012345678"})
    node.answers["ListUsers"] = [administration.ListUsersResponse(users=[user])]
    assert [line.split("\t")[6:] for line in watchword("user", "list", "--wide")[1].splitlines()] == [
        ["PHONE"],
        ["+493012345678"],
    ]
    assert "+49" not in watchword("user", "list")[1], "programs get the same columns as ever"


def test_list_pages_and_filters(watchword: Run, node: FakeNode) -> None:
    node.answers["ListUsers"] = [
        administration.ListUsersResponse(users=[USER], next_page_token="p2"),
        administration.ListUsersResponse(users=[USER]),
    ]
    code, out, err = watchword("user", "list", "--prefix", "al", "--state", "disabled", "--locked", "--limit", "1")
    assert (code, out.count("alice"), "--page p2" in err) == (0, 1, True)
    [request] = node.asked("ListUsers")
    assert (request.prefix, request.page_size, request.locked) == ("al", 1, True)
    assert request.state == administration.USER_STATE_DISABLED
    document = json.loads(watchword("user", "list", "--page", "p2", "--json")[1])
    assert (len(document["users"]), document["next_page"]) == (1, None)
    assert node.asked("ListUsers")[1].page_token == "p2"
    assert not node.asked("ListUsers")[1].HasField("locked")


def test_a_page_is_filled_although_a_node_answers_with_few_users(watchword: Run, node: FakeNode) -> None:
    node.answers["ListUsers"] = [
        administration.ListUsersResponse(users=[USER], next_page_token="p2"),
        administration.ListUsersResponse(next_page_token="p3"),
        administration.ListUsersResponse(users=[USER], next_page_token="p4"),
    ]
    document = json.loads(watchword("user", "list", "--locked", "--limit", "2", "--json")[1])
    assert (len(document["users"]), document["next_page"]) == (2, "p4")
    asked = [(request.page_size, request.page_token, request.locked) for request in node.asked("ListUsers")]
    assert asked == [(2, "", True), (1, "p2", True), (1, "p3", True)]


def test_list_follows_all_pages(watchword: Run, node: FakeNode) -> None:
    node.answers["ListUsers"] = [
        administration.ListUsersResponse(users=[USER], next_page_token="p2"),
        administration.ListUsersResponse(users=[USER]),
    ]
    document = json.loads(watchword("user", "list", "--all", "--json")[1])
    assert (len(document["users"]), document["next_page"]) == (2, None)


def test_token_add(watchword: Run, node: FakeNode) -> None:
    node.answers["AddToken"] = [administration.AddTokenResponse(token_id="t1", uri=URI)]
    code, out, _ = watchword("token", "add", "alice", "--type", "totp", "--json")
    assert (code, json.loads(out)) == (0, {"token_id": "t1", "uri": URI})
    code, out, err = watchword("token", "add", "alice", "--type", "totp", "--pending")
    assert (code, out) == (0, f"token t1\n{URI}\n")
    assert "token confirm t1" in err
    assert [request.pending for request in node.asked("AddToken")] == [False, True]


def test_token_add_takes_a_secret_and_its_parameters(watchword: Run, node: FakeNode) -> None:
    node.answers["AddToken"] = [administration.AddTokenResponse(token_id="t1", uri=URI)]
    options = ("--type", "hotp", "--algorithm", "sha512", "--digits", "8", "--counter", "5", "--secret", "-")
    assert watchword("token", "add", "alice", *options, stdin=f" {SECRET[:5].lower()} {SECRET[5:]}== \n")[0] == 0
    [request] = node.asked("AddToken")
    assert request.secret == typed_secret(SECRET).secret
    assert (request.type, request.algorithm) == (administration.TOKEN_TYPE_HOTP, administration.ALGORITHM_SHA512)
    assert (request.digits, request.counter) == (8, 5)


@pytest.mark.parametrize("text", ["JBSW Y3DP", "jbswy3dp", "JBSWY3DP====", " J B S W Y 3 D P "])
def test_padding_case_and_spaces_of_a_secret_are_ignored(text: str) -> None:
    assert typed_secret(text).secret == b"Hello"


@pytest.mark.parametrize("text", ["JBSWY3D1", "é", "0", "A"])
def test_invalid_base32_is_refused(text: str) -> None:
    with pytest.raises(InvalidArgument) as raised:
        typed_secret(text)
    assert raised.value.__cause__ is None


def test_tokens(watchword: Run, node: FakeNode) -> None:
    node.answers["ListTokens"] = [administration.ListTokensResponse(tokens=[TOKEN])]
    node.answers["ConfirmToken"] = [administration.ConfirmTokenResponse()]
    node.answers["ResyncToken"] = [administration.ResyncTokenResponse()]
    node.answers["EnableToken"] = [administration.EnableTokenResponse()]
    node.answers["DisableToken"] = [administration.DisableTokenResponse()]
    node.answers["DeleteToken"] = [administration.DeleteTokenResponse()]
    assert "t1\ttotp\tactive\tSHA256" in watchword("token", "list", "alice")[1]
    assert watchword("token", "confirm", "t1", "-", stdin="123456\n")[0] == 0
    assert watchword("token", "resync", "t1", "-", "-", stdin="111111\n222222\n")[0] == 0
    assert watchword("token", "resync", "t1", "333333", "444444")[0] == 0
    assert watchword("token", "disable", "t1")[0] == 0
    assert watchword("token", "enable", "t1")[0] == 0
    assert watchword("token", "delete", "t1")[0] == 0
    assert node.asked("ConfirmToken")[0].code == "123456"
    codes = [(request.first_code, request.second_code) for request in node.asked("ResyncToken")]
    assert codes == [("111111", "222222"), ("333333", "444444")]


def test_a_wrong_code_exits_1(watchword: Run, node: FakeNode) -> None:
    node.answers["ConfirmToken"] = [CallError(ErrorKind.CODE)]
    code, _, err = watchword("token", "confirm", "t1", "987654")
    assert (code, err) == (1, "watchword: the code is not one that the token shows now: try the token's next code\n")


def test_status(watchword: Run, node: FakeNode) -> None:
    digest = bytes(range(32))
    status = cluster.NodeStatus(
        id="node-1", member_id="1" * 32, address=node.endpoint, role=cluster.NODE_ROLE_LEADER, term=2,
        commit_index=9, applied_index=9, lag=0, digest=hash_to_show(digest), digest_index=8, data_file_age_ms=61_000,
        digest_is_hashed=True, version="0.1.0", clock_offset_ms=0, command_version=3,
    )  # fmt: skip
    lease = Lease(
        name="directory", holder="watchword://c/client/dc-1", epoch=3, acquired_ms=1, until_ms=60_000, held=True
    )
    last = cluster.LastBackup(made_ms=1_000, made_by="watchword://c/client/o", index=7)
    answer = cluster.GetStatusResponse(
        quorum=True, failure_tolerance=1, leader="node-1", node=status, leases=[lease], command_version=2,
        wall_ms=4_000_000, last_backup=last,
    )  # fmt: skip
    node.answers["GetStatus"] = [answer]
    code, out, _ = watchword("status")
    assert code == 0
    assert "directory\tdc-1\t3\t1970-01-01 00:01:00Z" in out
    assert out.splitlines()[0].endswith("the cluster tolerates 1 node failure")
    assert f"node-1\tleader\t2\t9\t9\t0\t61 s\t{hash_to_show(digest)[:4].hex()}@8\t0.1.0\t3\t+0 ms" in out
    assert "command version of the cluster: 2" in out
    document = json.loads(watchword("status", "--json")[1])
    assert list(document) == [
        *("quorum", "failure_tolerance", "leader", "command_version", "nodes", "leases", "keys", "last_backup"),
        *(
            "unsafe_settings",
            "waiting_changes",
            "failed_servers",
            "locations",
            "preferred_location",
            "trial",
            "certificates",
            "services",
            "offsite",
            "floating_addresses",
            "verdict",
            "recovery",
            "problems",
        ),
    ]
    assert document["last_backup"] == {"made_ms": 1_000, "made_by": last.made_by, "index": 7, "age_ms": 3_999_000}
    assert "last `watchword backup create`: 66 min ago, entry 7" in out
    assert document["leases"] == [
        {"name": "directory", "holder": lease.holder, "epoch": 3, "acquired_ms": 1, "until_ms": 60_000, "held": True}
    ]
    assert document["nodes"][0]["digest"] == hash_to_show(digest).hex()


def test_status_without_a_quorum_exits_3(watchword: Run, node: FakeNode) -> None:
    node.answers["GetStatus"] = [cluster.GetStatusResponse(quorum=False)]
    assert watchword("status")[0] == 3
    node.stop()
    code, out, _ = watchword("status", "--json")
    document = json.loads(out)
    assert (code, document["quorum"], document["nodes"][0]["role"]) == (3, False, "unreachable")


def test_status_that_is_not_allowed_exits_2(watchword: Run, node: FakeNode) -> None:
    node.answers["GetStatus"] = [CallError(ErrorKind.ROLES_CHANGED)]
    assert watchword("status")[0] == 2


def test_an_unexpected_error_does_not_repeat_arguments(watchword: Run, monkeypatch: pytest.MonkeyPatch) -> None:
    def broken(*arguments: object) -> None:
        raise ValueError("987654")

    monkeypatch.setattr("tools.users.verify.secret_argument", broken)
    code, _, err = watchword("verify", "alice", "987654")
    assert (code, "987654" in err, err.count("\n")) == (4, False, 1)
    assert "Traceback" in watchword("verify", "alice", "987654", "-v")[2]


def test_a_locked_user_is_shown_as_locked_and_is_not_said_to_be_unblocked(watchword: Run, node: FakeNode) -> None:
    locked = administration.User(user_id="dora", state=USER.state, lockout=administration.Lockout(locked=True))
    problem = console_pb2.Hindrance(kind=console_pb2.HINDRANCE_KIND_LOCKED)
    node.answers |= {
        "GetUser": [administration.GetUserResponse(user=locked)],
        "GetSettings": [settings_pb2.GetSettingsResponse()],
        "ExplainPerson": [console_pb2.ExplainPersonResponse(hindrances=[problem])],
        "UnblockUser": [phones_pb2.UnblockUserResponse()],
        "UnlockUser": [administration.UnlockUserResponse()],
    }
    lines = watchword("user", "show", "dora")[1].splitlines()
    assert ("locked" in lines[0].lower(), lines[4].split("\t")[:2]) == (True, ["dora", "locked"])
    assert watchword("user", "unblock", "dora")[1].startswith("dora is not blocked, but is locked")
    assert watchword("user", "unlock", "dora")[1] == "unlocked dora\n"


@pytest.mark.parametrize(
    ("typed", "offered"),
    [("user show al", ["alice"]), ("settings set oath_p", ["oath_pin"]), ("application show w", ["wiki"])],
    ids=["user", "setting", "application"],
)
def test_completion_offers_users_applications_and_settings(
    watchword: Run,
    node: FakeNode,
    monkeypatch: pytest.MonkeyPatch,
    capsys: pytest.CaptureFixture[str],
    typed: str,
    offered: list[str],
) -> None:
    users = [administration.User(user_id=name) for name in ("alice", "al$(id)")]
    node.answers["ListApplications"] = [ListApplicationsResponse(display_names={"wiki": "Wiki", "vpn": "VPN"})]
    node.answers["ListUsers"] = [administration.ListUsersResponse(users=users)]
    for name, value in {
        "_WATCHWORD_COMPLETE": "complete_bash",
        "COMP_WORDS": f"watchword {typed}",
        "COMP_CWORD": "3",
    }.items():
        monkeypatch.setenv(name, value)
    with pytest.raises(SystemExit):
        watchword()
    assert capsys.readouterr().out.split() == offered


def test_a_new_token_is_time_based_by_default(watchword: Run, node: FakeNode) -> None:
    node.answers["AddToken"] = [administration.AddTokenResponse(token_id="t1", uri="otpauth://totp/alice?secret=AA")]
    assert watchword("token", "add", "alice", "--json")[0] == 0
    assert node.asked("AddToken")[0].type == administration.TOKEN_TYPE_TOTP


def test_deleting_an_unknown_user_asks_nothing(watchword: Run, node: FakeNode, monkeypatch: pytest.MonkeyPatch) -> None:
    node.answers["GetUser"] = [CallError(ErrorKind.NO_SUCH_USER)]
    for module in ("tools.prompt", "tools.users.users"):
        monkeypatch.setattr(f"{module}.is_interactive", lambda: True)
    code, _, err = watchword("user", "delete", "zoe", stdin="n\n")
    assert (code, "there is no user zoe" in err, "[y/N]" in err) == (1, True, False)
