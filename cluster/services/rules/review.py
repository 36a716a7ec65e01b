"""The warnings about a rule list: for the dry run, and for `watchword status`."""

from collections import Counter
from collections.abc import Generator, Iterator, Mapping, Sequence
from typing import Any, Final, NamedTuple

from cluster.services.rules import traits
from cluster.services.rules.rule_file import DAY_MS, last_day
from cluster.state.apply import State
from cluster.state.rules import memberships, requirements, revisions
from cluster.state.rules.deciding import RuleIndex, decide, folded
from cluster.state.rules.records import (
    CONSOLE,
    OWN_APPLICATIONS,
    RULE_LISTS,
    WAITING,
    Action,
    Network,
    Rule,
    Unenrolled,
)
from cluster.state.sessions.records import Proof
from cluster.state.sign_in import tallies
from cluster.state.staff.records import STAFF
from cluster.state.users.records import USERS
from watchword.v1.rules_pb2 import RuleWarning

ENDS_SOON_MS: Final = 14 * DAY_MS
WARNINGS_MAX: Final = 200
_FOR_PASSKEYS: Final = Rule("", methods=(Proof.PASSKEY,))
_OUTSIDE: Final = b""  # an unknown address, for which no exception by network applies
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


def problems(state: State, now_ms: int) -> Iterator[RuleWarning]:
    """Yield what an operator should attend to: rules that end soon or don't take effect, and unreadable groups."""
    for rule in state.access_rules.rules:
        if now_ms < rule.until_ms <= now_ms + ENDS_SOON_MS:
            text = (
                f'the rule "{rule.name}" ends after {last_day(rule.until_ms)} (UTC); '
                "`watchword rules apply FILE --dry-run` shows how many users would then have no usable method"
            )
            yield RuleWarning(kind="ends_soon", rule=rule.name, text=text, from_ms=rule.until_ms)
    for lease, report in revisions.directories(state, now_ms).items():
        for group in report.groups:
            if group.problem:
                text = f'{lease} can\'t read the group "{group.name}", which keeps its last members: {group.problem}'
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
) -> Generator[None, None, list[RuleWarning]]:
    """Work for `in_slices` that returns the warnings of a dry run. `applications` are the tables of the site file."""
    kinds, examples, labels = yield from _users(state, index, samples, now_ms)
    awaited = revisions.awaited_groups(state, index, now_ms)
    groups = {
        each.name for report in revisions.directories(state, now_ms).values() for each in report.groups if each.exists
    }
    known = {*OWN_APPLICATIONS, *applications}
    for hour_ms in tallies.hours_kept(now_ms):
        known.update(folded(each.application) for each in tallies.of_hour(state, hour_ms))
        yield
    found: list[RuleWarning] = []
    for place, rule in enumerate(index.rules):
        found += _never_matches(index, place, now_ms)
        found += _unknown_names(state, rule, known, {*labels, *groups, *awaited})
        found += _without_effect(rule, applications)
        yield
    found += _escapes(index, applications)
    if awaited:
        text = (
            f"the rules take effect once the directory connector has looked up {_listed(awaited)}; "
            "until then, the numbers of users leave out the members"
        )
        found.append(RuleWarning(kind="waits", subject=awaited[0], text=text))
    for application in (*sorted({*index.applications.named, *applications}), *[""] * bool(index.applications.free)):
        found += yield from _without_method(state, index, application, kinds, examples, now_ms)
    return found[:WARNINGS_MAX]


def _users(
    state: State, index: RuleIndex, samples: traits.Samples, now_ms: int
) -> Generator[None, None, tuple[Counter[_Kind], dict[_Kind, tuple[str, list[str]]], set[str]]]:
    """Count the enabled users by kind. Also returns one user of each kind with the groups, and all groups in use."""
    kinds: Counter[_Kind] = Counter()
    examples: dict[_Kind, tuple[str, list[str]]] = {}
    labels: set[str] = set()
    for key, count in samples:
        user, groups = state.read(USERS, key), memberships.groups_of(state, key)
        labels.update(groups)
        if user is not None and user.enabled:
            kind = _Kind(
                index.for_user(key.decode()) & index.for_groups(groups),
                methods := requirements.usable_methods(state, None, key, now_ms),
                Proof.PASSKEY in methods and bool(requirements.usable_methods(state, _FOR_PASSKEYS, key, now_ms)),
                not methods and requirements.is_unenrolled(state, key, now_ms),
                state.packed(STAFF, key) is not None,
                traits.is_held_up(state, key, now_ms),
            )
            kinds[kind] += count
            examples.setdefault(kind, (key.decode(), groups))
        yield
    return kinds, examples, labels


def _without_method(
    state: State,
    index: RuleIndex,
    application: str,
    kinds: Counter[_Kind],
    examples: Mapping[_Kind, tuple[str, list[str]]],
    now_ms: int,
) -> Generator[None, None, list[RuleWarning]]:
    """Count the users who need a second factor and have none that is allowed: now, and when the number changes."""
    if not index.for_application(application):
        return []
    asks = requirements.assumed_front_end(state, application)
    found, before = [], 0
    lacks: dict[tuple[object, ...], bool] = {}  # many kinds differ only in groups that don't matter here
    for at_ms in (now_ms, *index.ends_after(now_ms)):
        users = 0
        for kind, (user_id, groups) in examples.items():
            if application != CONSOLE or kind.is_staff:
                rule = decide(index, application, user_id, groups, _OUTSIDE, at_ms).rule
                if (case := (id(rule), *kind[1:])) not in lacks:
                    outcome = requirements.requirement_of(state, rule, user_id, asks, now_ms).outcome
                    lacks[case] = outcome in requirements.WITHOUT_METHOD
                users += kinds[kind] * lacks[case]
            yield
        if users != before and users:
            when = "now" if at_ms == now_ms else f"after {last_day(at_ms)}"
            who = "1 user" if users == 1 else f"{users:,} users"
            text = f"{who} would have no usable method for {application or 'other applications'} {when}"
            from_ms = 0 if at_ms == now_ms else at_ms
            found.append(
                RuleWarning(kind="no_usable_method", subject=application, users=users, from_ms=from_ms, text=text)
            )
        before = users
    return found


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
        earlier &= index.for_user(user_id)
    for other in index.rules_of(earlier):
        if (not other.until_ms or 0 < rule.until_ms <= other.until_ms) and _covers_networks(other, rule):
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


def _unknown_names(state: State, rule: Rule, applications: set[str], groups: set[str]) -> Iterator[RuleWarning]:
    for name in rule.applications:
        if name not in applications:
            text = f'names the application "{name}", which is not in the site file and has had no sign-in for two days'
            yield _about(rule, "unknown_application", text, name)
    for name in rule.groups:
        if name not in groups:
            yield _about(rule, "unknown_group", f'names the group "{name}", which no user and no directory has', name)
    unknown = [str(number) for number, each in enumerate(rule.users, 1) if state.packed(USERS, each.encode()) is None]
    if unknown:
        yield _about(rule, "unknown_user", f"names users who don't exist, at position {', '.join(unknown[:10])}")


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
    groups, found = memberships.groups_of(state, user_id.encode()), set()
    for rule in index.rules_of(index.for_user(user_id) & index.for_groups(groups)):
        if rule.methods and not rule.allows(Proof.BYPASS):
            address = rule.networks[0][0] if rule.networks else _OUTSIDE
            for name in rule.applications or ("",):
                if decide(index, name, user_id, groups, address, now_ms).rule is rule:
                    found.add(name or "*")
    return sorted(found - {CONSOLE})[:WARNINGS_MAX]  # the console accepts no bypass anyway
