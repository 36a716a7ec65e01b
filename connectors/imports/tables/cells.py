"""Cleans the text of a cell, and detects values that a spreadsheet or another program has damaged."""

import re
import unicodedata
from typing import Final

from connectors.alphabets import MIXED_SCRIPTS
from connectors.exponents import written_out
from connectors.imports.vocabulary import CELL_WORDS, any_of
from connectors.messages import by_place, worded

# Invisible characters: byte-order marks, zero-width and directional characters, and NUL.
_EDGES: Final = "\u00ad\ufeff\u200b\u200e\u200f\u202a\u202b\u202c\u202d\u202e\u2060\u2066\u2067\u2068\u2069\0"
_AROUND: Final = _EDGES + "".join(filter(str.isspace, map(chr, range(ord("\u3000") + 1))))
_QUOTED: Final = re.compile(r"""[“”„‟«»"](.*)[“”„‟«»"]|'(.*)'""", re.DOTALL)
_MONTHS: Final = (
    "(?:jan|feb|mar|mär|mrz|apr|may|mai|jun|jul|aug|sep|oct|okt|nov|dec|dez"
    "|janv|fév|févr|avr|juin|juil|août|sept|déc|gen|mag|giu|lug|ago|set|ott|dic|ene|abr|fev|out|mrt|mei|maj"
    "|sty|lut|kwi|cze|lip|sie|wrz|paź|lis|gru)"
)
_MONTH: Final = rf"{_MONTHS}[a-z]*[-. ]?\d{{1,4}}"
# A leading apostrophe marks a cell as text. Our export writes it before whatever a spreadsheet would change: formulas,
# long numbers, numbers with leading zeros, dates and Boolean values.
_CHANGED: Final = re.compile(
    rf"[=+\-@\t\r“”„‟«»].*|0\d+|\d{{12,}}|\d+(?:[.,]\d+)?E[+-]?\d+|\d+[-/.,:]\d+(?:[-/.,:]\d+)?|{_MONTH}|true|false",
    re.IGNORECASE | re.DOTALL,
)
_MARKED: Final = re.compile(rf"(?:{_CHANGED.pattern}|\d[\d\s()/+.-]*)", re.IGNORECASE | re.DOTALL)
_SPACED: Final = re.compile(r"[^\s']{2,} ")  # several words; in 't Hart, the apostrophe is part of the name
_SPACES: Final = re.compile(r"[ \u00a0\u1680\u2000-\u200a\u202f\u205f\u3000]+")
_TYPED: Final = {  # typographic hyphens and apostrophes, and full-width letters
    **{ord(dash): ord("-") for dash in "‐‑‒–—―−﹣"},
    **{ord(apostrophe): ord("'") for apostrophe in "‘’‛ʼ′´"},
    **{code: code - 0xFEE0 for code in range(0xFF01, 0xFF5F)},
}
# "#N/A" and the like, in Excel's and LibreOffice's languages; "####" is a column that was too narrow.
_ERROR: Final = re.compile(
    r"#[¡¿]?(?:[NН]/\w{1,4}|I/T|NV|YOK|NENÍ[\w_]+|[^\W\d_][\w./ ]*[!?]|\w+/0!?|GETTING_DATA|#+)!?|Err:\d{3}",
    re.IGNORECASE,
)
WITH_DECIMALS: Final = re.compile(r"(\d+)[.,]00?")
_EXPONENT: Final = re.compile(r"\d+[.,]\d+E[+-]?\d+|\d+E[+-]\d+", re.IGNORECASE)
# In India, the first groups have two digits: 1,00,045.
GROUPED: Final = re.compile(r"\d{1,3}([.,' \u00a0\u202f])(?:(?<=,)\d\d,)*\d{3}(?:\1\d{3})*")
_AMOUNT: Final = re.compile(rf"{GROUPED.pattern}(?!\1)[.,]0+")
_SUMS: Final = rf"{any_of(CELL_WORDS['totals']['sums'])}\b"
_USERS: Final = any_of(CELL_WORDS["totals"]["units"])
# "Total: 12", "Number of people: 12", "12 people", "(12 rows affected)"
_TOTAL: Final = re.compile(
    rf"{_SUMS}(?:[\s:=]*[\d.,]*|\s[^\d]{{0,40}}[\s:=]\d[\d.,]*|[^\d]{{0,40}}\d[\d.,]* (?:{_USERS}))"
    rf"|\(?[\d.,]+ (?:{_USERS})\b.*",
    re.IGNORECASE,
)
# Placeholders that databases and other programs write into empty cells.
EMPTY: Final = frozenset(
    {"NULL", "null", "(null)", "undefined", "NaN", "nan", "<NA>", "\\N", "None", "(none)", "(not set)", "N/A", "n/a"}
    | {"(Blank)", "(blank)", "(leer)", "(Leer)", "(vide)", "(vuoto)", "(en blanco)", "(leeg)", "(empty)"}
    | {"<null>", "<NULL>", "[NULL]", "[null]", "(NULL)", "<none>", "<not set>"}
)
# The dates that a spreadsheet makes of names such as mar1, 1-2, 1.3.26 and 12:30.
_DATE: Final = re.compile(
    rf"{_MONTHS}\.?[ -]\d\d|\d\d?(?:\. ?|-){_MONTHS}\.?(?:[ -]\d\d)?|[0-3]?\d([./-])[0-3]?\d\1(?:20)?\d\d(?: .*)?"
    r"|20\d\d-[01]\d-[0-3]\d(?:[ T].*)?|[0-2]?\d:[0-5]\d(?::[0-5]\d)?(?: ?[AP]M)?",
    re.IGNORECASE,
)
_TRUTH: Final = frozenset(
    ("true", "false", "wahr", "falsch", "vrai", "faux", "vero", "falso", "verdadero", "verdadeiro", "prawda", "fałsz")
)
_DITTO_WORDS: Final = ("dito", "ditto", "dto.", "idem", "as above", "same as above", "wie oben", "s.o.", "siehe oben")
DITTO: Final = frozenset(
    {form for word in _DITTO_WORDS for form in (word, word.capitalize(), word.upper())}
    | {'"', "''", "”", "„", "″", "〃", '-"-', '- " -', "-”-", "–”–", "-''-"}
)
# A letter that was lost in a conversion, as in m?ller.
_LOST: Final = re.compile(r"[\w?]\?|\?\w|\w\"\w")
_SERIAL_LABEL: Final = re.compile(r"(?:s/?n|serial(?: ?(?:no|nr|number))?|token)\b[.:#]*\s+(?=\S*\d)", re.IGNORECASE)
_HTML_CODE: Final = re.compile(r"&(?:#\w+|\w{2,});")  # such as &amp; but not R&D;
# An escape sequence of HTML, email, URLs or JSON, or a doubled backslash.
_CODED: Final = re.compile(
    _HTML_CODE.pattern + r"|[=%][C-F][0-9A-F][=%][89AB][0-9A-F]|%(?:20|40|5C)|=(?:20|0D|0A)|\\u[0-9a-fA-F]{4}|\w\\\\\w"
)
_KIND: Final = re.compile(r"(?:System|Microsoft)\.[\w.`]+(?:\[.*\]|Collection)")
# Punctuation that annotates a username or separates two usernames.
_BESIDE_NAME: Final = re.compile(r"""["“”„/\[\]:;|=*?<>&]|[\s,].*@|@.*[\s,]|^\d+[.)]\s""", re.DOTALL)
# A trailing initial, as in "Berg, Anna M.".
_INITIAL: Final = re.compile(r"(?=.*[^\W\d_]{2}).*\s(?:[^\W\d_]|[JSjs]r|[JSjs][ue]n)\.")
# UTF-8 that was read as Windows-1252, so that ü became Ã¼. No language has these pairs.
_GARBLED: Final = re.compile(r"[ÂÃÄÅ][\u0080-\u00bf€‚ƒ„…†‡ˆ‰Š‹ŒŽ‘’“”•–—˜™š›œžŸ]")
_WRONG_PAGES: Final = ("cp1250", "cp1251", "cp1257", "cp850", "mac_roman")  # other code pages that garble UTF-8
# A symbol within a word, as in wa³êsa.
_SIGNS: Final = re.compile(
    "[¡¢£¤¥¦§¨©¬®¯±²³´¶¸¹¼½¾¿×÷†‡ˆ‰˜][^\\W\\d_]|[^\\W\\d_](?:[¡¢¥¦§¨¬¯±³´¶¸¹¼½¾¿×÷†‡ˆ‰˜]|[“”„‟«»‹›][^\\W\\d_])"
)
_AS_APOSTROPHE: Final = re.compile(r"(?<=\b[dlo])´", re.IGNORECASE)  # d´arc, O´Brien
_AS_HYPHEN: Final = re.compile("(?<=[A-Za-z0-9])[ーｰ](?=[A-Za-z0-9])")  # the hyphen key in Japanese input
_SOFT_HYPHEN: Final = re.compile("\u00ad(?![A-Z])")  # before a capital letter, it may be a real hyphen
_HEX: Final = re.compile("X'((?:[0-9a-f]{2})+)'", re.IGNORECASE)  # csvde's form of names with umlauts

