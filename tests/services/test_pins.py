"""PINs: sign-ins, changes, equal answers and equal work for right and wrong PINs, and wrong input."""

import asyncio
import secrets
import threading
from typing import Any

import grpc
import pytest

from cluster.services.core.state_gateway import StateGateway
from cluster.services.errors import CallError
from cluster.services.sign_in import hashing, sign_ins
from cluster.services.sign_in.hashing import HashPool
from cluster.state.core import codec
from cluster.state.core.results import Code, Reason, Result
from cluster.state.sign_in import attempts, long_locks
from cluster.state.sign_in import reads as sign_in_reads
from cluster.state.sign_in.commands import Verify, VerifyWithoutPassword
from cluster.state.sign_in.excused_failures import RETYPED_MS
from cluster.state.sign_in.records import PinHash
from cluster.state.users import reads as user_reads
from factors.passcode import Split
from factors.pin import Cost
from tests.services.pin_user import CHEAP, PIN, SECRET, alice, change, code, error_of, hashes, node, set_pin
from tests.services.stream_client import Stream
from tests.support.services.certificates import client_uri
from tests.support.services.direct_node import DirectNode
from tests.support.services.running_server import RunningServer, details_of, field_of, reason_of
from watchword.v1 import administration_pb2, administration_pb2_grpc, authentication_pb2_grpc, codes_pb2, settings_pb2
from watchword.v1.authentication_pb2 import (
    ADVICE_CHANGE_PIN,
    ADVICE_TRY_AGAIN,
    ADVICE_UNSPECIFIED,
    DECISION_ACCEPT,
    DECISION_REJECT,
    PROOF_CODE,
    ChangePinResponse,
    VerifyRequest,
    VerifyResponse,
)

__all__ = ["alice", "hashes", "node"]  # fixtures


async def verify(
    server: RunningServer, passcode: str, request_id: str, name: str = "frontend", **fields: Any
) -> VerifyResponse:
    stub = authentication_pb2_grpc.AuthenticationStub(server.channel(name))
    asked = {"request_id": request_id, "user_id": "alice", "passcode": passcode, **fields}
    answer: VerifyResponse = await stub.Verify(VerifyRequest(**asked), timeout=20)
    return answer


async def test_a_sign_in_needs_pin_and_code(server: RunningServer, alice: str) -> None:
    assert (await verify(server, PIN + code(0), "1")).decision == DECISION_ACCEPT
    assert (await verify(server, code(1), "2")).decision == DECISION_REJECT
    assert (await verify(server, PIN, "3")).decision == DECISION_REJECT
    answer = await verify(server, f"24-68 {code(1)}", "4")
    assert answer == VerifyResponse(decision=DECISION_ACCEPT, token_id=alice, method=PROOF_CODE)


async def test_a_repeated_passcode_with_a_pin_is_one_failure(
    server: RunningServer, node: DirectNode, alice: str
) -> None:
    stub = administration_pb2_grpc.AdministrationStub(server.channel("operator"))

    async def failures(*typed: str) -> int:
        for number in range(6):
            await verify(server, typed[number % len(typed)], f"{typed[0]}-{len(typed)}-{number}")
        user = (await stub.GetUser(administration_pb2.GetUserRequest(user_id="alice"))).user
        await stub.UnlockUser(
            administration_pb2.UnlockUserRequest(request_id=f"unlock-{typed[0]}-{len(typed)}", user_id="alice")
        )
        return 5 if user.lockout.locked else int(user.lockout.failures)

    assert (await verify(server, PIN + code(0), "accepted")).decision == DECISION_ACCEPT
    assert await failures(PIN + code(0)) == 0, "the answer may have been late"
    node.now_ms += RETYPED_MS
    assert await failures(code(0), PIN + code(0)) == 2
    assert await failures("1357" + code(1)) == 1, "a wrong PIN"
    assert await failures(code(1)) == 1, "no PIN"
    assert await failures("1357" + code(1), "1357" + code(2), "1358" + code(1)) == 3
    assert await failures(*(code(counter) for counter in range(1, 7))) == 5


