"""Runs commands with a client's profile."""

import asyncio
import json
import subprocess

from tests.support.end_to_end.running import COMMAND, WAIT_S


async def run(cluster, *words, expected=0, profile=None):
    """What the command prints, on both streams; with --json, its document."""
    command = [*COMMAND, *words, "--profile", str(profile or cluster.directory / "client.toml")]
    done = await asyncio.to_thread(
        subprocess.run, command, capture_output=True, text=True, stdin=subprocess.DEVNULL, timeout=WAIT_S, check=False
    )
    assert done.returncode == expected, done.stderr
    return json.loads(done.stdout) if "--json" in words else done.stdout + done.stderr
