"""An intruder has root on all machines, and the site is rebuilt by docs/break-in.md. The tests run in order."""

import json
import re
import shlex
import time
import tomllib
from dataclasses import dataclass, replace

import pyotp
import pytest
import tomli_w
from signxml.exceptions import InvalidSignature

from cluster.node.certificates.tls_files import load_tls_files
from cluster.state.restored_state import COUNTER_JUMP
from datastore.keys import parse_kek
from tests.install import domain
from tests.install.browser import browser_at
from tests.install.gateway import ACCEPTED, REJECTED, UNANSWERED, Token
from tests.install.installation import KIT, LINK
from tests.install.machines import DOMAIN, Machine, wait_for
from tests.install.site.company import OUTSIDE, Company
from tests.install.site.intrusion import (
    PLANTED_ADDRESS,
    PLANTED_SECRET,
    STOLEN,
    USERS,
    WITH_ADDRESS,
    WITH_PHONE,
    WITH_ROLE,
    Intrusion,
    intrude,
    name_of,
    secret_of,
)
from tests.install.terminal import from_manual, typed
from tools.output import SERVICE_PREFIX

LOOT, NODE = "/share/loot", "/var/lib/watchword/node"
WRONG_KEY = 3
AFTER_RESTORE = {"break_in", "destination_unconfirmed:syslog", "staff_unmatched"}  # the last is for the planted role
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
# Prints how many of the secrets on standard input give a code that is accepted.
TRY_CODES = """import json, sys, pyotp
from concurrent.futures import ThreadPoolExecutor
from watchword.blocking import BlockingClient
from watchword.profile import load_profile
secrets = json.load(sys.stdin)
with BlockingClient(load_profile("checker/client.toml")) as client, ThreadPoolExecutor(8) as threads:
    print(sum(threads.map(lambda user: client.verify(user, pyotp.TOTP(secrets[user]).now()).accepted, secrets)))
"""
NEW_CERTIFICATE = (
    "openssl req -x509 -newkey rsa:2048 -nodes -days 365 -CA /etc/company/ca.pem -CAkey /etc/company/ca.key"
    f" -subj /CN={domain.WEB_NAME} -addext 'subjectAltName=DNS:{domain.WEB_NAME},DNS:*.{DOMAIN}'"
    " -addext basicConstraints=CA:FALSE -keyout /share/web.key -out /share/web.pem"
)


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
    print(screen)  # noqa: T201 - for review
    assert "replaying: " in screen
    assert {word for each in intrusion.events for word in each[:2] if word} <= {*screen.split()}, "a word is split"
    assert "what root did" in " ".join(screen.split())


def test_the_restore_locks_the_intruder_out(company: Company, loot: Loot) -> None:
    site, first, earlier = company.site, company.site.machines[0], backups(company)

    screen = typed(first, f"stty columns 80; {from_manual('break-in.md', 'restore')}", {"": site.passphrase})
    print(screen)  # noqa: T201 - for review
    wait_for(lambda: backups(company) - earlier, "the first backup")
    site.passphrase = re.search(r"Passphrase: +(\S+)", screen)[1]
    site.verify_kit()
    for each in AFTER_RESTORE:  # the machines join a healthy site
        first.run(f"watchword acknowledge {each}")
    site.join(re.sub(r"\\\n +", "", screen))  # the command is continued on a second line

    first.run("watchword acknowledge break_in --days 0")

    said = " ".join(screen.split())
    for expected in ("CAN SIGN IN AS ANY USER", "backdoor (operator)"):
        assert expected in said
    assert said.endswith("token secrets. To see what is left to do, run: watchword break-in status")
    assert loot.knock(site.dc, site.machines) == {"refused"}
    first.run(f"watchword kit open /share/{KIT} --out /run/kit", site.passphrase)
    for backup in backups(company) - earlier:
        assert loot.opening(first, backup) == [WRONG_KEY] * 3
        first.run(f"watchword backup verify {backup} --kek /run/kit/recovery.key")
    assert not site.dc.path(SYSLOG_LOG).exists()


