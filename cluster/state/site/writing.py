"""Writes tables into the site file for the console, and keeps the places in the index correct."""

import re
from collections.abc import Collection
from typing import Final

from msgspec.structs import replace

from cluster.state.core.context import Reads
from cluster.state.core.parts import content_of
from cluster.state.core.results import Code, Refused
from cluster.state.site import revisions
from cluster.state.site.peers import URI_PERIODS_MAX
from cluster.state.site.permitted_option import OPTION
from cluster.state.site.records import REVISIONS, ApplicationIndex, Editable, Options

# Other characters are escaped, so that neither TOML nor the repair of pasted text can take them for anything else.
_ESCAPED: Final = re.compile(r"[^A-Za-z0-9:/._~%=+,;@*# -]")


def present_file(reads: Reads, replaces: int) -> bytes:
    """The file of the present revision. FAILED_PRECONDITION: `site_changed`, that is not the revision `replaces`."""
    present = reads.read(REVISIONS, revisions.key_of(replaces))
    if present is None or replaces != revisions.head_of(reads).revision:
        raise Refused(Code.FAILED_PRECONDITION, "site_changed")
    return content_of(reads, present.parts)


def table_of(header: str, options: Options, checked: Collection[str] = ()) -> bytes:
    """Many periods are escaped, since they may look like a long dotted key. The `checked` options never do."""
    lines = (_line(option, value, is_checked=option in checked) for option, value in options.items())
    return f"[{header}]\n{''.join(lines)}".encode()


def permitted_line(before: bytes, groups: tuple[str, ...]) -> bytes:
    """The line with an application's permitted groups, to follow the text `before`. It is empty without any."""
    return b"\n" * (not before.endswith(b"\n")) + _line(OPTION, [*groups]).encode() if groups else b""


def _line(option: str, value: str | bool | list[str], *, is_checked: bool = False) -> str:
    text = _toml(value)
    if not is_checked and text.count(".") > URI_PERIODS_MAX:
        text = text.replace(".", _escape("."))
    return f"{option} = {text}\n"


def _toml(value: str | bool | list[str]) -> str:
    if isinstance(value, bool):
        return "true" if value else "false"
    if isinstance(value, list):
        return f"[{', '.join(map(_toml, value))}]"
    escaped = _ESCAPED.sub(lambda found: _escape(found[0]), value)
    return f'"{escaped}"'


def _escape(character: str) -> str:
    return f"\\u{ord(character):04x}" if character <= "\uffff" else f"\\U{ord(character):08x}"


def with_blank_line(file: bytes) -> bytes:
    """The file, ready for a table at its end."""
    return file + (b"\n" if file.endswith(b"\n") else b"\n\n")


def splice_file(
    file: bytes, index: ApplicationIndex, start: int, end: int, table: bytes
) -> tuple[bytes, ApplicationIndex]:
    """Replace a part of the file, and move the places of the tables behind it."""
    shift = len(table) - (end - start)
    editable = dict(index.editable)
    for name, entry in editable.items():
        if entry.start >= end:
            editable[name] = Editable(entry.application, entry.comments + shift, entry.start + shift, entry.end + shift)
    if (organization := index.extended.organization) and organization.start >= end:
        moved = replace(organization, start=organization.start + shift, end=organization.end + shift)
        index = replace(index, extension=replace(index.extended, organization=moved))
    return file[:start] + table + file[end:], replace(index, editable=editable)


def latest_file(reads: Reads) -> bytes:
    """The present site file; empty if there is none."""
    revision = revisions.head_of(reads).revision
    return present_file(reads, revision) if revision else b""
