"""Explains to the helpdesk why a user cannot sign in, with the problems in the order in which they should be fixed.

First come problems that stop every factor, then methods that do not work, then what the latest attempts show. The
functions are pure, and look at one user only. The numbers of the enumerations match the gRPC API, which
describes them.
"""

from collections.abc import Callable, Iterator
from enum import IntEnum
from typing import Final, NamedTuple

from msgspec import structs

from cluster.state.apply import State
from cluster.state.break_in import exposure
from cluster.state.challenges import rate_limits
from cluster.state.challenges.first_method import Screen, first_method
from cluster.state.challenges.records import (
    COUNTRIES,
    KEPT_MS,
    LEASE_OF,
    PROOF_OF,
    USER_CHALLENGES,
    SentText,
    UserChallenges,
)
from cluster.state.clients.records import LEASES, ROLES
from cluster.state.core.fates import Kind as Work
from cluster.state.core.owned_names import is_owned_key
from cluster.state.core.records import AccessContext
from cluster.state.core.results import ACCEPTANCES, BYPASS, RECOVERY_CODE, TEXT_MESSAGE, Reason
from cluster.state.first_factor import allowance
from cluster.state.first_factor.records import PASSWORD_CHANGES, PasswordChanges, Source
from cluster.state.mail.records import MAILS, MAILS_FAILED, USER_MAILS, MailKind
from cluster.state.sessions import links
from cluster.state.sessions.records import LINKS
from cluster.state.settings.records import Rules
from cluster.state.sign_in import attempts, failure_budget, long_locks, refusals, working_factors
from cluster.state.sign_in.attempts import refused_methods
from cluster.state.sign_in.authentication import is_pin_due
from cluster.state.sign_in.records import (
    ATTEMPTS,
    BYPASSES,
    MAIN_FAILURES,
    OTHER_LOCKOUTS,
    PINS,
    SECOND_PROOF_FAILURES,
    Attempt,
)
from cluster.state.staff.records import WAITING_CHANGES
from cluster.state.tokens.code_search import used_up_until_ms
from cluster.state.tokens.records import TOKENS, Token, TokenStatus, TokenType
from cluster.state.users import blocks, deleted_users, protected_users, restoring, watched_accounts
from cluster.state.users.fields import BY_PHONE_NUMBER
from cluster.state.users.fraud_reports import REPORTED
from cluster.state.users.group_methods import methods_of
from cluster.state.users.own_access import access_of
from cluster.state.users.records import BLOCKS, FORMER_USERS, NOBODY, USER_DETAILS, USERS, Method, User, UserDetails
from factors.lockout import is_locked

QUIET_MS: Final = 10 * 60 * 1000  # after this time without an attempt, the cause may be outside Watchword
MAIL_WAITS_MS: Final = 15 * 60 * 1000  # after this time the overview reports waiting email
REFUSED_MS: Final = 24 * 3600 * 1000  # after this time a refusal is only in the user's history
UNUSED_MS: Final = 180 * 24 * 3600 * 1000  # after this time a token's clock may be out of sync
BUDGETS_SHOWN: Final = 3


class Kind(IntEnum):
    CLUSTER = 1
    UNKNOWN = 2
    DISABLED = 3
    LEFT_DIRECTORY = 4
    BLOCKED = 5
    LOCKED = 6
    NO_PIN = 7
    DELETED = 8
    RESTORABLE = 9
    NO_FACTOR = 10
    TOKEN_DISABLED = 11
    TOKEN_PENDING = 12
    ONLY_PASSKEY = 13
    NO_PHONE = 14
    PHONE_CHANGED = 15
    NO_CONNECTOR = 16
    COUNTRY_CLOSED = 17
    REACH_LIMITED = 18
    CALLS_PAUSED = 19
    METHOD_NOT_ALLOWED = 20
    LINK_UNUSED = 21
    MAIL_WAITS = 22
    MAIL_FAILED = 23
    NO_MAIL = 24
    BYPASS_OVER = 25
    LINK_OVER = 26
    SAME_MAIL = 27
    PHONE_BARRED = 28
    LOCKED_APART = 30
    PIN_DUE = 31
    LONG_LOCK = 32
    BUDGET_USED_UP = 33
    CODE_WRONG = 40
    CODE_REPEATED = 41
    TOKEN_OUT_OF_STEP = 42
    CODE_RESTORED = 43
    CALL_DENIED = 44
    CALL_NOT_REACHED = 45
    CONTESTED = 46
    CLIENT_ENDED = 47
    NOT_SEEN = 48
    REPORTED = 49
    TEXT_UNUSED = 50
    TEXT_FAILED = 51
    RULE_DENIED = 60
    RULE_METHOD = 61
    NOT_PERMITTED = 62
    UNKNOWN_APPLICATION = 63
    NO_PASSWORD_TRIES = 70
    REFUSED = 71
    ADDRESS_UNREVIEWED = 80
    EXPOSED = 81


