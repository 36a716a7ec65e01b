"""Checks permitted groups before they are stored, and finds their place in the site file. It is pure."""

import re
from collections.abc import Iterator, Mapping
from contextlib import suppress
from itertools import accumulate, chain
from typing import Any, Final

import tomli

from cluster.services.errors import CallError, ErrorKind
from cluster.services.rules import group_checks
from cluster.services.rules.group_checks import Finding
from cluster.state.apply import State
from cluster.state.rules.group_uses import Use
from cluster.state.rules.records import PORTAL
from cluster.state.site import permitted_option, writing
from cluster.state.site.permitted_option import OPTION, Groups, WrongOption
from watchword.stored_texts import stored_toml_of
from watchword.text_files import UnusableFile

_OPTION: Final = re.compile(rf"""[ \t]*["']?{OPTION}["']?[ \t]*=""".encode())
_LINES_MAX: Final = 300  # of the option's value


def groups_in(tables: Mapping[str, Any]) -> Groups:
    """Raises CallError (INVALID_ARGUMENT)."""
    try:
        return permitted_option.groups_in(tables)
    except WrongOption as wrong:
        place, _, problem = wrong.problem.partition(": ")
        raise CallError(ErrorKind.INVALID_FIELD, place, problem, advice=wrong.advice) from None


def with_changed_groups(tables: Mapping[str, Any], changes: Groups) -> dict[str, Any]:
    """The tables with other groups for some applications. Raises CallError if the option isn't allowed there."""
    found = {**tables, "applications": dict(tables.get("applications") or {})}
    for name, groups in changes.items():
        holder = found if name in {"portal", "console"} else found["applications"]
        options = {key: each for key, each in (holder.get(name) or {}).items() if key != OPTION}
        holder[name] = options | ({OPTION: list(groups)} if groups else {})
    groups_in(found)
    return found


def check_new_groups(state: State, groups: Groups) -> list[Finding]:
    """Return the warnings about new groups. Raises CallError: `GROUP_AMBIGUOUS`."""
    if not any(groups.values()):
        return []
    return group_checks.check_groups(state, Use.PERMITTED, chain.from_iterable(groups.values()))


def place_in(file: bytes, name: str, groups: tuple[str, ...]) -> tuple[int, int]:
    """The bytes of the file that the line with these groups replaces. Raises CallError.

    The result is parsed, so an unusual file, such as one with inline tables, is refused and never misread.
    """
    with suppress(UnusableFile):
        tables = stored_toml_of(file)
        holder = tables if name == PORTAL else tables.get("applications")
        if isinstance(holder, dict) and isinstance(holder.get(name), dict):
            wanted = with_changed_groups(tables, {name: groups})
            start, end = next(_places(file, name), (0, 0))
            edited = file[:start] + writing.permitted_line(file[:start], groups) + file[end:]
            if start and with_changed_groups(stored_toml_of(edited), {}) == wanted:
                return start, end
    raise CallError(ErrorKind.APPLICATION_FIXED, name)


def _places(file: bytes, name: str) -> Iterator[tuple[int, int]]:
    """Yield the place of the option, or else the end of the last line with a value in the application's table."""
    parent = b"" if name == PORTAL else rb"applications[ \t]*\.[ \t]*"
    header = re.compile(rb"""[ \t]*\[[ \t]*%s["']?%s["']?[ \t]*\]""" % (parent, re.escape(name.encode())))
    lines = file.splitlines(keepends=True)
    starts = [0, *accumulate(map(len, lines))]
    if (last := next((number for number, line in enumerate(lines) if header.match(line)), None)) is None:
        return
    for number, line in enumerate(lines[last + 1 :], last + 1):
        if line.lstrip().startswith(b"["):
            break
        if _OPTION.match(line):
            ends = starts[number + 1 : number + _LINES_MAX]
            yield from ((starts[number], end) for end in ends if _is_complete(file[starts[number] : end]))
        if line.strip() and not line.lstrip().startswith(b"#"):
            last = number
    yield starts[last + 1], starts[last + 1]


def _is_complete(text: bytes) -> bool:
    try:
        return bool(tomli.loads(text.decode()))
    except ValueError:
        return False
