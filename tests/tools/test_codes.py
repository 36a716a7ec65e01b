"""`pin set`, `token recovery`, `bypass` and `settings` against fake nodes: output, JSON and exit codes."""

import io
import json
from collections.abc import Callable
from typing import Any

import pytest

from cluster.services.errors import CallError, ErrorKind, invalid
from cluster.state.settings.declarations import OFFERED
from tests.support.client.fake_cluster import FakeCluster, FakeNode
from tools.cluster.settings import format_for_display
from tools.main import run
from watchword.v1 import administration_pb2 as administration
from watchword.v1 import app_pb2, codes_pb2, settings_pb2
from watchword.v1 import authentication_pb2 as authentication

Run = Callable[..., tuple[int, str, str]]
CODES = [f"ABCD234{number}" for number in range(10)]
SETTINGS = settings_pb2.Settings(
    lockout_failures=5, oath_pin=settings_pb2.OATH_PIN_OFF, pin_no_repeated=True, pin_no_phone=False, pin_max_age_ms=0
)


@pytest.fixture
def node(fake_cluster: FakeCluster) -> FakeNode:
    made: FakeNode = fake_cluster.start(1)[0]
    made.answers |= {
        "SetPin": [codes_pb2.SetPinResponse()],
        "IssueRecoveryCodes": [codes_pb2.IssueRecoveryCodesResponse(codes=CODES)],
        "IssueBypass": [codes_pb2.IssueBypassResponse(passcode="ABCD2345", expires_ms=1_000)],
        "GetSettings": [settings_pb2.GetSettingsResponse(settings=SETTINGS)],
        "SetSettings": [settings_pb2.SetSettingsResponse()],
    }
    return made


@pytest.fixture
def watchword(
    fake_cluster: FakeCluster, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str], node: FakeNode
) -> Run:
    monkeypatch.setenv("WATCHWORD_PROFILE", str(fake_cluster.profile_path()))

    def watchword(*arguments: str, stdin: str = "") -> tuple[int, str, str]:
        monkeypatch.setattr("sys.stdin", io.StringIO(stdin))
        code = run(arguments)
        output = capsys.readouterr()
        return code, output.out, output.err

    return watchword


def test_a_code_for_the_app(watchword: Run, node: FakeNode) -> None:
    activation = app_pb2.Activation(code="K7QM-3RXP", uri="https://app.example.org/#K7QM3RXP", until_ms=1_000)
    node.answers["IssueActivation"] = [codes_pb2.IssueActivationResponse(activation=activation)] * 2
    code, out, err = watchword("user", "activate", "alice")
    assert (code, out.splitlines()) == (0, ["K7QM-3RXP", "https://app.example.org/#K7QM3RXP"])
    assert "works once, until" in err
    document = json.loads(watchword("user", "activate", "alice", "--json")[1])
    assert document == {"user_id": "alice", "code": activation.code, "uri": activation.uri, "until_ms": 1_000}


def test_a_pin_is_read_from_standard_input(watchword: Run, node: FakeNode) -> None:
    code, out, err = watchword("pin", "set", "alice", "--must-change", stdin="2468\n")
    assert (code, out, err) == (0, "set the PIN of alice\n", "")
    (asked,) = node.asked("SetPin")
    assert (asked.user_id, asked.pin, asked.must_change) == ("alice", "2468", True)
    code, out, _ = watchword("pin", "set", "alice", "--json", stdin="2468\n")
    assert (code, json.loads(out)) == (0, {"user_id": "alice", "must_change": False})


def test_a_pin_is_asked_for_twice_on_a_terminal(
    watchword: Run, node: FakeNode, monkeypatch: pytest.MonkeyPatch
) -> None:
    typed = iter(["2468", "2468", "2468", "1357"])
    monkeypatch.setattr("tools.prompt.is_interactive", lambda: True)
    monkeypatch.setattr("tools.users.codes.is_interactive", lambda: True)
    monkeypatch.setattr("getpass.getpass", lambda *_, **__: next(typed))
    assert watchword("pin", "set", "alice")[0] == 0
    code, out, err = watchword("pin", "set", "alice")
    assert (code, out) == (2, "")
    assert "not the same" in err
    assert "2468" not in err
    assert len(node.asked("SetPin")) == 1


@pytest.mark.parametrize("arguments", [("2468",), ("--pin", "2468"), ("--must-change", "2468")])
def test_a_pin_is_never_an_argument(watchword: Run, node: FakeNode, arguments: tuple[str, ...]) -> None:
    code, out, err = watchword("pin", "set", "alice", *arguments, stdin="1357\n")
    assert (code, out) == (2, "")
    assert "2468" not in err
    assert node.requests == []


