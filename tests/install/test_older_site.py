"""A site of 0.8.0 is upgraded by stopping it, and its kit and backups restore. The tests run in order."""

import pytest

from tests.install import packages
from tests.install.installation import Site
from tests.install.machines import Lab
from tests.install.releases import Backup, released_site
from tests.install.terminal import from_manual
from watchword.version import __version__

PROCESSES = "systemctl show -p MainPID watchword watchword-agent"


@pytest.fixture(scope="module")
def site(lab: Lab) -> Site:
    return released_site(lab, "0.8.0", {})


@pytest.fixture(scope="module", autouse=True)
def backup(site: Site) -> Backup:
    return Backup(site)


def test_a_rolling_upgrade_is_refused_before_anything_stops(site: Site) -> None:
    first = site.machines[0]
    processes = first.run(PROCESSES)
    printed = " ".join(first.install(packages.built()).split())
    assert "nothing was restarted" in printed, printed
    assert "systemctl stop watchword-agent watchword" in printed
    assert first.run(PROCESSES) == processes
    assert site.signs_in_everywhere()


def test_the_site_is_upgraded_by_stopping(site: Site) -> None:
    site.machines[0].run(from_manual("upgrade.md", "older-release-hold"))
    for machine in site.machines:
        machine.run(from_manual("upgrade.md", "older-release-stop"))
    for machine in site.machines[1:]:
        assert "did not finish" not in machine.install(packages.built())
    for machine in site.machines:
        machine.run(from_manual("upgrade.md", "older-release-start"))
    site.settle(3)
    assert site.status().count(__version__) >= 3
    assert "unsafe_setting" not in site.status()
    assert site.signs_in_everywhere()
    assert site.has_pages_everywhere()


def test_the_kit_and_a_backup_restore_on_a_new_machine(backup: Backup) -> None:
    backup.check_restore()
