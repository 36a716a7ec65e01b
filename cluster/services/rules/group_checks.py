"""Checks the groups that new text names, before it is stored. It is pure."""

from collections.abc import Iterable, Iterator
from typing import NamedTuple

from cluster.services.core.versions import refuse_newer
from cluster.services.errors import CallError, ErrorKind
from cluster.state.apply import State
from cluster.state.core import features
from cluster.state.rules import known_groups
from cluster.state.rules.group_uses import USES, Use
from cluster.state.rules.known_groups import GroupState, KnownGroups
from cluster.state.rules.sourced_groups import SourcedGroup
from cluster.state.site import upgrades


class Finding(NamedTuple):
    """A group that exists nowhere (MISSING), or a name that several have (AMBIGUOUS). `text` is a full sentence."""

    group: SourcedGroup
    state: GroupState
    text: str
    spellings: tuple[str, ...] = ()  # of the groups that may be meant


def checked(state: State, use: Use, texts: Iterable[str]) -> list[Finding]:
    """Return the warnings about the groups that are new to this use.

    Raises CallError: `GROUP_AMBIGUOUS` in a tightened cluster, or `CLUSTER_VERSION` for a bare name outside the rules.
    """
    known = known_groups.of(state, state.position.stamp_ms)
    groups = dict.fromkeys(map(known.in_rule if use is Use.RULES else SourcedGroup.of, texts))
    if use is not Use.RULES and not all(each.source for each in groups):
        refuse_newer(state, features.GROUP_IDENTITIES)
        if use is Use.CLAIMS and upgrades.oldest_in_use(state):
            problem = "a machine with the previous release can't read a group without its source"
            raise CallError(ErrorKind.CLUSTER_VERSION, problem, advice="write directory:NAME or local:NAME")
    present = set(USES[use].groups(state, state.position.stamp_ms))
    found = list(_findings(state, known, (each for each in groups if each not in present)))
    for each in found:
        if each.state is GroupState.AMBIGUOUS and known.is_tightened:
            raise CallError(ErrorKind.GROUP_AMBIGUOUS, each.group, advice=f"write {' or '.join(each.spellings)}")
    return found


def _findings(state: State, known: KnownGroups, groups: Iterable[SourcedGroup]) -> Iterator[Finding]:
    for group in groups:
        sources = () if group.source else known.candidates(state, group.name)
        if len(sources) > 1:
            spellings = tuple(f"{each}:{group.name}" for each in sources)
            text = f'several groups have the name "{group}"; write {" or ".join(spellings)}'
            yield Finding(group, GroupState.AMBIGUOUS, text, spellings)
        elif known.state_of(state, group) is GroupState.MISSING:
            yield Finding(group, GroupState.MISSING, f'the group "{group}" exists nowhere')
