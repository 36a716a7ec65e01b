"""Begins and cancels challenges: a call, a text message with a code, or an approval request after the first factor.

A user has one open challenge, and a request from the same session joins it. If another session begins while a phone
rings, both are refused: only one of the two sign-ins can be the user's, and the cluster cannot tell which. With number
matching in the app the user does say which, so there the later session replaces the earlier one.

A call belongs to the lease epoch under which it began. If the connector crashes, the call ends, and is neither accepted
nor repeated. A code sent by SMS stays valid, because the user already has it and `Verify` accepts it.

A portal is exposed to the internet, and the cluster cannot tell whether it has checked a password. So unless the
cluster has checked the PIN, a portal's challenge is `apart`: it requires the number on the screen, has separate rate
limits, and yields to any other challenge.
"""

from functools import partial
from typing import Final, NamedTuple

import msgspec
from msgspec.structs import replace

from cluster.state.app.records import APP_DEVICES
from cluster.state.break_in import exposure
from cluster.state.challenges import rate_limits
from cluster.state.challenges.challenge_ends import (
    CALLS,
    MINUTE_BYTES,
    MINUTE_MS,
    end,
    end_of,
    ended_ms,
    event_of,
    has_room,
    make_room,
    verdict_of,
)
from cluster.state.challenges.commands import (
    BeginByLink,
    BeginChallenge,
    BeginFacts,
    CancelChallenge,
    TryPhone,
    VerifyCaller,
)
from cluster.state.challenges.first_method import Screen, first_method
from cluster.state.challenges.records import (
    ACCEPTANCE_TOLD_MS,
    CHALLENGES,
    CODE_DIGITS,
    CONTESTED_MS,
    HELPDESK_APPLICATION,
    LEASE_OF,
    PORTAL_APPLICATION,
    PROOF_OF,
    RANDOM_BYTES,
    RESEND_MS,
    SESSION_BYTES,
    TOKEN_IDS,
    USER_CHALLENGES,
    Challenge,
    Expected,
    Phone,
    SentText,
    UserChallenges,
)
from cluster.state.clients.records import LEASES
from cluster.state.core import features
from cluster.state.core.command_registry import handles
from cluster.state.core.context import Context, Reads
from cluster.state.core.names import is_user_id
from cluster.state.core.records import NO_ACCESS, AccessContext, PageAccess, without_page
from cluster.state.core.results import Code, Event, Reason, Refused, Result
from cluster.state.core.rule_index import Verdict
from cluster.state.core.store import Transaction
from cluster.state.rules import devices, enforcement
from cluster.state.sessions import links, sessions
from cluster.state.sessions.records import Proof
from cluster.state.settings.records import PhoneRules, Rules
from cluster.state.sign_in import attempts, failure_budget, long_locks, working_factors
from cluster.state.sign_in.attempts import lacks_password
from cluster.state.sign_in.barring import choose_failure_table, find_barring_reason, has_portal_limits, is_portal
from cluster.state.sign_in.failures import count_failure
from cluster.state.sign_in.records import ADDRESS_BYTES_MAX, APPLICATION_BYTES_MAX, PINS, SECOND_PROOF_FAILURES, Attempt
from cluster.state.users.fields import LANGUAGE_CHARACTERS_MAX, PHONE_CHARACTERS_MAX
from cluster.state.users.group_methods import methods_of
from cluster.state.users.own_access import access_of
from cluster.state.users.records import NOBODY, USER_DETAILS, USERS, Method, UserDetails
from factors.challenge import State
from factors.lockout import Guess

ID_BYTES: Final = 24
END_TOLD_MS: Final = 10_000  # how long a result other than an acceptance is repeated to the same session
PASSWORD_MS: Final = 300_000  # for this long after a correct password, the failure budget does not apply to a PIN
CALL_MS: Final = 60_000  # per phone, in addition to the ringing time and the wait after the greeting
_FIRST: Final = {Method.PHONE_CALL: State.CALLING, Method.TEXT_MESSAGE: State.TEXTED, Method.APP: State.NOTIFIED}
_facts: Final = msgspec.msgpack.Decoder(BeginFacts)


