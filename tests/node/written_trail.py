"""An audit trail on disk, with its reader."""

from pathlib import Path

from cluster.node.events.reader import TrailReader
from cluster.node.events.trail import Trail, TrailLimits
from cluster.services.audit.event_source import Wanted
from cluster.state.core.results import Event
from datastore.files import RealFiles
from tests.support.node.trails import NOW_MS, PREFIX, open_trail
from tests.support.state.fixtures import Driver

FILES = RealFiles()


class Written:
    """A trail that the test writes, and its reader."""

    def __init__(self, path: Path, file_bytes: int = 2_000) -> None:
        self.driver = Driver()
        self.path = path / "events"
        self.trail: Trail = open_trail(FILES, str(self.path), limits=TrailLimits(file_bytes=file_bytes))
        self.reader = TrailReader(self.path, lambda: self.driver.state)
        self.index = 1

    def write(self, *events: Event) -> None:
        from cluster.node.events.lines import lines_of

        for event in events:
            self.index += 1
            self.trail.append(
                lines_of(self.index, NOW_MS + self.index, [event], self.driver.state.pseudonyms.pseudonym_of, PREFIX)
            )
            if self.trail.is_full():
                self.trail.rotate()

    async def past(self, wanted: Wanted | None = None, limit: int = 1_000) -> list[int]:
        batches = [batch async for batch in self.reader.read(wanted or Wanted(), limit=limit, follow=False)]
        return [event.index for batch in batches for event in batch.events]
