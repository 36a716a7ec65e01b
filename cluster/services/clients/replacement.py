"""The Cluster calls that replace the certificate authority. `cluster.state.clients.authority` explains the steps."""

from collections.abc import Callable
from hashlib import sha256
from typing import Any, Final

from grpc import aio

from cluster.services.clients.authority import Authority, UnusableRequest
from cluster.services.core.gate import current_caller
from cluster.services.core.refusals import raise_if_refused
from cluster.services.core.state_gateway import StateGateway
from cluster.services.errors import invalid
from cluster.services.roles import AUDIT
from cluster.state.apply import State
from cluster.state.break_in import new_keys
from cluster.state.break_in.commands import FinishNewKeys
from cluster.state.clients import authority
from cluster.state.clients.commands import CertifyHolder, ReportHolder, StepAuthority
from cluster.state.clients.records import IssuingKey, Step
from cluster.state.members.records import MEMBERS
from watchword.v1 import authority_pb2 as messages
from watchword.v1 import cluster_pb2_grpc

# ruff: noqa: N802 - methods are named as in the contract

type Context = aio.ServicerContext[Any, Any]
PAGE_BYTES: Final = 512 * 1024  # a page ends with the holder that exceeds this


class AuthorityAdministration(cluster_pb2_grpc.ClusterServicer):
    """A mixin of ClusterService, which sets the attributes. `_trust()` returns this node's member id and its roots."""

    _gateway: StateGateway
    _authority: Authority
    _trust: Callable[[], tuple[str, bytes]]

    async def GetAuthority(
        self, request: messages.GetAuthorityRequest, context: Context
    ) -> messages.GetAuthorityResponse:
        state = await self._gateway.read_latest_state(context)
        caller = current_caller().identity
        response = authority_message(state, caller.split("/", 3)[-1])
        if not request.with_holders:
            return response
        if state.roles_of(caller).isdisjoint(AUDIT):
            raise invalid("with_holders", "needs the role operator or auditor")
        response.after_break_in = new_keys.are_due(state)
        member_id, response.node_roots = self._trust()
        response.node = authority.NODE + member_id
        size = 0
        latest = authority.replacement(state)
        for path, name, since_ms in sorted(authority.holders(state, state.position.stamp_ms)):
            if path <= request.after:
                continue
            if size > PAGE_BYTES:
                response.next_after = response.holders[-1].holder
                break
            holder = _holder_message(state, path)
            holder.name = name
            if member := state.read(MEMBERS, path.removeprefix(authority.NODE).encode()):
                holder.address = member.client_address
            if latest.step is Step.DONE and not holder.step and since_ms >= latest.step_ms:
                holder.step = messages.AUTHORITY_STEP_RETIRE  # it has never known another root
            response.holders.append(holder)
            size += holder.ByteSize()
        return response

    async def StepAuthority(
        self, request: messages.StepAuthorityRequest, context: Context
    ) -> messages.StepAuthorityResponse:
        command = StepAuthority(_step(request.step), request.root_certificate)
        try:
            self._authority.check_root(command.root)
            if command.step is Step.DONE:
                command = StepAuthority(Step.DONE, command.root, request.issuing_certificate, request.issuing_key)
                self._authority.check_issuing(IssuingKey(command.private_key, command.certificate, command.root))
        except UnusableRequest as unusable:
            raise invalid("root_certificate", str(unusable)) from None
        if command.step is Step.DONE:
            if request.after_break_in:
                files = tuple(sorted((each.number, tuple(each.file)) for each in request.revisions))
                command = FinishNewKeys(Step.DONE, command.root, command.certificate, command.private_key, files)
            await self._gateway.read_latest_state(context)
            raise_if_refused(self._gateway.dry_run(command))  # even a refused command would bring the key into the log
        await self._gateway.propose_or_raise(command, request.request_id, context)
        return messages.StepAuthorityResponse()

    async def ReportHolder(
        self, request: messages.ReportHolderRequest, context: Context
    ) -> messages.ReportHolderResponse:
        await self._gateway.propose_or_raise(report_command(request), request.request_id, context)
        return messages.ReportHolderResponse()

    async def CertifyHolder(
        self, request: messages.CertifyHolderRequest, context: Context
    ) -> messages.CertifyHolderResponse:
        try:
            first = self._authority.record_of_certificate(
                request.chains[0] if request.chains else b"", request.root_certificate
            )
        except UnusableRequest as unusable:
            raise invalid("chains", str(unusable)) from None
        command = CertifyHolder(request.root_certificate, request.holder, tuple(request.chains), first)
        await self._gateway.propose_or_raise(command, request.request_id, context)
        return messages.CertifyHolderResponse()


def authority_message(state: State, path: str) -> messages.GetAuthorityResponse:
    """The latest replacement, as the holder with this path sees it."""
    latest = authority.replacement(state)
    return messages.GetAuthorityResponse(
        step=messages.AuthorityStep.ValueType(latest.step),
        root_certificate=latest.root,
        replaced_roots=latest.replaced,
        own=_holder_message(state, path),
    )


def authority_stamp(state: State, path: str) -> bytes:
    """A value that changes whenever `authority_message` does; empty before the first replacement."""
    if authority.replacement(state).step is Step.NONE:
        return b""
    return sha256(authority_message(state, path).SerializeToString()).digest()[:16]


def report_command(request: messages.ReportHolderRequest) -> ReportHolder:
    return ReportHolder(request.root_certificate, _step(request.step), tuple(request.certificates))


def _holder_message(state: State, path: str) -> messages.CertificateHolder:
    holder = authority.holder_of(state, path)
    step = messages.AuthorityStep.ValueType(holder.step)
    return messages.CertificateHolder(
        holder=path,
        step=step,
        certificates=holder.certificates,
        chains=holder.chains,
        has_no_recipients=holder.has_no_recipients,
    )


def _step(number: int) -> Step:
    if not Step.TRUST <= number <= Step.DONE:
        raise invalid("step", "must be one of the steps")
    return Step(number)
