"""An administrator rehearses a recovery on a spare machine while users sign in, and later needs the real one.

The tests run in order.
"""

import json
import re
import shlex
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass

import pytest

from tests.install import domain, packages
from tests.install.browser import browser_at
from tests.install.gateway import ACCEPTED, REJECTED, Token
from tests.install.installation import KIT
from tests.install.machines import DOMAIN, NETWORK, Machine, wait_for
from tests.install.site.company import FLOATING, Company
from tests.install.terminal import from_manual, typed
from tests.support.debian_packages import program

GATEWAY, TESTER = domain.ADDRESS, f"{NETWORK}.20"  # the browser is at the gateway; the manual has the other address
NOTICE = "This is a recovery rehearsal."
SKIPPED_CODES = 20
DNS, LDAP, LDAPS, HTTPS, RADIUS = 53, 389, 636, 443, 1812


@dataclass
class Trial:
    """The user carol tests it, with a token that the live site has had since before."""

    machine: Machine
    carol: Token
    hosts_line: str = ""
    secret: str = ""  # of TESTER

    def signs_in_by_radius(self, company: Company) -> bool:
        return company.site.gateway.sign_in("carol", self.carol.code, [self.machine.address]) == ACCEPTED

    def check_browser(self, company: Company) -> None:
        with browser_at(company.site.dc, hosts=self.hosts_line) as browser:
            assert company.open_wiki(browser, "carol", self.carol) == ""
            for name, url in (("portal", "/"), ("console", "/console"), ("error", "/missing"), ("saml", "")):
                with browser.visit(f"https://{domain.WEB_NAME}{url}" if url else company.wiki["start_url"]) as page:
                    assert page.get_by_text(NOTICE).is_visible(), name
                    for width in (1000, 360):  # to look at
                        page.set_viewport_size({"width": width, "height": 640})
                        page.screenshot(path=company.site.lab.folder / f"trial-{name}-{width}.png")


@pytest.fixture(scope="module")
def trial(company: Company) -> Trial:
    site = company.site
    site.dc.run(f"samba-tool dns add -U administrator%{domain.PASSWORD} dc1 {DOMAIN} spare A {NETWORK}.5")
    machine = site.install_on(domain.member(site.lab, "spare", 5), packages.built())
    carol = Token(site.machines[0], "carol")
    until_archived(site.machines[0])
    return Trial(machine, carol)


def until_archived(machine: Machine) -> None:
    def highest(field: str) -> int:
        nodes = json.loads(machine.run("watchword status --json"))["nodes"]
        return max((each | (each["archive"] or {})).get(field) or 0 for each in nodes)

    applied = highest("applied_index")
    wait_for(lambda: highest("archived_index") >= applied, "the archive", pause_s=1)


def of_manual(name: str) -> str:
    return from_manual("drills.md", name).replace(KIT, f"/share/{KIT}")


@contextmanager
def packets_of(machine: Machine) -> Iterator[set[str]]:
    """Records all IP packets that the machine sends, at the switch. At the end, the set says what they were for."""
    file, found = machine.lab.folder / "trial.packets", set[str]()
    tcpdump = (program("tcpdump", "tcpdump"), "-Z", "root", "-i", machine.name, "-Q", "in", "-nqtl")
    # The kernel's own IPv6 neighbor discovery is left out.
    command = ["ip", "netns", "exec", machine.lab.name, *tcpdump, "ip or (ip6 and (tcp or udp))"]
    with file.open("w") as lines, subprocess.Popen(command, stdout=lines, stderr=subprocess.PIPE, text=True) as process:
        try:
            assert any("listening on" in each for each in process.stderr)
            yield found
        finally:
            process.terminate()
        assert "\n0 packets dropped by kernel" in process.stderr.read()
    found.update(map(purpose_of, filter(None, file.read_text().splitlines())))


