"""Rate limits for calls and text messages: open countries, hourly counts, and pauses.

Each call costs money and attention, and anyone who has a password can trigger one. So users, numbers and countries have
limits for each hour of log time, countries are closed until an operator opens them, and a country closes automatically
if almost none of its challenges are accepted.

Challenges that a portal begins without a first factor are counted separately (`apart`), against the same limits. So
they cannot use up the calls of other applications, pause them, or close a country for them.
"""

import re
from bisect import bisect_left
from hashlib import blake2b
from typing import Final

from msgspec.structs import replace

from cluster.state.challenges.commands import SetCountries
from cluster.state.challenges.records import (
    COUNTRIES,
    COUNTRIES_MAX,
    HOUR_MS,
    REACHED,
    Challenge,
    Country,
    Phone,
    Reached,
    UserChallenges,
)
from cluster.state.core.command_registry import handles
from cluster.state.core.context import Context, Reads
from cluster.state.core.results import Code, Event, Reason, Refused, Result
from cluster.state.core.store import Store, Transaction
from cluster.state.settings.records import PhoneRules
from cluster.state.users.records import Method
from factors.challenge import Outcome
from factors.lockout import Lockout, record_failure

HOURS_KEPT: Final = 1  # in addition to the current hour
FORGOTTEN_MAX: Final = 256  # counts per log entry
# A country closes automatically once this many challenges have ended in an hour, with fewer than a tenth accepted.
ENDS_MIN: Final = 20
ACCEPTED_PART: Final = 10
_COUNTRY: Final = re.compile(r"[A-Z]{2}|001")
_HOUR_BYTES: Final = 4
_DIGEST_BYTES: Final = 16
_USER = b"u"
_NUMBER = b"n"
COUNTRY = b"c"
OUTCOME = b"o"


