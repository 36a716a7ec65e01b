"""The parts of MS-CHAPv2 (RFC 2759) and its VPN key derivation (RFC 3079) that a node needs.

The device sends a response computed from the passcode, not the passcode itself. A server can therefore only compute the
response for each valid passcode and compare. MD4 and DES are broken, but the protocol requires them.
"""

from collections.abc import Sequence
from hashlib import sha1
from hmac import compare_digest
from typing import Final, NamedTuple

from cryptography.hazmat.decrepit.ciphers.algorithms import TripleDES
from cryptography.hazmat.primitives.ciphers import Cipher, modes

CHALLENGE_BYTES: Final = 8
RESPONSE_BYTES: Final = 24
MASTER_KEY_BYTES: Final = 16

_WORD: Final = 0xFFFFFFFF
_LANE_BYTES: Final = 8
# The rounds of MD4 (RFC 1320, section 3.4): the constant, the order of the words, and the shifts.
_ROUNDS: Final = (
    (0, tuple(range(16)), (3, 7, 11, 19)),
    (0x5A827999, (0, 4, 8, 12, 1, 5, 9, 13, 2, 6, 10, 14, 3, 7, 11, 15), (3, 5, 9, 13)),
    (0x6ED9EBA1, (0, 8, 4, 12, 2, 10, 6, 14, 1, 9, 5, 13, 3, 11, 7, 15), (3, 9, 11, 15)),
)
# Constants defined by RFC 2759, section 8.7, and RFC 3079, section 3.4.
_SIGNING: Final = b"Magic server to client signing constant"
_PADDING: Final = b"Pad to make it do more than one iteration"
_MASTER: Final = b"This is the MPPE Master Key"


class Exchange(NamedTuple):
    """The digest of both challenges and the user's name (RFC 2759, section 8.2), and the device's response."""

    challenge: bytes
    response: bytes

    def __repr__(self) -> str:
        return "Exchange()"


def find_password(candidates: Sequence[str], exchange: Exchange) -> str | None:
    """The first candidate from which the response was made (RFC 2759, section 8.1). Every response takes as long.

    There may be thousands of candidates, so only the first of a response's three blocks is computed for each.
    """
    hashes = _md4_of_each([_encode(candidate) for candidate in candidates])
    first_block = exchange.response[:CHALLENGE_BYTES]
    matches = [
        candidate
        for candidate, hashed in zip(candidates, hashes, strict=True)
        if compare_digest(_des(hashed[:7], exchange.challenge), first_block)
    ]
    found = matches[0] if matches else ""
    is_right = compare_digest(response_of(found, exchange.challenge), exchange.response)
    return found if is_right and matches else None


def response_of(password: str, challenge: bytes) -> bytes:
    """Compute the response to a challenge (RFC 2759, section 8.5)."""
    key = _hash_of(password).ljust(21, b"\0")
    return b"".join(_des(key[at : at + 7], challenge) for at in (0, 7, 14))


def authenticator_response(password: str, exchange: Exchange) -> bytes:
    """The proof for the device that the server knows the password, too (RFC 2759, section 8.7)."""
    inner = sha1(md4(_hash_of(password)) + exchange.response + _SIGNING).digest()  # noqa: S324
    return sha1(inner + exchange.challenge + _PADDING).digest()  # noqa: S324


def master_key(password: str, exchange: Exchange) -> bytes:
    """Compute the master key from which the session keys are derived (RFC 3079, section 3.4)."""
    return sha1(md4(_hash_of(password)) + exchange.response + _MASTER).digest()[:MASTER_KEY_BYTES]  # noqa: S324


def md4(data: bytes) -> bytes:
    """Compute an MD4 hash (RFC 1320). OpenSSL no longer provides MD4 by default."""
    return _md4_side_by_side([_pad(data)])[0]


def _md4_of_each(texts: Sequence[bytes]) -> list[bytes]:
    padded = [_pad(text) for text in texts]
    hashes: dict[bytes, bytes] = {}
    for length in set(map(len, padded)):
        messages = [message for message in padded if len(message) == length]
        hashes.update(zip(messages, _md4_side_by_side(messages), strict=True))
    return [hashes[message] for message in padded]


def _pad(data: bytes) -> bytes:
    return data + b"\x80" + bytes(-(len(data) + 9) % 64) + (8 * len(data)).to_bytes(8, "little")


def _md4_side_by_side(messages: Sequence[bytes]) -> list[bytes]:
    """Hash padded messages of one length together, which in Python is many times faster than one after another.

    Each variable is one long integer, with a lane of 64 bits for each message. A lane's lower half holds the word.
    Its upper half takes what a sum or a shift spills, until `mask` clears it.
    """
    ones = _join_lanes([b"\1\0\0\0"] * len(messages))
    mask = _WORD * ones
    state = [word * ones for word in (0x67452301, 0xEFCDAB89, 0x98BADCFE, 0x10325476)]
    for block_start in range(0, len(messages[0]), 64):
        offsets = range(block_start, block_start + 64, 4)
        words = [_join_lanes([message[offset : offset + 4] for message in messages]) for offset in offsets]
        a, b, c, d = state
        for number, (constant, order, shifts) in enumerate(_ROUNDS):
            for step, word in enumerate(order):
                mixed = (b & c | ~b & d, b & c | b & d | c & d, b ^ c ^ d)[number]
                total = (a + mixed + words[word] + constant * ones) & mask
                shift = shifts[step % 4]
                rotated = (total << shift | total >> 32 - shift) & mask
                a, b, c, d = d, rotated, b, c
        state = [(before + after) & mask for before, after in zip(state, (a, b, c, d), strict=True)]
    lanes_bytes = _LANE_BYTES * len(messages)
    columns = [word.to_bytes(lanes_bytes, "little") for word in state]
    return [b"".join([column[at : at + 4] for column in columns]) for at in range(0, lanes_bytes, _LANE_BYTES)]


def _join_lanes(words: Sequence[bytes]) -> int:
    """Put words of four bytes into the lanes of one integer."""
    return int.from_bytes(bytes(_LANE_BYTES - 4).join(words), "little")


def _encode(password: str) -> bytes:
    return password.encode("utf-16-le")


def _hash_of(password: str) -> bytes:
    return md4(_encode(password))


def _des(key: bytes, block: bytes) -> bytes:
    """Encrypt one block with a 56-bit key. The lowest bit of each key byte is a parity bit and is ignored."""
    bits = int.from_bytes(key, "big")
    spread = bytes((bits >> 49 - 7 * place & 0x7F) << 1 for place in range(8))
    return Cipher(TripleDES(3 * spread), modes.ECB()).encryptor().update(block)  # noqa: S305 - a single block