def purpose_of(line: str) -> str:
    match = re.match(r"IP [\d.]+\.(\d+) > (\d+\.\d+\.\d+\.\d+)\.(\d+): ", line)
    if match and match[2] in {domain.ADDRESS, domain.SECOND} and int(match[3]) in {DNS, LDAP}:
        return f"request to {match[3]}"
    if match and match[2] in {GATEWAY, TESTER} and int(match[1]) in {HTTPS, RADIUS}:
        return f"answer from {match[1]}"
    return line


def wrong_passwords(company: Company) -> int:
    return int(company.site.dc.run("samba-tool user show carol --attributes=badPwdCount").split()[-1])


def start(company: Company, trial: Trial) -> None:
    company.site.dc.run(f"ip address replace {TESTER}/24 dev eth0")
    command = f"stty columns 80; {of_manual('trial')} --allow {GATEWAY}"
    screen = typed(trial.machine, command, {"": company.site.passphrase})
    (company.site.lab.folder / "trial.screen").write_text(screen)
    assert "Rehearsal passed:" in screen
    assert f"directory ldap://dc1.{DOMAIN}" in screen.partition("Not checked:")[0]
    trial.hosts_line = re.search(rf"^   ({trial.machine.address} {domain.WEB_NAME})$", screen, re.MULTILINE)[1]
    trial.secret = json.loads(trial.machine.run(f"{of_manual('gateway')} --json"))["secret"]
    for _ in range(SKIPPED_CODES):
        trial.carol.code()


def provoke(company: Company, trial: Trial) -> None:
    """Does what makes a live site send email, synchronize, or alert its administrator."""
    site, spare = company.site, trial.machine
    site.dc.run(f"samba-tool user create dave {domain.PASSWORD} --mail-address=dave@{DOMAIN}")
    site.dc.run(f"samba-tool group addmembers '{domain.GROUP}' dave")
    site.machines[0].run("watchword directory sync")
    spare.run(f"watchword user add tester --mail tester@{DOMAIN}; watchword user enroll tester")
    spare.run("watchword user role tester operator; watchword user role tester none; watchword site check")
    for refused in ("alerts test", "backup create /mnt/backups", "machine code", "kit create", "failover --yes"):
        assert "rehearsal" in spare.attempt(f"watchword {refused}").stderr, refused


def test_a_trial_runs_beside_the_live_site_and_leaves_no_trace(company: Company, trial: Trial) -> None:
    site, spare, holders = company.site, trial.machine, company.holders()
    carols_emails = domain.emails(site.dc, "carol")

    with company.working() as seen, packets_of(spare) as packets:
        start(company, trial)
        assert trial.signs_in_by_radius(company)
        trial.check_browser(company)
        wrong = f'User-Name="carol",User-Password="wrong",Message-Authenticator=0x00,Packet-Src-IP-Address={TESTER}'
        answer = site.dc.attempt(f"radclient -x {spare.address} auth {shlex.quote(trial.secret)}", wrong)
        assert (f"Received {REJECTED}" in answer.stdout, wrong_passwords(company)) == (True, 1)
        provoke(company, trial)

        spare.stop()
        spare.start()
        try:
            wait_for(lambda: spare.attempt("watchword status --check").returncode == 0, "its node", pause_s=2)
        except AssertionError as error:
            error.add_note(spare.attempt("watchword status 2>&1").stdout)
            raise
        assert spare.run("watchword status").startswith("REHEARSAL since ")
        assert trial.signs_in_by_radius(company)
        trial.check_browser(company)
        company.until_healthy()  # a live site's services would have sent their heartbeats by now

    assert packets == {f"request to {DNS}", f"request to {LDAP}", f"answer from {HTTPS}", f"answer from {RADIUS}"}
    assert (seen.gateway.failures, seen.browser.failures, seen.checks.failures, seen.alerts) == ([], [], [], [])
    assert min(seen.gateway.count, seen.browser.count, seen.checks.count) > 3
    assert (len(domain.emails(site.dc, "dave")), domain.emails(site.dc, "carol")) == (1, carols_emails)
    assert domain.emails(site.dc, "tester") == []
    assert "dave" not in spare.run("watchword user list")
    assert (company.holders(), FLOATING in spare.run("ip address")) == (holders, False)
    assert not re.search("spare|REHEARSAL", site.machines[0].run("watchword status; watchword machine list 2>&1"))
    (member,) = json.loads(spare.run("watchword status --json"))["nodes"]
    of_trial = re.compile(rf"^2-|^watchword-\w+-2-|{member['member_id'][:8]}")
    assert [each.name for each in (site.lab.share / "backups").iterdir() if of_trial.search(each.name)] == []
    site.machines[0].run("systemctl start watchword-drill; watchword status --check")


