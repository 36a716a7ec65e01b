"""Machines for the commands of `tools.install`, each in a folder. Real nodes and agents stand for systemd's units.

`make test-install` runs the same commands under a real systemd.
"""

import io
import json
import os
import sys
from contextlib import redirect_stderr, redirect_stdout, suppress
from dataclasses import dataclass, field
from ipaddress import ip_network
from unittest import mock

from agent.machine import host as hosts
from agent.machine.host import AGENT, NODE, Host
from tests.support.end_to_end.running import Process
from tests.support.radius.asking import free_udp_ports
from tools import main


@dataclass
class Done:
    code: int
    stdout: str
    stderr: str

    @property
    def document(self):
        assert self.code == 0, self.stderr
        return json.loads(self.stdout)


class Terminal(io.StringIO):
    """Typed lines. Their end is Ctrl-D."""

    def isatty(self):
        return True


@dataclass(frozen=True)
class FolderHost(Host):
    """Its ports: 0 to 3 for the node, 4 for RADIUS, 5 for web pages. `failing`: units that don't start."""

    processes: dict = field(default_factory=dict)
    failing: set = field(default_factory=set)
    ip: str = "127.0.0.1"

    @classmethod
    def new(cls, root, **more):
        first = free_udp_ports()
        host = cls(root, first + 4, **more)
        for each in (host.agent, root / "root", root / "var/backups", root / "credentials"):
            each.mkdir(parents=True)
        (root / "credentials/watchword.kek").symlink_to(host.etc / "kek.key")
        host.write_agent_options()
        return host

    @property
    def radius_port(self):
        return self.port - 4

    def write_agent_options(self):
        self.agent.mkdir(exist_ok=True)
        (self.agent / "agent.toml").write_text(
            f'host = "{self.ip}"\nradius_listen = ["{self.ip}:{self.radius_port}"]\n'
            f'web_listen = ["{self.ip}:{self.port + 5}"]\nbackup_folders = ["{self.root.parent}"]\n'
        )

    def check_installed(self):
        pass

    def owner(self):
        return os.geteuid(), os.getegid()

    def name(self):
        return self.root.name

    def address(self):
        return self.ip

    def is_in_subnet(self, address):
        return address in ip_network("192.0.2.0/24")

    def why_taken(self, address):
        return f"another host has the address {address}" * (str(address) == "192.0.2.1")

    def is_enabled(self, _unit):
        return False

    def active_units(self):
        return [unit for unit, each in self.processes.items() if each.process.poll() is None]

    def systemctl(self, verb, *words):
        unit = words[-1] if words else ""
        if verb in {"stop", "disable", "restart"} and unit in self.processes:
            self.processes[unit].end()
            self.processes.pop(unit).close()
        if verb in {"enable", "restart"} and unit in {NODE, AGENT} and unit not in self.active_units():
            if unit in self.failing:
                raise KeyboardInterrupt
            node = ("--node", str(self.config)) * self.config.exists()
            words = (
                ("serve", "--config", str(self.config)) if unit == NODE else ("agent", "--dir", str(self.agent), *node)
            )
            self.processes[unit] = Process(*words, environment=self._environment())
            self.processes[unit].says(
                '"event": "fenced"' if unit == NODE and (self.node / "fenced").exists() else '"event": "started"'
            )

    def _environment(self):
        return {"CREDENTIALS_DIRECTORY": str(self.root / "credentials"), "WATCHWORD_PROFILE": str(self.profile)}

    def run(self, *words, stdin="", typed=None, on_screen=False):
        """Run a command as root would here. `typed`: the lines that are entered at a terminal.

        With `on_screen`, both streams go to one terminal of 80 columns.
        """
        source = io.StringIO(stdin) if typed is None else Terminal("".join(f"{line}\n" for line in typed))
        stdout = Terminal() if on_screen else io.StringIO()
        stderr = stdout if on_screen else io.StringIO()
        with (
            mock.patch.object(hosts, "this_host", return_value=self),
            mock.patch.dict(os.environ, self._environment()),
            mock.patch.object(sys, "stdin", source),
            mock.patch("getpass.getpass", side_effect=lambda *_, **__: source.readline().rstrip("\n")),
            redirect_stdout(stdout),
            redirect_stderr(stderr),
        ):
            code = main.run([*map(str, words)])
        return Done(code, stdout.getvalue(), stderr.getvalue())

    def set_up(self, answers="", *words):
        file = self.root / "answers.toml"
        file.write_text(f'[web]\nname = "mfa.example.org"\n{answers}')
        return self.run("setup", *words, "--answers", file, "--json")

    def stop(self):
        for unit in (AGENT, NODE):
            if unit in self.processes:
                sys.stderr.write(self.processes[unit].output[-3000:])  # pytest shows it after a failure
                with suppress(Exception):
                    self.processes[unit].end()
                self.processes.pop(unit).close()
