"""Answers the dry run of ReplaceRules: it tries the proposed change on the state, and compares the two states."""

from collections.abc import Awaitable, Callable, Sequence
from dataclasses import replace
from itertools import islice
from typing import Any, Final

from grpc import aio

from cluster.services import limits
from cluster.services.core import fields
from cluster.services.core.slices import run_in_slices
from cluster.services.core.state_gateway import StateGateway
from cluster.services.errors import invalid
from cluster.services.rules import dry_run, group_reading, policies, population, restrictions, traits
from cluster.services.sign_in.hashing import HashPool
from cluster.services.site import permitted_groups
from cluster.services.site.site import activation_of
from cluster.state.apply import State
from cluster.state.core.rule_index import RuleIndex
from cluster.state.site.commands import PutPart
from cluster.state.site.permitted_option import Groups
from cluster.state.site.records import APPLICATIONS_MAX, SECRET_NAME
from watchword.v1.rules_pb2 import AccessReview, ReplaceRulesRequest, ReplaceRulesResponse

PAGE_USERS: Final = 5_000
_PAGE_BYTES_MAX: Final = limits.MESSAGE_SENT_BYTES_MAX * 3 // 4
_SITE_PARTS_MAX: Final = 2


class Reviews:
    """`samples` gives the traits of all users, except for those of `find_special_users`."""

    def __init__(
        self, gateway: StateGateway, pool: HashPool, samples: Callable[[set[bytes]], Awaitable[traits.Samples]]
    ) -> None:
        self._gateway = gateway
        self._pool = pool
        self._samples = samples

    async def answer(
        self,
        request: ReplaceRulesRequest,
        index: RuleIndex | None,
        answer: ReplaceRulesResponse,
        context: aio.ServicerContext[Any, Any],
    ) -> ReplaceRulesResponse:
        """Add the results to the answer. `index` has the request's rules, unless it keeps them."""
        groups = _groups_in(self._gateway.state, request)
        after = await self._preview_site_change(request)
        state = self._gateway.state
        now_ms = state.position.stamp_ms
        old = policies.policy_in_effect(state, now_ms)
        new = policies.coming_policy(state, after, now_ms).with_proposal(index, groups)
        new = replace(new, other_tables=request.application_tables)
        stages = [await self._pool.run(lambda: population.sides_of(old, new), 1)]
        if request.read_groups and (unread := group_reading.unread(stages[0])):
            answer.still_reading = await group_reading.read(self._gateway, unread, request.request_id, context)
            return answer
        if index is not None:
            await restrictions.check_new_entries(after, index)
        if after is not state and not policies.is_settled(new, now_ms):
            interim = policies.policy_in_effect(after, now_ms)
            stages.append(await self._pool.run(lambda: population.sides_of(old, interim), 1))
        apart = await run_in_slices(traits.find_special_users(state, after, new.index, now_ms))

        async def run_stages(keys: Sequence[bytes] | None) -> dry_run.DryRun:
            found = []
            for sides in stages:
                samples = await self._samples(apart) if keys is None else traits.read_samples(state, keys, apart)
                found.append(await run_in_slices(dry_run.try_change(sides, samples, now_ms, waits=not request.at_once)))
            return await run_in_slices(dry_run.with_interim(*found)) if found[1:] else found[0]

        if request.HasField("list_after"):
            answer.review.CopyFrom(await _page(state, request.list_after, run_stages))
        else:
            found = await run_stages(None)
            answer.MergeFrom(ReplaceRulesResponse(warnings=found.warnings, review=found.review))
        answer.review.with_site = request.HasField("site")
        return answer

    async def _preview_site_change(self, request: ReplaceRulesRequest) -> State:
        """The state after the real command for the request's change of the site, if it has one."""
        if not request.HasField("site"):
            return self._gateway.state
        state = self._gateway.state
        if len(request.site_parts) > _SITE_PARTS_MAX:
            raise invalid("site_parts", f"must be at most {_SITE_PARTS_MAX}")
        for part in request.site_parts:  # as if they had been uploaded
            state = self._gateway.preview_state(state, PutPart(part))
        return self._gateway.preview_state(state, *await activation_of(state, request.site))


async def _page(
    state: State, after: str, tried: Callable[[Sequence[bytes]], Awaitable[dry_run.DryRun]]
) -> AccessReview:
    """One page of the full lists. It has fewer users if there are very many changes."""
    start = fields.check_max_bytes("list_after", after, limits.USER_ID_BYTES_MAX).encode()
    keys = list(islice(traits.users_after(state, start), PAGE_USERS + 1))
    size = PAGE_USERS
    while True:
        page = await run_in_slices(dry_run.list_in_full(await tried(keys[:size]), keys[:size]))
        if page.ByteSize() <= _PAGE_BYTES_MAX or size == 1:
            page.next_after = keys[size - 1].decode() if keys[size:] else ""
            return page
        size = max(size // 4, 1)


def _groups_in(state: State, request: ReplaceRulesRequest) -> Groups:
    """A site file in the request takes the place of these. Raises CallError."""
    listed = {} if request.HasField("site") else request.permitted_groups
    if len(listed) > 2 * APPLICATIONS_MAX or not all(map(SECRET_NAME.fullmatch, listed)):
        raise invalid("permitted_groups", "must have the names of applications")
    groups = {name: tuple(each.names) for name, each in listed.items()}
    permitted_groups.with_changed_groups({}, groups)
    permitted_groups.check_new_groups(state, groups)
    return groups
