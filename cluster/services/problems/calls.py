"""The calls of the Site service for the list of problems."""

import asyncio
from collections.abc import Callable
from contextlib import suppress
from typing import Final

from cluster.services.break_in.calls import SiteWithBreakIn
from cluster.services.clients.authority import Authority
from cluster.services.core import fields
from cluster.services.core.node_interfaces import StatusSource
from cluster.services.core.slices import run_in_slices
from cluster.services.core.state_gateway import StateGateway
from cluster.services.errors import invalid
from cluster.services.problems import destinations, floating, front_ends, host_name, nodes, own_accounts, unread_file
from cluster.services.problems.applications import DefaultPasswordChecks, default_password_checks_in
from cluster.services.problems.break_in import BreakInProblem, missing_kit
from cluster.services.problems.listing import Listing, all_problems
from cluster.services.site.file_facts import WebFacts, web_facts_in
from cluster.services.site.site import Context
from cluster.services.site.stored_file import explain_unreadable, read_facts, site_file
from cluster.state.clients.reads import issuing_key
from cluster.state.core.parts import content_of
from cluster.state.site import revisions
from cluster.state.site.acknowledgments import DAYS_MAX, ID_BYTES_MAX
from cluster.state.site.commands import AcknowledgeProblem
from cluster.state.site.records import NEEDS, PROBLEM_BYTES_MAX, REVISIONS, FactsWithOwners, Parts
from watchword.machines import is_silent
from watchword.problems import MACHINE_PROBLEMS_MAX, UNKNOWN, notice, of_node, warning
from watchword.v1 import problems_pb2 as messages
from watchword.v1.site_pb2 import ListMachinesResponse

# ruff: noqa: ARG002, N802 - methods have names and arguments as in the contract

_NAME_CHARACTERS_MAX: Final = 64


class SiteWithProblems(SiteWithBreakIn):
    """Agents report to every node, which keeps their reports in memory. So the list needs no quorum."""

    def __init__(
        self, gateway: StateGateway, authority: Authority, source: StatusSource, wall_ms: Callable[[], int]
    ) -> None:
        super().__init__(gateway, authority, wall_ms)
        self._source = source
        self._reported: dict[str, list[messages.SiteProblem]] = {}
        self._file: Parts = ()
        self._facts: FactsWithOwners | None = None
        self._why_unreadable: str | None = None
        self._of_file: list[messages.SiteProblem] = []
        self._own_accounts: list[own_accounts.OwnAccount] = []
        self._password_checks = DefaultPasswordChecks()
        self._web = WebFacts()
        self._holders = floating.Holders()
        self._front_ends = front_ends.FrontEnds()
        self._break_in = BreakInProblem(lambda: gateway.state, wall_ms)

    async def _read_file(self) -> None:
        """Parse each revision once, in a thread. Agents' reports keep this current for the console and the metrics."""
        state = self._gateway.state
        parts = self._present_parts()
        if parts != self._file:
            why_unreadable = await asyncio.to_thread(explain_unreadable, content_of(state, parts))
            file = site_file(state)
            facts = await asyncio.to_thread(read_facts, file)
            self._of_file, self._web = await asyncio.to_thread(
                lambda: ([*destinations.warn_of_unconfirmed(file)], web_facts_in(file))
            )
            self._own_accounts = await asyncio.to_thread(own_accounts.own_accounts_in, file)
            self._password_checks = await asyncio.to_thread(default_password_checks_in, file)
            self._facts = facts
            self._why_unreadable = why_unreadable
            self._file = parts

    def _present_parts(self) -> Parts:
        state = self._gateway.state
        present = state.read(REVISIONS, revisions.key_of(revisions.head_of(state).revision))
        return present.parts if present else ()

    def _find_unchecked_passwords(self) -> list[messages.SiteProblem]:
        need = self._gateway.state.read(NEEDS, b"oidc")
        return self._password_checks.find_problems(need.secrets if need else ())

    def _find_lasting_problems(self, found: ListMachinesResponse) -> list[messages.SiteProblem]:
        """The problems that count only after some time."""
        now_ms = self._presence.running_ms()
        of_holders = self._holders.problems(self._web.floating_addresses, found, now_ms)
        return [*of_holders, *self._front_ends.problems(found, now_ms)]

    def problems(self) -> Listing:
        found = self.machine_list()
        self._reported = {
            each.name: self._reported.get(each.name, []) for each in found.machines if not is_silent(each)
        }
        reported = [each for report in self._reported.values() for each in report]
        status = self._source.cluster_status()
        state = self._gateway.state
        of_file = [*self._of_file, *self._find_unchecked_passwords()]
        if self._file == self._present_parts():  # the facts of an earlier file would all seem lost
            of_file += unread_file.find_problems(state, self._facts, self._why_unreadable)
        of_file += host_name.problems(self._web.address, state.settings, found)
        with suppress(ValueError):  # a node that joins has no certificate of the CA yet
            of_file += nodes.find_authority_problems(
                self._authority.valid_until_ms(issuing_key(state)), self._wall_ms()
            )
        of_file += own_accounts.problems(self._own_accounts, state)
        of_file += (*self._break_in.problems(), *missing_kit(state))
        if status.quorum:  # otherwise this node may be the one that is cut off from the machines
            of_file += self._find_lasting_problems(found)
        of_file += floating.without_failover(self._web, found)
        return all_problems(status, found, reported, state, self._wall_ms(), of_file)

    async def ListProblems(
        self, request: messages.ListProblemsRequest, context: Context
    ) -> messages.ListProblemsResponse:
        await self._read_file()
        await self._break_in.refresh()
        return await run_in_slices(self.problems())

    async def AcknowledgeProblem(
        self, request: messages.AcknowledgeProblemRequest, context: Context
    ) -> messages.AcknowledgeProblemResponse:
        command = AcknowledgeProblem(
            fields.shown_text("id", request.id, ID_BYTES_MAX), fields.check_range("days", request.days, 0, DAYS_MAX)
        )
        await self._gateway.propose_or_raise(command, request.request_id, context)
        return messages.AcknowledgeProblemResponse()

    async def ReportProblems(
        self, request: messages.ReportProblemsRequest, context: Context
    ) -> messages.ReportProblemsResponse:
        name = self._machine()
        if len(request.problems) > MACHINE_PROBLEMS_MAX:
            raise invalid("problems", f"must have at most {MACHINE_PROBLEMS_MAX} entries")
        # While UNKNOWN is listed, alerts take no problem for resolved, and so miss its return.
        self._reported[name] = [
            _check_reported_problem(each, name) for each in request.problems if each.name != UNKNOWN
        ]
        await self._read_file()
        self._find_lasting_problems(self.machine_list())  # notes when a problem begins, and when it ends
        node = self._source.cluster_status().node
        return messages.ReportProblemsResponse(problems=of_node(node) if node.id == name else ())


def _check_reported_problem(given: messages.SiteProblem, machine: str) -> messages.SiteProblem:
    """An agent can report only about its own machine, and nothing critical. Raises CallError."""
    name = fields.visible_ascii("problems.name", given.name, _NAME_CHARACTERS_MAX)
    if not name.isidentifier():
        raise invalid("problems.name", "must have only letters, digits and underscores")
    text = fields.shown_text("problems.text", given.text, PROBLEM_BYTES_MAX)
    since_ms = fields.check_range("problems.since_ms", given.since_ms, 0, 1 << 43)
    return (notice if given.severity == messages.SEVERITY_NOTICE else warning)(
        name, text, machine=machine, since_ms=since_ms, of_node=given.of_node
    )
