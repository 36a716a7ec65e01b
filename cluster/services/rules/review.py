"""The warnings about a rule list: for the dry run, and for `watchword status`."""

from collections import Counter
from collections.abc import Generator, Iterable, Iterator, Mapping, Sequence
from itertools import islice
from typing import Any, Final, NamedTuple

from cluster.services.rules import group_checks, traits
from cluster.services.rules.rule_file import DAY_MS, last_day
from cluster.state.apply import State
from cluster.state.rules import enforcement, known_groups, named_users, requirements, revisions
from cluster.state.rules.deciding import RuleIndex, UserFacts, decide, folded
from cluster.state.rules.records import (
    CONSOLE,
    DELETED,
    OWN_APPLICATIONS,
    RULE_LISTS,
    WAITING,
    Action,
    Network,
    Rule,
    Unenrolled,
)
from cluster.state.rules.worst_case import results_of
from cluster.state.sessions.records import Proof
from cluster.state.sign_in import tallies
from cluster.state.staff.records import STAFF
from cluster.state.users.records import USERS
from watchword.v1.rules_pb2 import RuleWarning

ENDS_SOON_MS: Final = 14 * DAY_MS
WARNINGS_MAX: Final = 200
_FOR_PASSKEYS: Final = Rule("", methods=(Proof.PASSKEY,))
_UNKNOWN: Final = b""  # as an address
# The options with which a RADIUS client admits users on its own, with their harmless values.
_WHERE_NO_RULE: Final = {"exempt_networks": [], "require_token": True, "require_user_match": True, "remember_call_s": 0}


class _Kind(NamedTuple):
    """What the rules can tell apart about a user. Users of one kind are decided alike."""

    rules: int  # those whose `users` and `groups` match
    methods: frozenset[Proof]
    has_counting_passkey: bool
    is_unenrolled: bool
    is_staff: bool
    is_held_up: bool


class Review(NamedTuple):
    """The result of a dry run. ReplaceRulesResponse describes the fields."""

    warnings: list[RuleWarning]
    tightened: list[RuleWarning]


def problems(state: State, now_ms: int) -> Iterator[RuleWarning]:
    """Yield what an operator should attend to: rules that end soon or don't take effect, and lost users and groups."""
    current = named_users.current_names(state, state.access_rules.revision)
    for rule in state.access_rules.rules:
        yield from _deleted_users(rule, current)
        if now_ms < rule.until_ms <= now_ms + ENDS_SOON_MS:
            text = (
                f'the rule "{rule.name}" ends after {last_day(rule.until_ms)} (UTC); '
                "`watchword rules apply FILE --dry-run` shows how many users would then have no usable method"
            )
            yield RuleWarning(kind="ends_soon", rule=rule.name, text=text, from_ms=rule.until_ms)
    for lease, report in revisions.directories(state, now_ms).items():
        for group in report.groups:
            if group.problem:
                text = f'{lease} can\'t read all members of the group "{group.name}": {group.problem}'
                yield RuleWarning(kind="group_unreadable", subject=group.name, text=text)
    if (waiting := state.read(RULE_LISTS, WAITING)) is not None:
        index, begin = revisions.index_of(state, waiting), f"revision {waiting.revision} of the rules is not in effect"
        if awaited := revisions.awaited_groups(state, index, now_ms):
            text = f'{begin} until the group "{awaited[0]}" is synchronized; check that the directory connector runs'
            yield RuleWarning(kind="waits", subject=awaited[0], text=text)
        else:
            text = f"{begin}: no operator could open the console, or its directory is gone; run `watchword rules edit`"
            yield RuleWarning(kind="shuts_out", text=text)


