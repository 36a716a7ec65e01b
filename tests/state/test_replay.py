"""The same log gives the same state on another node, in another process, and with a snapshot at any point."""

import hashlib
import os
import subprocess
import sys
from pathlib import Path
from typing import NamedTuple

import msgspec
import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from cluster.state.apply import State
from cluster.state.core.codec import pack, pack_group
from cluster.state.core.commands import Barrier, Command
from cluster.state.core.records import Role
from cluster.state.core.results import Decision, Result
from cluster.state.invariants import find_violations
from cluster.state.settings.commands import SetSettings
from cluster.state.sign_in.commands import (
    ChangePin,
    IssueBypass,
    IssueRecoveryCodes,
    PinGenerated,
    PinSplit,
    PutContinuation,
    SetPin,
    TakeContinuation,
    Verify,
    VerifyPin,
)
from cluster.state.sign_in.records import PinHash
from cluster.state.tokens.commands import (
    AddToken,
    AssignToken,
    ConfirmToken,
    DeleteToken,
    DisableToken,
    EnableToken,
    PutToken,
    ResyncToken,
    UnassignToken,
)
from cluster.state.tokens.records import TokenType
from cluster.state.users.commands import AddUser, DeleteUser, DisableUser, EnableUser, UnlockUser
from factors.otp import Algorithm, Otp, code_at
from factors.recovery import RECOVERY_CODES, draw, fingerprint
from tests.support.state.fixtures import CLUSTER_ID, START_MS, STRANGER, new_state, reloaded, settings_with

CLIENTS = [f"watchword://{CLUSTER_ID}/client/{name}" for name in ("a", "b")]
USERS = ["anna", "ben", "jürgen"]
LETTERED = draw(b"seed", RECOVERY_CODES)
SECRETS = [b"12345678901234567890", b"abcdefghijklmnopqrst"]
# The ids of tokens that are made with the bytes in GENERATED.
TOKENS = ["ab" + "a" * 14, "ae" + "a" * 14, "nothing"]
GENERATED = [
    b"\0\x40" + bytes(8),
    b"\1\0" + bytes(8),
    *(
        msgspec.msgpack.encode(PinGenerated(version, PinHash(salt, bytes(32), 8, 1, 1), recent))
        for version, salt, recent in ((b"", b"a", False), (b"a", b"b", False), (b"b", b"a", False), (b"a", b"c", True))
    ),
    *(bytes(16) + b"".join(fingerprint(code, bytes(16)) for code in LETTERED[:count]) for count in (1, RECOVERY_CODES)),
]
# Short times and low limits, so that a log of a few dozen entries reaches all of them.
SETTINGS = settings_with(
    lockout_failures=3, lockout_window_ms=60_000, lockout_duration_ms=90_000, tokens_per_user_max=2
)


class Entry(NamedTuple):
    wait_ms: int
    payloads: list[bytes]


def codes() -> st.SearchStrategy[str]:
    """Codes of either secret that are often right, as counters or as steps near the start."""
    start = START_MS // 30_000
    positions = st.integers(0, 12) | st.integers(start - 3, start + 12)
    otps = st.builds(Otp, st.sampled_from(SECRETS), st.just(Algorithm.SHA1), st.just(6))
    return st.builds(code_at, otps, positions) | st.sampled_from(["", "000000", "x"])


lettered = st.sampled_from(LETTERED)


def ways() -> st.SearchStrategy[tuple[PinSplit, ...]]:
    """Splits of a passcode, often with the right PIN and a code that may be right."""
    read = st.builds(PinSplit, st.sampled_from([0, 6, 6, 8]), st.sampled_from([True, True, False]), codes() | lettered)
    return st.lists(read, max_size=2).map(tuple)


users = st.sampled_from(USERS)
tokens = st.sampled_from(TOKENS)
serials = st.sampled_from(["1", "2"])
commands: st.SearchStrategy[Command] = st.one_of(
    st.builds(Verify, users, codes(), st.sampled_from(["", "", "", *TOKENS]), st.just("vpn"), st.just("192.0.2.1")),
    st.builds(Verify, users, codes() | lettered),
    st.builds(AddUser, users),
    st.builds(AddUser, users),
    st.one_of(*(st.builds(kind, users) for kind in (EnableUser, DisableUser, UnlockUser, DeleteUser))),
    st.builds(
        AddToken,
        users,
        st.just(TokenType.TOTP),
        secret=st.sampled_from(SECRETS),
        pending=st.booleans(),
    ),
    st.builds(AddToken, users, st.just(TokenType.HOTP), period_s=st.just(0), secret=st.sampled_from(SECRETS)),
    st.builds(
        PutToken,
        st.just("") | users,
        st.just(TokenType.HOTP),
        period_s=st.just(0),
        secret=st.sampled_from(SECRETS),
        serial=serials,
    ),
    st.builds(AssignToken, serials, users),
    st.builds(UnassignToken, serials),
    st.builds(ConfirmToken, tokens, codes()),
    st.builds(ResyncToken, tokens, codes(), codes()),
    st.one_of(*(st.builds(kind, tokens) for kind in (EnableToken, DisableToken, DeleteToken))),
    st.builds(VerifyPin, users, ways(), st.sampled_from(["", "", *TOKENS])),
    st.builds(ChangePin, users, ways()),
    st.builds(SetPin, users, st.booleans()),
    st.builds(IssueRecoveryCodes, users),
    st.builds(IssueBypass, users, st.sampled_from([10, 60]), st.just("lost")),
    st.builds(SetSettings, st.tuples(st.tuples(st.just("oath_pin"), st.integers(0, 2)))),
    st.builds(PutContinuation, users, st.binary(max_size=2), st.sampled_from([0, 1_000, 60_000, 90_000])),
    st.builds(TakeContinuation, st.binary(max_size=32)),
    st.just(Barrier()),
)
packed = st.builds(
    lambda command, client, number, generated: pack(
        command, request_id=f"r{number}", client=client, generated=generated
    ),
    commands,
    st.sampled_from([*CLIENTS, *CLIENTS, STRANGER]),
    st.integers(0, 30),
    st.sampled_from(GENERATED),
)
payloads = st.lists(packed, max_size=5).map(pack_group) | st.binary(max_size=4)
waits_ms = st.sampled_from([0, 0, 1, 1_000, 5_000, 30_000, 70_000, 100_000])
entries = st.builds(Entry, waits_ms, st.lists(payloads, max_size=3))


