"""The operator's profile of a node's machine, which root gets with the node's own certificate.

The client is named `root@NAME`. It is revoked when the node is removed, or the cluster is restored.
"""

from collections.abc import Sequence
from pathlib import Path

from cluster.node.certificates.tls_files import load_tls_files
from cluster.node.configuration.options import LoadedConfiguration, load_configuration
from cluster.node.key_ring import load_keks
from datastore.files import RealFiles
from tools.cluster.client_files import PROFILE, making_files
from tools.nodes import service
from watchword.client import Client
from watchword.credentials import Credentials
from watchword.profile import Profile

WAIT_S = 30.0


def node_client(node: LoadedConfiguration, endpoints: Sequence[str] = (), timeout_s: float = WAIT_S) -> Client:
    """A client with the node's certificate, by default for that node. Raises NodeError or DatastoreError."""
    with service.credentials():
        tls = load_tls_files(*node.tls_files, load_keks(node, RealFiles()))
    profile = Profile(tuple(endpoints) or (str(node.client),), *node.tls_files)
    return Client(profile, timeout_s=timeout_s, credentials=Credentials(tls.root_pem, tls.chain_pem, tls.key_pem))


async def write_operator_profile(config: Path, directory: Path, endpoints: Sequence[str] = ()) -> Path:
    """Write a new key, its certificate and a profile into a new directory, and return the profile's path.

    `config` is the node's watchword.toml. The request goes to that node, which must be running, or else to `endpoints`.
    The profile names all members. It may be repeated with another directory; earlier certificates stay valid.

    Raises WatchwordError, NodeError or DatastoreError.
    """
    async with node_client(load_configuration(config), endpoints) as client:
        with making_files(directory, "root") as made:
            answer = await client.add_node_operator(made.request)
            made.finish(answer.certificate_chain, answer.root_certificate, answer.endpoints)
    return directory / PROFILE
