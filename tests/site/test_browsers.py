"""One name and one port for browsers: the programs behind HAProxy, and where their certificate comes from."""

import json
import socket
import ssl
from datetime import UTC, datetime, timedelta

import httpx
import msgspec
import pytest
import structlog
from cryptography import x509

from agent.browser_certificates import Issued, issued_pem, report_of
from agent.children import Children
from agent.plans import plans_of
from agent.processes import Supervised
from agent.renewal import list_served_certificates
from agent.units import instance_of, unit_of
from frontends.site import services
from frontends.site.machine_options import MachineOptions
from tests.site.pebble import pebble
from tests.support.debian_packages import program
from tests.support.end_to_end.running import wait_for
from tests.support.radius.asking import free_udp_ports
from tests.support.services.certificates import Authority
from tests.support.site.documents import WHOLE, changed, delivery, needs, options_of, plans, refusal
from tests.support.site.machines import Machine, Site
from tests.support.site.web import (
    ACME,
    APP,
    BEHIND,
    HOST,
    TEMPORARY,
    behind_haproxy,
    until_issued,
    with_acme,
)
from tools.agent import CHILD_MODULE

pytestmark = pytest.mark.timeout(600)

CERTIFICATE = "secrets/watchword.web-certificate.managed"


def test_behind_haproxy_each_service_has_its_own_process_and_keys():
    found = behind_haproxy(delivery(WHOLE))
    pages = {name: found[name] for name in (*services.PAGES, "app")}
    assert all(each.services == (name,) and not each.listen for name, each in pages.items())
    keys = [options_of(each)["state_keys"][0] for each in pages.values()]
    assert len(set(keys)) == len(keys), "two services share a state key"
    with_key = [name for name, each in found.items() if "secrets/web-key.pem.managed" in each.files]
    assert with_key == ["ldap", "haproxy"]  # the LDAP proxy has no certificate of its own here
    assert found["haproxy"].listen == ("0.0.0.0:443", "0.0.0.0:8443")
    assert "192.168.0.0/16" in options_of(found["console"])["console"]["networks"], "the console answers everyone"


def test_haproxy_gets_the_accounts_thumbprint_and_not_its_key():
    haproxy = behind_haproxy(delivery(ACME))["haproxy"]
    assert "0.0.0.0:80" in haproxy.listen
    assert b"the-test-value" not in b"".join(haproxy.files.values())
    assert "watchword.web-acme" in needs(ACME)["secrets"]["portal"]
    assert "watchword.web-acme" not in needs(ACME)["secrets"]["app"]


def test_only_a_program_with_a_low_port_may_open_one():
    assert unit_of(plans(delivery(WHOLE))["web"]) == "watchword-lowport@web.service"
    assert unit_of(plans(delivery(WHOLE))["ldap"]) == "watchword-lowport@ldap.service"
    found = behind_haproxy(delivery(WHOLE))
    assert [unit_of(found[each]) for each in ("radius", "portal", "haproxy")] == [
        "watchword-service@radius.service",
        "watchword-service@portal.service",
        "watchword-haproxy.service",
    ]
    instances = {instance_of(f"directory-{each}") for each in ("a.b", "a-b", "a_b", "a" * 63, "a" * 64)}
    assert (len(instances), max(map(len, instances)), [each for each in instances if "." in each]) == (5, 23, [])


@pytest.mark.parametrize(
    ("changes", "said"),
    [
        ({"web.acme": {}}, "web.acme: there is also a certificate_file"),
        ({"app.address": f"https://{HOST}"}, "app.address: this is the address of [web]"),
        ({"web": {"address": "https://192.0.2.1", "acme": {}}}, "web.address: ACME needs a host name"),
        ({"web": {"address": f"https://{HOST}", "acme": {"directory": "http://ca.example"}}}, "web.acme.directory"),
        ({"web.address": f"https://{HOST}\nlisten x"}, "web.address"),
        ({"console.networks": ["intranet"]}, "console.networks"),
    ],
)
def test_a_wrong_option_is_named(changes, said):
    assert refusal(changed(changes)).startswith(said)


def test_a_temporary_certificate_is_the_same_on_all_machines():
    one, other = plans(delivery(TEMPORARY))["web"], behind_haproxy(delivery(TEMPORARY))["haproxy"]
    assert one.files[CERTIFICATE] == other.files[CERTIFICATE]
    another = plans(delivery(TEMPORARY, **{"watchword.web-certificate": b"another seed"}))["web"]
    assert another.files[CERTIFICATE] != one.files[CERTIFICATE]


