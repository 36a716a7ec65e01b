"""Converts the console's searches for sign-ins and changes to filters of the audit trail, and events to rows."""

from collections.abc import Generator, Sequence
from contextlib import suppress
from dataclasses import replace
from typing import Final

from cluster.services import limits
from cluster.services.audit.event_source import EventPage, EventRecord, Wanted, application_of
from cluster.services.audit.events import DECISION_PREFIX, REASON_PREFIX, choice, event_message, limit_gaps
from cluster.services.core import fields
from cluster.services.errors import CallError, invalid
from cluster.services.staff.helpdesk_scope import IsOwn
from cluster.state.apply import State
from cluster.state.core.event_kinds import EVENT_KINDS
from cluster.state.core.results import Decision, Reason
from cluster.state.sessions.records import Proof
from cluster.state.sign_in import refusals, tallies
from cluster.state.users.reads import get_details
from watchword.v1 import authentication_pb2 as authentication
from watchword.v1 import console_pb2 as messages
from watchword.v1.events_pb2 import AuditEvent

SIGN_INS: Final = tallies.KINDS | {refusals.KIND}
OF_ONE_USER: Final = frozenset(name for name, kind in EVENT_KINDS.items() if kind.category)
CHANGES: Final = frozenset(name for name in OF_ONE_USER if not EVENT_KINDS[name].frequent)
APPLICATIONS_MAX: Final = 16
KINDS_MAX: Final = 200
# The enum values of the names in the audit trail. Names that only newer nodes know are missing.
_DECISIONS: Final = {name.removeprefix(DECISION_PREFIX): value for name, value in authentication.Decision.items()}
_REASONS: Final = {name.removeprefix(REASON_PREFIX): value for name, value in authentication.Reason.items()}


def sign_ins_wanted(state: State, request: messages.ListSignInsRequest) -> Wanted:
    """Raises CallError (INVALID_ARGUMENT)."""
    decision = choice("decision", authentication.Decision, request.decision, DECISION_PREFIX)
    method = ""
    if request.HasField("method"):
        method = choice("method", authentication.Proof, request.method, "PROOF_") or Proof.NONE.name
    return replace(
        _build_filter(state, request),
        kinds=SIGN_INS,
        decision=decision or (Decision.ACCEPT.name if method else ""),
        reason=choice("reason", authentication.Reason, request.reason, REASON_PREFIX),
        application=_text("application", request.application),
        method=method,
        after_index=request.after_index,
    )


def changes_wanted(state: State, request: messages.ListChangesRequest) -> Wanted:
    """Raises CallError (INVALID_ARGUMENT)."""
    callers = {fields.check_max_bytes("by", request.by, limits.USER_ID_BYTES_MAX)} - {""}
    with suppress(CallError):  # it may be empty, or no valid user name
        callers.add(state.pseudonyms.pseudonym_of(fields.user_id(request.by)))
    kinds = _texts("kinds", request.kinds, KINDS_MAX) or (OF_ONE_USER if request.user_id else CHANGES)
    return replace(
        _build_filter(state, request), kinds=kinds, callers=frozenset(callers), rule=_text("rule", request.rule)
    )


def _build_filter(state: State, request: messages.ListSignInsRequest | messages.ListChangesRequest) -> Wanted:
    return Wanted(
        pseudonym=state.pseudonyms.pseudonym_of(fields.user_id(request.user_id)) if request.user_id else "",
        applications=applications_in(request.applications),
        address=_text("address", request.address),
        since_ms=request.since_ms,
        until_ms=request.until_ms,
    )


def applications_in(names: Sequence[str]) -> frozenset[str]:
    return _texts("applications", names, APPLICATIONS_MAX)


def _text(field: str, text: str) -> str:
    return fields.check_max_bytes(field, text, limits.EVENT_TEXT_BYTES_MAX)


def _texts(field: str, texts: Sequence[str], most: int) -> frozenset[str]:
    if len(texts) > most:
        raise invalid(field, f"must be at most {most}")
    return frozenset(_text(field, each) for each in texts)


def coverage(page: EventPage) -> messages.TrailCoverage:
    gaps = [
        messages.TrailGap(since_ms=each.since_ms, until_ms=each.until_ms, old_side=each.old_side)
        for each in limit_gaps(page.missing)
    ]
    needed = max(
        [0, *(each.index for each in page.events[:1] if not each.earlier), *(each.to_index for each in page.missing)]
    )
    return messages.TrailCoverage(
        gaps=gaps,
        searched_since_ms=page.older_ms,
        newest_index=page.newest_index,
        needed_index=min(needed, page.newest_index),
    )


def sign_ins_among(
    state: State, events: Sequence[EventRecord], method: str
) -> Generator[None, None, list[EventRecord]]:
    """Return the events that `tallies` counts as sign-ins, with this method if one is given."""
    found = []
    for event in events:
        is_test = tallies.is_test(event.kind, event.application, has_user=bool(event.pseudonym))
        is_counted = event.reason not in ("", Reason.CANCELLED.name) and not event.step and not is_test
        if is_counted and (
            not method or (event.decision, _method(state, event).name) == (Decision.ACCEPT.name, method)
        ):
            found.append(event)
        yield
    return found


def select_own_events(
    events: Sequence[EventRecord], names: dict[str, str], is_own: IsOwn
) -> Generator[None, None, list[EventRecord]]:
    found = []
    for event in events:
        if is_own(names.get(event.pseudonym, "")):
            found.append(event)
        yield
    return found


def _method(state: State, event: EventRecord) -> Proof:
    if event.method in Proof.__members__:
        return Proof[event.method]
    return (
        tallies.method_of(state, event.kind, event.token_id) if event.decision == Decision.ACCEPT.name else Proof.NONE
    )


def sign_in_rows(
    state: State, events: Sequence[EventRecord], names: dict[str, str]
) -> Generator[None, None, list[messages.SignInRow]]:
    rows = []
    for event in events:
        user_id = names.get(event.pseudonym, "")
        rows.append(
            messages.SignInRow(
                index=event.index,
                number=event.number,
                at_ms=event.at_ms,
                user_id=user_id,
                display_name=get_details(state, user_id).display_name,
                decision=_DECISIONS.get(event.decision, authentication.DECISION_UNSPECIFIED),
                reason=_REASONS.get(event.reason, authentication.REASON_UNSPECIFIED),
                method=authentication.Proof.ValueType(_method(state, event)),
                application=event.application,
                client=event.client,
                token_id=event.token_id,
                rule=event.rule,
                revision=event.revision,
                address=event.address,
                count=event.count,
                by_session=(event.kind, event.subject) == (tallies.FINISHED, "session"),
            )
        )
        yield
    return rows


def change_rows(events: Sequence[EventRecord], names: dict[str, str]) -> Generator[None, None, list[AuditEvent]]:
    rows = []
    for event in events:
        row = event_message(event, names, "")
        row.application = application_of(event)
        rows.append(row)
        yield
    return rows