def reviewed(
    state: State, index: RuleIndex, applications: Mapping[str, Mapping[str, Any]], samples: traits.Samples, now_ms: int
) -> Generator[None, None, Review]:
    """Work for `in_slices` that returns the warnings of a dry run. `applications` are the tables of the site file."""
    kinds, examples = yield from _users(state, index, samples, now_ms)
    awaited = revisions.awaited_groups(state, index, now_ms)
    of_groups = list(islice(group_checks.rule_warnings(state, index), WARNINGS_MAX))
    known = {*OWN_APPLICATIONS, *applications}
    for hour_ms in tallies.hours_kept(now_ms, tallies.RECENT_HOURS):
        known.update(folded(each.application) for each in tallies.of_hour(state, hour_ms))
        yield
    found: list[RuleWarning] = []
    current = named_users.current_names(state, revisions.latest(state).revision)
    for place, rule in enumerate(index.rules):
        found += _never_matches(index, place, now_ms)
        found += _unknown_names(state, rule, known)
        found += (each for each in of_groups if each.rule == rule.name)
        found += _without_effect(rule, applications)
        found += _deleted_users(rule, {})
        found += _changed_users(rule, current)
        found += _without_ipv6(rule)
        yield
    found += _escapes(index, applications)
    if awaited:
        text = (
            f"the rules take effect once the directory connector has looked up {_listed(awaited)}; "
            "until then, the numbers of users leave out the members"
        )
        found.append(RuleWarning(kind="waits", subject=awaited[0], text=text))
    lenient, tightened = enforcement.is_lenient(state), list[RuleWarning]()
    for application in (*sorted({*index.applications.named, *applications}), *[""] * bool(index.applications.free)):
        has_address = _has_address(applications.get(application, {}))
        # Where addresses are known, users are counted as if they were in none of the networks.
        found += yield from _without_method(
            state, index, application, kinds, examples, now_ms, lenient=lenient or has_address
        )
        if not has_address:
            found += _without_address(index, application, now_ms, lenient=lenient)
        if lenient:
            tightened += yield from _tightened(index, application, kinds, now_ms, has_address=has_address)
    return Review(found[:WARNINGS_MAX], tightened[:WARNINGS_MAX])


def _users(
    state: State, index: RuleIndex, samples: traits.Samples, now_ms: int
) -> Generator[None, None, tuple[Counter[_Kind], dict[_Kind, str]]]:
    """Count the enabled users by kind. Also returns one user of each kind."""
    kinds: Counter[_Kind] = Counter()
    examples: dict[_Kind, str] = {}
    for key, count in samples:
        user, account = state.read(USERS, key), known_groups.account_of(state, key)
        if user is not None and user.enabled:
            kind = _Kind(
                named_users.rules_for(state, index, key.decode())
                & known_groups.of(state, now_ms).rules_of(index, account)[0],
                methods := requirements.usable_methods(state, None, key, now_ms),
                Proof.PASSKEY in methods and bool(requirements.usable_methods(state, _FOR_PASSKEYS, key, now_ms)),
                not methods and requirements.is_unenrolled(state, key, now_ms),
                state.packed(STAFF, key) is not None,
                traits.is_held_up(state, key, now_ms),
            )
            kinds[kind] += count
            examples.setdefault(kind, key.decode())
        yield
    return kinds, examples


def _without_method(
    state: State,
    index: RuleIndex,
    application: str,
    kinds: Counter[_Kind],
    examples: Mapping[_Kind, str],
    now_ms: int,
    *,
    lenient: bool,
) -> Generator[None, None, list[RuleWarning]]:
    """Count the users who need a second factor and have none that is allowed: now, and when the number changes."""
    if not index.for_application(application):
        return []
    asks = requirements.assumed_front_end(state, application)
    found, before, hours = [], 0, index.for_hours(now_ms)
    lacks: dict[tuple[object, ...], bool] = {}  # many kinds differ only in groups that don't matter here
    for at_ms in (now_ms, *index.ends_after(now_ms)):
        users = 0
        for kind, user_id in examples.items():
            if application != CONSOLE or kind.is_staff:
                rule = decide(
                    index, application, UserFacts(kind.rules, kind.rules), _UNKNOWN, at_ms, lenient=lenient, hours=hours
                ).rule
                if (case := (results_of(rule), *kind[1:])) not in lacks:
                    outcome = requirements.requirement_of(state, rule, user_id, asks, now_ms).outcome
                    lacks[case] = outcome in requirements.WITHOUT_METHOD
                users += kinds[kind] * lacks[case]
            yield
        if users != before and users:
            when = "now" if at_ms == now_ms else f"after {last_day(at_ms)}"
            text = f"{_counted(users)} would have no usable method for {application or 'other applications'} {when}"
            from_ms = 0 if at_ms == now_ms else at_ms
            found.append(
                RuleWarning(kind="no_usable_method", subject=application, users=users, from_ms=from_ms, text=text)
            )
        before = users
    return found


def _has_address(options: Mapping[str, Any]) -> bool:
    """Whether an application can tell the user's IP address. One that the site lacks is assumed to."""
    kind = options.get("kind")
    return kind != "ldap" and bool(options.get("trust_address", kind != "plugin"))


