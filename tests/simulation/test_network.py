"""The simulated network: which node notices the end of a connection, and which frames still arrive."""

from dataclasses import replace

import pytest

from tests.simulation.faults import draw
from tests.simulation.network import Network
from tests.simulation.world import World


class Listener:
    """An endpoint that records its events."""

    def __init__(self, name: str) -> None:
        self.name, self.up = name, True
        self.told: list[str] = []

    def connected(self, peer: str) -> None:
        self.told.append(f"connected {peer}")

    def disconnected(self, peer: str) -> None:
        self.told.append(f"disconnected {peer}")

    def gone(self, peer: str) -> None:
        """Not recorded: it only ever follows `disconnected`."""

    def deliver(self, peer: str, frame: bytes) -> None:
        self.told.append(f"{peer}: {frame.decode()}")

    def retire(self) -> None:
        self.up = False


def connected(*, in_order: bool) -> tuple[World, Network, Listener, Listener]:
    """Two connected nodes. A frame takes 0.1 s, and arrives even if its connection ends meanwhile."""
    world = World(1)
    odds = replace(draw(world.random("odds")), in_order=in_order, of={"stray": 1.0}, delay_s=(0.1, 0.1))
    network, a, b = Network(world, odds), Listener("a"), Listener("b")
    for node in (a, b):
        network.add(node)
    network.connect_all("a")
    world.run_until(1.0)
    assert (a.told, b.told) == (["connected b"], ["connected a"])
    a.told.clear()
    b.told.clear()
    return world, network, a, b


@pytest.mark.parametrize("in_order", [True, False])
def test_a_node_hears_a_peer_that_it_cannot_speak_to(in_order: bool) -> None:
    world, network, a, b = connected(in_order=in_order)
    network.send("b", "a", b"before")
    network.cut_dialled("a", "b")
    network.send("b", "a", b"after")
    network.send("a", "b", b"into the void")
    world.run_until(2.0)
    assert sorted(a.told) == ["b: after", "b: before", "connected b", "disconnected b"]
    assert b.told == []


def test_a_frame_strays_and_comes_after_the_next_connection() -> None:
    world, network, _, b = connected(in_order=False)
    for number in range(20):
        network.send("a", "b", b"%d" % number)
    network.cut("a", "b")
    world.run_until(4.0)
    assert b.told[0] == "disconnected a"
    assert sorted(b.told[1:]) == sorted(["connected a", *(f"a: {number}" for number in range(20))])
    assert b.told[-1] != "connected a"


def test_nothing_comes_for_a_process_that_ended_nor_from_one_that_has_a_successor() -> None:
    for restarted in ("a", "b"):
        world, network, _, b = connected(in_order=False)
        for _ in range(20):
            network.send("a", "b", b"late")
        network.cut("a", "b")
        network.connect_all(restarted)
        world.run_until(4.0)
        assert "a: late" not in b.told[b.told.index("connected a") :]
        assert restarted == "a" or "a: late" not in b.told
