"""What people type, and how gateways send it."""

import base64

import pytest
from hypothesis import given
from hypothesis import strategies as st

from frontends.names import full_name
from frontends.radius.errors import Discarded
from frontends.radius.typed import CodePlace, Fields, Typed, address_of, name_of, split, static_challenge

FIELDS = [
    ("end", "hunter2755224", "hunter2", "755224"),
    ("end", "hunter2,755224", "hunter2", "755224"),
    ("end", "hunter2, 755 224 ", "hunter2", "755 224"),
    ("end", "hunter2 755-224", "hunter2", "755-224"),
    ("end", "Summer2026755224", "Summer2026", "755224"),
    ("end", "a,b755224", "a,b", "755224"),
    ("end", "a,b", "a,b", None),
    ("end", "hunter2,1234 755224", "hunter2", "1234 755224"),  # with a PIN
    ("end", "hunter2,ABCD-EFGH", "hunter2", "ABCD-EFGH"),  # a recovery code
    ("end", "winter123456,", "winter123456", None),  # a password alone that ends like a code
    ("end", "hunter2", "hunter2", None),
    ("end", "Hallo,Welt2026", "Hallo,Welt2026", None),  # no recovery code without its hyphen
    ("end", "Hallo,du755224", "Hallo,du", "755224"),
    ("end", "head,phone", "head,phone", None),
    ("end", "Sommer,24,755224", "Sommer,24", "755224"),
    ("end", "green,blue-grey,", "green,blue-grey", None),
    ("end", "hunter2７５５２２４", "hunter2", "７５５２２４"),
    ("end", "hunter2,７５５２２４", "hunter2", "７５５２２４"),
    ("end", "hunter2۷۵۵۲۲۴", "hunter2", "۷۵۵۲۲۴"),
    ("end", "hunter2755\u00a0224", "hunter2", "755\u00a0224"),
    ("end", "755224", "", "755224"),
    ("start", "755224hunter2", "hunter2", "755224"),
    ("start", "755 224 hunter2", "hunter2", "755 224"),
    ("start", "755224,hunter2", "hunter2", "755224"),
    ("start", "755224Summer202612", "Summer202612", "755224"),
    ("start", "hunter2", "hunter2", None),
    ("none", "hunter2755224", "hunter2755224", None),
]


@pytest.mark.parametrize(("place", "typed", "password", "code"), FIELDS)
def test_password_and_code_in_one_field(place: CodePlace, typed: str, password: str, code: str | None) -> None:
    assert split(typed.encode(), place, 6) == Fields(password.encode(), code.encode() if code else None)


@given(st.binary(max_size=60), st.integers(0, 10**8 - 1))
def test_any_password_before_a_comma_and_a_code(password: bytes, number: int) -> None:
    code = b"%08d" % number
    assert split(password + b"," + code, "end", 8) == Fields(password, code)
    # Digits after the password's own comma can't be told from a PIN, so such a password needs the comma above.
    assert split(password.replace(b",", b"") + code, "end", 8).code == code


def test_the_two_answers_of_openvpns_static_challenge() -> None:
    pair = [base64.b64encode(each.encode()).decode() for each in ("pässword:", "755224")]
    assert static_challenge(f"SCRV1:{pair[0]}:{pair[1]}".encode()) == Fields("pässword:".encode(), b"755224")
    assert static_challenge(f"SCRV1:{pair[0]}:".encode()) == Fields("pässword:".encode(), None)
    for password in ("SCRV1", "SCRV1:a:b:c", "SCRV1:!:?", "hunter2"):
        assert static_challenge(password.encode()) is None


def test_text_in_the_encoding_of_the_gateway() -> None:
    for encoding, text in (("cp1252", "Müßig€"), ("iso8859-2", "żółw"), ("cp1251", "пароль")):
        assert Typed(text.encode(encoding), encoding).text == text
        assert Typed(text.encode(), encoding).text == text
        assert name_of(text.encode(encoding), encoding) == text
    with pytest.raises(Discarded, match="neither UTF-8 nor cp1252"):
        _ = Typed(b"\x81").text


def test_codes_as_phones_and_keyboards_write_them() -> None:
    for typed in ("755224", "７５５２２４", "٧٥٥٢٢٤", "\u200e755224\u200f", "\ufeff755224\r\n", "755224.", "755,224"):
        assert Typed(typed.encode()).passcode == "755224"
    assert Typed(b"755 224").passcode == "755 224", "the cluster ignores blanks"


@pytest.mark.parametrize("typed", ["alice smith", " alice  smith ", "alice\u00a0smith\0", "\ufeffalice smith\r\n"])
def test_blanks_around_and_in_names(typed: str) -> None:
    assert name_of(typed.encode(), "cp1252") == "alice smith"


def test_an_address_that_is_not_utf_8_is_shown_in_part() -> None:
    assert address_of(b"192.0.2.7\0") == "192.0.2.7"
    assert address_of(b"\xe9-phone\x07") == "\ufffd-phone\ufffd"


@pytest.mark.parametrize(
    "typed",
    ["alice", "CORP\\alice", "corp\\alice", "CORP\\\\alice", "CORP/alice", "alice@CORP", "corp\\alice@corp.example"],
)
def test_a_domain_is_replaced_or_taken_off(typed: str) -> None:
    assert full_name(typed, {"": "corp.example", "corp": "corp.example"}) == "alice@corp.example"
    taken_off = full_name(typed, {"corp": "", "corp.example": ""})
    assert taken_off == "alice"


@pytest.mark.parametrize(
    "typed", ["OTHER\\alice", "other/alice", "alice@other.example", "CORP\\", "\\alice", "@corp", "alice@"]
)
def test_a_name_of_another_domain_stays_as_it_is(typed: str) -> None:
    assert full_name(typed, {"": "corp.example", "corp": "corp.example"}) == typed
