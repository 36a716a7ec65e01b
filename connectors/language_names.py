"""Knows the languages by the names that people write instead of their tags."""

from typing import Final

# Languages as people and older standards (ISO 639-2) write them, and countries whose code is no language's.
_LANGUAGES: Final = {
    "bg": "български bulgarian bulgarisch bul",
    "cs": "cz čeština czech tschechisch cze ces",
    "da": "dk dansk danish dänisch dan",
    "de": "d at deutsch german allemand tedesco alemán duits niemiecki saksa deu ger",
    "el": "gr ελληνικά greek griechisch gre ell",
    "en": "e gb uk us english englisch anglais inglese inglés engels angielski engelska englanti eng",
    "es": "español spanish spanisch espagnol spagnolo spa",
    "et": "eesti estonian estnisch est",
    "fi": "suomi finnish finnisch finska fin",
    "fr": "f français french französisch francese francés frans franska fra fre",
    "hr": "hrvatski croatian kroatisch hrv",
    "hu": "magyar hungarian ungarisch hun",
    "it": "i italiano italian italienisch italien ita",
    "ja": "jp 日本語 japanese japanisch jpn",
    "lt": "lietuvių lithuanian litauisch lit",
    "lv": "latviešu latvian lettisch lav",
    "nb": "norsk norwegian norwegisch nor",
    "nl": "n nederlands dutch niederländisch néerlandais nld dut",
    "pl": "polski polish polnisch pol",
    "pt": "português portuguese portugiesisch por",
    "ro": "română romanian rumänisch ron rum",
    "ru": "русский rosyjski russian russisch rus",
    "sk": "slovenčina slovak slowakisch slk slo",
    "sl": "slovenščina slovenian slowenisch slv",
    "sv": "svenska swedish schwedisch ruotsi swe",
    "tr": "türkçe turkish türkisch tur",
    "uk": "ua українська ukraiński ukrainian ukrainisch ukr",
}
LANGUAGES: Final = {word: tag for tag, words in _LANGUAGES.items() for word in words.split()}
# In capitals these are countries; in small letters languages that few people speak.
COUNTRIES_OF_LANGUAGES: Final = {"SE": "sv", "EE": "et", "SI": "sl", "BR": "pt-BR"}
COUNTRIES_WITH_SEVERAL: Final = frozenset(("BE", "CH", "LU", "CA"))


def tag_of(option: str) -> str:
    """The tag that an option such as `language = "German"` or `"dk"` means. Outside lists, uk is Ukrainian."""
    return option if option.casefold() == "uk" else LANGUAGES.get(option.casefold(), option)
