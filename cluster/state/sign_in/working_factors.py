"""Determines which factors a user can currently sign in with."""

from typing import Final

from msgspec.structs import replace

from cluster.state.app.records import APP_DEVICES
from cluster.state.challenges.records import COUNTRIES, LEASE_OF
from cluster.state.clients.records import LEASES
from cluster.state.core.context import Reads
from cluster.state.core.store import SINGLE, Transaction
from cluster.state.settings.records import SETTINGS
from cluster.state.tokens.records import TOKENS, Token, TokenStatus, TokenType
from cluster.state.users.fields import BY_PHONE_NUMBER
from cluster.state.users.group_methods import methods_of
from cluster.state.users.records import NOBODY, USER_DETAILS, USERS, Method, User, UserDetails

# Calls or text messages count as set up if an operator has opened a country for them, and their connector was running
# within this time. So a restart of the connector does not change any user's rights.
SET_UP_MS: Final = 24 * 3600 * 1000


def working_methods(reads: Reads, key: bytes, now_ms: int, *, slack_ms: int = 0) -> tuple[Method, ...]:
    """The methods that the user may use, and for which there are a token, an app device, or a phone and a connector.

    `key`: the encoded user id. `slack_ms`: how long ago the connector may have stopped.
    """
    details = reads.read(USER_DETAILS, key) or NOBODY
    working = [Method.OATH_TOKEN] if has_device(reads, key, with_codes=True) else []
    for method in sorted(methods_of(reads, details) - {Method.OATH_TOKEN, Method.APP}):
        if details.phones_at(now_ms) and _is_set_up(reads, method, now_ms - slack_ms):
            working.append(method)
    if has_app(reads, key):
        working.append(Method.APP)
    return tuple(working)


def _is_set_up(reads: Reads, method: Method, at_ms: int) -> bool:
    """Whether the method's connector was running at that time, and some country is open for it."""
    lease = reads.read(LEASES, LEASE_OF[method].encode())
    if lease is None or not lease.is_held(at_ms):
        return False
    for key in reads.keys(COUNTRIES):
        country = reads.read(COUNTRIES, key)
        if country is None:
            continue
        is_open = country.texts if method is Method.TEXT_MESSAGE else country.calls
        if is_open:
            return True
    return False


def selectable_methods(reads: Reads, key: bytes, now_ms: int) -> tuple[Method, ...]:
    """The methods that the user may prefer: those that work, and passkeys."""
    working = working_methods(reads, key, now_ms)
    return (*working, Method.PASSKEY) if has_passkey(reads, key) else working


def preferred_method(reads: Reads, key: bytes, details: UserDetails) -> Method:
    """Return the method for a sign-in that names none. A user who has the app and no codes is asked in the app.

    A user who prefers the app but has not set it up uses codes. A preference for passkeys is ignored here.
    """
    method = Method.UNSPECIFIED if details.method is Method.PASSKEY else details.method
    if method is not Method.APP and (method or has_device(reads, key, with_codes=True)):
        return method
    return Method.APP if has_app(reads, key) else Method.UNSPECIFIED


def method_to_ask_first(reads: Reads, key: bytes, details: UserDetails) -> Method:
    """Return the method to ask for first on a front end that supports passkeys."""
    wants_passkey = details.method is Method.PASSKEY and has_passkey(reads, key)
    return Method.PASSKEY if wants_passkey else preferred_method(reads, key, details)


def has_app(reads: Reads, key: bytes) -> bool:
    """Whether the user can receive approval requests. An app device needs no further permission."""
    settings = reads.read(SETTINGS, SINGLE)
    user = reads.read(USERS, key)
    if settings is None or not settings.app_address or user is None:
        return False
    for token_id in user.token_ids:
        if reads.read(APP_DEVICES, token_id.encode()) is None:
            continue
        token = reads.read(TOKENS, token_id.encode())
        if token is not None and token.status is TokenStatus.ACTIVE:
            return True
    return False


def has_passkey(reads: Reads, key: bytes) -> bool:
    return bool(active_passkeys(reads, key))


def active_passkeys(reads: Reads, key: bytes) -> list[Token]:
    """The user's active passkeys, without those of the app, which work only there."""
    user = reads.read(USERS, key)
    active = []
    for token_id in user.token_ids if user else ():
        if reads.read(APP_DEVICES, token_id.encode()) is not None:
            continue
        token = reads.read(TOKENS, token_id.encode())
        if token is not None and token.type is TokenType.PASSKEY and token.status is TokenStatus.ACTIVE:
            active.append(token)
    return active


def has_phone(reads: Reads, details: UserDetails) -> bool:
    """Whether a phone is one of the user's factors, even if it is barred or its connector is offline at present."""
    if not details.phones:
        return False
    allowed = methods_of(reads, details) & BY_PHONE_NUMBER
    return any(reads.read_packed(LEASES, LEASE_OF[method].encode()) is not None for method in allowed)


def has_enrolled(reads: Reads, key: bytes) -> bool:
    """Whether the user has, or once had, a factor of any kind."""
    user = reads.read(USERS, key)
    return user is not None and (user.returned or _had_factor(reads, key, user))


def lost_factors_by_deletion(reads: Reads, key: bytes) -> bool:
    """Whether the user had enrolled before a deletion, and has had no factor since a connector added the user again."""
    user = reads.read(USERS, key)
    return user is not None and user.returned and not _had_factor(reads, key, user)


def _had_factor(reads: Reads, key: bytes, user: User) -> bool:
    if user.had_token:
        return True
    tokens = (reads.read(TOKENS, each.encode()) for each in user.token_ids)
    has_token = any(token is not None and token.status is not TokenStatus.PENDING for token in tokens)
    return has_token or has_phone(reads, reads.read(USER_DETAILS, key) or NOBODY)


def mark_enrolled(transaction: Transaction, key: bytes) -> None:
    """Record permanently that the user has had a factor, so that exemptions for unenrolled users never apply again."""
    user = transaction.read(USERS, key)
    if user is not None and not user.had_token:
        transaction.write(USERS, key, replace(user, had_token=True))


def has_device(reads: Reads, key: bytes, *, with_codes: bool = False, but: str = "") -> bool:
    """Whether the user has an active token, besides the one with the id `but`. `with_codes`: one that shows codes."""
    user = reads.read(USERS, key)
    token_ids = user.token_ids if user else ()
    tokens = (reads.read(TOKENS, token_id.encode()) for token_id in token_ids if token_id != but)
    return any(
        token is not None and token.status is TokenStatus.ACTIVE and (token.type.has_codes or not with_codes)
        for token in tokens
    )


def has_any(reads: Reads, key: bytes, now_ms: int, *, but: str = "") -> bool:
    """Whether the user can sign in with a device besides `but`, or by phone."""
    by_phone = BY_PHONE_NUMBER & set(working_methods(reads, key, now_ms, slack_ms=SET_UP_MS))
    return bool(by_phone) or has_device(reads, key, but=but)
