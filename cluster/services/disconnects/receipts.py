"""Says what has become of disconnects: for a user's page, and for the changes that wait for an approval."""

from collections.abc import Iterator, Mapping
from typing import Any, Final

from cluster.services.site.file_facts import applications_in, display_name_of
from cluster.services.site.stored_file import site_file
from cluster.state.apply import State
from cluster.state.browsers.forgetting import sessions_of
from cluster.state.core.results import ACCEPTANCES
from cluster.state.disconnects import departures, queue, signed_in
from cluster.state.disconnects.records import (
    DISCONNECTS,
    HOLDS,
    SIGNED_IN,
    SIGNED_IN_MAX,
    SWEEPS,
    Progress,
    SignedIn,
    hold_term,
    name_term,
    read_signed_in,
)
from cluster.state.rules.records import FORWARDED
from cluster.state.sign_in.records import ATTEMPTS
from cluster.state.site.declarations import DISCONNECTING
from watchword.v1 import disconnects_pb2 as messages
from watchword.v1.disconnects_pb2 import DisconnectReceipt, DisconnectResult, WaitingDisconnects

SHOWN_MS: Final = 30 * 24 * 3_600_000
# A user may have several names at one application. The first of these results stands for them all.
_ORDER: Final = tuple(
    DisconnectResult.Value(f"DISCONNECT_RESULT_{name}")
    for name in (
        *("REFUSED", "NO_ANSWER", "NOT_SENT", "SHARED_NAME", "RETRYING", "NEEDS_APPROVAL", "SENDING"),
        *("PARTLY_ENDED", "NOTHING_OPEN", "SIGNED_IN_AGAIN", "ENDED", "UNREACHABLE", "NO_SIGN_IN"),
    )
)


def is_reachable(options: Mapping[str, Any]) -> bool:
    return any(map(options.get, DISCONNECTING.values()))


def list_receipts(state: State, user_id: str, now_ms: int) -> list[DisconnectReceipt]:
    """The receipts of the last 30 days. After a revocation, every application of the site is in one of them.

    Sign-ins to an application that takes no disconnects are not kept. So it counts as used only if it is in the user's
    last attempts or sessions.
    """
    own = read_signed_in(state, key := user_id.encode())
    is_revoked = bool(own.revoked_ms) and now_ms < own.revoked_ms + SHOWN_MS
    recent = {e.application for e in own.signed_in if e.progress is Progress.HELD or now_ms < e.changed_ms + SHOWN_MS}
    results: dict[str, list[tuple[DisconnectResult.ValueType, int]]] = {}
    relevant = [each for each in own.signed_in if is_revoked or each.application in recent]
    for sign_in in relevant:
        results.setdefault(sign_in.application, []).append((_result(state, sign_in, now_ms), sign_in.changed_ms))
    attempts = state.read(ATTEMPTS, key) or []
    shown = {each.application for each in attempts if each.reason in ACCEPTANCES and now_ms < each.at_ms + SHOWN_MS}
    applications = applications_in(site_file(state)) if is_revoked or results or shown else {}
    used = {name for name, options in applications.items() if display_name_of(name, options) in shown}
    used |= {*results, *(name for each in sessions_of(state, user_id).for_sign_out for name in each.applications)}
    if forwarded := state.read(FORWARDED, key):
        used.add(forwarded.application)
    may_be_dropped = len(own.signed_in) >= SIGNED_IN_MAX
    unrecorded = messages.DISCONNECT_RESULT_NOT_SENT if may_be_dropped else messages.DISCONNECT_RESULT_NO_SIGN_IN
    for name, options in applications.items():
        has_left = name in used and signed_in.has_left(state, name, key, now_ms)
        if not is_reachable(options) and (is_revoked or has_left or name in results):
            results[name] = [(messages.DISCONNECT_RESULT_UNREACHABLE, 0)]
        elif is_revoked:
            results.setdefault(name, [(unrecorded, 0)])
    receipts: dict[tuple[bool, int, bool, str], DisconnectReceipt] = {}
    for name, found in sorted(results.items()):
        (result, at_ms) = _combine_results(found)
        options = applications.get(name, {})
        new = DisconnectReceipt(result=result, at_ms=at_ms, is_unused=name not in used and not may_be_dropped)
        new.is_unsupported = (
            result == messages.DISCONNECT_RESULT_UNREACHABLE and options.get("kind") not in DISCONNECTING
        )
        place = new.is_unused, _ORDER.index(result), new.is_unsupported, name if at_ms else ""
        receipts.setdefault(place, new).applications.append(display_name_of(name, options))
    return [receipts[each] for each in sorted(receipts)]


def _combine_results(found: list[tuple[DisconnectResult.ValueType, int]]) -> tuple[DisconnectResult.ValueType, int]:
    result, at_ms = min(found, key=lambda each: _ORDER.index(each[0]))
    is_partial = result == messages.DISCONNECT_RESULT_NOTHING_OPEN and messages.DISCONNECT_RESULT_ENDED in dict(found)
    return messages.DISCONNECT_RESULT_PARTLY_ENDED if is_partial else result, at_ms


def _result(state: State, one: SignedIn, now_ms: int) -> DisconnectResult.ValueType:
    queued = (state.read(DISCONNECTS, key) for key in state.find(DISCONNECTS, name_term(one.application, one.name)))
    waiting = [
        each for each in queued if each and not each.is_repetition and now_ms < each.created_ms + queue.GIVEN_UP_MS
    ]
    is_queued = bool(waiting)
    if one.progress is Progress.NONE:  # the disconnect goes on at the places where the user has not signed in again
        is_retried = any(each.attempts for each in waiting)
        return messages.DISCONNECT_RESULT_RETRYING if is_retried else messages.DISCONNECT_RESULT_SIGNED_IN_AGAIN
    if one.is_passed_on and one.progress in {Progress.QUEUED, Progress.NO_ANSWER}:
        return messages.DISCONNECT_RESULT_SHARED_NAME
    if one.progress is Progress.NO_ANSWER and is_queued:
        return messages.DISCONNECT_RESULT_RETRYING
    if one.progress is Progress.QUEUED and not is_queued:
        return messages.DISCONNECT_RESULT_NOT_SENT
    if one.progress is Progress.HELD and not departures.is_waiting(state, one.hold):
        is_coming = (
            state.read(HOLDS, one.hold.encode()) or state.read_packed(SWEEPS, one.application.encode()) is not None
        )
        return messages.DISCONNECT_RESULT_SENDING if is_coming else messages.DISCONNECT_RESULT_NOT_SENT
    return DisconnectResult.ValueType(one.progress)


def list_waiting(state: State, lease: str) -> Iterator[WaitingDisconnects]:
    """The disconnects that this directory has caused, or with OF_SITE any other change, and that need an approval."""
    for hold, record in departures.holds_of(state, lease):
        if record.is_waiting and (users := len(state.find(SIGNED_IN, hold_term(hold)))):
            yield WaitingDisconnects(run=hold, application=record.application, users=users)
