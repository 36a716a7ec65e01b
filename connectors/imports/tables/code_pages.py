"""Chooses among the Latin code pages of Windows, Unix, DOS and the Macintosh.

A code page is plausible if each word then uses the letters of a single language. If two are plausible, the file is
refused. charset-normalizer is not used for this, because it needs prose: given a few names, it often picks a wrong
Latin code page without any sign of doubt, and that would create users with wrong names.
"""

import re
from collections import Counter
from collections.abc import Collection, Iterable
from typing import Final

# The code page of Excel's plain "CSV" in each region, with the code pages that other programs use there.
PAGES: Final = {
    "cp1252": ("cp1252", "iso8859-15", "cp850", "mac_roman"),
    "cp1250": ("cp1250", "iso8859-2", "cp852", "mac_latin2"),
    "cp1254": ("cp1254", "cp857", "mac_turkish"),
    "cp1257": ("cp1257", "iso8859-13", "cp775"),
}
USUAL: Final = "cp1252"
USUAL_IN: Final = {
    **dict.fromkeys(("AL", "BA", "CZ", "HR", "HU", "ME", "PL", "RO", "SI", "SK"), "cp1250"),
    **dict.fromkeys(("BG", "BY", "KG", "KZ", "MK", "MN", "RS", "RU", "UA"), "cp1251"),
    **dict.fromkeys(("CY", "GR"), "cp1253"),
    **dict.fromkeys(("AZ", "TR"), "cp1254"),
    "IL": "cp1255",
    **dict.fromkeys(
        ("AE", "BH", "DZ", "EG", "IQ", "JO", "KW", "LB", "LY", "MA", "OM", "QA", "SA", "TN", "YE"), "cp1256"
    ),
    **dict.fromkeys(("EE", "LT", "LV"), "cp1257"),
    "CN": "gbk",
    **dict.fromkeys(("HK", "TW"), "big5"),
    "JP": "cp932",
    "KR": "cp949",
}
# The non-ASCII letters of each language. Western European names occur in the files of all these countries.
WESTERN: Final = tuple(
    map(
        frozenset,
        ("äöüßé", "éèêëàâçîïôûùüÿœæ", "áéíóúñüç", "áâãàçéêíóôõú", "àèéìòóùî", "æøåéöäü", "áéëïóöüè", "áéíóúýðþæö"),
    )
)
LETTERS: Final = {
    "DE": "äöüß",
    "CZ": "áčďéěíňóřšťúůýž",
    "EE": "äõöüšž",
    "HR": "čćđšž",
    "HU": "áéíóöőúüű",
    "LT": "ąčęėįšųūž",
    "LV": "āčēģīķļņšūž",
    "PL": "ąćęłńóśźż",
    "RO": "ăâîşţ",
    "SK": "áäčďéíĺľňóôŕšťúýž",
    "TR": "çğıöşüâî",
}
_SLAVIC: Final = frozenset("áéíóúýšž")  # the Slavic letters that Windows-1252 has
# Icelandic and Estonian letters, whose bytes are ş and ğ in the Turkish code page and ő in the Hungarian one.
_NORTHERN: Final = re.compile("[þð]|õ(?!e)", re.IGNORECASE)
SAME_LETTERS: Final = {"AT": "DE", "AZ": "TR", "BA": "HR", "ME": "HR", "SI": "HR"}
_WORD: Final = re.compile(r"[^\x00-\x40\x5b-\x60\x7b-\x7f\s]+")
_WIDE: Final = re.compile("[\uff08-\uff19\uff20\u2212\u2010]")  # digits and signs of East Asian keyboards
_JOINED: Final = re.compile("[a-z]\u00a0[a-z]")  # á of DOS is this space in Windows
_TWO_SCRIPTS: Final = re.compile("[a-zß-ɏ][Ͱ-ۿ]|[Ͱ-ۿ][a-zß-ɏ]", re.IGNORECASE)
_AROUND: Final = "“”„‟«»‘’–—…€§°·•²½µ©®¡¿"
_WITHIN: Final = str.maketrans("", "", "’–・")  # d’Arcy
# Sequences that result from misreading ñ and á, and that no Polish or German name has.
_NO_NAME: Final = re.compile("ń[aeiouyó]|[^aeiouyäöü]ß", re.IGNORECASE)
_OTHER_SCRIPT: Final = re.compile(rb"(?<![a-z\x80-\xff])[\x80-\xff]{3,}(?![a-z\x80-\xff])", re.IGNORECASE)
_COUNTRY: Final = re.compile(rb"@[\w.-]+\.([a-z]{2})(?![\w.-])|\+([1-9][\d ()-]{3})", re.IGNORECASE)
COUNTRIES_OF_ALL: Final = frozenset({"AI", "CC", "CO", "EU", "FM", "IO", "ME", "TV"})  # domains that are used worldwide
VOTES_MIN: Final = 2 / 3


