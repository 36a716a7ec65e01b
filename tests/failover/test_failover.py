"""`failover`, fencing and `rejoin` with real nodes. node-3 stands for the location that was cut off."""

import asyncio
import socket
import ssl
import time

import pytest

from cluster.node.certificates.tls_files import peer_contexts
from cluster.node.configuration.options import load_configuration
from cluster.node.histories import fence_rules, fencing
from cluster.node.restore.restored_node import begin_incarnation
from cluster.node.restore.source import recover_source
from cluster.raft.fence_notice import Notice, encode_notice
from cluster.raft.framing import encode_frame
from cluster.state.members.records import Member
from cluster.state.restored_state import Options
from datastore.backups.files import BackupFiles
from datastore.keys import load_kek
from datastore.recipients import OpeningKeys
from tests.support.end_to_end.fixtures import start
from tests.support.end_to_end.running import code, wait_for
from tests.support.locations.commands import command, readiness, run, until
from watchword.v1.console_pb2 import ListChangesRequest, ListSignInsRequest

__all__ = ["start"]

SECRET = "GEZDGNBVGY3TQOJQGEZDGNBVGY3TQOJQ"


def fail_over(cluster, number):
    document = run(cluster, "failover", "--dir", cluster.node(number), "--yes")
    cluster.restart(number)
    until(cluster, "serving", number)
    return document


async def caught_up(cluster):
    await cluster.until(lambda found: len({each.node.applied_index for each in found.values()}) == 1, "all to apply")


