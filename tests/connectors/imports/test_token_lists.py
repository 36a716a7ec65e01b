"""Lists of tokens as makers and other servers write them, and as people and spreadsheets save them again."""

import io
from base64 import b32encode, b64encode
from dataclasses import replace
from itertools import permutations
from pathlib import Path
from urllib.parse import quote

import pytest
from openpyxl import Workbook
from pskc import PSKC

from connectors.imports.errors import FileRefused, Problem
from connectors.imports.tables.source import SourceFile
from connectors.imports.tokens.assignments import Assignments, assignments_in
from connectors.imports.tokens.model import FoundToken, TokenDefaults, TokenFile, TokenMapping
from connectors.imports.tokens.reading import holds_tokens, read_tokens
from tests.support.imports.reading_files import checked, tokens_accepting, user_of
from watchword.v1.administration_pb2 import ALGORITHM_SHA1, ALGORITHM_SHA256, TOKEN_TYPE_HOTP

SECRETS = [b"Lab-seed-number-0101", b"Lab-seed-number-0102"]
HEX = [secret.hex() for secret in SECRETS]
BASE32 = [b32encode(secret).decode() for secret in SECRETS]
BASE64 = [b64encode(secret).decode() for secret in SECRETS]

RCDEVS = "# an inventory\n\nType, Reference, Description, Data\n"
RCDEVS_SETTINGS = "TokenType=VE9UUA==,TokenState=NQ==,OTPLength=OA==,TOTPTimeStep=NjA="


def read(path: Path, data: str | bytes, given: TokenDefaults | None = None) -> TokenFile:
    path.write_bytes(data.encode() if isinstance(data, str) else data)
    with SourceFile(path) as file:
        assert holds_tokens(file)
        return tokens_accepting(file, TokenMapping(defaults=given or TokenDefaults()))


def hotp(line: int, serial: str, counter: int = 0, hardware: bool | None = None) -> FoundToken:
    return FoundToken(line, SECRETS[0], "", serial, TOKEN_TYPE_HOTP, period_s=0, counter=counter, hardware=hardware)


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
        (f"serial,secret,drift (s)\n1,'{HEX[0]},-45\n", FoundToken(2, SECRETS[0], "", "1", drift_steps=-2)),
        # pskc2csv
        (
            f"serial,secret,algorithm,response_length\n1,{HEX[0]},urn:ietf:params:xml:ns:keyprov:pskc:hotp,6\n",
            hotp(2, "1"),
        ),
        (f"TokenSN,TokenKey,TokenDigits,TimeStep\n1,{HEX[0]},8,30\n", FoundToken(2, SECRETS[0], "", "1", digits=8)),
        (f"N° de série;Clé secrète;Intervalle\n1;{HEX[0]};60\n", FoundToken(2, SECRETS[0], "", "1", period_s=60)),
        (f"serial;seed;type;length\n1;{HEX[0]};time-based;8\n", FoundToken(2, SECRETS[0], "", "1", digits=8)),
        # YubiKeys
        (f"5083271,,0,{HEX[0]},,2024-03-12T08:41:07,\n", hotp(1, "5083271", hardware=True)),
        (
            f"LOGGING START,12.03.2024\nOATH-HOTP,12.03.2024 08:41,1,ubhe05083271,,{HEX[0]},,,0,0,0,6,0,0,0,0,0,0\n",
            hotp(2, "5083271", hardware=True),
        ),
    ],
)
def test_the_lists_of_makers_and_servers(tmp_path: Path, text: str, first: FoundToken) -> None:
    assert read(tmp_path / "list", text).found == [first]


def test_what_the_list_does_not_say_is_asked_or_given(tmp_path: Path) -> None:
    text = f"1,{HEX[0]}\n2,{HEX[1]}\n"
    silent = read(tmp_path / "list", text)
    assert silent.found == [FoundToken(1, SECRETS[0], "", "1"), FoundToken(2, SECRETS[1], "", "2")]
    assert [doubt for doubt in silent.notes if "--interval 60" in doubt]
    given = read(tmp_path / "list", text, TokenDefaults(interval="60", digits="8", algorithm="sha256"))
    assert given.found[0] == FoundToken(1, SECRETS[0], "", "1", algorithm=ALGORITHM_SHA256, digits=8, period_s=60)
    assert given.notes == []
    assert read(tmp_path / "list", text, TokenDefaults(type="hotp")).found[0] == hotp(1, "1")
    counters = f"1,{HEX[0]},45\n2,{HEX[1]},17\n"
    assert [type(each) for each in read(tmp_path / "list", counters).found] == [Problem, Problem], "or intervals?"
    assert read(tmp_path / "list", counters, TokenDefaults(type="hotp")).found[0] == hotp(1, "1", 45)
    assert getattr(read(tmp_path / "list", counters, TokenDefaults(type="totp")).found[0], "period_s", 0) == 45


