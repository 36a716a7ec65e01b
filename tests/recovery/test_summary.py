"""The one summary of health and recovery, and how `status` words it."""

import re

from frontends.console.problems import PROBLEMS
from tools.cluster.recovery_view import lines_of
from tools.cluster.status import problem_lines
from watchword.health import Health, Verdict, recovery_of
from watchword.problems import warning
from watchword.v1.cluster_pb2 import GetStatusResponse
from watchword.v1.site_pb2 import Drill, ListMachinesResponse


def status_of(folder, *parts):
    status = GetStatusResponse(wall_ms=90_000, last_backup={"made_ms": 89_000})
    archive = status.node.archive
    archive.folder, archive.backup_age_ms, archive.recovery_point_ms = folder, 30_000, 0
    for first, last in parts:
        archive.restorable.parts.add(from_ms=first, until_ms=last)
    return status


def test_it_has_the_shared_folder_and_prints_only_times_that_can_be_restored():
    statuses = [status_of("local", (1, 50_000)), status_of("shared", (1_500, 9_500), (20_500, 50_500))]
    recovery = recovery_of(statuses, ListMachinesResponse(last_drill=Drill(at_ms=80_000, failed_step="verify")))
    assert [each.replace("1970-01-01 00:00:", "") for each in lines_of(recovery, 90_000, is_brief=True)] == [
        "recovery point if the machines are lost: no copy is known to survive",
        "restorable period: 02Z to 50Z",
        "  except between 09Z and 21Z",
        "last backup: 30 s ago; last drill: FAILED 10 s ago",
    ]


def test_a_problem_of_all_nodes_is_one_line():
    full = [warning("archive_failing", f"{each}: it is full", machine=each, of_node=True) for each in "abc"]
    assert problem_lines(full, is_brief=True) == ["warning [archive_failing@a] a: it is full (also on b, c)"]


def test_the_problems_that_speak_of_backups_are_those_that_concern_recovery():
    """Otherwise a new problem could leave the page Backups green, because its name lacks a word."""
    subject = re.compile("backup|archive|drill|recovery kit|off-site|second copy", re.IGNORECASE)
    health = Health(Verdict.WARNING, [warning(name, "") for name in PROBLEMS], None, ())
    expected = [name for name, each in PROBLEMS.items() if subject.search(each.title + each.text)]
    assert [each.name for each in health.recovery_problems] == expected