class Remedy(IntEnum):
    UNLOCK = 1
    ENABLE = 2
    DISABLE = 3
    UNBLOCK = 4
    BLOCK = 5
    BYPASS = 6
    SEND_LINK = 7
    ENABLE_TOKEN = 8
    DISABLE_TOKEN = 9
    DELETE_TOKEN = 10
    RESYNC_TOKEN = 11
    CONFIRM_TOKEN = 12
    ASSIGN_TOKEN = 13
    CHANGE_PERSON = 14
    SET_PIN = 15
    RETRY_MAIL = 16
    OPEN_COUNTRY = 17
    SEE_OVERVIEW = 18
    TRY_AGAIN = 19
    CHANGE_DIRECTORY = 20
    SEND_PIN_LINK = 21
    RELEASE_PHONES = 22
    CONFIRM_PHONES = 23
    REPORT_LOST = 30
    VERIFY_CALLER = 31
    DELETE_USER = 40
    RESTORE_USER = 41


_REMEDIES_BEGUN: Final = frozenset({Kind.LINK_UNUSED, Kind.MAIL_WAITS, Kind.BYPASS_OVER})


class Problem(NamedTuple):
    kind: Kind
    remedies: tuple[Remedy, ...] = ()
    since_ms: int = 0
    until_ms: int = 0
    times: int = 0
    at: Attempt | None = None  # the attempt in which it occurred
    token_id: str = ""
    detail: str = ""
    by: str = ""  # an identity, stored as in Attempt
    total: bool = False  # this problem prevents the user from signing in at all
    phone: str = ""  # the number to which a text message was sent


class Diagnosis(NamedTuple):
    problems: tuple[Problem, ...]
    works: tuple[Method, ...] = ()  # the methods with which the user can sign in now


class _UserFacts(NamedTuple):
    """The facts about one user that the diagnosis uses."""

    state: State
    key: bytes
    user: User
    person: UserDetails
    tokens: tuple[tuple[str, Token], ...]
    tries: tuple[Attempt, ...]  # newest first
    rules: Rules
    now_ms: int
    country_of: Callable[[str], str]

    @property
    def failed(self) -> tuple[Attempt, ...]:
        """The attempts since the last acceptance, newest first."""
        for place, attempt in enumerate(self.tries):
            if Reason(attempt.reason) in ACCEPTANCES:
                return self.tries[:place]
        return self.tries

    @property
    def last_text(self) -> SentText | None:
        return (self.state.read(USER_CHALLENGES, self.key) or UserChallenges()).last_text


def explain(
    state: State, user_id: str, now_ms: int, country_of: Callable[[str], str], *, has_quorum: bool = True
) -> Diagnosis:
    """Diagnose a user's sign-in problems.

    `country_of` returns the country of a phone number. `now_ms` is the caller's clock; the log time is used if it is
    later.
    """
    now_ms = max(now_ms, state.position.stamp_ms)
    offline = () if has_quorum else (Problem(Kind.CLUSTER, (Remedy.SEE_OVERVIEW,), total=True),)
    key = user_id.encode()
    user = state.read(USERS, key)
    if user is None:
        return Diagnosis((*offline, _explain_unknown_user(state, user_id)))
    stored_attempts: list[Attempt] = state.read(ATTEMPTS, key) or []
    tokens = ((token_id, state.read(TOKENS, token_id.encode())) for token_id in user.token_ids)
    case = _UserFacts(
        state,
        key,
        user,
        state.read(USER_DETAILS, key) or NOBODY,
        tuple((token_id, token) for token_id, token in tokens if token is not None),
        tuple(reversed(stored_attempts)),
        state.rules,
        now_ms,
        country_of,
    )
    barring = tuple(_mark_as_total(each) for each in _find_barring_problems(case))
    works = _list_working_methods(case)
    method_problems = tuple(_find_method_problems(case, works))
    if not works and not _has_passkey(case):
        method_problems = tuple(map(_mark_as_total, method_problems))
    locked_methods = refused_methods(state, key, now_ms)
    works = tuple(each for each in works if PROOF_OF[each] not in locked_methods)
    long_lock_problems = _find_long_locks(case, is_total=not works and not _has_passkey(case))
    tried_ms = case.tries[0].at_ms if case.tries else 0
    refusal_problems = tuple(_find_refusal_problems(case))
    # Refusals since the last attempt come before what the attempts show, and older ones after it.
    newer_refusals = [problem for problem in refusal_problems if problem.since_ms >= tried_ms]
    recent = (*newer_refusals, *_find_recent_problems(case), *refusal_problems)
    in_order = (
        *offline,
        *barring,
        *long_lock_problems,
        *_find_restorable_user(case),
        *_find_password_problems(case),
        *method_problems,
        *recent,
    )
    problems = tuple(dict.fromkeys(in_order))
    texted_ms = case.last_text.at_ms if case.last_text else 0
    refused_times = (refusal.latest.at_ms for refusal in refusals.list_for_user(state, key))
    used_times = (token.last_used_ms for _, token in case.tokens)  # a restored user has no attempts
    seen_ms = max([tried_ms, texted_ms, *refused_times, *used_times])
    if not problems and seen_ms < now_ms - QUIET_MS:
        problems = (Problem(Kind.NOT_SEEN, (Remedy.TRY_AGAIN,), seen_ms),)
    problems += (*_find_used_up_budgets(case), *_find_break_in_problems(case))
    return Diagnosis(problems, () if offline or barring else works)


