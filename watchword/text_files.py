"""Reads configurations, secrets and certificates as people save them.

Editors on Windows begin a file with a byte-order mark, save UTF-16, end lines with CR LF, and add a hidden `.txt`.
All readers of such files use this module, so none of these changes what a file means.
"""

import codecs
import os
import re
import stat
import tomllib
from base64 import encodebytes
from collections.abc import Collection, Iterator, Mapping
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Any, Final
from urllib.parse import quote, unquote

# The longer marks first: UTF-32's begins like UTF-16's.
_MARKS: Final = (
    (codecs.BOM_UTF8, "utf-8"),
    (codecs.BOM_UTF32_LE, "utf-32-le"),
    (codecs.BOM_UTF32_BE, "utf-32-be"),
    (codecs.BOM_UTF16_LE, "utf-16-le"),
    (codecs.BOM_UTF16_BE, "utf-16-be"),
)
_WORD_PROCESSOR: Final = b"{\\rtf"
# The first and last lines of PEM, also with the dashes and spaces of a word processor.
_DASHES: Final = "[-\u2010-\u2015\ufffd]{2,8}"
_LABEL: Final = r"[A-Z0-9\s]{0,40}(?:CERTIFICATE|KEY|REQUEST|PARAMETERS|CRL)"
_ARMOUR: Final = re.compile(rf"{_DASHES}(BEGIN|END)[\s\ufffd]({_LABEL}){_DASHES}")
_PEM_LINE: Final = re.compile(".{1,64}")
_BETWEEN_LINES: Final = re.compile(r"<br ?/?>|[\s>]", re.IGNORECASE)  # a mail program quotes with >
_MIXED: Final = "a part of it is UTF-16 and a part is not, as after PowerShell's >>"
# Words, or a last line with a space or an end of its own.
_NOT_UTF16: Final = re.compile(rb"[A-Za-z -]{14}|\n\0(?=[!-~]{1,200}[ \r][^\0])[\t\r\n -~]{8,}\Z")
_ADDED_ENDS: Final = re.compile(rb"(?<=\n\0)(?:\r\n)+\Z")  # by Add-Content, to a file in UTF-16
_UTF16: Final = re.compile(rb"(?:[ -~]\0){4}")
# Characters without a shape. Before or after a secret they were copied along by accident.
_INVISIBLE: Final = "\u00a0\u200b\u200c\u200d\u200e\u200f\u2028\u2029\u202f\u2060\ufeff"
_DER: Final = b"\x30\x82"  # how a certificate in DER begins: a sequence with a length of two bytes
_BUNDLE: Final = bytes.fromhex("06092a864886f70d010702")  # what follows in PKCS #7: the identifier of signed data
_BUNDLE_IN_PEM: Final = re.compile(rb"-----BEGIN PKCS7|-----\s+MII...YJKoZIhvcNAQcC")  # Windows calls it CERTIFICATE
_SAVE_AS_UTF8: Final = "save the file as UTF-8 (in Notepad: Save as, Encoding)"
_SAVE_AGAIN: Final = "put the parts together in an editor, and save the file as UTF-8"
_CUT_OFF: Final = ("a certificate or key in it is cut off", "copy the whole file again")
_UNKNOWN_OPTION: Final = re.compile(r"unknown field `(.*)`")
_PATTERN: Final = re.compile(r"expected `[^`]*` matching regex .*", re.DOTALL)
# The usual mistakes, as msgspec describes them, and what to do.
_MISTAKES: Final = tuple(
    (re.compile(pattern), advice)
    for pattern, advice in (
        (r"regex '\^\(*file\|credential\)", "write file:NAME, and put this text into that file"),
        (r"regex '\^ldaps\?:", 'write it like "ldaps://dc1.example.org"'),
        (r"regex '\^\(?https:", "write an address that begins with https://"),
        (r"regex '\^\(?\[A-Z\]\{2\}", 'write two capital letters, such as "DE"'),
        (r"regex '\^\[A-Za-z\]\{2,[38]\}\(-", 'write a language\'s code, such as "de" or "de-CH"'),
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
# Characters without a width, which come along when an id is copied from a web page. They mean nothing here.
_ZERO_WIDTH: Final = dict.fromkeys(map(ord, "\u00ad\u200b\u2060\ufeff"))
_HYPHENS: Final = dict.fromkeys(map(ord, "\u2010\u2011"), "-")
# What Outlook makes of each link in a mail.
_SAFE_LINK: Final = re.compile(r"https://\w+\.safelinks\.protection\.outlook\.com/\?url=([^&\s\"']+)[^\s\"']*")
_IN_LINKS: Final = ":/?#@!$&*+,;=%"
# Spaces that don't break. In French texts, they belong before some signs.
_HARD: Final = "[\u00a0\u2007\u202f]"
_HARD_AT_EDGE: Final = re.compile(rf"(?<=[\"']){_HARD}{{1,80}}|{_HARD}{{1,80}}(?=[\"'])")
_HARD_SPACE: Final = re.compile(rf"(?<!«){_HARD}(?![:;?!»])")
# An address with its link, as Outlook writes it into a text.
_LINKED: Final = re.compile(r"(?<![^\s\"'<])([^\s\"'<>]{4,2000}) ?<(?:mailto:|https?://)?\1/?>")
_SPACES: Final = re.compile("[\u00a0\u2000-\u200f\u2028\u2029\u202f\u2060\u3000\ufeff]")
# Options that name a file. In double quotes, the backslashes of "C:\new" are escapes: it would be another name.
_PATH_OPTION: Final = re.compile("[a-z_]*(?:file|directory|folder|templates|dictionaries)")
_ESCAPED: Final = re.compile(r"[\b\t\n\f\r]")
_DOMAIN_NAME: Final = re.compile(r"^[A-Z][A-Z0-9._-]+(?:\n[a-z][\w.$-]*\Z|[\b\t\f\r]\w)|\w[\b\f\r]\w")  # was CORP\new
CREDENTIALS_VARIABLE: Final = "CREDENTIALS_DIRECTORY"  # systemd's
_USE_SLASHES: Final = "write / instead of \\"


class UnusableFile(ValueError):
    """A file can't be read, or isn't text of the expected form. `advice` may be empty. Neither quotes the text."""

    def __init__(self, problem: str, advice: str = "") -> None:
        super().__init__(problem)
        self.advice = advice


def read_limited(path: Path, bytes_max: int) -> bytes:
    """The file's contents. Raises UnusableFile if it can't be read, or has more bytes."""
    try:
        with path.open("rb") as file:
            data = file.read(bytes_max + 1)
    except OSError as error:
        raise UnusableFile(f"can't be read ({error.strerror})", renaming(path)) from error
    if len(data) > bytes_max:
        raise UnusableFile(f"larger than {bytes_max} bytes", "name another file")
    return data


def private_path(spec: str, base: Path) -> Path:
    """The file that `file:PATH` (relative to `base`) or `credential:NAME` (of systemd) names.

    Raises UnusableFile if there is no such credential.
    """
    kind, _, name = spec.partition(":")
    if kind != "credential":
        return base / name
    if Path(name).name != name or CREDENTIALS_VARIABLE not in os.environ:
        raise UnusableFile(f"there is no credential {name}", f"add LoadCredential={name}:FILE to the service")
    return Path(os.environ[CREDENTIALS_VARIABLE], name)


def read_private(spec: str, base: Path, bytes_max: int) -> tuple[Path, bytes]:
    """The path and the first bytes of a file that only this user may read, without a byte-order mark.

    `spec` as for `private_path`. Raises UnusableFile, which names the path.
    """
    path = private_path(spec, base)
    try:
        with path.open("rb") as file:
            mode = os.fstat(file.fileno()).st_mode
            data = plain(file.read(bytes_max))
        _check_edges(data)
    except OSError as error:
        advice = renaming(path) or "put the secret there"
        raise UnusableFile(f"{path} can't be read ({error.strerror})", advice) from error
    except UnusableFile as error:
        raise UnusableFile(f"{path} can't be used: {error}", error.advice) from error
    if not spec.startswith("credential:") and mode & (stat.S_IRWXG | stat.S_IRWXO):
        raise UnusableFile(f"other users may read {path}", "run chmod 600 on it")
    return path, data


def _check_edges(data: bytes) -> None:
    """Raises UnusableFile if a secret was copied with something invisible beside it."""
    text = data.decode(errors="ignore").strip("\r\n")
    if text.strip(_INVISIBLE) != text:
        raise UnusableFile("there is an invisible character before or behind the text", "type it, or copy less")


def renaming(path: Path) -> str:
    """Advice for a missing file that has another name because Windows hides endings, or ignores case; or ""."""
    with suppress(OSError):
        if not path.exists():
            if "\\" in path.name:
                return _USE_SLASHES
            for name in sorted(os.listdir(path.parent)):
                if name.lower() in (path.name.lower(), f"{path.name.lower()}.txt"):
                    return f"rename {name}, which is beside it, to {path.name}"
    return ""


def plain(data: bytes) -> bytes:
    """The data without a byte-order mark. Marked UTF-16 and UTF-32 become UTF-8.

    Raises:
        UnusableFile: it is UTF-16 without a mark, damaged, or a document of a word processor.
    """
    if data.startswith(_WORD_PROCESSOR):
        raise UnusableFile("it is a document of a word processor", "save it as plain text")
    for mark, encoding in _MARKS:
        if data.startswith(mark):
            if encoding == "utf-8":
                return data.removeprefix(mark)
            data = _ADDED_ENDS.sub(b"", data) if encoding == "utf-16-le" else data
            if _NOT_UTF16.search(data):
                raise UnusableFile(_MIXED, _SAVE_AGAIN)
            try:
                return data.removeprefix(mark).decode(encoding).encode()
            except UnicodeError as error:
                raise UnusableFile("it is damaged UTF-16, or a part of it is something else", _SAVE_AS_UTF8) from error
    if len(data) >= 2 and (not any(data[1::2]) or not any(data[::2])):
        raise UnusableFile("it seems to be UTF-16", _SAVE_AS_UTF8)
    return data


def plain_text(data: bytes) -> bytes:
    """As `plain`, for what must be text. Windows' `copy a+b` ends it with Ctrl-Z."""
    data = plain(data).removesuffix(b"\x1a")
    if _UTF16.search(data):
        raise UnusableFile(_MIXED, _SAVE_AGAIN)
    return data


def text_of(data: bytes) -> str:
    """The text, with a line feed at each line's end. Raises UnusableFile if it isn't UTF-8, or marked as UTF-16."""
    data = plain_text(data)
    try:
        text = data.decode()
    except UnicodeDecodeError as error:
        line = data.count(b"\n", 0, error.start) + 1
        raise UnusableFile(f"line {line} has a character that is not UTF-8", _SAVE_AS_UTF8) from error
    return text.replace("\r\n", "\n").replace("\r", "\n")


def settings_in(data: bytes) -> str:
    """As `text_of`, but an umlaut in a comment may be in any encoding, and a word processor's line break is one."""
    data = _COMMENT.sub(lambda comment: comment[0].decode(errors="replace").encode(), plain(data))
    return text_of(data).translate(_LINE_BREAKS)


def ungarbled(text: str) -> str:
    """The text with ü in place of Ã¼, if all of it was UTF-8 that PowerShell has copied as Windows-1252."""
    with suppress(UnicodeError):
        meant = text.encode("cp1252").decode("utf-8-sig")
        meant.encode("cp1252")  # otherwise it may be chance, as in PÅ…
        return meant
    return text


def as_typed(text: str) -> str:
    """Settings as they look: without what word processors and web pages put into them, and nobody can see."""
    text = ungarbled(text).translate(_ZERO_WIDTH).translate(_HYPHENS)
    text = _SAFE_LINK.sub(lambda link: quote(unquote(link[1]), safe=_IN_LINKS), text)
    return _HARD_SPACE.sub(" ", _HARD_AT_EDGE.sub("", _LINKED.sub(r"\1", text)))


def toml_of(data: bytes) -> dict[str, Any]:
    """The contents of a TOML file. Raises UnusableFile, which names the line and the usual mistakes."""
    text = as_typed(settings_in(data))
    try:
        found = tomllib.loads(text)
    except (ValueError, RecursionError) as error:
        raise UnusableFile(f"this is not valid TOML: {error}", _toml_advice(text, str(error))) from error
    _check_escapes(found)
    return found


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
        return f"in double quotes, a backslash begins an escape: {_USE_SLASHES} in paths, or else use single quotes"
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
    problem, place = problem[:1].lower() + problem[1:], place.strip("`.")
    advice = next((advice for mistake, advice in _MISTAKES if mistake.search(problem)), "")
    advice = advice or f"{manual} describes all options"
    problem = _PATTERN.sub("this text has a wrong form", problem)
    if (unknown := _UNKNOWN_OPTION.search(problem)) and place and unknown[1] in top:
        advice = f"move it to the top of the file: below [{place}], it belongs to that table"
    return f"{place}: {problem}" if place else problem, advice


def _check_escapes(fields: Mapping[str, Any]) -> None:
    """Raises UnusableFile if a backslash in a name was not meant as an escape."""
    for name, value in fields.items():
        shown = name.encode("unicode_escape").decode() if _ESCAPED.search(name) else name
        escape = f"{shown}: in double quotes, a backslash begins an escape"
        if shown != name:
            raise UnusableFile(f"{escape}, so this is another name", "use single quotes")
        for each in value if isinstance(value, list) else [value]:
            if isinstance(each, Mapping):
                _check_escapes(each)
            elif isinstance(each, str) and (_PATH_OPTION.fullmatch(name) or each.startswith("file:")):
                if _ESCAPED.search(each):
                    raise UnusableFile(f"{escape}, so this is another file name", _USE_SLASHES)
                if "\\" in each.replace("\\x2d", ""):  # systemd's way to write a hyphen
                    how = "mount the share, and name that folder" if each.startswith("\\\\") else _USE_SLASHES
                    raise UnusableFile(f"{name}: this is a path as Windows writes it", how)
            elif isinstance(each, str) and _DOMAIN_NAME.search(each):
                raise UnusableFile(f"{escape}, so this is another name", "use single quotes")


def secret_of(data: bytes) -> bytes:
    """The secret in what `read_private` returns, without the end of its line, and empty lines around it."""
    return b"\n".join(line.rstrip(b"\r") for line in data.split(b"\n") if line.strip())


def pem_of(data: bytes) -> bytes:
    """The certificates and keys in PEM, without what is around them. DER becomes PEM: Windows exports it by default.

    Libraries want each one on lines of its own, and some take no umlaut in a remark above it.

    Raises:
        UnusableFile: one is cut off, they are in a bundle, or as `plain` does.
    """
    if _BUNDLE_IN_PEM.search(data) or (data.startswith(_DER) and data.startswith(_BUNDLE, len(_DER) + 2)):
        raise UnusableFile(
            "it is a bundle in PKCS #7 (.p7b)", "export each certificate as Base-64 encoded X.509 (.cer)"
        )
    if data.startswith(_DER):
        return b"-----BEGIN CERTIFICATE-----\n%s-----END CERTIFICATE-----\n" % encodebytes(data)
    data = plain_text(data)
    text = data.decode(errors="replace").translate(_ZERO_WIDTH)
    lines = [*_ARMOUR.finditer(text)]
    if len(lines) % 2:
        raise UnusableFile(*_CUT_OFF)
    return "".join(_pem_block(text, *pair) for pair in zip(lines[::2], lines[1::2], strict=True)).encode() or data


def _pem_block(text: str, first: re.Match[str], last: re.Match[str]) -> str:
    label = " ".join(first[2].split())
    if (first[1], last[1], last[2].split()) != ("BEGIN", "END", label.split()):
        raise UnusableFile(*_CUT_OFF)
    body = text[first.end() : last.start()]
    if ":" in body:  # the headers of an encrypted key
        lines = [line.strip() for line in body.strip().splitlines()]
    else:
        lines = _PEM_LINE.findall(_BETWEEN_LINES.sub("", body))
    return "\n".join((f"-----BEGIN {label}-----", *lines, f"-----END {label}-----\n"))


@contextmanager
def pem_file(path: Path) -> Iterator[Path]:
    """The path of a file with what `pem_of` returns, for libraries that read files themselves.

    It is `path` itself, if that has the same contents. Otherwise it is in memory, never on a disk, since it may be a
    private key; its path is valid within the `with` statement. Raises OSError and UnusableFile.
    """
    data = path.read_bytes()
    clean = pem_of(data)
    if clean == data:
        yield path
        return
    descriptor = os.memfd_create(path.name[:200])
    try:
        with open(descriptor, "wb", closefd=False) as file:
            file.write(clean)
        yield Path(f"/proc/self/fd/{descriptor}")
    finally:
        os.close(descriptor)
