"""etcd on this machine, beside our cluster: three members that write over mutual TLS, with its defaults.

A `Put` is the least that such a database does for a sign-in: it reads nothing, and checks no code.
"""

from __future__ import annotations

import asyncio
import os
import shutil
import subprocess
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from pathlib import Path
from typing import Any

from google.protobuf.empty_pb2 import Empty
from google.protobuf.unknown_fields import UnknownFieldSet
from grpc import aio

from bench.cluster_under_test import ClusterUnderTest
from bench.ports import LOOPBACK, free_ports
from cluster.node.bootstrap import CONFIGURATION_FILE
from cluster.node.certificates.tls_files import load_tls_files
from cluster.node.configuration.options import load_configuration
from cluster.node.key_ring import load_keks
from datastore.files import RealFiles

STATUS = "/etcdserverpb.Maintenance/Status"
HEADER, LEADER, MEMBER_ID = 1, 4, 2  # fields of its response, and of that header
READY_S = 60.0


class Etcd:
    """The members. They have the certificates of a cluster whose nodes do not run."""

    def __init__(self, files: ClusterUnderTest) -> None:
        ports = iter(free_ports(2 * len(files.endpoints)))
        own = {name: (next(ports), next(ports)) for name in files.endpoints}
        together = ",".join(f"{name}=https://{LOOPBACK}:{peer}" for name, (_, peer) in own.items())
        self.directory, self._files = files.directory, files
        self.endpoints = {name: f"{LOOPBACK}:{client}" for name, (client, _) in own.items()}
        self._commands = {name: _command(files.directory / name, name, *own[name], together) for name in own}
        self.processes: dict[str, subprocess.Popen[bytes]] = {}

    def start(self, *names: str) -> None:
        for name in names or self.endpoints:
            self.processes[name] = subprocess.Popen(self._commands[name], stderr=subprocess.DEVNULL)

    def kill(self, name: str) -> None:
        self.processes[name].kill()
        self.processes.pop(name).wait()

    def pid(self, name: str) -> int:
        return self.processes[name].pid

    def pids(self) -> list[int]:
        return [each.pid for each in self.processes.values()]

    async def ready(self) -> None:
        await self.leader()

    async def leader(self) -> str:
        """Wait until all members name the same leader."""
        async with asyncio.timeout(READY_S):
            while True:
                statuses = {name: await self._status(name) for name in self.endpoints}
                for name, own in statuses.items():
                    if {each.get(LEADER) for each in statuses.values()} == {_fields(own[HEADER])[MEMBER_ID]}:
                        return name
                await asyncio.sleep(0.1)

    async def _status(self, name: str) -> dict[int, Any]:
        async with self._files.channel_to(self.endpoints[name]) as channel:
            status: aio.UnaryUnaryMultiCallable[bytes, bytes] = channel.unary_unary(STATUS)
            return _fields(await status(b"", wait_for_ready=True))


def _fields(message: bytes) -> dict[int, Any]:
    fields: Any = UnknownFieldSet(Empty.FromString(message))
    return {each.field_number: each.data for each in fields}


@asynccontextmanager
async def running(directory: Path) -> AsyncIterator[Etcd]:
    members = Etcd(await asyncio.to_thread(ClusterUnderTest.make, directory, 0))
    try:
        members.start()
        await members.ready()
        yield members
    finally:
        for name in list(members.processes):
            members.kill(name)


def _command(node: Path, name: str, client: int, peer: int, together: str) -> list[str]:
    configuration = load_configuration(node / CONFIGURATION_FILE)
    tls = load_tls_files(*configuration.tls_files, load_keks(configuration, RealFiles()))
    place = node / "etcd"
    place.mkdir()
    for file, pem in (("key", tls.key_pem), ("chain", tls.chain_pem), ("root", tls.root_pem)):
        with open(place / file, "wb", opener=lambda path, flags: os.open(path, flags, 0o600)) as written:
            written.write(pem)
    executable = shutil.which("etcd")
    assert executable is not None, "etcd is missing: apt-get install etcd-server"
    return [
        *(executable, "--name", name, "--data-dir", str(place / "data"), "--log-level", "error", "--logger", "zap"),
        *("--initial-cluster", together, "--initial-cluster-token", "bench"),
        *("--listen-client-urls", f"https://{LOOPBACK}:{client}"),
        *("--advertise-client-urls", f"https://{LOOPBACK}:{client}"),
        *("--listen-peer-urls", f"https://{LOOPBACK}:{peer}"),
        *("--initial-advertise-peer-urls", f"https://{LOOPBACK}:{peer}"),
        *("--cert-file", str(place / "chain"), "--key-file", str(place / "key")),
        *("--trusted-ca-file", str(place / "root"), "--client-cert-auth"),
        *("--peer-cert-file", str(place / "chain"), "--peer-key-file", str(place / "key")),
        *("--peer-trusted-ca-file", str(place / "root"), "--peer-client-cert-auth"),
    ]
