"""The check of a backup accepts valid ones, and raises an error for any other bytes."""

import random
import struct
import tracemalloc
from dataclasses import replace

import msgpack
import msgspec
import pytest
from hypothesis import HealthCheck, given, settings
from hypothesis import strategies as st

from cluster.node.backup.file_check import check_backup
from cluster.node.errors import DataRefusedError, NewerDataError, NodeError
from cluster.state.core.store import TABLES
from cluster.state.sign_in.records import MAIN_FAILURES, Failures
from datastore.datafile import SCHEMA_MAX
from datastore.errors import Damaged, DatastoreError, ForeignFile, NewerFormat, WrongKey
from datastore.header import Identity
from datastore.recipients import OpeningKeys, new_recovery_key
from datastore.sealed import CHUNK_BYTES, SealedWriter
from tests.support.datastore.memory_files import MemoryFiles
from tests.support.datastore.sample import header_length, with_version
from tests.support.node.backups import PATH, identity_of, new_files, new_ring, write_backup
from tests.support.state.fixtures import Driver
from tests.support.state.populated import busy

SEALED = CHUNK_BYTES + 16
KEYS = new_ring()
RANDBYTES = random.Random(9).randbytes
Refused = DatastoreError | NodeError


def whole() -> tuple[MemoryFiles, bytes]:
    files = new_files()
    write_backup(files, busy().state, KEYS)
    return files, files.contents(PATH)


def long_one() -> tuple[MemoryFiles, bytes]:
    """A backup of several chunks."""
    driver = Driver()
    for number in range(1_500):
        driver.add_user(f"user-{number:04}-" + "x" * 80)
    files = new_files()
    write_backup(files, driver.state, KEYS)
    data = files.contents(PATH)
    assert len(data) > 3 * SEALED
    return files, data


def refused(files: MemoryFiles, data: bytes, keys: object = KEYS) -> Exception:
    files.overwrite(PATH, data)
    with pytest.raises((DatastoreError, NodeError)) as caught:
        check_backup(files, PATH, keys)  # type: ignore[arg-type]
    assert "\n" not in str(caught.value)
    assert "alice" not in str(caught.value)
    return caught.value


def test_a_good_backup_has_the_state_that_was_written() -> None:
    state, files = busy().state, new_files()
    written = write_backup(files, state, KEYS)
    seen: list[int] = []
    checked = check_backup(files, PATH, KEYS, lambda done, _total, _step: seen.append(done))
    assert checked.summary == written
    assert list(checked.state.records()) == list(state.records())
    assert (checked.users, checked.tokens) == (2, 3)
    assert seen


def test_it_opens_under_the_kek_and_under_a_recovery_key() -> None:
    recovery, files = new_recovery_key(RANDBYTES), new_files()
    write_backup(files, busy().state, replace(KEYS, recipients=(recovery.recipient,)))
    assert check_backup(files, PATH, OpeningKeys((KEYS.kek,))).users == 2
    assert check_backup(files, PATH, OpeningKeys((recovery,))).users == 2


def test_every_changed_byte_is_found() -> None:
    files, data = whole()
    for at in range(len(data)):
        changed = data[:at] + bytes([data[at] ^ 1 << at % 8]) + data[at + 1 :]
        error = refused(files, changed)
        assert isinstance(error, Damaged), f"byte {at}: {error}"


def test_every_other_length_is_found() -> None:
    files, data = whole()
    for length in range(len(data)):
        assert isinstance(refused(files, data[:length]), Damaged), length
    assert isinstance(refused(files, data + b"\0"), Damaged)


def test_a_cut_at_every_chunk_boundary_is_found() -> None:
    files, data = long_one()
    boundaries = range(header_length(data), len(data), SEALED)
    for at in boundaries:
        for length in (at - 1, at, at + 1, at + 16, at + 17):
            error = refused(files, data[:length])
            assert isinstance(error, Damaged)
            assert error.offset >= 0
    for at in boundaries:
        grown = data[:at] + bytes(SEALED) + data[at:]
        assert isinstance(refused(files, grown), Damaged)


