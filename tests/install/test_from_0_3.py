"""A site that the package of 0.3.0 has set up is upgraded while users sign in, and its kit and backups restore."""

import pytest

from tests.install import packages
from tests.install.gateway import ACCEPTED
from tests.install.installation import Site
from tests.install.machines import Lab, wait_for
from tests.install.releases import Backup, released_site
from watchword.version import __version__


@pytest.fixture(scope="module")
def site(lab: Lab) -> Site:
    return released_site(lab, "0.3.0", {})


@pytest.fixture(scope="module", autouse=True)
def backup(site: Site) -> Backup:
    return Backup(site)


def test_no_sign_in_fails_during_the_upgrade(site: Site) -> None:
    package = packages.built()
    with site.gateway.signing_in("anna", site.anna) as answers:
        for machine in site.machines:
            printed = machine.install(package)
            assert "did not finish" not in printed, printed
            count = len(answers)
            wait_for(lambda count=count: len(answers) > count + 4, "more sign-ins")
            assert site.has_pages_everywhere()
        site.settle(3)
    assert set(answers) == {ACCEPTED}, answers
    assert site.status().count(__version__) >= 3
    assert site.signs_in_everywhere()


def test_the_kit_and_a_backup_restore_on_a_new_machine(backup: Backup) -> None:
    backup.check_restore()
