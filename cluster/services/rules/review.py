"""The warnings about a rule list: for the dry run, and for `watchword status`. The console has its own wording."""

from collections.abc import Generator, Iterable, Iterator, Mapping, Sequence
from itertools import islice
from typing import Final

from cluster.services.rules import at_gateways, group_checks, restrictions
from cluster.services.rules.applications import Options, checks_password, has_address
from cluster.services.rules.rule_file import DAY_MS, last_day
from cluster.state.apply import State
from cluster.state.core.rule_index import RuleIndex
from cluster.state.rules import enforcement, permitted, revisions
from cluster.state.rules.deciding import decide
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
from cluster.state.sessions.records import Proof
from cluster.state.users import named_users
from cluster.state.users.fields import FOREIGN
from cluster.state.users.records import USERS
from watchword.gateway_exemptions import NO_EXEMPTIONS
from watchword.v1.rules_pb2 import RuleWarning

ENDS_SOON_MS: Final = 14 * DAY_MS
WARNINGS_MAX: Final = 200
_UNKNOWN: Final = b""  # as an address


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
            if group.problem and not group.name.startswith(FOREIGN):  # `problems.groups` reports the others
                text = f'{lease} can\'t read all members of the group "{group.name}": {group.problem}'
                yield RuleWarning(kind="group_unreadable", subject=group.name, text=text, detail=group.problem)
    for name, permission in permitted.permissions_by_application(state).items():
        if permission.written != permission.active:
            admitted = "the previous ones still apply" if permission.active else "everyone may still sign in"
            text = (
                f"the new permitted groups of {name} are not in effect until they have been read, so {admitted}; "
                "check that the directory connector runs"
            )
            yield RuleWarning(kind="permitted_groups_wait", subject=name, text=text)
    if (waiting := state.read(RULE_LISTS, WAITING)) is not None:
        index = revisions.index_of(state, waiting)
        begin = f"revision {waiting.revision} of the rules is not in effect"
        if awaited := revisions.awaited_groups(state, index, now_ms):
            text = f'{begin} until the group "{awaited[0]}" is synchronized; check that the directory connector runs'
            yield RuleWarning(kind="waits", subject=awaited[0], text=text)
        else:
            text = f"{begin}: no operator could open the console, or its directory is gone; run `watchword rules edit`"
            yield RuleWarning(kind="shuts_out", text=text)


def review_list(
    state: State, index: RuleIndex, applications: Mapping[str, Options], now_ms: int
) -> Generator[None, None, list[RuleWarning]]:
    """The warnings about a new list. `applications` are the tables of the site file."""
    of_groups = list(islice(group_checks.rule_warnings(state, index), WARNINGS_MAX))
    recent = yield from restrictions.list_recent_applications(state, now_ms)
    known = {*OWN_APPLICATIONS, *applications, *recent}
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
    return found


def warn_of_awaited_groups(awaited: Sequence[str]) -> Iterator[RuleWarning]:
    if awaited:
        text = (
            f"the change takes effect once the directory connector has read {format_names(awaited)}; check that it runs"
        )
        detail = ", ".join(awaited[:3]) + (", …" if awaited[3:] else "")
        yield RuleWarning(kind="waits", subject=awaited[0], text=text, variant="dry_run", detail=detail)


def review_application(
    state: State, index: RuleIndex, name: str, options: Options, now_ms: int
) -> Iterator[RuleWarning]:
    """Warn about network rules that apply to an application that doesn't report the user's IP address."""
    rules = index.with_networks & index.rules_for_application(name) & index.rules_unexpired_at(now_ms)
    for rule in () if has_address(options) else index.rules_of(rules):
        if rule.action is Action.DENY:
            variant = "deny"
            effect = "denies sign-ins from all networks"
        elif rule.action is Action.SKIP or enforcement.is_lenient(state):
            variant = "never"
            effect = "exempts no one" if rule.action is Action.SKIP else "never matches"
        else:
            variant = "all"
            effect = "and the rules after it must be satisfied from all networks"
        text = f'{effect} in "{name}", where IP addresses are unknown; list the others in `applications`'
        yield rule_warning(rule, "unknown_address", text, name, variant)


