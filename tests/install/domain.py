"""The fourth machine: a Samba domain controller with DNS, the company's CA, a mail sink, and a gateway's `radclient`.

    dc = domain.start(lab)                        # dc1.corp.example, 192.0.2.4
    vpn = domain.member(lab, "vpn-1", 1)          # running; it asks dc1 for names, and trusts the company's CA

DNS knows vpn-1 to vpn-3, and mfa.corp.example with their three addresses. /share has `ca.pem`, and the certificate of
mfa.corp.example as `web.pem` and `web.key`. The users anna and bob are in the group "VPN users"; carol is not. The mail
sink is at dc1.corp.example:25, offers STARTTLS, and needs no password.

`add_second` adds dc2, a stand-in for a second domain controller and name server. Members that are made later know both.
"""

import email
import email.policy
import shutil
from collections.abc import Iterator
from contextlib import contextmanager

from tests.install import bases, relay
from tests.install.machines import DOMAIN, NETWORK, Lab, Machine, wait_for
from tests.support.debian_packages import program

ADDRESS = f"{NETWORK}.4"
SECOND = f"{NETWORK}.8"
WEB_NAME = f"mfa.{DOMAIN}"
GROUP = "VPN users"
READER = f"watchword@{DOMAIN}"
# Of every account.
PASSWORD = "Winter-2031-blue"

SAMBA = "samba samba-ad-dc samba-ad-provision samba-dsdb-modules samba-vfs-modules winbind"
PROVISION = f"""
mkdir /etc/company && cd /etc/company
new="openssl req -x509 -newkey rsa:2048 -nodes -days 3650"
# With OpenSSL's defaults, it lacks the extension keyUsage, which Python's own checks want from 3.13 on.
$new -subj "/CN=Example CA" -keyout ca.key -out ca.pem
issue() {{
    $new -CA ca.pem -CAkey ca.key -subj "/CN=$2" -addext "subjectAltName=DNS:$2,DNS:$3" \\
        -addext basicConstraints=CA:FALSE -keyout "$1.key" -out "$1.pem"
}}
issue dc1 dc1.{DOMAIN} {DOMAIN},DNS:dc2.{DOMAIN}
issue web {WEB_NAME} "*.{DOMAIN}"
cp ca.pem /usr/local/share/ca-certificates/company.crt && update-ca-certificates

rm /etc/samba/smb.conf
samba-tool domain provision --realm={DOMAIN.upper()} --domain=CORP --server-role=dc --host-name=dc1 \\
    --host-ip={ADDRESS} --adminpass={PASSWORD} --option="netbios name=DC1" --option="tls cafile=/etc/company/ca.pem" \\
    --option="tls certfile=/etc/company/dc1.pem" --option="tls keyfile=/etc/company/dc1.key"
sed -i '/dns forwarder/d' /etc/samba/smb.conf
samba-tool domain passwordsettings set --max-pwd-age=0
samba-tool user create watchword {PASSWORD}
for user in anna bob carol; do
    samba-tool user create $user {PASSWORD} --given-name=$user --surname=Example --mail-address=$user@{DOMAIN}
done
samba-tool group add "{GROUP}"
samba-tool group addmembers "{GROUP}" anna,bob
/usr/bin/python3 /run/files/names.py

cp /run/files/*.service /etc/systemd/system
systemctl mask samba-ad-dc smbd nmbd winbind
systemctl enable domain mail-sink
"""
# `samba-tool dns` needs a running server, so the records are written to the database.
NAMES = f"""
from samba.auth import system_session
from samba.dcerpc import dnsp
from samba.ndr import ndr_pack
from samba.param import LoadParm
from samba.samdb import SamDB

options = LoadParm()
options.load_default()
database = SamDB(session_info=system_session(), lp=options)
zone = f"DC={DOMAIN},CN=MicrosoftDNS,DC=DomainDnsZones,{{database.domain_dn()}}"
for name, numbers in {{"vpn-1": [1], "vpn-2": [2], "vpn-3": [3], "mfa": [1, 2, 3]}}.items():
    records = []
    for number in numbers:
        record = dnsp.DnssrvRpcRecord()
        record.wType, record.rank, record.dwTtlSeconds = dnsp.DNS_TYPE_A, dnsp.DNS_RANK_ZONE, 900
        record.data = f"{NETWORK}.{{number}}"
        records.append(ndr_pack(record))
    database.add({{"dn": f"DC={{name}},{{zone}}", "objectClass": "dnsNode", "dnsRecord": records}})
"""
UNIT = "[Service]\nExecStart={}\n[Install]\nWantedBy=multi-user.target\n"
SINK = (
    "/usr/bin/python3 -m aiosmtpd --nosetuid --listen 0.0.0.0:25 --tlscert /etc/company/dc1.pem"
    " --tlskey /etc/company/dc1.key --no-requiretls --class aiosmtpd.handlers.Mailbox /var/mail/sink"
)


