"""The problems of the groups in use. It is pure."""

import shlex
from collections.abc import Iterator, Sequence

from cluster.services.rules import directory_group_names, group_checks
from cluster.state.apply import State
from cluster.state.core.sourced_groups import LOCAL, SourcedGroup
from cluster.state.rules import group_uses, known_groups
from cluster.state.rules.group_uses import USES, Use
from cluster.state.rules.known_groups import GroupState, KnownGroups
from cluster.state.rules.records import TOO_MANY_FOREIGN
from watchword.problems import notice, warning
from watchword.v1.problems_pb2 import SiteProblem


def problems(state: State, now_ms: int) -> Iterator[SiteProblem]:
    known = known_groups.current_view(state, now_ms)
    for group, uses in group_uses.groups_in_use(state, now_ms).items():
        yield from _find_name_problems(state, known, group, uses)
        for meant in known.groups_meant_by(group):
            yield from _find_entry_problems(known, meant)


def _find_name_problems(
    state: State, known: KnownGroups, group: SourcedGroup, uses: Sequence[Use]
) -> Iterator[SiteProblem]:
    found = known.state_of(state, group)
    subject = str(group)
    named = f'the group "{group}" in {" and ".join(USES[each].place for each in uses)}'
    is_of_directory = group.source not in ("", LOCAL)
    is_unread = found is GroupState.UNREAD or (found is GroupState.MISSING and is_of_directory)
    if is_unread and (unread := list(_unread(known, group, uses))):
        yield from unread
    elif found is GroupState.MISSING:
        text = f"{named} exists nowhere{group_checks.hint_about(group)}: correct its name, or create it"
        yield warning("group_missing", text, subject=subject)
    elif found is GroupState.EMPTY:
        yield notice("group_empty", f"{named} has no members", subject=subject)
    elif found is GroupState.AMBIGUOUS:
        spellings = " or ".join(f'"{each}"' for each in group_checks.spellings_of(state, known, group))
        text = f"{named} grants nothing, because several groups have this name: write {spellings}"
        yield warning("group_ambiguous", text, subject=subject)
    if not group.source and found is not GroupState.AMBIGUOUS and (meant := known.groups_meant_by(group)):
        having = {*known.candidates(state, group.name)}
        having.update(
            each for each in known.directories if directory_group_names.find_spellings(state, each, group.name)
        )
        if others := sorted(having - {each.source for each in meant}):
            text = f'{named} means "{meant[0]}", and not its namesake "{others[0]}:{group}": write it with its source'
            yield notice("group_namesake", text, subject=subject)


def _find_entry_problems(known: KnownGroups, group: SourcedGroup) -> Iterator[SiteProblem]:
    if (bound := known.bound.get(group)) is None:
        return
    if known.has_vanished(group):
        text = (
            f'the group "{group}" is gone from its directory. It grants nothing, and still restricts and protects its'
            f" last members: stop naming it, or bind it to a new group of that name with"
            f" `watchword group rebind {shlex.quote(str(group))}`"
        )
        yield warning("group_gone", text, subject=str(group))
        return
    if bound.new_name:
        yield notice("group_renamed", f'the group "{group}" is now named "{bound.new_name}"', subject=str(group))
    if bound.foreign:
        yield from _find_foreign_member_problems(known, group)


def _find_foreign_member_problems(known: KnownGroups, group: SourcedGroup) -> Iterator[SiteProblem]:
    reports = known.list_foreign_reports(group)
    has = f'the group "{group}" has members from other domains'
    if known.has_unresolved_members(group):
        advice = "add each domain as [directories.NAME], and let its account read them"
        if TOO_MANY_FOREIGN in known.bound[group].foreign or any(each.problem for each in reports.values()):
            advice = "they are too many, or nested through a third domain; nest them in one group of their own domain"
        possible = [f"of {lease}" if lease else "of no directory" for lease in known.list_possible_foreigners(group)]
        effect = f", so it restricts all users {' or '.join(possible)}" if possible else ""
        text = f"{has} that are not known{effect}: {advice}"
    elif not known.is_strict:
        text = f"{has}, which count only once the cluster's version has risen"
    elif unresolved := [lease for lease, each in reports.items() if not each.is_known]:
        text = f"{has}: all users of {unresolved[0]} are possible members, until its account can read the nested groups"
    else:
        return
    yield warning("group_other_domain", text, subject=str(group))


def _unread(known: KnownGroups, group: SourcedGroup, uses: Sequence[Use]) -> Iterator[SiteProblem]:
    """Rules wait for their groups, and report that themselves."""
    if group.source and group.source not in known.directories:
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


def gone_names(state: State, now_ms: int) -> set[str]:
    """The connector also reports these as unreadable, which would say less."""
    known = known_groups.current_view(state, now_ms)
    return {each.name for each in known.bound if known.is_gone(each)}
