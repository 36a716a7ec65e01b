"""When a node waits for its clock. tests/install/site/test_power_outage.py repeats this with systemd."""

import pytest

from cluster.node import time_service
from cluster.node.clock_wait import plan_wait_for_slow_clock, plan_wait_for_time_service
from cluster.node.time_service import TimeService, confirms
from watchword.v1.cluster_pb2 import GetStatusResponse

NOW = 1_800_000_000_000


@pytest.mark.parametrize(
    ("uptime_s", "service", "is_confirmed", "waits"),
    [
        (5, TimeService.NOT_SYNCHRONIZED, False, True),
        (179, TimeService.UNKNOWN, False, True),
        (180, TimeService.NOT_SYNCHRONIZED, False, False),
        (None, TimeService.NOT_SYNCHRONIZED, False, False),
        (5, TimeService.NOT_SYNCHRONIZED, True, False),
        (5, TimeService.SYNCHRONIZED, False, False),
        (5, TimeService.NONE, False, False),
    ],
)
def test_a_node_waits_for_a_running_time_service_only_after_a_boot(uptime_s, service, is_confirmed, waits):
    assert bool(plan_wait_for_time_service(uptime_s, lambda: service, lambda: is_confirmed)) == waits, (
        "the wrong node waits"
    )


def test_only_a_serving_node_with_the_same_time_confirms_a_clock():
    def confirmed(ahead_ms, **node):
        return confirms(GetStatusResponse(wall_ms=NOW + ahead_ms, node=node), NOW, NOW + 500)

    assert [confirmed(each, serving=True) for each in (-2_001, -2_000, 2_500, 2_501)] == [False, True, True, False]
    assert not confirmed(0, serving=False), "a node that is just as wrong confirms"
    assert not confirmed(0, serving=True, problems=[{"name": "clock_jumped"}])


def test_a_clock_behind_the_certificate_or_the_data_is_named():
    assert "says 2027-01-15 08:00 UTC, but the node's certificate" in plan_wait_for_slow_clock(NOW, NOW + 1, 0).text
    assert "3600 s behind the last entry" in plan_wait_for_slow_clock(NOW, 0, NOW + 3_600_000).text
    assert plan_wait_for_slow_clock(NOW, NOW, NOW + 2_000) is None


@pytest.mark.parametrize(
    ("script", "expected"),
    [
        ("echo CanNTP=yes; echo NTP=no; echo NTPSynchronized=no", TimeService.NONE),
        ("echo CanNTP=no; echo NTP=no; echo NTPSynchronized=yes", TimeService.NONE),  # NTPsec
        ("echo NTP=yes; echo NTPSynchronized=no", TimeService.NOT_SYNCHRONIZED),
        ("echo NTP=yes; echo NTPSynchronized=yes", TimeService.SYNCHRONIZED),
        ("exit 1", TimeService.UNKNOWN),
    ],
)
def test_the_answers_of_timedatectl(tmp_path, monkeypatch, script, expected):
    program, bus = tmp_path / "timedatectl", tmp_path / "bus"
    program.write_text(f"#!/bin/sh\n{script}\n")
    program.chmod(0o700)
    monkeypatch.setattr(time_service, "TIMEDATECTL", program)
    monkeypatch.setattr(time_service, "SYSTEM_BUS", bus)
    assert time_service.time_service() is TimeService.NONE
    bus.touch()
    assert time_service.time_service() is expected
    monkeypatch.setattr(time_service, "CONTAINER", tmp_path / "container")
    assert (time_service.time_service_notice() is not None) == (expected is TimeService.NONE)
    time_service.CONTAINER.touch()
    assert time_service.time_service_notice() is None


def test_a_container_has_no_boot_of_its_own(tmp_path, monkeypatch):
    monkeypatch.setattr(time_service, "CONTAINER", tmp_path / "container")
    assert time_service.uptime_s() > 0
    time_service.CONTAINER.touch()
    assert time_service.uptime_s() is None
