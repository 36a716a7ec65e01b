"""The State attribute of a challenge: which servers can open it, for which user and client, and for how long."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from frontends.pins import old_pin_of
from frontends.radius.errors import StateTooLarge
from frontends.radius.state import Progress, StateSealer, Unusable
from frontends.sign_in.steps import Stage

KEY = b"k" * 32


class Clock:
    now_s = 1_000_000.0

    def __call__(self) -> float:
        return self.now_s


def sealer(key: bytes = KEY, clock: Clock | None = None) -> StateSealer:
    return StateSealer(key, 120, clock or Clock())


@given(st.binary(max_size=150), st.text(max_size=10), st.sampled_from(Stage))
def test_another_server_opens_the_state(attributes: bytes, group: str, stage: Stage) -> None:
    progress = Progress(stage, attributes, group, "2468755224", "1357")
    assert sealer().open(sealer().seal(progress, "vpn", "alice"), "vpn", "alice") == progress


def test_a_state_is_encrypted_and_bound_to_user_and_client() -> None:
    state = sealer().seal(Progress(Stage.NEW_PIN, passcode="2468755224"), "vpn", "alice")
    assert b"2468" not in state
    assert sealer().open(state, "vpn", "mallory") is Unusable.UNRECOGNIZED
    assert sealer().open(state, "wifi", "alice") is Unusable.UNRECOGNIZED
    assert sealer(b"other" * 8).open(state, "vpn", "alice") is Unusable.UNRECOGNIZED
    for place in range(len(state)):
        changed = bytearray(state)
        changed[place] ^= 1
        assert sealer().open(bytes(changed), "vpn", "alice") is Unusable.UNRECOGNIZED


@given(st.binary(max_size=253))
def test_any_bytes_are_no_state(state: bytes) -> None:
    assert sealer().open(state, "vpn", "alice") is Unusable.UNRECOGNIZED


def test_a_state_expires() -> None:
    clock = Clock()
    state = sealer(clock=clock).seal(Progress(Stage.CODE), "vpn", "alice")
    clock.now_s += 119
    assert sealer(clock=clock).open(state, "vpn", "alice") == Progress(Stage.CODE)
    clock.now_s += 1
    assert sealer(clock=clock).open(state, "vpn", "alice") is Unusable.TOO_LATE


def test_a_state_that_is_too_large_is_an_error() -> None:
    sealer().seal(Progress(Stage.CODE, bytes(200)), "vpn", "alice")
    with pytest.raises(StateTooLarge):
        sealer().seal(Progress(Stage.CODE, bytes(254)), "vpn", "alice")


@pytest.mark.parametrize(
    ("passcode", "next_code", "pin"),
    [
        ("2468 755224", "287082", "2468"),
        ("2468-7552-2400", "2870 8211", "2468"),
        ("2468ABCD2345", "287082", "2468"),  # a recovery code, then a code
        ("2468755224", "ABCD2345", "2468"),  # a code, then a recovery code: most codes have six digits
        ("755224", "287082", ""),
        ("", "", ""),
    ],
)
def test_the_pin_before_a_code(passcode: str, next_code: str, pin: str) -> None:
    assert old_pin_of(passcode, next_code) == pin