async def test_a_wrong_pin_and_a_wrong_code_have_equal_answers(server: RunningServer, alice: str) -> None:
    rejections = [
        await verify(server, "1357" + code(0), "1"),
        await verify(server, PIN + code(40), "2"),
        await verify(server, PIN + code(0), "3", user_id="nobody"),
    ]
    assert {answer.SerializeToString() for answer in rejections} == {rejections[0].SerializeToString()}
    assert rejections[0] == VerifyResponse(decision=DECISION_REJECT, advice=ADVICE_TRY_AGAIN)


@pytest.mark.parametrize(
    "fields",
    [
        {"passcode": PIN + code(0)},
        {"passcode": "1357" + code(0)},
        {"passcode": code(0)},
        {"passcode": "x"},
        {"passcode": PIN + "ABCD2345"},
        {"passcode": PIN + code(0), "user_id": "nobody"},
        {"passcode": PIN + code(0), "user_id": "without"},
        {"passcode": PIN + code(0), "token_id": "another"},
    ],
)
async def test_every_attempt_costs_one_hash(
    server: RunningServer, alice: str, hashes: list[str], fields: dict[str, str]
) -> None:
    stub = administration_pb2_grpc.AdministrationStub(server.channel("operator"))
    await stub.AddUser(administration_pb2.AddUserRequest(request_id="without", user_id="without"))
    hashes.clear()
    await verify(server, request_id="r", **fields)
    assert len(hashes) == 1


@pytest.fixture
async def known(server: RunningServer, alice: str, hashes: list[str]) -> None:
    """The node remembers the PIN of alice."""
    assert (await verify(server, PIN + code(0), "known")).decision == DECISION_ACCEPT
    hashes.clear()


@pytest.mark.usefixtures("known")
async def test_a_node_hashes_a_right_pin_once(server: RunningServer, hashes: list[str]) -> None:
    assert (await verify(server, PIN + code(1), "next")).decision == DECISION_ACCEPT
    assert hashes == []


@pytest.mark.usefixtures("known")
@pytest.mark.parametrize("passcode", [PIN + "000000", "1357" + code(1), "1357000000", PIN + code(0)])
async def test_what_is_wrong_costs_one_hash_whichever_part_it_is(
    server: RunningServer, node: DirectNode, hashes: list[str], passcode: str
) -> None:
    assert (await verify(server, passcode, "wrong")).decision == DECISION_REJECT
    assert len(hashes) == 1
    node.hashes.waiting = 10_000
    assert reason_of(await error_of(verify(server, passcode, "refused"))) == "QUEUE_FULL"
    node.hashes.waiting = 0


@pytest.mark.usefixtures("known")
@pytest.mark.parametrize("guess", [PIN + "000000", "1357" + code(2)], ids=["code", "pin"])
async def test_a_full_queue_is_no_way_to_guess_without_being_counted(
    server: RunningServer, node: DirectNode, guess: str
) -> None:
    node.hashes.waiting = 10_000
    assert (await verify(server, PIN + code(1), "honest")).decision == DECISION_ACCEPT
    for passcode in (guess, PIN + code(2)):  # from the second one on, right and wrong look the same
        assert reason_of(await error_of(verify(server, passcode, passcode))) == "QUEUE_FULL"
        assert failures_of(node) == 1, "a free guess"
    node.hashes.waiting = 0
    assert (await verify(server, guess, guess)).decision == DECISION_REJECT
    assert failures_of(node) == 1, "a retry has counted"


def failures_of(node: DirectNode) -> int:
    return len(attempts.lockout_of(node.state, b"alice").failures_ms)


@pytest.mark.usefixtures("known")
async def test_a_guess_counts_before_its_delay_shows_that_it_is_wrong(
    server: RunningServer, node: DirectNode, monkeypatch: pytest.MonkeyPatch
) -> None:
    is_hashing = asyncio.Event()

    async def hang(*_: object) -> None:
        is_hashing.set()
        await asyncio.Future()

    monkeypatch.setattr(node.hashes, "run", hang)
    guess = asyncio.create_task(verify(server, "1357" + code(1), "guess"))
    await is_hashing.wait()
    guess.cancel()
    assert failures_of(node) == 1, "a free guess"


