"""What handlers call to follow the access rules: which rule decides a command, whether it refuses, and the events.

A handler calls `verdict_for` before it looks at a code, so that a refusal is no failed guess and uses up nothing.
"""

from typing import Final

from msgspec.structs import asdict, replace

from cluster.state.core import features
from cluster.state.core.commands import Command
from cluster.state.core.context import Context, Reads
from cluster.state.core.names import SERVICE, fold_name
from cluster.state.core.records import AccessContext, PageAccess, Role
from cluster.state.core.results import REMEMBERED_BROWSER, Code, Event, Reason, Refused, RuleEvent
from cluster.state.core.rule_index import NO_VERDICT, RuleIndex, UserFacts, Verdict
from cluster.state.core.store import SINGLE
from cluster.state.rules import known_groups, permitted, unknown_applications
from cluster.state.rules.deciding import decide, packed_address
from cluster.state.rules.records import (
    ALLOWED,
    CONSOLE,
    METHODS,
    OWN_APPLICATIONS,
    PORTAL,
    Action,
    CombinedRule,
    Exclusion,
    NarrowedRule,
    Rule,
)
from cluster.state.rules.unknown_applications import UnknownApplication
from cluster.state.sessions.records import Proof
from cluster.state.settings.records import SETTINGS
from cluster.state.site.programs import applications_by_service
from cluster.state.tokens.records import Token
from cluster.state.users import named_users

REFUSALS: Final = frozenset({Reason.UNKNOWN_APPLICATION, Reason.NOT_PERMITTED, Reason.RULE_DENIED, Reason.RULE_METHOD})
_NOTED_MAX: Final = 3  # names of rules in one attempt
_BY_ROLE: Final = {frozenset({Role.PORTAL}): PORTAL, frozenset({Role.CONSOLE}): CONSOLE}


def place_of(command: Command, access: AccessContext, *, at_portal: bool = False) -> AccessContext:
    """The application and the address that rules match, for a command that has `application` and `address`.

    Only the commands of the portal and the console have their names. A front end that claims one has no name, so that
    it can't escape the rules for all applications. Their `address` never counts, since it may be that of a proxy.
    """
    if own := PORTAL if at_portal else _BY_ROLE.get(command.ACCESS.roles):
        return AccessContext(own, access.user_address, access.password)
    application = access.key
    address = access.user_address
    if not application:  # a program that was written before keys existed
        application = getattr(command, "application", "")
        address = address or getattr(command, "address", "")
    application = fold_name(application)
    return replace(access, key="" if application in OWN_APPLICATIONS else application, user_address=address)


def service_of(reads: Reads, application: str) -> str:
    """The service of the site that has this application, or an empty string."""
    return next((service for service, names in applications_by_service(reads).items() if application in names), "")


def verdict_for(reads: Reads, command: Command, user_id: str, context: Context, *, at_portal: bool = False) -> Verdict:
    """Decide a command by the permitted groups and the rules.

    Raises Refused (PERMISSION_DENIED: `application`) if a managed service names an application that is not its own.
    """
    index = context.access_rules
    if not index.rules and not permitted.were_used(reads):
        return narrow_verdict(NO_VERDICT, context.access)
    place = place_of(command, context.access, at_portal=at_portal)
    if context.client_short.startswith(SERVICE) and place.key not in OWN_APPLICATIONS:
        services = context.client_short.removeprefix(SERVICE).split("+")
        if not any(place.key in context.applications.get(each, ()) for each in services):
            raise Refused(Code.PERMISSION_DENIED, "application")
    return verdict_at(reads, index, place, user_id, context.now_ms)


def verdict_at(reads: Reads, index: RuleIndex, place: AccessContext, user_id: str, now_ms: int) -> Verdict:
    """Decide a sign-in at a place that `place_of` has returned. No rule counts for a user who is not permitted."""
    address = packed_address(place.user_address) if place.user_address else b""
    lenient = bool(index.with_networks) and not address and is_lenient(reads)
    verdict = decide(index, place.key, facts_of(reads, index, user_id, now_ms), address, now_ms, lenient=lenient)
    unknown = unknown_applications.exclusion_of(reads, index, place.key, now_ms)
    if exclusion := unknown or permitted.exclusion_of(reads, place.key, user_id, now_ms):
        return verdict._replace(rule=exclusion, reported=(), applied=0)
    return narrow_verdict(verdict, place)


def narrow_verdict(verdict: Verdict, access: AccessContext) -> Verdict:
    """Combine the application's methods with the rule. If no rule matches, the result has no name."""
    if not isinstance(access, PageAccess):
        return verdict
    return verdict._replace(rule=_narrow_rule(verdict.rule, access))


def _narrow_rule(written: Rule | None, access: PageAccess) -> Rule | None:
    rule = written or Rule("")
    allowed = tuple(sorted(rule.methods or METHODS))
    # Empty methods would allow all, and a link is no second factor.
    methods = tuple(each for each in allowed if each in access.methods) or (Proof.LINK,)
    if isinstance(rule, CombinedRule):
        parts = tuple(_narrow_rule(each, access) or each for each in rule.parts)
        return replace(rule, methods=rule.methods if methods == allowed else methods, parts=parts)
    return written if methods == allowed else NarrowedRule(**asdict(replace(rule, methods=methods)), written=written)


