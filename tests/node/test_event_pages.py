"""Pages of an audit trail, newest first: together they have what a search from the beginning finds."""

from collections.abc import AsyncIterator
from itertools import count
from pathlib import Path

import pytest
from msgspec.structs import replace

from cluster.node.events import blocks, pages
from cluster.node.events.addresses import key_of
from cluster.node.events.lines import lines_of
from cluster.node.events.pages import Search
from cluster.services.audit.event_source import EventPage, EventPlace, Wanted
from cluster.state.core.results import Reason
from tests.node.written_trail import Written
from tests.support.long import long_except
from tests.support.node.trails import NOW_MS, PREFIX, locked, sign_in


@pytest.fixture
async def written(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> AsyncIterator[Written]:
    """Sixty sign-ins in several files, which are read in small blocks."""
    monkeypatch.setattr(blocks, "BLOCK_BYTES", 700)
    monkeypatch.setattr(pages, "PAUSE_S", 0)
    written = Written(tmp_path)
    for number in range(60):
        reason = Reason.WRONG if number % 4 else Reason.ACCEPTED
        written.write(sign_in(f"user-{number % 3}", reason, "vpn" if number % 5 else "mail"))
        if number % 10 == 0:
            written.write(locked(f"user-{number % 3}"))
    yield written
    written.trail.close()


@pytest.fixture(autouse=True, params=[0, 9, 1_000], ids=["no index", "partly indexed", "indexed"])
def _indexed_blocks(request: pytest.FixtureRequest, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(blocks, "INDEXED_MAX", request.param)


def read_page(
    written: Written, wanted: Wanted, before: EventPlace | None, limit: int, within_s: float, *, is_current: bool = True
) -> EventPage:
    index, key, clock = written.reader._index, key_of(written.driver.state), count()
    list(index.refresh(key))
    search = Search(written.path, index.summaries, key, wanted, before, is_current=is_current)
    return search.page(limit, within_s, lambda: next(clock) / 10_000)


def all_pages(written: Written, wanted: Wanted, limit: int, within_s: float = 60) -> list[int]:
    found, before = [], None
    while True:
        page = read_page(written, wanted, before, limit, within_s)
        found += [event.index for event in page.events]
        assert len(page.events) <= limit
        if page.older is None:
            return found
        assert before is None or page.older < before
        before = page.older


def filters(written: Written) -> list[Wanted]:
    pseudonym = written.driver.state.pseudonyms.pseudonym_of("user-1")
    return [
        Wanted(),
        Wanted(pseudonym=pseudonym),
        Wanted(reason="ACCEPTED", application="vpn"),
        Wanted(kinds=frozenset({"user_locked", "user_added"})),
        Wanted(client="frontend/x"),
        Wanted(since_ms=NOW_MS + 20, until_ms=NOW_MS + 40),
        Wanted(after_index=50),
        Wanted(applications=frozenset({"MAIL", "wiki"})),
        Wanted(token_id="token-1", decision="REJECT"),
    ]


@pytest.mark.parametrize("limit", long_except([1, 3, 1_000], 3, 1_000))
async def test_the_pages_have_everything_once_newest_first(written: Written, limit: int) -> None:
    for wanted in filters(written):
        expected = await written.past(wanted)
        assert all_pages(written, wanted, limit) == expected[::-1], wanted


async def test_a_page_ends_when_its_time_is_over_and_the_next_one_goes_on(written: Written) -> None:
    for wanted in filters(written):
        assert all_pages(written, wanted, 1_000, within_s=0) == (await written.past(wanted))[::-1]


async def test_the_first_page_names_the_newest_entry(written: Written) -> None:
    assert read_page(written, Wanted(pseudonym="0" * 32), None, 5, 60).newest_index == written.index


async def test_a_line_that_is_being_written_is_left_out(written: Written) -> None:
    last = sorted(written.path.iterdir())[-1]
    with last.open("ab") as file:
        file.write(b'{"index":99,"time":"')
    assert read_page(written, Wanted(), None, 1, 60).events[0].index == written.index


async def test_an_encrypted_address_is_found_in_a_block_that_has_grown(written: Written) -> None:
    state, wanted = written.driver.state, Wanted(address="::ffff:192.0.2.2")
    assert not all_pages(written, wanted, 5)
    events = [replace(sign_in(), address=f"192.0.2.{number}") for number in (1, 2, 22)]
    written.trail.append(lines_of(99, NOW_MS + 99, events, state.pseudonyms.pseudonym_of, PREFIX, key_of(state)))
    assert [(each.number, each.address) for each in read_page(written, wanted, None, 5, 60).events] == [
        (2, "192.0.2.2")
    ]


def gaps(written: Written, wanted: Wanted, limit: int = 1_000, *, is_current: bool = True) -> list[tuple[int, int]]:
    found, before = [], None
    while True:
        page = read_page(written, wanted, before, limit, 60, is_current=is_current)
        found += [(gap.since_ms, gap.until_ms) for gap in page.missing]
        if (before := page.older) is None:
            return found


async def test_a_gap_is_reported_once_by_every_search_that_it_may_affect(written: Written) -> None:
    assert gaps(written, Wanted()) == []
    gap = (NOW_MS + written.index, NOW_MS + 500)
    assert gaps(written, Wanted(), 7, is_current=False) == [(gap[0], 0)]
    written.trail._wall_ms = lambda: gap[1]
    written.trail.rotate()
    written.trail.note_gap(written.index + 1, 500, "a snapshot")
    written.index = 500
    written.write(*[sign_in()] * 14)
    for wanted in (Wanted(), Wanted(pseudonym="0" * 32), Wanted(since_ms=NOW_MS + 200, until_ms=NOW_MS + 300)):
        assert gaps(written, wanted) == gaps(written, wanted, 7) == [gap]
    assert gaps(written, Wanted(until_ms=NOW_MS + 40)) == gaps(written, Wanted(since_ms=NOW_MS + 501)) == []


async def test_removed_files_and_damaged_lines_are_gaps(written: Written) -> None:
    files = sorted(written.path.iterdir())
    files[0].unlink()
    files[3].unlink()
    files[6].write_bytes(files[6].read_bytes().replace(b'"kind":"verify"', b"damage", 1))
    assert [since_ms > 0 for since_ms, _ in gaps(written, Wanted())] == [True, True, False]


async def test_events_that_a_node_writes_while_catching_up_are_found_by_their_own_time(written: Written) -> None:
    written.trail._wall_ms = lambda: NOW_MS + 3_600_000
    written.trail.rotate()
    written.write(*[sign_in()] * 14)
    wanted = Wanted(until_ms=NOW_MS + 1_000)
    assert all_pages(written, wanted, 1_000) == list(range(written.index, 1, -1))
