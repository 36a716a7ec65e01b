"""The demo is an ordinary, quiet site, and every kind of application accepts its passwords."""

import asyncio
import json
import os
import re
import ssl
from contextlib import closing, contextmanager

import pyotp
import pytest

from connectors.ldap import LdapError, Scope, connect_to_directory
from demo.directory.entries import BASE, PASSWORD, SERVICE_ACCOUNT
from demo.tour import gateway
from tests.support.end_to_end.running import SECRET, Cluster, Process, code, wait_for
from tests.support.web.browsers import SyncBrowser
from tools.nodes.development_layout import layout_of
from watchword.v1.administration_pb2 import TOKEN_TYPE_HOTP, AddTokenRequest

pytestmark = [pytest.mark.long, pytest.mark.timeout(600)]
DEMO = ("--web", "--phones")


@pytest.fixture(scope="module")
def demo(tmp_path_factory):
    with closing(Cluster.start(tmp_path_factory.mktemp("site") / "cluster", *DEMO)) as cluster:
        yield cluster


def run(cluster, *words):
    with closing(Process(*words, "--profile", str(cluster.directory / "client.toml"))) as process:
        process.wait()
        return process.output


def answer(cluster, *words):
    return json.loads(run(cluster, *words, "--json"))


def wait_until_quiet(cluster):
    def is_quiet():
        status = run(cluster, "status")
        return "LAST BACKUP" in status and not re.search(r"\tnone|^(critical|warning|notice)", status, re.MULTILINE)

    wait_for(is_quiet, "a backup, and no problem")


async def give_token(cluster, user):
    async with cluster.client(timeout_s=30) as client:
        await client.put_tokens(
            [AddTokenRequest(user_id=user, type=TOKEN_TYPE_HOTP, secret=pyotp.HOTP(SECRET).byte_secret())]
        )


@contextmanager
def browser_of(cluster):
    url = f"http://{layout_of(cluster.directory).demo}"
    tls = ssl.create_default_context(cafile=cluster.directory / "ca.pem")
    with SyncBrowser(
        base_url=url, headers={"origin": url}, verify=tls, timeout=60, follow_redirects=True, trust_env=False
    ) as browser:
        yield browser


def submit(browser, page, **typed):
    sealed = dict(re.findall(r'name="(first|page|step)" value="([^"]*)"', page.text))
    origin, service = f"https://localhost:{page.url.port}", page.url.path.split("/")[1]
    return browser.post(f"{origin}/{service}/answer", data=sealed | typed, headers={"origin": origin})


async def start_over_and_sign_in(cluster):
    with browser_of(cluster) as browser:
        for step in ("/reset", "/invite"):
            browser.post(step).raise_for_status()
        await give_token(cluster, "alex")
        prompt = submit(browser, browser.post("/application"), user="alex", password=PASSWORD)
        assert "Alex Morgan" in submit(browser, prompt, code=code(0)).raise_for_status().text


def test_it_is_synchronized_and_quiet(demo):
    assert "254 users; 14 of 14 changes" in run(demo, "directory", "status"), "the sample users need no change"
    assert "cn=Accounting" in run(demo, "directory", "groups")
    wait_until_quiet(demo)


def test_alerts_reach_the_mailbox(demo):
    def has_alert():
        return any("To: operator@example.org" in each.read_text() for each in demo.directory.glob("mail/box/*.eml"))

    assert not has_alert()
    assert "accepted" in run(demo, "alerts", "test")
    wait_for(has_alert, "the alert")


async def test_openid_connect(demo):
    await start_over_and_sign_in(demo)


async def test_saml(demo):
    await give_token(demo, "karla")
    added = answer(demo, "application", "add", "crm", "--saml", "urn:crm", "--acs-url", "https://localhost/acs")
    with browser_of(demo) as browser:
        refused = submit(browser, browser.get(added["start_url"]), user="karla", password="wrong")
        assert "incorrect" in refused.text
        prompt = submit(browser, refused, user="karla", password=PASSWORD)
        assert "SAMLResponse" in submit(browser, prompt, code=code(0)).text


async def test_radius(demo):
    await give_token(demo, "lena")
    secret = answer(demo, "application", "add", "vpn", "--radius", "127.0.0.1")["secret"]
    port, _ = layout_of(demo.directory).radius_ports
    assert not await gateway.is_accepted(port, secret, "lena", "wrong", code(0))
    assert await gateway.is_accepted(port, secret, "lena", PASSWORD, code(0))


async def test_ldap(demo):
    await give_token(demo, "ben.chen")
    added = answer(demo, "application", "add", "wiki", "--ldap", "127.0.0.1", "--service-account", SERVICE_ACCOUNT)
    url, ca_file = f"ldaps://{added['servers'][0]}", demo.directory / "ca.pem"
    async with connect_to_directory(url, ca_file=ca_file, allow_plain=False, timeout_s=60) as session:
        await session.bind(SERVICE_ACCOUNT, PASSWORD)
        (found,) = await session.search(BASE, Scope.SUBTREE, "(uid=ben.chen)", ["cn"])
        await session.bind(found.name, f"{PASSWORD},{code(0)}")
        with pytest.raises(LdapError, match="INVALID_CREDENTIALS"):
            await session.bind(found.name, f"wrong,{code(1)}")


async def test_an_older_cluster_keeps_its_users_and_gets_passwords_backups_and_drills(tmp_path):
    with closing(Cluster.start(tmp_path / "cluster", "--web")) as cluster:
        run(cluster, "user", "set", "karla", "--phone", "+493023125001")
        assert "[directory]" not in run(cluster, "site", "show")
    os.utime(cluster.directory / "ca.pem", (0, 0))  # the demo takes this for the cluster's age
    with closing(Cluster.start(cluster.directory, *DEMO)) as cluster:
        await start_over_and_sign_in(cluster)
        assert "+493023125001" in run(cluster, "user", "show", "karla", "--json")
        log = cluster.directory / "company" / "log"
        wait_for(lambda: "Drill passed" in log.read_text(), "the drill")
        wait_until_quiet(cluster)


def test_the_suggested_command_signs_in(demo):
    with browser_of(demo) as browser:
        options = re.search(r"verify alice(.*)", browser.get("/").text)[1].split()
    run(demo, "user", "add", "alice")
    asyncio.run(give_token(demo, "alice"))
    assert "ACCEPT" in run(demo, "verify", "alice", code(0), *options)
