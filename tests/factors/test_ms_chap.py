"""The examples of RFC 1320 (appendix A.5), RFC 2759 (section 9.2) and RFC 3079 (section 3.5.3)."""

import pytest

from factors.ms_chap import (
    Exchange,
    authenticator_response,
    find_password,
    master_key,
    md4,
    response_of,
)

PASSWORD = "clientPass"
EXCHANGE = Exchange(
    bytes.fromhex("D02E4386BCE91226"), bytes.fromhex("82309ECD8D708B5EA08FAA3981CD83544233114A3D85D6DF")
)


@pytest.mark.parametrize(
    ("text", "digest"),
    [
        ("", "31d6cfe0d16ae931b73c59d7e0c089c0"),
        ("abc", "a448017aaf21d8525fc10ae87aa6729d"),
        (
            "12345678901234567890123456789012345678901234567890123456789012345678901234567890",
            "e33b4ddc9c38f2199c3e7b164fcc0536",
        ),
    ],
)
def test_md4(text: str, digest: str) -> None:
    assert md4(text.encode()).hex() == digest


def test_the_response_and_its_answer() -> None:
    assert response_of(PASSWORD, EXCHANGE.challenge) == EXCHANGE.response
    others = ["", "clientpass", "a password of more than one block", *(f"{number:06}" for number in range(50))]
    assert find_password(others, EXCHANGE) is None
    assert find_password([*others[:20], PASSWORD, *others[20:]], EXCHANGE) == PASSWORD
    assert find_password([PASSWORD], EXCHANGE._replace(response=EXCHANGE.response[:8] + bytes(16))) is None
    for other in others:
        assert find_password(others, Exchange(bytes(8), response_of(other, bytes(8)))) == other
    assert authenticator_response(PASSWORD, EXCHANGE) == bytes.fromhex("407A5589115FD0D6209F510FE9C04566932CDA56")


def test_the_master_key() -> None:
    assert master_key(PASSWORD, EXCHANGE).hex().upper() == "FDECE3717A8C838CB388E527AE3CDD31"
