"""A site of the previous release takes this package, and goes from Debian 12 to 13. The tests run in order."""

import pytest

from tests.install import bases, packages
from tests.install.machines import Lab, Machine, wait_for
from tests.install.releases import released_package, released_site
from tests.install.single_node import PYTHON, check_byte_code
from tests.install.site.company import ANSWERS, FLOATING, IN_DOMAIN, NEEDRESTART, TO_FLOATING, Company
from tests.install.terminal import from_manual
from tests.released.releases import PREVIOUS
from watchword.version import __version__

# Machines reach no mirror, so each has its own, with the packages that the upgrade needs. apt asks no questions.
MIRROR = """
packages apt-utils; sed -i s/bookworm/trixie/ /etc/apt/sources.list; $apt update; $apt full-upgrade -y --download-only
mkdir -p /srv/mirror/trixie; cd /srv/mirror; mv /var/cache/apt/archives/*.deb trixie; rm /var/lib/apt/lists/*_*
apt-ftparchive packages trixie >trixie/Packages
echo 'deb [trusted=yes] file:/srv/mirror bookworm/' >/etc/apt/sources.list
echo 'APT::Get::Assume-Yes "true";' >/etc/apt/apt.conf.d/yes
"""
PROCESSES = "systemctl show -p MainPID watchword watchword-agent watchword-haproxy watchword-keepalived"


@pytest.fixture(scope="module")
def company(lab: Lab) -> Company:
    base = bases.layer("mirror13", bases.layer("needrestart", bases.server(), NEEDRESTART), MIRROR)
    answers = ANSWERS | {"web.floating_address": FLOATING}
    return Company(released_site(lab, PREVIOUS, answers, f"{IN_DOMAIN} && {TO_FLOATING}", base))


def test_the_site_takes_the_package_and_can_go_back_while_the_version_is_held(company: Company) -> None:
    site, package, first = company.site, packages.built(), company.site.machines[0]
    site.settle(3)
    with company.without_a_failed_sign_in():
        first.run("watchword settings set version_rise_held on")
        for machine in site.machines:
            assert "did not finish" not in machine.install(package)
        first.run(from_manual("upgrade.md", "back-stop"))
        first.install(released_package(PREVIOUS))
        first.run(from_manual("upgrade.md", "back-start"))
        wait_for(lambda: "3 of 3 nodes" in site.status(), "the node of the previous release")
        assert PREVIOUS in first.run("watchword --version")
        assert "did not finish" not in first.install(package)
        first.run("watchword settings set version_rise_held off")
        site.settle(3)
    assert site.status().count(__version__) >= 3
    for machine in site.machines:
        assert machine.run("ls -A /opt/watchword").split() == [".venv", "python"]


def upgrade_system(machine: Machine) -> None:
    boot, processes = machine.boot(), machine.run(PROCESSES)
    machine.run(from_manual("machines.md", "system-drain"))
    machine.run("sed -i s/bookworm/trixie/ /etc/apt/sources.list")
    machine.run(f"export DEBIAN_FRONTEND=noninteractive; {from_manual('machines.md', 'system-upgrade')}", seconds=1800)
    assert "3.13" in machine.run("/usr/bin/python3 --version")
    assert "3.15" in machine.run(f"{PYTHON} --version")
    assert machine.run(PROCESSES) == processes, machine.journal()
    check_byte_code(machine)
    machine.run(f"systemd-run sh -c '{from_manual('machines.md', 'drain')}'")
    wait_for(lambda: machine.boot() not in {None, boot}, "the reboot", 300)


def test_no_sign_in_fails_on_the_way_to_debian_13(company: Company) -> None:
    site = company.site
    with company.without_a_failed_sign_in():
        for machine in site.machines:
            upgrade_system(machine)
            site.settle(3)
    assert site.signs_in_everywhere()
    assert site.has_pages_everywhere()
    for machine in site.machines:
        machine.run("grep trixie /etc/os-release; watchword status --check")
