"""Reading an audit trail while it is written: filters, following, rotated and removed files, and names."""

import asyncio
import threading
from collections.abc import AsyncIterator
from contextlib import aclosing
from pathlib import Path
from random import Random
from typing import Any

import pytest

from cluster.node.events.addresses import AddressKey
from cluster.node.events.blocks import Block
from cluster.services.audit.event_source import EventBatch, GapRecord, SourceClosed, Wanted
from cluster.state.core.pseudonyms import Pseudonyms
from cluster.state.core.records import REQUEST_KEY_BYTES
from cluster.state.core.results import Reason
from cluster.state.users.commands import AddUser, DeleteUser, ForgetUser
from tests.node.written_trail import FILES, Written
from tests.support.node.trails import NOW_MS, lines_in, locked, sign_in


@pytest.fixture
async def written(tmp_path: Path) -> AsyncIterator[Written]:
    written = Written(tmp_path)
    yield written
    written.trail.close()


async def test_the_latest_fitting_events_come_oldest_first_from_all_files(written: Written) -> None:
    written.write(*(sign_in(f"user-{n % 3}") for n in range(60)))
    assert len(list(written.path.iterdir())) > 5
    assert await written.past() == list(range(2, 62))
    assert await written.past(limit=7) == list(range(55, 62))
    pseudonym = written.driver.state.pseudonyms.pseudonym_of("user-1")
    assert await written.past(Wanted(pseudonym=pseudonym), limit=3) == [54, 57, 60]
    assert await written.past(Wanted(after_index=58)) == [59, 60, 61]
    assert await written.past(Wanted(since_ms=NOW_MS + 60)) == [60, 61]
    assert await written.past(Wanted(until_ms=NOW_MS + 4)) == [2, 3]
    assert await written.past(Wanted(kinds=frozenset({"user_added"}))) == []


async def test_an_incomplete_last_line_is_left_out(written: Written) -> None:
    written.write(sign_in(), sign_in())
    path = max(written.path.iterdir())
    path.write_bytes(path.read_bytes()[:-5])
    assert await written.past() == [2]


async def test_a_damaged_line_is_left_out(written: Written) -> None:
    written.write(sign_in(), sign_in(), sign_in())
    path = max(written.path.iterdir())
    path.write_bytes(path.read_bytes().replace(b'"index":3', b'"index":x'))
    assert await written.past() == [2, 4]
    gaps = [gap async for batch in written.reader.read(Wanted(), limit=10, follow=False) for gap in batch.gaps]
    assert gaps == [GapRecord(3, 4)]


async def test_gaps_are_in_order_and_not_in_a_search_for_a_user(written: Written) -> None:
    written.write(sign_in())
    written.trail.note_gap(3, 9, "a snapshot")
    written.index = 9
    written.write(sign_in())
    batches = [batch async for batch in written.reader.read(Wanted(), limit=10, follow=False)]
    assert [
        [e.index for e in batch.events] or [(g.from_index, g.to_index) for g in batch.gaps] for batch in batches
    ] == [
        [2],
        [(3, 9)],
        [10],
    ]
    pseudonym = written.driver.state.pseudonyms.pseudonym_of("alice")
    assert await written.past(Wanted(pseudonym=pseudonym)) == [2, 10]


def write_at_random(written: Written, random: Random) -> None:
    for _ in range(random.randrange(200)):
        if random.random() < 0.04:
            written.index += 3
            written.trail.note_gap(written.index - 2, written.index, "a snapshot")
        user, reason = f"user-{random.randrange(4)}", random.choice((Reason.ACCEPTED, Reason.WRONG))
        written.write(random.choice((sign_in(user, reason), sign_in(user, application="wiki"), locked(user))))


def filter_at_random(written: Written, random: Random) -> Wanted:
    options: dict[str, Any] = {
        "pseudonym": written.driver.state.pseudonyms.pseudonym_of("user-1"),
        "kinds": frozenset({"user_locked"}),
        "reason": "WRONG",
        "application": "wiki",
        "token_id": "token-1",
        "request_id": random.choice(("request-1", "request")),
        "since_ms": NOW_MS + random.randrange(200),
        "until_ms": NOW_MS + random.randrange(200),
        "after_index": random.randrange(200),
        "whole_history": True,
    }
    return Wanted(**{name: options[name] for name in random.sample([*options], random.randrange(4))})


