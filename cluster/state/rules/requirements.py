"""Answers a front end's question after the first factor: what must this user do here?

`requirement_of` is the only function that grants an exemption by a rule. `Assess` and `rules explain` both use it.
"""

from collections.abc import Sequence
from enum import IntEnum
from typing import Final, NamedTuple

from msgspec.structs import replace

from cluster.state.break_in import exposure
from cluster.state.browsers.commands import RecheckSignIn, RememberBrowser, UseBrowser
from cluster.state.challenges.records import LEASE_OF, PROOF_OF
from cluster.state.clients.records import LEASES
from cluster.state.core.command_registry import handles
from cluster.state.core.context import Context, Reads
from cluster.state.core.names import SERVICE, is_user_id
from cluster.state.core.records import AccessContext
from cluster.state.core.results import RESULT_OK, Code, Event, Reason, Refused, Result
from cluster.state.core.rule_index import Verdict
from cluster.state.core.store import SINGLE, Transaction
from cluster.state.rules import devices, enforcement
from cluster.state.rules.commands import Assess, AssessAccount
from cluster.state.rules.records import (
    ALLOWED,
    FORWARDED,
    FORWARDED_MAX,
    METHODS,
    OWN_APPLICATIONS,
    SKIPPED,
    Action,
    Forwarded,
    Rule,
    Unenrolled,
)
from cluster.state.sessions.commands import RequestSetupLink
from cluster.state.sessions.records import Proof
from cluster.state.settings.records import SETTINGS
from cluster.state.sign_in import attempts, failure_budget, refusals, working_factors
from cluster.state.sign_in.records import (
    ADDRESS_BYTES_MAX,
    APPLICATION_BYTES_MAX,
    BYPASSES,
    RECOVERY_CODES,
    WRONG_PASSWORDS,
    Attempt,
)
from cluster.state.site.declarations import KINDS, OWN_PROGRAMS, WITH_SIGN_IN_PAGE
from cluster.state.site.records import NEEDS, PLUGIN_ORIGINS
from cluster.state.users import blocks, protected_users, resolver
from cluster.state.users.fields import BY_PHONE_NUMBER
from cluster.state.users.group_methods import methods_of
from cluster.state.users.records import NOBODY, SOURCE_ID_CHARACTERS_MAX, USER_DETAILS, USERS
from cluster.state.users.resolver import Identity, Match

OTHER_NAMES_MAX: Final = 200
_WITHOUT_PAGES: Final = frozenset(each.service for each in KINDS.values() if not each.page)
_WITHOUT_PASSKEYS: Final = METHODS - {Proof.PASSKEY}


class Outcome(IntEnum):
    """challenges.proto describes the outcomes, and has the same numbers."""

    SECOND_FACTOR = 1
    ACCEPT = 2
    DENY = 3
    LOCKED = 4
    NO_FACTOR = 5
    EMAIL_LINK = 6
    ENROLL = 7
    FORWARD = 8


WITHOUT_METHOD: Final = frozenset({Outcome.NO_FACTOR, Outcome.EMAIL_LINK, Outcome.ENROLL})


class Requirement(NamedTuple):
    """What a user must do. `methods`: those that the user has and the rule allows. `token_id`: why ACCEPT applies."""

    outcome: Outcome
    methods: frozenset[Proof] = frozenset()
    remember_ms: int = 0
    locked_until_ms: int = 0
    token_id: str = ""


ANY_FACTOR: Final = Requirement(Outcome.SECOND_FACTOR, METHODS)  # it reveals nothing about the user


class FrontEnd(NamedTuple):
    """What the front end that asks has checked, and what it can do. AssessRequest describes most fields."""

    application: str
    password: bool = False
    needs_factor: bool = False
    can_enroll: bool = False
    can_forward: bool = False
    in_directory: bool = False
    forward_unknown: bool = False
    other_names: Sequence[str] = ()
    without_passkeys: bool = False
    only_by_rule: bool = False
    directory_id: str = ""
    methods: frozenset[Proof] = METHODS  # only predictions narrow these, since a real front end does that itself


def assumed_front_end(reads: Reads, application: str) -> FrontEnd:
    """The front end of an application, after a correct password. One that the site lacks may be of any kind."""
    service = enforcement.service_of(reads, application)
    return FrontEnd(
        application,
        password=True,
        needs_factor=service == "entra",
        can_enroll=service in WITH_SIGN_IN_PAGE,
        can_forward=service in {"", "radius"} and application not in OWN_APPLICATIONS,
        without_passkeys=Proof.PASSKEY not in methods_at(reads, service, application),
    )


