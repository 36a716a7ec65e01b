"""This machine or container: its paths, its name, and how its node and services are started."""

import contextlib
import fcntl
import ipaddress
import os
import pwd
import socket
import subprocess
import tempfile
import time
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field
from pathlib import Path
from typing import ClassVar, Final

from agent.machine.container import CONTAINER_RUNTIME, POLL_S, Layout, layout_in, name_of
from agent.machine.interrupts import interruptible
from agent.machine.volumes import is_new_volume
from cluster.node.container import how_to_end_rehearsal
from cluster.node.directory import FENCED
from cluster.node.progress import read_progress
from datastore.private_files import replace_file
from watchword.errors import FailedPrecondition, InvalidArgument, NotAllowed
from watchword.paths import exists, is_dir

NODE: Final = "watchword.service"
AGENT: Final = "watchword-agent.service"
WEB_PROXY: Final = "watchword-haproxy.service"
DRILL: Final = "watchword-drill.service"
DRILL_TIMER: Final = "watchword-drill.timer"
USER: Final = "watchword"
REHEARSING: Final = "restore --trial"  # the command, as `Host.begin` notes it
START_S: Final = 60.0  # for a container to act on a mark
SYSTEMCTL_S: Final = 420.0  # a node may take 90 s to stop, and minutes to start


