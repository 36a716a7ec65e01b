"""Files of tokens that are no plain tables: options hold for them too, and so do their remarks."""

import re
from base64 import b32encode, b64encode
from pathlib import Path

import pytest

from connectors.imports.errors import FileRefused, Problem
from connectors.imports.tables.source import SourceFile
from connectors.imports.tokens.model import FoundToken, TokenDefaults, TokenFile, TokenMapping, settings_of
from connectors.imports.tokens.reading import read_tokens

SECRET = bytes(range(200, 220))
HEX, BASE64 = SECRET.hex(), b64encode(SECRET).decode()
URI = "otpauth://totp/anna?secret=GEZDGNBVGY3TQOJQGEZDGNBVGY3TQOJQ"
PSKC = f"""<?xml version="1.0" encoding="UTF-8"?>
<KeyContainer Version="1.0"><KeyPackage><DeviceInfo><SerialNo>7001</SerialNo></DeviceInfo>
<Key Id="1" Algorithm="urn:ietf:params:xml:ns:keyprov:pskc:totp"><UserId>jörg</UserId><FriendlyName>blue</FriendlyName>
<Data><Secret><PlainValue>{BASE64}</PlainValue></Secret></Data></Key></KeyPackage></KeyContainer>
"""
SAFENET = f'<Tokens><Token serial="7001"><ProductName>PASS</ProductName><Seed>{HEX}</Seed></Token></Tokens>'
INVENTORY = f'Reference,DN,Data,Status\n7001,"cn=anna,o=Root","TokenType=VE9UUA==,TokenKey={BASE64}",Valid\n'
LDIF = f"dn: ipatokenUniqueID=7001\nobjectClass: ipatokentotp\nipatokenUniqueID: 7001\nipatokenOTPkey:: {BASE64}\n"


def read(path: Path, text: str | bytes, given: TokenDefaults | None = None) -> TokenFile:
    (path / "file").write_bytes(text.encode() if isinstance(text, str) else text)
    with SourceFile(path / "file") as file:
        return read_tokens(file, TokenMapping(defaults=given or TokenDefaults()))


def only(found: TokenFile) -> FoundToken:
    (token,) = found.found
    assert isinstance(token, FoundToken), token
    return token


@pytest.mark.parametrize("text", [PSKC, SAFENET, INVENTORY, f"{URI}\n", f"7001,{HEX}\n"])
def test_options_say_what_a_file_does_not(tmp_path: Path, text: str) -> None:
    token = only(read(tmp_path, text, TokenDefaults("totp", "60", "8", "SHA256")))
    assert settings_of(token) == {"type": "totp", "interval": "60", "digits": "8", "algorithm": "SHA256"}


@pytest.mark.parametrize("text", [LDIF, f"{URI}&digits=6\n", f"HOTP/E/6 anna - {HEX}\n"])
def test_an_option_without_effect_is_named(tmp_path: Path, text: str) -> None:
    found = read(tmp_path, text, TokenDefaults(digits="8"))
    assert only(found).digits == 6
    assert "line 1: the file gives digits 6, so --digits does not apply to these tokens" in found.notes


def test_the_last_code_of_pam_oath_says_its_length(tmp_path: Path) -> None:
    assert only(read(tmp_path, f"HOTP anna - {HEX} 5 86756691 2026-12-20T08:01:12L\n")).digits == 8
    assert only(read(tmp_path, f"HOTP anna - {HEX}\n", TokenDefaults(digits="8"))).digits == 8


@pytest.mark.parametrize(
    "text",
    [
        PSKC.replace("blue", "LOST 2026-03"),
        INVENTORY.replace("Valid", "Lost"),
        f"{LDIF}description: lost phone, do not use\n",
        f"{LDIF}ipatokenNotBefore: 29990101000000Z\n",
        f"{URI}&codeDisplay=%7B%22trashed%22%3Atrue%7D\n",
        f"# stolen in May\n{URI}\n",
        f"# defective\nHOTP anna - {HEX}\n",
        f"HOTP anna - {HEX} # verloren\n",
    ],
)
def test_tokens_that_nobody_should_use_are_refused(tmp_path: Path, text: str) -> None:
    assert [isinstance(each, Problem) for each in read(tmp_path, text).found] == [True]


