"""No State has a zero byte, at which some gateways cut it. A State that is refused has its cause in the log."""

import asyncio
import hmac
import json
import subprocess
import sys
import time

import pytest
from hypothesis import given
from hypothesis import strategies as st

from frontends.radius import eap
from frontends.radius.eap import GTC, IDENTITY, MS_CHAP, NAK, EapSignIn
from frontends.radius.large_state_sealer import LargeStateSealer
from frontends.radius.state import Expired, Progress, StateSealer
from frontends.sign_in.steps import Stage
from tests.radius.eap import eap_request
from tests.released.releases import PREVIOUS, old_program
from tests.support.radius.asking import REJECT, SECRET, STATE, Gateway
from tests.support.radius.in_process import FakeCluster, client, serving
from watchword.first_factor_calls import ChangeProof

KEY = b"k" * 32
EAP_MESSAGE = 79
EXPIRED = Expired("old password", ChangeProof("account"))
OPENED_BY_A_RELEASE = """
import sys
sys.path.insert(0, sys.argv[1])
from frontends.radius import state
assert state.__file__.startswith(sys.argv[1])
for line in sys.stdin:
    print(type(state.StateSealer(b"k" * 32, 120).open(bytes.fromhex(line), "vpn", "alice")).__name__)
"""


def states():
    return LargeStateSealer(FakeCluster(), StateSealer(KEY, 120), 120)


@given(st.sampled_from(Stage), st.integers(0, 400), st.sampled_from([None, EXPIRED]))
def test_no_state_of_a_prompt_has_a_zero_byte(stage, size, expired):
    """Forwarding uses the same sealer. The larger sizes and an expired password need the cluster's storage."""

    async def check():
        sealer, progress = states(), Progress(stage, bytes(size), expired=expired)
        state = await sealer.seal(progress, "vpn", "alice", "alice")
        assert 0 not in state, "a zero byte"
        assert await sealer.open(state, "vpn", "alice") == progress

    asyncio.run(check())


@given(st.sampled_from([GTC, MS_CHAP]), st.binary(min_size=16, max_size=16), st.sampled_from([b"", bytes(50)]))
def test_no_state_of_eap_has_a_zero_byte(kind, challenge, response):
    sign_in = EapSignIn(None, KEY, 120, "Password:")
    state = sign_in._seal_step(eap._Step(0, kind, challenge, response, "request"), b"vpn")
    assert 0 not in state + eap.BEFORE_IDENTITY, "a zero byte"
    assert sign_in._unseal_step(state, b"vpn").challenge == challenge


async def test_the_previous_release_opens_these_states(tmp_path):
    sealed = [await states().seal(Progress(Stage.CODE, bytes(size)), "vpn", "alice", "alice") for size in (0, 400)]
    folder = (await asyncio.to_thread(old_program, PREVIOUS, tmp_path / "release"))[-1]
    command, lines = [sys.executable, "-P", "-c", OPENED_BY_A_RELEASE, folder], "\n".join(map(bytes.hex, sealed))
    done = await asyncio.to_thread(subprocess.run, command, input=lines, capture_output=True, text=True)
    assert done.stdout.split() == ["Progress", "SplitProgress"], done.stderr


def causes_in(log):
    lines = map(json.loads, log.getvalue().splitlines())
    return [each["why"] for each in lines if each.get("because") == "state_refused"]


def let_states_expire(monkeypatch):
    later_s = time.time() + 3600
    monkeypatch.setattr(eap, "time", type("Clock", (), {"time": lambda: later_s}))
    opened = StateSealer.open

    def open_later(self, *arguments):
        return opened(StateSealer(self._state_key, 120, lambda: later_s), *arguments)

    monkeypatch.setattr(StateSealer, "open", open_later)


async def test_the_log_tells_a_late_answer_from_a_changed_state(tmp_path, monkeypatch):
    async with serving(tmp_path, client('password = "ignored"')) as running:
        with Gateway() as gateway:
            state = (await gateway.sign_in(running.port, "alice", "x"))[STATE][0]
            assert (await gateway.sign_in(running.port, "alice", "1", state[:20])).code == REJECT
            let_states_expire(monkeypatch)
            assert (await gateway.sign_in(running.port, "alice", "1", state)).code == REJECT
    assert causes_in(running.log) == ["unrecognized", "too_late"]


@pytest.mark.parametrize("kind", [MS_CHAP, NAK, GTC])
async def test_eap_does_not_blame_the_method_for_a_refused_state(tmp_path, monkeypatch, kind):
    async with serving(tmp_path, client()) as running:
        with Gateway() as gateway:
            state = (await gateway.ask(eap_request(IDENTITY, b"alice"), running.port))[STATE][0]
            cut = await gateway.ask(eap_request(kind, bytes([GTC]), state[:20]), running.port)
            let_states_expire(monkeypatch)
            late = await gateway.ask(eap_request(kind, bytes([GTC]), state), running.port)
    assert [(each.code, each[EAP_MESSAGE][0][0]) for each in (cut, late)] == [(REJECT, eap.FAILURE)] * 2
    assert causes_in(running.log) == ["unrecognized", "too_late"]


async def test_a_late_answer_to_a_forwarded_prompt_is_called_late(tmp_path, monkeypatch):
    """Forwarding has a key of its own, so the ordinary sign-in would not recognize its State."""
    forward = '[forward]\nservers = ["127.0.0.1:1"]\nsecret = "file:secret"\n'
    key = hmac.digest(SECRET.encode(), b"watchword radius forwarding 1", "sha256")
    state = StateSealer(key, 120).seal(Progress(Stage.UPSTREAM), "vpn", "alice")
    let_states_expire(monkeypatch)
    async with serving(tmp_path, client() + forward) as running:
        with Gateway() as gateway:
            assert (await gateway.sign_in(running.port, "alice", "1", state)).code == REJECT
    assert causes_in(running.log) == ["too_late"]