def _key(now_ms: int, kind: bytes, name: str, apart: bool) -> bytes:
    what = name.encode() if kind == COUNTRY else blake2b(name.encode(), digest_size=_DIGEST_BYTES).digest()
    return (now_ms // HOUR_MS).to_bytes(_HOUR_BYTES, "big") + (kind.upper() if apart else kind) + what


def split_counter_key(key: bytes) -> tuple[int, bytes, bytes]:
    """Split a key into the start of its hour in milliseconds, its kind, and its digest or country.

    The kind is a capital letter if the count is `apart`.
    """
    return (
        int.from_bytes(key[:_HOUR_BYTES], "big") * HOUR_MS,
        key[_HOUR_BYTES : _HOUR_BYTES + 1],
        key[_HOUR_BYTES + 1 :],
    )


def _keys(now_ms: int, user_id: str, phone: Phone, apart: bool) -> list[bytes]:
    if not phone.number:
        return []  # approval requests in the app cost nothing
    keys = [_key(now_ms, _NUMBER, phone.number, apart), _key(now_ms, COUNTRY, phone.country, apart)]
    return [_key(now_ms, _USER, user_id, apart), *keys] if user_id else keys


def count(
    transaction: Transaction,
    now_ms: int,
    user_id: str,
    phone: Phone,
    *,
    begun: int = 0,
    accepted: int = 0,
    missed: int = 0,
    apart: bool,
) -> None:
    """Add to the counts of the user, the number and its country. `user_id` is empty for a test call."""
    for key in _keys(now_ms, user_id, phone, apart):
        before = transaction.read(REACHED, key) or Reached()
        after = Reached(before.begun + begun, before.accepted + accepted, before.missed + missed)
        transaction.write(REACHED, key, after)


def count_outcome(transaction: Transaction, now_ms: int, challenge: Challenge, outcome: Outcome) -> None:
    """Count the outcome of a call, a text message or an approval request."""
    hour = (now_ms // HOUR_MS).to_bytes(_HOUR_BYTES, "big")
    key = hour + OUTCOME + bytes((challenge.method, outcome))
    before = transaction.read(REACHED, key) or Reached()
    waited_ms = max(0, now_ms - challenge.began_ms)
    transaction.write(REACHED, key, replace(before, begun=before.begun + 1, ms=before.ms + waited_ms))


def refusal(
    transaction: Transaction, user_id: str, phone: Phone, method: Method, context: Context, *, apart: bool
) -> tuple[Reason, tuple[Event, ...]]:
    """Return why this phone may not get a call or text message now, or NONE, and any events."""
    now_ms = context.now_ms
    limits = context.rules.phones
    country = transaction.read(COUNTRIES, phone.country.encode())
    if country is None or is_closed(country, method):
        return Reason.COUNTRY_CLOSED, ()
    of_country = transaction.read(REACHED, _key(now_ms, COUNTRY, phone.country, apart)) or Reached()
    if not country.home:
        ends = of_country.accepted + of_country.missed
        if ends >= ENDS_MIN and of_country.accepted * ACCEPTED_PART < ends:
            if apart:
                return Reason.LIMITED, ()
            transaction.write(COUNTRIES, phone.country.encode(), replace(country, closed_ms=now_ms))
            return Reason.COUNTRY_CLOSED, (context.change_event("country_closed", phone.country),)
    if is_limited(transaction, user_id, phone.number, now_ms, limits, apart=apart):
        return Reason.LIMITED, ()
    if of_country.begun >= limits.country_hour:
        if not country.home:
            return Reason.LIMITED, (context.change_event("reach_limited", phone.country),)
        if of_country.begun == limits.country_hour:
            return Reason.NONE, (context.change_event("reach_limited", phone.country),)
    return Reason.NONE, ()


def is_closed(country: Country | None, method: Method) -> bool:
    """Whether the country is currently closed for this method."""
    if country is None or country.closed_ms:
        return True
    return not (country.texts if method is Method.TEXT_MESSAGE else country.calls)


def is_limited(
    reads: Reads, user_id: str, number: str, now_ms: int, limits: PhoneRules, *, apart: bool = False
) -> bool:
    """Whether the user or the number has reached the limit of calls and text messages for this hour."""
    counted = [
        (_key(now_ms, _NUMBER, number, apart), limits.number_hour),
        *([(_key(now_ms, _USER, user_id, apart), limits.user_hour)] if user_id else []),
    ]
    return any((reads.read(REACHED, key) or Reached()).begun >= most for key, most in counted)


def is_paused_apart(reads: Reads, user_id: str, now_ms: int, limits: PhoneRules) -> bool:
    """Whether the user has refused or ignored too many of a portal's calls in this hour."""
    counted = reads.read(REACHED, _key(now_ms, _USER, user_id, apart=True)) or Reached()
    return counted.missed >= limits.pause.failures_max


def paused_until_ms(own: UserChallenges, limits: PhoneRules) -> int:
    """Return the end of the pause that follows too many denied or ignored challenges."""
    pause = limits.pause
    missed = own.missed_ms[-pause.failures_max :]
    if len(missed) == pause.failures_max and missed[-1] - missed[0] < pause.window_ms:
        return max(own.paused_until_ms, missed[-1] + pause.duration_ms)
    return own.paused_until_ms


def add_approval_request(own: UserChallenges, now_ms: int, limits: PhoneRules) -> UserChallenges:
    """Return the record with a new approval request counted as ignored. See UserChallenges."""
    return replace(own, missed_ms=(*own.missed_ms, now_ms)[-limits.pause.failures_max :])


def without_miss(own: UserChallenges, began_ms: int) -> UserChallenges:
    """Return the record without the approval request that began then, which was approved or is no longer needed."""
    left = list(own.missed_ms)
    if began_ms in left:
        left.remove(began_ms)
    return replace(own, missed_ms=tuple(left))


def with_miss(own: UserChallenges, now_ms: int, limits: PhoneRules) -> UserChallenges:
    """Return the record with one more denied or ignored call or approval request."""
    after = record_failure(Lockout(own.missed_ms, own.paused_until_ms), now_ms, limits.pause)
    return replace(own, missed_ms=after.failures_ms, paused_until_ms=after.locked_until_ms)


@handles(SetCountries)
def set_countries(transaction: Transaction, command: SetCountries, context: Context) -> Result:
    """Open and close countries. This also reopens a country that was closed automatically."""
    if not command.countries or len({each.country for each in command.countries}) < len(command.countries):
        raise Refused(Code.INVALID_ARGUMENT, "countries")
    events = []
    for rule in command.countries:
        if _COUNTRY.fullmatch(rule.country) is None:
            raise Refused(Code.INVALID_ARGUMENT, "countries")
        key = rule.country.encode()
        if rule.calls or rule.texts:
            transaction.write(COUNTRIES, key, Country(rule.calls, rule.texts, rule.home))
        else:
            transaction.delete(COUNTRIES, key)
        allowed = [
            name for name, is_open in (("calls", rule.calls), ("texts", rule.texts), ("home", rule.home)) if is_open
        ]
        events.append(context.change_event("country_set", f"{rule.country}={'+'.join(allowed) or 'closed'}"))
    if transaction.count(COUNTRIES) > COUNTRIES_MAX:
        raise Refused(Code.INVALID_ARGUMENT, "countries")
    return Result(Code.OK, events=tuple(events))


def forget(store: Store, now_ms: int) -> None:
    """Delete the counts of past hours, up to FORGOTTEN_MAX at a time. Called with each log entry."""
    order = store.sorted_keys(REACHED)
    oldest = (now_ms // HOUR_MS - HOURS_KEPT).to_bytes(_HOUR_BYTES, "big")
    over = order[: min(FORGOTTEN_MAX, bisect_left(order, oldest))] if order and order[0] < oldest else ()
    if over:
        store.commit({(REACHED.name, key): None for key in over})
