"""Reads from a state all that decides who may enter, and how. A review compares two such policies. It is pure."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace

from cluster.services.site.stored_file import site_file
from cluster.state.apply import State
from cluster.state.core.rule_index import RuleIndex
from cluster.state.rules import known_groups, permitted, revisions
from cluster.state.rules.known_groups import KnownGroups
from cluster.state.rules.records import RULE_LISTS, WAITING
from cluster.state.site.permitted_option import Groups
from cluster.state.site.programs import applications_by_service


@dataclass(frozen=True, slots=True)
class Policy:
    """`known` has the bindings of group names, and `services` are those of the site, each with its applications."""

    state: State
    index: RuleIndex
    permitted: Groups
    known: KnownGroups
    site_file: bytes
    services: Mapping[str, Sequence[str]]
    other_tables: bytes = b""  # of some applications, in place of those in the site file

    def with_proposal(self, index: RuleIndex | None, groups: Groups) -> Policy:
        """The policy with other rules, if any are given, and with other groups for some applications."""
        return replace(self, index=index or self.index, permitted={**self.permitted, **groups})


def policy_in_effect(state: State, now_ms: int) -> Policy:
    groups = {name: each.active for name, each in permitted.permissions_by_application(state).items()}
    services = applications_by_service(state)
    return Policy(
        state, state.access_rules, groups, known_groups.current_view(state, now_ms), site_file(state), services
    )


def is_settled(policy: Policy, now_ms: int) -> bool:
    """Whether all of the policy is in effect in its state."""
    present = policy_in_effect(policy.state, now_ms)
    return present.index is policy.index and present.permitted == policy.permitted


def coming_policy(before: State, after: State, now_ms: int) -> Policy:
    """The policy of `after` once its new rules and groups no longer wait. What has already waited before stays out."""
    waiting = after.read(RULE_LISTS, WAITING)
    written = permitted.written_groups(before)
    is_new = waiting is not None and waiting != before.read(RULE_LISTS, WAITING)
    groups = {name: each for name, each in permitted.written_groups(after).items() if each != written.get(name)}
    return policy_in_effect(after, now_ms).with_proposal(revisions.index_of(after, waiting) if is_new else None, groups)
