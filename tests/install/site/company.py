"""A company that runs Watchword with default settings, and what its users and its administrator see.

Scenarios change no timer and no limit. They judge only by the gateway, the browser, the administrator's mailbox, the
heartbeat and `watchword status --check`.
"""

import json
import shlex
import threading
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from dataclasses import dataclass, field
from itertools import cycle, pairwise
from pathlib import Path

from playwright.sync_api import Error
from signxml import XMLVerifier

from tests.install import domain
from tests.install.bases import call, layer, server
from tests.install.browser import App, Browser, browser_at
from tests.install.gateway import ACCEPTED, Token
from tests.install.installation import Site, new_site
from tests.install.machines import DOMAIN, NETWORK, Lab, Machine, wait_for
from tests.install.site import outside

ADMINISTRATOR = "it"
OUTSIDE = f"https://dc1.{DOMAIN}"
WIKI = f"{OUTSIDE}/wiki"
LOCKOUT_THRESHOLD = 5
FLOATING = f"{NETWORK}.10"
ANSWERS = {"mail.alerts": f"{ADMINISTRATOR}@{DOMAIN}"}
RECORD = f"-U administrator%{domain.PASSWORD} dc1 {DOMAIN} mfa A"
# He has a second UPN suffix, and may log on only to his own PC.
ERIK, OTHER_SUFFIX = "erik.berg", "contoso.example"
UNTIDY = f"""
from samba.auth import system_session
from samba.param import LoadParm
from samba.samdb import SamDB

(options := LoadParm()).load_default()
database = SamDB(session_info=system_session(), lp=options)
database.newuser("erik", "{domain.PASSWORD}")
for name, attribute, value in (
    ("CN=Partitions,CN=Configuration", "uPNSuffixes", "{OTHER_SUFFIX}"),
    ("CN=erik,CN=Users", "userPrincipalName", "{ERIK}@{OTHER_SUFFIX}"),
    ("CN=erik,CN=Users", "userWorkstations", "PC-17"),
    ("CN=erik,CN=Users", "mail", "erik@{DOMAIN}"),
):
    change = f"changetype: modify\\nreplace: {{attribute}}\\n{{attribute}}: {{value}}"
    database.modify_ldif(f"dn: {{name}},{{database.domain_dn()}}\\n{{change}}\\n")
"""
IN_DOMAIN = (
    f"samba-tool domain passwordsettings set --account-lockout-threshold={LOCKOUT_THRESHOLD}"
    f" && /usr/bin/python3 -c {shlex.quote(UNTIDY)} && samba-tool group addmembers '{domain.GROUP}' carol,erik"
)
TO_FLOATING = (
    f"for each in 1 2 3; do samba-tool dns delete {RECORD} {NETWORK}.$each || exit; done"
    f" && samba-tool dns add {RECORD} {FLOATING}"
)
# As on Ubuntu: after each run of apt, it restarts every service that uses a replaced file, without asking.
NEEDRESTART = """packages needrestart; echo '$nrconf{restart} = "a";' >/etc/needrestart/conf.d/automatic.conf"""
# The pauses between two attempts. An authenticator app has a new code every 30 seconds.
GATEWAY_S, BROWSER_S, CHECK_S, CAROL_S = 3, 30, 10, 2


@dataclass
class Attempts:
    """How often something was tried, and each failure with its time."""

    count: int = 0
    failures: list[str] = field(default_factory=list)

    def repeat(self, attempt: Callable[[], str], pause_s: float, ended: threading.Event) -> None:
        """`attempt` returns what went wrong, or an empty text."""
        while not ended.is_set():
            self.count += 1
            if failure := attempt():
                self.failures.append(f"{time.strftime('%X')} {failure}")
            ended.wait(pause_s)


@dataclass
class Seen:
    """What was seen during `Company.working`. The last two fields are set at its end."""

    gateway: Attempts = field(default_factory=Attempts)
    browser: Attempts = field(default_factory=Attempts)
    checks: Attempts = field(default_factory=Attempts)
    alerts: list[str] = field(init=False)
    heartbeat_gap_s: float = field(init=False)  # the longest


