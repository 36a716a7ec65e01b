"""The Errands service: connectors receive their jobs (calls, text messages, push messages) and report the outcomes."""

import asyncio
import re
from collections.abc import Callable, Iterator
from hmac import compare_digest
from typing import Any, Final

import msgspec
from grpc import aio

from cluster.services import limits
from cluster.services.challenges.challenges import Beginner, challenge_id
from cluster.services.challenges.waiting_room import WaitingRoom, Watch
from cluster.services.core import fields
from cluster.services.core.followed_streams import StaleCause, require_current
from cluster.services.core.gate import current_caller
from cluster.services.core.state_gateway import StateGateway
from cluster.services.errors import CallError, ErrorKind, invalid
from cluster.services.sign_in.authentication import request_context_of
from cluster.services.sign_in.sign_ins import RequestContext, repeat_while_stale, version_of_hash
from cluster.services.users.user_details import held_lease
from cluster.state.app.commands import ForgetPush
from cluster.state.app.records import PUSH_ADDRESS_CHARACTERS_MAX, is_listed
from cluster.state.apply import State
from cluster.state.challenges import reads as challenges
from cluster.state.challenges.commands import ReportFacts, ReportJob
from cluster.state.challenges.records import CHALLENGES, LEASE_OF, Challenge, Expected
from cluster.state.clients.reads import get_lease
from cluster.state.core.results import Result
from cluster.state.sign_in.records import Pin, PinHash
from cluster.state.tokens import reads as token_reads
from cluster.state.tokens.records import TokenStatus
from cluster.state.users.records import Method
from factors.challenge import TYPED, Outcome
from factors.passcode import normalise
from watchword.v1 import errands_pb2 as messages
from watchword.v1 import errands_pb2_grpc, people_pb2

# ruff: noqa: N802 - methods are named as in the contract

type Context = aio.ServicerContext[Any, Any]
# Releases the lease with this name, epoch and expiry time.
type ReturnLease = Callable[[str, int, int], None]

BEAT_S: Final = 2.0  # the maximum interval between two messages
RENEWAL_S: Final = 1.5  # the time that a connector has to renew its lease after it loses its node
_DIGITS: Final = re.compile(r"[0-9]+")
_encode: Final = msgspec.msgpack.Encoder().encode


