"""A network for tests: a bridge, hosts as network namespaces, and packet filters on the hosts that cause faults.

All names contain this process's id. So parallel runs don't collide, and a later run can remove what a killed one left.
"""

import os
import re
import signal
import subprocess
import sys
from collections.abc import Sequence
from pathlib import Path

import pytest

from tests.support.debian_packages import program

NETWORKS_MAX = 200
COMMAND_S = 30
PREFIX = "wwf"
# Addresses that are reserved for network benchmarks (RFC 2544).
SUBNET = "198.18"
THIS_MACHINE = 254
QUEUE = 1


def programs() -> None:
    """Skips the test if this machine lacks root, the programs or network namespaces."""
    if os.geteuid() != 0:
        pytest.skip("machine: network namespaces need root")
    for command, package in (("ip", "iproute2"), ("iptables", "iptables"), ("nsenter", "util-linux")):
        program(command, package)
    made = subprocess.run(["ip", "netns", "add", f"{PREFIX}-{os.getpid()}-probe"], capture_output=True, check=False)
    if made.returncode != 0:
        pytest.skip(f"machine: no network namespaces ({made.stderr.decode().strip()})")
    run("ip", "netns", "delete", f"{PREFIX}-{os.getpid()}-probe")


def run(*command: str) -> str:
    done = subprocess.run(command, capture_output=True, text=True, timeout=COMMAND_S, check=False)
    assert done.returncode == 0, f"{' '.join(command)}: {done.stderr}"
    return done.stdout


class Network:
    """The network. Hosts have numbers from 1 to 253. This machine is on the bridge too, and reaches all of them."""

    def __init__(self) -> None:
        sweep()
        self.number = self._claim()
        self.bridge = f"{PREFIX}{self.number}"
        self._hosts: list[int] = []
        self._delays: dict[int, subprocess.Popen[bytes]] = {}
        try:
            # Packets between hosts must not pass the machine's own packet filter.
            run("ip", "link", "set", self.bridge, "type", "bridge", "nf_call_iptables", "0")
            run("ip", "address", "add", f"{self.address(THIS_MACHINE)}/24", "dev", self.bridge)
            run("ip", "link", "set", self.bridge, "up")
        except BaseException:  # also a cancellation or an interrupt: what was made on the machine must go
            self.close()
            raise

    @staticmethod
    def _claim() -> int:
        """Creates the bridge with the first free number. Creation fails if another run has it, so it is a lock."""
        for number in range(NETWORKS_MAX):
            name = f"{PREFIX}{number}"
            made = subprocess.run(["ip", "link", "add", name, "type", "bridge"], capture_output=True, check=False)
            if made.returncode == 0:
                run("ip", "link", "set", name, "alias", str(os.getpid()))
                return number
            assert b"File exists" in made.stderr, made.stderr
        raise AssertionError("all test networks are in use")

    def address(self, host: int) -> str:
        return f"{SUBNET}.{self.number}.{host}"

    def namespace(self, host: int) -> str:
        return f"{PREFIX}-{os.getpid()}-{self.number}-{host}"

    def add(self, host: int) -> None:
        name, outside = self.namespace(host), f"{self.bridge}p{host}"
        run("ip", "netns", "add", name)
        self._hosts.append(host)
        run("ip", "link", "add", outside, "type", "veth", "peer", "name", "eth0", "netns", name)
        run("ip", "link", "set", outside, "master", self.bridge, "up")
        for device in ("lo", "eth0"):
            run("ip", "-n", name, "link", "set", device, "up")
        run("ip", "-n", name, "address", "add", f"{self.address(host)}/24", "dev", "eth0")

    def path(self, host: int) -> str:
        return f"/run/netns/{self.namespace(host)}"

    def inside(self, host: int) -> list[str]:
        """The prefix of a command that runs it on this host."""
        return ["nsenter", f"--net={self.path(host)}", "--"]

    def _filter(self, host: int, *rule: str) -> None:
        run(*self.inside(host), "iptables", "-w", "-A", *rule)

    # Faults

    def cut(self, sender: int, receiver: int) -> None:
        """Drops all packets from one host to another, but not those in the other direction."""
        self._filter(sender, "OUTPUT", "-d", self.address(receiver), "-j", "DROP")

    def reset(self, sender: int, receiver: int, port: int) -> None:
        """Ends and refuses one host's connections to a port of another, as a firewall does."""
        rule = "-s", self.address(sender), "-p", "tcp", "--dport", str(port)
        self._filter(receiver, "INPUT", *rule, "-j", "REJECT", "--reject-with", "tcp-reset")

    def cut_pair(self, one: int, other: int) -> None:
        self.cut(one, other)
        self.cut(other, one)

    def lose(self, host: int, probability: float) -> None:
        """Drops this share of the packets that a host sends."""
        self._filter(
            host, "OUTPUT", "-m", "statistic", "--mode", "random", "--probability", f"{probability:.3f}", "-j", "DROP"
        )

    def delay(self, host: int, least_ms: int, most_ms: int, receivers: Sequence[int] = ()) -> None:
        """Delays each packet that a host sends by a random time; with `receivers`, only those to these hosts."""
        program = [sys.executable, "-P", str(Path(__file__).with_name("delay.py")), str(least_ms), str(most_ms)]
        waiting = subprocess.Popen([*self.inside(host), *program], stdout=subprocess.PIPE)
        self._delays[host] = waiting
        assert waiting.stdout is not None
        assert waiting.stdout.readline() == b"ready\n"
        # With --queue-bypass, packets pass without delay if the program has ended.
        which = ("-d", ",".join(map(self.address, receivers))) if receivers else ("-o", "eth0")
        self._filter(host, "OUTPUT", *which, "-j", "NFQUEUE", "--queue-num", str(QUEUE), "--queue-bypass")

    def ignore(self, receiver: int, senders: Sequence[int]) -> None:
        """Drops what arrives from these hosts, so that the senders notice nothing. No senders ends the fault."""
        run(*self.inside(receiver), "iptables", "-w", "-F", "INPUT")
        if senders:
            self._filter(receiver, "INPUT", "-s", ",".join(map(self.address, senders)), "-j", "DROP")

    def heal(self) -> None:
        """Ends all faults."""
        for host in self._hosts:
            run(*self.inside(host), "iptables", "-w", "-F")
        for waiting in self._delays.values():
            waiting.kill()
            waiting.wait()
            assert waiting.stdout is not None
            waiting.stdout.close()
        self._delays.clear()

    def close(self) -> None:
        """Removes the hosts and the bridge. End the processes on the hosts before."""
        for waiting in self._delays.values():
            waiting.kill()
            waiting.communicate()
        for host in self._hosts:
            subprocess.run(["ip", "netns", "delete", self.namespace(host)], capture_output=True, check=False)
        unplug(self.bridge)


