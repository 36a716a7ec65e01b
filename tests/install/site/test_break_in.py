"""An intruder has root on all machines, and the site is rebuilt by docs/ransomware.md. The tests run in order."""

import json
import re
import shlex
from dataclasses import dataclass

import pytest

from cluster.node.certificates.tls_files import load_tls_files
from datastore.keys import parse_kek
from tests.install.browser import browser_at
from tests.install.gateway import ACCEPTED
from tests.install.installation import KIT
from tests.install.machines import DOMAIN, Machine, wait_for
from tests.install.site.company import Company
from tests.install.site.intrusion import STOLEN, Intrusion, intrude
from tests.install.terminal import from_manual, typed

LOOT, NODE = "/share/loot", "/var/lib/watchword/node"
WRONG_KEY = 3
SYSLOG_PORT, SYSLOG_LOG = 6514, "/srv/syslog-connections"
LISTENER = f"""import socket
server = socket.create_server(("", {SYSLOG_PORT}))
while True:
    connection, (address, _) = server.accept()
    connection.close()
    print(address, file=open("{SYSLOG_LOG}", "a"), flush=True)
"""
# Prints whether the server accepts a certificate. In TLS 1.3, a refusal arrives with the first read.
KNOCK = """import socket, ssl, sys
host, port, name = sys.argv[1:]
tls = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
tls.check_hostname, tls.verify_mode = False, ssl.CERT_NONE
tls.set_alpn_protocols(["h2"])
tls.load_cert_chain(f"{name}.pem", f"{name}.key")
connection = socket.create_connection((host, int(port)), 30)
try:
    with tls.wrap_socket(connection) as secured:
        secured.settimeout(3)
        print("accepted" if secured.recv(1) else "refused")
except TimeoutError:
    print("accepted")
except (ssl.SSLError, ConnectionError):
    print("refused")
"""


@dataclass
class Loot:
    """What the intruder has: keys for backups, and certificates with the port at which each has worked."""

    keys: list[str]
    certificates: list[tuple[str, int]]
    revision: int
    recipient: str

    def knock(self, intruder: Machine, machines: list[Machine]) -> set[str]:
        return {
            intruder.run(f"python3 -c {shlex.quote(KNOCK)} {each.address} {port} {name}").strip()
            for each in machines
            for name, port in self.certificates
        }

    def opening(self, machine: Machine, backup: str) -> list[int]:
        return [machine.attempt(f"watchword backup verify {backup} --kek {key}").returncode for key in self.keys]


def backups(company: Company) -> set[str]:
    return {f"/mnt/backups/{each.name}" for each in (company.site.lab.share / "backups").glob("*.backup")}


@pytest.fixture(scope="module")
def intrusion(company: Company) -> Intrusion:
    return intrude(company)


@pytest.fixture(scope="module")
def loot(company: Company, intrusion: Intrusion) -> Loot:
    """As root, the intruder copies all keys, and adds a recipient, a syslog server, an operator and an API key."""
    site, first = company.site, company.site.machines[0]
    site.dc.write("/srv/listener.py", LISTENER)
    site.dc.run("systemd-run --unit listener python3 /srv/listener.py")
    first.run(f"mkdir -m 700 {LOOT}; cp -a /etc/watchword/kek.key {NODE} {LOOT}")
    first.run(f"cp -a .watchword {LOOT}/root; cp -a /var/lib/watchword-agent/client {LOOT}/agent")
    first.run(f"watchword kit open /share/{KIT} --out {LOOT}/kit", site.passphrase)
    first.run(f"watchword client add backdoor --role operator --out {LOOT}/backdoor")
    first.run("watchword api-key add backdoor --role operator")
    recipient = json.loads(first.run(f"watchword key recovery-pair --out {LOOT} --json"))["recipient"]
    text = first.run("watchword site show").replace("recipients = [", f'recipients = ["{recipient}",')
    first.write("site.toml", text.replace("[settings]", f'[syslog]\nserver = "dc1.{DOMAIN}:{SYSLOG_PORT}"\n[settings]'))
    revision = json.loads(first.run("watchword site apply site.toml --json"))["revision"]
    first.run(f"watchword backup create {LOOT}/old.backup --recipient {LOOT}/recovery.pub")
    wait_for(site.dc.path(SYSLOG_LOG).exists, "the planted syslog server to be used")

    here = site.lab.share / "loot"
    kek = parse_kek("the stolen key", (here / "kek.key").read_bytes())
    node = load_tls_files(here / "node/ca.pem", here / "node/node.pem", here / "node/node.key", [kek])
    (here / "node/node.key").write_bytes(node.key_pem)
    (kit,) = (here / "kit").glob("recovery-kit-*.pem")
    names = ("root/root", "agent/agent", "backdoor/backdoor", f"kit/{kit.stem}", "node/node")
    certificates = [*((f"{LOOT}/{each}", 7400) for each in names), (f"{LOOT}/node/node", 7401)]
    keys = [f"{LOOT}/{each}" for each in ("kek.key", "recovery.key", "kit/recovery.key")]
    return Loot(keys, certificates, revision, recipient)


