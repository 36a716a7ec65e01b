"""Records the sign-ins that were refused for something other than a second factor, such as a wrong password.

Anyone can cause these refusals. So they decide nothing, are kept apart from the attempts on which decisions rest, and
have an hourly limit of events. Each reason has its own limit, so that a flood of one can't hide another.
"""

from collections import Counter
from typing import Final

from msgspec.structs import replace

from cluster.state.challenges.records import HOUR_MS
from cluster.state.core.command_registry import handles
from cluster.state.core.context import Context, Reads
from cluster.state.core.results import ACCEPTANCES, Code, CountedEvent, Event, Reason, Refused, Result
from cluster.state.core.store import Transaction
from cluster.state.sessions.records import Proof
from cluster.state.sign_in import spraying, tallies
from cluster.state.sign_in.commands import RecordRefusals, ReportedRefusal
from cluster.state.sign_in.records import (
    ADDRESS_BYTES_MAX,
    APPLICATION_BYTES_MAX,
    ATTEMPTS,
    CAUSE,
    REFUSAL_EVENTS,
    REFUSALS,
    REFUSALS_KEPT,
    REPEATS_MAX,
    REPORTED_REFUSALS_MAX,
    Attempt,
    Refusal,
    UserRefusals,
)
from cluster.state.users.owned_users import count_site_users
from cluster.state.users.records import USERS

KIND: Final = "sign_in_refused"
# The most events for one reason in an hour: of one user, and of all users. Large sites get one for every ten users.
USER_EVENTS_MAX: Final = 10
EVENTS_MAX: Final = 500
_CAUSES: Final = {
    Reason.WRONG_PASSWORD: ("wrong_password",),
    Reason.NO_TRIES_LEFT: ("no_tries_left",),
    Reason.PASSWORD_EXPIRED: ("password_expired", "password_must_be_changed", "new_password_refused"),
    Reason.ACCOUNT_DISABLED: ("account_disabled", "account_expired"),
    Reason.ACCOUNT_LOCKED: ("account_locked",),
    Reason.ACCOUNT_RESTRICTED: (
        *("account_restricted", "outside_logon_hours", "not_from_this_computer", "too_many_groups"),
        "change_refused",
    ),
    Reason.ACCOUNT_NOT_MATCHED: (
        *("not_in_directory", "account_not_synchronized", "no_directory_for_domain", "name_outside_domains"),
        *("ambiguous_name", "ambiguous_domain"),
    ),
    Reason.DIRECTORY_UNAVAILABLE: ("bind_not_answered", "directory_error", "change_not_answered", "no_directory"),
    Reason.UPSTREAM_UNAVAILABLE: ("no_upstream_server", "no_previous_server"),
    Reason.PASSWORD_NEEDED: ("passkey_not_sufficient", "pin_not_sufficient"),
    Reason.METHOD_NOT_POSSIBLE: ("method_not_possible", "no_code", "pin_needs_pap"),
    Reason.NO_LONGER_VALID: ("no_longer_valid", "phone_too_late"),
    Reason.GROUPS_UNKNOWN: ("groups_unknown",),
    Reason.NOT_PERMITTED: ("not_permitted",),
    Reason.USER_UNMATCHED: ("user_unmatched",),
    Reason.REQUEST_NOT_MET: ("request_not_met", "no_email_address"),
    Reason.NO_TOKEN: ("no_factor",),
    Reason.LOCKED: ("locked",),
    Reason.DISABLED: ("disabled",),
    Reason.BLOCKED: ("blocked",),
}
REASON_OF: Final = {cause: reason for reason, causes in _CAUSES.items() for cause in causes}


@handles(RecordRefusals)
def record_refusals(transaction: Transaction, command: RecordRefusals, context: Context) -> Result:
    if len(command.refusals) > REPORTED_REFUSALS_MAX or not all(map(_is_valid, command.refusals)):
        raise Refused(Code.INVALID_ARGUMENT, "refusals")
    events: list[Event] = []
    for refusal in command.refusals:
        events += record_refusal(
            transaction, refusal.user_id, refusal.cause, refusal.application, refusal.address, context, refusal.times
        )
    return Result(Code.OK, events=tuple(events))


