"""Lists of tokens as makers and other servers write them, and as people and spreadsheets save them again."""

from __future__ import annotations

import io
from base64 import b32encode, b64encode
from dataclasses import replace
from pathlib import Path
from urllib.parse import quote

import pytest
from openpyxl import Workbook

from connectors.imports.errors import FileRefused, Problem
from connectors.imports.tables.source import SourceFile
from connectors.imports.tokens.assignments import Assignments, assignments_in
from connectors.imports.tokens.files import Opening, TokenFile, holds_tokens, read_tokens
from connectors.imports.tokens.found import FoundToken, Given
from connectors.imports.tokens.import_run import checked
from watchword.v1.administration_pb2 import ALGORITHM_SHA1, ALGORITHM_SHA256, TOKEN_TYPE_HOTP

SECRETS = [b"Lab-seed-number-0101", b"Lab-seed-number-0102"]
HEX = [secret.hex() for secret in SECRETS]
BASE32 = [b32encode(secret).decode() for secret in SECRETS]
BASE64 = [b64encode(secret).decode() for secret in SECRETS]

RCDEVS = "# an inventory\n\nType, Reference, Description, Data\n"
RCDEVS_SETTINGS = "TokenType=VE9UUA==,TokenState=NQ==,OTPLength=OA==,TOTPTimeStep=NjA="


def read(path: Path, data: str | bytes, given: Given | None = None) -> TokenFile:
    path.write_bytes(data.encode() if isinstance(data, str) else data)
    with SourceFile(path) as file:
        assert holds_tokens(file)
        return read_tokens(file, Opening(given=given or Given()))


def hotp(line: int, serial: str, counter: int = 0) -> FoundToken:
    return FoundToken(line, SECRETS[0], "", serial, TOKEN_TYPE_HOTP, period_s=0, counter=counter)


