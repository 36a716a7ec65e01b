"""Text whose letters a program has changed, by reading or saving it in another encoding: undoes that, or finds it."""

import re
from contextlib import suppress
from typing import Final

WEB_ADDRESS: Final = re.compile(r"https?://\S+|www\.\S+")
_WINDOWS_PAGES: Final = ("cp1252", "cp1250", "cp1251", "cp1253", "cp1254")
_CONSOLE_PAGES: Final = ("cp850", "cp437", "cp852")  # in all of them, ü becomes ├╝
_CHANCE_MAX: Final = 2  # different letters
_BEHIND_CAPITALS: Final = re.compile(r"(?<=[A-Z]{2})[^\0-\x7f](?![a-z])")
_BESIDE_SMALL_LETTER: Final = re.compile(r"[a-z][^\0-\x7f]|[^\0-\x7f][a-z]")
_CONTROLS: Final = re.compile("([\x80-\x9f])")
_LOST_LETTER: Final = re.compile(r"\ufffd|(?<!\S)\?{3}|[^\W\d_]\?{1,3}[a-z]|=C[2-5]=[89AB][0-9A-F]|Ã[¤¶¼©¨Ÿ]")
# UTF-8 that Windows has read in a Japanese or Chinese code page. Bytes get lost then, so it can't be undone.
_GARBLED: Final = re.compile("[\u4e00-\u9fff][\uff61-\uff9f][\u4e00-\u9fff]|[縺繧繝锟鐨鍏鏄銆锛]")
_CHINESE: Final = re.compile("[\u4e00-\u9fff]{2}")


def ungarbled(text: str) -> str:
    """The text with ü in place of Ã¼, if all of it was UTF-8 that PowerShell has copied in Windows' code page."""
    pages = _CONSOLE_PAGES if "├" in text else _WINDOWS_PAGES
    for page in () if text.isascii() else pages:
        with suppress(UnicodeError):
            # Windows makes control characters of the bytes that a code page lacks.
            parts = enumerate(_CONTROLS.split(text))
            meant = b"".join(part.encode("latin-1" if place % 2 else page) for place, part in parts).decode("utf-8-sig")
            if _is_no_chance(meant, page):
                return meant
    return text


def _is_no_chance(meant: str, page: str) -> bool:
    """Right texts can look garbled, too, mostly in capitals: PÅ… would be PŅ, and SPÓŁKA would be SPӣKA."""
    signs = "".join({each for each in meant if not each.isascii()})
    if len(signs) <= _CHANCE_MAX and any(map(str.islower, _BEHIND_CAPITALS.findall(meant))):
        return False
    if _is_in(signs, page):
        return True
    # Windows in Western Europe, or a console, has garbled the letters of another country.
    is_foreign = page in (_WINDOWS_PAGES[0], *_CONSOLE_PAGES) and any(_is_in(signs, each) for each in _WINDOWS_PAGES)
    return is_foreign and (len(signs) > _CHANCE_MAX or bool(_BESIDE_SMALL_LETTER.search(meant)))


def _is_in(signs: str, page: str) -> bool:
    return len(signs.encode(page, "ignore")) == len(signs)


def lacks_letter(text: str) -> bool:
    """Whether an editor or a mail program has written something else for one."""
    return bool(_LOST_LETTER.search(WEB_ADDRESS.sub("", text)) or _GARBLED.search(text)) or _is_utf8_in_disguise(text)


def _is_utf8_in_disguise(text: str) -> bool:
    """Whether most of a text, saved in an East Asian code page, is other Chinese characters in UTF-8."""
    for page in ("gbk", "cp932", "cp950", "cp949"):
        # Windows makes a ? of some bytes, and characters of its own of others.
        meant = text.encode(page, "replace").decode(errors="replace")
        if _CHINESE.search(meant) and len(_CHINESE.findall(meant)) >= meant.count("\ufffd") / 2:
            return True
    return False
