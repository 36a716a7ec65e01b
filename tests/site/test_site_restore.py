"""After the loss of every directory, the backup and the key bring back all services. Nobody edits a file."""

import asyncio
import secrets
import shutil
import ssl
from itertools import count
from urllib.parse import parse_qs, urlsplit

import jwt
import pytest

from demo.telephones.passkey import Browser
from tests.support.directory.openldap import BASE, READER, READER_PASSWORD, Slapd
from tests.support.directory.servers import certified, ldif
from tests.support.end_to_end.running import SECRET_BYTES, WAIT_S, code
from tests.support.mail.stand_ins import MailServer
from tests.support.oidc.flow import BACK, VERIFIER, action_of, challenge, hidden
from tests.support.radius.asking import ACCEPT, CHALLENGE, STATE, Gateway, access_request
from tests.support.site.machines import SKIPPED, Site
from tests.support.web.browsers import AsyncBrowser
from tests.support.web.entra import CLIENT, ISSUER, REDIRECT, TENANT, StandIn, claims_by_certificate, form_in
from watchword.v1.administration_pb2 import TOKEN_TYPE_HOTP

pytestmark = [pytest.mark.timeout(600), pytest.mark.long]

PASSWORD = "Annas-password-1"
SITE = """
[organization]
name = "Example Ltd"

[web]
address = "{base}"
certificate_file = "secret:web-certificate"
key = "secret:web-key"

[portal]

[directory]
kind = "ldap"
servers = ["{ldap}"]
ca_file = "secret:directory-ca"
bind_name = "{reader}"
password = "secret:directory"
base = "{root}"

[[directory.items]]
name = "everybody"
base = "{root}"
filter = "(objectClass=inetOrgPerson)"
mail = true

[mail]
sender = "watchword@example.org"
server = {{ host = "127.0.0.1", port = {smtp}, tls = "first", ca_file = "secret:mail-ca" }}

[applications.microsoft]
kind = "entra"
tenant_id = "{tenant}"
client_id = "{client}"
stand_in = {{ issuer = "{issuer}", redirect_uri = "{redirect}", keys_file = "secret:stand-in" }}
"""


def person(name):
    values = {"uid": name, "cn": name, "sn": name, "mail": f"{name}@example.org", "userPassword": PASSWORD}
    return ldif(f"uid={name},{BASE}", "inetOrgPerson", **values)


async def until(condition, what):
    try:
        async with asyncio.timeout(WAIT_S):
            while not await condition():  # noqa: ASYNC110 - of what other processes do
                await asyncio.sleep(0.2)
    except TimeoutError:
        raise AssertionError(f"waited for {what}") from None


class Outside:
    """The gateway, the wiki, Microsoft and a user's browser. They keep what they were given before the loss."""

    def __init__(self, machine, ca_file):
        self.machine, self.base = machine, f"https://localhost:{machine.web_port}"
        self.tls = ssl.create_default_context(cafile=ca_file)
        self.tls.check_hostname = False
        self.microsoft, self.passkey = StandIn(person="anna"), Browser(self.base)
        self.counters = count()
        self.vpn = self.wiki = self.oidc_keys = self.entra_keys = None

    def browser(self, **more):
        own = {"origin": self.base, "sec-fetch-site": "same-origin"}
        return AsyncBrowser(base_url=self.base, verify=self.tls, headers=own, trust_env=False, timeout=30, **more)

    def code(self):
        return code(next(self.counters))

    async def read_keys(self):
        async with self.browser() as browser:
            found = [await browser.get(f"/{each}/.well-known/openid-configuration") for each in ("oidc", "entra")]
            self.oidc_keys, self.entra_keys = [(await browser.get(each.json()["jwks_uri"])).json() for each in found]

    async def add_passkey(self):
        async with self.browser(follow_redirects=True) as browser:
            await browser.post("/", data={"user": "anna"})
            await browser.post("/code", data={"code": self.code(), "attempt": "1"})
            await browser.post("/password", data={"password": PASSWORD, "attempt": "2"})
            made = self.passkey.create((await browser.get("/add/passkey")).text)
            await browser.post("/add/passkey", data={"passkey": made, "attempt": "3"})

    async def all_sign_in(self):
        await self._by_radius()
        await self._at_the_wiki()
        await self._at_microsoft()
        async with self.browser(follow_redirects=True) as browser:
            await browser.get("/")
            signed = self.passkey.get((await browser.get("/passkey")).text)
            page = await browser.post("/passkey", data={"passkey": signed, "attempt": secrets.token_hex(4)})
            assert page.url.path == "/me", "the passkey opens the portal"
            assert "Example Ltd" in page.text

    async def _by_radius(self):
        with Gateway() as gateway:
            asked = await gateway.ask(access_request("anna", PASSWORD, secret=self.vpn), self.machine.port)
            assert asked.code == CHALLENGE
            answer = access_request("anna", self.code(), secret=self.vpn, state=asked[STATE][0])
            assert (await gateway.ask(answer, self.machine.port)).code == ACCEPT

    async def _at_the_wiki(self):
        client = {"client_id": "wiki", "redirect_uri": BACK}
        asked = {"response_type": "code", "scope": "openid", "login_hint": "anna", "code_challenge_method": "S256"}
        async with self.browser() as browser:
            page = await browser.get("/oidc/authorize", params=client | asked | {"code_challenge": challenge()})
            back = await browser.post(action_of(page), data={"page": hidden(page), "code": self.code()})
            (granted,) = parse_qs(urlsplit(back.headers["location"]).query)["code"]
            fields = {"grant_type": "authorization_code", "code": granted, "code_verifier": VERIFIER}
            token = (await browser.post("/oidc/token", data=client | fields | {"client_secret": self.wiki})).json()
        (key,) = jwt.PyJWKSet.from_dict(self.oidc_keys).keys
        assert jwt.decode(token["id_token"], key, ["RS256"], audience="wiki")["sub"] == "anna"

    async def _at_microsoft(self):
        async with self.browser() as browser:
            found = (await browser.get("/entra/.well-known/openid-configuration")).json()
            elsewhere = {"origin": REDIRECT.partition("/common")[0], "sec-fetch-site": "cross-site"}
            page = await browser.post(found["authorization_endpoint"], data=self.microsoft.form(), headers=elsewhere)
            back = await browser.post(action_of(page), data={"page": hidden(page), "code": self.code()})
        token = form_in(back.text)[1]["id_token"]
        assert claims_by_certificate(token, self.entra_keys, found["issuer"], CLIENT)["amr"] == ["otp"]


