"""The time to back up a node, and to restore it, with the commands that an operator uses.

The throughput is compared with `cp`, `sync` and `sha256sum` of the same bytes in the same run.
"""

from __future__ import annotations

import asyncio
import shutil
import subprocess
import sys
import time
from collections.abc import Sequence
from pathlib import Path

from bench.cluster_under_test import CLIENT, KEK_FILE, ClusterUnderTest
from cluster.node.bootstrap import CA_FILE

RECOVERED_USERS = (1_000, 10_000, 100_000)
MIB = 2**20


def watchword(*words: str | Path) -> list[str]:
    return [sys.executable, "-m", "tools.main", *map(str, words)]


def profile_file(cluster: ClusterUnderTest) -> Path:
    """Writes an operator's profile with all nodes."""
    file = cluster.directory / f"{CLIENT}.toml"
    endpoints = ", ".join(f'"{endpoint}"' for endpoint in cluster.endpoints.values())
    file.write_text(
        f'endpoints = [{endpoints}]\nca_file = "node-1/{CA_FILE}"\n'
        f'certificate_file = "{CLIENT}.pem"\nkey_file = "{CLIENT}.key"\n',
        encoding="utf-8",
    )
    return file


def seconds_of(command: Sequence[str]) -> float:
    began = time.perf_counter()
    subprocess.run(command, check=True, stdout=subprocess.DEVNULL)
    return time.perf_counter() - began


async def measure_recovery(directory: Path, users: int) -> dict[str, float]:
    """Back up one node with that many users, copy the same bytes in a shell, lose the node and restore it.

    The times include the start of each command. `command_s` is the time of a command that does nothing.
    """
    cluster = await asyncio.to_thread(ClusterUnderTest.make, directory / "lost", users, 1)
    backup, copy = directory / "bench.backup", directory / "copy"
    cluster.start()
    try:
        await cluster.ready()
        kek, profile = cluster.directory / KEK_FILE, profile_file(cluster)
        create = watchword("backup", "create", backup, "--profile", profile, "--kek", kek)
        create_s = await asyncio.to_thread(seconds_of, create)
    finally:
        await asyncio.to_thread(cluster.stop)
    shell = f"cp '{backup}' '{copy}' && sync '{copy}' && sha256sum '{copy}'"
    shell_s = await asyncio.to_thread(seconds_of, ["sh", "-c", shell])
    verify_s = await asyncio.to_thread(seconds_of, watchword("backup", "verify", backup, "--kek", kek))
    shutil.rmtree(cluster.directory / "node-1")
    began = time.perf_counter()
    restore = watchword("restore", backup, "--dir", cluster.directory / "node-1", "--kek", kek)
    restore_s = await asyncio.to_thread(seconds_of, restore)
    cluster.start("node-1")
    try:
        await cluster.ready("node-1")
        recovered_s = time.perf_counter() - began
    finally:
        await asyncio.to_thread(cluster.stop)
    return {
        "backup_mib": backup.stat().st_size / MIB,
        "command_s": await asyncio.to_thread(seconds_of, watchword("--help")),
        "create_s": create_s,
        "cp_sync_sha256sum_s": shell_s,
        "verify_s": verify_s,
        "restore_s": restore_s,
        "recovery_s": recovered_s,
    }
