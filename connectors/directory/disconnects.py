"""Releases the disconnects of users whom a run has taken out of an application's permitted groups, if they are few."""

from connectors.directory.approval import departures_allowed
from connectors.directory.options import Options
from watchword.client import Client
from watchword.v1.people_pb2 import HeldLease


class DisconnectAllowance:
    """What is left of `departures_max` in one run. `users` is their number at the last full comparison."""

    def __init__(self, client: Client, lease: HeldLease, options: Options, users: int) -> None:
        self._client = client
        self._lease = lease
        self._left = departures_allowed(options.departures_max, users)

    async def settle(self) -> None:
        """Call this after each step that changes groups. It includes what an interrupted run has left behind."""
        self._left = max(0, self._left - await self._client.settle_disconnects(self._lease, self._left))
