"""A trial beside a live site, with real nodes, agents, front ends and a directory, but without systemd."""

import asyncio
import json
import re
import shutil
import socket
import subprocess
from contextlib import ExitStack
from dataclasses import dataclass
from pathlib import Path

import httpx
import psutil
import pytest
from pyrad.packet import AccessAccept

from agent.machine.host import AGENT, NODE
from tests.support.directory.openldap import BASE, READER, READER_PASSWORD, Slapd
from tests.support.directory.servers import ldif
from tests.support.end_to_end.running import code, wait_for
from tests.support.radius.asking import STATE, Gateway, access_request
from tests.support.setup.fixtures import new_host
from tests.support.setup.gateway import add_bob, with_gateway
from tests.support.setup.hosts import FolderHost

__all__ = ["new_host"]
pytestmark = [pytest.mark.long, pytest.mark.timeout(600)]

PASSWORD, BOB = "Bobs-password-1", f"uid=bob,{BASE}"
TABLES = """
[directory]
servers = ["{url}"]
ca_file = "secret:directory-ca"
bind_name = "{reader}"
password = "secret:directory"
base = "{base}"

[syslog]
server = "127.0.0.1:{syslog}"
ca_file = "secret:syslog-ca"
"""


@dataclass
class Live:
    host: FolderHost
    kit: Path
    passphrase: str
    secret: str  # of the gateway
    share: Path
    directory: Slapd

    def rehearse(self, spare, *words):
        return spare.run("restore", "--kit", self.kit, self.share, "--trial", *words, stdin=self.passphrase)


def with_ldap_port(host):
    with (host.agent / "agent.toml").open("a") as file:
        file.write(f'ldap_listen = ["127.0.0.1:{host.radius_port + 1}"]\n')
    return host


def succeed(host, *words, **more):
    done = host.run(*words, **more)
    assert done.code == 0, done.stdout + done.stderr
    return done


@pytest.fixture
def live(new_host, tmp_path):
    (tmp_path / "ldap").mkdir()
    directory = Slapd(tmp_path / "ldap", ldif(BOB, "inetOrgPerson", uid="bob", cn="b", sn="b", userPassword=PASSWORD))
    with ExitStack() as stack:
        stack.callback(directory.process.close)
        syslog = stack.enter_context(socket.create_server(("127.0.0.1", 0))).getsockname()[1]
        host = with_ldap_port(new_host())
        made = host.set_up(with_gateway(tmp_path)).document
        add_bob(host)
        (tmp_path / "password").write_text(READER_PASSWORD)
        succeed(host, "secret", "set", "directory", "--file", tmp_path / "password")
        for name in ("directory-ca", "syslog-ca"):
            succeed(host, "secret", "set", name, "--file", directory.ca_file)
        site = re.sub(r'\npassword = "passcode"', "", succeed(host, "site", "show").stdout)
        site = site.replace('kind = "radius"', 'kind = "radius"\npassword = "ldap"')
        site += TABLES.format(url=directory.url, reader=READER, base=BASE, syslog=syslog)
        site += '[applications.git]\nkind = "ldap"\naddresses = ["127.0.0.1"]\nallow_plain = true\n'
        (tmp_path / "site.toml").write_text(site)
        succeed(host, "site", "apply", tmp_path / "site.toml", "--yes")
        host.systemctl("restart", NODE)  # a node that stops archives its last entries
        kit = shutil.copy(host.kit, tmp_path / "kit")
        yield Live(host, kit, made["passphrase"], made["gateway"]["secret"], tmp_path / "share", directory)


def signs_in(host, secret, counter, password=PASSWORD):
    async def ask():
        with Gateway() as gateway:
            asked = await gateway.ask(access_request("bob", password, secret=secret), host.radius_port)
            if STATE not in asked:
                return False
            answer = access_request("bob", code(counter), secret=secret, state=asked[STATE][0])
            return (await gateway.ask(answer, host.radius_port)).code == AccessAccept

    return asyncio.run(ask())


def through_proxy(host, program, counter, *words):
    bind = ("-x", "-H", f"ldap://127.0.0.1:{host.radius_port + 1}", "-D", BOB, "-w", PASSWORD + code(counter))
    return subprocess.run([program, *bind, *words], capture_output=True, text=True, check=False)


