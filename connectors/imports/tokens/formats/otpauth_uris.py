"""Reads `otpauth://` URIs, one on each line, as they are in the QR codes of authenticator apps.

A line is refused unless all of it is understood, since a secret with extra characters would be another token.
"""

import re
from collections import deque
from collections.abc import Iterable, Iterator
from dataclasses import replace
from functools import partial
from typing import Final
from urllib.parse import unquote, urlsplit

from connectors.imports.errors import FileRefused, Problem
from connectors.imports.line_lists import lines_in_words
from connectors.imports.tables.cells import plain
from connectors.imports.tables.source import SourceFile
from connectors.imports.tokens.checks import NO_COUNTER, without_truncated
from connectors.imports.tokens.formats.google_authenticator import Exports
from connectors.imports.tokens.lost_tokens import is_section_comment
from connectors.imports.tokens.model import (
    ALGORITHMS,
    TYPES,
    USUAL_SECRET_BYTES,
    FoundToken,
    TokenDefaults,
    TokenFile,
    TokenMapping,
    algorithm_of,
    valid,
)
from connectors.imports.tokens.secrets import FORMS, base32
from connectors.messages import by_place, labeled, message_of, worded
from watchword.errors import one_line
from watchword.v1.administration_pb2 import TOKEN_TYPE_HOTP, TOKEN_TYPE_TOTP

SCHEME: Final = "otpauth"
MIGRATION: Final = "otpauth-migration"
# Parameters that do not affect the codes. Unknown ones might, so they are refused.
IGNORED: Final = frozenset(
    {"issuer", "creator", "image", "imageurl", "icon", "color", "codedisplay", "lock", "name", "pin", "source"}
)
KNOWN: Final = frozenset({"secret", "algorithm", "digits", "period", "counter"})
_OF_IMAGES: Final = frozenset({"image", "imageurl", "icon"})  # URLs with their own parameters
ISSUERS_SHOWN: Final = 3
COMMENT_LINES_MAX: Final = 1_000  # above the first URI
_GIVEN: Final = re.compile(r"[?&](\w+)=[^&]")
_CUT: Final = worded("the last line has no line break and fewer parameters than others, so the file may be truncated")
SCANNED: Final = "QR-Code:"  # as zbarimg writes it before a URI
_OF_SCANNER: Final = re.compile(r"scanned \d+ barcode symbols ")
_TRASHED: Final = re.compile(r'"trashed":\s*true')  # Ente Auth exports deleted tokens, too
_NOTE: Final = re.compile(r'"note":\s*"([^"]*)"')
_PARAMETER: Final = re.compile(rf"(?:{'|'.join(KNOWN)})=", re.IGNORECASE)
_WORD: Final = re.compile("[a-z_]{3,12}")
_BEHIND: Final = worded(
    "other text follows the URI; write one URI on each line, with %(space)s for a space", space="%20"
)
_BREAKS: Final = re.compile(r"[\s\ufffd\"'<>]")


def recognizes(file: SourceFile) -> bool:
    lines = (plain(line).lower() for line in file.first_lines(COMMENT_LINES_MAX) if not line.startswith("#"))
    start = next(filter(None, lines), "").removeprefix(SCANNED.lower()).removeprefix("<")
    return start.startswith((f"{SCHEME}:", f"{MIGRATION}:"))


def read(file: SourceFile, mapping: TokenMapping) -> TokenFile:
    issuers: set[str] = set()
    found = [*_tokens(file.lines(), mapping.defaults, issuers)]
    ends_in_secret = re.split("[?&]", deque(file.lines(), 1)[0])[-1].lower().startswith("secret=")
    found = without_truncated(found, is_unfinished=ends_in_secret and not file.has_last_end)
    notes = notes_on(found, issuers)
    if ends_in_secret and (tokens := valid(found[-1:])) and len(tokens[0].secret) not in USUAL_SECRET_BYTES:
        notes.append(
            worded(
                "line %(line)s ends with a secret of an unusual length; check that it is complete", line=tokens[0].line
            )
        )
    return TokenFile("otpauth:// URIs", found, notes)