@pytest.mark.timeout(240)
async def test_a_failover_fences_the_old_side_and_rejoin_repeats_its_revocations(start):
    cluster = start()
    async with cluster.client() as client:
        for name in ("alice", "bob", "carol", "dave", "erin"):
            await client.add_user(name)
    run(cluster, "token", "add", "bob", "--type", "hotp", "--secret", SECRET)
    lost = run(cluster, "token", "add", "carol", "--type", "totp")["token_id"]
    run(cluster, "user", "role", "erin", "helpdesk")
    run(cluster, "client", "add", "stolen", "--role", "frontend", "--out", cluster.directory / "stolen")
    run(cluster, "secret", "set", "directory", stdin="before")
    await caught_up(cluster)
    assert command(cluster, "failover", "--dir", cluster.node(3), "--yes").returncode == 2  # it is running
    cluster.kill(3)
    async with cluster.client() as client:
        assert (await client.verify("bob", code(0))).accepted
        await client.disable_user("alice")
        await client.block_user("dave", "fraud")
        await client.delete_token(lost)
        await client.set_user_role("erin", 0)
        await client.revoke_client("stolen")
        await client.set_secret("directory", b"after", 1)
        await client.replace_rules(b'[[rules]]\nname = "no portal"\napplications = ["portal"]\naction = "deny"')

    unconfirmed = command(cluster, "failover", "--dir", cluster.node(3))
    assert (unconfirmed.returncode, "May be lost" in unconfirmed.stderr) == (2, True), unconfirmed.stderr
    assert fail_over(cluster, 3)["incarnation"] == 2

    until(cluster, "fenced", 1, 2)
    async with cluster.client() as client:
        assert [(await client.verify("bob", code(each))).accepted for each in (0, 20)] == [False, True]
        await client.add_user("newcomer")
    added = run(cluster, "events", "search", "--kind", "user_added", "--user", "alice")
    assert (len(added["events"]), added["gaps"], len(added["missing"])) == (1, [], 1)
    assert added["missing"][0]["since_ms"] >= added["events"][0]["at_ms"]
    later = ListChangesRequest(since_ms=time.time_ns() // 1_000_000)
    async with cluster.client() as client:
        assert [(e.old_side, e.until_ms) for e in (await client.list_changes(later)).coverage.gaps] == [(True, 0)]
    assert "may be missing since" in command(cluster, "events", "tail", "--lines", "1").stderr
    assert "watchword rejoin" in command(cluster, "status").stderr
    cluster.kill(1)
    joined = run(cluster, "rejoin", "--dir", cluster.node(1))
    kinds = {"user_disabled", "user_blocked", "token_deleted", "role_removed", "client_revoked", "secret_changed"}
    assert sorted(each["kind"] for each in joined["revocations"]) == sorted({*kinds, "rules_changed"})
    disabled = {"kind": "user_disabled", "subject": "alice", "repeated": False, "file": None}
    assert disabled.items() <= joined["revocations"][0].items()
    cluster.restart(1)
    until(cluster, "serving", 1)
    both = run(cluster, "events", "search", "--kind", "user_disabled", "--kind", "cluster_failed_over")["events"]
    assert [each["kind"] for each in both] == ["user_disabled", "cluster_failed_over"]
    assert [each["user"] for each in run(cluster, "report", "leavers")["rows"]] == ["alice"]
    async with cluster.client() as client:
        changes = await client.list_changes(ListChangesRequest(kinds=[each["kind"] for each in both]))
        assert [each.kind for each in changes.changes] == ["cluster_failed_over", "user_disabled"]
        assert [each.old_side for each in changes.coverage.gaps] == [True]
        assert len((await client.list_sign_ins(ListSignInsRequest(user_id="bob"))).sign_ins) == 3
    repeated = run(cluster, "rejoin", "--dir", cluster.node(1), "--compare", "--yes")["revocations"]
    assert {each["kind"] for each in repeated if each["repeated"]} == kinds
    (rules,) = (each["file"] for each in repeated if each["kind"] == "rules_changed")
    run(cluster, "rules", "apply", rules, "--yes")
    left = run(cluster, "rejoin", "--dir", cluster.node(1), "--compare")["revocations"]
    assert [(each["kind"], each["offered"]) for each in left] == [("token_deleted", False)], "it was only disabled"
    assert readiness(cluster, 2) == "fenced"


@pytest.mark.long
@pytest.mark.timeout(120)
async def test_neither_a_trial_restore_nor_a_certificate_without_a_node_fences(start, tmp_path):
    cluster = start("--nodes", "1")
    node = load_configuration(cluster.node(1) / "watchword.toml")
    profile, tls = cluster.profile, ssl.create_default_context(cafile=node.ca_file)
    tls.check_hostname = False
    tls.load_cert_chain(profile.certificate_file, profile.key_file)
    frame = encode_frame(encode_notice(Notice(9, "aa", 1, "x", "127.0.0.1:1", "127.0.0.1:1")))

    await fencing._send(frame, str(node.peer), tls)

    wait_for(lambda: "not from a node of this cluster" in cluster.log(1), "the refusal")
    assert readiness(cluster, 1) == "serving"
    cluster.kill(1)
    fail_over(cluster, 1)
    run(cluster, "backup", "create", tmp_path / "backup")
    keys = OpeningKeys((load_kek(f"file:{cluster.directory / 'kek.key'}"),))
    with socket.create_server(("127.0.0.1", 0)) as rival:  # an earlier failover on an unknown machine is answered
        rival.settimeout(60)
        earlier = Notice(2, "aa", 1, "x", "127.0.0.1:1", f"127.0.0.1:{rival.getsockname()[1]}")
        as_node = peer_contexts(*node.tls_files, [load_kek(f"file:{cluster.directory / 'kek.key'}")])[1]
        await fencing._send(encode_frame(encode_notice(earlier)), str(node.peer), as_node)
        rival.accept()[0].close()

    recovered = recover_source(BackupFiles(), tmp_path / "backup", keys)
    now_ms = recovered.state.position.stamp_ms
    trial = begin_incarnation(recovered, Member("trial", "a:1", "a:2"), 0, Options(), bytes, now_ms)
    assert fence_rules.notice_of(recovered.state, now_ms) is not None
    assert fence_rules.notice_of(trial.state, now_ms) is None


@pytest.mark.long
@pytest.mark.timeout(400)
async def test_a_mistaken_failover_is_undone_by_another_and_root_can_lift_a_fence(start):
    cluster = start()
    run(cluster, "user", "add", "alice")
    await caught_up(cluster)
    cluster.kill(3)
    run(cluster, "user", "add", "only-old")
    fail_over(cluster, 3)
    until(cluster, "fenced", 1, 2)
    run(cluster, "user", "disable", "alice")

    cluster.kill(2)
    cluster.restart(2)
    until(cluster, "fenced", 2)  # also after a restart
    cluster.kill(2)
    run(cluster, "failover", "--lift", "--dir", cluster.node(2), "--yes")
    cluster.restart(2)
    until(cluster, "no quorum", 2)
    await asyncio.sleep(3 * fencing.AGAIN_S)
    assert readiness(cluster, 2) == "no quorum"

    cluster.kill(1)
    assert fail_over(cluster, 1)["incarnation"] == 3
    until(cluster, "fenced", 2, 3)
    assert run(cluster, "user", "show", "only-old")["user_id"] == "only-old"
    cluster.kill(3)
    found = run(cluster, "rejoin", "--dir", cluster.node(3), "--yes")["revocations"]
    assert [(each["kind"], each["subject"], each["repeated"]) for each in found] == [("user_disabled", "alice", True)]
    cluster.restart(3)
    until(cluster, "serving", 1, 3)
