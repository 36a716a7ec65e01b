"""Durations and moments, as operators write them."""

import time

import pytest

from connectors.durations import milliseconds_in
from tools.times import as_written, duration, moment_ms, seconds_option
from watchword.errors import InvalidArgument


@pytest.mark.parametrize(
    ("text", "milliseconds"),
    [
        ("15m", 900_000),
        ("1h", 3_600_000),
        ("90s", 90_000),
        ("250", 250),
        ("250ms", 250),
        ("1.5 s", 1_500),
        ("7d", 604_800_000),
    ],
)
def test_a_duration_has_a_unit_or_is_in_milliseconds(text: str, milliseconds: int) -> None:
    assert milliseconds_in(text) == milliseconds


@pytest.mark.parametrize("text", ["15m", "1h", "90s", "250ms", "7d", "0", "1500ms"])
def test_a_duration_is_written_as_it_is_read(text: str) -> None:
    assert as_written(int(milliseconds_in(text))) == text


@pytest.mark.parametrize("text", ["", "h", "-1", "1 hour", "1h30m", "١s", "nan", "1e3", "9" * 5_000])
def test_what_is_no_duration(text: str) -> None:
    with pytest.raises(ValueError):
        milliseconds_in(text)


def test_an_option_in_seconds_keeps_its_unit_and_range() -> None:
    seconds = seconds_option("--seconds", 10, 86_400)
    assert [seconds(each) for each in ("300", 300, "15m", "1h", "1d")] == [300, 300, 900, 3_600, 86_400]
    for wrong in ("9", "2d", "10.5", "soon"):
        with pytest.raises(InvalidArgument, match="--seconds must be"):
            seconds(wrong)
    with pytest.raises(InvalidArgument, match="10s to 1d"):
        seconds("9")


def test_a_moment_may_be_a_while_ago() -> None:
    assert moment_ms("since", "") == 0
    assert moment_ms("since", "1970-01-02") == 86_400_000
    assert abs(moment_ms("since", "1h") - (time.time() - 3_600) * 1000) < 60_000


@pytest.mark.parametrize(
    ("milliseconds", "shown"), [(None, ""), (45_000, "45 s"), (900_000, "15 min"), (7_200_000, "2 h")]
)
def test_a_duration_is_shown_in_the_largest_unit(milliseconds: int | None, shown: str) -> None:
    assert duration(milliseconds) == shown
