"""The root file systems of test machines: a minimal Debian or Ubuntu, and layers of packages on top of it.

Each is built once, as root, and kept in the folder that WATCHWORD_BASES names (default: /var/cache/watchword-tests).
A layer's name contains a hash of its script, so a changed script builds a new one. The folder can be deleted whenever
no machine runs. Building is the only step that uses the host's network. WATCHWORD_MIRROR names a Debian mirror,
and WATCHWORD_UBUNTU_MIRROR one for Ubuntu. Without the latter, Debian with Ubuntu's version of Python stands in.
Other versions of Python than the distribution's come from conda-forge, through micromamba.
"""

import fcntl
import hashlib
import os
import shutil
import subprocess
import tempfile
from collections.abc import Callable, Mapping
from pathlib import Path

from tests.support.debian_packages import program

# The folders of an overlay file system, uppermost first.
Base = tuple[Path, ...]

ROOT = Path(__file__).resolve().parents[2]
UBUNTU_MIRROR = os.environ.get("WATCHWORD_UBUNTU_MIRROR")
SUITES = {12: "bookworm", 13: "trixie", 24: "noble", 26: "resolute"}
# For each release of Ubuntu, the release of Debian and the version of Python that stand in for it.
UBUNTU = {24: (12, "3.12"), 26: (13, "3.14")}
MINIMAL = "systemd,systemd-sysv,dbus,iproute2,procps,ca-certificates,openssl,python3"
# What the package depends on, beyond the minimal system. Machines reach no mirror.
DEPENDENCIES = {
    12: "haproxy keepalived nftables libtss2-esys-3.0.2-0 libtss2-rc0 libtss2-tcti-device0",
    13: "haproxy keepalived nftables libtss2-esys-3.0.2-0t64 libtss2-rc0t64 libtss2-tcti-device0t64",
}
DEPENDENCIES |= dict.fromkeys(UBUNTU, DEPENDENCIES[13])
PATH = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin"
BUILD_S = 1800

# Runs $4 in an overlay of the layers $1, whose changes go to $2. $3 is a scratch folder. Then come pairs of a host's
# path and the place where it appears. The host's name servers and CAs are lent in /run, which is not kept.
ENTER = """
layers=$1 changes=$2 scratch=$3 script=$4 root=$3/root; shift 4
mkdir "$root" "$scratch/work"
mount -t overlay none -o "lowerdir=$layers,upperdir=$changes,workdir=$scratch/work" "$root"
mount -t proc none "$root/proc"; mount --rbind /dev "$root/dev"; mount -t tmpfs none "$root/run"
[ -e "$root/etc/hosts" ] || touch "$root/etc/hosts"
mount --bind -o ro /etc/hosts "$root/etc/hosts"; mount --bind -o ro /etc/resolv.conf "$root/etc/resolv.conf"
cp /etc/ssl/certs/ca-certificates.crt "$root/run/host-ca.pem"
while [ $# -gt 0 ]; do mkdir -p "$root$2"; mount --bind "$1" "$root$2"; shift 2; done
exec chroot "$root" sh -euc "$script"
"""
# The function `packages`, for the script of a layer. It starts no service.
PACKAGES = """
packages() {
    printf '#!/bin/sh\\nexit 101\\n' >/usr/sbin/policy-rc.d && chmod +x /usr/sbin/policy-rc.d
    apt="apt-get -qq -o Acquire::Check-Valid-Until=false -o Acquire::Check-Date=false -o Acquire::Languages=none"
    $apt update && $apt install -y --no-install-recommends -o Dpkg::Options::=--force-unsafe-io "$@"
    rm -rf /usr/sbin/policy-rc.d /var/cache/apt/archives/*.deb /var/cache/apt/*.bin /var/lib/apt/lists/*_*
}
"""
# Builds python3.deb, which makes version $python in /opt the system's Python.
PYTHON_PACKAGE = """
mkdir -p python3/usr/bin python3/DEBIAN && ln -s /opt/python$python/bin/python3 python3/usr/bin/python3
printf '%s\\n' 'Package: python3' "Version: $python" 'Architecture: all' 'Replaces: python3-minimal' \\
    'Maintainer: none' 'Description: stand-in' >python3/DEBIAN/control
dpkg-deb --build python3
"""
FUTURE_VERSION = """
import collections, sys
sys.version_info = collections.namedtuple("Version", "major minor micro releaselevel serial")(3, 16, 0, "final", 0)
"""


def cache() -> Path:
    folder = Path(os.environ.get("WATCHWORD_BASES", "/var/cache/watchword-tests"))
    folder.mkdir(parents=True, exist_ok=True)
    return folder.resolve()