def warn_of_static_challenge(index: RuleIndex, name: str, options: Options) -> Iterator[RuleWarning]:
    """OpenVPN's static challenge carries a code whatever the options say, so the review must state its assumption."""
    is_held = options.get("phones") == "hold" and options.get("password") in ("ldap", "radius", "ignored")
    is_unknown = is_held and options.get("code_in_password", "none") == "none"
    if is_unknown and any(rule.methods for rule in index.rules_of(index.rules_for_application(name))):
        text = (
            f"the review assumes that {name} takes no codes; if its users type them into OpenVPN's static challenge, "
            'set code_in_password = "end" there'
        )
        yield RuleWarning(kind="codes_unknown", subject=name, text=text)


def _without_ipv6(rule: Rule) -> Iterator[RuleWarning]:
    covered = 0  # all IPv4 addresses below this one
    for first, length in sorted(rule.networks):
        if len(first) > 4 or (start := int.from_bytes(first, "big")) > covered:
            return
        covered = max(covered, start + (1 << 32 - length))
    if covered == 1 << 32:
        yield rule_warning(
            rule, "ipv6_missing", "covers all of IPv4 and none of IPv6; remove `networks` to cover everyone"
        )


def _deleted_users(rule: Rule, current: Mapping[str, str]) -> Iterator[RuleWarning]:
    if deleted := _positions(current.get(each, each).startswith(DELETED) for each in rule.users):
        variant, effect = ("deny", "denies") if rule.action is Action.DENY else ("", "doesn't apply to")
        text = f"names deleted users, at position {deleted}, and {effect} new users with their names"
        yield rule_warning(
            rule, "deleted_user", f"{text}; remove these entries with `watchword rules edit`", "", variant, deleted
        )


def _changed_users(rule: Rule, current: Mapping[str, str]) -> Iterator[RuleWarning]:
    """Warn of a file that was written before a rename or a deletion."""
    outdated = current.keys() - current.values() if rule.users else set()
    if changed := _positions(each in outdated for each in rule.users):
        text = f"has the former names of renamed or deleted users, at position {changed}, and would apply to the next"
        yield rule_warning(
            rule,
            "renamed_user",
            f"{text} users with these names; `watchword rules show` has the current ones",
            detail=changed,
        )


def _positions(flags: Iterable[bool]) -> str:
    """List the first positions with a true flag. Warnings must not contain the names of users."""
    return ", ".join([str(number) for number, flag in enumerate(flags, 1) if flag][:10])


def _never_matches(index: RuleIndex, place: int, now_ms: int) -> Iterator[RuleWarning]:
    rule = index.rules[place]
    if 0 < rule.until_ms <= now_ms:
        yield rule_warning(
            rule, "never_matches", f"never matches: it ended after {last_day(rule.until_ms)}", variant="ended"
        )
        return
    # The earlier rules that match each application, group and user that this one matches.
    earlier = ((1 << place) - 1) & ~index.reporting & ~index.continuing
    for application in rule.applications or ("",):
        earlier &= index.rules_for_application(application)
    for group in rule.groups or ("",):
        earlier &= index.rules_for_groups((group,))
    for user_id in rule.users or ("",):
        earlier &= index.rules_for_users((user_id,))
    for other in index.rules_of(earlier):
        lasts = not other.until_ms or 0 < rule.until_ms <= other.until_ms
        if lasts and other.schedule in (None, rule.schedule) and _covers_networks(other, rule):
            text = f'never matches: the earlier rule "{other.name}" covers all its sign-ins'
            yield rule_warning(rule, "never_matches", text, variant="covered", detail=other.name)
            return


