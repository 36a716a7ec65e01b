"""A restore's work grows only linearly with the deleted tokens that share one secret."""

import cProfile
import pstats

from msgspec.structs import replace

from cluster.state.codes_used_later import LaterToken, LaterTokenUse, TokenAdvancer
from cluster.state.tokens.records import TOKENS
from cluster.state.tokens.used_codes import Progress
from tests.support.state.fixtures import Driver, new_state


def count_calls(tokens: int) -> int:
    """All tokens are deleted later. As many successors accept codes, the furthest one up to the counter `tokens`."""
    driver = Driver(new_state())
    keys = []
    for number in range(tokens):
        driver.add_user(f"user{number}")
        keys.append(driver.add_hotp(f"user{number}").encode())
    state = driver.state
    token = state.read(TOKENS, keys[0])
    assert token is not None
    later = LaterTokenUse(withdrawn=set(keys))
    for last in range(1, tokens + 1):
        successor = replace(token, counter=last + 1, last_used_ms=driver.now_ms + tokens - last)
        later.tokens[b"successor %d" % last] = LaterToken(successor, Progress(last, last, last), successor.last_used_ms)
    advancer = TokenAdvancer(state, later, is_proven=True)
    with cProfile.Profile() as profile:
        advanced = [advancer.advance(key, token) for key in keys]
    assert {(each.counter, each.last_used_ms) for each in advanced} == {(tokens + 1, driver.now_ms + tokens - 1)}
    return sum(calls for calls, *_ in pstats.Stats(profile).stats.values())  # type: ignore[attr-defined]


def test_four_times_the_tokens_take_four_times_the_work() -> None:
    assert count_calls(200) < 4.5 * count_calls(50)