def test_the_hash_function_for_long_secrets_is_asked_for(tmp_path: Path) -> None:
    text = f"1,{HEX[0]}ffffffffffffffffffffffff\n"
    (found,) = read(tmp_path / "list", text).found
    assert isinstance(found, Problem)
    assert "has 32 bytes, so it may be for SHA256" in found.what
    for name, function in (("sha1", ALGORITHM_SHA1), ("sha256", ALGORITHM_SHA256)):
        (found,) = read(tmp_path / "list", text, TokenDefaults(algorithm=name)).found
        assert getattr(found, "algorithm", None) == function
        (found,) = read(tmp_path / "list", f"{text.strip()},totp,6,60,{name}\n").found  # LinOTP
        assert getattr(found, "algorithm", None) == function


def test_secrets_that_could_be_two_are_refused(tmp_path: Path) -> None:
    text = "serial,secret\n1,2345672345672345672345672345abcd\n"
    with pytest.raises(FileRefused, match="hexadecimal digits or base32"):
        read(tmp_path / "list", text)
    (as_hex,), (as_base32,) = (
        read(tmp_path / "list", text, TokenDefaults(secrets=form)).found for form in ("hex", "base32")
    )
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
        ("T1,{0},tan,6\nT2,{1},totp,6\n", ["its type is TAN, not TOTP or HOTP", ""]),
        ("1,{0}\n2,{1},totp\n3,{2},hotp\n", ["its type is missing", "", ""]),
        ("1,{0},60\n2,{1}x,60\n3,{2},60\n", ["", "not valid hexadecimal", ""]),
        ("5,,0,{0},,x,\n6,vvgutbiedkvi,ab86c04de6a3,{1},,x,\n", ["", "generates no OATH codes"]),
    ],
)
def test_a_row_that_could_be_another_token_is_refused(tmp_path: Path, text: str, problems: list[str]) -> None:
    found = read(tmp_path / "list", text.format(*HEX, "ab" * 20)).found
    assert [isinstance(each, Problem) for each in found] == [bool(problem) for problem in problems]
    assert all(problem in getattr(each, "what", "") for each, problem in zip(found, problems, strict=True))


