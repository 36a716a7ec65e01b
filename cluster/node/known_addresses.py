"""Keeps the nodes' IP addresses on disk, so that a node or an agent finds them after a start without DNS."""

import asyncio
import time
from collections.abc import Callable, Collection, Iterable
from contextlib import suppress
from pathlib import Path
from typing import Final, NoReturn

from datastore.private_files import replace_file
from watchword.lookups import ADDRESSES_FILE, DNS_ADVICE, lookups

CHECK_S: Final = 1.0
AGAIN_S: Final = 15.0  # between two lookups of a name
FAILING_S: Final = 2 * AGAIN_S  # so that a single failed lookup is no problem


async def keep_addresses(directory: Path, hosts: Callable[[], Collection[str]]) -> NoReturn:
    """Look up the hosts regularly, and write the file when their addresses change. A failed write is repeated."""
    written = lookups.export(())
    while True:
        current = hosts()
        for host in current:
            lookups.begin(host, AGAIN_S)
        await asyncio.sleep(CHECK_S)
        if (contents := lookups.export(current)) != written:
            with suppress(OSError):
                await asyncio.to_thread(replace_file, directory / ADDRESSES_FILE, contents)
                written = contents


class DnsWatch:
    """Notices when lookups keep failing."""

    def __init__(self, monotonic: Callable[[], float] = time.monotonic) -> None:
        self._monotonic = monotonic
        self._worked_at = monotonic()

    def problem(self, hosts: Iterable[str]) -> str | None:
        """Describe lookups that keep failing. Call this regularly. A name without any address is reported at once."""
        failing = []  # the least is a name without a known address, if there is one
        for host in hosts:
            if why := lookups.failure(host):
                failing.append((bool(lookups.recall(host)), why))
        if not failing:
            self._worked_at = self._monotonic()
            return None
        is_known, why = min(failing)
        if is_known and self._monotonic() - self._worked_at < FAILING_S:
            return None
        effect = "its last known address is used" if is_known else "it can't be reached"
        return f"{why}, so {effect}: {DNS_ADVICE}"
