"""Finds the access rules that decide a sign-in. `decide` is the only function that does so, and it is pure.

Each condition gives a set of rules as an integer, in which bit N stands for rule N. So a decision takes a few lookups,
however long the list is, and the same integers explain why each rule matched or not.
"""

from ipaddress import IPv6Address, ip_address
from itertools import islice
from typing import Final

from msgspec.structs import replace

from cluster.state.core.rule_index import RuleIndex, UserFacts, Verdict, each_bit
from cluster.state.rules.combining import Match, combine_matches
from cluster.state.rules.records import Rule
from cluster.state.rules.worst_case import strictest

REPORTED_MAX: Final = 5  # report-only rules for one sign-in


def packed_address(text: str) -> bytes:
    """An IP address as 4 or 16 bytes. It is empty if the text is no address, or a placeholder such as 0.0.0.0."""
    try:
        address = ip_address(text)
    except ValueError:
        return b""
    packed = (address.ipv4_mapped or address).packed if isinstance(address, IPv6Address) else address.packed
    return packed if any(packed) else b""


def decide(
    index: RuleIndex,
    application: str,
    user: UserFacts,
    address: bytes,
    now_ms: int,
    *,
    lenient: bool = False,
    hours: int | None = None,
) -> Verdict:
    """Find the first rule that matches and doesn't continue, and combine it with the earlier ones that may match.

    `application` is folded, and `address` is packed. `lenient`: an unknown address is in the networks of rules that
    deny, and in no others. `hours` replaces `for_hours(now_ms)`, to examine another time of the week.
    """
    networks = index.rules_for_address(address)
    unknown_networks = 0 if address else index.with_networks
    if lenient:
        networks = networks | (unknown_networks & index.denying)
        unknown_networks = 0
    holds = (
        index.rules_for_application(application),
        user.groups | (user.unknown_groups & ~index.skipping),
        user.users,
        networks | (unknown_networks & ~index.skipping),
        index.rules_unexpired_at(now_ms),
        index.rules_scheduled_at(now_ms) if hours is None else hours,
    )
    matching = holds[0] & user.possible & (networks | unknown_networks) & holds[4] & holds[5]
    deciding = matching & ~index.reporting
    certain = deciding & user.groups & networks
    ending = certain & ~index.continuing
    first = ending & -ending
    earlier = first - 1  # without a first rule, -1 has all bits
    rule = index.rules[first.bit_length() - 1] if first else None
    applied = deciding & earlier | first
    if applied & index.continuing:
        rule = _combine_applied(index, applied, certain)
    elif applied != first:
        rule = strictest(list(index.rules_of(applied & earlier)), rule)
    reported = matching & holds[1] & holds[3] & index.reporting & earlier
    if not reported:
        return Verdict(rule, index.revision, (), holds, applied)
    would = (_rule_if_enforced(index, each, applied, certain) for each in islice(each_bit(reported), REPORTED_MAX))
    return Verdict(rule, index.revision, tuple(would), holds, applied)


def _combine_applied(index: RuleIndex, applied: int, certain: int) -> Rule:
    return combine_matches([Match(index.rules[bit.bit_length() - 1], bool(bit & certain)) for bit in each_bit(applied)])


def _rule_if_enforced(index: RuleIndex, bit: int, applied: int, certain: int) -> Rule:
    """What a report-only rule would decide, together with the continuing rules."""
    rule = index.rules[bit.bit_length() - 1]
    applied = bit | (applied if rule.continues else applied & bit - 1)
    if not applied & index.continuing:
        return rule
    return replace(_combine_applied(index, applied, certain | bit), name=rule.name)
