"""The client of a Watchword cluster, for asyncio.

A call tries one endpoint after another, until a node answers or the call times out. All attempts carry the
same request id. This makes retries safe: the cluster remembers the response to a request id for 60 s. A decision that
this client does not know counts as a rejection.

    async with Client(load_profile(path)) as client:
        verification = await client.verify("alice", passcode)
        if verification.accepted: ...
"""

import asyncio
import secrets
import time
import weakref
from collections.abc import AsyncGenerator, AsyncIterator, Awaitable, Callable, Iterable, Iterator, Sequence
from contextlib import asynccontextmanager, suppress
from datetime import UTC, datetime
from types import TracebackType
from typing import NamedTuple, Self, cast

import grpc
import grpc.aio
from google.protobuf.message import Message

from watchword import errors
from watchword.access import AccessContext, Requirement
from watchword.account_calls import AccountCalls
from watchword.api_key_calls import ApiKeyCalls
from watchword.authority_calls import AuthorityCalls
from watchword.backup_calls import BackupCalls
from watchword.browser_calls import BrowserCalls
from watchword.calls import TIMEOUT_S_MAX, Stubs
from watchword.challenge import Challenge
from watchword.challenge_calls import ChallengeCalls
from watchword.client_calls import ClientCalls
from watchword.coalesce import IN_FLIGHT_MAX, CoalescingVerifier
from watchword.codes import CodeCalls
from watchword.connections import Connections
from watchword.console_calls import ConsoleCalls
from watchword.continuation_calls import ContinuationCalls
from watchword.credentials import CredentialFiles, Credentials, load_credentials
from watchword.event_calls import EventCalls
from watchword.failover import Attempt, Failover, FailoverPolicy, RetryBudget
from watchword.first_factor_calls import FirstFactorCalls
from watchword.group_calls import GroupCalls
from watchword.grpc_errors import RETRIED, details_of, preferred
from watchword.identity_calls import IdentityCalls
from watchword.incarnation import IncarnationMemory, Metadata, checked_error
from watchword.key_calls import KeyCalls
from watchword.lease_calls import LeaseCalls
from watchword.member_calls import MemberCalls
from watchword.ms_chap_calls import MsChapCalls
from watchword.nearness import Nearness
from watchword.people_calls import PeopleCalls
from watchword.phone_calls import PhoneCalls
from watchword.profile import ENDPOINTS_MAX, Profile
from watchword.rule_calls import RuleCalls
from watchword.shared_name import SharedName
from watchword.token_calls import TokenCalls
from watchword.transport.interface import CATCH_UP_S
from watchword.v1 import administration_pb2 as administration
from watchword.v1 import authentication_pb2, challenges_pb2
from watchword.v1 import authentication_pb2 as authentication
from watchword.v1 import cluster_pb2 as cluster
from watchword.verification import Verification, name_of, text, verification_of, verify_request

__all__ = [
    "TIMEOUT_S_MAX",
    "AccessContext",
    "Challenge",
    "Client",
    "Requirement",
    "Verification",
    "name_of",
    "text",
    "verification_of",
]

TIMEOUT_S = 10.0
REQUEST_BYTES_MAX = 64 * 1024
FIRST_STATUS_S = 0.25  # how long a new client waits for the first address of a name before it asks the others

# The requests of sign-ins, which go to a second node if the first is silent. Await has no request ID.
HEDGED = frozenset(
    method.input_type
    for module in (authentication_pb2, challenges_pb2)
    for service in module.DESCRIPTOR.services_by_name.values()
    for method in service.methods
    if "request_id" in method.input_type.fields_by_name
)

_RANDOM = secrets.SystemRandom()


class _UndecidedAttempt(NamedTuple):
    """How an attempt ended without a decision. It has no error if it was skipped."""

    error: errors.Unavailable | None
    retry_after_s: float = 0.0


