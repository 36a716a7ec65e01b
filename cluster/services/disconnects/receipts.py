"""Says what has become of disconnects: for a user's page, and for the directory that waits for an approval."""

from collections.abc import Iterator, Mapping
from typing import Any, Final

from cluster.services.rules.policies import site_file
from cluster.services.site.file_facts import applications_in, display_name_of
from cluster.state.apply import State
from cluster.state.core.results import Reason
from cluster.state.disconnects import queue, signed_in, triggers
from cluster.state.disconnects.records import (
    DISCONNECTS,
    HOLDS,
    SIGNED_IN,
    SWEEPS,
    Progress,
    SignedIn,
    hold_term,
    name_term,
)
from cluster.state.sign_in.records import ATTEMPTS
from cluster.state.site.declarations import DISCONNECTING
from watchword.v1 import disconnects_pb2 as messages
from watchword.v1.disconnects_pb2 import DisconnectReceipt, DisconnectResult, WaitingDisconnects

SHOWN_MS: Final = 30 * 24 * 3_600_000
# A user may have several names at one application. The first of these results stands for them all.
_ORDER: Final = (
    *(messages.DISCONNECT_RESULT_REFUSED, messages.DISCONNECT_RESULT_NO_ANSWER, messages.DISCONNECT_RESULT_NOT_SENT),
    *(messages.DISCONNECT_RESULT_RETRYING, messages.DISCONNECT_RESULT_NEEDS_APPROVAL),
    *(messages.DISCONNECT_RESULT_SENDING, messages.DISCONNECT_RESULT_ENDED, messages.DISCONNECT_RESULT_NOTHING_OPEN),
    *(messages.DISCONNECT_RESULT_SIGNED_IN_AGAIN, messages.DISCONNECT_RESULT_UNREACHABLE),
    messages.DISCONNECT_RESULT_NO_SIGN_IN,
)


def is_reachable(options: Mapping[str, Any]) -> bool:
    return any(map(options.get, DISCONNECTING))


def of_user(state: State, user_id: str, now_ms: int) -> list[DisconnectReceipt]:
    """The receipts of the last 30 days. After a revocation, every application of the site is in one of them.

    Sign-ins to an application that can't be reached are not kept. So after the user has left its permitted groups, it
    has a receipt only if it is in the user's last attempts.
    """
    own = signed_in.of(state, key := user_id.encode())
    is_revoked = bool(own.revoked_ms) and now_ms < own.revoked_ms + SHOWN_MS
    results: dict[str, list[tuple[DisconnectResult.ValueType, int]]] = {}
    for each in own.signed_in:
        if each.progress is Progress.HELD or (each.progress and now_ms < each.changed_ms + SHOWN_MS):
            results.setdefault(each.application, []).append((_result(state, each, now_ms), each.changed_ms))
        elif is_revoked:
            results.setdefault(each.application, []).append((messages.DISCONNECT_RESULT_SIGNED_IN_AGAIN, 0))
    attempts = state.read(ATTEMPTS, key) or []
    used = {each.application for each in attempts if each.reason == Reason.ACCEPTED and now_ms < each.at_ms + SHOWN_MS}
    applications = applications_in(site_file(state)) if is_revoked or results or used else {}
    for name, options in applications.items():
        has_left = display_name_of(name, options) in used and signed_in.has_left(state, name, key, now_ms)
        if not is_reachable(options) and (is_revoked or has_left or name in results):
            results[name] = [(messages.DISCONNECT_RESULT_UNREACHABLE, 0)]
        elif is_revoked:
            results.setdefault(name, [(messages.DISCONNECT_RESULT_NO_SIGN_IN, 0)])
    receipts: dict[tuple[int, str], DisconnectReceipt] = {}
    for name, found in sorted(results.items()):
        result, at_ms = min(found, key=lambda each: _ORDER.index(each[0]))
        place = _ORDER.index(result), name if at_ms else ""
        receipt = receipts.setdefault(place, DisconnectReceipt(result=result, at_ms=at_ms))
        receipt.applications.append(display_name_of(name, applications.get(name, {})))
    return [receipts[each] for each in sorted(receipts)]


def _result(state: State, one: SignedIn, now_ms: int) -> DisconnectResult.ValueType:
    queued = (state.read(DISCONNECTS, key) for key in state.find(DISCONNECTS, name_term(one.application, one.name)))
    is_queued = any(each and now_ms < each.created_ms + queue.GIVEN_UP_MS for each in queued)
    if one.progress is Progress.NO_ANSWER and is_queued:
        return messages.DISCONNECT_RESULT_RETRYING
    if one.progress is Progress.QUEUED and not is_queued:
        return messages.DISCONNECT_RESULT_NOT_SENT
    if one.progress is Progress.HELD and not triggers.is_waiting(state, one.hold):
        is_coming = state.read(HOLDS, one.hold.encode()) or state.packed(SWEEPS, one.application.encode()) is not None
        return messages.DISCONNECT_RESULT_SENDING if is_coming else messages.DISCONNECT_RESULT_NOT_SENT
    return DisconnectResult.ValueType(one.progress)


def waiting(state: State, lease: str) -> Iterator[WaitingDisconnects]:
    """The disconnects that this directory has caused, and that need an approval."""
    for hold, each in triggers.holds_of(state, lease):
        if each.is_waiting and (users := len(state.find(SIGNED_IN, hold_term(hold)))):
            yield WaitingDisconnects(run=hold, application=each.application, users=users)