def _without_address(index: RuleIndex, application: str, now_ms: int, *, lenient: bool) -> Iterator[RuleWarning]:
    for rule in index.rules_of(index.with_networks & index.for_application(application) & index.for_time(now_ms)):
        if rule.action is Action.DENY:
            effect = "denies sign-ins from all networks"
        elif rule.action is Action.SKIP:
            effect = "exempts no one"
        else:
            effect = "never matches" if lenient else "and the rules after it must be satisfied from all networks"
        text = f'{effect} in "{application}", where IP addresses are unknown; list the others in `applications`'
        yield _about(rule, "unknown_address", text, application)


def _tightened(
    index: RuleIndex, application: str, kinds: Counter[_Kind], now_ms: int, *, has_address: bool
) -> Generator[None, None, list[RuleWarning]]:
    """Say which rules would begin to apply at unknown addresses without `lenient_unknown_address`, and to how many."""
    users = rules = 0
    # Rules with networks are taken to be within their hours, and rules that could hide them to be outside of theirs.
    hours = sum(bool(rule.networks or not rule.schedule) << place for place, rule in enumerate(index.rules))
    for kind, count in kinds.items() if index.with_networks & index.for_application(application) else ():
        before, after = (
            decide(index, application, UserFacts(kind.rules, kind.rules), _UNKNOWN, now_ms, lenient=each, hours=hours)
            for each in (True, False)
        )
        is_same = results_of(before.rule) == results_of(after.rule) and (before.rule is None) == (after.rule is None)
        if not is_same and (application != CONSOLE or kind.is_staff):
            users, rules = users + count, rules | (after.applied & ~before.applied)
        yield
    when = "whenever their IP address is unknown" if has_address else "at every sign-in"
    names = _listed([rule.name for rule in index.rules_of((rules & ~index.skipping) or rules)])
    text = f"{application or 'other applications'}: {_counted(users)} must also satisfy {names} {when}"
    return [RuleWarning(kind="unknown_address", subject=application, users=users, text=text)] if users else []


def _without_ipv6(rule: Rule) -> Iterator[RuleWarning]:
    covered = 0  # all IPv4 addresses below this one
    for first, length in sorted(rule.networks):
        if len(first) > 4 or (start := int.from_bytes(first, "big")) > covered:
            return
        covered = max(covered, start + (1 << 32 - length))
    if covered == 1 << 32:
        yield _about(rule, "ipv6_missing", "covers all of IPv4 and none of IPv6; remove `networks` to cover everyone")


def _deleted_users(rule: Rule, current: Mapping[str, str]) -> Iterator[RuleWarning]:
    if deleted := _positions(current.get(each, each).startswith(DELETED) for each in rule.users):
        effect = "denies" if rule.action is Action.DENY else "doesn't apply to"
        text = f"names deleted users, at position {deleted}, and {effect} new users with their names"
        yield _about(rule, "deleted_user", f"{text}; remove these entries with `watchword rules edit`")


def _changed_users(rule: Rule, current: Mapping[str, str]) -> Iterator[RuleWarning]:
    """Warn of a file that was written before a rename or a deletion."""
    outdated = current.keys() - current.values() if rule.users else set()
    if changed := _positions(each in outdated for each in rule.users):
        text = f"has the former names of renamed or deleted users, at position {changed}, and would apply to the next"
        yield _about(
            rule, "renamed_user", f"{text} users with these names; `watchword rules show` has the current ones"
        )


def _positions(flags: Iterable[bool]) -> str:
    """List the first positions with a true flag. Warnings must not contain the names of users."""
    return ", ".join([str(number) for number, flag in enumerate(flags, 1) if flag][:10])


def _counted(users: int) -> str:
    return "1 user" if users == 1 else f"{users:,} users"


def _never_matches(index: RuleIndex, place: int, now_ms: int) -> Iterator[RuleWarning]:
    rule = index.rules[place]
    if 0 < rule.until_ms <= now_ms:
        yield _about(rule, "never_matches", f"never matches: it ended after {last_day(rule.until_ms)}")
        return
    # The earlier rules that match each application, group and user that this one matches.
    earlier = ((1 << place) - 1) & ~index.reporting
    for application in rule.applications or ("",):
        earlier &= index.for_application(application)
    for group in rule.groups or ("",):
        earlier &= index.for_groups((group,))
    for user_id in rule.users or ("",):
        earlier &= index.for_users((user_id,))
    for other in index.rules_of(earlier):
        lasts = not other.until_ms or 0 < rule.until_ms <= other.until_ms
        if lasts and other.schedule in (None, rule.schedule) and _covers_networks(other, rule):
            yield _about(
                rule, "never_matches", f'never matches: the earlier rule "{other.name}" covers all its sign-ins'
            )
            return


