"""Searches a token's window for a code, and advances the token after a code was used."""

from typing import Final

from msgspec.structs import replace

from cluster.state.settings.records import Rules
from cluster.state.tokens import skipped_codes
from cluster.state.tokens.commands import AddToken
from cluster.state.tokens.records import COUNTER_MAX, PERIOD_S_MAX, PERIOD_S_MIN, Token, TokenStatus, TokenType
from factors.otp import DIGITS, Outcome, Verdict, code_at, codes, resynchronise, search_hotp, search_totp, step_at
from factors.secret import SECRET_BYTES_MAX, SECRET_BYTES_MIN

HIDDEN_KEPT: Final = 8  # past positions in `Token.hidden`


def find_invalid_parameter(token: Token | AddToken, secret: bytes, counter_max: int = COUNTER_MAX) -> str | None:
    """The name of the first parameter that is not allowed, or None."""
    is_time_based = token.type is TokenType.TOTP
    limits = {
        "digits": token.digits in DIGITS,
        "period": PERIOD_S_MIN <= token.period_s <= PERIOD_S_MAX if is_time_based else token.period_s == 0,
        "counter": token.counter == 0 if is_time_based else 0 <= token.counter <= counter_max,
        "secret": SECRET_BYTES_MIN <= len(secret) <= SECRET_BYTES_MAX,
    }
    return next((name for name, holds in limits.items() if not holds), None)


def is_asked_for_codes(token: Token) -> bool:
    return token.status is TokenStatus.ACTIVE and token.type.has_codes


def search(token: Token, code: str, now_ms: int, rules: Rules) -> Outcome:
    """Search the token's window at that time for a code. Changes nothing."""
    if not token.type.has_codes:
        return Outcome(Verdict.WRONG, 0)
    if token.type is TokenType.HOTP:
        return search_hotp(token.otp, code, token.counter, rules.hotp_window)
    outcome = _search_steps(token, code, now_ms, rules)
    return Outcome(Verdict.REPLAYED, -1) if outcome.position in token.hidden else outcome


def _search_steps(token: Token, code: str, now_ms: int, rules: Rules) -> Outcome:
    now = step_at(now_ms, token.period_s)
    drifted = search_totp(token.otp, code, now + token.drift_steps, token.last_step, rules.totp_window)
    if not token.drift_steps or drifted.verdict in (Verdict.ACCEPTED, Verdict.REPLAYED):
        return drifted
    # A code that was typed late looks like drift of the token's clock. So the window without drift is searched, too.
    undrifted = search_totp(token.otp, code, now, token.last_step, rules.totp_window)
    return undrifted if undrifted.verdict is Verdict.ACCEPTED else drifted


def used_up_until_ms(token: Token, now_ms: int, rules: Rules) -> int:
    """When a corrected clock will show usable codes again, if codes of the future have been accepted; or else 0."""
    if token.type is not TokenType.TOTP:
        return 0
    is_ahead = token.last_step - token.closed > step_at(now_ms, token.period_s) + rules.totp_window.around
    return (token.last_step + 1) * token.period_s * 1000 if is_ahead else 0


def codes_around(token: Token, now_ms: int, rules: Rules) -> list[str]:
    """Return all codes that `search` recognizes now or one step later, those of `token.hidden`, and skipped ones."""
    if token.type is TokenType.HOTP:
        positions = range(token.counter - 1 - rules.hotp_window.behind, token.counter + rules.hotp_window.ahead + 1)
    else:
        now = step_at(now_ms, token.period_s)
        window = rules.totp_window
        first, last = sorted((now, now + token.drift_steps))
        positions = range(first - window.around - window.behind, last + window.around + 2)
    known = {*positions, token.last_step, *token.hidden}
    # Earlier positions are added as padding, so that the search time does not reveal whether a token has been used.
    missing = len(positions) + HIDDEN_KEPT + 1 - sum(position >= 0 for position in known)
    known.update(range(positions.start - missing, positions.start))
    found = [code_at(token.otp, position) for position in sorted(known) if position >= 0]
    for span in skipped_codes.list_spans(token, now_ms, rules):
        first = max(span.start, 0)
        found += (f"{code:0{token.digits}}" for code in codes(token.otp, first, span.stop - first))
    return found


def use_code(token: Token, position: int, now_ms: int) -> Token:
    """The token after it accepted the code of `position`, which is a counter or a step. Earlier codes are invalid."""
    if token.type is TokenType.HOTP:
        return replace(token, counter=position + 1, last_used_ms=now_ms, closed=0, claimed=0)
    drift = position - step_at(now_ms, token.period_s)
    return replace(token, last_step=position, drift_steps=drift, last_used_ms=now_ms, closed=0, claimed=0)


def use_hidden_code(token: Token, position: int, now_ms: int) -> Token:
    """Return the token after it accepted a code hashed by MS-CHAPv2. The position is also recorded in `hidden`."""
    earlier = [hidden for hidden in token.hidden if hidden <= position]
    later = [hidden for hidden in token.hidden if hidden > position]
    past = [*earlier, position][-HIDDEN_KEPT:]
    return replace(use_code(token, position, now_ms), hidden=(*past, *later))


def resynchronize_token(token: Token, pair: tuple[str, str], now_ms: int, rules: Rules) -> Token | None:
    """Resynchronize a token with two consecutive codes, which are used up. Returns None if they are not found.

    For HOTP, the next `resync_positions` counters are searched. For TOTP, as many steps before and after the current
    one are searched, ignoring drift and skipping steps that are used up.
    """
    reach = rules.resync_positions
    if token.type is TokenType.HOTP:
        position = resynchronise(token.otp, pair, token.counter, reach)
        return None if position is None else replace(token, counter=position + 2, closed=0, claimed=0)
    now = step_at(now_ms, token.period_s)
    first = max(now - reach, token.last_step + 1)
    position = resynchronise(token.otp, pair, first, now + reach - first)
    if position is None:
        return None
    return replace(token, last_step=position + 1, drift_steps=position + 1 - now, closed=0, claimed=0)