def test_a_trial_signs_users_in_and_leads_nowhere(live, new_host, tmp_path):
    spare = with_ldap_port(new_host("spare"))

    document = live.rehearse(spare, "--allow", "192.0.2.7", "--json").document

    record = document["trial"]
    assert (record["ok"], record["counts"]) == (True, {"users": 2, "tokens": 1, "applications": 2})
    checks = {each["name"]: each for each in record["checks"]}
    assert checks[f"directory {live.directory.url}"]["state"] == checks["service radius"]["state"] == "ok"
    assert checks["other services"]["detail"] == "a rehearsal does not run backups, syslog"
    assert sorted(document["services"]) == ["console", "ldap", "portal", "radius"]
    assert (spare.etc / "kek.key").read_bytes() != (live.host.etc / "kek.key").read_bytes()

    assert not signs_in(spare, live.secret, 22, "wrong")
    assert signs_in(spare, live.secret, 22)
    assert signs_in(live.host, live.secret, 0)
    assert through_proxy(spare, "ldapwhoami", 23).stdout == f"dn:{BOB}\n"
    assert "is a rehearsal" in through_proxy(spare, "ldappasswd", 24, "-a", PASSWORD, "-s", "Another-password-2").stdout
    for host, has_notice in ((spare, True), (live.host, False)):
        for path in ("/", "/console", "/missing"):
            url, headers = f"http://127.0.0.1:{host.port + 5}{path}", {"host": "mfa.example.org"}
            page = httpx.get(url, headers=headers, trust_env=False, follow_redirects=True).text
            assert ("<main" in page, "This is a recovery rehearsal." in page) == (True, has_notice), path

    (tmp_path / "again.toml").write_text(succeed(spare, "site", "show").stdout + "\n# changed\n")
    succeed(spare, "site", "apply", tmp_path / "again.toml", "--yes")
    for unit in (NODE, AGENT):
        spare.systemctl("restart", unit)
    wait_for(lambda: spare.run("status", "--check").code == 0, f"a quiet status: {spare.run('status').stderr}")
    assert spare.run("status").stdout.startswith("REHEARSAL since ")
    assert "REHEARSAL" in spare.run("status", "--check").stdout
    assert spare.run("status", "--json").document["trial"] == {"began": record["began"], "networks": ["192.0.2.7/32"]}
    assert live.host.run("status", "--json").document["trial"] is None
    assert not (spare.node / "site-backups.toml").exists()
    node = psutil.Process(spare.processes[NODE].process.pid)
    assert {each.laddr.ip.removeprefix("::ffff:") for each in node.net_connections()} == {"127.0.0.1"}

    files = sorted(live.share.glob("*.backup"))
    for words in (
        ("machine", "code"),
        ("node", "invite"),
        ("backup", "create", live.share),
        ("kit", "create"),
        ("kit", "verify", live.kit),
        ("setup", "mail"),
        ("alerts", "test"),
        ("failover", "--yes"),
        ("rejoin", "127.0.0.1", "code"),
        ("join", "127.0.0.1", "code"),
        ("restore", "--kit", live.kit, live.share),
    ):
        refused = spare.run(*words, "--json", stdin=live.passphrase)
        assert (refused.code, json.loads(refused.stdout or refused.stderr)["error"]) == (1, "TRIAL"), words
    assert sorted(live.share.glob("*.backup")) == files

    spare.stop()
    for words in (
        ("failover", "--dir", spare.node, "--yes"),
        ("restore", spare.node, "--dir", tmp_path / "spare-2", "--name", "spare", "--kek", spare.etc / "kek.key"),
        (
            "restore",
            spare.node / "mfa.data",
            "--dir",
            tmp_path / "spare-2",
            "--name",
            "spare",
            "--kek",
            spare.etc / "kek.key",
        ),
    ):
        assert "this is the data of a rehearsal" in spare.run(*words).stderr, words
    spare.config.write_text(spare.config.read_text() + 'listen = "0.0.0.0"\n')
    assert "only on loopback" in spare.run("serve", "--config", spare.config).stderr

    with (spare.etc / "kek.key").open("rb") as key:
        assert spare.run("leave", typed=["y"]).code == 0
        assert set(key.read()) == {0}
    left = {each.name for each in spare.root.rglob("*") if each.is_file()}
    assert (left, spare.is_trial, spare.is_member) == ({"agent.toml", "lock"}, False, False)


def test_an_interrupted_trial_starts_over_and_a_failed_check_is_recorded(live, new_host):
    spare = with_ldap_port(new_host("spare"))
    spare.etc.mkdir(parents=True)
    (spare.etc / "kek.key").write_text("of a cluster that this machine has left")
    spare.failing.add(AGENT)
    assert live.rehearse(spare).code == 130
    spare.failing.clear()
    assert "runs a rehearsal" in spare.run("restore", "--kit", live.kit, live.share, stdin=live.passphrase).stderr
    live.directory.process.close()

    done = live.rehearse(spare)

    assert (done.code, done.stdout.partition(":")[0]) == (1, "Rehearsal FAILED"), done.stderr
    assert f"Failed:\n  directory {live.directory.url}: " in done.stdout
    assert spare.run("leave", "--yes").code == 0
    assert [each.read_text() for each in spare.etc.iterdir()] == ["of a cluster that this machine has left"]
