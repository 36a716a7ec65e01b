"""A node is reverted to a copy of its files, and a failover keeps its state. `tests/install/site` has a whole site."""

import json
import re
import shutil

import pytest

from agent.machine.host import NODE
from tests.support.console.verdicts import console_verdict
from tests.support.end_to_end.running import code, wait_for
from tests.support.setup.fixtures import new_host
from tests.support.setup.gateway import add_bob, is_accepted, with_gateway

__all__ = ["new_host"]


def status_of(host):
    return json.loads(host.run("status", "--json").stdout)


def problems_of(host):
    return {each["name"] for each in status_of(host)["problems"]}


@pytest.mark.long
@pytest.mark.timeout(400)
def test_a_failover_closes_the_folders_codes_and_keeps_its_revocations(new_host, tmp_path):
    host = new_host()
    secret = host.set_up(with_gateway(tmp_path)).document["gateway"]["secret"]
    wait_for(lambda: any((tmp_path / "share").glob("*.backup")), "the first backup")
    add_bob(host)
    for name in ("leaver", "deleted"):
        assert host.run("user", "add", name).code == 0
    host.systemctl("stop", NODE)
    shutil.copytree(host.node, tmp_path / "snapshot")
    host.start(NODE)
    assert all(is_accepted(host, secret, code(counter)) for counter in range(0, 45, 5))
    assert [host.run("user", *each).code for each in (("disable", "leaver"), ("delete", "deleted", "--yes"))] == [0, 0]
    host.systemctl("stop", NODE)
    shutil.rmtree(host.node)
    shutil.copytree(tmp_path / "snapshot", host.node)
    host.start(NODE)
    assert host.run("user", "add", "newcomer").code == 0

    wait_for(lambda: "--only-this-source` to stay" in host.run("status", "--json").stdout, "the proof of the revert")
    archive = status_of(host)["nodes"][0]["archive"]
    assert (archive["recovery_point_ms"], host.run("status", "--check").code) == (None, 2)
    assert console_verdict(host.profile) == 2
    assert host.run("acknowledge", "archive_ahead").code != 0
    assert host.run("drill", "--stored", "--kek", host.etc / "kek.key").code == 1

    done = host.run("failover", "--only-this-source", typed=["y"])

    assert re.search(r"Lost: the changes from .* that only the backup folder has", done.stderr), done.stderr
    assert "1 user deleted, 1 user disabled" in done.stdout
    states = {each["user_id"]: each["state"] for each in host.run("user", "list", "--json").document["users"]}
    assert [states.get(name) for name in ("leaver", "deleted", "newcomer")] == ["disabled", None, "enabled"]
    assert [is_accepted(host, secret, code(counter)) for counter in (20, 40, 61)] == [False, False, True]
    wait_for(lambda: status_of(host)["nodes"][0]["archive"]["recovery_point_ms"] is not None, "a new backup")
    assert not {"archive_ahead", "second_copy"} & problems_of(host)
    assert host.run("drill", "--stored", "--kek", host.etc / "kek.key").code == 0
