"""A user with a token, for tests of the authentication service."""

from collections.abc import Awaitable

import pytest
from grpc import aio

from tests.support.services.running_server import RunningServer
from watchword.v1 import administration_pb2, administration_pb2_grpc

SECRET = b"12345678901234567890"


@pytest.fixture
async def token_id(server: RunningServer) -> str:
    """The id of a token of the user alice."""
    stub = administration_pb2_grpc.AdministrationStub(server.channel("operator"))
    await stub.AddUser(administration_pb2.AddUserRequest(request_id="add-user", user_id="alice"))
    answer = await stub.AddToken(
        administration_pb2.AddTokenRequest(
            request_id="add-token", user_id="alice", type=administration_pb2.TOKEN_TYPE_TOTP, secret=SECRET
        )
    )
    return str(answer.token_id)


async def error_of(call: Awaitable[object]) -> aio.AioRpcError:
    with pytest.raises(aio.AioRpcError) as raised:
        await call
    return raised.value
