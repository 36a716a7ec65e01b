"""Explains right codes that are refused because a restore has skipped them, or because their token was ahead."""

from datetime import UTC, datetime
from typing import Final

from cluster.services.errors import CallError, ErrorKind
from cluster.state.apply import State
from cluster.state.core.records import AccessContext, Role
from cluster.state.site import programs
from cluster.state.tokens import skipped_codes
from cluster.state.tokens.code_search import used_up_until_ms
from cluster.state.tokens.commands import ResyncToken
from cluster.state.tokens.records import TOKENS, Token, TokenType
from factors.passcode import normalise
from watchword import plurals

WAIT_MS_MIN: Final = 1_000


def may_be_told(state: State, client: str) -> bool:
    """Only a program that checks passwords is told, since the answer says that the user exists."""
    if state.roles_of(client).isdisjoint({Role.PROGRAM, Role.OWNER}):
        return False
    access = programs.access_of(state, client, AccessContext(password=True))
    return access is not None and access.password


def wait_ms(state: State, token_id: str) -> int:
    """How long it takes until the token shows a usable code; 0 if waiting doesn't help, as with a recovery code."""
    token = state.read(TOKENS, token_id.encode())
    if token is None or token.type is not TokenType.TOTP:
        return 0
    usable_from_ms = (token.last_step + 1 - min(token.drift_steps, 0)) * token.period_s * 1000
    return max(WAIT_MS_MIN, usable_from_ms - state.position.stamp_ms)


def explain_refused_resync(state: State, command: ResyncToken, error: CallError) -> CallError:
    """Add to the error for refused codes what the token's record says about when its codes will work."""
    token = state.read(TOKENS, command.token_id.encode())
    if token is None:
        return error
    now_ms = state.position.stamp_ms
    if error.kind is ErrorKind.SKIPPED_CODES:
        pair = (normalise(command.first_code), normalise(command.second_code))
        position = skipped_codes.find_pair(token, pair, now_ms, state.rules)
        return error if position is None else CallError(error.kind, advice=_advise_after_skipped(token, position))
    if until_ms := used_up_until_ms(token, now_ms, state.rules):
        until = datetime.fromtimestamp(until_ms // 1000, UTC)
        return CallError(ErrorKind.USED_UP_CODES, f"{until:%Y-%m-%d %H:%M:%S} UTC")
    return error


def _advise_after_skipped(token: Token, position: int) -> str:
    """Say how a token that shows the code of `position` gets past its skipped codes."""
    if token.type is TokenType.TOTP:
        wait_s = max(token.last_step + 1 - position, 0) * token.period_s
        return f"wait {plurals.counted(wait_s // 60 + 1, 'minute')}, and try again with new codes"
    if position + 1 >= token.counter:
        return "its next code works"
    return f"discard the token's next {plurals.counted(token.counter - position - 1, 'code')}: the one after that works"
