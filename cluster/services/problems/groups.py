"""The problems of the groups in use. It is pure."""

from collections.abc import Iterator, Sequence

from cluster.state.apply import State
from cluster.state.rules import group_uses, known_groups
from cluster.state.rules.group_uses import USES, Use
from cluster.state.rules.known_groups import GroupState, KnownGroups
from cluster.state.rules.sourced_groups import LOCAL, SourcedGroup
from watchword.problems import notice, warning
from watchword.v1.problems_pb2 import SiteProblem


def problems(state: State, now_ms: int) -> Iterator[SiteProblem]:
    known = known_groups.of(state, now_ms)
    for group, uses in group_uses.in_use(state, now_ms).items():
        found, named = known.state_of(state, group), f'the group "{group}" in {_places(uses)}'
        if group.source not in ("", LOCAL) and not known.is_read(group) and uses != [Use.RULES]:
            yield from _unread(known, group, uses)
        elif found is GroupState.MISSING:
            yield warning("group_missing", f"{named} exists nowhere: correct its name", subject=str(group))
        elif found is GroupState.EMPTY:
            yield notice("group_empty", f"{named} has no members", subject=str(group))


def _places(uses: Sequence[Use]) -> str:
    return " and ".join(USES[each].place for each in uses)


def _unread(known: KnownGroups, group: SourcedGroup, uses: Sequence[Use]) -> Iterator[SiteProblem]:
    if group.source not in known.directories:
        advice = f"check that a directory connector named {group.source} is running"
    elif (report := known.reports.get(group)) is None or not report.is_known:
        advice = "see `watchword directory status`"
    else:
        advice = "correct its name, which the directory does not have"
    if Use.PROTECTION in uses:
        text = f'helpdesks can\'t change users until the protected group "{group}" is read: {advice}'
        yield warning("protected_group_unread", text, subject=str(group))
    elif Use.SCOPES in uses:
        text = f'the group "{group}" in a helpdesk\'s scope grants nothing until it is read: {advice}'
        yield warning("scope_group_unread", text, subject=str(group))
    if Use.CLAIMS in uses:
        text = f'applications that list the group "{group}" refuse sign-ins until it is read: {advice}'
        yield warning("application_group_unread", text, subject=str(group))
