"""Three machines with nodes and agents, two servers of each kind around them, and users who keep signing in.

Each has its own network namespace, and knows the others only through the two name servers. No timeout is changed.
"""

import json
import os
import re
import signal
import struct
import subprocess
import sys
import time
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path
from typing import NamedTuple

import psutil
import tomli_w

from tests.dependencies.servers import BASE, DOMAIN, PASSWORD, USERS
from tests.dependencies.users import GATEWAYS, secret_of
from tests.support.debian_packages import program
from tests.support.end_to_end.running import wait_for
from tests.support.faults.network import Network, run
from tests.support.radius.asking import SECRET
from tests.support.services.certificates import Authority

ROOT = Path(__file__).parents[2]
WATCHWORD = (sys.executable, "-m", "tools.main")
SERVERS = {"dc1": 11, "dc2": 12}
DESK = GATEWAYS["ldap"]  # the host of the users and the operator
PATHS = ("grpc", *(f"{kind} {number}" for kind in GATEWAYS for number in (1, 2, 3)))
WAIT_S = 240


class Attempt(NamedTuple):
    path: str
    began_s: float
    result: str
    took_s: float


class Machine:
    """Its node and its agent log into a pipe, which `log_reader` copies to a file."""

    def __init__(self, lab, number):
        self.lab, self.number, self.name = lab, number, f"vpn-{number}"
        self.folder = lab.folder / self.name
        self.config = self.folder / "node/watchword.toml"
        (self.folder / "agent").mkdir(mode=0o700, parents=True)
        (self.folder / "agent/agent.toml").write_text(f'backup_folders = ["{lab.folder}"]\n')
        (self.folder / "faults").write_bytes(bytes(32))
        self.log_reader = lab.start(number, "sh", "-c", f"exec cat >{self.folder}/log", stdin=subprocess.PIPE)
        self.node = self.agent = None

    def set_faults(self, sync_ms=0, error=0, hangs=0, ahead_s=0):
        with (self.folder / "faults").open("r+b") as file:
            file.write(struct.pack("4l", sync_ms, error, hangs, ahead_s))

    def _start(self, *words):
        faulty = ("env", f"LD_PRELOAD={self.lab.folder}/faults.so", f"FAULTS={self.folder}/faults")
        return self.lab.start(self.number, *faulty, *WATCHWORD, *words, stderr=self.log_reader.stdin)

    def start_node(self):
        self.node = self._start("serve", "--config", self.config)

    def start_agent(self):
        self.agent = self._start("agent", "--dir", self.folder / "agent", "--node", self.config)

    def processes(self):
        return [each for top in (self.node, self.agent) for each in family_of(top)]


def family_of(process):
    if process.poll() is not None:
        return []
    return [top := psutil.Process(process.pid), *top.children(recursive=True)]


def send(processes, number):
    for each in processes:
        with suppress(psutil.NoSuchProcess):
            each.send_signal(number)


def kill(process):
    send(family_of(process), signal.SIGKILL)
    process.wait()