@dataclass(frozen=True)
class Host:
    """`root` is the top of the file system, and `port` the first of the node's ports."""

    root: Path = Path("/")
    port: int = 7400
    lock_wait_s: ClassVar[float] = 0.0

    @property
    def container(self) -> Layout | None:
        return None

    @property
    def node(self) -> Path:
        return self.root / "var/lib/watchword/node"

    @property
    def config(self) -> Path:
        return self.node / "watchword.toml"

    @property
    def agent(self) -> Path:
        return self.root / "var/lib/watchword-agent"

    @property
    def etc(self) -> Path:
        return self.root / "etc/watchword"

    @property
    def profile(self) -> Path:
        """Root's profile, which commands find without --profile."""
        return self.root / "root/.watchword/client.toml"

    @property
    def outdated_mark(self) -> Path:
        """A file that exists from a failover or a rejoin until root's profile has been replaced."""
        return self.profile.with_name("outdated")

    @property
    def kit(self) -> Path:
        return self.root / "root/watchword-recovery-kit.txt"

    @property
    def memory(self) -> Path:
        """A directory that only root can read, and that never reaches a disk."""
        path = self.root / "run/watchword-setup"
        path.mkdir(mode=0o700, parents=True, exist_ok=True)
        return path

    @property
    def is_member(self) -> bool:
        """Whether this machine has a node or an agent of some cluster."""
        return (is_dir(self.node) and any(self.node.iterdir())) or exists(self.agent / "client")

    def trial_drop_in(self, unit: str) -> Path:
        return self.root / "etc/systemd/system" / f"{unit}.d" / "trial.conf"

    @property
    def is_trial(self) -> bool:
        """Whether `watchword restore --trial` has made this machine's files. It needs no running node."""
        return exists(self.trial_drop_in(NODE))

    def check_not_trial(self) -> None:
        """Raises FailedPrecondition."""
        if self.is_trial:
            advice = f"do this at the live site, or first {how_to_end_rehearsal()}"
            raise FailedPrecondition("this machine runs a rehearsal", reason="TRIAL", advice=advice)

    @property
    def unfinished(self) -> str:
        """The command that was interrupted on this machine, or ""."""
        marker = self.etc / "unfinished"
        return marker.read_text().strip() if exists(marker) else ""

    @property
    def unfinished_details(self) -> Path:
        """A file in which that command may keep what it needs to continue."""
        return self.etc / "unfinished.json"

    def begin(self, command: str) -> None:
        """Note that `command` changes this machine from now on, so that it continues if it is run again."""
        self.etc.mkdir(mode=0o711, parents=True, exist_ok=True)
        replace_file(self.etc / "unfinished", f"{command}\n".encode())
        if not self.is_member:
            set_aside(self.profile.parent)
        if not exists(self.node.parent) or is_new_volume(self.node.parent):
            self.node.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
            os.chown(self.node.parent, *self.owner())

    def finish(self) -> None:
        (self.etc / "unfinished").unlink(missing_ok=True)
        self.unfinished_details.unlink(missing_ok=True)

    def check_installed(self) -> None:
        """Raises NotAllowed or FailedPrecondition."""
        if os.geteuid() != 0:
            raise NotAllowed("only root can change this machine's installation", advice="run it with sudo")
        if not is_dir(Path("/run/systemd/system")) or not self.has(AGENT):
            raise FailedPrecondition(
                "this command needs systemd and Watchword's units",
                reason="NOT_INSTALLED",
                advice="install the package as docs/install.md says, or try Watchword with `watchword up`",
            )

    @contextlib.contextmanager
    def changing(self) -> Iterator[None]:
        """Check the installation, and keep other commands from changing it at the same time."""
        self.check_installed()
        deadline = time.monotonic() + self.lock_wait_s
        while True:
            with self.trying_lock() as is_free:
                if is_free:
                    yield
                    return
            if time.monotonic() >= deadline:
                raise FailedPrecondition(
                    "another command is changing this machine", advice="wait until it has finished"
                )
            with interruptible():
                time.sleep(0.1)

    @contextlib.contextmanager
    def trying_lock(self) -> Iterator[bool]:
        with (self.memory / "lock").open("w") as lock:
            is_free = False
            with contextlib.suppress(BlockingIOError):
                fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
                is_free = True
            yield is_free

    def use_scratch(self) -> None:
        """Put this process's temporary files on a disk with room for a backup. On a machine, TMPDIR decides."""

    def log_advice(self, unit: str) -> str:
        return f"for the cause, run: journalctl -e -u {unit}"

    def check_free_for(self, command: str) -> None:
        """Raises FailedPrecondition if the machine has a cluster, unless `command` was interrupted while making it."""
        if is_new_volume(self.node):
            advice = f"mount the volume at {self.node.parent} instead"
            raise FailedPrecondition(f"{self.node} is a volume, but it must be possible to rename it", advice=advice)
        if self.unfinished != command:
            self.check_not_trial()
        if self.is_member and self.unfinished != command:
            advice = "`watchword status` shows it, and `watchword leave` takes the machine out of it"
            if self.container and command == REHEARSING:
                advice = "rehearse in a separate container with an empty volume, as docs/kubernetes.md describes"
            elif self.unfinished:
                advice = f"`watchword {self.unfinished}` was interrupted: run it again, or run `watchword leave`"
            elif command == "join" and exists(self.node / FENCED):
                advice = "a failover has replaced that cluster; run `watchword rejoin` with the same host and code"
            raise FailedPrecondition("this machine already belongs to a cluster", reason="HAS_CLUSTER", advice=advice)

    def owner(self) -> tuple[int, int]:
        """The user and group of the node."""
        account = pwd.getpwnam(USER)
        return account.pw_uid, account.pw_gid

    def name(self) -> str:
        return socket.gethostname().partition(".")[0].lower()

    def address(self) -> str:
        """How others probably reach this machine: its full name, or else the IP address of its default route."""
        names = [socket.getfqdn()]
        with contextlib.suppress(OSError, UnicodeError):  # as `hostname --fqdn` does; it needs no PTR record
            names.insert(0, socket.getaddrinfo(socket.gethostname(), None, flags=socket.AI_CANONNAME)[0][3])
        for full in map(str.lower, names):
            if "." in full and not full.startswith("localhost"):
                return full
        with contextlib.suppress(OSError), socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as probe:
            probe.connect(("192.0.2.255", 9))  # selects a route, and sends nothing
            if not ipaddress.ip_address(own := probe.getsockname()[0]).is_loopback:
                return str(own)
        return self.name()

    def is_in_subnet(self, address: ipaddress.IPv4Address) -> bool:
        from agent.machine import network  # every command imports this module, and few need that one

        return network.subnet_of(address, network.routes()) is not None

    def why_taken(self, address: ipaddress.IPv4Address) -> str:
        """Why this can't be a floating address, or "". It asks the neighbors."""
        from agent.machine import network

        return network.why_taken(address)

    def has(self, unit: str) -> bool:
        return _systemctl("cat", unit).returncode == 0

    def is_enabled(self, unit: str) -> bool:
        return _systemctl("is-enabled", unit).stdout.strip() == b"enabled"

    def active_units(self) -> list[str]:
        listed = _systemctl("list-units", "--plain", "--no-legend", "--state=active", "watchword*").stdout
        return [line.split()[0] for line in listed.decode(errors="replace").splitlines()]

    def systemctl(self, *words: str) -> None:
        """Raises FailedPrecondition. The node's start may take any time, as long as it makes progress."""
        before = read_progress(self.node)
        try:
            done = _systemctl(*words)
        except FailedPrecondition:
            is_start = words[-1] == NODE and words[0] in {"start", "restart", "enable"}
            if not is_start or read_progress(self.node) == before:
                raise
            self.systemctl("start", NODE)  # this waits for the start that is under way
            return
        if done.returncode:
            raise FailedPrecondition(
                f"`systemctl {' '.join(words)}` has failed",
                reason="UNIT_FAILED",
                advice=self.log_advice(words[-1]),
            )

    def start(self, unit: str) -> None:
        """Start the unit now and at each boot, even if systemd had given up on it."""
        with contextlib.suppress(FailedPrecondition):  # a unit that never ran has nothing to reset
            self.systemctl("reset-failed", unit)
        if self.is_enabled(unit):
            self.systemctl("start", unit)  # `enable` reloads systemd, which waits for a share that hangs
        else:
            self.systemctl("enable", "--now", unit)


