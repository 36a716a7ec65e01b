"""Recovery key pairs: files for a recipient open with its private key, and with no other."""

import random
from collections.abc import Callable
from dataclasses import replace

import pytest
from hypothesis import given
from hypothesis import strategies as st

from datastore.errors import Damaged, UnusableKey, WrongKey
from datastore.keys import KeyRing, new_data_key, new_kek
from datastore.recipients import (
    OpeningKeys,
    SealingKeys,
    is_recovery_text,
    load_recipient,
    new_recovery_key,
    parse_recipient,
    parse_recovery_key,
    recipient_text,
    recovery_text,
)
from datastore.sealed import SealedReader, SealedWriter
from tests.support.datastore.memory_files import MemoryFiles
from tests.support.datastore.sample import IDENTITY, flips

PATH = "/node/file"
Random = Callable[[int], bytes]


def sealed_for(files: MemoryFiles, ring: KeyRing | SealingKeys, randbytes: Random) -> None:
    writer = SealedWriter(files, PATH, IDENTITY, "test", 1, ring, randbytes)
    writer.write(b"contents")
    writer.finish()


def opened(files: MemoryFiles, *keys: object) -> bytes:
    with SealedReader(files, PATH, OpeningKeys(keys), IDENTITY, "test") as reader:  # type: ignore[arg-type]
        return b"".join(reader.chunks())


def test_a_file_opens_under_the_kek_and_under_each_recipients_key(files: MemoryFiles, randbytes: Random) -> None:
    first, second, kek = new_recovery_key(randbytes), new_recovery_key(randbytes), new_kek(randbytes)
    ring = replace(KeyRing.generate(kek, randbytes), recipients=(first.recipient, second.recipient))
    sealed_for(files, ring, randbytes)
    for key in (kek, first, second):
        assert opened(files, key) == b"contents"
    assert opened(files, new_recovery_key(randbytes), new_kek(randbytes), second) == b"contents"


def test_a_file_for_recipients_alone_does_not_open_with_a_nodes_key(files: MemoryFiles, randbytes: Random) -> None:
    recovery = new_recovery_key(randbytes)
    sealed_for(files, SealingKeys(new_data_key(randbytes), (recovery.recipient,)), randbytes)
    assert opened(files, recovery) == b"contents"
    with pytest.raises(WrongKey) as caught:
        opened(files, new_kek(randbytes))
    assert caught.value.needed == (recovery.id,)


def test_the_error_of_a_wrong_key_names_all_right_ones(files: MemoryFiles, randbytes: Random) -> None:
    recovery, kek = new_recovery_key(randbytes), new_kek(randbytes)
    sealed_for(files, replace(KeyRing.generate(kek, randbytes), recipients=(recovery.recipient,)), randbytes)
    with pytest.raises(WrongKey) as caught:
        opened(files, new_recovery_key(randbytes))
    assert caught.value.needed == (kek.id, recovery.id)
    with pytest.raises(WrongKey):
        opened(files)


def test_every_flipped_bit_of_a_wrapping_is_found(randbytes: Random) -> None:
    recovery, key = new_recovery_key(randbytes), new_data_key(randbytes)
    wrapped = recovery.recipient.wrap(key, randbytes)
    assert recovery.unwrap(wrapped) == key
    # The highest bit of an X25519 public key is ignored when it is used (RFC 7748), and still authenticated here.
    for _offset, sealed in flips(wrapped.sealed):
        assert recovery.unwrap(replace(wrapped, sealed=sealed)) is None
    for cut in range(len(wrapped.sealed)):
        assert recovery.unwrap(replace(wrapped, sealed=wrapped.sealed[:cut])) is None
    assert recovery.unwrap(replace(wrapped, key_id="0" * 16)) is None


def test_a_point_of_low_order_opens_nothing(randbytes: Random) -> None:
    recovery = new_recovery_key(randbytes)
    wrapped = recovery.recipient.wrap(new_data_key(randbytes), randbytes)
    assert recovery.unwrap(replace(wrapped, sealed=bytes(32) + wrapped.sealed[32:])) is None


def test_a_wrapping_that_does_not_verify_is_damage(files: MemoryFiles, randbytes: Random) -> None:
    recovery = new_recovery_key(randbytes)
    impostor = replace(new_recovery_key(randbytes), recipient=recovery.recipient)
    sealed_for(
        files, replace(KeyRing.generate(new_kek(randbytes), randbytes), recipients=(recovery.recipient,)), randbytes
    )
    with pytest.raises(Damaged):
        opened(files, impostor)


def test_texts_are_parsed_back_to_their_keys(randbytes: Random) -> None:
    key = new_recovery_key(randbytes)
    assert parse_recipient("it", recipient_text(key.recipient)) == key.recipient
    assert parse_recipient("it", f"# a comment\n{recipient_text(key.recipient)}\n") == key.recipient
    assert parse_recipient("it", f"Hello,\n{recipient_text(key.recipient)}\nRegards") == key.recipient
    with pytest.raises(UnusableKey):
        parse_recipient("it", f"{recipient_text(key.recipient)}\nreplaced by:{recipient_text(key.recipient)}")
    text = recovery_text(key).encode()
    assert is_recovery_text(text)
    assert parse_recovery_key("it", text) == key
    assert key.key.hex() not in repr(key)


def test_a_recipient_is_given_as_a_word_or_as_a_file(files: MemoryFiles, randbytes: Random) -> None:
    recipient = new_recovery_key(randbytes).recipient
    file = files.create("/node/recovery.pub")
    file.append(recipient_text(recipient).encode())
    file.close()
    assert load_recipient(files, "/node/recovery.pub") == load_recipient(files, recipient_text(recipient)) == recipient


@pytest.mark.parametrize(
    "text",
    [
        "",
        "recipient",
        "recipient:1",
        "recipient:2:00:00",
        "recipient:1:0000000000000000:" + "00" * 32,
        "recipient:1:0000000000000000:" + "0" * 63,
        "recipient:1:0000000000000000:" + "zz" * 32,
        "two words",
        "x" * 20_000,
    ],
)
def test_other_texts_are_no_recipient(text: str) -> None:
    with pytest.raises(UnusableKey):
        parse_recipient("it", text)


def test_a_recipient_whose_key_is_of_low_order_is_refused() -> None:
    from datastore.recipients import Recipient

    with pytest.raises(UnusableKey, match="not a usable public key"):
        parse_recipient("it", recipient_text(Recipient.from_key(bytes(32))))


@given(st.binary(max_size=300) | st.text(max_size=200).map(str.encode))
def test_any_other_bytes_as_a_recovery_key_are_an_error_of_one_line(data: bytes) -> None:
    with pytest.raises(UnusableKey) as caught:
        parse_recovery_key("it", data)
    assert "\n" not in str(caught.value)


def test_the_error_of_a_damaged_recovery_key_does_not_show_it() -> None:
    text = recovery_text(new_recovery_key(random.Random(7).randbytes))
    damaged = text.replace(text.split()[-1][:4], "0000")
    with pytest.raises(UnusableKey) as caught:
        parse_recovery_key("it", damaged.encode())
    assert text.split()[-1][8:] not in str(caught.value)
