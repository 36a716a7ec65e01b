"""The clients that refuse this node's answers, because they have seen a later restore of the cluster.

A client's word proves nothing, so it is only shown in the status. It is kept in memory, and changes nothing else.
"""

from collections.abc import Callable
from typing import Final

from cluster.state.core.names import CertificateIdentity
from watchword.incarnation import Incarnation, parse
from watchword.v1.cluster_pb2 import RefusingClient

KEPT_S: Final = 600.0
CLIENTS_MAX: Final = 64


class RefusingClients:
    """The most recent reports, one for each client. `own` is this node's incarnation."""

    def __init__(self, own: Incarnation, monotonic: Callable[[], float]) -> None:
        self._own = own
        self._monotonic = monotonic
        self._kept: dict[str, tuple[int, float]] = {}  # the counter and the time, the oldest first

    def note(self, identity: CertificateIdentity, text: str) -> None:
        """Take the incarnation that a call names. A client that has refused one node names it to all others too."""
        if (seen := parse(text)) is None or not seen.refuses(self._own):
            return
        name = identity.name.partition("/")[0]
        client = name if identity.kind == "client" else f"{identity.kind}/{name}"
        self._kept.pop(client, None)
        self._kept[client] = seen.counter, self._monotonic()
        if len(self._kept) > CLIENTS_MAX:
            del self._kept[next(iter(self._kept))]

    def current(self) -> list[RefusingClient]:
        return [
            RefusingClient(client=client, incarnation=counter)
            for client, (counter, at) in sorted(self._kept.items())
            if self._monotonic() - at < KEPT_S
        ]
