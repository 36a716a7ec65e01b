"""The packages on a single machine of each system, which has no compiler, no pip and no network."""

import json
import re
import shutil
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.install import bases, packages
from tests.install.machines import Lab, Machine, wait_for
from tests.support.debian_packages import program

INIT = "watchword init --dir /var/lib/watchword/node --address $(hostname):7400 --write-kek /etc/watchword/kek.key"


@pytest.fixture(scope="module", params=bases.SUITES)
def release(request: pytest.FixtureRequest) -> int:
    return request.param


@pytest.fixture(scope="module")
def machine(lab: Lab, release: int) -> Iterator[Machine]:
    """A machine with a running node, installed with the umask of a hardened server."""
    machine = lab.new(f"debian{release}", release, bases.server(release))
    machine.start()
    for package in (packages.built(release), packages.voice(packages.built(release))):
        shutil.copy(package, lab.share)
    machine.run(f"umask 077; apt-get install -y /share/{packages.built(release).name}")
    assert machine.attempt("systemctl is-enabled watchword watchword-agent").stdout.split() == ["disabled"] * 2
    machine.run(f"umask 077; {INIT}; systemctl enable --now watchword")
    yield machine
    machine.remove()


def serves(machine: Machine) -> bool:
    return machine.attempt("watchword status --profile /var/lib/watchword/node/client.toml").returncode == 0


def test_a_node_serves(machine: Machine) -> None:
    wait_for(lambda: serves(machine), "the node")
    assert machine.attempt("command -v gcc pip pip3 /opt/watchword/.venv/bin/pip").stdout == ""
    assert machine.run("dpkg --verify watchword") == ""
    assert "override_rc" in machine.run("cat /etc/needrestart/conf.d/watchword.conf")
    assert machine.run("systemctl is-enabled watchword-renew.timer; systemctl is-active $_").split() == [
        "enabled",
        "active",
    ]


def test_the_manual_page_has_the_commands(machine: Machine) -> None:
    program("groff", "groff-base")
    page = bases.call(program("man", "man-db"), "--warnings", "-l", machine.path("/usr/share/man/man1/watchword.1.gz"))
    assert "watchword user add" in page
    assert "troff:" not in page


def test_bash_completes_commands(machine: Machine) -> None:
    completed = machine.run("""
        . /usr/share/bash-completion/completions/watchword
        COMP_WORDS=(watchword user sh) COMP_CWORD=2
        _watchword_completion watchword; echo "${COMPREPLY[@]}"
    """)
    assert completed.split() == ["show"]


def test_every_bundled_library_is_listed_with_its_license(machine: Machine) -> None:
    *listed, manual = json.loads(machine.run("cat /usr/share/doc/watchword/sbom.cdx.json"))["components"]
    assert "lunr" in [each["name"] for each in manual["components"]]
    assert "Watchword" in machine.run("cat /usr/share/doc/watchword/manual/index.html")
    assert "rpc Verify(" in machine.run("cat /usr/share/doc/watchword/proto/watchword/v1/authentication.proto")
    bundled = machine.run("ls -d /opt/watchword/.venv/lib/*/site-packages/*.dist-info").split()
    assert sorted(each["version"] for each in listed) == sorted(
        re.split(r"-|\.dist-info", each)[-2] for each in bundled
    )
    assert all(each["licenses"] for each in listed)


def test_calls_need_a_second_package(machine: Machine, release: int) -> None:
    assert machine.run("find /opt/watchword -name 'libssl*'") == ""
    voice = "watchword connector voice --config /nowhere.toml"
    assert "need the package watchword-voice" in machine.attempt(voice).stderr
    machine.run(f"apt-get install -y /share/{packages.voice(packages.built(release)).name}")
    assert "/nowhere.toml" in machine.attempt(voice).stderr
    machine.run("/opt/watchword/.venv/bin/python -c 'import baresip'")


def test_the_package_of_another_release_is_refused(machine: Machine, release: int) -> None:
    other = min(set(bases.SUITES) - {release})
    shutil.copy(packages.built(other), machine.lab.share)
    done = machine.attempt(f"apt-get install -y --allow-downgrades /share/{packages.built(other).name}")
    assert done.returncode != 0
    assert "Depends: python3" in done.stdout + done.stderr


def test_a_removal_stops_the_node_and_a_new_installation_starts_it(machine: Machine, release: int) -> None:
    machine.run("apt-get remove -y watchword")
    assert machine.attempt("pgrep -u watchword; ls -d /opt/watchword").stdout == ""
    machine.install(packages.built(release))
    wait_for(lambda: serves(machine), "the node")


@pytest.mark.usefixtures("lab")
def test_lintian_finds_no_error_in_the_packages_for_this_system(tmp_path: Path) -> None:
    maintainer = "Corp's IT <it@corp.example>"
    for package in packages.build(None, tmp_path, fast=False, maintainer=maintainer):
        assert bases.call("dpkg-deb", "--field", package, "Maintainer") == f"{maintainer}\n"
        assert "copyright" in bases.call("dpkg-deb", "--info", package, "md5sums")
    base = bases.layer("lintian", bases.debian(12), "packages lintian")
    bases.run_in(base, "lintian --allow-root --display-level '>=error' /run/built/*.deb", {"/run/built": tmp_path})