def notes_on(found: Iterable[FoundToken | Problem], issuers: set[str]) -> list[str]:
    """An export of a user's phone also has the tokens of other services, whose codes would then be accepted here."""
    notes = []
    if len(named := sorted(filter(None, issuers))) > 1:
        some = one_line(", ".join(named[:ISSUERS_SHOWN]))
        notes.append(
            worded(
                "these tokens belong to %(number)s services, such as %(some)s; remove those that are not yours",
                number=len(named),
                some=some,
            )
        )
    if lines := [token.line for token in valid(found) if token.type == TOKEN_TYPE_HOTP and not token.counter]:
        notes.append(labeled(lines_in_words(lines), NO_COUNTER))
    return notes


def _tokens(lines: Iterable[str], defaults: TokenDefaults, issuers: set[str]) -> Iterator[FoundToken | Problem]:
    """Read lines such as otpauth://totp/ISSUER:USER?secret=…, and add their issuers to `issuers`.

    Lines that begin with # are comments. Raises FileRefused if any other line is not a URI.
    """
    exports = Exports()
    above = ""  # the comment before this line
    usual: dict[str, frozenset[str]] = {}  # the parameters that all URIs of a type have
    for number, line in enumerate(lines, 1):
        uri = line.strip("\ufeff \t\r\n\"',;").removeprefix(SCANNED).replace("&amp;", "&")  # as in a web page
        uri = uri[1:-1] if uri[:1] + uri[-1:] == "<>" else uri  # as in an email
        if _OF_SCANNER.match(uri):
            continue
        if not uri or uri.startswith("#"):
            above = "" if SCHEME in uri else uri.lstrip("# ")
        else:
            if not uri.lower().startswith(SCHEME):  # this may be the rest of the previous line's secret
                raise FileRefused(
                    worded("line %(line)s does not begin with %(scheme)s", line=number, scheme=SCHEME),
                    advice=worded("write each URI on one line"),
                )
            kind = uri.partition("/")[2][:5].lower()
            names = KNOWN.intersection(_GIVEN.findall(uri.lower()))
            if usual.setdefault(kind, names) - names and not line.endswith(("\n", "\r")):
                yield Problem(number, worded("%(what)s; if it is complete, add a line break", what=_CUT))
                break
            usual[kind] &= names
            try:
                for row in _tokens_of(number, uri, defaults, exports, issuers):
                    yield replace(row, remarks=(*row.remarks, above)) if isinstance(row, FoundToken) else row
            except ValueError as error:
                yield Problem(number, message_of(error))
            above = above if is_section_comment(above) else ""
    yield from exports.report_missing_codes()


def token_in_cell(line: int, uri: str, defaults: TokenDefaults, issuers: set[str]) -> FoundToken:
    """Read the URI in a cell of a table. Raises ValueError."""
    if _has_break(uri):
        raise ValueError(worded("other text follows the URI; write only the URI into its cell, without < and >"))
    return _single(line, uri.replace("&amp;", "&"), defaults, issuers)


def _has_break(uri: str) -> bool:
    """Whether the URI ends before the text does. The issuer may have spaces, if the label begins with the same name."""
    label, _, query = uri.partition("?")
    issuer = unquote(label.split("/", 3)[-1]).partition(":")[0]
    return any(_BREAKS.search(part) and part != f"issuer={issuer}" for part in query.split("&"))


def _tokens_of(
    line: int, uri: str, defaults: TokenDefaults, exports: Exports, issuers: set[str]
) -> Iterator[FoundToken | Problem]:
    """Read the tokens in an otpauth URI or a Google Authenticator export URI. Raises ValueError."""
    if _has_break(uri):  # urlsplit would join what a tab separates
        raise ValueError(_BEHIND)
    if uri.lower().startswith(f"{MIGRATION}:"):
        return exports.read(line, _parameters(urlsplit(uri).query).get("data", ""), partial(_user, issuers=issuers))
    return iter([_single(line, uri, defaults, issuers)])


def _parameters(query: str) -> dict[str, str]:
    """Parse a URI's query. Raises ValueError if a parameter is repeated, or a known one is empty."""
    found: dict[str, str] = {}
    for part in filter(None, query.split("&")):
        name, _, value = part.partition("=")
        name = name.lower()
        if name in found:
            raise ValueError(worded("its URI has a parameter twice"))
        if name in KNOWN and not value:
            raise ValueError(worded("its %(name)s is empty", name=name))
        found[name] = unquote(value)  # a plus sign stays: in a secret, it is an error
    return found


