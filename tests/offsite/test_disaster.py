"""From the site file to a restore, with real nodes, agents and servers."""

import asyncio
import os
import re
import shutil
import signal
import time
from contextlib import suppress

import httpx
import pytest
import tomli_w

from agent.machine.host import AGENT, NODE
from tests.support.end_to_end.running import code, wait_for
from tests.support.faults.network import THIS_MACHINE
from tests.support.locations.distant_hosts import location_of, locations
from tests.support.locations.two_locations import answer_to
from tests.support.offsite.minio import BUCKET, SECRET, minio_server
from tests.support.offsite.servers import USER, s3_server
from tests.support.radius.asking import ACCEPT, access_request
from tests.support.setup.gateway import CODES, add_bob, is_accepted
from tools.install.starting import client_of


def set_up(host, tmp_path):
    return host.set_up(f'[gateway]\naddress = "127.0.0.1"\n[backups]\nfolder = "{tmp_path}/backups"').document


def add_offsite(host, secret, **table):
    file = host.root / "site.toml"
    file.write_text(secret)
    assert host.run("secret", "set", "offsite", "--file", file).code == 0
    added = tomli_w.dumps({"backups": {"offsite": table | {"secret": "secret:offsite"}}})
    file.write_text(f"{host.run('site', 'show').stdout}\n{added}")
    done = host.run("site", "apply", file)
    assert done.code == 0, done.stderr


def status_of(host):
    return host.run("status", "--json").document


def until_copied(host):
    """Wait until everything that the cluster has now is off site."""
    began_s = time.monotonic()

    def is_copied():
        asked_s, age_ms = time.monotonic(), status_of(host)["offsite"]["age_ms"]
        return age_ms is not None and asked_s - age_ms / 1000 > began_s

    wait_for(is_copied, "an off-site copy", 120)


def destroy(host):
    """No process gets to finish its work, and no file is left."""
    for unit in (NODE, AGENT):
        host.processes[unit].process.send_signal(signal.SIGKILL)
    host.stop()
    shutil.rmtree(host.root)


def new_kit(host, made, tmp_path, *words, secret=""):
    former = shutil.copy(host.kit, tmp_path / "former")
    done = host.run("kit", "create", "--from", former, *words, "--json", stdin=f"{made['passphrase']}\n{secret}")
    return done, shutil.copy(host.kit, tmp_path / "kit")


@pytest.mark.long
@pytest.mark.timeout(600)
def test_copies_by_sftp_are_watched_and_restore_the_cluster(new_host, sftp, tmp_path):
    host, folder = new_host(), sftp.new_folder()
    made, url = set_up(host, tmp_path), sftp.access(folder, "writer").options.url
    assert status_of(host)["offsite"] is None
    refused = new_host("early").run("restore", "--kit", host.kit, stdin=made["passphrase"])
    assert (refused.code, "no account for off-site copies" in refused.stderr) == (2, True)

    add_offsite(host, sftp.private["writer"], url=url, account=USER, host_keys=[sftp.host_key], interval_s=1)
    until_copied(host)
    shared = [tmp_path / "backups", *(tmp_path / "backups").glob("*.backup")]
    assert {each.stat().st_mode & 0o777 for each in shared} == {0o750, 0o640}, "the packaged unit can't read them"
    said = host.run("status")
    assert re.search(r"newest off-site copy: \d+ s old", said.stdout)
    assert ("kit can't read the off-site" in said.stderr, "destroy" in said.stderr) == (True, False)
    assert "watchword_offsite_age_seconds " in httpx.get(f"http://127.0.0.1:{host.port + 2}/metrics").text
    assert re.search(r"offsite\s+sftp\s.*\sok\s.*can't delete", host.run("site", "check").stdout)

    for who, exit_code in (("writer", 1), ("reader", 0)):
        (tmp_path / "key").write_text(sftp.private[who])
        done, kit = new_kit(host, made, tmp_path, "--offsite-account", USER, "--offsite-secret", tmp_path / "key")
        assert done.code == exit_code, done.stderr
    done, kit = new_kit(host, done.document, tmp_path)
    assert done.document["offsite"] == {"url": url, "can_write": False}, "a renewed kit keeps the account"
    said = host.run("status")
    assert "offsite_drill_overdue" in said.stderr
    assert "backups_not_shared" not in said.stderr, "a current off-site copy survives the machine"
    drill = host.run("drill", "--kit", kit, stdin=done.document["passphrase"])
    assert drill.code == 0, drill.stdout + drill.stderr
    assert "off-site" not in host.run("status").stderr

    folder.chmod(0o555)
    add_bob(host)
    wait_for(lambda: "offsite is failing on vpn-1" in host.run("status").stderr, "the problem")
    assert host.run("site", "check").code == 1
    folder.chmod(0o777)
    until_copied(host)
    assert sftp.private["writer"].splitlines()[2] not in host.processes[AGENT].output
    destroy(host)
    shutil.rmtree(tmp_path / "backups")

    new = new_host("vpn-9")
    found = new.run(
        "events", "search", "--kit", kit, "--kind", "user_added", "--json", stdin=done.document["passphrase"]
    )
    assert [each["user_id"] for each in found.document["events"]] == ["bob"]
    assert new.run("restore", "--kit", kit, "--json", stdin=done.document["passphrase"]).document["users"] == 1
    assert is_accepted(new, made["gateway"]["secret"], CODES[22])
    until_copied(new)