@pytest.mark.parametrize(
    ("text", "first"),
    [
        # Feitian, Token2, Duo
        (f"2600900000101\t{HEX[0]}\r\n", FoundToken(1, SECRETS[0], "", "2600900000101")),
        (f"2600900000101 {BASE32[0]}\r\n", FoundToken(1, SECRETS[0], "", "2600900000101")),
        (f"2600900000101,{HEX[0].upper()},60\n", FoundToken(1, SECRETS[0], "", "2600900000101", period_s=60)),
        (f"Serial No.;Seed (HEX)\n1;{HEX[0]}\n", FoundToken(2, SECRETS[0], "", "1")),
        (f"serial,seed\n1,\\x{HEX[0]}\n", FoundToken(2, SECRETS[0], "", "1")),  # PostgreSQL
        (f"1,26009001,{HEX[0]},\n", FoundToken(1, SECRETS[0], "", "26009001")),  # a numbered list
        (f"# TimeStep=60\n26009001={HEX[0]}\n", FoundToken(2, SECRETS[0], "", "26009001", period_s=60)),
        (f"26009001: {BASE32[0]}\n", FoundToken(1, SECRETS[0], "", "26009001")),
        (f"26009001,{HEX[0]},60,2025-11-03,PO 4711,\n", FoundToken(1, SECRETS[0], "", "26009001", period_s=60)),
        (f"serial,seed,LinOtpTokenType\n1,{HEX[0]},HMAC\n", hotp(2, "1")),
        (f"SN,Secret\n1,{BASE64[0]}\n", FoundToken(2, SECRETS[0], "", "1")),
        # Microsoft Entra ID: by its page, and by its programming interface
        (
            f"upn,serial number,secret key,time interval,manufacturer,model\no''b@x.test,1,{BASE32[0]},60,M,C\n",
            FoundToken(2, SECRETS[0], "o'b@x.test", "1", period_s=60),
        ),
        (
            f"serialNumber,secretKey,timeIntervalInSeconds,hashFunction\n1,{BASE32[0]},30,hmacsha256\n",
            FoundToken(2, SECRETS[0], "", "1", algorithm=ALGORITHM_SHA256),
        ),
        # privacyIDEA and LinOTP
        (f"TOTP0101, {HEX[0]}, totp, 6, 60\n", FoundToken(1, SECRETS[0], "", "TOTP0101", period_s=60)),
        (f"HOTP0101, {HEX[0]}, hotp, 6, 7\n", hotp(1, "HOTP0101", 7)),
        (f"# version: 2\nanna,ldap,office,T1,{HEX[0]},TOTP,8,30\n", FoundToken(2, SECRETS[0], "anna", "T1", digits=8)),
        # multiOTP
        (f"ABCDEF1;a maker;HOTP;{HEX[0]};6;3\n", hotp(1, "ABCDEF1", 3)),
        (
            f"serial_number;manufacturer;algorithm;seed;digits;interval_or_event\n1;x;TOTP;{HEX[0]};6;60\n",
            FoundToken(2, SECRETS[0], "", "1", period_s=60),
        ),
        # RCDevs: type TOTP, state 5, 8 digits, 60 seconds
        (
            f'{RCDEVS}"OTP Token", "0052", "x", "TokenKey={BASE64[0]},{RCDEVS_SETTINGS}"\n',
            FoundToken(4, SECRETS[0], "", "0052", digits=8, period_s=60),
        ),
        (f"serial,secret,drift (s)\n1,'{HEX[0]},-45\n", FoundToken(2, SECRETS[0], "", "1")),
        # pskc2csv
        (
            f"serial,secret,algorithm,response_length\n1,{HEX[0]},urn:ietf:params:xml:ns:keyprov:pskc:hotp,6\n",
            hotp(2, "1"),
        ),
        (f"TokenSN,TokenKey,TokenDigits,TimeStep\n1,{HEX[0]},8,30\n", FoundToken(2, SECRETS[0], "", "1", digits=8)),
        (f"N° de série;Clé secrète;Intervalle\n1;{HEX[0]};60\n", FoundToken(2, SECRETS[0], "", "1", period_s=60)),
        (f"serial;seed;type;length\n1;{HEX[0]};time-based;8\n", FoundToken(2, SECRETS[0], "", "1", digits=8)),
        # YubiKeys
        (f"5083271,,0,{HEX[0]},,2024-03-12T08:41:07,\n", hotp(1, "5083271")),
        (
            f"LOGGING START,12.03.2024\nOATH-HOTP,12.03.2024 08:41,1,ubhe05083271,,{HEX[0]},,,0,0,0,6,0,0,0,0,0,0\n",
            hotp(2, "5083271"),
        ),
    ],
)
def test_the_lists_of_makers_and_servers(tmp_path: Path, text: str, first: FoundToken) -> None:
    assert read(tmp_path / "list", text).found == [first]


def test_what_the_list_does_not_say_is_asked_or_given(tmp_path: Path) -> None:
    text = f"1,{HEX[0]}\n2,{HEX[1]}\n"
    silent = read(tmp_path / "list", text)
    assert silent.found == [FoundToken(1, SECRETS[0], "", "1"), FoundToken(2, SECRETS[1], "", "2")]
    assert [doubt for doubt in silent.doubts if "--interval 60" in doubt]
    given = read(tmp_path / "list", text, Given(interval="60", digits="8", algorithm="sha256"))
    assert given.found[0] == FoundToken(1, SECRETS[0], "", "1", algorithm=ALGORITHM_SHA256, digits=8, period_s=60)
    assert given.doubts == []
    assert read(tmp_path / "list", text, Given(type="hotp")).found[0] == hotp(1, "1")
    counters = f"1,{HEX[0]},45\n2,{HEX[1]},17\n"
    assert [type(each) for each in read(tmp_path / "list", counters).found] == [Problem, Problem], "or intervals?"
    assert read(tmp_path / "list", counters, Given(type="hotp")).found[0] == hotp(1, "1", 45)
    assert getattr(read(tmp_path / "list", counters, Given(type="totp")).found[0], "period_s", 0) == 45


