"""Reads `otpauth://` URIs, one a line, as in the QR codes of authenticators; also Google Authenticator's export.

A line is refused unless all of it is understood: a secret with something behind it would be another token.
"""

import binascii
import re
from base64 import b64decode
from collections.abc import Iterable, Iterator
from dataclasses import replace
from typing import Final
from urllib.parse import unquote, urlsplit

from connectors.imports.errors import FileRefused, Problem
from connectors.imports.tokens.fates import is_title
from connectors.imports.tokens.found import ALGORITHMS, TYPES, USUAL_SECRET_BYTES, FoundToken, Given, algorithm_of
from connectors.imports.tokens.hints import said_in
from connectors.imports.tokens.secrets import FORMS, base32
from watchword.v1.administration_pb2 import TOKEN_TYPE_HOTP, TOKEN_TYPE_TOTP

SCHEME: Final = "otpauth"
MIGRATION: Final = "otpauth-migration"
# Parameters of no importance here. Others may mean another kind of code, so they are refused.
IGNORED: Final = frozenset(
    {"issuer", "creator", "image", "imageurl", "icon", "color", "codedisplay", "lock", "name", "pin", "source"}
)
KNOWN: Final = frozenset({"secret", "algorithm", "digits", "period", "counter"})
_OF_IMAGES: Final = frozenset({"image", "imageurl", "icon"})  # addresses with parameters of their own
TITLES_MAX: Final = 5
_GIVEN: Final = re.compile(r"[?&](\w+)=[^&]")
_CUT: Final = "the last line has no end, and fewer parameters than others, so the file may be cut"
SCANNED: Final = "QR-Code:"  # as zbarimg writes it before a URI
_OF_SCANNER: Final = re.compile(r"scanned \d+ barcode symbols ")
_TRASHED: Final = re.compile(r'"trashed":\s*true')  # Ente Auth exports deleted tokens, too
_NOTE: Final = re.compile(r'"note":\s*"([^"]*)"')
_PARAMETER: Final = re.compile(rf"(?:{'|'.join(KNOWN)})=", re.IGNORECASE)
_WORD: Final = re.compile("[a-z_]{3,12}")
_BEHIND: Final = "something stands behind the URI; write one URI a line, and nothing else, and %20 for a space in it"
_BREAKS: Final = re.compile(r"[\s\ufffd\"'<>]")


def tokens_in_uris(lines: Iterable[str], given: Given, services: set[str]) -> Iterator[FoundToken | Problem]:
    """The tokens in lines such as otpauth://totp/ISSUER:USER?secret=… Lines that begin with # are comments.

    `services` gets the issuers. An export of somebody's phone has tokens of other services, too.

    Raises FileRefused if another line is no URI.
    """
    exports = Exports()
    above = ""  # the comment before this line
    titles: list[str] = []  # the comments above the first URI that speak of codes
    usual: dict[str, frozenset[str]] = {}  # the parameters that all URIs of a type have
    for number, line in enumerate(lines, 1):
        uri = line.strip("\ufeff\0 \t\r\n\"',;").removeprefix(SCANNED).replace("&amp;", "&")  # as in a web page
        uri = uri[1:-1] if uri[:1] + uri[-1:] == "<>" else uri  # as in a mail
        if _OF_SCANNER.match(uri):
            continue
        if not uri or uri.startswith("#"):
            above = "" if SCHEME in uri else uri.lstrip("# ")
            titles += [above] if said_in(above) and not usual else []
        else:
            if not uri.lower().startswith(SCHEME):  # perhaps the rest of a secret, so the line before isn't certain
                raise FileRefused(f"line {number} does not begin with {SCHEME}", advice="write each URI on one line")
            kind, names = uri.partition("/")[2][:5].lower(), KNOWN.intersection(_GIVEN.findall(uri.lower()))
            if usual.setdefault(kind, names) - names and not line.endswith(("\n", "\r")):
                yield Problem(number, f"{_CUT}; if it is complete, end it with a line break")
                break
            usual[kind] &= names
            try:
                for each in _tokens_of(number, uri, given, exports, services):
                    said = (*titles[:TITLES_MAX], above) if above else titles[:TITLES_MAX]
                    yield replace(each, remarks=(*each.remarks, *said)) if isinstance(each, FoundToken) else each
            except ValueError as error:
                yield Problem(number, str(error))
            above = above if is_title(above) else ""
    yield from exports.missing()


def token_in_uri(line: int, uri: str, given: Given, services: set[str]) -> FoundToken:
    """Of a single URI, such as a table has in a cell. Raises ValueError."""
    if _has_break(uri):
        raise ValueError("something stands behind the URI; write nothing else into its cell, also no < and >")
    return _single(line, uri.replace("&amp;", "&"), given, services)


