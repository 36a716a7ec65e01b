"""Decides which of a user's secrets an intruder knows, and which addresses and passkeys may be the intruder's.

Recording a break-in changes no user. Instead, everything counts as exposed or unreviewed unless it is newer than the
new keys, or is listed in the user's `Recovery`. So a change that nobody has thought of leaves an item on the list.
"""

from collections.abc import Iterable, Iterator
from typing import NamedTuple

from msgspec.structs import replace

from cluster.state.break_in.records import BREAK_IN, RECOVERIES, BreakIn, Recovery, is_old, open_break_in
from cluster.state.core.context import Reads
from cluster.state.core.fates import Kind
from cluster.state.core.results import BYPASS, PHONE_CALL, RECOVERY_CODE, TEXT_MESSAGE
from cluster.state.core.store import SINGLE, Transaction
from cluster.state.sessions.records import Link, Session
from cluster.state.sign_in.records import PINS, RECOVERY_CODES, Pin, RecoveryCodes
from cluster.state.tokens.records import TOKENS, Token, TokenType
from cluster.state.users.records import NOBODY, USER_DETAILS, USERS, DeletedUser, UserDetails


class Item(NamedTuple):
    """One thing that is left to do. `name` is a token id, an address, RECOVERY_CODE, or the result of `pin_name`."""

    kind: Kind
    name: str


def stamp_of(reads: Reads) -> int:
    """The stamp for a new link or session. It is 0 in a cluster that has never recorded a break-in."""
    found = reads.read(BREAK_IN, SINGLE)
    return found.stamp if found else 0


def is_exposed(reads: Reads, access: Link | Session) -> bool:
    """Whether the intruder may have this link, or may have opened this session."""
    found = open_break_in(reads)
    return found is not None and access.stamp != found.stamp


def recovery_of(reads: Reads, key: bytes) -> Recovery:
    stamp = stamp_of(reads)
    found = reads.read(RECOVERIES, key)
    return found if found and found.stamp == stamp else Recovery(stamp)


def pin_name(pin: Pin) -> str:
    return f"pin {pin.version.hex()}"


def addresses_in(details: UserDetails, now_ms: int) -> list[Item]:
    """The phone numbers include former ones that are still called, because a directory's change is delayed."""
    phones = [Item(Kind.PHONES, each) for each in dict.fromkeys((*details.phones, *details.phones_at(now_ms)))]
    return [Item(Kind.EMAILS, details.mail), *phones] if details.mail else phones


def kind_of(break_in: BreakIn, token: Token) -> Kind | None:
    """Return the kind of recovery work that a device needs, or None. Counter-based tokens count as hardware."""
    if not is_old(break_in, token.created_ms):
        return None
    if not token.type.has_codes:
        return Kind.PASSKEYS if token.created_ms >= break_in.began_ms else None
    return Kind.HARDWARE if token.is_hardware is not False or token.type is TokenType.HOTP else Kind.APPS


def _credentials(
    break_in: BreakIn, tokens: Iterable[tuple[str, Token | None]], codes: RecoveryCodes | None, pin: Pin | None
) -> Iterator[Item]:
    for token_id, token in tokens:
        if token and (kind := kind_of(break_in, token)):
            yield Item(kind, token_id)
    if codes and is_old(break_in, codes.issued_ms):
        yield Item(Kind.RECOVERY_CODES, RECOVERY_CODE)
    if pin:
        yield Item(Kind.PINS, pin_name(pin))


def _candidates(reads: Reads, key: bytes, now_ms: int) -> Iterator[Item]:
    if (break_in := open_break_in(reads)) and (user := reads.read(USERS, key)):
        yield from addresses_in(reads.read(USER_DETAILS, key) or NOBODY, now_ms)
        tokens = ((each, reads.read(TOKENS, each.encode())) for each in user.token_ids)
        yield from _credentials(break_in, tokens, reads.read(RECOVERY_CODES, key), reads.read(PINS, key))


def list_user_items(reads: Reads, key: bytes, now_ms: int) -> list[Item]:
    """All that is left to do for a user."""
    trusted = recovery_of(reads, key).trusted
    return [each for each in _candidates(reads, key, now_ms) if each.name not in trusted]


def list_deleted_user_items(break_in: BreakIn, deleted: DeletedUser) -> list[Item]:
    """The exposed secrets of a deleted user. Addresses and passkeys await their review once the user is restored."""
    kept = dict(deleted.records)
    codes = RECOVERY_CODES.decode(kept[RECOVERY_CODES.name]) if RECOVERY_CODES.name in kept else None
    pin = PINS.decode(kept[PINS.name]) if PINS.name in kept else None
    own = RECOVERIES.decode(kept[RECOVERIES.name]) if RECOVERIES.name in kept else None
    trusted = own.trusted if own and own.stamp == break_in.stamp else ()
    found = _credentials(break_in, ((each.token_id, each.token) for each in deleted.devices), codes, pin)
    return [each for each in found if each.kind is not Kind.PASSKEYS and each.name not in trusted]


def awaits_review(reads: Reads, key: bytes, address: str) -> bool:
    """Whether this email address or phone number of the user may be the intruder's."""
    return bool(address) and open_break_in(reads) is not None and address not in recovery_of(reads, key).trusted


def is_exposed_proof(reads: Reads, key: bytes, token_id: str, now_ms: int) -> bool:
    """Whether the intruder could have signed in as this user.

    `token_id` comes from the sign-in's result. Pass the state from before the sign-in, which may have used up the
    user's last recovery code.
    """
    if (break_in := open_break_in(reads)) is None:
        return False
    if token_id == BYPASS:
        return not break_in.keys_ms  # the new keys end all earlier bypasses
    is_phone = token_id in (PHONE_CALL, TEXT_MESSAGE)
    return any(
        each.kind is Kind.PHONES if is_phone else each.name == token_id for each in list_user_items(reads, key, now_ms)
    )


def trust(transaction: Transaction, key: bytes, names: Iterable[str], now_ms: int) -> None:
    """Take these items off the user's list, and forget those that the user no longer has."""
    own = recovery_of(transaction, key)
    user = transaction.read(USERS, key)
    present = {each.name for each in _candidates(transaction, key, now_ms)}.union(user.token_ids if user else ())
    if (trusted := tuple(sorted(present & {*own.trusted, *names}))) != own.trusted:
        transaction.write(RECOVERIES, key, replace(own, trusted=trusted))
