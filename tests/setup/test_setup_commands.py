"""`setup`, `join`, `restart`, `leave`, `kit` and `restore --kit`, with real nodes and agents."""

import asyncio
import json
import re
import shutil

import psutil
import pytest

from agent.machine.host import AGENT, NODE
from tests.support.end_to_end.running import wait_for
from tests.support.setup.gateway import CODES, add_bob, is_accepted, with_gateway
from tools.install import draft
from watchword.internal_client import InternalClient
from watchword.profile import load_profile
from watchword.v1.console_pb2 import ListSignInsRequest


@pytest.mark.timeout(300)
def test_an_interrupted_setup_continues_and_its_kit_restores_the_cluster(new_host, tmp_path):
    host = new_host()
    host.failing.add(AGENT)
    assert host.set_up(with_gateway(tmp_path)).code == 130
    host.failing.clear()
    key = (host.etc / "kek.key").read_bytes()
    draft.discard(host)  # as a reboot does

    made = host.set_up(with_gateway(tmp_path)).document

    assert (host.etc / "kek.key").read_bytes() == key
    assert made["gateway"]["servers"] == [f"127.0.0.1:{host.radius_port}"]
    assert made["administrator"]["url"].startswith("https://mfa.example.org/enrol?t=")
    assert host.run("user", "show", "anna", "--json").document["role"] == "operator"
    add_bob(host)
    assert is_accepted(host, made["gateway"]["secret"], CODES[0])
    for words in (("setup",), ("join", "127.0.0.1", "code"), ("restore", "--kit", host.kit, tmp_path / "share")):
        assert "already belongs to a cluster" in host.run(*words, typed=[]).stderr

    warnings = host.run("status").stderr
    assert [each for each in ("kit is not verified", "own disk", "stolen disk") if each not in warnings] == []
    copy, passphrase = shutil.copy(host.kit, tmp_path / "kit"), made["passphrase"]
    assert host.run("kit", "verify", host.kit, stdin=passphrase).code == 2
    assert host.run("kit", "verify", copy, stdin="wrong").code == 2
    assert host.run("kit", "verify", copy, typed=["wrong", passphrase]).code == 0
    assert (host.kit.exists(), (host.node / "root.key").exists()) == (False, False)
    assert "kit" not in host.run("status").stderr

    new = new_host("vpn-9")
    wait_for(lambda: any((tmp_path / "share").glob("*.backup")), "the first backup")
    assert "still running" in new.run("restore", "--kit", copy, tmp_path / "share", stdin=passphrase).stderr
    host.stop()  # a node that stops archives its last entries
    restored = new.run("restore", "--kit", copy, tmp_path / "share", "--json", stdin=passphrase).document
    assert (restored["users"], "RADIUS servers" in restored["address_changes"][0]) == (2, True)
    assert [is_accepted(new, made["gateway"]["secret"], CODES[each]) for each in (0, 22)] == [False, True]
    assert new.run("kit", "open", copy, "--out", tmp_path / "open", stdin=passphrase).code == 0
    assert (tmp_path / "open/kek.key").read_bytes() == key
    assert b"PRIVATE KEY" in (tmp_path / "open/root.key").read_bytes()


@pytest.mark.long
@pytest.mark.timeout(300)
def test_the_advice_for_a_damaged_last_node_works_on_an_installed_machine(new_host, tmp_path):
    host = new_host()
    made = host.set_up(with_gateway(tmp_path)).document
    add_bob(host)
    host.systemctl("stop", NODE)
    (host.node / "mfa.data").write_bytes(b"damaged")
    checks = json.loads(host.run("diagnose", "--config", host.config, "--json").stdout)["checks"]
    leave, restore = re.findall(r"`watchword (.*?)`", [e["text"] for e in checks if e["name"] == "way back"][-1])

    time = re.search(r"node\.before-(\w+)", host.run(*leave.split(), typed=["y"]).stdout)[1]
    host.write_agent_options()  # `leave` has set the test's ports aside
    words = restore.replace("KIT", str(host.kit)).replace("TIME", time).split()
    assert host.run(*words, "--json", stdin=made["passphrase"]).document["users"] == 2

    assert is_accepted(host, made["gateway"]["secret"], CODES[22])
    found = host.run("events", "search", "--kind", "user_added", "--json").document
    assert (len(found["events"]), [all(each.values()) for each in found["missing"]]) == (2, [True])


def programs_of(host):
    agent = psutil.Process(int((host.agent / "pid").read_text()))
    return {each.pid for each in agent.children() if "run" in each.cmdline()}


