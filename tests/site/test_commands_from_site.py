"""Everyday checks take their options and secrets from the site file, through this machine's agent."""

import asyncio
import io
import json
from contextlib import closing
from functools import partial

import pytest

from agent import plans
from agent.directory import profile_path
from agent.enrollment import enroll
from agent.machine import host as hosts
from cluster.state.rules import revisions
from frontends.entra import checks, graph
from frontends.entra.service import DISCOVERY
from frontends.site.machine_options import MachineOptions
from tests.support.directory import openldap
from tests.support.directory.examples import GROUPS, PEOPLE, entry
from tests.support.directory.servers import ldif
from tests.support.mail.relay import relay  # noqa: F401 - a fixture
from tests.support.rules.organization import organization
from tests.support.services.certificates import Authority
from tests.support.setup.hosts import FolderHost
from tests.support.web.entra import CLIENT, TENANT
from tests.support.web.graph import SECRET, Graph
from tools.main import run
from tools.site import changes
from tools.web import entra_bindings
from watchword.internal_client import InternalClient
from watchword.profile import load_profile

ENTRIES = [
    *(ldif(each, "organizationalUnit") for each in (PEOPLE, GROUPS)),
    *map(entry, ("anna", "berta")),
    entry("carl", employeeType="guest"),
    entry("dora", objectClass="extensibleObject", nsAccountLock="TRUE"),
    ldif(f"uid=emil,{openldap.BASE}", "inetOrgPerson", uid="emil", cn="emil", sn="emil"),
    ldif(f"cn=vpn,{GROUPS}", "posixGroup", gidNumber="1", memberUid=["anna", "carl", "dora", "emil"]),
]


def directory(table, url):
    return f"""
[{table}]
kind = "ldap"
servers = ["{url}"]
ca_file = "secret:ca"
bind_name = "{openldap.READER}"
password = "secret:bind"
[[{table}.items]]
name = "VPN"
base = "{PEOPLE}"
filter = "(!employeeType=guest)"
groups = ["vpn"]
"""


@pytest.fixture
async def org(tmp_path, monkeypatch):
    """A cluster with one enrolled machine, whose agent need not run."""
    host = FolderHost.new(tmp_path / "vpn-1")
    monkeypatch.setattr(hosts, "this_host", lambda: host)
    async with organization(tmp_path) as org:
        await enroll(org.operator, "vpn-1", host.agent, (org.server.address,))
        yield org


@pytest.fixture
async def slapd(org, tmp_path):
    with closing(await asyncio.to_thread(openldap.Slapd, tmp_path, "".join(ENTRIES))) as slapd:
        await changes.store_secret(org.operator, "bind", openldap.READER_PASSWORD.encode())
        await changes.store_secret(org.operator, "ca", slapd.ca_file.read_bytes())
        yield slapd


async def test_directory_commands_need_no_file(org, slapd, capsys):
    async def result(*words, code=0):
        assert await org.command("directory", *words, "--json") == code, capsys.readouterr()
        return json.loads(capsys.readouterr().out)

    await changes.activate(org.operator, directory("directories.east", slapd.url), 0)
    assert (await result("check"))["server"] == slapd.url
    assert len((await result("groups", "vp", "--directory", "east"))["groups"]) == 1
    assert (await result("why", "anna", code=1))["accounts"][0]["next"] == "add"
    assert (await result("plan"))["changes"] == (await result("sync"))["changes"] != []
    assert (await result("why", "CORP\\Anna"))["accounts"][0]["in_cluster"] == "enabled"
    for name, words in {
        "berta": "none of its groups",
        "carl": "does not match its filter",
        "dora": "disabled or expired",
        "emil": "outside its base",
        "*": "no user with this name",
    }.items():
        assert await org.command("directory", "why", name) == 1
        assert words in capsys.readouterr().out
    assert await org.command("directory", "sync", "--directory", "west") == 2
    assert "one of: east" in capsys.readouterr().err