def test_swapped_and_repeated_chunks_are_found() -> None:
    files, data = long_one()
    head = header_length(data)
    first, second = data[head : head + SEALED], data[head + SEALED : head + 2 * SEALED]
    rest = data[head + 2 * SEALED :]
    for order in ((second, first), (first, first), (second, second)):
        assert isinstance(refused(files, data[:head] + b"".join(order) + rest), Damaged)


def test_two_spliced_backups_of_the_same_state_are_found() -> None:
    files, data = long_one()
    driver = Driver()
    for number in range(1_500):
        driver.add_user(f"user-{number:04}-" + "x" * 80)
    write_backup(files, driver.state, KEYS, "/backups/other.backup", seed=4)
    other = files.contents("/backups/other.backup")
    assert header_length(other) == header_length(data)
    for at in range(header_length(data), len(data), SEALED):
        assert isinstance(refused(files, data[:at] + other[at:]), Damaged)


def test_another_key_and_no_key_are_the_wrong_key() -> None:
    files, data = whole()
    assert isinstance(refused(files, data, new_ring(5)), WrongKey)
    assert isinstance(refused(files, data, OpeningKeys(())), WrongKey)


def test_newer_format_schema_and_commands_are_no_damage() -> None:
    files, data = whole()
    assert isinstance(refused(files, with_version(data, 2)), NewerFormat)
    state = busy().state
    files = new_files()
    write_backup(files, state, KEYS, schema=SCHEMA_MAX + 1)
    assert isinstance(refused(files, files.contents(PATH)), NewerFormat)
    files = new_files()
    write_backup(files, state, KEYS, records=[*state.records(), ("zones", b"1", b"\x90")])
    assert isinstance(refused(files, files.contents(PATH)), NewerDataError)
    files = new_files()
    own = state.identity
    later = msgspec.msgpack.encode(msgspec.structs.replace(own, command_version=10_000))
    write_backup(files, state, KEYS, records=[(t, k, later if t == "identity" else v) for t, k, v in state.records()])
    assert isinstance(refused(files, files.contents(PATH)), NewerDataError)


def test_another_kind_of_file_and_a_contradictory_one_are_refused() -> None:
    state, files = busy().state, new_files()
    writer = SealedWriter(files, PATH, identity_of(state), "archive", 1, KEYS, RANDBYTES)
    writer.write(b"entries")
    writer.finish()
    assert isinstance(refused(files, files.contents(PATH)), ForeignFile)
    files = new_files()
    write_backup(files, state, KEYS, identity=Identity("ee" * 16, 1, "1c" * 16))
    assert "different clusters" in str(refused(files, files.contents(PATH)))


def test_an_authentic_state_that_no_command_could_make_is_refused() -> None:
    state, files = busy().state, new_files()
    extra = (MAIN_FAILURES.name, b"nobody", msgspec.msgpack.encode(Failures((1,), 0)))
    write_backup(files, state, KEYS, records=sorted([*state.records(), extra]))
    error = refused(files, files.contents(PATH))
    assert isinstance(error, DataRefusedError)
    assert "failures" in str(error)
    assert "nobody" not in str(error)


def test_a_backup_without_records_is_refused() -> None:
    files = new_files()
    write_backup(files, busy().state, KEYS, records=[])
    assert isinstance(refused(files, files.contents(PATH)), DataRefusedError)


def forged_header(fields: object) -> bytes:
    """A header with a valid checksum. Anyone can make one."""
    import hashlib

    body: bytes = msgpack.packb(fields)
    raw = struct.pack(">8sHI", b"\x93WATCHW\n", 1, 14 + len(body) + 32) + body
    return raw + hashlib.sha256(raw).digest()


