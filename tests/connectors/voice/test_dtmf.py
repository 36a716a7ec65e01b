"""Keys as tones in the audio: every real key is heard once, and speech is never a key."""

import math
import random
import struct

import audioop
import pytest

from connectors.languages import list_built_in_files
from connectors.voice.dtmf import Keys, tones_of
from connectors.voice.sip import sound_of
from connectors.voice.tones import RATE_HZ, SAMPLE_BYTES
from demo.telephones.sound import KEYS, RINGING_TONE, TRITONE, VOICEMAIL, key_tones, silence


def linear(sound: bytes) -> bytes:
    return audioop.ulaw2lin(sound, SAMPLE_BYTES)


@pytest.mark.parametrize("piece", [320, 1_602, 100_000])
@pytest.mark.parametrize("seconds", [0.055, 1.0])
def test_each_key_is_heard_once(piece: int, seconds: float) -> None:
    pressed = KEYS + "##"
    sound, keys = linear(b"".join(key_tones(key, seconds) + silence(0.05) for key in pressed)), Keys()
    assert "".join(keys.feed(sound[place : place + piece]) for place in range(0, len(sound), piece)) == pressed


@pytest.mark.parametrize("seed", range(20))
def test_a_key_is_heard_over_a_poor_line(seed: int) -> None:
    """The tones are up to 1 % off, differ by up to 6 dB, and come with noise."""
    chance = random.Random(seed)
    level = chance.choice((600, 6_000))
    tones = [(hz * chance.uniform(0.99, 1.01), level * chance.uniform(1, 2)) for hz in (941, 1_477)]
    samples = (
        sum(amplitude * math.sin(2 * math.pi * hz * place / RATE_HZ) for hz, amplitude in tones)
        + chance.gauss(0, level / 10)
        for place in range(640)
    )
    assert Keys().feed(bytes(2 * chance.randrange(200)) + struct.pack("<640h", *map(int, samples))) == "#"


def test_a_lost_packet_does_not_double_a_key() -> None:
    for before_s in (0.1, 0.104, 0.108):
        assert Keys().feed(linear(key_tones("5", before_s) + silence(0.02) + key_tones("5"))) == "5"


def test_speech_and_signal_tones_are_no_keys() -> None:
    speech = b"".join(
        sound_of(str(file)) for folder in list_built_in_files("calls").values() for file in folder.glob("*.wav")
    )
    assert len(speech) > 100 * RATE_HZ * SAMPLE_BYTES
    assert Keys().feed(speech + linear(RINGING_TONE + TRITONE + VOICEMAIL)) == ""


def test_a_key_that_comes_as_a_tone_and_as_a_signal_counts_once() -> None:
    keys = Keys()
    assert keys.feed(linear(key_tones("1") + silence(0.1))) == "1"
    assert not keys.is_new_signal("1")
    assert keys.feed(linear(key_tones("1") + silence(0.1))) == ""
    assert keys.is_new_signal("1")


def test_our_own_tones_are_the_keys() -> None:
    assert Keys().feed(tones_of(KEYS)) == KEYS