def unplug(bridge: str) -> None:
    """Removes a bridge and its cables at once. The kernel removes a deleted namespace's cable only some time later."""
    for cable in Path("/sys/class/net").glob(f"{bridge}p*"):
        subprocess.run(["ip", "link", "delete", cable.name], capture_output=True, check=False)
    subprocess.run(["ip", "link", "delete", bridge], capture_output=True, check=False)


def sweep() -> None:
    """Removes the processes, hosts, bridges and mounts that killed runs have left."""
    for line in run("ip", "netns", "list").splitlines():
        name = line.split()[0]
        if (found := re.fullmatch(rf"{PREFIX}-(\d+)-\S+", name)) and not lives(found[1]):
            for pid in run("ip", "netns", "pids", name).split():
                os.kill(int(pid), signal.SIGKILL)
            subprocess.run(["ip", "netns", "delete", name], capture_output=True, check=False)
    for alias in Path("/sys/class/net").glob(f"{PREFIX}*/ifalias"):
        try:
            owner = alias.read_text().strip()
        except OSError:
            continue  # another run has just removed it
        if owner and not lives(owner):
            unplug(alias.parent.name)
    for line in Path("/proc/mounts").read_text().splitlines():
        source, place, *_ = line.split()
        if (found := re.fullmatch(rf"{PREFIX}-(\d+)", source)) and not lives(found[1]):
            subprocess.run(["umount", place], capture_output=True, check=False)


def lives(pid: str) -> bool:
    return Path("/proc", pid).exists()
