"""A script deletes authenticator apps while other users sign in, and one command brings them back."""

import asyncio
import json
import time

import pytest

from factors.otp import Algorithm, Otp, code_at
from tests.end_to_end.sign_ins import signing_in
from tests.support.end_to_end.running import Process, wait_for
from watchword.client import Client
from watchword.v1 import administration_pb2 as administration

RESTORED_WITHIN_S = 60
AT_ONCE = 20


def secret_of(user):
    return user.encode().ljust(20, b".")


def code_of(user, step):
    return code_at(Otp(secret_of(user), Algorithm.SHA1, 6), step)


def present_step():
    return int(time.time()) // 30


async def for_all(users, action):
    results = []
    for start in range(0, len(users), AT_ONCE):
        results += await asyncio.gather(*map(action, users[start : start + AT_ONCE]))
    return results


@pytest.mark.parametrize(
    ("nodes", "apps", "other_users"),
    [(1, 5, 2), pytest.param(3, 500, 25, marks=[pytest.mark.long, pytest.mark.timed])],
)
async def test_one_command_brings_back_what_a_script_has_deleted(start, nodes, apps, other_users):
    cluster = start("--nodes", str(nodes))
    users = [f"user-{number}" for number in range(apps)]
    token_ids = {}
    used_steps = {}

    async def enroll(client: Client, user):
        await client.add_user(user)
        token = await client.add_token(user, administration.TOKEN_TYPE_TOTP, secret=secret_of(user))
        token_ids[user] = token.token_id
        used_steps[user] = present_step()
        assert (await client.verify(user, code_of(user, used_steps[user]))).accepted

    async def check_codes(client: Client, user):
        assert not (await client.verify(user, code_of(user, used_steps[user]))).accepted, "a code has worked twice"
        next_step = max(used_steps[user] + 1, present_step())
        assert (await client.verify(user, code_of(user, next_step))).accepted

    async def watchword(*words):
        process = Process(*words, "--json", "--profile", str(cluster.directory / "client.toml"))
        cluster.further.append(process)
        assert await asyncio.to_thread(process.wait, 2 * RESTORED_WITHIN_S) == 0, process.output
        return json.loads(process.output)

    async with cluster.client() as client, cluster.client() as gateway:
        await for_all(users, lambda user: enroll(client, user))
        async with signing_in(gateway, *(f"other-{number}" for number in range(other_users))) as decisions:
            await asyncio.to_thread(wait_for, lambda: bool(decisions), "the first sign-in")
            await for_all(users, lambda user: client.delete_token(token_ids[user]))
            assert not any(await for_all(users, client.list_tokens))
            (script,) = {deleted.by for deleted in await client.list_deleted_tokens()}

            began_s = time.monotonic()
            decided_before = len(decisions)
            answer = await watchword("token", "restore", "--since", "1h", "--client", script, "--yes")
            took_s = time.monotonic() - began_s
            decided_meanwhile = len(decisions) - decided_before
            await for_all(users, lambda user: check_codes(client, user))

    assert {token["user_id"]: token["token_id"] for token in answer["tokens"]} == token_ids
    assert took_s < RESTORED_WITHIN_S
    assert decided_meanwhile > 0
    assert all(decisions), "another user's sign-in has failed"
