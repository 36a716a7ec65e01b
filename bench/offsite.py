"""The memory that a restore needs to fetch its files from a month-old off-site storage, and from a new one.

    python -m bench.offsite           a simulated S3 bucket
    python -m bench.offsite --sftp    a real SFTP server; this needs root

Three busy machines have each stored a bundle every 15 seconds, and a backup every hour. The last backup is an hour old.
Older files are empty, since no restore reads them. The command exits with 1 if the bucket misses its target.
"""

import argparse
import json
import os
import sys
import tempfile
import time
from collections.abc import Iterator
from contextlib import suppress
from dataclasses import replace
from multiprocessing import get_context
from pathlib import Path
from typing import Final

import psutil

from agent.offsite import names
from agent.offsite.access import Access
from agent.offsite.store import Store
from tests.support.offsite import folders
from tests.support.offsite.servers import sftp_server
from tests.support.offsite.simulated_bucket import simulated_bucket

MACHINES: Final = 3
INTERVAL_S, HOUR_S, MONTH_S = 15, 3600, 30 * 86_400  # the log has one entry for each second
MORE_MIB_MAX: Final = 256


def _store_last_hour(directory: Path, store: object) -> None:
    for _ in range(MACHINES):
        node = folders.Folder(directory, store).backup(MONTH_S).copy()
        for index in range(MONTH_S, MONTH_S + HOUR_S, INTERVAL_S):
            node.archive(index + 1, index + INTERVAL_S).copy()


def _older_names() -> Iterator[str]:
    for index in range(0, MONTH_S, INTERVAL_S):
        backup = names.describe_backup(folders.IDENTITY, index, folders.START_MS + 1000 * index)
        bundle = replace(backup, first=index + 1, last=index + INTERVAL_S, is_backup=False)
        for each in ([bundle] if index % HOUR_S else [bundle, backup]) * MACHINES:
            yield each.name(os.urandom(8))


def _fetch(access: Access, directory: Path) -> None:
    with Store(access, directory) as store:
        files, result = folders.fetch(store, directory)
    assert (len(files), result.skipped) == (1 + HOUR_S // INTERVAL_S, []), "the last hour was not fetched"


def _measured(access: Access, directory: Path) -> dict[str, int]:
    """Fetch in a new process. The peak includes that of rclone."""
    child, peak, began = get_context("spawn").Process(target=_fetch, args=(access, directory)), 0, time.monotonic()
    child.start()
    while child.is_alive():
        with suppress(psutil.NoSuchProcess):
            process = psutil.Process(child.pid)
            peak = max(peak, sum(each.memory_info().rss for each in (process, *process.children())))
        child.join(0.1)
    assert child.exitcode == 0, "the fetch has failed"
    return {"peak_mib": peak >> 20, "seconds": round(time.monotonic() - began)}


def _from_s3(directory: Path) -> Iterator[dict[str, int]]:
    with simulated_bucket() as bucket:
        _store_last_hour(directory, bucket)
        yield _measured(bucket.access(), directory)
        bucket.names = sorted([*bucket.names, *_older_names()])
        yield _measured(bucket.access(), directory)


def _from_sftp(directory: Path) -> Iterator[dict[str, int]]:
    with sftp_server() as server:
        folder = server.new_folder() / "copies"
        _store_last_hour(directory, folders.LocalStore(folder))
        yield _measured(server.access(folder, "reader"), directory)
        for name in _older_names():
            (folder / name).touch()
        yield _measured(server.access(folder, "reader"), directory)


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--sftp", action="store_true")
    is_sftp = parser.parse_args().sftp
    with tempfile.TemporaryDirectory(prefix="watchword-bench-") as directory:
        new, old = (_from_sftp if is_sftp else _from_s3)(Path(directory))
    print(json.dumps({"new": new, "after_a_month": old}))
    return int(not is_sftp and old["peak_mib"] - new["peak_mib"] > MORE_MIB_MAX)


if __name__ == "__main__":
    sys.exit(main())