@pytest.mark.usefixtures("alice")
@pytest.mark.parametrize("kind", [Verify, VerifyWithoutPassword])
@pytest.mark.parametrize("passcode", [PIN + "000000", "1357" + code(3), code(3), "1357ABCD2345"])
async def test_a_passcode_counts_once_at_nodes_that_have_all_cached_the_pin(
    server: RunningServer, node: DirectNode, kind: type[Verify], passcode: str
) -> None:
    stub = administration_pb2_grpc.AdministrationStub(server.channel("operator"))
    await stub.SetSettings(
        settings_pb2.SetSettingsRequest(request_id="on", settings=settings_pb2.Settings(long_locks=True))
    )
    nodes = [sign_ins.SignIns(StateGateway(node), node.hashes, secrets.token_bytes) for _ in range(3)]

    async def reason(at: sign_ins.SignIns, typed: str) -> Reason:
        origin = sign_ins.RequestContext(
            secrets.token_hex(8), client_uri("frontend"), asyncio.get_running_loop().time() + 20
        )
        return (await at.verify(kind("alice", typed), origin)).reason

    assert {await reason(each, PIN + code(number)) for number, each in enumerate(nodes)} == {Reason.ACCEPTED}
    for each in nodes * 2:
        assert await reason(each, passcode) is Reason.WRONG
        node.now_ms += node.state.settings.lockout_window_ms // 3
    assert [len(each.guesses) for each in long_locks.streaks_of(node.state, b"alice").values()] == [1], "counted again"


@pytest.mark.usefixtures("known")
async def test_a_changed_pin_is_no_longer_known(server: RunningServer, hashes: list[str]) -> None:
    await set_pin(server, "8642", "another")
    hashes.clear()
    assert (await verify(server, PIN + code(1), "old")).decision == DECISION_REJECT
    assert (await verify(server, "8642" + code(1), "new")).decision == DECISION_ACCEPT
    assert len(hashes) == 2


