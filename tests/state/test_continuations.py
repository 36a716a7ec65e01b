"""Data that front ends store for sign-ins in progress: its limits, and who can read it."""

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from bench.endurance import A_SECOND, MIX
from cluster.state.core.records import Role
from cluster.state.core.results import Code, Result
from cluster.state.core.shares import is_within_share
from cluster.state.sign_in import continuations
from cluster.state.sign_in.commands import PutContinuation, TakeContinuation
from cluster.state.sign_in.continuations import CONTENTS_BYTES_MAX, OF_USER_MAX, TTL_MS_MAX, continuation_of
from cluster.state.sign_in.records import CONTINUATIONS
from frontends.oidc import codes as oidc_codes
from frontends.radius import shared_answers
from frontends.sign_in import questions
from tests.support.state.fixtures import CLUSTER_ID, FRONTEND, OPERATOR, Driver, new_state, reloaded
from tests.support.state.restored import restore

OTHER = f"watchword://{CLUSTER_ID}/client/other"
MINUTE_MS = 60_000


def new_driver() -> Driver:
    return Driver(new_state(roles={client: [Role.FRONTEND] for client in (FRONTEND, OTHER)}))


def put(driver: Driver, user: str = "alice", ttl_ms: int = 1_000, *, client: str = FRONTEND) -> Result:
    return driver.run(PutContinuation(user, b"sealed", ttl_ms), client=client)


def test_only_the_client_that_stored_data_can_read_it() -> None:
    driver = new_driver()
    continuation_id = bytes.fromhex(put(driver).token_id)
    for state in (driver.state, reloaded(driver.state)):
        assert continuation_of(state, FRONTEND, continuation_id) == b"sealed"
        assert continuation_of(state, OTHER, continuation_id) is None
        assert continuation_of(state, FRONTEND, continuation_id[:-1]) is None
        assert continuation_of(state, FRONTEND, b"") is None


def test_a_repeated_request_stores_nothing_more() -> None:
    driver = new_driver()
    command = PutContinuation("alice", b"sealed", 1_000)
    first = driver.run(command, client=FRONTEND, request_id="r")
    assert driver.run(command, client=FRONTEND, request_id="r") == first
    assert driver.state.count(CONTINUATIONS) == 1


@given(st.lists(st.tuples(st.sampled_from([FRONTEND, OTHER]), st.integers(0, 3)), min_size=1, max_size=8))
def test_one_request_takes_data_however_often_it_is_repeated(requests: list[tuple[str, int]]) -> None:
    driver = new_driver()
    continuation_id = bytes.fromhex(put(driver).token_id)
    got = {}
    for client, number in requests:
        taken = driver.run(TakeContinuation(continuation_id), client=client, request_id=f"take-{number}").token_id
        found = continuation_of(driver.state, client, bytes.fromhex(taken))
        assert got.setdefault((client, number), found) == found
    first = next((request for request in requests if request[0] == FRONTEND), None)
    assert [request for request, found in got.items() if found] == ([first] if first else [])
    assert continuation_of(reloaded(driver.state), FRONTEND, continuation_id) == (None if first else b"sealed")


@pytest.mark.parametrize(
    ("size", "ttl_ms", "field"),
    [(0, 1, "contents"), (CONTENTS_BYTES_MAX + 1, 1, "contents"), (1, 0, "seconds"), (1, TTL_MS_MAX + 1, "seconds")],
)
def test_too_much_data_or_time_is_refused(size: int, ttl_ms: int, field: str) -> None:
    result = new_driver().run(PutContinuation("alice", bytes(size), ttl_ms), client=FRONTEND)
    assert (result.code, result.field) == (Code.INVALID_ARGUMENT, field)


def test_only_a_front_end_stores_data() -> None:
    assert put(Driver(), client=OPERATOR).code is Code.PERMISSION_DENIED


def test_one_front_end_cannot_use_up_the_room_of_others_at_version_8(monkeypatch: pytest.MonkeyPatch) -> None:
    """Other people can still sign in if somebody starts sign-ins under thousands of names and never answers."""
    monkeypatch.setattr(continuations, "LIMITS_BEFORE_SHARES", (5, 3))
    driver = Driver(new_state(roles={client: [Role.FRONTEND] for client in (FRONTEND, OTHER)}, command_version=8))
    kept = [put(driver, f"user-{number}", number * MINUTE_MS).token_id for number in range(1, 6)]
    there = [continuation_of(driver.state, FRONTEND, bytes.fromhex(each)) is not None for each in kept]
    assert there == [False] * 2 + [True] * 3
    codes = [put(driver, f"user-{number}", client=OTHER).code for number in range(3)]
    assert codes == [Code.OK] * 2 + [Code.FAILED_PRECONDITION]
    driver.pass_time(120)
    assert put(driver).code is Code.OK, "some are over"


