"""`packaging/install.sh` with other paths, and without a package index."""

import os
import re
import subprocess
from pathlib import Path

import pytest

from tests.support.packaging.environments import ROOT

STUBS = {
    "id": '[ "$1" != -u ] || echo 0',
    "install": 'for each; do case $each in /*) mkdir -p "$each" ;; esac; done',
    "setpriv": 'shift 3; exec "$@"',
    "python3": """case $2 in
        venv) mkdir -p "$3/bin" "$3/lib/python3.15/site-packages" && ln -s "$0" "$3/bin/python" &&
            cd "$(dirname "$(realpath "$0")")" && cp pip watchword "$3/bin" ;;
        *lib/python*) echo lib/python3.15 ;;
    esac""",
    "pip": 'echo "$*" >>"$0.log"',
    "watchword": "echo 1.2.3",
}


class Machine:
    def __init__(self, directory: Path) -> None:
        self.root = directory / "root"
        release, self.bin = directory / "release" / "packaging", directory / "bin"
        for each in (release / "libexec", self.bin, self.root / "usr/bin", self.root / "usr/local/bin"):
            each.mkdir(parents=True)
        for name, text in STUBS.items():
            (self.bin / name).write_text(f"#!/bin/sh\n{text}\n")
            (self.bin / name).chmod(0o755)
        self.python = self.root / "usr/bin/python3"
        self.python.symlink_to(self.bin / "python3")
        for name in ("install.sh", "libexec/python.sh", "sitecustomize.py"):
            text = (ROOT / "packaging" / name).read_text()
            (release / name).write_text(re.sub(r"(?<![\w.$}])/(?=(opt|usr|var|etc|run)/)", f"{self.root}/", text))
        self._script = release / "install.sh"
        (release.parent / "requirements-dev.txt").symlink_to(ROOT / "requirements-dev.txt")
        self.unit = release / "watchword.service"
        self.unit.write_text("[Service]\n")
        (release / "watchword.needrestart").write_text("# no restarts\n")
        (release / "watchword-drill.timer").write_text("[Timer]\n")

    @property
    def installed_unit(self) -> Path:
        return self.root / "etc" / "systemd" / "system" / "watchword.service"

    @property
    def pip(self) -> Path:
        return self.root / "opt" / "watchword" / ".venv" / "bin" / "pip"

    def install(self, *arguments: str, code: int = 0) -> str:
        done = subprocess.run(
            ["/bin/sh", self._script, *arguments],
            env={"PATH": f"{self.bin}:/usr/bin:/bin"},
            capture_output=True,
            text=True,
            check=False,
        )
        assert (done.returncode, bool(done.stderr)) == (code, bool(code)), done.stderr
        return done.stdout + done.stderr


@pytest.fixture
def machine(tmp_path: Path) -> Machine:
    return Machine(tmp_path)


def test_an_upgrade_keeps_what_the_operator_changed(machine: Machine) -> None:
    assert machine.install().endswith("done: 1.2.3\n")
    assert machine.installed_unit.read_text() == "[Service]\n"
    assert "differs" not in machine.install()
    machine.unit.write_text("[Service]\nnew\n")
    assert "differs" not in machine.install()
    assert "new" in machine.installed_unit.read_text()
    machine.installed_unit.write_text("[Service]\nmine\n")
    assert "watchword.service differs from" in machine.install()
    assert "mine" in machine.installed_unit.read_text()
    assert (machine.root / "usr" / "local" / "bin" / "watchword").is_symlink()
    assert (machine.root / "etc/needrestart/conf.d/watchword.conf").read_text() == "# no restarts\n"


def test_the_option_for_connectors_is_still_accepted(machine: Machine) -> None:
    machine.install("--connectors")
    assert "--require-hashes -r requirements.txt" in machine.pip.with_name("pip.log").read_text()


def test_an_environment_that_no_longer_works_is_made_anew(machine: Machine) -> None:
    machine.install()
    machine.pip.write_text("#!/bin/sh\necho 'No module named pip' >&2; exit 1\n")
    assert machine.install().endswith("done: 1.2.3\n")


def test_other_users_can_run_the_program_whatever_the_umask(machine: Machine) -> None:
    before = os.umask(0o027)
    try:
        machine.install()
    finally:
        os.umask(before)
    assert {each.stat().st_mode & 0o005 for each in (machine.pip, *machine.pip.parents[:3])} == {0o005}


def test_a_newer_python_is_found_beside_an_old_one(machine: Machine) -> None:
    machine.python.unlink()
    machine.python.symlink_to("/bin/false")
    assert "needs Python 3.14 or 3.15" in machine.install(code=1)
    assert not machine.pip.exists()
    (machine.root / "usr/local/bin/python3.14").symlink_to(machine.bin / "python3")
    assert machine.install().endswith("done: 1.2.3\n")


def test_an_upgrade_keeps_the_chosen_python(machine: Machine) -> None:
    chosen = machine.python.rename(machine.root / "usr/local/bin/python3.14")
    machine.install()
    machine.python.symlink_to(machine.bin / "python3")
    machine.install()
    assert (machine.root / "opt/watchword/python").readlink() == chosen