def test_a_stored_certificate_is_used_only_if_it_fits():
    def stored(site, directory, key_of):
        pem, key = (behind_haproxy(delivery(each))["haproxy"].files[CERTIFICATE].decode() for each in (site, key_of))
        value = msgspec.json.encode(Issued(directory, key, pem))
        return list_served_certificates(delivery(ACME, ["portal"], **{"watchword.web-certificate": value}), BEHIND)[
            0
        ].chain

    elsewhere = changed({"web.address": "https://other.example.org"}, TEMPORARY)
    assert stored(TEMPORARY, "https://ca.example/dir", TEMPORARY)
    assert not stored(TEMPORARY, "https://staging.example/dir", TEMPORARY), "it is from another CA"
    assert not stored(elsewhere, "https://ca.example/dir", elsewhere), "it is for another name"
    assert not stored(TEMPORARY, "https://ca.example/dir", elsewhere), "it has another key"


def test_no_stored_value_ends_the_agent():
    """Any machine that serves the name may store it."""
    pem = behind_haproxy(delivery(TEMPORARY))["haproxy"].files[CERTIFICATE].decode()
    der = ssl.PEM_cert_to_DER_cert(pem.partition("-----END CERTIFICATE-----")[0] + "-----END CERTIFICATE-----")
    version_8 = ssl.DER_cert_to_PEM_cert(der.replace(b"\xa0\3\2\1\2", b"\xa0\3\2\1\7", 1))
    for value in (b'{"a":' + b"[" * 30_000, msgspec.json.encode(Issued("https://ca.example/dir", pem, version_8))):
        delivered = delivery(ACME, **{"watchword.web-certificate": value})
        assert b"BEGIN CERTIFICATE" in behind_haproxy(delivered)["haproxy"].files[CERTIFICATE]


@pytest.mark.parametrize(("days", "left", "is_soon"), [(365, 31, False), (365, 29, True), (8, 3, False), (8, -1, True)])
def test_a_certificate_is_reported_before_it_expires(days, left, is_soon):
    (served,) = list_served_certificates(delivery(WHOLE, ["portal"]), BEHIND)
    chain = Authority().leaf(valid_for=timedelta(days=days)).certificate_pem
    report = report_of(served.entrance, chain, datetime.now(UTC) + timedelta(days=days - left))
    assert (report.source, report.temporary, report.expires_soon) == ("file", False, is_soon)


def get(machine, path, root, host=HOST, source="127.0.0.1", **headers):
    """A request that verifies the certificate."""
    transport = httpx.HTTPTransport(verify=ssl.create_default_context(cadata=root), local_address=source)
    with httpx.Client(transport=transport, trust_env=False, timeout=60) as client:
        headers = {"host": host} | {name.replace("_", "-"): value for name, value in headers.items()}
        url = f"https://127.0.0.1:{machine.web_port}{path}"
        return client.get(url, headers=headers, extensions={"sni_hostname": host})


def plain(machine, path, host=HOST):
    return httpx.get(f"http://127.0.0.1:{machine.http_port}{path}", headers={"host": host}, trust_env=False)


def serial_at(machine):
    """0 while HAProxy restarts."""
    try:
        pem = ssl.get_server_certificate(("127.0.0.1", machine.web_port), timeout=10)
    except OSError:
        return 0
    return x509.load_pem_x509_certificate(pem.encode()).serial_number


@pytest.mark.long
def test_one_port_leads_to_each_service_with_a_certificate_from_acme(tmp_path):
    program("haproxy", "haproxy")
    with Site(tmp_path, haproxy=True) as site, pebble(tmp_path / "ca", site.machines[0].http_port) as ca:
        (machine,) = site.machines
        with socket.create_server(("127.0.0.1", machine.web_port)):
            refused = site.apply(f'[web]\naddress = "https://{HOST}"\n[portal]\n')
        assert f"port {machine.web_port}: can't listen" in refused.stderr
        with_acme(site, ca, f'[console]\nnetworks = ["127.0.0.2"]\n[app]\naddress = "https://{APP}"\n')
        until_issued(site, 2)
        assert site.command("status", "--check").returncode == 0

        assert get(machine, "/", ca.root).status_code == 200
        assert get(machine, "/manifest.json", ca.root).status_code == 404
        assert get(machine, "/manifest.json", ca.root, APP).status_code == 200
        assert get(machine, "/console/sign-in", ca.root, source="127.0.0.2").status_code == 200
        assert get(machine, "/console/sign-in", ca.root, APP, "127.0.0.2").status_code == 404
        assert get(machine, "/console/sign-in", ca.root).status_code == 403
        assert get(machine, "/console/sign-in", ca.root, x_forwarded_for="127.0.0.2").status_code == 403
        forwarded = get(machine, "/console/sign-in", ca.root, source="127.0.0.2", x_forwarded_for="198.51.100.1")
        assert forwarded.status_code == 403
        assert plain(machine, "/me?a=1").headers["location"] == f"https://{HOST}/me?a=1"
        assert plain(machine, "/", "other.example").status_code == 404
        assert "<" not in plain(machine, "/.well-known/acme-challenge/%3Cb>").text

        (console,) = (each for each in machine.programs() if "/console-" in each.cmdline()[-1])
        console.suspend()
        wait_for(lambda: "console does not answer" in get(machine, "/health", ca.root).text, "the check to fail")
        assert [get(machine, "/health", ca.root, each).status_code for each in (HOST, APP)] == [503, 200]
        console.resume()
        wait_for(lambda: get(machine, "/health", ca.root).is_success, "the check to succeed")

        with socket.create_connection(("127.0.0.1", machine.http_port), timeout=60) as slow:
            slow.sendall(b"GET / HTTP/1.1\r\n")
            assert b" 408 " in slow.recv(100)


