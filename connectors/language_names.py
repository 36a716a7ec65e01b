"""Knows the languages by the names that people write instead of their tags."""

from typing import Final

# Languages as people and older standards (ISO 639-2) write them, and countries whose code is no language's.
_LANGUAGES: Final = {
    "ar": "eg العربية arabic arabisch arabe ara",
    "bg": "български bulgarian bulgarisch bul",
    "cs": "cz čeština czech tschechisch cze ces",
    "da": "dk dansk danish dänisch dan",
    "de": "d at deutsch german allemand tedesco alemán duits niemiecki saksa deu ger",
    "el": "gr ελληνικά greek griechisch gre ell",
    "en": "e au gb nz us english englisch anglais inglese inglés engels angielski engelska englanti eng",
    "es": "mx español spanish spanisch espagnol spagnolo spa",
    "et": "eesti estonian estnisch est",
    "fi": "suomi finnish finnisch finska fin",
    "fr": "f français french französisch francese francés frans franska fra fre",
    "he": "il עברית hebrew hebräisch heb",
    "hr": "hrvatski croatian kroatisch hrv",
    "hu": "magyar hungarian ungarisch hun",
    "it": "i italiano italian italienisch italien ita",
    "ja": "jp 日本語 japanese japanisch jpn",
    "ko": "한국어 korean koreanisch kor",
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
    "sr": "rs srpski српски serbian serbisch srp",
    "sv": "svenska swedish schwedisch ruotsi swe",
    "tr": "türkçe turkish türkisch tur",
    "uk": "ua українська ukraiński ukrainian ukrainisch ukr",
    "vi": "vn vietnamese vietnamesisch vie",
    "zh": "cn 中文 chinese chinesisch chinois zho chi",
}
LANGUAGES: Final = {word: tag for tag, words in _LANGUAGES.items() for word in words.split()}
# In capitals these are countries; in small letters they are languages.
COUNTRIES_OF_LANGUAGES: Final = {
    "UK": "en",
    "SE": "sv",
    "EE": "et",
    "SI": "sl",
    "BR": "pt-BR",
    "KR": "ko",
    "TW": "zh-TW",
    "IE": "en",
    "SA": "ar",
    "AE": "ar",
    "CO": "es",
    "CR": "es",
    "BO": "es",
    "LI": "de",
}
# Even in capitals these may be either.
_ALSO_COUNTRIES: Final = {"AR": "es", "PA": "es", "CU": "es", "MY": "ms", "CY": "el", "AM": "hy", "TN": "ar"}
COUNTRIES_WITH_SEVERAL: Final = frozenset(("BE", "CH", "LU", "CA", "ZA", "SG", "IN", "BA", "NG"))
# All codes of two letters (ISO 639-1), with the former ones, which Java and older programs write.
_CODES: Final = """
aa ab ae af ak am an ar as av ay az ba be bg bh bi bm bn bo br bs ca ce ch co cr cs cu cv cy da de dv dz ee el en eo es
et eu fa ff fi fj fo fr fy ga gd gl gn gu gv ha he hi ho hr ht hu hy hz ia id ie ig ii ik in io is it iu iw ja ji jv jw
ka kg ki kj kk kl km kn ko kr ks ku kv kw ky la lb lg li ln lo lt lu lv mg mh mi mk ml mn mo mr ms mt my na nb nd ne ng
nl nn no nr nv ny oc oj om or os pa pi pl ps pt qu rm rn ro ru rw sa sc sd se sg sh si sk sl sm sn so sq sr ss st su sv
sw ta te tg th ti tk tl tn to tr ts tt tw ty ug uk ur uz ve vi vo wa wo xh yi yo za zh zu
"""
_TWO_LETTERS: Final = frozenset(_CODES.split())


def tag_of(option: str) -> str:
    """The tag that an option such as `language = "German"` or `"dk"` means."""
    return LANGUAGES.get(option.casefold(), option)


def is_unknown(tag: str) -> bool:
    """Whether a tag is two letters that no language has, such as a country's."""
    return len(tag) == len("de") and tag.lower() not in _TWO_LETTERS


def language_of_country(tag: str) -> str:
    """The language that is meant if a language's code was written for a country; "" if that is unlikely."""
    return COUNTRIES_OF_LANGUAGES.get(tag.upper()) or _ALSO_COUNTRIES.get(tag, "")
