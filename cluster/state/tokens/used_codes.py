"""Knows which codes of a secret were accepted, and which were only skipped.

The invariant: a token that enters service refuses every code that its secret has accepted, under any ID, serial number
or user. A skipped code is refused only until the token is deleted, because deleting and importing it again is the cure
for a wrong counter, period or clock. The one exception: tokens that are assigned at the same time count separately.

A token in service carries its own `Progress`, so a sign-in writes nothing else. For example, a token accepts the
counters up to 9, a wrong export says that it is at 5000, and a restore skips 20 more:

    accepted: 0 to 9      claimed: 10 to 4999      closed: 5000 to 5019      next: 5020

When the token leaves service, the table USED_CODES gets the 9 for its secret. A new import then continues at 10.

| When a token is | Call |
|---|---|
| added, or assigned | `refuse_used`, `take_from_stock` |
| brought back after its deletion | `bring_back` |
| advanced by an import | `advance_by_import` |
| resynchronized, or accepts a code | `note_resynchronized`, `note_if_ahead` |
| unassigned, or deleted | `note_unassigned`, `note_deleted` |
| restored, or failed over | `progress_of`, `with_progress` and `merge_records`: see `codes_used_later` |

Time-based tokens also record the steps of the future. For example, a device whose clock is 100 steps ahead signs in at
step 1,000. After a new import, its corrected clock works at once, and only step 1,100 stays refused.
"""

from collections.abc import Sequence
from hashlib import sha256
from hmac import compare_digest
from typing import Final, NamedTuple

from msgspec.structs import replace

from cluster.state.core import features
from cluster.state.core.context import Context, Reads
from cluster.state.core.owned_names import is_owned
from cluster.state.core.store import Transaction
from cluster.state.tokens.records import USED_CODES, AddedBy, Token, TokenType, UsedCodes
from factors.otp import STEP_NONE, Otp, shortest_key, step_at

POSITIONS_MAX: Final = 100  # of one secret
NEAR_STEPS: Final = 1  # a clock that is no further ahead needs no cure
# How far data that may be forged can move a counter, and a time-based token beyond the steps that every restore skips.
UNPROVEN_CODES_MAX: Final = 200
UNPROVEN_STEPS_MAX: Final = 10
_KEY_BYTES: Final = 16
_NOTHING_USED: Final = UsedCodes()


class Progress(NamedTuple):
    """The last counter or time step of each kind, in ascending order. STEP_NONE means that there is none.

    - `accepted`: its code was accepted here.
    - `claimed`: an import, or data that may be forged, says that it was used.
    - `closed`: a restore has skipped it, since it may have been used. The token refuses all positions up to this one.
    """

    accepted: int
    claimed: int
    closed: int

    def merge(self, other: Progress) -> Progress:
        return Progress(*map(max, self, other, strict=True))


# Secrets


def spell_secret(otp: Otp, command_version: int) -> list[bytes]:
    """The secrets that give the same codes. Store under the first one, and look under all.

    HMAC pads its key with zero bytes, so these don't count at the end of a secret. Earlier versions have stored a
    secret as it was given. It is found if it had one zero byte more at most.
    """
    if command_version < features.CODES_BY_SECRET:
        return [otp.secret]
    shortest = shortest_key(otp)
    zero_bytes = len(otp.secret) - len(otp.secret.rstrip(b"\0"))
    padded = [shortest + bytes(count) for count in range(zero_bytes + 2)]
    return padded if otp.secret in padded else [*padded, otp.secret]


def list_spellings(token: Token, command_version: int) -> list[bytes]:
    """As `spell_secret`, for any device. A passkey has only one spelling."""
    return spell_secret(token.otp, command_version) if token.type.has_codes else [token.secret]


def is_same_secret(token: Token, other: Token, command_version: int) -> bool:
    """Whether two tokens have one secret, in any spelling."""
    return compare_digest(list_spellings(token, command_version)[0], list_spellings(other, command_version)[0])


def identify_codes(token: Token) -> tuple[int, bytes]:
    """A value that is equal for tokens with the same sequence of codes. The period of a counter-based token is 0."""
    return token.period_s, shortest_key(token.otp)


