"""Real nodes that return after the site went on in another incarnation, and failovers beside such a site."""

import asyncio
import shutil
import sys

import pytest

from cluster.node.histories.fencing import AGAIN_S
from tests.support.end_to_end.fixtures import start
from tests.support.end_to_end.running import Process, code, enrol, free_ports, wait_for
from tests.support.locations.commands import command, readiness, run, until
from tests.support.locations.returning import is_accepted, problems_of, restore, serve, until_archived, use_folder
from watchword.internal_client import InternalClient
from watchword.profile import load_profile

__all__ = ["start"]
pytestmark = [pytest.mark.long, pytest.mark.timeout(300)]
NOTICES_S = 4 * AGAIN_S  # nothing shows that a notice was not sent, so several rounds are awaited


async def start_site(start, share):
    cluster = start("--nodes", "1")
    cluster.kill(1)
    use_folder(cluster, share, [1])
    cluster.restart(1)
    until(cluster, "serving", 1)
    async with cluster.client() as client:
        for user in ("alice", "leaver"):
            await enrol(client, user)
    await until_archived(cluster, share)
    return cluster


def add_folder(directory, share):
    file = directory / "watchword.toml"
    if "\n[backups]" not in (text := file.read_text()):
        file.write_text(f'{text}\n[backups]\ndirectory = "{share}"\n')


def count_archives(share, counter):
    return len([*share.glob(f"{counter}-*.archive")])


@pytest.mark.parametrize(("recovery", "stays"), [("failover", False), ("restore", False), ("failover", True)])
async def test_a_revert_across_a_recovery_is_held_until_a_failover(start, tmp_path, recovery, stays):
    cluster = await start_site(start, share := tmp_path / "share")
    node = cluster.node(1)
    endpoint = cluster.profile.endpoints[0]
    cluster.kill(1)
    shutil.copytree(node, tmp_path / "snapshot")
    if recovery == "failover":
        run(cluster, "failover", "--dir", node, "--yes")
    else:
        shutil.rmtree(node)
        restore(cluster, share, node)
        shutil.copy(tmp_path / "snapshot" / "watchword.toml", node)
    cluster.restart(1)
    until(cluster, "serving", 1)
    wait_for(lambda: any(share.glob("watchword-*-2-*.verified")), "the first backup")
    run(cluster, "user", "disable", "leaver")
    run(cluster, "user", "add", "only-later")
    assert await is_accepted(cluster, endpoint, "alice", code(20))
    await until_archived(cluster, share)
    cluster.kill(1)
    shutil.rmtree(node)
    shutil.copytree(tmp_path / "snapshot", node)
    cluster.profile.incarnation_file.unlink(missing_ok=True)  # the clients were reverted too
    written = count_archives(share, 1)

    cluster.restart(1)
    while readiness(cluster, 1) != "reverted":
        assert not await is_accepted(cluster, endpoint, "leaver", code(0))

    assert command(cluster, "status", "--check").returncode == 2
    assert "incarnation 2-" in problems_of(cluster)["archive_ahead"]["text"]
    assert count_archives(share, 1) == written, "it seems as if the site went on in the reverted incarnation"
    cluster.kill(1)
    run(cluster, "failover", "--dir", node, "--yes", *(["--only-this-source"] if stays else []))
    cluster.restart(1)
    until(cluster, "serving", 1)
    states = {each["user_id"]: each["state"] for each in run(cluster, "user", "list")["users"]}
    assert ("only-later" in states, states["leaver"]) == (not stays, "disabled")
    assert [await is_accepted(cluster, endpoint, "alice", code(each)) for each in (20, 41)] == [False, True]


def restore_spare(cluster, source, spare):
    spare.parent.mkdir()  # beside the site's nodes, the restore would read their data
    restore(
        cluster, source, spare, "--name", "spare", "--address", f"127.0.0.1:{free_ports()}", "--operator", "developer"
    )


async def list_problem_names(spare):
    async with InternalClient(load_profile(spare)) as client:
        return {each.name for each in await client.list_problems()}


async def until_problem(spare, name):
    await asyncio.to_thread(wait_for, lambda: name in asyncio.run(list_problem_names(spare)), name)


