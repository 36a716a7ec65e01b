"""What Watchword is for, with real nodes and commands. `make test` runs this; the other files here go into detail."""

import json

from tests.support.end_to_end.running import Process, code, enrol, free_ports
from watchword.internal_client import InternalClient
from watchword.profile import load_profile


async def test_a_killed_leader_a_live_backup_a_drill_and_a_restore(start, tmp_path):
    cluster, backup, restored = start(), tmp_path / "live.backup", tmp_path / "restored"

    def started(*words):
        process = Process(*map(str, words), environment={"WATCHWORD_PROFILE": str(cluster.directory / "client.toml")})
        cluster.further.append(process)
        return process

    def answer(*words):
        process = started(*words, "--json")
        assert process.wait() == 0, process.output
        return json.loads(next(each for each in process.output.splitlines() if each.startswith("{")))

    async with cluster.client(timeout_s=30) as client:
        await enrol(client, "alice")
        assert (await client.verify("alice", code(0))).accepted
        cluster.kill(await cluster.leader())
        assert [(await client.verify("alice", code(each))).accepted for each in (0, 1)] == [False, True]
        answer("backup", "create", backup)
        assert (await client.verify("alice", code(2))).accepted
    drill = answer("drill", "--from", backup)
    assert (drill["ok"], drill["digest_equal"]) == (True, True)
    cluster.stop()

    address, kek = f"127.0.0.1:{free_ports()}", cluster.directory / "kek.key"
    assert answer("restore", backup, "--dir", restored, "--kek", kek, "--address", address)["users"] == 1
    started("serve", "--config", restored / "watchword.toml").says('"event": "started"')
    async with InternalClient(load_profile(cluster.directory / "client.toml").at(address), timeout_s=30) as client:
        # The restore skips 20 codes, so the one that was used after the backup doesn't work again.
        assert [(await client.verify("alice", code(each))).accepted for each in (2, 22)] == [False, True]
