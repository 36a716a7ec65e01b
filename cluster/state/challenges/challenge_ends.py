"""Ends challenges that the user did not answer: a code was typed instead, they expired, or their connector was lost."""

from bisect import bisect_left
from typing import Final

from msgspec.structs import replace

from cluster.state.challenges import rate_limits
from cluster.state.challenges.records import (
    ACCEPTANCE_TOLD_MS,
    CHALLENGES,
    CHALLENGES_MAX,
    EARLIER_CHALLENGES_MAX,
    HELPDESK_APPLICATION,
    KEPT_MS,
    LEASE_OF,
    USER_CHALLENGES,
    Challenge,
)
from cluster.state.clients.records import LEASES
from cluster.state.core import features, shares
from cluster.state.core.context import Context, Reads
from cluster.state.core.results import ChangeEvent, Event, Reason
from cluster.state.core.rule_index import NO_VERDICT, Verdict
from cluster.state.core.store import Store, Transaction
from cluster.state.rules import enforcement, permitted
from cluster.state.sign_in import tallies
from cluster.state.users.records import Method
from factors.challenge import Event as ChallengeEvent
from factors.challenge import Outcome, State, step

MINUTE_MS: Final = 60_000
MINUTE_BYTES: Final = 8
FORGOTTEN_MAX: Final = 64  # with each log entry
# In a table with this many challenges, each new one examines some others, and deletes those that ended long enough ago.
CROWDED: Final = 2_000
EXAMINED: Final = 16
NEEDED_MS: Final = 2 * ACCEPTANCE_TOLD_MS
CALLS: Final = frozenset({State.CALLING, State.CALLING_BACKUP})


def end(transaction: Transaction, challenge_id: bytes, challenge: Challenge, reason: Reason, context: Context) -> Event:
    """End an open challenge without a decision by the user."""
    ended = replace(
        challenge,
        state=step(challenge.state, ChallengeEvent.CANCELLED).state,
        ended_ms=context.now_ms,
        reason=reason,
    )
    transaction.write(CHALLENGES, challenge_id, ended)
    return decision_event(transaction, ended, context, challenge_id)


def verdict_of(reads: Reads, challenge: Challenge, context: Context) -> Verdict:
    """Decide a challenge by the access rules that are in effect now. The helpdesk's challenges sign no one in."""
    is_of_helpdesk = challenge.application == HELPDESK_APPLICATION and challenge.apart
    is_limited = bool(context.access_rules.rules) or permitted.were_used(reads)
    if not is_limited or not challenge.user_id or is_of_helpdesk:
        return NO_VERDICT
    return enforcement.verdict_at(reads, context.access_rules, challenge.place, challenge.user_id, context.now_ms)


def decision_event(reads: Reads, challenge: Challenge, context: Context, challenge_id: bytes) -> Event:
    """The event for the end of a challenge, with the name of the access rule that matches it."""
    event = event_of(challenge, "challenge_ended", context, challenge_id)
    verdict = verdict_of(reads, challenge, context)
    if rule := enforcement.as_written(verdict.rule):
        event = enforcement.with_rule(event, rule, verdict.revision)
    return tallies.as_step(event) if challenge.on_page else event


# Codes that are typed while a challenge is open


def end_by_code(transaction: Transaction, key: bytes, context: Context, *, texted: bool) -> tuple[Event, ...]:
    """End the user's open challenge after a sign-in with a code. `texted`: it was the code of this challenge's SMS.

    `Verify` has reported the acceptance, so a client that waits for the challenge is not accepted as well.
    """
    own = transaction.read(USER_CHALLENGES, key)
    latest = None if own is None else transaction.read(CHALLENGES, own.latest)
    if own is None or latest is None or not latest.state.is_open:
        return ()
    if texted:
        rate_limits.count(transaction, context.now_ms, latest.user_id, latest.phone, accepted=1, apart=latest.apart)
        rate_limits.count_outcome(transaction, context.now_ms, latest, Outcome.PRESSED)
        if own.last_text is not None:
            transaction.write(USER_CHALLENGES, key, replace(own, last_text=None))
    if latest.method is Method.APP and end_of(transaction, latest, context.now_ms) is Reason.NONE:
        transaction.write(USER_CHALLENGES, key, rate_limits.without_miss(own, latest.began_ms))
    return (end(transaction, own.latest, latest, Reason.CANCELLED, context),)


