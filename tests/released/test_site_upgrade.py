"""A site of the last release is upgraded one process at a time, and restored. Sign-ins keep their results.

Each step of a sign-in goes to another machine, so RADIUS State, sealed pages and tokens pass between the releases.
"""

import asyncio
import json
import shutil
import ssl
from contextlib import asynccontextmanager, suppress
from dataclasses import dataclass
from itertools import cycle, permutations

import httpx
import jwt
import pytest

from cluster.state.core.commands import VERSION
from tests.released.releases import COMMAND_VERSIONS, PREVIOUS, missing, old_program
from tests.support.directory.servers import certified
from tests.support.end_to_end.running import COMMAND, WAIT_S, code, enrol, wait_for
from tests.support.oidc.flow import BACK, VERIFIER, action_of, answer_in, challenge, hidden
from tests.support.radius.asking import ACCEPT, CHALLENGE, STATE, Gateway, access_request, proven
from tests.support.site.machines import SKIPPED, Site
from watchword.v1.people_pb2 import Person, PersonChange

pytestmark = [pytest.mark.timeout(1200), pytest.mark.long, pytest.mark.timed]

HOST = "mfa.example.org"
SECRET = "the-secret-of-both-applications-in-this-test"
STATION = 31
SERVICES = 3  # on each machine
SITE = """
[organization]
name = "Example Ltd"

[web]
address = "https://{host}"
certificate_file = "secret:cert"
key = "secret:key"
posts_per_second = 1000

[backups]
directory = "{backups}"

[applications.vpn]
kind = "radius"
addresses = ["127.0.0.1"]
secret = "secret:vpn"
password = "ignored"
timeout_s = 30

[applications.wiki]
kind = "oidc"
redirect_uris = ["{back}"]
secret = "secret:wiki"
first_factor = "application"
"""
RULES = """
[[rules]]
name = "Suspended"
users = ["mary ann"]
action = "deny"

[[rules]]
name = "Temporary staff"
groups = ["field staff"]
action = "deny"

[[rules]]
name = "Kiosk"
applications = ["vpn"]
users = ["kiosk"]
action = "skip"
"""
DENIED = ("mary ann", "temp")
CHECKED = [f"checked-{number}" for number in range(8)]
BUSY = [f"busy-{number}" for number in range(120)]
READS = ("user list --prefix checked", "rules show", "rules explain temp --application vpn")


@dataclass
class User:
    name: str
    tls: ssl.SSLContext
    counter: int = 0

    async def at_the_vpn(self, machines, *, to_all=False):
        """`to_all`: each packet is retransmitted to every machine, as if the answers were lost."""

        async def ask(password, order, state=None):
            packet = access_request(self.name, password, secret=SECRET, state=state)
            packet[STATION] = [b"198.51.100.9[4500]"]
            data, ports, replies = packet.RequestPacket(), [each.port for each in order], []
            with Gateway() as gateway:
                for asked in zip(ports) if to_all else [ports]:
                    replies.append(proven(packet, await gateway.exchange(data, *asked)))
            assert len({each.code for each in replies}) == 1, f"{self.name}: a retransmission got another answer"
            return replies[0]

        first = await ask("ignored", machines)
        if first.code != CHALLENGE:
            return "exempt" if first.code == ACCEPT else "denied"
        second = await ask(code(self.counter), machines[::-1], first[STATE][0])
        self.counter += second.code == ACCEPT
        return "accepted" if second.code == ACCEPT else "rejected"

    async def at_the_wiki(self, machines):
        client = {"client_id": "wiki", "redirect_uri": BACK}
        asked = {"response_type": "code", "scope": "openid", "code_challenge_method": "S256"}
        asked |= {"login_hint": self.name, "code_challenge": challenge(), "nonce": str(self.counter)}
        page = await self._request(machines, "GET", "/oidc/authorize", params=client | asked)
        assert "Example Ltd" in page.text
        form = {"page": hidden(page), "code": code(self.counter)}
        back = await self._request(machines[::-1], "POST", action_of(page), data=form)
        if back.status_code != 303:
            assert hidden(back), "the page asks again"
            return "rejected"
        self.counter += 1
        grant = {"grant_type": "authorization_code", "code": answer_in(back)["code"], "code_verifier": VERIFIER}
        grant |= client | {"client_secret": SECRET}
        tokens = (await self._request(machines, "POST", "/oidc/token", data=grant)).json()
        assert jwt.decode(tokens["id_token"], options={"verify_signature": False})["sub"] == self.name
        bearer = {"authorization": f"Bearer {tokens['access_token']}"}
        claims = await self._request(machines[::-1], "GET", "/oidc/userinfo", headers=bearer)
        assert claims.json() == {"sub": self.name}
        return "accepted"

    async def _request(self, machines, method, path, **more):
        """As a load balancer does it: to the first machine that answers."""
        own = {"host": HOST, "origin": f"https://{HOST}", "sec-fetch-site": "same-origin"}
        async with httpx.AsyncClient(verify=self.tls, headers=own, trust_env=False, timeout=WAIT_S) as browser:
            for each in machines:
                with suppress(httpx.NetworkError, httpx.RemoteProtocolError):
                    return await browser.request(method, f"https://127.0.0.1:{each.web_port}{path}", **more)
        raise AssertionError("no machine answers")


@asynccontextmanager
async def signing_in(users, machines):
    """The users sign in again and again. No sign-in may fail."""
    results, ending = [], asyncio.Event()

    async def sign_in():
        while not ending.is_set():
            for order in permutations(machines):
                user = next(users)
                results.extend([await user.at_the_vpn(order), await user.at_the_wiki(order)])
                await asyncio.sleep(0.5)

    async with asyncio.TaskGroup() as group:
        group.create_task(sign_in())
        yield
        ending.set()
    assert set(results) == {"accepted"}, f"{len(results) - results.count('accepted')} of {len(results)} sign-ins failed"


