"""Tokens whose codes a recovery has skipped, and tokens that show the same code."""

from msgspec.structs import replace

from cluster.state.apply import State
from cluster.state.core.commands import VERSION
from cluster.state.tokens import used_codes
from cluster.state.tokens.records import TOKENS, USED_CODES, UsedCodes
from tests.support.state.fixtures import Driver, new_state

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


def lose_token(driver, accepted, count):
    """Record what a recovery knows of a later token with the default secret, which the restored state lacks."""
    other = Driver(new_state())
    other.add_user("anna")
    key = used_codes.list_keys(other.state.read(TOKENS, other.add_hotp("anna").encode()), VERSION)[0]
    record = USED_CODES.name, key, USED_CODES.encode(UsedCodes((accepted,), claimed=accepted + count))
    driver.state = State.load(driver.state.position, [*driver.state.records(), record])