# Expiry and cleanup


def end_of(reads: Reads, challenge: Challenge, now_ms: int) -> Reason:
    """Return why a challenge ended, or NONE while it is open. Expiry and lost leases are computed, not stored."""
    if not challenge.state.is_open:
        return Reason(challenge.reason)
    if now_ms >= challenge.until_ms:
        return Reason.EXPIRED
    if challenge.state in CALLS:
        lease = reads.read(LEASES, LEASE_OF[challenge.method].encode())
        if lease is None or lease.epoch != challenge.epoch or not lease.is_held(now_ms):
            return Reason.CONNECTOR_LOST
    return Reason.NONE


def ended_ms(reads: Reads, challenge: Challenge) -> int:
    """Return the time at which a finished challenge ended."""
    if not challenge.state.is_open:
        return challenge.ended_ms
    lease = reads.read(LEASES, LEASE_OF[challenge.method].encode())
    if lease is None or challenge.state not in CALLS:
        return challenge.until_ms
    return min(challenge.until_ms, lease.until_ms if lease.epoch == challenge.epoch else lease.acquired_ms)


def challenges_max(version: int) -> int:
    return CHALLENGES_MAX if version >= features.SHARED_TABLES else EARLIER_CHALLENGES_MAX


def has_room(transaction: Transaction, context: Context, *, is_minor: bool) -> bool:
    """Whether this client may add a challenge. Minor ones leave half of the table to sign-ins with a first factor."""
    most = challenges_max(context.command_version)
    if is_minor and transaction.count(CHALLENGES) >= most // 2:
        return False
    return shares.has_room(transaction, CHALLENGES, most, context)


def make_room(transaction: Transaction, context: Context, random: bytes) -> None:
    """Delete some ended challenges early, so that the size of the table does not limit the rate of sign-ins.

    The search begins at a random place, because open text messages may fill the oldest places for ten minutes.
    """
    order = transaction.keys_before(CHALLENGES)
    if context.command_version < features.SHARED_TABLES or len(order) < CROWDED:
        return
    first = int.from_bytes(random, "big") % len(order)
    for key in order[first : first + EXAMINED]:
        challenge = transaction.read(CHALLENGES, key)
        if challenge is None or end_of(transaction, challenge, context.now_ms) is Reason.NONE:
            continue
        if context.now_ms >= ended_ms(transaction, challenge) + NEEDED_MS:
            _delete(transaction, key, challenge, context.now_ms)


def forget(store: Store, now_ms: int) -> None:
    """Delete old challenges, up to FORGOTTEN_MAX at a time. Called with each log entry."""
    order = store.sorted_keys(CHALLENGES)
    oldest = ((now_ms - KEPT_MS) // MINUTE_MS).to_bytes(MINUTE_BYTES, "big")
    if not order or order[0] >= oldest:
        return
    transaction = Transaction(store)
    for key in order[: min(FORGOTTEN_MAX, bisect_left(order, oldest))]:
        challenge = store.read(CHALLENGES, key)
        assert challenge is not None, "every key of the table has a record"
        _delete(transaction, key, challenge, now_ms)
    store.commit(transaction.writes)


def _delete(transaction: Transaction, key: bytes, challenge: Challenge, now_ms: int) -> None:
    """A text message whose code was never typed counts against its country, because that is a sign of SMS pumping."""
    if challenge.state is State.TEXTED and challenge.user_id:
        rate_limits.count(transaction, now_ms, challenge.user_id, challenge.phone, missed=1, apart=challenge.apart)
        rate_limits.count_outcome(transaction, now_ms, challenge, Outcome.NO_ACTION)
    transaction.delete(CHALLENGES, key)


def event_of(challenge: Challenge, kind: str, context: Context, challenge_id: bytes) -> Event:
    return ChangeEvent(
        kind,
        context.client,
        context.request_id,
        challenge.user_id,
        challenge.token_id,
        Reason(challenge.reason),
        challenge.application,
        challenge.address,
        subject=challenge_id.hex(),
    )
