"""The calls that a sign-in makes at each front end: none is a single call, and there are no more than it needs."""

import pytest

from cluster.services.core.call_streams import _CallStream
from cluster.services.core.gate import Gate
from tests.support.first_factor.directory import connector, id_of, ldap
from tests.support.first_factor.wiki import Wiki, is_in
from tests.support.ldap_proxy.proxy import running
from tests.support.oidc import flow
from tests.support.radius.asking import ACCEPT
from tests.support.radius.in_process import client, written
from tests.support.radius.openldap import PASSWORD, SERVICE_PASSWORD
from tests.support.rules.front_ends import Plugin, asked, radius

__all__ = ["connector", "ldap"]


@pytest.fixture
async def messages(org, connector, monkeypatch):
    """The methods in each message on Calls.Stream. The test fails if the node gets any single call."""
    await connector.put("alice", id_of("alice"))
    await org.add("alice")
    found, singles, intercept, begin = [], [], Gate.intercept_service, _CallStream._begin_all

    async def intercepting(gate, continuation, details):
        handler = await intercept(gate, continuation, details)
        singles.extend([details.method] if handler.unary_unary else [])
        return handler

    def beginning(stream, batch):
        found.append(" + ".join(each.method.rpartition("/")[2] for each in batch.calls))
        return begin(stream, batch)

    monkeypatch.setattr(Gate, "intercept_service", intercepting)
    monkeypatch.setattr(_CallStream, "_begin_all", beginning)
    yield found
    assert singles == [], "there were single calls"


def table_of(ldap):
    server = f'servers = ["{ldap.tls}"]\nca_file = "{ldap.ca_file}"'
    return f'{server}\nbind_name = "cn=service,dc=example"\nbase = "dc=example"'


async def test_radius_with_a_password_and_then_a_code(org, ldap, messages, tmp_path):
    written(tmp_path / "reader", SERVICE_PASSWORD)
    directory = f'[ldap]\npassword = "file:reader"\ntimeout_s = 30\n{table_of(ldap)}'
    async with radius(org.frontend, tmp_path, client('password = "ldap"') + directory) as port:
        prompt = await asked(port, "alice", PASSWORD)
        assert (await asked(port, "alice", org.code("alice"), after=prompt)).code == ACCEPT
    assert messages == ["Assess"]  # the code is on VerifyStream, and is the only command


async def test_an_ldap_bind(org, ldap, messages, tmp_path):
    async with running(tmp_path, ldap, org.frontend, lambda: org.node.now_ms / 1000) as proxy:
        assert await proxy.bind("uid=alice,dc=example", f"{PASSWORD},{org.code('alice')}") == 0
    assert messages == ["Assess", "Verify"]


async def test_a_plugin(org, messages, tmp_path):
    assert (await Plugin(org.frontend, tmp_path).check("alice", org.code("alice")))[0] == "ACCEPT"
    assert messages == ["Verify"]


async def test_a_browser_with_a_password_and_then_a_code(org, ldap, messages, tmp_path):
    wiki = Wiki.of(tmp_path, org.frontend, table_of(ldap), SERVICE_PASSWORD, now_s=lambda: org.node.now_ms / 1000)
    back = await wiki.send(await wiki.password("alice", PASSWORD), code=org.code("alice"))
    assert is_in(back)
    form = {"grant_type": "authorization_code", "code": flow.answer_in(back)["code"], "redirect_uri": flow.BACK}
    form |= {"code_verifier": flow.VERIFIER, "client_id": "wiki", "client_secret": flow.SECRET}
    assert "id_token" in (await wiki._request("POST", "/oidc/token", data=form)).json()
    assert [each for each in messages if each != "BeginPasskey"] == [  # its answer is cached
        *("ReservePasswordTry", "ReleasePasswordTry", "Assess", "Begin"),
        *("Verify", "FinishSignIn + PutContinuation", "PutContinuation", "TakeContinuation"),
    ]
