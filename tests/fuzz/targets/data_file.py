"""The decrypted contents of a data file or a backup, and the checks of its state.

The first byte chooses: raw contents; or records, to which the target adds a valid position, digest and counts.
"""

import hashlib
from collections import Counter

import msgpack

from cluster.node.errors import NodeError
from cluster.node.storage.state_file import load_data_file
from cluster.state.apply import State
from cluster.state.invariants import find_violations
from datastore.datafile import verify_data_file
from datastore.errors import DatastoreError
from datastore.header import UNPACK_LIMITS
from datastore.sealed import SealedWriter
from tests.fuzz.targets.sealing import IDENTITY, KEYS, PATH, disk, fixed_random, one_line
from tests.support.state.fixtures import Driver, new_state

RAW, RECORDS = range(2)
INDEX, TERM, STAMP_MS = 7, 3, 1_700_000_000_000
_PLACE = msgpack.packb((INDEX, TERM))
_POSITION = msgpack.packb((INDEX, TERM, STAMP_MS, bytes(32), STAMP_MS))


def fuzz_one(data: bytes) -> None:
    how, rest = (data[0] % 2, data[1:]) if data else (RAW, b"")
    files = disk()
    writer = SealedWriter(files, PATH, IDENTITY, "data", 1, KEYS, fixed_random, _PLACE)
    writer.write(rest if how == RAW else completed(rest))
    writer.finish()
    try:
        verify_data_file(files, PATH, KEYS, IDENTITY)
        state, _, _ = load_data_file(files, PATH, KEYS, IDENTITY)
    except (DatastoreError, NodeError) as error:
        one_line(error)
        return
    found = [str(violation) for violation in find_violations(state)]
    assert all(line.isprintable() for line in found), "a violation must be one printable line"
    records = list(state.records())
    assert list(State.load(state.position, records).records()) == records, (
        "a state changes when it is written and loaded"
    )
    if not found:
        state.apply(state.position.index + 1, state.position.term, state.position.stamp_ms + 1, [b"\x90"])


def completed(records: bytes) -> bytes:
    """The records with the header and the end that a writer adds. Stops at the first unreadable record."""
    unpacker = msgpack.Unpacker(use_list=False, **UNPACK_LIMITS)
    unpacker.feed(records)
    sha256, counts = hashlib.sha256(), Counter[str]()
    try:
        for item in unpacker:
            sha256.update(msgpack.packb(item))
            if isinstance(item, tuple) and item and isinstance(item[0], str):
                counts[item[0]] += 1
    except ValueError, TypeError, msgpack.UnpackException:
        pass
    return _POSITION + records + msgpack.packb({"digest": sha256.digest(), "counts": dict(counts)})


def seeds() -> dict[str, bytes]:
    driver = Driver(new_state())
    empty = b"".join(msgpack.packb(record) for record in driver.state.records())
    driver.add_user("alice")
    driver.add_hotp("alice")
    driver.verify("alice", "000000")
    driver.verify("alice", driver.totp())
    lived = b"".join(msgpack.packb(record) for record in driver.state.records())
    return {
        "empty": bytes([RECORDS]) + empty,
        "lived": bytes([RECORDS]) + lived,
        "raw": bytes([RAW]) + completed(empty),
        "cut": bytes([RAW]) + completed(empty)[:-20],
    }