# Escapes of Excel and SharePoint, such as _x000D_ for a carriage return.
_ESCAPE: Final = re.compile("_x(00(?:0[9ABD]|2[07DE]|40|5F|[A-F][0-9A-F]))_", re.IGNORECASE)

STRUCK_OUT: Final = "#struck out"  # replaces text that a workbook formats as strikethrough
_NO_VALUES: Final = {
    **dict.fromkeys(DITTO, worded("this is a ditto mark; write the value itself")),
    STRUCK_OUT: worded("this is struck out; delete it, or remove the strikethrough"),
    "Loading...": worded("Google Sheets had not finished this formula; wait for it, and save the file again"),
}

_KEPT: Final = re.compile(r'="(\+?[\d ()/.-]+)"')  # a number as a formula, so that Excel keeps its zeros

_BEGIN: Final = ("'", '"', "X", "=")
MARK: Final = worded("put an apostrophe before it")
CORRECT: Final = worded("correct it or, if it is right, %(advice)s", advice=MARK)


class MarkedText(str):
    """A cell that is marked as text, so that nothing in it is corrected."""

    __slots__ = ()


def trim_cell(text: str) -> str:
    """Strip spaces and invisible characters."""
    return text.strip(_AROUND)


def plain(cell: str) -> str:
    """Strip spaces, invisible characters and quotation marks from a cell, and decode its escapes."""
    if "_x0" in cell and not cell.startswith("'"):
        cell = _ESCAPE.sub(lambda found: chr(int(found[1], 16)), cell)
    cell = cell.strip()
    if cell.isascii() and cell[:1] not in _BEGIN and "\0" not in cell:
        return cell
    if (packed := _HEX.fullmatch(cell)) and (found := bytes.fromhex(packed[1]).decode(errors="ignore")):
        return found.strip()
    if kept := _KEPT.fullmatch(cell):
        return MarkedText(kept[1])
    cell = trim_cell(cell)
    if cell.startswith("'") and _is_markable(cell[1:]):
        return MarkedText(cell[1:])
    quoted = _QUOTED.fullmatch(cell)
    return (quoted[1] or quoted[2] or "").strip() if quoted else cell