def _key_of(token: Token, secret: bytes) -> bytes:
    return sha256(b"watchword used codes\0%d\0%b" % (token.period_s, secret)).digest()[:_KEY_BYTES]


def list_keys(token: Token, command_version: int) -> list[bytes]:
    """The keys in USED_CODES that belong to a token's secret. New records get the first one."""
    return [_key_of(token, secret) for secret in list_spellings(token, command_version)]


def read_record(reads: Reads, token: Token, command_version: int) -> UsedCodes:
    """What the table knows about a token's secret."""
    known = _NOTHING_USED
    for key in list_keys(token, command_version):
        if (record := reads.read(USED_CODES, key)) is not None:
            known = merge_records(known, record)
    return known


def merge_records(first: UsedCodes, second: UsedCodes) -> UsedCodes:
    return UsedCodes(
        positions=tuple(sorted({*first.positions, *second.positions})[-POSITIONS_MAX:]),
        imported=max(first.imported, second.imported),
        claimed=max(first.claimed, second.claimed),
        accepted_ms=max(first.accepted_ms, second.accepted_ms),
    )


# The progress of one token


def progress_of(token: Token, record: UsedCodes) -> Progress:
    """How far a token has come. `record` is that of its secret."""
    closed = _last_refused(token)
    claimed = closed - max(token.closed, 0)
    accepted = claimed - max(token.claimed, 0)
    if not token.last_used_ms or accepted == record.imported:
        # An import or a resynchronization has set this position. Only the record shows which codes were accepted.
        accepted = min(accepted, max(record.positions, default=STEP_NONE))
    return Progress(accepted, claimed, closed)


def with_progress(token: Token, progress: Progress) -> Token:
    """The inverse of `progress_of`. Until a token has signed in, only the record has its accepted position."""
    claimed = progress.claimed - progress.accepted if token.last_used_ms else 0
    token = replace(token, claimed=claimed, closed=progress.closed - progress.claimed)
    if token.type is TokenType.HOTP:
        return replace(token, counter=progress.closed + 1)
    return replace(token, last_step=progress.closed)


def _last_refused(token: Token) -> int:
    return token.counter - 1 if token.type is TokenType.HOTP else token.last_step


# Entering service


def refuse_used(reads: Reads, token: Token, context: Context) -> Token:
    """Return a new token so that it refuses the codes that its secret has used."""
    record = read_record(reads, token, context.command_version)
    if record == _NOTHING_USED:
        return token
    if token.type is TokenType.HOTP:
        accepted = max(record.positions, default=STEP_NONE)
        claim_max = max(accepted + 1, token.counter) + UNPROVEN_CODES_MAX - 1
    else:
        now = step_at(context.now_ms, token.period_s)
        ahead = {step for step in record.positions if step > now + NEAR_STEPS}
        # A clock that was ahead has shown every step until now, but the corrected one must work at once.
        accepted = max((now - 1 if step in ahead else step for step in record.positions), default=STEP_NONE)
        claim_max = now + UNPROVEN_STEPS_MAX
        token = replace(token, hidden=tuple(sorted({*token.hidden, *ahead})))
    claimed = max(accepted, record.claimed) if record.claimed <= claim_max else accepted
    used = Progress(accepted, claimed, claimed)
    if token.type is TokenType.HOTP and context.command_version >= features.COUNTED_GUESSES:
        # Only a recovery claims codes in the record. The holder may have to press through them, without a lockout.
        used = used._replace(claimed=accepted)
    return with_progress(token, progress_of(token, record).merge(used))


def take_from_stock(reads: Reads, token: Token, context: Context) -> Token:
    """Return a token for its assignment. While it was in stock, another one with its secret may have been in use."""
    if context.command_version < features.CODES_BY_SECRET:
        return token
    return refuse_used(reads, token, context)