def _covers_networks(earlier: Rule, rule: Rule) -> bool:
    if not earlier.networks or not rule.networks:
        return not earlier.networks
    if rule.action is Action.DENY and earlier.action is not Action.DENY:
        return False  # it still matches unknown addresses
    wide = set(earlier.networks)
    lengths = {length for _, length in wide}
    return all(any(_enclosing_network(each, length) in wide for length in lengths) for each in rule.networks)


def _enclosing_network(network: Network, length: int) -> Network | None:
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
            yield rule_warning(rule, "unknown_application", text, name)
    is_new = (not each.startswith(DELETED) and state.read_packed(USERS, each.encode()) is None for each in rule.users)
    if unknown := _positions(is_new):
        text = f"names users who don't exist, at position {unknown}; it will apply to the first who get these names"
        yield rule_warning(rule, "unknown_user", text, detail=unknown)


def _without_effect(rule: Rule, applications: Mapping[str, Options]) -> Iterator[RuleWarning]:
    exempts = rule.action is Action.SKIP or rule.unenrolled is Unenrolled.ALLOW
    for name in rule.applications:
        options = applications.get(name, {})
        kind = options.get("kind")
        if name in OWN_APPLICATIONS and (exempts or rule.remember_ms or rule.unenrolled is Unenrolled.ENROLL):
            yield rule_warning(
                rule, "no_effect", f"exempts no one in the {name}, which always needs a second factor", name, "own"
            )
        elif exempts and kind == "entra":
            yield rule_warning(
                rule, "no_effect", f'exempts no one in "{name}"; use Conditional Access for that', name, "entra"
            )
        elif exempts and not checks_password(options):
            yield rule_warning(
                rule, "no_effect", f'exempts no one in "{name}", where no password is checked', name, "password"
            )
        elif rule.unenrolled is Unenrolled.FORWARD and kind not in {None, "radius"}:
            yield rule_warning(
                rule, "no_effect", f'forwards no one from "{name}", which does not use RADIUS', name, "forward"
            )


def _escapes(index: RuleIndex, applications: Mapping[str, Options]) -> Iterator[RuleWarning]:
    """Yield the options with which applications of the site admit users whom the rules don't see."""
    for name, options in applications.items():
        if not index.rules_for_application(name):
            continue
        if options.get("on_unavailable") == "accept":
            text = f'"{name}" has on_unavailable = "accept": during an outage it admits users whom a rule denies'
            yield RuleWarning(kind="escapes", subject=name, text=text, variant="outage")
        for option, value in at_gateways.exemptions_in(options)._asdict().items():
            if value != getattr(NO_EXEMPTIONS, option):
                text = f'"{name}" has the option {option}, which exempts users where no rule matches, and only there'
                yield RuleWarning(kind="escapes", subject=name, text=text, detail=option)


def rule_warning(
    rule: Rule, kind: str, text: str, subject: str = "", variant: str = "", detail: str = ""
) -> RuleWarning:
    text = f'the rule "{rule.name}" {text}'
    return RuleWarning(kind=kind, rule=rule.name, subject=subject, text=text, variant=variant, detail=detail)


def format_names(names: Sequence[str]) -> str:
    more = f" and {len(names) - 3} more" if len(names) > 3 else ""
    return ", ".join(f'"{each}"' for each in names[:3]) + more


def refusing_bypass(state: State, user_id: str) -> list[str]:
    """The applications in which a rule's `methods` leave out this user's bypass, from at least one network."""
    index = state.access_rules
    now_ms = state.position.stamp_ms
    user = enforcement.facts_of(state, index, user_id, now_ms)
    found = set()
    for rule in index.rules_of(user.possible):
        if rule.methods and not rule.allows(Proof.BYPASS):
            address = rule.networks[0][0] if rule.networks else _UNKNOWN
            for name in rule.applications or ("",):
                if rule in index.rules_of(decide(index, name, user, address, now_ms, lenient=True).applied):
                    found.add(name or "*")
    return sorted(found - {CONSOLE})[:WARNINGS_MAX]  # the console accepts no bypass anyway
