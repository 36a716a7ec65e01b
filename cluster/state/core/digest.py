"""The running digest: a SHA-256 chain over all entries and their results. Nodes compare it at the same index.

It does not cover what the commands store. `members.comparisons` compares that.
"""

from collections.abc import Sequence
from hashlib import sha256
from struct import Struct
from typing import Final

DIGEST_BYTES: Final = 32
_HEAD: Final = Struct(">QQQQ")
_LENGTH: Final = Struct(">Q")


def extend(
    previous: bytes, index: int, term: int, stamp_ms: int, group_payloads: Sequence[bytes], packed_results: bytes
) -> bytes:
    """Return the digest after an entry. Parts have a fixed length or a length prefix, so they are unambiguous."""
    chain = sha256(previous)
    chain.update(_HEAD.pack(index, term, stamp_ms, len(group_payloads)))
    for payload in group_payloads:
        chain.update(_LENGTH.pack(len(payload)))
        chain.update(payload)
    chain.update(packed_results)
    return chain.digest()


def hash_to_show(running: bytes) -> bytes:
    """What people and programs may see of a digest. The digest itself would let them forge the next archive file."""
    return sha256(b"watchword shown digest\0" + running).digest()


def begin_incarnation(previous: bytes, incarnation_counter: int, incarnation_id: str) -> bytes:
    """The digest with which a restored cluster starts. No other incarnation can have it."""
    chain = sha256(previous)
    chain.update(b"watchword incarnation %d " % incarnation_counter + incarnation_id.encode())
    return chain.digest()
