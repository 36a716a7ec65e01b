"""A site of each older release is upgraded by docs/upgrade.md while its users work. The tests run in order."""

import pytest

from tests.install.browser import browser_at
from tests.install.machines import Lab
from tests.install.releases import Backup, released_site
from tests.install.site.company import ANSWERS, IN_DOMAIN, Company
from tests.install.site.upgrading import upgrade

# As a parameter of `lab`, each release gets machines of its own.
pytestmark = pytest.mark.parametrize(
    ("lab", "release"), [(each, each) for each in ("0.5.0", "0.4.0")], indirect=["lab"], scope="module"
)


@pytest.fixture(scope="module")
def company(lab: Lab, release: str) -> Company:
    """It has no floating address: the browsers' host name has the addresses of all three machines."""
    return Company(released_site(lab, release, ANSWERS, IN_DOMAIN))


@pytest.fixture(scope="module", autouse=True)
def backup(company: Company) -> Backup:
    return Backup(company.site)


def test_no_sign_in_fails_during_the_upgrade(company: Company, release: str) -> None:
    upgrade(company, release)


def test_the_upgraded_site_is_healthy(company: Company) -> None:
    company.until_healthy()
    for machine in company.site.machines:
        machine.run("watchword status --check")


def test_the_kit_and_a_backup_restore_on_a_new_machine(company: Company, backup: Backup) -> None:
    backup.check_restore()
    with browser_at(company.site.dc) as browser:
        assert company.open_wiki(browser, "bob", backup.token) == ""