def kept(name: str, build: Callable[[Path], None]) -> Path:
    """A folder of the cache, which `build` fills if it is missing or was left unfinished."""
    folder, done = cache() / name, cache() / f"{name}.done"
    with (cache() / f"{name}.lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not done.exists():
            print(f"building {folder}, which is kept for later runs", flush=True)  # noqa: T201
            shutil.rmtree(folder, ignore_errors=True)
            folder.mkdir()
            folder.chmod(0o755)
            build(folder)
            done.touch()
    return folder


def call(*command: str | Path, environment: Mapping[str, str] | None = None) -> str:
    """Runs a command on the host, and returns its output. It must succeed."""
    done = subprocess.run(
        command,
        env=environment,
        stdin=subprocess.DEVNULL,
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
        timeout=BUILD_S,
        umask=0o022,
        check=False,
    )
    assert done.returncode == 0, f"{command[0]} ended with {done.returncode}:\n{done.stdout[-4000:]}"
    return done.stdout


def debian(release: int) -> Base:
    """A minimal Debian or Ubuntu that boots with systemd. It has neither a compiler nor pip."""

    def build(folder: Path) -> None:
        debootstrap, mirror = program("debootstrap", "debootstrap"), os.environ.get("WATCHWORD_MIRROR", "").split()
        options = ["--force-check-gpg", "--variant=minbase", f"--include={MINIMAL}"]
        if release in UBUNTU:  # its releases share one script, which an older debootstrap has under no newer name
            options.append("--components=main,universe")
            mirror = [UBUNTU_MIRROR, "/usr/share/debootstrap/scripts/gutsy"]
        call(debootstrap, *options, SUITES[release], folder, *mirror)
        for package in folder.glob("var/cache/apt/archives/*.deb"):
            package.unlink()
        for name in ("machine-id", "resolv.conf"):
            (folder / "etc" / name).write_text("")

    return (kept(f"base{release}", build),)


def run_in(base: Base, script: str, mounts: Mapping[str, Path], changes: Path | None = None) -> str:
    """Runs a shell script in a base, with the host's network. Its changes are dropped, or kept in `changes`."""
    passed = {name: value for name, value in os.environ.items() if name.lower().endswith(("_proxy", "_index_url"))}
    environment = {**passed, "PATH": PATH, "LANG": "C.UTF-8", "DEBIAN_FRONTEND": "noninteractive"}
    environment["PIP_CERT"] = "/run/host-ca.pem"
    with tempfile.TemporaryDirectory(dir=cache()) as scratch:
        changes = changes or Path(scratch, "changes")
        changes.mkdir(exist_ok=True)
        pairs = [each for inside, outside in mounts.items() for each in (outside, inside)]
        arguments = (":".join(map(str, base)), changes, scratch, PACKAGES + script, *pairs)
        return call("unshare", "--mount", "sh", "-euc", ENTER, "sh", *arguments, environment=environment)


def layer(name: str, base: Base, script: str, files: Mapping[str, bytes] | None = None) -> Base:
    """A base with the changes of a shell script. The script has the function `packages`, and `files` in /run/files."""
    files = files or {}
    below = [each.name for each in base]
    digest = hashlib.sha256(repr((below, script, sorted(files.items()))).encode()).hexdigest()[:10]

    def build(folder: Path) -> None:
        with tempfile.TemporaryDirectory() as given:
            for file, content in files.items():
                Path(given, file).write_bytes(content)
            run_in(base, script, {"/run/files": Path(given)}, changes=folder)

    return (kept(f"{name}-{digest}", build), *base)


def with_python(version: str, base: Base, platform: str | None = None) -> Base:
    """A base that also has this version of Python, as docs/install.md adds it. `platform` is one of conda's."""
    prefix = f"/opt/python{version}"

    def build(folder: Path) -> None:
        assert shutil.which("micromamba"), f"install micromamba for Python {version}"
        options = ["--prefix", f"{folder}{prefix}", "--relocate-prefix", prefix, "--always-copy"]
        options += ["--platform", platform, "--no-pyc"] if platform else []
        call("micromamba", "create", "--yes", *options, "--channel", "conda-forge", f"python={version}")
        call("mkdir", "-p", folder / "usr/local/bin")
        call("ln", "-s", f"{prefix}/bin/python{version}", folder / "usr/local/bin")

    return (kept(f"conda-python{version}-{platform or 'native'}", build), *base)


def with_future_python(base: Base) -> Base:
    """A base with a stand-in for Python 3.16 in /opt/python3.16: it is 3.15, and reports the other version."""
    script = """
    mv /opt/python3.15 /opt/python3.16; rm /usr/local/bin/python3.15
    cp /run/files/sitecustomize.py /opt/python3.16/lib/python3.15
    """
    return layer("future-python", with_python("3.15", base), script, {"sitecustomize.py": FUTURE_VERSION.encode()})


def with_system_python(version: str, base: Base) -> Base:
    """A base whose /usr/bin/python3 has this version."""
    script = f"cd /run; python={version}; {PYTHON_PACKAGE} dpkg --install python3.deb; rm /usr/local/bin/python$python"
    return layer(f"system-python{version}", with_python(version, base), script)


def distribution(release: int = 12) -> Base:
    """A machine with the package's dependencies, and only the distribution's own Python."""
    if release in UBUNTU and not UBUNTU_MIRROR:
        stand_in, python = UBUNTU[release]
        return with_system_python(python, distribution(stand_in))
    return layer(f"server{release}", debian(release), f"packages {DEPENDENCIES[release]}")


def server(release: int = 12) -> Base:
    """A machine on which the package can be installed. Only Ubuntu 26.04 needs no further Python."""
    return distribution(release) if release == 26 else with_python("3.15", distribution(release))


def with_pip() -> Base:
    return layer("pip12", server(), "packages python3-venv")
