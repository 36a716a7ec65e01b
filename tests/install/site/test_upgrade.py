"""A site of each recent release is upgraded by docs/upgrade.md while its users work. The tests run in order."""

import re
import time

import pytest

from tests.install import packages
from tests.install.browser import browser_at
from tests.install.machines import Lab, Machine, wait_for
from tests.install.releases import Backup, released_site
from tests.install.site.company import ANSWERS, IN_DOMAIN, Company
from watchword.version import __version__

# As a parameter of `lab`, each release gets machines of its own.
pytestmark = pytest.mark.parametrize(
    ("lab", "release"), [(each, each) for each in ("0.6.0", "0.5.0", "0.4.0")], indirect=["lab"], scope="module"
)


@pytest.fixture(scope="module")
def company(lab: Lab, release: str) -> Company:
    """It has no floating address: the browsers' host name has the addresses of all three machines."""
    return Company(released_site(lab, release, ANSWERS, IN_DOMAIN))


@pytest.fixture(scope="module", autouse=True)
def backup(company: Company) -> Backup:
    return Backup(company.site)


def check_restart(machine: Machine, since_s: float, *, is_paused: bool) -> None:
    """HAProxy must never run without the sign-in page, even for a moment that no sign-in happens to meet."""
    journal = machine.run(f"journalctl -u 'watchword*' --since @{int(since_s)}")
    steps = re.findall(r"(?:Stopped|Starting) watchword-haproxy|(?:Stopping|Started) watchword-service@saml", journal)
    assert [each.split()[0] for each in steps] == ["Stopped", "Stopping", "Started", "Starting"], steps
    assert "service_ended" not in journal
    assert ("SIGSTOP" in journal) == is_paused


def test_no_sign_in_fails_during_the_upgrade(company: Company, release: str) -> None:
    site, package = company.site, packages.built()
    first = site.machines[0]

    def more_sign_ins() -> None:
        count = carol.count
        wait_for(lambda: carol.count > count + 3, "more sign-ins")

    site.settle(3)
    with company.without_a_failed_sign_in() as carol:
        first.run("watchword settings set version_rise_held on")
        for machine in site.machines:
            began_s = time.time()
            printed = machine.install(package)
            assert "did not finish" not in printed, printed
            more_sign_ins()
            check_restart(machine, began_s, is_paused=release == "0.4.0")
        first.run("watchword settings set version_rise_held off")
        site.settle(3)
        more_sign_ins()
        print(site.status(), first.run("watchword tighten --dry-run"))  # noqa: T201
        first.run("watchword tighten --yes")
        site.settle(3)
        more_sign_ins()
        began_s = time.time()
        first.run("watchword restart")  # as the next upgrade will
        more_sign_ins()
        check_restart(first, began_s, is_paused=False)
    assert site.status().count(__version__) >= 3
    assert site.signs_in_everywhere()
    assert site.has_pages_everywhere()


def test_the_upgraded_site_is_healthy(company: Company) -> None:
    company.until_healthy()
    for machine in company.site.machines:
        machine.run("watchword status --check")


def test_the_kit_and_a_backup_restore_on_a_new_machine(company: Company, backup: Backup) -> None:
    backup.check_restore()
    with browser_at(company.site.dc) as browser:
        assert company.open_wiki(browser, "bob", backup.token) == ""
