"""Source addresses are encrypted in the audit trail's files, and a node decrypts them for its readers."""

from base64 import b64decode
from collections.abc import Sequence
from hashlib import blake2b
from pathlib import Path

import msgspec
import pytest
from cryptography.hazmat.primitives.ciphers.aead import AESSIV

from cluster.node.consensus.observation import Observation
from cluster.node.events.addresses import AddressKey
from cluster.node.events.reader import TrailReader
from cluster.node.measures import Measures
from cluster.node.problems import Problems
from cluster.services.audit.event_source import EventRecord, Wanted
from cluster.state.apply import State
from cluster.state.core.results import Code, Result
from datastore.files import RealFiles
from tests.support.node.trails import NOW_MS, sign_in, writer
from tests.support.state.fixtures import new_state

ONE, OTHER = "203.0.113.7", "2001:db8::1234:5678:9abc"
TIME = "2026-11-24T22:26:01.123Z"


def written(directory: Path, state: State, addresses: Sequence[str]) -> bytes:
    """Record a sign-in from each address as a node does, and return the file."""
    events = writer(RealFiles(), str(directory))
    events.start()
    observation = Observation(events, Measures(), Problems(lambda: NOW_MS))
    for index, address in enumerate(addresses, 2):
        event = msgspec.structs.replace(sign_in(), address=address)
        observation.on_entry_applied(index, NOW_MS, [[Result(Code.OK, events=(event,))]], state)
    assert events.close()
    return next(directory.iterdir()).read_bytes()


async def read(directory: Path, state: State, wanted: Wanted, limit: int = 100) -> list[EventRecord]:
    batches = TrailReader(directory, lambda: state).read(wanted, limit=limit, follow=False)
    return [event async for batch in batches for event in batch.events]


async def test_addresses_are_sealed_on_disk_and_opened_for_readers(tmp_path: Path) -> None:
    state, directory = new_state(), tmp_path / "events"
    data = written(directory, state, [ONE, OTHER, "", ONE])
    lines = [msgspec.json.decode(line) for line in data.splitlines()[1:]]
    sealed = [b64decode(line["sealed_address"]) for line in lines if "sealed_address" in line]
    assert not any(each.encode() in data + b"".join(sealed) for each in (ONE, OTHER)), "an address is readable"
    assert len(set(sealed)) == 3, "the file shows that two addresses are equal"

    events = await read(directory, state, Wanted())
    assert [event.address for event in events] == [ONE, OTHER, "", ONE]
    assert [event.chain for event in events] == [line["chain"] for line in lines]
    assert [event.index for event in await read(directory, state, Wanted(address=ONE))] == [2, 5]
    assert [event.index for event in await read(directory, state, Wanted(address=OTHER), limit=1)] == [3]


def test_all_nodes_write_the_same_lines(tmp_path: Path) -> None:
    assert written(tmp_path / "one", new_state(), [ONE]) == written(tmp_path / "other", new_state(), [ONE])


def test_the_format_is_as_documented(tmp_path: Path) -> None:
    line = msgspec.json.decode(written(tmp_path / "events", new_state(), [ONE]).splitlines()[1])
    key = blake2b(b"watchword event addresses", key=bytes(range(32)), digest_size=64).digest()
    position = f"{line['index']} {line['number']} {line['time']}".encode()
    assert AESSIV(key).decrypt(b64decode(line["sealed_address"]), [position]) == ONE.encode().ljust(16, b"\0")


@pytest.mark.parametrize(
    ("secret", "index", "number", "cut"), [(b"j", 7, 1, 0), (b"k", 8, 1, 0), (b"k", 7, 2, 0), (b"k", 7, 1, 30)]
)
def test_an_address_opens_only_unchanged_and_in_its_own_event(secret: bytes, index: int, number: int, cut: int) -> None:
    sealed = AddressKey(b"k" * 32).seal(ONE, 7, 1, TIME)
    assert AddressKey(secret * 32).open(sealed[cut:], index, number, TIME) == ""
