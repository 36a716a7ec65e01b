"""`restore --kit` looks for the old site first."""

import json
import shutil
import threading
import time
from unittest import mock

import pytest

from agent.machine.host import NODE
from tests.support.end_to_end.running import wait_for
from tests.support.setup.fixtures import new_host
from tests.support.setup.gateway import with_gateway
from tools.restore import old_site

__all__ = ["new_host"]
pytestmark = [pytest.mark.long, pytest.mark.timeout(600)]


@pytest.mark.timed
def test_only_a_proof_stops_the_restore_and_each_names_the_ways_on(new_host, tmp_path):
    first, second, spare = new_host(), new_host("vpn-2"), new_host("spare")
    made, share = first.set_up(with_gateway(tmp_path)).document, tmp_path / "share"
    assert second.run(*made["join"].split()[1:]).code == 0
    kit = shutil.copy(first.kit, tmp_path / "kit")
    second_address = f"127.0.0.1:{second.port}"

    def restore(*words, source=share):
        return spare.run("restore", "--kit", kit, source, "--json", *words, stdin=made["passphrase"])

    def refusal(source=share):
        began_s, error = time.monotonic(), json.loads(restore(source=source).stderr)
        assert (error["error"], spare.is_member, spare.unfinished) == ("OLD_SITE_RUNS", False, "")
        assert time.monotonic() - began_s < 60
        assert [
            each for each in ("--trial", "leave --force", "--although-running") if each not in error["advice"]
        ] == []
        return error

    assert "failover" not in refusal()["advice"]
    assert first.run("backup", "create", tmp_path / "both.backup").code == 0
    first.stop()
    wait_for(lambda: "NO QUORUM" in second.run("status").stdout + second.run("status").stderr, "the loss of the quorum")
    alone = refusal(tmp_path / "both.backup")
    assert f"{second_address} answers, but has no quorum" in alone["message"], "the kit doesn't know this node"
    assert "watchword failover" in alone["advice"]

    second.stop()
    watching, archive = threading.Event(), next(share.glob("*.archive"))

    def write_from_afar():
        watching.wait(60)
        shutil.copy(archive, share / "late.tmp")

    with mock.patch.object(old_site, "_try_node", side_effect=lambda *_: time.sleep(1) or watching.set()):
        writer = threading.Thread(target=write_from_afar)
        writer.start()
        assert "has just written" in refusal()["message"]
        writer.join()

    second.start(NODE)
    assert restore("--although-running").document["old_site"] is None


def test_a_fenced_node_does_not_stop_it_and_silence_is_called_silence(new_host, tmp_path):
    first, second, spare = new_host(), new_host("vpn-2"), new_host("spare")
    made, share = first.set_up(with_gateway(tmp_path)).document, tmp_path / "share"
    assert second.run(*made["join"].split()[1:]).code == 0
    assert second.run("failover", "--yes").code == 0
    wait_for((first.node / "fenced").exists, "the fence")
    first.systemctl("restart", NODE)
    wait_for(lambda: any(share.glob("watchword-*-2-*.backup")), "the new cluster's backup")
    second.stop()
    (share / "notes.backup.locked").touch()

    done = spare.run("restore", "--kit", first.kit, share, stdin=made["passphrase"])

    assert done.code == 0, done.stderr
    for each in (f"127.0.0.1:{first.port}", f"127.0.0.1:{second.port}", f"no file to {share}", "does not prove"):
        assert each in done.stderr
    assert "notes.backup.locked" in done.stdout
    assert "which has no later data" not in done.stdout
