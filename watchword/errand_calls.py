"""The client's calls for connectors that place calls, and send text and push messages."""

from collections.abc import AsyncGenerator, Collection
from contextlib import aclosing

from watchword.calls import Calls
from watchword.v1 import errands_pb2 as errands
from watchword.v1 import people_pb2 as people
from watchword.v1.challenges_pb2 import Outcome
from watchword.verification import text

SILENCE_S = 5.0  # a node sends an empty message every 2 s


class ErrandCalls(Calls):
    """A part of `InternalClient`. The connector works under the lease "voice", "texts" or "push"."""

    async def attend(self, lease: people.HeldLease) -> AsyncGenerator[errands.Errand]:
        """Yield the jobs for this lease indefinitely. After an error, call it again: open jobs are sent again.

        Raises:
            FailedPrecondition: with reason LEASE_LOST if the epoch has ended.
            Unavailable: no node responds, or the one that did has stopped, has fallen behind or is silent.
        """
        request = errands.AttendRequest(lease=lease)
        jobs = self._read_stream(
            lambda stubs: stubs.errands.Attend(request, metadata=self._incarnations.report),
            self._policy.attempt_s_max,
            SILENCE_S,
        )
        async with aclosing(jobs):
            async for job in jobs:
                if job.challenge_id or job.lease_free:
                    yield job

    async def report(
        self,
        lease: people.HeldLease,
        errand: errands.Errand,
        outcome: Outcome.ValueType,
        *,
        digits: str = "",
        detail: str = "",
        request_id: str | None = None,
    ) -> errands.Next.ValueType:
        """Report how a job ended. Returns what the connector does next: NEXT_VERIFIED and so on.

        Raises:
            FailedPrecondition: with reason LEASE_LOST if the epoch has ended.
        """
        request = errands.ReportRequest(
            request_id=self._request_id(request_id),
            lease=lease,
            challenge_id=errand.challenge_id,
            attempt=errand.attempt,
            outcome=outcome,
            digits=text("digits", digits),
            detail=text("detail", detail),
        )
        return (await self._call(lambda stubs: stubs.errands.Report, request)).next

    async def report_gone(
        self,
        lease: people.HeldLease,
        errand: errands.Errand,
        gone: Collection[str],
        *,
        request_id: str | None = None,
    ) -> None:
        """Report the push URLs of a job that no longer exist. The cluster deletes them."""
        request = errands.ReportRequest(
            request_id=self._request_id(request_id),
            lease=lease,
            challenge_id=errand.challenge_id,
            attempt=errand.attempt,
            gone=gone,
        )
        await self._call(lambda stubs: stubs.errands.Report, request)
