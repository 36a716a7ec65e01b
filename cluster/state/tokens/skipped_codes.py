"""Recognizes the codes that recoveries have skipped (`Token.closed`). They are refused, but they are no guesses.

Every handler that counts a token's wrong codes asks here first. The search takes about 2 microseconds for each skipped
code, and ends when the token is used again.
"""

from typing import Final

from cluster.state.core import features
from cluster.state.core.context import Context
from cluster.state.settings.records import Rules
from cluster.state.tokens.records import Token, TokenType
from factors.otp import find_positions, step_at

SEARCHED_MAX: Final = 1_000  # counters, from the first skipped one on
EARLIER_SEARCHED_MAX: Final = 100


def is_skipped(token: Token, code: str, context: Context) -> bool:
    """Whether it is a skipped code that the token may show now."""
    searched_max = SEARCHED_MAX if context.command_version >= features.COUNTED_GUESSES else EARLIER_SEARCHED_MAX
    return bool(_find(token, code, list_spans(token, context.now_ms, context.rules, searched_max)))


def find_pair(token: Token, pair: tuple[str, str], now_ms: int, rules: Rules) -> int | None:
    """The position of a resynchronization's second code, if both were skipped, or the first was the last skipped one.

    A skipped first code alone is not enough, since the second one would then be a free guess.
    """
    if token.type is TokenType.HOTP:
        spans = list_spans(token, now_ms, rules)
    else:
        spans = [_skipped_steps_around(token, step_at(now_ms, token.period_s), rules.resync_positions)]
    first_positions = _find(token, pair[0], spans)
    following = [range(position + 1, position + 2) for position in first_positions]
    second_positions = _find(token, pair[1], [*following, *spans])
    return second_positions[0] if first_positions and second_positions else None


def list_spans(token: Token, now_ms: int, rules: Rules, searched_max: int = SEARCHED_MAX) -> list[range]:
    """The skipped positions that the token may show now."""
    if not token.closed or not token.type.has_codes:
        return []
    if token.type is TokenType.HOTP:
        first = token.counter - token.closed
        return [range(first, min(token.counter, first + searched_max))]
    now = step_at(now_ms, token.period_s)
    reach = rules.totp_window.around + rules.totp_window.behind
    return [_skipped_steps_around(token, middle, reach) for middle in sorted({now, now + token.drift_steps})]


def _skipped_steps_around(token: Token, middle: int, reach: int) -> range:
    first_skipped = token.last_step - token.closed + 1
    return range(max(middle - reach, first_skipped), min(middle + reach, token.last_step) + 1)


def _find(token: Token, code: str, spans: list[range]) -> list[int]:
    return [position for span in spans if span for position in find_positions(token.otp, code, span[0], span[-1])]
