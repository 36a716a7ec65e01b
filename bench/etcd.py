"""etcd on this machine, beside our cluster: three members that write over mutual TLS, as many at a time.

A `Put` is the least that such a database does for a sign-in: it reads nothing, and checks no code.
"""

from __future__ import annotations

import os
import shutil
import subprocess
from collections.abc import AsyncIterator, Awaitable, Callable, Iterator
from contextlib import asynccontextmanager, contextmanager
from pathlib import Path

from grpc import aio

from bench.cluster_under_test import ClusterUnderTest
from bench.echo_server import identity_of
from bench.load import LEVELS, closed_loop
from bench.ports import LOOPBACK, free_ports

PUT = "/etcdserverpb.KV/Put"
TIMEOUT_S = 10.0
READY_S = 60.0
VALUE = bytes(100)  # a token's record has about as much


def program() -> str | None:
    return shutil.which("etcd")


async def measure(files: ClusterUnderTest) -> dict[str, dict[str, float]]:
    """The figures of each level."""
    async with putting(files) as (put, pids):
        return {str(level[0]): (await closed_loop(*level, put, pids)).as_figures() for level in LEVELS}


@asynccontextmanager
async def putting(files: ClusterUnderTest) -> AsyncIterator[tuple[Callable[[int], Awaitable[None]], list[int]]]:
    """Yields a call and the members' pids. They have the certificates of the cluster's nodes, which do not run."""
    with _members(files) as running:
        channels = [files.channel_to(f"{LOOPBACK}:{port}") for port in running]
        puts: list[aio.UnaryUnaryMultiCallable[bytes, bytes]] = [channel.unary_unary(PUT) for channel in channels]

        async def put(caller: int) -> None:
            await puts[caller % len(puts)](_request(b"people/%06d" % caller), timeout=TIMEOUT_S)

        try:
            for each in puts:
                await each(_request(b"ready"), wait_for_ready=True, timeout=READY_S)
            yield put, list(running.values())
        finally:
            for channel in channels:
                await channel.close()


def _request(key: bytes) -> bytes:
    """A PutRequest: key and value are its fields 1 and 2, both bytes with fewer than 128 of them."""
    return b"\x0a" + bytes((len(key),)) + key + b"\x12" + bytes((len(VALUE),)) + VALUE


@contextmanager
def _members(files: ClusterUnderTest) -> Iterator[dict[int, int]]:
    """Run the members. Yields their pids by port."""
    names = list(files.endpoints)
    ports = free_ports(2 * len(names))
    clients, peers = ports[::2], ports[1::2]
    together = ",".join(f"{name}=https://{LOOPBACK}:{port}" for name, port in zip(names, peers, strict=True))
    processes = {}
    try:
        for name, client, peer in zip(names, clients, peers, strict=True):
            command = _command(files.directory / name, name, client, peer, together)
            processes[client] = subprocess.Popen(command, stdin=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
        yield {port: process.pid for port, process in processes.items()}
    finally:
        for process in processes.values():
            process.kill()
            process.wait()


def _command(node: Path, name: str, client: int, peer: int, together: str) -> list[str]:
    tls = identity_of(node)
    place = node / "etcd"
    place.mkdir()
    for file, pem in (("key", tls.key_pem), ("chain", tls.chain_pem), ("root", tls.root_pem)):
        with open(place / file, "wb", opener=lambda path, flags: os.open(path, flags, 0o600)) as written:
            written.write(pem)
    executable = program()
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
