"""The dry run of a change: who gains and who loses at each application, and the warnings."""

from collections import defaultdict
from collections.abc import Generator, Hashable, Iterator, Mapping, Sequence
from itertools import chain, islice
from typing import Final, NamedTuple

from cluster.services.rules import population, review, totals, traits
from cluster.services.rules.applications import Options, application_of, has_address
from cluster.services.rules.comparing import Change, Comparison, Finding, Overruling, Stranding
from cluster.services.rules.population import Policy, Population, Sides, Users
from cluster.services.rules.review import WARNINGS_MAX, counted, listed
from cluster.services.rules.rule_file import last_day
from cluster.services.site.file_facts import display_name_of
from cluster.state.apply import State
from cluster.state.rules import enforcement, permitted, revisions
from cluster.state.rules.deciding import RuleIndex
from cluster.state.site.permitted_option import Groups
from cluster.state.site.records import Permission
from watchword.v1.rules_pb2 import AccessChange, AccessReview, RuleWarning

CHANGES_MAX: Final = 500
EXAMPLES: Final = 3
_OTHERS: Final = "other applications"


class DryRun(NamedTuple):
    """ReplaceRulesResponse describes the fields."""

    warnings: list[RuleWarning]
    tightened: list[RuleWarning]
    review: AccessReview


class _Counts(NamedTuple):
    """The results for one application. `totals` describes the last two."""

    findings: dict[Finding, Users]
    without_method: dict[int, int]
    tightened: tuple[int, int]


class Proposal(NamedTuple):
    """A change to try. `groups` are the permitted groups that change, and `applications` the site file's tables."""

    sides: Sides
    groups: Groups
    applications: Mapping[str, Options]
    at_once: bool = False


def policies(state: State, index: RuleIndex, groups: Groups) -> tuple[Policy, Policy]:
    """What is in effect, and what would be. An application that the site doesn't have yet has nobody to lose."""
    present = {name: each.active for name, each in permitted.by_application(state).items()}
    changed = {name: each for name, each in groups.items() if permitted.is_of_site(state, name)}
    return Policy(state.access_rules, present), Policy(index, present | changed)


def tried(state: State, proposal: Proposal, samples: traits.Samples, now_ms: int) -> Generator[None, None, DryRun]:
    """Work for `in_slices`. If the rules stay, only the applications with other permitted groups are examined."""
    (before, after, _), applications = proposal.sides, proposal.applications
    index, keeps_rules = after.index, after.index is before.index and bool(proposal.groups)
    users = yield from population.sorted_into_kinds(state, proposal.sides, samples, now_ms)
    warnings = [] if keeps_rules else (yield from review.of_list(state, index, applications, now_ms))
    awaited, unread = _awaited(state, proposal, now_ms)
    warnings += review.of_waiting(awaited)
    named = {*before.index.applications.named, *index.applications.named, *applications, *proposal.groups}
    names = sorted(proposal.groups) if keeps_rules else [*sorted(named), ""]
    counts = yield from _by_application(state, users, names, applications, unread, now_ms)
    first = yield from _overruled(index, counts)
    changes, tightened = list[AccessChange](), list[RuleWarning]()
    for name, each in counts.items():
        options = applications.get(name, {})
        for finding in sorted(one for one in each.findings if isinstance(one, Change)):
            changes.append(_change(name, options, finding, each.findings[finding]))
            yield
        if keeps_rules:
            continue
        first += _stranded(name, each.findings)
        warnings += _without_method(name, each.without_method, now_ms)
        warnings += review.of_application(state, index, name, options, now_ms)
        tightened += _tightened(index, name, options, *each.tightened)
        yield
    compared = AccessReview(changes=changes[:CHANGES_MAX], omitted=len(changes[CHANGES_MAX:]))
    return DryRun([*first, *warnings][:WARNINGS_MAX], tightened[:WARNINGS_MAX], compared)


def _awaited(state: State, proposal: Proposal, now_ms: int) -> tuple[list[str], int]:
    """The groups for which the change would wait, and the new policy's bits that depend on them."""
    before, after, _ = proposal.sides
    waits = not proposal.at_once and after.index is not before.index
    names = revisions.awaited_groups(state, after.index, now_ms) if waits else []
    unread = after.index.for_groups(names)
    for name, groups in proposal.groups.items():
        if own := permitted.awaited(state, Permission(groups, before.permitted.get(name, ())), now_ms):
            names, unread = [*names, *map(str, own)], unread | after.limit(name)
    return list(dict.fromkeys(names)), unread


