"""Recognizes correct codes that are refused through no fault of the user. Such an attempt does not count as a failure.

- After a restore, codes that may have been used before are closed (`restored_state`).
- The code belongs to a disabled token.
"""

from collections.abc import Iterable, Mapping
from typing import Final

from cluster.state.core.context import Context
from cluster.state.core.results import Reason
from cluster.state.core.store import Transaction
from cluster.state.sign_in import one_time_codes
from cluster.state.tokens import code_search
from cluster.state.tokens.records import TOKENS, TokenStatus
from factors.otp import Verdict

ASKED: Final = frozenset({Reason.WRONG, Reason.REPLAYED, Reason.TOO_OLD, Reason.NO_TOKEN})


def of_token(
    transaction: Transaction, token_ids: Iterable[str], codes: Mapping[int, str], context: Context
) -> tuple[Reason, str] | None:
    """Return RESTORED or DISABLED with the token that the code belongs to, or None. `codes` are by number of digits."""
    found = None
    for token_id in token_ids:
        token = transaction.read(TOKENS, token_id.encode())
        assert token is not None, "a user's token is in the table of tokens"
        code = codes.get(token.digits, "")
        closed = code_search.is_closed(token, code, context.now_ms, context.rules)
        if token.status is TokenStatus.DISABLED:
            outcome = code_search.search(token, code, context.now_ms, context.rules)
            if closed or outcome.verdict is Verdict.ACCEPTED:
                found = found or (Reason.DISABLED, token_id)
        elif closed and token.status is TokenStatus.ACTIVE:
            found = found or (Reason.RESTORED, token_id)
    return found


def of_one_time_code(transaction: Transaction, key: bytes, code: str) -> tuple[Reason, str] | None:
    return (Reason.RESTORED, "") if one_time_codes.is_closed(transaction, key, code) else None
