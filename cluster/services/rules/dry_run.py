"""The dry run of a change: who gains and who loses at each application, and the warnings."""

from collections import defaultdict
from collections.abc import Generator, Hashable, Iterator, Mapping, Sequence
from heapq import nsmallest
from itertools import chain, islice
from typing import Final, NamedTuple

from cluster.services.core.slices import run_at_once
from cluster.services.disconnects.receipts import is_reachable
from cluster.services.rules import policies, population, rejected_front_ends, review, totals, traits
from cluster.services.rules.applications import Application, Options, application_of, has_address
from cluster.services.rules.comparing import Change, Comparison, Finding, Opening, Stranding
from cluster.services.rules.loosening import list_loosened_options
from cluster.services.rules.overlaps import Overlap, warning_about
from cluster.services.rules.population import Population, Side, Sides, Users
from cluster.services.rules.review import WARNINGS_MAX
from cluster.services.rules.rule_file import last_day
from cluster.services.site.file_facts import display_name_of
from cluster.state.apply import State
from cluster.state.core.rule_index import RuleIndex
from cluster.state.disconnects.records import read_signed_in
from cluster.state.rules import enforcement, permitted, revisions
from cluster.state.rules.records import MEMBERSHIPS
from cluster.state.site.records import Permission
from watchword.methods import NAMES
from watchword.plurals import counted
from watchword.v1.rules_pb2 import AccessChange, AccessReview, RuleWarning

CHANGES_MAX: Final = 500
EXAMPLES: Final = 3
_OTHERS: Final = "other applications"


class Row(NamedTuple):
    """A change, and all of its users."""

    change: AccessChange
    users: Users


class DryRun(NamedTuple):
    """ReplaceRulesResponse describes the warnings. `removed` are applications."""

    warnings: list[RuleWarning]
    rows: list[Row]
    removed: list[str]

    @property
    def review(self) -> AccessReview:
        return AccessReview(
            changes=[each.change for each in self.rows[:CHANGES_MAX]],
            omitted=len(self.rows[CHANGES_MAX:]),
            has_gains=any(each.change.gain for each in self.rows),
            removed_applications=self.removed,
        )


class _Counts(NamedTuple):
    """The results for one application. `totals` describes the last two."""

    findings: dict[Finding, Users]
    without_method: dict[int, int]


def compare_states(before: State, after: State, now_ms: int) -> AccessReview:
    """Who gains and who loses if `after` replaces `before`, which has the same users. It runs without a pause."""
    sides = population.sides_of(
        policies.policy_in_effect(before, now_ms), policies.coming_policy(before, after, now_ms)
    )
    samples = traits.everyone(
        before, run_at_once(traits.find_special_users(before, sides.after.state, sides.after.index, now_ms))
    )
    return run_at_once(try_change(sides, samples, now_ms)).review


