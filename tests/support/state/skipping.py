"""Tokens whose codes a recovery has skipped, and tokens that show the same code."""

from msgspec.structs import replace

from cluster.state.apply import State
from cluster.state.tokens.records import TOKENS

# The first code of a counter-based token with either secret.
SHARED_CODE = "004047"
SHARING_SECRETS = (b"00000000000000000575", b"00000000000000001320")


def skip_codes(driver, count, *token_ids):
    """Change counter-based tokens as a recovery does, but keep the driver's clients and leases."""

    def convert(table, key, packed):
        if table != TOKENS.name or key.decode() not in token_ids:
            return table, key, packed
        token = TOKENS.decode(packed)
        return table, key, TOKENS.encode(replace(token, counter=token.counter + count, closed=token.closed + count))

    driver.state = State.load(driver.state.position, [convert(*record) for record in driver.state.records()])
