"""The dry run of a change: who gains and who loses at each application, and the warnings."""

from collections import defaultdict
from collections.abc import Generator, Hashable, Iterator, Mapping, Sequence
from itertools import chain, islice
from typing import Final, NamedTuple

from cluster.services.core.slices import at_once
from cluster.services.rules import policies, population, review, totals, traits
from cluster.services.rules.applications import Application, Options, application_of, has_address
from cluster.services.rules.comparing import Change, Comparison, Finding, Overruling, Stranding
from cluster.services.rules.population import Population, Side, Sides, Users
from cluster.services.rules.review import WARNINGS_MAX, counted, listed
from cluster.services.rules.rule_file import last_day
from cluster.services.site.file_facts import display_name_of
from cluster.state.apply import State
from cluster.state.rules import enforcement, permitted, revisions
from cluster.state.rules.deciding import RuleIndex
from cluster.state.rules.records import MEMBERSHIPS
from cluster.state.site.records import Permission
from watchword.methods import NAMES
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


def compared(before: State, after: State, now_ms: int) -> AccessReview:
    """Who gains and who loses if `after` replaces `before`, which has the same users. It runs without a pause."""
    sides = population.sides_of(policies.in_effect(before, now_ms), policies.coming(before, after, now_ms))
    samples = traits.everyone(before, at_once(traits.apart(before, sides.after.state, sides.after.index, now_ms)))
    return at_once(tried(sides, samples, now_ms)).review


def tried(sides: Sides, samples: traits.Samples, now_ms: int, *, waits: bool = True) -> Generator[None, None, DryRun]:
    """Work for `in_slices`. Only new rules get warnings. `waits`: they wait until their groups have been read."""
    before, after = sides
    state, index, keeps_rules = after.state, after.index, after.index is before.index
    warnings = [] if keeps_rules else (yield from review.of_list(state, index, after.applications, now_ms))
    awaited, unread = _awaited(sides, now_ms, waits=waits and not keeps_rules)
    warnings += review.of_waiting(awaited)
    names = _examined(sides)
    users = yield from population.sorted_into_kinds(sides, samples if names else ())
    counts = yield from _by_application(users, names, unread, now_ms)
    first = yield from _overruled(index, counts)
    changes, tightened = list[AccessChange](), list[RuleWarning]()
    for name, each in counts.items():
        options = after.applications.get(name) or before.applications.get(name, {})
        for finding in sorted(one for one in each.findings if isinstance(one, Change)):
            changes.append(_change(name, options, finding, each.findings[finding]))
            yield
        if keeps_rules or (name in before.of_site and name not in after.of_site):
            continue
        first += _stranded(name, each.findings)
        warnings += _without_method(name, each.without_method, now_ms)
        warnings += review.of_application(state, index, name, options, now_ms)
        tightened += _tightened(index, name, options, *each.tightened)
        yield
    found = AccessReview(
        changes=changes[:CHANGES_MAX],
        omitted=len(changes[CHANGES_MAX:]),
        has_gains=any(each.gain for each in changes),
        removed_applications=sorted(before.of_site - after.of_site),
    )
    return DryRun([*first, *warnings][:WARNINGS_MAX], tightened[:WARNINGS_MAX], found)


def _examined(sides: Sides) -> list[str]:
    """The applications at which something may change. The empty name stands for all that nothing names."""
    before, after = sides
    names, old, new = before.of_site | after.of_site, before.policy, after.policy
    is_alike = old.index is new.index and old.known is new.known and old.services.keys() == new.services.keys()
    if not is_alike or after.state.supposed_keys(MEMBERSHIPS):
        return [*sorted({*names, *before.index.applications.named, *after.index.applications.named}), ""]
    own = [{name: (each.applications.get(name), each.permitted.get(name)) for name in each.of_site} for each in sides]
    return sorted(name for name in names if own[0].get(name) != own[1].get(name))


def _awaited(sides: Sides, now_ms: int, *, waits: bool) -> tuple[list[str], int]:
    """The groups for which the change would wait, and the new policy's bits that depend on them."""
    before, after = sides
    names = revisions.awaited_groups(after.state, after.index, now_ms) if waits else []
    unread = after.index.for_groups(names)
    for name, groups in after.permitted.items():
        if own := permitted.awaited(after.state, Permission(groups, before.permitted.get(name, ())), now_ms):
            names, unread = [*names, *map(str, own)], unread | after.limit(name)
    return list(dict.fromkeys(names)), unread


def _by_application(
    users: Population, names: Sequence[str], unread: int, now_ms: int
) -> Generator[None, None, dict[str, _Counts]]:
    """Applications that are alike, and have the same rules and permitted groups, are examined once."""
    before, after = users.before, users.after
    state, lenient = after.state, enforcement.is_lenient(after.state)
    found, known = dict[str, _Counts](), dict[Hashable, _Counts]()
    for name in names:
        applications = _application(before, after, name), _application(after, before, name)
        if (alike := (applications, users.mask(name))) not in known:
            kinds = yield from users.at(name)
            # Where addresses are known, the totals are for users who are in none of the networks.
            by_networks = lenient or has_address(after.applications.get(name, {}))
            known[alike] = _Counts(
                (yield from Comparison(users, name, applications, unread, now_ms).findings(kinds)),
                (yield from totals.without_method(state, users, name, kinds, now_ms, lenient=by_networks)),
                (yield from totals.tightened(users, name, kinds, now_ms)) if lenient else (0, 0),
            )
        found[name] = known[alike]
        yield
    return found


def _application(side: Side, other: Side, name: str) -> Application | None:
    """Nobody can sign in to an application before it is added to the site, or after it is removed."""
    if name in other.of_site and name not in side.of_site:
        return None
    return application_of(side.state, name, side.applications.get(name, {}))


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
        methods=[NAMES[each.name] for each in change.methods],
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
