"""Sign-ins as a person at a VPN's prompt sees them, with a substitute for the cluster."""

from pathlib import Path

import pytest

from tests.radius.dialog import rounds
from tests.support.radius.asking import ACCEPT, CHALLENGE, REJECT, STATE, Gateway, access_request
from tests.support.radius.in_process import UNAVAILABLE, FakeCluster, client, serving
from watchword import errors
from watchword.verification import Verification

PIN_DUE = Verification(accepted=True, reason="", advice="CHANGE_PIN", token_id="")
PASSCODE, NEXT = "2468 755224", "287082"


async def test_a_passcode_in_the_password_field(tmp_path: Path) -> None:
    cluster = FakeCluster(codes={PASSCODE})
    async with serving(tmp_path, client('application = "VPN"'), cluster) as running:
        packet = access_request("alice", PASSCODE)
        packet[31] = [b"192.0.2.7"]
        with Gateway() as gateway:
            assert (await gateway.ask(packet, running.port)).code == ACCEPT
        assert cluster.asked == [("alice", PASSCODE, "VPN", "192.0.2.7")]
        assert await rounds(running.port, "alice", PASSCODE) == [(REJECT, "")]
    assert PASSCODE not in running.log.getvalue()
    assert "alice" not in running.log.getvalue()


async def test_a_group_has_attributes_of_its_own(tmp_path: Path) -> None:
    """Also after a change of the PIN."""
    options = client(
        'attributes = { Class = "staff", Filter-Id = "all" }', 'groups = { Admins = { Class = "admins" } }'
    )
    for advice, typed in (("", ()), ("CHANGE_PIN", ("1357", "1357", NEXT))):
        accepted = Verification(accepted=True, reason="", advice=advice, token_id="", group="Admins")
        async with serving(tmp_path, options, FakeCluster(codes={PASSCODE, NEXT}, accepted=accepted)) as running:
            state = None
            with Gateway() as gateway:
                for line in (PASSCODE, *typed):
                    answer = await gateway.sign_in(running.port, "alice", line, state)
                    state = answer.get(STATE, [None])[0]
        assert (answer[25], answer[11]) == ([b"admins"], [b"all"])


async def test_a_code_by_challenge_where_the_gateway_checks_passwords(tmp_path: Path) -> None:
    async with serving(tmp_path, client('password = "ignored"'), FakeCluster(codes={"755224"})) as running:
        seen = await rounds(running.port, "alice", "whatever", "755224")
        assert seen == [(CHALLENGE, "Code from your authenticator:"), (ACCEPT, "")]
        assert await rounds(running.port, "alice", "whatever", "755224") == [seen[0], (REJECT, "")]


async def test_a_pin_that_is_due_is_changed_by_challenges(tmp_path: Path) -> None:
    cluster = FakeCluster(codes={PASSCODE, NEXT}, accepted=PIN_DUE)
    async with serving(tmp_path, client(), cluster) as running:
        seen = await rounds(running.port, "alice", PASSCODE, "1357", "1358", "13-57", "1357", NEXT)
    assert [code for code, _ in seen] == [CHALLENGE] * 5 + [ACCEPT]
    assert "don't match" in seen[2][1]
    assert cluster.asked[-1] == ("alice", "2468", NEXT, "1357")


@pytest.mark.parametrize(
    "refusal",
    [
        errors.InvalidArgument("too short", field="new_pin"),
        errors.FailedPrecondition("it was in use before", reason="PIN_USED_BEFORE"),
    ],
)
async def test_a_pin_that_is_not_allowed_is_asked_for_again(tmp_path: Path, refusal: errors.WatchwordError) -> None:
    cluster = FakeCluster(codes={PASSCODE, NEXT}, accepted=PIN_DUE, pin_fails=refusal)
    async with serving(tmp_path, client(), cluster) as running:
        seen = await rounds(running.port, "alice", PASSCODE, "1111", "1111", NEXT)
        assert seen[-1] == (CHALLENGE, "This PIN is not allowed, or you have used it before. New PIN:")


async def test_a_wrong_next_code_is_rejected(tmp_path: Path) -> None:
    async with serving(tmp_path, client(), FakeCluster(codes={PASSCODE}, accepted=PIN_DUE)) as running:
        assert (await rounds(running.port, "alice", PASSCODE, "1357", "1357", "000000"))[-1] == (REJECT, "")


async def test_a_due_pin_is_accepted_for_gateways_without_challenges(tmp_path: Path) -> None:
    cluster = FakeCluster(codes={PASSCODE}, accepted=PIN_DUE)
    async with serving(tmp_path, client("change_pin = false"), cluster) as running:
        assert await rounds(running.port, "alice", PASSCODE) == [(ACCEPT, "")]


async def test_a_state_is_worth_nothing_without_a_code(tmp_path: Path) -> None:
    """A State that is sent again, with another user name, or changed."""
    async with serving(tmp_path, client('password = "ignored"'), FakeCluster(codes={"755224"})) as running:
        with Gateway() as gateway:
            state = (await gateway.sign_in(running.port, "alice", "x"))[STATE][0]
            assert (await gateway.sign_in(running.port, "mallory", "755224", state)).code == REJECT
            changed = state[:-1] + bytes([state[-1] ^ 1])
            assert (await gateway.sign_in(running.port, "alice", "755224", changed)).code == REJECT
            assert running.cluster.asked == []
            assert (await gateway.sign_in(running.port, "alice", "755224", state)).code == ACCEPT
            assert (await gateway.sign_in(running.port, "alice", "755224", state)).code == REJECT


async def test_nobody_is_accepted_while_the_cluster_is_unavailable(tmp_path: Path) -> None:
    cluster = FakeCluster(codes={PASSCODE}, fails=UNAVAILABLE)
    async with serving(tmp_path, client('on_unavailable = "reject"'), cluster) as running:
        assert await rounds(running.port, "alice", PASSCODE) == [(REJECT, "")]
    assert "NO_QUORUM" in running.log.getvalue()


async def test_no_answer_without_the_cluster_and_then_the_answer(tmp_path: Path) -> None:
    """The gateway then repeats the packet, or asks another server."""
    cluster = FakeCluster(codes={PASSCODE}, hangs=True)
    async with serving(tmp_path, client("timeout_s = 0.05"), cluster) as running:
        packet = access_request("alice", PASSCODE)
        with Gateway() as gateway:
            await gateway.send(packet.RequestPacket(), running.port)
            while "not_answered" not in running.log.getvalue():
                await gateway.pause()
            cluster.hangs = False
            assert (await gateway.ask(packet, running.port)).code == ACCEPT


@pytest.mark.parametrize("error", [errors.NotAllowed("no role"), errors.Unexpected("a defect")])
async def test_an_unexpected_refusal_is_logged_and_not_answered(tmp_path: Path, error: errors.WatchwordError) -> None:
    async with serving(tmp_path, client(), FakeCluster(fails=error)) as running:
        with Gateway() as gateway:
            await gateway.send(access_request("alice", PASSCODE).RequestPacket(), running.port)
            while "not_answered" not in running.log.getvalue():
                await gateway.pause()
    assert error.reason in running.log.getvalue()
