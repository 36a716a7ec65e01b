"""A real OpenLDAP with a certificate and a few people."""

import subprocess
from pathlib import Path

import psutil

from tests.support.debian_packages import program
from tests.support.end_to_end.running import Process, free_ports, wait_for
from tests.support.radius.freeradius import PASSWORD
from tests.support.services.certificates import Authority

CONFIGURATION = """
include /etc/ldap/schema/core.schema
include /etc/ldap/schema/cosine.schema
include /etc/ldap/schema/inetorgperson.schema
modulepath /usr/lib/ldap
moduleload back_mdb
moduleload ppolicy
# Like Active Directory: a bind with an empty password succeeds, as anonymous.
allow bind_anon_cred
TLSCACertificateFile {directory}/ca.pem
TLSCertificateFile {directory}/server.pem
TLSCertificateKeyFile {directory}/server.key
database mdb
suffix "dc=example"
directory {directory}/data
overlay ppolicy
ppolicy_default cn=policy,dc=example
ppolicy_use_lockout
"""
SERVICE_PASSWORD = "finds people"
UMLAUTS = "Müßig€"
PEOPLE = f"""
dn: dc=example
objectClass: domain
dc: example

dn: cn=policy,dc=example
objectClass: person
objectClass: pwdPolicy
cn: policy
sn: policy
pwdAttribute: userPassword
pwdMaxAge: 86400
pwdLockout: TRUE
pwdMustChange: TRUE

dn: cn=service,dc=example
objectClass: person
cn: service
sn: service
userPassword: {SERVICE_PASSWORD}

dn: uid=jmueller,dc=example
objectClass: inetOrgPerson
cn: j
sn: mueller
displayName: jörg.müller@example.test
mail: jm@example.test
userPassword: {UMLAUTS}

dn: uid=jm@example.test,dc=example
objectClass: inetOrgPerson
cn: another
sn: person
userPassword: {PASSWORD}

dn: uid=expired,dc=example
objectClass: inetOrgPerson
cn: expired
sn: expired
userPassword: {PASSWORD}
pwdChangedTime: 20200101000000Z

dn: uid=reset,dc=example
objectClass: inetOrgPerson
cn: reset
sn: reset
userPassword: {PASSWORD}
pwdReset: TRUE

dn: uid=locked,dc=example
objectClass: inetOrgPerson
cn: locked
sn: locked
userPassword: {PASSWORD}
pwdAccountLockedTime: 000001010000Z

dn: uid=alice,dc=example
objectClass: inetOrgPerson
cn: alice
sn: alice
userPassword: {PASSWORD}

dn: uid=asmith,dc=example
objectClass: inetOrgPerson
cn: another
sn: alice
mail: alice@example.test
userPassword: {UMLAUTS}

dn: uid=thomas,dc=example
objectClass: inetOrgPerson
cn: thomas
sn: schulz
userPassword: {PASSWORD}

dn: uid=tmeier,dc=example
objectClass: inetOrgPerson
cn: thomas
sn: meier
mail: thomas@example
userPassword: {UMLAUTS}

dn: uid=twin-1,dc=example
objectClass: inetOrgPerson
cn: twin
sn: twin
mail: jmueller@twins.test

dn: uid=twin-2,dc=example
objectClass: inetOrgPerson
cn: twin
sn: twin
mail: jmueller@twins.test

dn: uid=2021_1234,dc=example
objectClass: inetOrgPerson
cn: number
sn: number
userPassword: {PASSWORD}

dn: uid=room#2,dc=example
objectClass: inetOrgPerson
cn: room
sn: room
userPassword: {PASSWORD}

dn: uid=a\\,b,dc=example
objectClass: inetOrgPerson
cn: a, b
sn: b
userPassword: {PASSWORD}
"""


class OpenLdap:
    """`plain`: the URL for plain text and StartTLS. `tls`: the URL for LDAPS. `further`: configuration lines."""

    def __init__(self, directory: Path, people: str = PEOPLE, further: str = "", log_level: str = "256") -> None:
        slapd = program("slapd", "slapd")
        authority = Authority()
        leaf = authority.leaf()
        self.ca_file = directory / "ca.pem"
        self.ca_file.write_bytes(authority.certificate_pem)
        (directory / "server.pem").write_bytes(leaf.certificate_pem)
        (directory / "server.key").write_bytes(leaf.key_pem)
        (directory / "data").mkdir()
        configuration = directory / "slapd.conf"
        configuration.write_text(CONFIGURATION.format(directory=directory) + further)
        add = [str(Path(slapd).with_name("slapadd")), "-f", str(configuration)]
        subprocess.run(add, input=people, text=True, capture_output=True, timeout=60, check=True)
        port = free_ports()
        self.plain, self.tls = f"ldap://127.0.0.1:{port}", f"ldaps://127.0.0.1:{port + 1}"
        urls = f"{self.plain} {self.tls}"
        self._process = Process("-f", str(configuration), "-h", urls, "-d", log_level, program=[slapd])
        try:
            self._process.says("slapd starting")  # which it does before it listens
            sockets = psutil.Process(self._process.process.pid).net_connections
            wait_for(lambda: sum(each.status == psutil.CONN_LISTEN for each in sockets("tcp4")) >= 2, "slapd to listen")
        except BaseException:
            self._process.close()
            raise

    def close(self) -> None:
        self._process.close()
