"""SAML and OpenID Connect around the real sign-in flow, also when an application changes during a sign-in."""

from dataclasses import dataclass
from urllib.parse import parse_qs, urlsplit

import pytest

from frontends.portal.enrollment import RETURNS
from tests.support.first_factor.directory import connector, id_of, ldap, passkey_of
from tests.support.first_factor.wiki import LET_IN, Wiki, is_in, says
from tests.support.oidc import flow
from tests.support.radius.in_process import written
from tests.support.radius.openldap import PASSWORD, SERVICE_PASSWORD
from tests.support.rules.examples import rule
from tests.support.saml.documents import ENTITY, deflated, encoded, request
from tests.support.saml.responses import attribute, key_file, values
from tests.support.web.in_process import web
from watchword.v1.self_service_pb2 import Link

__all__ = ["connector", "ldap"]
COMPLETE = 'first_factor = "directory"\n'
PASSWORDLESS = f"{COMPLETE}passwordless = true\n"


@dataclass
class Vpn(Wiki):
    async def _request(self, method, path, **more):
        return await super()._request(method, path.replace("/oidc/", "/saml/"), **more)

    async def arrive(self, client="vpn"):
        return await self._request("GET", f"/saml/{client}/sso", params={"SAMLRequest": encoded(deflated(request()))})

    async def return_from_portal(self, sent):
        cookies = "; ".join(each.partition(";")[0] for each in sent.headers.get_list("set-cookie"))
        return await self._request("GET", RETURNS["saml"], headers={"cookie": cookies})


@pytest.fixture
async def serve(org, connector, ldap, tmp_path):
    """Starts a server whose application has these options. All of them open each other's pages."""
    await connector.put("alice", id_of("alice"))
    await org.manage(oidc=["wiki"], saml=["vpn"], portal=[])
    flow.oidc_files(tmp_path)
    written(tmp_path / "reader", SERVICE_PASSWORD)
    written(tmp_path / "saml", key_file(2))
    clusters = {}

    async def start(kind, options, url=flow.BACK):
        clusters[kind] = clusters.get(kind) or await org.service(kind)
        client = {
            "oidc": '[oidc]\nsigning_keys = ["file:oidc.pem"]\n'
            f'[[oidc.clients]]\nid = "wiki"\nsecret = "file:wiki"\nredirect_uris = ["{url}"]',
            "saml": '[[saml.clients]]\napplication_key = "vpn"\nsigning_key = "file:saml"\n'
            f'entity_ids = ["{ENTITY}"]\nacs_urls = ["{url}"]',
        }
        tables = (
            f'posts_per_second = 1000\n{client[kind]}\nname = "Test"\n{options}\n[{kind}.ldap]\ntimeout_s = 30\n'
            f'servers = ["{ldap.tls}"]\nca_file = "{ldap.ca_file}"\nbase = "dc=example"\n'
            'bind_name = "cn=service,dc=example"\npassword = "file:reader"'
        )
        served = web(tmp_path, tables, clusters[kind], now_s=lambda: org.node.now_ms / 1000)
        return (Vpn if kind == "saml" else Wiki)(served.client.app)

    return start


async def test_a_passkey_alone_signs_in_by_saml(org, serve):
    page = await (await serve("saml", PASSWORDLESS)).passkey(await passkey_of(org, "alice"), "vpn")
    assert (values(page, "//a:NameID/text()"), attribute(page, "amr")) == (["alice"], ["fido", "mfa", "multipleauthn"])


async def test_a_user_enrolls_during_a_saml_sign_in_and_still_needs_the_password(org, serve):
    await org.apply(rule('unenrolled = "enroll"'))
    vpn = await serve("saml", PASSWORDLESS)
    sent = await vpn.send(await vpn.password("alice", PASSWORD), do="enroll")
    link = parse_qs(urlsplit(sent.headers["location"]).query)
    assert link["then"] == ["saml"]
    opened = await org.role("portal").open_session(link=Link(secret=link["t"][0], browser=bytes(16)))
    device, _ = await org.add_passkey(opened.session)
    page = await vpn.send(await vpn.return_from_portal(sent), passkey=await vpn.signed(device))
    assert (values(page, "//@InResponseTo"), attribute(page, "amr")[:2]) == (["_1", "_1"], ["pwd", "fido"])
    assert says(await vpn.passkey(device, "vpn"), "Now enter your password"), LET_IN


@pytest.mark.parametrize("kind", ["oidc", "saml"])
async def test_an_open_page_follows_the_present_options_of_its_application(org, serve, kind):
    device, page = await passkey_of(org, "alice"), await (await serve(kind, PASSWORDLESS)).arrive()

    async def signs_in(*options):
        changed = await serve(kind, *options)
        answer = await changed.send(page, passkey=await changed.signed(device))
        return is_in(answer) or "SAMLResponse" in answer.text

    assert not await signs_in(COMPLETE), LET_IN
    assert not await signs_in(f'{PASSWORDLESS}methods = ["code"]'), LET_IN
    assert not await signs_in(PASSWORDLESS, "https://moved.example.org/"), LET_IN
    assert await signs_in(PASSWORDLESS)


async def test_claims_are_those_of_the_user_who_was_asked_even_without_a_first_factor(org, serve):
    wiki = await serve("oidc", 'first_factor = "application"\ngroups = ["local:Pilots"]')
    await org.add("guest")
    page = await wiki.arrive(hint="guest")
    await org.operator.delete_user("guest")
    org.node.now_ms += 1000
    await org.add("guest")
    assert (await wiki.send(page, code=org.code("guest"))).status_code == 410, LET_IN
    assert is_in(await wiki.send(await wiki.arrive(hint="guest"), code=org.code("guest")))
