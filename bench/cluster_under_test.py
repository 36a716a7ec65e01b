"""A cluster of real nodes in a directory of its own: files, processes and channels."""

import asyncio
import os
import socket
import subprocess
import sys
import time
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager
from dataclasses import dataclass, replace
from pathlib import Path

import grpc
from grpc import aio
from grpc_health.v1 import health_pb2, health_pb2_grpc

from bench.figures import processor_time_s
from bench.population import populated
from bench.ports import LOOPBACK, free_ports
from bench.priority import NODE, weigh
from bench.real_users import after_tail, with_real_users, write_tail
from cluster.node import bootstrap
from cluster.node.clock import system_wall_ms
from cluster.state.apply import State
from cluster.state.core.names import Address
from cluster.state.core.records import Role
from cluster.state.sign_in.records import PinHash
from datastore.files import RealFiles, write_file
from datastore.keys import KeyRing, key_text, new_kek, write_kek_file
from watchword.transport.grpc_core import CHANNEL_OPTIONS
from watchword.v1 import cluster_pb2
from watchword.v1.cluster_pb2_grpc import ClusterStub

CLIENT = "bench"
KEK_FILE = "kek.key"
POLL_S = 0.01
READY_S = 120.0
END_S = 90.0
NO_DATA_FILES: dict[str, str | int] = {"age_s": 86_400, "journal_bytes": 1 << 30}
SOURCE = Path(__file__).resolve().parents[1]


@dataclass(frozen=True, slots=True)
class Started:
    """Seconds from the start of a node's process until it listened, and until it served."""

    listens_s: float
    serves_s: float