async def test_no_pin_enters_the_log(
    server: RunningServer, node: DirectNode, alice: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    seen: list[bytes] = []
    propose = node.propose

    async def watched(command: bytes, timeout_s: float, client: str) -> Result:
        seen.append(command)
        return await propose(command, timeout_s, client)

    monkeypatch.setattr(node, "propose", watched)
    await set_pin(server, "97539753", "set")
    await verify(server, "97539753" + code(0), "1")
    await verify(server, "97539753" + code(50), "2")
    await verify(server, "97539753", "3")
    await verify(server, "9753975397539753", "4")
    await change(server, "97539753", code(1), "86428642", "5")
    await change(server, "97539753", code(2), "86428642", "6")
    assert len(seen) == 8, "one for each call, and one RehashFailure"
    for command in seen:
        for part in (b"97539753", b"753975", b"86428642", b"864286"):
            assert part not in command


async def test_without_pins_a_passcode_longer_than_a_code_does_not_enter_the_log() -> None:
    typed = Verify("alice", PIN + code(0))
    assert sign_ins.without_pin(typed).passcode == ""
    assert sign_ins.without_pin(Verify("alice", "1234 5678")).passcode == "1234 5678"


async def test_a_retry_gets_the_first_answer_and_counts_no_failure(server: RunningServer, alice: str) -> None:
    first = await verify(server, PIN + code(0), "1")
    assert await verify(server, PIN + code(0), "1") == first
    error = await error_of(verify(server, "1357" + code(0), "1"))
    assert reason_of(error) == "REQUEST_ID_REUSED"
    rejected = await verify(server, "1357" + code(1), "2")
    assert await verify(server, PIN + code(1), "2") == rejected
    assert (await verify(server, PIN + code(1), "3")).decision == DECISION_ACCEPT


async def test_a_retry_after_a_change_of_the_pin_gets_the_first_answer(server: RunningServer, alice: str) -> None:
    first = await verify(server, PIN + code(0), "1")
    await set_pin(server, "9753", "set")
    assert await verify(server, PIN + code(0), "1") == first
    assert reason_of(await error_of(verify(server, "1357" + code(0), "1"))) == "REQUEST_ID_REUSED"


async def test_a_repeated_change_of_the_pin_gets_the_first_answer(
    server: RunningServer, node: DirectNode, alice: str
) -> None:
    """At the retry the old PIN is wrong, and the new one was used before."""
    first = await change(server, PIN, code(0), "9753", "1")
    assert first == ChangePinResponse(decision=DECISION_ACCEPT)
    assert await change(server, PIN, code(0), "9753", "1") == first
    view = user_reads.get_user(node.state, "alice", 0)
    assert view is not None
    assert view.failures == 0
    assert (await verify(server, "9753" + code(1), "2")).decision == DECISION_ACCEPT


async def test_the_answer_advises_to_change_an_expired_pin(server: RunningServer, alice: str) -> None:
    await set_pin(server, "9753", "set", must_change=True)
    due = await verify(server, "9753" + code(0), "1")
    assert (due.decision, due.advice) == (DECISION_ACCEPT, ADVICE_CHANGE_PIN)
    assert (await verify(server, "1357" + code(1), "2")).advice == ADVICE_TRY_AGAIN
    assert (await change(server, "9753", code(1), "8642", "3")).decision == DECISION_ACCEPT
    assert (await verify(server, "8642" + code(2), "4")).advice == ADVICE_UNSPECIFIED


async def test_a_wrong_change_of_the_pin_counts_as_a_failure(server: RunningServer, alice: str) -> None:
    for number in range(5):
        answer = await change(server, f"97{number}5", code(0), "8642", f"{number}")
        assert answer == ChangePinResponse(decision=DECISION_REJECT, advice=ADVICE_TRY_AGAIN)
    assert (await verify(server, PIN + code(0), "locked")).decision == DECISION_REJECT
    assert (await change(server, PIN, code(0), "8642", "locked-too")).decision == DECISION_REJECT


async def test_a_change_of_the_pin_always_makes_the_same_number_of_hashes(
    server: RunningServer, alice: str, hashes: list[str]
) -> None:
    counts = set()
    for number, (old, typed) in enumerate([("1357", code(0)), (PIN, code(30)), ("x", "y"), (PIN, code(0))]):
        hashes.clear()
        await change(server, old, typed, "8642", f"{number}")
        counts.add(len(hashes))
    assert counts == {7}, "the current PIN, the five before it, and the new one"


async def test_a_previous_pin_is_refused_and_the_code_stays_valid(server: RunningServer, alice: str) -> None:
    error = await error_of(change(server, PIN, code(0), PIN, "1"))
    assert error.code() is grpc.StatusCode.FAILED_PRECONDITION
    assert reason_of(error) == "PIN_USED_BEFORE"
    assert (await change(server, "1357", code(0), PIN, "2")).decision == DECISION_REJECT
    assert (await change(server, PIN, code(0), "9753", "3")).decision == DECISION_ACCEPT
    assert reason_of(await error_of(change(server, "9753", code(1), PIN, "4"))) == "PIN_USED_BEFORE"
    assert reason_of(await error_of(set_pin(server, PIN, "5"))) == "PIN_USED_BEFORE"


@pytest.mark.parametrize(
    "pin", ["", "    ", " - - ", "123", "1" * 17, "12a4", "13⑤7", "1113", "1234", "4321", "1" * 129]
)
async def test_an_error_names_the_rule_that_a_new_pin_breaks(
    server: RunningServer, node: DirectNode, alice: str, hashes: list[str], pin: str
) -> None:
    hashes.clear()
    before = list(node.state.records())
    for field, call in (("pin", set_pin(server, pin, "1")), ("new_pin", change(server, PIN, code(0), pin, "2"))):
        error = await error_of(call)
        assert error.code() is grpc.StatusCode.INVALID_ARGUMENT
        assert field_of(error) == field
        assert not pin.strip(" -") or pin not in str(error)
    assert list(node.state.records()) == before
    assert hashes == []


async def test_the_transport_refuses_a_pin_of_ten_megabytes(
    server: RunningServer, node: DirectNode, alice: str, hashes: list[str]
) -> None:
    hashes.clear()
    error = await error_of(set_pin(server, "7" * 10_000_000, "1"))
    assert error.code() is grpc.StatusCode.RESOURCE_EXHAUSTED
    assert hashes == []


async def test_a_sign_in_starts_anew_if_the_pin_changes_meanwhile(
    server: RunningServer, node: DirectNode, alice: str
) -> None:
    """The PIN changes twice between the hash and the log. The third try succeeds."""
    sets = iter(["9753", "8642"])

    def meanwhile() -> None:
        pin = next(sets, None)
        if pin is not None:
            record = sign_in_reads.get_pin(node.state, "alice")
            assert record is not None
            salt = pin.encode() * 4
            made = PinHash(salt, hashing.pins.hash_pin(pin, salt), *CHEAP)
            node.state._store.commit(
                {("pins", b"alice"): codec._encoder.encode(type(record)(made, 0, False, (record.current,)))}
            )

    node.before = meanwhile
    assert (await verify(server, "8642" + code(0), "1")).decision == DECISION_ACCEPT
    assert len(node.timeouts) == 6, "user, token, PIN, and three tries"


async def test_a_pin_that_keeps_changing_makes_the_answer_unavailable(
    server: RunningServer, node: DirectNode, alice: str
) -> None:
    before = list(node.state.records())
    node.answer = Result(Code.STALE)
    error = await error_of(verify(server, PIN + code(0), "1"))
    assert error.code() is grpc.StatusCode.UNAVAILABLE
    assert reason_of(error) == "CHANGED_MEANWHILE"
    assert list(node.state.records()) == before


async def test_streams_accept_pins(server: RunningServer, alice: str) -> None:
    stream = Stream(server)
    right = VerifyRequest(request_id="right", user_id="alice", passcode=PIN + code(0))
    wrong = VerifyRequest(request_id="wrong", user_id="alice", passcode="1357" + code(1))
    await stream.send([right, wrong])
    results = await stream.results(2)
    assert await stream.end() is grpc.StatusCode.OK
    assert results["right"].response.decision == DECISION_ACCEPT
    assert results["wrong"].response.decision == DECISION_REJECT


async def test_without_pins_in_the_cluster_no_pin_can_be_changed(
    server: RunningServer, node: DirectNode, alice: str
) -> None:
    stub = administration_pb2_grpc.AdministrationStub(server.channel("operator"))
    off = settings_pb2.Settings(oath_pin=settings_pb2.OATH_PIN_OFF)
    await stub.SetSettings(settings_pb2.SetSettingsRequest(request_id="off", settings=off))
    for old in (PIN, "1357", PIN):  # with one request id: the answer must not reveal which PIN is right
        error = await error_of(change(server, old, code(0), "8642", "1"))
        assert reason_of(error) == "PINS_NOT_IN_USE"
    assert (await verify(server, code(0), "2")).decision == DECISION_ACCEPT


# The pool of threads


async def test_the_queue_of_hashes_is_limited() -> None:
    pool = HashPool(threads=1, waiting_max=3)
    go = asyncio.Event()
    loop = asyncio.get_running_loop()

    def wait() -> None:
        asyncio.run_coroutine_threadsafe(go.wait(), loop).result()

    try:
        running = [asyncio.create_task(pool.run(wait, 1)), asyncio.create_task(pool.run(wait, 2))]
        await asyncio.sleep(0)
        with pytest.raises(CallError) as refused:
            await pool.run(wait, 1)
        assert refused.value.code is grpc.StatusCode.RESOURCE_EXHAUSTED
        running[1].cancel()  # a cancelled call leaves the queue
        await asyncio.wait([running[1]])
        while pool.waiting > 1:  # noqa: ASYNC110 - told by another thread
            await asyncio.sleep(0)
        go.set()
        await running[0]
        while pool.waiting:  # noqa: ASYNC110 - told by another thread
            await asyncio.sleep(0)
        assert await pool.run(lambda: 7, 3) == 7
    finally:
        go.set()
        pool.close()


async def test_a_slow_hash_is_not_blamed_on_a_full_queue(node: DirectNode) -> None:
    go = threading.Event()
    try:
        with pytest.raises(CallError, match="too busy") as refused:
            await node.hashes.run(go.wait, 1, deadline=asyncio.get_running_loop().time())
    finally:
        go.set()
    assert refused.value.code is grpc.StatusCode.RESOURCE_EXHAUSTED


async def test_a_full_queue_of_hashes_is_resource_exhausted(
    server: RunningServer, node: DirectNode, alice: str
) -> None:
    node.hashes.waiting = 10_000
    error = await error_of(verify(server, PIN + code(0), "1"))
    assert error.code() is grpc.StatusCode.RESOURCE_EXHAUSTED
    assert reason_of(error) == "QUEUE_FULL"
    assert "RetryInfo" in details_of(error)
    node.hashes.waiting = 0
    assert (await verify(server, PIN + code(0), "1")).decision == DECISION_ACCEPT


def test_every_possible_pin_is_hashed_and_at_least_one(hashes: list[str]) -> None:
    kept = hashing.new_hash(PIN, b"s" * 16)
    for parts, expected in (
        ((PIN,), (True,)),
        ((PIN, "246"), (True, False)),
        (("246812", PIN), (False, True)),
        (("", "x"), (False, False)),
    ):
        hashes.clear()
        ways = [Split(part, "123456", 6) for part in parts]
        assert hashing.check_splits(ways, kept).right == expected
        assert len(hashes) == hashing.count_hashes(ways) >= 1
        assert hashing.check_splits(ways, None) == ((False,) * len(parts), b"")


def test_a_new_pin_is_compared_with_the_whole_history(hashes: list[str]) -> None:
    before = [hashing.new_hash(pin, bytes([place] * 16)) for place, pin in enumerate(("1357", "2468", "9753"))]
    hashes.clear()
    for typed, number, found in (("1357", 5, 1), ("8642", 5, 0), ("9753", 2, 0), ("9753", 0, 0)):
        assert sum(hashing.is_right_pin(typed, each) for each in hashing.pad_history(before, number)) == found
    assert len(hashes) == 5 + 5 + 2


async def test_failures_without_a_password_are_apart_with_pins_too(server: RunningServer, alice: str) -> None:
    stub = authentication_pb2_grpc.AuthenticationStub(server.channel("frontend"))

    async def verify(passcode: str, *, without_password: bool) -> int:
        request = VerifyRequest(
            request_id=f"{passcode}-{without_password}",
            user_id="alice",
            passcode=passcode,
            without_password=without_password,
        )
        return (await stub.Verify(request)).decision

    for number in range(5):
        assert await verify(f"{PIN}{number:06}", without_password=True) == DECISION_REJECT
    assert await verify(PIN + code(0), without_password=True) == DECISION_REJECT, "locked"
    assert await verify(PIN + code(0), without_password=False) == DECISION_ACCEPT


def foreign(pin: str, **cost: int) -> codes_pb2.PinHash:
    salt, dear = bytes(range(16)), Cost(64, 3, 4)
    return codes_pb2.PinHash(salt=salt, hash=hashing.pins.hash_pin(pin, salt, dear), **dear._asdict() | cost)


async def test_an_imported_pin_is_rehashed_at_its_first_use_and_replaces_none(
    server: RunningServer, node: DirectNode, alice: str
) -> None:
    stub = administration_pb2_grpc.AdministrationStub(server.channel("operator"))
    await stub.AddUser(administration_pb2.AddUserRequest(request_id="bob", user_id="bob"))
    hotp = administration_pb2.TOKEN_TYPE_HOTP
    await stub.AddToken(administration_pb2.AddTokenRequest(request_id="t", user_id="bob", type=hotp, secret=SECRET))
    for user in ("alice", "bob"):
        await stub.ImportPin(codes_pb2.ImportPinRequest(request_id=f"i-{user}", user_id=user, hash=foreign("1111")))
    assert (await verify(server, "1111" + code(0), "a")).decision == DECISION_REJECT

    def stored() -> tuple[Cost, bool]:
        pin = sign_in_reads.get_pin(node.state, "bob")
        assert pin is not None
        return pin.current.cost, pin.imported

    assert (await verify(server, "1111" + code(500), "b0", user_id="bob")).decision == DECISION_REJECT
    assert stored() == (Cost(64, 3, 4), True)
    for request_id, counter in (("b1", 0), ("b1", 0), ("b2", 1), ("b3", 2)):  # the second is a retry
        assert (await verify(server, "1111" + code(counter), request_id, user_id="bob")).decision == DECISION_ACCEPT
        assert stored() == (CHEAP, False)


@pytest.mark.parametrize("cost", [{"memory_kib": 1 << 20}, {"memory_kib": 8}, {"passes": 11}, {"lanes": 0}])
async def test_an_imported_hash_has_a_bounded_cost(server: RunningServer, alice: str, cost: dict[str, int]) -> None:
    stub = administration_pb2_grpc.AdministrationStub(server.channel("operator"))
    request = codes_pb2.ImportPinRequest(request_id="i", user_id="alice", hash=foreign("1111", **cost))
    assert (await error_of(stub.ImportPin(request))).code() == grpc.StatusCode.INVALID_ARGUMENT
