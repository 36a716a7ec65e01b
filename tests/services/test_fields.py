"""The checks of request fields, and the normalised form of names."""

import unicodedata
from collections.abc import Callable
from functools import partial

import grpc
import pytest
from hypothesis import given
from hypothesis import strategies as st

from cluster.services import limits
from cluster.services.core import fields
from cluster.services.errors import CallError
from frontends.pins import may_be_passcode
from watchword.names import normalised_name


def refused(check: Callable[[], object]) -> CallError:
    with pytest.raises(CallError) as raised:
        check()
    assert raised.value.code is grpc.StatusCode.INVALID_ARGUMENT
    return raised.value


@pytest.mark.parametrize("value", ["", "a b", "\u00e9", "a\n", "x" * 65, "\x00", "\x7f"])
def test_invalid_request_ids_are_refused(value: str) -> None:
    assert "request_id" in str(refused(lambda: fields.request_id(value)))


@pytest.mark.parametrize("value", ["!", "~", "x" * 64, "0190-a:b/c"])
def test_valid_request_ids_are_accepted(value: str) -> None:
    assert fields.request_id(value) == value


@pytest.mark.parametrize(
    "value",
    [
        "alice\x00",
        "\x1balice",
        "ali\u0085ce",
        "ali\u200bce",
        "\u202ealice",
        "alice\u2028",
        "\ufeffalice",
        "ali\ud800ce",
        "al\nice",
        "",
        "a" * 257,
        "\U0001f600" * 65,
    ],
)
def test_invalid_names_are_refused_and_not_quoted(value: str) -> None:
    error = refused(lambda: fields.user_id(value))
    assert "user_id" in str(error)
    assert not value or value not in str(error)


@pytest.mark.parametrize(
    "value",
    ["\U0001f600", "\U0001f468\u200d\U0001f469\u200d\U0001f467", "o'brien@example.org", "dom\\user", "a b", "李"],
)
def test_valid_names_are_accepted(value: str) -> None:
    assert fields.user_id(value) == value


@pytest.mark.parametrize(
    ("typed", "kept"),
    [
        ("Alice", "alice"),
        ("STRASSE", "strasse"),
        ("Straße", "strasse"),
        ("Jose\u0301", "jos\u00e9"),
        ("JOS\u00c9", "jos\u00e9"),
        ("\u212bngstr\u00f6m", "\u00e5ngstr\u00f6m"),
    ],
)
def test_spellings_of_one_name_are_one_user(typed: str, kept: str) -> None:
    assert fields.user_id(typed) == kept


def test_the_limit_holds_for_the_normalised_name() -> None:
    # U+0390 has 2 bytes. Case folding and decomposition make it 6 bytes long, composition 2 again.
    assert fields.user_id("\u0390" * 128) == "\u0390" * 128
    # This ligature of 3 bytes folds to three letters. A dotted capital I has 2 bytes, and 3 after folding.
    assert fields.user_id("\ufb03" * 85) == "ffi" * 85
    refused(lambda: fields.user_id("\u0130" * 128))


@given(st.text(st.characters(exclude_categories=["Cs"]), max_size=40))
def test_normalising_a_name_again_changes_nothing(name: str) -> None:
    once = normalised_name(name)
    assert normalised_name(once) == once
    assert unicodedata.is_normalized("NFC", once)


@given(st.text(st.characters(exclude_categories=["Cs"]), max_size=40))
def test_the_unicode_form_of_a_name_does_not_matter(name: str) -> None:
    assert normalised_name(unicodedata.normalize("NFD", name)) == normalised_name(unicodedata.normalize("NFC", name))


@given(st.text(max_size=400))
def test_text_is_unchanged_or_refused_without_a_quotation(value: str) -> None:
    try:
        assert fields.shown_text("application", value, limits.APPLICATION_BYTES_MAX) == value
    except CallError as error:
        assert len(value) < 3 or value not in str(error)  # noqa: PT017 (both outcomes are checked)


@pytest.mark.parametrize("value", ["", "1" * 129, "\u00e9" * 65, "1" * 10_000, "\ud800"])
def test_invalid_passcodes_are_refused(value: str) -> None:
    assert "passcode" in str(refused(lambda: fields.passcode("passcode", value)))


@pytest.mark.parametrize("value", ["123456", "123 456", "hunter2", "\x00", "\U0001f600", "1" * 128])
def test_any_typed_text_is_passed_to_the_state(value: str) -> None:
    assert fields.passcode("passcode", value) == value


def test_numbers_out_of_range_are_refused() -> None:
    assert fields.check_range("period", 15, 15, 300) == 15
    assert fields.check_range("period", 300, 15, 300) == 300
    for value in (14, 301):
        assert "period" in str(refused(partial(fields.check_range, "period", value, 15, 300)))


@pytest.mark.parametrize("typed", ["７５５２２４", "٧٥٥٢٢٤", "۷۵۵۲۲۴", "ｕｂｈｅ05083272755224"])
def test_a_code_as_other_keyboards_type_it(typed: str) -> None:
    assert (fields.passcode("passcode", typed), may_be_passcode(typed)) == ("755224", True)
