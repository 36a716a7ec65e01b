"""The simulated phones understand the built-in prompts, so tests and the demo can keep a new cluster's settings."""

import wave
from array import array

import pytest

from connectors.voice.prompts import DIGITS, Prompts
from demo.telephones.hearing import Ear
from demo.telephones.sound import PACKET_SAMPLES, ulaw
from watchword.v1 import errands_pb2 as errands


def hear(job):
    ear = Ear()
    for file in Prompts(None, "en").greeting(job):
        with wave.open(file) as sound:
            samples = array("h", sound.readframes(sound.getnframes()))
        for start in range(0, len(samples), PACKET_SAMPLES):
            ear.hear(bytes(map(ulaw, samples[start : start + PACKET_SAMPLES])))
            if ear.digit is not None:
                return ear.digit
    return None


@pytest.mark.parametrize("language", ["en", "de", "fr"])
def test_a_phone_hears_which_digit_the_call_names(language):
    heard = [hear(errands.Errand(language=language, expected=errands.EXPECTED_DIGIT, digit=each)) for each in DIGITS]
    assert heard == list(DIGITS)
    for expected in (errands.EXPECTED_HASH, errands.EXPECTED_NUMBER):
        assert hear(errands.Errand(language=language, expected=expected)) == ""
