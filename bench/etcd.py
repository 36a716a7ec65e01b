"""etcd on this machine, beside our cluster: three members that write over mutual TLS, with its defaults.

A `Put` is the least that such a database does for a sign-in: it reads nothing, and checks no code.
"""

import asyncio
import os
import shutil
import subprocess
import time
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from itertools import count
from pathlib import Path
from typing import Any

from google.protobuf.empty_pb2 import Empty
from google.protobuf.unknown_fields import UnknownFieldSet
from grpc import aio

from bench.cluster_under_test import CLIENT, POLL_S, ClusterUnderTest, is_listening
from bench.ports import LOOPBACK, free_ports
from cluster.node.bootstrap import CA_FILE, CONFIGURATION_FILE
from cluster.node.certificates.tls_files import load_tls_files
from cluster.node.configuration.options import load_configuration
from cluster.node.key_ring import load_keks
from datastore.files import RealFiles

STATUS = "/etcdserverpb.Maintenance/Status"
HEADER, LEADER, MEMBER_ID = 1, 4, 2  # fields of its response, and of that header
DATABASE_BYTES = 3  # also a field of its response
TXN, PUTS_MAX = "/etcdserverpb.KV/Txn", 128
VALUE_BYTES = 180  # with its key, about as long as one of our records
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
                await asyncio.sleep(0.02)

    async def fill(self, size_bytes: int) -> None:
        """Put records until the database, and so a snapshot, has this size."""
        leader = await self.leader()
        async with self._files.channel_to(self.endpoints[leader]) as channel:
            for first in count(0, PUTS_MAX):
                await _put(channel, range(first, first + PUTS_MAX))
                if first % (16 * PUTS_MAX) == 0 and (await self._status(leader))[DATABASE_BYTES] >= size_bytes:
                    return

    async def save_snapshot(self, file: Path) -> float:
        """Return the seconds that `etcdctl snapshot save` takes."""
        leader = await self.leader()
        tls: list[str | Path] = ["--cacert", self.directory / leader / CA_FILE]
        tls += ["--cert", self.directory / f"{CLIENT}.pem", "--key", self.directory / f"{CLIENT}.key"]
        began = time.monotonic()
        await _run_etcdctl("--endpoints", f"https://{self.endpoints[leader]}", *tls, "snapshot", "save", file)
        return time.monotonic() - began

    async def restore_snapshot(self, file: Path) -> float:
        """Replace the only member. Returns the seconds from `etcdctl snapshot restore` to the first accepted put."""
        ((name, command),) = self._commands.items()
        options = ("--name", "--data-dir", "--initial-cluster", "--initial-advertise-peer-urls")
        values = {option: command[command.index(option) + 1] for option in options}
        self.kill(name)
        shutil.rmtree(values["--data-dir"])
        began = time.monotonic()
        await _run_etcdctl("snapshot", "restore", file, *(f"{option}={value}" for option, value in values.items()))
        self.start()
        await _until_listening(self.endpoints[name])
        await self.ready()
        async with self._files.channel_to(self.endpoints[name]) as channel:
            await _put(channel, range(1))
        return time.monotonic() - began

    async def _status(self, name: str) -> dict[int, Any]:
        async with self._files.channel_to(self.endpoints[name]) as channel:
            status: aio.UnaryUnaryMultiCallable[bytes, bytes] = channel.unary_unary(STATUS)
            return _fields(await status(b"", wait_for_ready=True))


async def _until_listening(endpoint: str) -> None:
    """A channel that has failed to connect would wait before it tries again."""
    async with asyncio.timeout(READY_S):
        while not is_listening(endpoint):  # noqa: ASYNC110 - another process
            await asyncio.sleep(POLL_S)


async def _put(channel: aio.Channel, numbers: range) -> None:
    """Put records in one transaction: TxnRequest.success, RequestOp.request_put, and the key and value in that."""
    puts = (_encode(1, b"record/%016d" % number) + _encode(2, os.urandom(VALUE_BYTES)) for number in numbers)
    transaction: aio.UnaryUnaryMultiCallable[bytes, bytes] = channel.unary_unary(TXN)
    await transaction(b"".join(_encode(2, _encode(2, put)) for put in puts), wait_for_ready=True)


def _encode(field: int, value: bytes) -> bytes:
    """Encode a field of bytes. Its length takes two bytes, which protobuf allows for short values too."""
    assert len(value) < 1 << 14
    return bytes((field << 3 | 2, len(value) & 0x7F | 0x80, len(value) >> 7)) + value


async def _run_etcdctl(*words: str | Path) -> None:
    executable = shutil.which("etcdctl")
    assert executable is not None, "etcdctl is missing: apt-get install etcd-client"
    done = await asyncio.to_thread(subprocess.run, [executable, *words], capture_output=True, check=False)
    assert done.returncode == 0, done.stderr


def _fields(message: bytes) -> dict[int, Any]:
    fields: Any = UnknownFieldSet(Empty.FromString(message))
    return {each.field_number: each.data for each in fields}


@asynccontextmanager
async def running(directory: Path, members_count: int = 3) -> AsyncIterator[Etcd]:
    members = Etcd(await asyncio.to_thread(ClusterUnderTest.make, directory, 0, members_count))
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