@pytest.mark.parametrize("stdin", ["", "\n"])
def test_no_pin_is_wrong_use(watchword: Run, node: FakeNode, stdin: str) -> None:
    code, _, err = watchword("pin", "set", "alice", stdin=stdin)
    assert code == 2
    assert "no PIN was given" in err


@pytest.mark.parametrize("stdin", ["7" * 10_000_000, "7" * 60_000])
def test_a_pin_of_ten_megabytes_is_refused(watchword: Run, node: FakeNode, stdin: str) -> None:
    node.answers["SetPin"] = [invalid("pin", "must be at most 128 bytes of UTF-8")]
    code, _, err = watchword("pin", "set", "alice", stdin=stdin)
    assert code == 2
    assert len(err) < 500


def test_a_pin_that_breaks_a_rule_is_refused_with_the_rule(watchword: Run, node: FakeNode) -> None:
    node.answers["SetPin"] = [invalid("pin", "must be 4 to 16 digits")]
    code, _, err = watchword("pin", "set", "alice", "--json", stdin="    \n")
    document = json.loads(err)
    assert (code, document["field"], document["error"]) == (2, "pin", "INVALID_FIELD")


def test_recovery_codes_are_printed_one_a_line(watchword: Run, node: FakeNode) -> None:
    code, out, err = watchword("token", "recovery", "alice")
    assert (code, out.splitlines()) == (0, CODES)
    assert "once" in err
    code, out, err = watchword("token", "recovery", "alice", "--json")
    assert (code, json.loads(out), err) == (0, {"user_id": "alice", "codes": CODES}, "")


def test_a_bypass_is_printed_once(watchword: Run, node: FakeNode) -> None:
    code, out, err = watchword("bypass", "alice", "--seconds", "60", "--reason", "ticket 17")
    assert (code, out) == (0, "ABCD2345\n")
    assert "until 1970-01-01 00:00:01Z" in err
    (asked,) = node.asked("IssueBypass")
    assert (asked.user_id, asked.seconds, asked.reason) == ("alice", 60, "ticket 17")
    code, out, _ = watchword("--json", "bypass", "alice", "--reason", "ticket 17")
    assert json.loads(out) == {"user_id": "alice", "passcode": "ABCD2345", "expires_ms": 1_000}
    assert (node.asked("IssueBypass")[-1].seconds, node.asked("IssueBypass")[-1].without_code) == (300, False)
    watchword("bypass", "alice", "--reason", "ticket 17", "--without-code")
    assert node.asked("IssueBypass")[-1].without_code


@pytest.mark.parametrize(
    "arguments",
    [
        ("bypass", "alice"),
        ("bypass", "alice", "--reason"),
        ("bypass", "alice", "--reason", "x", "--seconds", "9"),
        ("bypass", "alice", "--reason", "x", "--seconds", "86401"),
        ("bypass", "--reason", "x"),
        ("token", "recovery"),
        ("pin", "set"),
    ],
)
def test_wrong_use_sends_no_request(watchword: Run, node: FakeNode, arguments: tuple[str, ...]) -> None:
    assert watchword(*arguments, stdin="2468\n")[0] == 2
    assert node.requests == []


def test_a_refused_helpdesk_is_sent_to_an_operator(watchword: Run, node: FakeNode) -> None:
    node.answers["IssueBypass"] = [CallError(ErrorKind.HELPDESK_LIMIT)]
    code, _, err = watchword("bypass", "boss", "--reason", "ticket 17")
    assert code == 2
    assert "ask an operator" in err


def test_settings_are_shown(watchword: Run, node: FakeNode) -> None:
    code, out, _ = watchword("settings", "show")
    rows = dict(line.split("\t") for line in out.splitlines()[1:])
    assert code == 0
    assert set(rows) == OFFERED.keys()
    assert (rows["lockout_failures"], rows["oath_pin"], rows["pin_no_repeated"]) == ("5", "off", "on")
    code, out, _ = watchword("settings", "show", "--json")
    document = json.loads(out)
    assert (document["lockout_failures"], document["oath_pin"], document["pin_no_phone"]) == (5, "off", False)


@pytest.mark.parametrize(("terminal", "shown"), [(True, "15m"), (False, "900000")])
def test_a_terminal_shows_settings_as_users_write_them(
    monkeypatch: pytest.MonkeyPatch, terminal: bool, shown: str
) -> None:
    monkeypatch.setattr("tools.cluster.settings.is_terminal", lambda: terminal)
    assert format_for_display("lockout_duration_ms", 900_000) == shown
    assert format_for_display("lockout_failures", 5) == "5"


