"""Test machines with a real systemd (systemd-nspawn), on a network that has no way out. They need root.

    with Lab(folder) as lab:                          # removes its machines at the end
        vpn = lab.new("vpn-1", 1, bases.server())     # 192.0.2.1, vpn-1.corp.example
        vpn.start()
        vpn.install(packages.built())                 # or the path of any .deb
        vpn.run("watchword --version")                # a shell command, as root; it must succeed
        vpn.kill()                                    # a loss of power

`lab.share` is /share in each machine. All state is in the lab's folder, so a later process can go on with
`Lab(folder).machine("vpn-1")`; `python -m tests.install -h` does that from a shell.

**To try a change without building a package**, call `vpn.update_source()`, or run
`python -m tests.install FOLDER update vpn-1`. That copies this checkout's code and units over the installed ones, in
about a second. Restart the services yourself.
"""

import contextlib
import hashlib
import os
import shlex
import shutil
import signal
import subprocess
import time
import tomllib
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Self

import psutil

from tests.install.bases import PATH, ROOT, Base, call
from tests.support.debian_packages import program

DOMAIN = "corp.example"
NETWORK = "192.0.2"
COMMAND_S = 300

# Gives the machine a cgroup and mounts of its own. systemd-nspawn then sees a host with only cgroup v2, also on one
# that has v1 or no systemd. It ends with 133 when the machine reboots.
SUPERVISOR = """
home=$1 cgroup=$2; shift 2
mkdir -p "$cgroup" && echo $$ >"$cgroup/cgroup.procs"
mount --bind "$(findmnt -n -t cgroup2 -o TARGET | head -1)" "$home/root"
umount -R /sys/fs/cgroup && mount --move "$home/root" /sys/fs/cgroup
mount -t overlay none -o "lowerdir=$(cat "$home/base"),upperdir=$home/changes,workdir=$home/work" "$home/root"
mount --make-rshared /
export SYSTEMD_NSPAWN_UNIFIED_HIERARCHY=1
until "$@"; do [ $? = 133 ] || break; done
"""


def wait_for(condition: Callable[[], object], what: str, seconds: float = 120, pause_s: float = 0.2) -> None:
    deadline = time.monotonic() + seconds
    while not condition():
        assert time.monotonic() < deadline, f"waited {seconds} s in vain for {what}"
        time.sleep(pause_s)


class Lab:
    """A network of machines. Labs in different folders don't see each other."""

    def __init__(self, folder: Path) -> None:
        self.folder = folder.resolve()
        self.name = "ww" + hashlib.sha256(bytes(self.folder)).hexdigest()[:8]
        self.share = self.folder / "share"
        self.share.mkdir(parents=True, exist_ok=True)
        self.share.chmod(0o755)

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.remove()

    def machine(self, name: str) -> Machine:
        return Machine(self, name)

    def machines(self) -> list[Machine]:
        return [self.machine(base.parent.name) for base in sorted(self.folder.glob("machines/*/base"))]

    def new(self, name: str, number: int, base: Base, name_server: str | None = None) -> Machine:
        """Creates a machine with the address 192.0.2.NUMBER.

        `name_server` may list several. Without any, it finds the other machines in an /etc/hosts that they share.
        """
        machine = self.machine(name)
        (machine.home / "changes/etc/dpkg").mkdir(parents=True)
        for folder in ("work", "root"):
            (machine.home / folder).mkdir()
        for folder in ("changes", "changes/etc", "changes/etc/dpkg"):
            (machine.home / folder).chmod(0o755)
        (machine.home / "base").write_text(":".join(map(str, base)))
        (machine.home / "address").write_text(f"{NETWORK}.{number}")
        own = {"hostname": f"{name}\n", "dpkg/dpkg.cfg": "force-unsafe-io\nno-debsig\n"}
        if name_server:
            servers = "".join(f"nameserver {each}\n" for each in name_server.split())
            own |= {"hosts": "127.0.0.1 localhost\n", "resolv.conf": f"search {DOMAIN}\n{servers}"}
        for file, text in own.items():
            (machine.home / "changes/etc" / file).write_text(text)
            (machine.home / "changes/etc" / file).chmod(0o644)
        known = [f"{each.address} {each.host} {each.name}\n" for each in self.machines()]
        (self.folder / "hosts").write_text("".join(["127.0.0.1 localhost\n", *known]))
        (self.folder / "hosts").chmod(0o644)
        self._connect(machine, number)
        return machine

    def _connect(self, machine: Machine, number: int) -> None:
        ip = program("ip", "iproute2")
        if not Path("/run/netns", self.name).exists():
            call(ip, "netns", "add", self.name)
            call(ip, "-n", self.name, "link", "add", "bridge0", "up", "type", "bridge")
        call(ip, "netns", "add", machine.namespace)
        # A replacement has its predecessor's hardware address, which the neighbors still remember.
        peer = ("peer", "name", "eth0", "address", f"02:00:00:00:00:{number:02x}", "netns", machine.namespace)
        call(ip, "-n", self.name, "link", "add", machine.name, "up", "master", "bridge0", "type", "veth", *peer)
        call(ip, "-n", machine.namespace, "address", "add", f"{machine.address}/24", "dev", "eth0")
        for link in ("eth0", "lo"):
            call(ip, "-n", machine.namespace, "link", "set", link, "up")

    def remove(self) -> None:
        for machine in self.machines():
            machine.remove()
        if Path("/run/netns", self.name).exists():
            call("ip", "netns", "delete", self.name)


