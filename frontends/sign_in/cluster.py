"""The cluster as front ends see it. Each call raises the errors of `watchword.errors`."""

import asyncio
from collections.abc import Awaitable
from typing import Protocol

from frontends.errors import ClusterOverloaded, NoDecision
from watchword.client import Client
from watchword.coalesce import CoalescingVerifier
from watchword.errors import (
    InvalidArgument,
    NoAnswerInTime,
    NoConnection,
    NoQuorum,
    Overloaded,
    Unavailable,
    WatchwordError,
)
from watchword.gateway_exemptions import EnrollmentStatus

_STANDINGS = {"UNKNOWN_USER": EnrollmentStatus.UNKNOWN, "NOT_ENROLLED": EnrollmentStatus.NEVER_HAD_A_TOKEN}


class Storage(Protocol):
    """The only calls that a protocol makes itself: they keep its data where all of its servers can read it."""

    async def put_continuation(
        self, user_id: str, contents: bytes, *, seconds: int, request_id: str | None = None
    ) -> bytes: ...

    async def get_continuation(self, continuation_id: bytes) -> bytes | None: ...

    async def take_continuation(self, continuation_id: bytes, *, request_id: str | None = None) -> bytes | None: ...

    async def find_continuation(self, user_id: str, request_id: str) -> bytes | None: ...


async def claim(storage: Storage, user: str, mark: str, claimant: bytes, *, seconds: int) -> bool:
    """Reserve `mark`, unless another claimant has it: the cluster refuses a request ID with other contents."""
    try:
        await storage.put_continuation(user, claimant, seconds=seconds, request_id=mark)
    except InvalidArgument as error:
        if error.field != "request_id":
            raise
        return False
    return True


class WatchwordCluster:
    """A RADIUS server's calls. Passcodes have a stream of their own."""

    def __init__(self, client: Client, verifier: CoalescingVerifier) -> None:
        self.assess = client.assess
        self.is_user_active = client.is_user_active
        self.verify = verifier.verify
        self.verify_ms_chap = client.verify_ms_chap
        self.change_pin = client.change_pin
        self.begin = client.begin
        self.exempt = client.exempt
        self.await_ = client.await_
        self.cancel = client.cancel
        self.put_continuation = client.put_continuation
        self.get_continuation = client.get_continuation
        self.take_continuation = client.take_continuation
        self.find_continuation = client.find_continuation
        self.record_refusals = client.record_refusals
        self.recheck_sign_in = client.recheck_sign_in
        self.begin_password_change = client.begin_password_change
        self.finish_password_change = client.finish_password_change
        self._client = client

    async def get_enrollment_status(self, user: str) -> EnrollmentStatus:
        """Raises NotAllowed if the certificate may not read a user's enrollment status."""
        return _STANDINGS.get(await self._client.get_enrollment(user), EnrollmentStatus.USER)

    async def serves(self) -> bool:
        """Whether at least one node reports that the cluster has a quorum."""
        return await self._client.has_quorum()

    async def is_down(self, timeout_s: float) -> bool:
        """Whether every node is unreachable for `timeout_s`, or reports that it has no quorum."""
        statuses = await self._client.get_statuses(timeout_s=timeout_s)
        return all(
            isinstance(status, NoConnection | NoAnswerInTime | NoQuorum)
            if isinstance(status, WatchwordError)
            else not status.quorum
            for status in statuses.values()
        )


async def await_until[T](deadline: float, answer: Awaitable[T]) -> T:
    """Await an answer until `deadline` on the event loop's clock.

    Raises:
        NoDecision: the deadline has passed, or the cluster is unavailable.
    """
    try:
        async with asyncio.timeout_at(deadline):
            return await answer
    except TimeoutError:
        raise NoDecision("no answer in time") from None
    except Overloaded as error:
        raise ClusterOverloaded(error.reason) from error
    except Unavailable as error:
        raise NoDecision(error.reason) from error
