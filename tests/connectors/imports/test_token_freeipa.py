"""Tokens of FreeIPA, as ldapsearch writes them."""

from base64 import b64encode
from pathlib import Path

import pytest

from connectors.imports.errors import Problem
from connectors.imports.tables.source import SourceFile
from connectors.imports.tokens.model import FoundToken, TokenMapping
from connectors.imports.tokens.reading import holds_tokens, read_tokens
from watchword.v1.administration_pb2 import ALGORITHM_SHA256, TOKEN_TYPE_HOTP

SECRET = b"Lab-seed-number-0101"
FOLDER = "# extended LDIF\n#\n# LDAPv3\n\n# otp, x.test\ndn: cn=otp,dc=x,dc=test\nobjectClass: nsContainer\ncn: otp\n\n"
KEY = f"ipatokenOTPkey:: {b64encode(SECRET).decode()}"

OTHER_KEY = f"ipatokenOTPkey:: {b64encode(SECRET[::-1]).decode()}"


def entry(kind: str, *lines: str) -> str:
    head = f"dn: ipatokenuniqueid=a-1,cn=otp,dc=x,\n dc=test\nobjectClass: top\nobjectClass: ipatoken{kind}\n"
    return head + "".join(f"{line}\n" for line in ("ipatokenUniqueID: a-1", *lines)) + "\n"


def read(path: Path, text: str) -> list[FoundToken | Problem]:
    path.write_text(FOLDER + text + "# search result\nsearch: 2\nresult: 0 Success\n")
    with SourceFile(path) as file:
        assert holds_tokens(file)
        return read_tokens(file, TokenMapping()).found


def test_a_timed_and_a_counted_token(tmp_path: Path) -> None:
    owner = "ipatokenOwner: uid=anna,cn=users,dc=x,dc=test"
    timed = (owner, "ipatokenOTPalgorithm: sha256", "ipatokenOTPdigits: 8", "ipatokenTOTPtimeStep: 60")
    used = ("ipatokenTOTPclockOffset: 120", "ipatokenTOTPwatermark: 29000000")
    counted = ("ipatokenSerial: 4711", "ipatokenHOTPcounter: 41")
    assert read(tmp_path / "otp.ldif", entry("totp", KEY, *timed, *used) + entry("hotp", *counted, OTHER_KEY)) == [
        FoundToken(
            10, SECRET, "anna", "a-1", 1, ALGORITHM_SHA256, 8, 60, last_step=29000000, drift_steps=2, hardware=False
        ),
        FoundToken(23, SECRET[::-1], "", "4711", TOKEN_TYPE_HOTP, period_s=0, counter=41),
    ]


@pytest.mark.parametrize(
    ("lines", "hardware"),
    [
        ([], False),
        (["ipatokenSerial: a-1", "ipatokenVendor: FreeIPA"], False),
        (["ipatokenSerial: 4711", "ipatokenVendor: YubiCo"], True),
        (["ipatokenSerial: 4711"], None),
    ],
)
def test_only_a_vendors_token_is_hardware(tmp_path: Path, lines: list[str], hardware: bool | None) -> None:
    (token,) = read(tmp_path / "otp.ldif", entry("totp", KEY, *lines))
    assert isinstance(token, FoundToken)
    assert token.hardware is hardware


@pytest.mark.parametrize(
    ("lines", "complaint"),
    [
        ([KEY, "ipatokenDisabled: TRUE"], "it is disabled"),
        ([KEY, "ipatokenNotAfter: 20200101000000Z"], "it has expired"),
        ([KEY, "ipatokenOTPalgorithm: sha384"], "its algorithm"),
        ([KEY, "ipatokenOTPdigits: six"], "can't be read"),
        ([], "only the Directory Manager"),
    ],
)
def test_a_token_that_makes_no_codes_here_is_refused(tmp_path: Path, lines: list[str], complaint: str) -> None:
    (found,) = read(tmp_path / "otp.ldif", entry("totp", *lines))
    assert isinstance(found, Problem)
    assert complaint in found.what
