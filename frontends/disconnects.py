"""Takes disconnects from the cluster, and has them sent. Every server does this for the applications that it serves."""

import asyncio
from collections.abc import AsyncIterator, Awaitable, Callable, Iterable, Mapping, Sequence
from contextlib import asynccontextmanager
from itertools import groupby
from typing import Final, NoReturn, Protocol

from structlog.typing import FilteringBoundLogger

from watchword.errors import WatchwordError
from watchword.v1 import disconnects_pb2 as messages
from watchword.v1.disconnects_pb2 import Disconnect, DisconnectResult, FinishedDisconnect

POLL_S: Final = 1.0
ANSWER_S: Final = 4.0  # for an application; far less than the time after which another server takes the disconnect
FINISHED_MAX: Final = 256
ENDED: Final = messages.DISCONNECT_RESULT_ENDED
PARTLY_ENDED: Final = messages.DISCONNECT_RESULT_PARTLY_ENDED
NOT_FOUND: Final = messages.DISCONNECT_RESULT_NOTHING_OPEN
REFUSED: Final = messages.DISCONNECT_RESULT_REFUSED
NO_ANSWER: Final = messages.DISCONNECT_RESULT_NO_ANSWER

Outcome = tuple[DisconnectResult.ValueType, str]  # the answer, and for the log what was wrong with it
Sender = Callable[[Disconnect], Awaitable[Outcome]]


class DisconnectQueue(Protocol):
    """The methods of `watchword.client.Client` with which a protocol's servers record sign-ins and take disconnects."""

    async def record_signed_in(self, user_id: str, application: str, name: bytes, place: bytes) -> bool: ...

    async def record_without_session(self, user_id: str, application: str, subject: bytes, index: bytes) -> bytes: ...

    async def take_disconnects(
        self, applications: Iterable[str], finished: Iterable[FinishedDisconnect]
    ) -> messages.TakeDisconnectsResponse: ...


async def deliver(cluster: DisconnectQueue, senders: Mapping[str, Sender], log: FilteringBoundLogger) -> NoReturn:
    """`senders` are by application. Each has one batch in progress at most, so a silent one delays no other."""
    busy: dict[str, asyncio.Task[list[FinishedDisconnect]]] = {}
    finished: list[FinishedDisconnect] = []
    last_error = ""
    try:
        while True:
            for application in [name for name, task in busy.items() if task.done()]:
                finished += busy.pop(application).result()
            try:
                taken = await cluster.take_disconnects(sorted(senders.keys() - busy), finished[:FINISHED_MAX])
            except WatchwordError as error:
                if error.reason != last_error:
                    log.warning("disconnects_unavailable", why=error.reason)
                last_error = error.reason
                await asyncio.sleep(POLL_S)
                continue
            finished = finished[FINISHED_MAX:]
            last_error = ""
            for application, batch in groupby(taken.disconnects, lambda each: each.application):
                busy[application] = asyncio.create_task(_send_all(senders[application], [*batch], log))
            if busy and not (taken.more or finished):
                await asyncio.wait(busy.values(), timeout=POLL_S, return_when=asyncio.FIRST_COMPLETED)
            elif not (taken.more or finished):
                await asyncio.sleep(POLL_S)
    finally:
        for task in busy.values():
            task.cancel()


async def _send_all(send: Sender, batch: Sequence[Disconnect], log: FilteringBoundLogger) -> list[FinishedDisconnect]:
    async def send_one(disconnect: Disconnect) -> Outcome:
        try:
            return await send(disconnect)
        except Exception as error:  # noqa: BLE001 - one defect must not end all later disconnects
            return NO_ANSWER, type(error).__name__

    outcomes = await asyncio.gather(*map(send_one, batch))
    for problem in sorted({problem for _, problem in outcomes if problem}):
        log.warning("disconnect_failed", application=batch[0].application, problem=problem)
    return [_make_finished_disconnect(each, result) for each, (result, _) in zip(batch, outcomes, strict=True)]


def _make_finished_disconnect(disconnect: Disconnect, result: DisconnectResult.ValueType) -> FinishedDisconnect:
    """The call has a flag in place of the result PARTLY_ENDED."""
    is_partial = result == PARTLY_ENDED
    return FinishedDisconnect(
        disconnect_id=disconnect.disconnect_id, result=ENDED if is_partial else result, is_partial=is_partial
    )


@asynccontextmanager
async def deliver_in_background(
    cluster: DisconnectQueue, senders: Mapping[str, Sender], log: FilteringBoundLogger
) -> AsyncIterator[None]:
    task = asyncio.create_task(deliver(cluster, senders, log)) if senders else None
    try:
        yield
    finally:
        if task is not None:
            task.cancel()
