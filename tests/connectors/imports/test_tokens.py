"""Key containers, malicious files, and the import of tokens. `test_token_lists` has the other formats."""

import io
import re
from base64 import b64encode
from collections.abc import Iterator, Sequence
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest
from pskc import PSKC

from connectors.imports.errors import FileRefused, Problem
from connectors.imports.plan import Outcome, Report
from connectors.imports.tables.source import SourceFile
from connectors.imports.tokens.assignments import Assignments, assignments_in
from connectors.imports.tokens.formats import pskc as pskc_format
from connectors.imports.tokens.formats.xml_text import DEPTH_MAX
from connectors.imports.tokens.import_run import TokenImport
from connectors.imports.tokens.model import FoundToken, TokenDefaults, TokenFile, TokenMapping
from connectors.imports.tokens.reading import read_tokens
from tests.connectors.imports.fake_tokens import BASE32, SECRET, Cluster, container
from tests.support.imports.reading_files import checked
from watchword.errors import WatchwordError
from watchword.text_files import text_of
from watchword.token_calls import StoredToken
from watchword.v1.administration_pb2 import (
    ALGORITHM_SHA1,
    ALGORITHM_SHA256,
    TOKEN_TYPE_HOTP,
    TOKEN_TYPE_TOTP,
    AddTokenRequest,
    Token,
)

# RFC 6030, section 6.2 (figure 7): the password is "qwerty".
FIGURE_7 = b"""<?xml version="1.0" encoding="UTF-8"?>
<pskc:KeyContainer xmlns:pskc="urn:ietf:params:xml:ns:keyprov:pskc" xmlns:xenc11="http://www.w3.org/2009/xmlenc11#"
 xmlns:pkcs5="http://www.rsasecurity.com/rsalabs/pkcs/schemas/pkcs-5v2-0#" xmlns:xenc="http://www.w3.org/2001/04/xmlenc#"
 Version="1.0">
 <pskc:EncryptionKey><xenc11:DerivedKey>
  <xenc11:KeyDerivationMethod Algorithm="http://www.rsasecurity.com/rsalabs/pkcs/schemas/pkcs-5v2-0#pbkdf2">
   <pkcs5:PBKDF2-params><Salt><Specified>Ej7/PEpyEpw=</Specified></Salt><IterationCount>1000</IterationCount>
    <KeyLength>16</KeyLength><PRF/></pkcs5:PBKDF2-params>
  </xenc11:KeyDerivationMethod>
  <xenc:ReferenceList><xenc:DataReference URI="#ED"/></xenc:ReferenceList>
  <xenc11:MasterKeyName>My Password 1</xenc11:MasterKeyName>
 </xenc11:DerivedKey></pskc:EncryptionKey>
 <pskc:MACMethod Algorithm="http://www.w3.org/2000/09/xmldsig#hmac-sha1"><pskc:MACKey>
  <xenc:EncryptionMethod Algorithm="http://www.w3.org/2001/04/xmlenc#aes128-cbc"/>
  <xenc:CipherData><xenc:CipherValue>2GTTnLwM3I4e5IO5FkufoOEiOhNj91fhKRQBtBJYluUDsPOLTfUvoU2dStyOwYZx</xenc:CipherValue>
  </xenc:CipherData></pskc:MACKey></pskc:MACMethod>
 <pskc:KeyPackage>
  <pskc:DeviceInfo><pskc:Manufacturer>TokenVendorAcme</pskc:Manufacturer><pskc:SerialNo>987654321</pskc:SerialNo>
  </pskc:DeviceInfo>
  <pskc:CryptoModuleInfo><pskc:Id>CM_ID_001</pskc:Id></pskc:CryptoModuleInfo>
  <pskc:Key Id="123456" Algorithm="urn:ietf:params:xml:ns:keyprov:pskc:hotp">
   <pskc:Issuer>Example-Issuer</pskc:Issuer>
   <pskc:AlgorithmParameters><pskc:ResponseFormat Length="8" Encoding="DECIMAL"/></pskc:AlgorithmParameters>
   <pskc:Data><pskc:Secret><pskc:EncryptedValue Id="ED">
    <xenc:EncryptionMethod Algorithm="http://www.w3.org/2001/04/xmlenc#aes128-cbc"/>
    <xenc:CipherData><xenc:CipherValue>oTvo+S22nsmS2Z/RtcoF8Hfh+jzMe0RkiafpoDpnoZTjPYZu6V+A4aEn032yCr4f
    </xenc:CipherValue></xenc:CipherData></pskc:EncryptedValue>
    <pskc:ValueMAC>LP6xMvjtypbfT9PdkJhBZ+D6O4w=</pskc:ValueMAC></pskc:Secret></pskc:Data>
  </pskc:Key>
 </pskc:KeyPackage>
</pskc:KeyContainer>"""


