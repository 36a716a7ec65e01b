"""What is doubtful in tokens that were read without a fault, whatever their file's format is."""

import re
from collections import Counter, defaultdict
from collections.abc import Iterator, Sequence
from typing import Final

from connectors.imports.problem_list import LineList, lines_in_words
from connectors.imports.tokens.found import (
    ALGORITHMS,
    ENCODED_TWICE,
    NO_COUNTER,
    SHA2_SECRET_BYTES,
    USUAL_SECRET_BYTES,
    FoundToken,
    is_encoded_twice,
)
from watchword.errors import one_line
from watchword.names import normalised_name
from watchword.v1.administration_pb2 import TOKEN_TYPE_HOTP

SERVICES_SHOWN: Final = 3
FIRST_TOKENS_S: Final = 1_100_000_000  # late in 2004: no OATH token was in use before
OTHER_START: Final = "their clocks seem to count from another day than 1 January 1970; if so, their codes are rejected"
_ROUNDED: Final = re.compile(r"\d{6,}0{6}")


def notes_on(tokens: Sequence[FoundToken]) -> Iterator[str]:
    """A person may have one token under two names, so this is only a doubt."""
    users: defaultdict[bytes, dict[str, int]] = defaultdict(dict)
    for each in tokens:
        if not each.serial:
            users[each.secret].setdefault(normalised_name(each.user), each.line)
    if lines := next((sorted(lines.values()) for lines in users.values() if len(lines) > 1), []):
        yield f"lines {lines[0]} and {lines[1]} give one token to two users; check that it is one person"
    numbers = {each.line: each.serial for each in tokens if each.serial.isdecimal()}
    size = max((len(serial) for serial in numbers.values() if serial.startswith("0")), default=0)
    if lines := [line for line, serial in numbers.items() if len(serial) < size]:
        yield f"serial numbers that may have lost zeros at their beginning: {lines_in_words(lines)}"


def notes_on_uris(tokens: Sequence[FoundToken], services: set[str], *, may_be_cut: bool = False) -> Iterator[str]:
    """`may_be_cut`: the file ends with a secret."""
    if may_be_cut and tokens and len(tokens[-1].secret) not in USUAL_SECRET_BYTES:
        yield f"line {tokens[-1].line} ends with a secret of an unusual length; is a part missing?"
    if len(named := sorted(filter(None, services))) > 1:
        some = ", ".join(named[:SERVICES_SHOWN])
        yield f"these tokens are of {len(named)} services, such as {one_line(some)}; remove those that aren't yours"
    if lines := [each.line for each in tokens if each.type == TOKEN_TYPE_HOTP and not each.counter]:
        yield f"{lines_in_words(lines)}: {NO_COUNTER}"


def questions_on(tokens: Sequence[FoundToken]) -> list[str]:
    """What is unlike most other tokens."""
    sizes = Counter((each.algorithm, len(each.secret)) for each in tokens)
    counts = Counter(each.algorithm for each in tokens)
    usual = {algorithm: size for (algorithm, size), count in sizes.items() if 2 * count > counts[algorithm]}
    are_named = 2 * sum(map(_is_named_in_remark, tokens)) > len(tokens)
    found = LineList()
    for each in tokens:
        if len(each.secret) != usual.get(each.algorithm, len(each.secret)):
            found.add(each.line, "these secrets are shorter or longer than most; is a part missing, or too much?")
        if is_encoded_twice(each.secret):
            found.add(each.line, f"the secret {ENCODED_TWICE}")
        if _ROUNDED.fullmatch(each.serial):
            found.add(each.line, "a spreadsheet seems to have rounded these serial numbers; are they on the tokens?")
        if are_named and any(each.remarks) and not _is_named_in_remark(each):
            found.add(
                each.line, "the remark doesn't name the user who gets the token, unlike most; is it the right one?"
            )
    return found.texts()


def _is_named_in_remark(token: FoundToken) -> bool:
    return bool(token.user) and token.user.casefold() in " ".join(token.remarks).casefold()


def questions_on_xml(tokens: Sequence[FoundToken], *, has_algorithm: bool) -> list[str]:
    """`has_algorithm`: the operator has named it."""
    found = LineList()
    for each in tokens:
        if not has_algorithm and each.algorithm == ALGORITHMS["sha1"] and len(each.secret) in SHA2_SECRET_BYTES:
            what = "SHA1 is taken, but secrets of this length are mostly for SHA256 or SHA512"
            found.add(each.line, f"{what}; ask the maker, and say --algorithm")
        if 0 < (each.last_step or 0) * each.period_s < FIRST_TOKENS_S:
            found.add(each.line, OTHER_START)
    return found.texts()
