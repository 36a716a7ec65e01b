"""One unchanged service provider, while the site loses a machine, is restored elsewhere, and changes its key."""

import shutil
from contextlib import suppress
from itertools import count
from urllib.parse import urlsplit

import httpx
import pytest

from tests.sso.machines import balancer, kill_the_leader_and_the_first_web_service
from tests.sso.service_providers import mellon, mellon_at
from tests.support.end_to_end.running import wait_for
from tests.support.site.machines import SKIPPED, Machine
from tests.support.sso.organization import EMAIL, FULL_NAME, GROUP, USER, running

pytestmark = [pytest.mark.long, pytest.mark.timeout(900)]

SHOWN = f"{USER}|{FULL_NAME}|{EMAIL}|{GROUP}"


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