def _by_application(
    state: State, users: Population, names: Sequence[str], applications: Mapping[str, Options], unread: int, now_ms: int
) -> Generator[None, None, dict[str, _Counts]]:
    """Applications that are alike, and have the same rules and permitted groups, are examined once."""
    lenient = enforcement.is_lenient(state)
    found, known = dict[str, _Counts](), dict[Hashable, _Counts]()
    for name in names:
        application = application_of(state, name, applications.get(name, {}))
        if (alike := (application, users.mask(name))) not in known:
            kinds = yield from users.at(name)
            # Where addresses are known, the totals are for users who are in none of the networks.
            by_networks = lenient or application.has_address
            known[alike] = _Counts(
                (yield from Comparison(state, users, name, application, unread, now_ms).findings(kinds)),
                (yield from totals.without_method(state, users, name, kinds, now_ms, lenient=by_networks)),
                (yield from totals.tightened(users, name, kinds, now_ms)) if lenient else (0, 0),
            )
        found[name] = known[alike]
        yield
    return found


def _change(name: str, options: Options, change: Change, users: Users) -> AccessChange:
    examples = () if change.is_unconfirmed else islice(chain.from_iterable(users), EXAMPLES)
    return AccessChange(
        application=name,
        display_name=display_name_of(name, options),
        kind=str(change.grant.name).lower(),
        gain=change.is_gain,
        users=population.count(users),
        examples=sorted(each.decode() for each in examples),
        from_ms=change.from_ms,
        partial=change.is_partial,
        unconfirmed=change.is_unconfirmed,
    )


def _overruled(index: RuleIndex, counts: Mapping[str, _Counts]) -> Generator[None, None, list[RuleWarning]]:
    """One warning for each pair of rules. It counts a user once, and names the application if there is only one."""
    sizes: dict[Overruling, dict[int, int]] = defaultdict(dict)
    places: dict[Overruling, list[str]] = defaultdict(list)
    for name, each in counts.items():
        for finding, users in each.findings.items():
            if isinstance(finding, Overruling):
                sizes[finding].update(zip(map(id, users), map(len, users), strict=True))
                places[finding].append(name)
                yield
    return [
        _about_denial(index, finding, sum(sizes[finding].values()), places[finding])
        for finding in sorted(sizes)
        if not (finding.is_unconfirmed and finding._replace(is_unconfirmed=False) in sizes)
    ]


def _about_denial(index: RuleIndex, finding: Overruling, users: int, applications: Sequence[str]) -> RuleWarning:
    denial, earlier = index.rules[finding.denial], index.rules[finding.earlier].name
    subject, variant = "" if applications[1:] else applications[0], "unconfirmed" * finding.is_unconfirmed
    effect = "may not deny all members of its groups" if variant else f"doesn't deny {counted(users)}"
    place = f' in "{subject}"' if subject else ""
    text = f'{effect}{place}, because the rule "{earlier}" matches first; move it up'
    found = review.about(denial, "overruled", text, subject, variant, earlier)
    found.users = 0 if variant else users
    return found


def _stranded(name: str, findings: Mapping[Finding, Users]) -> Iterator[RuleWarning]:
    for each in sorted(one for one in findings if isinstance(one, Stranding)):
        users = population.count(findings[each])
        text = f"after {last_day(each.at_ms)}, {counted(users)} will have no usable method for {name or _OTHERS}"
        yield RuleWarning(kind="ends_without_method", subject=name, users=users, from_ms=each.at_ms, text=text)


def _without_method(name: str, counts: Mapping[int, int], now_ms: int) -> Iterator[RuleWarning]:
    before = 0
    for at_ms, users in counts.items():
        if users != before and users:
            when, from_ms = ("now", 0) if at_ms == now_ms else (f"after {last_day(at_ms)}", at_ms)
            text = f"{counted(users)} would have no usable method for {name or _OTHERS} {when}"
            yield RuleWarning(kind="no_usable_method", subject=name, users=users, from_ms=from_ms, text=text)
        before = users


def _tightened(index: RuleIndex, name: str, options: Options, users: int, rules: int) -> Iterator[RuleWarning]:
    if users:
        when = "whenever their IP address is unknown" if has_address(options) else "at every sign-in"
        names = listed([rule.name for rule in index.rules_of((rules & ~index.skipping) or rules)])
        text = f"{name or _OTHERS}: {counted(users)} must also satisfy {names} {when}"
        yield RuleWarning(kind="unknown_address", subject=name, users=users, text=text)
