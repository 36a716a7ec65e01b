"""The Cluster calls for members: invitations, joining, removal, leadership and clocks."""

import asyncio
from collections.abc import Callable
from dataclasses import dataclass
from hashlib import sha256
from typing import Any

from grpc import aio

from cluster.services import limits
from cluster.services.clients.authority import Authority, Terms, check_may_issue, requested_key
from cluster.services.core import fields
from cluster.services.core.deadline import budget_s
from cluster.services.core.gate import current_caller
from cluster.services.core.node_interfaces import Membership
from cluster.services.core.refusals import raise_if_refused, subject_of
from cluster.services.core.state_gateway import StateGateway
from cluster.services.core.versions import refuse_older
from cluster.services.errors import CallError, ErrorKind, invalid
from cluster.services.site import session_cookie
from cluster.services.site.agents import services_in
from cluster.services.site.node_names import file_with_names, site_names_in
from cluster.state.apply import State
from cluster.state.break_in.new_keys import may_hand_out_kek
from cluster.state.clients import reads as client_reads
from cluster.state.clients.certificates import node_operator_name, serial_of
from cluster.state.core.commands import Command
from cluster.state.core.results import Code, Result
from cluster.state.members import join_codes, joining
from cluster.state.members import reads as member_reads
from cluster.state.members.commands import (
    AcceptClock,
    AddNodeOperator,
    CreateJoinCode,
    Invite,
    Join,
    RemoveMember,
    RevokeJoinCode,
    TransferLeadership,
)
from cluster.state.members.key_rotation import rotation
from cluster.state.members.records import INVITATION_ID_BYTES, JOIN_CODE_MACHINES_MAX, MEMBER_ID_BYTES, Member
from watchword import join_token
from watchword.v1 import cluster_pb2_grpc
from watchword.v1 import members_pb2 as messages

# ruff: noqa: N802 - methods are named as in the contract

type Context = aio.ServicerContext[Any, Any]


@dataclass(frozen=True, slots=True)
class Hosting:
    """What these calls need from the node: its view of the cluster, the certificate authority and random bytes."""

    membership: Membership
    authority: Authority
    random_bytes: Callable[[int], bytes]
    trusted_roots: Callable[[], bytes] = bytes  # as `GetAuthorityResponse.node_roots`


