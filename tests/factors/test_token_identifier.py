"""The identifier that a YubiKey types before its codes."""

import pytest

from factors.token_identifier import without_identifier
from frontends.pins import may_be_passcode


@pytest.mark.parametrize(
    "identifier", ["ubhe05083272", "ub1234567890", "ubhecccccccb", "UBHE05083272", "гиру09100164", "ΘΒΗΕ09100164"]
)
@pytest.mark.parametrize("code", ["123456", "12345678"])
@pytest.mark.parametrize("pin", ["", "7351", "735190"])
def test_it_is_taken_off_and_the_rest_stays(identifier: str, code: str, pin: str) -> None:
    assert without_identifier(pin + identifier + code) == pin + code
    assert may_be_passcode(pin + identifier + code), "a front end would not ask the cluster"


@pytest.mark.parametrize(
    "typed",
    ["", "123456", "7351123456", "123 456", "ABCD2345", "7351abcd2345", "ubhe05083272", "ubhe0508327212345", "x" * 18],
)
def test_other_passcodes_stay_as_they_are(typed: str) -> None:
    assert without_identifier(typed) == typed
