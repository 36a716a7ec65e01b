"""`watchword lease list` and `lease release`."""

import io
import json
from collections.abc import Callable

import pytest

from cluster.services.errors import CallError, ErrorKind
from tests.support.client.fake_cluster import FakeCluster, FakeNode
from tools.main import run
from watchword.v1 import leases_pb2 as leases

HELD = leases.Lease(
    name="directory", holder="watchword://c0/client/dc-1", epoch=3, acquired_ms=1_000, until_ms=61_000, held=True
)
OVER = leases.Lease(name="mail", holder="watchword://c0/client/m-1", epoch=1, acquired_ms=1_000, until_ms=2_000)
Run = Callable[..., tuple[int, str, str]]


@pytest.fixture
def node(fake_cluster: FakeCluster) -> FakeNode:
    node = fake_cluster.start(1)[0]
    node.answers["ListLeases"] = [leases.ListLeasesResponse(leases=[HELD, OVER])]
    node.answers["ReleaseLease"] = [leases.ReleaseLeaseResponse()]
    return node


@pytest.fixture
def watchword(
    fake_cluster: FakeCluster, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str], node: FakeNode
) -> Run:
    monkeypatch.setenv("WATCHWORD_PROFILE", str(fake_cluster.profile_path()))

    def watchword(*arguments: str) -> tuple[int, str, str]:
        monkeypatch.setattr("sys.stdin", io.StringIO())
        code = run(arguments)
        output = capsys.readouterr()
        return code, output.out, output.err

    return watchword


def test_the_list_has_held_and_free_leases(watchword: Run) -> None:
    code, out, _ = watchword("lease", "list")
    assert code == 0
    assert out.splitlines() == [
        "LEASE\tHOLDER\tEPOCH\tSINCE\tUNTIL",
        "directory\tdc-1\t3\t1970-01-01 00:00:01Z\t1970-01-01 00:01:01Z",
        "mail\t(free)\t1\t1970-01-01 00:00:01Z\t1970-01-01 00:00:02Z",
    ]
    code, out, _ = watchword("lease", "list", "--json")
    assert json.loads(out)["leases"][0] == {
        "name": "directory",
        "holder": "watchword://c0/client/dc-1",
        "epoch": 3,
        "acquired_ms": 1_000,
        "until_ms": 61_000,
        "held": True,
    }


@pytest.mark.parametrize(
    ("arguments", "epoch", "released"),
    [(["directory"], 3, True), (["directory", "--epoch", "2"], 2, False), (["mail"], 1, False)],
)
def test_a_lease_is_released_under_its_epoch(
    watchword: Run, node: FakeNode, arguments: list[str], epoch: int, released: bool
) -> None:
    code, out, _ = watchword("lease", "release", *arguments, "--json")
    assert (code, json.loads(out)) == (0, {"name": arguments[0], "epoch": epoch, "released": released})
    (asked,) = node.asked("ReleaseLease")
    assert (asked.name, asked.epoch) == (arguments[0], epoch)


def test_an_unknown_lease(watchword: Run, node: FakeNode) -> None:
    node.answers["ReleaseLease"] = [CallError(ErrorKind.NO_SUCH_LEASE, "nothing")]
    code, _, err = watchword("lease", "release", "nothing")
    assert code == 1
    assert "there is no lease nothing" in err


@pytest.mark.parametrize("epoch", ["0", "-1", "x", str(2**63)])
def test_an_invalid_epoch_is_wrong_use(watchword: Run, node: FakeNode, epoch: str) -> None:
    code, _, _ = watchword("lease", "release", "directory", "--epoch", epoch)
    assert code == 2
    assert node.requests == []