@pytest.mark.parametrize("seed", range(6))
async def test_a_search_finds_the_same_as_reading_every_line(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, seed: int
) -> None:
    monkeypatch.setattr("cluster.node.events.blocks.BLOCK_BYTES", 1_500)
    written, random = Written(tmp_path, 8_000), Random(seed)
    write_at_random(written, random)
    written.trail.close()
    if seed % 2:
        await written.reader.update_index()
    lines = lines_in(FILES, str(written.path))
    for _ in range(40):
        wanted, limit = filter_at_random(written, random), random.choice((1, 7, 1_000))
        events = [each.index for each in lines if each.of and wanted.fits(each)][-limit:]
        after = events[0] if len(events) == limit else wanted.after_index
        has_gaps = not wanted.pseudonym and not wanted.kinds
        gaps = [each.index for each in lines if each.kind == "gap" and each.index > after and has_gaps]
        batches = [each async for each in written.reader.read(wanted, limit=limit, follow=False)]
        found = [n for each in batches for n in (*(e.index for e in each.events), *(g.to_index for g in each.gaps))]
        expected = sorted([*events, *gaps])
        # Only gaps before the period may be left out.
        earlier = [each for each in gaps if NOW_MS + each < wanted.since_ms and each not in found]
        assert found == expected[len(earlier) :], (wanted, limit)
        assert all(len(event.chain) == 64 for each in batches for event in each.events)


async def test_an_event_that_is_written_during_a_search_comes_once(
    written: Written, monkeypatch: pytest.MonkeyPatch
) -> None:
    written.write(sign_in(), sign_in())
    end = written.reader._find_end

    def end_and_write(key: AddressKey) -> object:
        cursor = end(key)
        written.write(*(sign_in() for _ in range(10)))
        return cursor

    monkeypatch.setattr(written.reader, "_find_end", end_and_write)
    batches = written.reader.read(Wanted(), limit=100, follow=True)
    assert await next_events(batches, 12) == list(range(2, 14))
    written.write(sign_in())
    assert await next_events(batches, 1) == [14]
    await batches.aclose()


async def test_a_search_ends_with_its_call(written: Written, monkeypatch: pytest.MonkeyPatch) -> None:
    written.write(*(sign_in() for _ in range(60)))
    loop, blocks, has_ended = asyncio.get_running_loop(), list[Block](), threading.Event()
    call = asyncio.ensure_future(written.past())
    call.add_done_callback(lambda _: has_ended.set())
    read = Block.read

    def read_and_cancel(block: Block, directory: Path) -> bytes:
        blocks.append(block)
        loop.call_soon_threadsafe(call.cancel)
        assert has_ended.wait(20)
        return read(block, directory)

    monkeypatch.setattr(Block, "read", read_and_cancel)
    await asyncio.wait([call])
    await loop.shutdown_default_executor()
    assert len(blocks) == 1


async def next_events(batches: AsyncIterator[EventBatch], count: int) -> list[int]:
    found: list[int] = []
    async with asyncio.timeout(20):
        while len(found) < count:
            found += [event.index for event in (await anext(batches)).events]
    return found


async def test_following_returns_each_event_once_across_files(written: Written) -> None:
    written.write(sign_in(), sign_in())
    batches = aiter(written.reader.read(Wanted(), limit=1, follow=True))
    assert await next_events(batches, 1) == [3]
    for start in range(4, 44, 4):
        written.write(*(sign_in() for _ in range(4)))
        assert await next_events(batches, 4) == list(range(start, start + 4))
    written.reader.close()
    with pytest.raises(SourceClosed):
        await next_events(batches, 1)


async def test_following_without_a_limit_returns_new_events_only(written: Written) -> None:
    written.write(sign_in(), sign_in())
    batches = aiter(written.reader.read(Wanted(), limit=0, follow=True))
    assert await anext(batches) == EventBatch()
    written.write(sign_in())
    assert await next_events(batches, 1) == [4]
    await batches.aclose()  # type: ignore[attr-defined] # it is a generator


