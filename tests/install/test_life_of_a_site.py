"""One site on three machines, from its installation to its restore. The tests run in order, and build on each other."""

import json
import re
import shutil
import time
from dataclasses import dataclass, field
from datetime import datetime
from functools import cached_property
from pathlib import Path

import pyotp
import pytest
from playwright.sync_api import Error, sync_playwright

from tests.install import bases, domain, packages
from tests.install.gateway import ACCEPTED, REJECTED, Gateway, Token
from tests.install.machines import DOMAIN, Lab, Machine, wait_for
from tests.install.terminal import from_manual, typed
from tests.support.chromium import chromium_program
from tests.support.web.browsing import press
from tools.install.dialog import QUESTIONS
from tools.install.topics import CONFIRM

COMMANDS_S = 300
DNS_LATE_S = 120
LINK = r"https://\S+\?t=\S+"
NEWER = "99.0.0"
KIT = "watchword-recovery-kit.txt"
ANSWERS = {
    "web.name": domain.WEB_NAME,
    "web.organization": "Example Ltd",
    "web.host": "",
    "web.certificate": "/share/web.pem",
    "web.key": "/share/web.key",
    "web.load_balancer": "",
    "web.machines": "",
    "directory.domain": DOMAIN,
    "directory.account": "watchword",
    "directory.password": domain.PASSWORD,
    "directory.group": domain.GROUP,
    "mail.server": f"dc1.{DOMAIN}:25",
    "mail.user": "",
    "mail.sender": "",
    "mail.alerts": "",
    "mail.welcome": "yes",
    "gateway.address": domain.ADDRESS,
    "backups.folder": "/mnt/backups",
    "administrator.user": "anna",
}


