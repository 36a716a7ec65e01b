"""A real OpenLDAP with the benchmark's users, who all have the same password."""

from __future__ import annotations

import subprocess
from collections.abc import Iterable
from pathlib import Path
from typing import Any

from bench.population import PASSWORD, user_id
from tests.support.debian_packages import program
from tests.support.radius.openldap import PEOPLE, SERVICE_PASSWORD, OpenLdap

SERVICE = "cn=service,dc=example"
TUNING = f'rootdn "{SERVICE}"\nmaxsize {1 << 30}\ndbnosync\nindex objectClass,uid,mail,sn,entryUUID eq\n'
ENTRY = """
dn: uid={user},dc=example
objectClass: inetOrgPerson
cn: A user
sn: bench
mail: {user}
userPassword: {password}
"""
CHANGE = "dn: uid={user},dc=example\nchangetype: modify\nreplace: cn\ncn: {name}\n\n"


class Directory(OpenLdap):
    def __init__(self, folder: Path, users: int) -> None:
        folder.mkdir(mode=0o700, parents=True)
        entries = "".join(ENTRY.format(user=user_id(number), password=PASSWORD) for number in range(users))
        super().__init__(folder, PEOPLE + entries, TUNING, log_level="none")
        self._modify = program("ldapmodify", "ldap-utils")
        self.connection: dict[str, Any] = {"servers": [self.tls], "base": "dc=example", "bind_name": SERVICE}
        # The site file's [directory], and the secrets that it names.
        self.table = self.connection | {
            "kind": "ldap",
            "ca_file": "secret:directory-ca",
            "password": "secret:directory",
            "items": [{"name": "Users", "filter": "(sn=bench)"}],
        }
        self.secrets = {"directory": SERVICE_PASSWORD.encode(), "directory-ca": self.ca_file.read_bytes()}

    def set_display_names(self, numbers: Iterable[int], name: str) -> None:
        changes = "".join(CHANGE.format(user=user_id(number), name=name) for number in numbers)
        command = [self._modify, "-x", "-H", self.plain, "-D", SERVICE, "-w", SERVICE_PASSWORD]
        subprocess.run(command, input=changes, text=True, stdout=subprocess.DEVNULL, check=True)
