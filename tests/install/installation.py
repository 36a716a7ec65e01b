"""A site on three machines, installed with the commands in docs/install.md."""

import json
import re
import shutil
import time
import tomllib
from dataclasses import dataclass, field
from functools import cached_property
from pathlib import Path

import tomli_w

from tests.install import bases, domain, packages
from tests.install.browser import App, browser_at
from tests.install.gateway import ACCEPTED, Gateway, Token
from tests.install.machines import DOMAIN, Lab, Machine, wait_for
from tests.install.terminal import from_manual, typed
from tools.install.dialog import QUESTIONS
from tools.install.topics import CONFIRM

LINK = r"https://\S+\?t=\S+"
KIT = "watchword-recovery-kit.txt"
ANSWERS = {
    "web.name": domain.WEB_NAME,
    "web.organization": "Example Ltd",
    "web.host": "",
    "web.certificate": "/share/web.pem",
    "web.key": "/share/web.key",
    "web.load_balancer": "",
    "web.machines": "",
    "web.floating_address": "",
    "directory.domain": DOMAIN,
    "directory.account": "watchword",
    "directory.password": domain.PASSWORD,
    "directory.group": domain.GROUP,
    "directory.change_passwords": "yes",
    "mail.server": f"dc1.{DOMAIN}:25",
    "mail.user": "",
    "mail.sender": "",
    "mail.alerts": "",
    "mail.welcome": "yes",
    "gateway.address": domain.ADDRESS,
    "backups.folder": "/mnt/backups",
    "administrator.user": "anna",
}


@dataclass(repr=False)
class Site:
    lab: Lab
    dc: Machine
    machines: list[Machine] = field(default_factory=list)
    seconds: float = 0  # that the manual's commands have taken
    has_warnings: bool = False  # a scenario's lasting fault keeps `status` from saying "Healthy"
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

    def install_new_machines(
        self, release: int, package: Path | None = None, count: int = 3, base: bases.Base | None = None
    ) -> None:
        base, package = base or bases.server(release), package or packages.built()
        self.machines = [domain.member(self.lab, f"vpn-{number}", number, base) for number in range(1, count + 1)]
        for machine in self.machines:
            self.install_on(machine, package)

    def install_on(self, machine: Machine, package: Path) -> Machine:
        install = from_manual("install.md", "install").replace("watchword_VERSION_amd64.deb", package.name)
        (self.lab.share / "backups").mkdir(exist_ok=True)
        machine.run("mkdir /mnt/backups; echo '/share/backups /mnt/backups none bind' >> /etc/fstab; mount -a")
        shutil.copy(package, machine.path("/root"))
        self.follow(machine, install)
        return machine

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
        """Waits for a healthy cluster, in which no machine has its turn to restart services."""
        seen: list[bool] = []

        def is_quiet() -> bool:
            status = self.status()
            has_turn = re.search(r"^watchword/site\s+[^(\s]", status, re.MULTILINE)
            whole = f"{nodes} of {nodes} nodes"
            is_whole = status.startswith(f"Healthy: {whole}") or (self.has_warnings and status.startswith(whole))
            seen.append(is_whole and not has_turn)
            return seen[-3:] == [True] * 3

        try:
            wait_for(is_quiet, "a healthy cluster in which no machine restarts services", seconds=400, pause_s=1)
        except AssertionError as error:
            error.add_note(self.status())
            raise

    def status(self) -> str:
        done = self.machines[0].attempt("watchword status")
        return done.stdout + done.stderr

    def link_for(self, user: str) -> str:
        """The setup link in the user's first email."""
        wait_for(lambda: domain.emails(self.dc, user), f"{user}'s email")
        return re.search(LINK, domain.emails(self.dc, user)[0])[0]

    def enroll(self, link: str) -> App:
        with browser_at(self.dc) as browser:
            return browser.enroll(link)

    def add_options(self, flags: str = "", **tables: dict[str, object]) -> None:
        """Adds options to tables of the site file."""
        present = tomllib.loads(self.machines[0].run("watchword site show"))
        changed = present | {name: present[name] | options for name, options in tables.items()}
        self.machines[0].write("site.toml", tomli_w.dumps(changed))
        self.machines[0].run(f"watchword site apply site.toml {flags}")

    def signs_in_everywhere(self) -> bool:
        return all(self.gateway.sign_in("anna", self.anna.code, [each]) == ACCEPTED for each in self.gateway.servers)

    def has_pages_everywhere(self) -> bool:
        fetch = f"curl -fsS -m 10 https://{domain.WEB_NAME}/ --resolve {domain.WEB_NAME}:443:"
        return all(self.dc.attempt(fetch + each.address).returncode == 0 for each in self.machines)


def join_arguments(machine: Machine) -> str:
    return "{server} {code}".format(**json.loads(machine.run("watchword machine code --json")))


def new_site(lab: Lab, other_answers: dict[str, str], in_domain: str = "true", base: bases.Base | None = None) -> Site:
    """`in_domain` runs on the domain controller before the installation."""
    site = Site(lab, domain.start(lab))
    domain.add_second(site.dc)
    site.dc.run(in_domain)
    site.install_new_machines(12, base=base)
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