async def test_following_goes_on_when_old_files_are_removed(written: Written) -> None:
    written.write(*(sign_in() for _ in range(30)))
    batches = aiter(written.reader.read(Wanted(), limit=0, follow=True))
    await anext(batches)
    for path in sorted(written.path.iterdir())[:-1]:
        path.unlink()
    written.write(sign_in())
    assert await next_events(batches, 1) == [32]
    assert await written.past(Wanted(after_index=31)) == [32]
    await batches.aclose()  # type: ignore[attr-defined] # it is a generator


async def test_names_are_found_for_present_and_former_users_only(written: Written) -> None:
    driver = written.driver
    pseudonyms = {name: driver.state.pseudonyms.pseudonym_of(name) for name in ("alice", "bob", "nobody")}
    driver.run(AddUser("alice"))
    driver.run(AddUser("bob"))
    asked = frozenset({*pseudonyms.values(), "not hexadecimal"})
    assert await written.reader.names(asked) == {pseudonyms["alice"]: "alice", pseudonyms["bob"]: "bob"}
    driver.run(DeleteUser("bob"))
    assert await written.reader.names(asked) == {pseudonyms["alice"]: "alice", pseudonyms["bob"]: "bob"}
    driver.run(ForgetUser("bob"))
    assert await written.reader.names(asked) == {pseudonyms["alice"]: "alice"}


async def test_a_new_user_has_a_name_at_once(written: Written) -> None:
    """With 600 users, the pieces of the table have several each. A deleted user's name moves to another table."""
    driver = written.driver
    for number in range(600):
        name = f"user-{number}"
        driver.run(AddUser(name))
        if number % 3 == 0:
            driver.run(DeleteUser(name))
        pseudonym = driver.state.pseudonyms.pseudonym_of(name)
        assert await written.reader.names(frozenset({pseudonym})) == {pseudonym: name}, "a new user has no name"
    everyone = frozenset(driver.state.pseudonyms.pseudonym_of(f"user-{number}") for number in range(600))
    assert len(await written.reader.names(everyone)) == 600


async def gaps_and_first_index(batches: AsyncIterator[EventBatch]) -> tuple[list[GapRecord], int]:
    gaps: list[GapRecord] = []
    while not (batch := await anext(batches)).events:
        gaps += batch.gaps
    return gaps, batch.events[0].index


@pytest.mark.parametrize("is_following", [False, True])
async def test_removed_files_are_a_gap(written: Written, is_following: bool) -> None:
    written.write(sign_in())
    wanted = Wanted(since_ms=NOW_MS)
    async with aclosing(written.reader.read(wanted, limit=100, follow=is_following)) as batches:
        if is_following:
            assert await next_events(batches, 1) == [2]
        written.write(*(sign_in() for _ in range(30)))
        for path in sorted(written.path.iterdir())[:-2]:
            path.unlink()
        gaps, first_index = await gaps_and_first_index(batches)
    assert gaps == [GapRecord(3 if is_following else 1, first_index - 1)], "events are missing without a gap"


@pytest.mark.parametrize(("limit", "gaps", "first_index"), [(3, [GapRecord(5, 8)], 9), (7, [], 5)])
async def test_a_follower_is_told_if_more_than_its_limit_has_happened_since_its_index(
    written: Written, limit: int, gaps: list[GapRecord], first_index: int
) -> None:
    written.write(*(sign_in() for _ in range(10)))
    async with aclosing(written.reader.read(Wanted(after_index=4), limit=limit, follow=True)) as batches:
        assert await gaps_and_first_index(batches) == (gaps, first_index)


def test_pseudonyms_use_the_key_of_the_current_state(tmp_path: Path) -> None:
    """A node that joins gets the key of the pseudonyms only with its first snapshot."""
    written = Written(tmp_path)
    before = written.reader.pseudonym_of("anna")
    written.driver.state.pseudonyms = Pseudonyms(b"\1" * REQUEST_KEY_BYTES)
    assert written.reader.pseudonym_of("anna") != before
