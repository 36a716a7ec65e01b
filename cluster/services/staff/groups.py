"""Lists groups, with their states, the numbers of their members, and what names them. It is pure."""

from collections.abc import Generator, Iterator
from typing import Final, NamedTuple

from cluster.services.rules import directory_group_names
from cluster.services.staff.user_index import GroupCounts, fold
from cluster.state.apply import State
from cluster.state.core.names import fold_name
from cluster.state.core.sourced_groups import LOCAL, SourcedGroup
from cluster.state.rules import group_uses, known_groups
from cluster.state.rules.group_uses import Use
from cluster.state.rules.known_groups import GroupState, KnownGroups
from cluster.state.rules.records import GROUP_CHARACTERS_MAX, GROUP_LISTS
from cluster.state.users.fields import FOREIGN
from cluster.state.users.local_groups import is_name
from watchword.v1 import groups_pb2 as messages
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
            found.setdefault(SourcedGroup.parse(text), []).append(_Count(members, name, counts.unenrolled[text]))
        yield
    known = known_groups.current_view(state, now_ms)
    uses = dict[SourcedGroup, set[Use]]()
    rules = dict[SourcedGroup, int]()
    for written, places in group_uses.groups_in_use(state, now_ms).items():
        for group in _groups_to_show(state, known, written):
            uses.setdefault(group, set()).update(places)
        yield
    for text, bits in state.access_rules.groups.named.items():
        for group in _groups_to_show(state, known, known.parse_rule_group(text)):
            rules[group] = rules.get(group, 0) | bits
        yield
    reported = (group for group, each in known.reports.items() if each.exists or not each.is_known)
    for group in (*uses, *(each for each in reported if not each.name.startswith(FOREIGN))):
        found.setdefault(group, [])
    page = []
    for group, spelling in (yield from _find_first_groups(state, found, request, after, limit)):
        if group not in found:
            page.append(GroupSummary(source=group.source, name=spelling, state=messages.GROUP_STATE_UNUSED))
            continue
        summary = _summary(state, known, group, found[group])
        bits = rules.get(group, 0)
        summary.rule_count = bits.bit_count()
        summary.rules.extend(each.name for each in state.access_rules.rules_of(bits if request.name else 0))
        summary.is_protected = Use.PROTECTION in uses.get(group, ())
        summary.in_scope = Use.SCOPES in uses.get(group, ())
        summary.in_claims = Use.CLAIMS in uses.get(group, ())
        summary.is_permitted = Use.PERMITTED in uses.get(group, ())
        page.append(summary)
        yield
    return page


def _groups_to_show(state: State, known: KnownGroups, written: SourcedGroup) -> list[SourcedGroup]:
    """The groups that a name means or may mean. A bare name that no group has is shown as it is."""
    if meant := known.groups_meant_by(written):
        return meant
    having = known.candidates(state, written.name, is_inherited=True)
    possible = (each for each in known.groups_followed_for(written) if each.source in having or known.is_unread(each))
    return list(possible) or [written]


def _find_first_groups(
    state: State, found: dict[SourcedGroup, list[_Count]], request: ListGroupsRequest, after: SourcedGroup, limit: int
) -> Generator[None, None, list[tuple[SourcedGroup, str]]]:
    """The first wanted groups in order, each with its spelling in its directory's list, if it has one."""
    first: dict[tuple[str, str], str] = {}  # by name and source
    start = (after.name, after.source)
    end = None
    for source, names in _batches(state, found, request):
        for name in names:
            if (key := (fold_name(name), source)) > start and (end is None or key <= end):
                first[key] = name
        if len(first) > 2 * limit:
            first = dict(sorted(first.items())[:limit])
            end = max(first)
        yield
    return [(SourcedGroup(source, name), shown) for (name, source), shown in sorted(first.items())[:limit]]


def _batches(
    state: State, found: dict[SourcedGroup, list[_Count]], request: ListGroupsRequest
) -> Iterator[tuple[str, list[str]]]:
    """Yield sources with some of their wanted names."""
    name = fold_name(request.name)
    text = fold(request.text)
    for group in found:
        is_wanted = request.source in ("", group.source) and name in ("", group.name) and text in fold(group.name)
        yield group.source, [group.name] * is_wanted
    for lease in [key.decode() for key in state.keys(GROUP_LISTS)] if request.with_unused else ():
        if request.source in ("", lease):
            parts = directory_group_names.search_spellings(state, lease, request.text)
            yield from (
                (lease, each)
                for each in ([directory_group_names.find_spellings(state, lease, name) or []] if name else parts)
            )


def _summary(state: State, known: KnownGroups, group: SourcedGroup, counts: list[_Count]) -> GroupSummary:
    """A local group is shown in the spelling that most of its members have."""
    report = known.reports.get(group)
    bound = known.bound.get(group)
    found = known.state_of(state, group)
    listed = [
        each for each in directory_group_names.find_spellings(state, *group) or () if fold_name(each) == group.name
    ]
    summary = GroupSummary(
        source=group.source,
        name=listed[0] if listed else max(counts).spelling if counts else group.name,
        problem=report.problem if report and found is not GroupState.GONE else "",
        state=messages.GroupState.ValueType(found),
        new_name=bound.new_name if bound else "",
    )
    if group.source == LOCAL or known.is_read(group):
        summary.members = sum(each.members for each in counts)
        summary.unenrolled = sum(each.unenrolled for each in counts)
    return summary
