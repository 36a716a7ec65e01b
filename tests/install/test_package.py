"""The packages on a single machine of each system, which has no compiler, no pip and no network."""

import json
import re
import shutil
from collections.abc import Iterator

import pytest

from tests.install import bases, packages
from tests.install.machines import Lab, Machine
from tests.install.releases import released_package
from tests.install.single_node import INIT, PROFILE, PYTHON, check_byte_code, check_sign_in, start_node
from tests.released.releases import PREVIOUS
from tests.support.debian_packages import program

# It keeps reading a file of its libraries, as a running service may at any moment.
READER = """
import jinja2, pathlib, time
while True:
    pathlib.Path(jinja2.__file__).read_bytes()
    time.sleep(0.005)
"""
# Debian's Python for arm64, which runs in an emulator without a change to the host's kernel.
EMULATOR = """
dpkg --add-architecture arm64; packages qemu-user libpython3.13-stdlib:arm64 libexpat1:arm64 libstdc++6:arm64
cd /run; $apt update; $apt download python3.13-minimal:arm64; dpkg-deb --extract python3*.deb arm64
cp arm64/usr/bin/python3.13 /usr/bin/python-arm64; rm /usr/bin/python3
printf '#!/bin/sh\\nexec qemu-aarch64 -0 "$0" /usr/bin/python-arm64 "$@"' >/usr/bin/python3; chmod +x /usr/bin/python3
"""


@pytest.fixture(scope="module", params=bases.SUITES)
def release(request: pytest.FixtureRequest) -> int:
    return request.param


@pytest.fixture(scope="module")
def machine(lab: Lab, release: int) -> Iterator[Machine]:
    """A machine with a running node, installed with the umask of a hardened server."""
    machine = lab.new(f"debian{release}", release, bases.server(release))
    machine.start()
    for package in (packages.built(), packages.voice(packages.built())):
        shutil.copy(package, lab.share)
    machine.run(f"umask 077; apt-get install -y /share/{packages.built().name}")
    assert machine.attempt("systemctl is-enabled watchword watchword-agent").stdout.split() == ["disabled"] * 2
    start_node(machine)
    yield machine
    machine.remove()


def test_a_node_signs_a_user_in(machine: Machine) -> None:
    check_sign_in(machine)
    check_byte_code(machine)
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
    bundled = machine.run("basename -a /opt/watchword/.venv/lib/*/site-packages/*.dist-info | sort -u").split()
    assert sorted(each["version"] for each in listed) == sorted(
        re.split(r"-|\.dist-info", each)[-2] for each in bundled
    )
    assert all(each["licenses"] for each in listed)


def test_calls_need_a_second_package(machine: Machine) -> None:
    assert machine.run("find /opt/watchword -name 'libssl*'") == ""
    voice = "watchword connector voice --config /nowhere.toml"
    assert "need the package watchword-voice" in machine.attempt(voice).stderr
    machine.run(f"apt-get install -y /share/{packages.voice(packages.built()).name}")
    assert "/nowhere.toml" in machine.attempt(voice).stderr
    machine.run(f"{PYTHON} -c 'import audioop, baresip'; apt-get remove -y watchword-voice")
    assert "need the package watchword-voice" in machine.attempt(voice).stderr


def test_a_removal_stops_the_node_and_a_new_installation_starts_it(machine: Machine) -> None:
    machine.run("apt-get remove -y watchword")
    assert machine.attempt("pgrep -u watchword; ls -d /opt/watchword").stdout == ""
    machine.install(packages.built())
    check_sign_in(machine)


def change_python(lab: Lab, version: str, number: int) -> tuple[Machine, str]:
    """A machine whose Python was replaced under a running node, and what apt has printed."""
    machine = lab.new(f"python-{number}", number, bases.with_python(version, bases.server()))
    machine.start()
    machine.install(packages.built())
    start_node(machine)
    node = machine.run("systemctl show -p MainPID watchword")
    printed = machine.run(
        f"cd /var/tmp; python={version}; {bases.PYTHON_PACKAGE} apt-get install -y ./python3.deb 2>&1"
    )
    assert machine.run("systemctl show -p MainPID watchword") == node
    assert machine.run("dpkg-query --show --showformat '${db:Status-Status}' watchword") == "installed"
    return machine, printed


def test_a_new_python_gets_its_byte_code_without_a_restart(lab: Lab) -> None:
    machine, _ = change_python(lab, "3.14", 1)
    check_byte_code(machine)
    machine.run("systemctl restart watchword")
    check_sign_in(machine)
    machine.remove()


def test_a_python_that_is_too_new_is_explained_and_keeps_the_package(lab: Lab) -> None:
    machine, printed = change_python(lab, "3.15", 2)
    done = machine.attempt("watchword status")
    assert (done.returncode, "can't run with Python 3.15" in done.stderr) == (2, True)
    assert done.stderr in printed.replace("\n\n", "\n")
    machine.remove()


def test_running_programs_keep_their_files_from_the_previous_release_and_back(lab: Lab) -> None:
    machine = lab.new("earlier", 112, bases.server(12))
    earlier = released_package(PREVIOUS)
    machine.start()
    machine.install(earlier, packages.voice(earlier))
    start_node(machine)
    check_sign_in(machine)
    machine.run(f"{PROFILE}; watchword settings set version_rise_held on")
    machine.write("/srv/reader.py", READER)
    machine.run(f"systemd-run --unit reader {PYTHON} /srv/reader.py")
    for package in (packages.built(), earlier):
        printed = machine.install(package, packages.voice(package))
        assert not re.search("warning|did not finish", printed.replace("warning: downgrading", "")), printed
        assert machine.run("dpkg --verify watchword watchword-voice; systemctl is-active reader") == "active\n"
        check_byte_code(machine)
        check_sign_in(machine)
    machine.remove()


def test_the_package_for_arm64_signs_a_user_in(lab: Lab) -> None:
    """The rest of the machine is x86-64, and the unit's sandbox would stop the emulator."""
    machine = lab.new("arm64", 64, bases.layer("emulator", bases.server(13), EMULATOR))
    machine.start()
    package = packages.build("deb", "--fast", "--arch=arm64")
    for each in (package, packages.voice(package)):
        shutil.copy(each, lab.share)
    # The packages are not configured, since the emulator would compile all of their byte code.
    machine.run("dpkg --unpack /share/watchword*_arm64.deb; systemd-sysusers; systemd-tmpfiles --create watchword.conf")
    assert machine.run(f"{PYTHON} -c 'import baresip, platform; print(platform.machine())'") == "aarch64\n"
    serve = "watchword serve --config /var/lib/watchword/node/watchword.toml"
    machine.run(f"{INIT}; systemd-run --uid watchword -p LoadCredential=watchword.kek:/etc/watchword/kek.key {serve}")
    check_sign_in(machine)
    machine.remove()


@pytest.mark.usefixtures("lab")
def test_lintian_finds_no_error() -> None:
    maintainer = "Corp's IT <it@corp.example>"
    main = packages.build("deb", "--maintainer", maintainer)
    for package in (main, packages.voice(main)):
        assert bases.call("dpkg-deb", "--field", package, "Maintainer") == f"{maintainer}\n"
        assert "copyright" in bases.call("dpkg-deb", "--info", package, "md5sums")
    base = bases.layer("lintian", bases.debian(12), "packages lintian")
    bases.run_in(base, "lintian --allow-root --display-level '>=error' /run/built/*.deb", {"/run/built": main.parent})