def country_in(sample: bytes, otherwise: bytes = b"") -> str:
    """Return the country of most international phone numbers and email addresses in a sample, or "".

    If the sample has neither, the lines in `otherwise` are used, provided that most of them have one.
    """
    from phonenumbers import COUNTRY_CODE_TO_REGION_CODE as REGIONS  # noqa: PLC0415 - most files are UTF-8

    votes = Counter[str]()
    found = _COUNTRY.findall(sample)
    least = 0.0
    if not found:
        found = _COUNTRY.findall(otherwise)
        least = VOTES_MIN * len(otherwise.splitlines()[1:])
    for domain, number in found:
        if number:
            digits = bytes(filter(b"0123456789".__contains__, number))
            votes.update(REGIONS[code][0] for size in (1, 2, 3) if (code := int(digits[:size])) in REGIONS)
        elif (country := domain.decode().upper()) not in COUNTRIES_OF_ALL:
            votes["GB" if country == "UK" else country] += 1
    country, count = next(iter(votes.most_common(1)), ("", 0))
    return country if count >= max(least, VOTES_MIN * votes.total()) else ""


def latin_page(sample: bytes, country: str) -> str | None:
    """Return the only plausible Latin code page, or None. `country` is where the file was written, or ""."""
    if country:
        return _page_in(sample, SAME_LETTERS.get(country, country))
    return None if _OTHER_SCRIPT.search(sample) else _page_anywhere(sample)


def is_western(sample: bytes, page: str) -> bool:
    """Whether the code page gives Western European names."""
    return any(not _odd_words(text, WESTERN) for text in _readings(sample, [page]))


def has_words(text: str) -> bool:
    """Whether no word has a symbol among its letters, as in ¶ννα."""
    return all(map(str.isalpha, _words(_WIDE.sub(" ", text))))


def has_mixed_words(text: str) -> bool:
    """Whether a word has letters of several scripts, as in Neçgنnô."""
    return bool(_TWO_SCRIPTS.search(text))


def _page_in(sample: bytes, country: str) -> str | None:
    """Return Excel's code page for the country, unless another one gives more plausible names."""
    usual = USUAL_IN.get(country, USUAL)
    native = [frozenset(LETTERS[country])] if country in LETTERS else WESTERN
    foreign = (
        *WESTERN,
        _SLAVIC,
        *(frozenset(each) for where, each in LETTERS.items() if USUAL_IN.get(where, USUAL) == usual),
    )
    readings = _readings(sample, PAGES[usual])
    odd = {
        page: (len(_odd_words(text, foreign)), len(_odd_words(text, native)) + len(_JOINED.findall(text)))
        for text, page in readings.items()
    }
    best = min(odd, key=odd.__getitem__, default="")
    text = next((text for text, page in readings.items() if page == best), "")
    if odd.get(best, (0, 0))[0] and (_OTHER_SCRIPT.search(sample) or not has_words(text)):
        return None  # these are not Latin letters
    is_strange = odd.get(USUAL, (0, 0))[0] or (country not in ("IS", "FO") and _NORTHERN.search(text))
    if best == USUAL and is_strange and _has_names_elsewhere(sample):
        return None
    return None if best != usual and odd.get(usual, (1, 0))[0] == 0 else best or None


def _has_names_elsewhere(sample: bytes) -> bool:
    """Whether Excel's code page for another part of Europe also gives plausible names."""
    return any(
        not _odd_words(text, (*WESTERN, frozenset(letters)))
        for country, letters in LETTERS.items()
        if country in USUAL_IN
        for text in _readings(sample, [USUAL_IN[country]])
    )


def _page_anywhere(sample: bytes) -> str | None:
    """Return the only code page that gives plausible names, if the country is unknown."""
    found = {text: page for text, page in _readings(sample, PAGES[USUAL]).items() if not _odd_words(text, WESTERN)}
    if USUAL in found.values():
        found = {sample.decode(USUAL): USUAL}
    for country, letters in LETTERS.items():
        pages = PAGES[USUAL_IN.get(country, USUAL)]
        for text, page in _readings(sample, pages[:1] if USUAL in found.values() else pages).items():
            if not _odd_words(text, [frozenset(letters)]):
                found.setdefault(text, page)
    return next(iter(found.values())) if len(found) == 1 else None


def _readings(sample: bytes, pages: Iterable[str]) -> dict[str, str]:
    """Return the distinct decodings of the bytes, each with the first code page that gives it."""
    found: dict[str, str] = {}
    for page in pages:
        try:
            found.setdefault(sample.decode(page), page)
        except UnicodeDecodeError:
            continue
    return found


def _odd_words(text: str, alphabets: Collection[frozenset[str]]) -> list[str]:
    """Return the implausible words: those with symbols, or with letters of several languages."""
    return [word for word in _words(text) if not (word.isalpha() and _is_name(word, alphabets))]


def _words(text: str) -> set[str]:
    """Return the words with non-ASCII letters, without surrounding punctuation."""
    return {word.strip(_AROUND).translate(_WITHIN) for word in _WORD.findall(text) if not word.isascii()} - {""}


def _is_name(word: str, alphabets: Collection[frozenset[str]]) -> bool:
    letters = {letter for letter in word.lower().replace("i\u0307", "i") if not letter.isascii()}
    return (
        any(letters <= alphabet for alphabet in alphabets)
        and not _NO_NAME.search(word)
        and not any(map(_is_within, word, word[1:], word[2:] + " "))
    )


def _is_within(before: str, letter: str, after: str) -> bool:
    """Whether this is a capital letter within a word, as in jÜrg."""
    return letter.isupper() and not letter.isascii() and (before.islower() or after.islower())
