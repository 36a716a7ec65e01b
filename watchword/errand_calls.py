"""The client's calls for connectors that place calls, and send text and push messages."""

import asyncio
from collections.abc import AsyncGenerator, Collection

import grpc
import grpc.aio

from watchword import errors
from watchword.calls import Calls
from watchword.grpc_errors import RETRIED, preferred
from watchword.incarnation import checked_error
from watchword.v1 import errands_pb2 as errands
from watchword.v1 import people_pb2 as people
from watchword.v1.challenges_pb2 import Outcome
from watchword.verification import text

SILENCE_S = 5.0  # a node sends an empty message every 2 s


class ErrandCalls(Calls):
    """A part of `watchword.client.Client`. The connector works under the lease "voice", "texts" or "push"."""

    async def attend(self, lease: people.HeldLease) -> AsyncGenerator[errands.Errand, None]:
        """Yield the jobs for this lease indefinitely. After an error, call it again: open jobs are sent again.

        Raises:
            FailedPrecondition: with reason LEASE_LOST if the epoch has ended.
            Unavailable: no node responds, or the one that did has stopped or is silent.
        """
        failures: list[errors.Unavailable] = []
        for endpoint, stubs in self._endpoints_in_order():
            call = stubs.errands.Attend(errands.AttendRequest(lease=lease), metadata=self._incarnations.report)
            began = False
            try:
                async with asyncio.timeout(self._policy.attempt_s_max) as silence:
                    metadata = await call.initial_metadata()
                    self._incarnations.check(metadata, endpoint)
                    began = True
                    loop = asyncio.get_running_loop()
                    silence.reschedule(loop.time() + SILENCE_S)
                    async for errand in call:
                        silence.reschedule(None)
                        if errand.challenge_id or errand.lease_free:
                            yield errand
                        silence.reschedule(loop.time() + SILENCE_S)
            except TimeoutError:
                failures.append(errors.NoAnswerInTime(f"{endpoint} did not answer in time"))
            except errors.OlderIncarnation as older:
                failures.append(older)
            except grpc.aio.AioRpcError as rpc_error:
                error = checked_error(rpc_error, endpoint, self._incarnations)
                if rpc_error.code() not in RETRIED or not isinstance(error, errors.Unavailable):
                    raise error from rpc_error
                failures.append(error)
            else:
                return
            finally:
                call.cancel()
            self._report_failure(stubs, failures[-1])
            if began:
                break
        raise preferred(failures)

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
