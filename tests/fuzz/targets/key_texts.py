"""Small texts from people and disks: keys, recovery keys and kits, recipients, and a backup's verification record."""

from contextlib import suppress

from datastore import keys
from datastore.backups.verification_record import VerificationRecord, read_record, record_path, write_record
from datastore.errors import DatastoreError
from datastore.keys import ARGON2_MEMORY_KIB, key_text, parse_kek, passphrase_text
from datastore.recipients import (
    RecoveryKey,
    is_recovery_text,
    load_recipient,
    parse_recovery_key,
    recipient_text,
    recovery_text,
)
from tests.fuzz.targets.sealing import KEYS, PATH, disk, fixed_random, one_line
from tools.install import kit_file
from watchword.errors import InvalidArgument

_RECOVERY = RecoveryKey.from_key(bytes(range(32)))
_KIT = kit_file.Kit("kit", {kit_file.KEK: b"key"})


def _quick_hash(passphrase: bytes, salt: bytes, passes: int, memory_kib: int, lanes: int, *_: object) -> bytes:
    """Replaces Argon2id, which is slow. Checks that a text can't make it use gigabytes of memory."""
    assert len(salt) == 16
    assert 1 <= passes <= 64
    assert 1 <= lanes <= 64
    assert 8 * lanes <= memory_kib <= 4 * 1024 * 1024
    return passphrase[:1] * 32


def fuzz_one(data: bytes) -> None:
    slow, keys.hash_secret_raw = keys.hash_secret_raw, _quick_hash
    try:
        for read in (lambda: parse_kek("it", data), lambda: parse_kek("it", data, lambda: "passphrase")):
            _refused_or(read)
    finally:
        keys.hash_secret_raw = slow
    is_recovery_text(data)
    _refused_or(lambda: parse_recovery_key("it", data))
    _refused_or(lambda: load_recipient(disk(data), PATH))
    _refused_or(lambda: load_recipient(disk(), "recipient:" + data.decode("latin-1")))
    read_record(disk(data, record_path(PATH)), PATH)
    with suppress(InvalidArgument):
        assert kit_file.open_kit("it", kit_file.body_of("it", data), "passphrase") == _KIT


def _refused_or(read: object) -> None:
    assert callable(read)
    try:
        read()
    except DatastoreError as error:
        one_line(error)


def seeds() -> dict[str, bytes]:
    files = disk()
    write_record(files, PATH, VerificationRecord("ab" * 32, "cd" * 32, 1000, 1_700_000_000_000, True), "one")
    passphrase = passphrase_text("passphrase", fixed_random, 8 * 1024, 1, 1)[0]
    return {
        "key": key_text(KEYS.kek).encode(),
        "passphrase": passphrase.encode(),
        "costly": passphrase.replace("8192", str(ARGON2_MEMORY_KIB)).encode(),
        "recovery": recovery_text(_RECOVERY).encode(),
        "recipient": recipient_text(_RECOVERY.recipient).encode(),
        "kit": kit_file.seal_kit(_KIT, "passphrase", fixed_random),
        "record": files.contents(record_path(PATH)),
    }
