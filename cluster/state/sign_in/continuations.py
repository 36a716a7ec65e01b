"""Stores a front end's data while a user is asked for a code, so that any of its servers can continue the sign-in.

A front end encrypts the data with a key that the cluster does not have. A record's key begins with its expiry minute,
followed by its client and user. So expired records sort first, and those of one client or user are found quickly.
"""

from bisect import bisect_left, bisect_right
from collections.abc import Iterable, Iterator, Sequence
from hashlib import blake2b
from itertools import chain, islice
from typing import Final

from cluster.state.core import features
from cluster.state.core.command_registry import handles
from cluster.state.core.context import Context, Reads
from cluster.state.core.results import Code, Refused, Result
from cluster.state.core.shares import is_within_share
from cluster.state.core.store import Store, Transaction
from cluster.state.sign_in.commands import PutContinuation, TakeContinuation
from cluster.state.sign_in.records import CONTINUATIONS

CONTENTS_BYTES_MAX: Final = 4_608  # a RADIUS packet has 4,096
TTL_MS_MAX: Final = 660_000
# Each sign-in a second takes up to 180 records with RADIUS, 360 with SAML, and 480 with OpenID Connect.
CONTINUATIONS_MAX: Final = 65_536  # of all clients: 302 MB at most, but most records have under 300 bytes
# Above this limit or a client's share, a new record replaces another, because anyone can start sign-ins and never
# answer.
OF_USER_MAX: Final = 8  # at one client
# The limits of all clients, and of one.
LIMITS_BEFORE_SHARES: Final = (32_768, 16_384)
EARLIER_LIMITS: Final = (8_192, 4_096)  # before features.MORE_CONTINUATIONS
FORGOTTEN_MAX: Final = 256  # with each log entry, which takes about a millisecond

# The key consists of the expiry minute (8 bytes), client, user, milliseconds in that minute (2 bytes), and request.
ID_BYTES: Final = 32
_MINUTE_MS: Final = 60_000
_MINUTE_BYTES: Final = 8
_OWNER_BYTES: Final = 8
_REQUEST_BYTES: Final = 6


@handles(PutContinuation)
def put_continuation(transaction: Transaction, command: PutContinuation, context: Context) -> Result:
    """Store the data. The result's `token_id` is its id in hexadecimal. FAILED_PRECONDITION: `continuations_max`."""
    if not 0 < len(command.contents) <= CONTENTS_BYTES_MAX:
        raise Refused(Code.INVALID_ARGUMENT, "contents")
    if not 0 < command.ttl_ms <= TTL_MS_MAX:
        raise Refused(Code.INVALID_ARGUMENT, "seconds")
    order = transaction.keys_before(CONTINUATIONS)
    client = _short_digest(context.client, _OWNER_BYTES)
    client_places = list(_places_by_minute(order, client, context.now_ms))
    for place in _select_places_to_replace(client_places, len(order), context.command_version):
        transaction.delete(CONTINUATIONS, order[place])
    owner = client + _short_digest(command.user_id, _OWNER_BYTES)
    user_keys = [order[place] for places in _places_by_minute(order, owner, context.now_ms) for place in places]
    excess = max(0, len(user_keys) + 1 - OF_USER_MAX)
    for key in user_keys[:excess]:
        transaction.delete(CONTINUATIONS, key)
    minute, rest_ms = divmod(context.now_ms + command.ttl_ms, _MINUTE_MS)
    request = _short_digest(context.request_id, _REQUEST_BYTES)
    key = minute.to_bytes(_MINUTE_BYTES, "big") + owner + rest_ms.to_bytes(2, "big") + request
    transaction.write(CONTINUATIONS, key, command.contents)
    return Result(Code.OK, value=command.ANSWER.encode(key))


def limits_at(version: int) -> tuple[int, int]:
    """The most records of all clients, and of one."""
    if version >= features.SHARED_TABLES:
        return CONTINUATIONS_MAX, CONTINUATIONS_MAX * 3 // 4
    return LIMITS_BEFORE_SHARES if version >= features.MORE_CONTINUATIONS else EARLIER_LIMITS


