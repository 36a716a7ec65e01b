"""Samba and OpenLDAP as the directory behind the proxy."""

import base64
from contextlib import closing
from dataclasses import dataclass
from pathlib import Path

import pytest

from tests.support.directory import openldap, samba
from tests.support.directory.servers import ldif, modification

PASSWORD = "Correct-horse"
PHONES = {"alice": "+493023125001", "bob": "+493023126001", "carol": "+493023125002"}  # carol hangs up


@dataclass
class Directory:
    """`names`: the forms in which alice can bind. `attribute` has the logon name, which is the name in Watchword."""

    url: str
    ca_file: Path
    base: str
    reader: str
    password: str
    attribute: str
    names: tuple[str, ...]


@pytest.fixture(params=["samba", "slapd"])
def directory(request, tmp_path):
    if request.param == "slapd":
        dn = {name: f"uid={name},{openldap.BASE}" for name in PHONES}
        people = "".join(ldif(dn[name], "inetOrgPerson", cn=name, sn=name, userPassword=PASSWORD) for name in PHONES)
        with closing(openldap.Slapd(tmp_path / "slapd", people)) as server:
            account = (openldap.READER, openldap.READER_PASSWORD)
            yield Directory(server.url, server.ca_file, openldap.BASE, *account, "uid", (dn["alice"],))
        return
    dn = {name: f"CN={name},CN=Users,{samba.BASE}" for name in PHONES}
    people = "".join(ldif(dn[name], "user", sAMAccountName=name, userAccountControl="544") for name in PHONES)
    with closing(samba.Domain(tmp_path / "samba", people)) as server:
        encoded = base64.b64encode(f'"{PASSWORD}"'.encode("utf-16-le")).decode()
        server.change(
            "".join(modification(each, "unicodePwd", f": {encoded}") for each in dn.values()).replace(": : ", ":: ")
        )
        names = (dn["alice"], "alice@example.test", "EXAMPLE\\alice")
        yield Directory(
            server.url, server.ca_file, samba.BASE, samba.READER, samba.READER_PASSWORD, "sAMAccountName", names
        )
