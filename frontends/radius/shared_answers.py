"""Lets several servers that receive the same packet ask an upstream server only once, and give the same answer.

An upstream server may accept a password only once, or call the user. Therefore:

1. The first server that receives a packet takes turn 0 in the cluster, checks the password, and stores its answer.
2. Other servers that receive the packet wait for the stored answer.
3. If the check gave no answer, the first server stores that, and one of the others takes the next turn.
4. If the first server stops before it stores anything, the packet gets no answer, and the user signs in again.

Answers are encrypted, so the cluster can't read them. It stores them as long as it remembers request ids, which is
longer than gateways repeat a packet. A turn that waits for a person can outlast that memory, so it is also looked up.
"""

import asyncio
import hashlib
import os
from collections import OrderedDict
from collections.abc import Awaitable, Callable
from dataclasses import dataclass

import msgspec

from frontends.errors import NoDecision
from frontends.radius.answers import Accepted, Answer, Challenged, Rejected
from frontends.radius.packets import attribute_bytes, attributes_of
from frontends.sealing import seal, unseal
from frontends.sign_in.cluster import Storage, await_until
from watchword import errors

PURPOSE = b"watchword radius answer 1"
KEPT_S = 60
STORE_S = 1.0  # to store the end of a turn, even after the deadline
POLL_S = 0.1
POLL_S_MAX = 1.0
TAKEN_MAX = 50_000  # more turns than one server takes while the cluster remembers them


class _StoredAnswer(msgspec.Struct, frozen=True, array_like=True):
    """An answer as the cluster stores it. `attributes` are encoded as in a packet, which is the shortest form."""

    kind: str
    because: str
    attributes: bytes = b""
    state: bytes = b""
    user: str = ""


@dataclass(frozen=True, slots=True)
class Turn:
    """The right of one server to check a packet's password. `packet_id` is the same on all servers."""

    packet_id: str
    number: int = 0

    @property
    def next(self) -> Turn:
        return Turn(self.packet_id, self.number + 1)

    @property
    def beginning(self) -> str:
        """The request id with which a server takes the turn."""
        return self._id("begins")

    @property
    def ending(self) -> str:
        """The request id with which the server stores the result."""
        return self._id("ends")

    def _id(self, what: str) -> str:
        return hashlib.sha256(f"{what} {self.number} {self.packet_id}".encode()).hexdigest()


class SharedAnswers:
    """Shares answers between all servers with the same certificate and `state_key`.

    `long_turn_s`: how long a turn may take, if that is longer than the cluster remembers request ids.
    """

    def __init__(self, cluster: Storage, state_key: bytes, long_turn_s: int = 0) -> None:
        self._long_turn_s = long_turn_s
        self._cluster = cluster
        self._state_key = state_key
        self._name = os.urandom(16)  # distinguishes this server from the others
        self._taken: OrderedDict[str, None] = OrderedDict()  # this server's turns, by `beginning`

    async def answer(
        self, packet_id: str, ask: Callable[[], Awaitable[Answer]], deadline: float, *, alone_after_s: float | None
    ) -> Answer:
        """The answer of `ask`, or of another server that has received the same packet.

        `alone_after_s`: if the cluster does not grant the turn within this time, `ask` is called without it. With None,
        there is no answer without the cluster. If the cluster can't store turns (too old, or full), `ask` is called at
        once.

        Raises:
            NoDecision: there is no answer by `deadline` (event loop's clock), or the servers' `state_key` differ.
        """
        turn = Turn(packet_id)
        while True:
            until = deadline if alone_after_s is None else min(deadline, _now() + alone_after_s)
            try:
                if await await_until(until, self._take(turn)):
                    break
            except NoDecision:
                if alone_after_s is None:
                    raise
                return await ask()
            except errors.FailedPrecondition, errors.Unexpected:
                return await ask()
            answer = await await_until(deadline, self._result_of(turn))
            if answer is not None:
                return answer
            turn = turn.next
        answer = None
        try:
            answer = await ask()
        finally:
            try:
                await await_until(max(deadline, _now() + STORE_S), self._end(turn, answer))
            except NoDecision, errors.WatchwordError:
                # Nothing is stored, so the other servers will not answer this packet. If it comes here again and had no
                # answer yet, this server tries again.
                if answer is None:
                    self._taken.pop(turn.beginning, None)
        return answer

    async def _take(self, turn: Turn) -> bool:
        """Take a turn; False if another server has it. The call can be repeated if the cluster did not answer."""
        if turn.beginning in self._taken:
            return False
        self._taken[turn.beginning] = None
        if len(self._taken) > TAKEN_MAX:
            self._taken.popitem(last=False)
        try:
            if self._long_turn_s:
                holder = await self._cluster.find_continuation(turn.packet_id, turn.beginning)
                if holder is not None:
                    return holder == self._name
            seconds = self._long_turn_s + KEPT_S if self._long_turn_s else 1
            await self._cluster.put_continuation(turn.packet_id, self._name, seconds=seconds, request_id=turn.beginning)
        except errors.InvalidArgument as error:
            if error.field != "request_id":
                raise
            return False  # another server has used this request id, with its own name
        except BaseException:  # also a cancellation: this server may have the turn, and must be able to take it again
            self._taken.pop(turn.beginning, None)
            raise
        return True

    async def _end(self, turn: Turn, answer: Answer | None) -> None:
        """Store the result of a turn. None: there was no answer, and another server may ask."""
        text = b"" if answer is None else msgspec.msgpack.encode(_pack_answer(answer))
        sealed = seal(self._state_key, PURPOSE, text, turn.ending.encode())
        await self._cluster.put_continuation(turn.packet_id, sealed, seconds=KEPT_S, request_id=turn.ending)

    async def _result_of(self, turn: Turn) -> Answer | None:
        """Wait for the result of another server's turn. If that server has stopped, this never returns."""
        pause_s = POLL_S
        while (sealed := await self._cluster.find_continuation(turn.packet_id, turn.ending)) is None:
            await asyncio.sleep(pause_s)
            pause_s = min(2 * pause_s, POLL_S_MAX)
        text = unseal(self._state_key, PURPOSE, sealed, turn.ending.encode())
        if text is None:
            raise NoDecision("another server with this certificate has another state_key")
        return _unpack_answer(msgspec.msgpack.decode(text, type=_StoredAnswer)) if text else None


def _now() -> float:
    return asyncio.get_running_loop().time()


def _pack_answer(answer: Answer) -> _StoredAnswer:
    match answer:
        case Accepted():
            return _StoredAnswer("accepted", answer.because, attribute_bytes(answer.attributes), user=answer.user)
        case Challenged():
            return _StoredAnswer("challenged", answer.because, attribute_bytes(answer.attributes), answer.state)
        case Rejected():
            return _StoredAnswer("rejected", answer.because, attribute_bytes(answer.attributes))


def _unpack_answer(packed: _StoredAnswer) -> Answer:
    attributes = tuple(attributes_of(packed.attributes))
    match packed.kind:
        case "accepted":
            return Accepted(attributes, packed.because, user=packed.user)
        case "challenged":
            return Challenged(attributes, packed.state, packed.because)
        case _:
            return Rejected(packed.because, attributes)