class Rejected(Exception):
    """The challenge cannot begin. Unlike with Refused, earlier writes of the command are kept."""

    def __init__(self, reason: Reason, *events: Event) -> None:
        super().__init__(reason.name)
        self.reason = reason
        self.events = events


class _Wanted(NamedTuple):
    """The parameters of a new challenge, from either of the commands that begin one."""

    user_id: str
    method: Method
    phones: tuple[Phone, ...]
    session: bytes = b""
    expected: Expected = Expected.HASH
    pin: bool = False
    language: str = ""
    application: str = ""
    address: str = ""
    reply: bool = False
    for_pin: bool = False
    apart: bool = False
    place: AccessContext = NO_ACCESS


@handles(BeginChallenge, BeginByLink)
def begin_challenge(transaction: Transaction, command: BeginChallenge, context: Context) -> Result:
    """Begin a challenge, or join the open one. The result has its id, or the reason why there is none.

    Raises Refused: INVALID_ARGUMENT; STALE if the user's numbers or PIN have changed since the service read them;
    FAILED_PRECONDITION: `challenges_max`.
    """
    _check_fields(command)
    if _is_of_portal(command, context):
        command = replace(command, application=PORTAL_APPLICATION)
    at_portal = _is_of_portal(command, context)
    verdict = enforcement.verdict_for(transaction, command, command.user_id, context, at_portal=at_portal)
    try:
        return _begin_or_reject(transaction, command, _facts_of(context), verdict, context)
    except Rejected as rejected:
        if rejected.reason in enforcement.REFUSALS and transaction.read_packed(USERS, command.user_id.encode()):
            who = (context.client_short, command.application, command.address)
            latest = Attempt(context.now_ms, rejected.reason, "", *who, enforcement.note_of(verdict))
            attempts.remember(transaction, command.user_id.encode(), latest)
        refused = _event("challenge_refused", context, command, rejected.reason, TOKEN_IDS.get(command.method, ""))
        spent: tuple[Event, ...] = ()
        if command.pin_given and at_portal:
            spent = failure_budget.count_failure(transaction, command.application, command.user_id, context)
        events = enforcement.events_of(refused, verdict, PROOF_OF.get(command.method, Proof.NONE))
        return Result(Code.OK, rejected.reason, events=(*rejected.events, *events, *spent))


def _is_of_portal(command: BeginChallenge, context: Context) -> bool:
    if context.command_version < features.SECOND_PROOFS:
        return False
    return is_portal(context.roles, command.application) or isinstance(command, BeginByLink)


@handles(TryPhone)
def try_phone(transaction: Transaction, command: TryPhone, context: Context, *, apart: bool = False) -> Result:
    """Send an operator's test call or text message. The rate limits of numbers and countries apply."""
    facts = _facts_of(context)
    if command.method not in TOKEN_IDS:
        raise Refused(Code.INVALID_ARGUMENT, "method")
    if not 0 < len(command.to) <= PHONE_CHARACTERS_MAX:
        raise Refused(Code.INVALID_ARGUMENT, "to")
    try:
        phones = _phones((command.to,), command.method, facts)
        wanted = _Wanted("", command.method, phones, language=command.language, apart=apart)
        challenge_id, events = _store_new_challenge(transaction, wanted, facts, context)
    except Rejected as rejected:
        return Result(Code.OK, rejected.reason, events=rejected.events)
    return Result(Code.OK, value=command.ANSWER.encode(challenge_id), events=events)


@handles(VerifyCaller)
def verify_caller(transaction: Transaction, command: VerifyCaller, context: Context) -> Result:
    """Begin a challenge that signs nobody in. The result has its id, or the reason why there is none.

    The helpdesk sees the code of the text message, so that challenge belongs to no user, and `Verify` rejects the code.
    An approval request needs the number that the helpdesk reads out, and yields to the user's sign-ins.
    """
    key = command.user_id.encode()
    facts = _facts_of(context)
    if transaction.read_packed(USERS, key) is None:
        raise Refused(Code.NOT_FOUND, "user_id")
    details = transaction.read(USER_DETAILS, key) or NOBODY
    wanted = _Wanted("", command.method, (), language=details.language, application=HELPDESK_APPLICATION, apart=True)
    try:
        if command.method is Method.TEXT_MESSAGE:
            wanted = wanted._replace(phones=_phones(details.phones_at(context.now_ms), command.method, facts))
            if exposure.awaits_review(transaction, key, wanted.phones[0].number):
                return Result(Code.OK, Reason.METHOD_NOT_ALLOWED)
        elif command.method is Method.APP:
            _check_approval(transaction, key, context)
            wanted = wanted._replace(user_id=command.user_id, expected=Expected.NUMBER)
        else:
            raise Refused(Code.INVALID_ARGUMENT, "method")
        challenge_id, events = _store_new_challenge(transaction, wanted, facts, context)
    except Rejected as rejected:
        return Result(Code.OK, rejected.reason, events=rejected.events)
    asked = context.change_event("caller_challenged", command.method.name.lower(), command.user_id)
    return Result(Code.OK, value=command.ANSWER.encode(challenge_id), events=(asked, *events))


