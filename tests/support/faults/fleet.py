"""Real nodes, each on its own host in the tests' network. One node has a small disk, one has an adjustable clock.

DIR/client.toml ca.pem developer.pem developer.key root.key kek.key
DIR/disk-N/node/   a node's directory: watchword.toml, certificate, data file, journal, log
"""

import asyncio
import json
import os
import signal
import subprocess
import time
from collections.abc import Callable
from pathlib import Path
from types import TracebackType
from typing import Any, Self

from cluster.node import bootstrap
from cluster.node.certificates.x509 import Credential, issue_node, node_identity
from cluster.node.clock import system_wall_ms
from cluster.state.core.names import Address
from cluster.state.core.records import Role
from datastore.files import RealFiles
from datastore.keys import KeyRing, key_text, new_kek, write_kek_file
from tests.support.end_to_end.fake_time import faketime
from tests.support.end_to_end.running import COMMAND, WAIT_S, Process, wait_for
from tests.support.faults.network import PREFIX, Network, run
from watchword.errors import WatchwordError
from watchword.internal_client import InternalClient
from watchword.profile import Profile, load_profile
from watchword.v1.cluster_pb2 import GetStatusResponse

PORT = 7400
PROXY_HOST = 100
OPERATOR = "developer"
EXIT_KILLED = -signal.SIGKILL
DISK_MB = 64
FILLS_MAX = 100
# The time within which all nodes must serve and be equal after a fault; long enough for a busy machine.
RECOVERY_S = 60.0
ANSWER_S = 30.0


