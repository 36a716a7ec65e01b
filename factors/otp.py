"""HOTP (RFC 4226) and TOTP (RFC 6238): code generation, window search and resynchronization.

All functions are pure. Time is in integer milliseconds UTC. A position is a HOTP counter or a TOTP time step. The
caller stores the position that a search returns.

A search computes and compares all candidates in a window in constant time, so an attacker cannot measure which position
matches or how many digits are correct. Codes are compared as integers with XOR, which covers all digits in one step.
"""

import hashlib
from enum import IntEnum
from struct import Struct
from typing import Final, NamedTuple

from cryptography.hazmat.primitives import hashes, hmac

from factors.passcode import is_code

DIGITS: Final = (6, 8)
POSITION_MAX: Final = 2**64 - 1  # the moving factor is eight bytes: RFC 4226, section 5.1
STEP_NONE: Final = -1  # the last used step of a token that was never used


class Algorithm(IntEnum):
    """The hash function of the HMAC. The numbers match those of the API and of stored records."""

    SHA1 = 1
    SHA256 = 2
    SHA512 = 3


_HASHES: Final[dict[Algorithm, hashes.SHA1 | hashes.SHA256 | hashes.SHA512]] = {
    Algorithm.SHA1: hashes.SHA1(),  # noqa: S303 - RFC 4226 requires it
    Algorithm.SHA256: hashes.SHA256(),
    Algorithm.SHA512: hashes.SHA512(),
}
_word_at: Final = Struct(">I").unpack_from

# RFC 6238 recommends a key that is as long as the hash.
SECRET_BYTES: Final = {Algorithm.SHA1: 20, Algorithm.SHA256: 32, Algorithm.SHA512: 64}


class Verdict(IntEnum):
    """The result of a search."""

    ACCEPTED = 1
    WRONG = 2
    REPLAYED = 3  # the code of a used position, or of an earlier one
    TOO_OLD = 4  # the code of an unused time step shortly before the window


class Outcome(NamedTuple):
    """The result of a search. `position` is the matching position, or -1 if the code was not accepted."""

    verdict: Verdict
    position: int


class Otp(NamedTuple):
    """The parameters of a token's codes. `secret` is raw bytes, `digits` is 6 or 8."""

    secret: bytes
    algorithm: Algorithm
    digits: int

    def __repr__(self) -> str:
        return f"Otp({self.algorithm.name}, digits={self.digits})"


class HotpWindow(NamedTuple):
    """The counters to search: `ahead` after the expected one, and `behind` before it, whose codes are replays."""

    ahead: int
    behind: int


class TotpWindow(NamedTuple):
    """The steps to search: `around` on both sides of the expected one, and `behind` before those, which are too old."""

    around: int
    behind: int


def codes(otp: Otp, first: int, count: int) -> list[int]:
    """The codes of `count` positions from `first` on, as numbers (RFC 4226, section 5.3).

    The key is prepared once for the whole window, which halves the time.
    """
    keyed = hmac.HMAC(otp.secret, _HASHES[otp.algorithm])
    modulus = 10**otp.digits
    results = []
    for position in range(first, first + count):
        context = keyed.copy()
        context.update(position.to_bytes(8, "big"))
        mac = context.finalize()
        (word,) = _word_at(mac, mac[-1] & 0x0F)
        results.append((word & 0x7FFFFFFF) % modulus)
    return results


def shortest_key(otp: Otp) -> bytes:
    """The shortest secret with the same codes. HMAC hashes a long key, and pads a short one with zero bytes."""
    function = _HASHES[otp.algorithm]
    key = otp.secret if len(otp.secret) <= function.block_size else hashlib.new(function.name, otp.secret).digest()
    return key.rstrip(b"\0")


def code_at(otp: Otp, position: int) -> str:
    """The code of one counter or step."""
    return f"{codes(otp, position, 1)[0]:0{otp.digits}}"


def step_at(now_ms: int, period_s: int) -> int:
    """The time step at that time, with T0 = 0 (RFC 6238, section 4.2)."""
    return now_ms // (1000 * period_s)


def search_hotp(otp: Otp, code: str, counter: int, window: HotpWindow) -> Outcome:
    """Search for `code` from `counter`, the next expected one, to `counter + ahead` (RFC 4226, sections 7.2 and 7.4).

    The counter before it is always compared, too. If its code happens to occur again in the window, a replay is not
    accepted as a new code.
    """
    first = max(0, counter - 1)
    matches = find_positions(otp, code, first, min(counter + window.ahead, POSITION_MAX))
    if not matches:
        earliest = max(0, counter - window.behind)
        behind = find_positions(otp, code, earliest, counter - 2)
        return Outcome(Verdict.REPLAYED, -1) if behind else Outcome(Verdict.WRONG, -1)
    if matches[0] < counter:
        return Outcome(Verdict.REPLAYED, -1)
    return Outcome(Verdict.ACCEPTED, matches[0])


def search_totp(otp: Otp, code: str, expected: int, last_used: int, window: TotpWindow) -> Outcome:
    """Search for `code` in the steps around `expected`. Only steps after `last_used` can be accepted.

    `expected` is the present step plus the token's known drift (RFC 6238, sections 5.2 and 6). `last_used` is STEP_NONE
    for a token that was never used. The code of `last_used` is a replay at any later time.
    """
    first = expected - window.around
    matches = find_positions(otp, code, first, expected + window.around)
    if matches:
        return Outcome(Verdict.REPLAYED, -1) if matches[0] <= last_used else Outcome(Verdict.ACCEPTED, matches[0])
    behind = find_positions(otp, code, first - window.behind, first - 1)
    last = find_positions(otp, code, last_used, last_used)
    if last or (behind and behind[0] <= last_used):
        return Outcome(Verdict.REPLAYED, -1)
    return Outcome(Verdict.TOO_OLD if behind else Verdict.WRONG, -1)


def resynchronise(otp: Otp, pair: tuple[str, str], first: int, count: int) -> int | None:
    """Find the lowest position at which the two codes of `pair` occur consecutively.

    Searches `count` positions starting at `first`, and always costs `count + 1` computations. See RFC 4226, section
    7.4, and RFC 6238, section 6.
    """
    start = max(0, first)
    position_count = min(first + count, POSITION_MAX - 1) - start
    if position_count <= 0:
        return None
    candidates = codes(otp, start, position_count + 1)
    wanted = _code_to_int(otp, pair[0]), _code_to_int(otp, pair[1])
    hits = [
        index
        for index in range(position_count)
        if not (candidates[index] ^ wanted[0] | candidates[index + 1] ^ wanted[1])
    ]
    return start + hits[0] if hits else None


def find_positions(otp: Otp, code: str, first: int, last: int) -> list[int]:
    """The positions from `first` to `last`, both included, with this code. All of them are computed and compared."""
    first = max(0, first)
    wanted = _code_to_int(otp, code)
    return [
        position
        for position, candidate in enumerate(codes(otp, first, last - first + 1), first)
        if not candidate ^ wanted
    ]


def is_short_code(passcode: str) -> bool:
    """Whether a normalized passcode has the form of any token's code."""
    return len(passcode) in DIGITS and is_code(passcode, len(passcode))


def _code_to_int(otp: Otp, code: str) -> int:
    """Convert a code to an integer. Malformed input gives -1, which matches nothing but takes the same time."""
    return int(code) if is_code(code, otp.digits) else -1