class MemberAdministration(cluster_pb2_grpc.ClusterServicer):
    """A mixin of ClusterService, which sets the attributes. The leader executes the requests from the log."""

    _gateway: StateGateway
    _hosting: Hosting
    _wall_ms: Callable[[], int]

    async def Invite(self, request: messages.InviteRequest, context: Context) -> messages.InviteResponse:
        lifetime_ms = fields.check_range(
            "ttl_ms",
            request.ttl_ms or limits.INVITATION_MS_DEFAULT,
            limits.INVITATION_MS_MIN,
            limits.INVITATION_MS_MAX,
        )
        new_id = self._hosting.random_bytes(INVITATION_ID_BYTES)
        generated = new_id + sha256(self._secret(request.request_id, new_id)).digest()
        result = await self._gateway.propose_or_raise(Invite(lifetime_ms), request.request_id, context, generated)
        invitation_id = Invite.ANSWER.value_of(result)
        state = self._gateway.state
        invitation = member_reads.invitation(state, invitation_id)
        secret = self._secret(request.request_id, bytes.fromhex(invitation_id))
        if invitation is None or sha256(secret).digest() != invitation.secret_digest:
            raise CallError(ErrorKind.NO_INVITATION)
        token = token_of(state, self._hosting, invitation_id, secret, invitation.expires_ms, self._wall_ms())
        return messages.InviteResponse(token=token, expires_ms=invitation.expires_ms)

    async def CreateJoinCode(
        self, request: messages.CreateJoinCodeRequest, context: Context
    ) -> messages.CreateJoinCodeResponse:
        command = CreateJoinCode(
            fields.check_length("secret_digest", request.secret_digest, joining.SECRET_DIGEST_BYTES),
            fields.check_range("machines", request.machines, 1, JOIN_CODE_MACHINES_MAX),
            request.with_node,
            services_in(request.services),
        )
        await session_cookie.check_services(await self._gateway.read_latest_state(context), command.services)
        result = await self._gateway.propose_or_raise(command, request.request_id, context)
        root = client_reads.issuing_key(self._gateway.state).root_certificate
        return messages.CreateJoinCodeResponse(root_certificate=root, expires_ms=command.ANSWER.value_of(result))

    async def ListJoinCodes(
        self, _request: messages.ListJoinCodesRequest, context: Context
    ) -> messages.ListJoinCodesResponse:
        valid = join_codes.valid_codes(await self._gateway.read_latest_state(context), self._wall_ms())
        return messages.ListJoinCodesResponse(
            codes=[
                messages.JoinCodeSummary(
                    id=join_codes.id_of(digest),
                    expires_ms=code.expires_ms,
                    machines=code.machines,
                    with_node=code.with_node,
                    services=code.services,
                    used_by=[each.name for each in code.admitted],
                )
                for digest, code in sorted(valid.items(), key=lambda pair: pair[1].expires_ms)
            ]
        )

    async def RevokeJoinCode(
        self, request: messages.RevokeJoinCodeRequest, context: Context
    ) -> messages.RevokeJoinCodeResponse:
        command = RevokeJoinCode(fields.shown_text("id", request.id, join_codes.ID_LENGTH).lower())
        await self._gateway.propose_or_raise(command, request.request_id, context)
        return messages.RevokeJoinCodeResponse()

    async def AddNodeOperator(
        self, request: messages.AddNodeOperatorRequest, context: Context
    ) -> messages.AddNodeOperatorResponse:
        if not self._gateway.state.position.index:
            raise CallError(ErrorKind.NOT_FILLED)
        authority = self._hosting.authority
        node = current_caller().identity
        key = requested_key(authority, request.csr)
        issuing = client_reads.issuing_key(self._gateway.state)
        check_may_issue(self._gateway.state)
        command = AddNodeOperator(sha256(key).digest(), limits.CLIENT_LIFETIME_MS, authority.valid_until_ms(issuing))
        await self._gateway.propose_or_raise(command, request.request_id, context)
        state = self._gateway.state
        member = member_reads.members(state).get(node.rpartition("/")[2])
        name = node_operator_name(member.name if member else "")
        found = client_reads.client_with(state, name, serial_of(node, request.request_id, command.key_digest))
        if found is None:
            raise CallError(ErrorKind.NO_SUCH_CLIENT, name)
        client, issued = found
        terms = Terms(client.identity, issued.serial, issued.issued_ms, issued.valid_until_ms)
        return messages.AddNodeOperatorResponse(
            certificate_chain=authority.sign_client(issuing, key, terms),
            root_certificate=issuing.root_certificate,
            endpoints=sorted(each.client_address for each in member_reads.members(state).values()),
        )

    async def Join(self, request: messages.JoinRequest, context: Context) -> messages.JoinResponse:
        if not self._gateway.state.position.index:
            raise CallError(ErrorKind.NOT_FILLED)
        client_address, client_host = fields.node_address("client_address", request.client_address)
        peer_address, peer_host = fields.node_address("peer_address", request.peer_address)
        refuse_older(self._gateway.state, fields.node_name(request.name), request.command_version, request.release)
        if len(request.hosts) > limits.HOSTS_MAX:
            raise invalid("hosts", f"must be at most {limits.HOSTS_MAX}")
        hosts = (client_host, peer_host, *(fields.host("hosts", each) for each in request.hosts))
        _refuse_other_kek(self._gateway.state, request.kek_id, self._hosting.membership.kek_id())
        key = requested_key(self._hosting.authority, request.csr)
        check_may_issue(self._gateway.state)
        command = Join(
            sha256(request.secret).digest(),
            sha256(key).digest(),
            fields.node_name(request.name),
            peer_address,
            client_address,
        )
        generated = self._hosting.random_bytes(MEMBER_ID_BYTES)
        result = await self._change(command, request.request_id, context, generated)
        site_names = await asyncio.to_thread(site_names_in, file_with_names(self._gateway.state))
        state = self._gateway.state
        member_id = Join.ANSWER.value_of(result)
        if member_id not in member_reads.members(state) or (request.wants_kek and not may_hand_out_kek(state)):
            raise CallError(ErrorKind.INVITATION_SPENT)
        chain = self._hosting.authority.sign_node(
            client_reads.issuing_key(state),
            key,
            f"watchword://{state.identity.cluster_id}/node/{member_id}",
            hosts,
            state.position.stamp_ms,  # this node's own clock may be wrong
            site_names,
        )
        return self._join_response(
            state, member_id, chain, self._hosting.membership.kek_text() if request.wants_kek else ""
        )

    async def RemoveMember(
        self, request: messages.RemoveMemberRequest, context: Context
    ) -> messages.RemoveMemberResponse:
        member_id = find_node(await self._gateway.read_latest_state(context), request.node)
        await self._change(RemoveMember(member_id), request.request_id, context)
        deadline = _deadline(context)
        while (member := member_reads.members(self._gateway.state).get(member_id)) is not None:
            if not member.leaving:
                raise CallError(ErrorKind.QUORUM_AT_RISK, request.node)
            await _poll(deadline, f"the removal of {request.node}")
        return messages.RemoveMemberResponse(member_id=member_id)

    async def TransferLeadership(
        self, request: messages.TransferLeadershipRequest, context: Context
    ) -> messages.TransferLeadershipResponse:
        state = await self._gateway.read_latest_state(context)
        wanted = find_node(state, request.node) if request.node else ""
        leader = self._hosting.membership.leader()
        if leader is None:
            raise CallError(ErrorKind.NO_QUORUM)
        if leader != wanted:
            command = TransferLeadership(wanted)
            await self._gateway.propose_or_raise(command, request.request_id, context, leader.encode())
        deadline = _deadline(context)
        while not self._leads(wanted):
            await _poll(deadline, "the change of the leader")
        led_by = self._hosting.membership.leader() or ""
        member = member_reads.members(self._gateway.state).get(led_by)
        return messages.TransferLeadershipResponse(member_id=led_by, name=member.name if member else "")

    async def AcceptClock(self, request: messages.AcceptClockRequest, context: Context) -> messages.AcceptClockResponse:
        """Accept the clock first and record it afterward, because a node that distrusts its clock proposes nothing."""
        own = self._hosting.membership.member_id()
        state = self._gateway.state
        request_id = fields.request_id(request.request_id)
        if find_node(state, request.node) != own:
            raise invalid("node", "must be the node that receives this call")
        was_doubted = self._hosting.membership.accept_clock()
        recorded = True
        try:
            await self._gateway.propose_or_raise(AcceptClock(own), request_id, context)
        except CallError:
            recorded = False  # no quorum; it is still in the node's own log
        member = member_reads.members(self._gateway.state).get(own)
        name = member.name if member else ""
        return messages.AcceptClockResponse(
            name=name, wall_ms=self._wall_ms(), was_doubted=was_doubted, recorded=recorded
        )

    def _leads(self, wanted: str) -> bool:
        """Return whether `wanted` leads, or, if it is empty, whether the leader has changed since the request."""
        leader = self._hosting.membership.leader()
        if wanted or leader is None:
            return leader is not None and leader == wanted
        transfer = member_reads.latest_leadership_transfer(self._gateway.state)
        return transfer is None or transfer.from_member != leader

    async def _change(self, command: Command, request_id: str, context: Context, generated: bytes = b"") -> Result:
        """Wait for any other membership change to complete, and then call `StateGateway.propose_or_raise`."""
        deadline = _deadline(context)
        client = current_caller().identity
        while True:
            left_s = max(deadline - asyncio.get_running_loop().time(), limits.MEMBERS_POLL_S)
            result = await self._gateway.propose(command, request_id, client, left_s, generated)
            if result.code is not Code.STALE:
                break
            while not all(member.settled for member in member_reads.members(self._gateway.state).values()):
                await _poll(deadline)
        raise_if_refused(result, subject_of(command))
        return result

    def _secret(self, request_id: str, invitation_id: bytes) -> bytes:
        client = current_caller().identity
        return joining.secret_of(self._gateway.state, client, fields.request_id(request_id), invitation_id)

    @staticmethod
    def _join_response(state: State, member_id: str, chain: bytes, kek: str) -> messages.JoinResponse:
        identity = state.identity
        return messages.JoinResponse(
            cluster_id=identity.cluster_id,
            incarnation_counter=identity.incarnation_counter,
            incarnation_id=identity.incarnation_id,
            cluster_created_ms=identity.created_ms,
            command_version=identity.command_version,
            member_id=member_id,
            certificate_chain=chain,
            root_certificate=client_reads.issuing_key(state).root_certificate,
            members=[member_message(each, member) for each, member in member_reads.members(state).items()],
            kek=kek,
        )