def test_a_forged_header_allocates_no_memory_for_stated_lengths() -> None:
    files, data = whole()
    fields = msgpack.unpackb(data[14 : header_length(data) - 32])
    for name, value in (("salt", 2**30), ("attributes", 2**40), ("incarnation", float("inf")), ("wrapped", 5)):
        assert_small(files, forged_header({**fields, name: value}))
    nested = b"\xdc\x02\x00" * 400
    assert_small(files, forged_header({**fields, "attributes": nested}))
    assert_small(files, forged_header([[]] * 20_000))


def assert_small(files: MemoryFiles, data: bytes) -> None:
    tracemalloc.start()
    try:
        refused(files, data)
        assert tracemalloc.get_traced_memory()[1] < 24 * 1024 * 1024
    finally:
        tracemalloc.stop()


PLAUSIBLE = st.recursive(
    st.none() | st.booleans() | st.integers(-(2**63), 2**64 - 1) | st.binary(max_size=40) | st.text(max_size=20),
    lambda inner: st.lists(inner, max_size=4) | st.dictionaries(st.text(max_size=8), inner, max_size=4),
    max_leaves=12,
)
RECORDS = st.tuples(
    st.sampled_from([*sorted(TABLES), "requests", "request_clients"]),
    st.binary(max_size=40) | st.sampled_from([b"", b"alice", b"bob"]),
    PLAUSIBLE.map(msgpack.packb) | st.binary(max_size=60),
)
FUZZ = settings(deadline=None, max_examples=150, suppress_health_check=list(HealthCheck))


@FUZZ
@given(records=st.lists(RECORDS, max_size=6), keep=st.booleans())
def test_any_authentic_records_are_a_state_or_a_named_error(
    records: list[tuple[str, bytes, bytes]], keep: bool
) -> None:
    state, files = busy().state, new_files()
    replaced = {(name, key): packed for name, key, packed in (state.records() if keep else ())}
    replaced |= {(name, key): packed for name, key, packed in records}
    write_backup(files, state, KEYS, records=[(*place, packed) for place, packed in sorted(replaced.items())])
    good_or_refused(files)


@pytest.mark.long
@FUZZ
@given(contents=st.lists(PLAUSIBLE.map(msgpack.packb) | st.binary(max_size=200), max_size=6).map(b"".join))
def test_any_authentic_contents_are_a_named_error(contents: bytes) -> None:
    files, state = new_files(), busy().state
    place: bytes = msgpack.packb((state.position.index, state.position.term))
    writer = SealedWriter(files, PATH, identity_of(state), "data", 1, KEYS, RANDBYTES, place)
    writer.write(contents)
    writer.finish()
    with pytest.raises((DatastoreError, NodeError)):
        check_backup(files, PATH, KEYS)


@FUZZ
@given(data=st.data())
def test_any_bytes_and_any_mutation_are_a_named_error(data: st.DataObject) -> None:
    files, good = whole()
    if data.draw(st.booleans()):
        contents = data.draw(st.binary(max_size=2_000))
    else:
        at = data.draw(st.integers(0, len(good) - 1))
        until = data.draw(st.integers(at, min(len(good), at + 200)))
        contents = good[:at] + data.draw(st.binary(max_size=100)) + good[until:]
    files.overwrite(PATH, contents)
    if contents != good:
        with pytest.raises((DatastoreError, NodeError)):
            check_backup(files, PATH, KEYS)


@pytest.mark.long
@FUZZ
@given(fields=PLAUSIBLE, name=st.sampled_from(["cluster", "incarnation", "kind", "schema", "key", "wrapped", "salt"]))
def test_any_forged_header_is_a_named_error(fields: object, name: str) -> None:
    files, good = whole()
    body = msgpack.unpackb(good[14 : header_length(good) - 32])
    for forged in (fields, {**body, name: fields}):
        files.overwrite(PATH, forged_header(forged) + good[header_length(good) :])
        with pytest.raises((DatastoreError, NodeError)):
            check_backup(files, PATH, KEYS)


def good_or_refused(files: MemoryFiles) -> None:
    try:
        check_backup(files, PATH, KEYS)
    except (DatastoreError, NodeError) as error:
        message = str(error)
        assert "\n" not in message