def test_the_hash_function_for_long_secrets_is_asked_for(tmp_path: Path) -> None:
    text = f"1,{HEX[0]}ffffffffffffffffffffffff\n"
    (found,) = read(tmp_path / "list", text).found
    assert isinstance(found, Problem)
    assert "has 32 bytes, so it may be for SHA256" in found.what
    for name, function in (("sha1", ALGORITHM_SHA1), ("sha256", ALGORITHM_SHA256)):
        (found,) = read(tmp_path / "list", text, Given(algorithm=name)).found
        assert getattr(found, "algorithm", None) == function
        (found,) = read(tmp_path / "list", f"{text.strip()},totp,6,60,{name}\n").found  # LinOTP
        assert getattr(found, "algorithm", None) == function


def test_secrets_that_could_be_two_are_refused(tmp_path: Path) -> None:
    text = "serial,secret\n1,2345672345672345672345672345abcd\n"
    with pytest.raises(FileRefused, match="hexadecimal digits or base32"):
        read(tmp_path / "list", text)
    (as_hex,), (as_base32,) = (read(tmp_path / "list", text, Given(secrets=form)).found for form in ("hex", "base32"))
    assert isinstance(as_hex, FoundToken)
    assert isinstance(as_base32, FoundToken)
    assert (len(as_hex.secret), len(as_base32.secret)) == (16, 20)
    assert read(tmp_path / "list", text.replace("secret", "secret key")).found == [as_base32], "as Entra ID defines it"
    assert read(tmp_path / "list", text.replace("secret", "secret key (hex)")).found == [as_hex]


@pytest.mark.parametrize(
    ("text", "problems"),
    [
        ("2.60014E+12,{0},60\n2.60014E+12,{1},60\n", ["a spreadsheet has shortened"] * 2),
        ("2,60014E+12;{0};60\n2,60015E+12;{1};60\n", ["a spreadsheet has shortened"] * 2),
        ("1.000001E+07,{0}\n1.234567890123456E+15,{1}\n1.25E+01,{2}\n", ["a spreadsheet has shortened"] * 3),
        ("1,{0},60\n1,{1},60\n2,{2},60\n", ["this serial number: lines 1, 2", "this serial number: lines 1, 2", ""]),
        ("260013500401401000,{0},60\n260013500401402000,{1},60\n7,{2},60\n", ["rounded", "rounded", ""]),
        ("1,{0},60\n2,3.13233E+39,60\n3,{1},60\n", ["", "its secret: a spreadsheet has shortened", ""]),
        ("1,{0},60\n2,{0},60\n", ["this secret: lines 1, 2"] * 2),
        ("1,{0},60\n1,{0},60\n", [""]),  # says the same again
        ("T1,{0},tan,6\nT2,{1},totp,6\n", ["its type is TAN, and not one of totp, hotp", ""]),
        ("1,{0}\n2,{1},totp\n3,{2},hotp\n", ["nothing says its type", "", ""]),
        ("1,{0},60\n2,{1}x,60\n3,{2},60\n", ["", "not valid hexadecimal", ""]),
        ("5,,0,{0},,x,\n6,vvgutbiedkvi,ab86c04de6a3,{1},,x,\n", ["", "makes no OATH codes"]),
    ],
)
def test_a_row_that_could_be_another_token_is_refused(tmp_path: Path, text: str, problems: list[str]) -> None:
    found = read(tmp_path / "list", text.format(*HEX, "ab" * 20)).found
    assert [isinstance(each, Problem) for each in found] == [bool(problem) for problem in problems]
    assert all(problem in getattr(each, "what", "") for each, problem in zip(found, problems, strict=True))


