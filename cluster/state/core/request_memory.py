"""Remembers requests, so that each request id has one answer for as long as it is kept.

A request is known by a digest of client and request id. Another digest, of the kind and contents of the command, shows
whether a repeated id asks for the same. Both digests are keyed, because contents may have passcodes, which a plain
digest would reveal.

Requests are grouped into generations by log time, GENERATION_MS each. Only the newest generation changes. So a snapshot
copies one generation only, and requests are forgotten by dropping a whole generation.

No request is forgotten early. Instead new requests are refused if too many are remembered: above half of the limit a
client may have its share (the limit divided by the number of clients), and at the limit all new requests are refused.
"""

from collections.abc import Callable, Iterator
from hashlib import blake2b
from typing import Final, NamedTuple

from cluster.state.core.copy_on_write import no_pause, sorted_digests
from cluster.state.core.errors import DamagedState
from cluster.state.core.results import RESULT_REQUEST_ID_REUSED, Code, Reason, Result

GENERATION_MS: Final = 5_000
KEY_BYTES: Final = 15  # enough to distinguish all requests; with CPython's 33 bytes of overhead, exactly 48
CONTENTS_BYTES: Final = 12  # a collision can only be found by online guessing against the cluster
REQUESTS: Final = "requests"  # generation (8 bytes), key -> contents digest, code, reason, detail
CLIENTS: Final = "request_clients"  # generation (8 bytes), client identity -> number of requests (8 bytes)
_NUMBER_BYTES: Final = 8
_HEAD_BYTES: Final = CONTENTS_BYTES + 2


class Generation(NamedTuple):
    """The requests of one period of GENERATION_MS, and their number for each client."""

    requests: dict[bytes, bytes]
    clients: dict[str, int]


