"""Small parsers of typed words and file names. Each refuses bad input with its own error, or returns None."""

from cluster.services.core import fields
from cluster.services.core.paging import decode_page_token, encode_page_token
from cluster.services.errors import CallError
from cluster.state.core.names import parse_address
from datastore.archive import archive_name, parse_archive_name
from datastore.backups.names import parse_backup_name
from factors.passcode import PASSCODE_CHARACTERS_MAX, PasscodeTooLong, normalise, splits
from factors.recovery import canonical, fingerprint
from tests.fuzz.targets.sealing import IDENTITY
from tools.users.typed_secret import typed_secret
from watchword import incarnation
from watchword.errors import InvalidArgument, ProfileError
from watchword.profile import checked_endpoint

_FIELDS = (
    fields.request_id,
    fields.token_id,
    fields.client_name,
    fields.lease_name,
    fields.kek_id,
    fields.node_name,
    lambda text: fields.node_address("address", text),
    lambda text: fields.host("host", text),
    lambda text: fields.shown_text("reason", text, 256),
    lambda text: fields.passcode("passcode", text),
)


def fuzz_one(data: bytes) -> None:
    text = _text(data)
    _secret(text)
    _passcode(text)
    _names(text)
    for read in _FIELDS:
        try:
            read(text)
        except CallError as error:
            assert len(str(error)) < 300, "an error must not quote the whole input"
    _user(text)


def _text(data: bytes) -> str:
    """The input as text, also with unpaired surrogates, which JSON and command lines can contain."""
    try:
        return data.decode("utf-8", "surrogatepass")
    except UnicodeDecodeError:
        return data.decode("utf-8", "replace")


def _secret(text: str) -> None:
    try:
        typed_secret(text)
    except InvalidArgument as error:
        assert len(str(error)) < 300, "an error must not quote the whole input"


def _passcode(text: str) -> None:
    try:
        typed = normalise(text)
    except PasscodeTooLong:
        assert len(text) > PASSCODE_CHARACTERS_MAX
        return
    assert normalise(typed) == typed
    for split in splits(typed, (6, 8)):
        assert split.pin + split.code == typed
    fingerprint(canonical(typed), bytes(16))


def _names(text: str) -> None:
    if (archive := parse_archive_name(text)) is not None and archive.incarnation_prefix == "1c" * 4:
        assert archive_name(IDENTITY, archive.first_index, archive.last_index)
    parse_backup_name(text)
    incarnation.parse(text)
    try:
        assert 1 <= parse_address(text).port <= 65_535
    except ValueError:
        pass
    try:
        checked_endpoint(text)
    except ProfileError as error:
        assert str(error).isprintable()
    try:
        assert decode_page_token(encode_page_token(decode_page_token(text))) == decode_page_token(text)
    except CallError:
        pass


def _user(text: str) -> None:
    try:
        user = fields.user_id(text)
    except CallError:
        return
    assert fields.user_id(user) == user, "a second normalisation changes the name"


def seeds() -> dict[str, bytes]:
    return {
        "secret": b"GEZD GNBV GY3T QOJQ GEZD GNBV GY3T QOJQ",
        "passcode": b"1234 755-224",
        "recovery": b"4711-abcd efgh",
        "archive": archive_name(IDENTITY, 1, 20).encode(),
        "address": b"[fe80::1%eth0]:7001",
        "endpoint": b"node-1.example:7400",
        "page": encode_page_token("alice").encode(),
        "user": "Straße ﬁ İ".encode(),
        "incarnation": b"2-" + b"2c" * 16,
    }
