"""`site import` gives each program the options, secrets and keys that its hand-written file gave it."""

import json
import re
from collections.abc import Callable
from pathlib import Path

import pytest

from frontends.site import services
from frontends.site.reading import SiteError
from tests.support.end_to_end.fixtures import start
from tests.support.end_to_end.running import Cluster, Process, code, enrol
from tests.support.radius import manual
from tests.support.radius.asking import ACCEPT, Gateway, access_request, free_udp_ports, proven
from tests.support.site.hand_written import (
    ACCOUNT,
    LDAP,
    WEB,
    effective,
    example,
    imported,
    managed,
    signing_key,
    write,
)
from tools.site.hand_written import read_source

__all__ = ["start"]
PROFILE = 'profile = "client.toml"\n'
RADIUS = manual.blocks()["least"]
WITH_PASSWORDS = RADIUS.replace('password = "passcode"', 'password = "ldap"')
SEVERAL = """
[[ldap]]
servers = ["ldaps://dc-1.corp.example"]
bind_name = "watchword@corp.example"
password = "file:ldap.secret"
base = "DC=corp,DC=example"

[[ldap]]
domains = ["lab.example", "LAB"]
servers = ["ldaps://ldap.lab.example"]
bind_as = "uid={user},ou=people,dc=lab,dc=example"
base = "dc=lab,dc=example"
name_attribute = "uid"
"""
PUSH = PROFILE + 'contact = "mailto:it@example.org"\n'
PROXY = 'proxy = "http://proxy.example.org:3128"\n'


ENTRA = example("entra").partition("\n\n")[2]
SYNC = example("active-directory")
OIDC = example("web-oidc")
MAIL = re.sub(r"contact = .*", 'contact = "Helpdesk, extension 1234"', example("mail"))
NETWORKS = '[console]\nnetworks = ["192.0.2.0/24"]\n'
APP = WEB.replace("mfa.", "app.").replace('certificate_file = "tls.pem"\nkey = "file:tls.key"\n', "") + "[app]\n"


INSTALLATIONS = {
    "least": {"radius": RADIUS},
    "complete": {"radius": manual.blocks()["complete"], "directory": SYNC},
    "several directories": {"radius": WITH_PASSWORDS + SEVERAL},
    "bind_as": {
        "directory": example("ldap"),
        "web": WEB + example("web-console").replace("[console]\n", NETWORKS) + "[portal]\n",
    },
    "pages": {
        "web": WEB + ENTRA + PROXY + OIDC + example("web-plugins"),
        "app": APP,
        "push": PUSH,
    },
    "connectors": {
        "web": WEB + "[portal]\n",
        "mail": MAIL.partition("[enrolment]")[0],
        "texts": example("texts"),
        "calls": example("voice"),
        "syslog": PROFILE + 'server = "siem.example.org"\ncertificate = "siem.pem"\nkey = "siem.key"\n',
        "directory": 'lease = "hr"\n' + SYNC,
    },
}


@pytest.mark.parametrize("name", INSTALLATIONS)
def test_the_programs_of_the_manual_get_the_same_options(name: str, tmp_path: Path) -> None:
    files = INSTALLATIONS[name]
    result = imported(tmp_path, "", (), **files)
    paths = {name: tmp_path / f"{name}.toml" for name in files}
    before = {name: effective(path, read_source(path, tmp_path).command) for name, path in paths.items()}
    after = managed(result, tmp_path)
    for each in (before, after):
        each.get("radius", {}).pop("bind_names", None)  # the site adds the accounts of its directories
    assert after == before
    assert "the contents of" not in result.text


def test_directory_organization_and_proxy_are_written_once(tmp_path: Path) -> None:
    result = imported(
        tmp_path,
        radius=f"{WITH_PASSWORDS}[ldap]\n{LDAP}{ACCOUNT}",
        web=f"{WEB}{ENTRA}{PROXY}[portal.ldap]\n{LDAP}{ACCOUNT}",
        directory=SYNC,
        mail=MAIL,
        push=PUSH + PROXY,
        standby=PUSH + PROXY,
    )
    assert [result.text.count(each) for each in ("dc1.", "Example Ltd", "proxy.example.org")] == [1, 1, 1]
    programs = managed(result, tmp_path)
    assert programs["radius"] == effective(tmp_path / "radius.toml", "radius")
    assert programs["web"] == effective(tmp_path / "web.toml", "web")
    assert result.agent_lines[str(tmp_path / "radius.toml")] == ['radius_listen = ["0.0.0.0:1812"]']


def test_names_stay_the_same_outside_and_the_older_key_is_the_previous_one(tmp_path: Path) -> None:
    oidc = OIDC.replace('id = "wiki"', 'id = "VPN"').replace('oidc.pem"]', 'oidc.pem", "file:old.pem"]')
    radius = RADIUS.replace('"vpn"', '"VPN"')
    result = imported(tmp_path, radius=radius, second=radius.replace("0.0.0.0", "192.0.2.6"), web=WEB + oidc)
    programs = managed(result, tmp_path)
    assert [each["application"] for each in programs["radius"]["clients"]] == ["VPN"]
    assert [each["id"] for each in programs["web"]["oidc"]["clients"]] == ["VPN"]
    assert [each.data for each in result.secrets["watchword.oidc-key"]] == [signing_key(90), signing_key(9)]