def try_change(
    sides: Sides, samples: traits.Samples, now_ms: int, *, waits: bool = True
) -> Generator[None, None, DryRun]:
    """Work for `run_in_slices`. Only new rules get warnings. `waits`: they wait until their groups have been read."""
    before, after = sides
    state = after.state
    index = after.index
    keeps_rules = after.index is before.index
    warnings = [] if keeps_rules else (yield from review.review_list(state, index, after.applications, now_ms))
    awaited, unread = _find_awaited_groups(sides, now_ms, waits=waits and not keeps_rules)
    warnings += review.warn_of_awaited_groups(awaited)
    rejected = yield from rejected_front_ends.warn_of_change(sides, now_ms)
    names = _select_applications(sides, now_ms)
    users = yield from population.sort_into_kinds(sides, samples if names else ())
    counts = yield from _count_by_application(users, names, unread, now_ms)
    first = yield from _warn_of_overlaps(index, counts)
    rows = list[Row]()
    stranded = list[RuleWarning]()
    for name, application_counts in counts.items():
        options = after.applications.get(name) or before.applications.get(name, {})
        changed = list_loosened_options(before.applications.get(name, {}), after.applications.get(name, {}))
        rows += _option_rows(name, options, changed, application_counts.findings)
        for finding in sorted(one for one in application_counts.findings if isinstance(one, Change)):
            rows.append(_row(_change(name, options, finding), application_counts.findings[finding]))
            yield
        if before.permitted.get(name) != after.permitted.get(name) and is_reachable(after.applications.get(name, {})):
            rows += yield from _list_disconnect_rows(users, name, options, unread)
        if keeps_rules or (name in before.of_site and name not in after.of_site):
            continue
        stranded += _warn_of_stranded_users(name, application_counts.findings)
        warnings += _warn_of_missing_methods(name, application_counts.without_method, now_ms)
        warnings += review.review_application(state, index, name, options, now_ms)
        warnings += review.warn_of_static_challenge(index, name, options)
        yield
    covered = {(each.rule, each.detail) for each in warnings if each.kind == "never_matches"}
    first = [each for each in first if each.kind != "preempted" or (each.rule, each.detail) not in covered]
    # Many rules can have many overlaps, which must not push the other warnings out.
    shown = [*rejected, *first[: WARNINGS_MAX // 2], *stranded, *warnings, *first[WARNINGS_MAX // 2 :]][:WARNINGS_MAX]
    return DryRun(shown, rows, sorted(before.of_site - after.of_site))


def _option_rows(name: str, options: Options, changed: list[str], findings: Mapping[Finding, Users]) -> Iterator[Row]:
    """One row for each option that admits more, because it has changed or because a rule has stopped matching."""
    beginnings = dict.fromkeys(changed, 0)
    for option, from_ms in sorted(each for each in findings if isinstance(each, Opening)):
        beginnings.setdefault(option, from_ms)
    for option, from_ms in beginnings.items():
        change = AccessChange(application=name, display_name=display_name_of(name, options), gain=True)
        change.kind = "option"
        change.option = option
        change.from_ms = from_ms
        yield Row(change, [])


def _list_disconnect_rows(
    users: Population, name: str, options: Options, unread: int
) -> Generator[None, None, list[Row]]:
    """The row of the users who have signed in to the application, and are outside of its new permitted groups."""
    state = users.before.state
    limit = users.after.limit(name)
    found = list[bytes]()
    for kind, own in (yield from users.kinds_at(name)).items():
        facts = users.after.facts(kind)
        if limit & ~facts.groups & (unread | ~facts.unknown_groups):
            for key in chain.from_iterable(own):
                if any(e.application == name and not e.progress for e in read_signed_in(state, key).signed_in):
                    found.append(key)
                yield
    change = AccessChange(application=name, display_name=display_name_of(name, options), kind="connection")
    change.unconfirmed = bool(limit & unread)
    return [_row(change, [found])] if found else []


def with_interim(final: DryRun, interim: DryRun) -> Generator[None, None, DryRun]:
    """Add the gains that users have only while a part of the change is not in effect yet."""
    lasting: dict[tuple[str, str], list[Row]] = defaultdict(list)
    for row in final.rows:
        if row.change.gain and not (row.change.unconfirmed or row.change.from_ms):
            lasting[row.change.application, row.change.kind].append(row)
    rows = list(final.rows)
    for change, users in (each for each in interim.rows if each.change.gain and not each.change.from_ms):
        reported = set[bytes]()
        for row in lasting[change.application, change.kind]:
            if row.change.partial <= change.partial and set(change.methods) <= set(row.change.methods):
                for keys in row.users:
                    reported.update(keys)
                    yield
        others: Users = []
        for keys in users:
            others.append([each for each in keys if each not in reported])
            yield
        options = {"", *(row.change.option for row in lasting[change.application, change.kind])}
        if any(others) or change.option not in options:
            change.while_waiting = True
            rows.append(_row(change, others))
    return final._replace(rows=sorted(rows, key=lambda each: (not each.change.application, each.change.application)))


def list_in_full(found: DryRun, keys: Sequence[bytes]) -> Generator[None, None, AccessReview]:
    """All changes, each with its `members` among `keys`, which are the only users that the dry run has examined."""
    places = {key: place for place, key in enumerate(keys)}
    page = AccessReview(is_page=True)
    page.user_ids.extend(map(bytes.decode, keys))
    for change, users in found.rows:
        members = bytearray((len(keys) + 7) // 8)
        for place in map(places.__getitem__, chain.from_iterable(users)):
            members[place >> 3] |= 1 << (place & 7)
        change.members = bytes(members)
        page.changes.append(change)
        yield
    return page


def _select_applications(sides: Sides, now_ms: int) -> list[str]:
    """The applications at which something may change. The empty name stands for all that nothing names."""
    before, after = sides
    names = before.of_site | after.of_site
    old = before.policy
    new = after.policy
    is_alike = old.index is new.index and old.known is new.known and old.services.keys() == new.services.keys()
    is_opened = before.rejects("", now_ms) and not after.rejects("", now_ms)
    if not is_alike or is_opened or after.state.previewed_keys(MEMBERSHIPS):
        named = sorted({*names, *before.index.applications.named, *after.index.applications.named})
        # If the others are rejected, `rejected_front_ends` names those that exist.
        return named if after.rejects("", now_ms) else [*named, ""]
    own = [{name: (each.applications.get(name), each.permitted.get(name)) for name in each.of_site} for each in sides]
    return sorted(name for name in names if own[0].get(name) != own[1].get(name))


def _find_awaited_groups(sides: Sides, now_ms: int, *, waits: bool) -> tuple[list[str], int]:
    """The groups for which the change would wait, and the new policy's bits that depend on them."""
    before, after = sides
    names = revisions.awaited_groups(after.state, after.index, now_ms) if waits else []
    unread = after.index.rules_for_groups(names)
    for name, groups in after.permitted.items():
        if own := permitted.awaited_groups(after.state, Permission(groups, before.permitted.get(name, ())), now_ms):
            names = [*names, *map(str, own)]
            unread = unread | after.limit(name)
    if (old := before.policy.known) is not (new := after.policy.known):  # a name may stand for another group now
        rebound = {each for each in before.groups() & after.groups() if new.is_awaited(each) > old.is_awaited(each)}
        names = [*names, *sorted(map(str, rebound))]
        unread = unread | after.conditions_naming(rebound)
    return list(dict.fromkeys(names)), unread


def _count_by_application(
    users: Population, names: Sequence[str], unread: int, now_ms: int
) -> Generator[None, None, dict[str, _Counts]]:
    """Applications that are alike, and have the same rules and permitted groups, are examined once."""
    before = users.before
    after = users.after
    state = after.state
    lenient = enforcement.is_lenient(after.state)
    found = dict[str, _Counts]()
    known = dict[Hashable, _Counts]()
    for name in names:
        applications = _application(before, after, name, now_ms), _application(after, before, name, now_ms)
        if (alike := (applications, users.mask(name))) not in known:
            kinds = yield from users.kinds_at(name)
            # Where addresses are known, the totals are for users who are in none of the networks.
            by_networks = lenient or has_address(after.applications.get(name, {}))
            known[alike] = _Counts(
                (yield from Comparison(users, name, applications, unread, now_ms).findings(kinds)),
                (yield from totals.count_without_method(state, users, name, kinds, now_ms, lenient=by_networks)),
            )
        found[name] = known[alike]
        yield
    return found


def _application(side: Side, other: Side, name: str, now_ms: int) -> Application | None:
    """Nobody can sign in to an application before it is added to the site, after it is removed, or if it is unknown."""
    if (name in other.of_site and name not in side.of_site) or side.rejects(name, now_ms):
        return None
    return application_of(side.state, name, side.applications.get(name, {}))


def _change(name: str, options: Options, change: Change) -> AccessChange:
    return AccessChange(
        application=name,
        display_name=display_name_of(name, options),
        kind=str(change.grant.name).lower(),
        gain=change.is_gain,
        from_ms=change.from_ms,
        partial=change.is_partial,
        unconfirmed=change.is_unconfirmed,
        methods=[NAMES[each.name] for each in change.methods],
    )


def _row(change: AccessChange, users: Users) -> Row:
    examples = () if change.unconfirmed else islice(chain.from_iterable(users), EXAMPLES)
    change.users = population.count(users)
    change.examples[:] = sorted(each.decode() for each in examples)
    return Row(change, users)


def _warn_of_overlaps(index: RuleIndex, counts: Mapping[str, _Counts]) -> Generator[None, None, list[RuleWarning]]:
    """One warning for each pair of rules, with those about denials first. It counts a user once."""
    sizes: dict[Overlap, dict[int, int]] = defaultdict(dict)
    places: dict[Overlap, list[str]] = defaultdict(list)
    for name, application_counts in counts.items():
        for finding, users in application_counts.findings.items():
            if isinstance(finding, Overlap):
                sizes[finding].update(zip(map(id, users), map(len, users), strict=True))
                places[finding].append(name)
                yield
    shown = (each for each in sizes if not (each.is_unconfirmed and each._replace(is_unconfirmed=False) in sizes))
    return [
        warning_about(index, each, sum(sizes[each].values()), places[each])
        for each in nsmallest(WARNINGS_MAX, shown, key=lambda one: (one.kind != "overruled", one))
    ]


def _warn_of_stranded_users(name: str, findings: Mapping[Finding, Users]) -> Iterator[RuleWarning]:
    for stranding in sorted(one for one in findings if isinstance(one, Stranding)):
        users = population.count(findings[stranding])
        text = (
            f"after {last_day(stranding.at_ms)}, {counted(users, 'user')} will have"
            f" no usable method for {name or _OTHERS}"
        )
        yield RuleWarning(kind="ends_without_method", subject=name, users=users, from_ms=stranding.at_ms, text=text)


def _warn_of_missing_methods(name: str, counts: Mapping[int, int], now_ms: int) -> Iterator[RuleWarning]:
    before = 0
    for at_ms, users in counts.items():
        if users != before and users:
            when, from_ms = ("now", 0) if at_ms == now_ms else (f"after {last_day(at_ms)}", at_ms)
            text = f"{counted(users, 'user')} would have no usable method for {name or _OTHERS} {when}"
            yield RuleWarning(kind="no_usable_method", subject=name, users=users, from_ms=from_ms, text=text)
        before = users
