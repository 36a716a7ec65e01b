"""A release's program and the cluster that it stored, unpacked, at the time at which the cluster was stopped."""

import gzip
import json
import lzma
import os
import subprocess
import sys
import time
from collections.abc import Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from packaging.version import Version

from cluster.state.core.commands import VERSION
from tests.support.end_to_end.fake_time import faketime
from tests.support.end_to_end.running import COMMAND, WAIT_S, Process, wait_for

HERE = Path(__file__).parent
# The oldest release comes first.
COMMAND_VERSIONS = {
    "0.1.0": 5,
    "0.2.0": 6,
    "0.3.0": 7,
    "0.4.0": 8,
    "0.5.0": 9,
    "0.6.0": 10,
    "0.7.0": 11,
    "0.8.0": 12,
    "0.9.0": 13,
    "0.10.0": 14,
    "0.11.0": 15,
}
PREVIOUS = [release for release, known in COMMAND_VERSIONS.items() if known < VERSION][-1]  # upgrades begin here
PIN = "735219"
OWN_USER = "1001"  # of the program shop
TOTP_SECRET = "JBSWY3DPEHPK3PXPJBSWY3DPEHPK3PXP"
DELETED_SECRET = "K5QXIY3IO5XXEZBAMRSWYZLUMVSCAMJT"
LOST_SECRET = "NVUWCIDMN5ZXIIDUNBUXGIDQNBXW4ZJB"
RESTORABLE_SECRET = "K5QXIY3IO5XXEZBAOJSXG5DPOJSXGIJB"
# Commands whose answers are kept beside a stored cluster, by the file's name. Earlier releases lack some of them.
PRINTED = {
    "users": "user list",
    "anna": "user show anna",
    "carla": "user show carla",
    "settings": "settings show",
    "mail": "mail status",
    "stock": "token list --unassigned",
    "staff": "report staff",
    "rules": "rules show",
    "site": "site show",
    "secrets": "secret list",
    "api-keys": "api-key list",
    "intranet": "application show intranet",
    "kiosk": "application show kiosk",
}
PAUSE_S = 30  # on the nodes' clock, between the end of the recording and the test
PORT = 17900  # the stored cluster's first port; `running.free_ports` gives it to no other test


def needs_migration(release: str) -> bool:
    """Whether the release's data may have settings that an upgrade or a restore makes safe."""
    return Version(release) < Version("0.11.0")


def stored_archives(folder: Path = HERE) -> list[tuple[str, str]]:
    """The release and the name of each stored cluster, oldest release first."""
    archives = [(path.parent.name, path.name.removesuffix(".tar.gz")) for path in folder.glob("*/cluster*.tar.gz")]
    return sorted(archives, key=lambda archive: (Version(archive[0]), archive[1]))


def extract(archive: Path, directory: Path) -> None:
    """Private files keep their modes. In Debian 12, `tarfile` has no filters, and later versions ask for one."""
    unpacked = (lzma if archive.suffix == ".xz" else gzip).decompress(archive.read_bytes())
    directory.mkdir(parents=True, exist_ok=True)
    subprocess.run(["tar", "--no-same-owner", "-xpf", "-", "-C", directory], input=unpacked, check=True)


def old_program(version: str, directory: Path) -> list[str]:
    """The command line that runs a release's `watchword`, from `directory`. Only the last release's program is kept."""
    if not directory.exists():
        extract(HERE / version / "program.tar.xz", directory)
    return [sys.executable, "-P", str(HERE / "old_program.py"), str(directory)]