def _mark_as_total(problem: Problem) -> Problem:
    """Mark a problem as preventing all sign-ins, unless it only reports the progress of a remedy."""
    return problem._replace(total=problem.kind not in _REMEDIES_BEGUN)


def _explain_unknown_user(state: State, user_id: str) -> Problem:
    remedies = (Remedy.CHANGE_DIRECTORY,)
    if (former := state.read(FORMER_USERS, user_id.encode())) is not None:
        return Problem(Kind.DELETED, remedies, former.deleted_ms, by=former.by, total=True)
    return Problem(Kind.UNKNOWN, remedies, detail=_find_namesake(state, user_id), total=True)


def _find_namesake(state: State, user_id: str) -> str:
    """Return a user who has the same name with another domain or without one, or an empty string."""
    bare = protected_users.comparable_name(user_id)
    if bare != user_id and state.read(USERS, bare.encode()) is not None:
        return bare
    prefix = f"{bare}@".encode()
    first_key = next(state.keys_from(USERS, prefix), b"")
    return first_key.decode() if first_key.startswith(prefix) else ""


# Problems that stop every factor


def _find_barring_problems(case: _UserFacts) -> Iterator[Problem]:
    state = case.state
    key = case.key
    now_ms = case.now_ms
    if not case.user.enabled:
        yield _explain_disabled_user(case)
    if blocks.is_blocked(state, key, now_ms):
        block = state.read(BLOCKS, key)
        assert block is not None, "the user is blocked"
        yield Problem(Kind.BLOCKED, (Remedy.UNBLOCK,), block.since_ms, block.until_ms, detail=block.reason, by=block.by)
    lockout = attempts.lockout_of(state, key)
    if is_locked(lockout, now_ms):
        wrong = next((each for each in case.failed if each.reason in _GUESSES), None)
        remedies = (Remedy.UNLOCK, Remedy.TRY_AGAIN)
        since_ms = wrong.at_ms if wrong else 0
        count = case.rules.lockout.failures_max
        yield Problem(Kind.LOCKED, remedies, since_ms, lockout.locked_until_ms, count, wrong)
    is_missing = case.rules.pin_required and links.needed_mail_kind(state, key, now_ms) is MailKind.CHOOSE_PIN
    is_missing = is_missing and not is_owned_key(key)
    is_missing = is_missing and links.lacks_pin(state, key)  # an imported PIN may well work
    if is_missing and working_factors.working_methods(state, key, now_ms, slack_ms=working_factors.SET_UP_MS):
        yield from _explain_missing_pin(case)


def _find_long_locks(case: _UserFacts, *, is_total: bool) -> Iterator[Problem]:
    """Yield the lock of sign-ins with a password, and the longest of the others. `is_total`: no other method works."""
    streaks = long_locks.streaks_of(case.state, case.key)
    wrong = next((each for each in case.failed if each.reason in {*_GUESSES, Reason.LOCKED}), None)
    lock = Problem(Kind.LONG_LOCK, (Remedy.UNLOCK,), wrong.at_ms if wrong else 0, at=wrong)
    if refused_methods(case.state, case.key, case.now_ms):
        main_streak = streaks.pop(MAIN_FAILURES.name)
        yield lock._replace(until_ms=main_streak.locked_until_ms, times=len(main_streak.guesses), total=is_total)
    other_streak = max(streaks.values(), key=lambda each: each.locked_until_ms, default=None)
    if other_streak is not None and other_streak.is_locked(case.now_ms):
        yield lock._replace(
            until_ms=other_streak.locked_until_ms, times=len(other_streak.guesses), detail="without password"
        )


def _explain_missing_pin(case: _UserFacts) -> Iterator[Problem]:
    """Yield the problems of a user who lacks only a PIN. Other users choose one while enrolling; passkeys need none."""
    if not case.rules.own.enrolment:
        yield Problem(Kind.NO_PIN, (Remedy.SET_PIN,))
    elif not case.person.mail:
        yield Problem(Kind.NO_PIN, (Remedy.CHANGE_PERSON, Remedy.SET_PIN), detail="mail")
    else:
        yield Problem(Kind.NO_PIN, (Remedy.SEND_PIN_LINK, Remedy.SET_PIN), detail="link")
        yield from _find_link_problems(case)