def _check_approval(transaction: Transaction, key: bytes, context: Context) -> None:
    """Raise Rejected unless the helpdesk may send this user an approval request now. It replaces an earlier one."""
    if (
        reason := find_barring_reason(transaction, key, HELPDESK_APPLICATION, context, after_password=False)
    ) is not Reason.NONE:
        raise Rejected(reason)
    if not working_factors.has_app(transaction, key):
        raise Rejected(Reason.NO_PHONE)
    unreviewed = exposure.list_user_items(transaction, key, context.now_ms)
    if any(transaction.read_packed(APP_DEVICES, each.name.encode()) for each in unreviewed):
        raise Rejected(Reason.METHOD_NOT_ALLOWED)  # any of the user's apps can answer, including an intruder's
    own = transaction.read(USER_CHALLENGES, key) or UserChallenges()
    latest = transaction.read(CHALLENGES, own.latest)
    is_open = latest is not None and end_of(transaction, latest, context.now_ms) is Reason.NONE
    if latest is not None and is_open and not latest.apart:
        raise Rejected(Reason.CONTESTED)
    if not sessions.count_phone(transaction, key.decode(), context):
        raise Rejected(Reason.LIMITED)
    if latest is not None and is_open:
        end(transaction, own.latest, latest, Reason.CANCELLED, context)


def _begin_or_reject(
    transaction: Transaction, command: BeginChallenge, facts: BeginFacts, verdict: Verdict, context: Context
) -> Result:
    key = command.user_id.encode()
    if enforcement.refusal(verdict.rule) is Reason.UNKNOWN_APPLICATION:
        raise Rejected(Reason.UNKNOWN_APPLICATION)  # first, because every client gets this reason
    if lacks_password(context):
        raise Rejected(Reason.METHOD_NOT_POSSIBLE)
    reason = find_barring_reason(transaction, key, command.application, context, after_password=context.access.password)
    if reason := reason or enforcement.refusal(verdict.rule):
        raise Rejected(reason)
    details = transaction.read(USER_DETAILS, key) or NOBODY
    screen = Screen(command.shows_number)
    method = command.method or first_method(transaction, key, verdict.rule, context.access, screen, context.now_ms)
    pin_on_phone = _check_pin(transaction, command, details, method, facts, context)
    # After the PIN, because the advice to use another method reveals that the user exists.
    if method in LEASE_OF and (reason := enforcement.refusal(verdict.rule, PROOF_OF[method])):
        raise Rejected(reason)
    if method in LEASE_OF and PROOF_OF[method] in devices.refused_methods(transaction, verdict.rule, key):
        raise Rejected(Reason.RULE_METHOD)
    if method is Method.APP:
        if not working_factors.has_app(transaction, key):
            raise Rejected(Reason.NO_PHONE)
    elif method not in LEASE_OF or method not in methods_of(transaction, details):
        raise Rejected(Reason.METHOD_NOT_ALLOWED)
    own = transaction.read(USER_CHALLENGES, key) or UserChallenges()
    latest = transaction.read(CHALLENGES, own.latest)
    if latest is not None and _joins(transaction, latest, command, method, context):
        return Result(Code.OK, value=command.ANSWER.encode(own.latest))
    is_open = latest is not None and end_of(transaction, latest, context.now_ms) is Reason.NONE
    apart = _is_of_portal(command, context) and (not command.pin_given or isinstance(command, BeginByLink))
    if latest is not None and is_open:
        _contest(transaction, command, own, latest, context, apart=apart)
    _check_limits(transaction, command, own, method, context, apart=apart)
    by_link = isinstance(command, BeginByLink)
    wanted = _Wanted(
        command.user_id,
        method,
        () if method is Method.APP else _phones(details.phones_at(context.now_ms), method, facts),
        command.session,
        _choose_expected_answer(command, own, method, context, apart=apart),
        pin_on_phone,
        command.language or details.language,
        command.application,
        command.address,
        # After competing sign-ins, or without a first factor, the code must be typed at the screen, not sent as a
        # reply.
        reply=context.rules.phones.text_replies and context.now_ms >= own.contested_until_ms and not (by_link or apart),
        for_pin=by_link,
        apart=apart,
        place=_place_of(command, context),
    )
    code = latest if latest is not None and is_open and _stays(latest, method, context) else None
    challenge_id, events = _store_new_challenge(transaction, wanted, facts, context, code)
    if latest is not None and is_open:
        events = (end(transaction, own.latest, latest, Reason.CANCELLED, context), *events)
    events = (*events[:-1], *enforcement.events_of(events[-1], verdict, PROOF_OF[method]))
    return Result(Code.OK, value=command.ANSWER.encode(challenge_id), events=events)