class ClusterUnderTest:
    """The nodes are named node-1 to node-3. `endpoints` has this order. They run the packages in `source`."""

    def __init__(
        self,
        directory: Path,
        endpoints: dict[str, str],
        metrics: dict[str, str],
        source: Path = SOURCE,
    ) -> None:
        self.directory = directory.resolve()
        self.endpoints = endpoints
        self.metrics = metrics
        self.source = source
        self.in_sessions = False  # each node has one, with the weight of its systemd unit
        self._killed_s = 0.0  # processor time of the nodes that were killed
        own = (f"node-1/{bootstrap.CA_FILE}", f"{CLIENT}.key", f"{CLIENT}.pem")
        self._credentials = grpc.ssl_channel_credentials(*((directory / name).read_bytes() for name in own))
        self._processes: dict[str, subprocess.Popen[bytes]] = {}
        self._began: dict[str, float] = {}

    @classmethod
    def make(
        cls,
        directory: Path,
        users: int,
        nodes: int = 3,
        pin: PinHash | None = None,
        amended: Callable[[State], State] = lambda state: state,
        *,
        is_plain: bool = False,
        has_tail: bool = False,
        **tables: dict[str, str | int],
    ) -> ClusterUnderTest:
        """Make the files of a new cluster with `users` users, as `watchword up` does. `tables` are configuration.

        With `is_plain`, users have only a token. With `has_tail`, the journals are as full as those of an old cluster.
        """
        files, now_ms = RealFiles(), system_wall_ms()
        files.make_directory(str(directory))
        kek = new_kek(os.urandom)
        write_kek_file(files, str(directory / KEK_FILE), key_text(kek))
        addresses = iter([Address(LOOPBACK, port) for port in free_ports(3 * nodes)])
        new = [
            bootstrap.NewNode(f"node-{n}", next(addresses), next(addresses), next(addresses))
            for n in range(1, nodes + 1)
        ]
        cluster = bootstrap.new_cluster(new, {CLIENT: (Role.OPERATOR, Role.FRONTEND)}, os.urandom, now_ms)
        state = (populated if is_plain else with_real_users)(cluster.state, users, pin)
        cluster = replace(cluster, state=amended(state))
        if has_tail:
            cluster = replace(cluster, state=after_tail(cluster.state))
        bootstrap.write_client_files(files, directory, cluster, CLIENT, now_ms)
        for member_id, node in cluster.members.items():
            keys = KeyRing.generate(kek, os.urandom)
            place = directory / node.name
            bootstrap.write_first_files(files, place, cluster, member_id, keys, os.urandom, now_ms)
            if has_tail:
                write_tail(place, cluster.state, cluster.identity, member_id, keys)
            text = bootstrap.configuration_text(node, f"file:../{KEK_FILE}", log={"file": "log"}, **tables)
            write_file(files, place / bootstrap.CONFIGURATION_FILE, text.encode())
        endpoints = {node.name: str(node.client) for node in new}
        return cls(directory, endpoints, {node.name: str(node.metrics) for node in new})

    # Processes

    def start(self, *names: str) -> None:
        """Start these nodes, or all nodes."""
        for name in names or self.endpoints:
            assert name not in self._processes, f"{name} runs already"
            self._began[name] = time.monotonic()
            file = self.directory / name / bootstrap.CONFIGURATION_FILE
            with (self.directory / f"{name}.stderr").open("ab") as stderr:
                self._processes[name] = subprocess.Popen(
                    [sys.executable, "-m", "tools.main", "serve", "--config", str(file)],
                    stdin=subprocess.DEVNULL,
                    stderr=stderr,
                    cwd=self.source,
                    start_new_session=self.in_sessions,
                )
            if self.in_sessions:
                weigh(self._processes[name].pid, NODE)

    def pid(self, name: str) -> int:
        return self._processes[name].pid

    def pids(self) -> list[int]:
        return [process.pid for process in self._processes.values()]

    def used_s(self) -> float:
        """The processor time of all nodes so far, including killed ones, in seconds."""
        return self._killed_s + sum(processor_time_s(pid) for pid in self.pids())

    def kill(self, name: str) -> None:
        """Send SIGKILL, and wait for the end of the process."""
        process = self._processes.pop(name)
        self._killed_s += processor_time_s(process.pid)
        process.kill()
        process.wait()

    def kill_all(self) -> None:
        """The same for all nodes, of which some may have ended."""
        while self._processes:
            _, process = self._processes.popitem()
            process.kill()
            process.wait()

    def stop(self) -> None:
        """Stop all running nodes with SIGTERM."""
        processes, self._processes = self._processes, {}
        for process in processes.values():
            process.terminate()
        for name, process in processes.items():
            try:
                code = process.wait(END_S)
            except subprocess.TimeoutExpired:
                process.kill()
                process.wait()
                raise
            assert code == 0, f"{name} ended with exit code {code}: {(self.directory / f'{name}.stderr').read_text()}"

    # Logs and calls

    def log_count(self, event: str) -> int:
        """The number of these events in the logs of all nodes."""
        logs = [self.directory / name / "log" for name in self.endpoints]
        return sum(log.read_text(encoding="utf-8").count(f'"{event}"') for log in logs if log.exists())

    def channel(self, name: str) -> aio.Channel:
        return self.channel_to(self.endpoints[name])

    def channel_to(self, endpoint: str) -> aio.Channel:
        """To any server with a certificate of this cluster."""
        return aio.secure_channel(endpoint, self._credentials, options=CHANNEL_OPTIONS)

    async def ready(self, *names: str, timeout_s: float | None = READY_S, poll_s: float = POLL_S) -> dict[str, Started]:
        """Wait until these nodes, or all nodes, serve."""
        async with asyncio.timeout(timeout_s):
            found = await asyncio.gather(*(self._ready(name, poll_s) for name in names or self.endpoints))
        return dict(zip(names or self.endpoints, found, strict=True))

    async def _ready(self, name: str, poll_s: float) -> Started:
        began = self._began[name]
        while not is_listening(self.endpoints[name]):
            self._check_alive(name)
            await asyncio.sleep(poll_s)
        listens_s = time.monotonic() - began
        async with self.channel(name) as channel:
            health = health_pb2_grpc.HealthStub(channel)
            while True:
                self._check_alive(name)
                answer = await health.Check(  # type: ignore[attr-defined]
                    health_pb2.HealthCheckRequest(), wait_for_ready=True, timeout=READY_S
                )
                if answer.status == health_pb2.HealthCheckResponse.SERVING:
                    return Started(listens_s, time.monotonic() - began)
                await asyncio.sleep(poll_s)

    def _check_alive(self, name: str) -> None:
        process = self._processes[name]
        assert process.poll() is None, f"{name} ended with exit code {process.returncode}"

    async def leader(self) -> str:
        """The name of the leader. Waits until a running node knows it."""
        while True:
            for name in self._processes:
                async with self.channel(name) as channel:
                    status = await ClusterStub(channel).GetStatus(cluster_pb2.GetStatusRequest(), timeout=5.0)
                    if status.leader:
                        return str(status.leader)
            await asyncio.sleep(POLL_S)


@asynccontextmanager
async def running(cluster: ClusterUnderTest) -> AsyncIterator[None]:
    """Run all nodes: from the moment when they serve, to the end of the block."""
    cluster.start()
    try:
        await cluster.ready()
        yield
    finally:
        await asyncio.to_thread(cluster.stop)


def is_listening(endpoint: str) -> bool:
    host, _, port = endpoint.rpartition(":")
    try:
        socket.create_connection((host, int(port)), timeout=1.0).close()
    except OSError:
        return False
    return True