def configure(site, outside, tmp_path, ldap, mail):
    (tmp_path / "stand-in.json").write_text(outside.microsoft.key_set())
    files = {
        "web-certificate": tmp_path / "web" / "cert.pem",
        "web-key": tmp_path / "web" / "key.pem",
        "directory-ca": ldap.ca_file,
        "mail-ca": mail.ca_file,
        "stand-in": tmp_path / "stand-in.json",
    }
    for name, file in files.items():
        site.run("secret", "set", name, "--file", file)
    site.run("secret", "set", "directory", stdin=f"{READER_PASSWORD}\n")
    entra = {"tenant": TENANT, "client": CLIENT, "issuer": ISSUER, "redirect": REDIRECT}
    applied = site.apply(
        SITE.format(base=outside.base, ldap=ldap.url, reader=READER, root=BASE, smtp=mail.port, **entra)
    )
    assert applied.returncode == 0, applied.stderr
    outside.vpn = site.run("application", "add", "vpn", "--radius", "127.0.0.1")["secret"]
    second_factor_only = ("--first-factor", "application", "--subject", "name")
    outside.wiki = site.run("application", "add", "wiki", "--oidc", BACK, *second_factor_only)["secret"]


def readable(site, *more):
    """All that is on the machine's disk, in its logs and arguments, or shown to an operator."""
    (machine,) = site.machines
    files = (each.read_bytes() for each in site.directory.rglob("*") if each.is_file())
    shown = (site.command(*each).stdout for each in (("site", "show"), ("secret", "list"), ("events", "search")))
    arguments = (word for each in machine.programs() for word in (*each.cmdline(), *each.environ().values()))
    return b"\n".join((*files, *(each.encode() for each in (machine.agent.output, *shown, *arguments, *more))))


def lose_everything_and_restore(site, backup):
    (machine,) = site.machines
    site.run("backup", "create", backup)
    site.stop()
    shutil.rmtree(site.directory)
    machine.directory.mkdir(parents=True)
    told = site.run(
        "restore",
        backup,
        "--dir",
        machine.node_directory,
        "--kek",
        site.kek,
        "--name",
        machine.name,
        "--operator",
        "operator",
    )
    site.profile = told["profile"]
    machine.start_node()
    machine.start_agent()
    site.until_running(6)


async def test_a_backup_and_its_key_bring_back_the_whole_site(tmp_path):
    (tmp_path / "ldap").mkdir()
    ldap = Slapd(tmp_path / "ldap", person("anna"))
    try:
        async with MailServer(tmp_path) as mail:
            with Site(tmp_path) as site:
                await scenario(site, tmp_path, ldap, mail)
    finally:
        ldap.close()


async def scenario(site, tmp_path, ldap, mail):
    outside = Outside(site.machines[0], certified(tmp_path / "web", "127.0.0.1"))

    async def is_welcomed(name, mails):
        async with site.client() as client:
            return name in {each.user_id for each in (await client.list_users()).users} and mail.accepted >= mails

    await asyncio.to_thread(configure, site, outside, tmp_path, ldap, mail)
    await until(lambda: is_welcomed("anna", 1), "the directory's user and her email")
    async with site.client() as client:
        await client.add_token("anna", TOKEN_TYPE_HOTP, secret=SECRET_BYTES)
    await outside.read_keys()
    await outside.add_passkey()
    await outside.all_sign_in()
    everything = await asyncio.to_thread(readable, site)
    key = (tmp_path / "web" / "key.pem").read_text().split("\n")[1]
    assert not [each for each in (outside.vpn, outside.wiki, READER_PASSWORD, key) if each.encode() in everything]

    ldap.change(person("ben"))
    await asyncio.to_thread(lose_everything_and_restore, site, tmp_path / "backup")
    mails = mail.accepted
    outside.counters = count(next(outside.counters) + SKIPPED)
    await outside.all_sign_in()
    ldap.change(person("carla"))
    await until(lambda: is_welcomed("ben", min(mails + 1, 3)), "the directory's new user")
    status = await asyncio.to_thread(site.command, "status")
    assert status.stdout.startswith("Healthy"), status.stderr
