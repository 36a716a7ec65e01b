"""Repairs the files that the scrub found damaged, from what the node has in memory.

| finding | repair |
|---|---|
| the current data file | write a new one; when it takes the old one's name, the old one is set aside |
| a generation that is damaged, or that this node did not write | set it aside; the next data file replaces it |
| a missing generation | expect it no longer |
| a segment of the journal | write a data file if the journal has grown much, then `Journal.rebuild` |
| a segment that this node did not write | set it aside, so that no start reads it |
| permissions | none: the operator decides who may read the file |

No file is removed before its replacement is on the disk (datastore/DESIGN.md). If a repair is not possible now, the
next scan finds the damage again.
"""

import asyncio
import contextlib
from collections.abc import Callable
from functools import partial
from typing import Final

from cluster.node.consensus.consensus import Consensus
from cluster.node.offload import run_in
from cluster.node.scrub.detection import Fault, FileKind, Finding

# The event loop seals the new journal. If more than this follows the data file, a new data file is written first.
REBUILT_BYTES_MAX: Final = 256 << 10
WAIT_S: Final = 30.0
TRIES: Final = 3


class FileRepair:
    """Repairs damaged files. Use it from the event loop only."""

    def __init__(self, consensus: Consensus) -> None:
        self._consensus = consensus

    async def repair(self, findings: list[Finding], aside: str) -> list[Finding]:
        """Repair what is possible now, and return those findings. `aside` is the suffix for files set aside."""
        repaired: list[Finding] = []
        for finding in findings:
            match finding.kind, finding.fault:
                case _, Fault.OPEN:
                    continue
                case FileKind.DATA_FILE, _:
                    is_repaired = await self._repair_data_file(aside)
                case FileKind.GENERATION, _:
                    is_repaired = await self._repair_generation(finding, aside)
                case FileKind.SEGMENT, Fault.STRAY:
                    is_repaired = self._set_aside_stray_segment(finding, aside)
                case _:
                    continue
            if is_repaired:
                repaired.append(finding)
        segments = [each for each in findings if each.kind is FileKind.SEGMENT and each.fault not in _NO_REBUILD]
        is_data_file_damaged = any(each.kind is FileKind.DATA_FILE and each not in repaired for each in findings)
        if segments and not is_data_file_damaged and await self._rebuild_journal(aside):
            repaired += segments
        return repaired

    async def _repair_data_file(self, aside: str) -> bool:
        """Write a new data file. Returns False if impossible now, as when the audit trail cannot be written."""
        consensus = self._consensus
        before = consensus.data_files.written_count
        if not await self._wait_for_data_files() or not consensus.write_data_file(aside=aside):
            return False
        return await self._wait_for_data_files() and consensus.data_files.written_count > before

    async def _repair_generation(self, finding: Finding, aside: str) -> bool:
        data_files = self._consensus.data_files
        if finding.fault is Fault.MISSING:
            await run_in(data_files.run_between_writes, partial(data_files.kept.forget, finding.number))
        else:
            await run_in(
                data_files.run_between_writes, partial(data_files.kept.set_aside, finding.path, finding.number, aside)
            )
        return True

    def _set_aside_stray_segment(self, finding: Finding, aside: str) -> bool:
        """Set aside a stray segment. Returns False during a sync, or if the journal itself has begun that segment.

        The rename runs in the sync thread, so no sync can begin a segment with this number before it.
        """
        consensus = self._consensus
        if consensus.syncing.running or finding.number in consensus.journal.expected_segments().known:
            return False
        journal = consensus.journal
        consensus.syncing.run_between_syncs(partial(journal.set_aside, finding.number, aside))
        return True

    async def _rebuild_journal(self, aside: str) -> bool:
        """Starts the journal over after the current data file. False: not possible now."""
        consensus = self._consensus
        journal = self._consensus.journal
        for _ in range(TRIES):
            if not await self._wait_for_data_files():
                return False
            if self._bytes_after_data_file() <= REBUILT_BYTES_MAX:
                break
            if not consensus.write_data_file():
                return False
        if not await self._wait_for_data_files():
            return False
        index = consensus.data_files.current.position.index
        if journal.term_at(index) is None:
            return False
        journal.rebuild(index, aside)
        wanted = journal.written
        consensus.turn_soon()
        return await self._wait_until(lambda: journal.synced >= wanted)

    def _bytes_after_data_file(self) -> int:
        journal = self._consensus.journal
        first = self._consensus.data_files.current.position.index + 1
        if first > journal.last_index or first <= journal.base_index:
            return 0
        return sum(len(entry.data) for entry in journal.entries(first, 2 * REBUILT_BYTES_MAX))

    async def _wait_for_data_files(self) -> bool:
        """Wait until no data file is being written or installed. Returns False if that takes too long."""
        await self._consensus.finish_data_file()
        return await self._wait_until(lambda: self._consensus.data_files.is_settled)

    async def _wait_until(self, condition: Callable[[], bool]) -> bool:
        """Waits for the condition. If True is returned, the condition holds until the caller awaits again."""
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(WAIT_S):
                while not condition() and not self._consensus.failed:  # noqa: ASYNC110 - rare: after damage only
                    await asyncio.sleep(0.01)
        return condition() and not self._consensus.failed


_NO_REBUILD: Final = frozenset({Fault.OPEN, Fault.STRAY})