@asynccontextmanager
async def _silence_timeout(timeout_s: float | None) -> AsyncIterator[None]:
    """Like `asyncio.timeout`, but what has arrived while the event loop was blocked still counts."""
    if timeout_s is None:
        yield
        return
    loop = asyncio.get_running_loop()
    async with asyncio.timeout(None) as timeout:
        timer = loop.call_later(timeout_s, lambda: timeout.reschedule(loop.time() + CATCH_UP_S))
        try:
            yield
        finally:
            timer.cancel()


def _cancel_attempts(tasks: Iterable[asyncio.Task[object]]) -> None:
    """Cancel the attempts that are no longer needed, including those that have just failed."""
    for task in tasks:
        if not task.cancel() and not task.cancelled():
            task.exception()  # otherwise asyncio would log it


class Client(
    AccountCalls,
    ApiKeyCalls,
    AuthorityCalls,
    ClientCalls,
    CodeCalls,
    ContinuationCalls,
    IdentityCalls,
    MsChapCalls,
    LeaseCalls,
    MemberCalls,
    KeyCalls,
    EventCalls,
    BackupCalls,
    PeopleCalls,
    GroupCalls,
    TokenCalls,
    ChallengeCalls,
    PhoneCalls,
    ConsoleCalls,
    RuleCalls,
    BrowserCalls,
    FirstFactorCalls,
):
    """A client of one cluster, for one event loop. Close it, or use it as a context manager.

    `timeout_s` limits a call including all its attempts, and is at most 30 s. All methods raise the errors of
    `watchword.errors`. With `prefer_leader`, calls go to the leader if it is near and no PIN must be hashed. Unless
    it is given `credentials`, the client follows changes of the profile's certificate files.

    Methods that change something take a `request_id`, and generate a random one by default. To repeat a call after
    `Unavailable`, pass the same `request_id` both times.
    """

    def __init__(
        self,
        profile: Profile,
        *,
        timeout_s: float = TIMEOUT_S,
        credentials: Credentials | None = None,
        policy: FailoverPolicy | None = None,
        prefer_leader: bool = False,
        monotonic: Callable[[], float] = time.monotonic,
        random: Callable[[], float] = _RANDOM.random,
        new_request_id: Callable[[], str] = lambda: secrets.token_hex(16),
        sleep: Callable[[float], Awaitable[None]] = asyncio.sleep,
    ) -> None:
        if not 0 < timeout_s <= TIMEOUT_S_MAX:
            raise errors.InvalidArgument(
                f"the timeout is {timeout_s} s, but must be more than 0 and at most {TIMEOUT_S_MAX:.0f} s",
                field="timeout",
            )
        self._endpoints = profile.endpoints
        self._shared_name = SharedName(profile.endpoints, self._switch_endpoints, self._begin_at_quorum)
        files = None if credentials else CredentialFiles(profile)
        credentials = credentials or load_credentials(profile, datetime.now(UTC))
        self._connections = Connections(credentials, files, self._shared_name, timeout_s / 2)
        self._incarnations = IncarnationMemory(profile.incarnation_file)
        self._timeout_s = timeout_s
        self._policy = policy or FailoverPolicy()
        self._budget = RetryBudget()
        self._monotonic = monotonic
        self._random = random
        self._new_request_id = new_request_id
        self._sleep = sleep
        self._verifiers: weakref.WeakSet[CoalescingVerifier] = weakref.WeakSet()
        # The endpoint that the next call tries first: random at the start, to spread clients over the nodes, then the
        # one that answered last, unless a nearer one serves.
        self._first = min(int(random() * len(self._endpoints)), len(self._endpoints) - 1)
        self._nearness = Nearness(len(self._endpoints), self._status_at, self._first, prefer_leader=prefer_leader)

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        await self.close()

    async def close(self) -> None:
        try:
            self._connections.check()
        except errors.WatchwordError:
            return  # nothing of this client runs in this process and event loop
        for verifier in self._verifiers:
            verifier.abandon()
        await self._shared_name.close()
        await self._nearness.close()
        await self._connections.close()

    def use_credentials(self, credentials: Credentials) -> None:
        """Use a renewed certificate for all new calls. Calls and streams in progress keep their connections."""
        self._connections.files = None
        self._connections.use(credentials)

    def use_endpoints(self, endpoints: Sequence[str]) -> None:
        """Use these nodes for all new calls. Calls and streams in progress continue."""
        if not 1 <= len(endpoints) <= ENDPOINTS_MAX:
            raise errors.InvalidArgument(f"there must be 1 to {ENDPOINTS_MAX} endpoints", field="endpoints")
        if tuple(endpoints) != self._shared_name.listed:
            self._shared_name.listed = tuple(endpoints)
            self._switch_endpoints(tuple(endpoints))

    def _switch_endpoints(self, endpoints: tuple[str, ...]) -> None:
        if endpoints != self._endpoints:
            usual = self._endpoints[self._first % len(self._endpoints)]
            self._endpoints = endpoints
            self._begin_at(endpoints.index(usual) if usual in endpoints else 0)

    def _begin_at(self, first: int) -> None:
        """Have the next calls, and those of the verifiers, try this endpoint first."""
        self._first = first
        self._nearness.start_over(len(self._endpoints), first)
        for verifier in self._verifiers:
            verifier.use_endpoints(self._endpoints, first)

    async def _begin_at_quorum(self) -> None:
        """Find an endpoint with a quorum for the first call. The others are asked only if the first has none."""
        endpoints = self._endpoints
        with suppress(TimeoutError):
            async with asyncio.timeout(FIRST_STATUS_S):
                if await self._find_quorum([0]) is not None:
                    return
        with suppress(TimeoutError):
            async with asyncio.timeout(2 * FIRST_STATUS_S):
                index = await self._find_quorum(range(len(endpoints)))
                if index is not None and endpoints == self._endpoints:
                    self._begin_at(index)

    # Signing in

    async def verify(
        self,
        user_id: str,
        passcode: str = "",
        *,
        token_id: str | None = None,
        application: str = "",
        address: str = "",
        access: AccessContext | None = None,
        without_password: bool = False,
        passkey: str = "",
        request_id: str | None = None,
    ) -> Verification:
        """Check a user's passcode, or the browser's passkey response. Grant access only if `accepted` is true.

        Set `without_password` if no first factor was checked. Failures then lock the user out of such sign-ins only.
        """
        request = verify_request(
            self._request_id(request_id),
            user_id,
            passcode,
            token_id=token_id,
            application=application,
            address=address,
            access=access,
            without_password=without_password,
            passkey=passkey,
        )
        response = await self._call(lambda stubs: stubs.authentication.Verify, request)
        return verification_of(response)

    async def begin_passkey(self) -> str:
        """Return the browser's options, as JSON. Pass its response to `verify` within 5 minutes."""
        request = authentication.BeginPasskeyRequest()
        return (await self._call(lambda stubs: stubs.authentication.BeginPasskey, request)).options

    def stream(self, *, in_flight_max: int = IN_FLIGHT_MAX) -> CoalescingVerifier:
        """A verifier for many simultaneous sign-ins, which share a stream and its messages.

        Close it before the client, or use it as a context manager. Requests in progress then still get their answers.
        """
        verifier = CoalescingVerifier(
            lambda endpoint: self._stubs_of(endpoint).authentication.VerifyStream(metadata=self._incarnations.report),
            self._endpoints,
            first=self._first % len(self._endpoints),
            nearness=self._nearness,
            on_failure=self._shared_name.look_up,
            timeout_s=self._timeout_s,
            policy=self._policy,
            budget=self._budget,
            in_flight_max=in_flight_max,
            random=self._random,
            new_request_id=self._new_request_id,
            incarnations=self._incarnations,
            connections=self._connections,
        )
        self._verifiers.add(verifier)
        return verifier

    # Users

    async def add_user(self, user_id: str, *, request_id: str | None = None) -> administration.User:
        request = administration.AddUserRequest(
            request_id=self._request_id(request_id), user_id=text("user_id", user_id)
        )
        response = await self._call(lambda stubs: stubs.administration.AddUser, request)
        return response.user

    async def get_user(self, user_id: str) -> administration.GetUserResponse:
        """The user, the user's tokens, and the last attempts, newest first."""
        request = administration.GetUserRequest(user_id=text("user_id", user_id))
        return await self._call(lambda stubs: stubs.administration.GetUser, request)

    async def find_full_names(self, name: str) -> list[str]:
        """The users for whom this may be a short name. There are none if it is itself the name of a user."""
        request = administration.GetUserRequest(user_id=text("user_id", name), or_full_names=True)
        try:
            return list((await self._call(lambda stubs: stubs.administration.GetUser, request)).full_names)
        except errors.NotFound:
            return []

    async def list_users(
        self,
        *,
        page_size: int = 0,
        page_token: str = "",
        prefix: str = "",
        state: administration.UserState.ValueType = administration.USER_STATE_UNSPECIFIED,
        locked: bool | None = None,
        source: str = "",
        user_ids: Iterable[str] = (),
        source_ids: Iterable[str] = (),
        application: str = "",
    ) -> administration.ListUsersResponse:
        """One page of users. For the next page, pass the response's `next_page_token` and the same filters.

        With `application`, it lists the users that this program owns, instead of the site's.
        """
        request = administration.ListUsersRequest(
            application=text("application", application),
            page_size=page_size,
            page_token=page_token,
            prefix=text("prefix", prefix),
            state=state,
            locked=locked,
            source=text("source", source),
            user_ids=[text("user_ids", each) for each in user_ids],
            source_ids=[text("source_ids", each) for each in source_ids],
        )
        return await self._call(lambda stubs: stubs.administration.ListUsers, request)

    async def enable_user(self, user_id: str, *, request_id: str | None = None) -> None:
        request = administration.EnableUserRequest(
            request_id=self._request_id(request_id), user_id=text("user_id", user_id)
        )
        await self._call(lambda stubs: stubs.administration.EnableUser, request)

    async def disable_user(self, user_id: str, *, request_id: str | None = None) -> None:
        request = administration.DisableUserRequest(
            request_id=self._request_id(request_id), user_id=text("user_id", user_id)
        )
        await self._call(lambda stubs: stubs.administration.DisableUser, request)

    async def delete_user(self, user_id: str, *, final: bool = False, request_id: str | None = None) -> None:
        """Delete the user. Tokens with a serial number are kept and become unassigned.

        `final` keeps nothing of a program's user. If the program itself deletes the user, that is always so.
        """
        request = administration.DeleteUserRequest(
            request_id=self._request_id(request_id), user_id=text("user_id", user_id), final=final
        )
        await self._call(lambda stubs: stubs.administration.DeleteUser, request)

    async def unlock_user(self, user_id: str, *, request_id: str | None = None) -> None:
        """Clear a lockout and reset the failure count. Also succeeds for a user who is not locked out."""
        request = administration.UnlockUserRequest(
            request_id=self._request_id(request_id), user_id=text("user_id", user_id)
        )
        await self._call(lambda stubs: stubs.administration.UnlockUser, request)

    # The cluster

    async def get_status(self) -> cluster.GetStatusResponse:
        """The status of the cluster as one node sees it."""
        return await self._call(lambda stubs: stubs.cluster.GetStatus, cluster.GetStatusRequest())

    async def get_statuses(
        self, *, timeout_s: float | None = None
    ) -> dict[str, cluster.GetStatusResponse | errors.WatchwordError]:
        """The status of the cluster as each node sees it, or the error that its endpoint gave. Each is asked once."""
        await self._connections.prepare(self._endpoints)
        request = cluster.GetStatusRequest()
        timeout_s = min(timeout_s or self._timeout_s, self._policy.attempt_s_max)

        async def ask(endpoint: str) -> tuple[cluster.GetStatusResponse | errors.WatchwordError, Metadata]:
            call = self._stubs_of(endpoint).cluster.GetStatus(request, timeout=timeout_s, metadata=self._metadata)
            try:
                return await call, await call.trailing_metadata()
            except grpc.aio.AioRpcError as error:
                return checked_error(error, endpoint, self._incarnations), None

        endpoints = self._shared_name.listed
        answers = await asyncio.gather(*map(ask, endpoints))
        for _, metadata in answers:
            self._incarnations.observe(metadata)
        return {
            endpoint: self._checked_status(answer, metadata, endpoint)
            for endpoint, (answer, metadata) in zip(endpoints, answers, strict=True)
        }

    async def has_quorum(self) -> bool:
        """Whether a node reports a quorum. The first such report counts, so a silent node delays nothing."""
        await self._connections.prepare(self._endpoints)
        return await self._find_quorum(range(len(self._endpoints))) is not None

    async def _find_quorum(self, indexes: Iterable[int]) -> int | None:
        """Ask these endpoints at once, and return the first that reports a quorum."""

        async def ask(index: int) -> int | None:
            status = await self._status_at(index)
            return index if status is not None and status.quorum else None

        tasks = [asyncio.create_task(ask(index)) for index in indexes]
        try:
            for answer in asyncio.as_completed(tasks):
                if (index := await answer) is not None:
                    return index
            return None
        finally:
            for task in tasks:
                task.cancel()

    async def report_failed_servers(
        self, reporter: str, servers: Iterable[cluster.FailedServer], load: cluster.FrontEndLoad | None = None
    ) -> None:
        """Tell each node which of this program's outside servers have failed. Nodes show the report for 90 s.

        Each node is asked once. Errors are ignored, since a node may be offline.
        """
        request = cluster.ReportFailedServersRequest(reporter=reporter, servers=servers, load=load)

        async def send_report(stubs: Stubs) -> None:
            with suppress(grpc.aio.AioRpcError):
                await stubs.cluster.ReportFailedServers(request, timeout=self._policy.attempt_s_max)

        await asyncio.gather(*(send_report(stubs) for _, stubs in self._endpoints_in_order()))

    async def _status_at(self, index: int) -> cluster.GetStatusResponse | None:
        """The status from one endpoint; None if it gives none, or is a node from before a restore."""
        endpoint = self._endpoints[index % len(self._endpoints)]
        stubs = self._stubs_of(endpoint)
        try:
            call = stubs.cluster.GetStatus(
                cluster.GetStatusRequest(), timeout=self._policy.attempt_s_max, metadata=self._incarnations.report
            )
            status: cluster.GetStatusResponse = await call
            self._incarnations.check(await call.trailing_metadata(), endpoint)
        except grpc.aio.AioRpcError as error:
            self._report_failure(stubs, checked_error(error, endpoint, self._incarnations))
        except errors.OlderIncarnation as older:
            self._report_failure(stubs, older)
        else:
            if not status.quorum:
                self._connections.leave(stubs, is_silent=False)
            return status
        return None

    def _checked_status(
        self, answer: cluster.GetStatusResponse | errors.WatchwordError, metadata: Metadata, endpoint: str
    ) -> cluster.GetStatusResponse | errors.WatchwordError:
        if not isinstance(answer, errors.WatchwordError):
            try:
                self._incarnations.check(metadata, endpoint)
            except errors.OlderIncarnation as older:
                return older
        return answer

    # One call

    async def _call[Request: Message, Response: Message](
        self,
        method: Callable[[Stubs], grpc.aio.UnaryUnaryMultiCallable[Request, Response]],
        request: Request,
        timeout_s: float | None = None,
        attempt_s_max: float | None = None,
    ) -> Response:
        """Make a call with failover, and return the response of the first node that reaches a decision.

        `timeout_s` shortens the client's timeout. `attempt_s_max` gives each node more time than for other calls.

        Raises:
            WatchwordError: the node's decision is an error.
            Unavailable: no node reached a decision in time.
        """
        if request.ByteSize() > REQUEST_BYTES_MAX:
            raise errors.InvalidArgument(f"the request is larger than {REQUEST_BYTES_MAX} bytes", advice="shorten it")

        async def ask(stubs: Stubs, attempt_s: float) -> Response:
            response: Response
            response, metadata = await stubs.channel.call(method(stubs), request, attempt_s, self._metadata)
            self._incarnations.check(metadata, stubs.endpoint)
            return response

        return await self._ask_until_decided(
            ask,
            self._policy.allowing(attempt_s_max) if attempt_s_max else self._policy,
            min(self._timeout_s, timeout_s or self._timeout_s),
            is_hedged=request.DESCRIPTOR in HEDGED and not attempt_s_max,
            at_leader=not (isinstance(request, challenges_pb2.BeginRequest) and request.pin),
        )

    async def _read_stream[Request: Message, Response: Message](
        self,
        begin: Callable[[Stubs], grpc.aio.UnaryStreamCall[Request, Response]],
        open_s: float,
        silence_s: float | None = None,
    ) -> AsyncGenerator[Response]:
        """Yield the messages of the first node that sends any. Nothing is retried after the first one.

        A node has `open_s` to accept the call, and `silence_s` for each message. One attempt may thus outlast the
        client's timeout, so each endpoint is asked regardless, and a single one twice: it may be a load balancer.
        """

        async def read(stubs: Stubs) -> AsyncGenerator[Response]:
            call = begin(stubs)
            try:
                async with _silence_timeout(open_s):
                    if metadata := await call.initial_metadata():  # a node that refuses the call sends none
                        self._incarnations.check(metadata, stubs.endpoint)
                while True:
                    async with _silence_timeout(silence_s):
                        message = await call.read()
                    self._incarnations.check(metadata, stubs.endpoint)
                    if message is grpc.aio.EOF:
                        return
                    yield cast("Response", message)
            except TimeoutError:
                raise errors.NoAnswerInTime(f"{stubs.endpoint} did not answer in time") from None
            finally:
                call.cancel()

        async def ask(stubs: Stubs, _: float) -> tuple[Stubs, AsyncGenerator[Response], Response | None]:
            messages = read(stubs)
            return stubs, messages, await anext(messages, None)

        attempts_min = max(2, len(self._endpoints))
        stubs, rest, message = await self._ask_until_decided(
            ask, self._policy, self._timeout_s, attempts_min=attempts_min
        )
        try:
            while message is not None:
                yield message
                message = await anext(rest, None)
        except grpc.aio.AioRpcError as rpc_error:
            error = checked_error(rpc_error, stubs.endpoint, self._incarnations)
            self._report_failure(stubs, error)
            raise error from rpc_error
        except (errors.OlderIncarnation, errors.NoAnswerInTime) as unusable:
            self._report_failure(stubs, unusable)
            raise
        finally:
            await rest.aclose()

    async def _ask_until_decided[Answer](
        self,
        ask: Callable[[Stubs, float], Awaitable[Answer]],
        policy: FailoverPolicy,
        timeout_s: float,
        *,
        is_hedged: bool = False,
        at_leader: bool = False,
        attempts_min: int = 0,
    ) -> Answer:
        """Ask one node after another, until one decides. `ask` gets a connection and the time for its attempt.

        The next attempt is due when the newest one has failed. If the call `is_hedged`, it is also due when the newest
        one is silent, and the earlier attempts then go on. The first decision counts, and cancels the other attempts.
        """
        deadline = self._monotonic() + timeout_s
        await self._connections.prepare(self._endpoints)
        endpoints = self._endpoints  # they may be replaced meanwhile
        usual = self._nearness.choose(self._first % len(endpoints))
        leader = self._nearness.leader if at_leader else None
        first = (usual if leader is None else leader) % len(endpoints)  # a copy of a client keeps its earlier endpoints
        failover = Failover(policy, len(endpoints), first, deadline, self._random, attempts_min)
        failures: list[errors.Unavailable] = []
        running: dict[asyncio.Task[Answer | _UndecidedAttempt], int] = {}  # with the index of the endpoint
        in_use: set[Stubs] = set()
        is_due = True
        newest = None
        hedge_at = None
        try:
            while True:
                if is_due and (attempt := failover.next(self._monotonic())) is not None:
                    newest = asyncio.create_task(self._make_attempt(ask, endpoints, attempt, in_use))
                    running[newest] = attempt.endpoint
                    hedge_at = self._monotonic() + attempt.delay_s + policy.hedge_s if is_hedged else None
                if not running:
                    break
                wait_s = None if hedge_at is None else hedge_at - self._monotonic()
                done, _ = await asyncio.wait(running, timeout=wait_s, return_when=asyncio.FIRST_COMPLETED)
                if not done:
                    is_due = self._budget.hedge()
                    hedge_at = None
                    continue
                task = done.pop()
                index = running.pop(task)
                outcome = task.result()
                if not isinstance(outcome, _UndecidedAttempt):
                    self._record_answer(index, first, leader)
                    return outcome
                if outcome.error is not None:
                    failures.append(outcome.error)
                overloaded = isinstance(outcome.error, errors.Overloaded)
                is_due = (not overloaded or self._budget.refused()) and task is newest
                failover.failed(overloaded=overloaded, retry_after_s=outcome.retry_after_s)
                self._nearness.failed(index)
                self._shared_name.look_up()
                if len(endpoints) == 1 < len(self._endpoints):  # the addresses of the name have become known
                    endpoints = self._endpoints
                    failover = Failover(policy, len(endpoints), 1, deadline, self._random, attempts_min)
        finally:
            _cancel_attempts(running)
        raise preferred(failures) if failures else errors.NoAnswerInTime("the call timed out before it reached a node")

    def _record_answer(self, index: int, first: int, leader: int | None) -> None:
        """Remember that the endpoint `index` has decided a call that began at the endpoint `first`."""
        if index != leader:  # so that clients spread over the nodes again if PINs are turned on
            self._first = index
        if index != first:
            self._nearness.failed(first)
        self._budget.answered()

    async def _make_attempt[Answer](
        self,
        ask: Callable[[Stubs, float], Awaitable[Answer]],
        endpoints: Sequence[str],
        attempt: Attempt,
        in_use: set[Stubs],
    ) -> Answer | _UndecidedAttempt:
        """Make one attempt. `in_use` has the connections on which other attempts of the call still wait."""
        if attempt.delay_s > 0:
            await self._sleep(attempt.delay_s)
        endpoint = endpoints[attempt.endpoint]
        stubs = self._stubs_of(endpoint)
        if stubs in in_use:
            # The same connection would lead to the same silent node. A new one may reach another.
            self._connections.leave(stubs, is_silent=True)
            stubs = self._stubs_of(endpoint)
            if stubs in in_use:
                return _UndecidedAttempt(None)
        in_use.add(stubs)
        try:
            return await ask(stubs, attempt.timeout_s)
        except (errors.OlderIncarnation, errors.NoAnswerInTime) as unusable:
            self._report_failure(stubs, unusable)
            return _UndecidedAttempt(unusable)
        except grpc.aio.AioRpcError as rpc_error:
            error = checked_error(rpc_error, endpoint, self._incarnations)
            is_older = isinstance(error, errors.OlderIncarnation)
            if not (is_older or rpc_error.code() in RETRIED) or not isinstance(error, errors.Unavailable):
                raise error from rpc_error
            self._report_failure(stubs, error)
            return _UndecidedAttempt(error, 0.0 if is_older else details_of(rpc_error).retry_after_s)
        finally:
            in_use.remove(stubs)

    def _endpoints_in_order(self) -> Iterator[tuple[str, Stubs]]:
        self._connections.check()
        first = self._nearness.choose(self._first % len(self._endpoints))
        endpoints = self._endpoints[first:] + self._endpoints[:first]
        return ((endpoint, self._stubs_of(endpoint)) for endpoint in endpoints)

    def _stubs_of(self, endpoint: str) -> Stubs:
        return self._connections.to(endpoint)

    def _report_failure(self, stubs: Stubs, error: errors.WatchwordError) -> None:
        self._connections.failed(stubs, error)

    def _request_id(self, given: str | None) -> str:
        return self._new_request_id() if given is None else text("request_id", given)
