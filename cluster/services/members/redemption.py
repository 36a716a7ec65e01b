"""Exchanges a join code for a join token, or for the certificate of a machine without a node.

The caller has no certificate yet, so this is not a gRPC service: the bootstrap port carries one `Request` and one
`Reply`, each as a line of JSON. A machine first asks for the root certificate, and compares it with the hash in its
code. It sends the code's secret on a second connection, on which it has verified the node with that certificate.
"""

import asyncio
from collections.abc import Callable
from hashlib import sha256
from typing import Final

from msgspec import Struct

from cluster.services.clients.authority import check_may_issue, requested_key
from cluster.services.core import fields
from cluster.services.core.refusals import raise_if_refused
from cluster.services.core.state_gateway import StateGateway
from cluster.services.errors import CallError, ErrorKind
from cluster.services.members.membership import Hosting, token_of
from cluster.services.site.agents import machine_certificate
from cluster.state.clients import reads as client_reads
from cluster.state.core.names import CertificateIdentity
from cluster.state.members import reads as member_reads
from cluster.state.members.commands import RedeemJoinCode
from cluster.state.members.join_codes import kept_codes
from cluster.state.members.records import INVITATION_ID_BYTES, INVITATION_SECRET_BYTES, JOIN_CODES

PORT_OFFSET: Final = 3  # the bootstrap port is the port for clients plus this
PROPOSAL_S: Final = 8.0
LAG_S: Final = 0.5  # a follower may not have applied a new code yet


class Request(Struct, frozen=True):
    """Without a `secret`, it asks only for the root certificate. `csr` is for the agent of a machine without a node."""

    secret: bytes = b""
    name: str = ""
    host: str = ""
    csr: bytes = b""


class Refusal(Struct, frozen=True):
    """`status` is the name of a gRPC status code; the other fields are those of the same error in a gRPC call."""

    status: str
    reason: str
    message: str
    advice: str

    @classmethod
    def from_error(cls, error: CallError) -> Refusal:
        return cls(error.code.name, error.reason, error.text, error.advice)


class Reply(Struct, frozen=True, omit_defaults=True):
    """A machine with a node gets `token`, and one without gets `certificate_chain` and `endpoints`."""

    root_certificate: bytes = b""
    token: str = ""
    certificate_chain: bytes = b""
    endpoints: tuple[str, ...] = ()
    refusal: Refusal | None = None


class Redemption:
    """Answers the requests of the bootstrap port."""

    def __init__(self, gateway: StateGateway, hosting: Hosting, wall_ms: Callable[[], int]) -> None:
        self._gateway = gateway
        self._hosting = hosting
        self._wall_ms = wall_ms

    def has_codes(self) -> bool:
        return bool(kept_codes(self._gateway.state, self._wall_ms()))

    async def answer(self, request: Request) -> Reply:
        """Raises CallError."""
        if not request.secret:
            return Reply(root_certificate=client_reads.issuing_key(self._gateway.state).root_certificate)
        # An unknown secret is refused here, so that it costs neither a signature check nor a log entry.
        digest = sha256(request.secret).digest()
        if self._gateway.state.read(JOIN_CODES, digest) is None:
            await asyncio.sleep(LAG_S)
        if (code := self._gateway.state.read(JOIN_CODES, digest)) is None:
            raise CallError(ErrorKind.NO_JOIN_CODE)
        check_may_issue(self._gateway.state)
        command = RedeemJoinCode(digest, fields.node_name(request.name), fields.host("host", request.host))
        if code.with_node:
            return Reply(token=await self._token(command, request.secret, code.expires_ms))
        return await self._certificate(command, requested_key(self._hosting.authority, request.csr))

    async def _token(self, command: RedeemJoinCode, code_secret: bytes, expires_ms: int) -> str:
        """The invitation is derived from the code and the name, so a repeated request gets the same one at any node."""
        derived = sha256(b"watchword join code invitation " + code_secret + command.name.encode()).digest()
        invitation_id = derived[:INVITATION_ID_BYTES]
        secret = derived[-INVITATION_SECRET_BYTES:]
        await self._redeem(command, invitation_id + sha256(secret).digest())
        return token_of(self._gateway.state, self._hosting, invitation_id.hex(), secret, expires_ms, self._wall_ms())

    async def _certificate(self, command: RedeemJoinCode, key: bytes) -> Reply:
        enrolled_ms = await self._redeem(command)
        state = self._gateway.state
        authority = self._hosting.authority
        identity = CertificateIdentity(state.identity.cluster_id, "machine", f"{command.name}/{enrolled_ms}")
        signed = machine_certificate(state, authority, identity.uri, key, "")
        endpoints = sorted(member.client_address for member in member_reads.members(state).values())
        return Reply(certificate_chain=signed.certificate_chain, endpoints=tuple(endpoints))

    async def _redeem(self, command: RedeemJoinCode, generated: bytes = b"") -> str:
        node = CertificateIdentity(
            self._gateway.state.identity.cluster_id, "node", self._hosting.membership.member_id()
        )
        request_id = self._hosting.random_bytes(16).hex()
        result = await self._gateway.propose(command, request_id, node.uri, PROPOSAL_S, generated)
        raise_if_refused(result, command.name)
        return command.ANSWER.value_of(result)
