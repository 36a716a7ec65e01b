"""A site of the previous release keeps its sessions through the upgrade, raises no false alarm, and its copies restore.

The tests run in order.
"""

import json
import re
import shutil
from typing import NamedTuple

import pytest

from tests.install import bases, domain
from tests.install.browser import browser_at, enter
from tests.install.installation import KIT, Site
from tests.install.machines import Lab, wait_for
from tests.install.releases import Backup, released_site
from tests.install.site import intranet
from tests.install.site.company import ANSWERS, IN_DOMAIN, OUTSIDE, Company
from tests.install.site.upgrading import upgrade
from tests.released.releases import PREVIOUS

NOTES = f"{OUTSIDE}/notes"
STORAGE = """
for role in writer reader; do
    useradd -m watchword-$role
    ssh-keygen -q -t ed25519 -N '' -f /share/$role
    install -D -m 0644 /share/$role.pub /home/watchword-$role/.ssh/authorized_keys
done
install -d -o watchword-writer -g watchword-reader -m 2750 /srv/watchword
cat >>/etc/ssh/sshd_config
systemctl restart ssh
"""


class Copies(NamedTuple):
    """Each has a token of its own. Their files are outside the folder, so only its archive has these tokens."""

    in_folder: Backup
    off_site: Backup
    last_moment: str  # before the upgrade


def base() -> bases.Base:
    return bases.layer("offsite12", bases.server(), "packages rclone openssh-server")


def copy_off_site(site: Site) -> None:
    """Follows docs/offsite.md, with an SFTP server."""
    storage, first = domain.member(site.lab, "storage", 5, base()), site.machines[0]
    storage.run(
        STORAGE, re.search(r"^Match User.*?(?=```)", (bases.ROOT / "docs/offsite.md").read_text(), re.M | re.S)[0]
    )
    first.run("watchword secret set offsite --file /share/writer")
    options = {
        "url": f"sftp://{storage.address}/srv/watchword",
        "account": "watchword-writer",
        "secret": "secret:offsite",
        "host_keys": storage.run("cat /etc/ssh/ssh_host_*_key.pub").splitlines(),
    }
    site.add_options("--yes", backups={"offsite": options})
    wait_for(lambda: ".backup" in storage.run("ls /srv/watchword"), "an off-site copy")
    reader = "--offsite-account watchword-reader --offsite-secret /share/reader"
    made = first.run(f"watchword kit create --from /share/{KIT} {reader} --json", site.passphrase)
    site.passphrase = json.loads(made)["passphrase"]
    site.verify_kit()


def read_start_of_period(site: Site) -> str:
    wait_for(lambda: "restorable period: 2" in site.status(), "a restorable period")
    return re.search(r"restorable period: (2.*?) to ", site.status())[1]


@pytest.fixture(scope="module")
def company(lab: Lab) -> Company:
    company = Company(released_site(lab, PREVIOUS, ANSWERS, IN_DOMAIN, base()))
    copy_off_site(company.site)
    return company


@pytest.fixture(scope="module", autouse=True)
def copies(company: Company) -> Copies:
    site = company.site
    made = Backup(site, "/share/first.backup"), Backup(site, "/share/second.backup")
    company.until_healthy()
    shutil.copytree(site.lab.share / "backups", site.lab.share / "released")
    return Copies(*made, site.machines[0].run("date -u +%FT%TZ").strip())


def test_the_upgrade_costs_no_sign_in_or_session_and_raises_no_false_alarm(company: Company) -> None:
    site = company.site
    add = f"watchword application add notes --saml {NOTES} --acs-url {NOTES} --single-sign-on --json"
    start_url = json.loads(site.machines[0].run(add))["start_url"]
    intranet.start(company)
    earlier = len(company.alerts())
    restorable_from = read_start_of_period(site)
    with browser_at(site.dc) as browser, browser.visit(intranet.INTRANET) as proxied, browser.visit(start_url) as notes:
        for page, url in ((proxied, intranet.INTRANET), (notes, NOTES)):
            enter(page, user="bob", password=domain.PASSWORD)
            enter(page, code=site.bob.code())
            page.wait_for_url(url)

        def check_sessions() -> None:
            assert intranet.open_again(proxied) == ""
            notes.goto(start_url)
            notes.wait_for_url(NOTES)
            assert "bob@" in notes.inner_text("body")

        upgrade(company, check_sessions)
        company.until_healthy()
        check_sessions()

    assert read_start_of_period(site) <= restorable_from
    assert "except" not in site.status(), "the restorable period has a gap"
    alerts = company.alerts()[earlier:]
    assert any("version_rise_held" in each for each in alerts), "alerts arrive"
    assert [each for each in alerts if re.search(r"\[[a-z_]+[]:@]", each)] == [], "an alert names a problem"
    for machine in site.machines:
        machine.run("watchword status --check")


@pytest.mark.parametrize("source", ["", "--from /mnt/backups"])
def test_the_old_kit_passes_a_drill_across_the_upgrade(company: Company, source: str) -> None:
    company.site.machines[0].run(f"watchword drill --kit /share/{KIT} {source}", company.site.passphrase)


def test_the_off_site_copies_restore_on_a_new_machine(copies: Copies) -> None:
    copies.off_site.check_restore(f"--at {copies.last_moment}", base())


def test_the_folder_restores_on_a_new_machine(company: Company, copies: Copies) -> None:
    copies.in_folder.check_restore("/share/released", base(), jumps=2)  # the share shows the first restore
    with browser_at(company.site.dc) as browser:
        assert company.open_wiki(browser, "bob", copies.in_folder.token) == ""