def tokens_in_container(data: bytes, **keys: Any) -> Iterator[FoundToken | Problem]:
    return pskc_format.tokens_in_container(text_of(data), **keys)


def written(path: Path, data: str | bytes) -> SourceFile:
    path.write_bytes(data.encode() if isinstance(data, str) else data)
    return SourceFile(path)


TOTP_60 = FoundToken(1, SECRET, "anna", "4711", TOKEN_TYPE_TOTP, ALGORITHM_SHA256, 8, 60, hardware=True)


def test_the_example_container_of_the_rfc() -> None:
    (token,) = tokens_in_container(FIGURE_7, password="qwerty")
    assert token == FoundToken(1, SECRET, "", "987654321", TOKEN_TYPE_HOTP, digits=8, period_s=0, hardware=True)
    (wrong,) = tokens_in_container(FIGURE_7, password="qwertz")
    assert isinstance(wrong, Problem)
    (changed,) = tokens_in_container(FIGURE_7.replace(b"LP6x", b"LP6y"), password="qwerty")
    assert isinstance(changed, Problem), "the wrong MAC was accepted"


@pytest.mark.parametrize("key", [None, bytes(range(16))])
def test_containers_without_encryption_and_with_a_pre_shared_key(key: bytes | None) -> None:
    assert list(tokens_in_container(container(key=key), key=key)) == [TOTP_60]
    for each in (container(key=key), container(password="qwerty")):
        assert list(tokens_in_container(each, key=key, password="qwerty")) == [TOTP_60], (
            "a drop folder's configuration can have both"
        )


def test_what_makers_leave_out_or_write_in_their_own_way(tmp_path: Path) -> None:
    in_hex = container().replace(b64encode(SECRET), SECRET.hex().encode())
    assert list(tokens_in_container(in_hex)) == [TOTP_60], "as base64, it would be another secret"
    named = container().replace(b"UID=anna,", b"CN=Berg\\, Anna,")
    assert list(tokens_in_container(named)) == [replace(TOTP_60, user="Berg, Anna")]
    without = re.sub(rb"<(\w*:?)TimeInterval>.*</\1TimeInterval>", b"", container(), flags=re.DOTALL)
    with written(tmp_path / "tokens.xml", without) as file:
        silent = read_tokens(file, TokenMapping())
        given = read_tokens(file, TokenMapping(defaults=TokenDefaults(interval="60")))
    assert silent.found == [replace(TOTP_60, period_s=30)]
    assert "--interval 60" in silent.notes[0]
    assert (given.found, given.notes) == ([TOTP_60], [])


ENTITIES = b'<!DOCTYPE x [<!ENTITY a "aaaaaaaaaa"><!ENTITY b "&a;&a;&a;&a;&a;&a;&a;&a;">]>'
FROM_ELSEWHERE = b'<!DOCTYPE x [<!ENTITY a SYSTEM "file:///etc/passwd">]>'


@pytest.mark.parametrize(
    ("data", "complaint"),
    [
        (ENTITIES + b"<x>&b;</x>", "declares a document type"),
        (FROM_ELSEWHERE + b"<x>&a;</x>", "declares a document type"),
        ((ENTITIES + b"<x>&b;</x>").decode().encode("utf-16"), "declares a document type"),
        (b"<x>" * (DEPTH_MAX + 1), "nested too deeply"),
        (b"<x></y>", "is not valid XML"),
        (b"<x>", "ends before its XML does"),
        (container() * 2, "its own file"),
        (b"<x/>", "not a valid PSKC"),
        (container(password="qwerty"), "the file is encrypted"),
        (FIGURE_7.replace(b">1000<", b">2000000000<"), "more than 10,000,000 PBKDF2 iterations"),
        (FIGURE_7.replace(b">16<", b">2000000000<"), "more than 10,000,000 PBKDF2 iterations"),
        (FIGURE_7.replace(b"pskc:ValueMAC", b"pskc:Other"), "have no MAC"),
    ],
)
def test_xml_that_would_do_more_than_say_something_is_refused(data: bytes, complaint: str) -> None:
    password = "" if "encrypted" in complaint else "qwerty"
    with pytest.raises(FileRefused, match=complaint):
        list(tokens_in_container(data, password=password))