def test_the_loot_works_at_the_old_site(company: Company, loot: Loot) -> None:
    site = company.site
    assert loot.knock(site.dc, site.machines[1:2]) == {"accepted"}
    assert loot.opening(site.machines[0], f"{LOOT}/old.backup")[:2] == [0, 0]
    assert loot.opening(site.machines[0], min(backups(company)))[2] == 0


def test_the_kit_and_the_folder_show_what_the_intruder_did(company: Company, intrusion: Intrusion, loot: Loot) -> None:
    site = company.site
    live = from_manual("disaster-recovery.md", "trace").replace("NAME", STOLEN)
    intrusion.check(site.machines[1].run(f"{live} --json"))
    for machine in site.machines:
        machine.remove()
    site.dc.path(SYSLOG_LOG).unlink()
    site.install_new_machines(12)
    first = site.machines[0]
    first.run(f"cp /share/{KIT} .")

    search = f"{from_manual('events.md', 'backups')} --client {STOLEN} --trace"
    intrusion.check(first.run(f"{search} --json", site.passphrase))
    screen = typed(first, f"stty columns 80; {search}", {"passphrase": site.passphrase})
    print(screen)  # noqa: T201
    assert "replaying: " in screen
    assert {word for each in intrusion.events for word in each[:2] if word} <= {*screen.split()}, "a word is split"
    assert "what root did" in " ".join(screen.split())


def test_the_restore_locks_the_intruder_out(company: Company, loot: Loot) -> None:
    site, first, earlier = company.site, company.site.machines[0], backups(company)

    screen = typed(first, f"stty columns 80; {from_manual('ransomware.md', 'restore')}", {"": site.passphrase})
    print(screen)  # noqa: T201
    wait_for(lambda: backups(company) - earlier, "the first backup")
    site.passphrase = re.search(r"Passphrase: +(\S+)", screen)[1]
    site.verify_kit()
    first.run("watchword acknowledge destination_unconfirmed:syslog")  # the machines join a healthy site
    site.join(re.sub(r"\\\n +", "", screen))  # the command is continued on a second line

    said = " ".join(screen.split())
    for expected in ("CAN SIGN IN AS ANY USER", "backdoor: operator", f"anna@{DOMAIN}: operator", "prepare-key wiki"):
        assert expected in said
    assert loot.knock(site.dc, site.machines) == {"refused"}
    first.run(f"watchword kit open /share/{KIT} --out /run/kit", site.passphrase)
    for backup in backups(company) - earlier:
        assert loot.opening(first, backup) == [WRONG_KEY] * 3
        first.run(f"watchword backup verify {backup} --kek /run/kit/recovery.key")
    assert not site.dc.path(SYSLOG_LOG).exists()


def test_users_sign_in_and_only_the_unconfirmed_destination_is_a_problem(company: Company) -> None:
    site = company.site
    for _ in range(20):  # a restore skips the codes that the lost machines may have accepted
        site.anna.code()
    assert site.signs_in_everywhere()
    with browser_at(site.dc) as browser:
        wait_for(lambda: not company.open_wiki(browser, "bob", site.bob), "bob's next code", 300, pause_s=30)
    assert site.gateway.sign_in("anna", site.anna.code) == ACCEPTED
    site.machines[0].run("systemctl start watchword-drill")
    problems = json.loads(site.machines[0].attempt("watchword status --json").stdout)["problems"]
    assert [each["id"] for each in problems if each["severity"] != "notice"] == ["destination_unconfirmed:syslog"]


def test_a_revert_brings_nothing_back_and_syslog_starts_when_it_is_confirmed(company: Company, loot: Loot) -> None:
    site, first = company.site, company.site.machines[0]
    first.run(f"watchword site revert {loot.revision}")
    assert loot.recipient not in first.run("watchword site show")
    assert not site.dc.path(SYSLOG_LOG).exists()
    site.add_options(syslog={"confirmed": True})
    wait_for(site.dc.path(SYSLOG_LOG).exists, "a connection to the syslog server")
