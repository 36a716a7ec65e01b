"""The steps of the recovery benchmark, with real nodes and the commands that an operator uses."""

import asyncio
import json
import os
import shutil
import sys
import time
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager, suppress
from dataclasses import replace
from datetime import UTC, datetime
from pathlib import Path
from typing import Any, Final

import psutil

from bench import etcd
from bench.backups import MIB, profile_file
from bench.cluster_under_test import KEK_FILE, NO_DATA_FILES, POLL_S, READY_S, ClusterUnderTest
from bench.data_files import NOW_S, set_age
from bench.open_loop import SignIns
from bench.population import IdleUsers, LoadUser
from bench.ports import LOOPBACK, free_ports
from bench.stored_site import A_SECOND, APP, APP_PERIOD_S, APP_USER, BACKUPS, FIRST, SUMMARY
from bench.stream import profile_of
from cluster.node.directory import DATA_FILE
from factors.otp import code_at
from watchword.internal_client import InternalClient

SAMPLE_S: Final = 0.2
STEP_S_PER_USER: Final = 0.002  # a step that takes longer hangs
SIGNING_IN: Final = 20_000  # users, at most
COUNTER_JUMP: Final = 20  # the default of `restore`

Save = Callable[[str, Any], None]


class Site:
    """One release with one number of users. `stored` is only read, and the nodes run in `scratch`."""

    def __init__(self, source: Path, stored: Path, scratch: Path, users: int, load_s: float, save: Save) -> None:
        self._source, self._stored, self.scratch = source, stored, scratch
        self.users, self._load_s, self.save = users, load_s, save
        self._idle = IdleUsers(min(users, SIGNING_IN))
        self._cluster: ClusterUnderTest | None = None
        self.step_s_max = READY_S + 4 * load_s + users * STEP_S_PER_USER

    async def generate(self, archive_s: int) -> None:
        """Write the site's files, unless an earlier run has left them."""
        self.scratch.mkdir()
        if not (self._stored / SUMMARY).exists():
            shutil.rmtree(self._stored, ignore_errors=True)
            await self._run("bench.stored_site", self._stored, self.users, archive_s, figure="generate")
        self.save("data_file_mib", (self._stored / FIRST / DATA_FILE).stat().st_size / MIB)

    async def restore(self) -> None:
        summary = self._read_summary()
        async with self._restored(self._stored / BACKUPS, figure="restore_command") as (answer, client, began):
            assert answer["index"] == summary["last_index"], f"the archive was not restored to its end: {answer}"
            await _sign_in(client, LoadUser(0, summary["first_user_counter"] + COUNTER_JUMP))
            self.save("restore_s", time.monotonic() - began)

    async def restore_after_stop(self) -> None:
        """From the backup alone, as etcd does. Without an archive, the apps' wait weighs the most."""
        stopped_s = self._read_summary()["stopped_ms"] / 1000
        (backup,) = (self._stored / BACKUPS).glob("*.backup")
        stop = ("--stopped-at", datetime.fromtimestamp(stopped_s, UTC).isoformat())
        async with self._restored(backup, *stop, figure="file_restore_command") as (answer, client, began):
            self.save("file_restore_serves_s", time.monotonic() - began)
            assert answer["stopped_at"] is not None, f"the stated stop was ignored: {answer['warnings']}"
            await asyncio.sleep(answer["totp_from"] / 1000 - time.time())
            verdict = await client.verify(APP_USER, code_at(APP, int(time.time()) // APP_PERIOD_S))
            assert verdict.accepted, f"the app's code was rejected: {verdict.reason}"
            self.save("file_restore_s", time.monotonic() - began)

    async def compare_with_etcd(self) -> None:
        """One member, whose snapshot is as large as our backup."""
        folder = self.scratch / "etcd"
        async with etcd.running(folder, 1) as member:
            await member.fill((self._stored / FIRST / DATA_FILE).stat().st_size)
            self.save("etcd_snapshot_s", await member.save_snapshot(folder / "snapshot"))
            self.save("etcd_snapshot_mib", (folder / "snapshot").stat().st_size / MIB)
            self.save("etcd_restore_s", await member.restore_snapshot(folder / "snapshot"))
        shutil.rmtree(folder)

    async def drill(self) -> None:
        stored = self._stored
        await self.watchword("drill", "--from", stored / BACKUPS, "--kek", stored / KEK_FILE, figure="drill")

    async def back_up_idle(self) -> None:
        cluster = await self.grow_to(1)
        await until_idle(cluster)
        await self._back_up(cluster, "backup")

    async def back_up_busy(self) -> None:
        """Sign-ins run alone before and after. Short backups are repeated, so that a p99 has enough sign-ins."""
        cluster, ended = await self.grow_to(1), list[float]()
        async with self.signing_in(cluster, "busy_backup") as load:
            first = time.time()
            await asyncio.sleep(self._load_s / 2)
            began = time.time()
            while not ended or ended[-1] < began + self._load_s:
                await self._back_up(cluster)
                ended.append(time.time())
            self.save("busy_backup_s", (ended[-1] - began) / len(ended))
            await asyncio.sleep(self._load_s / 2)
        self.save("no_backup_p99_ms", load.during((first, began), (ended[-1], time.time()))["p99_ms"])
        self.save("busy_backup_p99_ms", load.during((began, ended[-1]))["p99_ms"])

    async def join_quietly(self) -> None:
        cluster = await self.grow_to(1)
        name = await self._admit(cluster)
        async with self.signing_in(cluster, "join"):
            self.save("join_s", await self._start(cluster, name))
            await _until_all_vote(cluster)

    async def join_during_write(self) -> None:
        cluster = await self.grow_to(1)
        name, never_s = await self._admit(cluster), int(NO_DATA_FILES["age_s"])
        assert await cluster.leader() == FIRST, "the leader has changed"
        async with self.signing_in(cluster, "writing_join"):
            set_age(cluster, never_s, NOW_S)
            while not (written := next((cluster.directory / FIRST).glob(f"{DATA_FILE}.*.tmp"), None)):  # noqa: ASYNC110 - another process
                await asyncio.sleep(POLL_S)
            set_age(cluster, NOW_S, never_s)
            began = time.monotonic()
            async with asyncio.TaskGroup() as group:
                joining = group.create_task(self._start(cluster, name))
                while written.exists() and not joining.done():
                    await asyncio.wait([joining], timeout=SAMPLE_S)
                self.save("writing_join_overlap_s", time.monotonic() - began)
            self.save("writing_join_s", joining.result())
            await _until_all_vote(cluster)

    async def kill_leader(self) -> None:
        cluster = await self.grow_to(3)
        await _until_all_vote(cluster)
        async with self.signing_in(cluster, "killed_leader"):
            await asyncio.sleep(self._load_s / 10)
            self.save_memory()
            await asyncio.to_thread(cluster.kill, await cluster.leader())
            await asyncio.sleep(self._load_s / 4)

    def save_memory(self) -> None:
        """Of the largest running node."""
        if self._cluster and (pids := self._cluster.pids()):
            self.save("node_mib", max(_read_mib(pid, "VmRSS") for pid in pids))
            self.save("node_peak_mib", max(_read_mib(pid, "VmHWM") for pid in pids))

    def close(self) -> None:
        """Kill the nodes, since a stopping node would write a data file."""
        if self._cluster:
            self._cluster.kill_all()

    def _read_summary(self) -> Any:
        return json.loads((self._stored / SUMMARY).read_bytes())

    @asynccontextmanager
    async def _restored(
        self, source: Path, *words: str, figure: str
    ) -> AsyncIterator[tuple[Any, InternalClient, float]]:
        """Restore a node, and run it. Once it serves, yields the report, a client, and when the command began."""
        folder = self._copy("restored", FIRST)
        endpoint, options = _choose_addresses()
        options += ["--dir", str(folder / FIRST), "--name", FIRST, "--kek", str(folder / KEK_FILE)]
        began = time.monotonic()
        answer = await self.watchword("restore", source, *options, *words, figure=figure)
        cluster = ClusterUnderTest(folder, {FIRST: endpoint}, {}, self._source)
        cluster.start()
        try:
            await cluster.ready(timeout_s=None, poll_s=SAMPLE_S / 4)
            async with InternalClient(profile_of(cluster, FIRST)) as client:
                yield answer, client, began
        finally:
            cluster.kill_all()
        shutil.rmtree(folder)

    def _copy(self, name: str, left_out: str) -> Path:
        return shutil.copytree(self._stored, self.scratch / name, ignore=shutil.ignore_patterns(BACKUPS, left_out))

    async def grow_to(self, nodes: int) -> ClusterUnderTest:
        """Start the nodes that no earlier step has started."""
        if self._cluster is None:
            folder = self._copy("live", DATA_FILE)
            (folder / FIRST / DATA_FILE).hardlink_to(self._stored / FIRST / DATA_FILE)
            self._cluster = ClusterUnderTest(folder, {FIRST: self._read_summary()["endpoint"]}, {}, self._source)
            self._cluster.start()
            self.save("start_s", (await self._cluster.ready(timeout_s=None, poll_s=SAMPLE_S))[FIRST].serves_s)
        while len(self._cluster.endpoints) < nodes:
            await self._start(self._cluster, await self._admit(self._cluster))
            await _until_all_vote(self._cluster)
        return self._cluster

    async def _admit(self, cluster: ClusterUnderTest) -> str:
        name, (endpoint, options) = f"node-{len(cluster.endpoints) + 1}", _choose_addresses()
        token = (await self.watchword("node", "invite", "--profile", profile_file(cluster)))["token"]
        options += ["--name", name, "--token", token, "--kek", str(cluster.directory / KEK_FILE)]
        await self.watchword("node", "join", "--dir", cluster.directory / name, *options)
        cluster.endpoints[name] = endpoint
        return name

    async def _start(self, cluster: ClusterUnderTest, name: str) -> float:
        """Start a node. Returns the seconds until it is healthy and has accepted a sign-in."""
        began = time.monotonic()
        cluster.start(name)
        await cluster.ready(name, timeout_s=None, poll_s=SAMPLE_S / 2)
        async with InternalClient(profile_of(cluster, name)) as client:
            with self._idle.one() as user:
                await _sign_in(client, user)
        return time.monotonic() - began

    async def _back_up(self, cluster: ClusterUnderTest, figure: str = "") -> None:
        """Without the key, the command doesn't decrypt the file, which the operator's own machine would do."""
        file, options = self.scratch / "live.backup", ("--profile", profile_file(cluster), "--without-key")
        await self.watchword("backup", "create", file, *options, figure=figure)
        await asyncio.to_thread(file.unlink)

    @asynccontextmanager
    async def signing_in(self, cluster: ClusterUnderTest, figure: str) -> AsyncIterator[SignIns]:
        """The client has its default settings and knows all nodes, including one that is about to join."""
        load = SignIns()
        async with InternalClient(
            replace(profile_of(cluster, FIRST), endpoints=tuple(cluster.endpoints.values()))
        ) as client:

            async def sign_in(_: int) -> None:
                with self._idle.one() as user:
                    await _sign_in(client, user)

            await sign_in(0)  # opens the connection
            try:
                async with load.meanwhile(sign_in, A_SECOND):
                    yield load
            finally:
                if load.errors:
                    self.save(f"{figure}_reasons", dict(load.errors))
        self.save(f"{figure}_sign_ins", len(load.calls))
        self.save(f"{figure}_failed", load.errors.total())
        self.save(f"{figure}_slowest_s", max(call.took_s for _, call in load.calls if not call.error))

    async def watchword(self, *words: object, figure: str = "", given: bytes = b"") -> Any:
        """Run a command with `given` on its standard input, and return its JSON."""
        return json.loads(await self._run("tools.main", *words, "--json", figure=figure, given=given))

    async def _run(self, *words: object, figure: str, given: bytes = b"") -> bytes:
        """Run a module of the release. The memory and the processor time include those of a drill's node."""
        environment = os.environ | {"PYTHONPATH": str(self._source), "TMPDIR": str(self.scratch)}
        began, used_s, peak_mib, pipe = time.monotonic(), children_s(), 0.0, asyncio.subprocess.PIPE
        process = await asyncio.create_subprocess_exec(
            sys.executable, "-m", *map(str, words), cwd=self._source, env=environment, stdin=pipe, stdout=pipe
        )
        ending = asyncio.create_task(process.communicate(given))
        try:
            while not ending.done():
                with suppress(psutil.NoSuchProcess):
                    together = sum(_read_mib(each.pid, "VmRSS") for each in _list_family(process.pid))
                    peak_mib = max(peak_mib, together, _read_mib(process.pid, "VmHWM"))
                await asyncio.wait([ending], timeout=SAMPLE_S)
        finally:
            if process.returncode is None:
                with suppress(psutil.NoSuchProcess):
                    for each in _list_family(process.pid):
                        each.kill()
            printed, _ = await ending
        assert process.returncode == 0, f"{words[:2]} has ended with exit code {process.returncode}: {printed!r}"
        if figure:
            self.save(f"{figure}_s", time.monotonic() - began)
            self.save(f"{figure}_processor_s", children_s() - used_s)
            self.save(f"{figure}_peak_mib", peak_mib)
        return printed


STEPS: Final[dict[str, Callable[[Site], Awaitable[None]]]] = {
    "restore": Site.restore,
    "stopped-restore": Site.restore_after_stop,
    "drill": Site.drill,
    "etcd": Site.compare_with_etcd,
    "backup": Site.back_up_idle,
    "busy-backup": Site.back_up_busy,
    "join": Site.join_quietly,
    "writing-join": Site.join_during_write,
    "killed-leader": Site.kill_leader,
}


async def _sign_in(client: InternalClient, user: LoadUser) -> None:
    answer = await client.verify(user.user_id, user.next_code(), application="VPN", address="198.18.100.100")
    assert answer.accepted, f"a right code was rejected: {answer.reason}"


async def until_idle(cluster: ClusterUnderTest) -> None:
    """Wait until the sign-ins of an earlier step no longer count."""
    async with InternalClient(profile_of(cluster, FIRST)) as client:
        while (await client.get_status()).has_sign_ins:  # noqa: ASYNC110 - another process
            await asyncio.sleep(SAMPLE_S)


async def _until_all_vote(cluster: ClusterUnderTest) -> None:
    for name in cluster.endpoints:
        async with InternalClient(profile_of(cluster, name)) as client:
            while not (await client.get_status()).node.voter:  # noqa: ASYNC110 - another process
                await asyncio.sleep(SAMPLE_S)


def _choose_addresses() -> tuple[str, list[str]]:
    """A new node's endpoint, and the options with its addresses."""
    client, peer, metrics = (f"{LOOPBACK}:{port}" for port in free_ports(3))
    return client, ["--address", client, "--peer-address", peer, "--metrics-address", metrics]


def _list_family(pid: int) -> list[psutil.Process]:
    process = psutil.Process(pid)
    return [process, *process.children(recursive=True)]


def children_s() -> float:
    """The processor time of the child processes that have ended."""
    times = os.times()
    return times.children_user + times.children_system


def _read_mib(pid: int, field: str) -> float:
    """A process's resident memory: VmRSS is the present one, and VmHWM its peak. Raises psutil.NoSuchProcess."""
    try:
        return int(Path(f"/proc/{pid}/status").read_text(encoding="utf-8").split(f"{field}:")[1].split()[0]) / 1024
    except OSError, IndexError:
        raise psutil.NoSuchProcess(pid) from None