def _explain_disabled_user(case: _UserFacts) -> Problem:
    details = case.person
    watched = watched_accounts.read_record(case.state, case.key)
    if watched_accounts.bars(case.state, watched):
        return Problem(Kind.DISABLED, (Remedy.CHANGE_DIRECTORY, Remedy.ENABLE), detail=watched.disabled_in[0])
    if details.left_ms:
        remedies = (Remedy.CHANGE_DIRECTORY,) if details.awaits_source else (Remedy.CHANGE_DIRECTORY, Remedy.ENABLE)
        return Problem(
            Kind.LEFT_DIRECTORY, remedies, details.left_ms, times=int(details.awaits_source), detail=details.source
        )
    if details.source and "enabled" not in details.overrides:
        return Problem(Kind.DISABLED, (Remedy.CHANGE_DIRECTORY, Remedy.ENABLE), detail=details.source)
    return Problem(Kind.DISABLED, (Remedy.ENABLE,))


def _find_restorable_user(case: _UserFacts) -> Iterator[Problem]:
    """Yield the offer to restore a deleted user. It precedes that of a setup link: a new device rules it out."""
    if restorable := restoring.restorable(case.state, case.key.decode(), case.now_ms):
        key, deleted = restorable
        since_ms = deleted_users.deleted_ms(key)
        permanent_id = key[deleted_users.TIME_BYTES :].hex()
        until_ms = since_ms + deleted_users.kept_ms(case.state)
        yield Problem(
            Kind.RESTORABLE, (Remedy.RESTORE_USER,), since_ms, until_ms, len(deleted.devices), detail=permanent_id
        )


def _find_used_up_budgets(case: _UserFacts) -> Iterator[Problem]:
    """Yield the failure budgets that may refuse the user, beginning with those that have.

    A program's own users have none, since their passwords are always checked first.
    """
    if is_owned_key(case.key):
        return
    refusing = {each.application for each in case.failed if each.reason == Reason.LIMITED}
    used_up = failure_budget.list_used_up(case.state, case.rules.failure_budget_hour, case.now_ms)
    until_ms = failure_budget.end_ms(case.now_ms)
    for application, count in sorted(used_up, key=lambda budget: budget[0] not in refusing)[:BUDGETS_SHOWN]:
        yield Problem(Kind.BUDGET_USED_UP, (Remedy.SEE_OVERVIEW,), until_ms=until_ms, times=count, detail=application)


def _find_break_in_problems(case: _UserFacts) -> Iterator[Problem]:
    remaining_work = {each.kind for each in exposure.list_user_items(case.state, case.key, case.now_ms)}
    if Work.EMAILS in remaining_work:
        yield Problem(Kind.ADDRESS_UNREVIEWED)
    if remaining_work - {Work.EMAILS, Work.PINS}:
        yield Problem(Kind.EXPOSED)


# Problems with the password, and other refusals by front ends


# These have problems of their own, for as long as their cause lasts.
_OF_THE_PRESENT: Final = frozenset({Reason.NO_TRIES_LEFT, Reason.LOCKED, Reason.DISABLED, Reason.BLOCKED})


def _find_password_problems(case: _UserFacts) -> Iterator[Problem]:
    if (waiting := case.state.read(WAITING_CHANGES, case.key)) is not None and waiting.renamed:
        yield Problem(Kind.NO_PASSWORD_TRIES, detail="renamed")
    if until_ms := allowance.refused_until_ms(case.state, case.key.decode(), Source.LOGON, case.now_ms):
        yield Problem(Kind.NO_PASSWORD_TRIES, (Remedy.UNLOCK, Remedy.TRY_AGAIN), until_ms=until_ms, detail="logon")
    for source, detail in ((Source.FAMILIAR, ""), (Source.UNKNOWN, "unfamiliar")):
        if until_ms := allowance.refused_until_ms(case.state, case.key.decode(), source, case.now_ms):
            yield Problem(Kind.NO_PASSWORD_TRIES, (Remedy.UNLOCK, Remedy.TRY_AGAIN), until_ms=until_ms, detail=detail)
            return


def _find_refusal_problems(case: _UserFacts) -> Iterator[Problem]:
    """Yield a problem for each reason among the refusals since the last acceptance, newest first."""
    changed_ms = (case.state.read(PASSWORD_CHANGES, case.key) or PasswordChanges()).changed_ms
    since_ms = max(refusals.accepted_ms(case.state, case.key), changed_ms, case.now_ms - REFUSED_MS)
    recent = [each for each in reversed(refusals.list_for_user(case.state, case.key)) if each.latest.at_ms >= since_ms]
    reasons = dict.fromkeys(refusal.latest.reason for refusal in recent if refusal.latest.reason not in _OF_THE_PRESENT)
    for reason in reasons:
        same_reason = [each for each in recent if each.latest.reason == reason]
        latest = same_reason[0].latest
        detail = Reason(reason).name + (f" ({latest.note})" if latest.note else "")
        yield Problem(
            Kind.REFUSED, (), latest.at_ms, times=sum(each.times for each in same_reason), at=latest, detail=detail
        )


