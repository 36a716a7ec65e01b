"""Tells every node the problems that only this machine can see, including those of its node."""

import asyncio
import os
from collections.abc import Iterable, Iterator
from contextlib import suppress
from pathlib import Path
from typing import Final

from agent.machine import sealing
from agent.machine.host import Host, this_host
from cluster.node.directory import FENCED
from cluster.state.site.records import PROBLEM_BYTES_MAX
from watchword.errors import one_line
from watchword.internal_client import InternalClient
from watchword.problems import MACHINE_PROBLEMS_MAX, notice, warning
from watchword.v1.problems_pb2 import SiteProblem

REPORT_S: Final = 3.0


class ProblemReports:
    def __init__(self, directory: Path) -> None:
        self._directory = directory
        self._of_node: list[SiteProblem] = []

    async def send(self, client: InternalClient, of_agent: Iterable[SiteProblem] = ()) -> None:
        found = [
            *self._of_node,
            *of_agent,
            *await asyncio.to_thread(lambda: list(list_machine_problems(self._directory))),
        ]
        for problem in found:
            problem.text = one_line(problem.text).encode()[:PROBLEM_BYTES_MAX].decode(errors="ignore")
        self._of_node = await client.report_problems(found[:MACHINE_PROBLEMS_MAX])


def list_machine_problems(directory: Path) -> Iterator[SiteProblem]:
    """The problems of the installation or the container to which an agent's directory belongs. Blocks on the disk."""
    if (container := this_host().container) and container.agent == directory:
        with suppress(OSError):  # the file exists only while there is a problem
            yield warning("mounted_secret_wrong", container.secret_problem.read_text())
    for host in (each for each in map(Host, directory.parents) if each.agent == directory):
        if os.path.exists(host.etc / sealing.PLAIN):
            yield notice("key_not_sealed", sealing.NO_TPM)
        if os.path.exists(host.node / FENCED):
            text = "a failover or a restore has replaced this machine's node: run `watchword rejoin HOST CODE` there"
            yield warning("node_fenced", f"{text}, with a code from `watchword machine code`")
