"""Real OpenID Connect applications. Of OpenID Connect, each gets only connection details, scopes and claim names."""

import os
import re
import secrets
import subprocess
from contextlib import contextmanager
from pathlib import Path

from tests.sso.apache import apache
from tests.support.conda_packages import conda_program
from tests.support.debian_packages import packages
from tests.support.end_to_end.running import free_ports, wait_for
from tests.support.offsite.servers import listening
from tests.support.sso.organization import GROUP, LISTED_GROUPS

APACHE = """
LoadModule auth_openidc_module /usr/lib/apache2/modules/mod_auth_openidc.so
OIDCProviderMetadataURL {discovery}
OIDCClientID {client_id}
OIDCClientSecret {secret}
OIDCRedirectURI {callback}
OIDCCABundlePath {ca_file}
OIDCCryptoPassphrase only-for-this-test
OIDCScope "openid profile email"
<Location /private>
AuthType openid-connect
Require valid-user
</Location>
"""
GITEA = """
I_AM_BEING_UNSAFE_RUNNING_AS_ROOT = true
[server]
HTTP_ADDR = 127.0.0.1
HTTP_PORT = {port}
ROOT_URL = http://127.0.0.1:{port}/
DISABLE_SSH = true
[database]
DB_TYPE = sqlite3
[security]
INSTALL_LOCK = true
[cron.update_checker]
ENABLED = false
[log]
LEVEL = Warn
"""


def _add(organization, name, callback):
    """Add the application, and return what the command says to enter there."""

    def is_read():
        problems = organization.call(lambda client: client.list_problems())
        return all(each.name != "application_group_unread" for each in problems)

    groups = [word for each in LISTED_GROUPS for word in ("--group", each)]
    added = organization.site.run(
        "application", "add", name, "--oidc", callback, "--first-factor", "directory", *groups
    )
    wait_for(is_read, "the connector to read the groups")
    return added


def _environment(organization, directory):
    return {"PATH": os.environ["PATH"], "HOME": str(directory), "SSL_CERT_FILE": str(organization.ca_file)}


@contextmanager
def mod_auth_openidc(organization, directory, name, more=""):
    """Yields the URL of a page with the user name, the full name, the email address, the groups and `amr`."""
    packages("apache2-bin", "libapache2-mod-auth-openidc")
    port = free_ports()
    callback = f"https://127.0.0.1:{port}/private/callback"
    text = APACHE.format(**_add(organization, name, callback), callback=callback, ca_file=organization.ca_file)
    shown = [f"OIDC_CLAIM_{each}" for each in ("preferred_username", "name", "email", "groups", "amr")]
    with apache(directory, port, organization.tls, text + more, shown) as url:
        yield url


@contextmanager
def oauth2_proxy(organization, directory):
    program, port = conda_program("oauth2-proxy", "7.15.1"), free_ports()
    url = f"https://127.0.0.1:{port}"
    added = _add(organization, "proxy", f"{url}/oauth2/callback")
    options = re.search(r"```ini\n(.*?)```", (Path(__file__).parents[2] / "docs/oidc.md").read_text(), re.DOTALL)[1]
    for in_manual, value in {
        "ISSUER": added["issuer"],
        "CLIENT_ID": added["client_id"],
        "CLIENT_SECRET": added["secret"],
        "COOKIE_SECRET": secrets.token_hex(16),
        ":443": f"127.0.0.1:{port}",
        "intranet.pem": organization.tls / "cert.pem",
        "intranet.key": organization.tls / "key.pem",
        "http://127.0.0.1:8080": "static://200",
    }.items():
        assert f'"{in_manual}"' in options
        options = options.replace(f'"{in_manual}"', f'"{value}"')
    (directory / "oauth2-proxy.cfg").write_text(options)
    command = [program, "--config", directory / "oauth2-proxy.cfg"]
    with listening(command, port, _environment(organization, directory)):
        yield url


@contextmanager
def gitea(organization, directory):
    """The members of GROUP are its administrators."""
    packages("git")
    port, environment = free_ports(), _environment(organization, directory)
    url, file = f"http://127.0.0.1:{port}", directory / "app.ini"
    file.write_text(GITEA.format(port=port))
    program = [conda_program("gitea", "1.25.5"), "--work-path", directory, "--config", file]
    added = _add(organization, "gitea", f"{url}/user/oauth2/watchword/callback")
    source = {
        "name": "watchword",
        "provider": "openidConnect",
        "auto-discover-url": added["discovery"],
        "key": added["client_id"],
        "secret": added["secret"],
        "scopes": "profile,email",
        "group-claim-name": "groups",
        "admin-group": GROUP,
    }
    for words in (
        ["migrate"],
        # Gitea makes its first user an administrator in any case.
        ["admin", "user", "create", "--admin", "--username=first", "--email=first@example.test", "--random-password"],
        ["admin", "auth", "add-oauth", *(f"--{name}={value}" for name, value in source.items())],
    ):
        subprocess.run([*program, *words], env=environment, check=True)
    with listening([*program, "web"], port, environment):
        yield url