def changed(old: str, new: str) -> FoundToken | Problem:
    """The token of `container` after a change of its XML."""
    data = container().decode()
    assert old in data
    (token,) = tokens_in_container(data.replace(old, new).encode())
    return token


ALGORITHM = "urn:ietf:params:xml:ns:keyprov:pskc:totp"
POLICY = "<pskc:Policy>{}</pskc:Policy></pskc:Key>"


@pytest.mark.parametrize(
    ("policy", "problem"),
    [
        ("<pskc:ExpiryDate>2015-01-01T00:00:00Z</pskc:ExpiryDate>", "expired on 2015-01-01"),
        ("<pskc:StartDate>2999-01-01T00:00:00</pskc:StartDate>", "not valid until 2999-01-01"),
        ("<pskc:KeyUsage>Encrypt</pskc:KeyUsage><pskc:KeyUsage>CR</pskc:KeyUsage>", "used for Encrypt, CR only"),
        ("<pskc:NumberOfTransactions>5</pskc:NumberOfTransactions>", "5 times only"),
        ('<pskc:PINPolicy PINUsageMode="Append"/>', "the token's own PIN"),
        ("<pskc:Weekdays>1</pskc:Weekdays>", "conditions of use"),
        ("<pskc:KeyUsage>OTP</pskc:KeyUsage><pskc:ExpiryDate>2999-01-01T00:00:00Z</pskc:ExpiryDate>", ""),
        ('<pskc:PINPolicy PINUsageMode="Local"/>', ""),
    ],
)
def test_a_key_is_used_only_as_its_policy_allows(policy: str, problem: str) -> None:
    """RFC 6030, section 5."""
    found = changed("</pskc:Key>", POLICY.format(policy))
    assert problem in found.what if isinstance(found, Problem) else (found, problem) == (TOTP_60, "")


@pytest.mark.parametrize("text", [SECRET.hex(), SECRET.hex().upper(), BASE32, b64encode(BASE32.encode()).decode()])
def test_secrets_that_are_not_in_base64(text: str) -> None:
    assert changed(b64encode(SECRET).decode(), text) == TOTP_60


def test_a_device_may_have_expired() -> None:
    found = changed("</pskc:DeviceInfo>", "<pskc:ExpiryDate>2015-01-01T00:00:00Z</pskc:ExpiryDate></pskc:DeviceInfo>")
    assert isinstance(found, Problem)
    assert "expired on 2015-01-01" in found.what


def test_containers_of_drafts_and_devices_that_do_more() -> None:
    assert changed(ALGORITHM, "urn:ietf:params:xml:ns:keyprov:pskc#totp") == TOTP_60
    assert changed(ALGORITHM, "http://www.openauthentication.org/OATH/2006/10/PSKC#TOTP") == TOTP_60
    check = changed('Length="8"', 'Length="8" CheckDigits="true"')
    assert isinstance(check, Problem)
    assert "check digit" in check.what
    assert changed('Length="8"', 'Length="20"') == TOTP_60, "a YubiKey's identifier has 12 characters"
    drifted = "<pskc:TimeDrift><pskc:PlainValue>-3</pskc:PlainValue></pskc:TimeDrift></pskc:Data>"
    assert changed("</pskc:Data>", drifted) == replace(TOTP_60, drift_steps=-3)
    used = "<pskc:Time><pskc:PlainValue>20000000</pskc:PlainValue></pskc:Time></pskc:Data>"
    assert changed("</pskc:Data>", used) == replace(TOTP_60, last_step=20_000_000)


def test_the_keys_of_one_device_have_numbers_of_their_own() -> None:
    document = PSKC()
    for module in ("1", "2"):
        document.add_key(serial="4711", crypto_module=module, secret=SECRET + module.encode(), algorithm=ALGORITHM)
    written = io.BytesIO()
    document.write(written)
    found = list(tokens_in_container(written.getvalue()))
    assert [each.serial for each in found if isinstance(each, FoundToken)] == ["4711-1", "4711-2"]


@pytest.mark.parametrize("encoding", ["gbk", "cp932", "cp1251"])
def test_xml_in_another_encoding_needs_its_name(encoding: str) -> None:
    """An editor that saves the file again leaves its declaration, so that may be wrong."""
    xml = container().decode().replace("UTF-8", encoding).replace("UID=anna", "UID=анна")
    with SourceFile(Path("xml"), data=xml.encode(encoding)) as file, pytest.raises(FileRefused, match="--encoding"):
        read_tokens(file, TokenMapping())
    for codec, named in ((encoding, encoding), ("utf-8", ""), ("utf-16", "")):
        with SourceFile(Path("xml"), named, xml.encode(codec)) as file:
            assert read_tokens(file, TokenMapping()).found == [replace(TOTP_60, user="анна")]


