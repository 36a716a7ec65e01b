"""Continuations: what a front end stores in the cluster between two questions to a person."""

import grpc
import pytest

from cluster.services import limits
from tests.support.services.direct_node import DirectNode
from tests.support.services.running_server import RunningServer, field_of
from watchword.v1.authentication_pb2 import (
    GetContinuationRequest,
    PutContinuationRequest,
    TakeContinuationRequest,
)
from watchword.v1.authentication_pb2_grpc import AuthenticationStub


def putting(**changed: object) -> PutContinuationRequest:
    fields = {"request_id": "r", "user_id": "Alice", "contents": b"sealed", "seconds": 60, **changed}
    return PutContinuationRequest(**fields)  # type: ignore[arg-type]


async def test_a_continuation_is_unchanged_until_it_expires(server: RunningServer, node: DirectNode) -> None:
    frontend = AuthenticationStub(server.channel("frontend"))
    contents = bytes(limits.CONTINUATION_BYTES_MAX)
    put = await frontend.PutContinuation(putting(contents=contents))
    asked = GetContinuationRequest(continuation_id=put.continuation_id)
    assert (await frontend.GetContinuation(asked)).contents == contents
    node.now_ms += 120_000
    assert (await frontend.GetContinuation(asked)).contents == b""
    assert (await frontend.GetContinuation(GetContinuationRequest(continuation_id=b"x"))).contents == b""


async def test_a_continuation_is_found_by_its_request_id(server: RunningServer) -> None:
    frontend = AuthenticationStub(server.channel("frontend"))
    await frontend.PutContinuation(putting())
    for asked, contents in (({}, b"sealed"), ({"put_request_id": "s"}, b""), ({"user_id": "bob"}, b"")):
        request = GetContinuationRequest(**{"put_request_id": "r", "user_id": "ALICE", **asked})
        assert (await frontend.GetContinuation(request)).contents == contents
    with pytest.raises(grpc.aio.AioRpcError) as refused:
        await frontend.GetContinuation(GetContinuationRequest())
    assert refused.value.code() == grpc.StatusCode.INVALID_ARGUMENT


async def test_a_continuation_is_taken_once(server: RunningServer) -> None:
    frontend = AuthenticationStub(server.channel("frontend"))
    put = await frontend.PutContinuation(putting())
    for request_id, contents in (("first", b"sealed"), ("second", b""), ("first", b"sealed")):
        asked = TakeContinuationRequest(request_id=request_id, continuation_id=put.continuation_id)
        assert (await frontend.TakeContinuation(asked)).contents == contents
    assert not (await frontend.GetContinuation(GetContinuationRequest(continuation_id=put.continuation_id))).contents


@pytest.mark.parametrize(
    ("field", "value"),
    [("contents", b""), ("contents", bytes(limits.CONTINUATION_BYTES_MAX + 1)), ("seconds", 0), ("seconds", 661)],
)
async def test_wrong_fields_are_named(server: RunningServer, field: str, value: object) -> None:
    with pytest.raises(grpc.aio.AioRpcError) as refused:
        await AuthenticationStub(server.channel("frontend")).PutContinuation(putting(**{field: value}))
    assert (refused.value.code(), field_of(refused.value)) == (grpc.StatusCode.INVALID_ARGUMENT, field)