async def check_results(users, machines, first_counter=0):
    for order in (machines, machines[::-1]):
        user = next(users)
        assert (await user.at_the_vpn(order, to_all=True), await user.at_the_wiki(order)) == ("accepted", "accepted")
        assert await User("kiosk", user.tls).at_the_vpn(order, to_all=True) == "exempt"
        for name in DENIED:
            user = User(name, user.tls, first_counter)
            assert (await user.at_the_vpn(order, to_all=True), await user.at_the_wiki(order)) == ("denied", "rejected")


def configure(site, folder):
    for name in ("cert", "key"):
        site.run("secret", "set", name, "--file", folder / "web" / f"{name}.pem")
    for name in ("vpn", "wiki"):
        site.run("secret", "set", name, stdin=f"{SECRET}\n")
    (folder / "backups").mkdir(mode=0o700)
    paste(site, folder, "")
    site.until_running(SERVICES * len(site.machines))


def paste(site, folder, comment):
    applied = site.apply(SITE.format(host=HOST, back=BACK, backups=folder / "backups") + comment)
    assert applied.returncode == 0, applied.stderr
    (folder / "rules.toml").write_text(RULES + comment)
    site.run("rules", "apply", folder / "rules.toml", "--yes")


async def add_users(site):
    async with site.client() as client:
        for name in ("kiosk", *DENIED, *CHECKED, *BUSY):
            await enrol(client, name)
        assert await client.put_people([PersonChange(user_id="temp", person=Person(group="field staff"))]) == [None]


def upgrade_node(site, machine):
    assert machine.node.end() == 0
    machine.node.close()
    machine.program = COMMAND
    machine.start_node()

    def all_serve():
        status = json.loads(site.command("status", "--json").stdout or "{}")
        return status.get("failure_tolerance") == 1 and all(each["serving"] for each in status["nodes"])

    wait_for(all_serve, "all nodes to serve")


def upgrade_agent(site, machine):
    assert machine.agent.end() == 0
    machine.agent.close()
    machine.program = COMMAND
    machine.start_agent()
    wait_for(lambda: site.listed()[machine.name]["release"] != PREVIOUS, "the new agent to report")
    site.until_running(SERVICES * len(site.machines))


def compare_commands(site, release):
    """The commands of both releases work with the present nodes, and the new ones keep all fields."""
    printed = []
    for site.program in (release, COMMAND):
        printed.append({each: site.run(*each.split()) for each in READS})
        assert {each["state"] for each in site.run("status")["services"]} == {"running"}
    assert missing(*printed) == []


def problems(site):
    """The names of the problems that fail a check, except that the site has a one-day certificate, and no kit."""
    found = json.loads(site.command("status", "--check", "--json").stdout)["problems"]
    expected = {"web_certificate_expiring", "backups_without_key"}
    return {each["name"] for each in found if each["severity"] != "notice"} - expected


def apply_what_is_shown(site):
    applied = site.apply(site.command("site", "show").stdout)
    assert applied.returncode == 0, applied.stderr


def restore(site, backup):
    site.stop()
    shutil.rmtree(site.directory)
    (machine,) = site.machines = site.machines[:1]
    machine.directory.mkdir(parents=True)
    options = ("--dir", machine.node_directory, "--kek", site.kek, "--name", machine.name, "--operator", "operator")
    site.profile = site.run("restore", "--only-this-source", backup, *options, "--address", machine.address)["profile"]
    machine.start_node()
    machine.start_agent()
    site.until_running(SERVICES)


async def upgrade(site, users, release, folder):
    """The first agent is upgraded before all nodes, and the last one after the version has risen."""
    first, second, third = site.machines

    async def step(change, *arguments):
        await asyncio.to_thread(change, site, *arguments)
        await check_results(users, site.machines)

    await step(compare_commands, release)
    assert not await asyncio.to_thread(problems, site)
    await step(upgrade_agent, first)
    await step(upgrade_node, first)
    site.program = release
    await step(paste, folder, "# changed with the release's commands, at an upgraded node\n")
    await step(compare_commands, release)
    await step(upgrade_node, second)
    await step(upgrade_agent, second)
    assert (await asyncio.to_thread(site.run, "status"))["command_version"] == COMMAND_VERSIONS[PREVIOUS]
    await step(upgrade_node, third)
    await asyncio.to_thread(wait_for, lambda: site.run("status")["command_version"] == VERSION, "the version to rise")
    await step(compare_commands, release)
    await step(apply_what_is_shown)
    await step(Site.run, "application", "add", "switch", "--radius", "192.0.2.1")
    await step(upgrade_agent, third)
    await asyncio.to_thread(wait_for, lambda: not problems(site), "a site without problems")


async def test_a_site_keeps_its_sign_ins_through_the_upgrade_and_a_restore(tmp_path):
    release = old_program(PREVIOUS, tmp_path / "program")
    tls = ssl.create_default_context(cafile=certified(tmp_path / "web", "127.0.0.1"))
    with Site(tmp_path, 3, program=release) as site:
        await add_users(site)  # the rules may name only users and groups that exist
        configure(site, tmp_path)
        site.run("backup", "create", tmp_path / "backup")
        checked = [User(name, tls) for name in CHECKED]
        async with signing_in(cycle(User(name, tls) for name in BUSY), site.machines):
            await upgrade(site, cycle(checked), release, tmp_path)

        restore(site, tmp_path / "backup")
        for user in checked:
            user.counter += SKIPPED  # the site's backup folder shows the codes that were used after the backup
        await check_results(cycle(checked), site.machines, SKIPPED)
