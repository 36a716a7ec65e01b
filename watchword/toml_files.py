"""Reads configurations as they look to the person who wrote or copied them, and names the usual mistakes.

Text is repaired once, when a command reads a person's file. A program's own output is read with `exact_toml_of`.
Nodes accept a site file or rules only if `check_repaired` passes, so what they store means exactly what TOML says.
Stored by 0.3.0: text as it was pasted. `bounded_toml_of` gives it the meaning that it had then, so a change
to `as_typed` must not reach stored text.
"""

import json
import re
import tomllib
from collections.abc import Collection, Mapping
from pathlib import Path
from typing import Any, Final
from urllib.parse import quote, unquote

from watchword.text_files import USE_SLASHES, ZERO_WIDTH, UnusableFile, plain, read_limited, text_of, ungarbled

MANAGED: Final = ".managed"  # ends the names of the files that an agent writes for its programs
DEPTH_MAX: Final = 16  # of tables and arrays
# The time and memory to parse a dotted key grow with the square of its length, so a long one is refused first.
_LONG_KEY: Final = re.compile(r"""(?:\.[ \t]*+(?:[\w-]++|"(?:[^"\\\n]|\\.)*+"|'[^'\n]*+')[ \t]*+){32}""")
_UNKNOWN_OPTION: Final = re.compile(r"unknown field `(.*)`")
_PATTERN: Final = re.compile(r"expected `[^`]*` matching regex .*", re.DOTALL)
# The usual mistakes, as msgspec describes them, and what to do.
_MISTAKES: Final = tuple(
    (re.compile(pattern), advice)
    for pattern, advice in (
        (r"regex '\^\(*file\|credential\)", "write file:NAME, and put this text into that file"),
        (r"regex '\^ldaps\?:", 'write it like "ldaps://dc1.example.org"'),
        (
            r"regex '\^https://\[a-z0-9\.-\]",
            "write https://, a host name in lowercase and perhaps a port; a path or a final slash is not possible",
        ),
        (r"regex '\^https://\[\^\\+s\?#", "write a URL that begins with https://, without spaces, ? or #"),
        (r"regex '\^\(?https:", "write an address that begins with https://, without spaces or long dashes"),
        (r"regex '\^\(?\[A-Z\]\{2\}", 'write two capital letters, such as "DE"'),
        (r"regex '\^\[A-Za-z\]\{2,[38]\}\(", 'write a language\'s code, such as "de" or "de-CH"'),
        (r"`int \| str \| array`, got `object`", 'put a name with a dot in quotes, such as "vpn.admins"'),
        (r"regex '\^\[\^\\+x00", "write it on one line, and in single quotes if it has a backslash"),
        (r"regex '\^\(comma", 'write "comma", "semicolon", "tab", "pipe", "space", or one character'),
        (r"`array`, got `object`", "write the name of that table in double brackets, such as [[clients]]"),
        (r"`array[^`]*`, got `str`", 'put it in brackets, such as ["text"]'),
        (r"`(int|float)[^`]*`, got `str`", "write the number without quotes"),
        (r"`bool[^`]*`, got `str`", "write true or false without quotes"),
        (r"`str[^`]*`, got `(int|float|bool)`", "write it in quotes"),
    )
)
_LINE_BREAKS: Final = dict.fromkeys(map(ord, "\v\u2028\u2029"), "\n")
_COMMENT: Final = re.compile(rb"^[ \t]*#[^\r\n]*", re.MULTILINE)
_LINE: Final = re.compile(r"at line ([0-9]+)")
_QUOTES: Final = re.compile("[\u2018-\u201f\u00ab\u00bb\u2039\u203a\u00b4`]")
_HYPHENS: Final = dict.fromkeys(map(ord, "\u2010\u2011"), "-")
# Outlook rewrites each link in an email to this form.
_SAFE_LINK: Final = re.compile(r"https://\w+\.safelinks\.protection\.outlook\.com/\?url=([^&\s\"']+)[^\s\"']*")
_IN_LINKS: Final = ":/?#@!$&*+,;=%"
# Spaces that don't break. In French texts, they belong before some signs.
_HARD: Final = "[\u00a0\u2007\u202f]"
_HARD_AT_EDGE: Final = re.compile(rf"(?<=[\"']){_HARD}{{1,80}}|{_HARD}{{1,80}}(?=[\"'])")
_HARD_SPACE: Final = re.compile(rf"(?<!«){_HARD}(?![:;?!»])")
# An address with its link, as Outlook writes it into a text.
_LINKED: Final = re.compile(r"(?<![^\s\"'<])([^\s\"'<>]{4,2000}) ?<(?:mailto:|https?://)?\1/?>")
# What `as_typed` acts on. `tomli_w` writes these only inside double quotes, where they can be escaped.
_REPAIRED: Final = re.compile(r"[^\x00-\x7f]|<|\?(?=url=)")
_SPACES: Final = re.compile("[\u00a0\u2000-\u200f\u2028\u2029\u202f\u2060\u3000\ufeff]")
# Options that name a file. In double quotes, the backslashes of "C:\new" are escapes: it would be another name.
_PATH_OPTION: Final = re.compile("[a-z_]*(?:file|directory|folder|templates|dictionaries)")
_ESCAPED: Final = re.compile(r"[\b\t\n\f\r]")
_DOMAIN_NAME: Final = re.compile(r"^[A-Z][A-Z0-9._-]+(?:\n[a-z][\w.$-]*\Z|[\b\t\f\r]\w)|\w[\b\f\r]\w")  # was CORP\new


