"""Nobody can find out by the time of an answer who exists, and what people have.

What takes time is counted: slow hashes (tens of milliseconds) and entries of the log. A search for a code takes some 20
microseconds: there is at least one, also without a token.
"""

import hashlib
from collections.abc import Iterator
from typing import Any

import pytest
from grpc import aio

from cluster.state.tokens import code_search
from factors import pin as pins
from tests.services.self_service import People, people
from tests.support.services.direct_node import DirectNode, first_state
from tests.support.state.fixtures import settings_with
from watchword.v1 import administration_pb2 as administration
from watchword.v1 import authentication_pb2 as authentication
from watchword.v1 import challenges_pb2, challenges_pb2_grpc, people_pb2, settings_pb2

__all__ = ["people"]  # the fixture

PEOPLE = ("nobody", "new", "six", "eight", "both", "disabled", "locked")
PASSCODES = ("000000", "2468000000", "246800000000", "ABCD1234", "2468ABCD1234", "", "no passcode at all")


@pytest.fixture
def node() -> Iterator[DirectNode]:
    made = DirectNode(first_state(settings=settings_with(passkey_domain="mfa.example.org")))
    yield made
    made.hashes.close()


@pytest.fixture
def work(monkeypatch: pytest.MonkeyPatch) -> dict[str, int]:
    """How many slow hashes and searches were made, and how many entries the log has."""
    counted = {"hashes": 0, "searches": 0}

    def hash_pin(pin: str, salt: bytes, _cost: Any = None) -> bytes:
        counted["hashes"] += 1
        return hashlib.sha256(salt + pin.encode()).digest()

    def search(*arguments: Any) -> Any:
        counted["searches"] += 1
        return found(*arguments)

    found = code_search.search
    monkeypatch.setattr(pins, "hash_pin", hash_pin)
    monkeypatch.setattr(code_search, "search", search)
    return counted


async def add_users(people: People) -> None:
    for name in PEOPLE[1:]:
        await people.add(name)
        for digits in {"new": (), "eight": (8,), "both": (6, 8)}.get(name, (6,)):
            added = await people.ask(
                people.administration.AddToken,
                administration.AddTokenRequest,
                user_id=name,
                type=administration.TOKEN_TYPE_TOTP,
                digits=digits,
            )
            assert added.token_id
    await people.ask(people.administration.DisableUser, administration.DisableUserRequest, user_id="disabled")


@pytest.mark.parametrize("pins_are", [settings_pb2.OATH_PIN_OFF, settings_pb2.OATH_PIN_REQUIRED])
async def test_wrong_codes_are_the_same_work_for_each_name(people: People, work: dict[str, int], pins_are: int) -> None:
    await add_users(people)
    settings = {"oath_pin": pins_are}
    await people.ask(people.administration.SetSettings, settings_pb2.SetSettingsRequest, settings=settings)
    for number in range(5):
        await people.open(user_id="locked", passcode=f"00000{number}")
    for passcode in PASSCODES:
        done = {}
        for name in PEOPLE:
            before = {**work, "entries": people.node.state.position.index}
            error = ""
            try:
                assert not (await people.open(user_id=name, passcode=passcode)).session
            except aio.AioRpcError as refused:
                error = f"{refused.code()} {refused.details()}"
            after = {**work, "entries": people.node.state.position.index}
            done[name] = {"error": error, **{each: after[each] - before[each] for each in after}}
        assert len({(each["hashes"], each["entries"], each["error"]) for each in done.values()}) == 1, done
        assert all(each["searches"] or each["error"] for each in done.values()), done


async def test_impossible_calls_are_the_same_work_for_each_name(people: People, work: dict[str, int]) -> None:
    await add_users(people)
    await people.add("phone", phone="+493012345678", method=people_pb2.METHOD_PHONE_CALL, pin_mode=True)
    begin = challenges_pb2_grpc.ChallengesStub(people.server.channel("frontend")).Begin
    done = {}
    for name in (*PEOPLE, "phone"):
        before = (work["hashes"], people.node.state.position.index)
        call = {"user_id": name, "session": b"s" * 16, "method": people_pb2.METHOD_PHONE_CALL, "pin": "2468"}
        answer = await people.ask(begin, challenges_pb2.BeginRequest, **call)
        assert answer.decision == authentication.DECISION_REJECT
        done[name] = (work["hashes"] - before[0], people.node.state.position.index - before[1])
    assert set(done.values()) == {(1, 1)}, done
