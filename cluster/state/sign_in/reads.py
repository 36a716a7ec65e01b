"""Read-only queries about sign-ins, for services and nodes."""

from dataclasses import dataclass

from cluster.state.apply import State
from cluster.state.clients.reads import full_client
from cluster.state.core.results import Decision, Reason, decision_of
from cluster.state.sign_in import refusals
from cluster.state.sign_in.records import ATTEMPTS, PINS, Attempt, Pin


@dataclass(frozen=True, slots=True, repr=False)
class AttemptView:
    """One of a user's last attempts. `client` is a complete identity."""

    at_ms: int
    decision: Decision
    reason: Reason
    token_id: str
    client: str
    application: str
    address: str
    note: str = ""
    count: int = 0  # of refusals that are counted together


def list_attempts(state: State, user_id: str) -> tuple[AttemptView, ...]:
    """A user's last attempts, newest first."""
    attempts = state.read(ATTEMPTS, user_id.encode()) or []
    return tuple(_attempt_view(state, attempt) for attempt in reversed(attempts))


def list_history(state: State, user_id: str) -> list[AttemptView]:
    """A user's last attempts and other refusals, newest first."""
    newest_first = reversed(refusals.list_for_user(state, user_id.encode()))
    refused = [_attempt_view(state, refusal.latest, refusal.times) for refusal in newest_first]
    return sorted((*refused, *list_attempts(state, user_id)), key=lambda each: -each.at_ms)


def get_pin(state: State, user_id: str) -> Pin | None:
    """A user's PIN with its hashes, for the service that checks PINs."""
    return state.read(PINS, user_id.encode())


def _attempt_view(state: State, attempt: Attempt, count: int = 0) -> AttemptView:
    reason = Reason(attempt.reason)
    return AttemptView(
        attempt.at_ms,
        decision_of(reason),
        reason,
        attempt.token_id,
        full_client(state, attempt.client),
        attempt.application,
        attempt.address,
        attempt.note,
        count,
    )