def mark_as_text(text: str) -> str:
    """Return a CSV cell from which `plain` reads this text, even after a spreadsheet has saved it again."""
    is_changed = _is_markable(text[1:]) if text.startswith("'") else _CHANGED.fullmatch(text)
    return f"'{text}" if is_changed or _is_corrected(text) else text


def protect_from_spreadsheet(text: str) -> str:
    """Return a CSV cell that a spreadsheet shows as this text."""
    return f"'{text}" if _CHANGED.fullmatch(text) else text


def _is_markable(text: str) -> bool:
    """Whether a leading apostrophe would only tell a spreadsheet to keep this as text, and not be part of the value."""
    return _is_corrected(text) or bool(_MARKED.fullmatch(text.lstrip("'")) or _SPACED.match(text))


def _is_corrected(text: str) -> bool:
    """Whether an import would change or refuse this text if it were not marked."""
    if _QUOTED.fullmatch(text) or _HEX.fullmatch(text) or _ESCAPE.search(text) or cell_error(text.lstrip("'")):
        return True
    if is_empty(text) or is_total(text):
        return True
    try:
        return user_name(text) != text
    except ValueError:
        return True


def plain_text(text: str) -> str:
    """Normalize spaces and accents (NFC)."""
    if isinstance(text, MarkedText):
        return text
    return text if text.isascii() and "  " not in text else _SPACES.sub(" ", unicodedata.normalize("NFC", text))


def plain_name(name: str) -> str:
    """Normalize a username to what a keyboard types, so that all files agree on it."""
    if name.isascii() or isinstance(name, MarkedText):
        return plain_text(name)
    return plain_text(_AS_HYPHEN.sub("-", _SOFT_HYPHEN.sub("", name).translate(_TYPED)))


def undo_formatting(text: str) -> str:
    """Return an identifier as it was before a spreadsheet formatted it.

    Raises ValueError if that is uncertain. The operator can then correct the cell, or mark it as text.
    """
    if isinstance(text, MarkedText):
        return str(text)
    if text == "0":
        raise ValueError(
            worded("a formula shows an empty cell as 0; remove it or, if it is right, %(advice)s", advice=MARK)
        )
    if text.lower() in _TRUTH:
        raise ValueError(
            worded("a spreadsheet seems to have turned this into a Boolean value; %(advice)s", advice=CORRECT)
        )
    if text.isalnum() and text.isascii():
        return text  # as most names
    if text.startswith("'") and text != "'":
        raise ValueError(worded("it begins with an apostrophe; remove that or, if it is part of the name, double it"))
    if not text.isascii() and MIXED_SCRIPTS.search(text):
        raise ValueError(
            worded("it mixes Latin letters with look-alikes from another alphabet; %(advice)s", advice=CORRECT)
        )
    if _LOST.search(text) or _CODED.search(text):
        raise ValueError(
            worded("a letter seems to be lost or escaped; save the file as UTF-8, or %(advice)s", advice=CORRECT)
        )
    if _KIND.fullmatch(text):
        raise ValueError(
            worded("PowerShell has written the type of a list instead of its values; export them with -join")
        )
    if _DATE.fullmatch(text):
        raise ValueError(worded("a spreadsheet seems to have turned this into a date; %(advice)s", advice=CORRECT))
    if not text[:1].isdecimal():
        return text
    if decimal := WITH_DECIMALS.fullmatch(text):  # 100045 was treated as a float, and written as 100045.0
        return decimal[1]
    if _EXPONENT.fullmatch(text):
        raise ValueError(
            worded("a spreadsheet has shortened this number; open the original file with this column as text")
        )
    if GROUPED.fullmatch(text) or _AMOUNT.fullmatch(text):
        raise ValueError(worded("a spreadsheet seems to have grouped the digits; %(advice)s", advice=CORRECT))
    return text


