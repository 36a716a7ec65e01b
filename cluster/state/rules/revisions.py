"""Replaces the rule list, as a whole and only in the revision that the operator has seen.

A list that names a directory group waits until the connectors have stored the group's members. Until then the previous
list stays in effect; otherwise "VPN for one group" would at first admit no one.
"""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from functools import lru_cache
from typing import Final

import msgspec
from msgspec.structs import replace

from cluster.state.app.records import APP_DEVICES
from cluster.state.clients.records import check_lease
from cluster.state.core import features
from cluster.state.core.command_registry import handles
from cluster.state.core.context import Context, Reads, command_version_of
from cluster.state.core.names import is_user_id
from cluster.state.core.parts import content_of
from cluster.state.core.records import Role
from cluster.state.core.results import Code, Refused, Result
from cluster.state.core.rule_index import NO_RULES, RuleIndex
from cluster.state.core.store import Transaction
from cluster.state.rules import differences, enforcement, known_groups, memberships, permitted
from cluster.state.rules.commands import PutRulesPart, ReplaceRules, ReportGroups
from cluster.state.rules.deciding import decide
from cluster.state.rules.records import (
    ACTIVE,
    CONSOLE,
    DELETED,
    DIRECTORY_REPORTS,
    ENTRIES_MAX,
    GROUPS_MAX,
    METHODS,
    NAME_BYTES_MAX,
    PROBLEM_BYTES_MAX,
    REMEMBER,
    REMEMBER_MS_MAX,
    RULE_LISTS,
    RULES_MAX,
    SILENT_MS,
    UNENROLLED,
    WAITING,
    Action,
    DirectoryReport,
    Rule,
    RuleList,
    Unenrolled,
)
from cluster.state.sessions.records import Proof
from cluster.state.site import contents, kept
from cluster.state.site.records import PARTS_OF_CONTENT_MAX, UPLOADS
from cluster.state.staff.records import STAFF
from cluster.state.tokens import device_trust
from cluster.state.tokens.records import TOKENS, Token, TokenStatus, TokenType
from cluster.state.users import named_users
from cluster.state.users.records import USERS

CONSOLE_UPLOADS_MAX: Final = 4 * PARTS_OF_CONTENT_MAX  # two lists, each as a file and as packed rules
_rules: Final = msgspec.msgpack.Decoder(tuple[Rule, ...])


@handles(PutRulesPart)
def put_rules_part(transaction: Transaction, command: PutRulesPart, context: Context) -> Result:
    """FAILED_PRECONDITION: `site_full`. A console gets only a share of the space, so an operator can undo its work."""
    if not context.is_operator_certificate and transaction.count(UPLOADS) >= CONSOLE_UPLOADS_MAX:
        contents.tidy(transaction, (), context)
        if transaction.count(UPLOADS) >= CONSOLE_UPLOADS_MAX:
            raise Refused(Code.FAILED_PRECONDITION, "site_full")
    return contents.put_part(transaction, command, context)


def latest(reads: Reads) -> RuleList:
    """The revision that the next one replaces. It is 0 if there has never been a list."""
    return reads.read(RULE_LISTS, WAITING) or reads.read(RULE_LISTS, ACTIVE) or RuleList(0, (), (), 0, "")


def index_of(reads: Reads, stored: RuleList | None) -> RuleIndex:
    """Unpack and check a list. Raises Refused (INVALID_ARGUMENT: `rules`), or the refusals of `content_of`."""
    if stored is None:
        return NO_RULES
    try:
        rules = _rules.decode(content_of(reads, stored.rules))
    except msgspec.DecodeError, UnicodeDecodeError:
        raise Refused(Code.INVALID_ARGUMENT, "rules") from None
    if not are_valid(rules, command_version_of(reads)):
        raise Refused(Code.INVALID_ARGUMENT, "rules")
    return RuleIndex(rules, stored.revision)


def pack_rules(rules: Sequence[Rule]) -> bytes:
    """Pack rules for `index_of`. Later fields that a rule doesn't use are left out, so that older nodes can read it."""
    return msgspec.msgpack.encode([fields_of(rule, "continues" if rule.schedule else "schedule") for rule in rules])


def fields_of(rule: Rule, before: str) -> tuple[object, ...]:
    """A rule as an earlier release has packed it, with the fields before this one. A continuing rule has all fields."""
    return msgspec.structs.astuple(rule)[: None if rule.continues else Rule.__struct_fields__.index(before)]


def are_valid(rules: Sequence[Rule], command_version: int) -> bool:
    is_small = len(rules) <= RULES_MAX and len(groups_in(rules)) <= GROUPS_MAX
    return is_small and all(_is_valid(rule, command_version) for rule in rules)