def settings_in(data: bytes) -> str:
    """As `text_of`, but an umlaut in a comment may be in any encoding, and a word processor's line break is one."""
    data = _COMMENT.sub(lambda comment: comment[0].decode(errors="replace").encode(), plain(data))
    return text_of(data).translate(_LINE_BREAKS)


def as_typed(text: str) -> str:
    """The text without the invisible characters and wrapped links that Word, Outlook and web pages add."""
    text = ungarbled(text).translate(ZERO_WIDTH).translate(_HYPHENS)
    text = _SAFE_LINK.sub(lambda link: quote(unquote(link[1]), safe=_IN_LINKS), text)
    return _HARD_SPACE.sub(" ", _HARD_AT_EDGE.sub("", _LINKED.sub(r"\1", text)))


def toml_of(data: bytes) -> dict[str, Any]:
    """The contents of a TOML file. Raises UnusableFile, which names the line and the usual mistakes."""
    text = as_typed(settings_in(data))
    try:
        fields = tomllib.loads(text)
    except (ValueError, RecursionError) as error:
        raise UnusableFile(f"this is not valid TOML: {error}", _toml_advice(text, str(error))) from error
    _check_escapes(fields)
    return fields


def bounded_toml_of(data: bytes) -> dict[str, Any]:
    """`toml_of` with limits on keys, nesting and numbers, for a file that other machines parse, too."""
    _check_keys(as_typed(settings_in(data)))
    try:
        fields = toml_of(data)
    except RecursionError:
        raise UnusableFile("the tables are nested too deeply", "remove some levels") from None
    _check_bounds(fields, DEPTH_MAX)
    return fields


def exact_toml_of(data: bytes) -> dict[str, Any]:
    """The contents of a TOML file, without any repair. Raises UnusableFile."""
    text = text_of(data)
    _check_keys(text)
    try:
        return tomllib.loads(text)
    except (ValueError, RecursionError) as error:
        raise UnusableFile(f"this is not valid TOML: {error}", _toml_advice(text, str(error))) from error


def check_repaired(data: bytes) -> None:
    """Raises UnusableFile if the text would have another meaning after a repair."""
    try:
        if as_typed(settings_in(data)).encode() == data:
            return
        meant = bounded_toml_of(data)
    except UnusableFile:
        return  # no reader accepts it
    if exact_toml_of(data) != meant:
        raise UnusableFile(
            "a value has an invisible character, a garbled letter or a link from an email program",
            "apply the file with the `watchword` command, which repairs it, or write such a character as \\uXXXX",
        )


