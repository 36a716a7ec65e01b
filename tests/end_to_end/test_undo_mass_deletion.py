"""One restore undoes a script's mass deletion under load, and keeps what an operator has revoked meanwhile."""

import asyncio
import json
from base64 import b32encode
from hashlib import sha256

import pyotp
import pytest

from tests.end_to_end.archives import with_archive
from tests.end_to_end.restoring import command, run
from tests.support.end_to_end.running import wait_for
from watchword import TOKEN_TYPE_HOTP
from watchword.internal_client import InternalClient
from watchword.profile import load_profile

pytestmark = [pytest.mark.long, pytest.mark.timeout(900)]
USERS = 5_000
AT_ONCE = 50


def secret_of(name):
    """Each user has another one, as at a real site."""
    return sha256(name.encode()).digest()[:20]


def code_of(name, counter):
    return pyotp.HOTP(b32encode(secret_of(name)).decode()).at(counter)


async def enroll(client, name):
    await client.add_user(name)
    await client.add_token(name, TOKEN_TYPE_HOTP, secret=secret_of(name))


async def for_each(names, call):
    for first in range(0, len(names), AT_ONCE):
        await asyncio.gather(*map(call, names[first : first + AT_ONCE]))


async def test_one_restore_brings_back_5000_users_and_the_leaver_stays_out(start, tmp_path):
    (share := tmp_path / "share").mkdir(mode=0o750)
    cluster = with_archive(start, share, "--nodes", "1")
    run(cluster, "client", "add", "script", "--role", "operator", "--out", tmp_path / "script")
    names = [f"user-{number}" for number in range(USERS)]
    leaver = names[-1]  # whom the script deletes too, after the operator has disabled the user
    used = 0

    async def sign_in(client, ending):
        nonlocal used
        while not ending.is_set():
            assert (await client.verify("busy", code_of("busy", used))).accepted
            used += 1

    async with (
        cluster.client(timeout_s=30) as client,
        InternalClient(load_profile(tmp_path / "script/client.toml"), timeout_s=30) as script,
    ):
        await for_each(["busy", *names], lambda name: enroll(client, name))
        point = (await client.get_status()).node.applied_index
        ending = asyncio.Event()
        load = asyncio.create_task(sign_in(client, ending))
        await for_each(names[: USERS // 2], script.delete_user)
        await client.disable_user(leaver)
        await for_each(names[USERS // 2 :], script.delete_user)
        ending.set()
        await load
        last = (await client.get_status()).node.applied_index
    assert used > 0

    def is_archived():
        return any(int(file.stem.rpartition("-")[2]) >= last for file in share.glob("*.archive"))

    await asyncio.to_thread(wait_for, is_archived, "the archive")
    assert cluster.stop() == 0
    cluster.node(1).rename(cluster.directory / "node-1.before")
    restore = ("restore", share, "--index", str(point), "--dir", cluster.node(1))

    refusal = json.loads(command(cluster, *restore).stderr)
    assert (refusal["error"], refusal["exit_code"]) == ("MANY_REVOCATIONS", 1)
    assert "script (5,000 users deleted)" in refusal["message"]
    report = run(cluster, *restore, "--undo-revocations-by", "script")

    assert (report["users"], len(report["undone_revocations"])) == (USERS + 1, USERS)
    assert [(row["kind"], row["subject"]) for row in report["kept_revocations"]] == [("user_disabled", leaver)]
    cluster = start("--nodes", "1")
    accepted = set()
    async with cluster.client(timeout_s=30) as client:

        async def try_code(name):
            if (await client.verify(name, code_of(name, report["counter_jump"]))).accepted:
                accepted.add(name)

        await for_each(names, try_code)
        assert not (await client.verify("busy", code_of("busy", used - 1))).accepted
    assert set(names) - accepted == {leaver}
    await asyncio.to_thread(wait_for, lambda: any(share.glob("2-*.archive")), "the inherited backups")
