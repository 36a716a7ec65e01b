"""Runs the job of a phone call: calls the user, and reports the outcome."""

import asyncio
import time
from collections.abc import Callable, Sequence
from contextlib import suppress
from typing import Final

from structlog.typing import FilteringBoundLogger

from connectors.jobs import Report as ReportJob
from connectors.voice import messages
from connectors.voice.calls import LOST, Call, Dialler
from connectors.voice.conversation import Conversation, Report
from connectors.voice.extension import reach_extension
from connectors.voice.options import Options
from connectors.voice.prompts import Prompts
from connectors.voice.trunks import Trunk, caller_id_of, describe_failure, format_for_trunk, outcome_of, trunks_for
from watchword.v1 import errands_pb2 as errands
from watchword.v1.challenges_pb2 import OUTCOME_NO_ANSWER, OUTCOME_NO_LINE, OUTCOME_TRITONE, Outcome

SILENT_S: Final = 5.0  # after this time without any response, other calls avoid the trunk
DETAIL_MAX: Final = 64
FREE_LINE_S: Final = 20.0
SILENT: Final = "the server does not answer"


class NotReached(Exception):
    """Nobody answered the call. The trunk is not at fault."""

    def __init__(self, outcome: Outcome.ValueType, detail: str) -> None:
        super().__init__(detail)
        self.outcome = outcome
        self.detail = detail


class TrunkFailed(Exception):
    """The trunk did not work. If the phone may have rung, no other trunk may call it."""

    def __init__(self, detail: str, *, may_have_rung: bool) -> None:
        super().__init__(detail)
        self.detail = detail
        self.may_have_rung = may_have_rung


class Caller:
    """Makes calls through the first trunk that works."""

    def __init__(
        self,
        options: Options,
        trunks: Sequence[Trunk],
        prompts: Prompts,
        dialler: Callable[[], Dialler],
        log: FilteringBoundLogger,
    ) -> None:
        self._options = options
        self._trunks = trunks
        self._prompts = prompts
        self._dialler = dialler
        self._log = log
        self._freed = asyncio.Condition()

    async def carry_out(self, job: errands.Errand, report: ReportJob) -> None:
        detail = "no trunk calls this country"
        left = trunks_for(self._trunks, job.country, time.monotonic())
        while left:
            trunk = await self._take_line(left)
            if trunk is None:
                detail = "no line is free"
                break
            left.remove(trunk)
            trunk.try_again(time.monotonic())
            caller_id = caller_id_of(self._options, trunk, job.country, job.application)
            try:
                await self._call(trunk, caller_id, job, report)
            except TrunkFailed as failure:
                self._fail(trunk, failure.detail)
                detail = _detail(failure.detail, caller_id)
                if failure.may_have_rung:
                    break
            else:
                return
            finally:
                await self._give_line(trunk)
        await report(OUTCOME_NO_LINE, "", detail)

    def _fail(self, trunk: Trunk, reason: str) -> None:
        trunk.fail(reason, time.monotonic())
        self._log.error("trunk_failed", server=trunk.options.server, reason=reason)

    async def _take_line(self, trunks: Sequence[Trunk]) -> Trunk | None:
        """Reserve a line on the first trunk that has a free one, waiting if necessary. Returns None on a timeout."""
        try:
            async with asyncio.timeout(FREE_LINE_S), self._freed:
                await self._freed.wait_for(
                    lambda: self._dialler().has_capacity and any(trunk.is_free for trunk in trunks)
                )
                found = next(trunk for trunk in trunks if trunk.is_free)
                found.calls += 1
                return found
        except TimeoutError:
            return None

    async def _give_line(self, trunk: Trunk) -> None:
        trunk.calls -= 1
        async with self._freed:
            self._freed.notify_all()

    async def _call(self, trunk: Trunk, caller_id: str, job: errands.Errand, report: ReportJob) -> None:
        """Make one call and report its outcome. Raises TrunkFailed, without a report."""
        number, extension = format_for_trunk(job.to, trunk.options.prefix)
        call = await self._dialler().dial(trunk.agent(caller_id), number, caller_id)
        try:
            try:
                await self._wait_until_answered(call, trunk, job.ring_ms / 1000)
                await _reach_extension_or_raise(call, extension)
                talk = Conversation(call, job, self._prompts, job.after_greeting_ms / 1000)
                await talk.hold(_with_detail(report, _detail("", caller_id)))
            except NotReached as reason:
                call.hang_up()
                await report(reason.outcome, "", _detail(reason.detail, caller_id))
            if await call.finish():
                trunk.works()
            else:
                self._fail(trunk, messages.UNCONFIRMED)
        finally:
            call.hang_up()

    async def _wait_until_answered(self, call: Call, trunk: Trunk, ring_s: float) -> None:
        """Wait until the call is answered. Raises NotReached or TrunkFailed."""
        rings = False
        event = await self._first_answer(call, trunk)
        try:
            async with asyncio.timeout(ring_s) as waiting:
                while True:
                    match event:
                        case messages.Answered():
                            return
                        case messages.Ringing():  # comes once
                            rings = True
                            waiting.reschedule(asyncio.get_running_loop().time() + ring_s)
                        case messages.Heard(what="tritone"):
                            raise NotReached(OUTCOME_TRITONE, "tri-tone")
                        case messages.Closed():
                            raise _refusal(event, trunk, has_rung=rings)
                    event = await call.event()
        except TimeoutError:
            # A server that died right after taking the call is not the user's fault. One that is alive may have rung
            # the phone without saying so.
            if not rings and not await call.finish():
                raise TrunkFailed(messages.UNCONFIRMED, may_have_rung=True) from None
            raise NotReached(OUTCOME_NO_ANSWER, "no answer") from None

    async def _first_answer(self, call: Call, trunk: Trunk) -> messages.CallEvent:
        """Wait for any response. Raises TrunkFailed. If the server responds after that, its call is canceled."""
        try:
            async with asyncio.timeout(trunk.options.timeout_s):
                with suppress(TimeoutError):
                    async with asyncio.timeout(SILENT_S):
                        return await call.event()
                trunk.fail(SILENT, time.monotonic())
                return await call.event()
        except TimeoutError:
            raise TrunkFailed(SILENT, may_have_rung=False) from None


async def _reach_extension_or_raise(call: Call, extension: str) -> None:
    if (found := await reach_extension(call, extension)) is not None:
        raise NotReached(found, "the extension was not reached")


def _refusal(closed: messages.Closed, trunk: Trunk, *, has_rung: bool) -> NotReached | TrunkFailed:
    if closed.reason == LOST:
        return NotReached(OUTCOME_NO_LINE, LOST)
    detail = describe_failure(f"{closed.status or ''} {closed.reason}".strip(), trunk.agent())
    outcome = outcome_of(closed, trunk.options.answers, has_rung=has_rung)
    return TrunkFailed(detail, may_have_rung=has_rung) if outcome is None else NotReached(outcome, detail)


def _detail(words: str, caller_id: str) -> str:
    """The detail of a report, for the audit trail."""
    return ", ".join(filter(None, (words, caller_id and f"from {caller_id}")))[:DETAIL_MAX]


def _with_detail(report: ReportJob, detail: str) -> Report:
    async def with_detail(outcome: Outcome.ValueType, digits: str) -> errands.Next.ValueType:
        return await report(outcome, digits, detail)

    return with_detail