class ErrandsService(errands_pb2_grpc.ErrandsServicer):
    def __init__(
        self,
        gateway: StateGateway,
        beginner: Beginner,
        room: WaitingRoom,
        return_lease: ReturnLease,
        stale_cause: StaleCause,
    ) -> None:
        self._gateway = gateway
        self._beginner = beginner
        self._room = room
        self._return_lease = return_lease
        self._stale_cause = stale_cause
        self._attending: dict[tuple[str, int], int] = {}  # the number of streams of each lease and epoch
        self._returning: set[asyncio.Task[None]] = set()

    async def Attend(  # type: ignore[override] # it writes its responses itself
        self, request: messages.AttendRequest, context: Context
    ) -> None:
        name = fields.lease_name(request.lease.name)
        if name not in LEASE_OF.values():
            raise invalid("lease.name", f"must be {' or '.join(sorted(LEASE_OF.values()))}")
        require_current(self._stale_cause)
        await self._gateway.read_latest_state(context)
        if not request.lease.epoch:
            await self._wait_until_free(name, context)
            return
        held = held_lease(request.lease)
        self._attending[held] = self._attending.get(held, 0) + 1
        try:
            with self._room.watch() as watch:
                await self._tell(held, watch, context)
        finally:
            self._attending[held] -= 1
            if not self._attending[held]:
                del self._attending[held]
                # A connector that this node has sent away keeps its lease, and with it the jobs that wait.
                if not self._room.closed and self._stale_cause() is None:
                    task = asyncio.get_running_loop().create_task(self._give_back(*held))
                    self._returning.add(task)
                    task.add_done_callback(self._returning.discard)

    async def _wait_until_free(self, name: str, context: Context) -> None:
        """Wait until no connector holds the lease, then send one message that says so."""
        while (lease := get_lease(self._gateway.state, name, 0)) is not None and lease.held:
            await self._go_on(context, messages.Errand())
            await asyncio.sleep(limits.AWAIT_LOOK_S)
        await self._go_on(context, messages.Errand(lease_free=True))

    async def _tell(self, held: tuple[str, int], watch: Watch, context: Context) -> None:
        """Send each job once, and send a notice when its challenge ends, because the phone may still be ringing."""
        told: dict[bytes, int] = {}  # the last attempt sent, by challenge
        while True:
            changed = await watch.wait_for_changes(BEAT_S)
            state = self._gateway.state
            lease = get_lease(state, held[0], 0)
            if lease is None or not lease.held or (lease.epoch, lease.holder) != (held[1], current_caller().identity):
                raise CallError(ErrorKind.LEASE_LOST)
            if changed is None:
                changed = {key for key, _ in challenges.open_for(state, *held)} | told.keys()
            wrote = False
            for key in sorted(changed):
                challenge = state.read(CHALLENGES, key)
                is_open = challenge is not None and challenges.is_for(state, challenge, *held)
                if challenge is not None and is_open and told.get(key, 0) < challenge.attempt:
                    job = job_message(key, challenge, self._gateway)
                    if challenge.method is Method.APP and not job.push:
                        continue  # no push subscription: the user opens the app manually
                    told[key] = challenge.attempt
                    await self._go_on(context, job)
                    wrote = True
                elif not is_open and key in told:
                    over = messages.Errand(challenge_id=key.hex(), attempt=told.pop(key), over=True)
                    await self._go_on(context, over)
                    wrote = True
            if not wrote:
                await self._go_on(context, messages.Errand())

    async def _go_on(self, context: Context, job: messages.Errand) -> None:
        current_caller().authorize()
        if self._room.closed:
            raise CallError(ErrorKind.STOPPING, advice="attend at another node, and renew the lease at once")
        require_current(self._stale_cause)
        try:
            async with asyncio.timeout(limits.STREAM_WRITE_S_MAX):
                await context.write(job)
        except TimeoutError:
            raise CallError(ErrorKind.ANSWERS_NOT_READ) from None

    async def _give_back(self, name: str, epoch: int) -> None:
        """Release the lease unless the connector renews it or reconnects, so that no user waits for its expiry."""
        before = get_lease(self._gateway.state, name, 0)
        await asyncio.sleep(RENEWAL_S)
        lease = get_lease(self._gateway.state, name, 0)
        is_same = before is not None and lease is not None and (lease.epoch, lease.until_ms) == (epoch, before.until_ms)
        if is_same and before is not None and lease is not None and lease.held and (name, epoch) not in self._attending:
            self._return_lease(name, epoch, before.until_ms)

    async def Report(self, request: messages.ReportRequest, context: Context) -> messages.ReportResponse:
        key = challenge_id(request.challenge_id)
        if request.gone:
            if len(request.gone) > limits.PUSH_ADDRESSES_MAX:
                raise invalid("gone", f"must be at most {limits.PUSH_ADDRESSES_MAX}")
            gone = tuple(fields.check_max_bytes("gone", each, PUSH_ADDRESS_CHARACTERS_MAX) for each in request.gone)
            await self._gateway.propose_or_raise(
                ForgetPush(*held_lease(request.lease), key, gone), request.request_id, context
            )
            return messages.ReportResponse()
        if request.outcome not in set(map(int, Outcome)):
            raise invalid("outcome", "must be one of the values defined in watchword.v1")
        digits = fields.passcode("digits", request.digits) if request.digits else ""
        command = ReportJob(
            *held_lease(request.lease),
            key,
            request.attempt,
            Outcome(request.outcome),
            fields.shown_text("detail", request.detail, limits.JOB_DETAIL_CHARACTERS_MAX),
        )
        if self._gateway.state.read(CHALLENGES, key) is None:
            await self._gateway.read_latest_state(context)
        origin = request_context_of(request.request_id, context)
        challenge = self._gateway.state.read(CHALLENGES, key)

        async def decide(_: Pin | None, current: PinHash | None) -> Result:
            facts = ReportFacts()
            if challenge is not None and command.outcome in TYPED:
                facts = await self._facts(challenge, normalise(digits), current, origin)
            left_s = origin.deadline - asyncio.get_running_loop().time()
            return await self._gateway.propose(command, origin.request_id, origin.client, left_s, _encode(facts))

        result = await repeat_while_stale(self._gateway, challenge.user_id if challenge else "", decide)
        return messages.ReportResponse(next=messages.Next.ValueType(command.ANSWER.value_of(result)))

    async def _facts(
        self, challenge: Challenge, digits: str, current: PinHash | None, origin: RequestContext
    ) -> ReportFacts:
        """Check the digits that the user entered. The PIN follows the digit or number, and never enters the log."""
        if challenge.method is Method.TEXT_MESSAGE:
            answer, pin = _split_reply(digits, challenge)
        else:
            length = len(challenge.answer)
            answer = digits[:length]
            pin = digits[length:]
        is_right = compare_digest(answer.encode(), challenge.answer.encode())
        if not challenge.pin:
            return ReportFacts(is_right and not pin)
        return ReportFacts(is_right, version_of_hash(current), await self._beginner.is_pin(pin, current, origin))