def _is_valid(rule: Rule, command_version: int) -> bool:
    is_extended = command_version >= features.EXTENDED_RULES
    return (
        0 < len(rule.name.encode()) <= NAME_BYTES_MAX
        and len(rule.applications) + len(rule.groups) + len(rule.users) + len(rule.networks) <= ENTRIES_MAX
        and all(map(memberships.is_name, rule.applications))
        and all(memberships.is_group(each, command_version) for each in rule.groups)
        and all(is_user_id(((is_extended and each.removeprefix(DELETED)) or each).encode()) for each in rule.users)
        and (rule.schedule is None or (is_extended and rule.schedule.is_valid))
        and all(len(first) in (4, 16) and 0 <= length <= 8 * len(first) for first, length in rule.networks)
        and 0 <= rule.until_ms < 2**63
        and 0 <= rule.remember_ms <= REMEMBER_MS_MAX
        and METHODS.issuperset(rule.methods)
        and (_may_continue(rule, command_version) if rule.continues else not rule.stated)
    )


def _may_continue(rule: Rule, command_version: int) -> bool:
    return (
        command_version >= features.CONTINUING_RULES
        and rule.action is Action.REQUIRE
        and rule.stated in {(), (REMEMBER,), (UNENROLLED,), (REMEMBER, UNENROLLED)}
        and (rule.states(REMEMBER) or not rule.remember_ms)
        and (rule.states(UNENROLLED) or rule.unenrolled is Unenrolled.EMAIL_LINK)
    )


def groups_in(rules: Sequence[Rule]) -> set[str]:
    return {group for rule in rules for group in rule.groups}


def stored_groups(reads: Reads, keys: Iterable[bytes]) -> set[str]:
    """The groups that the lists under these keys name, as they are written."""
    lists = (reads.read(RULE_LISTS, key) for key in keys)
    packed_lists = (content_of(reads, each.rules) for each in lists if each and each.rules)
    return set[str]().union(*map(_groups_of_packed, packed_lists))


@lru_cache(maxsize=4)
def _groups_of_packed(rules: bytes) -> frozenset[str]:
    return frozenset(groups_in(_rules.decode(rules)))


def directories(reads: Reads, now_ms: int) -> dict[str, DirectoryReport]:
    """The latest report of each directory connector that is still in use, by its lease."""
    reports = ((key.decode(), reads.read(DIRECTORY_REPORTS, key)) for key in reads.keys(DIRECTORY_REPORTS))
    return {lease: report for lease, report in reports if report and now_ms < report.at_ms + SILENT_MS}


def awaited_groups(reads: Reads, index: RuleIndex, now_ms: int) -> list[str]:
    """The groups of a list that a directory connector has not looked up yet, or that are ambiguous, in order."""
    known = known_groups.current_view(reads, now_ms)
    groups = ((text, known.parse_rule_group(text)) for text in sorted(index.groups.named))
    return [text for text, group in groups if known.is_awaited(group) or known.is_ambiguous(reads, group)]


@handles(ReplaceRules)
def replace_rules(
    transaction: Transaction,
    command: ReplaceRules,
    context: Context,
    *,
    reverts: bool = False,
    together: Mapping[str, tuple[str, ...]] | None = None,
) -> Result:
    """Returns the new revision. FAILED_PRECONDITION: `rules_changed`, `rules_shut_out`.

    A certificate that `reverts` may shut the operators out, or a console session could prevent it by changing them.
    `together` has the permitted groups that the same command is about to store, by application.
    """
    if command.replaces != latest(transaction).revision:
        raise Refused(Code.FAILED_PRECONDITION, "rules_changed")
    content_of(transaction, command.file)
    stored = RuleList(command.replaces + 1, command.file, command.rules, context.now_ms, context.client_short)
    stored = stored if together is None else replace(stored, together=tuple(together))
    index = index_of(transaction, stored)
    waits = not command.at_once and _waits(transaction, index, together or {}, context.now_ms)
    if not waits and not reverts and shuts_out_operators(transaction, index, context.now_ms):
        raise Refused(Code.FAILED_PRECONDITION, "rules_shut_out")
    events = [context.change_event("rules_waiting" if waits else "rules_changed", str(stored.revision))]
    if context.command_version >= features.EXTENDED_RULES:
        before = _rules.decode(content_of(transaction, latest(transaction).rules)) if command.replaces else ()
        events += differences.events_of(before, index.rules, stored.revision, context)
    kept.on_rules_change(transaction, latest(transaction), context)
    transaction.delete(RULE_LISTS, WAITING)
    transaction.write(RULE_LISTS, WAITING if waits else ACTIVE, stored)
    named_users.tidy(transaction)
    contents.tidy(transaction, command.file + command.rules, context)
    return Result(Code.OK, value=command.ANSWER.encode(stored.revision), events=tuple(events))


