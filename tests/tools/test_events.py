"""`watchword events`: requests, output and exit codes, and the verification of files."""

import json
from pathlib import Path

import pytest

from cluster.node.events.lines import lines_of
from cluster.services.errors import CallError, ErrorKind
from datastore.files import RealFiles
from tests.support.client.fake_cluster import FakeCluster, FakeNode
from tests.support.node.trails import NOW_MS, PREFIX, PSEUDONYMS, locked, open_trail, sign_in
from tests.tools.in_process import Run, node, watchword
from tools import output
from tools.audit import events as trail
from watchword.v1 import authentication_pb2 as authentication
from watchword.v1 import events_pb2 as events

__all__ = ["node", "watchword"]  # fixtures

SIGN_IN = events.AuditEvent(
    index=7,
    at_ms=1_790_000_000_123,
    kind="verify",
    decision=authentication.DECISION_REJECT,
    reason=authentication.REASON_WRONG,
    user_id="alice",
    pseudonym="ab" * 16,
    token_id="t1",
    client="client/vpn",
    application="vpn\n\x1b[31m",
    number=1,
    of=1,
)
CHANGE = events.AuditEvent(index=9, at_ms=0, kind="settings_changed", subject="lockout_failures", client="client/op")
UNKNOWN = events.AuditEvent(index=8, at_ms=0, kind="verify", pseudonym="cd" * 16)
ANSWER = [
    events.ReadEventsResponse(events=[SIGN_IN, UNKNOWN]),
    events.ReadEventsResponse(gaps=[events.EventGap(from_index=3, to_index=6)]),
    events.ReadEventsResponse(events=[CHANGE]),
]