@interruptible()
def _systemctl(*words: str) -> subprocess.CompletedProcess[bytes]:
    command = ["/usr/bin/systemctl", *words]
    try:
        return subprocess.run(command, capture_output=True, check=False, timeout=SYSTEMCTL_S)  # noqa: S603 - our units
    except subprocess.TimeoutExpired:
        problem = f"`systemctl {' '.join(words)}` has not finished within {SYSTEMCTL_S:.0f} s, and goes on"
        raise FailedPrecondition(problem, reason="UNIT_FAILED", advice="wait, and repeat the command") from None


@dataclass(frozen=True)
class ContainerHost(Host):
    """A container in the place of an installed machine. `watchword container` takes the place of systemd.

    A command creates a unit's `stopped_mark`, and waits until its `running_marker_path` is gone. The first mark
    ends with the command, so a dropped `kubectl exec` leaves no node stopped.
    """

    layout: Layout = field(kw_only=True)
    lock_wait_s = 150.0  # the container holds the lock while it tries to join

    @classmethod
    def of(cls, layout: Layout) -> ContainerHost:
        return cls(layout.home, layout.own.port, layout=layout)

    @property
    def container(self) -> Layout:
        return self.layout

    @property
    def node(self) -> Path:
        return self.layout.config.parent

    @property
    def agent(self) -> Path:
        return self.layout.agent

    @property
    def etc(self) -> Path:
        return self.layout.home

    @property
    def profile(self) -> Path:
        return self.layout.operator / "client.toml"

    @property
    def kit(self) -> Path:
        return self.layout.runtime / super().kit.name

    @property
    def memory(self) -> Path:
        return self.layout.control

    def trial_drop_in(self, unit: str) -> Path:  # noqa: ARG002 - one mark stands for all units
        return self.layout.home / "rehearsal"

    def begin(self, command: str) -> None:
        """A new node waits until the command starts it."""
        super().begin(command)
        for unit in (AGENT, NODE):
            self.systemctl("stop", unit)

    def check_installed(self) -> None:
        _wait(lambda: exists(self.layout.control), START_S, "`watchword container` is not running in this container")

    def use_scratch(self) -> None:
        if os.environ.get("TMPDIR", "") in {"", str(CONTAINER_RUNTIME.parent)} and exists(self.layout.scratch):
            tempfile.tempdir = str(self.layout.scratch)

    def log_advice(self, unit: str) -> str:  # noqa: ARG002 - all share one log
        return "the container's log has the cause"

    def owner(self) -> tuple[int, int]:
        found = self.layout.home.stat()
        return found.st_uid, found.st_gid

    def name(self) -> str:
        return name_of(self.layout.own)

    def address(self) -> str:
        return self.layout.own.host

    def systemctl(self, *words: str) -> None:
        """Stop or disable a unit. A container has nothing to reload."""
        verb = words[0]
        unit = words[-1]
        if verb == "disable":
            self.layout.left.touch()
        if verb in {"stop", "disable"}:
            self.layout.stopped_mark(unit).touch()
            _wait(
                lambda: not exists(self.layout.running_marker_path(unit)),
                SYSTEMCTL_S,
                "the container has not stopped its node",
            )

    def start(self, unit: str) -> None:
        for mark in (self.layout.removed, self.layout.refused, self.layout.stopped_mark(unit)):
            mark.unlink(missing_ok=True)
        _wait(
            lambda: exists(self.layout.running_marker_path(unit)),
            START_S,
            "the container has not started its node and services",
        )


@interruptible()
def _wait(condition: Callable[[], bool], seconds: float, problem: str) -> None:
    deadline = time.monotonic() + seconds
    while not condition():
        if time.monotonic() > deadline:
            raise FailedPrecondition(problem, reason="UNIT_FAILED", advice="see the container's log")
        time.sleep(POLL_S)


def this_host() -> Host:
    if os.environ.get("WATCHWORD_PEERS"):
        with contextlib.suppress(InvalidArgument):  # another container may have the same variables
            return ContainerHost.of(layout_in(os.environ))
    return Host()


def set_aside(path: Path) -> Path | None:
    """Rename what is in the way, since it may be another cluster's only copy. Returns its new name."""
    if not exists(path, follow=False):
        return None
    return path.rename(path.with_name(f"{path.name}.before-{time.strftime('%Y%m%dT%H%M%SZ', time.gmtime())}"))
