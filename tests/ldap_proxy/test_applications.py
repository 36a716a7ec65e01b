"""Real applications sign in through the agent's LDAP proxy, to Samba and to OpenLDAP, while a node is killed."""

import asyncio
import os
import subprocess
import tempfile
import tomllib
from contextlib import closing, contextmanager
from pathlib import Path

import httpx
import pytest
import tomli_w

from tests.ldap_proxy.directories import PASSWORD, PHONES, directory
from tests.support.debian_packages import packages, program
from tests.support.end_to_end.fixtures import start
from tests.support.end_to_end.json_output import watchword
from tests.support.end_to_end.running import WAIT_S, Process, code, enrol, free_ports
from watchword.v1.people_pb2 import METHOD_PHONE_CALL, Person, PersonChange

__all__ = ["directory", "start"]

pytestmark = [pytest.mark.long, pytest.mark.timeout(600)]
APACHE = """
ServerName localhost
Listen 127.0.0.1:{port}
PidFile {directory}/pid
ErrorLog /dev/stderr
User nobody
Group nogroup
DocumentRoot {directory}
{modules}
LDAPTrustedGlobalCert CA_BASE64 {directory}/ca.pem
LDAPSharedCacheSize 0
LDAPCacheEntries 0
<Location />
AuthType Basic
AuthName test
AuthBasicProvider ldap
AuthLDAPURL "{url}/{base}?{attribute}"
AuthLDAPBindDN "{reader}"
AuthLDAPBindPassword "{password}"
LDAPReferrals Off
Require valid-user
</Location>
"""


def add_application(cluster, directory, scratch):
    """Returns the URL that `application add` prints."""
    (scratch / "password").write_text(directory.password)
    watchword(cluster, "secret", "set", "directory", "--file", str(scratch / "password"))
    watchword(cluster, "secret", "set", "directory-ca", "--file", str(directory.ca_file))
    table = {"servers": [directory.url], "base": directory.base, "bind_name": directory.reader}
    table |= {"password": "secret:directory", "ca_file": "secret:directory-ca", "password_timeout_s": 30}

    async def prepare():
        async with cluster.client(timeout_s=30) as client:
            for name, phone in PHONES.items():
                await enrol(client, name)
                await client.put_people(
                    [PersonChange(user_id=name, person=Person(phone=phone, method=METHOD_PHONE_CALL))]
                )
            return (await client.get_site()).file.decode()

    (scratch / "site.toml").write_text(tomli_w.dumps(tomllib.loads(asyncio.run(prepare())) | {"directory": table}))
    watchword(cluster, "site", "apply", str(scratch / "site.toml"))
    added = watchword(
        cluster, "application", "add", "wiki", "--ldap", "127.0.0.1", "--service-account", directory.reader
    )
    return f"ldaps://{added['servers'][0]}"


@contextmanager
def apache(url, directory, ca_file):
    """Yields a function that returns the status of a request with this name and password."""
    names = ("mpm_prefork", "authn_core", "authz_core", "authz_user", "auth_basic", "ldap", "authnz_ldap")
    modules = "\n".join(f"LoadModule {each}_module /usr/lib/apache2/modules/mod_{each}.so" for each in names)
    with tempfile.TemporaryDirectory() as name:  # Apache's own user can't enter pytest's directories
        folder, port = Path(name), free_ports()
        folder.chmod(0o755)
        (folder / "page").write_text("signed in")
        (folder / "ca.pem").write_bytes(ca_file.read_bytes())
        values = vars(directory) | {"url": url, "directory": folder, "port": port, "modules": modules}
        (folder / "apache.conf").write_text(APACHE.format(**values).replace("/dev/stderr", "|/bin/cat"))
        with closing(Process("-X", "-f", str(folder / "apache.conf"), program=[program("apache2", "apache2-bin")])):
            transport = httpx.HTTPTransport(retries=10)
            with httpx.Client(transport=transport, timeout=WAIT_S, trust_env=False) as browser:
                yield lambda *auth: browser.get(f"http://127.0.0.1:{port}/page", auth=auth).status_code


@pytest.mark.timed
def test_ldapsearch_and_apache_sign_in_while_a_node_is_killed(directory, start, tmp_path):
    packages("libsasl2-modules")
    cluster = start("--web", "--phones", "--no-samples")
    url, ca_file = add_application(cluster, directory, tmp_path), cluster.directory / "ca.pem"

    def ldapsearch(*options):
        command = [program("ldapsearch", "ldap-utils"), "-H", url, *options, "-b", directory.base, "(cn=alice)", "cn"]
        environment = os.environ | {"LDAPTLS_CACERT": str(ca_file)}
        done = subprocess.run(command, env=environment, capture_output=True, text=True, timeout=WAIT_S, check=False)
        assert done.returncode or "cn: alice" in done.stdout
        return done.returncode, done.stderr

    def bind(password, name=directory.names[0]):
        return ldapsearch("-x", "-D", name, "-w", password)[0]

    with apache(url, directory, ca_file) as sign_in:
        assert sign_in("alice", f"{PASSWORD},{code(0)}") == 200
        cluster.kill(asyncio.run(cluster.leader()))
        for counter, name in enumerate(directory.names, 1):
            assert bind(f"{PASSWORD},{code(counter)}", name) == 0
        assert sign_in("bob", f"{PASSWORD},{code(0)}") == 200
        assert bind(f"{PASSWORD},{code(1)}") == 49, "a used code"
        assert sign_in("bob", f"{PASSWORD},{code(0)}") == 401, "a used code"
        assert bind(PASSWORD) == 0, "a call"
        assert sign_in("bob", PASSWORD) == 200, "a call"
        assert sign_in("carol", PASSWORD) == 401, "the password alone"
        assert bind(PASSWORD, directory.names[0].replace("alice", "carol")) == 49, "the password alone"
    assert ldapsearch("-Y", "PLAIN", "-O", "none", "-U", "alice", "-w", PASSWORD)[0] == 7, "SASL"
    result, text = ldapsearch("-x", "-D", directory.names[0], "-w", f"wrong,{code(5)}")
    assert (result, "data 52e" in text) == (49, directory.attribute == "sAMAccountName")
