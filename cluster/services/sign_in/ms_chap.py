"""Verifies codes sent by MS-CHAPv2, by searching for the code from which the response was computed.

The node proposes a Verify with that code, so everything is decided and counted in the log, as for a typed code. Two
responses for the same passcode look unrelated, so a repeated passcode counts as one failure only if the search finds
its code.
"""

from collections.abc import Iterator, Sequence
from hashlib import blake2b
from typing import Final

from cluster.state.apply import State
from cluster.state.sign_in.authentication import NO_TOKEN
from cluster.state.tokens.code_search import codes_around
from cluster.state.tokens.records import TOKENS, TokenStatus
from cluster.state.users.records import USERS
from factors.ms_chap import Exchange, find_password

_SEARCHED: Final = frozenset({TokenStatus.ACTIVE, TokenStatus.DISABLED})


def list_candidate_codes(state: State, user_id: str) -> list[str]:
    """Return the codes that the user's tokens may show, including recent ones; dummy codes if the user has no token.

    Disabled tokens are searched too, so that apply can distinguish their correct codes from wrong ones.
    """
    user = state.read(USERS, user_id.encode())
    rules = state.rules
    token_ids = user.token_ids if user else ()
    tokens = [state.read(TOKENS, token_id.encode()) for token_id in token_ids]
    searched = [token for token in tokens if token is not None and token.type.has_codes and token.status in _SEARCHED]
    codes = []
    for token in searched or [NO_TOKEN]:
        codes += codes_around(token, state.position.stamp_ms, rules)
    return codes


def typed_text(codes: Sequence[str], exchange: Exchange) -> str:
    """Return the code that the user typed, possibly with a space in the middle, or "" if none matches.

    It takes the same time for every response.
    """
    return find_password(list(dict.fromkeys(_spell_codes(codes))), exchange) or ""


def make_wrong_passcode(exchange: Exchange) -> str:
    """Return a passcode that is never accepted. It differs for each response, so that each counts as a failure."""
    return blake2b(exchange.challenge + exchange.response, digest_size=16).hexdigest()


def _spell_codes(codes: Sequence[str]) -> Iterator[str]:
    for code in codes:
        yield code
        yield f"{code[: len(code) // 2]} {code[len(code) // 2 :]}"