@pytest.mark.parametrize(
    ("line", "complaint"),
    [
        ("otpauth://totp/anna?secret={}\tanna", "something stands behind the URI"),
        ("otpauth://totp/anna?secret={} anna", "something stands behind the URI"),
        ("otpauth://totp/Acme:anna?secret={}&issuer=Acme ben", "%20 for a space"),
        ("otpauth://totp/anna?secret={},anna", "not valid base 32"),
        ("otpauth://totp/anna?secret=AB+{}", "not valid base 32"),
        ("otpauth://totp/anna?secret={}&secret={}", "a parameter twice"),
        ("otpauth://totp/anna?secret=3D{}", "the source of a mail"),
        ("otpauth://totp/anna?secret={}=", "not valid base 32"),
        ("otpauth://totp/anna?secret={}&encoder=steam", "other parameters than are known (encoder)"),
        ("otpauth://totp/anna?secret={}&digits=six", "digits is not a number"),
        ("otpauth://totp/anna?secret={}&issuer=Corp?period=60", "within another"),
        ("otpauth://totp/anna?secret={}&issuer=Corp%26digits%3D8", "within another"),
        ("otpauth://totp/anna?secret={}&issuer=Corp\\u0026period=60", "within another"),
        ("otpauth://totp/anna?secret={}&issuer=R&D", "write %26"),
        ("otpauth://totp/anna?secret={}&counter=120", "says totp, but has a counter"),
        ("otpauth://hotp/anna?secret={}&period=60", "says hotp, but has a period"),
        ("otpauth://totp/?secret={}", "no user's name"),
        ("otpauth://steam/anna?secret={}", "does not begin with"),
        ("otpauth-migration://offline?data=Cg", "damaged"),
        ("otpauth-migration://offline?data=", "damaged"),
    ],
)
def test_an_uri_is_understood_completely_or_refused(tmp_path: Path, line: str, complaint: str) -> None:
    good = f"otpauth://totp/Example%20Ltd:berta?secret={BASE32[1]}&issuer=Example%20Ltd"
    text = f"# a comment\n{good}\n{line.format(*BASE32 * 2)}\n# another\n"
    found = [replace(each, line=each.line - 1) for each in read(tmp_path / "uris", text).found]
    assert found[0] == FoundToken(1, SECRETS[1], "berta")
    assert isinstance(found[1], Problem)
    assert complaint in found[1].what


def exported(*tokens: bytes, codes: int = 1, index: int = 0) -> str:
    """A line of Google Authenticator's export."""
    packed = b"".join(b"\x0a" + bytes([len(token)]) + token for token in tokens)
    return f"otpauth-migration://offline?data={quote(b64encode(packed + bytes([0x10, 1, 0x18, codes, 0x20, index])))}\n"


def test_google_authenticators_export(tmp_path: Path) -> None:
    totp = b"\x0a\x14" + SECRETS[0] + b"\x12\x0dExample:alice\x1a\x07Example\x20\x01\x28\x01\x30\x02"
    counted = b"\x0a\x14" + SECRETS[0] + b"\x12\x03bob\x20\x02\x28\x02\x30\x01\x38\x96\x01"
    md5 = b"\x0a\x14" + SECRETS[0] + b"\x12\x03bob\x20\x04"
    first, second, third = read(tmp_path / "export", exported(totp, counted, md5)).found
    assert first == FoundToken(1, SECRETS[0], "alice")
    assert second == FoundToken(1, SECRETS[0], "bob", "", TOKEN_TYPE_HOTP, ALGORITHM_SHA256, 8, 0, 150)
    assert isinstance(third, Problem)
    _, incomplete = read(tmp_path / "export", exported(totp, codes=2)).found
    assert isinstance(incomplete, Problem)
    assert "has 2 QR codes, and the file only 1" in incomplete.what
    both = exported(totp, codes=2) + exported(counted, codes=2, index=1)
    assert len(read(tmp_path / "export", both).found) == 2


@pytest.mark.parametrize(
    ("start", "complaint"),
    [
        ("# ===== SafeWord Authenticator Records $Version: 100$ =====\n", "SafeWord records"),
        ("-----BEGIN PGP MESSAGE-----\n", "encrypted with PGP"),
        ("sccTokenID=AI100001\nsccTokenType=eToken-PASS-TS\n", "eToken PASS"),
        ('{"db": {}}', "is JSON"),
        ("[TOKENS]\nVERSION=1\n", "header"),
        ("one,two\nthree,four\n", "header"),
        (f"{HEX[0]},26009000001010000001\n", "header"),  # the secret is no serial number
        (f"serial,private identity,secret\n1,ab86c04de6a3,{HEX[0]}\n", "Yubico OTP"),
        ("<?xml version='1.0'?><?mso-application progid='Excel.Sheet'?><Workbook/>", "spreadsheet"),
        ("<html><table><tr><td>serial</td></tr></table></html>", "web page"),
    ],
)
def test_other_files_are_named_with_what_to_do(tmp_path: Path, start: str, complaint: str) -> None:
    (tmp_path / "other").write_text(start)
    with SourceFile(tmp_path / "other") as file, pytest.raises(FileRefused, match=complaint) as refused:
        read_tokens(file, Opening())
    assert refused.value.advice


