"""Tells a program that a code was right, but was refused because of a restore, and how long its user must wait."""

from typing import Final

from cluster.state.apply import State
from cluster.state.core.records import AccessContext, Role
from cluster.state.site import programs
from cluster.state.tokens.records import TOKENS, TokenType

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
