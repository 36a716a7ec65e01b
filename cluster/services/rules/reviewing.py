"""Answers the dry run of ReplaceRules: it tries the proposed change on the state, and compares the two states."""

from collections.abc import Awaitable, Callable, Iterable
from typing import Final

from cluster.services.core.slices import in_slices
from cluster.services.core.state_gateway import StateGateway
from cluster.services.errors import invalid
from cluster.services.rules import dry_run, policies, population, traits
from cluster.services.sign_in.hashing import HashPool
from cluster.services.site import permitted_groups
from cluster.services.site.site import activation_of
from cluster.state.apply import State
from cluster.state.rules.deciding import RuleIndex
from cluster.state.site.commands import PutPart
from cluster.state.site.permitted_option import Groups
from cluster.state.site.records import APPLICATIONS_MAX, SECRET_NAME
from watchword.v1.rules_pb2 import ReplaceRulesRequest, ReplaceRulesResponse

_SITE_PARTS_MAX: Final = 2


class Reviews:
    """`samples` gives the traits of all users, except for those who are `apart`."""

    def __init__(
        self, gateway: StateGateway, pool: HashPool, samples: Callable[[set[bytes]], Awaitable[traits.Samples]]
    ) -> None:
        self._gateway, self._pool, self._samples = gateway, pool, samples

    async def answer(
        self,
        request: ReplaceRulesRequest,
        index: RuleIndex | None,
        answer: ReplaceRulesResponse,
        after: State | None = None,
    ) -> ReplaceRulesResponse:
        """Add the results to the answer. `index` has the request's rules, unless it keeps them or `after` has them."""
        groups, after = _groups_in(self._gateway.state, request), after or await self._after(request)
        state = self._gateway.state
        now_ms = state.position.stamp_ms
        old, new = policies.in_effect(state, now_ms), policies.coming(state, after, now_ms).proposing(index, groups)
        sides = await self._pool.run(lambda: population.sides_of(old, new), 1)
        samples = await self._samples(await in_slices(traits.apart(state, after, new.index, now_ms)))
        found = await in_slices(dry_run.tried(sides, samples, now_ms, waits=not request.at_once))
        answer.warnings.extend(found.warnings)
        answer.tightened.extend(found.tightened)
        answer.review.CopyFrom(found.review)
        answer.review.with_site = request.HasField("site")
        return answer

    async def _after(self, request: ReplaceRulesRequest) -> State:
        """The state after the real command for the request's change of the site, if it has one."""
        if not request.HasField("site"):
            return self._gateway.state
        state = self.with_parts(request)
        return self._gateway.after(state, *await activation_of(state, request.site))

    def with_parts(self, request: ReplaceRulesRequest, further: Iterable[bytes] = ()) -> State:
        """The state as if the parts in the request had been uploaded."""
        state = self._gateway.state
        if len(request.site_parts) > _SITE_PARTS_MAX:
            raise invalid("site_parts", f"must be at most {_SITE_PARTS_MAX}")
        for part in (*request.site_parts, *further):
            state = self._gateway.after(state, PutPart(part))
        return state


def _groups_in(state: State, request: ReplaceRulesRequest) -> Groups:
    """A request with a site file has these only for older nodes. Raises CallError."""
    listed = {} if request.HasField("site") else request.permitted_groups
    if len(listed) > 2 * APPLICATIONS_MAX or not all(map(SECRET_NAME.fullmatch, listed)):
        raise invalid("permitted_groups", "must have the names of applications")
    groups = {name: tuple(each.names) for name, each in listed.items()}
    permitted_groups.changed({}, groups)
    permitted_groups.checked(state, groups)
    return groups
