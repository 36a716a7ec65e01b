"""How containers ask each other whether there is a cluster, and to be admitted to it.

All containers derive the same certificate from the shared secret and the key-encryption key, and accept only that one
on both sides of TLS. So neither secret is ever sent, and the shared secret is useless without the key.
"""

import asyncio
import ssl
from collections.abc import Mapping, Sequence
from datetime import UTC, datetime
from enum import Enum
from typing import Final, Literal

import msgspec
from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey
from cryptography.hazmat.primitives.kdf.hkdf import HKDF
from cryptography.x509.oid import NameOID
from msgspec import Struct

from agent.machine.container import PEERS_PORT_OFFSET
from cluster.node.line_server import exchange, tls_context
from cluster.state.core.names import Address
from datastore.keys import KeyEncryptionKey

ANSWER_S: Final = 5.0


class Question(Struct, frozen=True):
    """With a `csr`, it asks to admit the node of `peer`. Otherwise it asks only for the state."""

    peer: str = ""
    csr: bytes = b""
    command_version: int = 0


class Answer(Struct, frozen=True):
    """`peer` and `peers` are the answering container's own address and its list. `joined` is a JoinResponse."""

    peer: str
    peers: tuple[str, ...]
    state: Literal["empty", "joining", "member"]
    joined: bytes = b""
    refusal: str = ""


class Step(Enum):
    """What a container without a node does next. The values are for the log and the readiness probe."""

    JOIN = "joining the cluster"
    FOUND = "creating a cluster"
    WAIT_FOR_ANSWERS = "not all peers answer that they are empty"
    WAIT_FOR_FIRST = "the first peer has not created a cluster yet"
    WAIT_FOR_SAME_LIST = "the containers differ in WATCHWORD_PEERS"
    WAIT_FOR_RESTORE = (
        "the volume for backups is not empty, or can't be read; restore the cluster as docs/containers.md describes"
    )
    MAY_NOT_FOUND = "WATCHWORD_CREATE_CLUSTER is false; restore the cluster as docs/containers.md describes"


def next_step(
    peers: Sequence[Address],
    own: Address,
    answers: Mapping[Address, Answer],
    *,
    may_have_backups: bool,
    may_found: bool = True,
) -> Step:
    """Decide from the answers of the other peers. One that is silent may have the cluster's data."""
    if any(answer.state == "member" for answer in answers.values()):
        return Step.JOIN
    if own != peers[0]:
        return Step.WAIT_FOR_FIRST
    if not may_found:
        return Step.MAY_NOT_FOUND
    if any(peer not in answers or answers[peer].state != "empty" for peer in peers if peer != own):
        return Step.WAIT_FOR_ANSWERS
    if any((answer.peer, answer.peers) != (str(peer), tuple(map(str, peers))) for peer, answer in answers.items()):
        return Step.WAIT_FOR_SAME_LIST
    return Step.WAIT_FOR_RESTORE if may_have_backups else Step.FOUND


def peer_context(secret: bytes, kek: KeyEncryptionKey, *, is_server: bool) -> ssl.SSLContext:
    derivation = HKDF(hashes.SHA256(), 32, salt=secret.strip(), info=b"watchword containers 1")
    key = Ed25519PrivateKey.from_private_bytes(derivation.derive(kek.key))
    name = x509.Name([x509.NameAttribute(NameOID.COMMON_NAME, "Watchword containers")])
    begins = datetime(2000, 1, 1, tzinfo=UTC)
    ends = datetime(9999, 12, 31, tzinfo=UTC)
    certificate = x509.CertificateBuilder(name, name, key.public_key(), 1, begins, ends).sign(key, None)
    pem = serialization.Encoding.PEM
    key_pem = key.private_bytes(pem, serialization.PrivateFormat.PKCS8, serialization.NoEncryption())
    trusted = certificate.public_bytes(pem)
    return tls_context(is_server=is_server, identity_pem=key_pem + trusted, trusted_pem=trusted)


async def ask(peer: Address, context: ssl.SSLContext, question: Question, wait_s: float = ANSWER_S) -> Answer | str:
    """Return the answer, or why there is none."""
    try:
        async with asyncio.timeout(wait_s):
            line = await exchange((peer.host, peer.port + PEERS_PORT_OFFSET), context, msgspec.json.encode(question))
        return msgspec.json.decode(line, type=Answer)
    except ssl.SSLCertVerificationError:
        return f"{peer.host} has another secret or key-encryption key"
    except OSError, msgspec.DecodeError:
        return f"{peer.host} does not answer"
