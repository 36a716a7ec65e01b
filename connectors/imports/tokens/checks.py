"""Checks that apply to the tokens of a file in any format: limits, duplicates, and signs of damage."""

import re
from collections import Counter, defaultdict
from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import asdict, fields, replace
from operator import attrgetter
from typing import Final

from connectors.exponents import EXACT_DIGITS_MAX
from connectors.imports.errors import Problem
from connectors.imports.line_lists import WARNING_LINES_MAX, LineList, lines_in_words
from connectors.imports.tokens.lost_tokens import Verdict, status_in
from connectors.imports.tokens.model import (
    DIGITS,
    KINDS,
    PERIOD_S,
    UNKNOWN,
    USUAL_SECRET_BYTES,
    FoundToken,
    TokenDefaults,
    TokenFile,
    TokenMapping,
    has_step_as_counter,
    settings_of,
    valid,
)
from connectors.messages import by_place, worded
from watchword.names import normalised_name
from watchword.v1.administration_pb2 import TOKEN_TYPE_TOTP

PERIODS_S: Final = range(15, 301)
SECRET_BYTES: Final = range(10, 129)
COUNTERS: Final = range(2**63)
SERIAL: Final = re.compile(r"[A-Za-z0-9][A-Za-z0-9._:/-]{0,63}")
NO_COUNTER: Final = worded("no counter is given, so 0 is used; tokens that were in use need `watchword token resync`")
NO_INTERVAL: Final = by_place(
    f"no time interval is given, so {PERIOD_S} s is used; for tokens with 60 s add --interval "
    "60, and for tokens whose code changes at the press of a button, --type hotp",
    on_pages=worded(
        "no time interval is given, so %(seconds)s s is used; if the tokens have 60 s, or their code changes at the "
        "press of a button (HOTP), choose that when you upload the file",
        seconds=PERIOD_S,
    ),
)

Rows = list[FoundToken | Problem]
_contents: Final = attrgetter(*(each.name for each in fields(FoundToken) if each.name not in ("line", "pin")))


def check_file(file: TokenFile, mapping: TokenMapping) -> TokenFile:
    """Complete the tokens of a file, replace those that must not be imported with Problems, and add notes."""
    notes = LineList()
    defaults = mapping.defaults
    rows = _without_contradictions([*_without_repetitions(_with_periods(file.found, defaults, notes), notes)])
    rows = [_with_last_step(row) for row in rows]
    file.found = rows if mapping.ignore_remarks else [*map(_refuse_if_lost, rows)]
    if defaults.kind:
        file.found = [_with_kind(row, defaults.kind) for row in file.found]
    tokens = valid(file.found)
    options = {name: value.casefold() for name, value in asdict(defaults).items() if value}
    for token in tokens if options else ():
        for name, value in settings_of(token).items():
            if value and options.get(name, value.casefold()) != value.casefold():
                notes.add(
                    token.line,
                    by_place(
                        f"the file gives {name} {value}, so --{name} does not apply to these tokens",
                        on_pages=worded(
                            "the file gives %(name)s %(value)s, so your choice does not apply to these tokens",
                            name=name,
                            value=value,
                        ),
                    ),
                )
    file.notes += notes.texts()
    file.warnings += _warnings(tokens)
    return file


def _with_last_step(row: FoundToken | Problem) -> FoundToken | Problem:
    """Take a time-based token's counter for its last step. Otherwise the last used code would work again."""
    if isinstance(row, Problem) or not has_step_as_counter(row):
        return row
    return replace(row, counter=0, last_step=max(row.counter, row.last_step or 0))


def _with_kind(row: FoundToken | Problem, kind: str) -> FoundToken | Problem:
    if isinstance(row, Problem) or row.hardware is not None:
        return row
    return replace(row, hardware=KINDS[kind])


def limit_errors(token: FoundToken) -> Iterator[str]:
    """Yield the reasons why the cluster would refuse a token's values."""
    if token.digits not in DIGITS:
        yield worded("its codes have %(digits)s digits instead of 6 or 8", digits=token.digits)
    if token.type == TOKEN_TYPE_TOTP and token.period_s not in PERIODS_S:
        yield worded(
            "its interval is %(period_s)s s instead of %(least)s to %(most)s s",
            period_s=token.period_s,
            least=PERIODS_S[0],
            most=PERIODS_S[-1],
        )
    if token.counter not in COUNTERS:
        yield worded("its counter is out of range")
    if len(token.secret) not in SECRET_BYTES:
        yield worded(
            "its secret has %(count)s bytes instead of %(least)s to %(most)s",
            count=len(token.secret),
            least=SECRET_BYTES[0],
            most=SECRET_BYTES[-1],
        )
    if token.serial.startswith("#"):
        yield worded("its serial number begins with #; remove the row if it is a comment, and otherwise the #")
    elif token.serial and not SERIAL.fullmatch(token.serial):
        yield worded("its serial number must have at most 64 letters, digits and the characters . _ : / -")
    if not token.user and not token.serial:
        yield worded("it has neither a user nor a serial number; add a column user or serial")