def _place_of(command: BeginChallenge, context: Context) -> AccessContext:
    if context.command_version < features.ACCESS_RULES:
        return NO_ACCESS
    return enforcement.place_of(command, context.access, at_portal=_is_of_portal(command, context))


def objection(reads: Reads, challenge: Challenge, context: Context) -> Reason:
    """Why a confirmation no longer signs the user in, since the account or the access rules have changed; or NONE."""
    key = challenge.user_id.encode()
    rule = verdict_of(reads, challenge, context).rule
    reason = find_barring_reason(reads, key, challenge.application, context, after_password=challenge.place.password)
    if reason := reason or enforcement.refusal(rule, PROOF_OF[challenge.method]):
        return reason
    return Reason.NONE if devices.counts(reads, rule, key, challenge.token_id) else Reason.RULE_METHOD


def _contest(
    transaction: Transaction,
    command: BeginChallenge,
    own: UserChallenges,
    latest: Challenge,
    context: Context,
    *,
    apart: bool,
) -> None:
    """Raise Rejected unless a new challenge may replace the user's open one, `latest`."""
    if _is_same_session(latest, command, context) or latest.apart:
        return
    if apart:
        raise Rejected(Reason.CONTESTED)
    if _is_anybodys(latest):
        contested = replace(own, contested_until_ms=context.now_ms + CONTESTED_MS)
        transaction.write(USER_CHALLENGES, command.user_id.encode(), contested)
        raise Rejected(Reason.CONTESTED, end(transaction, own.latest, latest, Reason.CONTESTED, context))


def _check_limits(
    transaction: Transaction,
    command: BeginChallenge,
    own: UserChallenges,
    method: Method,
    context: Context,
    *,
    apart: bool,
) -> None:
    """Raises Rejected if the user has refused too many challenges, or a portal has begun too many."""
    now_ms = context.now_ms
    limits = context.rules.phones
    if now_ms < rate_limits.paused_until_ms(own, limits):
        raise Rejected(Reason.PAUSED)
    if apart and rate_limits.is_paused_apart(transaction, command.user_id, now_ms, limits):
        raise Rejected(Reason.PAUSED)
    is_counted = apart or (has_portal_limits(command.application, context) and method is not Method.APP)
    if is_counted and not sessions.count_phone(transaction, command.user_id, context):
        raise Rejected(Reason.LIMITED)


def needs_pin(details: UserDetails, method: Method, rules: Rules) -> bool:
    """Whether the user must also enter a PIN. If oath_pin is required, all users must."""
    return rules.pin_required or (details.pin_mode and method in LEASE_OF)


