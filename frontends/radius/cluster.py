"""The calls that this server makes to the cluster. Each of them raises the errors of `watchword.errors`."""

import asyncio
from collections.abc import Awaitable, Iterable
from enum import Enum, auto
from typing import Protocol, TypeVar

from frontends.errors import NoDecision
from frontends.radius.errors import ClusterOverloaded
from watchword.access import AccessContext, Requirement
from watchword.challenge import Challenge
from watchword.client import Client
from watchword.coalesce import CoalescingVerifier
from watchword.enrollment import never_enrolled
from watchword.errors import (
    NoAnswerInTime,
    NoConnection,
    NoQuorum,
    NotAllowed,
    NotFound,
    Overloaded,
    Unavailable,
    Unexpected,
    WatchwordError,
)
from watchword.ms_chap_calls import MsChapVerification
from watchword.verification import Verification

T = TypeVar("T")


class Standing(Enum):
    """A user's enrollment status in the cluster."""

    UNKNOWN = auto()
    NEVER_HAD_A_TOKEN = auto()  # an enabled user who has not begun to use codes
    USER = auto()


_STANDINGS = {"UNKNOWN_USER": Standing.UNKNOWN, "NOT_ENROLLED": Standing.NEVER_HAD_A_TOKEN}


class Cluster(Protocol):
    """The cluster, or a substitute in tests."""

    async def assess(
        self,
        user: str,
        /,
        *,
        other_names: Iterable[str],
        directory_id: str = "",
        can_forward: bool = False,
        in_directory: bool = False,
        forward_unknown: bool = False,
        without_passkeys: bool = False,
        only_by_rule: bool = False,
        application: str,
        address: str,
        access: AccessContext,
        request_id: str,
    ) -> Requirement:
        """Ask what the access rules require of the user."""
        ...

    async def verify(
        self, user: str, passcode: str, *, application: str, address: str, access: AccessContext, request_id: str
    ) -> Verification: ...

    async def verify_ms_chap(
        self,
        user: str,
        challenge: bytes,
        nt_response: bytes,
        *,
        application: str,
        address: str,
        access: AccessContext,
        request_id: str,
    ) -> MsChapVerification: ...

    async def change_pin(
        self,
        user: str,
        old_pin: str,
        code: str,
        new_pin: str,
        *,
        application: str,
        address: str,
        access: AccessContext,
        request_id: str,
    ) -> Verification: ...

    async def begin(
        self,
        user: str,
        session: bytes,
        *,
        method: str,
        shows_number: bool,
        pin: str,
        application: str,
        address: str,
        access: AccessContext,
        request_id: str,
    ) -> Challenge:
        """Start a call, text message or approval request. With the method OATH_TOKEN, only list the user's methods."""
        ...

    async def exempt(
        self,
        user: str,
        *,
        network: bool,
        remembered_s: int,
        bypass: bool,
        application: str,
        address: str,
        access: AccessContext,
        request_id: str,
    ) -> Challenge:
        """Ask whether the user is exempt from the second factor now."""
        ...

    async def await_(self, challenge_id: str, *, timeout_s: float) -> Challenge: ...

    async def cancel(self, challenge_id: str) -> None: ...

    async def put_continuation(
        self, user_id: str, contents: bytes, *, seconds: int, request_id: str | None = None
    ) -> bytes:
        """Store `contents`. Returns their id, by which every server with the same certificate can read them."""
        ...

    async def get_continuation(self, continuation_id: bytes) -> bytes | None: ...

    async def find_continuation(self, user_id: str, request_id: str) -> bytes | None:
        """The contents that were stored under a request id; None if there are none."""
        ...

    async def standing(self, user: str) -> Standing:
        """Look up a user's enrollment status. Raises NotAllowed if the certificate may not read it."""
        ...

    async def serves(self) -> bool:
        """Whether at least one node reports that the cluster has a quorum."""
        ...

    async def is_down(self, timeout_s: float) -> bool:
        """Whether every node is unreachable for `timeout_s`, or reports that it has no quorum."""
        ...


class WatchwordCluster:
    """The real cluster. Passcodes have a stream of their own, which nodes of earlier releases offer too."""

    def __init__(self, client: Client, verifier: CoalescingVerifier) -> None:
        self.assess = client.assess
        self.verify = verifier.verify
        self.verify_ms_chap = client.verify_ms_chap
        self.change_pin = client.change_pin
        self.begin = client.begin
        self.exempt = client.exempt
        self.await_ = client.await_
        self.cancel = client.cancel
        self.put_continuation = client.put_continuation
        self.get_continuation = client.get_continuation
        self.find_continuation = client.find_continuation
        self._client = client

    async def standing(self, user: str) -> Standing:
        try:
            return _STANDINGS.get(await self._client.get_enrollment(user), Standing.USER)
        except (Unexpected, NotAllowed) as refusal:  # a node of release 0.2.0 answers only an auditor's GetUser
            try:
                found = await self._client.get_user(user)
            except NotFound:
                return Standing.UNKNOWN
            except NotAllowed:
                raise refusal from None
        return Standing.NEVER_HAD_A_TOKEN if never_enrolled(found.user) else Standing.USER

    async def serves(self) -> bool:
        statuses = await self._client.get_statuses()
        return any(not isinstance(status, WatchwordError) and status.quorum for status in statuses.values())

    async def is_down(self, timeout_s: float) -> bool:
        statuses = await self._client.get_statuses(timeout_s=timeout_s)
        return all(
            isinstance(status, NoConnection | NoAnswerInTime | NoQuorum)
            if isinstance(status, WatchwordError)
            else not status.quorum
            for status in statuses.values()
        )


async def await_until(deadline: float, answer: Awaitable[T]) -> T:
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
