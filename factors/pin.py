"""The rules for new PINs, and PIN hashing.

A PIN has 4 to 16 digits and is typed before the code. An attacker who has a hash can try every PIN; the slow hash makes
that expensive. The lockout prevents guessing against the cluster itself.
"""

from collections.abc import Callable, Iterable
from enum import StrEnum
from hmac import compare_digest
from itertools import pairwise
from typing import Final, NamedTuple

from argon2.low_level import Type, hash_secret_raw
from nacl.pwhash import argon2id

DIGITS_MIN: Final = 4
DIGITS_MAX: Final = 16
INITIAL_DIGITS: Final = 6  # the length of a PIN that is generated for a new user
IN_A_ROW: Final = 3  # this many equal, ascending or descending digits in a row are rejected
SALT_BYTES: Final = 16
HASH_BYTES: Final = 32


class Fault(StrEnum):
    """What is wrong with a PIN. The text is for the user, and never quotes the PIN."""

    SHAPE = "must be 4 to 16 digits"
    TOO_SHORT = "is shorter than the cluster's settings allow"
    REPEATED = "must not have three equal digits in a row"
    SEQUENTIAL = "must not have three digits in a row that count up or down"
    PHONE = "must not be part of the person's phone number"
    RECENT = "was in use before: choose one that is new"


class Rules(NamedTuple):
    """The rules for a new PIN. `length_min` is DIGITS_MIN to DIGITS_MAX."""

    length_min: int = DIGITS_MIN
    no_repeated: bool = True
    no_sequential: bool = True
    no_phone: bool = True


class Cost(NamedTuple):
    """The cost of a hash (RFC 9106). It is stored with each hash, so that new hashes can have a higher one."""

    memory_kib: int
    passes: int
    lanes: int


COST: Final = Cost(memory_kib=19 * 1024, passes=2, lanes=1)
IMPORTED_COST_MAX: Final = Cost(memory_kib=64 * 1024, passes=10, lanes=8)  # privacyIDEA uses 64 MiB and 9 passes


def is_importable(salt: bytes, hashed: bytes, cost: Cost) -> bool:
    """Whether another server's Argon2id hash can be verified here, in bounded time and memory."""
    is_bounded = all(1 <= value <= most for value, most in zip(cost, IMPORTED_COST_MAX, strict=True))
    return is_bounded and cost.memory_kib >= 8 * cost.lanes and (len(salt), len(hashed)) == (SALT_BYTES, HASH_BYTES)


def has_shape(pin: str) -> bool:
    """Whether the text has the format of a PIN. Other input is never hashed."""
    return DIGITS_MIN <= len(pin) <= DIGITS_MAX and pin.isascii() and pin.isdigit()


def fault(pin: str, rules: Rules, phone_numbers: Iterable[str] = ()) -> Fault | None:
    """The first rule that a new PIN breaks, or None. `phone_numbers` are strings of digits.

    The caller checks whether the PIN was used before (Fault.RECENT), since that takes the stored hashes.
    """
    if not has_shape(pin):
        return Fault.SHAPE
    if len(pin) < rules.length_min:
        return Fault.TOO_SHORT
    if rules.no_repeated and _has_run(pin, 0):
        return Fault.REPEATED
    if rules.no_sequential and (_has_run(pin, 1) or _has_run(pin, -1)):
        return Fault.SEQUENTIAL
    if rules.no_phone and any(pin in number for number in phone_numbers):
        return Fault.PHONE
    return None


def draw(random_bytes: Callable[[int], bytes], rules: Rules, phone_numbers: Iterable[str] = ()) -> str:
    """A random PIN that breaks no rule, with INITIAL_DIGITS digits, or more if the rules demand it."""
    numbers = tuple(phone_numbers)
    length = max(INITIAL_DIGITS, rules.length_min)
    while True:
        # Bytes of 250 or more are skipped because they would bias the result toward low digits.
        pin = "".join(str(byte % 10) for byte in random_bytes(4 * length) if byte < 250)[:length]
        if fault(pin, rules, numbers) is None and len(pin) == length:
            return pin


def _has_run(pin: str, step: int) -> bool:
    """Whether IN_A_ROW digits each differ from the one before by `step`. After 9, no digit continues a run."""
    length = 1
    for before, digit in pairwise(pin):
        length = length + 1 if int(digit) - int(before) == step else 1
        if length == IN_A_ROW:
            return True
    return False


def hash_pin(pin: str, salt: bytes, cost: Cost = COST) -> bytes:
    """Hash a PIN with Argon2id. Takes tens of milliseconds and `memory_kib` of memory, and releases the GIL."""
    if cost.lanes == 1 and len(salt) == argon2id.SALTBYTES:  # libsodium is faster, but supports nothing else
        return argon2id.kdf(HASH_BYTES, pin.encode(), salt, opslimit=cost.passes, memlimit=cost.memory_kib * 1024)
    # Not OpenSSL's Argon2id: that deadlocks or fails if two threads compute hashes with several lanes at once.
    return hash_secret_raw(pin.encode(), salt, cost.passes, cost.memory_kib, cost.lanes, HASH_BYTES, Type.ID)


def is_pin(pin: str, salt: bytes, cost: Cost, expected: bytes) -> bool:
    """Whether the hash belongs to this PIN. Compares in constant time."""
    return compare_digest(hash_pin(pin, salt, cost), expected)
