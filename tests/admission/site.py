"""A site of one or three machines on loopback, driven only through the commands and the client library."""

import inspect
import json
import os
import re
import shutil
import signal
import subprocess
import threading
import time
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path

import httpx
import tomlkit
from prometheus_client.parser import text_string_to_metric_families

from tests.support.end_to_end import running
from tests.support.end_to_end.running import WAIT_S, Process
from tests.support.radius.asking import free_udp_ports
from tests.warm_start import COMMAND
from watchword import BlockingClient, WatchwordError, load_profile
from watchword.internal_client import InternalClient

CALL_S = 30
OPERATOR = "oncall"
# Several sites share the processors. With this timing, their nodes do less while idle, and keep their leaders.
RELAXED_RAFT = {"heartbeat_ms": 300, "election_timeout_min_ms": 1500, "election_timeout_max_ms": 3000}
POLL_S = 0.15


def wait_for(condition: Callable[[], bool], what: str) -> None:
    """Looks less often than other tests do, since each look is a call that a node must answer."""
    running.wait_for(lambda: condition() or time.sleep(POLL_S), what)


class Caller:
    """A client whose calls block, including the internal ones."""

    def __init__(self, profile: Path, timeout_s: float = CALL_S) -> None:
        self._blocking = BlockingClient(load_profile(profile))
        self.client = self._blocking.client = InternalClient(load_profile(profile), timeout_s=timeout_s)
        self.run, self.close = self._blocking.run, self._blocking.close

    def __getattr__(self, name):
        def call(*arguments, **options):
            result = getattr(self.client, name)(*arguments, **options)
            return self.run(result) if inspect.iscoroutine(result) else result

        return call