def test_users_sign_in_and_only_the_unfinished_recovery_is_a_problem(company: Company) -> None:
    site = company.site
    for _ in range(20):  # a restore skips the codes that the lost machines may have accepted
        site.anna.code()
    assert site.signs_in_everywhere()
    with browser_at(site.dc) as browser:
        wait_for(lambda: not company.open_wiki(browser, "bob", site.bob), "bob's next code", 300, pause_s=30)
    assert site.gateway.sign_in("anna", site.anna.code) == ACCEPTED
    site.machines[0].run("systemctl start watchword-drill")
    problems = json.loads(site.machines[0].attempt("watchword status --json").stdout)["problems"]
    warnings = {each["id"] for each in problems if each["severity"] != "notice"}
    assert warnings == AFTER_RESTORE


def test_a_revert_brings_nothing_back_and_syslog_starts_when_it_is_confirmed(company: Company, loot: Loot) -> None:
    site, first = company.site, company.site.machines[0]
    first.run(f"watchword site revert {loot.revision}")
    assert loot.recipient not in first.run("watchword site show")
    assert not site.dc.path(SYSLOG_LOG).exists()
    site.add_options(syslog={"confirmed": True})
    wait_for(site.dc.path(SYSLOG_LOG).exists, "a connection to the syslog server")


def left(company: Company) -> list[dict[str, str]]:
    """What the report lists. `status` must warn for as long as there is anything."""
    first = company.site.machines[0]
    status = company.site.status()
    items = json.loads(first.run(f"{from_manual('break-in.md', 'status')} --json"))["items"]
    assert not items or ("break-in is not finished" in status and not status.startswith("Healthy")), status
    return items


def follow(company: Company, block: str) -> str:
    """Types the manual's commands, and answers yes. A list without items has no question."""
    screens, lists = [], {each["list"] for each in left(company)}
    for line in map(str.strip, from_manual("break-in.md", block).splitlines()):
        asks = "confirm" not in line or line.split()[-1] in lists
        screens.append(
            typed(
                company.site.machines[0], f"stty columns 80; {line}", {line.split()[2].title(): "y"} if asks else None
            )
        )
        print(f"# {line}", *screens[-1].splitlines()[-30:], sep="\n")  # noqa: T201 - for review
    return "".join(screens)


def stolen_codes_accepted(company: Company) -> int:
    secrets = json.dumps({name_of(number): secret_of(number) for number in range(USERS)})
    return int(company.site.machines[0].run(f"{SERVICE_PREFIX}/bin/python -c {shlex.quote(TRY_CODES)}", secrets))


def test_the_staff_and_the_site_file_come_first(company: Company) -> None:
    site, first = company.site, company.site.machines[0]
    print(typed(first, "stty columns 80; watchword break-in status; watchword status"))  # noqa: T201 - for review
    assert f"{USERS + 1:,} authenticator apps" in site.status()
    assert first.attempt("watchword status --check").returncode == 1
    assert "must be reviewed first" in first.attempt("watchword break-in replace --yes").stderr
    assert WITH_ROLE in first.run("watchword break-in status staff")
    first.run(f"watchword user role {WITH_ROLE} none")
    tables = tomllib.loads(first.run("watchword site show"))
    del tables["syslog"]
    first.write("site.toml", tomli_w.dumps(tables))
    first.run("watchword site apply site.toml")
    renewed = json.loads(first.run(f"watchword kit create --from /share/{KIT} --json", site.passphrase))
    site.passphrase = renewed.get("passphrase") or site.passphrase
    site.verify_kit()
    follow(company, "review")

    def unreviewed() -> set[str]:
        return {each["user_id"] for each in left(company) if each["list"] == "emails"}

    imported = {*map(name_of, range(USERS))}
    wait_for(lambda: unreviewed() == imported, "the directory to supply its users' addresses", 180, pause_s=3)


