"""The client's calls for the site's list of problems."""

import asyncio
from collections.abc import Sequence
from contextlib import suppress

import grpc.aio

from watchword import errors, problems
from watchword.calls import Calls, Stubs
from watchword.incarnation import checked_error
from watchword.v1 import problems_pb2 as messages
from watchword.verification import text


class ProblemCalls(Calls):
    """A part of `InternalClient`."""

    async def get_statuses(self) -> problems.Answers:
        raise NotImplementedError

    def _stubs_of(self, endpoint: str) -> Stubs:
        raise NotImplementedError

    async def list_problems(self, statuses: problems.Answers | None = None) -> list[messages.SiteProblem]:
        """All problems of the site, the most severe first. It works without a quorum, and if no node answers.

        Pass the result of `get_statuses` if you have one. Raises NotAllowed unless the role is operator, helpdesk or
        auditor.
        """
        statuses = await self.get_statuses() if statuses is None else statuses
        known = await self._known_problems(statuses)
        return problems.listed(problems.completed(statuses, known.problems), known.acknowledgments)

    async def _known_problems(self, statuses: problems.Answers) -> messages.ListProblemsResponse:
        """The list of the best informed node that gives one."""
        endpoints = problems.current_statuses(statuses)
        failures = [] if endpoints else list(statuses.values())
        for endpoint in endpoints:
            ask = self._stubs_of(endpoint).site.ListProblems
            try:
                return await ask(messages.ListProblemsRequest(), timeout=self._timeout_s, metadata=self._metadata)
            except grpc.aio.AioRpcError as error:
                failures.append(checked_error(error, endpoint, self._incarnations))
        for failure in failures:
            if isinstance(failure, errors.NotAllowed):
                raise failure
        why = "no node has listed the site's problems, so there may be more: start the nodes, or finish their upgrade"
        return messages.ListProblemsResponse(problems=[problems.warning(problems.UNKNOWN, why)])

    async def acknowledge_problem(self, problem_id: str, days: int, *, request_id: str | None = None) -> None:
        """Declare a warning as intended for so many days; 0 withdraws that. See `watchword.problems.id_of`."""
        request = messages.AcknowledgeProblemRequest(
            request_id=self._request_id(request_id), id=text("id", problem_id), days=days
        )
        await self._call(lambda stubs: stubs.site.AcknowledgeProblem, request)

    async def report_problems(self, found: Sequence[messages.SiteProblem]) -> list[messages.SiteProblem]:
        """For agents: tell each node this machine's problems. Returns those of its own node.

        Errors are ignored, since a node may be offline or too old to have this call.
        """
        request = messages.ReportProblemsRequest(problems=found)

        async def send_report(stubs: Stubs) -> Sequence[messages.SiteProblem]:
            with suppress(grpc.aio.AioRpcError):
                return (await stubs.site.ReportProblems(request, timeout=self._policy.attempt_s_max)).problems
            return ()

        answers = await asyncio.gather(*(send_report(stubs) for _, stubs in self._endpoints_in_order()))
        return [problem for answer in answers for problem in answer]
