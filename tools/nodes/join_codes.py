"""Join codes: a secret and a hash of the cluster's root certificate, short enough to type at a console.

A code is 28 bytes in Crockford's base 32: 16 of the hash, 10 of the secret, and a CRC-16 that detects any wrong or
swapped character. Upper and lower case, dashes and spaces make no difference, and O, I and L are read as digits.
"""

import asyncio
import base64
import binascii
import os
import socket
import ssl
from collections.abc import Sequence
from dataclasses import dataclass, field
from hashlib import sha256
from pathlib import Path
from typing import Final

import msgspec
from cryptography import x509
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.serialization import Encoding

from agent.machine.client_files import signed_request, stage_client_files
from cluster.node.certificates.checks import UNREADABLE
from cluster.node.certificates.tls_files import node_of_certificate
from cluster.node.line_server import exchange, tls_context
from cluster.services.members.redemption import PORT_OFFSET, Refusal, Reply, Request
from cluster.state.core.names import Address, is_ip_address, parse_address
from watchword import errors
from watchword.client import Client

DEFAULT_PORT: Final = 7400 + PORT_OFFSET
HASH_BYTES: Final = 16
SECRET_BYTES: Final = 10
CHARACTERS: Final = 45
GROUP: Final = 5
OPENING_S: Final = 3.0  # a node opens its bootstrap port a moment after a code was created
ANSWER_S: Final = 15.0
_RFC_4648 = "ABCDEFGHIJKLMNOPQRSTUVWXYZ234567"
_CROCKFORD = "0123456789ABCDEFGHJKMNPQRSTVWXYZ"
_LOOKALIKES: Final = str.maketrans("OIL", "011", "-")


class MistypedCode(errors.InvalidArgument):
    """The text is not a join code. Nothing was sent."""

    reason = "JOIN_CODE_MISTYPED"


class UsedCode(errors.FailedPrecondition):
    """As many machines as the code allows have used it."""

    reason = "JOIN_CODE_USED"


class ExpiredCode(errors.FailedPrecondition):
    """The code has expired, or the cluster no longer knows it."""

    reason = "JOIN_CODE_EXPIRED"


class OtherCluster(errors.FailedPrecondition):
    """The server is not a node of the cluster that made the code. The secret was not sent."""

    reason = "OTHER_CLUSTER"


class NameTaken(errors.AlreadyExists):
    """The cluster has a node or a machine with this name."""

    reason = "MACHINE_EXISTS"


class Unreachable(errors.NoConnection):
    """The server's bootstrap port does not answer."""


@dataclass(frozen=True, slots=True)
class MachineInvitation:
    """The certificate of an agent on a machine without a node, and its key, which was made on this machine."""

    key: ec.EllipticCurvePrivateKey = field(repr=False)
    certificate_chain: bytes
    root_certificate: bytes
    endpoints: tuple[str, ...]

    def write(self, directory: Path) -> None:
        """Write the agent's profile into a new directory, which is `client` within the agent's own."""
        with stage_client_files(directory, "agent", self.key) as made:
            made.finish(self.certificate_chain, self.root_certificate, self.endpoints)


@dataclass(frozen=True, slots=True)
class Admission:
    """What a code gives to a machine: a `token` for `node join` with the same name, or else an `invitation`.

    A machine with a node then gets its operator's profile from `tools.nodes.node_operator.write_operator_profile`.
    """

    token: str = field(default="", repr=False)
    invitation: MachineInvitation | None = None

    @property
    def has_node(self) -> bool:
        return bool(self.token)


def encode(root_hash: bytes, secret: bytes) -> str:
    data = root_hash + secret
    text = base64.b32encode(data + binascii.crc_hqx(data, 0xFFFF).to_bytes(2, "big")).decode()[:CHARACTERS]
    text = text.translate(str.maketrans(_RFC_4648, _CROCKFORD))
    return "-".join(text[start : start + GROUP] for start in range(0, CHARACTERS, GROUP))


def decode(code: str) -> tuple[bytes, bytes]:
    """Return the hash and the secret. Raises MistypedCode, whose message does not repeat the text."""
    text = "".join(code.split()).upper().translate(_LOOKALIKES)
    advice = "compare it with the line that `watchword machine code` printed"
    if len(text) != CHARACTERS:
        what = f"the join code has {len(text)} letters and digits instead of {CHARACTERS}"
        raise MistypedCode(what, field="code", advice=advice)
    if set(text) <= set(_CROCKFORD):
        data = base64.b32decode(text.translate(str.maketrans(_CROCKFORD, _RFC_4648)) + "===")
        root_hash = data[:HASH_BYTES]
        secret = data[HASH_BYTES : HASH_BYTES + SECRET_BYTES]
        if encode(root_hash, secret).replace("-", "") == text:
            return root_hash, secret
    raise MistypedCode("the join code has a typing mistake", field="code", advice=advice)


def bootstrap_address(client_address: str) -> str:
    """What `redeem` needs to reach the node with this HOST:PORT for clients: the host alone if the port is usual."""
    host, port = parse_address(client_address)
    return host if port + PORT_OFFSET == DEFAULT_PORT else str(Address(host, port + PORT_OFFSET))