def without_truncated(rows: Rows, *, is_unfinished: bool) -> Rows:
    """Refuse the last token if its line has no line break and its secret is shorter than others."""
    longest = max((len(token.secret) for token in valid(rows)), default=0)
    if is_unfinished and rows and isinstance(last := rows[-1], FoundToken) and len(last.secret) < longest:
        what = worded(
            "the last line has no line break and a shorter secret than others, so the file seems to be truncated"
        )
        return [*rows[:-1], Problem(last.line, worded("%(what)s; if it is complete, add a line break", what=what))]
    return rows


def without_odd_secrets(rows: Rows) -> Rows:
    """Refuse the secrets of an unusual length, if others have a usual one."""
    if not any(len(token.secret) in USUAL_SECRET_BYTES for token in valid(rows)):
        return rows
    how = worded("if it is right, import this token from its own file")
    return [
        Problem(
            each.line, worded("its secret has %(count)s bytes, unlike others; %(how)s", count=len(each.secret), how=how)
        )
        if isinstance(each, FoundToken) and len(each.secret) not in USUAL_SECRET_BYTES
        else each
        for each in rows
    ]


def _with_periods(rows: Rows, defaults: TokenDefaults, notes: LineList) -> Iterator[FoundToken | Problem]:
    for row in rows:
        if isinstance(row, Problem) or row.period_s != UNKNOWN:
            yield row
            continue
        if not defaults.interval:
            notes.add(row.line, NO_INTERVAL)
        yield replace(row, period_s=int(defaults.interval or PERIOD_S))


def _without_repetitions(rows: Iterable[FoundToken | Problem], notes: LineList) -> Iterator[FoundToken | Problem]:
    seen: set[tuple[object, ...]] = set()
    for row in rows:
        if isinstance(row, Problem):
            yield row
        elif _contents(row) in seen:
            notes.add(row.line, worded("skipped, since an earlier line has the same token"))
        else:
            seen.add(_contents(row))
            yield row


def _without_contradictions(rows: Rows) -> Rows:
    """Refuse all tokens that share a serial number or a secret, since it is unknown which of them is right."""
    tokens = [token for token in valid(rows) if token.serial]
    # Spreadsheets keep 15 digits of a number, and replace the rest with zeros.
    ends = [token.serial[EXACT_DIGITS_MAX:] for token in tokens if token.serial.isdecimal()]
    are_rounded = sum(map(bool, ends)) > 1 and not "".join(ends).strip("0")
    same_serial = _find_conflicting_lines(
        tokens, lambda each: each.serial.upper(), lambda each: (each.secret, normalised_name(each.user))
    )
    same_secret = _find_conflicting_lines(tokens, lambda each: each.secret, lambda each: each.serial.upper())

    def check_row(row: FoundToken | Problem) -> FoundToken | Problem:
        if isinstance(row, Problem) or not row.serial:
            return row
        if are_rounded and len(row.serial) > EXACT_DIGITS_MAX:
            return Problem(row.line, worded("a spreadsheet has rounded its serial number; get the original file"))
        if lines := same_serial.get(row.serial.upper()):
            how = worded("keep only the right line, which is the last one if the token was reprogrammed")
            return Problem(
                row.line,
                worded(
                    "several tokens have this serial number: %(lines)s; %(how)s", lines=lines_in_words(lines), how=how
                ),
            )
        if lines := same_secret.get(row.secret):
            return Problem(
                row.line,
                worded(
                    "several tokens have this secret: %(lines)s; get the original file", lines=lines_in_words(lines)
                ),
            )
        return row

    return [*map(check_row, rows)]


def _find_conflicting_lines(
    tokens: Iterable[FoundToken], key: Callable[[FoundToken], object], contents: Callable[[FoundToken], object]
) -> dict[object, list[int]]:
    """Return the lines of tokens that have the same key and different contents, by key."""
    groups: defaultdict[object, list[FoundToken]] = defaultdict(list)
    for token in tokens:
        groups[key(token)].append(token)
    return {
        shared: [token.line for token in group]
        for shared, group in groups.items()
        if len(group) > 1 and len({*map(contents, group)}) > 1
    }


def _refuse_if_lost(row: FoundToken | Problem) -> FoundToken | Problem:
    if isinstance(row, Problem):
        return row
    status = next(filter(None, map(status_in, row.remarks)), None)
    return Verdict(status, worded("a remark")).refusal(row.line, row) if status else row


def _warnings(tokens: Sequence[FoundToken]) -> list[str]:
    found = LineList(WARNING_LINES_MAX)
    sizes = Counter((token.algorithm, len(token.secret)) for token in tokens)
    counts = Counter(token.algorithm for token in tokens)
    usual = {algorithm: size for (algorithm, size), count in sizes.items() if 2 * count > counts[algorithm]}
    digits = max((len(each.serial) for each in tokens if each.serial.isdecimal() and each.serial[0] == "0"), default=0)
    for token in tokens:
        if len(token.secret) != usual.get(token.algorithm, len(token.secret)):
            found.add(token.line, worded("these secrets are shorter or longer than most; check that they are complete"))
        if token.serial.isdecimal() and len(token.serial) < digits:
            found.add(token.line, worded("these serial numbers may have lost leading zeros"))
    unnumbered = (token for token in tokens if not token.serial)
    for lines in _find_conflicting_lines(
        unnumbered, lambda each: each.secret, lambda each: normalised_name(each.user)
    ).values():
        for line in lines:
            found.add(line, worded("several users get the same token; check that they are one person"))
    return found.texts()