@pytest.fixture
def _short_timeout(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("watchword.client.TIMEOUT_S", 0.2)


def test_tail_prints_a_line_for_each_event_without_control_characters(watchword: Run, node: FakeNode) -> None:
    node.answers["Read"] = list(ANSWER)
    code, out, err = watchword("events", "tail")
    assert (code, err) == (0, "")
    assert out.splitlines() == [
        "2026-09-21 14:13:20Z 7 verify REJECT WRONG alice token t1 by vpn for vpn [31m",
        "1970-01-01 00:00:00Z 8 verify ~cdcdcdcdcdcd",
        "this node's trail has a gap: log entries 3 to 6",
        "1970-01-01 00:00:00Z 9 settings_changed lockout_failures by op",
    ]
    (request,) = node.asked("Read")
    assert (request.limit, request.follow, request.only_new) == (20, False, False)


@pytest.mark.usefixtures("_short_timeout")
def test_tail_follows_after_the_latest_event_and_prints_json(watchword: Run, node: FakeNode) -> None:
    """The first node that it follows falls behind, and then no node has a quorum for a while."""
    gap = events.EventGap(from_index=10, to_index=11)
    nameless = events.AuditEvent(index=12, at_ms=SIGN_IN.at_ms + 1, kind="verify", pseudonym="cd" * 16)
    later = events.AuditEvent(index=13, at_ms=SIGN_IN.at_ms + 2, kind="verify", user_id="bob")
    response, no_quorum = events.ReadEventsResponse, CallError(ErrorKind.NO_QUORUM)
    answers = [
        [response(events=[SIGN_IN])],
        [response(events=[SIGN_IN]), response(gaps=[gap], events=[nameless]), no_quorum],
        *[[no_quorum]] * 10,
        [response(events=[nameless, later])],
    ]

    class ByRequest(dict):  # type: ignore[type-arg]
        def __missing__(self, method: str) -> object:
            return answers[len(node.asked(method)) - 1]

    node.answers = ByRequest(node.answers)
    code, out, _ = watchword("events", "tail", "--follow", "--lines", "0", "--json")
    assert code == 0
    printed = [json.loads(line) for line in out.splitlines()]
    assert [(each["kind"], each.get("user_id")) for each in printed] == [
        ("gap", None),
        ("verify", None),
        ("verify", "bob"),
    ]
    assert (node.asked("Read")[-1].follow, node.asked("Read")[-1].since_ms) == (True, nameless.at_ms)


@pytest.mark.usefixtures("_short_timeout")
def test_tail_ends_with_the_error_of_the_last_node(watchword: Run, node: FakeNode) -> None:
    node.answers["Read"] = [CallError(ErrorKind.STOPPING)]
    code, _, err = watchword("events", "tail", "--follow", "--json")
    assert (code, json.loads(err)["error"]) == (3, "STOPPING")


def test_search_sends_all_options(watchword: Run, node: FakeNode) -> None:
    node.answers["Read"] = list(ANSWER)
    options = ["--user", "alice", "--kind", "verify", "--kind", "user_locked", "--decision", "REJECT"]
    options += ["--reason", "wrong", "--client", "vpn", "--application", "a", "--request-id", "r", "--subject", "s"]
    options += ["--token", "t", "--since", "2026-09-21", "--until", "2026-09-21T14:00+02:00", "--limit", "5"]
    code, out, _ = watchword("events", "search", *options, "--json")
    assert code == 0
    document = json.loads(out)
    assert [event["index"] for event in document["events"]] == [7, 8, 9]
    assert document["gaps"] == [{"kind": "gap", "from_index": 3, "to_index": 6}]
    (request,) = node.asked("Read")
    assert request == events.ReadEventsRequest(
        limit=5,
        whole_history=True,
        user_id="alice",
        kinds=["verify", "user_locked"],
        decision=authentication.DECISION_REJECT,
        reason=authentication.REASON_WRONG,
        client="vpn",
        application="a",
        by_request_id="r",
        subject="s",
        token_id="t",
        since_ms=1_789_948_800_000,
        until_ms=1_789_992_000_000,
    )


def test_addresses_and_changed_fields_are_shown_and_searched(watchword: Run, node: FakeNode) -> None:
    found = [
        events.AuditEvent(index=7, kind="verify", user_id="alice", address="203.0.113.7", node="node-1", chain="5c"),
        events.AuditEvent(index=8, kind="user_changed", user_id="alice", changed=["mail", "phone"]),
    ]
    node.answers["Read"] = [events.ReadEventsResponse(events=found)]
    assert watchword("events", "tail")[1].splitlines() == [
        "1970-01-01 00:00:00Z 7 verify alice from 203.0.113.7",
        "1970-01-01 00:00:00Z 8 user_changed alice mail,phone",
    ]
    node.answers["Read"] = [events.ReadEventsResponse(events=found[:1])]
    (shown,) = json.loads(watchword("events", "search", "--address", "203.0.113.7", "--json")[1])["events"]
    assert (shown["address"], shown["node"], shown["chain"]) == ("203.0.113.7", "node-1", "5c")
    assert node.asked("Read")[-1].address == "203.0.113.7"


def test_search_prints_a_table(watchword: Run, node: FakeNode) -> None:
    node.answers["Read"] = list(ANSWER)
    code, out, err = watchword("events", "search")
    assert code == 0
    assert out.splitlines()[0].split("\t")[:3] == ["TIME", "INDEX", "KIND"]
    assert "alice" in out
    assert "entries 3 to 6" in err


def test_a_narrow_table_names_the_application_of_a_sign_in() -> None:
    event = events.AuditEvent(client="service/api+console+entra+oidc+plugins+portal", application="Team Wiki")
    assert trail.short_row(trail.build_event_document(event))[-1] == "api+…"
    event.decision = SIGN_IN.decision
    assert trail.short_row(trail.build_event_document(event))[-1] == "Team Wiki"


def test_search_keeps_an_event_on_one_line_of_80_characters(
    watchword: Run, node: FakeNode, monkeypatch: pytest.MonkeyPatch
) -> None:
    joined = events.AuditEvent(index=7, at_ms=0, kind="member_added", subject="ab" * 16, client=f"join/{'cd' * 16}")
    refused = events.AuditEvent(
        index=8, at_ms=0, kind="verify", user_id="anna@example.org", client="client/radius", reason=SIGN_IN.reason
    )
    node.answers["Read"] = [events.ReadEventsResponse(events=[joined, refused])]
    monkeypatch.setenv("COLUMNS", "80")
    for module in (output, trail):
        monkeypatch.setattr(module, "is_terminal", lambda: True)
    _, out, _ = watchword("events", "search")
    assert len(out.splitlines()) == 3, out
    assert "abababab…" in out
    assert "ab" * 16 in watchword("events", "search", "--wide")[1]


@pytest.mark.parametrize(
    "options", [["--reason", "NONSENSE"], ["--since", "yesterday"], ["--decision", "maybe"], ["--limit", "0"]]
)
def test_search_refuses_invalid_options(watchword: Run, node: FakeNode, options: list[str]) -> None:
    code, out, err = watchword("events", "search", *options)
    assert (code, out) == (2, "")
    assert err.count("\n") == 1
    assert node.asked("Read") == []


def test_another_node_is_asked_if_one_does_not_answer(
    fake_cluster: FakeCluster, watchword: Run, node: FakeNode, monkeypatch: pytest.MonkeyPatch
) -> None:
    (other,) = fake_cluster.start(1)
    monkeypatch.setenv("WATCHWORD_PROFILE", str(fake_cluster.profile_path()))
    node.stop()
    other.answers["Read"] = list(ANSWER)
    code, out, _ = watchword("events", "tail")
    assert code == 0
    assert "alice" in out


def test_a_client_without_the_role_is_refused(watchword: Run, node: FakeNode) -> None:
    node.answers["Read"] = [CallError(ErrorKind.ROLES_CHANGED)]
    assert watchword("events", "tail")[0] == 2


# verify


@pytest.fixture
def directory(tmp_path: Path) -> Path:
    """A trail of three files."""
    path = tmp_path / "events"
    trail = open_trail(RealFiles(), str(path))
    for index in range(2, 5):
        trail.append(lines_of(index, NOW_MS, [sign_in(), locked()], PSEUDONYMS.pseudonym_of, PREFIX))
        trail.rotate()
    trail.close()
    return path


def test_an_intact_trail_passes(watchword: Run, directory: Path) -> None:
    code, out, _ = watchword("events", "verify", str(directory))
    assert (code, out) == (0, "intact: 10 lines in 4 files, up to entry 4\n")
    files = sorted(str(path) for path in directory.iterdir())
    code, out, _ = watchword("events", "verify", *files[1:], "--json")
    assert code == 0
    assert json.loads(out) == {
        "intact": True,
        "files": 3,
        "lines": 7,
        "first_file": 2,
        "last_index": 4,
        "findings": [],
    }


def test_a_changed_line_is_named_with_its_file_and_exits_1(watchword: Run, directory: Path) -> None:
    path = directory / "events-00000002.jsonl"
    path.write_bytes(path.read_bytes().replace(b"ACCEPT", b"REJECT", 1))
    code, out, _ = watchword("events", "verify", str(directory))
    assert code == 1
    assert out == f"{path}, line 2 was changed, or does not follow the line before it\n"
    code, out, _ = watchword("events", "verify", str(path), "--json")
    assert code == 1
    assert [(each["line"], Path(each["file"]).name) for each in json.loads(out)["findings"]] == [(2, path.name)]


@pytest.mark.parametrize("users", [("alice", "bob", "alice"), ("alice", "alice")], ids=["changed", "cut"])
def test_a_chain_value_from_elsewhere_reveals_a_rewritten_trail(
    watchword: Run, tmp_path: Path, users: tuple[str, ...]
) -> None:
    def write(name: str, users: tuple[str, ...]) -> str:
        trail = open_trail(RealFiles(), str(tmp_path / name))
        for index, user in enumerate(users, 2):
            trail.append(lines_of(index, NOW_MS, [sign_in(user)], PSEUDONYMS.pseudonym_of, PREFIX))
        trail.close()
        return trail.chain.hex()

    head = write("original", ("alice",) * 3)
    write("continued", ("alice",) * 5)
    write("rewritten", users)
    assert watchword("events", "verify", str(tmp_path / "continued"), "--chain", head)[0] == 0
    assert watchword("events", "verify", str(tmp_path / "rewritten"))[0] == 0
    code, out, _ = watchword("events", "verify", str(tmp_path / "rewritten"), "--chain", head)
    assert code == 1, "the rewritten trail passes"
    assert f"has the chain value {head}" in out
    assert watchword("events", "verify", str(tmp_path / "continued"), "--chain", head[:-1])[0] == 2


def test_a_missing_file_is_named(watchword: Run, directory: Path) -> None:
    (directory / "events-00000002.jsonl").unlink()
    code, out, _ = watchword("events", "verify", str(directory))
    assert code == 1
    assert "file 2 is missing before it" in out


@pytest.mark.parametrize("name", ["not-there", "."])
def test_nothing_to_verify_is_wrong_use(watchword: Run, tmp_path: Path, name: str) -> None:
    code, _, err = watchword("events", "verify", str(tmp_path / name))
    assert code == 2
    assert err.count("\n") == 1


@pytest.mark.parametrize(
    ("recorded", "shown"),
    [
        ("oath_pin=1", "oath_pin=required"),
        ("oath_pin=0", "oath_pin=off"),
        ("pin_no_phone=0", "pin_no_phone=off"),
        ("pin_no_phone=1", "pin_no_phone=on"),
        ("lockout_failures=10", "lockout_failures=10"),
        ("oath_pin=7", "oath_pin=7"),
        ("of_a_newer_release=1", "of_a_newer_release=1"),
    ],
)
def test_a_setting_is_shown_and_searched_as_it_was_set(
    watchword: Run, node: FakeNode, recorded: str, shown: str
) -> None:
    node.answers["Read"] = [
        events.ReadEventsResponse(events=[events.AuditEvent(index=9, kind="settings_changed", subject=recorded)])
    ]
    _, out, _ = watchword("events", "search", "--subject", shown, "--json")
    assert json.loads(out)["events"][0]["subject"] == shown
    (request,) = node.asked("Read")
    assert request.subject == recorded


def test_other_subjects_stay_unchanged(watchword: Run, node: FakeNode) -> None:
    node.answers["Read"] = [
        events.ReadEventsResponse(events=[events.AuditEvent(index=9, kind="client_added", subject="oath_pin=1")])
    ]
    _, out, _ = watchword("events", "tail")
    assert "oath_pin=1" in out


@pytest.mark.parametrize("user", ["anna.berg@example.org", "anna-katharina.berg-lindqvist@sales.corp.example.org"])
def test_no_word_is_split_at_80_columns(
    watchword: Run, node: FakeNode, monkeypatch: pytest.MonkeyPatch, user: str
) -> None:
    words = {"kind": "challenge_refused", "user_id": user, "address": "203.0.113.177", "application": "intranet"}
    node.answers["Read"] = [
        events.ReadEventsResponse(events=[events.AuditEvent(decision=SIGN_IN.decision, reason=SIGN_IN.reason, **words)])
    ]
    for module in (output, trail):
        monkeypatch.setattr(module, "is_terminal", lambda: True)
    monkeypatch.setenv("COLUMNS", "80")
    shown = watchword("events", "search")[1].replace(output.BOLD, "").replace(output.NORMAL, "")
    assert all(each in shown for each in words.values()), shown
    assert max(map(len, shown.splitlines())) <= 80