def token_of(state: State, hosting: Hosting, invitation_id: str, secret: bytes, expires_ms: int, now_ms: int) -> str:
    """The join token for an invitation."""
    issuing = client_reads.issuing_key(state)
    cluster_id = state.identity.cluster_id
    identity = f"watchword://{cluster_id}/join/{invitation_id}"
    chain, key = hosting.authority.issue_joiner(
        issuing, identity, expires_ms + limits.INVITATION_CERTIFICATE_MS, now_ms
    )
    leader = hosting.membership.leader()
    # The leader comes first: it answers without asking another node.
    members = sorted(member_reads.members(state).items(), key=lambda item: (item[0] != leader, item[0]))
    endpoints = tuple(member.client_address for _, member in members if member.settled)
    kek_id = hosting.membership.kek_id()
    return join_token.encode(
        join_token.JoinToken(cluster_id, endpoints, issuing.root_certificate, chain, key, secret, kek_id, expires_ms)
    )


def member_message(member_id: str, member: Member) -> messages.Member:
    return messages.Member(
        member_id=member_id,
        name=member.name,
        client_address=member.client_address,
        peer_address=member.peer_address,
        voter=member.voter,
    )


def find_node(state: State, given: str) -> str:
    """The member id for a node's name or id. Removed nodes count, too, if no current node has the name.

    Raises:
        CallError: NOT_FOUND.
    """
    fields.check_max_bytes("node", given, limits.MEMBER_ADDRESS_BYTES_MAX)
    members = member_reads.members(state)
    if given in members or member_reads.was_removed(state, given):
        return given
    named = [member_id for member_id, member in members.items() if member.name == given]
    found = named[0] if named else member_reads.former_member(state, given)
    if found is None:
        raise CallError(ErrorKind.NO_SUCH_NODE, given)
    return found


def _deadline(context: Context) -> float:
    """Return the deadline for the response, in the event loop's time."""
    return asyncio.get_running_loop().time() + budget_s(context.time_remaining)


async def _poll(deadline: float, pending: str = "another membership change") -> None:
    if asyncio.get_running_loop().time() + limits.MEMBERS_POLL_S >= deadline:
        raise CallError(ErrorKind.CHANGE_PENDING, pending)
    await asyncio.sleep(limits.MEMBERS_POLL_S)


def _refuse_other_kek(state: State, given: str, own_kek_id: str) -> None:
    """Refuse a new node whose key-encryption key is not the cluster's: it could not read the files that it gets.

    `given` is the id of its key; empty if it has none, and gets the cluster's.

    Raises:
        CallError: FAILED_PRECONDITION.
    """
    in_force = rotation(state).kek_id or own_kek_id
    if given and fields.kek_id(given) != in_force:
        raise CallError(ErrorKind.KEK_NOT_IN_FORCE, given, in_force)
