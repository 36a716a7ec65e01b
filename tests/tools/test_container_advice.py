"""Addresses and advice that fit containers."""

import errno
import os
import re
from pathlib import Path

import pytest

from cluster.node.backup.problems import describe_backup_error
from cluster.services.problems.site import find_site_problems
from datastore.errors import InsecurePermissions, StorageFailed
from frontends.site.published_ports import PublishedPort, find_published_port
from tools.backup import creation
from tools.backup.incoming_backup import NotStored, resolve_backup_target
from tools.install.commands import Topic
from tools.install.container_advice import INSTEAD_OF_TOPIC
from tools.main import run
from tools.site import applications
from watchword.errors import InvalidArgument
from watchword.problems import of_node
from watchword.v1.cluster_pb2 import ArchiveStatus, GetStatusResponse, NodeStatus
from watchword.v1.site_pb2 import ListMachinesResponse, Machine

ROOT = Path(__file__).resolve().parents[2]
MOUNT_OPTIONS = f"dir_mode=0750,file_mode=0640,uid={os.geteuid()}"


@pytest.fixture
def container(monkeypatch):
    monkeypatch.setenv("WATCHWORD_PEERS", "pod-0")
    monkeypatch.setenv("WATCHWORD_HOST", "pod-0")


@pytest.mark.parametrize(
    ("kind", "host", "server", "in_container", "expected"),
    [
        ("radius", "mfa-1-0.mfa-1", "mfa-1-0.mfa-1:1812", True, PublishedPort("UDP", 1812, "mfa-1-sign-in")),
        ("ldap", "watchword-1", "watchword-1:1636", True, PublishedPort("TCP", 1636, "NAME-sign-in")),
        ("radius", "watchword-1", "radius.example.org:1812", True, None),
        ("radius", "vpn-1", "vpn-1:1812", False, None),
    ],
)
def test_only_the_own_address_of_a_container_is_replaced(kind, host, server, in_container, expected):
    status = GetStatusResponse(node=NodeStatus(address=f"{host}:7400", in_container=in_container))
    assert find_published_port(kind, [server], status) == expected


@pytest.mark.usefixtures("container")
@pytest.mark.parametrize("topic", Topic)
def test_each_topic_of_setup_names_other_steps(topic, capsys):
    assert run(("setup", topic)) == 1
    advice = INSTEAD_OF_TOPIC[topic]
    assert advice in capsys.readouterr().err
    assert (ROOT / re.findall(r"docs/\S+\.md", advice)[0]).exists()


@pytest.mark.parametrize("in_container", [False, True])
def test_a_container_that_has_not_joined_gets_no_advice_for_machines(in_container):
    machines = ListMachinesResponse(machines=[Machine(name="pod-1", silent_ms=600_000)])
    (silent,) = find_site_problems(machines, in_container=in_container)
    (unshared,) = of_node(NodeStatus(in_container=in_container, archive=ArchiveStatus(folder="local")))
    assert ("delete its pod" in silent.text) == in_container
    assert ("machine remove" in silent.text) != in_container
    assert ("setup backups" in unshared.text) != in_container


def test_a_volume_that_everyone_can_write_to_needs_mount_options(tmp_path, monkeypatch):
    error = InsecurePermissions("/backups/watchword", 0o777, 0o755)
    assert describe_backup_error(error) == str(error)
    monkeypatch.setenv("WATCHWORD_PEERS", "pod-0")
    assert MOUNT_OPTIONS in describe_backup_error(error)
    tmp_path.chmod(0o777)
    with pytest.raises(InvalidArgument, match=MOUNT_OPTIONS):
        resolve_backup_target(str(tmp_path), replace=False)


@pytest.mark.usefixtures("container")
async def test_a_backup_on_a_read_only_volume_names_no_option_of_systemd(monkeypatch):
    def fail(*_arguments):
        raise StorageFailed("/backups", "create", OSError(errno.EROFS, ""), of_backups=True)

    monkeypatch.setattr(creation, "IncomingBackup", fail)
    with pytest.raises(NotStored, match="mount the volume writable, or use"):
        await creation.create(None, None, (), None)


def test_servers_that_no_machine_has_reported_are_said_to_be_unknown():
    def screen_for(servers):
        return "\n".join(applications._lines({"name": "vpn", "kind": "radius", "servers": servers}))

    assert "run: watchword application show vpn" in screen_for([])
    assert "aren't known" not in screen_for(["192.0.2.1:1812"])
