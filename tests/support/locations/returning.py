"""Restores clusters of real nodes from a shared backup folder, and asks the nodes that return."""

import asyncio
import json
import time
from dataclasses import replace

from tests.support.end_to_end.running import Process, wait_for
from tests.support.locations.commands import command
from watchword.errors import WatchwordError
from watchword.internal_client import InternalClient

ALL = (1, 2, 3)


def use_folder(cluster, folder, numbers=ALL):
    folder.mkdir(mode=0o750, exist_ok=True)
    for number in numbers:
        with (cluster.node(number) / "watchword.toml").open("a") as file:
            file.write(f'\n[backups]\ndirectory = "{folder}"\n')


async def until_archived(cluster, folder):
    async with cluster.client() as client:
        await client.add_user(f"marker-{time.time_ns()}")
        index = (await client.get_status()).node.applied_index

    def has_it():
        tips = (int(each.stem.rpartition("-")[2]) for each in folder.glob("*.archive"))
        return any(folder.glob("*.verified")) and max(tips, default=0) >= index

    await asyncio.to_thread(wait_for, has_it, "the archive")


def restore(cluster, source, directory, *options):
    done = command(cluster, "restore", source, "--dir", directory, "--kek", cluster.directory / "kek.key", *options)
    assert done.returncode == 0, done.stderr
    return done


def serve(cluster, directory):
    cluster.further.append(process := Process("serve", "--config", str(directory / "watchword.toml")))
    return process


def problems_of(cluster):
    return {each["name"]: each for each in json.loads(command(cluster, "status", "--json").stdout)["problems"]}


async def is_accepted(cluster, endpoint, user, passcode):
    """Ask as a new program, which has seen no later incarnation."""
    async with InternalClient(replace(cluster.profile.at(endpoint), incarnation_file=None), timeout_s=1.0) as client:
        try:
            return (await client.verify(user, passcode)).accepted
        except WatchwordError:
            return False
