"""Import files of people and tokens. The first byte chooses the format."""

from pathlib import Path
from tempfile import NamedTemporaryFile

from connectors.imports.errors import FileRefused, Problem
from connectors.imports.tables.source import SourceFile
from connectors.imports.tokens.assignments import Assignments, assignments_in
from connectors.imports.tokens.model import TokenMapping
from connectors.imports.tokens.reading import holds_tokens
from connectors.imports.users.mapping import UserMapping, read_users
from connectors.imports.users.rows import UserRows
from tests.support.imports.reading_files import accepting, checked, tokens_accepting

PEOPLE, TOKENS, ASSIGNED = range(3)
OPENING = TokenMapping(password="qwerty")
USERS = Assignments({"4711": "anna"})
TOKEN = "4711,GEZDGNBVGY3TQOJQGEZDGNBVGY3TQOJQ,60\n"


def fuzz_one(data: bytes) -> None:
    how, rest = (data[0] % 3, data[1:]) if data else (PEOPLE, b"")
    with NamedTemporaryFile(prefix="watchword-fuzz-") as written:
        written.write(rest)
        written.flush()
        try:
            with SourceFile(Path(written.name)) as file:
                _read(file, how)
        except FileRefused as refused:
            assert str(refused).isprintable(), "an error message must be one printable line"


def _read(file: SourceFile, how: int) -> None:
    if how == PEOPLE:
        reading = UserMapping(country="DE")
        for person in UserRows(accepting(lambda answers: read_users(file, reading, answers))):
            assert person.line > 0
    elif how == ASSIGNED:
        holds_tokens(file)
        assert all(accepting(lambda answers: assignments_in(file, answers=answers)).users.values())
    else:
        for token in tokens_accepting(file, OPENING).found:
            found = token if isinstance(token, Problem) else checked(token, USERS)
            assert not isinstance(found, Problem) or found.what.isprintable(), (
                "an error message must be one printable line"
            )


def seeds() -> dict[str, bytes]:
    key = '<pskc:Key Algorithm="urn:ietf:params:xml:ns:keyprov:pskc:totp" Id="1">'
    data = "<pskc:Data><pskc:Secret><pskc:PlainValue>MTIzNDU2Nzg5MDEy</pskc:PlainValue></pskc:Secret></pskc:Data>"
    head = '<pskc:KeyContainer xmlns:pskc="urn:ietf:params:xml:ns:keyprov:pskc" Version="1.0"><pskc:KeyPackage>'
    tail = "</pskc:Key></pskc:KeyPackage></pskc:KeyContainer>"
    people = "user,phone,mail,pin_mode\nanna,030 12345678 x12,a@b,yes\n"
    table = "upn,serial number,secret key,time interval\nanna," + TOKEN
    return {
        "people": bytes([PEOPLE]) + people.encode(),
        "people with a mark": bytes([PEOPLE]) + people.encode("utf-8-sig"),
        "people in utf-16": bytes([PEOPLE]) + people.encode("utf-16"),
        "people in utf-16-be": bytes([PEOPLE]) + people.encode("utf-16-be"),
        "quoted": bytes([PEOPLE]) + b'"user";group\n"an""na";"a\nb"\n',
        "an archive": bytes([PEOPLE]) + b"PK\x03\x04\x14",
        "a title": bytes([PEOPLE]) + "M\u00fcnchen;;\n\nuser;phone;\nj\u00fcrgen;49301234567;\n".encode("cp1252"),
        "table": bytes([TOKENS]) + TOKEN.encode(),
        "with a header": bytes([TOKENS]) + table.encode(),
        "with a header in utf-16-le": bytes([TOKENS]) + table.encode("utf-16-le"),
        "uris": bytes([TOKENS]) + b"otpauth://hotp/E:anna?secret=GEZDGNBVGY3TQOJQ&counter=7&digits=8\n",
        "export": bytes([TOKENS])
        + b"otpauth-migration://offline?data=Ch4KFDEyMzQ1Njc4OTAxMjM0NTY3ODkwEgRhbm5hMAIQARgBIAA%3D\n",
        "hexadecimal": bytes([TOKENS]) + b"4711;31323334353637383930313233343536;totp;6;60\n",
        "safenet": bytes([TOKENS]) + b"<Tokens><Token serial='1'><Seed>31323334353637383930</Seed></Token></Tokens>",
        "container": bytes([TOKENS]) + (head + key + data + tail).encode(),
        "container in utf-16": bytes([TOKENS]) + (head + key + data + tail).encode("utf-16"),
        "assigned": bytes([ASSIGNED]) + b"4711,anna\n",
    }