def push_addresses(state: State, user_id: str) -> Iterator[messages.PushAddress]:
    """Yield the push subscriptions of the user's devices, except those at a service that is no longer allowed."""
    for token in token_reads.list_tokens(state, user_id) or ():
        device = token.app if token.status is TokenStatus.ACTIVE else None
        if device is not None and is_listed(device.push_address, state.settings.push_services):
            yield messages.PushAddress(address=device.push_address, p256dh=device.push_p256dh, auth=device.push_auth)


def _split_reply(text: str, challenge: Challenge) -> tuple[str, str]:
    """Extract the code and the PIN from a reply to a text message. They may be in any order, amid other text."""
    code = challenge.answer
    groups = _DIGITS.findall(text)
    if not challenge.pin:
        return next((each for each in groups if compare_digest(each, code)), ""), ""
    typed = "".join(groups)
    if compare_digest(typed[: len(code)], code):
        return code, typed[len(code) :]
    return typed[-len(code) :], typed[: -len(code)]


def job_message(key: bytes, challenge: Challenge, gateway: StateGateway) -> messages.Errand:
    if challenge.method is Method.APP:
        return messages.Errand(
            challenge_id=key.hex(),
            attempt=challenge.attempt,
            method=people_pb2.METHOD_APP,
            until_ms=challenge.until_ms,
            push=push_addresses(gateway.state, challenge.user_id),
        )
    is_text = challenge.method is Method.TEXT_MESSAGE
    settings = gateway.state.settings
    return messages.Errand(
        challenge_id=key.hex(),
        attempt=challenge.attempt,
        method=people_pb2.Method.ValueType(challenge.method),
        to=challenge.phone.number,
        text_code=challenge.answer if is_text else "",
        expected=messages.EXPECTED_UNSPECIFIED if is_text else messages.Expected.ValueType(challenge.expected),
        digit=challenge.answer if challenge.expected is Expected.DIGIT else "",
        pin=challenge.pin,
        language=challenge.language,
        application=challenge.application,
        country=challenge.phone.country,
        reply=challenge.reply,
        until_ms=challenge.until_ms,
        ring_ms=settings.ring_ms,
        after_greeting_ms=settings.after_greeting_ms,
        test=is_text and not challenge.user_id and bool(challenge.answer),
    )