class Fleet:
    """`count` nodes, numbered from 1. As a context manager, it removes its processes, mounts and hosts at the end."""

    def __init__(self, directory: Path, count: int) -> None:
        self.directory = directory
        self.numbers = tuple(range(1, count + 1))
        self.small_disk, self.stepped_clock = 2, count
        self.network = Network()
        self.processes: dict[int, Process] = {}
        # By incarnation and index: each digest, with a node that reported it. A failover changes an index's digest.
        self.digests: dict[tuple[int, int], dict[bytes, str]] = {}
        self._mounts: list[Path] = []
        self._step = directory / "clock-step"
        self._watcher: InternalClient | None = None

    async def __aenter__(self) -> Self:
        try:
            for number in self.numbers:
                self.network.add(number)
            self.network.add(PROXY_HOST)
            self._make()
            self._watcher = InternalClient(self.profile(), timeout_s=3.0)
            for number in self.numbers:
                self.start(number)
            await self.equal()
        except BaseException:  # also a cancellation or an interrupt: what was made on the machine must go
            await self.close()
            raise
        return self

    async def __aexit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        await self.close()

    async def close(self) -> None:
        if self._watcher is not None:
            await self._watcher.close()
        for process in self.processes.values():
            process.close()
        self.network.close()
        self._unmount()

    # Files

    def node(self, number: int) -> Path:
        return self.directory / f"disk-{number}" / "node"

    def address(self, number: int, port: int = PORT) -> Address:
        return Address(self.network.address(number), port)

    def _make(self) -> None:
        files, now_ms, kek = RealFiles(), system_wall_ms(), new_kek(os.urandom)
        self._step.write_text("+0")
        proxy = self.network.address(PROXY_HOST)
        nodes = [
            bootstrap.NewNode(
                f"node-{n}", self.address(n), self.address(n, PORT + 1), self.address(n, PORT + 2), (proxy,)
            )
            for n in self.numbers
        ]
        cluster = bootstrap.new_cluster(nodes, {OPERATOR: (Role.OPERATOR, Role.FRONTEND)}, os.urandom, now_ms)
        write_kek_file(files, str(self.directory / "kek.key"), key_text(kek))
        (self.directory / "ca.pem").write_bytes(cluster.root.chain_pem)
        certificate, key = bootstrap.write_client_files(files, self.directory, cluster, OPERATOR, now_ms)
        self._issuing, self._cluster_id = cluster.issuing, cluster.identity.cluster_id
        self._members = {int(node.name.removeprefix("node-")): (m, node) for m, node in cluster.members.items()}
        for number, (member_id, node) in self._members.items():
            self.node(number).parent.mkdir(mode=0o700)
            if number == self.small_disk:
                self._mount(self.node(number).parent)
            bootstrap.write_first_files(
                files, self.node(number), cluster, member_id, KeyRing.generate(kek, os.urandom), os.urandom, now_ms
            )
            # Small limits: nodes that were away then need a snapshot.
            snapshots: dict[str, str | int] = {"journal_bytes": 1 << 18, "tail_bytes": 1 << 16}
            text = bootstrap.configuration_text(
                node, f"file:{self.directory / 'kek.key'}", log={"file": "log"}, snapshots=snapshots
            )
            (self.node(number) / bootstrap.CONFIGURATION_FILE).write_text(text)
        endpoints = ", ".join(f'"{self.address(number)}"' for number in self.numbers)
        (self.directory / "client.toml").write_text(
            f'endpoints = [{endpoints}]\nca_file = "ca.pem"\ncertificate_file = "{certificate}"\nkey_file = "{key}"\n'
        )

    def _mount(self, place: Path) -> None:
        """Mounts the small disk. The mount's source has the process id, which `sweep` looks for."""
        run("mount", "-t", "tmpfs", "-o", f"size={DISK_MB}m,mode=0700", f"{PREFIX}-{os.getpid()}", str(place))
        self._mounts.append(place)

    def _unmount(self) -> None:
        for place in self._mounts:
            subprocess.run(["umount", "--lazy", place], check=False, capture_output=True)

    def fill_disk(self) -> None:
        """Shrinks the small disk to the space in use. Tries again, since the node may write more meanwhile."""
        place = self.node(self.small_disk).parent
        for _ in range(FILLS_MAX):
            found = os.statvfs(place)
            used_kb = (found.f_blocks - found.f_bfree) * found.f_frsize // 1024
            command = ["mount", "-o", f"remount,size={used_kb}k", str(place)]
            done = subprocess.run(command, check=False, capture_output=True, text=True)
            if done.returncode == 0:
                return
        raise AssertionError(f"the disk could not be filled: {done.stderr}")

    def make_room(self) -> None:
        run("mount", "-o", f"remount,size={DISK_MB}m", str(self.node(self.small_disk).parent))

    def step_clock(self, seconds: int) -> None:
        """Sets the adjustable clock ahead of the real time. The node may be running."""
        self._step.write_text(f"{seconds:+d}")

    def put_certificate(self, number: int, issued_ms: int) -> None:
        """Gives a node a certificate that was issued at the given time."""
        member_id, node = self._members[number]
        credential: Credential = issue_node(
            self._issuing, node_identity(self._cluster_id, member_id), node.hosts, issued_ms
        )
        for name, contents in (("node.key", credential.key_pem), ("node.pem", credential.chain_pem)):
            (self.node(number) / name).write_bytes(contents)

    def log(self, number: int) -> str:
        return (self.node(number) / "log").read_text()

    # Processes

    def start(self, number: int) -> None:
        old = self.processes.pop(number, None)
        if old is not None:
            old.close()
        environment = None
        if number == self.stepped_clock:
            environment = {
                **faketime("+0"),
                "FAKETIME_TIMESTAMP_FILE": str(self._step),
                "FAKETIME_CACHE_DURATION": "1",
            }
            del environment["FAKETIME"]
        configuration = str(self.node(number) / bootstrap.CONFIGURATION_FILE)
        network = self.network.path(number)
        self.processes[number] = Process("serve", "--config", configuration, environment=environment, network=network)

    def signal(self, number: int, what: signal.Signals) -> None:
        self.processes[number].process.send_signal(what)

    async def kill(self, *numbers: int) -> None:
        for number in numbers:
            self.signal(number, signal.SIGKILL)
        for number in numbers:
            assert await self.ended(number) == EXIT_KILLED

    async def ended(self, number: int) -> int:
        return await asyncio.to_thread(self.processes[number].wait)

    def ended_by_themselves(self) -> list[int]:
        """The nodes whose process has ended. Faults of other nodes must not end a node."""
        return [number for number, process in self.processes.items() if process.process.poll() is not None]

    async def until(self, condition: Callable[[], bool], what: str) -> None:
        await asyncio.to_thread(wait_for, condition, what)

    # Status

    def profile(self, *endpoints: str) -> Profile:
        found = load_profile(self.directory / "client.toml")
        return Profile(endpoints or found.endpoints, found.ca_file, found.certificate_file, found.key_file)

    async def statuses(self) -> dict[int, GetStatusResponse]:
        """The status of each node that answers. Raises AssertionError if two nodes differ in the digest of an index."""
        assert self._watcher is not None
        found = {}
        for answer in (await self._watcher.get_statuses()).values():
            if isinstance(answer, WatchwordError):
                continue
            found[int(answer.node.id.removeprefix("node-"))] = answer
            if answer.node.HasField("digest"):
                said = self.digests.setdefault((answer.incarnation.counter, answer.node.digest_index), {})
                said[answer.node.digest] = answer.node.id
                assert len(said) == 1, f"at {answer.node.digest_index} digests differ: {said}"
        return found

    async def leader(self) -> int:
        return await self._led(lambda _number, _leader: True, "a leader")

    async def led_by_another(self, leader: int) -> int:
        """Waits until another node reports a new leader, and returns it."""
        return await self._led(lambda number, now: leader not in {number, now}, f"another leader than node-{leader}")

    async def _led(self, fits: Callable[[int, int], bool], what: str) -> int:
        deadline = time.monotonic() + RECOVERY_S
        while True:
            for number, status in (await self.statuses()).items():
                if status.quorum and status.leader:
                    leader = int(status.leader.removeprefix("node-"))
                    if fits(number, leader):
                        return leader
            assert time.monotonic() < deadline, f"waited {RECOVERY_S} s for {what}"
            await asyncio.sleep(0.1)

    async def without_quorum(self) -> None:
        """Waits until no node reports a quorum."""
        deadline = time.monotonic() + RECOVERY_S
        while any(status.quorum for status in (await self.statuses()).values()):
            assert time.monotonic() < deadline, f"a node claims a majority after {RECOVERY_S} s without one"
            await asyncio.sleep(0.1)

    async def serving(self) -> None:
        """Waits until all nodes serve, and each answers a request that needs a quorum. Clients may go on meanwhile."""
        await self._well(places_max=len(self.numbers))
        await asyncio.gather(*(self._answers(number) for number in self.numbers))

    async def _answers(self, number: int) -> None:
        async with InternalClient(self.profile(str(self.address(number))), timeout_s=ANSWER_S) as client:
            await client.list_users(page_size=1)

    async def equal(self) -> None:
        """Waits until all nodes serve and have the same index and digest. No client may send requests meanwhile."""
        await self._well(places_max=1)

    async def _well(self, places_max: int) -> None:
        before = time.monotonic()
        while True:
            statuses = await self.statuses()
            places = {(status.node.digest_index, status.node.digest) for status in statuses.values()}
            serving = [number for number, status in statuses.items() if status.node.serving]
            if len(serving) == len(self.numbers) and len(places) <= places_max:
                return
            ended = self.ended_by_themselves()
            assert not ended, f"ended by themselves: {[self.processes[number].output for number in ended]}"
            told = f"serving {serving}, at {sorted(index for index, _ in places)}"
            assert time.monotonic() < before + RECOVERY_S, f"not recovered within {RECOVERY_S} s: {told}"
            await asyncio.sleep(0.1)

    async def told(self) -> dict[str, Any]:
        """The output of `watchword status --json`."""
        command = [*COMMAND, "status", "--json", "--profile", str(self.directory / "client.toml")]
        done = await asyncio.to_thread(
            subprocess.run, command, capture_output=True, text=True, timeout=WAIT_S, check=False
        )
        assert done.returncode == 0, done.stderr
        answer: dict[str, Any] = json.loads(done.stdout)
        return answer