@pytest.mark.long
@pytest.mark.timeout(600)
def test_machines_join_restart_and_leave(new_host, tmp_path):
    first, second, third, fourth = (new_host(f"vpn-{number}") for number in range(1, 5))
    made = first.set_up(with_gateway(tmp_path), "--location", "east").document
    _, _, server, code = made["join"].split()

    joined = second.run("join", server, code[:-1], "--location", "west", typed=[code])
    assert (joined.code, "That did not work" in joined.stderr) == (0, True), joined.stderr
    programs = programs_of(first)
    third.failing.add(NODE)
    assert third.run("join", server, code).code == 130
    third.failing.clear()
    assert third.run("join", server, code, "--json").document["nodes"] == 3
    assert (fourth.run("join", server, code).code, fourth.is_member) == (1, False)
    add_bob(third)
    assert is_accepted(second, made["gateway"]["secret"], CODES[0])

    assert first.run("acknowledge", "kit_unverified").code == 0
    wait_for(lambda: "Healthy: 3 of 3" in first.run("status").stdout, "the nodes to find each other in the share")
    machines = first.run("machine", "list", "--json").document["machines"]
    assert [each["location"] for each in machines] == ["east", "west", None]
    assert programs_of(first) == programs, "a change of members has restarted a service"
    first.systemctl("stop", NODE)
    wait_for(lambda: second.run("status", "--json").code == 0, "a quorum without the first node")
    assert is_accepted(first, made["gateway"]["secret"], CODES[1]), "its RADIUS server knows only its own node"
    assert "vpn-1 does not serve" in second.run("drain", "--wait", "0").stderr
    first.start(NODE)
    assert second.run("drain").code == 0
    assert "vpn-2 is drained" in third.run("status").stdout
    assert third.run("status", "--json").document["leader"] != "vpn-2"
    assert (third.run("drain", "--wait", "0").code, second.run("drain").code) == (3, 0)
    assert second.run("drain", "--cancel", "--json").document["was_drained"]
    assert first.run("restart", "--json").document["restarted"] == [NODE, AGENT]
    first.systemctl("stop", NODE)
    wait_for(lambda: first.run("status", "--json").code == 0, "root's profile to reach the other nodes")
    assert third.run("leave", "--yes").code == 1
    assert second.run("machine", "remove", "vpn-3", "--with-node").code == 1
    assert "vpn-3" in second.run("machine", "list").stdout, "a refused removal has revoked the agent"
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr("tools.install.maintenance.OTHERS_S", 1)
        assert "nothing was restarted" in second.run("restart").stderr
    first.start(NODE)
    wait_for(lambda: "tolerates 1 node" in first.run("status").stdout, "the cluster to be whole")

    assert third.run("leave", "--yes", "--json").document["removed"]
    assert [each["id"] for each in first.run("node", "list", "--json").document["nodes"]] == ["vpn-1", "vpn-2"]
    third.write_agent_options()
    again = first.run("machine", "code", "--json").document["code"]
    assert third.run("join", server, again, "--json").document["nodes"] == 3
    assert is_accepted(third, made["gateway"]["secret"], CODES[2])

    outside = first.run("machine", "code", "--without-node", "--services", "mail", "--json").document["code"]
    assert fourth.run("join", server, outside, "--location", "dmz").code == 0
    wait_for(lambda: "dmz" in first.run("machine", "list").stdout, "the location of a machine without a node")

    assert "watchword leave" in third.run("machine", "remove", "vpn-3", "--with-node").stderr
    for unit in (AGENT, NODE):
        third.systemctl("stop", unit)
    assert first.run("machine", "remove", "vpn-3", "--with-node", "--json").document["node_removed"]
    wait_for(lambda: "vpn-3" not in first.run("machine", "list").stdout + first.run("node", "list").stdout, "its end")