HEADER = ["upn", "serial number", "secret key", "time interval", "manufacturer", "model"]
ROWS = [["jürgen", "2600900000101", BASE32[0], "60", "M", "C"], ["anna", "2600900000102", BASE32[1], "30", "M", "C"]]


def saved(rows: list[list[str]], separator: str = ",", end: str = "\r\n") -> str:
    return "".join(separator.join(row) + end for row in rows)


TABLE = [HEADER, *ROWS]
VARIANTS = {
    "a byte-order mark": saved(TABLE).encode("utf-8-sig"),
    "UTF-16": saved(TABLE, "\t").encode("utf-16"),
    "Windows-1252, semicolons": saved(TABLE, ";").encode("cp1252"),
    "old line ends": saved(TABLE, end="\r").encode(),
    "a title": f"Tokens of the office\n\n{saved(TABLE)}".encode(),
    "sep=": f"sep=;\r\n{saved(TABLE, ';')}".encode(),
    "empty rows and columns": saved([["", *row, ""] for row in (HEADER, [""] * 6, *ROWS, [""] * 6)]).encode(),
    "a column more": saved([[*row, "2026-01-01"] for row in TABLE]).replace("model,2026-01-01", "model,start").encode(),
    "quoted": saved([[f'"{cell}"' for cell in row] for row in TABLE]).encode(),
    "numbers with decimals": saved(TABLE).replace(",60,", ",60.0,").replace("0101,", "0101.0,").encode(),
    "secrets in groups": saved(TABLE).replace(BASE32[0], f"{BASE32[0][:4].lower()} {BASE32[0][4:]}").encode(),
}


@pytest.mark.parametrize("data", VARIANTS.values(), ids=VARIANTS.keys())
def test_a_list_that_was_saved_again_has_the_same_tokens(tmp_path: Path, data: bytes) -> None:
    found = read(tmp_path / "list", data).found
    assert [(each.user, each.serial, each.secret, each.period_s) for each in found if isinstance(each, FoundToken)] == [
        ("jürgen", "2600900000101", SECRETS[0], 60),
        ("anna", "2600900000102", SECRETS[1], 30),
    ]


def test_a_title_above_a_list_without_a_header(tmp_path: Path) -> None:
    found = read(tmp_path / "list", f"Tokens of the office,,\n\n1,{HEX[0]},60\n2,,60\n3,,\n").found
    assert found[0] == FoundToken(3, SECRETS[0], "", "1", period_s=60)
    assert [type(each) for each in found[1:]] == [Problem, Problem], "a serial number without its secret is no title"


def test_a_workbook(tmp_path: Path) -> None:
    book, written = Workbook(), io.BytesIO()
    assert book.active is not None
    for row in ([*HEADER], ["anna", 2600900000101, BASE32[0], 60, "M", "C"]):
        book.active.append(row)
    book.save(written)
    assert read(tmp_path / "list.xlsx", written.getvalue()).found == [
        FoundToken(2, SECRETS[0], "anna", "2600900000101", period_s=60)
    ]


