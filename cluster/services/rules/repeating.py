"""Turns a request that repeats the access of a replaced cluster into its command."""

from cluster.services.core import fields
from cluster.services.site.site import activation_of
from cluster.state.apply import State
from cluster.state.core.sourced_groups import BARE
from cluster.state.rules.commands import RepeatAccess, ReplaceRules
from cluster.state.rules.records import Bindings, BoundEntry, BoundName
from watchword.v1.groups_pb2 import GroupBindings
from watchword.v1.rules_pb2 import ReplaceRulesRequest


async def command_of(
    state: State, request: ReplaceRulesRequest, rules: ReplaceRules | None
) -> tuple[RepeatAccess, bytes]:
    """The command and its `generated` part. Raises CallError."""
    site, facts = await activation_of(state, request.site, is_bound=True) if request.HasField("site") else (None, b"")
    return RepeatAccess(rules, site, _bindings_in(request.bindings)), facts


def _bindings_in(given: GroupBindings) -> Bindings:
    return Bindings(
        tuple(BoundName(BARE, e.name, tuple(e.sources), e.is_inherited, e.is_ambiguous) for e in given.names),
        tuple(BoundEntry(fields.lease_name(each.lease), each.name, each.id) for each in given.entries),
    )