@pytest.mark.long
@pytest.mark.timeout(400)
def test_topics_are_added_later_and_a_kit_is_renewed(new_host, tmp_path):
    host, other = new_host(), new_host("other")
    made = host.set_up('[backups]\nfolder = "none"').document
    former = shutil.copy(host.kit, tmp_path / "former")
    assert host.run("setup", "gateway", typed=["127.0.0.1", "n"]).code == 1
    secret = host.set_up(with_gateway(tmp_path), "gateway").document["gateway"]["secret"]
    assert host.set_up(with_gateway(tmp_path), "gateway").code == 1
    assert host.set_up(with_gateway(tmp_path), "backups").code == 0
    assert host.set_up(with_gateway(tmp_path), "administrator").document["administrator"]["url"]
    add_bob(host)
    assert is_accepted(host, secret, CODES[0])

    renewed = host.run("kit", "create", "--from", former, "--json", stdin=made["passphrase"]).document
    copy = shutil.copy(host.kit, tmp_path / "kit")
    assert host.run("kit", "verify", former, stdin=made["passphrase"]).code == 1
    assert host.run("kit", "verify", copy, stdin=renewed["passphrase"]).code == 0
    clients = host.run("client", "list", "--json").document["clients"]
    assert sorted(each["state"] for each in clients if each["name"].startswith("recovery-kit")) == ["active", "revoked"]

    wait_for(lambda: list((tmp_path / "share").glob("*.backup")), "the first backup")
    assert "has backups of another cluster" in other.set_up(with_gateway(tmp_path)).stderr
    foreign = other.set_up('[backups]\nfolder = "none"').document
    refused = new_host("new").run("restore", "--kit", other.kit, tmp_path / "share", stdin=foreign["passphrase"])
    assert refused.code == 3, refused.stderr


@pytest.mark.long
@pytest.mark.timeout(600)
def test_a_machine_fails_over_with_its_services_and_the_other_rejoins(new_host, tmp_path):
    old, new = new_host("vpn-1"), new_host("vpn-2")
    made = old.set_up(with_gateway(tmp_path)).document
    assert new.run(*made["join"].split()[1:]).code == 0
    add_bob(old)
    old.systemctl("stop", NODE)

    assert new.run("failover", typed=["n"]).code == 1
    assert NODE in new.active_units()
    assert new.run("failover", typed=["y"]).code == 0

    assert is_accepted(new, made["gateway"]["secret"], CODES[22])
    old.start(NODE)
    wait_for((old.node / "fenced").exists, "the fence")
    code = new.run("machine", "code", "--json").document["code"]
    assert "`watchword rejoin`" in old.run("join", f"127.0.0.1:{new.port + 3}", code).stderr
    assert "has already failed over" in new.run("failover", typed=["n"]).stderr
    wait_for(lambda: new.run("user", "list").code == 0, "the node")
    done = old.run("-v", "rejoin", f"127.0.0.1:{new.port + 3}", code, typed=["y"])
    assert (done.code, "no other revocations" in done.stdout) == (0, True), done.stdout + done.stderr
    assert [each["voter"] for each in old.run("node", "list", "--json").document["nodes"]] == [True, True]
    wait_for(lambda: "may be missing from" in new.run("events", "search").stderr, "the end of the missing period")
    for each in (code, new.run("machine", "code", "--json").document["code"]):
        assert "rejoin --compare" in old.run("rejoin", f"127.0.0.1:{new.port + 3}", each).stderr


@pytest.mark.long
@pytest.mark.timeout(600)
def test_leave_warns_of_the_last_audit_trail_until_its_printed_step_is_done(new_host, tmp_path):
    old, new = new_host(), new_host("vpn-2")
    made = old.set_up(with_gateway(tmp_path)).document
    with old.config.open("a") as file:  # with a short journal, the new node gets a snapshot
        file.write("\n[snapshots]\njournal_bytes = 65536\ntail_bytes = 65536\ngenerations = 1\n")
    assert old.run("restart").code == 0
    add_bob(old)
    assert is_accepted(old, made["gateway"]["secret"], CODES[0])
    (users := tmp_path / "users.csv").write_text("user\n" + "".join(f"user{number}\n" for number in range(2000)))
    assert old.run("user", "import", users, "--yes").code == 0
    assert new.run(*made["join"].split()[1:]).code == 0

    for host, words in ((old, ["leave"]), (new, ["machine", "remove", "vpn-1", "--with-node"])):
        refused = host.run(*words, typed=["n"])
        assert (refused.code, "  watchword events import vpn-1\n" in refused.stderr) == (1, True), refused.stderr
    assert new.run("events", "import", "vpn-1").code == 0
    left = old.run("leave", typed=["y"])
    assert (left.code, "warning" in left.stderr) == (0, False), left.stderr

    async def as_in_the_console():
        async with InternalClient(load_profile(new.profile)) as client:
            return await client.list_sign_ins(ListSignInsRequest(user_id="bob"))

    page = asyncio.run(as_in_the_console())
    assert (len(page.sign_ins), [*page.coverage.gaps]) == (1, [])
    replayed = new.run("events", "search", "--kind", "verify", "--backups", tmp_path / "share", "--json")
    assert [each["at_ms"] for each in replayed.document["events"]] == [page.sign_ins[0].at_ms]
