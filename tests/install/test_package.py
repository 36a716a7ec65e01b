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
# A Python for arm64, which runs in an emulator without a change to the host's kernel.
EMULATOR = """
dpkg --add-architecture arm64; packages qemu-user libc6:arm64 libstdc++6:arm64
cd /usr/local/bin; rm python3.14
printf '#!/bin/sh\\nexec qemu-aarch64 -0 "$0" /opt/python3.14/bin/python3.14 "$@"' >python3.14; chmod +x python3.14
"""
NODE_PROCESS = "systemctl show -p MainPID watchword"
CHOOSE_PYTHON = "/opt/watchword/.venv/bin/choose-python"
NEEDS_PYTHON = "needs Python 3.14 or 3.15"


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


def test_python_trusts_a_ca_that_was_added_to_the_system(machine: Machine) -> None:
    trusted = machine.run(f"""
        openssl req -x509 -newkey ed25519 -nodes -subj /CN=Added -keyout /dev/null \\
            -out /usr/local/share/ca-certificates/added.crt
        update-ca-certificates
        {PYTHON} -Ic 'import ssl; print(ssl.create_default_context().get_ca_certs())'
    """)
    assert "'Added'" in trusted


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


def change_python(lab: Lab, version: str, number: int, base: bases.Base) -> tuple[Machine, str]:
    """A machine whose own Python 3.14 was replaced under a running node, and what apt has printed."""
    machine = lab.new(f"python-{number}", number, bases.with_system_python("3.14", base))
    machine.start()
    machine.install(packages.built())
    start_node(machine)
    assert "3.14" in machine.run(f"{PYTHON} --version")
    node = machine.run(NODE_PROCESS)
    printed = machine.run(
        f"cd /var/tmp; python={version}; {bases.PYTHON_PACKAGE} apt-get install -y ./python3.deb 2>&1"
    )
    assert machine.run(NODE_PROCESS) == node
    assert machine.run("dpkg-query --show --showformat '${db:Status-Status}' watchword") == "installed"
    return machine, printed


def test_a_new_python_gets_its_byte_code_without_a_restart(lab: Lab) -> None:
    machine, _ = change_python(lab, "3.15", 1, bases.server())
    assert "3.15" in machine.run(f"{PYTHON} --version")
    check_byte_code(machine)
    machine.run("systemctl restart watchword")
    check_sign_in(machine)
    machine.remove()


def test_a_python_that_is_too_new_or_missing_is_explained_and_keeps_the_package(lab: Lab) -> None:
    machine, printed = change_python(lab, "3.16", 2, bases.with_future_python(bases.distribution()))
    assert NEEDS_PYTHON in printed
    done = machine.attempt("watchword status")
    assert (done.returncode, "can't run with Python 3.16" in done.stderr) == (2, True)
    done = machine.attempt("rm /usr/bin/python3; watchword status")
    assert (done.returncode, "/usr/bin/python3, is missing" in done.stderr) == (2, True)
    assert CHOOSE_PYTHON in done.stderr
    machine.run(f"ln -s /opt/python3.14/bin/python3.14 /usr/local/bin; {CHOOSE_PYTHON}; watchword restart")
    check_byte_code(machine)
    check_sign_in(machine)
    machine.remove()


def test_the_choice_of_python_survives_an_upgrade(lab: Lab) -> None:
    machine = lab.new("choice", 3, bases.with_python("3.14", bases.server()))
    machine.start()
    machine.install(packages.built())
    assert "3.15" in machine.run(f"{PYTHON} --version")
    assert "/usr/bin/python3 is not suitable" in machine.attempt(f"{CHOOSE_PYTHON} /usr/bin/python3").stderr
    machine.run(f"{CHOOSE_PYTHON} /usr/local/bin/python3.14; dpkg --install /var/tmp/{packages.built().name}")
    assert "3.14" in machine.run(f"{PYTHON} --version")
    check_byte_code(machine)
    machine.remove()


def start_previous_release(lab: Lab, number: int, base: bases.Base) -> Machine:
    machine = lab.new(f"earlier-{number}", number, base)
    earlier = released_package(PREVIOUS)
    machine.start()
    machine.install(earlier, packages.voice(earlier))
    start_node(machine)
    check_sign_in(machine)
    return machine


def test_without_a_python_for_services_an_upgrade_is_refused_and_changes_nothing(lab: Lab) -> None:
    machine = start_previous_release(lab, 4, bases.server())
    node = machine.run(NODE_PROCESS)
    for package in (packages.built(), packages.voice(packages.built())):
        shutil.copy(package, machine.path("/srv"))
    unusable = {
        "only root may run it": "chmod 700 /opt/python3.15",
        "it is in a home directory": "chmod 755 /opt/python3.15; mv /opt/python3.15 /home; ln -s /home/python3.15 /opt",
        "there is none": "rm /usr/local/bin/python3.15",
    }
    for reason, change in unusable.items():
        machine.run(change)
        done = machine.attempt("apt-get install -y /srv/*.deb 2>&1")
        assert (done.returncode, NEEDS_PYTHON in done.stdout) == (100, True), (reason, done.stdout)
        states = machine.run("dpkg-query --show --showformat '${Version} ${db:Status-Status}\\n' 'watchword*'")
        assert states.splitlines() == [f"{PREVIOUS}-1 installed"] * 2, done.stdout
    assert machine.run(NODE_PROCESS) == node
    assert machine.run("dpkg --verify watchword watchword-voice; ls -A /opt/watchword") == ".venv\npython\n"
    check_byte_code(machine)
    check_sign_in(machine)
    machine.remove()


@pytest.mark.parametrize("python", ["3.14", "3.15"])
def test_running_programs_keep_their_files_from_the_previous_release_and_back(lab: Lab, python: str) -> None:
    machine = start_previous_release(lab, int(python[2:]) + 100, bases.with_python(python, bases.distribution()))
    machine.run(f"{PROFILE}; watchword settings set version_rise_held on")
    machine.write("/srv/reader.py", READER)
    # With this name, `watchword restart` restarts it, unless it has failed.
    reader = "watchword-web-reader"
    machine.run(f"systemd-run --unit {reader} {PYTHON} /srv/reader.py")
    earlier = released_package(PREVIOUS)
    for package in (packages.built(), earlier):
        printed = machine.install(package, packages.voice(package))
        assert not re.search("warning|did not finish", printed.replace("warning: downgrading", "")), printed
        assert machine.run(f"dpkg --verify watchword watchword-voice; systemctl is-active {reader}") == "active\n"
        assert "Error" not in machine.run(f"journalctl -u {reader}")
        check_byte_code(machine)
        check_sign_in(machine)
    machine.remove()


def test_the_package_for_arm64_signs_a_user_in(lab: Lab) -> None:
    """The rest of the machine is x86-64, and the unit's sandbox would stop the emulator."""
    base = bases.with_python("3.14", bases.distribution(13), "linux-aarch64")
    machine = lab.new("arm64", 64, bases.layer("emulator", base, EMULATOR))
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