def escaped(text: str) -> str:
    """The output of `tomli_w`, with an escape for each character that a repair could change."""
    return _REPAIRED.sub(lambda match: f"\\U{ord(match[0]):08x}", text)


def _check_keys(text: str) -> None:
    if _LONG_KEY.search(text):
        raise UnusableFile("a name has more than 32 parts with dots between them", "shorten it")


def _check_bounds(value: object, depth: int) -> None:
    if isinstance(value, dict | list):
        if not depth:
            raise UnusableFile("the tables are nested too deeply", "remove some levels")
        children = value.values() if isinstance(value, dict) else value
        for child in children:
            _check_bounds(child, depth - 1)
    elif isinstance(value, int) and value.bit_length() > 63:
        raise UnusableFile("a number has more than 63 bits", "write it in quotes")


def options_in(path: Path, bytes_max: int) -> dict[str, Any]:
    """The contents of a configuration file. Raises UnusableFile.

    An agent writes JSON, which is read exactly as it stands: repairing it like TOML could turn a text into an option.
    """
    data = read_limited(path, bytes_max)
    return dict(json.loads(data)) if path.suffix == MANAGED else toml_of(data)


def _toml_advice(text: str, error: str) -> str:
    place = _LINE.search(error)
    lines = text.split("\n")
    line = lines[min(int(place[1]), len(lines)) - 1] if place else ""
    if line.startswith("```"):
        return "remove the lines that begin with ```"
    if mark := _QUOTES.search(line):
        return f'that line has the quotation mark {mark[0]}: write "'
    if space := _SPACES.search(line):
        return f"that line has an invisible character (U+{ord(space[0]):04X}): type its spaces again"
    if "\\" in line and '"' in line:
        return f"in double quotes, a backslash begins an escape: {USE_SLASHES} in paths, or else use single quotes"
    if re.search(r"= *\d{1,3}(?:,\d{3})+", line):
        return "write the number without commas"
    if "Invalid value" in error:
        return 'put texts in double quotes, such as name = "text", and write true or false in small letters'
    return "correct that line"


def option_problem(message: str, top: Collection[str], manual: str) -> tuple[str, str]:
    """What msgspec's message says of an option, such as `items[0].name: expected …`, and advice.

    `top`: the options at the top of the file. People often add them at its end, where they belong to the last table.
    """
    problem, _, place = message.replace("`key` in ", "").partition(" - at `$")
    problem = problem[:1].lower() + problem[1:]
    place = place.strip("`.")
    advice = next((advice for mistake, advice in _MISTAKES if mistake.search(problem)), "")
    advice = advice or f"{manual} describes all options"
    problem = _PATTERN.sub("this text has a wrong form", problem)
    if (unknown := _UNKNOWN_OPTION.search(problem)) and place and unknown[1] in top:
        advice = f"move it to the top of the file: below [{place}], it belongs to that table"
    return f"{place}: {problem}" if place else problem, advice


def _check_escapes(fields: Mapping[str, Any]) -> None:
    """Raises UnusableFile if a backslash in a name was not meant as an escape."""
    for name, value in fields.items():
        shown = name if name.isprintable() else name.encode("unicode_escape").decode()
        escape = f"{shown}: in double quotes, a backslash begins an escape"
        if _ESCAPED.search(name):
            raise UnusableFile(f"{escape}, so this is another name", "use single quotes")
        for item in value if isinstance(value, list) else [value]:
            if isinstance(item, Mapping):
                _check_escapes(item)
            elif isinstance(item, str) and (_PATH_OPTION.fullmatch(name) or item.startswith("file:")):
                if _ESCAPED.search(item):
                    raise UnusableFile(f"{escape}, so this is another file name", USE_SLASHES)
                if "\\" in item.replace("\\x2d", ""):  # systemd's way to write a hyphen
                    how = "mount the share, and name that folder" if item.startswith("\\\\") else USE_SLASHES
                    raise UnusableFile(f"{shown}: this is a path as Windows writes it", how)
            elif isinstance(item, str) and _DOMAIN_NAME.search(item):
                raise UnusableFile(f"{escape}, so this is another name", "use single quotes")
