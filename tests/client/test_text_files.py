"""Files as people save them: marks, UTF-16, line ends, hidden endings, and the usual mistakes in TOML."""

import ssl
from base64 import b64encode
from pathlib import Path

import pytest
from cryptography import x509
from cryptography.hazmat.primitives.serialization import Encoding, pkcs7

from tests.support.services.certificates import Authority
from watchword.pem_files import pem_file, pem_of
from watchword.text_files import UnusableFile, decode_pieces, plain, read_limited, read_private, secret_of, text_of
from watchword.toml_files import option_problem, toml_of

TEXT = 'name = "Grüße"\nnumber = 1\n'
SAVED = [
    *(TEXT.encode(encoding) for encoding in ("utf-8", "utf-8-sig", "utf-16")),
    b"\xfe\xff" + TEXT.encode("utf-16-be"),
    TEXT.replace("\n", "\r\n").encode("utf-8-sig"),
    TEXT.replace("\n", "\r\n").encode("utf-16"),
]


@pytest.mark.parametrize("data", SAVED)
def test_a_file_means_the_same_however_it_was_saved(data: bytes) -> None:
    assert text_of(data) == TEXT
    assert toml_of(data) == {"name": "Grüße", "number": 1}


@pytest.mark.parametrize(
    ("data", "problem", "advice"),
    [
        (TEXT.encode("cp1252"), "line 1 is not valid UTF-8", "save the file as UTF-8"),
        (TEXT.encode("utf-32"), "line 1 has NUL characters", "save the file as UTF-8"),
        ("# für uns\na = 1".encode("cp1252"), "line 1 is not valid UTF-8", "save the file as UTF-8"),
        (f"# Łódź\n{TEXT}".encode("utf-16-le"), "line 1 is not valid UTF-8", "save the file as UTF-8"),
        (b"\xff\xfea", "line 1 is not valid UTF-16LE", "save the file as UTF-8"),
        ("\na = \u201cb\u201d".encode(), "at line 2", "quotation mark \u201c"),
        ("a =\u2003\u200b1".encode(), "at line 1", "invisible character (U+2003)"),
        (TEXT.encode() + "other = 2\r\n".encode("utf-16-le"), "line 3 has NUL characters", "save the file as UTF-8"),
        (TEXT.encode("utf-16") + b"another option = 2\r\n", "not valid TOML", "correct that line"),
        (rb'a = "C:\mail"', "at line 1", "a backslash begins an escape: write / instead"),
        (b"a = 65,536", "at line 1", "without commas"),
        (rb"directory = '\\nas\backup'", "as Windows writes it", "mount the share"),
        (b"a = text", "Invalid value", 'name = "text"'),
        (b"a = 1\na", "at end of document", "correct that line"),
        # Valid TOML, but not the file that the person means.
        (rb'ca_file = "C:\new\table"', "ca_file: in double quotes", "write / instead"),
        (rb"[[a]]" + b"\n" + rb'secret = "file:secrets\radius"', "secret: in double quotes", "write / instead"),
        (rb'[groups."CORP\new"]', "CORP\\new: in double quotes", "use single quotes"),
        (rb'Filter-Id = "CORP\restricted"', "Filter-Id: in double quotes", "use single quotes"),
        (rb"file = 'logs\node.log'", "file: this is a path as Windows writes it", "write / instead"),
        ('\na = "7a3c\u200b"'.encode(), "line 2 has an invisible or look-alike character (U+200B)", r"\u200B"),
        ('a = "#VPN\u00a0Admins"'.encode(), "(U+00A0)", "type that line again"),
        ("# a\u2028a = 1".encode(), "(U+2028)", "type that line again"),
        (b"a = " + b"[" * 10_000, "not valid TOML", "correct"),
    ],
)
def test_an_error_names_the_cause_and_advice_that_works(data: bytes, problem: str, advice: str) -> None:
    with pytest.raises(UnusableFile) as raised:
        toml_of(data)
    assert problem in str(raised.value)
    assert advice in raised.value.advice


@pytest.mark.parametrize("wrong", [b"\xfc", b"\0"])
def test_a_line_end_between_two_pieces_counts_once(wrong: bytes) -> None:
    with pytest.raises(UnusableFile, match="line 3 "):
        list(decode_pieces([b"one\r", b"\ntwo\r", b"\n" + wrong]))


@pytest.mark.parametrize("value", ["a@b.org <a@b.org>", "MÃ¼ller", "Code\u00a0:"])
def test_a_value_means_what_toml_says(value: str) -> None:
    assert toml_of(f'a = "{value}"  # no\u00a0repair'.encode()) == {"a": value}


