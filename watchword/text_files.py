"""Reads files of text and secrets as people save them. `toml_files` and `pem_files` build on it.

Editors on Windows begin a file with a byte-order mark, save UTF-16, end lines with CR LF, and add a hidden `.txt`.
All readers of such files use this module, so none of these changes what a file means.
"""

import codecs
import os
import re
import stat
from contextlib import suppress
from pathlib import Path
from typing import Final

# The longer marks first: UTF-32's begins like UTF-16's.
_MARKS: Final = (
    (codecs.BOM_UTF8, "utf-8"),
    (codecs.BOM_UTF32_LE, "utf-32-le"),
    (codecs.BOM_UTF32_BE, "utf-32-be"),
    (codecs.BOM_UTF16_LE, "utf-16-le"),
    (codecs.BOM_UTF16_BE, "utf-16-be"),
)
_WORD_PROCESSOR: Final = b"{\\rtf"
_MIXED: Final = "a part of it is UTF-16 and a part is not, as after PowerShell's >>"
# Words, or a last line with a space or an end of its own.
_NOT_UTF16: Final = re.compile(rb"[A-Za-z -]{14}|\n\0(?=[!-~]{1,200}[ \r][^\0])[\t\r\n -~]{8,}\Z")
_ADDED_ENDS: Final = re.compile(rb"(?<=\n\0)(?:\r\n)+\Z")  # by Add-Content, to a file in UTF-16
_SWITCHED: Final = re.compile(rb"\x1b\$")  # to another script; such files have only bytes of ASCII
_UTF16: Final = re.compile(rb"(?:[ -~]\0){4}")
# Characters without a shape. Before or after a secret they were copied along by accident.
_INVISIBLE: Final = "\u00a0\u200b\u200c\u200d\u200e\u200f\u2028\u2029\u202f\u2060\ufeff"
# The kind of an object, a password that is encrypted for one Windows account, and what echo says without a text.
_NO_SECRET: Final = re.compile(
    r"System\.(?:\w+\[\]|(?:Security|Management|Collections|Net)(?:\.[A-Z]\w+)+)|01000000d08c9ddf\w+|ECHO [\w ()]+\."
)
_HIDDEN: Final = re.compile(r"[*•●]{3,}|\$ANSIBLE_VAULT;.*", re.DOTALL)
# For `ungarbled`.
_WINDOWS_PAGES: Final = ("cp1252", "cp1250", "cp1251", "cp1253", "cp1254")
_CONSOLE_PAGES: Final = ("cp850", "cp437", "cp852")  # in all of them, ü becomes ├╝
_CHANCE_MAX: Final = 2  # different letters
_BEHIND_CAPITALS: Final = re.compile(r"(?<=[A-Z]{2})[^\0-\x7f](?![a-z])")
_BESIDE_SMALL_LETTER: Final = re.compile(r"[a-z][^\0-\x7f]|[^\0-\x7f][a-z]")
_CONTROLS: Final = re.compile("([\x80-\x9f])")

_SAVE_AS_UTF8: Final = "save the file as UTF-8 (in Notepad: Save as, Encoding)"
_SAVE_AGAIN: Final = "put the parts together in an editor, and save the file as UTF-8"
# Characters without a width, which come along when an id is copied from a web page. They mean nothing here.
ZERO_WIDTH: Final = dict.fromkeys(map(ord, "\u00ad\u200b\u2060\ufeff"))
CREDENTIALS_VARIABLE: Final = "CREDENTIALS_DIRECTORY"  # systemd's
USE_SLASHES: Final = "write / instead of \\"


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
        _check_secret(data)
    except OSError as error:
        advice = renaming(path) or "put the secret there"
        raise UnusableFile(f"{path} can't be read ({error.strerror})", advice) from error
    except UnusableFile as error:
        raise UnusableFile(f"{path} can't be used: {error}", error.advice) from error
    if not spec.startswith("credential:") and mode & (stat.S_IRWXG | stat.S_IRWXO):
        raise UnusableFile(f"other users may read {path}", "run chmod 600 on it")
    return path, data