def _check_pin(
    transaction: Transaction,
    command: BeginChallenge,
    details: UserDetails,
    method: Method,
    facts: BeginFacts,
    context: Context,
) -> bool:
    """Check the PIN of the request. Returns whether the user must enter it on the phone or in an SMS reply.

    If oath_pin is required, the PIN also precedes an SMS code that is typed at the screen, as it does any other code.
    """
    key = command.user_id.encode()
    at_portal = _is_of_portal(command, context)
    counted = choose_failure_table(command.application, context)
    has_password = context.now_ms < access_of(transaction, command.user_id).password_ms + PASSWORD_MS
    after_password = has_password if at_portal else context.access.password
    is_long_locked = attempts.lock_of(
        transaction, key, context.now_ms, counted, after_password=after_password
    ).long_until_ms
    if isinstance(command, BeginByLink):
        if links.usable_for_pin(transaction, command.link, command.browser, command.user_id, context) is None:
            raise Rejected(Reason.NO_PIN)
        return False
    pin = transaction.read(PINS, key)
    needed = needs_pin(details, method, context.rules)
    if needed and pin is None:
        raise Rejected(Reason.NO_PIN)
    if not command.pin_given:
        if needed and (method is Method.APP or (method is Method.TEXT_MESSAGE and not context.rules.pin_required)):
            raise Rejected(Reason.PIN_MISSING)
        if is_long_locked and (needed or method is Method.TEXT_MESSAGE):
            raise Rejected(Reason.LOCKED)
        return needed
    if facts.pin_version != (b"" if pin is None else pin.version):
        raise Refused(Code.STALE, "pin")
    if pin is None:  # the PIN may be the front end's only first factor, so a missing one must never pass
        raise Rejected(Reason.NO_PIN)
    has_budget = at_portal and not has_password
    if has_budget and failure_budget.is_refused(transaction, key, command.application, command.address, context):
        raise Rejected(Reason.LIMITED)
    if is_long_locked or (
        at_portal and attempts.refuses_guesses(transaction, key, SECOND_PROOF_FAILURES, context.now_ms)
    ):
        raise Rejected(Reason.LOCKED)
    if not facts.pin_right:
        count = partial(count_failure, transaction, command.user_id, is_possible=facts.pin_right is not None)
        if at_portal:  # a sign-in with a code does not clear these: see `sessions.second_proof`
            count(SECOND_PROOF_FAILURES, Guess(is_pin=True), context)
        latest = Attempt(context.now_ms, Reason.WRONG, "", context.client_short, command.application, command.address)
        attempts.remember(transaction, key, latest)
        guess = Guess(is_pin=True, after_password=after_password)
        raise Rejected(Reason.WRONG, *count(counted, guess, context))
    long_locks.take_back_pins(transaction, key, counted)
    if at_portal:
        transaction.delete(SECOND_PROOF_FAILURES, key)
        long_locks.take_back_pins(transaction, key, SECOND_PROOF_FAILURES)
    return False


def _is_same_session(latest: Challenge, command: BeginChallenge, context: Context) -> bool:
    return (latest.client, latest.session) == (context.client_short, command.session)


def _is_anybodys(latest: Challenge) -> bool:
    """Whether the user can confirm the challenge without indicating which sign-in is meant."""
    is_asked = latest.state is State.NOTIFIED and latest.expected is not Expected.NUMBER
    return latest.state in CALLS or latest.reply or is_asked


def _joins(
    transaction: Transaction, latest: Challenge, command: BeginChallenge, method: Method, context: Context
) -> bool:
    """Whether the request joins the user's last challenge, which is of the same session and open or just ended.

    A gateway that times out asks again, perhaps at another server. It must get the same answer, and the phone must not
    ring again.
    """
    if latest.method is not method or not _is_same_session(latest, command, context):
        return False
    reason = end_of(transaction, latest, context.now_ms)
    if reason is Reason.NONE:
        return latest.state is not State.TEXTED or context.now_ms < latest.sent_ms + RESEND_MS
    if isinstance(command, BeginByLink):
        return False  # the user wants to try again
    told_ms = ACCEPTANCE_TOLD_MS if latest.state is State.ACCEPTED else END_TOLD_MS
    return reason is not Reason.CANCELLED and context.now_ms < ended_ms(transaction, latest) + told_ms


def _stays(latest: Challenge, method: Method, context: Context) -> bool:
    """Whether the open challenge's SMS code is sent again, so that the user never has two codes to choose from."""
    left_ms = latest.until_ms - context.now_ms
    is_text = latest.state is State.TEXTED and method is Method.TEXT_MESSAGE
    return is_text and left_ms >= context.rules.phones.text_valid_ms // 2


