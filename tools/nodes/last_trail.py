"""Finds out, before a node is removed, whether it has audit events that no other node has.

A new node gets the cluster's data, but not the trail. So the last of the original machines takes the early years along.
"""

import asyncio
from collections.abc import Awaitable, Callable, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from itertools import pairwise
from typing import Final

from cluster.state.core.pseudonyms import PSEUDONYM_BYTES
from tools.cluster.history import (
    PART_EVENTS,
    Found,
    Period,
    describe_period,
    key_of,
    merge_answers,
    merge_periods,
    read_from_node,
)
from tools.output import Output
from tools.prompt import ask_to_confirm, is_interactive
from tools.times import now_ms
from watchword.errors import WatchwordError
from watchword.internal_client import InternalClient
from watchword.profile import Profile
from watchword.v1.cluster_pb2 import GetStatusResponse
from watchword.v1.events_pb2 import ReadEventsRequest

COMPARED_EVENTS: Final = 500
SETTLED_MS: Final = 5_000  # the other nodes may not have written the newest events yet
Ask = Callable[[str, ReadEventsRequest], Awaitable[Found]]


@dataclass(frozen=True, slots=True)
class LastTrail:
    """The periods that only `node` has. If it has not answered, these are all the periods that the others lack."""

    node: str
    periods: Sequence[Period] = ()
    has_answered: bool = True

    @property
    def warnings(self) -> list[str]:
        has = "has" if self.has_answered else "can't be asked, and may have"
        periods = " and".join(map(describe_period, self.periods))
        return [f"{self.node} {has} the last reachable copy of the audit trail{periods}"] if self.periods else []

    @property
    def document(self) -> dict[str, list[str]]:
        return {"warnings": self.warnings} if self.periods else {}

    def warn(self, output: Output, *, will_ask: bool) -> None:
        output = replace(output, as_json=False) if will_ask else output  # a question needs its reason
        for warning in self.warnings:
            output.note(f"warning: {warning}")
            if will_ask and self.has_answered:
                output.note("To keep it, first run this as root on a machine that stays:")
                output.note(f"  watchword events import {self.node}")

    def is_accepted(self, output: Output, *, yes: bool) -> bool:
        """Warn, and ask at a terminal. Removing an offline node takes nothing from searches, so it only warns."""
        will_ask = bool(self.periods) and self.has_answered and not yes and is_interactive()
        self.warn(output, will_ask=will_ask)
        if not (is_accepted := ask_to_confirm(f"Remove {self.node} now?", not will_ask)):
            output.note("Nothing was changed.")
        return is_accepted

    def advise(self, output: Output, directory: str = "that node's directory") -> None:
        """Say how to save the trail now that its node has stopped."""
        if self.periods:
            output.note(f"To keep that audit trail, run this on a machine that stays, with a copy of {directory}:")
            output.note("  watchword events import ./COPY")


async def last_trail(profile: Profile, status: GetStatusResponse, node: str) -> LastTrail:
    """Ask all members about the one with this name or member ID."""

    async def ask(address: str, request: ReadEventsRequest) -> Found:
        with suppress(WatchwordError):
            async with InternalClient(profile.at(address)) as client:
                return await read_from_node(client, request)
        return Found()

    members = (status.node, *status.peers)
    leaving = next((each for each in members if node in (each.id, each.member_id)), None)
    others = [each.address for each in members if each is not leaving]
    if leaving is None or not others:  # the cluster refuses both
        return LastTrail(node)
    return LastTrail(leaving.id, *await only_at(leaving.address, others, ask, now_ms() - SETTLED_MS))


async def only_at(leaving: str, others: Sequence[str], ask: Ask, settled_ms: int) -> tuple[list[Period], bool]:
    """The periods with events that only one node has, and whether that node has answered.

    The periods that nodes report as missing are generous, so the events in them are compared.
    """
    nothing = ReadEventsRequest(pseudonym="00" * PSEUDONYM_BYTES, whole_history=True)  # it passes every gap
    answers = await asyncio.gather(*(ask(each, nothing) for each in others))
    if not (lacking := merge_answers(answers, 1).missing):
        return [], True
    if (own := await ask(leaving, nothing)).missing is None:
        return lacking, False
    others = [each for each, answer in zip(others, answers, strict=True) if answer.missing is not None]
    edges = sorted({0}.union(*(each.edges for each in (own, *answers))))
    found = []
    for period in (each for each in pairwise([*edges, 0]) if _is_within(each, lacking)):
        until_ms = period[1] + 1 if period[1] else settled_ms
        request = ReadEventsRequest(limit=COMPARED_EVENTS, since_ms=period[0], until_ms=until_ms, whole_history=True)
        if (sample := await ask(leaving, request)).missing is None:
            return lacking, False
        if not sample.events:
            continue
        request.limit = PART_EVENTS
        request.since_ms = min(each.at_ms for each in sample.events)
        theirs = await asyncio.gather(*(ask(each, request) for each in others))
        is_shared = {*map(key_of, sample.events)} <= {key_of(event) for each in theirs for event in each.events}
        may_have_more = len(sample.events) == COMPARED_EVENTS and not _is_within(period, own.missing)
        if may_have_more or not is_shared:
            found.append(period)
    return merge_periods(found), True


def _is_within(period: Period, periods: list[Period]) -> bool:
    return merge_periods([*periods, period]) == periods