def test_the_listed_commands_replace_the_keys_and_secrets(company: Company) -> None:
    site, first, stolen = company.site, company.site.machines[0], company.site.gateway
    site.dc.run(f"samba-tool user setpassword watchword --newpassword=New-{domain.PASSWORD}")
    site.dc.run(NEW_CERTIFICATE)
    values = {"directory": f"New-{domain.PASSWORD}", "heartbeat": f"{OUTSIDE}/new/heartbeat"}
    for name, file in (("web-certificate", "web.pem"), ("web-key", "web.key"), ("directory-ca", "ca.pem")):
        values[name] = (site.lab.share / file).read_text()
    for _ in range(2):  # a signing key takes two steps
        for item in (each for each in left(company) if each["list"] in ("signing-keys", "secrets")):
            line = item["detail"].removesuffix(" --file PATH")
            done = first.attempt(f"{line} --json", values[item["name"]] if " set " in line else "")
            print(line, done.returncode, done.stderr)  # noqa: T201 - for review
            assert done.returncode == 0 or item["name"] == "web-certificate", "only that one must wait for its key"
            if secret := done.stdout and json.loads(done.stdout).get("secret"):
                site.gateway = replace(stolen, secret=secret)
    assert not {"signing-keys", "secrets"} & {each["list"] for each in left(company)}
    wait_for(site.signs_in_everywhere, "the new secrets to be in use", 300, pause_s=3)
    assert stolen.sign_in("anna", site.anna.code, stolen.servers[:1]) == UNANSWERED


def test_no_stolen_code_works_in_the_end_and_only_then_the_problem_ends(company: Company) -> None:
    site, first = company.site, company.site.machines[0]
    first.run("watchword client add checker --role frontend --out checker")
    assert stolen_codes_accepted(company) == USERS
    early = json.loads(first.run(f"watchword break-in replace --user {WITH_ADDRESS} --yes --json"))
    assert [each["outcome"] for each in early["users"]] == ["unreviewed-email"]
    assert PLANTED_ADDRESS in first.run("watchword break-in status emails")
    assert WITH_PHONE in first.run("watchword break-in status phones")
    first.run(f"watchword user set {WITH_ADDRESS} --mail {WITH_ADDRESS}; watchword user set {WITH_PHONE} --phone ''")
    follow(company, "addresses")

    began_s = time.monotonic()
    assert f"Queued {USERS + 1:,} setup links" in follow(company, "replace")
    wait_for(lambda: {each["list"] for each in left(company)} == {"hardware"}, "the links", 900, pause_s=10)
    print(f"The apps were replaced in {time.monotonic() - began_s:.0f} s.")  # noqa: T201 - for review
    old_token, site.anna = site.anna, Token(first, "anna")
    follow(company, "rest")
    wait_for(lambda: "break-in" not in site.status(), "the problem to end", pause_s=2)
    assert left(company) == []

    assert stolen_codes_accepted(company) == 0
    planted = pyotp.HOTP(PLANTED_SECRET).at(1 + COUNTER_JUMP)
    for user, code in (("anna", old_token.code), ("bob", site.bob.code), ("carol", lambda: planted)):
        assert site.gateway.sign_in(user, code) == REJECTED
    links = {to: found[0] for to, text in domain.all_emails(site.dc) if (found := re.search(LINK, text))}
    assert PLANTED_ADDRESS not in links
    assert links.keys() >= {*map(name_of, range(USERS))}
    site.bob = site.enroll(links[f"bob@{DOMAIN}"])
    assert json.loads(first.run("watchword break-in replace --yes --json"))["users"] == []
    with browser_at(site.dc) as browser, pytest.raises(InvalidSignature):  # the wiki still expects the stolen key
        company.open_wiki(browser, "bob", site.bob)
    assert site.signs_in_everywhere()
    site.settle(3)