def front_end_of(reads: Reads, command: Assess, place: AccessContext, client: str) -> FrontEnd:
    """Limit what a client says about itself to what its kind of service may do. `client` is as in Attempt.

    A link to enroll is a whole credential, so only the site's own sign-in pages get one.
    """
    service = enforcement.service_of(reads, place.key)
    is_managed = client.startswith(SERVICE)
    return FrontEnd(
        place.key,
        place.password,
        needs_factor=command.needs_factor or service == "entra",
        can_enroll=is_managed and service in WITH_SIGN_IN_PAGE,
        can_forward=command.can_forward and (service == "radius" or not (is_managed or service == OWN_PROGRAMS)),
        in_directory=command.in_directory,
        forward_unknown=command.forward_unknown,
        other_names=command.other_names,
        without_passkeys=command.without_passkeys or Proof.PASSKEY not in methods_at(reads, service, place.key),
        only_by_rule=command.only_by_rule,
        directory_id=_directory_id(command),
    )


def methods_at(reads: Reads, service: str, application: str) -> frozenset[Proof]:
    """The methods that an application of this service can take. A passkey needs our page, or a plug-in's origin."""
    lacks_page = service in _WITHOUT_PAGES and reads.read_packed(PLUGIN_ORIGINS, application.encode()) is None
    return _WITHOUT_PASSKEYS if lacks_page else METHODS


def identity_of(reads: Reads, command: Assess) -> Identity:
    return resolver.resolve(reads, command.user_id, _directory_id(command), command.other_names)


def _directory_id(command: Assess) -> str:
    return command.directory_id if isinstance(command, AssessAccount) else ""


def reassess(
    reads: Reads, command: RememberBrowser | UseBrowser | RecheckSignIn | RequestSetupLink, context: Context
) -> tuple[Verdict, str, Requirement]:
    """Assess a sign-in again for a later command. Returns the verdict, the application and the requirement."""
    asked = Assess(command.user_id, command.application, command.address, needs_factor=command.needs_factor)
    _check_fields(asked)
    verdict = enforcement.verdict_for(reads, asked, asked.user_id, context)
    place = enforcement.place_of(asked, context.access)
    asks = front_end_of(reads, asked, place, context.client_short)
    return verdict, place.key, requirement_of(reads, verdict.rule, asked.user_id, asks, context.now_ms)


def requirement_of(reads: Reads, rule: Rule | None, user_id: str, asks: FrontEnd, now_ms: int) -> Requirement:
    """What the user must do under this rule, which is None if no rule matches."""
    who = resolver.resolve(reads, user_id, asks.directory_id, asks.other_names)
    key = who.user_id.encode()
    if rule is not None and _is_forwarded(reads, rule, who, asks, now_ms):
        return Requirement(Outcome.FORWARD)
    if asks.password and rule is not None and rule.action is Action.DENY:
        return Requirement(Outcome.DENY)
    # A disabled or blocked user is rejected after the second factor, whatever it is.
    if not asks.password or _is_barred(reads, key, now_ms) or (rule is None and asks.only_by_rule):
        return ANY_FACTOR
    if who.match is not Match.USER:
        return Requirement(Outcome.NO_FACTOR)
    methods = usable_methods(reads, rule, key, now_ms) - ({Proof.PASSKEY} if asks.without_passkeys else set())
    methods &= asks.methods
    if attempts.has_ordinary_lock(reads, key, now_ms, after_password=True):  # it does not apply to passkeys
        locked_until_ms = attempts.lockout_of(reads, key).locked_until_ms
        outcome = Outcome.SECOND_FACTOR if Proof.PASSKEY in methods else Outcome.LOCKED
        return Requirement(outcome, methods & {Proof.PASSKEY}, locked_until_ms=locked_until_ms)
    return _requirement_of_admitted_user(reads, rule or Rule(""), who, methods, asks, now_ms)


def _requirement_of_admitted_user(
    reads: Reads, rule: Rule, who: Identity, methods: frozenset[Proof], asks: FrontEnd, now_ms: int
) -> Requirement:
    """The requirement for a user who may sign in, and whose password was checked."""
    is_own = asks.application in OWN_APPLICATIONS
    may_exempt = not is_own and not asks.needs_factor and not who.is_disputed
    if rule.action is Action.SKIP and may_exempt:
        return Requirement(Outcome.ACCEPT, token_id=SKIPPED)
    if methods:
        # Entra ID may take a remembered sign-in for a fresh one, so only a rule that names it covers it.
        remembers = not is_own and (bool(rule.applications) or not asks.needs_factor)
        return Requirement(Outcome.SECOND_FACTOR, methods, rule.remember_ms if remembers else 0)
    if rule.unenrolled is not Unenrolled.DENY and _has_returned(reads, who, asks, now_ms):
        rule = replace(rule, unenrolled=Unenrolled.EMAIL_LINK)
    elif rule.unenrolled is Unenrolled.DENY or not _has_never_enrolled(reads, who, asks, now_ms):
        return Requirement(Outcome.NO_FACTOR)
    if rule.unenrolled is Unenrolled.ALLOW and may_exempt:
        return Requirement(Outcome.ACCEPT, token_id=ALLOWED)
    return Requirement(Outcome.NO_FACTOR if is_own else _offer(reads, rule, who.user_id, asks))