@dataclass
class StoredCluster:
    """Three nodes on the ports that the release gave them. Every process has the clock of that time."""

    directory: Path
    environment: dict[str, str]
    offset_s: int
    nodes: dict[int, Process] = field(default_factory=dict)

    @classmethod
    def unpack(cls, version: str, directory: Path, archive: str = "cluster", pause_s: int = PAUSE_S) -> StoredCluster:
        extract(HERE / version / f"{archive}.tar.gz", directory)
        for path in (*directory.rglob("*.toml"), *directory.rglob("*.json")):
            text = path.read_text()
            if "@DIR@" in text:
                path.write_text(text.replace("@DIR@", str(directory)))
        stopped_s = max(each.stat().st_mtime for each in directory.rglob("*.journal"))
        offset_s = int(stopped_s + pause_s - time.time())
        profile = {"WATCHWORD_PROFILE": str(directory / "cluster" / "client.toml")}
        return cls(directory, faketime(f"{offset_s:+d}") | profile, offset_s)

    def now(self) -> int:
        """Seconds since 1970, by the clock that the nodes have."""
        return int(time.time()) + self.offset_s

    def stored(self, name: str) -> Any:
        """What a command of the release printed before the cluster was stopped."""
        return json.loads((self.directory / f"{name}.json").read_text())

    def serve(self, number: int, program: Sequence[str] = COMMAND) -> None:
        configuration = self.directory / "cluster" / f"node-{number}" / "watchword.toml"
        log = configuration.with_name("log")
        log.unlink(missing_ok=True)
        self.nodes[number] = process = Process(
            "serve", "--config", str(configuration), environment=self.environment, program=program
        )
        deadline = time.monotonic() + WAIT_S
        while not (log.exists() and '"event": "started"' in log.read_text()):
            assert process.process.poll() is None, process.output
            assert time.monotonic() < deadline, log.read_text() if log.exists() else process.output
            time.sleep(0.05)

    def stop(self, number: int) -> None:
        process = self.nodes.pop(number)
        try:
            assert process.end() == 0, process.output
        finally:
            process.close()

    def run(self, *arguments: str, program: Sequence[str] = COMMAND) -> tuple[int, str, str]:
        done = subprocess.run(
            [*program, *arguments],
            capture_output=True,
            check=False,
            text=True,
            timeout=WAIT_S,
            env={**os.environ, **self.environment},
        )
        return done.returncode, done.stdout, done.stderr

    def answer(self, *arguments: str, program: Sequence[str] = COMMAND) -> Any:
        code, out, err = self.run(*arguments, "--json", program=program)
        assert code in {0, 1}, err
        return json.loads(out)

    def verify(self, user: str, passcode: str, *options: str) -> str:
        """Without `options`, sign in at the demo's plug-in, which admits everyone."""
        patient = [*COMMAND, str(HERE / "patient.py")]
        options = options or ("--application", "dev")
        decision: str = self.answer("verify", user, passcode, "--timeout", "30s", *options, program=patient)["decision"]
        return decision

    def migration_events(self) -> list[str]:
        """The subjects of the events of the migration, once there are any."""

        def search() -> list[str]:
            return [each["subject"] for each in self.answer("events", "search", "--kind", "cluster_migrated")["events"]]

        wait_for(search, "the events of the migration")
        return search()

    def until_serving(self) -> None:
        """All nodes of the cluster serve, and it can lose one."""
        deadline = time.monotonic() + WAIT_S
        while True:
            code, out, err = self.run("status", "--json")
            status = json.loads(out) if code in {0, 1} else {}  # at first no node answers
            if status and status["failure_tolerance"] == 1 and all(node["serving"] for node in status["nodes"]):
                return
            assert time.monotonic() < deadline, out + err
            time.sleep(0.1)

    def close(self) -> None:
        for process in self.nodes.values():
            process.close()


def missing(old: Any, new: Any, path: str = "") -> list[str]:
    """What of `old` is not in `new`, or is another value there; `new` may have more."""
    if isinstance(old, dict) and isinstance(new, dict):
        return [
            each
            for key, value in old.items()
            for each in (missing(value, new[key], f"{path}.{key}") if key in new else [f"{path}.{key}"])
        ]
    if isinstance(old, list) and isinstance(new, list) and len(old) == len(new):
        return [each for n, pair in enumerate(zip(old, new, strict=True)) for each in missing(*pair, f"{path}[{n}]")]
    if path.endswith(".required") and new < old:
        return []  # an argument that a command no longer needs can still be given
    return [] if old == new else [f"{path}: {old!r}, now {new!r}"]