@pytest.mark.parametrize(
    ("line", "complaint"),
    [
        ("otpauth://totp/anna?secret={}\tanna", "other text follows the URI"),
        ("otpauth://totp/anna?secret={} anna", "other text follows the URI"),
        ("otpauth://totp/Acme:anna?secret={}&issuer=Acme ben", "%20 for a space"),
        ("otpauth://totp/anna?secret={},anna", "not valid base32"),
        ("otpauth://totp/anna?secret=AB+{}", "not valid base32"),
        ("otpauth://totp/anna?secret={}&secret={}", "a parameter twice"),
        ("otpauth://totp/anna?secret=3D{}", "the source of an email"),
        ("otpauth://totp/anna?secret={}=", "not valid base32"),
        ("otpauth://totp/anna?secret={}&encoder=steam", "unknown parameters (encoder)"),
        ("otpauth://totp/anna?secret={}&digits=six", "digits is not a number"),
        ("otpauth://totp/anna?secret={}&issuer=Corp?period=60", "inside another"),
        ("otpauth://totp/anna?secret={}&issuer=Corp%26digits%3D8", "inside another"),
        ("otpauth://totp/anna?secret={}&issuer=Corp\\u0026period=60", "inside another"),
        ("otpauth://totp/anna?secret={}&issuer=R&D", "write %26"),
        ("otpauth://totp/anna?secret={}&counter=120", "says totp, but has a counter"),
        ("otpauth://hotp/anna?secret={}&period=60", "says hotp, but has a period"),
        ("otpauth://totp/?secret={}", "no username"),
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
        read_tokens(file, TokenMapping())
    assert refused.value.advice


HEADER = ["upn", "serial number", "secret key", "time interval", "manufacturer", "model"]
ROWS = [["jürgen", "2600900000101", BASE32[0], "60", "M", "C"], ["anna", "2600900000102", BASE32[1], "30", "M", "C"]]


def saved(rows: list[list[str]], separator: str = ",", end: str = "\r\n") -> str:
    return "".join(separator.join(row) + end for row in rows)


TABLE = [HEADER, *ROWS]
VARIANTS = {
    "a byte-order mark": saved(TABLE).encode("utf-8-sig"),
    "UTF-16": saved(TABLE, "\t").encode("utf-16"),
    "semicolons": saved(TABLE, ";").encode(),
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
        ("1,{0},60\n2,{1},60\n3,{2}", ["", "", "truncated"]),
        ("1,{0},60\n2,{1} more,60\n", ["", "unlike others"]),
        ("1,{0},60\n2,{1}\tmore,60\n", ["", "not valid base32"]),
        # a letter that was typed as a digit doesn't make base64 of base32
        ("serial,secret\n1,{0}\n2,0{1}\n", ["", "not valid base32"]),
        # the first row is wrong, and the others say what the columns are
        ("N/A,{0},60\n2,{1},60\n", ["neither a user nor a serial number", ""]),
        ("serial,secret,counter\n1,{0},25\n2,{1},0\n", ["but no type", "but no type"]),
        ("serial,secret,digits\n1,{0},8\n2,{1},\n", ["", "its digits is missing"]),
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
    assert found.notes == ["line 3: the PINs of pam_oath are not imported"]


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
    assert read(tmp_path / "uris", lines[0]).notes == []
    doubt = read(tmp_path / "uris", "".join(lines)).notes[0]
    assert "to 2 services, such as Shop, VPN;" in doubt


@pytest.mark.parametrize(
    ("list_of_users", "user", "doubt"),
    [
        ("26009,anna\n26010,berta\n", "anna", ""),
        ("anna,26009\nberta,26010\n", "anna", ""),
        ("Name;Token\nanna;26009\nberta;26010\n", "anna", ""),
        ("serial,holder\n26009,anna\n26010,berta\n", "anna", ""),
        ("Name;Login;Seriennummer\nAnna B;anna;26009\nBerta T;berta;26010\n", "anna", 'not imported: "Name"'),
        (
            "serial,user,issued,returned\n26009,carl,1.2.2026,3.2.2026\n26009,anna,4.2.2026,\n26010,berta,,\n",
            "anna",
            "line 2: these tokens get no user",
        ),
        ("serial,user\n26010,berta\n26011,\n26009,anna", "anna", "the last line has no line break"),
    ],
)
def test_who_has_which(tmp_path: Path, list_of_users: str, user: str, doubt: str) -> None:
    (tmp_path / "who").write_text(list_of_users)
    with SourceFile(tmp_path / "who") as file:
        users = assignments_in(file)
    assert (user_of(users, "26009", ""), user_of(users, "26010", "")) == (user, "berta")
    assert doubt in "".join(users.notes)
    assert bool(doubt) is bool(users.notes)
    with pytest.raises(ValueError, match="swap the columns"):
        user_of(users, "Anna", "")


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


def test_who_has_handed_a_token_out_does_not_get_it(tmp_path: Path) -> None:
    text = f"serial,secret,interval,Uitgegeven door,Uitgegeven aan\n2608300100075,{HEX[0]},30,sven.berg,piet.tal\n"
    assert [each.user for each in read(tmp_path / "list", text).found] == ["piet.tal"]


@pytest.mark.parametrize("line", ["5,083,271\t{}\n", "5.083.271;{}\n", "5083271.0,,0.0,{},,2026-03-12T08:41:07,\n"])
def test_a_list_without_a_header_whose_numbers_a_spreadsheet_has_formatted(tmp_path: Path, line: str) -> None:
    assert [(each.serial, each.counter) for each in read(tmp_path / "list", line.format(HEX[0])).found] == [
        ("5083271", 0)
    ]


@pytest.mark.parametrize("serial", ["2.600135004010E+12", "2,600135004010E+12", "2.600135004010000000e+12"])
def test_a_serial_number_with_an_exponent_is_read_if_it_has_all_digits(tmp_path: Path, serial: str) -> None:
    found = read(tmp_path / "list", f"{serial};{HEX[0]};60\n").found
    assert found == [FoundToken(1, SECRETS[0], "", "2600135004010", period_s=60)]


@pytest.mark.long
def test_the_columns_of_a_list_without_a_header_may_be_in_any_order(tmp_path: Path) -> None:
    rows = [("OATH0101", HEX[0], "HOTP", "6", "189"), ("OATH0102", HEX[1], "HOTP", "6", "54")]
    meant = [hotp(1, "OATH0101", 189), replace(hotp(2, "OATH0102", 54), secret=SECRETS[1])]
    for order in {*permutations(range(5))} - {(0, 4, 1, 2, 3), (4, 0, 1, 2, 3)}:  # privacyIDEA's, with a user first
        text = "".join(",".join(row[place] for place in order) + "\n" for row in rows)
        assert read(tmp_path / "list", text).found == meant, order


def test_columns_without_a_header_that_fit_two_orders_are_refused(tmp_path: Path) -> None:
    (tmp_path / "list").write_text(f"{HEX[0]},hotp,1018900,5010100\n{HEX[1]},hotp,1005400,5010200\n")
    with SourceFile(tmp_path / "list") as file, pytest.raises(FileRefused, match="no header"):
        read_tokens(file, TokenMapping())


def test_the_numbers_of_rows_are_no_counters(tmp_path: Path) -> None:
    found = read(tmp_path / "list", f"1,26009001,{HEX[0]}\n2,26009002,{HEX[1]}\n", TokenDefaults(type="hotp")).found
    assert found == [hotp(1, "26009001"), replace(hotp(2, "26009002"), secret=SECRETS[1])]


def test_columns_beside_uris_complete_them(tmp_path: Path) -> None:
    rows = (
        f"anna,60,,otpauth://totp/a?secret={BASE32[0]}",
        f"ben,,120,otpauth://hotp/b?secret={BASE32[1]}&counter=1",
        f"carl,60,,otpauth://totp/c?secret={BASE32[0]}&period=30",
    )
    anna, ben, carl = read(tmp_path / "list", "\n".join(("user,interval,counter,uri", *rows, ""))).found
    assert (anna.period_s, ben.counter) == (60, 120)
    assert "its URI gives interval 30" in carl.what


@pytest.mark.parametrize("line", ["otpauth://totp/u{0}?secret={1}", "2600{0},{1},30"])
def test_a_secret_that_was_cut_to_another_usual_length_is_asked_about(tmp_path: Path, line: str) -> None:
    secrets = (BASE32[0], b32encode(b"Another-seed-0103").decode()[:26], BASE32[1])
    text = "".join(f"{line.format(*each)}\n" for each in enumerate(secrets))
    (question,) = read(tmp_path / "list", text).warnings
    assert question.startswith("line 2: these secrets are shorter")


@pytest.mark.parametrize(
    ("text", "user", "serial"),
    [
        ("1,26001,{0},60,PO-4471,\n", "", "26001"),
        ("serial,secret,interval,user\n26001,{0},60000,(unassigned)\n", "", "26001"),
        ("user,url\nanna,otpauth://totp/TOTP0041A401?secret={2}&period=60\n", "anna", "TOTP0041A401"),
        ("user,interval,totp\nanna,60,{2}\nben,60,otpauth://totp/ben?secret={3}\n", "anna", ""),
    ],
)
def test_further_forms_of_lists(tmp_path: Path, text: str, user: str, serial: str) -> None:
    first = read(tmp_path / "list", text.format(*HEX, *BASE32)).found[0]
    assert first == FoundToken(first.line, SECRETS[0], user, serial, period_s=60)


def test_no_part_of_a_secret_is_named_as_a_parameter(tmp_path: Path) -> None:
    (found,) = read(tmp_path / "list", f"otpauth://totp/anna?secret={BASE32[0]}&YSDPEHPK====\n").found
    assert "ysdp" not in found.what.lower()


def test_uris_in_a_workbook(tmp_path: Path) -> None:
    book = Workbook()
    for row in (("user", "uri", "interval"), ("anna", f"otpauth://totp/a?secret={BASE32[0]}", 60)):
        book.active.append(row)
    book.save(data := io.BytesIO())
    assert read(tmp_path / "box.xlsx", data.getvalue()).found == [FoundToken(2, SECRETS[0], "anna", period_s=60)]


def test_settings_that_keys_share_are_not_left_out(tmp_path: Path) -> None:
    with pytest.raises(FileRefused, match="KeyProperties"):
        read(tmp_path / "keys", '<KeyContainer Version="1.0"><KeyProperties/></KeyContainer>')


def test_users_below_unknown_headings_are_no_tokens(tmp_path: Path) -> None:
    (tmp_path / "list").write_text("Kürzel;Status\ni07;Ruhend - Elternzeit\n")
    with SourceFile(tmp_path / "list") as file:
        assert not holds_tokens(file)


@pytest.mark.parametrize(
    ("counters", "taken", "is_asked"),
    [((47, 53, 12345), (47, 53, 12345), False), ((53, 57), (5, 9), True), ((48, 48), (0, 0), False)],
)
def test_encrypted_counters_whose_bytes_look_like_digits(
    tmp_path: Path, counters: tuple[int, ...], taken: tuple[int, ...], is_asked: bool
) -> None:
    """The bytes 48 and 53 are also how other programs write the counters 0 and 5."""
    container = PSKC()
    for number, counter in enumerate(counters):
        container.add_key(serial=f"A{number}", secret=bytes([200 + number]) * 20, algorithm="hotp", counter=counter)
    container.encryption.setup_preshared_key(key=bytes(16), fields=["secret", "counter"])
    container.write(str(tmp_path / "keys"))
    with SourceFile(tmp_path / "keys") as file:
        found = read_tokens(file, TokenMapping(key=bytes(16)))
    assert tuple(each.counter for each in found.found) == taken
    assert ("may be higher" in "".join(found.warnings)) is is_asked


def test_a_row_without_any_digit_is_no_remark(tmp_path: Path) -> None:
    assert BASE32[0].isalpha()
    assert read(tmp_path / "list", f"user,secret\nanna,{BASE32[0]}\n").found == [FoundToken(2, SECRETS[0], "anna")]


def test_secrets_that_are_the_keys_themselves(tmp_path: Path) -> None:
    for key in ("NoNh0dHtGqGHt7ig3dA8", "NoNhadHtGqGHt7ig3dAb"):  # the second one is valid base32, too
        text = f"user,secret\nanna,{key}\n"
        with pytest.raises(FileRefused, match="--secrets text"):
            read(tmp_path / "list", text)
        (token,) = read(tmp_path / "list", text, TokenDefaults(secrets="text")).found
        assert isinstance(token, FoundToken)
        assert token.secret == key.encode()


def test_secrets_as_keycloaks_database_has_them(tmp_path: Path) -> None:
    (token,) = read(tmp_path / "list", 'user;secret\nanna;{"value":"NoNh0dHtGqGHt7ig3dA8"}\n').found
    assert isinstance(token, FoundToken)
    assert token.secret == b"NoNh0dHtGqGHt7ig3dA8"


@pytest.mark.parametrize(
    ("heading", "counter"),
    [("counter (hex)", 288), ("last counter (hex)", 289), ("counter (decimal)", 120), ("counter", None)],
)
def test_a_counter_of_eight_bytes(tmp_path: Path, heading: str, counter: int | None) -> None:
    (token,) = read(tmp_path / "list", f"serial,secret,type,{heading}\n1,{HEX[0]},hotp,0000000000000120\n").found
    assert (token.counter if isinstance(token, FoundToken) else None) == counter


def test_no_row_of_a_password_manager_is_taken_for_the_header(tmp_path: Path) -> None:
    rows = "".join(f"login,{name},hunter2,otpauth://totp/{name}?secret={name[0] * 32}\n" for name in ("Anna", "Ben"))
    found = read(tmp_path / "list", f"type,login_username,login_password,login_totp\n{rows}")
    assert [each.user for each in found.found if isinstance(each, FoundToken)] == ["Anna", "Ben"]
    assert "hunter2" not in "".join(found.notes + found.warnings)


def test_passwords_beside_tokens_are_not_quoted(tmp_path: Path) -> None:
    rows = "".join(f"{number},{seed},{'changeme' if number else 'hunter'}\n" for number, seed in enumerate(HEX))
    found = read(tmp_path / "list", f"serial,secret,Password\n{rows}")
    assert "hunter" not in "".join(found.notes + found.warnings)


@pytest.mark.parametrize(
    ("header", "page"),
    [
        ("N° de série;Clé secrète;Période", "cp1252"),
        ("Серийный номер;Секретный ключ;№", "cp1251"),
        ("序列号;密钥;时间间隔", "gbk"),
    ],
)
def test_headings_in_a_named_encoding(tmp_path: Path, header: str, page: str) -> None:
    (tmp_path / "list").write_text(f"{header}\n7001;{HEX[0]};60\n", encoding=page)
    with SourceFile(tmp_path / "list", page) as file:
        assert [each.serial for each in read_tokens(file, TokenMapping(ignore_columns=True)).found] == ["7001"]


def test_users_with_keys_of_doors_are_no_tokens(tmp_path: Path) -> None:
    (tmp_path / "people").write_text("user;phone;Clé\nanna;+493012345678;D 17\n")
    with SourceFile(tmp_path / "people") as file:
        assert not holds_tokens(file)


def test_no_message_quotes_a_secret(tmp_path: Path) -> None:
    (tmp_path / "list").write_text(f"serial,1,2\nseed,{HEX[0]},{HEX[1]}\n")
    with SourceFile(tmp_path / "list") as file, pytest.raises(FileRefused, match="no column for secret") as refused:
        read_tokens(file, TokenMapping())
    assert HEX[0][:8] not in str(refused.value)