def test_settings_are_set_several_at_a_time(watchword: Run, node: FakeNode) -> None:
    words = ("lockout_failures", "10", "oath_pin", "required", "pin_no_phone", "off")
    code, out, _ = watchword("settings", "set", *words, "--json")
    assert (code, json.loads(out)) == (0, {"lockout_failures": 10, "oath_pin": "required", "pin_no_phone": False})
    (asked,) = node.asked("SetSettings")
    assert asked.settings == settings_pb2.Settings(
        lockout_failures=10, oath_pin=settings_pb2.OATH_PIN_REQUIRED, pin_no_phone=False
    )


def test_a_setting_takes_a_duration(watchword: Run, node: FakeNode) -> None:
    code, out, _ = watchword("settings", "set", "lockout_duration_ms", "15m", "lockout_window_ms", "60000", "--json")
    assert (code, json.loads(out)) == (0, {"lockout_window_ms": 60_000, "lockout_duration_ms": 900_000})


def test_a_setting_may_be_given_with_an_equals_sign(watchword: Run, node: FakeNode) -> None:
    code, out, _ = watchword("settings", "set", "issuer=A=B Ltd", "pin_history", "3", "--json")
    assert (code, json.loads(out)) == (0, {"issuer": "A=B Ltd", "pin_history": 3})


@pytest.mark.parametrize(
    "words",
    [
        (),
        ("oath_pin",),
        ("oath_pin", "maybe"),
        ("oath_pin", "unspecified"),
        ("oath_pin", "1"),
        ("pin_no_phone", "true"),
        ("pin_history", "many"),
        ("pin_history", "-1"),
        ("pin_history", "1.5"),
        ("pin_history", "5000000000"),
        ("pin_history", "9" * 5_000),
        ("no_such_setting", "1"),
        ("pin_history", "1", "pin_history", "2"),
        ("pin_history", "1", "oath_pin"),
    ],
)
def test_an_unknown_setting_or_value_is_refused_without_a_request(
    watchword: Run, node: FakeNode, words: tuple[str, ...]
) -> None:
    assert watchword("settings", "set", *words)[0] == 2
    assert node.requests == []


def test_a_value_out_of_range_is_named(watchword: Run, node: FakeNode) -> None:
    node.answers["SetSettings"] = [invalid("lockout_failures", "must be 1 to 100")]
    code, _, err = watchword("settings", "set", "lockout_failures", "101", "--json")
    assert (code, json.loads(err)["field"]) == (2, "lockout_failures")


def test_verify_reports_that_the_pin_must_be_changed(watchword: Run, node: FakeNode) -> None:
    node.answers["Verify"] = [
        authentication.VerifyResponse(
            decision=authentication.DECISION_ACCEPT, advice=authentication.ADVICE_CHANGE_PIN, token_id="t"
        )
    ]
    code, out, err = watchword("verify", "alice", "2468123456")
    assert (code, out) == (0, "ACCEPT\n")
    assert "PIN" in err
    code, out, _ = watchword("verify", "alice", "2468123456", "--json")
    assert json.loads(out)["advice"] == "CHANGE_PIN"


def test_a_user_is_shown_with_pin_codes_and_bypass(watchword: Run, node: FakeNode) -> None:
    user = administration.User(
        user_id="alice",
        state=administration.USER_STATE_ENABLED,
        pin=administration.PinState(changed_ms=1_000, due=True),
        recovery_codes=9,
        bypass_until_ms=2_000,
    )
    attempt = administration.Attempt(at_ms=1_000, token_id="bypass", note="ticket 17")
    node.answers["GetUser"] = [administration.GetUserResponse(user=user, attempts=[attempt])]
    _, out, _ = watchword("user", "show", "alice")
    for part in ("PIN since 1970-01-01 00:00:01Z", "to be changed", "codes left: 9", "until 1970", "ticket 17"):
        assert part in out
    document: dict[str, Any] = json.loads(watchword("user", "show", "alice", "--json")[1])
    assert document["pin"] == {"changed_ms": 1_000, "due": True}
    assert (document["recovery_codes"], document["bypass_until_ms"]) == (9, 2_000)
    assert document["attempts"][0]["note"] == "ticket 17"


def test_a_user_who_lacks_a_required_pin_is_shown_with_the_way_out(watchword: Run, node: FakeNode) -> None:
    node.answers["GetUser"] = [administration.GetUserResponse(user=administration.User(user_id="alice"))]
    required = settings_pb2.Settings(oath_pin=settings_pb2.OATH_PIN_REQUIRED)
    node.answers["GetSettings"] = [settings_pb2.GetSettingsResponse(settings=required)]
    assert "`watchword user enroll alice` emails a link to choose one" in watchword("user", "show", "alice")[1]