# Problems of individual methods


def _list_working_methods(case: _UserFacts) -> tuple[Method, ...]:
    methods = working_factors.working_methods(case.state, case.key, case.now_ms)
    return tuple(each for each in methods if not any(_explain_method(case, each)))


def _has_passkey(case: _UserFacts) -> bool:
    return any(token.type is TokenType.PASSKEY and token.status is TokenStatus.ACTIVE for _, token in case.tokens)


def _find_method_problems(case: _UserFacts, works: tuple[Method, ...]) -> Iterator[Problem]:
    """Yield the problems of the user's devices and first method, or of all methods if none works."""
    # Merely opening the portal's QR code leaves an unconfirmed app. That matters only if the user may be relying on it.
    is_fine = works and all(each.reason != Reason.WRONG for each in case.failed)
    abandoned = access_of(case.state, case.key.decode()).pending if is_fine else ""
    for token_id, token in case.tokens:
        if token.status is TokenStatus.DISABLED:
            yield Problem(Kind.TOKEN_DISABLED, (Remedy.ENABLE_TOKEN, Remedy.SEND_LINK), token_id=token_id)
        if token.status is TokenStatus.PENDING and token_id != abandoned:
            yield Problem(
                Kind.TOKEN_PENDING, (Remedy.CONFIRM_TOKEN, Remedy.SEND_LINK), token.created_ms, token_id=token_id
            )
    # A user who merely may use calls, and never had a number, doesn't lack one.
    allowed = methods_of(case.state, case.person).difference(() if case.person.phones else BY_PHONE_NUMBER)
    first = first_method(case.state, case.key, None, AccessContext(password=True), Screen(True), case.now_ms)
    for method in (Method.PHONE_CALL, Method.TEXT_MESSAGE, Method.APP):
        if method is first or (not works and method in {case.person.method, *allowed}):
            yield from _explain_method(case, method)
    if any(map(case.person.is_barred, case.person.phones)):
        yield Problem(Kind.PHONE_BARRED, (Remedy.SEND_LINK, Remedy.RELEASE_PHONES))
    if until_ms := case.person.delayed_until_ms(case.now_ms):
        yield Problem(
            Kind.PHONE_CHANGED,
            (Remedy.CONFIRM_PHONES,),
            case.person.phones_changed_ms,
            until_ms,
            times=int(not case.person.phones),
            detail=next(iter(case.person.phones_at(case.now_ms)), ""),
        )
    if not works:
        yield from _explain_no_method(case)


def _explain_method(case: _UserFacts, method: Method) -> Iterator[Problem]:
    """Yield why this method does not work now. Token codes always work, and replace an app that is not set up."""
    if method not in LEASE_OF:
        return
    if case.person.pin_mode and not case.rules.pin_required and links.lacks_pin(case.state, case.key):
        yield from _explain_missing_pin(case)
    if method is Method.APP:
        return
    phones = case.person.phones_at(case.now_ms)
    if not phones:
        if not case.person.phones:  # otherwise the number is barred or delayed, which is a problem of its own
            yield Problem(Kind.NO_PHONE, (Remedy.CHANGE_PERSON,))
        return
    if method is Method.TEXT_MESSAGE and all("x" in phone for phone in phones):
        yield Problem(Kind.NO_PHONE, (Remedy.CHANGE_PERSON, Remedy.BYPASS), detail="extension")
        return
    lease = case.state.read(LEASES, LEASE_OF[method].encode())
    if lease is None:  # never set up
        yield Problem(Kind.NO_CONNECTOR, (Remedy.SEND_LINK, Remedy.BYPASS), detail=LEASE_OF[method])
        return
    if not lease.is_held(case.now_ms):
        remedies = (Remedy.SEE_OVERVIEW, Remedy.BYPASS)
        yield Problem(Kind.NO_CONNECTOR, remedies, lease.until_ms, detail=LEASE_OF[method])
    countries = [case.country_of(phone) for phone in phones]
    if all(rate_limits.is_closed(case.state.read(COUNTRIES, each.encode()), method) for each in countries):
        yield Problem(Kind.COUNTRY_CLOSED, (Remedy.OPEN_COUNTRY, Remedy.BYPASS), detail=countries[0])
    user_challenges = case.state.read(USER_CHALLENGES, case.key) or UserChallenges()
    limits = case.rules.phones
    until_ms = rate_limits.paused_until_ms(user_challenges, limits)
    if case.now_ms < until_ms:
        yield Problem(Kind.CALLS_PAUSED, (Remedy.UNLOCK, Remedy.TRY_AGAIN), until_ms=until_ms)
    if rate_limits.is_limited(case.state, case.key.decode(), phones[0], case.now_ms, limits):
        yield Problem(Kind.REACH_LIMITED, (Remedy.TRY_AGAIN, Remedy.BYPASS))