@pytest.fixture
def minio(tmp_path):
    with minio_server(tmp_path / "minio") as server:
        yield server


@pytest.mark.long
@pytest.mark.timeout(900)
def test_overwritten_and_hidden_copies_in_minio_restore_the_cluster(minio, new_host, tmp_path):
    host, table = new_host(), {"url": f"{minio.url}/a/folder", "account": "writer", "allow_plain": True}
    made = set_up(host, tmp_path)
    add_offsite(host, "a-mistyped-secret", **table, interval_s=1)
    done, kit = new_kit(host, made, tmp_path, "--offsite-account", "reader", secret=SECRET)
    assert done.document["found_offsite_backup"] is False
    said = host.run("kit", "create", "--from", kit, stdin=done.document["passphrase"])
    assert "finds no backup of this cluster" in said.stderr
    shutil.copy(kit, host.kit)
    (tmp_path / "secret").write_text(SECRET)
    assert host.run("secret", "set", "offsite", "--file", tmp_path / "secret").code == 0
    add_bob(host)
    until_copied(host)
    done, kit = new_kit(host, done.document, tmp_path)
    assert done.document["found_offsite_backup"]
    until_copied(host)
    destroy(host)
    shutil.rmtree(tmp_path / "backups")
    for place, name in enumerate(minio.names()):
        minio.owner.put_object(Bucket=BUCKET, Key=name, Body=b"overwritten")
        if place % 2:
            minio.owner.delete_object(Bucket=BUCKET, Key=name)

    new = new_host("vpn-9")
    assert new.run("restore", "--kit", kit, "--json", stdin=done.document["passphrase"]).document["users"] == 1
    assert is_accepted(new, made["gateway"]["secret"], CODES[22])


def join(host, made):
    done = host.run(*made["join"].split()[1:], "--location", location_of(host.name()))
    assert done.code == 0, done.stderr


def signs_in(host, made, counter):
    request = access_request("bob", code(counter), secret=made["gateway"]["secret"])
    answers = []

    def answered():  # the services restart in turns when a node has joined
        with suppress(ConnectionRefusedError):
            answers.append(asyncio.run(answer_to(request, (host.ip, host.radius_port), 20)))
        return any(answers)

    wait_for(answered, "an answer by RADIUS")
    return answers[-1] == ACCEPT


@pytest.fixture
def world(tmp_path):
    with locations(tmp_path, "east-1", "east-2", "west-1", "cloud-1", "north-1", "north-2", "south-1") as made:
        yield made


@pytest.fixture
def far_s3(world):
    number = world.numbers["cloud-1"]
    with s3_server(world.network.address(number), world.network.inside(number)) as server:
        yield server


@pytest.mark.long
@pytest.mark.timeout(900)
@pytest.mark.timed
def test_after_the_loss_of_both_locations_the_bucket_and_the_kit_bring_back_all_but_a_minute(
    world, far_s3, tmp_path, record_property
):
    """All intervals are the defaults. The first leader is lost earlier, so the last copies come from the others."""
    hosts, bucket = [*map(world.new_host, ("east-1", "east-2", "west-1"))], far_s3.new_bucket()
    answers = f'[gateway]\naddress = "{world.network.address(THIS_MACHINE)}"\n[backups]\nfolder = "{tmp_path}/backups"'
    made = hosts[0].set_up(answers, "--location", "east").document
    for each in hosts[1:]:
        join(each, made)
    add_offsite(hosts[0], "the-writing-secret", url=f"{far_s3.url}/{bucket}", account="writer", allow_plain=True)
    done, kit = new_kit(hosts[0], made, tmp_path, "--offsite-account", "reader", secret="the-reading-secret")
    assert done.document["offsite"]["can_write"], "moto permits everything"
    add_bob(hosts[0])
    assert signs_in(hosts[2], made, 0)
    leader = next(each for each in hosts if each.name() == status_of(hosts[0])["leader"])
    hosts.remove(leader)
    leader.destroy()

    async def keep_changing():
        times, end = [], time.time() + 70
        async with client_of(hosts[0]) as client:
            while time.time() < end:
                await client.add_user(f"user-{len(times)}")
                times.append(time.time())
                await asyncio.sleep(0.5)
        return times

    times = asyncio.run(keep_changing())
    assert not status_of(hosts[0])["offsite"]["overdue"]
    lost_s = time.time()
    for each in hosts:
        each.destroy()
    assert not [*tmp_path.rglob("*.backup")], "a backup has survived outside the bucket"
    for name in far_s3.names(bucket):
        far_s3.request("DELETE", f"{bucket}/{name}")
        far_s3.request("PUT", f"{bucket}/{re.sub('[0-9a-f]{16}', os.urandom(8).hex(), name)}", content=b"added")

    first, *others = map(world.new_host, ("north-1", "north-2", "south-1"))
    passphrase = done.document["passphrase"]
    restored = first.run("restore", "--kit", kit, "--location", "north", "--json", stdin=passphrase).document

    record_property("recovery_point_age_s", age_s := round(lost_s - restored["recovery_point"] / 1000, 1))
    assert age_s <= 60
    assert restored["users"] - 1 >= sum(each < lost_s - 60 for each in times) > 0
    assert restored["source"]["passed_over"]
    for each in others:
        join(each, restored)
    assert [signs_in(others[1], made, each) for each in (0, 22)] == [False, True]
    status = status_of(first)
    assert [(each["name"], len(each["nodes"])) for each in status["locations"]] == [("north", 2), ("south", 1)]
    until_copied(first)
