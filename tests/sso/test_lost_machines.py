"""One unchanged service provider, while the site loses a machine, is restored elsewhere, and changes its key."""

import shutil
import signal
from contextlib import closing, contextmanager, suppress
from itertools import count
from urllib.parse import urlsplit

import httpx
import pytest

from tests.sso.service_providers import mellon, mellon_at
from tests.support.debian_packages import program
from tests.support.end_to_end.running import Process, free_ports, wait_for
from tests.support.site.machines import SKIPPED, Machine
from tests.support.sso.organization import EMAIL, FULL_NAME, GROUP, USER, running

pytestmark = [pytest.mark.long, pytest.mark.timeout(900)]

SHOWN = f"{USER}|{FULL_NAME}|{EMAIL}|{GROUP}"
BALANCER = """
defaults
    timeout connect 5s
    timeout client 300s
    timeout server 300s
    retries 30
    option redispatch 1
listen pages
    bind 127.0.0.1:{port}
    balance first
    default-server maxconn 100 check inter 200ms fall 1 rise 1
"""


@contextmanager
def balancer(file, machines):
    """It sends all connections to the first machine that answers."""
    port = free_ports()
    servers = "".join(f"    server {each.name} 127.0.0.1:{each.web_port}\n" for each in machines)
    file.write_text(BALANCER.format(port=port) + servers)
    with closing(Process("-db", "-f", str(file), program=(program("haproxy", "haproxy"),))):
        yield port


def kill_the_leader_and_the_first_web_service(organization):
    first = organization.site.machines[0]
    assert ["saml_request" in each.agent.output for each in organization.site.machines] == [True, False, False]
    (leader,) = (each["id"] for each in organization.site.run("status")["nodes"] if each["role"] == "leader")
    programs = first.programs()
    first.agent.process.send_signal(signal.SIGSTOP)  # it would start its programs again
    for each in programs:
        each.kill()
    first.agent.end(signal.SIGKILL)
    next(each for each in organization.site.machines if each.name == leader).node.end(signal.SIGKILL)


def restore_on(machine, site, backup):
    site.stop()
    shutil.rmtree(site.directory)
    machine.directory.mkdir(parents=True)
    site.machines = [machine]
    told = site.run("restore", backup, *site.place(machine), "--kek", site.kek, "--operator", "operator")
    site.profile = told["profile"]
    machine.start_node()
    machine.start_agent()


def serves(organization):
    with suppress(httpx.HTTPError):
        return organization.get(f"{organization.base}/health").is_success
    return False


def test_a_service_provider_notices_neither_a_lost_machine_nor_a_restore(tmp_path):
    spare, folder = Machine(tmp_path / "machines", "new-1"), tmp_path / "mellon"
    folder.mkdir()
    with running(tmp_path, 3, lambda site: balancer(tmp_path / "haproxy.cfg", [*site.machines, spare])) as organization:
        site, provider = organization.site, f"{organization.base}/saml/mellon"
        with mellon(organization, folder) as url:
            site.run("backup", "create", tmp_path / "backup")
            organization.page.goto(url)
            organization.give_password()
            kill_the_leader_and_the_first_web_service(organization)
            organization.give_second_factor("PASSKEY")
            assert organization.text_at(url) == SHOWN

            restore_on(spare, site, tmp_path / "backup")
            wait_for(lambda: serves(organization), "the new machine's pages")
            organization.counters = count(next(organization.counters) + SKIPPED)
            assert organization.sign_in(url, "CODE") == SHOWN
            assert organization.sign_in(f"{provider}/start", "PASSKEY", url) == SHOWN

            prepared = site.run("application", "prepare-key", "mellon")
            assert organization.sign_in(url, "PASSKEY") == SHOWN
        (folder / "idp.xml").write_bytes(organization.get(prepared["metadata_url"]).content)
        with mellon_at(organization, folder, urlsplit(url).port):
            assert site.run("application", "activate-key", "mellon")["certificate"] == prepared["next_certificate"]
            assert organization.sign_in(url, "PASSKEY") == SHOWN
            assert organization.get(f"{provider}/certificate").text == prepared["next_certificate"]
        site.run("application", "remove", "mellon")
        assert "mellon" not in site.command("secret", "list").stdout
