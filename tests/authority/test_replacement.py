"""`watchword authority replace` with real nodes and agents, while a thief has the old issuing key."""

import asyncio
import json
import shutil
import threading
from contextlib import contextmanager, suppress

import pytest

from agent.machine.host import AGENT, NODE
from cluster.node.certificates.x509 import site_names_of
from tests.authority.thief import Thief, logged_fingerprints
from tests.support.end_to_end.running import SECRET, wait_for
from tests.support.setup.gateway import with_gateway
from tests.support.site.user import User
from tools.authority import replacing


def states(done):
    return {f"{each['kind']} {each['name']}": each["state"] for each in json.loads(done.stdout)["holders"]}


def add_client(host, name, role="frontend"):
    return host.run("client", "add", name, "--role", role, "--out", host.root / name, "--json").document["profile"]


def follow(host, profile):
    return host.run("authority", "follow", "--profile", profile, "--json").document


@pytest.mark.timeout(400)
def test_the_thief_is_locked_out_and_confirmed_clients_stay(new_host, tmp_path):
    host = new_host()
    assert host.set_up('[backups]\nfolder = "none"').code == 0
    host.systemctl("stop", AGENT)  # the long test has agents
    assert host.run("machine", "remove", host.name()).code == 0
    kept, idle = add_client(host, "kept"), add_client(host, "idle", "operator")
    (tmp_path / "site.toml").write_text('nodes.certificate_names = ["lb.example.org"]')
    assert host.run("site", "apply", tmp_path / "site.toml", "--yes").code == 0
    wait_for(lambda: site_names_of((host.node / "node.pem").read_bytes()), "the load balancer's name")
    thief = Thief(host, tmp_path / "stolen")
    assert asyncio.run(thief.can_call("idle"))
    peer = thief.peer_connection()

    begun = host.run("authority", "replace", "--yes", "--json")
    assert (begun.code, states(begun)[f"node {host.name()}"]) == (3, "unconfirmed"), "--yes confirmed a request"
    forged, asked = asyncio.run(thief.ask_as("idle")), follow(host, kept)["fingerprint"]
    declined = host.run("authority", "replace", f"--confirm={asked}", *logged_fingerprints(host), typed=["n", "n"])
    assert (declined.code, forged in declined.stderr) == (1, True), declined.stderr
    assert "client kept (new certificate not in use)" in declined.stderr
    assert follow(host, kept)["state"] == "switched"
    assert "being replaced" in host.run("client", "renew", "--profile", kept).stderr
    assert "under way" in host.run("authority", "replace", "--profile", idle).stderr
    assert asyncio.run(thief.is_taken_for_a_node(kept))

    done = host.run("authority", "replace", "--yes", "--json")

    assert done.document["step"] == "done"
    assert site_names_of((host.node / "node.pem").read_bytes()) == ["lb.example.org"]
    assert host.processes[NODE].output.count("certificate_names_changed") == 1, "the name was missing for a while"
    assert host.run("authority", "replace", typed=["n"]).code == 1
    assert not list(host.root.rglob(replacing.KEY_FILE))
    assert follow(host, kept)["state"] == "done"
    assert not asyncio.run(thief.can_call("kept")), "the thief still calls the cluster"
    assert not asyncio.run(thief.is_taken_for_a_node(kept)), "a client still trusts the thief"
    with peer, suppress(ConnectionError):
        assert peer.recv(1) == b"", "the thief's open connection stays"
    assert thief.peer_connection() is None
    clients = {each["name"]: each["state"] for each in host.run("client", "list", "--json").document["clients"]}
    assert (clients["kept"], clients["idle"]) == ("active", "revoked")
    assert host.run("status", "--profile", add_client(host, "later")).code == 0
    assert "recovery kit expires soon or has expired" in host.run("status").stderr


@contextmanager
def signing_in(users, hosts):
    """Each user signs in again and again at a gateway that knows all machines. Yields the results."""
    results, ending = [], threading.Event()

    def load(user, ports):
        while not ending.wait(0.2):
            results.append(asyncio.run(user.signs_in(*ports, rounds=4)))

    ports = [each.radius_port for each in hosts]
    threads = [threading.Thread(target=load, args=(each, ports[n:] + ports[:n])) for n, each in enumerate(users)]
    for each in threads:
        each.start()
    try:
        yield results
    finally:
        ending.set()
        for each in threads:
            each.join()


@pytest.mark.long
@pytest.mark.timeout(900)
@pytest.mark.timed
def test_no_sign_in_fails_and_joining_fencing_and_the_kit_work_afterward(new_host, tmp_path, monkeypatch):
    first, second, third = hosts = [new_host(f"vpn-{number}") for number in range(1, 4)]
    made = first.set_up(with_gateway(tmp_path)).document
    old_kit, (_, _, server, old_code) = shutil.copy(first.kit, tmp_path / "old-kit"), made["join"].split()
    assert [each.run("join", server, old_code).code for each in (second, third)] == [0, 0]
    users = [User(f"user-{number}", made["gateway"]["secret"]) for number in range(3)]
    for each in users:
        assert first.run("user", "add", each.name).code == 0
        assert first.run("token", "add", each.name, "--type", "hotp", "--secret", SECRET).code == 0
    thief, unused = Thief(third, tmp_path / "stolen"), first.run("machine", "code", "--json").document["code"]

    with signing_in(users, hosts) as results:
        assert first.run("authority", "replace").code == 3
        with monkeypatch.context() as patch:  # it is interrupted when nodes have begun to drop the old root
            patch.setattr(replacing._Run, "_hand_over", lambda _: (_ for _ in ()).throw(KeyboardInterrupt))
            interrupted = first.run("authority", "replace", "--yes", *logged_fingerprints(*hosts))
            assert interrupted.code == 130, interrupted.stderr
        done = first.run("authority", "replace", "--json")
        assert (done.code, set(states(done).values())) == (0, {"done"}), done.stderr
    assert (len(results) > 30, set(results)) == (True, {True}), results

    assert not asyncio.run(thief.can_call("root@vpn-1"))
    assert not asyncio.run(thief.is_taken_for_a_node(second.agent / "client/client.toml"))
    assert [each.run("authority", "follow", "--json").document["state"] for each in (second, third)] == ["done"] * 2
    assert third.run("leave", "--yes").code == 0
    third.write_agent_options()
    assert third.run("join", server, unused).code != 0
    assert third.run("join", server, first.run("machine", "code", "--json").document["code"]).code == 0
    new = first.run("kit", "create", "--from", old_kit, "--json", stdin=made["passphrase"]).document
    kit = shutil.copy(first.kit, tmp_path / "kit")

    assert third.run("failover", "--yes").code == 0
    wait_for(lambda: all((each.node / "fenced").exists() for each in (first, second)), "the old side to be fenced")

    for each in hosts:
        each.stop()
    last = new_host("vpn-9")
    refused = last.run("restore", "--kit", old_kit, tmp_path / "share", stdin=made["passphrase"])
    assert "another certificate authority" in refused.stderr
    restored = last.run("restore", "--kit", kit, tmp_path / "share", stdin=new["passphrase"])
    assert restored.code == 0, restored.stderr
    assert last.run("user", "add", "late").code == 0
    assert last.run("token", "add", "late", "--type", "hotp", "--secret", SECRET).code == 0
    assert asyncio.run(User("late", made["gateway"]["secret"]).signs_in(last.radius_port, rounds=20))