def _choose_expected_answer(
    command: BeginChallenge, own: UserChallenges, method: Method, context: Context, *, apart: bool
) -> Expected:
    if method is Method.TEXT_MESSAGE:
        return Expected.HASH
    # With `app_number` off, the number is omitted only for front ends that cannot show one.
    needs_number = method is Method.APP and (command.shows_number or context.rules.phones.app_number)
    needs_number = needs_number or (command.shows_number and _is_of_portal(command, context))
    # Access to a mailbox proves less than a PIN, so only the user who sees the screen may confirm.
    if needs_number or apart or isinstance(command, BeginByLink) or context.now_ms < own.contested_until_ms:
        if not command.shows_number:
            raise Rejected(Reason.NUMBER_NEEDED)
        return Expected.NUMBER
    if method is Method.APP:
        return Expected.HASH
    expected = Expected(context.rules.phones.call_expects)
    return Expected.DIGIT if expected is Expected.NUMBER and not command.shows_number else expected


def _phones(numbers: tuple[str, ...], method: Method, facts: BeginFacts) -> tuple[Phone, ...]:
    """The phones that can be reached by this method. Raises Rejected, or Refused (STALE)."""
    countries = dict(facts.countries)
    if any(number not in countries for number in numbers):
        raise Refused(Code.STALE, "phone")
    phones = tuple(Phone(number, countries[number]) for number in numbers if countries[number])
    if method is Method.TEXT_MESSAGE:
        phones = tuple(phone for phone in phones if "x" not in phone.number)[:1]  # an extension cannot receive SMS
    if not phones:
        raise Rejected(Reason.NO_PHONE)
    return phones