@pytest.mark.long
def test_the_console_gets_its_own_name_and_certificate(tmp_path):
    program("haproxy", "haproxy")
    admin = f"admin.{HOST}"
    with Site(tmp_path, haproxy=True) as site, pebble(tmp_path / "ca", site.machines[0].http_port) as ca:
        (machine,) = site.machines
        with_acme(site, ca, "[console]\n", f'console_url = "https://{admin}"\n')
        until_issued(site, 2)
        assert get(machine, "/console/sign-in", ca.root, admin).status_code == 200
        assert get(machine, "/", ca.root, admin).headers["location"].startswith("/console")
        assert get(machine, "/console/sign-in", ca.root).status_code == 404
        assert get(machine, "/", ca.root).status_code == 200
        code = json.loads(site.command("machine", "code", "--without-node", "--services", "portal", "--json").stdout)
        site.run("machine", "revoke-code", code["id"])


@pytest.mark.long
def test_any_machine_answers_the_ca_and_one_at_a_time_renews(tmp_path):
    program("haproxy", "haproxy")
    with Site(tmp_path, haproxy=True) as site:
        first, second = site.machines[0], Machine(site.directory, "dmz-1", haproxy=True)
        site.machines.append(second)
        site.run("machine", "invite", second.name, "--services", "portal", "--out", second.agent_directory)
        second.start_agent()
        wait_for(lambda: second.name in site.listed(), "the agent to report")

        with pebble(tmp_path / "astray", first.port + 9) as ca:
            with_acme(site, ca)
            wait_for(lambda: "validation has failed" in site.command("status").stderr, "the cause in status")
            assert "has a temporary certificate" in site.command("status").stderr
            assert 0 != serial_at(first) == serial_at(second)

        with pebble(tmp_path / "ca", second.http_port, valid_s=60) as ca:
            with_acme(site, ca)
            until_issued(site)
            serial = serial_at(first)
            assert (serial_at(second), ca.issued()) == (serial, 1), "each machine has ordered its own"
            wait_for(lambda: serial_at(first) == serial_at(second) not in {0, serial}, "the renewal", 200)
            assert ca.issued() == 2
            assert get(first, "/", ca.root).status_code == 200
        wait_for(lambda: "is valid only until" in site.command("status", "--check").stdout, "the warning", 200)


async def test_haproxy_answers_the_challenge_of_an_order(tmp_path):
    """The short case, with neither a cluster nor pages."""
    program("haproxy", "haproxy")
    port, launcher, log = free_udp_ports(), Children(tmp_path, tmp_path, CHILD_MODULE), structlog.get_logger()
    machine = MachineOptions(haproxy=True, web_listen=(f"127.0.0.1:{port}",), http_listen=(f"127.0.0.1:{port + 1}",))
    with pebble(tmp_path / "ca", port + 1) as ca:
        acme = {"directory": ca.directory, "ca_file": "secret:pebble", "proxy": "none"}
        delivered = delivery(changed({"web.acme": acme}, TEMPORARY), ["portal"], pebble=ca.ca_file.read_bytes())
        haproxy = Supervised(plans_of(delivered, machine, tmp_path)[-1], launcher, log)
        try:
            assert await haproxy.start() == ""
            lines, problem = await Supervised(
                list_served_certificates(delivered, machine)[0].order, launcher, log
            ).run_job("acme", 200)
        finally:
            await haproxy.stop()
    assert problem == ""
    assert issued_pem(lines[-1], HOST, ca.directory)