def _offer(reads: Reads, rule: Rule, user_id: str, asks: FrontEnd) -> Outcome:
    """How a user may get a first factor. A passkey that the user adds alone would not satisfy a rule for passkeys."""
    if rule.is_passkeys_only or protected_users.is_protected(reads, user_id):
        return Outcome.NO_FACTOR
    settings = reads.read(SETTINGS, SINGLE)
    services = reads.keys(NEEDS)
    if settings is None or not settings.self_enrolment or (services and b"portal" not in services):
        return Outcome.NO_FACTOR
    if rule.unenrolled is Unenrolled.ENROLL and asks.can_enroll:
        return Outcome.ENROLL
    address = (reads.read(USER_DETAILS, user_id.encode()) or NOBODY).mail
    is_reachable = address and not exposure.awaits_review(reads, user_id.encode(), address)
    return Outcome.EMAIL_LINK if is_reachable else Outcome.NO_FACTOR


def _is_forwarded(reads: Reads, rule: Rule, who: Identity, asks: FrontEnd, now_ms: int) -> bool:
    if rule.unenrolled is not Unenrolled.FORWARD or rule.action is Action.DENY or not asks.can_forward:
        return False
    if who.match is Match.NOBODY:
        is_deleted = resolver.was_deleted(reads, who.user_id, asks.other_names)
        if is_deleted or not (asks.in_directory or asks.forward_unknown):
            return False
    return _has_never_enrolled(reads, who, asks, now_ms)


def _has_never_enrolled(reads: Reads, who: Identity, asks: FrontEnd, now_ms: int) -> bool:
    return _are_unenrolled(reads, (who.user_id, *asks.other_names), now_ms) and not is_in_doubt(reads, who, now_ms)


def _has_returned(reads: Reads, who: Identity, asks: FrontEnd, now_ms: int) -> bool:
    """Whether only an enrollment from before a deletion keeps the user from counting as unenrolled."""
    key = who.user_id.encode()
    others = [each for each in asks.other_names if each != who.user_id]
    if not working_factors.lost_factors_by_deletion(reads, key) or usable_methods(reads, None, key, now_ms):
        return False
    return _are_unenrolled(reads, others, now_ms) and not is_in_doubt(reads, who, now_ms)


def is_in_doubt(reads: Reads, who: Identity, now_ms: int) -> bool:
    """Whether the name may stand for another user, so that it must not be admitted as unknown or unenrolled."""
    if who.match is not Match.USER:
        return who.match is Match.AMBIGUOUS
    return who.is_disputed or not _are_unenrolled(reads, resolver.namesakes(reads, who.user_id), now_ms)


def _are_unenrolled(reads: Reads, names: Sequence[str], now_ms: int) -> bool:
    """Whether each name that belongs to a user belongs to one who has never had a factor, and may sign in.

    A directory accepts many spellings of a name. Another spelling must not avoid the second factor.
    """
    return not any(
        not is_unenrolled(reads, key, now_ms)
        or _is_barred(reads, key, now_ms)
        or attempts.has_ordinary_lock(reads, key, now_ms, after_password=True)
        for key in (each.encode() for each in names)
    )


def is_unenrolled(reads: Reads, key: bytes, now_ms: int) -> bool:
    """Whether the user has never had a factor, and has neither recovery codes nor a bypass."""
    return not working_factors.has_enrolled(reads, key) and not usable_methods(reads, None, key, now_ms)


def _is_barred(reads: Reads, key: bytes, now_ms: int) -> bool:
    user = reads.read(USERS, key)
    return user is not None and (not user.enabled or blocks.is_blocked(reads, key, now_ms))


def usable_methods(reads: Reads, rule: Rule | None, key: bytes, now_ms: int) -> frozenset[Proof]:
    """The methods that the user has and the rule allows. A phone counts even while its connector is offline."""
    details = reads.read(USER_DETAILS, key) or NOBODY
    bypass = reads.read(BYPASSES, key)
    has = {
        Proof.CODE: working_factors.has_device(reads, key, with_codes=True),
        Proof.PASSKEY: working_factors.has_passkey(reads, key),
        Proof.APP: working_factors.has_app(reads, key),
        Proof.RECOVERY_CODE: reads.read_packed(RECOVERY_CODES, key) is not None,
        Proof.BYPASS: bypass is not None and now_ms < bypass.expires_ms,
    }
    if details.phones_at(now_ms):
        for method in methods_of(reads, details) & BY_PHONE_NUMBER:
            has[PROOF_OF[method]] = reads.read_packed(LEASES, LEASE_OF[method].encode()) is not None
    allowed = frozenset(method for method, is_had in has.items() if is_had and (rule is None or rule.allows(method)))
    return allowed - devices.refused_methods(reads, rule, key)


