"""Read-only queries about tokens, for services and nodes."""

from dataclasses import dataclass
from typing import Final

from cluster.state.app.records import APP_DEVICES, AppDevice
from cluster.state.apply import State
from cluster.state.core.names import serial_key
from cluster.state.tokens.records import SERIAL_NUMBERS, TOKENS, AddedBy, Token, TokenStatus, TokenType
from cluster.state.users.records import USERS
from factors.otp import Algorithm

TOKENS_SCANNED_MAX: Final = 1_000


@dataclass(frozen=True, slots=True, repr=False)
class TokenView:
    """A token without its secret."""

    token_id: str
    user_id: str
    type: TokenType
    status: TokenStatus
    algorithm: Algorithm
    digits: int
    period_s: int
    created_ms: int
    last_used_ms: int
    drift_steps: int
    counter: int
    serial: str
    name: str = ""
    domain: str = ""
    synced: bool = False
    app: AppDevice | None = None  # additional data, if the token belongs to an app
    added_by: AddedBy = AddedBy.UNKNOWN
    approved: bool = False
    syncable: bool | None = None
    linked: bool = False
    is_hardware: bool | None = False  # None: unknown


def list_tokens(state: State, user_id: str) -> tuple[TokenView, ...] | None:
    """A user's tokens in the order of enrollment; None if the user is unknown."""
    user = state.read(USERS, user_id.encode())
    if user is None:
        return None
    views = (get_token(state, token_id) for token_id in user.token_ids)
    return tuple(view for view in views if view is not None)


def list_unassigned_tokens(state: State, after: str, limit: int) -> tuple[tuple[TokenView, ...], str | None]:
    """Up to `limit` unassigned tokens, by serial number; and the `after` of the next page, None on the last one.

    A page may have fewer tokens than asked for, or none, and still not be the last one.
    """
    unassigned: list[TokenView] = []
    last = after
    for scanned, key in enumerate(state.keys_from(SERIAL_NUMBERS, after.encode())):
        if key == after.encode():
            continue
        if len(unassigned) == limit or scanned > TOKENS_SCANNED_MAX:
            return tuple(unassigned), last
        last = key.decode()
        token = find_token(state, last)
        if token is not None and not token.user_id:
            unassigned.append(token)
    return tuple(unassigned), None


def find_token(state: State, serial: str) -> TokenView | None:
    """The token with this serial number."""
    token_id = state.read(SERIAL_NUMBERS, serial_key(serial))
    return None if token_id is None else get_token(state, token_id)


def get_token(state: State, token_id: str) -> TokenView | None:
    token = token_with_secret(state, token_id)
    if token is None:
        return None
    app = None if token.type.has_codes else state.read(APP_DEVICES, token_id.encode())
    return view_of(token_id, token, app)


def view_of(token_id: str, token: Token, app: AppDevice | None) -> TokenView:
    return TokenView(
        token_id,
        token.user_id,
        token.type,
        token.status,
        token.algorithm,
        token.digits,
        token.period_s,
        token.created_ms,
        token.last_used_ms,
        token.drift_steps,
        token.counter,
        token.serial,
        token.name,
        token.domain,
        token.synced,
        app,
        token.added_by,
        token.approved,
        token.syncable,
        linked=bool(token.account),
        is_hardware=token.is_hardware,
    )


def token_with_secret(state: State, token_id: str) -> Token | None:
    """The token with its secret. Only for the provisioning URI in the answer to an enrollment."""
    return state.read(TOKENS, token_id.encode())
