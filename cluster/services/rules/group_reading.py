"""Gets the directory groups that a change adds read before it is reviewed."""

import asyncio
from collections.abc import Sequence
from contextlib import suppress
from typing import Any, Final

from grpc import aio

from cluster.services.core.deadline import budget_s
from cluster.services.core.state_gateway import StateGateway
from cluster.services.rules.population import Sides
from cluster.state.apply import State
from cluster.state.clients.records import LEASES
from cluster.state.core.sourced_groups import SourcedGroup
from cluster.state.rules import known_groups, reviewed_groups
from cluster.state.rules.commands import ReadGroups

WAIT_S: Final = 6.0  # a connector that runs looks for new groups every two seconds
_POLL_S: Final = 0.05


def unread(sides: Sides) -> list[SourcedGroup]:
    """The added groups that a connector is expected to read.

    A name that a revert binds to its former entry is left out, since the connector would find the present namesake.
    """
    before, after = sides
    state = before.state
    known = after.policy.known
    added = {each for group in after.groups() - before.groups() for each in known.groups_followed_for(group)}
    alike = (each for each in sorted(added) if known.bound.get(each) == before.policy.known.bound.get(each))
    return reviewed_groups.select_fitting(select_pending(state, list(alike)))


def select_pending(state: State, groups: Sequence[SourcedGroup]) -> list[SourcedGroup]:
    """Those for which a connector in use has reported neither members nor a problem."""
    known = known_groups.current_view(state, state.position.stamp_ms)
    running = {lease for lease, each in known.directories.items() if each.is_running}
    return [each for each in groups if each.source in running and each not in known.reports]


async def read(
    gateway: StateGateway, groups: Sequence[SourcedGroup], request_id: str, context: aio.ServicerContext[Any, Any]
) -> bool:
    """Ask for the groups, and wait a few seconds. Returns whether a connector is at work, and may still read one."""
    if not set(groups) <= set(reviewed_groups.current(gateway.state, gateway.state.position.stamp_ms)):
        await gateway.propose_or_raise(
            ReadGroups(tuple((each.source, each.name) for each in groups)), request_id, context
        )
    with suppress(TimeoutError):
        async with asyncio.timeout(min(WAIT_S, 0.75 * budget_s(context.time_remaining))):
            while select_pending(gateway.state, groups):  # noqa: ASYNC110 - the state announces no changes
                await asyncio.sleep(_POLL_S)
    state = gateway.state
    leases = (state.read(LEASES, each.source.encode()) for each in select_pending(state, groups))
    return any(each and each.is_held(state.position.stamp_ms) for each in leases)