def test_a_search_that_was_cut_short_is_refused(tmp_path: Path) -> None:
    for result, kinds in (("0 Success", [FoundToken]), ("4 Size limit exceeded", [FoundToken, Problem])):
        assert [type(each) for each in read(tmp_path, f"{LDIF}\nsearch: 2\nresult: {result}\n").found] == kinds


@pytest.mark.parametrize(
    "data",
    [
        PSKC.encode("utf-16"),
        PSKC.replace("UTF-8", "UTF-16").encode("utf-8-sig"),
        f"\n  {PSKC}".encode(),
        PSKC.replace(PSKC.partition("\n")[0], "This XML file is shown without a style.").encode(),
    ],
)
def test_xml_that_was_saved_again(tmp_path: Path, data: bytes) -> None:
    token = only(read(tmp_path, data))
    assert (token.user, token.secret) == ("jörg", SECRET)


def test_a_long_secret_without_an_algorithm_is_asked_about(tmp_path: Path) -> None:
    text = PSKC.replace(BASE64, b64encode(bytes(range(200, 232))).decode())
    assert "use --algorithm" in read(tmp_path, text).warnings[0]
    assert not read(tmp_path, text, TokenDefaults(algorithm="SHA1")).warnings


def test_the_export_of_privacyidea(tmp_path: Path) -> None:
    values = {"Time": 0, "TimeInterval": 30, "Counter": 50_000_000, "TimeDrift": -61.5}
    data = "".join(f"<{name}><PlainValue>{value}</PlainValue></{name}>" for name, value in values.items())
    suite = '<AlgorithmParameters><Suite hashalgo="sha256"></Suite></AlgorithmParameters>'
    text = PSKC.partition("\n")[2].replace("<Data>", f"{suite}<Data>{data}")
    token = only(read(tmp_path, re.sub("<[^>]*>", lambda tag: tag[0].lower(), text)))
    assert (token.secret, settings_of(token)["algorithm"]) == (SECRET, "SHA256")
    assert (token.last_step, token.drift_steps) == (50_000_000, -2)


def test_the_pin_of_a_device_is_no_token(tmp_path: Path) -> None:
    package = PSKC[PSKC.index("<KeyPackage>") : PSKC.index("</KeyContainer>")]
    assert only(read(tmp_path, PSKC.replace(package, package + package.replace(":totp", ":pin")))).serial == "7001"


@pytest.mark.parametrize(
    ("text", "serial", "counter"),
    [
        (f"OATH-HOTP,12/21/2026 9:14 AM,1,ubhecgcjeecb,,{HEX},,,0,1,0,6,32,0,0,0,0,0\n", "5083301", 32),
        (f"OATH-HOTP,12/21/2026 9:14 AM,1,9100381,,{HEX},,,0,1,0,6,0,0,0,0,0,0\n", "9100381", 0),
        (f"9100381,,16,{HEX},000000000000,2026-12-21T09:14:07,\n", "9100381", 16),
        (f"serial,key,type,otplen\nLSAE01,{HEX},hmac,6\n", "LSAE01", 0),
        (f"anna, OATH01, {HEX}, hotp, 6\n", "OATH01", 0),
    ],
)
def test_counters_of_yubico_linotp_and_privacyidea(tmp_path: Path, text: str, serial: str, counter: int) -> None:
    token = only(read(tmp_path, text))
    assert (settings_of(token)["type"], token.serial, token.counter) == ("hotp", serial, counter)