def test_two_front_ends_leave_room_for_a_third(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(continuations, "CONTINUATIONS_MAX", 64)
    third = f"watchword://{CLUSTER_ID}/client/third"
    driver = Driver(new_state(roles={client: [Role.FRONTEND] for client in (FRONTEND, OTHER, third)}))
    kept = []
    for number in range(200):
        assert put(driver, f"user-{number}", TTL_MS_MAX, client=FRONTEND if number < 70 or number % 2 else OTHER).value
        if number >= 70 and number % 10 == 0:
            kept.append(bytes.fromhex(put(driver, f"user-{number}", client=third).token_id))
    assert sum(continuation_of(driver.state, third, each) is not None for each in kept) >= 8
    assert driver.state.count(CONTINUATIONS) < 64


@pytest.mark.parametrize(("flood_ms", "kept_ms"), [(300_000, 60_000), (60_000, 300_000)])
def test_a_flood_displaces_no_record_of_another_lifetime(
    monkeypatch: pytest.MonkeyPatch, flood_ms: int, kept_ms: int
) -> None:
    monkeypatch.setattr(continuations, "CONTINUATIONS_MAX", 40)
    driver = new_driver()
    for number in range(400):
        put(driver, f"user-{number}", flood_ms)
        if number % 50 == 0:
            kept = bytes.fromhex(put(driver, f"other-{number}", kept_ms).token_id)
        assert continuation_of(driver.state, FRONTEND, kept)
        driver.now_ms += 1_000


@pytest.mark.parametrize(("version", "kept"), [(7, 5), (8, 8)])
def test_the_larger_limits_begin_with_version_8(monkeypatch: pytest.MonkeyPatch, version: int, kept: int) -> None:
    assert continuations.EARLIER_LIMITS == (8_192, 4_096), "released logs depend on them"
    monkeypatch.setattr(continuations, "EARLIER_LIMITS", (5, 3))
    driver = Driver(new_state(roles={client: [Role.FRONTEND] for client in (FRONTEND, OTHER)}, command_version=version))
    for number in range(8):
        put(driver, f"user-{number}", client=FRONTEND if number < 4 else OTHER)
    assert driver.state.count(CONTINUATIONS) == kept, "the limits of another version apply"


def test_there_is_room_for_the_endurance_run() -> None:
    """A record stays until the end of the minute in which it expires."""
    seconds = {
        "password-and-code": (1, shared_answers.KEPT_S),
        "saml": (questions.VALID_S,),
        "oidc": (questions.VALID_S, oidc_codes.VALID_S),
    }
    needed = [A_SECOND * MIX[kind] / sum(MIX.values()) * sum(s + 60 for s in each) for kind, each in seconds.items()]
    assert is_within_share(int(max(needed)), int(sum(needed)), continuations.CONTINUATIONS_MAX)


def test_a_users_next_record_replaces_the_first() -> None:
    driver = new_driver()
    put(driver, "bob")
    kept = []
    for _ in range(OF_USER_MAX + 2):
        kept.append(bytes.fromhex(put(driver, ttl_ms=TTL_MS_MAX).token_id))
        driver.pass_time(20)
    there = [continuation_of(driver.state, FRONTEND, each) is not None for each in kept]
    assert there == [False] * 2 + [True] * OF_USER_MAX


def test_expired_records_go_with_any_entry_some_at_a_time(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(continuations, "FORGOTTEN_MAX", 3)
    driver = new_driver()
    for number in range(5):
        put(driver, f"user-{number}")
    driver.pass_time(120)
    left = []
    for _ in range(3):
        driver.entry()
        left.append(driver.state.count(CONTINUATIONS))
    assert left == [2, 0, 0]


def test_a_restore_drops_all_continuations() -> None:
    driver = new_driver()
    put(driver)
    assert restore(driver.state, driver.now_ms).driver.state.count(CONTINUATIONS) == 0


steps = st.tuples(
    st.sampled_from([0, 1, 700, 30_000, 61_000]),
    st.sampled_from([FRONTEND, OTHER]),
    st.sampled_from(["alice", "bob"]),
    st.sampled_from([1, 45_000, 60_000, TTL_MS_MAX]),
)


@settings(max_examples=60, deadline=None)
@given(st.lists(steps, max_size=60))
def test_a_record_stays_until_its_end_unless_it_is_replaced(
    taken: list[tuple[int, str, str, int]],
) -> None:
    driver = new_driver()
    kept: dict[tuple[str, str], list[tuple[int, bytes]]] = {}
    for wait_ms, client, user, ttl_ms in taken:
        driver.now_ms += wait_ms
        result = put(driver, user, ttl_ms, client=client)
        own = kept.setdefault((client, user), [])
        own.append((driver.now_ms + ttl_ms, bytes.fromhex(result.token_id)))
        for (owner, _), found in kept.items():
            there = [at for at, each in found if continuation_of(driver.state, owner, each)]
            due = [at for at, _ in found if at > driver.now_ms]
            assert len(there) <= OF_USER_MAX
            assert all(at // MINUTE_MS >= driver.now_ms // MINUTE_MS for at in there), "over for a minute"
            assert len(there) >= min(len(due), OF_USER_MAX)
        assert continuation_of(driver.state, client, own[-1][1]), "the latest is there"