def test_safenets_xml(tmp_path: Path) -> None:
    seed = f"<Seed>{SECRET.hex()}</Seed><MovingFactor>7</MovingFactor>"
    xml = "<Tokens>{}</Tokens>".format(
        "".join(
            f"<Token serial='{serial}'><Applications>{seed * count}</Applications></Token>"
            for serial, count in (("A1", 1), ("A2", 2))
        )
    )
    with written(tmp_path / "xml", xml) as file:
        first, second = read_tokens(file, TokenMapping()).found
    assert first == FoundToken(1, SECRET, "", "A1", TOKEN_TYPE_HOTP, period_s=0, counter=7, hardware=True)
    assert isinstance(second, Problem)
    with pytest.raises(FileRefused, match="RSA SecurID"):
        list(tokens_in_container(b"<TKNBatch/>"))


def test_a_secret_is_in_no_error_and_in_no_representation(tmp_path: Path) -> None:
    assert BASE32 not in repr(TOTP_60)
    assert str(SECRET) not in repr(TOTP_60)
    with written(tmp_path / "a", f"{BASE32},x\n") as file, pytest.raises(FileRefused) as raised:
        read_tokens(file, TokenMapping())
    assert BASE32 not in str(raised.value)


def test_tokens_are_assigned_to_users(tmp_path: Path) -> None:
    with written(tmp_path / "users.csv", "4711,anna\n4712,berta\n0815,carl\n") as file:
        users = assignments_in(file)
    found = checked(FoundToken(1, SECRET, "", "4712"), users)
    assert isinstance(found, FoundToken)
    assert found.user == "berta"
    kept = checked(FoundToken(1, SECRET, "", "1"), users)
    assert kept == FoundToken(1, SECRET, "", "1"), "kept for later"
    zeros = checked(FoundToken(1, SECRET, "", "815"), users)
    assert isinstance(zeros, Problem)
    assert "other leading zeros" in zeros.what
    short = checked(FoundToken(9, b"1234", "", "", digits=7, period_s=1), users)
    assert isinstance(short, Problem)
    assert all(word in short.what for word in ("digits", "is 1 s", "4 bytes", "neither a user"))


@pytest.mark.parametrize(
    ("text", "complaint"),
    [
        ("4711,anna\n4712\n4713,berta", "line 2: this is not SERIAL,USER"),
        ("2.30813E+12,anna\n", "line 1: a spreadsheet has shortened this number"),
        ("4711,anna\n4711,berta\n", "line 2: line 1 assigns the same token to another user"),
        ("0815,anna\n815,berta\n", "line 2: line 1 has the same serial number"),
        ("4711,anna\n4712,#N/A\n", "line 2: user: this is a spreadsheet error"),
    ],
)
def test_a_list_of_users_that_could_be_wrong_is_refused(tmp_path: Path, text: str, complaint: str) -> None:
    with written(tmp_path / "users.csv", text) as file, pytest.raises(FileRefused, match=complaint):
        assignments_in(file)


async def import_tokens(
    cluster: Cluster,
    found: list[FoundToken],
    users: Assignments,
    report: Report,
    *,
    partial: bool,
    dry_run: bool = False,
) -> Outcome:
    work = TokenImport(TokenFile("", [*found]), users, report)
    return await (work.check(cluster) if dry_run else work.run(cluster, partial=partial))


async def test_tokens_are_added_all_or_none_and_only_once() -> None:
    def found(*users: str) -> list[FoundToken | Problem]:
        return [FoundToken(line, SECRET + bytes([line]), user, str(line)) for line, user in enumerate(users, 1)]

    async def run(*users: str, partial: bool = False, dry_run: bool = False) -> tuple[int, list[int]]:
        problems: list[Problem] = []
        shown.clear()
        file = TokenFile("", found(*users))
        work = TokenImport(file, Assignments(), problems.append, lambda step, *_: steps.append(step))

        def show(token: FoundToken, change: str) -> None:
            shown.append((token.user, change))

        outcome = await (work.check(cluster, show) if dry_run else work.run(cluster, partial=partial, show=show))
        return outcome.done, [problem.line for problem in problems]

    cluster, steps = Cluster(), []  # type: tuple[Cluster, list[str]]
    shown: list[tuple[str, str]] = []
    assert await run("anna", "nobody") == (0, [2])
    assert await run("anna", "", dry_run=True) == (0, [])
    assert shown == [("anna", "added"), ("", "added")]
    assert await run("berta", "berta", "berta") == (0, [1, 2, 3]), "more than two"
    assert cluster.tokens == {"": [], "anna": [], "berta": [b"other"]}
    assert set(steps) == {"checking"}
    assert await run("anna", "nobody", partial=True) == (1, [2])
    assert await run("anna") == (1, []), "again"
    assert shown == [("anna", "there already")]
    assert len(cluster.tokens["anna"]) == 1