def test_keys_of_yubico_otp_are_called_so(tmp_path: Path) -> None:
    with pytest.raises(FileRefused, match="Yubico OTP"):
        read(tmp_path, f"17440661,fd9b3e513d26,{HEX[:32]}\n")


def test_a_type_with_more_in_its_cell(tmp_path: Path) -> None:
    token = only(read(tmp_path, f"serial,secret,algorithm\n1,{HEX},TOTP-SHA256\n"))
    assert (settings_of(token)["type"], settings_of(token)["algorithm"]) == ("totp", "SHA256")
    for kind, is_token in (("Key fob", True), ("RSA SecurID", False)):
        text = f"serial,secret,type\n1,{HEX},{kind}\n"
        assert isinstance(read(tmp_path, text).found[0], Problem)
        assert isinstance(read(tmp_path, text, TokenDefaults(type="totp")).found[0], FoundToken) == is_token


def test_what_a_scanner_writes_before_a_uri(tmp_path: Path) -> None:
    assert only(read(tmp_path, f"QR-Code:{URI}\n")).user == "anna"


def test_a_list_without_a_header_may_lack_its_last_line_end(tmp_path: Path) -> None:
    first = f"7001,{'c8' * 20}"
    assert [type(each) for each in read(tmp_path, f"{first}\n7002,{HEX}").found] == [FoundToken, FoundToken]
    for cut in (f"{first},60\n7002,{HEX}", f"{first}\n7002,{HEX[:32]}"):
        assert [type(each) for each in read(tmp_path, cut).found] == [FoundToken, Problem]


def test_a_missing_counter_is_named(tmp_path: Path) -> None:
    for counter, notes in (("", 1), (",0", 0)):
        doubts = read(tmp_path, f"7001,{HEX},hotp,6{counter}\n").notes
        assert len([doubt for doubt in doubts if doubt.startswith("line 1: no counter is given")]) == notes


@pytest.mark.parametrize("cell", ["60 seg", "60秒", "1 min"])
def test_an_interval_with_its_unit(tmp_path: Path, cell: str) -> None:
    assert only(read(tmp_path, f"serial,secret,interval\n1,{HEX},{cell}\n")).period_s == 60


def test_the_algorithm_of_long_secrets_is_not_that_of_short_ones(tmp_path: Path) -> None:
    found = read(tmp_path, f"1,{HEX},hotp\n2,{'c8' * 32},hotp\n", TokenDefaults(algorithm="SHA256"))
    assert [settings_of(each)["algorithm"] for each in found.found if isinstance(each, FoundToken)] == [
        "SHA1",
        "SHA256",
    ]
    assert [doubt for doubt in found.notes if doubt.startswith("line 1: ") and "--algorithm" in doubt]


def test_a_seed_in_two_forms(tmp_path: Path) -> None:
    text = f"serial,Seed (hex),Seed (base32)\n1,{HEX},{b32encode(SECRET).decode()}\n"
    found = read(tmp_path, text)
    assert only(found).secret == SECRET
    assert b32encode(SECRET).decode()[:8] not in "".join(found.notes + found.warnings)
    with pytest.raises(FileRefused, match="2 columns for secret"):
        read(tmp_path, text.replace(HEX, "c8" * 20))


def test_uris_without_a_last_line_end(tmp_path: Path) -> None:
    for end, kind in (("&issuer=Example", FoundToken), ("", Problem)):
        assert type(read(tmp_path, f"{URI}\n{URI[:-16].replace('anna', 'ben')}{end}").found[1]) is kind


def test_a_list_with_secrets_in_two_forms(tmp_path: Path) -> None:
    text = f"serial,secret\n1,{'c8' * 20}\n2,{'c9' * 20}\n3,{b32encode(SECRET).decode()}\n"
    last = read(tmp_path, text).found[2]
    assert isinstance(last, Problem)
    assert last.what.endswith("--secrets base32")
    assert read(tmp_path, text, TokenDefaults(secrets="base32")).found[2] == FoundToken(4, SECRET, serial="3")