async def test_an_abandoned_restore_holds_and_does_not_fence_the_site_that_went_on(start, tmp_path):
    cluster = await start_site(start, share := tmp_path / "share")
    cluster.kill(1)
    restore_spare(cluster, share, spare := tmp_path / "machine" / "spare")
    add_folder(spare, share)
    process = serve(cluster, spare)
    process.says('"serving"')
    wait_for(lambda: any(share.glob("watchword-*-2-*.verified")), "the spare's backup")
    assert process.end() == 0
    cluster.restart(1)
    until(cluster, "serving", 1)
    run(cluster, "user", "disable", "leaver")
    await until_archived(cluster, share)

    process = serve(cluster, spare)
    process.says('"started"')
    await until_problem(spare, "archive_ahead")

    await asyncio.sleep(NOTICES_S)
    assert await is_accepted(cluster, cluster.profile.endpoints[0], "alice", code(0))

    assert process.end() == 0
    done = command(cluster, "failover", "--dir", spare, "--yes")  # it goes on from a state whose members are the site's
    assert (done.returncode, "doesn't fence them" in done.stderr) == (0, True), done.stderr
    serve(cluster, spare).says('"serving"')
    await asyncio.sleep(NOTICES_S)
    assert await is_accepted(cluster, cluster.profile.endpoints[0], "alice", code(1))


async def test_without_a_folder_a_restored_node_that_has_paused_fences_only_on_command(start, tmp_path):
    cluster = await start_site(start, share := tmp_path / "share")
    cluster.kill(1)
    restore_spare(cluster, share, spare := tmp_path / "machine" / "spare")
    process = serve(cluster, spare)
    process.says('"serving"')
    assert process.end() == 0
    cluster.restart(1)
    process = serve(cluster, spare)
    process.says('"serving"')

    await until_problem(spare, "fence_withheld")
    await asyncio.sleep(NOTICES_S)
    until(cluster, "serving", 1)

    assert process.end() == 0
    run(cluster, "failover", "--dir", spare, "--send-notice", "--yes")
    serve(cluster, spare)
    until(cluster, "fenced", 1)


async def test_a_restored_node_fences_after_a_restart_and_a_failover_and_the_fence_can_be_lifted(start, tmp_path):
    cluster = await start_site(start, share := tmp_path / "share")
    cluster.kill(1)
    restore_spare(cluster, share, spare := tmp_path / "machine" / "spare")
    run(cluster, "failover", "--dir", spare, "--yes")
    add_folder(spare, share)
    process = serve(cluster, spare)
    process.says('"serving"')
    wait_for(lambda: any(share.glob("watchword-*-3-*.verified")), "the spare's backup")
    async with InternalClient(load_profile(spare)) as client:
        await client.add_user("only-on-the-spare")
    assert process.end() == 0
    process = serve(cluster, spare)
    process.says('"serving"')

    cluster.restart(1)
    until(cluster, "fenced", 1)

    assert process.end() == 0
    cluster.kill(1)
    run(cluster, "failover", "--dir", cluster.node(1), "--lift", "--yes")
    cluster.restart(1)
    until(cluster, "serving", 1)


async def test_a_failover_of_a_practice_copy_fences_the_site_only_if_that_is_confirmed(start, tmp_path):
    cluster = await start_site(start, share := tmp_path / "share")
    blind = (
        "from tools.restore import old_site; old_site.find_quorum = lambda _: None; import tools.main as m; m.main()"
    )
    copy = tmp_path / "machine" / "copy"
    copy.parent.mkdir()
    options = ("--dir", copy, "--name", "copy", "--address", f"127.0.0.1:{free_ports()}")
    words = ("restore", share, "--kek", cluster.directory / "kek.key", *options)
    cluster.further.append(restoring := Process(*map(str, words), program=[sys.executable, "-c", blind]))
    assert restoring.wait() == 0, restoring.output

    for _ in range(2):  # the second failover still knows what the restore has separated from it
        done = command(cluster, "failover", "--dir", copy, "--yes")
        assert (done.returncode, "doesn't fence them" in done.stderr) == (0, True), done.stderr
    process = serve(cluster, copy)
    process.says('"serving"')
    await asyncio.sleep(NOTICES_S)
    assert await is_accepted(cluster, cluster.profile.endpoints[0], "alice", code(0))

    assert process.end() == 0
    run(cluster, "failover", "--dir", copy, "--yes", "--fence-all")
    serve(cluster, copy)
    until(cluster, "fenced", 1)