@pytest.mark.parametrize(
    ("text", "problems"),
    [
        # half a secret, or something behind it
        ("1,{0},60\n2,{1},60\n3,{2}", ["", "", "the file is cut"]),
        ("1,{0},60\n2,{1} more,60\n", ["", "unlike others"]),
        ("1,{0},60\n2,{1}\tmore,60\n", ["", "not valid base 32"]),
        # a letter that was typed as a digit doesn't make base64 of base32
        ("serial,secret\n1,{0}\n2,0{1}\n", ["", "not valid base 32"]),
        # the first row is wrong, and the others say what the columns are
        ("N/A,{0},60\n2,{1},60\n", ["neither a user nor a serial number", ""]),
        ("serial,secret,counter\n1,{0},25\n2,{1},0\n", ["nothing says its type", "nothing says its type"]),
        ("serial,secret,digits\n1,{0},8\n2,{1},\n", ["", "nothing says its digits"]),
        ("serial,secret,type,interval\n1,{0},totp,60\n2,{1},hotp,\n", ["", ""]),
        ("Numéro,Semences,Durée\n1,{0},60\n2,{1},60\n", ["", ""]),
    ],
)
def test_a_secret_is_never_half_of_another(tmp_path: Path, text: str, problems: list[str]) -> None:
    found = read(tmp_path / "list", text.format(*BASE32, BASE32[0][:16])).found
    rows = [each if isinstance(each, Problem) else checked(each, Assignments()) for each in found]
    assert [isinstance(each, Problem) for each in rows] == [bool(problem) for problem in problems]
    assert all(problem in getattr(each, "what", "") for each, problem in zip(rows, problems, strict=True))


def test_users_of_pam_oath(tmp_path: Path) -> None:
    lines = [
        "# Option User Prefix Seed",
        f"HOTP/T30/8 anna - {HEX[0]}",
        f"HOTP\tberta\t1234\t{HEX[1]}\t7\t328482\t2009-12-07T23:23:49L",
        "HOTP/X carl - 00",
    ]
    found = read(tmp_path / "users.oath", "\n".join(lines) + "\n")
    assert found.found[:2] == [
        FoundToken(2, SECRETS[0], "anna", digits=8),
        FoundToken(3, SECRETS[1], "berta", type=TOKEN_TYPE_HOTP, period_s=0, counter=8),
    ]
    assert isinstance(found.found[2], Problem)
    assert found.doubts == ["PINs of pam_oath aren't imported: line 3"]


def test_a_wrapped_uri_is_not_half_a_secret(tmp_path: Path) -> None:
    """A mail program wraps long lines, and --partial would import the rest."""
    with pytest.raises(FileRefused, match="line 2 does not begin with otpauth"):
        read(tmp_path / "uris", f"otpauth://totp/anna?secret={BASE32[0][:16]}\n{BASE32[0][16:]}\n")


def test_a_cut_last_uri_is_refused(tmp_path: Path) -> None:
    whole = f"otpauth://totp/anna?secret={BASE32[0]}&digits=8\notpauth://totp/bert?secret={BASE32[1]}&digits=8"
    assert all(isinstance(each, FoundToken) for each in read(tmp_path / "uris", whole).found)
    for cut in range(1, 15):
        _, last = read(tmp_path / "uris", whole[:-cut]).found
        assert isinstance(last, Problem), whole[:-cut]
    other = whole.replace("digits=8\notpauth://totp", "period=30\notpauth://hotp")
    assert all(isinstance(each, FoundToken) for each in read(tmp_path / "uris", other).found), "of another type"


def test_tokens_of_other_services_are_a_doubt(tmp_path: Path) -> None:
    lines = [f"otpauth://totp/{label}?secret={BASE32[0]}\n" for label in ("VPN:anna", "Shop:anna", "anna")]
    assert read(tmp_path / "uris", lines[0]).doubts == []
    (doubt,) = read(tmp_path / "uris", "".join(lines)).doubts
    assert "of 2 services, such as Shop, VPN;" in doubt


def test_two_users_with_one_secret_are_a_doubt(tmp_path: Path) -> None:
    text = f"otpauth://totp/anna?secret={BASE32[0]}\notpauth://totp/bert?secret={BASE32[0]}\n"
    assert [doubt for doubt in read(tmp_path / "uris", text).doubts if "lines 1 and 2" in doubt]