@handles(Assess, AssessAccount)
def assess(transaction: Transaction, command: Assess, context: Context) -> Result:
    """Record the requirement, unless it is a second factor.

    The result's `token_id` is the outcome's number, a space, and the requirement's `token_id`.
    """
    _check_fields(command)
    command = replace(command, user_id=identity_of(transaction, command).user_id)
    key = command.user_id.encode()
    verdict = enforcement.verdict_for(transaction, command, command.user_id, context)
    place = enforcement.place_of(command, context.access)
    asks = front_end_of(transaction, command, place, context.client_short)
    required = requirement_of(transaction, verdict.rule, command.user_id, asks, context.now_ms)
    if required.outcome is Outcome.SECOND_FACTOR:
        if corrects_typo(transaction, command, place, context.now_ms):
            refusals.note_sign_in(transaction, key, context.now_ms)
        return RESULT_OK
    exists = transaction.read_packed(USERS, key) is not None
    kind, reason = _event_kind_and_reason(transaction, required.outcome, verdict.rule, key, context.now_ms)
    if required.outcome is Outcome.FORWARD:
        # Other names may be anything that was typed, even a password.
        if (exists or command.in_directory) and transaction.count(FORWARDED) < FORWARDED_MAX:
            transaction.write(FORWARDED, key, Forwarded(context.now_ms, place.key))
    elif exists:
        who = (context.client_short, command.application, command.address)
        attempt = Attempt(context.now_ms, reason, required.token_id, *who, enforcement.note_of(verdict))
        attempts.remember(transaction, key, attempt)
        if required.outcome is Outcome.ACCEPT and not asks.without_passkeys:
            failure_budget.note_browser(transaction, key, context)
    event = replace(
        context.event(kind, command.user_id, required.token_id),
        reason=reason,
        application=command.application,
        address=command.address,
    )
    events: list[Event] = [*enforcement.events_of(event, verdict._replace(reported=()))]
    for rule in verdict.reported:
        would = requirement_of(transaction, rule, command.user_id, asks, context.now_ms)
        events.append(enforcement.report_event(event, verdict, rule, _word_of(would)))
    return Result(Code.OK, reason, command.ANSWER.encode((required.outcome, required.token_id)), events=tuple(events))


def corrects_typo(reads: Reads, command: Assess, access: AccessContext, now_ms: int) -> bool:
    """Whether a gateway admits an unenrolled user after a wrong password. No other command tells the cluster of it."""
    if not (command.only_by_rule and access.password):
        return False
    key = identity_of(reads, command).user_id.encode()
    return reads.read_packed(WRONG_PASSWORDS, key) is not None and is_unenrolled(reads, key, now_ms)


def _check_fields(command: Assess) -> None:
    if not is_user_id(command.user_id.encode()) or len(command.other_names) > OTHER_NAMES_MAX:
        raise Refused(Code.INVALID_ARGUMENT, "user_id")
    if len(_directory_id(command)) > SOURCE_ID_CHARACTERS_MAX:
        raise Refused(Code.INVALID_ARGUMENT, "directory_id")
    if len(command.application.encode()) > APPLICATION_BYTES_MAX or len(command.address.encode()) > ADDRESS_BYTES_MAX:
        raise Refused(Code.INVALID_ARGUMENT, "client")


def _event_kind_and_reason(
    reads: Reads, outcome: Outcome, rule: Rule | None, key: bytes, now_ms: int
) -> tuple[str, Reason]:
    """The kind of event and the reason for an outcome."""
    fixed = {
        Outcome.ACCEPT: ("exempted", Reason.ACCEPTED),
        Outcome.FORWARD: ("forwarded", Reason.NONE),
        Outcome.DENY: ("verify", enforcement.refusal(rule)),
        Outcome.LOCKED: ("verify", Reason.LOCKED),
    }
    if outcome in fixed:
        return fixed[outcome]
    if reads.read_packed(USERS, key) is None:
        return "verify", Reason.UNKNOWN_USER
    is_refused = usable_methods(reads, None, key, now_ms) != usable_methods(reads, rule, key, now_ms)
    return "verify", Reason.RULE_METHOD if is_refused else Reason.NO_TOKEN


def _word_of(required: Requirement) -> str:
    """What a report-only rule would have decided, in the words of the rule file."""
    if required.outcome is Outcome.ACCEPT:
        return "skip" if required.token_id == SKIPPED else "allow"
    return "require" if required.outcome is Outcome.SECOND_FACTOR else required.outcome.name.lower().replace("_", "-")