def _waits(reads: Reads, index: RuleIndex, together: Mapping[str, tuple[str, ...]], now_ms: int) -> bool:
    coming = (replace(permitted.permission_of(reads, name), written=each) for name, each in together.items())
    return bool(awaited_groups(reads, index, now_ms)) or any(
        permitted.awaited_groups(reads, each, now_ms) for each in coming
    )


@handles(ReportGroups)
def report_groups(transaction: Transaction, command: ReportGroups, context: Context) -> Result:
    """A waiting list that would shut the operators out keeps waiting, unless it was brought back."""
    check_lease(transaction, command.lease, command.epoch, context)
    if len(command.groups) > 2 * GROUPS_MAX or not all(
        memberships.is_group(each.name, context.command_version)
        and len(each.problem.encode()) <= PROBLEM_BYTES_MAX
        and 0 <= each.members < 2**32
        for each in command.groups
    ):
        raise Refused(Code.INVALID_ARGUMENT, "groups")
    transaction.write(DIRECTORY_REPORTS, command.lease.encode(), DirectoryReport(context.now_ms, command.groups))
    events = tuple(permitted.follow_report(transaction, context))
    waiting = transaction.read(RULE_LISTS, WAITING)
    if waiting is None:
        return Result(Code.OK, events=events)
    index = index_of(transaction, waiting)
    together = {name: permitted.permission_of(transaction, name).written for name in waiting.together or ()}
    if _waits(transaction, index, together, context.now_ms) or (
        waiting.together is None and shuts_out_operators(transaction, index, context.now_ms)
    ):
        return Result(Code.OK, events=events)
    transaction.delete(RULE_LISTS, WAITING)
    transaction.write(RULE_LISTS, ACTIVE, waiting)
    events += tuple(permitted.follow_report(transaction, context) if together else ())
    named_users.tidy(transaction)
    contents.tidy(transaction, (), context)
    return Result(Code.OK, events=(*events, context.change_event("rules_changed", str(waiting.revision))))


def shuts_out_operators(reads: Reads, index: RuleIndex, now_ms: int) -> bool:
    """Whether operators have devices for the console, but none could use one, now or after an `until`.

    One network and one time of the week are enough.
    """
    own = index.rules_for_application(CONSOLE)
    operators = [
        (enforcement.facts_of(reads, index, name, now_ms), devices)
        for name, devices in (_operators(reads) if own else ())
    ]
    if not operators:
        return False
    addresses = {index.rules_for_address(each) & own: each for each in edges_of(list(index.rules_of(own)))}.values()
    schedules = {rule.schedule for rule in index.rules_of(own) if rule.schedule}
    moments = {now_ms, *(edge for each in schedules for edge in each.edges_after(now_ms))}
    times = {index.rules_scheduled_at(each) & own for each in moments}
    return not all(
        any(
            _opens(decide(index, CONSOLE, user, address, at_ms, hours=hours).rule, devices)
            for user, devices in operators
            for address in addresses
            for hours in times
        )
        for at_ms in (now_ms, *index.ends_after(now_ms))
    )


def edges_of(rules: Sequence[Rule]) -> Iterator[bytes]:
    """Yield an address from each range within which the rules' networks make no difference."""
    yield from ((1).to_bytes(size, "big") for size in (4, 16))
    for rule in rules:
        for first, length in rule.networks:
            after = int.from_bytes(first, "big") + (1 << 8 * len(first) - length)
            yield from (first, (after % (1 << 8 * len(first))).to_bytes(len(first), "big"))


def _operators(reads: Reads) -> Iterator[tuple[str, list[Token]]]:
    """Yield each enabled operator who has devices for the console, with these devices."""
    for key in reads.keys(STAFF):
        staff = reads.read(STAFF, key)
        user = reads.read(USERS, key)
        if staff is None or staff.role is not Role.OPERATOR or user is None or not user.enabled:
            continue
        devices = [
            token
            for each in user.token_ids
            if (token := reads.read(TOKENS, each.encode())) is not None
            and token.status is TokenStatus.ACTIVE
            and reads.read_packed(APP_DEVICES, each.encode()) is None
            and device_trust.opens_console(token, staff)
        ]
        if devices:
            yield key.decode(), devices


def _opens(rule: Rule | None, devices: Sequence[Token]) -> bool:
    return rule is None or any(
        rule.allows(Proof.PASSKEY if each.type is TokenType.PASSKEY else Proof.CODE)
        and enforcement.counts_for(rule, each)
        for each in devices
    )