@pytest.mark.parametrize(
    ("list_of_users", "user", "doubt"),
    [
        ("26009,anna\n26010,berta\n", "anna", ""),
        ("anna,26009\nberta,26010\n", "anna", ""),
        ("Name;Token\nanna;26009\nberta;26010\n", "anna", ""),
        ("serial,holder\n26009,anna\n26010,berta\n", "anna", ""),
        ("Name;Login;Seriennummer\nAnna B;anna;26009\nBerta T;berta;26010\n", "anna", "not imported: Name"),
        (
            "serial,user,issued,returned\n26009,carl,1.2.2026,3.2.2026\n26009,anna,4.2.2026,\n26010,berta,,\n",
            "anna",
            "get no user: line 2",
        ),
        ("serial,user\n26010,berta\n26011,\n26009,anna", "anna", "the last line has no end"),
    ],
)
def test_who_has_which(tmp_path: Path, list_of_users: str, user: str, doubt: str) -> None:
    (tmp_path / "who").write_text(list_of_users)
    with SourceFile(tmp_path / "who") as file:
        users = assignments_in(file)
    assert (users.user_of("26009", ""), users.user_of("26010", "")) == (user, "berta")
    assert doubt in "".join(users.doubts)
    assert bool(doubt) is bool(users.doubts)
    with pytest.raises(ValueError, match="swap the columns"):
        users.user_of("Anna", "")


@pytest.mark.parametrize("text", ["serial,holder,date\n26009,anna,1.3.2026\n", "tag,holder,date\nX,anna,later\n"])
def test_advice_on_who_has_which_names_no_options_for_the_tokens(tmp_path: Path, text: str) -> None:
    (tmp_path / "who").write_text(text)
    with SourceFile(tmp_path / "who") as file, pytest.raises(FileRefused) as refused:
        assignments_in(file)
    assert refused.value.advice == 'save that table alone as CSV, with "serial" and "user" above its columns'


def test_an_issuer_may_have_the_spaces_that_the_label_has(tmp_path: Path) -> None:
    uri = f"otpauth://totp/Acme Corp:anna?secret={'A2' * 16}&issuer=Acme Corp&period=60\n"
    (token,) = read(tmp_path / "list", uri).found
    assert (token.user, token.period_s) == ("anna", 60)


def test_what_a_scanner_says_between_the_uris(tmp_path: Path) -> None:
    text = f"QR-Code:otpauth://totp/anna?secret={'A2' * 16}\nscanned 1 barcode symbols from 1 images in 0.02 seconds\n"
    assert [each.user for each in read(tmp_path / "list", text).found] == ["anna"]


def test_a_makers_placeholder_is_no_user(tmp_path: Path) -> None:
    text = f"upn,serial number,secret key,time interval\nuser@domain.com,2608310400186,{'A2' * 16},30\n"
    assert [each.user for each in read(tmp_path / "list", text).found] == [""]


def test_uris_from_a_mail(tmp_path: Path) -> None:
    assert [each.user for each in read(tmp_path / "list", f"<otpauth://totp/anna?secret={'A2' * 16}>\n").found] == [
        "anna"
    ]


def test_a_file_of_google_authenticator_for_pam_is_named(tmp_path: Path) -> None:
    with pytest.raises(FileRefused, match="Google Authenticator for PAM"):
        read(tmp_path / "list", f'{"A2" * 16}\n" WINDOW_SIZE 17\n" TOTP_AUTH\n12345678\n')


def test_who_has_handed_a_token_out_does_not_get_it(tmp_path: Path) -> None:
    text = f"serial,secret,interval,Uitgegeven door,Uitgegeven aan\n2608300100075,{HEX[0]},30,sven.berg,piet.tal\n"
    assert [each.user for each in read(tmp_path / "list", text).found] == ["piet.tal"]


@pytest.mark.parametrize("line", ["5,083,271\t{}\n", "5.083.271;{}\n", "5083271.0,,0.0,{},,2026-03-12T08:41:07,\n"])
def test_a_list_without_a_header_whose_numbers_a_spreadsheet_has_formatted(tmp_path: Path, line: str) -> None:
    assert [(each.serial, each.counter) for each in read(tmp_path / "list", line.format(HEX[0])).found] == [
        ("5083271", 0)
    ]