def _has_break(uri: str) -> bool:
    """Whether the URI ends before the text does. The issuer may have spaces, if the label begins with the same name."""
    label, _, query = uri.partition("?")
    issuer = unquote(label.split("/", 3)[-1]).partition(":")[0]
    return any(_BREAKS.search(part) and part != f"issuer={issuer}" for part in query.split("&"))


def ends_in_secret(uri: str) -> bool:
    return re.split("[?&]", uri)[-1].lower().startswith("secret=")


def _tokens_of(
    line: int, uri: str, given: Given, exports: "Exports", services: set[str]
) -> Iterator[FoundToken | Problem]:
    """Raises ValueError."""
    if _has_break(uri):  # urlsplit would join what a tab separates
        raise ValueError(_BEHIND)
    if uri.lower().startswith(f"{MIGRATION}:"):
        return exports.read(line, uri, services)
    return iter([_single(line, uri, given, services)])


def _parameters(query: str) -> dict[str, str]:
    """Raises ValueError if something is wrong."""
    found: dict[str, str] = {}
    for part in filter(None, query.split("&")):
        name, _, value = part.partition("=")
        name = name.lower()
        if name in found:
            raise ValueError("its URI has a parameter twice")
        if name in KNOWN and not value:
            raise ValueError(f"its {name} is empty")
        found[name] = unquote(value)  # a plus sign stays: in a secret, it is an error
    return found


def _single(line: int, uri: str, given: Given, services: set[str]) -> FoundToken:
    """Raises ValueError."""
    if uri.lower().count(f"{SCHEME}://") > 1:
        raise ValueError("there are several URIs in it; write each on a line of its own")
    parts = urlsplit(uri)
    kind = TYPES.get(parts.netloc.lower())
    if parts.scheme != SCHEME or kind is None:
        raise ValueError("its URI does not begin with otpauth://totp/ or otpauth://hotp/")
    said = _parameters(parts.query)
    if parts.fragment or said.keys() - KNOWN - IGNORED:
        # Without a value, it may be a part of the secret.
        others = (name for name in said.keys() - KNOWN - IGNORED if _WORD.fullmatch(name) and said[name].strip("="))
        named = ", ".join(sorted(others)[:3])
        raise ValueError(
            f"its URI has other parameters than are known{named and f' ({named})'}; remove those that don't change "
            "its codes, and in a name write %26 for & and %23 for #"
        )
    if any(map(_PARAMETER.search, (unquote(parts.path), *(said[name] for name in said.keys() - _OF_IMAGES)))):
        raise ValueError("one parameter stands within another; write a ? before the first, and an & before the others")
    if re.search(rf"&issuer={re.escape(parts.path[1:].partition(':')[0])}[,;][a-z][\w.@-]*\w$", parts.query):
        raise ValueError(_BEHIND)
    # Some programs write counter=0 or counter=1 into each URI, and others both parameters.
    has_counter = said.get("counter", "0") not in ("0", "1")
    if kind == TOKEN_TYPE_TOTP and has_counter and "period" not in said:
        raise ValueError("its URI says totp, but has a counter; write hotp, or remove the counter")
    if kind == TOKEN_TYPE_HOTP and "period" in said and "counter" not in said:
        raise ValueError("its URI says hotp, but has a period and no counter; write totp, or add &counter=0")
    algorithm = algorithm_of(said.get("algorithm") or given.algorithm or "sha1")
    if algorithm is None:
        raise ValueError(f"its algorithm is not one of {', '.join(ALGORITHMS)}")
    if _TRASHED.search(display := said.get("codedisplay", "")):
        raise ValueError("it is in the trash of its app: leave it out with --partial")
    text = said.get("secret", "")
    secret = base32(text)
    if text.startswith("3D") and len(secret or "") not in USUAL_SECRET_BYTES and base32(text[2:]):
        raise ValueError("it was copied from the source of a mail, which writes = as =3D; copy it as the mail shows it")
    if not secret:
        why = ": a part may be missing; if not, remove the = at its end" if base32(text.rstrip("=")) else ""
        why = ", but hexadecimal: write a list with the headings user and secret" if FORMS["hex"](text) else why
        why = ": a program has cut it to the width of its column" if text.endswith(("...", "…")) else why
        raise ValueError(f"its secret is not valid base 32{why}")
    return FoundToken(
        line,
        secret,
        _user(unquote(parts.path[1:]), said.get("issuer", ""), services),
        "",
        kind,
        algorithm,
        _number(said, "digits", given.digits or "6"),
        _number(said, "period", given.interval or "30") if kind == TOKEN_TYPE_TOTP else 0,
        _number(said, "counter", "0"),
        remarks=tuple(_NOTE.findall(display)),
    )