def _check_secret(data: bytes) -> None:
    """Raises UnusableFile if a secret was copied with something invisible beside it, or is none."""
    text = data.decode(errors="ignore").strip("\r\n")
    if text.strip(_INVISIBLE) != text:
        raise UnusableFile("there is an invisible character before or behind the text", "type it, or copy less")
    if _NO_SECRET.fullmatch(text.strip()):
        raise UnusableFile("PowerShell or cmd has written something else in place of the secret", "use an editor")
    if _HIDDEN.fullmatch(text.strip()):
        raise UnusableFile("it is a masked or encrypted form of the secret", "write the secret as it was typed")


def renaming(path: Path) -> str:
    """Advice for a missing file that has another name because Windows hides endings, or ignores case; or ""."""
    with suppress(OSError):
        if not path.exists():
            if "\\" in path.name:
                return USE_SLASHES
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
    if len(data) >= 2 and any(10 * half.count(0) > 9 * len(half) for half in (data[::2], data[1::2])):
        raise UnusableFile("it seems to be UTF-16", _SAVE_AS_UTF8)
    return data


def unmixed(data: bytes) -> bytes:
    """Convert a text file with `plain`, and reject mixed encodings. Removes a final Ctrl-Z from Windows' `copy a+b`."""
    data = plain(data).removesuffix(b"\x1a")
    if _UTF16.search(data):
        raise UnusableFile(_MIXED, _SAVE_AGAIN)
    return data


def text_of(data: bytes) -> str:
    """The text, with a line feed at each line's end. Raises UnusableFile if it isn't UTF-8, or marked as UTF-16."""
    data = unmixed(data)
    if _SWITCHED.search(data):
        raise UnusableFile("it is in an encoding of mails, such as ISO-2022-JP", _SAVE_AS_UTF8)
    try:
        text = data.decode()
    except UnicodeDecodeError as error:
        line = data.count(b"\n", 0, error.start) + 1
        raise UnusableFile(f"line {line} has a character that is not UTF-8", _SAVE_AS_UTF8) from error
    return text.replace("\r\n", "\n").replace("\r", "\n")


def secret_of(data: bytes) -> bytes:
    """The secret in what `read_private` returns, without the end of its line, and empty lines around it.

    Windows' `copy` may have put Ctrl-Z below it.
    """
    return b"\n".join(line.rstrip(b"\r") for line in data.replace(b"\n\x1a", b"\n").split(b"\n") if line.strip())


def ungarbled(text: str) -> str:
    """Return the text with ü in place of Ã¼ if all of it is garbled that way, and otherwise unchanged."""
    if text.isascii():
        return text
    pages = _CONSOLE_PAGES if "├" in text else _WINDOWS_PAGES
    for page in pages:
        with suppress(UnicodeError):
            # Windows makes control characters of the bytes that a code page lacks.
            parts = enumerate(_CONTROLS.split(text))
            meant = b"".join(part.encode("latin-1" if position % 2 else page) for position, part in parts).decode(
                "utf-8-sig"
            )
            if _is_really_garbled(meant, page):
                return meant
    return text


def _is_really_garbled(meant: str, page: str) -> bool:
    """Whether the text was really garbled.

    Correct texts can look garbled, too, mostly in capitals: PÅ… would be PŅ, and SPÓŁKA would be SPӣKA.
    """
    signs = "".join({character for character in meant if not character.isascii()})
    if len(signs) <= _CHANCE_MAX and any(map(str.islower, _BEHIND_CAPITALS.findall(meant))):
        return False
    if _fits_code_page(signs, page):
        return True
    # Windows in Western Europe, or a console, has garbled the letters of another country.
    is_foreign = page in (_WINDOWS_PAGES[0], *_CONSOLE_PAGES) and any(
        _fits_code_page(signs, other) for other in _WINDOWS_PAGES
    )
    return is_foreign and (len(signs) > _CHANCE_MAX or bool(_BESIDE_SMALL_LETTER.search(meant)))


def _fits_code_page(signs: str, page: str) -> bool:
    return len(signs.encode(page, "ignore")) == len(signs)
