"""The first domain controller, which is also the first name server, stays off for all these tests. They run in order.

The gateway and the browser are on the second controller's machine.
"""

import json
import re
import shutil
import tomllib
from collections.abc import Iterator
from dataclasses import replace

import pytest

from tests.install import domain, packages
from tests.install.browser import browser_at
from tests.install.gateway import Token
from tests.install.installation import KIT
from tests.install.machines import DOMAIN, wait_for
from tests.install.site import front_end
from tests.install.site.company import Company
from tests.install.terminal import from_manual

SKIPPED_CODES = 20  # of a counter-based token, by a restore
DIAGNOSE = "watchword diagnose --config /var/lib/watchword/node/watchword.toml"


@pytest.fixture(scope="module")
def carol(company: Company) -> Iterator[Token]:
    site, first = company.site, company.site.machines[0]
    tables = tomllib.loads(first.run("watchword site show"))
    assert tables["directory"]["servers"] == [f"ldap://dc{number}.{DOMAIN}" for number in (1, 2)]
    assert first.run("cat /etc/hosts") == "127.0.0.1 localhost\n"
    gateways = {name: each for name, each in tables["applications"].items() if each["kind"] == "radius"}
    site.add_options(
        "--yes", applications={name: each | {"addresses": [domain.SECOND]} for name, each in gateways.items()}
    )
    site.gateway = replace(site.gateway, machine=site.lab.machine("dc2"))
    first.run("watchword client add shop --role frontend --out /share/shop")
    shutil.copy(front_end.__file__, site.lab.share)
    token = Token(first, "carol")
    site.settle(3)
    site.has_warnings = True
    with domain.first_off(site.dc):
        assert first.attempt(f"timeout 3 bash -c ': </dev/tcp/{domain.ADDRESS}/53'").returncode == 124
        yield token


def sign_in_every_way(company: Company, carol: Token) -> None:
    site = company.site
    assert site.signs_in_everywhere(), site.machines[0].journal()
    with browser_at(site.gateway.machine) as browser:
        assert company.open_wiki(browser, "carol", carol) == ""
    program = f"/opt/watchword/.venv/bin/python /share/front_end.py /share/shop/client.toml carol@{DOMAIN} /dev/stdin"
    assert site.machines[1].run(program, carol.code()).split()[1:] == ["accepted"]


def until_all_services_run(company: Company) -> None:
    company.site.settle(3)
    for each in company.site.machines:
        wait_for(lambda e=each: e.attempt("systemctl is-active watchword-agent").returncode == 0, "its services", 400)
    wait_for(company.holders, "the floating address")


def test_users_sign_in(company: Company, carol: Token) -> None:
    sign_in_every_way(company, carol)
    assert "warn dns: DNS answers slowly" in company.site.machines[0].attempt(DIAGNOSE).stdout
    wait_for(lambda: f"ldap://dc1.{DOMAIN}" in company.site.status(), "status to name the server", pause_s=2)


def test_all_machines_reboot(company: Company, carol: Token) -> None:
    site = company.site
    for each in site.machines:
        each.kill()
    with site.gateway.machine.silent():  # at first, there is no name server at all
        for each in site.machines:
            each.start(wait=False)
        until_all_services_run(company)
        wait_for(lambda: "dns_failing" in site.status(), "status to name DNS", pause_s=2)
    wait_for(lambda: not re.search("dns_failing|OUTAGE", site.status()), "DNS", pause_s=2)
    sign_in_every_way(company, carol)


def test_a_machine_is_replaced(company: Company, carol: Token) -> None:
    site, (first, _, third) = company.site, company.site.machines
    third.remove()
    first.run(from_manual("machines.md", "remove"))
    new = site.machines[2] = site.install_on(domain.member(site.lab, third.name, 3), packages.built())
    new.run("watchword join {server} {code}".format(**json.loads(first.run("watchword machine code --json"))))
    until_all_services_run(company)
    sign_in_every_way(company, carol)


def test_the_site_is_restored_from_its_kit(company: Company, carol: Token) -> None:
    site = company.site
    site.machines[0].run("watchword backup create /mnt/backups")
    for each in site.machines:
        each.remove()
    site.install_new_machines(12)
    restore = from_manual("disaster-recovery.md", "kit").replace(KIT, f"/share/{KIT}")
    site.join(site.follow(site.machines[0], restore, {"": site.passphrase}))
    until_all_services_run(company)
    for token in (site.anna, carol) * SKIPPED_CODES:
        token.code()
    sign_in_every_way(company, carol)
