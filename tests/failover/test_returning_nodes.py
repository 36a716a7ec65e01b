"""Real nodes that return after a restore or from snapshots, and practice copies beside a running site."""

import asyncio
import json
import shutil
import sys
import time

import pytest

from cluster.node.configuration.options import load_configuration
from cluster.node.histories.pause_watch import LONG_PAUSE_MS, WAIT_S
from cluster.node.restore.revocations.choice import UNREVIEWED_MAX
from tests.support.end_to_end.fixtures import start
from tests.support.end_to_end.running import Process, code, enrol, free_ports, wait_for
from tests.support.haproxy import proxy
from tests.support.locations.commands import command, readiness, run, until
from tests.support.locations.returning import ALL, is_accepted, problems_of, restore, serve, until_archived, use_folder
from watchword.errors import Unavailable

__all__ = ["proxy", "start"]
pytestmark = [pytest.mark.long, pytest.mark.timeout(500)]


async def test_two_former_nodes_return_behind_the_load_balancer_and_accept_nothing(proxy, tmp_path):
    cluster, haproxy = proxy
    balancer = f"127.0.0.1:{haproxy.port}"
    async with cluster.client() as client:
        for user in ("alice", "leaver"):
            await enrol(client, user)
    run(cluster, "backup", "create", backup := tmp_path / "backup")
    for number in ALL:
        cluster.kill(number)
    back_at = time.monotonic() + LONG_PAUSE_MS / 1000
    metrics = load_configuration(cluster.node(1) / "watchword.toml").metrics
    restore(cluster, backup, tmp_path / "restored", "--name", "node-1", "--metrics-address", metrics)
    serve(cluster, tmp_path / "restored")
    await asyncio.to_thread(haproxy.until, node_1="UP", node_2="DOWN", node_3="DOWN")
    run(cluster, "user", "disable", "leaver")
    assert await is_accepted(cluster, balancer, "alice", code(20))
    await asyncio.sleep(back_at - time.monotonic())

    logged = {number: len(cluster.log(number)) for number in (2, 3)}
    for number in (2, 3):
        cluster.restart(number)
    while {readiness(cluster, 2), readiness(cluster, 3)} != {"fenced"}:
        for endpoint in (balancer, *cluster.profile.endpoints[1:]):
            assert not await is_accepted(cluster, endpoint, "leaver", code(0))
        assert [haproxy.states()[f"node-{number}"] for number in (2, 3)] == ["DOWN", "DOWN"]

    assert not any('"serving"' in cluster.log(number)[length:] for number, length in logged.items())
    assert await is_accepted(cluster, balancer, "alice", code(21))
    cluster.kill(2)
    run(cluster, "rejoin", "--dir", cluster.node(2))
    cluster.restart(2)
    await asyncio.to_thread(haproxy.until, node_1="UP", node_2="UP", node_3="DOWN")
    assert not await is_accepted(cluster, cluster.profile.endpoints[1], "leaver", code(20))


async def test_a_rejoin_does_not_repeat_the_deletions_that_a_restore_has_undone(start, tmp_path):
    cluster = start()
    names = [f"user-{number}" for number in range(UNREVIEWED_MAX + 1)]
    async with cluster.client() as client:
        for name in names:
            await client.add_user(name)
        run(cluster, "backup", "create", backup := tmp_path / "backup")
        for name in names:
            await client.delete_user(name)
        await client.add_user("marker")  # so that each node knows that the deletions are committed
    for number in ALL:
        cluster.kill(number)
    restore(cluster, backup, tmp_path / "restored", "--name", "node-1", "--only-this-source")
    serve(cluster, tmp_path / "restored").says('"serving"')

    done = command(cluster, "rejoin", "--dir", cluster.node(2), "--yes", "--json")

    rows = [row for row in json.loads(done.stdout)["revocations"] if row["kind"] == "user_deleted"]
    assert (len(rows), any(row["repeated"] for row in rows)) == (len(names), False)
    assert "--yes repeats none" in command(cluster, "rejoin", "--dir", cluster.node(2), "--yes", "--compare").stderr


