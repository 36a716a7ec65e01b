"""The systemd units, checked by systemd's own tools. Needs no running systemd."""

import json
import os
import re
import subprocess
import sys
from pathlib import Path

import pytest

from cluster.services.sign_in.hashing import NICENESS
from tests.support.debian_packages import program
from tests.support.packaging.environments import ROOT

UNITS = ROOT / "packaging"
NODE = "watchword.service"
DRILL = "watchword-drill.service"
SERVICES = (
    NODE,
    DRILL,
    "watchword-radius.service",
    "watchword-web.service",
    "watchword-web@.service",
    "watchword-connector@.service",
)
OF_THE_AGENT = tuple(f"watchword-{each}.service" for each in ("service@", "lowport@", "job@", "haproxy", "offsite"))

RATINGS = {"OK", "SAFE", "PERFECT"}
# Hashes a PIN in a process that may only make the system calls in its arguments, and prints the thread's niceness.
FILTERED = """
import asyncio, ctypes, errno, os, sys
from cluster.services.sign_in import hashing
from tests.support.steady_network import ALLOW, FAIL_WITH
library = ctypes.CDLL("libseccomp.so.2")
library.seccomp_init.restype = ctypes.c_void_p
rules = ctypes.c_void_p(library.seccomp_init(FAIL_WITH | errno.EPERM))
for name in sys.argv[1:]:
    library.seccomp_rule_add_array(rules, ALLOW, library.seccomp_syscall_resolve_name(name.encode()), 0, None)
assert library.seccomp_load(rules) == 0
def work():
    hashing.is_right_pin("2468", None)
    return os.getpriority(os.PRIO_PROCESS, 0)
print(asyncio.run(hashing.HashPool(1).run(work, 1)))
"""


@pytest.fixture
def systemd_analyze() -> str:
    return program("systemd-analyze", "systemd")


def run(*command: str) -> subprocess.CompletedProcess[str]:
    return subprocess.run(command, capture_output=True, text=True, timeout=60, check=False)


def write_unit(directory: Path, name: str, text: str) -> Path:
    """Write a unit that starts the `watchword` command of this environment: systemd checks that the program exists."""
    installed = str(Path(sys.executable).parent)
    unit = directory / name
    unit.write_text(text.replace("/opt/watchword/.venv/bin", installed))
    return unit


def verify(systemd_analyze: str, *units: Path) -> tuple[int, list[str]]:
    """The exit code, and the messages that concern our units."""
    done = run(systemd_analyze, "verify", "--man=no", *map(str, units))
    return done.returncode, [line for line in done.stderr.splitlines() if "watchword" in line]


def test_systemd_accepts_the_services(systemd_analyze: str, tmp_path: Path) -> None:
    for name in (*SERVICES, *OF_THE_AGENT, "watchword-agent.service", "watchword-keepalived.service"):
        unit = write_unit(tmp_path, name, (UNITS / name).read_text())
        assert verify(systemd_analyze, unit) == (0, [])


def test_a_node_may_read_what_its_own_metrics_need() -> None:
    """With `ProcSubset=pid` there is no /proc/stat, and the library leaves out all metrics `process_*`."""
    assert not re.search(r"^ProcSubset=", (UNITS / NODE).read_text(), re.MULTILINE)


def test_the_drill_may_read_the_available_memory() -> None:
    assert not re.search(r"^ProcSubset=", (UNITS / "watchword-drill.service").read_text(), re.MULTILINE)


def test_services_start_after_the_time_service() -> None:
    assert [name for name in SERVICES if "time-sync.target" not in (UNITS / name).read_text()] == []


def test_no_service_is_killed_for_a_slow_start_or_a_short_freeze() -> None:
    units = [text for each in UNITS.glob("*.service") if "Type=notify" in (text := each.read_text())]
    assert len(units) > 5
    for text in units:
        assert "\nTimeoutStartSec=infinity\n" in text, text
        assert all(int(each) >= 120 for each in re.findall(r"^WatchdogSec=(\d+)", text, re.MULTILINE)), text


def test_the_voice_connector_may_ask_for_addresses() -> None:
    """Its SIP library finds no address of this machine otherwise, and makes no calls."""
    unit = (UNITS / "watchword-connector@.service").read_text()
    assert re.search(r"^RestrictAddressFamilies=.*\bAF_NETLINK\b", unit, re.MULTILINE)


def test_systemd_reports_a_misspelt_option(systemd_analyze: str, tmp_path: Path) -> None:
    text = (UNITS / NODE).read_text().replace("WatchdogSec=", "WatchdogSecs=")
    _, messages = verify(systemd_analyze, write_unit(tmp_path, NODE, text))
    assert any("WatchdogSecs" in line for line in messages)


@pytest.mark.parametrize("name", ["watchword-drill", "watchword-renew"])
def test_systemd_accepts_the_timers(systemd_analyze: str, tmp_path: Path, name: str) -> None:
    service, timer = (
        write_unit(tmp_path, each, (UNITS / each).read_text()) for each in (f"{name}.service", f"{name}.timer")
    )
    assert verify(systemd_analyze, timer, service) == (0, [])


def test_the_drill_service_runs_a_valid_command(tmp_path: Path) -> None:
    [line] = re.findall(r"^ExecStart=\S+ (.+)$", (UNITS / DRILL).read_text(), re.MULTILINE)
    done = subprocess.run(
        [sys.executable, "-P", "-m", "tools.main", *line.split()],
        capture_output=True,
        text=True,
        timeout=60,
        check=False,
        env={**os.environ, "CREDENTIALS_DIRECTORY": str(tmp_path)},
    )
    # The command line is understood. It fails because this machine has no such credential.
    assert (done.returncode, json.loads(done.stderr)["field"]) == (2, "kek")


@pytest.mark.parametrize("name", [*SERVICES, *OF_THE_AGENT])
def test_systemd_rates_the_hardening_ok(systemd_analyze: str, tmp_path: Path, name: str) -> None:
    unit = write_unit(tmp_path, name, (UNITS / name).read_text())
    done = run(systemd_analyze, "security", "--offline=true", "--no-pager", str(unit))
    match = re.search(r"Overall exposure level for \S+: (?P<level>[0-9.]+) (?P<rating>[A-Z]+)", done.stdout)
    assert match is not None, done.stdout + done.stderr
    assert match["rating"] in RATINGS, done.stdout
    assert float(match["level"]) < 2.0


def test_the_system_call_filter_of_a_node_lets_pin_threads_lower_their_priority(systemd_analyze: str) -> None:
    listing = re.sub(r" *#.*\n", "", run(systemd_analyze, "syscall-filter", "--no-pager").stdout)
    groups = {words[0]: words[1:] for part in listing.split("\n\n") if (words := part.split())}

    def expanded(names: list[str]) -> set[str]:
        return {call for name in names for call in (expanded(groups[name]) if name.startswith("@") else [name])}

    allowed = set[str]()
    for denies, names in re.findall(r"^SystemCallFilter=(~?)(.*)", (UNITS / NODE).read_text(), re.MULTILINE):
        allowed = allowed - expanded(names.split()) if denies else allowed | expanded(names.split())
    done = run(sys.executable, "-c", FILTERED, *allowed)
    assert done.returncode == 0, done.stderr
    assert int(done.stdout) >= NICENESS
