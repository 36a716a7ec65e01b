"""What the connector hears in the sound of a call, whenever that sound arrives."""

import pytest

from connectors.voice.tones import FRAME_BYTES, RATE_HZ, SAMPLE_BYTES, Ear
from demo.telephones.sound import TRITONE, VOICEMAIL

BYTES_A_SECOND = RATE_HZ * SAMPLE_BYTES


def decoded(sound: bytes) -> bytes:
    """G.711 µ-law as samples of 16 bits."""
    samples = bytearray()
    for code in sound:
        bits = ~code & 0xFF
        magnitude = ((bits & 0x0F) << 3 | 0x84) << (bits >> 4 & 7)
        samples += (0x84 - magnitude if bits & 0x80 else magnitude - 0x84).to_bytes(2, "little", signed=True)
    return bytes(samples)


SOUNDS = {"tritone": decoded(TRITONE), "beep": decoded(VOICEMAIL)}


def heard(ear: Ear) -> str:
    """As the conversation takes it: a tri-tone decides at once, a beep only how the end is understood."""
    return "tritone" if ear.tritone else "beep" if ear.beep else ""


@pytest.mark.parametrize("what", SOUNDS)
@pytest.mark.parametrize("piece", [160 * SAMPLE_BYTES, 1_601, BYTES_A_SECOND])
def test_it_makes_no_difference_in_which_pieces_a_sound_is_read(what: str, piece: int) -> None:
    ear, sound = Ear(), SOUNDS[what]
    for place in range(0, len(sound), piece):
        ear.feed(sound[place : place + piece])
    assert heard(ear) == what


@pytest.mark.parametrize("lost_from_s", [0.0, 0.1, 0.2, 0.3])
def test_the_rest_of_a_tritone_is_no_beep(lost_from_s: float) -> None:
    """The SIP library drops sound that is not read for a second, and keeps the newest half second."""
    sound = SOUNDS["tritone"]
    first, rest = (int(seconds * RATE_HZ) * SAMPLE_BYTES for seconds in (lost_from_s, 0.7))
    ear = Ear()
    ear.feed(sound[:first])
    ear.feed(sound[rest:], lost_bytes=rest - first)
    assert heard(ear) == "tritone"


def test_a_beep_after_lost_sound_is_a_beep() -> None:
    sound = SOUNDS["beep"]
    half_a_beep = int(1.9 * RATE_HZ) * SAMPLE_BYTES
    ear = Ear()
    ear.feed(sound[half_a_beep:], lost_bytes=half_a_beep)
    assert heard(ear) == "beep"


def test_silence_and_lost_sound_are_nothing() -> None:
    ear = Ear()
    assert not ear.feed(bytes(3 * FRAME_BYTES), lost_bytes=BYTES_A_SECOND)
    assert heard(ear) == ""
