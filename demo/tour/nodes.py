"""Carries the demo's requests to kill and start nodes to `watchword up`, which owns their processes."""

import multiprocessing
from collections.abc import Collection, Iterator, Sequence
from typing import Final

KILL: Final = "kill"
START: Final = "start"


class NodeSwitches:
    """Shared by `watchword up` and its fork that serves the demo. Requests name nodes, never processes."""

    def __init__(self, names: Sequence[str]) -> None:
        self.names = tuple(names)
        self._receiver, self._sender = multiprocessing.Pipe(duplex=False)
        self._children = multiprocessing.RawArray("b", len(self.names))

    def request(self, action: str, name: str) -> None:
        self._sender.send_bytes(f"{action} {name}".encode())

    def is_child(self, name: str) -> bool:
        """Whether `watchword up` has started this node, and it still runs."""
        return bool(self._children[self.names.index(name)])

    def requests(self) -> Iterator[tuple[str, str]]:
        """Yield the action and the node's name of each waiting request."""
        while self._receiver.poll():
            action, _, name = self._receiver.recv_bytes().decode().partition(" ")
            yield action, name

    def publish(self, children: Collection[str]) -> None:
        for place, name in enumerate(self.names):
            self._children[place] = name in children
