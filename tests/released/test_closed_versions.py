"""A release closes its command version: its nodes would stop at anything new that claimed it."""

import json
import subprocess
import sys

from cluster.state.core.commands import VERSION
from tests.released import claimed_versions
from tests.released.releases import COMMAND_VERSIONS, old_program
from watchword.version import __version__

RELEASE, CLOSED = [*COMMAND_VERSIONS.items()][-1]


def test_nothing_new_claims_a_closed_version(tmp_path):
    folder = old_program(RELEASE, tmp_path / "release")[-1]
    released = json.loads(subprocess.check_output([sys.executable, "-P", claimed_versions.__file__, folder]))
    closed = {name: since for name, since in claimed_versions.claimed().items() if since <= CLOSED}
    # A feature that only code outside the state asked for is deleted together with that code.
    released = {name: since for name, since in released.items() if name in closed or not name.startswith("feature ")}
    assert closed == released, f"everything new belongs to command version {CLOSED + 1}"


def test_development_has_an_open_version():
    assert CLOSED + (__version__ != RELEASE) == VERSION
