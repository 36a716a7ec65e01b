"""The parts of MS-CHAPv2 (RFC 2759) and its VPN key derivation (RFC 3079) that a node needs.

The device sends a response computed from the passcode, not the passcode itself. A server can therefore only compute the
response for each valid passcode and compare. MD4 and DES are broken, but the protocol requires them.
"""

from hashlib import sha1
from hmac import compare_digest
from typing import Final, NamedTuple

from cryptography.hazmat.decrepit.ciphers.algorithms import TripleDES
from cryptography.hazmat.primitives.ciphers import Cipher, modes

CHALLENGE_BYTES: Final = 8
RESPONSE_BYTES: Final = 24
MASTER_KEY_BYTES: Final = 16

_WORD: Final = 0xFFFFFFFF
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


def is_response_of(password: str, exchange: Exchange) -> bool:
    """Whether the response was made from this password (RFC 2759, section 8.1)."""
    return compare_digest(response_of(password, exchange.challenge), exchange.response)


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
    padded = data + b"\x80" + bytes(-(len(data) + 9) % 64) + (8 * len(data)).to_bytes(8, "little")
    state = [0x67452301, 0xEFCDAB89, 0x98BADCFE, 0x10325476]
    for block_start in range(0, len(padded), 64):
        words = [
            int.from_bytes(padded[offset : offset + 4], "little") for offset in range(block_start, block_start + 64, 4)
        ]
        a, b, c, d = state
        for number, (constant, order, shifts) in enumerate(_ROUNDS):
            for step, word in enumerate(order):
                mixed = (b & c | ~b & d, b & c | b & d | c & d, b ^ c ^ d)[number]
                total = (a + mixed + words[word] + constant) & _WORD
                shift = shifts[step % 4]
                rotated = (total << shift | total >> 32 - shift) & _WORD
                a, b, c, d = d, rotated, b, c
        state = [(before + after) & _WORD for before, after in zip(state, (a, b, c, d), strict=True)]
    return b"".join(word.to_bytes(4, "little") for word in state)


def _hash_of(password: str) -> bytes:
    return md4(password.encode("utf-16-le"))


def _des(key: bytes, block: bytes) -> bytes:
    """Encrypt one block with a 56-bit key. The lowest bit of each key byte is a parity bit and is ignored."""
    bits = int.from_bytes(key, "big")
    spread = bytes((bits >> 49 - 7 * place & 0x7F) << 1 for place in range(8))
    return Cipher(TripleDES(3 * spread), modes.ECB()).encryptor().update(block)  # noqa: S305 - a single block