def fresh() -> State:
    return new_state(SETTINGS, {client: sorted(set(Role) - {Role.PROGRAM}) for client in CLIENTS})


def apply(state: State, log: list[Entry], now_ms: int) -> tuple[list[list[list[Result]]], int]:
    results = []
    for wait_ms, groups in log:
        now_ms += wait_ms
        results.append(state.apply(state.position.index + 1, 1, now_ms, groups))
    return results, now_ms


@settings(max_examples=100)
@given(st.lists(entries, max_size=25), st.integers(0, 25))
def test_a_log_split_by_a_snapshot_anywhere_gives_the_same(log: list[Entry], at: int) -> None:
    whole = fresh()
    expected, _ = apply(whole, log, START_MS)
    first = fresh()
    head, now_ms = apply(first, log[:at], START_MS)
    second = reloaded(first)
    tail, _ = apply(second, log[at:], now_ms)
    assert head + tail == expected
    assert second.position == whole.position
    assert list(find_violations(whole)) == []
    records = list(whole.records())
    assert list(second.records()) == records
    places = [(table, key) for table, key, _ in records]
    assert places == sorted(set(places))


@settings(max_examples=30)
@given(st.lists(entries, max_size=25))
def test_snapshots_on_the_way_change_nothing(log: list[Entry]) -> None:
    """Snapshots share their pieces with the tables, and neither must see the other's changes."""
    plain, watched = fresh(), fresh()
    apply(plain, log, START_MS)
    now_ms, kept = START_MS, []
    for entry in log:
        _, now_ms = apply(watched, [entry], now_ms)
        kept.append((watched.snapshot(), list(watched.records())))
    assert watched.running_digest == plain.running_digest
    assert list(watched.records()) == list(plain.records())
    assert all(list(snapshot.records()) == records for snapshot, records in kept)


@settings(max_examples=100)
@given(st.lists(st.tuples(waits_ms, users, codes(), st.integers(0, 40)), max_size=60))
def test_no_code_is_accepted_twice_whatever_comes(attempts: list[tuple[int, str, str, int]]) -> None:
    """Each user has a TOTP and an HOTP token. Only a repeated request may be accepted again."""
    state, now_ms = fresh(), START_MS
    enrolled = [
        pack(command, request_id=f"{user}-{place}", client=CLIENTS[0], generated=user.encode()[:2] + bytes([place] * 8))
        for user in USERS
        for place, command in enumerate(
            (
                AddUser(user),
                AddToken(user, TokenType.TOTP, secret=SECRETS[0]),
                AddToken(user, TokenType.HOTP, period_s=0, secret=SECRETS[1]),
            )
        )
    ]
    state.apply(2, 1, now_ms, [pack_group(enrolled)])
    accepted: dict[tuple[str, str], str] = {}
    for wait_ms, user, code, number in attempts:
        now_ms += wait_ms
        request_id = f"v{number}"
        command = pack(Verify(user, code), request_id=request_id, client=CLIENTS[0])
        ((result,),) = state.apply(state.position.index + 1, 1, now_ms, [pack_group([command])])
        if result.decision is Decision.ACCEPT and result.events:
            assert (user, code) not in accepted, "a second acceptance that is no retry"
            accepted[user, code] = request_id
        elif result.decision is Decision.ACCEPT:
            assert accepted[user, code] == request_id


SCRIPT = """
import sys
sys.path.insert(0, sys.argv[1])
from tests.state.test_replay import fixed_log_digest
print(fixed_log_digest())
"""


def fixed_log_digest() -> str:
    """The digest of a log with many users, clients and tokens, and of the records that it leaves."""
    clients = [f"watchword://{CLUSTER_ID}/client/{number}" for number in range(10)]
    state = new_state(roles={client: sorted(Role, reverse=True) for client in clients})
    for number in range(60):
        user = f"user-{number * 7919 % 60}"
        group = [
            pack(command, request_id=f"{number}-{place}", client=clients[number % 10], generated=bytes([number] * 30))
            for place, command in enumerate(
                (AddUser(user), AddToken(user, TokenType.TOTP), Verify(user, "000000"), DisableUser(f"user-{number}"))
            )
        ]
        state.apply(state.position.index + 1, 1, START_MS + number * 1_000, [pack_group(group)])
    records = hashlib.sha256(repr(list(state.records())).encode())
    return state.running_digest.hex() + records.hexdigest()


@pytest.mark.parametrize("seed", ["0", "4242"])
def test_another_process_with_another_hash_seed_gives_the_same(seed: str) -> None:
    root = Path(__file__).resolve().parent.parent.parent
    done = subprocess.run(
        [sys.executable, "-c", SCRIPT, str(root)],
        env={**os.environ, "PYTHONHASHSEED": seed},
        capture_output=True,
        text=True,
        check=True,
        timeout=60,
    )
    assert done.stdout.strip() == fixed_log_digest()
