"""Lists groups, with the numbers of their members and with what names them. It is pure."""

from collections.abc import Generator
from typing import Final, NamedTuple

from cluster.services.staff.user_index import GroupCounts, fold
from cluster.state.apply import State
from cluster.state.rules import revisions
from cluster.state.rules.deciding import folded
from cluster.state.rules.records import DIRECTORY_REPORTS, GROUP_CHARACTERS_MAX, GroupReport
from cluster.state.rules.sourced_groups import LOCAL, SourcedGroup
from cluster.state.staff import scopes
from cluster.state.users import claims
from cluster.state.users.local_groups import is_name
from watchword.v1.groups_pb2 import GroupSummary, ListGroupsRequest

GROUP_NAME_BYTES_MAX: Final = 4 * GROUP_CHARACTERS_MAX  # of a directory's group, in UTF-8


class _Count(NamedTuple):
    """The members whose records spell the group's name in the same way."""

    members: int
    spelling: str
    unenrolled: int


def page_of(
    state: State, counts: GroupCounts, request: ListGroupsRequest, after: SourcedGroup, limit: int, now_ms: int
) -> Generator[None, None, list[GroupSummary]]:
    """Return up to `limit` groups that follow `after`."""
    found: dict[SourcedGroup, list[_Count]] = {}
    for text, members in counts.members.items():
        source, _, name = text.partition(":")
        if source != LOCAL or is_name(name):  # otherwise it is a list, and each part is counted too
            found.setdefault(SourcedGroup.of(text), []).append(_Count(members, name, counts.unenrolled[text]))
        yield
    reports = _reports(state, now_ms)
    yield
    protected, in_scopes = set(scopes.protected_groups(state)), scopes.scope_groups(state, now_ms)
    in_claims, index = set(claims.application_groups(state)), state.access_rules
    without_source = index.groups.named.keys() - {each.name for each in reports}
    for group in (
        *reports,
        *protected,
        *in_scopes,
        *in_claims,
        *(SourcedGroup(LOCAL, each) for each in without_source),
    ):
        found.setdefault(group, [])
    first: list[SourcedGroup] = []
    for group in found:
        if _order(group) > _order(after) and _is_wanted(group, request):
            first.append(group)
        if len(first) > 2 * limit:
            first = sorted(first, key=_order)[:limit]
        yield
    page = []
    for group in sorted(first, key=_order)[:limit]:
        summary, rules = _summary(group, found[group], reports.get(group)), index.groups.named.get(group.name, 0)
        summary.rule_count = rules.bit_count()
        summary.rules.extend(each.name for each in index.rules_of(rules if request.name else 0))
        summary.is_protected = group in protected
        summary.in_scope = group in in_scopes
        summary.in_claims = group in in_claims
        page.append(summary)
        yield
    return page


def _reports(state: State, now_ms: int) -> dict[SourcedGroup, GroupReport]:
    """The groups that directories have, and those of the rules that they may have."""
    reports = {
        SourcedGroup(source, name): GroupReport(name, is_known=False)
        for source in revisions.directories(state, now_ms)
        for name in state.access_rules.groups.named
    }
    for key in state.keys(DIRECTORY_REPORTS):
        if latest := state.read(DIRECTORY_REPORTS, key):
            reports.update((SourcedGroup(key.decode(), each.name), each) for each in latest.groups)
    return {group: each for group, each in reports.items() if each.exists or not each.is_known}


def _order(group: SourcedGroup) -> tuple[str, str]:
    return group.name, group.source


def _is_wanted(group: SourcedGroup, request: ListGroupsRequest) -> bool:
    return (
        request.source in ("", group.source)
        and folded(request.name) in ("", group.name)
        and fold(request.text) in fold(group.name)
    )


def _summary(group: SourcedGroup, counts: list[_Count], report: GroupReport | None) -> GroupSummary:
    """The group is shown in the spelling that most of its members have."""
    name = max(counts).spelling if counts else group.name
    summary = GroupSummary(source=group.source, name=name, problem=report.problem if report else "")
    if group.source == LOCAL or (report is not None and report.is_known):
        summary.members = sum(each.members for each in counts)
        summary.unenrolled = sum(each.unenrolled for each in counts)
    return summary
