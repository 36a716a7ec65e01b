"""Sign-ins at all nodes of a cluster: unary calls with valid codes."""

import secrets
from collections.abc import Awaitable, Callable, Sequence
from typing import TYPE_CHECKING

import grpc
from grpc import aio

from bench.population import IdleUsers, LoadUser
from watchword.v1 import authentication_pb2 as authentication
from watchword.v1.authentication_pb2_grpc import AuthenticationStub

if TYPE_CHECKING:
    from watchword.v1.authentication_pb2_grpc import AuthenticationAsyncStub

USERS = 2_000
TIMEOUT_S = 10.0


def request_of(person: LoadUser) -> authentication.VerifyRequest:
    """The person's next sign-in."""
    return authentication.VerifyRequest(
        request_id=secrets.token_hex(16),
        user_id=person.user_id,
        passcode=person.next_code(),
        client=authentication.ClientInfo(application="bench", address="192.0.2.1"),
    )


async def verify_until_taken(
    stub: AuthenticationAsyncStub, request: authentication.VerifyRequest
) -> authentication.VerifyResponse:
    """Like the client library, repeat a call that gRPC's core cancelled because the node did not take it in time."""
    while True:
        try:
            return await stub.Verify(request, timeout=TIMEOUT_S)
        except aio.AioRpcError as error:
            if error.code() is not grpc.StatusCode.CANCELLED:
                raise


def signing_in(people: IdleUsers, channels: Sequence[aio.Channel]) -> Callable[[int], Awaitable[None]]:
    """Makes a function for `closed_loop`, which signs a person in and expects acceptance.

    A caller always asks the same node, as clients do.
    """
    stubs = [AuthenticationStub(channel) for channel in channels]

    async def sign_in(caller: int) -> None:
        person = people.take()
        stub = stubs[caller % len(stubs)]
        answer = await verify_until_taken(stub, request_of(person))
        assert answer.decision == authentication.DECISION_ACCEPT, f"a right code was rejected: {answer.reason}"
        people.put_back(person)

    return sign_in
