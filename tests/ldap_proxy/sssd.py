"""A real SSSD with PAM, in namespaces of its own.

Its packages are only unpacked, because installing them would change this machine's PAM and NSS configuration.
"""

import os
import re
import shutil
import subprocess
from pathlib import Path

import pytest

from tests.support.debian_packages import INSTALL_S, program
from tests.support.ldap_proxy.proxy import SERVICE
from tests.support.radius.openldap import SERVICE_PASSWORD

CONFIGURATION = """
[sssd]
services = nss, pam
domains = example

[domain/example]
id_provider = ldap
ldap_uri = ldaps://127.0.0.1:{port}
ldap_tls_cacert = {ca_file}
ldap_search_base = dc=example
ldap_default_bind_dn = {service}
ldap_default_authtok = {password}
ldap_referrals = false
ldap_network_timeout = 60
ldap_opt_timeout = 60
ldap_search_timeout = 60
timeout = 60
"""
# The user changes the password as `passwd` does it. PAM would not ask root for the current one.
SCRIPT = """
mount -t overlay overlay -o "lowerdir=$1/usr:/usr" /usr
mount -t overlay overlay -o "lowerdir=$1/etc:/etc" /etc
for each in /run /var/lib /var/log; do mount -t tmpfs tmpfs $each; done
mkdir -p /var/log/sssd /var/lib/sss/db /var/lib/sss/mc /var/lib/sss/pubconf /var/lib/sss/pipes/private
/usr/sbin/sssd --interactive --logger=stderr </dev/null &
until [ -S /var/lib/sss/pipes/pam ] && getent passwd "$2"; do kill -0 $!; sleep 0.2; done
setpriv --reuid "$2" "$3" watchword-test "$2" chauthtok
"""


def unpack(root: Path) -> None:
    """Unpack SSSD, and what it needs that is not installed."""
    if os.geteuid() != 0 or not shutil.which("apt-get"):
        pytest.skip("machine: SSSD needs root on Debian")

    def run(*command: str) -> str:
        return subprocess.run(command, cwd=root, capture_output=True, text=True, timeout=INSTALL_S, check=True).stdout

    wanted = ("sssd-ldap", "libpam-sss", "libnss-sss")
    plan = run("apt-get", "install", "--simulate", "--no-install-recommends", *wanted)
    run("apt-get", "download", *{*wanted, *re.findall(r"^Inst (\S+)", plan, re.MULTILINE)})
    for package in root.glob("*.deb"):
        run("dpkg-deb", "--extract", package.name, ".")
    if (root / "lib").exists():
        shutil.copytree(root / "lib", root / "usr/lib", symlinks=True, dirs_exist_ok=True)


def change_password(root: Path, port: int, ca_file: Path, user: str, old: str, new: str) -> tuple[int, str]:
    """Start the SSSD in `root`, and change a password through PAM. Returns the exit code and the output."""
    files = {
        "sssd/sssd.conf": CONFIGURATION.format(port=port, ca_file=ca_file, service=SERVICE, password=SERVICE_PASSWORD),
        "nsswitch.conf": "passwd: files sss\ngroup: files sss\nhosts: files\n",
        "resolv.conf": "nameserver 127.0.0.1\n",
        "pam.d/watchword-test": "password required pam_sss.so\n",
    }
    for name, text in files.items():
        (root / "etc" / name).parent.mkdir(parents=True, exist_ok=True)
        (root / "etc" / name).write_text(text)
    (root / "etc/sssd/sssd.conf").chmod(0o600)
    namespaces = ("unshare", "--mount", "--pid", "--mount-proc", "--kill-child")
    command = [*namespaces, "sh", "-ec", SCRIPT, "sh", str(root), user, program("pamtester", "pamtester")]
    typed = f"{old}\n{new}\n{new}\n"
    done = subprocess.run(command, input=typed, capture_output=True, text=True, timeout=120, check=False)
    return done.returncode, done.stdout + done.stderr
