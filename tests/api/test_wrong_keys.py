"""What the HTTP API does before it knows that a key is valid, and how it labels its responses."""

import pytest

from tests.support.api.scripts import USERS, _version
from watchword.api_keys import new_key

__all__ = ["_version"]


@pytest.fixture
def clock(monkeypatch) -> list[float]:
    now_s = [0.0]
    monkeypatch.setattr("frontends.api.service.monotonic", lambda: now_s[0], raising=False)
    return now_s


async def test_the_body_is_parsed_only_for_a_valid_key(scripts):
    key = await scripts.key(roles=["frontend"])
    assert (await scripts.call(new_key("script"), USERS, content=b"{")).status_code == 401, "it was let in"
    assert await scripts.outcome(key, "Authentication/Verify", content=b"{") == (400, "MALFORMED_MESSAGE")
    await scripts.operator.revoke_api_key("script")
    assert (await scripts.call(key, "Authentication/Verify")).status_code == 401
    assert (await scripts.call(key, "Authentication/Verify", content=b"{")).status_code == 401, "it was let in"


async def test_wrong_keys_are_limited_for_each_address(scripts, clock):
    key, wrong = await scripts.key(), new_key("typo")
    assert (await scripts.call(key, USERS)).is_success
    statuses = [(await scripts.call(wrong, USERS)).status_code for _ in range(32)]
    assert statuses == [401] * 30 + [429] * 2, "it was let in"
    assert (await scripts.call(key, USERS)).is_success
    assert (await scripts.call(wrong, USERS, address="10.0.0.2")).status_code == 401
    clock[0] += 1
    assert (await scripts.call(wrong, USERS)).status_code == 401
    assert '"typo"' in scripts.web.log.getvalue()
    assert wrong[-20:] not in scripts.web.log.getvalue()


async def test_each_response_names_its_character_set(scripts):
    responses = [
        await scripts.call(await scripts.key(), USERS),
        await scripts.call("", USERS),
        await scripts.call("", USERS, address="203.0.113.1"),
        await scripts.call("", "openapi.json", verb="GET"),
    ]
    assert {each.headers["content-type"] for each in responses} == {"application/json; charset=utf-8"}
