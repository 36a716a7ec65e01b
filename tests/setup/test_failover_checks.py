"""`failover` checks its own name and ports first, and never leaves root without a profile."""

import socket
from unittest import mock

import pytest

from agent.machine.host import NODE
from tests.support.end_to_end.running import wait_for
from tests.support.setup.fixtures import new_host

__all__ = ["new_host"]


@pytest.mark.timeout(600)
def test_refusals_change_nothing_and_roots_profile_outlasts_a_failed_start(new_host):
    host = new_host()
    assert host.set_up('[backups]\nfolder = "none"').code == 0
    text, certificate = host.config.read_text(), host.profile.with_name("root.pem")
    before, node = certificate.read_bytes(), host.processes[NODE]

    host.config.write_text(text.replace(f"{host.ip}:{host.port}", f"lost.corp.example:{host.port}"))
    with mock.patch.object(socket, "getaddrinfo", side_effect=socket.gaierror(socket.EAI_AGAIN, "silent")):
        assert "DNS gives no answer for lost.corp.example, so nothing" in host.run("failover", "--yes").stderr
    assert host.processes[NODE] is node
    host.config.write_text(text)

    host.systemctl("stop", NODE)
    with socket.create_server((host.ip, host.port + 1)), mock.patch.object(type(host), "start"):
        assert "can't listen on peer_address" in host.run("failover", "--yes").stderr
    assert not any(host.node.glob("incarnation-*"))

    host.failing.add(NODE)
    assert host.run("failover", "--yes").code != 0
    assert (certificate.read_bytes(), host.profile.exists()) == (before, True)
    host.failing.clear()
    host.start(NODE)
    wait_for(lambda: host.run("user", "list").code == 0, "root's new profile")
    assert certificate.read_bytes() != before
    assert len([*host.node.glob("incarnation-*")]) == 1