def _store_new_challenge(
    transaction: Transaction, wanted: _Wanted, facts: BeginFacts, context: Context, code: Challenge | None = None
) -> tuple[bytes, tuple[Event, ...]]:
    """Store a new challenge, and return its id and events. `code` is an earlier challenge whose SMS code is kept."""
    now_ms = context.now_ms
    method = wanted.method
    make_room(transaction, context, facts.random[: ID_BYTES - MINUTE_BYTES])
    if not has_room(transaction, context, is_minor=wanted.apart):
        raise Refused(Code.FAILED_PRECONDITION, "challenges_max")
    is_quiet = code is not None and now_ms < code.sent_ms + RESEND_MS  # the text message has just been sent
    phones = wanted.phones
    epoch = 0
    events: tuple[Event, ...] = ()
    if not is_quiet and method is not Method.APP:
        lease = transaction.read(LEASES, LEASE_OF[method].encode())
        if lease is None or not lease.is_held(now_ms):
            raise Rejected(Reason.NO_CONNECTOR)
        epoch = lease.epoch
        phones, events = _reachable(transaction, wanted, context)
        rate_limits.count(transaction, now_ms, wanted.user_id, phones[0], begun=1, apart=wanted.apart)
    is_text = method is Method.TEXT_MESSAGE
    challenge = Challenge(
        user_id=wanted.user_id,
        client=context.client_short,
        session=wanted.session,
        method=method,
        state=_FIRST[method],
        phones=phones,
        epoch=epoch,
        began_ms=now_ms,
        until_ms=now_ms + _lasts_ms(method, context.rules.phones),
        expected=wanted.expected,
        answer=code.answer if code is not None else _answer(method, wanted.expected, facts.random),
        pin=wanted.pin,
        attempt=1 if code is None else code.attempt + (not is_quiet),
        sent_ms=code.sent_ms if code is not None and is_quiet else now_ms,
        language=wanted.language,
        application=wanted.application,
        address=wanted.address,
        reply=is_text and wanted.reply and (code is None or code.reply),
        for_pin=wanted.for_pin,
        apart=wanted.apart,
        place=without_page(wanted.place),
        on_page=isinstance(wanted.place, PageAccess),
    )
    if code is not None:
        challenge = replace(challenge, until_ms=code.until_ms)
    minute = (now_ms // MINUTE_MS).to_bytes(MINUTE_BYTES, "big")
    challenge_id = minute + facts.random[: ID_BYTES - MINUTE_BYTES]
    transaction.write(CHALLENGES, challenge_id, challenge)
    if wanted.user_id:
        own = transaction.read(USER_CHALLENGES, wanted.user_id.encode()) or UserChallenges()
        if method is Method.APP and not wanted.apart:
            own = rate_limits.add_approval_request(own, now_ms, context.rules.phones)
        if is_text and not is_quiet and context.command_version >= features.LAST_TEXTS:
            own = replace(own, last_text=SentText(now_ms, phones[0].number, wanted.application, wanted.address))
        transaction.write(USER_CHALLENGES, wanted.user_id.encode(), replace(own, latest=challenge_id))
    return challenge_id, (*events, event_of(challenge, "challenge_begun", context, challenge_id))


def _reachable(
    transaction: Transaction, wanted: _Wanted, context: Context
) -> tuple[tuple[Phone, ...], tuple[Event, ...]]:
    """Return the phones from the first one whose country is open. Raises Rejected."""
    events: tuple[Event, ...] = ()
    for place, phone in enumerate(wanted.phones):
        reason, more = rate_limits.refusal(
            transaction, wanted.user_id, phone, wanted.method, context, apart=wanted.apart
        )
        events = (*events, *more)
        if reason is Reason.NONE:
            return wanted.phones[place:], events
        if reason is not Reason.COUNTRY_CLOSED:
            raise Rejected(reason, *events)
    raise Rejected(Reason.COUNTRY_CLOSED, *events)


def _answer(method: Method, expected: Expected, random: bytes) -> str:
    """Derive what the user must type from random bytes. With 64 bits for six digits, the bias is negligible."""
    drawn = int.from_bytes(random[-8:], "big")
    if method is Method.TEXT_MESSAGE:
        return f"{drawn % 10**CODE_DIGITS:0{CODE_DIGITS}}"
    return {Expected.HASH: "", Expected.DIGIT: str(drawn % 9 + 1), Expected.NUMBER: str(drawn % 90 + 10)}[expected]


def _lasts_ms(method: Method, limits: PhoneRules) -> int:
    if method is Method.APP:
        return limits.app_question_ms
    return limits.text_valid_ms if method is Method.TEXT_MESSAGE else call_ms(limits)


def call_ms(limits: PhoneRules) -> int:
    """Return the longest time that a call to one phone can take."""
    return limits.ring_ms + limits.after_greeting_ms + CALL_MS


@handles(CancelChallenge)
def cancel_challenge(transaction: Transaction, command: CancelChallenge, context: Context) -> Result:
    """Cancel a challenge of this client. It also succeeds if there is no such challenge, or it has ended."""
    challenge = transaction.read(CHALLENGES, command.challenge_id)
    if challenge is None or challenge.client != context.client_short or not challenge.state.is_open:
        return Result(Code.OK)
    return Result(Code.OK, events=(end(transaction, command.challenge_id, challenge, Reason.CANCELLED, context),))


# Events and fields


def _event(kind: str, context: Context, command: BeginChallenge, reason: Reason, token_id: str) -> Event:
    return Event(
        kind,
        context.client,
        context.request_id,
        command.user_id,
        token_id,
        reason,
        command.application,
        command.address,
    )


def _check_fields(command: BeginChallenge) -> None:
    if not is_user_id(command.user_id.encode()):
        raise Refused(Code.INVALID_ARGUMENT, "user_id")
    if len(command.session) != SESSION_BYTES:
        raise Refused(Code.INVALID_ARGUMENT, "session")
    if len(command.language) > LANGUAGE_CHARACTERS_MAX:
        raise Refused(Code.INVALID_ARGUMENT, "language")
    if len(command.application.encode()) > APPLICATION_BYTES_MAX:
        raise Refused(Code.INVALID_ARGUMENT, "client.application")
    if len(command.address.encode()) > ADDRESS_BYTES_MAX:
        raise Refused(Code.INVALID_ARGUMENT, "client.address")


def _facts_of(context: Context) -> BeginFacts:
    try:
        facts = _facts.decode(context.generated)
    except msgspec.DecodeError, UnicodeDecodeError:
        raise Refused(Code.INVALID_ARGUMENT, "generated") from None
    if len(facts.random) != RANDOM_BYTES:
        raise Refused(Code.INVALID_ARGUMENT, "generated")
    return facts
