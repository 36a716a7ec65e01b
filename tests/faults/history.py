"""One test run with real nodes: faults strike one after another under load. After each, all nodes must recover."""

import logging
import time
from collections import Counter
from collections.abc import Iterable
from dataclasses import dataclass, field, fields
from pathlib import Path
from random import Random

from tests.faults.load import Load
from tests.faults.nemeses import Nemesis
from tests.faults.record import word
from tests.linearizability.operations import Operation, write
from tests.support.faults.fleet import Fleet
from tests.support.faults.proxy import Proxy

LOG = logging.getLogger(__name__)


@dataclass
class Summary:
    histories: int = 0
    operations: int = 0
    unanswered: int = 0
    kinds: Counter[str] = field(default_factory=Counter)
    answers: Counter[str] = field(default_factory=Counter)
    faults: Counter[str] = field(default_factory=Counter)
    recovery_s_max: float = 0.0
    violations: list[str] = field(default_factory=list)

    def add(self, other: Summary) -> None:
        for each in fields(self):
            mine, more = getattr(self, each.name), getattr(other, each.name)
            setattr(self, each.name, max(mine, more) if each.name == "recovery_s_max" else mine + more)


async def history(
    directory: Path, nodes: int, nemeses: Iterable[Nemesis], random: Random, summary: Summary | None = None
) -> Summary:
    """Runs the given faults on a new cluster, and returns the summary. A given `summary` is filled even on failure.

    Three front ends know all nodes' addresses; a fourth one knows only HAProxy's.

    Raises:
        AssertionError: the cluster did not recover, or digests differ. The record is kept in `directory`.
    """
    summary = summary or Summary()
    summary.histories += 1
    record: list[Operation] = []
    async with Fleet(directory, nodes) as fleet, Proxy(fleet) as proxy:
        load = Load([*[fleet.profile()] * 3, fleet.profile(proxy.endpoint)], Random(random.random()))
        record = load.record
        try:
            await load.begin()
            await load.goes_on()
            for nemesis in nemeses:
                before = len(record)
                summary.faults[nemesis.__name__] += 1
                try:
                    await nemesis(fleet, load, random)
                    over = time.monotonic()
                    fleet.network.heal()
                    await fleet.serving()
                    recovery_s = time.monotonic() - over
                    # Nodes have the same index only while no client writes.
                    await load.pause()
                    await fleet.equal()
                    load.go_on()
                except BaseException as error:  # also a cancellation: every error names its fault
                    error.add_note(f"under {nemesis.__name__}, after {dict(summary.faults)}")
                    raise
                operations = len(record) - before
                LOG.info("%s: %d operations, recovered in %.1f s", nemesis.__name__, operations, recovery_s)
                summary.recovery_s_max = max(summary.recovery_s_max, recovery_s)
            await load.pause()
            await fleet.equal()
            summary.violations += await load.check()
            told = await fleet.told()
            assert told["failure_tolerance"] == (nodes - 1) // 2, told
            assert len({(node["digest"], node["digest_index"]) for node in told["nodes"]}) == 1, told
        finally:
            await load.close()
            write(directory / "record.jsonl", record)
            summary.operations = len(record)
            summary.unanswered = sum(1 for each in record if each.answer is None)
            summary.kinds, summary.answers = load.kinds, Counter(word(each) for each in record if each.answer)
    return summary