def _explain_no_method(case: _UserFacts) -> Iterator[Problem]:
    """Yield the problems of a user for whom neither codes nor phones work, and the status of any link or bypass."""
    if _has_passkey(case):
        yield Problem(Kind.ONLY_PASSKEY, (Remedy.SEND_LINK, Remedy.BYPASS))
        return
    remedies = (Remedy.SEND_LINK, Remedy.BYPASS) if case.person.mail else (Remedy.CHANGE_PERSON, Remedy.BYPASS)
    by_phone = case.person.phones and not methods_of(case.state, case.person).isdisjoint(BY_PHONE_NUMBER)
    if not case.tokens and not by_phone:
        unused = "" if all(map(case.person.is_barred, case.person.phones)) else "phone"
        yield Problem(Kind.NO_FACTOR, (*remedies, Remedy.ASSIGN_TOKEN), case.user.created_ms, detail=unused)
    about_link = tuple(_find_link_problems(case))
    if not about_link and case.person.mail and not by_phone and case.rules.own.enrolment:
        yield Problem(Kind.LINK_OVER, (Remedy.SEND_LINK,))
    yield from about_link
    if not case.person.mail and not by_phone:
        yield Problem(Kind.NO_MAIL, (Remedy.CHANGE_PERSON,))
    bypass = case.state.read(BYPASSES, case.key)
    if bypass is not None and bypass.expires_ms <= case.now_ms:
        yield Problem(Kind.BYPASS_OVER, (Remedy.BYPASS,), until_ms=bypass.expires_ms, by=bypass.issuer)


def _find_link_problems(case: _UserFacts) -> Iterator[Problem]:
    """Yield the status of the user's link and of the email that carries it."""
    link = case.state.read(LINKS, access_of(case.state, case.key.decode()).link)
    is_good = link is not None and links.is_needed(case.state, case.key, case.now_ms, for_pin=link.for_pin)
    if link is not None and is_good and case.now_ms < link.until_ms and not exposure.is_exposed(case.state, link):
        since_ms = link.until_ms - case.rules.own.link_ms
        is_opened = bool(link.holder) and not link.for_pin
        yield Problem(Kind.LINK_UNUSED, (Remedy.SEND_LINK,), since_ms, link.until_ms, int(is_opened))
    for mail_id in case.state.read(USER_MAILS, case.key) or ():
        if (failed := case.state.read(MAILS_FAILED, mail_id)) is not None:
            yield Problem(
                Kind.MAIL_FAILED, (Remedy.CHANGE_PERSON, Remedy.RETRY_MAIL), failed.created_ms, detail=failed.error
            )
        elif (waiting := case.state.read(MAILS, mail_id)) is not None:
            remedies = (Remedy.SEE_OVERVIEW,) if waiting.created_ms < case.now_ms - MAIL_WAITS_MS else ()
            yield Problem(Kind.MAIL_WAITS, remedies, waiting.created_ms, waiting.next_ms, detail=waiting.error)


# Problems that the latest attempts show


_NUMBER_WORKS: Final = ("busy", "voicemail", "no action")  # notes of calls that were not accepted
_GUESSES: Final = frozenset({Reason.WRONG, Reason.REPLAYED, Reason.TOO_OLD})
_PROBLEM_BY_REASON: Final = {
    Reason.WRONG: (Kind.CODE_WRONG, (Remedy.TRY_AGAIN, Remedy.BYPASS)),
    Reason.REPLAYED: (Kind.CODE_REPEATED, (Remedy.TRY_AGAIN,)),
    Reason.TOO_OLD: (Kind.TOKEN_OUT_OF_STEP, (Remedy.TRY_AGAIN, Remedy.RESYNC_TOKEN)),
    Reason.RESTORED: (Kind.CODE_RESTORED, (Remedy.TRY_AGAIN,)),
    Reason.DENIED: (Kind.CALL_DENIED, (Remedy.TRY_AGAIN,)),
    Reason.NOT_REACHED: (Kind.CALL_NOT_REACHED, (Remedy.CHANGE_PERSON, Remedy.TRY_AGAIN, Remedy.BYPASS)),
    Reason.RULE_DENIED: (Kind.RULE_DENIED, ()),
    Reason.RULE_METHOD: (Kind.RULE_METHOD, ()),
    Reason.NOT_PERMITTED: (Kind.NOT_PERMITTED, ()),
    Reason.UNKNOWN_APPLICATION: (Kind.UNKNOWN_APPLICATION, ()),
    Reason.CONTESTED: (Kind.CONTESTED, (Remedy.TRY_AGAIN,)),
    Reason.METHOD_NOT_ALLOWED: (Kind.METHOD_NOT_ALLOWED, (Remedy.CHANGE_PERSON,)),
}


