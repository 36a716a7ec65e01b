"""Releases are ordered by their numbers: 0.10 comes after 0.9, although it comes first as text."""

import json
import subprocess
import sys

import pytest
from packaging.version import Version

from cluster.state.core.commands import VERSION
from cluster.state.site.upgrades import EARLIER_RELEASES, oldest_among
from tests.released.releases import COMMAND_VERSIONS, PREVIOUS, old_program, stored_archives
from watchword.version import __version__

# They begin like 0.1, 0.3 and 0.9.
LATER_RELEASES = [__version__, "0.30.0", "0.90.1", "1.0.0"]
OLDEST_AMONG = """
import json, os, sys
from cluster.state.site import upgrades
assert upgrades.__file__.startswith(os.getcwd())
print(json.dumps([upgrades.oldest_among({"vpn-1": release}, int(sys.argv[1])) for release in sys.argv[2:]]))
"""


def test_the_lists_of_releases_begin_with_the_oldest():
    assert list(COMMAND_VERSIONS) == sorted(COMMAND_VERSIONS, key=Version)
    assert list(EARLIER_RELEASES) == sorted(EARLIER_RELEASES, key=Version)
    assert Version(PREVIOUS) < Version(__version__)


def test_every_release_has_a_stored_cluster():
    assert [release for release, name in stored_archives() if name == "cluster"] == list(COMMAND_VERSIONS)


def test_stored_clusters_are_ordered_by_the_number_of_their_release(tmp_path):
    for release in ("0.1.0", "0.10.0", "0.9.0"):
        (tmp_path / release).mkdir()
        (tmp_path / release / "cluster.tar.gz").touch()
    assert [release for release, _ in stored_archives(tmp_path)] == ["0.1.0", "0.9.0", "0.10.0"]


@pytest.mark.parametrize("release", LATER_RELEASES)
def test_a_machine_with_a_later_release_holds_back_no_option(release):
    assert oldest_among({"vpn-1": release}, VERSION) is None
    assert oldest_among({"vpn-1": release, "vpn-2": "0.9.0"}, VERSION) == "0.9"


def test_the_previous_release_takes_no_later_one_for_an_earlier_one(tmp_path):
    """During an upgrade, its nodes and commands see the reports of machines that are already upgraded."""
    folder = old_program(PREVIOUS, tmp_path / "program")[-1]
    command = [sys.executable, "-c", OLDEST_AMONG, str(COMMAND_VERSIONS[PREVIOUS]), "0.8.0", *LATER_RELEASES]
    of_earlier, *of_later = json.loads(subprocess.check_output(command, cwd=folder))
    assert of_earlier == "0.8"
    assert of_later == [None] * len(LATER_RELEASES)
