"""Single-use passcodes that are issued to a user: recovery codes, and bypass codes from a help desk.

They have eight characters from Crockford's Base32 alphabet, which has no look-alike characters; a typed look-alike is
mapped to the character in the alphabet. At least one character is a letter, which distinguishes them from token codes.

They are random, with nearly 40 bits of entropy, so a fast hash is enough: the lockout limits guesses against the
cluster, and an attacker who has the state and its key has the secrets of all tokens anyway. They are hashed so that no
program that reads or writes the state can display one by mistake.
"""

from hashlib import blake2b, shake_256
from typing import Final

CHARACTERS: Final = 8
RECOVERY_CODES: Final = 10
SALT_BYTES: Final = 16
FINGERPRINT_BYTES: Final = 16
ALPHABET: Final = "0123456789ABCDEFGHJKMNPQRSTVWXYZ"

# Lower case is read as upper case, and a letter that is not in the alphabet as the digit that it looks like. Only
# ASCII, because Unicode tables differ between Python versions.
_CANONICAL: Final = {
    **{ord(letter.lower()): letter for letter in ALPHABET[10:]},
    **dict.fromkeys(map(ord, "oO"), "0"),
    **dict.fromkeys(map(ord, "iIlL"), "1"),
}


def has_letter(text: str) -> bool:
    """Whether the text contains an ASCII letter, which a token code never does."""
    return any("a" <= character <= "z" or "A" <= character <= "Z" for character in text)


def draw(seed: bytes, count: int) -> tuple[str, ...]:
    """Generate `count` distinct codes. The same seed gives the same codes."""
    codes: dict[str, None] = {}
    for code in _generate_candidates(seed, 4 * count + 16):
        if len(codes) == count:
            break
        if has_letter(code):
            codes[code] = None
    assert len(codes) == count, "too many candidates were duplicates or had no letter"
    return tuple(codes)


def _generate_candidates(seed: bytes, number: int) -> list[str]:
    """Generate `number` strings of eight characters. Each character uses five bits, so all are equally likely."""
    drawn = shake_256(seed).digest(CHARACTERS * number)
    characters = [ALPHABET[byte & 31] for byte in drawn]
    return ["".join(characters[at : at + CHARACTERS]) for at in range(0, len(characters), CHARACTERS)]


def canonical(typed: str) -> str:
    """The form in which codes are compared. `typed` has no spaces or hyphens."""
    return typed.translate(_CANONICAL)


def fingerprint(code: str, salt: bytes) -> bytes:
    """Hash a canonical code for storage. `salt` gives equal codes of two users different hashes."""
    return blake2b(code.encode("utf-8", "replace"), digest_size=FINGERPRINT_BYTES, salt=salt).digest()
