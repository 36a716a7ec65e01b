"""A node that issues certificates with the product's own authority."""

from collections.abc import AsyncIterator

import pytest
from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec, ed25519
from cryptography.hazmat.primitives.asymmetric.types import CertificateIssuerPrivateKeyTypes
from cryptography.x509.oid import NameOID

from cluster.node.certificates.x509 import (
    client_identity,
    issue_client,
    issue_node,
    make_issuing,
    make_root,
    node_identity,
)
from cluster.node.clock import system_wall_ms
from cluster.services.server import TlsIdentity
from cluster.state.clients.records import IssuingKey
from tests.support.services.certificates import CLUSTER_ID, Authority, Leaf, client_uri
from tests.support.services.direct_node import CLIENT_ROLES, MEMBER_ID, DirectNode, first_state
from tests.support.services.running_server import RunningServer, run_server

Key = CertificateIssuerPrivateKeyTypes
NOW_MS = system_wall_ms()
ROOT = make_root(CLUSTER_ID, NOW_MS)
ISSUING = make_issuing(ROOT, CLUSTER_ID, NOW_MS)
EC_KEY = ec.generate_private_key(ec.SECP256R1())


class ClusterAuthority(Authority):
    """The product's own authority in the place of the tests' one."""

    def __init__(self) -> None:
        super().__init__()
        self.certificate_pem = ROOT.chain_pem

    def leaf(self, *uris: str, **_: object) -> Leaf:
        (uri,) = uris
        name = uri.removeprefix(client_uri(""))
        credential = issue_client(ISSUING, client_identity(CLUSTER_ID, name), NOW_MS)
        return Leaf(credential.key_pem, credential.chain_pem)

    def server_identity(self) -> TlsIdentity:
        credential = issue_node(ISSUING, node_identity(CLUSTER_ID, MEMBER_ID), ["127.0.0.1"], NOW_MS)
        return TlsIdentity(credential.key_pem, credential.chain_pem, ROOT.chain_pem)


@pytest.fixture
def node() -> DirectNode:
    issuing_key = IssuingKey(ISSUING.key_pem, ISSUING.chain_pem, ROOT.chain_pem)
    node = DirectNode(first_state(CLIENT_ROLES, issuing_key=issuing_key, created_ms=NOW_MS))
    node.now_ms = NOW_MS
    return node


@pytest.fixture
async def server(node: DirectNode) -> AsyncIterator[RunningServer]:
    async with run_server(ClusterAuthority(), node.roles_of, node.services, node.is_revoked) as opened:
        yield opened


def request_of(key: Key = EC_KEY, name: str = "anybody") -> bytes:
    """A certificate signing request. The cluster must ignore the name in it."""
    builder = x509.CertificateSigningRequestBuilder().subject_name(
        x509.Name([x509.NameAttribute(NameOID.COMMON_NAME, name)])
    )
    uri = x509.UniformResourceIdentifier(client_uri("operator"))
    builder = builder.add_extension(x509.SubjectAlternativeName([uri]), critical=False)
    builder = builder.add_extension(x509.BasicConstraints(ca=True, path_length=None), critical=True)
    chosen = None if isinstance(key, ed25519.Ed25519PrivateKey) else hashes.SHA256()
    return builder.sign(key, chosen).public_bytes(serialization.Encoding.PEM)


def key_pem(key: Key) -> bytes:
    return key.private_bytes(
        serialization.Encoding.PEM, serialization.PrivateFormat.PKCS8, serialization.NoEncryption()
    )