class Company:
    """The user anna connects to the VPN with a token, and bob opens the wiki with an authenticator app.

    Scenarios can use carol, who has not enrolled yet.
    """

    def __init__(self, site: Site) -> None:
        self.site, first = site, site.machines[0]
        site.dc.write("/srv/outside.py", Path(outside.__file__).read_text())
        site.dc.run(f"touch {outside.HEARTBEATS}; systemd-run --unit outside python3 /srv/outside.py")
        self.wiki = json.loads(first.run(f"watchword application add wiki --saml {WIKI} --acs-url {WIKI} --json"))
        site.bob = site.enroll(site.link_for("bob"))
        assert site.signs_in_everywhere()
        first.run("watchword secret set heartbeat", f"{OUTSIDE}/heartbeat\n")
        site.add_options(alerts={"heartbeat": "secret:heartbeat"}, console={"networks": [f"{NETWORK}.0/24"]})
        first.run("watchword alerts test")
        assert any("Test alert" in each for each in self.alerts()), "alerts reach the mailbox"

    def alerts(self) -> list[str]:
        return domain.emails(self.site.dc, ADMINISTRATOR)

    def holders(self) -> list[Machine]:
        """The machines that have the floating address, as their kernels say."""
        return [each for each in self.site.machines if f" {FLOATING}/" in call("ip", "-n", each.namespace, "address")]

    def heartbeats(self, since_s: float) -> list[float]:
        return [
            each for each in map(float, self.site.dc.path(outside.HEARTBEATS).read_text().split()) if each > since_s
        ]

    def until_healthy(self) -> None:
        """Waits for two heartbeats. They are a minute apart, so the alerts about earlier changes have arrived."""
        began_s = time.time()
        try:
            wait_for(lambda: len(self.heartbeats(began_s)) >= 2, "two heartbeats", seconds=600, pause_s=1)
        except AssertionError as error:
            error.add_note(self.site.status())
            raise

    @contextmanager
    def working(self, *, is_monitored: bool = True) -> Iterator[Seen]:
        """Users sign in during the block, and monitoring checks each machine in turn."""
        seen, ended, began_s, earlier = Seen(), threading.Event(), time.time(), len(self.alerts())
        orders, machines = self.site.gateway.in_turn(), cycle(self.site.machines)

        def browse() -> None:
            with browser_at(self.site.dc) as browser:
                seen.browser.repeat(lambda: self.open_wiki(browser, "bob", self.site.bob), BROWSER_S, ended)

        with ThreadPoolExecutor(3) as threads:
            running = [
                threads.submit(seen.gateway.repeat, lambda: self._connect(next(orders)), GATEWAY_S, ended),
                threads.submit(browse),
            ]
            if is_monitored:
                running.append(threads.submit(seen.checks.repeat, lambda: self._check(next(machines)), CHECK_S, ended))
            try:
                yield seen
            finally:
                ended.set()
        for each in running:
            each.result()
        seen.alerts = self.alerts()[earlier:]
        times = (began_s, *self.heartbeats(began_s), time.time())
        seen.heartbeat_gap_s = max(after - before for before, after in pairwise(times))

    @contextmanager
    def without_a_failed_sign_in(self) -> Iterator[Attempts]:
        """Beside the usual work, carol opens the wiki all the time, with a token that always has a code."""
        token, carol, ended = Token(self.site.machines[0], "carol"), Attempts(), threading.Event()

        def browse() -> None:
            with browser_at(self.site.dc) as browser:
                carol.repeat(lambda: self.open_wiki(browser, "carol", token), CAROL_S, ended)

        with self.working(is_monitored=False) as seen, ThreadPoolExecutor(1) as threads:
            browsing = threads.submit(browse)
            try:
                yield carol
            finally:
                ended.set()
        browsing.result()
        print(f"sign-ins: {seen.gateway.count} by RADIUS, {seen.browser.count + carol.count} by SAML")  # noqa: T201
        failures = {"RADIUS": seen.gateway.failures, "SAML": seen.browser.failures + carol.failures}
        assert not any(failures.values()), f"{failures}\n{self._logged_trouble()}"
        assert min(seen.gateway.count, carol.count) > 3

    def _logged_trouble(self) -> str:
        search = "journalctl -u 'watchword*' | grep -iE 'warning|error|unavailable|refused' | tail -n 80"
        return "".join(each.run(search) for each in self.site.machines)

    def _connect(self, servers: list[str]) -> str:
        answer = self.site.gateway.sign_in("anna", self.site.anna.code, servers)
        return "" if answer == ACCEPTED else answer

    def open_wiki(self, browser: Browser, user: str, app: App | Token) -> str:
        """Returns what went wrong, or an empty text."""
        try:
            response = browser.sign_in(self.wiki["start_url"], user, app, WIKI)
        except Error as error:
            return "\n".join((error.message, *getattr(error, "__notes__", ())))
        signed = XMLVerifier().verify(response.encode(), x509_cert=self.wiki["certificate"]).signed_xml
        return "" if signed.findtext(".//{*}NameID") == f"{user}@{DOMAIN}" else response

    @staticmethod
    def _check(machine: Machine) -> str:
        done = machine.attempt("watchword status --check")
        return f"{machine.name}: {done.stdout}{done.stderr}" if done.returncode else ""


def new_company(lab: Lab, package: str = "") -> Company:
    answers, base = ANSWERS | {"web.floating_address": FLOATING}, layer("needrestart", server(), NEEDRESTART)
    base = layer(package, base, f"packages {package}") if package else base
    company = Company(new_site(lab, answers, f"{IN_DOMAIN} && {TO_FLOATING}", base))
    company.until_healthy()
    return company
