"""The HTTP API and the checks of its keys, with a node's real gRPC server."""

import json

import grpc
import pytest

from cluster.services import roles
from cluster.state.api_keys.commands import RevokeApiKey
from cluster.state.api_keys.records import API_KEYS
from cluster.state.core import codec
from cluster.state.core.records import Role
from frontends.api.messages import METHODS, PREFIX
from tests.support.api.scripts import HOUR_MS, REPORT, USERS, _version, serving
from tests.support.services.certificates import client_uri
from tests.support.services.running_server import reason_of
from watchword import api_keys
from watchword.v1.administration_pb2 import ROLE_HELPDESK

__all__ = ["_version"]  # fixtures

FACTORS = {"kind": "REPORT_KIND_FACTORS"}
OK = (200, "")


async def test_a_change_is_repeated_by_its_idempotency_key(scripts):
    key, once = await scripts.key(), {"idempotency-key": "first"}
    added = await scripts.call(key, "Administration/AddUser", {"user_id": "Zoë"})
    assert added.json()["user"]["userId"] == "zoë"
    token = {"userId": "zoë", "type": "TOKEN_TYPE_TOTP"}
    first, again = [await scripts.call(key, "Administration/AddToken", token, headers=once) for _ in range(2)]
    assert first.json() == again.json() != (await scripts.call(key, "Administration/AddToken", token)).json()
    other = {"userId": "bob"}
    assert await scripts.outcome(key, "Administration/AddUser", other, headers=once) == (400, "REQUEST_ID_REUSED")
    assert await scripts.outcome(key, "Administration/GetUser", other) == (404, "NO_SUCH_USER")
    assert await scripts.outcome(key, "Administration/AddUser", {"userId": "ZOË"}) == (409, "USER_EXISTS")
    rejected = await scripts.call(key, "Authentication/Verify", {"userId": "zoë", "passcode": "1"})
    assert (rejected.status_code, rejected.json()["decision"]) == (200, "DECISION_REJECT")


async def test_a_wrong_key_gets_401(scripts):
    key = await scripts.key()
    assert await scripts.outcome(key, USERS) == OK
    assert (await scripts.call("", USERS)).headers["www-authenticate"] == "Bearer"
    assert await scripts.outcome(key[:-1], USERS) == (401, "API_KEY_MISSING")
    for other in (api_keys.new_key("script"), api_keys.new_key("other")):
        assert await scripts.outcome(other, USERS) == (401, "API_KEY_UNKNOWN"), "a wrong key worked"
    secret = key.rpartition("_")[2]
    stored = scripts.node.state.read_packed(API_KEYS, b"script")
    assert secret.encode() not in stored
    assert bytes.fromhex(secret) not in stored
    assert secret not in scripts.web.log.getvalue()


async def test_an_expired_key_gets_401_while_the_cluster_is_idle(scripts):
    key = await scripts.key()
    assert await scripts.outcome(key, USERS) == OK  # a key's first use is a read, which advances the cluster's time
    scripts.node.now_ms += HOUR_MS
    outcome = await scripts.outcome(key, "Authentication/Verify", {"userId": "alice", "passcode": "123456"})
    assert outcome == (401, "API_KEY_EXPIRED"), "an expired key was not named"


async def test_a_node_that_lags_behind_does_not_answer_a_revoked_key(scripts):
    key, node = await scripts.key(), scripts.node
    revocation = codec.pack(RevokeApiKey("script"), request_id="r", client=client_uri("operator"), version=7)

    def catch_up():
        node.state.apply(node.state.position.index + 1, 1, node.now_ms, [codec.pack_group([revocation])])

    node.before = catch_up
    assert await scripts.outcome(key, REPORT, FACTORS) == (401, "API_KEY_REVOKED"), "a revoked key read a report"


async def test_keys_and_the_api_are_limited_to_their_networks(scripts):
    key, anywhere = await scripts.key(networks=["10.1.0.0/16"]), await scripts.key("anywhere")
    assert await scripts.outcome(key, USERS, address="10.1.2.3") == OK
    outside = await scripts.outcome(anywhere, USERS, address="203.0.113.9")
    assert outside == (403, "OTHER_NETWORK"), "the API answered the internet"
    assert await scripts.outcome(key, USERS, headers={"x-forwarded-for": "10.1.2.3"}) == (403, "UNLISTED_PROXY")
    claimed = {api_keys.ADDRESS_METADATA: "10.1.2.3"}
    assert await scripts.outcome(key, USERS, headers=claimed) == (403, "OTHER_NETWORK"), "a key worked elsewhere"


async def test_a_key_has_only_its_roles(scripts):
    key = await scripts.key(roles=["frontend"])
    assert await scripts.outcome(key, REPORT, FACTORS) == (403, "NOT_ALLOWED"), "a key read without the role"


