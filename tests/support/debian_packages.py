"""Installs Debian packages that tests need. Without root, the test is skipped if a package is missing.

`make test-slow` runs this file first, since one installation is quicker than twenty. The tests start their own
servers, so the packages' services are neither started nor enabled: Debian would let them listen on all addresses.
"""

import fcntl
import os
import shutil
import subprocess
import tempfile
import textwrap
from collections.abc import Callable, Sequence
from pathlib import Path

import pytest

from tests.parts import needs
from tests.support.kept_files import kept_path

INSTALL_S = 600
LOCK = kept_path("apt.lock")
# What `make test-slow` needs. The long tests install the rest when they come to it.
OFTEN_NEEDED = (
    *("apache2-bin", "chromium-headless-shell", "curl", "eapoltest", "freeradius", "freeradius-common"),
    *("freeradius-utils", "fuse3", "haproxy", "iproute2", "iptables", "jq", "kamailio", "kamailio-tls-modules"),
    *("kannel", "kannel-extras", "ldap-utils", "ldb-tools", "libapache2-mod-auth-openidc", "libatomic1"),
    *("libpam-radius-auth", "libsasl2-modules", "oathtool", "openssh-server", "openvpn", "pamtester"),
    *("pebble", "postfix", "prometheus", "radsecproxy", "rclone", "rsyslog", "rsyslog-openssl", "samba", "samba-ad-dc"),
    *("samba-ad-provision", "samba-dsdb-modules", "samba-vfs-modules", "sasl2-bin", "slapd", "swtpm", "winbind"),
    *("libapache2-mod-auth-mellon", "xz-utils", "libprotobuf-dev", "protobuf-compiler", "protobuf-compiler-grpc"),
    *("protobuf-compiler-grpc-java-plugin", "protoc-gen-go", "protoc-gen-go-grpc"),
    *("golang-go", "golang-google-grpc-dev", "golang-google-protobuf-dev", "golang-github-golang-protobuf-1-5-dev"),
    *("golang-github-burntsushi-toml-dev", "go-staticcheck", "gcc", "libc6-dev"),
)
SEARCHED = os.pathsep.join([os.environ.get("PATH", ""), "/usr/sbin", "/usr/bin"])


def program(name: str, package: str) -> str:
    """The path of a program. Installs its package if it is missing; skips the test if that fails."""
    needs(package)
    with LOCK.open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_SH)  # a package that is being installed has its program, but is not ready
        found = _found(name)
    if found is None:
        _install([package], lambda: _found(name) is None)
        found = _found(name)
    if found is None:
        pytest.skip(f"{name} is missing and can't be installed (Debian: apt-get install {package})")
    return found


def packages(*names: str) -> None:
    """Installs the missing ones of these packages. Skips the test if that fails."""
    needs(", ".join(names))
    if _missing(names):
        _install(names, lambda: bool(_missing(names)))
    if left := _missing(names):
        pytest.skip(f"{', '.join(left)} can't be installed (Debian: apt-get install {' '.join(left)})")


def archive(name: str) -> Path:
    """The file of a package that must not be installed on this machine. Skips the test if it can't be downloaded."""
    needs(name)
    kept = kept_path(f"{name}.deb")
    if not kept.exists() and _can_install():
        _download(name, kept)
    if not kept.exists():
        pytest.skip(f"{name} can't be downloaded (Debian: apt-get download {name})")
    return kept


def _download(name: str, target: Path) -> None:
    download = ["apt-get", "download", "-qq", name]
    with LOCK.open("w") as lock, tempfile.TemporaryDirectory(dir=target.parent) as folder:
        fcntl.flock(lock, fcntl.LOCK_EX)
        for command in (download, ["apt-get", "update", "-qq"], download):
            done = subprocess.run(command, cwd=folder, capture_output=True, timeout=INSTALL_S, check=False)
            if command is download and done.returncode == 0:
                next(Path(folder).glob("*.deb")).replace(target)
                return


def _found(name: str) -> str | None:
    return shutil.which(name, path=SEARCHED)


def _missing(names: Sequence[str]) -> list[str]:
    if shutil.which("dpkg") is None:
        return list(names)
    return [name for name in names if subprocess.run(["dpkg", "-s", name], capture_output=True, check=False).returncode]


def _enabled() -> set[Path]:
    """The links that start services at boot."""
    return {*Path("/etc").glob("systemd/system/*.wants/*"), *Path("/etc").glob("rc[2-5].d/S*")}


def _can_install() -> bool:
    return os.geteuid() == 0 and bool(shutil.which("apt-get"))


def _install(names: Sequence[str], is_wanted: Callable[[], bool]) -> None:
    if not _can_install():
        return
    quiet = {**os.environ, "DEBIAN_FRONTEND": "noninteractive", "SYSTEMD_OFFLINE": "1"}
    options = ("-o", "DPkg::Lock::Timeout=120", "-o", "Dpkg::Options::=--force-unsafe-io", "--no-install-recommends")
    install = ["apt-get", *options, "install", "-qq", "-y", *names]
    # Only one process may install at a time. Another one may have installed the packages while this one waited.
    with LOCK.open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        enabled_before = _enabled()
        try:
            for command in (install, ["apt-get", "update", "-qq"], install):
                if not is_wanted():
                    return
                subprocess.run(command, env=quiet, capture_output=True, timeout=INSTALL_S, check=False)
        finally:
            for link in _enabled() - enabled_before:
                link.unlink()


if __name__ == "__main__":
    if missing := _missing(OFTEN_NEEDED):
        heading = "Installing these Debian packages and their dependencies; no service is started:"
        if not _can_install():
            heading = "Tests that need these packages are skipped; only root on Debian installs them:"
        names = textwrap.fill(" ".join(sorted(missing)), 78, break_on_hyphens=False)
        print(heading, textwrap.indent(names, "  "), sep="\n", flush=True)  # noqa: T201 - for the developer
        _install(missing, lambda: bool(_missing(missing)))
