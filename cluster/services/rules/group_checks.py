"""Checks the groups that a text names, before it is stored. It is pure."""

from collections.abc import Collection, Iterable, Iterator
from typing import Final, NamedTuple

from cluster.services.errors import CallError, ErrorKind
from cluster.services.rules import directory_group_names
from cluster.state.apply import State
from cluster.state.core.names import fold_name
from cluster.state.core.rule_index import RuleIndex
from cluster.state.core.sourced_groups import LOCAL, SourcedGroup
from cluster.state.rules import known_groups
from cluster.state.rules.group_uses import USES, Use
from cluster.state.rules.known_groups import GroupState, KnownGroups
from watchword.v1.rules_pb2 import RuleWarning

SPELLINGS_MAX: Final = 5


class Finding(NamedTuple):
    """A group that is MISSING or GONE, or a name that several groups have (AMBIGUOUS). `text` is a full sentence."""

    group: SourcedGroup
    state: GroupState
    text: str
    spellings: tuple[str, ...] = ()  # of the groups that may be meant


def check_groups(state: State, use: Use, texts: Iterable[str]) -> list[Finding]:
    """Return the warnings about these groups. Raises CallError: `GROUP_AMBIGUOUS`."""
    known = known_groups.current_view(state, state.position.stamp_ms)
    found = findings(state, [use], list(texts))
    for finding in found:
        if finding.state is GroupState.AMBIGUOUS and known.is_strict:
            raise CallError(ErrorKind.GROUP_AMBIGUOUS, finding.group, advice=f"write {_either(finding.spellings)}")
    return found


def findings(state: State, uses: Collection[Use], texts: Iterable[str]) -> list[Finding]:
    """A name that one of these uses has already keeps its meaning, so it is not ambiguous."""
    now_ms = state.position.stamp_ms
    known = known_groups.current_view(state, now_ms)
    groups = {
        known.parse_rule_group(fold_name(each)) if Use.RULES in uses else SourcedGroup.parse(each): each
        for each in texts
    }
    present = {group for use in uses for group in USES[use].groups(state, now_ms)}
    return [
        each
        for group, text in groups.items()
        for each in _list_findings(state, known, group, text, is_new=group not in present)
    ]


def _list_findings(
    state: State, known: KnownGroups, group: SourcedGroup, typed: str, *, is_new: bool
) -> Iterator[Finding]:
    found = known.state_of(state, group)
    spellings = spellings_of(state, known, group, typed.strip())
    is_ambiguous = found is GroupState.AMBIGUOUS or (is_new and len(spellings) > 1)
    if is_ambiguous:
        text = f'several groups have the name "{group}"; write {_either(spellings)}'
        yield Finding(group, GroupState.AMBIGUOUS, text, tuple(spellings[:SPELLINGS_MAX]))
    elif found is GroupState.GONE:
        yield Finding(group, found, f'the group "{group}" is gone from its directory; see `watchword status`')
    elif not spellings and (found is GroupState.MISSING or not _may_exist(state, known, group)):
        yield Finding(group, GroupState.MISSING, f'the group "{group}" exists nowhere{hint_about(group)}')


def hint_about(group: SourcedGroup) -> str:
    return "" if group.name.isascii() else " (in local groups, only A to Z may differ in case)"


def spellings_of(state: State, known: KnownGroups, group: SourcedGroup, typed: str = "") -> list[str]:
    """The groups that a name is bound to, or that are known to have it. Applications see the case that was `typed`."""
    found = []
    name = typed if fold_name(typed) == group.name else group.name
    bound = {each.source for each in known.groups_meant_by(group)} if not group.source else set()
    for source in [group.source] if group.source else [LOCAL, *known.directories]:
        own = SourcedGroup(source, group.name)
        listed = [] if source == LOCAL else directory_group_names.find_spellings(state, source, group.name) or []
        if source in bound or source in known.candidates(state, group.name):
            listed = listed if len(listed) == 1 else [name]  # one that is followed has no namesakes
        elif source == LOCAL and known.state_of(state, own) is GroupState.EMPTY and group.source:
            listed = [group.name]
        found += [f"{source}:{each}" for each in listed]
    return found


def _may_exist(state: State, known: KnownGroups, group: SourcedGroup) -> bool:
    """Whether a directory has neither looked the group up, nor listed all its groups."""
    return any(
        known.is_unread(each) and directory_group_names.find_spellings(state, *each) is None
        for each in known.groups_followed_for(group)
    )


def _either(spellings: Iterable[str]) -> str:
    return " or ".join([f'"{each}"' for each in spellings][:SPELLINGS_MAX])


def rule_warnings(state: State, index: RuleIndex) -> Iterator[RuleWarning]:
    """The findings about a rule list, for each rule that names the group."""
    known = known_groups.current_view(state, state.position.stamp_ms)
    found = {each.group: each for each in findings(state, [Use.RULES], index.groups.named)}
    for text, rules in index.groups.named.items():
        if each := found.get(known.parse_rule_group(text)):
            kind = "ambiguous_group" if each.state is GroupState.AMBIGUOUS else "unknown_group"
            for rule in index.rules_of(rules):
                yield RuleWarning(kind=kind, rule=rule.name, subject=text, text=f'the rule "{rule.name}": {each.text}')