class Machine:
    """A node with its agent, which hands the site's backup options to the node, and may run RADIUS."""

    def __init__(self, site: Site, name: str) -> None:
        self.site, self.name = site, name
        self.port = free_udp_ports()
        self.address = f"127.0.0.1:{self.port + 4}"
        self.folder = site.root / name
        # The places of an installed machine, so that the commands for the recovery kit find them.
        self.node, self.agent = self.folder / "var/lib/watchword/node", self.folder / "var/lib/watchword-agent"
        self.kek, self.credentials = self.folder / "etc/watchword/kek.key", self.folder / "credentials"
        self.configuration = self.node / "watchword.toml"
        self.processes: dict[str, Process] = {}
        self.has_changed_cluster = False  # by `rejoin` or `failover`, since its agent last followed one
        for folder in (self.node.parent, self.kek.parent, self.credentials, self.folder / "root"):
            folder.mkdir(parents=True)
        (self.credentials / "watchword.kek").symlink_to(self.kek)

    @property
    def place(self):
        """The options that say where a new node is."""
        return "--dir", self.node, "--name", self.name, "--address", self.address

    def start_node(self, *, must_not_serve: bool = False) -> None:
        """A node that must not serve has the default timing, so that a slow election can't be what keeps it silent."""
        document = tomlkit.parse(self.configuration.read_text())
        if "node" not in self.processes:
            document["raft"] = {} if must_not_serve else RELAXED_RAFT
            self.configuration.write_text(tomlkit.dumps(document))
        self._start("node", "serve", "--config", self.configuration)

    def start_agent(self) -> None:
        self.configure_agent()
        program = Path(__file__).with_name("warm_agent.py")
        self._start("agent", program, "agent", "--dir", self.agent, "--node", self.configuration)

    def enroll_agent_if_refused(self) -> None:
        """On an installed machine, `rejoin` and `failover` do this. With --dir, they know of no agent."""
        if self.has_changed_cluster and " is revoked" in self.processes["agent"].output:
            self.has_changed_cluster = False
            self.processes["agent"].end()
            self.processes.pop("agent").close()
            shutil.rmtree(self.agent / "client")
            self.start_agent()

    def configure_agent(self) -> None:
        self.agent.mkdir(exist_ok=True)
        options = {
            "backup_folders": [str(self.site.root)],
            "radius_listen": [f"127.0.0.1:{self.port}"],
            "web_listen": [f"127.0.0.1:{self.port + 9}"],
        }
        (self.agent / "agent.toml").write_text(tomlkit.dumps(options))

    def configure_keys(self, **files: Path) -> None:
        """Name the node's `kek`, or its `next_kek` during a rotation."""
        document = tomlkit.parse(self.configuration.read_text())
        table = next(each for each in (document, *document.values()) if isinstance(each, dict) and "kek" in each)
        table.pop("next_kek", None)
        table.update({option: f"file:{file}" for option, file in files.items()})
        self.configuration.write_text(tomlkit.dumps(document))

    def attempt_as_root(self, *words, typed: str = "") -> subprocess.CompletedProcess[str]:
        """Run a command that needs an installed machine, with --json."""
        launcher = Path(__file__).with_name("installed.py"), self.folder, self.port + 4
        variables = {"CREDENTIALS_DIRECTORY": str(self.credentials)}
        done = self.site.attempt(*words, "--json", launcher=launcher, typed=typed, **variables)
        self.site.note_calls((self.folder / "metrics").read_text())
        return done

    def run_as_root(self, *words, typed: str = ""):
        return json.loads(output_of(self.attempt_as_root(*words, typed=typed)))

    def _start(self, name, *words) -> None:
        if name not in self.processes:
            self.site.commands_seen.append([str(word) for word in words if not isinstance(word, Path)])
            self.processes[name] = Process(*map(str, words), environment=self.site.environment)

    def send_signal(self, number: signal.Signals) -> None:
        self.processes["node"].process.send_signal(number)

    def stop(self, *, kill: bool = False) -> None:
        """Only the node is ever killed, since a killed agent would leave its services behind."""
        self.note_calls()
        for name, process in self.processes.items():
            process.process.send_signal(signal.SIGCONT)
            process.process.send_signal(signal.SIGKILL if kill and name == "node" else signal.SIGTERM)
        while self.processes:
            name, process = self.processes.popitem()
            process.wait()
            process.close()
            self.site.log(f"{name} of {self.name}", process.output)

    def set_aside(self) -> None:
        """Rename the machine's data, as `watchword leave` does."""
        for path in (self.node, self.agent, self.kek):
            with suppress(FileNotFoundError):
                path.rename(path.with_name(f"{path.name}.before-{time.time_ns()}"))

    def ask(self, path: str) -> httpx.Response | None:
        with suppress(httpx.TransportError):
            return self.site.http.get(f"http://127.0.0.1:{self.port + 6}/{path}")
        return None

    def is_ready(self) -> bool:
        assert self.processes["node"].process.poll() is None, self.processes["node"].output[-2000:]
        answer = self.ask("readyz")
        return answer is not None and answer.is_success

    def is_fenced(self) -> bool:
        answer = self.ask("readyz")
        return answer is not None and "fenced" in answer.text

    def note_calls(self) -> None:
        if "node" in self.processes and (answer := self.ask("metrics")):
            self.site.note_calls(answer.text)