def bring_back(reads: Reads, token: Token, deleted_ms: int, context: Context) -> Token:
    """Return a token that was kept since `deleted_ms`, so that it refuses what its secret has accepted meanwhile.

    A kept token is dropped when its secret is added or assigned: see `release_secret` and `erase_secret`. So any other
    token with its secret was there beside it. If both are deleted by one mistake, each returns with its own counter.
    """
    if token.type.has_codes and read_record(reads, token, context.command_version).accepted_ms >= deleted_ms:
        return refuse_used(reads, token, context)
    return token


def advance_by_import(transaction: Transaction, token: Token, counter: int, context: Context) -> Token:
    """Return a token at the higher counter, or next time step, of a newer export, which may be wrong."""
    if context.command_version < features.CODES_BY_SECRET:
        _update_record(transaction, token, context, imported=counter - 1)
        return replace(token, counter=counter, closed=0)
    accepted = progress_of(token, read_record(transaction, token, context.command_version)).accepted
    return with_progress(token, Progress(accepted, counter - 1, counter - 1))


# Recording accepted codes


def note_resynchronized(transaction: Transaction, before: Token, after: Token, context: Context) -> None:
    """Record the two codes of a resynchronization, which is no sign-in."""
    second = _last_refused(after)
    _update_record(transaction, before, context, accepted=(second - 1, second))


def note_if_ahead(transaction: Transaction, token: Token, position: int, context: Context) -> None:
    """Record an accepted step of the future. The token itself keeps only the last one."""
    if token.type is TokenType.TOTP and position > step_at(context.now_ms, token.period_s) + NEAR_STEPS:
        _update_record(transaction, token, context, accepted=[position])


def note_unassigned(transaction: Transaction, token: Token, context: Context) -> None:
    """Record what a token has accepted, since its secret may return under another serial number."""
    if context.command_version >= features.CODES_BY_SECRET:
        # The token keeps its counter. If an import of version 13 has set it, only the record knows that.
        known = read_record(transaction, token, context.command_version)
        _update_record(transaction, token, context, imported=known.imported)


def note_deleted(transaction: Transaction, token: Token, context: Context) -> None:
    """Record what a token has accepted, and give back the codes that were only skipped."""
    _update_record(transaction, token, context, keeps_claim=False)


def is_from_program(token: Token) -> bool:
    """Whether a program has enrolled the token for its own user. The tables of secrets omit it, or they'd fill up."""
    return is_owned(token.user_id) and token.added_by is not AddedBy.OPERATOR


def _update_record(
    transaction: Transaction,
    token: Token,
    context: Context,
    *,
    accepted: Sequence[int] = (),
    imported: int = STEP_NONE,
    keeps_claim: bool = True,
) -> None:
    """Add the last position that `token` has accepted, and those in `accepted`, to the record of its secret."""
    if context.command_version < features.USED_CODES or is_from_program(token):
        return
    known = read_record(transaction, token, context.command_version)
    positions = {*known.positions, *accepted}
    if token.last_used_ms:
        positions.add(progress_of(token, known).accepted)
    record = UsedCodes(
        positions=_drop_obsolete(positions - {STEP_NONE}, token, context.now_ms),
        imported=imported,
        claimed=known.claimed if keeps_claim else STEP_NONE,
    )
    if context.command_version >= features.CODES_BY_SECRET:
        accepted_ms = context.now_ms if accepted else token.last_used_ms
        record = replace(record, accepted_ms=max(known.accepted_ms, accepted_ms))

    keys = list_keys(token, context.command_version)
    for key in keys:
        if transaction.read_packed(USED_CODES, key) is not None:
            transaction.delete(USED_CODES, key)
    if record.positions or record.claimed != STEP_NONE:
        transaction.write(USED_CODES, keys[0], record)


def _drop_obsolete(positions: set[int], token: Token, now_ms: int) -> tuple[int, ...]:
    """The last position stands for all earlier ones, except for the time steps that are still to come."""
    first_kept = max(positions, default=STEP_NONE)
    if token.type is TokenType.TOTP:
        first_kept = min(first_kept, step_at(now_ms, token.period_s))
    return tuple(sorted(position for position in positions if position >= first_kept)[-POSITIONS_MAX:])