async def test_sync_waits_for_a_running_synchronization(org, slapd, capsys, monkeypatch):
    await changes.activate(org.operator, directory("directory", slapd.url), 0)
    connector = org.role("connector")
    epoch = (await connector.acquire_lease("directory", 60)).epoch
    with monkeypatch.context() as patch:
        patch.setattr("tools.users.directory.WAIT_S", 0)
        assert await org.command("directory", "sync") == 1
    assert "its run has ended" in capsys.readouterr().err
    syncing = asyncio.create_task(org.command("directory", "sync"))
    while "Waiting" not in capsys.readouterr().err:
        assert not syncing.done(), "it has not waited"
        await asyncio.sleep(0.05)
    await connector.release_lease("directory", epoch)
    assert await syncing == 0


async def test_mail_and_entra_commands_need_no_file(org, relay, capsys, monkeypatch):  # noqa: F811
    async def no_checks(*_):  # they would connect to Microsoft
        return []

    monkeypatch.setattr(checks, "check_all", no_checks)
    assert await org.command("mail", "preview") == 2
    assert "does not run the service mail" in capsys.readouterr().err
    site = f"""
organization.name = "Example Ltd"
web.address = "https://mfa.example.org"
applications.entra = {{kind = "entra", tenant_id = "{TENANT}", client_id = "{CLIENT}"}}
[mail]
sender = "mfa@example.org"
server = {{host = "127.0.0.1", port = {relay[0].partition(":")[2]}, tls = "none", user = "mfa", password = "secret:m"}}
"""
    await changes.store_secret(org.operator, "m", b"mail-password")
    await changes.activate(org.operator, site, 0)
    assert await org.command("mail", "preview") == 0
    assert "Example Ltd" in capsys.readouterr().out
    await org.command("mail", "test", "anna@example.org")
    assert relay[1] == [b"\0mfa\0mail-password"]
    assert await org.command("web", "entra") == 0
    assert "https://mfa.example.org/entra" in capsys.readouterr().out

    foreign = org.profile("auditor")
    foreign.with_suffix(".ca").write_bytes(Authority().certificate_pem)
    code = await asyncio.to_thread(run, ["mail", "preview", "--profile", str(foreign)])
    assert code == 2, "the agent of another cluster was used"


async def test_entra_accounts_are_bound_in_the_sites_secret(org, capsys, monkeypatch):
    async def bind(user):
        await org.operator.add_user(user)
        microsoft = Graph(f"https://mfa.example.org{DISCOVERY}", accounts={user: ""})
        monkeypatch.setattr(graph, "connect_to_graph", partial(graph.connect_to_graph, transport=microsoft.transport()))
        monkeypatch.setattr("sys.stdin", io.StringIO(f"{SECRET}\n"))
        return await org.command("web", "entra", "people", "--application", "an id", "--bind")

    async def taken(*_):  # no agent runs
        pass

    monkeypatch.setattr(changes, "wait_until_applied", taken)
    site = f"""
web.address = "https://mfa.example.org"
[applications.entra]
kind = "entra"
tenant_id = "{TENANT}"
client_id = "{CLIENT}"
"""
    option = f'people_file = "secret:{entra_bindings.NEW_SECRET}"'
    await changes.activate(org.operator, site, 0)
    assert await bind("ida@example.org") == 0
    assert option in capsys.readouterr().err
    assert await bind("jan@example.org") == 1, "a secret with unknown contents was replaced"
    await changes.activate(org.operator, site + option, 1)
    assert await bind("kim@example.org") == 0
    async with InternalClient(load_profile(profile_path(hosts.this_host().agent))) as agent:
        delivered = str(plans.plans_of(await agent.deliver_site(), MachineOptions(), hosts.this_host().agent)[0].files)
    assert [name for name in ("ida", "jan", "kim") if f"{TENANT},id-{name}@" in delivered] == ["ida", "kim"]


async def test_new_rules_do_not_wait_for_a_removed_directory(org, slapd):
    east, west = (directory(f"directories.{name}", slapd.url) for name in ("east", "west"))
    await changes.activate(org.operator, east + west, 0)
    for name in ("east", "west"):
        assert await org.command("directory", "sync", "--directory", name) == 0
    by_hand = org.role("connector")
    await by_hand.report_groups("by-hand", (await by_hand.acquire_lease("by-hand", 60)).epoch, [])

    await changes.activate(org.operator, east, 1)

    awaited = revisions.directories(org.node.state, org.node.now_ms)
    assert awaited.keys() == {"directory-east", "by-hand"}, "rules wait for the wrong directories"
    assert await org.operator.get_connector("directory-west") is None
