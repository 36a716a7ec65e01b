"""The base of the client's calls that grant a role, which a scope may limit to some groups."""

from collections.abc import Sequence
from typing import Final

from watchword import errors
from watchword.calls import Calls
from watchword.v1.cluster_pb2 import GetStatusRequest
from watchword.verification import text

SINCE: Final = 8  # the server's feature HELPDESK_SCOPES, which this library can't import


class ScopeCalls(Calls):
    """A part of `watchword.client.Client`."""

    async def _check_scope(self, groups: Sequence[str]) -> list[str]:
        """Return the scope for a request, after checking that the cluster supports scopes.

        An older node would ignore the scope, and grant the role without a limit.
        """
        if groups:
            status = await self._call(lambda stubs: stubs.cluster.GetStatus, GetStatusRequest())
            if status.command_version < SINCE:
                raise errors.FailedPrecondition(
                    "the cluster is too old to limit a helpdesk to groups",
                    reason="CLUSTER_VERSION",
                    advice="upgrade all nodes, then try again",
                )
        return [text("scope", each) for each in groups]
