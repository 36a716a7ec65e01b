"""`make test-long` starts the programs of only three releases, but has the data, logs and backups of all."""

import re
import subprocess
import sys
from collections import defaultdict
from functools import cache

import pytest

from tests.released.releases import COMMAND_VERSIONS, HERE

FILES = ["tests/released", "tests/state/test_released_logs.py", "tests/recovery/test_released_copies.py"]
RELEASES = list(COMMAND_VERSIONS)


@cache
def releases_by_test(markers):
    """For each test function that these markers select, the releases in its cases."""
    command = [sys.executable, "-m", "pytest", "--collect-only", "-q", "-m", markers, *FILES]
    collected = subprocess.check_output(command, cwd=HERE.parents[1], text=True)
    releases = defaultdict(set)
    for test, release in re.findall(r"::(\w+)\[(\d+\.\d+\.\d+)", collected):
        releases[test].add(release)
    return releases


@pytest.mark.parametrize(
    ("test", "first"),
    [
        ("test_a_stored_cluster_opens_whole_and_everybody_signs_in", "0.1.0"),
        ("test_a_released_backup_is_restored", "0.1.0"),
        ("test_the_log_of_a_release_gives_the_digest_and_records_that_it_gave_there", "0.1.0"),
        ("test_a_releases_copies_are_restored", "0.3.0"),
        ("test_the_demo_starts_in_a_stored_folder", "0.3.0"),
    ],
)
def test_every_run_has_what_each_release_stored(test, first):
    assert releases_by_test("not weekly")[test] == set(RELEASES[RELEASES.index(first) :])


def test_every_run_restores_a_backup_folder_of_each_release():
    selected = releases_by_test("not weekly")
    written = selected["test_a_folder_that_an_early_release_writes_is_restored"]
    stored = selected["test_a_released_backup_folder_is_restored_with_its_archive"]
    assert written | stored == set(RELEASES)


@pytest.mark.parametrize(
    "test",
    [
        "test_nodes_are_upgraded_while_the_released_client_signs_users_in",
        "test_what_a_program_uses_of_a_release_is_still_there",
        "test_the_expected_values_are_those_of_the_archived_program",
    ],
)
def test_only_the_weekly_run_starts_the_programs_of_intermediate_releases(test):
    assert releases_by_test("not weekly")[test] == {RELEASES[0], RELEASES[-2], RELEASES[-1]}
    assert releases_by_test("long and weekly")[test] == set(RELEASES[1:-2])


def test_stored_clusters_take_turns_without_waiting_for_their_ports():
    serial = releases_by_test("serial")
    assert "test_a_released_backup_is_restored" in serial
    assert "test_what_a_program_uses_of_a_release_is_still_there" not in serial