def _single(line: int, uri: str, defaults: TokenDefaults, issuers: set[str]) -> FoundToken:
    """Parse the otpauth URI of a single token. Raises ValueError."""
    if uri.lower().count(f"{SCHEME}://") > 1:
        raise ValueError(worded("the line has several URIs; write each on its own line"))
    parts = urlsplit(uri)
    kind = TYPES.get(parts.netloc.lower())
    if parts.scheme != SCHEME or kind is None:
        raise ValueError(worded("its URI does not begin with otpauth://totp/ or otpauth://hotp/"))
    said = _parameters(parts.query)
    if parts.fragment or said.keys() - KNOWN - IGNORED:
        # Without a value, it may be a part of the secret.
        others = (name for name in said.keys() - KNOWN - IGNORED if _WORD.fullmatch(name) and said[name].strip("="))
        named = ", ".join(sorted(others)[:3])
        named = named and f" ({named})"
        raise ValueError(
            worded(
                "its URI has unknown parameters%(named)s; remove those that don't change its codes, and in a name "
                "write %(ampersand)s for & and %(hash)s for #",
                named=named,
                ampersand="%26",
                hash="%23",
            )
        )
    if any(map(_PARAMETER.search, (unquote(parts.path), *(said[name] for name in said.keys() - _OF_IMAGES)))):
        raise ValueError(
            worded("one parameter is inside another; write a ? before the first, and an & before the others")
        )
    if re.search(rf"&issuer={re.escape(parts.path[1:].partition(':')[0])}[,;][a-z][\w.@-]*\w$", parts.query):
        raise ValueError(_BEHIND)
    # Some programs write counter=0 or counter=1 into each URI, and others both parameters.
    has_counter = said.get("counter", "0") not in ("0", "1")
    if kind == TOKEN_TYPE_TOTP and has_counter and "period" not in said:
        raise ValueError(worded("its URI says totp, but has a counter; write hotp, or remove the counter"))
    if kind == TOKEN_TYPE_HOTP and "period" in said and "counter" not in said:
        raise ValueError(worded("its URI says hotp, but has a period and no counter; write totp, or add &counter=0"))
    algorithm = algorithm_of(said.get("algorithm") or defaults.algorithm or "sha1")
    if algorithm is None:
        raise ValueError(worded("its algorithm is not one of %(known)s", known=", ".join(ALGORITHMS)))
    if _TRASHED.search(display := said.get("codedisplay", "")):
        raise ValueError(
            by_place(
                "it is in the trash of its app; use --partial to import the others",
                on_pages=worded("it is in the trash of its app"),
            )
        )
    text = said.get("secret", "")
    secret = base32(text)
    if text.startswith("3D") and len(secret or "") not in USUAL_SECRET_BYTES and base32(text[2:]):
        raise ValueError(
            worded(
                "it was copied from the source of an email, which writes = as =3D; copy it from the displayed message"
            )
        )
    if not secret:
        why = worded(": a part may be missing; if not, remove the = at its end") if base32(text.rstrip("=")) else ""
        why = worded(", but hexadecimal: write a list with the headings user and secret") if FORMS["hex"](text) else why
        why = worded(": a program has truncated it to the width of its column") if text.endswith(("...", "…")) else why
        raise ValueError(worded("its secret is not valid base32%(why)s", why=why))
    return FoundToken(
        line,
        secret,
        _user(unquote(parts.path[1:]), said.get("issuer", ""), issuers),
        "",
        kind,
        algorithm,
        _number(said, "digits", defaults.digits or "6"),
        _number(said, "period", defaults.interval or "30") if kind == TOKEN_TYPE_TOTP else 0,
        _number(said, "counter", "0"),
        remarks=tuple(_NOTE.findall(display)),
    )


def _user(label: str, issuer: str, issuers: set[str]) -> str:
    """Return the username in a label like `Example Ltd:anna`. Raises ValueError."""
    issuers.add((issuer or label.rpartition(":")[0]).strip())
    user = label.removeprefix(f"{issuer}:") if issuer else label
    if user.count(":") > 1:
        raise ValueError(worded("the name in its URI has several colons: write ISSUER:USER"))
    user = user.rpartition(":")[2].strip()
    if not user or "\ufffd" in user:
        raise ValueError(worded("its URI has no username, or a garbled one"))
    return user


def _number(said: dict[str, str], name: str, default: str) -> int:
    text = said.get(name) or default
    if not (text.isascii() and text.isdecimal() and len(text) < 20):
        raise ValueError(worded("its %(name)s is not a number", name=name))
    return int(text)