def test_an_option_that_was_added_at_the_end_of_the_file() -> None:
    unknown = "Object contains unknown field `language` - at `$.enrolment`"
    problem, advice = option_problem(unknown, ["language"], "docs/mail.md")
    assert problem == "enrolment: object contains unknown field `language`"
    assert advice.startswith("move it to the top of the file: below [enrolment]")
    assert option_problem(unknown, [], "docs/mail.md")[1] == "docs/mail.md describes all options"


def test_escapes_in_other_texts_stay() -> None:
    assert toml_of(rb'prompt = "Code:\n"' + b"\nuser = 'CORP\\new'") == {"prompt": "Code:\n", "user": "CORP\\new"}
    assert toml_of(rb'a = "WARNING\nfor CORP\\staff only"') == {"a": "WARNING\nfor CORP\\staff only"}
    assert toml_of(rb"Fortinet-Access-Profile = 'CORP\new'") == {"Fortinet-Access-Profile": "CORP\\new"}


@pytest.mark.parametrize(
    "data", [b"s3cret", b"\xef\xbb\xbfs3cret\r\n", "s3cret\r\n".encode("utf-16") + b"\r\n", b"\ns3cret\n \n"]
)
def test_a_secret_is_the_same_however_it_was_saved(data: bytes) -> None:
    assert secret_of(plain(data)) == b"s3cret"


@pytest.mark.parametrize(
    "text", ["s3cret\u00a0", "\u200bs3cret\n", "{\\rtf1 s3cret}", "System.Security.SecureString\r\n", "ECHO is on.\n"]
)
def test_nothing_comes_along_with_a_secret(tmp_path: Path, text: str) -> None:
    (tmp_path / "secret").write_text(text)
    (tmp_path / "secret").chmod(0o600)
    with pytest.raises(UnusableFile, match="can't be used") as raised:
        read_private("file:secret", tmp_path, 100)
    assert raised.value.advice


def test_bytes_that_are_no_text_stay() -> None:
    assert plain(b"\xfcber\x00x") == b"\xfcber\x00x"


def test_a_missing_file_that_has_another_name(tmp_path: Path) -> None:
    (tmp_path / "Mail.toml.txt").touch()
    for name, advice in {"mail.toml": "rename Mail.toml.txt", "a\\b": "write /", "other": ""}.items():
        with pytest.raises(UnusableFile, match="No such file") as raised:
            read_limited(tmp_path / name, 10)
        assert raised.value.advice.startswith(advice)
        assert bool(advice) is bool(raised.value.advice)


def test_certificates_as_windows_saves_them(tmp_path: Path) -> None:
    pem = Authority().certificate_pem
    path = tmp_path / "ca.pem"
    saved = [
        *(pem, b"\xef\xbb\xbf" + pem, pem.decode().encode("utf-16"), ssl.PEM_cert_to_DER_cert(pem.decode())),
        *(pem.rstrip(), pem.replace(b"\n", b"\r"), pem.replace(b"\n", b" \n  "), "# für alle\n".encode() + pem),
        *(pem.replace(b"\n", line_end) for line_end in (b"\n\n", b" ", b"\n> ", b"<br>\n", b"\\n")),
        *(pem.decode().replace("-----", "—–").replace(" ", "\u00a0").encode(each) for each in ("utf-8", "utf-16")),
        b"subject=CN = BACK-END ISSUING CA-1\n" + pem + b"#----END OF FILE----",
        pem.decode().replace("-----", "——").encode("cp1252"),
        b"\xef\xbb\xbf" + pem + "# für alle\n".encode("cp1252"),
        pem + b"\0",
    ]
    for data in saved:
        path.write_bytes(data)
        assert x509.load_pem_x509_certificate(pem_of(data)) == x509.load_pem_x509_certificate(pem)
        with pem_file(path) as usable:
            assert (usable == path) is (data == pem)
            assert ssl.create_default_context(cafile=str(usable)).cert_store_stats()["x509_ca"] == 1
        assert usable == path or not usable.exists()
    assert pem_of(pem.rstrip() + pem) == pem + pem, "two files that were joined"
    for cut in (pem + pem[:-20], pem[20:] + pem):
        with pytest.raises(UnusableFile, match="is cut off"):
            pem_of(cut)
    with pytest.raises(UnusableFile, match="encoded again"):
        pem_of(b64encode(pem))
    with pytest.raises(UnusableFile, match="NUL characters"):
        pem_of(pem + pem.decode().encode("utf-16-le"))
    with pytest.raises(UnusableFile, match="a part of it is UTF-16"):
        pem_of(pem.decode().encode("utf-16") + pem)


def test_a_bundle_is_named_whatever_its_label() -> None:
    der = pkcs7.serialize_certificates([x509.load_pem_x509_certificate(Authority().certificate_pem)], Encoding.DER)
    labelled = ssl.DER_cert_to_PEM_cert(der).encode()
    for data in (der, labelled, labelled.replace(b"CERTIFICATE", b"PKCS7")):
        with pytest.raises(UnusableFile, match="PKCS #7"):
            pem_of(data)