def test_templates_and_included_dictionaries_are_copied(tmp_path: Path) -> None:
    (tmp_path / "own" / "de").mkdir(parents=True)
    (tmp_path / "own" / "de" / "welcome.txt").write_text("Hallo")
    (tmp_path / "all").write_text("$INCLUDE dictionary.example\n")
    result = imported(tmp_path, mail='templates = "own"\n' + MAIL, radius='dictionaries = ["all"]\n' + RADIUS)
    programs = managed(result, tmp_path)
    assert (tmp_path / "run/mail" / programs["mail"]["templates"] / "de/welcome.txt").read_text() == "Hallo"
    assert programs["radius"] == effective(tmp_path / "radius.toml", "radius")


PRESENT = '# Ours\n[applications.gate]\nkind = "radius"\naddresses = ["192.0.2.99"]\nsecret = "secret:vpn"\n'
WIKI = '[web]\naddress = "https://mfa.example.org"\n[applications.a]\nkind = "oidc"\nredirect_uris = ["https://a/"]\n'


def test_the_present_site_keeps_its_text_secrets_and_keys(tmp_path: Path) -> None:
    result = imported(tmp_path, PRESENT, ("vpn", services.RADIUS_STATE), radius=RADIUS)
    assert result.text.startswith(PRESENT)
    assert list(result.secrets) == ["vpn-2"]


@pytest.mark.parametrize(
    ("present", "files", "words"),
    [
        ("", {"a": WEB + "[portal]", "b": WEB.replace("mfa.", "x.") + "[console]"}, r"b.toml: base differs from .*a.t"),
        ("", {"a": WEB + "[portal]", "b": MAIL.replace("Ltd", "Inc")}, "b.toml: organisation differs"),
        ("", {"a": RADIUS, "b": RADIUS.replace("vpn.secret", "other")}, "b.toml: secret of vpn differs"),
        ("", {"a": RADIUS, "b": RADIUS + '[domains]\nCORP = ""'}, "b.toml: domains differs"),
        ("", {"a": SYNC, "b": SYNC.replace("VPN users", "All")}, "b.toml: items .* differs"),
        (
            "",
            {"a": f"{RADIUS}[ldap]\n{LDAP}{ACCOUNT}", "b": WEB + example("web-console")},
            "b.toml: console.ldap.servers differs",
        ),
        (PRESENT, {"a": RADIUS + '[domains]\nCORP = ""'}, "a.toml: domains differs from the present site"),
        (PRESENT, {"a": RADIUS.replace('"vpn"', '"gate"')}, "a.toml: the site has an application gate"),
        (PRESENT, {"a": RADIUS.replace("2.10", "2.99")}, "a.toml, .*vpn.addresses: 192.0.2.99/32 is taken"),
        (WIKI, {"a": WEB + OIDC}, "a.toml: oidc.signing_keys: the site signs with another key"),
        ("", {"a": PROFILE}, "a.toml: this is not the config"),
        ("", {"a": RADIUS + "colour = 1"}, "a.toml.*colour"),
        ("", {"a": 'templates = "missing"\n' + MAIL}, "a.toml: templates: .*missing can't be read"),
    ],
    ids=lambda each: each[:30] if isinstance(each, str) else "",
)
def test_a_refusal_names_the_file_and_option(present: str, files: dict[str, str], words: str, tmp_path: Path) -> None:
    with pytest.raises(SiteError, match=words):
        imported(tmp_path, present, ("vpn",), **files)


@pytest.mark.long
@pytest.mark.timeout(240)
async def test_a_gateway_signs_in_with_its_old_secret(start: Callable[..., Cluster], tmp_path: Path) -> None:
    cluster, port = start("--nodes", "1"), free_udp_ports()
    radius = RADIUS.replace("0.0.0.0:1812", f"127.0.0.1:{port}").replace("192.0.2.10", "127.0.0.1")
    (file,) = write(tmp_path, {"radius": radius})

    def run(*arguments: str) -> tuple[int, str]:
        profile = str(cluster.directory / "client.toml")
        cluster.further.append(process := Process(*arguments, "--profile", profile))
        return process.wait(120), process.output

    status, output = run("site", "import", str(file), "--dry-run", "--json")
    assert status == 0, output
    (tmp_path / "agent").mkdir()
    (tmp_path / "agent" / "agent.toml").write_text("\n".join(json.loads(output)["agent"][str(file)]))
    agent = Process("agent", "--dir", str(tmp_path / "agent"), "--node", str(cluster.node(1) / "watchword.toml"))
    cluster.further.append(agent)
    status, output = run("site", "import", str(file))
    assert (status, "add --yes" in output, "the contents of" in output) == (2, True, False), output
    async with cluster.client() as client:
        assert b"vpn" not in (await client.get_site()).file
        assert "vpn" not in {each.name for each in await client.list_secrets()}
        await client.set_secret(services.RADIUS_STATE, b"of a RADIUS service that was removed", 0)
        await enrol(client, "alice")
    status, output = run("site", "import", str(file), "--yes")
    assert status == 0, output
    request = access_request("alice", code(0), secret="the contents of vpn.secret")
    with Gateway() as gateway:
        assert proven(request, await gateway.exchange(request.RequestPacket(), port)).code == ACCEPT
    assert agent.end() == 0
