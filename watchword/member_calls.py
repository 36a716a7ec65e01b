"""The client's calls for members: adding and removing nodes, and changing the leader."""

from collections.abc import Sequence

from watchword.calls import Calls
from watchword.v1 import members_pb2 as members
from watchword.verification import text
from watchword.version import __version__


class MemberCalls(Calls):
    """A part of `watchword.client.Client`."""

    async def invite(self, ttl_s: float = 0, *, request_id: str | None = None) -> members.InviteResponse:
        """Issue a token with which one node can join within `ttl_s` seconds (0: an hour)."""
        request = members.InviteRequest(request_id=self._request_id(request_id), ttl_ms=round(ttl_s * 1000))
        return await self._call(lambda stubs: stubs.cluster.Invite, request)

    async def join(
        self,
        *,
        secret: bytes,
        name: str,
        client_address: str,
        peer_address: str,
        csr: bytes,
        wants_kek: bool,
        kek_id: str = "",
        command_version: int,
        hosts: Sequence[str] = (),
        request_id: str | None = None,
    ) -> members.JoinResponse:
        """Add the node whose key signed `csr`. The client must use the credentials of a join token.

        `command_version` is the newest version of commands that the node can apply; a cluster that uses a newer one
        refuses the node. `hosts` are further host names and addresses for the node's certificate.
        """
        request = members.JoinRequest(
            request_id=self._request_id(request_id),
            secret=secret,
            name=text("name", name),
            client_address=text("client_address", client_address),
            peer_address=text("peer_address", peer_address),
            csr=csr,
            wants_kek=wants_kek,
            command_version=command_version,
            kek_id=text("kek_id", kek_id),
            release=__version__,
            hosts=[text("hosts", host) for host in hosts],
        )
        return await self._call(lambda stubs: stubs.cluster.Join, request)

    async def create_join_code(
        self, secret_digest: bytes, *, machines: int, with_node: bool, services: Sequence[str] = ()
    ) -> members.CreateJoinCodeResponse:
        """Let this many machines join within an hour if they present the secret with this SHA-256."""
        request = members.CreateJoinCodeRequest(
            request_id=self._request_id(None),
            secret_digest=secret_digest,
            machines=machines,
            with_node=with_node,
            services=[text("services", each) for each in services],
        )
        return await self._call(lambda stubs: stubs.cluster.CreateJoinCode, request)

    async def list_join_codes(self) -> Sequence[members.JoinCodeSummary]:
        """The join codes that have not expired, oldest first."""
        return (await self._call(lambda stubs: stubs.cluster.ListJoinCodes, members.ListJoinCodesRequest())).codes

    async def revoke_join_code(self, code_id: str) -> None:
        """Make a join code expire now. Machines that have joined with it stay."""
        request = members.RevokeJoinCodeRequest(request_id=self._request_id(None), id=text("id", code_id))
        await self._call(lambda stubs: stubs.cluster.RevokeJoinCode, request)

    async def add_node_operator(self, csr: bytes) -> members.AddNodeOperatorResponse:
        """Get an operator's certificate for a node's machine. The client must use that node's credentials."""
        request = members.AddNodeOperatorRequest(request_id=self._request_id(None), csr=csr)
        return await self._call(lambda stubs: stubs.cluster.AddNodeOperator, request)

    async def remove_member(self, node: str, *, request_id: str | None = None) -> members.RemoveMemberResponse:
        """Remove a node, given by its name or member id. Returns when it is no longer a member."""
        request = members.RemoveMemberRequest(request_id=self._request_id(request_id), node=text("node", node))
        return await self._call(lambda stubs: stubs.cluster.RemoveMember, request)

    async def transfer_leadership(
        self, node: str = "", *, request_id: str | None = None
    ) -> members.TransferLeadershipResponse:
        """Make a node the leader; without `node`, any except the current leader. Returns when it leads."""
        request = members.TransferLeadershipRequest(request_id=self._request_id(request_id), node=text("node", node))
        return await self._call(lambda stubs: stubs.cluster.TransferLeadership, request)

    async def accept_clock(self, node: str, *, request_id: str | None = None) -> members.AcceptClockResponse:
        """Confirm that a node's wall clock is right. The client's profile must name this node only."""
        request = members.AcceptClockRequest(request_id=self._request_id(request_id), node=text("node", node))
        return await self._call(lambda stubs: stubs.cluster.AcceptClock, request)
