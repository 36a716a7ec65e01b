"""Credentials that a command issues to itself, with the certificate authority in a state that it has read."""

from cluster.node.certificates.x509 import Credential, issue_node, node_identity
from cluster.state.apply import State
from cluster.state.clients import reads as client_reads
from cluster.state.members.reads import members
from watchword.credentials import Credentials


def issue_node_credentials(state: State, now_ms: int) -> Credentials:
    """Issue a certificate for one of the state's nodes. It stays in this process's memory."""
    issuing = client_reads.issuing_key(state)
    node = node_identity(state.identity.cluster_id, min(members(state)))
    certificate = issue_node(Credential(issuing.certificate, issuing.private_key), node, ("localhost",), now_ms)
    return Credentials(issuing.root_certificate, certificate.chain_pem, certificate.key_pem)