def _find_recent_problems(case: _UserFacts) -> Iterator[Problem]:
    """Yield the problems that the user's latest attempts show, with the locks and due PINs that they lead to."""
    until_ms = max(attempts.lockout_of(case.state, case.key, table).locked_until_ms for table in OTHER_LOCKOUTS)
    if case.now_ms < until_ms:
        yield Problem(Kind.LOCKED_APART, (Remedy.UNLOCK, Remedy.TRY_AGAIN), until_ms=until_ms)
    pin = case.state.read(PINS, case.key)
    if case.rules.pin_required and pin is not None and is_pin_due(pin, case.now_ms, case.rules.pin_max_age_ms):
        yield Problem(Kind.PIN_DUE, (Remedy.SEND_LINK, Remedy.SET_PIN), pin.changed_ms)
    yield from _find_unused_text(case)
    is_mended = _is_mended(case)
    ahead = () if is_mended else tuple(_find_clocks_ahead(case))
    yield from ahead
    is_explained = ahead and case.failed[0].reason in {Reason.WRONG, Reason.TOO_OLD}
    if case.failed and not is_explained and not is_mended:
        if not attempts.locked_until_ms(case.state, case.key, case.now_ms):
            yield from _explain_latest_attempt(case, case.failed)
        yield from _find_cause_of_long_lock(case)
    reported = [each for each in case.tries if each.note == REPORTED]
    if reported:
        remedies = (Remedy.CHANGE_DIRECTORY, Remedy.BLOCK)
        yield Problem(Kind.REPORTED, remedies, reported[0].at_ms, times=len(reported), at=reported[0])
    if case.tries and (ended := _find_ended_client(case, case.tries[0].client)):
        yield ended


def _is_mended(case: _UserFacts) -> bool:
    """Whether a device was added or resynchronized since the latest attempt, which was a wrong code."""
    if not case.failed or case.failed[0].reason not in _GUESSES:
        return False
    devices = (token for _, token in case.tokens if token.status is TokenStatus.ACTIVE)
    return any(max(each.created_ms, each.resynchronized_ms) > case.failed[0].at_ms for each in devices)


def _find_unused_text(case: _UserFacts) -> Iterator[Problem]:
    """Yield a texted code that no attempt has followed. A lost message leaves no other trace."""
    text = case.last_text
    if text is None or text.at_ms < case.now_ms - REFUSED_MS:
        return
    tried_ms = case.tries[0].at_ms if case.tries else 0
    if max(tried_ms, refusals.accepted_ms(case.state, case.key)) >= text.at_ms:
        return
    begun = Attempt(text.at_ms, Reason.NONE, TEXT_MESSAGE, "", text.application, text.address)
    remedies = (Remedy.TRY_AGAIN, Remedy.CHANGE_PERSON, Remedy.BYPASS)
    yield Problem(Kind.TEXT_UNUSED, remedies, text.at_ms, at=begun, phone=text.phone)


def _texted_number(case: _UserFacts, attempt: Attempt) -> str:
    """Return the number to which a code was texted shortly before this attempt, or an empty string."""
    text = case.last_text
    return text.phone if text is not None and 0 <= attempt.at_ms - text.at_ms <= KEPT_MS else ""


def _find_cause_of_long_lock(case: _UserFacts) -> Iterator[Problem]:
    """Yield a token that may have caused a long lock by being out of sync. Unlocking alone would not help its user."""
    streaks = long_locks.streaks_of(case.state, case.key)
    streaks.pop(SECOND_PROOF_FAILURES.name, None)
    if any(each.is_locked(case.now_ms) and not each.guesses[-1].is_pin for each in streaks.values()):
        wrong = tuple(each for each in case.failed if each.reason in _GUESSES)
        if len(wrong) <= 1:  # the attempts during the lock have displaced the others
            wrong = tuple(structs.replace(each, reason=Reason.WRONG) for each in case.failed)
        yield from (each for each in _explain_latest_attempt(case, wrong) if Remedy.RESYNC_TOKEN in each.remedies)


def _find_clocks_ahead(case: _UserFacts) -> Iterator[Problem]:
    """Yield the devices that have used up the codes of the present, if a code has failed since the last acceptance."""
    guesses = [each for each in case.failed if each.reason in _GUESSES]
    if not guesses:
        return
    for token_id, token in _list_tokens_with_codes(case):
        if until_ms := used_up_until_ms(token, case.now_ms, case.rules):
            remedies = (Remedy.BYPASS, Remedy.TRY_AGAIN)
            latest = guesses[0]
            yield Problem(
                Kind.TOKEN_OUT_OF_STEP, remedies, latest.at_ms, until_ms, len(guesses), latest, token_id, "ahead"
            )