class Site:
    """`root` is an empty folder. `environment` chooses the program, and may make it start faster."""

    def __init__(self, root: Path, environment: dict[str, str], nodes: int = 3) -> None:
        self.root, self.share = root, root / "share"
        self.environment = environment | {"HOME": str(root), "WATCHWORD_KEK_FILE": str(root / "kek.key")}
        self.http = httpx.Client(trust_env=False, timeout=5)
        self.machines = [Machine(self, f"machine-{number}") for number in range(1, nodes + 1)]
        self.spares: list[Machine] = []
        self.calls_seen: set[str] = set()
        self.commands_seen: list[list[str]] = []
        self._callers: dict[str, Caller] = {}
        self._opening = threading.Lock()

    def form(self) -> None:
        first, *others = self.machines
        self.share.mkdir()
        self.run("init", *first.place, "--write-kek", self.kek)
        first.start_node()
        wait_for(first.is_ready, "the first node")
        self.add_operator(by=first.node)
        for machine in others:
            self.join(machine)
        self.start_agents()
        self.limit_services()

    @property
    def kek(self) -> Path:
        return Path(self.environment["WATCHWORD_KEK_FILE"])

    @kek.setter
    def kek(self, file: Path) -> None:
        self.environment["WATCHWORD_KEK_FILE"] = str(file)

    def log(self, title: str, text: str) -> None:
        with (self.root / "log").open("a") as file:
            file.write(f"### {time.strftime('%T')} {title}\n{text}\n")

    def note_calls(self, metrics: str) -> None:
        """Note the calls that a node has answered with success."""
        calls = (line for line in metrics.splitlines(keepends=True) if line.startswith("watchword_calls_total"))
        for family in text_string_to_metric_families("".join(calls)):
            for sample in family.samples:
                if sample.name == "watchword_calls_total" and sample.value and sample.labels["status"] == "OK":
                    self.calls_seen.add(sample.labels["method"])

    def attempt(self, *words, by: str = OPERATOR, typed: str = "", launcher=(), **variables):
        """Run a command with the profile in the folder `by`."""
        words = list(map(str, words))
        environment = os.environ | self.environment | {"WATCHWORD_PROFILE": str(self.root / by / "client.toml")}
        environment |= variables
        began = time.monotonic()
        done = subprocess.run(
            [*COMMAND, *map(str, launcher), *words],
            input=typed,
            capture_output=True,
            text=True,
            check=False,
            timeout=3 * WAIT_S,
            env=environment,
            cwd=self.root,
        )
        title = f"{by}: {' '.join(words)} -> {done.returncode} in {time.monotonic() - began:.1f} s"
        self.log(title, done.stdout + done.stderr)
        if done.returncode == 0:
            self.commands_seen.append(words)
        return done

    def run(self, *words, **options) -> str:
        return output_of(self.attempt(*words, **options))

    def answer(self, *words, **options):
        return json.loads(self.run(*words, "--json", **options))

    def caller(self, name: str = OPERATOR) -> Caller:
        """The client of the profile in this folder. It stays open through crashes and recoveries."""
        with self._opening:
            if name not in self._callers:
                self._callers[name] = Caller(self.root / name)
            return self._callers[name]

    def close_callers(self) -> None:
        while self._callers:
            self._callers.popitem()[1].close()

    def add_operator(self, by: Path) -> None:
        """Replaces the present profile."""
        self.close_callers()
        shutil.rmtree(self.root / OPERATOR, ignore_errors=True)
        self.add_client(OPERATOR, "operator", "frontend", by=by)

    def add_client(self, name: str, *roles: str, by: str = OPERATOR) -> None:
        self.run("client", "add", name, *(word for role in roles for word in ("--role", role)), by=by)
        self.point_profile(name, self.machines)

    def point_profile(self, name: str, machines: list[Machine]) -> None:
        file = self.root / name / "client.toml"
        profile = tomlkit.parse(file.read_text())
        profile["endpoints"] = [machine.address for machine in machines]
        file.write_text(tomlkit.dumps(profile))

    def copy_profile(self, name: str, machines: list[Machine]) -> str:
        """A profile with the same certificate, which asks only these machines. Returns its folder."""
        copy = f"{name}-{time.time_ns()}"
        shutil.copytree(self.root / name, self.root / copy)
        self.point_profile(copy, machines)
        return copy

    def count_voters(self) -> int:
        with suppress(WatchwordError):
            status = self.caller().get_status()
            return sum(node.voter for node in (status.node, *status.peers))
        return 0

    def join(self, machine: Machine) -> None:
        token = self.answer("node", "invite")["token"]
        self.add_node(machine, "node", "join", *machine.place, "--kek", self.kek, typed=f"{token}\n")

    def add_node(self, machine: Machine, *words, typed: str = "") -> None:
        """Run a command that makes a node, and wait until that votes."""
        self.run(*words, typed=typed)
        machine.start_node()
        wait_for(machine.is_ready, f"{machine.name} to serve")
        wait_for(lambda: self._is_voter(machine), f"{machine.name} to vote")

    def _is_voter(self, machine: Machine) -> bool:
        status = self.caller().get_status()
        return any(node.voter and node.id == machine.name for node in (status.node, *status.peers))

    def start(self, machines: list[Machine]) -> None:
        for machine in machines:
            machine.start_node()
        for machine in machines:
            wait_for(machine.is_ready, f"{machine.name} to serve")

    def start_agents(self) -> None:
        for machine in self.machines:
            machine.start_agent()
        self.wait_for_agents()

    def limit_services(self) -> None:
        """Machines restart their services one at a time, so RADIUS on all of them would make each change slow."""
        for machine in self.machines:
            services = "backups,radius" if machine is self.machines[0] else "backups"
            self.run("machine", "set", machine.name, "--services", services)

    def wait_for_agents(self) -> None:
        """Wait until every machine has applied the site file."""

        def have_applied() -> bool:
            for machine in self.machines:
                machine.enroll_agent_if_refused()
            listed = self.caller().list_machines()
            names = {machine.name for machine in self.machines}
            current = {each.name for each in listed.machines if _has_applied(each, listed)}
            return names <= current

        try:
            wait_for(have_applied, "the agents")
        except AssertionError as error:
            error.add_note(f"{self.caller().get_status().node.id} lists:\n{self.caller().list_machines()}")
            raise
        for machine in self.machines:
            machine.has_changed_cluster = False

    def stop(self, machines: list[Machine], *, kill: bool = False) -> None:
        for machine in machines:
            machine.stop(kill=kill)

    def replace_file(self, subject: str, text: str, by: str, *, in_editor: bool = False) -> None:
        """Replace the site file or the rules."""
        (file := self.root / f"{subject}.toml").write_text(text)
        if in_editor:
            self.run(subject, "edit", "--yes", by=by, EDITOR=f"cp {file}", VISUAL="")
        else:
            self.run(subject, "apply", file, "--yes", by=by)

    def edit_site_file(self, edit, by: str = OPERATOR, *, in_editor: bool = False) -> None:
        """`edit` changes the parsed file."""
        document = tomlkit.parse(self.run("site", "show", by=by))
        edit(document)
        self.replace_file("site", tomlkit.dumps(document), by, in_editor=in_editor)

    def name_incarnation(self, caller: Caller | None = None) -> str:
        """The running incarnation, as --from-incarnation takes it."""
        incarnation = (caller or self.caller()).get_status().incarnation
        return f"{incarnation.counter}-{incarnation.id[:8]}"

    def wait_until_archived(self, caller: Caller | None = None) -> int:
        """Wait until the backup folder has a backup, and all changes so far. Returns the last entry's index."""
        caller = caller or self.caller()
        caller.get_rules()  # a follower first catches up
        status = caller.get_status()
        index, incarnation = status.node.applied_index, status.incarnation

        def is_archived() -> bool:
            backups = [_numbers_in(file) for file in self.share.glob(f"watchword-*-{incarnation.counter}-*.backup")]
            ends = [_numbers_in(file)[-1] for file in self.share.glob(f"*{incarnation.id[:8]}*.archive")]
            return bool(backups) and max(ends + [numbers[-1] for numbers in backups]) >= index

        wait_for(is_archived, "the backup folder")
        return index

    def close(self) -> None:
        self.close_callers()
        self.stop(self.machines + self.spares, kill=True)
        self.http.close()


def output_of(done: subprocess.CompletedProcess[str]) -> str:
    """The output of a command that must have succeeded."""
    assert done.returncode == 0, f"{' '.join(done.args[len(COMMAND) :])}: {(done.stdout + done.stderr)[-1500:]}"
    return done.stdout


def _numbers_in(file: Path) -> list[int]:
    return [int(part) for part in file.stem.split("-") if re.fullmatch(r"\d+", part)]


def _has_applied(machine, listed) -> bool:
    return machine.silent_ms < 2000 and machine.report.changed_ms == listed.changed_ms and not machine.report.problem