class App:
    """An authenticator app, whose user waits for a code that is not used yet."""

    def __init__(self, secret: str) -> None:
        self._codes, self._used = pyotp.TOTP(secret), 0

    def code(self) -> str:
        wait_for(lambda: time.time() // 30 >= self._used, "the next code")
        self._used = max(self._used + 1, int(time.time() // 30))
        return self._codes.at(self._used * 30)


@dataclass(repr=False)
class Site:
    lab: Lab
    dc: Machine
    machines: list[Machine] = field(default_factory=list)
    seconds: float = 0  # that the manual's commands have taken
    gateway: Gateway = field(init=False)
    passphrase: str = field(init=False)
    bob: App = field(init=False)
    link: str = field(init=False)  # the administrator's

    @cached_property
    def anna(self) -> Token:
        return Token(self.machines[0], "anna")

    def follow(self, machine: Machine, line: str, answers: dict[str, str] | None = None) -> str:
        assert "\n" not in line
        began = time.monotonic()
        screen = typed(machine, line, answers)
        self.seconds += time.monotonic() - began
        (self.lab.folder / f"{machine.name}.screen").write_text(screen)  # to see what the last command has shown
        return screen

    def install_new_machines(self, release: int, package: Path | None = None, count: int = 3) -> None:
        base, package = bases.server(release), package or packages.built(release)
        self.machines = [domain.member(self.lab, f"vpn-{number}", number, base) for number in range(1, count + 1)]
        install = from_manual("install.md", "install").replace("watchword_VERSION_debian12_amd64.deb", package.name)
        for machine in self.machines:
            machine.run("mkdir /mnt/backups; echo '/share/backups /mnt/backups none bind' >> /etc/fstab; mount -a")
            shutil.copy(package, machine.path("/root"))
            self.follow(machine, install)

    def verify_kit(self) -> None:
        self.machines[0].run(f"cp {KIT} /share")
        typed(self.machines[0], f"watchword kit verify /share/{KIT}", {"": self.passphrase})

    def join(self, screen: str) -> None:
        """Lets the other machines join with the host and the code on the first one's screen."""
        host, code = re.search(r"watchword join (\S+) (\S+)", screen).groups()
        for machine in self.machines[1:]:
            joined = self.follow(machine, from_manual("install.md", "join").replace("HOST CODE", f"{host} {code}"))
            assert "warning" not in joined, joined
        self.settle(3)

    def settle(self, nodes: int) -> None:
        """After a change of members, machines restart their services in turns, to give them the nodes' addresses."""
        seen: list[bool] = []

        def is_quiet() -> bool:
            status = self.status()
            has_turn = re.search(r"^watchword/site\s+[^(\s]", status, re.MULTILINE)
            seen.append(status.startswith(f"Healthy: {nodes} of {nodes} nodes") and not has_turn)
            return seen[-3:] == [True] * 3

        try:
            wait_for(is_quiet, "a healthy cluster in which no machine restarts services", seconds=400, pause_s=1)
        except AssertionError as error:
            error.add_note(self.status())
            raise

    def status(self) -> str:
        done = self.machines[0].attempt("watchword status")
        return done.stdout + done.stderr

    def signs_in_everywhere(self) -> bool:
        return all(self.gateway.sign_in("anna", self.anna.code, [each]) == ACCEPTED for each in self.gateway.servers)

    def has_pages_everywhere(self) -> bool:
        fetch = f"curl -fsS -m 10 https://{domain.WEB_NAME}/ --resolve {domain.WEB_NAME}:443:"
        return all(self.dc.attempt(fetch + each.address).returncode == 0 for each in self.machines)


@pytest.fixture(scope="module")
def site(lab: Lab) -> Site:
    (lab.share / "backups").mkdir()
    return new_site(lab, {})


def new_site(lab: Lab, other_answers: dict[str, str]) -> Site:
    site = Site(lab, domain.start(lab))
    site.install_new_machines(12)
    answers = {QUESTIONS[key]: answer for key, answer in (ANSWERS | other_answers).items()} | {CONFIRM: ""}
    screen = site.follow(site.machines[0], from_manual("install.md", "setup"), answers)
    assert "warning" not in screen, screen
    site.passphrase = re.search(r"Passphrase: +(\S+)", screen)[1]
    site.verify_kit()
    site.join(screen)
    secret = re.search(r"Shared secret: +(\S+)", screen)[1]
    site.gateway = Gateway(site.dc, secret, [each.address for each in site.machines])
    site.link = re.search(LINK, screen)[0]
    return site


def enrolled(site: Site, link: str, scratch: Path) -> App:
    """Sets up an app in a browser on the fourth machine's network."""
    browser = scratch / "browser"
    chromium = chromium_program()
    browser.write_text(f'#!/bin/sh\nexec nsenter --net=/run/netns/{site.dc.namespace} {chromium} "$@"\n')
    browser.chmod(0o755)
    names = f"--host-resolver-rules=MAP {domain.WEB_NAME} {site.machines[1].address}"
    with sync_playwright() as playwright:
        # It lacks the company's CA; `has_pages_everywhere` checks the certificate.
        page = playwright.chromium.launch(executable_path=browser, args=[names]).new_page(ignore_https_errors=True)
        try:
            page.goto(link)
            press(page, "Get started")
            page.get_by_label("password").fill(domain.PASSWORD)
            page.keyboard.press("Enter")
            press(page, "Set up authenticator app")
            app = App(page.locator(".secret").text_content().replace(" ", ""))
            page.get_by_label("Enter the code shown").fill(app.code())
            press(page, "Continue")
            press(page, "Create recovery codes")
        except Error as error:
            error.add_note(f"{page.url} shows:\n{page.locator('body').inner_text()}")
            raise
    return app


def test_six_commands_lead_to_a_sign_in_at_each_machine(site: Site, tmp_path: Path) -> None:
    print(f"the six commands took {site.seconds:.0f} s")  # noqa: T201
    assert all(f"{each.host}:7400" in site.status() for each in site.machines)
    wait_for(lambda: domain.emails(site.dc, "bob"), "bob's email")
    link = re.search(LINK, domain.emails(site.dc, "bob")[0].get_body(("plain",)).get_content())[0]
    assert site.has_pages_everywhere()
    site.bob = enrolled(site, link, tmp_path)
    for server in site.gateway.servers:
        assert site.gateway.sign_in("bob", site.bob.code, [server]) == ACCEPTED
    assert site.gateway.sign_in("bob", lambda: "000000") == REJECTED
    assert site.gateway.sign_in("carol", lambda: "000000") == REJECTED
    assert domain.emails(site.dc, "carol") == []


def test_the_link_that_setup_prints_enrolls_the_administrator(site: Site, tmp_path: Path) -> None:
    assert site.gateway.sign_in("anna", enrolled(site, site.link, tmp_path).code) == ACCEPTED


def test_the_commands_take_less_than_five_minutes(site: Site) -> None:
    assert site.seconds < COMMANDS_S


def test_each_service_has_its_own_user(site: Site) -> None:
    shown = "systemctl show --value -p MainPID watchword 'watchword-service@*' 'watchword-lowport@*' watchword-haproxy"
    processes = set(site.machines[1].run(shown).split()) - {"0"}
    users = set(site.machines[1].run(f"ps -o uid= -p {','.join(processes)}").split())
    assert len(users - {"0"}) == len(processes) >= 7


def test_the_timers_work(site: Site) -> None:
    first = site.machines[0]
    assert first.run("systemctl is-active watchword-drill.timer watchword-renew.timer").split() == ["active"] * 2
    for unit in ("watchword-drill", "watchword-renew"):
        assert first.attempt(f"systemctl start {unit}").returncode == 0, first.journal()
    assert json.loads(first.run("journalctl -u watchword-drill.service -t watchword -n 1 -o cat"))


def test_the_verified_kit_has_left_the_machine(site: Site) -> None:
    site.machines[0].run(f"test ! -e {KIT}")


def test_sign_ins_come_back_after_a_power_cut_with_dns_two_minutes_late(site: Site) -> None:
    for machine in (*site.machines, site.dc):
        machine.kill()
    for machine in site.machines:
        machine.start(wait=False)
    time.sleep(DNS_LATE_S)
    site.dc.start()
    domain.wait_until_ready(site.dc)
    began = time.monotonic()
    wait_for(lambda: site.status().startswith("Healthy: 3 of 3 nodes"), "the cluster")
    wait_for(site.signs_in_everywhere, "sign-ins", pause_s=2)
    print(f"sign-ins worked {time.monotonic() - began:.0f} s after DNS")  # noqa: T201
    wait_for(site.has_pages_everywhere, "the portal")
    for machine in site.machines:
        assert machine.run("systemctl list-units --failed --no-legend 'watchword*'") == "", machine.journal()


def test_no_sign_in_fails_while_a_newer_build_is_installed(site: Site) -> None:
    package = packages.built(version=NEWER)
    running = "pgrep -f '^/opt/watchword/.venv/bin/python'"
    with site.gateway.signing_in("anna", site.anna) as answers:
        for machine in site.machines:
            before = set(machine.run(running).split())
            printed = machine.install(package)
            assert "did not finish" not in printed, printed
            assert before & set(machine.run(running).split()) == set()
    assert set(answers) == {ACCEPTED}, answers
    assert len(answers) > 10
    site.settle(3)
    assert site.status().count(NEWER) >= 3
    assert site.signs_in_everywhere()
    assert site.has_pages_everywhere()


def test_the_kit_and_the_backups_bring_everything_back_on_new_machines(site: Site) -> None:
    used = site.anna.code()
    assert site.gateway.sign_in("anna", lambda: used) == ACCEPTED
    for machine in site.machines:
        machine.remove()
    site.seconds = 0
    site.install_new_machines(13)
    restore = from_manual("disaster-recovery.md", "kit").replace(KIT, f"/share/{KIT}")
    screen = site.follow(site.machines[0], restore, {"": site.passphrase})
    site.join(screen)
    print(f"the six commands took {site.seconds:.0f} s")  # noqa: T201
    assert site.gateway.sign_in("anna", lambda: used) == REJECTED
    # Codes that the lost machines may have accepted stay closed.
    opens = datetime.fromisoformat(re.search(r"accept codes again from (.+) on", screen)[1])
    wait_for(lambda: time.time() >= opens.timestamp(), "the time that the restore has named")
    for server in site.gateway.servers:
        answer = site.gateway.sign_in("bob", site.bob.code, [server])
        assert answer == ACCEPTED, site.machines[0].run(f"watchword user show bob@{DOMAIN}")
    assert site.has_pages_everywhere()


def test_a_purge_leaves_the_cluster_and_keeps_data_and_keys(site: Site) -> None:
    last = site.machines[2]
    with site.gateway.signing_in("anna", Token(last, "anna")) as answers:
        printed = last.run("apt-get purge -y watchword 2>&1")
        site.settle(2)
    assert set(answers) == {ACCEPTED}, answers
    assert "vpn-3 has left the cluster" in printed, printed
    assert "data and keys are kept" in printed
    assert last.run("find /etc/watchword -name kek.key; find /var/lib/watchword -name mfa.data").count("\n") == 2
    assert last.attempt("pgrep -f '^/opt/watchword'; ls -d /opt/watchword").stdout == ""
    assert "vpn-3" not in site.machines[0].run("watchword machine list")
