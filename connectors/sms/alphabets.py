"""Encodes and decodes the text of an SMS (3GPP TS 23.038), and splits a long text into parts (TS 23.040)."""

from typing import Final

# Values of the field data_coding.
GSM: Final = 0
LATIN_1: Final = 3
UCS_2: Final = 8

_ESCAPE: Final = 0x1B
_BASIC: Final = (
    "@£$¥èéùìòÇ\nØø\rÅåΔ_ΦΓΛΩΠΨΣΘΞ\x1bÆæßÉ !\"#¤%&'()*+,-./0123456789:;<=>?"
    "¡ABCDEFGHIJKLMNOPQRSTUVWXYZÄÖÑÜ§¿abcdefghijklmnopqrstuvwxyzäöñüà"
)
_EXTENDED: Final = dict(zip(b"\x0a\x14\x28\x29\x2f\x3c\x3d\x3e\x40\x65", "\f^{}\\[~]|€", strict=True))
_GSM_BYTES: Final = {
    **{character: bytes([value]) for value, character in enumerate(_BASIC) if value != _ESCAPE},
    **{character: bytes([_ESCAPE, value]) for value, character in _EXTENDED.items()},
}
# The bytes in a single SMS, and in one part of a long text. SMPP carries each 7-bit GSM character in a byte of its own.
_BYTES_MAX: Final = {GSM: (160, 153), UCS_2: (140, 134)}


def is_gsm(text: str) -> bool:
    """Whether the GSM alphabet has all characters of the text."""
    return all(character in _GSM_BYTES for character in text)


def encode(text: str) -> tuple[int, list[bytes]]:
    """Return the data coding and the parts of the text. No character is divided between two parts."""
    coding = GSM if is_gsm(text) else UCS_2
    characters = [_GSM_BYTES[each] if coding == GSM else each.encode("utf-16-be", "replace") for each in text]
    single_max, part_max = _BYTES_MAX[coding]
    if sum(map(len, characters)) <= single_max:
        return coding, [b"".join(characters)]
    parts = [b""]
    for character in characters:
        if len(parts[-1]) + len(character) > part_max:
            parts.append(b"")
        parts[-1] += character
    return coding, parts


def decode(coding: int, data: bytes) -> str:
    """Decode a received text. Unknown codings are read as GSM, whose digits and letters are those of ASCII."""
    if coding == UCS_2:
        return data.decode("utf-16-be", "replace")
    if coding == LATIN_1:
        return data.decode("latin-1")
    characters = []
    is_escaped = False
    for value in data:
        if is_escaped or value != _ESCAPE:
            basic = _BASIC[value] if value < len(_BASIC) else "\ufffd"
            characters.append(_EXTENDED.get(value, basic) if is_escaped else basic)
        is_escaped = value == _ESCAPE and not is_escaped
    return "".join(characters)