def list_component_rules(rule: Rule) -> tuple[Rule, ...]:
    """The rules that make up a combined rule, or else the rule itself. Each has its own limits on devices."""
    return rule.parts if isinstance(rule, CombinedRule) else (rule,)


def as_written(rule: Rule | None) -> Rule | None:
    """The rule of the list, without the application's methods. None if there is no such rule."""
    if isinstance(rule, Exclusion):
        return None
    return rule.written if isinstance(rule, NarrowedRule) else rule


def facts_of(reads: Reads, index: RuleIndex, user_id: str, now_ms: int) -> UserFacts:
    """What is known about a user that the rules ask about."""
    if not index.groups.named:
        return named_users.with_groups(reads, index, user_id, index.groups.free, 0)
    known = known_groups.current_view(reads, now_ms, index)
    groups, possible = known.rules_of(index, known_groups.account_of(reads, user_id.encode()))
    possible = possible if known.command_version >= features.EXTENDED_RULES else 0
    return named_users.with_groups(reads, index, user_id, groups, possible)


def is_lenient(reads: Reads) -> bool:
    settings = reads.read(SETTINGS, SINGLE)
    assert settings is not None, "every state has settings"
    return bool(settings.lenient_unknown_address)


def refusal(rule: Rule | None, *methods: Proof) -> Reason:
    """Why the rule refuses a sign-in with all of these methods, or NONE. Without methods, only a denial counts."""
    if rule is None:
        return Reason.NONE
    if isinstance(rule, UnknownApplication):
        return Reason.UNKNOWN_APPLICATION
    if rule.action is Action.DENY:
        return Reason.NOT_PERMITTED if isinstance(rule, Exclusion) else Reason.RULE_DENIED
    return Reason.RULE_METHOD if rule.methods and methods and not any(map(rule.allows, methods)) else Reason.NONE


def counts_for(rule: Rule | None, token: Token) -> bool:
    """Whether the rule accepts how this token was added: see `tokens.provenance` and `Token.unvouched`."""
    if rule is None or not rule.methods or token.approved:
        return True
    if isinstance(rule, CombinedRule):
        return all(counts_for(each, token) for each in rule.parts)
    if isinstance(rule, NarrowedRule):
        return counts_for(rule.written, token) and not (rule.is_passkeys_only and token.phishable)
    return all(map(rule.allows, token.added_with)) and (not rule.is_passkeys_only or not token.unvouched)


def rules_for(reads: Reads, index: RuleIndex, user_id: str, now_ms: int) -> list[Rule]:
    """The rules that limit the user's methods, at any application and from any network."""
    if not index.rules:
        return []
    own = facts_of(reads, index, user_id, now_ms).possible & index.rules_unexpired_at(now_ms) & ~index.reporting
    return [rule for rule in index.rules_of(own) if rule.methods]


def note_of(verdict: Verdict) -> str:
    """The text by which a user's recent attempts name the rules."""
    if isinstance(verdict.rule, Exclusion):
        return verdict.rule.note
    if (rule := as_written(verdict.rule)) is None:
        return ""
    names = [each.name for each in list_component_rules(rule) if each.name]
    return f"{' + '.join(names[:_NOTED_MAX])}{' + …' * (len(names) > _NOTED_MAX)} (revision {verdict.revision})"


def events_of(event: Event, verdict: Verdict, method: Proof = Proof.NONE) -> tuple[Event, ...]:
    """A sign-in's event with the name of the deciding rule, and an event for each report-only rule that matched.

    `method` is the one that the user has used or chosen, if it is known.
    """
    if isinstance(verdict.rule, UnknownApplication):  # operators need the name that was refused, not the one to show
        return (replace(event, application=verdict.rule.note),)
    rule = as_written(verdict.rule)
    if isinstance(rule, CombinedRule):
        rule = replace(rule, name=_cause_of(event, rule, method) or rule.name)
    first = event if rule is None else with_rule(event, rule, verdict.revision)
    if not verdict.reported:
        return (first,)
    return (first, *(report_event(event, verdict, rule, _would(rule, method)) for rule in verdict.reported))


def _cause_of(event: Event, rule: CombinedRule, method: Proof) -> str:
    """The name of the contributing rule that has granted or refused something, if a single one has."""
    if event.token_id == REMEMBERED_BROWSER or event.kind == "browser_remembered":
        return rule.remember_from
    if event.token_id == ALLOWED or event.kind in {"forwarded", "setup_link_requested"}:
        return rule.unenrolled_from
    written = filter(None, map(as_written, rule.parts))
    return next((each.name for each in written if method is not Proof.NONE and not each.allows(method)), "")


def with_rule(event: Event, rule: Rule, revision: int) -> Event:
    return RuleEvent(
        event.kind,
        event.client,
        event.request_id,
        event.user_id,
        event.token_id,
        event.reason,
        event.application,
        event.address,
        getattr(event, "subject", ""),
        rule.name,
        revision,
    )


def report_event(event: Event, verdict: Verdict, rule: Rule, would: str) -> Event:
    """The event that says what a report-only rule would have decided."""
    who = (event.client, event.request_id, event.user_id, "", Reason.NONE, event.application, event.address)
    return RuleEvent("rule_reported", *who, would, rule.name, verdict.revision)


def _would(rule: Rule, method: Proof) -> str:
    is_refused = method is not Proof.NONE and refusal(rule, method) is Reason.RULE_METHOD
    return "refuse-method" if is_refused else rule.action.name.lower()