def record_refusal(
    transaction: Transaction, user_id: str, cause: str, application: str, address: str, context: Context, times: int = 1
) -> tuple[Event, ...]:
    """Add a refusal to the user's history and to the dashboard's counts. Returns the events for the command's result.

    `cause` is a word of REASON_OF; any other has the reason OTHER. An unknown name is only counted. Call this only
    from command version 9 on.
    """
    key = user_id.encode()
    hour = context.now_ms // HOUR_MS
    reason = REASON_OF.get(cause, Reason.OTHER)
    if transaction.read_packed(USERS, key) is None:
        user_id = ""
        reason = Reason.UNKNOWN_USER
    note = "" if cause == reason.name.lower() else cause
    tallies.write_counts(transaction, Counter({(reason, Proof.NONE, application): times}), context.now_ms)
    event = CountedEvent(
        KIND, context.client, context.request_id, user_id, "", reason, application, address, note, times
    )
    if not user_id:
        return _limit_events(transaction, event, context)
    user_refusals = transaction.read(REFUSALS, key) or UserRefusals()
    logged = user_refusals.logged if user_refusals.hour == hour else ()
    events = _limit_events(transaction, event, context) if logged.count(reason) < USER_EVENTS_MAX else ()
    latest = Refusal(Attempt(context.now_ms, reason, "", context.client_short, application, address, note), times)
    # Only refusals of the last hour, and since the last sign-in, are counted together.
    since_ms = max(accepted_ms(transaction, key), context.now_ms - HOUR_MS)
    kept = _add_refusal(user_refusals.kept, latest, since_ms)
    if events:
        logged = (*logged, reason)
    transaction.write(REFUSALS, key, replace(user_refusals, kept=kept, hour=hour, logged=logged))
    if reason is Reason.WRONG_PASSWORD:
        events += spraying.count_wrong_password(transaction, key, context)
    return events


def list_for_user(reads: Reads, key: bytes) -> tuple[Refusal, ...]:
    """A user's latest refusals, oldest first."""
    return (reads.read(REFUSALS, key) or UserRefusals()).kept


def note_sign_in(transaction: Transaction, key: bytes, now_ms: int) -> None:
    """Settle the user's refusals after a sign-in whose last step was the password, which is no recorded attempt."""
    user_refusals = transaction.read(REFUSALS, key)
    if user_refusals is not None and user_refusals.kept[-1].latest.at_ms >= user_refusals.accepted_ms:
        transaction.write(REFUSALS, key, replace(user_refusals, accepted_ms=now_ms))
    spraying.clear_user(transaction, key)


def accepted_ms(reads: Reads, key: bytes) -> int:
    """The time of the user's latest accepted attempt, or of a later sign-in that followed a refusal; or 0."""
    accepted_times = (each.at_ms for each in reads.read(ATTEMPTS, key) or () if each.reason in ACCEPTANCES)
    user_refusals = reads.read(REFUSALS, key) or UserRefusals()
    return max([user_refusals.accepted_ms, *accepted_times])


def _add_refusal(kept: tuple[Refusal, ...], new: Refusal, since_ms: int) -> tuple[Refusal, ...]:
    """Append a refusal, or count it with an equal one that is not older than `since_ms`.

    A full list loses the oldest entry with its most frequent reason. If that is recent, the next one takes its count.
    """
    updated = list(kept)
    for earlier in kept:
        if earlier.latest.at_ms >= since_ms and replace(earlier.latest, at_ms=new.latest.at_ms) == new.latest:
            updated.remove(earlier)
            new = _merge_refusals(earlier, new)
    updated.append(new)
    if len(updated) > REFUSALS_KEPT:
        reasons = [each.latest.reason for each in updated]
        frequent = max(reasons, key=reasons.count)
        oldest, *later = (place for place, reason in enumerate(reasons) if reason == frequent)
        if later and updated[oldest].latest.at_ms >= since_ms:
            updated[later[0]] = _merge_refusals(updated[oldest], updated[later[0]])
        del updated[oldest]
    return tuple(updated)


def _merge_refusals(earlier: Refusal, later: Refusal) -> Refusal:
    """Count two refusals together, without the details in which they differ."""
    details = ("client", "application", "address", "note")
    different = {name: "" for name in details if getattr(earlier.latest, name) != getattr(later.latest, name)}
    return Refusal(replace(later.latest, **different), min(earlier.times + later.times, REPEATS_MAX))


def _limit_events(transaction: Transaction, event: Event, context: Context) -> tuple[Event, ...]:
    """Return the event, unless its reason has had too many in this hour. The last one is followed by a notice."""
    key = bytes([event.reason])
    hour = context.now_ms // HOUR_MS
    counted_hour, left = transaction.read(REFUSAL_EVENTS, key) or (None, 0)
    if counted_hour != hour:
        left = max(EVENTS_MAX, count_site_users(transaction) // 10)
    if not left:
        return ()
    transaction.write(REFUSAL_EVENTS, key, (hour, left - 1))
    return (event,) if left > 1 else (event, context.change_event("refusals_limited", event.reason.name))


def _is_valid(refusal: ReportedRefusal) -> bool:
    return (
        CAUSE.fullmatch(refusal.cause) is not None
        and 0 < refusal.times <= REPEATS_MAX
        and len(refusal.application.encode()) <= APPLICATION_BYTES_MAX
        and len(refusal.address.encode()) <= ADDRESS_BYTES_MAX
    )