def base() -> bases.Base:
    programs = bases.layer("samba", bases.debian(12), f"packages {SAMBA} python3-aiosmtpd freeradius-utils curl")
    files = {
        "names.py": NAMES,
        "domain.service": UNIT.format("/usr/sbin/samba --foreground --no-process-group --model single"),
        "mail-sink.service": UNIT.format(SINK),
    }
    return bases.layer("domain", programs, PROVISION, {name: text.encode() for name, text in files.items()})


def start(lab: Lab) -> Machine:
    dc = lab.new("dc1", 4, base(), name_server=ADDRESS)
    dc.start()
    for name in ("ca.pem", "web.pem", "web.key"):
        shutil.copy(dc.path(f"/etc/company/{name}"), lab.share)
    wait_until_ready(dc)
    return dc


def add_second(dc: Machine) -> None:
    second = dc.lab.new("dc2", 8, base(), name_server=SECOND)
    (units := second.home / "changes/etc/systemd/system").mkdir(parents=True)
    (units / "domain.service").write_text(UNIT.format(f"/usr/bin/python3 /etc/relay.py {ADDRESS}"))
    shutil.copy(relay.__file__, second.home / "changes/etc")
    second.start()
    add = f"samba-tool dns add -U administrator%{PASSWORD} dc1 {DOMAIN}"
    dc.run(f"{add} dc2 A {SECOND}; {add} _ldap._tcp SRV 'dc2.{DOMAIN} 389 0 100'")
    wait_until_ready(second)


@contextmanager
def first_off(dc: Machine) -> Iterator[None]:
    """dc1 is silent to all machines, except that it still does the work of its stand-in."""
    iptables = ("ip", "netns", "exec", dc.namespace, program("iptables", "iptables"))
    rule = ("INPUT", "-i", "eth0", "!", "-s", SECOND, "-j", "DROP")
    bases.call(*iptables, "-A", *rule)
    try:
        yield
    finally:
        bases.call(*iptables, "-D", *rule)


def wait_until_ready(dc: Machine) -> None:
    answers = f"getent hosts {WEB_NAME} && : </dev/tcp/{ADDRESS}/636 && : </dev/tcp/{ADDRESS}/25"
    try:
        wait_for(lambda: dc.attempt(answers).returncode == 0, "the domain controller to answer", pause_s=0.5)
    except AssertionError as error:
        error.add_note(dc.attempt(answers).stderr + dc.run("journalctl -n 30 -u domain -u mail-sink"))
        raise


def member(lab: Lab, name: str, number: int, on: bases.Base | None = None) -> Machine:
    """A running machine of the company, without Watchword. Its name is only in DNS."""
    ca = (base()[0] / "etc/company/ca.pem").read_bytes()
    trust = "cp /run/files/company.crt /usr/local/share/ca-certificates && update-ca-certificates"
    servers = f"{ADDRESS} {SECOND}" if lab.machine("dc2").home.exists() else ADDRESS
    machine = lab.new(name, number, bases.layer("member", on or bases.server(), trust, {"company.crt": ca}), servers)
    machine.start()
    return machine


def emails(dc: Machine, user: str) -> list[str]:
    """The text of the emails that a user has received, oldest first."""
    return [text for recipients, text in all_emails(dc) if f"{user}@{DOMAIN}" in recipients]


def all_emails(dc: Machine) -> list[tuple[str, str]]:
    """The recipients and the text of every email, oldest first."""
    files = sorted(dc.path("/var/mail/sink/new").glob("*"), key=lambda file: file.stat().st_mtime)
    messages = [email.message_from_bytes(file.read_bytes(), policy=email.policy.default) for file in files]
    return [(str(each["X-RcptTo"]), each.get_body(("plain",)).get_content()) for each in messages]