async def test_a_key_does_not_reach_staff(scripts):
    key = await scripts.key()
    await scripts.operator.add_user("anna")
    await scripts.operator.set_user_role("anna", ROLE_HELPDESK)
    refused = (403, "CERTIFICATE_NEEDED")
    assert await scripts.outcome(key, REPORT, {"kind": "REPORT_KIND_STAFF"}) == refused, "a key listed staff"
    token = {"userId": "anna", "type": "TOKEN_TYPE_TOTP", "secret": "MTIzNDU2Nzg5MDEyMzQ1Njc4OTA="}
    assert await scripts.outcome(key, "Administration/AddToken", token) == refused
    assert await scripts.outcome(key, "Administration/PutTokens", {"tokens": [token]}) == refused
    assert await scripts.outcome(key, "People/PutPeople", {"changes": [{"userId": "anna"}]}) == refused


async def test_the_cluster_refuses_a_key_all_other_methods(scripts, server):
    """A web server that was taken over could send any call with a key that it has seen."""
    metadata, channel = ((api_keys.KEY_METADATA, await scripts.key()),), server.channel("api")
    for path in roles.ALLOWED.keys() - roles.FOR_KEYS:
        with pytest.raises(grpc.aio.AioRpcError) as refused:  # noqa: PT012 - the call and its first response
            await channel.unary_stream(path)(b"", metadata=metadata, timeout=10).read()
            pytest.fail(f"a key called {path}")
        assert reason_of(refused.value) == "CERTIFICATE_NEEDED", f"a key called {path}"
    services = {path.split("/")[1].removeprefix("watchword.v1.") for path in roles.FOR_KEYS}
    assert services == {"Administration", "People", "Phones", "Authentication", "Challenges", "Console"}
    words = ("Client", "Settings", "Mail", "Role", "Approv", "Countries", "Connector")
    assert not [path for path in roles.FOR_KEYS if any(word in path for word in words)]


def test_the_role_api_can_do_nothing_without_a_key():
    others = set(Role) - {Role.OWNER}  # which can't even report failed servers
    common = set.intersection(
        *({path for path, allowed in roles.ALLOWED.items() if role in allowed} for role in others)
    )
    assert {path for path, allowed in roles.ALLOWED.items() if Role.API in allowed} == common


async def test_only_the_role_api_forwards_a_key(server, node, tmp_path):
    async with serving(server, node, tmp_path, "everything") as scripts:
        outcome = await scripts.outcome(await scripts.key(), USERS)
    assert outcome == (503, "API_ROLE_NEEDED"), "another role forwarded a key"


async def test_each_method_of_the_document_is_served(scripts):
    key = await scripts.key()
    document = (await scripts.call("", "openapi.json", verb="GET")).json()
    assert document["paths"].keys() == METHODS.keys()
    assert "otpauth://" in document["components"]["schemas"]["AddTokenResponse"]["properties"]["uri"]["description"]
    values = {"user_id": "nobody", "token_id": "none", "serial": "1", "passcode": "1", "code": "1", "reason": "test"}
    for path, method in METHODS.items():
        fields = {name: value for name, value in values.items() if name in method.input_type.fields_by_name}
        status, reason = await scripts.outcome(key, path.removeprefix(PREFIX), fields)
        assert status in {200, 400, 404, 409}, (path, reason)


def test_requests_have_no_type_with_a_special_json_form():
    waiting, seen = [method.input_type for method in METHODS.values()], set()
    while waiting:
        seen.add(kind := waiting.pop())
        waiting += {each.message_type for each in kind.fields if each.message_type} - seen
    assert all(each.file.package == "watchword.v1" and not each.GetOptions().map_entry for each in seen)


async def test_bad_requests_get_4xx_with_a_reason_and_without_their_values(scripts):
    key = await scripts.key()
    for body, field in (
        *((each, "") for each in (b"{", b"[]", b"\xff", b"[" * 60_000, b'{"userId": "a", "userId": "b"}')),
        (b'{"userId": "a", "passcode": 424242}', "passcode"),
        (b'{"userId": "a", "user_id": "b"}', "user_id"),
        (b'{"userId": "\\ud800424242"}', "user_id"),
        (b'{"\\ud800": 1}', "\\ud800"),
        (b'{"client": "424242"}', "client"),
        (b'{"client": {"adress": "424242"}}', "client.adress"),
        (json.dumps({"userId": "a" * 300, "passcode": "424242"}).encode(), "user_id"),
    ):
        response = await scripts.call(key, "Authentication/Verify", content=body)
        assert (response.status_code, response.json()["field"]) == (400, field), body[:50]
        assert "424242" not in response.text
    assert await scripts.outcome(key, USERS, content=b'{"pageSize": 1e999}') == (400, "INVALID_FIELD")
    assert await scripts.outcome(key, USERS, content=bytes(70_000)) == (413, "BODY_TOO_LARGE")
    assert await scripts.outcome(key, USERS, verb="GET") == (405, "WRONG_HTTP_METHOD")
    assert await scripts.outcome(key, "Administration/AddClient") == (404, "NO_SUCH_METHOD")