async def test_practice_copies_stop_no_node_of_a_running_site(start, tmp_path):
    cluster = start()
    async with cluster.client() as client:
        await enrol(client, "alice")
    run(cluster, "backup", "create", backup := tmp_path / "backup")

    cluster.kill(3)  # it happens to be off, and would obey a notice
    done = restore(cluster, backup, tmp_path / "seen", "--address", f"127.0.0.1:{free_ports()}")
    assert "the old site is running" in done.stderr
    serve(cluster, tmp_path / "seen").says('"serving"')
    cluster.restart(3)
    await cluster.until_serving(*ALL)

    # This restore doesn't see the site, as if a firewall were between them.
    blind = (
        "from tools.restore import old_site; old_site.find_quorum = lambda _: None; import tools.main as m; m.main()"
    )
    options = ("--dir", tmp_path / "unseen", "--address", f"127.0.0.1:{free_ports()}")
    words = ("restore", backup, "--kek", cluster.directory / "kek.key", *options)
    cluster.further.append(restoring := Process(*map(str, words), program=[sys.executable, "-c", blind]))
    assert restoring.wait() == 0, restoring.output
    serve(cluster, tmp_path / "unseen")
    wait_for(lambda: all((cluster.node(number) / "fences-lifted").exists() for number in ALL), "the notices")
    wait_for(lambda: "second_copy" in problems_of(cluster), "the problem")

    for number in ALL:
        cluster.kill(number)  # the next pause begins at the last entry, which is older than that restore
    for number in ALL:
        cluster.restart(number)
    await cluster.until_serving(*ALL)
    wait_for(lambda: "second_copy" in problems_of(cluster), "the notices after the restart")
    assert [readiness(cluster, number) for number in ALL] == ["serving"] * 3
    assert await is_accepted(cluster, cluster.profile.endpoints[0], "alice", code(0))


async def test_reverted_nodes_sign_nobody_in_until_a_failover_goes_on_with_the_later_data(start, tmp_path):
    cluster = start()
    use_folder(cluster, share := tmp_path / "share")
    async with cluster.client() as client:
        await enrol(client, "alice")
        await client.add_user("leaver")
    await until_archived(cluster, share)

    def copy_all(source, target):
        for number in ALL:
            cluster.kill(number)
        for number in ALL:
            shutil.rmtree(target / f"node-{number}", ignore_errors=True)
            shutil.copytree(source / f"node-{number}", target / f"node-{number}")
        for number in ALL:
            cluster.restart(number)

    copy_all(cluster.directory, tmp_path / "snapshots")
    await cluster.until_serving(*ALL)
    assert await is_accepted(cluster, cluster.profile.endpoints[0], "alice", code(0))
    run(cluster, "user", "add", "only-later")
    await until_archived(cluster, share)

    copy_all(tmp_path / "snapshots", cluster.directory)
    while {readiness(cluster, number) for number in ALL} != {"reverted"}:
        for endpoint in cluster.profile.endpoints:
            assert not await is_accepted(cluster, endpoint, "alice", code(0))

    cluster.kill(2)
    cluster.restart(2)
    until(cluster, "reverted", 2)
    async with cluster.client(timeout_s=2) as client:
        with pytest.raises(Unavailable, match="reverted"):
            await client.verify("alice", code(1))
    run(cluster, "user", "disable", "leaver")  # administration works, and its revocations stay
    assert command(cluster, "status", "--check").returncode == 2
    assert "--only-this-source" in problems_of(cluster)["archive_ahead"]["text"]
    cluster.kill(1)
    share.rename(tmp_path / "unmounted")
    refused = command(cluster, "failover", "--dir", cluster.node(1), "--yes")
    assert (refused.returncode, "--only-this-source" in refused.stderr) == (1, True), refused.stderr
    (tmp_path / "unmounted").rename(share)
    run(cluster, "failover", "--dir", cluster.node(1), "--yes")
    cluster.restart(1)
    until(cluster, "serving", 1)
    until(cluster, "fenced", 2, 3)
    endpoint = cluster.profile.endpoints[0]
    assert [await is_accepted(cluster, endpoint, "alice", code(each)) for each in (0, 21)] == [False, True]
    states = {each["user_id"]: each["state"] for each in run(cluster, "user", "list")["users"]}
    assert (states.get("only-later"), states["leaver"]) == ("enabled", "disabled")

    cluster.kill(2)
    rejoined = run(cluster, "rejoin", "--dir", cluster.node(2), "--yes")
    assert rejoined["revocations"] == [], "what the reverted node has never had, it has not revoked"


