"""A cause hides its consequences, and the agent says why its node has stopped."""

import errno
import random
from pathlib import Path

import pytest

from agent import node_units
from agent.node_units import should_drill, why_stopped
from cluster.node.errors import ERRNO_COPY, CopiedNodeError
from frontends.console.problems import PROBLEMS
from watchword.causes import CONSEQUENCES
from watchword.problems import UNKNOWN, critical, id_of, listed, needs_attention, notice, severity_of, warning
from watchword.v1.cluster_pb2 import GetStatusResponse
from watchword.v1.problems_pb2 import Acknowledgment

FOLLOWING = {cause: {e.partition("@")[0].partition(":")[0] for e in found} for cause, found in CONSEQUENCES.items()}
NAMES = sorted(set(FOLLOWING).union(*FOLLOWING.values()))


def shown(*problems):
    return [(id_of(each), severity_of(each)) for each in listed(problems, ()) if not each.caused_by]


def test_causes_are_known_problems_and_stand_before_their_consequences():
    assert {*NAMES} - {*PROBLEMS} == {UNKNOWN, "older_copy", "address_unreachable"}
    for place, cause in enumerate(FOLLOWING):
        assert FOLLOWING[cause].isdisjoint([*FOLLOWING][: place + 1]), cause


def test_a_cause_hides_only_its_own_machines_consequences_and_takes_their_severity():
    assert shown(
        warning("service_failed", "", subject="backups", machine="a"),
        warning("service_failed", "", subject="radius", machine="a"),
        critical("node_away", "", machine="a"),
        warning("disk_full", "", machine="a"),
        warning("node_away", "", machine="b"),
    ) == [("disk_full@a", "critical"), ("node_away@b", "warning"), ("service_failed:radius@a", "warning")]


def test_whatever_needs_attention_is_shown_or_has_a_cause_that_is():
    draw = random.Random(1)
    for _ in range(200):
        given = [
            draw.choice((notice, warning, critical))(e, "", machine=draw.choice("ab")) for e in draw.sample(NAMES, 12)
        ]
        acknowledged = [Acknowledgment(id=id_of(each)) for each in given[:3]]
        found = {id_of(each): each for each in listed(given, acknowledged)}
        assert len(found) == len(given)
        for each in filter(needs_attention, found.values()):
            cause = found[each.caused_by or id_of(each)]
            assert needs_attention(cause), "a problem is hidden for good"
            assert (cause.caused_by, cause.severity >= each.severity) == ("", True)


@pytest.mark.parametrize(
    ("unit", "name", "text"),
    [
        ({"StatusErrno": str(errno.ENOSPC)}, "disk_full", "free at least 128 MiB on the disk of /data"),
        ({"StatusErrno": str(errno.EIO), "StatusText": "replace the disk"}, "node_stopped", "replace the disk"),
        ({"Result": "oom-kill"}, "node_stopped", "oom-kill"),
        ({"ActiveState": "inactive", "StatusErrno": str(errno.ENOSPC)}, "node_stopped", "systemctl start watchword"),
    ],
)
def test_the_agent_says_why_its_node_has_stopped(unit, name, text):
    unit = {"UnitFileState": "enabled", "ActiveState": "failed"} | unit
    found = why_stopped(unit, "vpn-3", Path("/data"))
    assert (found.name, text in found.text) == (name, True)
    for other in ({"UnitFileState": "disabled"}, {"ActiveState": "active"}):
        assert why_stopped(unit | other, "vpn-3", Path("/data")) is None


async def test_the_agent_stops_only_with_a_node_that_has_failed_as_a_copy(monkeypatch):
    async def properties(_unit):
        return dict(zip(("ActiveState", "StatusErrno"), map(str, states.pop(0)), strict=True))

    states = [("failed", errno.ENOSPC), ("activating", ERRNO_COPY), ("inactive", 0), ("failed", ERRNO_COPY)]
    monkeypatch.setattr(node_units, "CHECK_S", 0)
    monkeypatch.setattr(node_units.systemd, "properties", properties)
    with pytest.raises(CopiedNodeError):
        await node_units.refuse_copy()
    assert states == []


def test_the_agent_says_why_its_node_waits():
    found = why_stopped({"ActiveState": "active", "StatusText": "waiting: for the clock"}, "vpn-3", Path("/data"))
    assert (id_of(found), found.text) == ("node_waiting@vpn-3", "the node of vpn-3 waits: for the clock")


@pytest.mark.parametrize(
    ("folders", "drilling"),
    [
        (("shared", "shared", "local"), [True, True, False]),
        (("local", "local", ""), [True, True, False]),
        (("unmounted",), [True, None, None]),
    ],
)
def test_every_machine_with_the_backups_drills(folders, drilling):
    nodes = [{"id": name, "archive": {"folder": each}} for name, each in zip("abc", folders, strict=False)]
    assert [
        should_drill({each["id"]: GetStatusResponse(node=each) for each in nodes}, name) for name in "abc"
    ] == drilling