def _explain_latest_attempt(case: _UserFacts, failed: tuple[Attempt, ...]) -> Iterator[Problem]:
    """Yield the problem that the latest attempt shows. `failed` are the attempts since the last acceptance."""
    latest = failed[0]
    kind, remedies = _PROBLEM_BY_REASON.get(Reason(latest.reason), (None, ()))
    is_after_code = len(failed) < len(case.tries) and case.tries[len(failed)].token_id in {BYPASS, RECOVERY_CODE}
    if is_after_code and latest.reason == Reason.NO_TOKEN:  # that one-time code was the user's only factor
        kind, remedies = _PROBLEM_BY_REASON[Reason.WRONG]
    if kind is None:
        return
    count = sum(each.reason == latest.reason for each in failed)
    detail = "" if latest.note == REPORTED else latest.note
    token_id = latest.token_id
    if kind is Kind.CODE_WRONG and case.rules.pin_required and case.state.read(PINS, case.key) is None:
        return  # without a PIN, a wrong code says nothing about the device
    if kind is Kind.CODE_WRONG:
        if count > 1 and (out_of_step := _find_unsynchronized_token(case)):
            kind = Kind.TOKEN_OUT_OF_STEP
            remedies = (Remedy.RESYNC_TOKEN, Remedy.BYPASS)
            token_id = out_of_step
        elif case.rules.pin_required:
            detail = "pin"
        elif is_after_code:
            detail = "once"
        elif not _list_tokens_with_codes(case):
            detail = "text"
        elif count > 1 and (device := _only_device(case)):
            token_id, token = device
            if token.last_used_ms:
                remedies = (Remedy.RESYNC_TOKEN, Remedy.BYPASS)
                detail = "again"
            elif token.is_hardware is not False:
                remedies = (Remedy.RESYNC_TOKEN, Remedy.ASSIGN_TOKEN, Remedy.BYPASS)
                detail = "serial"
            else:
                remedies = (Remedy.BYPASS, Remedy.DELETE_TOKEN)
                detail = "unused"
    if kind is Kind.CALL_NOT_REACHED and latest.token_id == TEXT_MESSAGE:
        kind = Kind.TEXT_FAILED
    if kind is Kind.CALL_NOT_REACHED and detail.startswith(_NUMBER_WORKS):
        remedies = (Remedy.TRY_AGAIN, Remedy.BYPASS)
    is_counter_based = any(other_id == token_id and token.type is TokenType.HOTP for other_id, token in case.tokens)
    if kind in {Kind.TOKEN_OUT_OF_STEP, Kind.CODE_RESTORED} and is_counter_based:
        detail = "counter"
    phone = _texted_number(case, latest) if kind in {Kind.TEXT_FAILED, Kind.CODE_WRONG} else ""
    yield Problem(kind, remedies, latest.at_ms, 0, count, latest, token_id, detail, phone=phone)


def _list_tokens_with_codes(case: _UserFacts) -> list[tuple[str, Token]]:
    return [
        (token_id, token)
        for token_id, token in case.tokens
        if token.type.has_codes and token.status is TokenStatus.ACTIVE
    ]


def _only_device(case: _UserFacts) -> tuple[str, Token] | None:
    """Return the user's device with codes, if there is exactly one."""
    devices = _list_tokens_with_codes(case)
    return devices[0] if len(devices) == 1 else None


def _find_unsynchronized_token(case: _UserFacts) -> str:
    """Return a token that may be out of sync: a counter-based one, or a time-based one that was long unused."""
    for token_id, token in case.tokens:
        is_forgotten = token.last_used_ms < case.now_ms - UNUSED_MS and token.created_ms < case.now_ms - UNUSED_MS
        if token.status is TokenStatus.ACTIVE and (
            token.type is TokenType.HOTP or (token.type is TokenType.TOTP and is_forgotten)
        ):
            return token_id
    return ""


def _find_ended_client(case: _UserFacts, client: str) -> Problem | None:
    """Return a problem if the application's certificate has expired or was revoked."""
    identity = f"watchword://{case.state.identity.cluster_id}/{client}"
    roles = case.state.read(ROLES, identity.encode())
    if roles is None or roles.is_current(case.now_ms):
        return None
    until_ms = roles.revoked_ms or max(each.valid_until_ms for each in roles.certificates)
    remedies = () if roles.revoked_ms else (Remedy.SEE_OVERVIEW,)
    return Problem(Kind.CLIENT_ENDED, remedies, until_ms, detail=client.partition("/")[2])