def _user(label: str, issuer: str, services: set[str]) -> str:
    """The name in a label like `Example Ltd:anna`. Raises ValueError."""
    services.add((issuer or label.rpartition(":")[0]).strip())
    user = label.removeprefix(f"{issuer}:") if issuer else label
    if user.count(":") > 1:
        raise ValueError("the name in its URI has several colons: write ISSUER:USER")
    user = user.rpartition(":")[2].strip()
    if not user or "\ufffd" in user:
        raise ValueError("its URI has no user's name, or a garbled one")
    return user


def _number(said: dict[str, str], name: str, default: str) -> int:
    text = said.get(name) or default
    if not (text.isascii() and text.isdecimal() and len(text) < 20):
        raise ValueError(f"its {name} is not a number")
    return int(text)


# Google Authenticator's export: a protocol buffer, for each QR code one. Its fields by number:
_TOKEN, _CODES, _INDEX, _EXPORT = 1, 3, 4, 5
_SECRET, _NAME, _ISSUER, _ALGORITHM, _DIGITS, _TYPE, _COUNTER = range(1, 8)
_ALGORITHMS: Final = {0: ALGORITHMS["sha1"], 1: ALGORITHMS["sha1"], 2: ALGORITHMS["sha256"], 3: ALGORITHMS["sha512"]}
_DIGIT_COUNTS: Final = {0: 6, 1: 6, 2: 8}
_TYPES: Final = {0: TOKEN_TYPE_TOTP, 1: TOKEN_TYPE_HOTP, 2: TOKEN_TYPE_TOTP}
Field = tuple[int, int | bytes]


class Exports:
    """The tokens in Google Authenticator's exports, and which of their QR codes the file has."""

    def __init__(self) -> None:
        self._codes: dict[object, tuple[int, int, set[object]]] = {}  # by export: line, number of codes, those found

    def read(self, line: int, uri: str, services: set[str]) -> Iterator[FoundToken | Problem]:
        """Raises ValueError."""
        try:
            payload = list(_fields(b64decode(_parameters(urlsplit(uri).query)["data"], validate=True)))
            found = [dict(_fields(value)) for number, value in payload if number == _TOKEN and isinstance(value, bytes)]
        except (KeyError, IndexError, binascii.Error):
            found = []
        if not found:
            raise ValueError("this export of Google Authenticator is damaged; scan its QR code again")
        about = dict(payload)
        codes = about.get(_CODES, 1)
        known = self._codes.setdefault(about.get(_EXPORT, 0), (line, codes if isinstance(codes, int) else 1, set()))
        known[2].add(about.get(_INDEX, 0))
        for each in found:
            try:
                yield _exported(line, each, services)
            except (KeyError, UnicodeDecodeError):
                yield Problem(line, "its codes are of a kind that is not known here")

    def missing(self) -> Iterator[Problem]:
        for line, codes, found in self._codes.values():
            if len(found) < codes:
                yield Problem(line, f"the export has {codes} QR codes, and the file only {len(found)}; add the others")


def _exported(line: int, fields: dict[int, int | bytes], services: set[str]) -> FoundToken:
    secret, name, issuer, counter = fields[_SECRET], fields[_NAME], fields.get(_ISSUER), fields.get(_COUNTER, 0)
    if not (isinstance(secret, bytes) and isinstance(name, bytes) and isinstance(counter, int)):
        raise KeyError(line)
    kind = _TYPES[fields.get(_TYPE, 0)]  # type: ignore[index]
    return FoundToken(
        line,
        secret,
        _user(name.decode(), issuer.decode() if isinstance(issuer, bytes) else "", services),
        "",
        kind,
        _ALGORITHMS[fields.get(_ALGORITHM, 0)],  # type: ignore[index]
        _DIGIT_COUNTS[fields.get(_DIGITS, 0)],  # type: ignore[index]
        30 if kind == TOKEN_TYPE_TOTP else 0,
        counter,
    )


def _fields(packed: bytes) -> Iterator[Field]:
    """The fields of a protocol buffer, as far as this export has them. Raises IndexError if it is cut."""
    place = 0

    def number() -> int:
        nonlocal place
        value = shift = 0
        while True:
            byte = packed[place]
            place += 1
            value |= (byte & 0x7F) << shift
            shift += 7
            if byte < 0x80:
                return value

    while place < len(packed):
        key = number()
        if key & 7 == 0:
            yield key >> 3, number()
        elif key & 7 == 2:
            size = number()
            place += size
            if place > len(packed):
                raise IndexError(place)
            yield key >> 3, packed[place - size : place]
        else:
            raise IndexError(key)
