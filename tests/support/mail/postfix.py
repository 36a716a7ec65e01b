"""A real Postfix in a directory of its own. It delivers to Maildirs there."""

import email
import email.policy
import os
import shutil
import subprocess
import tempfile
from email.message import EmailMessage
from pathlib import Path

import pytest

from tests.support.debian_packages import packages, program
from tests.support.end_to_end.running import free_ports, wait_for
from tests.support.services.certificates import Authority

DOMAIN = "example.org"
USER, PASSWORD = "watchword", "a password for mail"
NOBODY = 65534

MAIN = """
compatibility_level = 3.6
queue_directory = {root}/queue
data_directory = {root}/data
maillog_file = {root}/log/maillog
maillog_file_prefixes = {root}/log
myhostname = mail.{domain}
mydestination =
inet_interfaces = 127.0.0.1
inet_protocols = ipv4
alias_maps =
virtual_mailbox_domains = {domain}
virtual_mailbox_base = {root}/mail
virtual_mailbox_maps = texthash:{root}/boxes
virtual_uid_maps = static:{nobody}
virtual_gid_maps = static:{nobody}
smtpd_tls_cert_file = {root}/server.pem
smtpd_tls_key_file = {root}/server.key
smtpd_sasl_type = cyrus
smtpd_recipient_restrictions = check_recipient_access texthash:{root}/access, permit
smtpd_delay_reject = no
"""
MASTER = """
{starttls} inet n - n - - smtpd -o smtpd_tls_security_level=encrypt -o smtpd_sasl_auth_enable=yes
    -o smtpd_sender_restrictions=permit_sasl_authenticated,reject
{first} inet n - n - - smtpd -o smtpd_tls_wrappermode=yes
{plain} inet n - n - - smtpd
cleanup unix n - n - 0 cleanup
qmgr unix n - n 300 1 qmgr
tlsmgr unix - - n 1000? 1 tlsmgr
rewrite unix - - n - - trivial-rewrite
bounce unix - - n - 0 bounce
defer unix - - n - 0 bounce
trace unix - - n - 0 bounce
verify unix - - n - 1 verify
proxymap unix - - n - - proxymap
error unix - - n - - error
retry unix - - n - - error
virtual unix - n n - - virtual
anvil unix - - n - 1 anvil
postlog unix-dgram n - n - 1 postlogd
"""
SASL = """
pwcheck_method: auxprop
auxprop_plugin: sasldb
sasldb_path: {root}/passwords
mech_list: PLAIN
"""


class Postfix:
    """Accepts mail for `NAME@example.org`, with the given names.

    It refuses `later@` for now, `policy@` because of a policy, and all other addresses for good.
    """

    def __init__(self, *names: str) -> None:
        if os.geteuid() != 0:
            pytest.skip("machine: Postfix starts its daemons as root")
        self.program = program("postfix", "postfix")
        passwords = program("saslpasswd2", "sasl2-bin")
        packages("libsasl2-modules")
        # Its daemons run as other users, who can't read pytest's own directories.
        self.root = Path(tempfile.mkdtemp(prefix="watchword-postfix-"))
        self.root.chmod(0o755)
        port = free_ports()
        self.ports = {"starttls": port, "first": port + 1, "none": port + 2}
        known = {"root": self.root, "domain": DOMAIN, "nobody": NOBODY}
        for name in ("config", "queue", "data", "log", "mail", "config/sasl"):
            (self.root / name).mkdir()
        shutil.chown(self.root / "data", "postfix")
        os.chown(self.root / "mail", NOBODY, NOBODY)
        (self.root / "config" / "main.cf").write_text(MAIN.format(**known))
        lines = MASTER.format(starttls=port, first=port + 1, plain=port + 2)
        (self.root / "config" / "master.cf").write_text(lines)
        (self.root / "config" / "sasl" / "smtpd.conf").write_text(SASL.format(**known))
        (self.root / "boxes").write_text("".join(f"{name}@{DOMAIN} {name}/\n" for name in (*names, "later", "policy")))
        (self.root / "access").write_text(
            f"later@{DOMAIN} 450 4.2.1 The mailbox of somebody@{DOMAIN} is busy\n"
            f"policy@{DOMAIN} 554 5.7.1 Not for you\n"
        )
        self.ca_file = self.root / "ca.pem"
        authority = Authority()
        leaf = authority.leaf()
        self.ca_file.write_bytes(authority.certificate_pem)
        (self.root / "server.pem").write_bytes(leaf.certificate_pem)
        (self.root / "server.key").write_bytes(leaf.key_pem)
        database = self.root / "passwords"
        self._run(passwords, "-p", "-c", "-f", str(database), "-u", f"mail.{DOMAIN}", USER, given=PASSWORD)
        shutil.chown(database, "postfix")
        self.start()

    def _run(self, *command: str, given: str = "") -> None:
        subprocess.run(command, input=given, text=True, check=True, capture_output=True, timeout=60)

    def start(self) -> None:
        self._run(self.program, "-c", str(self.root / "config"), "start")

    def stop(self) -> None:
        self._run(self.program, "-c", str(self.root / "config"), "stop")

    def close(self) -> None:
        self.stop()
        shutil.rmtree(self.root)

    def box(self, name: str) -> list[EmailMessage]:
        """The mails that have arrived for a name, in any order."""
        found = (self.root / "mail" / name / "new").glob("*")
        return [email.message_from_bytes(path.read_bytes(), policy=email.policy.default) for path in found]  # type: ignore[misc]

    def arrived(self, name: str, number: int = 1) -> list[EmailMessage]:
        wait_for(lambda: len(self.box(name)) >= number, f"{number} mails for {name}")
        return self.box(name)
