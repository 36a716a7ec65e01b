"""A machine that was off for years follows docs/disaster-recovery.md."""

import json
import os
import subprocess
import sys

import pytest

from agent.machine.host import AGENT, NODE
from tests.support.end_to_end.fake_time import faketime
from tests.support.end_to_end.running import Process, wait_for
from tests.support.setup.fixtures import new_host
from tests.support.setup.gateway import with_gateway

__all__ = ["new_host"]
pytestmark = [pytest.mark.long, pytest.mark.timeout(900)]

AS_ROOT = """
import pathlib, sys
from agent.machine import host
from tools import main
host.this_host = lambda: host.Host(pathlib.Path(sys.argv[1]))
sys.exit(main.run(sys.argv[2:]))
"""


def set_day(monkeypatch, day):
    for name, value in faketime(f"+{day}d").items():
        monkeypatch.setenv(name, value)


def run(host, *words):
    """Unlike `host.run`, this uses a process of its own, which has the other clock."""
    command = [sys.executable, "-c", AS_ROOT, host.root, *words]
    return subprocess.run(command, env=os.environ | host._environment(), capture_output=True, text=True, check=False)


def must(host, *words):
    done = run(host, *words, "--json")
    assert done.returncode == 0, done.stdout + done.stderr
    return json.loads(done.stdout)


def test_node_renew_is_the_whole_way_back_and_status_names_the_ca(new_host, tmp_path, monkeypatch):
    host = new_host()
    assert host.set_up(with_gateway(tmp_path)).code == 0
    clients = [each["name"] for each in must(host, "client", "list")["clients"]]
    for day, is_last_year in ((3650 - 366 - 731, False), (3650 - 364, True)):
        host.stop()
        set_day(monkeypatch, day)
        host.start(AGENT)
        assert "root's profile has expired" in run(host, "status").stderr
        must(host, "node", "renew", "--dir", host.node)
        host.start(NODE)
        host.processes[AGENT].says('"event": "service_started"')
        assert [each["name"] for each in must(host, "client", "list")["clients"]] == clients
        assert ("watchword authority replace" in str(must(host, "status")["problems"])) == is_last_year


def test_after_the_ca_has_expired_a_restore_needs_an_earlier_clock(new_host, tmp_path, monkeypatch):
    host, backup, node = new_host(), tmp_path / "last.backup", tmp_path / "restored"
    assert host.set_up('[backups]\nfolder = "none"').code == 0
    must(host, "user", "add", "anna")
    must(host, "client", "add", "admin", "--role", "operator", "--out", tmp_path / "admin")
    must(host, "backup", "create", backup)
    host.stop()
    key, address = host.etc / "kek.key", f"{host.ip}:{host.port}"
    restore = "restore", backup, "--dir", node, "--name", "new", "--address", address, "--kek", key
    set_day(monkeypatch, 3700)
    for refused in (restore, ("node", "renew", "--dir", host.node)):
        assert "with the clock set back" in run(host, *refused).stderr

    def serve():
        host.processes[NODE] = Process("serve", "--config", str(node / "watchword.toml"))
        host.processes[NODE].says('"event": "serving"')

    set_day(monkeypatch, 3649)
    profile = "--profile", must(host, *restore, "--operator", "admin")["profile"]
    serve()
    replace = "authority", "replace", "--yes", *profile
    run(host, *replace, "--wait", "1s")
    wait_for(lambda: "authority_request" in host.processes[NODE].output, "the node's request")
    request = next(json.loads(each) for each in host.processes[NODE].lines if "authority_request" in each)
    must(host, "machine", "remove", host.name(), "--yes", *profile)
    must(host, *replace, "--confirm", request["fingerprint"])
    host.stop()

    set_day(monkeypatch, 3700)
    must(host, "node", "renew", "--dir", node)
    serve()
    must(host, "user", "show", "anna", *profile)
