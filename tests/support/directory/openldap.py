"""A real OpenLDAP server with StartTLS."""

import subprocess
from pathlib import Path

from tests.support.debian_packages import packages
from tests.support.directory.servers import certified, change
from tests.support.end_to_end.running import Process, free_ports, wait_for

BASE = "dc=example,dc=org"
ADMINISTRATOR, ADMINISTRATOR_PASSWORD = f"cn=admin,{BASE}", "Administrator-1"
READER, READER_PASSWORD = f"cn=watchword,{BASE}", "Reader-12345"

CONFIGURATION = """
include /etc/ldap/schema/core.schema
include /etc/ldap/schema/cosine.schema
include /etc/ldap/schema/inetorgperson.schema
include /etc/ldap/schema/nis.schema
include /etc/ldap/schema/dyngroup.schema
modulepath /usr/lib/ldap
moduleload back_mdb
attributetype ( 2.16.840.1.113730.3.1.610 NAME 'nsAccountLock' SYNTAX 1.3.6.1.4.1.1466.115.121.1.15 )
pidfile {directory}/pid
TLSCACertificateFile {directory}/tls/ca.pem
TLSCertificateFile {directory}/tls/cert.pem
TLSCertificateKeyFile {directory}/tls/key.pem
security simple_bind=128
database mdb
suffix "{base}"
sizelimit {most}
rootdn "{administrator}"
rootpw {password}
directory {directory}/data
index entryUUID,modifyTimestamp eq
access to attrs=userPassword by anonymous auth by * none
access to filter=(employeeType=older) attrs=entryUUID by * none
access to filter=(description=hidden) attrs=member,memberUid by * none
access to * by users read
"""


class Slapd:
    """An OpenLDAP server. `entries`: its first entries below BASE, as LDIF. `most`: the size limit of searches."""

    def __init__(self, directory: Path, entries: str, most: int = 500) -> None:
        packages("slapd", "ldap-utils")
        self.ca_file = certified(directory / "tls", "127.0.0.1")
        (directory / "data").mkdir()
        self._configuration = directory / "slapd.conf"
        self._configuration.write_text(
            CONFIGURATION.format(
                directory=directory, most=most, base=BASE, administrator=ADMINISTRATOR, password=ADMINISTRATOR_PASSWORD
            )
        )
        self.url = f"ldap://127.0.0.1:{free_ports()}"
        options = ("-f", str(self._configuration), "-h", self.url, "-d", "0")
        self.process = Process(*options, program=("/usr/sbin/slapd",))
        wait_for(self._answers, f"OpenLDAP to answer: {self.process.output}")
        self.change(
            f"dn: {BASE}\nobjectClass: domain\ndc: example\n\n"
            f"dn: {READER}\nobjectClass: organizationalRole\nobjectClass: simpleSecurityObject\n"
            f"userPassword: {READER_PASSWORD}\n\n{entries}"
        )

    def _answers(self) -> bool:
        assert self.process.process.poll() is None, self.process.output
        ask = ["ldapsearch", "-x", "-H", self.url, "-b", "", "-s", "base"]
        return subprocess.run(ask, capture_output=True, check=False).returncode == 0

    def change(self, entries: str) -> None:
        """Change entries while the server runs."""
        change(self.url, self.ca_file, ADMINISTRATOR, ADMINISTRATOR_PASSWORD, entries, "-ZZ")

    def close(self) -> None:
        self.process.close()
