"""install.sh: from the archive on machines without a network or a compiler, and from a checkout."""

import shutil

import pytest

from tests.install import bases, packages
from tests.install.machines import Lab, Machine
from tests.install.single_node import PYTHON, check_byte_code, check_sign_in, start_node
from tests.install.terminal import from_manual
from watchword.version import __version__

SCRIPT = f"sh watchword-{__version__}/install.sh"


def install(machine: Machine) -> None:
    machine.start()
    shutil.copy(packages.build("archive", "--fast"), machine.path("/root"))
    machine.run("umask 077; " + from_manual("install.md", "archive").replace("VERSION", __version__))
    start_node(machine)


@pytest.mark.parametrize("release", bases.UBUNTU)
def test_the_archive_installs_and_upgrades(lab: Lab, release: int) -> None:
    install(machine := lab.new(f"archive{release}", release, bases.server(release)))
    assert bases.UBUNTU[release][1] in machine.run(f"{PYTHON} --version")
    check_sign_in(machine)
    machine.run(f"{SCRIPT}; watchword restart; {PYTHON} -c 'import audioop, baresip'")
    check_byte_code(machine)
    check_sign_in(machine)
    machine.remove()


def test_a_refused_upgrade_changes_nothing_and_the_package_takes_over(lab: Lab) -> None:
    install(machine := lab.new("refused", 1, bases.with_python("3.15", bases.server())))
    assert "needs Python 3.11 to 3.14" in machine.attempt(f"PYTHON=/usr/local/python/bin/python3 {SCRIPT}").stderr
    machine.run("find watchword-*/ -name '*.so' -delete")  # as in the archive for another processor, none can be loaded
    assert "nothing was changed" in machine.attempt(SCRIPT).stderr
    assert machine.run("ls -A /opt/watchword").split() == [".venv", "units"]
    check_sign_in(machine)
    assert "has taken over" in machine.install(packages.built())
    check_byte_code(machine)
    check_sign_in(machine)
    machine.remove()


@pytest.mark.usefixtures("lab")
def test_a_checkout_installs_from_a_package_index() -> None:
    copy = "tar -C /run/checkout --exclude './.*' --exclude ./dist --exclude ./build -c . | tar -x"
    script = f"cd /srv; {copy}; sh packaging/install.sh; {PYTHON} -Ic 'import pysyncobj, tools.agent_child'"
    printed = bases.run_in(bases.with_pip(), script, {"/run/checkout": bases.ROOT})
    assert __version__ in printed.partition("done:")[2]