def _covers_networks(earlier: Rule, rule: Rule) -> bool:
    if not earlier.networks or not rule.networks:
        return not earlier.networks
    if rule.action is Action.DENY and earlier.action is not Action.DENY:
        return False  # it still matches unknown addresses
    wide = set(earlier.networks)
    lengths = {length for _, length in wide}
    return all(any(_within(each, length) in wide for length in lengths) for each in rule.networks)


def _within(network: Network, length: int) -> Network | None:
    """The network with this shorter prefix that contains the given one."""
    first, own = network
    rest = 8 * len(first) - length
    return (
        ((int.from_bytes(first, "big") >> rest << rest).to_bytes(len(first), "big"), length) if length <= own else None
    )


def _unknown_names(state: State, rule: Rule, applications: set[str]) -> Iterator[RuleWarning]:
    for name in rule.applications:
        if name not in applications:
            text = f'names the application "{name}", which is not in the site file and has had no sign-in for two days'
            yield _about(rule, "unknown_application", text, name)
    is_new = (not each.startswith(DELETED) and state.packed(USERS, each.encode()) is None for each in rule.users)
    if unknown := _positions(is_new):
        text = f"names users who don't exist, at position {unknown}; it will apply to the first who get these names"
        yield _about(rule, "unknown_user", text)


def _without_effect(rule: Rule, applications: Mapping[str, Mapping[str, Any]]) -> Iterator[RuleWarning]:
    exempts = rule.action is Action.SKIP or rule.unenrolled is Unenrolled.ALLOW
    for name in rule.applications:
        options = applications.get(name, {})
        kind = options.get("kind")
        has_no_password = (kind == "radius" and options.get("password", "passcode") == "passcode") or (
            kind == "plugin" and not options.get("password_checked")
        )
        if name in OWN_APPLICATIONS and (exempts or rule.remember_ms or rule.unenrolled is Unenrolled.ENROLL):
            yield _about(rule, "no_effect", f"exempts no one in the {name}, which always needs a second factor", name)
        elif exempts and kind == "entra":
            yield _about(rule, "no_effect", f'exempts no one in "{name}"; use Conditional Access for that', name)
        elif exempts and has_no_password:
            yield _about(rule, "no_effect", f'exempts no one in "{name}", where no password is checked', name)
        elif rule.unenrolled is Unenrolled.FORWARD and kind not in {None, "radius"}:
            yield _about(rule, "no_effect", f'forwards no one from "{name}", which does not use RADIUS', name)


def _escapes(index: RuleIndex, applications: Mapping[str, Mapping[str, Any]]) -> Iterator[RuleWarning]:
    """Yield the options with which applications of the site admit users whom the rules don't see."""
    for name, options in applications.items():
        if not index.for_application(name):
            continue
        if options.get("on_unavailable") == "accept":
            text = f'"{name}" has on_unavailable = "accept": during an outage it admits users whom a rule denies'
            yield RuleWarning(kind="escapes", subject=name, text=text)
        for option, harmless in _WHERE_NO_RULE.items():
            if options.get(option, harmless) != harmless:
                text = f'"{name}" has the option {option}, which exempts users where no rule matches, and only there'
                yield RuleWarning(kind="escapes", subject=name, text=text)


def _about(rule: Rule, kind: str, text: str, subject: str = "") -> RuleWarning:
    return RuleWarning(kind=kind, rule=rule.name, subject=subject, text=f'the rule "{rule.name}" {text}')


def _listed(names: Sequence[str]) -> str:
    more = f" and {len(names) - 3} more" if len(names) > 3 else ""
    return ", ".join(f'"{each}"' for each in names[:3]) + more


def refusing_bypass(state: State, user_id: str) -> list[str]:
    """The applications in which a rule's `methods` leave out this user's bypass, from at least one network."""
    index, now_ms = state.access_rules, state.position.stamp_ms
    user, found = enforcement.facts_of(state, index, user_id, now_ms), set()
    for rule in index.rules_of(user.possible):
        if rule.methods and not rule.allows(Proof.BYPASS):
            address = rule.networks[0][0] if rule.networks else _UNKNOWN
            for name in rule.applications or ("",):
                if rule in index.rules_of(decide(index, name, user, address, now_ms, lenient=True).applied):
                    found.add(name or "*")
    return sorted(found - {CONSOLE})[:WARNINGS_MAX]  # the console accepts no bypass anyway
