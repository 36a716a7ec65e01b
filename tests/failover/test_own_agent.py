"""A failover or a rejoin on a machine whose agent's certificate the new cluster refuses."""

import asyncio
import shutil

import pytest

from agent.directory import profile_path
from agent.machine.host import NODE
from tests.support.end_to_end.running import wait_for
from tests.support.setup.fixtures import new_host
from tests.support.setup.gateway import CODES, add_bob, is_accepted, with_gateway
from watchword.errors import WatchwordError
from watchword.internal_client import InternalClient
from watchword.profile import load_profile

__all__ = ["new_host"]
pytestmark = [pytest.mark.long, pytest.mark.timeout(900)]


def find_refusal(agent_directory):
    """The reason for which the cluster refuses an agent's certificate, or None."""

    async def ask():
        async with InternalClient(load_profile(profile_path(agent_directory))) as client:
            await client.get_status()

    try:
        asyncio.run(ask())
    except WatchwordError as error:
        return error.reason
    return None


@pytest.mark.parametrize("words", [("--only-this-source",), ()], ids=["repeated", "continued"])
def test_the_certificate_stays_revoked_and_the_agent_gets_a_new_one(new_host, tmp_path, words):
    host = new_host()
    secret = host.set_up(with_gateway(tmp_path)).document["gateway"]["secret"]
    wait_for(lambda: any((tmp_path / "share").glob("*.backup")), "the first backup")
    add_bob(host)
    stolen = tmp_path / "stolen"
    shutil.copytree(host.agent / "client", stolen / "client")
    host.systemctl("stop", NODE)
    shutil.copytree(host.node, tmp_path / "behind")
    host.start(NODE)
    removed = host.run("machine", "remove", host.name())
    assert removed.code == 0, removed.stderr
    host.systemctl("stop", NODE)
    shutil.rmtree(host.node)
    shutil.copytree(tmp_path / "behind", host.node)

    done = host.run("failover", "--yes", *words)

    assert done.code == 0, done.stderr
    assert find_refusal(stolen) == "CERTIFICATE_REVOKED", "failover: a revoked certificate works again"
    wait_for(profile_path(host.agent).exists, "the agent's profile")
    assert find_refusal(host.agent) is None, "failover: the agent is locked out"
    assert is_accepted(host, secret, CODES[22])


@pytest.mark.parametrize("is_interrupted", [False, True], ids=["at once", "interrupted"])
def test_a_removed_machine_gets_its_services_again_when_it_rejoins(new_host, tmp_path, is_interrupted):
    old, new = new_host("vpn-1"), new_host("vpn-2")
    made = old.set_up(with_gateway(tmp_path)).document
    assert new.run(*made["join"].split()[1:]).code == 0
    add_bob(old)
    stolen = tmp_path / "stolen"
    shutil.copytree(old.agent / "client", stolen / "client")
    old.systemctl("stop", NODE)
    assert new.run("failover", "--yes").code == 0
    removed = new.run("machine", "remove", "vpn-1")
    assert removed.code == 0, removed.stderr
    old.start(NODE)
    wait_for((old.node / "fenced").exists, "the fence")
    code = new.run("machine", "code", "--json").document["code"]
    words = ("rejoin", f"127.0.0.1:{new.port + 3}", code)
    if is_interrupted:
        old.failing.add(NODE)
        assert old.run(*words).code != 0
        old.failing.clear()

    done = old.run(*words)

    assert done.code == 0, done.stderr
    assert find_refusal(stolen) == "CERTIFICATE_REVOKED", "rejoin: a revoked certificate works again"
    wait_for(profile_path(old.agent).exists, "the agent's profile")
    assert find_refusal(old.agent) is None, "rejoin: the agent is locked out"
    assert is_accepted(old, made["gateway"]["secret"], CODES[22])

    assert new.run("machine", "remove", "vpn-1").code == 0
    assert old.run("rejoin", "--compare").code == 0
    assert find_refusal(old.agent) == "CERTIFICATE_REVOKED", "rejoin: --compare has undone a later removal"
