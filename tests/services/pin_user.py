"""A user with a token and a PIN, on a node with a fast PIN hash."""

from collections.abc import Awaitable, Iterator
from typing import Any

import pytest
from grpc import aio

from cluster.services.sign_in import hashing
from cluster.state.settings.records import OathPin
from cluster.state.sign_in.records import PinHash
from factors.otp import Algorithm, Otp, code_at
from factors.pin import Cost
from tests.support.services.direct_node import DirectNode, first_state
from tests.support.services.running_server import RunningServer
from tests.support.state.fixtures import settings_with
from watchword.v1 import administration_pb2, administration_pb2_grpc, authentication_pb2_grpc, codes_pb2
from watchword.v1.authentication_pb2 import ChangePinRequest, ChangePinResponse

SECRET = b"12345678901234567890"
PIN = "2468"
CHEAP = Cost(memory_kib=8, passes=1, lanes=1)


def code(counter: int) -> str:
    return code_at(Otp(SECRET, Algorithm.SHA1, 6), counter)


@pytest.fixture(autouse=True)
def hashes(monkeypatch: pytest.MonkeyPatch) -> list[str]:
    """The PINs that are hashed, by a fast hash."""
    seen: list[str] = []
    plain = hashing.pins.hash_pin

    def counted(pin: str, salt: bytes, cost: Cost = CHEAP) -> bytes:
        seen.append(pin)
        return plain(pin, salt, cost)

    monkeypatch.setattr(hashing.pins, "COST", CHEAP)
    monkeypatch.setattr(hashing.pins, "hash_pin", counted)
    monkeypatch.setattr(hashing, "_NO_PIN", PinHash(bytes(16), bytes(32), *CHEAP))
    return seen


@pytest.fixture
def node() -> Iterator[DirectNode]:
    made = DirectNode(first_state(settings=settings_with(oath_pin=OathPin.REQUIRED)))
    yield made
    made.hashes.close()


@pytest.fixture
async def alice(server: RunningServer) -> str:
    """A user with an HOTP token and a PIN; returns the token's id."""
    stub = administration_pb2_grpc.AdministrationStub(server.channel("operator"))
    await stub.AddUser(administration_pb2.AddUserRequest(request_id="add-user", user_id="alice"))
    added = await stub.AddToken(
        administration_pb2.AddTokenRequest(
            request_id="add-token", user_id="alice", type=administration_pb2.TOKEN_TYPE_HOTP, secret=SECRET
        )
    )
    await set_pin(server, PIN)
    return str(added.token_id)


async def set_pin(server: RunningServer, pin: str, request_id: str = "set-pin", **fields: Any) -> None:
    stub = administration_pb2_grpc.AdministrationStub(server.channel("operator"))
    asked = {"request_id": request_id, "user_id": "alice", "pin": pin, **fields}
    await stub.SetPin(codes_pb2.SetPinRequest(**asked), timeout=20)


async def change(
    server: RunningServer, old: str, typed: str, new: str, request_id: str, name: str = "frontend"
) -> ChangePinResponse:
    stub = authentication_pb2_grpc.AuthenticationStub(server.channel(name))
    request = ChangePinRequest(request_id=request_id, user_id="alice", old_pin=old, code=typed, new_pin=new)
    answer: ChangePinResponse = await stub.ChangePin(request, timeout=20)
    return answer


async def error_of(call: Awaitable[object]) -> aio.AioRpcError:
    with pytest.raises(aio.AioRpcError) as raised:
        await call
    return raised.value
