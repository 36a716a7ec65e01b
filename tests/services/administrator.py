"""Calls the administration service as an operator."""

from collections.abc import Awaitable
from typing import Any

import pytest
from google.protobuf.message import Message
from grpc import aio

from factors.otp import Algorithm, Otp, code_at
from tests.support.services.running_server import RunningServer
from watchword.v1 import administration_pb2 as messages
from watchword.v1 import administration_pb2_grpc

SECRET = b"12345678901234567890"
TOTP = messages.TOKEN_TYPE_TOTP


def hotp_code(counter: int) -> str:
    return code_at(Otp(SECRET, Algorithm.SHA1, 6), counter)


class Administrator:
    """Calls methods by name, each with a new request id if the test gives none."""

    def __init__(self, server: RunningServer, name: str) -> None:
        self.stub = administration_pb2_grpc.AdministrationStub(server.channel(name))
        self._calls = 0

    async def __call__(self, method: str, **fields: Any) -> Any:
        request: type[Message] = getattr(messages, f"{method}Request")
        if "request_id" in request.DESCRIPTOR.fields_by_name:
            self._calls += 1
            fields.setdefault("request_id", f"request-{self._calls}")
        return await getattr(self.stub, method)(request(**fields), timeout=20)


async def error_of(call: Awaitable[object]) -> aio.AioRpcError:
    with pytest.raises(aio.AioRpcError) as raised:
        await call
    return raised.value