class Lab(ExitStack):
    def __init__(self, folder):
        super().__init__()
        self.folder, self.network = folder, Network()
        self.callback(self.network.close)

    def build(self):
        source = Path(__file__).with_name("faults.c")
        run(program("gcc", "gcc"), "-shared", "-fPIC", "-o", f"{self.folder}/faults.so", str(source))
        self._build_network()
        self._start_servers()
        self.machines = [Machine(self, number) for number in (1, 2, 3)]
        for each in self.machines:
            place = "--dir", each.config.parent, "--name", each.name, "--address", f"{each.name}.{DOMAIN}:7400"
            if each.number == 1:
                self.must("init", *place, "--write-kek", self.folder / "kek.key", host=1)
            else:
                kek = self.folder / f"kek-{each.number}.key"
                self.must(
                    "node",
                    "join",
                    *place,
                    "--write-kek",
                    kek,
                    "--token",
                    self.must("node", "invite")["token"],
                    host=each.number,
                )
            # `init` would listen on all addresses, and so never need its own name.
            each.config.write_text(re.sub(r"(?m)^listen = .*", "", each.config.read_text()))
            each.start_node()
            wait_for(lambda e=each: len(self.serving()) == e.number, f"{each.name} to serve")
            each.start_agent()
        self._configure()
        (self.folder / "attempts").touch()
        self.start(DESK, sys.executable, "-m", "tests.dependencies.users", self.folder, self.network.address(0)[:-2])

    def _build_network(self):
        hosts = SERVERS | {f"vpn-{number}": number for number in (1, 2, 3)}
        for host in (*hosts.values(), DESK):
            self.network.add(host)
        run(*self.network.inside(DESK), "ip", "address", "add", self.network.address(GATEWAYS["radius"]), "dev", "eth0")
        records = {f"{name}.{DOMAIN}.": self.network.address(host) for name, host in hosts.items()}
        (self.folder / "records").write_text(json.dumps(records))
        self.use_name_servers(*SERVERS)
        script = f"mount --bind {self.folder}/resolv.conf /etc/resolv.conf && echo ready && exec cat"
        pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE}
        self._mounts = self.enter_context(subprocess.Popen(["unshare", "--mount", "sh", "-c", script], **pipes))
        assert self._mounts.stdout.readline() == b"ready\n"

    def use_name_servers(self, *names):
        lines = [f"search {DOMAIN}\n", *(f"nameserver {self.network.address(SERVERS[each])}\n" for each in names)]
        (self.folder / "resolv.conf").write_text("".join(lines))

    def _start_servers(self):
        self._authority = Authority()
        (self.folder / "requests").touch()
        for name, host in SERVERS.items():
            leaf = self._authority.leaf(host=f"{name}.{DOMAIN}")
            (self.folder / f"{name}.pem").write_bytes(leaf.key_pem + leaf.certificate_pem)
            for kind in ("dns", "ldap", "radius"):
                (self.folder / f"{name}.{kind}").touch()
            self.start(host, sys.executable, "-m", "tests.dependencies.servers", self.folder, name)
        wait_for(lambda: len(self.requests("ready")) == len(SERVERS), "the servers")

    def _configure(self):
        self.must("client", "add", "shop", "--role", "frontend", "--out", self.folder / "shop")
        endpoints = json.dumps([f"{each.name}.{DOMAIN}:7400" for each in self.machines])
        for profile in (self.folder / "vpn-1/node/client.toml", self.folder / "shop/client.toml"):
            profile.write_text(re.sub(r"(?s)endpoints = \[.*?\]", f"endpoints = {endpoints}", profile.read_text()))
        secrets = {"directory": PASSWORD, "ca": self._authority.certificate_pem.decode()}
        for name, value in (secrets | dict.fromkeys(("upstream", *GATEWAYS), SECRET)).items():
            self.must("secret", "set", name, stdin=value)
        self.apply()
        wait_for(lambda: len(self.must("user", "list")["users"]) == len(USERS), "the synchronization")
        for user in USERS:
            self.must("token", "add", user, "--type", "hotp", "--secret", secret_of(user))

    def apply(self, **further):
        address = self.network.address
        tables = {
            "directory": {
                "kind": "ldap",
                "servers": [f"ldaps://{each}.{DOMAIN}" for each in SERVERS],
                "base": BASE,
                "bind_name": f"cn=reader,{BASE}",
                "password": "secret:directory",
                "ca_file": "secret:ca",
                "items": [{"name": "All"}],
            },
            "radius": {
                "upstream": {
                    "servers": [f"{address(each)}:1812" for each in SERVERS.values()],
                    "secret": "secret:upstream",
                }
            },
            "applications": {
                f"vpn-{kind}": {
                    "kind": "radius",
                    "addresses": [address(host)],
                    "secret": f"secret:{kind}",
                    "password": kind,
                }
                for kind, host in GATEWAYS.items()
            },
        }
        (self.folder / "site.toml").write_text(tomli_w.dumps(tables | further))
        self.must("site", "apply", self.folder / "site.toml", "--yes")

    # Programs

    def at(self, host, *words):
        """The command that runs a program on a host, without this machine's proxy or resolver options."""
        enter = "nsenter", f"--net={self.network.path(host)}", f"--mount=/proc/{self._mounts.pid}/ns/mnt"
        profile = f"WATCHWORD_PROFILE={self.folder}/vpn-1/node/client.toml"
        return [*enter, "env", "-i", f"PATH={os.environ['PATH']}", f"PYTHONPATH={ROOT}", profile, *map(str, words)]

    def start(self, host, *words, **streams):
        """In its own session, a program doesn't share its part of the processor with all other tests."""
        process = self.enter_context(subprocess.Popen(self.at(host, *words), start_new_session=True, **streams))
        self.callback(kill, process)
        return process

    def command(self, *words, host=DESK, stdin=""):
        line = self.at(host, *WATCHWORD, *words)
        return subprocess.run(
            line, input=stdin, capture_output=True, text=True, timeout=2 * WAIT_S, start_new_session=True, check=False
        )

    def must(self, *words, **options):
        done = self.command(*words, "--json", **options)
        assert done.returncode == 0, done.stdout + done.stderr
        return json.loads(done.stdout)

    @contextmanager
    def failing(self, kind, fault, *servers):
        files = [self.folder / f"{each}.{kind}" for each in servers]
        try:
            for each in files:
                each.write_text(fault)
            yield
        finally:
            for each in files:
                each.write_text("")

    # What the operator and the users see

    def status(self):
        done = self.command("status", "--json")
        return json.loads(done.stdout or done.stderr)

    def serving(self):
        return [each for each in self.status().get("nodes", ()) if each["serving"] and each["voter"]]

    def machine_with(self, role):
        name = next(each["id"] for each in self.serving() if each["role"] == role)
        return next(each for each in self.machines if each.name == name)

    def until_status(self, pattern, *, is_shown=True):
        deadline = time.monotonic() + WAIT_S
        while bool(re.search(pattern, text := json.dumps(self.status().get("problems")))) != is_shown:
            assert time.monotonic() < deadline, f"{pattern} {'is not' if is_shown else 'stays'} in {text}"
            time.sleep(3)

    def requests(self, kind):
        lines = map(str.split, (self.folder / "requests").read_text().splitlines())
        return [(server, *rest) for server, found, *rest in lines if found == kind]

    def attempts(self, since_s):
        found = (Attempt(*json.loads(each)) for each in (self.folder / "attempts").read_text().splitlines())
        return [each for each in found if each.began_s >= since_s]

    def expect_sign_ins(self, since_s, paths=PATHS, for_s=12):
        """All sign-ins that begin from `since_s` on succeed. No stranger ever does, or is rejected by both servers."""
        until_s = max(since_s + for_s, time.monotonic())
        wait_for(lambda: {each.path for each in self.attempts(until_s)} >= {*paths}, "sign-ins", WAIT_S)
        honest = [each for each in self.attempts(since_s) if each.path in paths]
        assert [each for each in honest if each.result != "accepted"] == []
        assert [each for each in self.attempts(0) if each.path not in PATHS and each.result == "accepted"] == []
        rejections = {*self.requests("rejected")}
        assert 0 < len(rejections) == len({password for _, password in rejections})

    def until_healed(self):
        """All nodes serve, and every user is accepted at once by the first server, so none was locked out."""
        wait_for(lambda: len(self.serving()) == len(self.machines), "all nodes to serve", WAIT_S)
        self.until_status("node_away|disk_slow|dns_failing|clock|certificate_|machine_silent", is_shown=False)
        since_s = time.monotonic()

        def prompt_paths():
            return {each.path for each in self.attempts(since_s) if each.result == "accepted" and each.took_s < 3}

        wait_for(lambda: prompt_paths() == {*PATHS}, "all users to sign in", WAIT_S)
