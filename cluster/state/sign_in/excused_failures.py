"""Recognizes correct codes that are refused through no fault of the user. Such an attempt does not count as a failure.

- A recovery has skipped the code, because it may have been used before (`skipped_codes`).
- The code belongs to a disabled token.
- The code has just expired, or its token was just used. An overloaded service may have delayed the code, or the answer.
  Neither is a guess that could have succeeded, and repeating it is free only for these few minutes.

The first two kinds can be repeated for free without end. So they are refused even while another of the user's tokens
shows the same digits. Otherwise the holder of a disabled token could try its codes until the new token shows one.
"""

from collections.abc import Iterable, Mapping, Sequence
from typing import Final

from cluster.state.core import features
from cluster.state.core.context import Context
from cluster.state.core.results import Reason
from cluster.state.core.store import Transaction
from cluster.state.sign_in import one_time_codes
from cluster.state.tokens import code_search, skipped_codes, used_codes
from cluster.state.tokens.records import TOKENS, Token, TokenStatus
from factors.otp import Verdict

# The rejections for which an excuse is looked for.
EXCUSABLE_REASONS: Final = frozenset({Reason.WRONG, Reason.REPLAYED, Reason.TOO_OLD, Reason.NO_TOKEN})
RETYPED_MS: Final = 2 * 60 * 1000  # after a token's last use


def excuse_token_code(
    transaction: Transaction,
    token_ids: Iterable[str],
    codes: Mapping[int, str],
    context: Context,
    accepting: Sequence[Token] = (),
) -> tuple[Reason, str] | None:
    """Return RESTORED or DISABLED with the token that the code belongs to, or None. `codes` are by number of digits.

    `accepting` are the tokens that would accept the code. A second record of one of their secrets is passed over.
    """
    excuse = None
    for token_id in token_ids:
        token = transaction.read(TOKENS, token_id.encode())
        assert token is not None, "a user's token is in the table of tokens"
        if not token.type.has_codes or used_codes.identify_codes(token) in map(used_codes.identify_codes, accepting):
            continue
        code = codes.get(token.digits, "")
        closed = skipped_codes.is_skipped(token, code, context)
        if token.status is TokenStatus.DISABLED:
            outcome = code_search.search(token, code, context.now_ms, context.rules)
            if closed or outcome.verdict is Verdict.ACCEPTED:
                excuse = excuse or (Reason.DISABLED, token_id)
        elif closed and token.status is TokenStatus.ACTIVE:
            excuse = excuse or (Reason.RESTORED, token_id)
    return excuse


def excuse_one_time_code(transaction: Transaction, key: bytes, code: str) -> tuple[Reason, str] | None:
    """Return RESTORED if a restore has closed this recovery code or bypass, or None."""
    return (Reason.RESTORED, "") if one_time_codes.is_closed(transaction, key, code) else None


def is_excused(transaction: Transaction, reason: Reason, token_id: str, context: Context) -> bool:
    """Whether a rejection with this reason and token is of one of the three kinds, and so was no guess."""
    is_of_disabled_token = reason is Reason.DISABLED and bool(token_id)
    return reason is Reason.RESTORED or is_of_disabled_token or is_late(transaction, reason, token_id, context)


def is_late(transaction: Transaction, reason: Reason, token_id: str, context: Context) -> bool:
    """Whether a code that this token has refused for this reason was only too late, or was typed again."""
    if context.command_version < features.LATE_CODES:
        return False
    if reason is Reason.REPLAYED and (token := transaction.read(TOKENS, token_id.encode())) is not None:
        return context.now_ms < token.last_used_ms + RETYPED_MS
    return reason is Reason.TOO_OLD
