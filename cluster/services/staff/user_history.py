"""Completes the explanation of a user with the sign-ins that only the audit trail has. It is pure.

The state keeps the attempts on which later decisions rest. A call that a rate limit has refused is none of them, and
neither is a sign-in by a session. They come from the same search as the console's list of sign-ins.
"""

from collections.abc import Sequence
from copy import copy

from cluster.state.sign_in.problems import QUIET_MS, REFUSED_MS
from watchword.v1 import console_pb2 as messages
from watchword.v1.administration_pb2 import Attempt
from watchword.v1.authentication_pb2 import DECISION_ACCEPT, ClientInfo, Reason

BY_SESSION = "single sign-on"  # the note of such an attempt


def complete(
    answer: messages.ExplainPersonResponse, rows: Sequence[messages.SignInRow], prefix: str, now_ms: int
) -> None:
    """`rows` are the user's latest sign-ins, newest first, and `prefix` is that of the cluster's identities."""
    added = [_attempt(row, prefix) for row in rows if _is_missing(row, answer.attempts)]
    merged = sorted((*map(copy, answer.attempts), *added), key=lambda each: -each.at_ms)
    del answer.attempts[:]
    answer.attempts.extend(merged)
    if added and merged[0] is added[0]:
        _diagnose(answer, added[0], now_ms)


def _is_missing(row: messages.SignInRow, known: Sequence[Attempt]) -> bool:
    """An attempt with a count also stands for the earlier refusals with its reason."""
    if row.decision == DECISION_ACCEPT:
        return row.by_session
    alike = (each for each in known if each.reason == row.reason)
    return not any(each.at_ms == row.at_ms or (each.count > 1 and each.at_ms > row.at_ms) for each in alike)


def _attempt(row: messages.SignInRow, prefix: str) -> Attempt:
    return Attempt(
        at_ms=row.at_ms,
        decision=row.decision,
        reason=row.reason,
        token_id=row.token_id,
        client_identity=prefix + row.client,
        client=ClientInfo(application=row.application, address=row.address),
        note=BY_SESSION if row.by_session else "",
        count=row.count,
    )


def _diagnose(answer: messages.ExplainPersonResponse, latest: Attempt, now_ms: int) -> None:
    """Correct a diagnosis that didn't know the latest attempt. A problem that stops all sign-ins explains it."""
    problems = answer.hindrances
    if [each.kind for each in problems] == [messages.HINDRANCE_KIND_NOT_SEEN]:
        del problems[:]
    is_refused = latest.decision != DECISION_ACCEPT and now_ms - latest.at_ms < REFUSED_MS
    if is_refused and not any(each.total for each in problems):
        reason = Reason.Name(latest.reason).removeprefix("REASON_")
        problems.add(kind=messages.HINDRANCE_KIND_REFUSED, since_ms=latest.at_ms, client=latest.client, detail=reason)
    elif not problems and now_ms - latest.at_ms > QUIET_MS:
        problems.add(kind=messages.HINDRANCE_KIND_NOT_SEEN, since_ms=latest.at_ms, remedies=[messages.REMEDY_TRY_AGAIN])