async def create_code(client: Client, *, machines: int, with_node: bool = True, services: Sequence[str] = ()) -> str:
    """Create a code for this many machines, valid for an hour. Without `services`, new machines may run all."""
    secret = os.urandom(SECRET_BYTES)
    created = await client.create_join_code(
        sha256(secret).digest(), machines=machines, with_node=with_node, services=services
    )
    return encode(_hash_of(x509.load_pem_x509_certificate(created.root_certificate)), secret)


async def redeem(address: str, code: str, *, name: str, host: str) -> Admission:
    """Present a code at `address`, which is HOST or HOST:PORT, for the machine with this name and host name.

    It may be repeated with the same code and name until the machine's node or agent has started.

    Raises:
        MistypedCode, UsedCode, ExpiredCode, OtherCluster, NameTaken, Unreachable: see there.
        InvalidArgument: the address, name or host is malformed.
        Unavailable: the cluster has no quorum, or there were too many failed attempts.
    """
    root_hash, secret = decode(code)
    server = _server_at(address)
    root = _checked_root(server, await _ask(server, Request()), root_hash)
    key = ec.generate_private_key(ec.SECP256R1())
    reply = await _ask(server, Request(secret, name, host, signed_request(key)), root)
    if reply.token:
        return Admission(token=reply.token)
    return Admission(invitation=MachineInvitation(key, reply.certificate_chain, root, reply.endpoints))


def _server_at(address: str) -> Address:
    try:
        if is_ip_address(address):
            return Address(address, DEFAULT_PORT)
        server = parse_address(address if ":" in address else f"{address}:{DEFAULT_PORT}")
        server.host.encode("idna")
    except ValueError:
        what = "the server must be HOST or HOST:PORT"
        raise errors.InvalidArgument(what, field="address", advice="such as vpn-1.example") from None
    return server


def _hash_of(root: x509.Certificate) -> bytes:
    return sha256(root.public_bytes(Encoding.DER)).digest()[:HASH_BYTES]


def _checked_root(server: Address, reply: Reply, root_hash: bytes) -> bytes:
    """Return the one certificate that has the code's hash. Anything else in the reply is not trusted."""
    try:
        root = x509.load_pem_x509_certificate(reply.root_certificate)
    except UNREADABLE:
        raise _other_cluster(server) from None
    if _hash_of(root) != root_hash:
        raise _other_cluster(server)
    return root.public_bytes(Encoding.PEM)


def _other_cluster(server: Address) -> OtherCluster:
    what = f"{server} is not a node of the cluster that made this join code"
    return OtherCluster(what, advice="use the host and the code from the same line")


async def _ask(server: Address, request: Request, root: bytes = b"") -> Reply:
    """With `root`, the request is sent only to a node whose certificate that CA has issued."""

    def verify(certificate: bytes) -> None:
        if root and node_of_certificate(certificate) is None:  # the same CA also certifies web servers
            raise _other_cluster(server)

    context = tls_context(is_server=False, trusted_pem=root)
    loop = asyncio.get_running_loop()
    opened_by = loop.time() + OPENING_S
    while True:
        try:
            async with asyncio.timeout(ANSWER_S):
                line = await exchange(server, context, msgspec.json.encode(request), verify)
            reply = msgspec.json.decode(line, type=Reply)
        except ssl.SSLCertVerificationError as error:
            if "expired" in error.verify_message or "not yet valid" in error.verify_message:
                what = f"the certificate of {server} is not valid at this machine's time"
                raise errors.FailedPrecondition(what, advice="correct the clock", reason="CLOCK") from None
            raise _other_cluster(server) from None
        except msgspec.DecodeError, UnicodeDecodeError, RecursionError:
            raise _other_cluster(server) from None
        except OSError as error:
            if loop.time() >= opened_by:
                raise _unreachable(server, error) from None
            await asyncio.sleep(0.25)
            continue
        if reply.refusal is not None:
            raise _error_of(reply.refusal)
        return reply


def _unreachable(server: Address, error: OSError) -> Unreachable:
    why = "no answer" if isinstance(error, TimeoutError) else "no connection"
    if isinstance(error, socket.gaierror):
        why = "the name does not resolve"
    advice = (
        f"check the name, and that firewalls allow TCP port {server.port}; that port is closed if the code expired"
        " more than a day ago"
    )
    return Unreachable(f"{server} cannot be reached ({why})", advice=advice)


def _error_of(refusal: Refusal) -> errors.WatchwordError:
    for kind in (UsedCode, ExpiredCode, NameTaken):
        if refusal.reason == kind.reason:
            return kind(refusal.message, advice=refusal.advice)
    by_status: dict[str, type[errors.WatchwordError]] = {
        "NOT_FOUND": ExpiredCode,
        "INVALID_ARGUMENT": errors.InvalidArgument,
        "FAILED_PRECONDITION": errors.FailedPrecondition,
        "UNAVAILABLE": errors.Unavailable,
        "RESOURCE_EXHAUSTED": errors.Overloaded,
    }
    advice = "try again" if refusal.status == "UNAVAILABLE" else refusal.advice
    return by_status.get(refusal.status, errors.Unexpected)(refusal.message, advice=advice, reason=refusal.reason)