def user_name(text: str) -> str:
    """Return the username in a cell. Raises ValueError if there is more, such as a bullet or a second name."""
    name = undo_formatting(plain_name(text))
    if isinstance(text, MarkedText) or (name.isascii() and name.isalnum()):
        return name
    if name.endswith(("...", "…")):
        raise ValueError(worded("a program has truncated it to the width of its column; export the list as CSV"))
    end = name[-2:-1] if _INITIAL.fullmatch(name) else name[-1:]
    if not (_is_in_names(name[:1]) and _is_in_names(end)) or _BESIDE_NAME.search(name):
        raise ValueError(worded("the cell contains more than a username; %(advice)s", advice=CORRECT))
    return name


def _is_in_names(character: str) -> bool:
    """Whether a username may begin or end with this character. Combining accents count too."""
    return (
        character.isalpha()
        or character.isdecimal()
        or unicodedata.category(character or " ")[0] == "M"
        or character in "_$'"
    )


def without_label(serial: str) -> str:
    """Remove the label from a serial number such as "SN: 4711"."""
    return serial[label.end() :] if (label := _SERIAL_LABEL.match(serial)) else serial


def serial_number(text: str) -> str:
    """The same as `undo_formatting`, for serial numbers.

    Thousands separators are removed, and a number with an exponent is accepted if it still has all its digits.
    """
    text = text if isinstance(text, MarkedText) else written_out(text)
    grouped = GROUPED.fullmatch(text)
    is_number = grouped and (grouped[1] != "." or (text.count(".") > 1 and not isinstance(text, MarkedText)))
    return "".join(filter(str.isdecimal, text)) if is_number else undo_formatting(text)


def is_empty(text: str) -> bool:
    """Whether this is a placeholder for an empty cell."""
    return text in EMPTY and not isinstance(text, MarkedText)


def is_total(text: str) -> bool:
    """Whether this is the first cell of a line below the table, such as "Total: 12"."""
    return bool(_TOTAL.fullmatch(text)) and not isinstance(text, MarkedText)


def cell_error(cell: str) -> str:
    """Return why a raw cell has no usable value, or "" if it has one."""
    cell = cell.strip()
    if cell.startswith("'") and _is_markable(cell[1:]):
        return ""
    if cell.startswith("=") and not _KEPT.fullmatch(cell):
        return worded("this is a formula; save the file with values")
    if cell in _NO_VALUES:
        return _NO_VALUES[cell]
    if cell.startswith(("#", "Err:")) and _ERROR.fullmatch(cell):
        if not cell.strip("#"):
            return worded("this is a spreadsheet error: the column was too narrow; widen it, and copy it again")
        return worded("this is a spreadsheet error; correct the formula")
    return _error_in_characters(cell)


def _error_in_characters(cell: str) -> str:
    if "\x1b" in cell:
        return worded("it has escape codes, such as a terminal’s colors; export it without them, as UTF-8")
    if not cell.isascii() and _is_garbled(cell):
        return worded(
            "its letters were garbled when a UTF-8 file was opened in another encoding; use the original file"
        )
    if not cell.isascii() and _SIGNS.search(_AS_APOSTROPHE.sub("'", cell)):
        return by_place(
            "a word contains a symbol; remove it or, if it stands for a letter, use --encoding",
            on_pages=worded(
                "a word contains a symbol; remove it or, if it stands for a letter, choose another encoding"
            ),
        )
    return ""


def _is_garbled(cell: str) -> bool:
    if _GARBLED.search(cell):
        return True
    for page in _WRONG_PAGES:
        try:
            meant = cell.encode(page).decode()
        except UnicodeError:
            continue
        if all(letter < "\u0180" or "\u0400" <= letter < "\u0500" for letter in meant):
            return True
    return False
