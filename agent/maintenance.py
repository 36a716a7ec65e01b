"""The agent's part in planned work: it ends a drain after the reboot, and inhibits a shutdown that would stop sign-ins.

`watchword drain` takes the lease MAINTENANCE with the agent's certificate, and leaves a `Drain` in its directory.
"""

import asyncio
import time
from asyncio.subprocess import DEVNULL, PIPE, Process
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path
from typing import Final

import msgspec
from structlog.typing import FilteringBoundLogger

from agent.machine.host import Host
from cluster.state.site.records import MAINTENANCE
from datastore.private_files import replace_file
from watchword.client import Client
from watchword.errors import Unavailable, WatchwordError
from watchword.paths import exists
from watchword.problems import Answers, current_statuses
from watchword.v1.cluster_pb2 import NODE_ROLE_UNREACHABLE, NODE_ROLE_UNSPECIFIED, GetStatusResponse

DRAIN_FILE: Final = "drain.json"
CHECK_S: Final = 2.0
INHIBIT: Final = (
    *("/usr/bin/systemd-inhibit", "--what=shutdown", "--mode=block", "--who=Watchword"),
    "--why=Sign-ins would stop, since another node is offline or drained",
    "/bin/cat",  # it ends with its standard input, and so with the agent
)


@dataclass(frozen=True, slots=True)
class Voters:
    """The names of the voting nodes, and of those that serve. `drained`: the machine that may stop at any moment."""

    names: frozenset[str]
    serving: frozenset[str]
    quorum: bool
    drained: str

    def have_majority_without(self, name: str, *, is_leaving: bool = False) -> bool:
        return len(self.serving - {name, self.drained}) > len(self.names - {name} if is_leaving else self.names) // 2

    def need(self, name: str) -> bool:
        """Whether sign-ins would stop without this node. With fewer than three, no wait could change that."""
        return self.quorum and name in self.names and len(self.names) >= 3 and not self.have_majority_without(name)


def voters_in(answers: Answers) -> Voters:
    """A node that was not asked counts as the others report it. It is pure."""
    statuses = current_statuses(answers).values()
    best = next(iter(statuses), GetStatusResponse())
    own = {each.node.id: each.node for each in statuses}
    voters = [own.get(each.id, each) for each in (best.node, *best.peers) if each.voter]
    serving = (
        each.id
        for each in voters
        if each.role not in {NODE_ROLE_UNREACHABLE, NODE_ROLE_UNSPECIFIED}
        and (each.id in own or each.address not in answers)
        and (each.serving or not each.HasField("serving"))
    )
    return Voters(frozenset(each.id for each in voters), frozenset(serving), best.quorum, best.drained_machine)


class Drain(msgspec.Struct, frozen=True):
    """The lease's epoch, the path of a file that a reboot removes, and the lease's end by this machine's clock.

    The kernel's boot ID would not do: in a system container, a unit with its own /proc sees that of the host.
    """

    epoch: int
    marker: str
    until_s: float

    @property
    def is_before_reboot(self) -> bool:
        return exists(self.marker)


def load_drain(directory: Path) -> Drain | None:
    """None if there is none, or its time is over."""
    with suppress(OSError, msgspec.DecodeError):
        drain = msgspec.json.decode((directory / DRAIN_FILE).read_bytes(), type=Drain)
        return drain if time.time() < drain.until_s else None
    return None


def save_drain(host: Host, epoch: int, for_s: float) -> None:
    """Raises OSError."""
    (marker := host.memory / f"drain-{epoch}").touch()
    replace_file(host.agent / DRAIN_FILE, msgspec.json.encode(Drain(epoch, str(marker), time.time() + for_s)))


def is_drained(directory: Path) -> bool:
    drain = load_drain(directory)
    return drain is not None and drain.is_before_reboot


class Maintenance:
    """`name` is the machine's. `is_back` says whether all its services run. `may_inhibit`: it has systemd."""

    def __init__(
        self, directory: Path, name: str, is_back: Callable[[], bool], log: FilteringBoundLogger, *, may_inhibit: bool
    ) -> None:
        self._directory = directory
        self._name = name
        self._is_back = is_back
        self._log = log
        self._may_inhibit = may_inhibit
        self._ended: Drain | None = None
        self._inhibitor: Process | None = None
        self._has_failed = False

    async def run(self, client: Client) -> None:
        """Run until cancelled."""
        try:
            while True:
                await self.review(client)
                await asyncio.sleep(CHECK_S)
        finally:
            await self._release()

    async def review(self, client: Client) -> None:
        drain = await asyncio.to_thread(load_drain, self._directory)
        is_over = drain is not None and drain != self._ended and not drain.is_before_reboot
        if not (is_over or self._may_inhibit):
            return
        voters = voters_in(await client.get_statuses())
        await (self._inhibit() if self._may_inhibit and voters.need(self._name) else self._release())
        if drain and is_over and self._is_back() and self._name not in voters.names - voters.serving:
            try:
                await client.release_lease(MAINTENANCE, drain.epoch)
            except Unavailable:
                return
            except WatchwordError:  # a restore has ended it
                pass
            self._ended = drain

    async def _inhibit(self) -> None:
        if self._inhibitor is None:
            with suppress(OSError):
                self._inhibitor = await asyncio.create_subprocess_exec(*INHIBIT, stdin=PIPE, stdout=DEVNULL, env={})
            if self._inhibitor is not None:
                self._log.info("shutdown_inhibited")
                return
        if not self._has_failed and (self._inhibitor is None or self._inhibitor.returncode is not None):
            self._has_failed = True
            self._log.warning("shutdown_not_inhibited")

    async def _release(self) -> None:
        inhibitor = self._inhibitor
        self._inhibitor = None
        self._has_failed = False
        if inhibitor is not None:
            await inhibitor.communicate(b"")
