"""Installs Debian packages that tests need. Without root, the test is skipped if a package is missing.

`tests.run` runs this file before all tests, since one installation is quicker than twenty.
"""

import fcntl
import os
import shutil
import subprocess
import tempfile
from collections.abc import Callable, Sequence
from pathlib import Path

import pytest

INSTALL_S = 600
LOCK = Path(tempfile.gettempdir()) / "watchword-tests-apt.lock"
OFTEN_NEEDED = (
    *(
        "apache2-bin",
        "chromium-headless-shell",
        "eapoltest",
        "firefox-esr",
        "freeradius",
        "freeradius-common",
        "freeradius-utils",
    ),
    *("fuse3", "haproxy", "kamailio", "kamailio-tls-modules", "ldap-utils", "libapache2-mod-auth-openidc"),
    *("libpam-radius-auth", "nodejs", "openvpn", "pamtester", "postfix", "prometheus", "rsyslog", "rsyslog-openssl"),
    *("iproute2", "iptables", "oathtool", "openssh-server", "pebble", "radsecproxy", "rclone", "swtpm"),
    *("ldb-tools", "winbind"),
    *("samba", "samba-ad-dc", "samba-ad-provision", "samba-dsdb-modules", "samba-vfs-modules", "sasl2-bin", "slapd"),
    *("strongswan-charon", "strongswan-swanctl", "libcharon-extauth-plugins", "libcharon-extra-plugins"),
    *("kannel", "kannel-extras"),
)
SEARCHED = os.pathsep.join([os.environ.get("PATH", ""), "/usr/sbin", "/usr/bin"])


def program(name: str, package: str) -> str:
    """The path of a program. Installs its package if it is missing; skips the test if that fails."""
    with LOCK.open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_SH)  # a package that is being installed has its program, but is not ready
        found = _found(name)
    if found is None:
        _install([package], lambda: _found(name) is None)
        found = _found(name)
    if found is None:
        pytest.skip(f"machine: {name} is missing and can't be installed (Debian: apt-get install {package})")
    return found


def packages(*names: str) -> None:
    """Installs the missing ones of these packages. Skips the test if that fails."""
    if _missing(names):
        _install(names, lambda: bool(_missing(names)))
    if left := _missing(names):
        pytest.skip(f"machine: {', '.join(left)} can't be installed (Debian: apt-get install {' '.join(left)})")


def _found(name: str) -> str | None:
    return shutil.which(name, path=SEARCHED)


def _missing(names: Sequence[str]) -> list[str]:
    if shutil.which("dpkg") is None:
        return list(names)
    return [name for name in names if subprocess.run(["dpkg", "-s", name], capture_output=True, check=False).returncode]


def _install(names: Sequence[str], is_wanted: Callable[[], bool]) -> None:
    if os.geteuid() != 0 or not shutil.which("apt-get"):
        return
    quiet = {**os.environ, "DEBIAN_FRONTEND": "noninteractive"}
    options = ("-o", "DPkg::Lock::Timeout=120", "-o", "Dpkg::Options::=--force-unsafe-io", "--no-install-recommends")
    install = ["apt-get", *options, "install", "-qq", "-y", *names]
    # Only one process may install at a time. Another one may have installed the packages while this one waited.
    with LOCK.open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        for command in (install, ["apt-get", "update", "-qq"], install):
            if not is_wanted():
                return
            subprocess.run(command, env=quiet, capture_output=True, timeout=INSTALL_S, check=False)


if __name__ == "__main__":
    if missing := _missing(OFTEN_NEEDED):
        _install(missing, lambda: bool(_missing(missing)))
