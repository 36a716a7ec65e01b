"""Machines as an operator sets them up: a node from `init` or `node join`, and an agent beside it."""

import json
import os
import subprocess
import sys
from contextlib import suppress

import psutil

from tests.support.end_to_end.running import COMMAND, WAIT_S, Process, wait_for
from tests.support.radius.asking import free_udp_ports
from watchword.internal_client import InternalClient
from watchword.profile import load_profile

COMMAND_S = 4 * WAIT_S
SKIPPED = 20  # codes of a counter-based token, by a restore


class Machine:
    """Its ports: 0 for RADIUS, 4 to 6 for the node, 7 for web pages, 8 for ACME."""

    def __init__(self, parent, name, *, haproxy=False, program=COMMAND):
        self.haproxy, self.program = haproxy, program
        self.name, self.directory, self.port = name, parent / name, free_udp_ports()
        self.node_directory, self.agent_directory = self.directory / "node", self.directory / "agent"
        self.address, self.web_port = f"127.0.0.1:{self.port + 4}", self.port + 7
        self.http_port = self.port + 8
        self.node = self.agent = None

    def start_node(self):
        self.node = Process("serve", "--config", str(self.node_directory / "watchword.toml"), program=self.program)
        self.node.says('"event": "started"')

    def start_agent(self):
        """Its agent.toml only keeps it on loopback, and its backups in the test's folder."""
        self.agent_directory.mkdir(mode=0o700, parents=True, exist_ok=True)
        (self.agent_directory / "agent.toml").write_text(
            f'radius_listen = ["127.0.0.1:{self.port}"]\nweb_listen = ["127.0.0.1:{self.web_port}"]\n'
            f'http_listen = ["127.0.0.1:{self.http_port}"]\nhaproxy = {json.dumps(self.haproxy)}\n'
            f'backup_folders = ["{self.directory.parents[1]}/backups"]\n'
        )
        config = self.node_directory / "watchword.toml"
        node = ("--node", str(config)) * config.exists()
        self.agent = Process("agent", "--dir", str(self.agent_directory), *node, program=self.program)
        self.agent.says('"event": "started"')

    def programs(self):
        """The agent's child processes."""
        return psutil.Process(int((self.agent_directory / "pid").read_text())).children(recursive=True)

    def stop(self):
        if self.agent is not None:
            sys.stderr.write(self.agent.output[-6000:])  # pytest shows it after a failure
        for process in (self.agent, self.node):
            if process is not None:
                with suppress(subprocess.TimeoutExpired):
                    process.end()
                process.close()


class Site:
    """A cluster of `count` machines. Use it as a context manager."""

    def __init__(self, directory, count=1, *, haproxy=False, program=COMMAND):
        self.program = program
        self.directory, self.kek = directory / "machines", directory / "kek.key"
        self.machines = [
            Machine(self.directory, f"vpn-{number}", haproxy=haproxy, program=program) for number in range(1, count + 1)
        ]
        self.profile = self.machines[0].node_directory / "client.toml"

    def __enter__(self):
        try:
            first, *others = self.machines
            first.directory.mkdir(parents=True)
            self.profile = self.run("init", *self.place(first), "--write-kek", self.kek)["profile"]
            first.start_node()
            for each in others:
                each.directory.mkdir()
                token = self.run("node", "invite")["token"]
                self.run("node", "join", "--token", "-", *self.place(each), "--kek", self.kek, stdin=token)
                each.start_node()
                wait_for(lambda each=each: self._votes(each), f"{each.name} to vote")
            for each in self.machines:
                each.start_agent()
            wait_for(lambda: len(self.listed()) == len(self.machines), "all agents to report")
        except BaseException:
            self.stop()
            raise
        return self

    def __exit__(self, *_):
        self.stop()

    def stop(self):
        for each in self.machines:
            each.stop()

    @staticmethod
    def place(machine):
        return "--dir", machine.node_directory, "--name", machine.name, "--address", machine.address

    def _votes(self, machine):
        return any(node["id"] == machine.name and node["voter"] for node in self.run("node", "list")["nodes"])

    def listed(self):
        """The machines whose agents have reported, by name."""
        return {each["name"]: each for each in self.run("machine", "list")["machines"] if each["release"]}

    def command(self, *arguments, stdin=""):
        environment = {**os.environ, "WATCHWORD_PROFILE": str(self.profile)}
        command = [*self.program, *map(str, arguments)]
        return subprocess.run(
            command, input=stdin, capture_output=True, text=True, check=False, timeout=COMMAND_S, env=environment
        )

    def run(self, *arguments, stdin=""):
        done = self.command(*arguments, "--json", stdin=stdin)
        assert done.returncode == 0, done.stderr
        return json.loads(done.stdout)

    def apply(self, text):
        """The finished `site apply`, whatever its exit code."""
        file = self.directory.parent / "site.toml"
        file.write_text(text)
        return self.command("site", "apply", file)

    def client(self):
        return InternalClient(load_profile(self.directory / self.profile))

    def until_running(self, count):
        """Wait until this many services run."""

        def running():
            services = json.loads(self.command("status", "--json").stdout or "{}").get("services", [])
            return sum(each["state"] == "running" for each in services) == count

        wait_for(running, f"{count} services to run")
