"""States whose large part is stored by the cluster. The cluster can't read it, and no sign-in succeeds without it."""

import msgspec
import pytest

from frontends.radius.errors import StateTooLarge
from frontends.radius.large_state_sealer import LargeStateSealer
from frontends.radius.packets import PACKET_BYTES_MAX, VALUE_BYTES_MAX
from frontends.radius.state import Progress, SplitProgress, StateSealer, Unusable
from frontends.sign_in.steps import Stage
from tests.support.radius.in_process import FakeCluster
from watchword import errors

LONG = "a-name-of-an-upstream-server@" + "x" * 224
PROGRESS = Progress(
    Stage.NEXT_CODE, b"a" * (PACKET_BYTES_MAX - 20), LONG, "g" * 128, "1234567890123456ABCD2345", "9" * 16
)


def states(cluster: FakeCluster, key: bytes = b"k" * 32) -> LargeStateSealer:
    return LargeStateSealer(cluster, StateSealer(key, 120, lambda: 0.0), 120)


async def test_the_largest_state_opens_at_another_server() -> None:
    cluster = FakeCluster()
    state = await states(cluster).seal(PROGRESS, "vpn", "alice", LONG)
    assert len(state) <= VALUE_BYTES_MAX
    assert await states(cluster).open(state, "vpn", "alice") == PROGRESS
    (kept,) = cluster.kept
    assert len(kept) <= 4_608, "the cluster takes no more"
    for secret in (b"aaaa", LONG.encode(), PROGRESS.passcode.encode(), PROGRESS.new_pin.encode()):
        assert secret not in kept


async def test_a_small_state_needs_no_cluster() -> None:
    cluster = FakeCluster(fails=errors.NoQuorum("no majority answers"))
    state = await states(cluster).seal(Progress(Stage.CODE, b"small"), "vpn", "alice", "alice")
    assert await states(cluster).open(state, "vpn", "alice") == Progress(Stage.CODE, b"small")


async def test_a_state_does_not_open_without_the_part_in_the_cluster() -> None:
    """Nor at a server without this feature, which would read the State alone."""
    cluster = FakeCluster()
    state = await states(cluster).seal(PROGRESS, "vpn", "alice", "alice")
    assert await states(cluster).open(state, "vpn", "mallory") is Unusable.UNRECOGNIZED
    assert await states(cluster, b"other" * 8).open(state, "vpn", "alice") is Unusable.UNRECOGNIZED
    cluster.kept[0] = bytes(len(cluster.kept[0]))
    assert await states(cluster).open(state, "vpn", "alice") is Unusable.NOT_IN_CLUSTER
    cluster.kept.clear()
    assert await states(cluster).open(state, "vpn", "alice") is Unusable.NOT_IN_CLUSTER
    with pytest.raises(msgspec.ValidationError):
        msgspec.msgpack.decode(msgspec.msgpack.encode(SplitProgress(PROGRESS, b"", b"")), type=Progress)


@pytest.mark.parametrize(
    "error", [errors.FailedPrecondition("of command version 5"), errors.Unexpected("no such call")]
)
async def test_the_error_says_why_the_cluster_stores_nothing(error: errors.WatchwordError) -> None:
    with pytest.raises(StateTooLarge, match=f"can.t store the rest: {error.message}"):
        await states(FakeCluster(fails=error)).seal(PROGRESS, "vpn", "alice", "alice")
