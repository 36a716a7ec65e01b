"""A cluster from before the previous release signs nobody in until its version has risen, and says why."""

import httpx
import pytest

from cluster.state.core.commands import VERSION
from datastore.files import RealFiles
from datastore.header import header_of
from tests.released.releases import COMMAND_VERSIONS, PIN, PORT
from tests.support.end_to_end.running import code, wait_for

pytestmark = pytest.mark.timeout(600)  # the tests of stored clusters wait for each other


def read_remedy(stored):
    exit_code, out, _ = stored.run("status", "--check")
    assert exit_code in {2, 3}, "users can't sign in"
    return out


def data_keys(stored):
    return {header_of(RealFiles(), str(file)).key_id for file in stored.directory.glob("cluster/node-*/mfa.data")}


@pytest.mark.long
@pytest.mark.parametrize("version", ["0.1.0", "0.8.0"])
def test_it_serves_once_no_member_and_no_hold_keeps_the_version_back(stored, version, tmp_path):
    former_keys = data_keys(stored)
    for number in (1, 2):
        stored.serve(number)
    wait_for(lambda: "upgrade and start node-3 (release" in read_remedy(stored), "the name of the missing node")
    exit_code, _, error = stored.run("verify", "anna", PIN + code(4), "--application", "dev", "--timeout", "2s")
    assert (exit_code, "too old" in error) == (3, True), error
    assert stored.run("user", "list")[0] == 3
    readiness = httpx.get(f"http://127.0.0.1:{PORT + 12}/readyz")
    assert (readiness.status_code, "node-3" in readiness.text) == (503, True)
    assert stored.answer("backup", "create", str(tmp_path / "old.backup"))["index"]

    stored.answer("settings", "set", "version_rise_held", "on")
    stored.answer("node", "remove", "node-3", "--yes")
    wait_for(lambda: "version_rise_held off" in (said := read_remedy(stored)) and "node-3" not in said, "the hold")
    assert stored.answer("status")["command_version"] == COMMAND_VERSIONS[version]

    stored.answer("settings", "set", "version_rise_held", "off")
    assert stored.verify("anna", PIN + code(4)) == "ACCEPT", "the refused attempt has not used the code"
    status = stored.answer("status")
    assert (status["command_version"], status["unsafe_settings"]) == (VERSION, [])
    if version == "0.1.0":  # releases before 0.8.0 gave their data keys to the recipients of archives
        wait_for(lambda: len(data_keys(stored) - former_keys) == 2, "new data keys")