class RequestMemory:
    """The remembered requests. They are stored in full, so equal logs give equal memories even across a snapshot."""

    __slots__ = ("_clients", "_contents_hash", "_count", "_generations", "_key_hash")

    def __init__(self, key: bytes) -> None:
        # Hashing the key once saves time. Different digest lengths keep the two uses of the key apart.
        self._key_hash = blake2b(digest_size=KEY_BYTES, key=key)
        self._contents_hash = blake2b(digest_size=CONTENTS_BYTES, key=key)
        self._generations: dict[int, Generation] = {}  # by number, in rising order
        self._clients: dict[str, int] = {}  # how many requests of each client are remembered; never 0
        self._count = 0

    @property
    def count(self) -> int:
        return self._count

    def identify(self, client: str, request_id: str) -> bytes:
        """Return the digest under which a request is remembered. A length prefix separates the id from the client."""
        hasher = self._key_hash.copy()
        hasher.update(f"{len(request_id)} {request_id}{client}".encode())
        return hasher.digest()

    def digest(self, kind: int, contents: bytes) -> bytes:
        """The digest of a command's kind and contents."""
        hasher = self._contents_hash.copy()
        hasher.update(b"%d " % kind + contents)
        return hasher.digest()

    def forget_expired(self, now_ms: int, kept_ms: int) -> None:
        """Forget the generations whose requests are all at least `kept_ms` old."""
        expired = [number for number in self._generations if (number + 1) * GENERATION_MS + kept_ms <= now_ms]
        for number in expired:
            generation = self._generations.pop(number)
            self._count -= len(generation.requests)
            for client, count in generation.clients.items():
                self._add_to_count(client, -count)

    def find(self, key: bytes, *contents: bytes) -> Result | None:
        """The first answer to this request, REQUEST_ID_REUSED if it was another request, or None if it is new.

        `contents` are the digests under which the request may have been remembered.
        """
        for generation in reversed(self._generations.values()):
            remembered = generation.requests.get(key)
            if remembered is not None:
                return (
                    _decode_result(remembered) if remembered[:CONTENTS_BYTES] in contents else RESULT_REQUEST_ID_REUSED
                )
        return None

    def has_room_for(self, client: str, requests_max: int) -> bool:
        """Whether another request of this client can be remembered. `most` is the limit for all clients."""
        if self._count >= requests_max:
            return False
        if 2 * self._count < requests_max:
            return True
        client_count = self._clients.get(client, 0)
        active_clients = len(self._clients) if client_count else len(self._clients) + 1
        return client_count < requests_max // active_clients

    def remember(self, now_ms: int, client: str, key: bytes, contents: bytes, result: Result) -> None:
        """Remember the result of a new request. `now_ms` never decreases."""
        number = now_ms // GENERATION_MS
        generation = self._generations.get(number)
        if generation is None:
            generation = self._generations[number] = Generation({}, {})
        detail = result.value if result.code is Code.OK else result.field
        generation.requests[key] = contents + bytes((result.code, result.reason)) + detail.encode()
        generation.clients[client] = generation.clients.get(client, 0) + 1
        self._add_to_count(client, 1)
        self._count += 1

    def _add_to_count(self, client: str, count: int) -> None:
        total = self._clients.get(client, 0) + count
        if total:
            self._clients[client] = total
        else:
            del self._clients[client]

    def copy(self) -> dict[int, Generation]:
        """The present generations. The newest one is copied; the others never change."""
        copied = dict(self._generations)
        if copied:
            newest = max(copied)
            copied[newest] = Generation(copied[newest].requests.copy(), copied[newest].clients.copy())
        return copied

    def insert(self, table: str, key: bytes, packed: bytes) -> None:
        """Add a stored record. Generations must come in ascending order. Raises DamagedState."""
        number = int.from_bytes(key[:_NUMBER_BYTES], "big")
        rest = key[_NUMBER_BYTES:]
        generation = self._generations.setdefault(number, Generation({}, {}))
        if table == CLIENTS:
            client = _decode_client(rest)
            count = int.from_bytes(packed, "big")
            if len(packed) != _NUMBER_BYTES or not count or client in generation.clients:
                raise DamagedState(table, "a record cannot be decoded")
            generation.clients[client] = count
            self._add_to_count(client, count)
        else:
            if len(rest) != KEY_BYTES or len(packed) < _HEAD_BYTES or rest in generation.requests:
                raise DamagedState(table, "a record cannot be decoded")
            try:
                _decode_result(packed)
            except ValueError:
                raise DamagedState(table, "a record cannot be decoded") from None
            generation.requests[rest] = packed
            self._count += 1

    def check(self) -> None:
        """Check that the counts fit the requests. Raises DamagedState."""
        self._generations = dict(sorted(self._generations.items()))
        for generation in self._generations.values():
            if sum(generation.clients.values()) != len(generation.requests):
                raise DamagedState(CLIENTS, "the counts do not fit the requests")


def records_of(
    generations: dict[int, Generation], table: str, pause: Callable[[], None] = no_pause
) -> Iterator[tuple[str, bytes, bytes]]:
    """The records of one of the two tables, sorted by key. `pause` as in `sorted_items`."""
    for number, generation in sorted(generations.items()):
        prefix = number.to_bytes(_NUMBER_BYTES, "big")
        if table == REQUESTS:
            for key in sorted_digests(generation.requests, pause):
                yield table, prefix + key, generation.requests[key]
        else:
            for name in sorted(client.encode() for client in generation.clients):
                count = generation.clients[name.decode()]
                yield table, prefix + name, count.to_bytes(_NUMBER_BYTES, "big")


def _decode_result(remembered: bytes) -> Result:
    code = Code(remembered[CONTENTS_BYTES])
    reason = Reason(remembered[CONTENTS_BYTES + 1])
    detail = remembered[_HEAD_BYTES:].decode()
    return Result(code, reason, detail) if code is Code.OK else Result(code, reason, field=detail)


def _decode_client(name: bytes) -> str:
    try:
        return name.decode()
    except UnicodeDecodeError:
        raise DamagedState(CLIENTS, "a record cannot be decoded") from None