async def revert_and_overtake(cluster, tmp_path, *, keeps_journal):
    """Revert a single node, let its log grow beyond the folder's, and stop it. Each history gets changes of its own."""
    node = cluster.node(1)
    cluster.kill(1)
    use_folder(cluster, share := tmp_path / "share", [1])
    if not keeps_journal:
        with (node / "watchword.toml").open("a") as file:
            file.write("[snapshots]\ngenerations = 1\n")
    cluster.restart(1)
    until(cluster, "serving", 1)
    run(cluster, "user", "add", "leaver")
    await until_archived(cluster, share)
    cluster.kill(1)
    shutil.copytree(node, tmp_path / "snapshot")
    cluster.restart(1)
    until(cluster, "serving", 1)
    run(cluster, "user", "add", "only-later")
    await until_archived(cluster, share)

    cluster.kill(1)
    shutil.rmtree(node)
    shutil.copytree(tmp_path / "snapshot", node)
    for restart in range(2):  # a node removes the journal of an earlier start when it writes a data file
        process = cluster.restart(1)
        until(cluster, "reverted", 1)
        async with cluster.client() as client:
            await client.disable_user("leaver")
            for number in range(50):
                await client.add_user(f"since-the-revert-{restart}-{number}")
        assert process.end() == 0


def histories_kept(cluster):
    """The state of a user whom the folder has, and of one whom the reverted node has disabled; and its new users."""
    states = {each["user_id"]: each["state"] for each in run(cluster, "user", "list")["users"]}
    return states.get("only-later"), states["leaver"], [each for each in states if each.startswith("since-")]


@pytest.mark.parametrize("keeps_journal", [True, False])
async def test_a_failover_goes_on_with_the_folder_although_the_reverted_log_is_longer(start, tmp_path, keeps_journal):
    cluster = start("--nodes", "1")
    await revert_and_overtake(cluster, tmp_path, keeps_journal=keeps_journal)

    run(cluster, "failover", "--dir", cluster.node(1), "--yes")

    cluster.restart(1)
    until(cluster, "serving", 1)
    assert histories_kept(cluster) == ("enabled", "disabled", [])


@pytest.mark.parametrize("keeps_journal", [True, False])
async def test_a_restore_does_not_continue_the_folder_with_a_reverted_node(start, tmp_path, keeps_journal):
    cluster = start("--nodes", "1")
    await revert_and_overtake(cluster, tmp_path, keeps_journal=keeps_journal)
    node = cluster.node(1)
    node.rename(f"{node}.old")
    options = ("--dir", node, "--kek", cluster.directory / "kek.key")

    refused = command(cluster, "restore", tmp_path / "share", *options)
    assert (refused.returncode, "has later changes" in refused.stderr) == (1, True), refused.stderr
    restore(cluster, tmp_path / "share", node, "--only-this-source")

    cluster.restart(1)
    until(cluster, "serving", 1)
    assert histories_kept(cluster) == ("enabled", "disabled", [])


@pytest.mark.timed
def test_a_missing_share_delays_a_start_by_ten_seconds_at_most(start, tmp_path):
    cluster = start("--nodes", "1")
    cluster.kill(1)
    use_folder(cluster, share := tmp_path / "share", [1])
    share.rmdir()
    cluster.restart(1)
    until(cluster, "checking the backup folder", 1)
    wait_for(lambda: readiness(cluster, 1) == "serving", "the node to give up", WAIT_S + 2)