def _select_places_to_replace(of_client: list[range], used: int, version: int) -> Iterable[int]:
    """The places of the client's records that a new one replaces. Raises Refused if there is no room for it.

    `of_client` has a range of places for each expiry minute. `used` is the number of records of all clients.
    """
    client_count = sum(map(len, of_client))
    of_all_max, of_client_max = limits_at(version)
    if version < features.SHARED_TABLES:
        if client_count >= of_client_max:
            return islice(chain(*of_client), 1)
        if used < of_all_max:
            return ()
    elif is_within_share(client_count, used, of_all_max):
        return ()
    elif client_count:
        # A record that lasts a minute, such as an authorization code, expires in this minute or the next. Longer-lived
        # records must not displace it, nor the reverse, so the larger group yields. Two go, so that a share can shrink.
        larger = max(of_client[2:], of_client[:2], key=lambda minutes: sum(map(len, minutes)))
        return islice(chain(*larger), 2)
    raise Refused(Code.FAILED_PRECONDITION, "continuations_max")


@handles(TakeContinuation)
def take_continuation(transaction: Transaction, command: TakeContinuation, context: Context) -> Result:
    """Moves the record to an id that is made from this request, so that a repeated request still finds the data.

    The result's `token_id` is the new id in hexadecimal digits; empty if there is no such record, or it was taken.
    """
    contents = continuation_of(transaction, context.client, command.continuation_id)
    if contents is None:
        return Result(Code.OK)
    taken = command.continuation_id[:-_REQUEST_BYTES] + _short_digest(context.request_id, _REQUEST_BYTES)
    transaction.delete(CONTINUATIONS, command.continuation_id)
    transaction.write(CONTINUATIONS, taken, contents)
    return Result(Code.OK, value=command.ANSWER.encode(taken))


def continuation_of(reads: Reads, client: str, continuation_id: bytes) -> bytes | None:
    """The data with this id if this client stored it; else None."""
    is_own = continuation_id[_MINUTE_BYTES:].startswith(_short_digest(client, _OWNER_BYTES))
    return reads.read(CONTINUATIONS, continuation_id) if is_own else None


def find_continuation(order: Sequence[bytes], client: str, user_id: str, request_id: str, now_ms: int) -> bytes:
    """The id of the data that a client stored with a request, or b"". `order`: the keys of the table."""
    owner = _short_digest(client, _OWNER_BYTES) + _short_digest(user_id, _OWNER_BYTES)
    request = _short_digest(request_id, _REQUEST_BYTES)
    for place in chain.from_iterable(_places_by_minute(order, owner, now_ms)):
        if order[place].endswith(request):
            return order[place]
    return b""


def forget_expired(store: Store, now_ms: int) -> None:
    """Delete expired records, up to FORGOTTEN_MAX at a time. Called with each log entry."""
    order = store.sorted_keys(CONTINUATIONS)
    present_minute = (now_ms // _MINUTE_MS).to_bytes(_MINUTE_BYTES, "big")
    expired = order[: min(FORGOTTEN_MAX, bisect_left(order, present_minute))]
    if expired:
        store.commit({(CONTINUATIONS.name, key): None for key in expired})


def _places_by_minute(order: Sequence[bytes], owner: bytes, now_ms: int) -> Iterator[range]:
    """The positions of an owner's keys in the order, for each minute in which some may expire."""
    for minute in range(now_ms // _MINUTE_MS, (now_ms + TTL_MS_MAX) // _MINUTE_MS + 1):
        prefix = minute.to_bytes(_MINUTE_BYTES, "big") + owner
        begin = bisect_left(order, prefix)
        yield range(begin, bisect_right(order, prefix.ljust(ID_BYTES, b"\xff"), begin))


def _short_digest(text: str, size: int) -> bytes:
    return blake2b(text.encode(), digest_size=size).digest()
