"""The specification of sign-ins: how the cluster behaves, as if it were one machine that answers one call at a time.

`sign_in(state, operation, timing)` yields each answer that is allowed in a state, with the state after it. There may be
several, because clients do not know how much of the log's time has passed, or whether a PIN was right.

The other modules have the same form: `administration` (users), `tokens`, `leases`. `timing` has durations.
"""

from collections.abc import Iterator
from typing import NamedTuple

from tests.linearizability.operations import Answer, Operation
from tests.linearizability.timing import Span, Timing
from tests.linearizability.tokens import Tokens, reasons, used


class User(NamedTuple):
    enabled: bool = True
    failures: tuple[tuple[Span, str], ...] = ()  # with the passcode
    locked: Span | None = None
    tokens: Tokens = frozenset()
    recovery: frozenset[str] = frozenset()
    bypass: str = ""


class Users(NamedTuple):
    """One user, and the settings of the cluster."""

    user: User | None = None
    lockout_failures: int = 5
    hotp_look_ahead: int = 10
    tokens_max: int = 10
    pin_required: bool = False


UNCHANGED = {"LOCKED", "DISABLED", "UNKNOWN_USER"}  # answers that come without any change
MAY_BE_LATE = {"REPLAYED", "TOO_OLD"}


def sign_in(state: Users, operation: Operation, timing: Timing) -> Iterator[tuple[Answer, Users]]:
    """An unused code is accepted. Anything else counts as a failure, once for each passcode, unless it is only late."""
    user = state.user
    if user is None:
        yield ("UNKNOWN_USER",), state
        return
    if not user.enabled:
        yield ("DISABLED",), state
        return
    if user.locked is not None:
        if timing.may_last(user.locked, operation, timing.lockout_duration_s):
            yield ("LOCKED",), state
        if timing.must_last(user.locked, operation, timing.lockout_duration_s):
            return
        user = user._replace(locked=None)
    accepted, must, by = _accepted(state, user, operation)
    if accepted is not None:
        yield ("ACCEPTED", by), state._replace(user=accepted._replace(failures=()))
        if must and not _may_be_repeated(user, operation, timing):
            return
    if state.pin_required:
        yield ("NO_PIN",), state._replace(user=user)
    if any(not token.active for _, token in user.tokens):
        yield ("DISABLED",), state._replace(user=user)
    if not any(token.active for _, token in user.tokens):
        yield ("NO_TOKEN",), state._replace(user=user)
    for reason in reasons(user.tokens, operation):
        if reason in MAY_BE_LATE:
            yield (reason,), state._replace(user=user)
        for failed in _failed(state, user, operation, timing):
            yield (reason,), state._replace(user=failed)


def _accepted(state: Users, user: User, operation: Operation) -> tuple[User | None, bool, str]:
    """The user after the code is used, or None if it cannot be; whether it must be accepted; and the kind of code."""
    code, with_pin = str(operation.arguments["code"]), operation.arguments.get("typed") == "pin+code"
    must = not state.pin_required
    if with_pin != state.pin_required:
        return None, False, ""
    if code == user.bypass:
        return user._replace(bypass=""), False, "bypass"  # it may have expired
    if code in user.recovery:
        return user._replace(recovery=user.recovery - {code}), must, "recovery-code"
    tokens = used(user.tokens, operation, state.hotp_look_ahead)
    if tokens is None:
        return None, False, ""
    return user._replace(tokens=tokens), must and bool(operation.arguments["hotp"]), "token"


def _failed(state: Users, user: User, operation: Operation, timing: Timing) -> Iterator[User]:
    """The user after another failure. The user may be locked then: clients do not always know which failures count."""
    window_s = timing.lockout_window_s
    failures = [each for each in user.failures if timing.may_last(each[0], operation, window_s)]
    certain = sum(timing.must_last(each[0], operation, window_s) for each in failures)
    if _may_be_repeated(user, operation, timing):
        yield user
    if len(failures) + 1 >= state.lockout_failures:
        yield user._replace(failures=(), locked=timing.span(operation))
    if certain + 1 < state.lockout_failures:
        yield user._replace(failures=(*failures, (timing.span(operation), _passcode(operation))))


def _passcode(operation: Operation) -> str:
    return f"{operation.arguments.get('typed')} {operation.arguments['code']}"


def _may_be_repeated(user: User, operation: Operation, timing: Timing) -> bool:
    """Whether a failure with the same passcode may count still. Before command version 6, each repetition counts."""
    return any(
        timing.may_last(span, operation, timing.lockout_window_s)
        for span, passcode in user.failures
        if passcode == _passcode(operation)
    )