async def test_an_interrupted_import_continues_if_users_may_have_one_token() -> None:
    """Anna has the file's token already. Berta has another one, so she can't get the file's."""
    cluster = Cluster(most=1)
    cluster.tokens |= {"anna": [SECRET], "carl": []}
    found = [FoundToken(line, SECRET, user) for line, user in enumerate(["anna", "carl", "berta"], 1)]
    problems: list[Problem] = []
    nobody = Assignments()
    outcome = await import_tokens(cluster, found, nobody, problems.append, partial=False)
    assert (outcome.done, [problem.line for problem in problems]) == (0, [3])
    outcome = await import_tokens(cluster, found[:2], nobody, problems.append, partial=False)
    assert outcome.done == 2
    assert cluster.tokens == {"": [], "anna": [SECRET], "berta": [b"other"], "carl": [SECRET]}


@pytest.mark.parametrize(
    ("stored", "complaint"),
    [
        ({"period": 30}, "30 s instead of 60 s"),
        ({"digits": 8}, "8 digits instead of 6"),
        ({"algorithm": ALGORITHM_SHA256}, "SHA256 instead of SHA1"),
        ({"type": TOKEN_TYPE_HOTP, "period": 0}, "type HOTP instead of TOTP"),
        ({}, ""),
    ],
)
async def test_a_token_that_is_there_with_other_settings_is_refused(stored: dict[str, int], complaint: str) -> None:
    """Otherwise a second import with the right interval would say that all is well."""
    settings = Token(type=TOKEN_TYPE_TOTP, period=60, digits=6, algorithm=ALGORITHM_SHA1)
    settings.MergeFrom(Token(**stored))  # type: ignore[arg-type]
    if stored.get("period") == 0:
        settings.period = 0

    class Changed(Cluster):
        def _answer(self, token: AddTokenRequest) -> StoredToken | WatchwordError:
            return StoredToken("id", 1, settings)

    problems: list[Problem] = []
    found = [FoundToken(7, SECRET, "anna", period_s=60)]
    outcome = await import_tokens(Changed(), found, Assignments(), problems.append, partial=False)
    assert (outcome.done, [complaint in each.what for each in problems]) == ((0, [True]) if complaint else (1, []))


async def test_the_drift_of_a_clock_is_kept_without_a_last_step() -> None:
    sent: list[AddTokenRequest] = []

    class Listening(Cluster):
        def _answer(self, token: AddTokenRequest) -> StoredToken | WatchwordError:
            sent.append(token)
            return StoredToken("", 0)

    found = [FoundToken(1, SECRET, "anna", drift_steps=4), FoundToken(2, SECRET * 2, "anna")]
    await import_tokens(Listening(), found, Assignments(), lambda _: None, partial=False, dry_run=True)
    assert [(each.HasField("last_step"), each.drift_steps) for each in sent] == [(True, 4), (False, 0)]


async def test_large_imports_go_in_batches() -> None:
    calls: list[int] = []

    class Counting(Cluster):
        async def check_tokens(self, tokens: Sequence[AddTokenRequest]) -> list[StoredToken | WatchwordError]:
            calls.append(sum(token.ByteSize() for token in tokens))
            return [StoredToken("", 0) for _ in tokens]

    found = [FoundToken(line, bytes(128), "u" * 256, f"{line:064}") for line in range(250)]
    outcome = await import_tokens(Counting(), found, Assignments(), lambda _: None, partial=False, dry_run=True)
    assert outcome.rows == 250
    assert (len(calls), max(calls) < 64 * 1024) == (3, True)


async def test_an_unknown_user_is_named_by_its_line_in_the_list_of_users() -> None:
    users = Assignments({"7002": "ana"}, {"7002": 14})
    tokens = [FoundToken(1, SECRET, "nobody", "7001"), FoundToken(2, SECRET[::-1], serial="7002")]
    problems: list[Problem] = []
    await import_tokens(Cluster(), tokens, users, problems.append, partial=True, dry_run=True)
    assert [(each.line, "line 14 of the list of users" in each.what) for each in problems] == [(1, False), (2, True)]