class Machine:
    def __init__(self, lab: Lab, name: str) -> None:
        self.lab, self.name, self.host = lab, name, f"{name}.{DOMAIN}"
        self.home = lab.folder / "machines" / name
        self.namespace = f"{lab.name}-{name}"

    @property
    def address(self) -> str:
        return (self.home / "address").read_text()

    def limit_disk(self, size: str) -> None:
        """Gives a machine that is not created yet a disk that a test can fill."""
        self.home.mkdir(parents=True)
        call("mount", "-t", "tmpfs", "-o", f"size={size}", "none", self.home)

    def start(self, *, wait: bool = True, has_own_uptime: bool = False) -> None:
        """Boots the machine. Waits until systemd has started all units, or with `wait=False` until it answers.

        With `has_own_uptime`, a time namespace makes its uptime begin now, and not with the host's boot.
        """
        assert self._supervisor() is None, f"{self.name} runs already"
        hosts = [] if (self.home / "changes/etc/resolv.conf").exists() else [f"{self.lab.folder}/hosts:/etc/hosts"]
        nspawn = [
            *(program("systemd-nspawn", "systemd-container"), "--boot", f"--directory={self.home}/root"),
            *(f"--machine={self.namespace}", f"--hostname={self.name}", "--register=no", "--keep-unit"),
            *("--link-journal=no", "--resolv-conf=off", "--timezone=off", "--console=read-only"),
            *(f"--network-namespace-path=/run/netns/{self.namespace}", f"--bind={self.lab.share}:/share"),
            *(f"--bind-ro={each}" for each in hosts),
            "--capability=CAP_NET_ADMIN",  # over its own network namespace, for the floating address
        ]
        if has_own_uptime:
            since_s = f"-{int(time.monotonic())}"
            nspawn = ["unshare", "--time", f"--monotonic={since_s}", f"--boottime={since_s}", *nspawn]
        supervisor = ["unshare", "--mount", "sh", "-euc", SUPERVISOR, "sh", self.home, self._cgroup(), *nspawn]
        detached = 'setsid "$@" >>"$0/console.log" 2>&1 & echo $! >"$0/pid"'
        call("sh", "-c", detached, self.home, *supervisor)
        states = {"running", "degraded"} if wait else {"running", "degraded", "starting"}

        def has_booted() -> bool:
            assert self._supervisor() is not None, (self.home / "console.log").read_text()[-2000:]
            return self._init() is not None and self.attempt("systemctl is-system-running").stdout.strip() in states

        wait_for(has_booted, f"{self.name} to boot")

    def boot(self) -> int | None:
        """A number that changes with each boot; None between two."""
        init = self._init()
        return init and init.pid

    def command(self, line: str) -> list[str]:
        """The host's command that runs a line of shell as root in the machine."""
        init = self._init()
        assert init is not None, f"{self.name} does not run"
        environment = ["env", "-i", "HOME=/root", "LANG=C.UTF-8", f"PATH={PATH}"]
        return ["nsenter", f"--target={init.pid}", "--all", *environment, "bash", "-ec", f"cd\n{line}"]

    def attempt(self, line: str, stdin: str = "", seconds: float = COMMAND_S) -> subprocess.CompletedProcess[str]:
        """Runs a line of shell, which may fail."""
        return subprocess.run(
            self.command(line), input=stdin, capture_output=True, text=True, timeout=seconds, umask=0o022, check=False
        )

    def run(self, line: str, stdin: str = "", seconds: float = COMMAND_S) -> str:
        """Runs a line of shell, which must succeed, and returns its standard output."""
        done = self.attempt(line, stdin, seconds)
        assert done.returncode == 0, f"{self.name}# {line}\n{done.stdout}{done.stderr}exit code {done.returncode}"
        return done.stdout

    def write(self, path: str, text: str) -> None:
        self.run(f"install -D -m 0644 /dev/stdin {shlex.quote(path)}", text)

    def path(self, path: str) -> Path:
        """Where the host finds a file of the running machine. Absolute symbolic links lead astray."""
        init = self._init()
        assert init is not None, f"{self.name} does not run"
        return Path(f"/proc/{init.pid}/root", path.lstrip("/"))

    def journal(self, lines: int = 60) -> str:
        """The latest log entries of Watchword's units."""
        return self.attempt(f"journalctl --no-pager --no-hostname -n {lines} -u 'watchword*'").stdout

    def install(self, *packages: Path) -> str:
        """Installs packages with apt, and returns what it printed."""
        for package in packages:
            shutil.copyfile(package, self.path(f"/var/tmp/{package.name}"))
        files = " ".join(f"/var/tmp/{each.name}" for each in packages)
        return self.run(f"apt-get install -y --allow-downgrades {files} 2>&1", seconds=900)

    def update_source(self, checkout: Path = ROOT) -> None:
        """Replaces the installed code and units with those of a checkout."""
        find = "/opt/watchword/.venv/bin/python -c 'import watchword_server as code; print(code.__path__[0])'"
        code = self.path(self.run(find).strip())
        patterns = tomllib.loads((checkout / "pyproject.toml").read_text())["tool"]["setuptools"]["package-data"]
        sources = {file for pattern in patterns["watchword_server"] for file in checkout.glob(pattern)}
        places = {file: code / file.relative_to(checkout) for file in sources if "__pycache__" not in file.parts}
        for unit in (*checkout.glob("packaging/*.service"), *checkout.glob("packaging/*.timer")):
            places[unit] = self.path(f"/usr/lib/systemd/system/{unit.name}")
        for users in checkout.glob("packaging/watchword.sysusers"):
            places[users] = self.path("/usr/lib/sysusers.d/watchword.conf")
        changed = []
        for file, place in places.items():
            if file.is_file() and not (place.exists() and place.read_bytes() == file.read_bytes()):
                place.parent.mkdir(parents=True, exist_ok=True)
                shutil.copyfile(file, place)
                changed.append(f"/{place.relative_to(self.path('/'))}\n")
        compile_all = "/opt/watchword/.venv/bin/python -m compileall -q -f --invalidation-mode checked-hash -i -"
        self.run(f"{compile_all}; systemd-sysusers; systemctl daemon-reload", "".join(changed))

    def stop(self) -> None:
        """Shuts the machine down."""
        self._end(signal.SIGRTMIN + 4)

    def kill(self) -> None:
        """Ends all processes at once, like a loss of power. What they wrote without syncing is kept."""
        self._end(signal.SIGKILL)

    @contextlib.contextmanager
    def silent(self) -> Iterator[None]:
        """Drops all packets from and to the machine, which keeps running and sees no change of its link."""
        call("ip", "-n", self.lab.name, "link", "set", self.name, "nomaster")
        try:
            yield
        finally:
            call("ip", "-n", self.lab.name, "link", "set", self.name, "master", "bridge0")

    def remove(self) -> None:
        self.kill()
        for folder, _, _ in os.walk(self._cgroup(), topdown=False):
            wait_for(lambda folder=folder: not Path(folder, "cgroup.procs").read_text(), "the last processes to end")
            Path(folder).rmdir()
        if Path("/run/netns", self.namespace).exists():
            call("ip", "-n", self.lab.name, "link", "delete", self.name)
            call("ip", "netns", "delete", self.namespace)
        if self.home.is_mount():
            call("umount", "--lazy", self.home)
        shutil.rmtree(self.home)

    def _end(self, number: int) -> None:
        def has_ended() -> bool:
            if init := self._init():
                with contextlib.suppress(psutil.NoSuchProcess):
                    init.send_signal(number)
            return self._supervisor() is None

        wait_for(has_ended, f"{self.name} to end")

    def _cgroup(self) -> Path:
        """The machine's cgroup, which is inside that of the process that first started it."""
        noted = self.home / "cgroup"
        if not noted.exists():
            mount = call("findmnt", "-n", "-t", "cgroup2", "-o", "TARGET").split()[0]
            own = Path("/proc/self/cgroup").read_text().rpartition("0::")[2].strip()
            noted.write_text(f"{mount}{own}/{self.namespace}")
        return Path(noted.read_text())

    def _supervisor(self) -> psutil.Process | None:
        with contextlib.suppress(FileNotFoundError, psutil.NoSuchProcess):
            process = psutil.Process(int((self.home / "pid").read_text()))
            words = process.cmdline()  # they are empty for a moment whenever it starts its next program
            if str(self.home) in words or (not words and process.status() != psutil.STATUS_ZOMBIE):
                return process
        return None

    def _init(self) -> psutil.Process | None:
        """The machine's systemd, which is a child of systemd-nspawn."""
        supervisor = self._supervisor()
        with contextlib.suppress(psutil.NoSuchProcess):
            for nspawn in supervisor.children() if supervisor else ():
                for child in nspawn.children():
                    if child.name() == "systemd":
                        return child
        return None