def test_the_trial_answers_only_the_named_addresses(company: Company, trial: Trial) -> None:
    dc, spare, stranger = company.site.dc, trial.machine, f"{NETWORK}.44"
    dc.run(f"ip address replace {stranger}/24 dev eth0")
    spare.run("watchword application remove trial-test")
    added = spare.run(f"watchword application add both --radius {TESTER} --radius {stranger} --json")
    spare.run(f"watchword application add git --ldap {TESTER} --ldap {stranger}")
    radclient = f"radclient -r 1 -t 5 {spare.address} auth {shlex.quote(json.loads(added)['secret'])}"
    request = f'User-Name="carol",User-Password="{domain.PASSWORD}",Message-Authenticator=0x00,Packet-Src-IP-Address='

    def answers(source: str) -> list[bool]:
        pages = f"curl -fsS -m 5 --interface {source} https://{domain.WEB_NAME}/"
        pages += f" --resolve {domain.WEB_NAME}:{HTTPS}:{spare.address}"
        ldap = f"timeout 5 openssl s_client -bind {source} -connect {spare.address}:{LDAPS}"
        by_radius = "Received Access-" in dc.attempt(radclient, request + source).stdout
        return [by_radius, *(dc.attempt(each).returncode == 0 for each in (pages, ldap))]

    assert (answers(TESTER), answers(stranger)) == ([True] * 3, [False] * 3)
    pid = spare.run("systemctl show --value -p MainPID watchword").strip()
    listening = [each.split()[4] for each in spare.run("ss -Hltunp").splitlines() if f"pid={pid}," in each]
    assert {re.search(r"[\d.]+(?=]?:\d+$)", each)[0] for each in listening} == {"127.0.0.1"}


def test_leave_erases_the_trials_keys(trial: Trial) -> None:
    spare = trial.machine
    spare.run(f"{of_manual('leave')} --yes")

    places = "/etc/watchword /etc/systemd/system/watchword* /var/lib/watchword* /run/watchword* ~/.watchword*"
    left = spare.attempt(f"find {places} /var/lib/private -type f").stdout.split()
    assert sorted(left) == ["/run/watchword-setup/lock", "/var/lib/watchword-agent/agent.toml"]
    assert spare.run("ss -Hltun") == ""


def test_the_restore_after_the_loss_of_the_live_site_has_its_last_change(company: Company, trial: Trial) -> None:
    site, spare = company.site, trial.machine
    site.machines[0].run(f"watchword user disable bob@{DOMAIN}")
    until_archived(site.machines[0])
    for each in site.machines:
        each.kill()

    restored = json.loads(spare.run(f"watchword restore --kit /share/{KIT} /mnt/backups --json", site.passphrase))

    assert (restored["incarnation"], "trial" in restored) == (2, False)
    users = {each["user_id"]: each["state"] for each in json.loads(spare.run("watchword user list --json"))["users"]}
    assert (users[f"bob@{DOMAIN}"], users[f"dave@{DOMAIN}"], "tester" in users) == ("disabled", "enabled", False)
    for _ in range(SKIPPED_CODES):
        site.anna.code()
    assert site.gateway.sign_in("anna", site.anna.code, [spare.address]) == ACCEPTED
