"""install.sh: from the archive on machines without a network or a compiler, and from a checkout."""

import shutil

import pytest

from tests.install import bases, packages
from tests.install.machines import Lab, Machine
from tests.install.releases import released_package
from tests.install.single_node import PYTHON, check_byte_code, check_sign_in, start_node
from tests.install.terminal import from_manual
from tests.released.releases import PREVIOUS
from watchword.version import __version__

SCRIPT = f"sh watchword-{__version__}/install.sh"


def install_archive(machine: Machine, version: str = __version__) -> None:
    archive = packages.build("archive", "--fast") if version == __version__ else released_package(version, "archive")
    shutil.copy(archive, machine.path("/root"))
    machine.run("umask 077; " + from_manual("install.md", "archive").replace("VERSION", version))


def install(machine: Machine, version: str = __version__) -> None:
    machine.start()
    install_archive(machine, version)
    start_node(machine)


@pytest.mark.parametrize(("release", "python"), [(24, "3.15"), (26, "3.14")])
def test_the_archive_installs_and_upgrades(lab: Lab, release: int, python: str) -> None:
    install(machine := lab.new(f"archive{release}", release, bases.server(release)))
    assert python in machine.run(f"{PYTHON} --version")
    check_sign_in(machine)
    machine.run(f"{SCRIPT}; watchword restart; {PYTHON} -c 'import audioop, baresip'")
    check_byte_code(machine)
    check_sign_in(machine)
    machine.remove()


def test_the_archive_upgrades_the_previous_release(lab: Lab) -> None:
    install(machine := lab.new("earlier", 2, bases.server()), PREVIOUS)
    install_archive(machine)
    machine.run("watchword restart")
    check_sign_in(machine)
    machine.remove()


def test_a_refused_upgrade_changes_nothing_and_the_package_takes_over(lab: Lab) -> None:
    install(machine := lab.new("refused", 1, bases.with_python("3.14", bases.with_future_python(bases.distribution()))))
    assert "needs Python 3.14 or 3.15" in machine.attempt(f"PYTHON=/opt/python3.16/bin/python3 {SCRIPT}").stderr
    machine.run("find watchword-*/ -name '*.so' -delete")  # as in the archive for another processor, none can be loaded
    assert "nothing was changed" in machine.attempt(SCRIPT).stderr
    assert machine.run("ls -A /opt/watchword").split() == [".venv", "python", "units"]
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
