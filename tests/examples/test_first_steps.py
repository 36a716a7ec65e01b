"""The first steps of the README and of program.md work when they are pasted, and a second time too."""

import re
import subprocess

import pytest

from tests.examples.programs import ROOT
from tests.support.debian_packages import program

pytestmark = [pytest.mark.long, pytest.mark.timeout(900)]
# The steps use the default ports, so they get a network of their own. Their processes end with the shell.
ISOLATED = "unshare --map-user=1000 --map-group=1000 --keep-caps --net --pid --mount-proc --kill-child"
WITHOUT_RIGHTS = "setpriv --inh-caps=-all --ambient-caps=-all"


def pasted_twice(page, folder):
    """The shell reads them from its input, so a command that reads too would swallow the next ones."""
    steps = "".join(re.findall(r"```sh\n(.*?)```", (ROOT / page).read_text(), re.DOTALL))
    done = subprocess.run(
        [*ISOLATED.split(), "sh", "-c", f"{program('ip', 'iproute2')} link set lo up && exec {WITHOUT_RIGHTS} bash"],
        input=f"trap 'echo FAILED: $BASH_COMMAND' ERR\n{steps}{steps}",
        env={"PATH": "/usr/bin:/bin", "HOME": str(folder), "TMPDIR": str(folder)},
        cwd=ROOT,
        capture_output=True,
        text=True,
        check=False,
    )
    printed = done.stdout + done.stderr
    assert done.returncode == 0, printed
    assert "warning" not in printed.lower(), printed
    return re.findall(r"^(ACCEPT|REJECT|FAILED: .*|Drill passed)", done.stdout, re.MULTILINE), printed


def test_try_it(tmp_path):
    found, printed = pasted_twice("README.md", tmp_path)
    refused = ["REJECT", "FAILED: watchword verify alice $(code 0)"]
    assert found == ["ACCEPT", *refused, "ACCEPT", "Drill passed"] * 2, printed


@pytest.mark.parametrize("page", ["docs/program.md", "docs/program-site-users.md"])
def test_a_programs_first_sign_in(page, tmp_path):
    found, printed = pasted_twice(page, tmp_path)
    assert found == ["ACCEPT"] * 2, printed
