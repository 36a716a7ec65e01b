"""The operator's profile of a node's machine, which root gets with the node's own certificate.

The client is named `root@NAME`. It is revoked when the node is removed, or the cluster is restored.
"""

from collections.abc import Sequence
from pathlib import Path

from agent.machine.client_files import PROFILE, stage_client_files
from agent.machine.own_profiles import node_client
from cluster.node.certificates.x509 import identity_of
from cluster.node.configuration.options import load_configuration
from cluster.state.clients.certificates import node_operator_name
from cluster.state.core.names import client_name
from watchword.client import Client
from watchword.errors import NotAllowed
from watchword.profile import Profile


async def write_operator_profile(config: Path, directory: Path, endpoints: Sequence[str] = ()) -> Path:
    """Write a new key, its certificate and a profile into a new directory, and return the profile's path.

    `config` is the node's watchword.toml. The request goes to that node, which must be running, or else to `endpoints`.
    The profile names these and all members. It may be repeated; earlier certificates stay valid.

    Raises WatchwordError, NodeError or DatastoreError.
    """
    async with node_client(load_configuration(config), endpoints) as client:
        with stage_client_files(directory, "root") as made:
            answer = await client.add_node_operator(made.request)
            made.finish(answer.certificate_chain, answer.root_certificate, sorted({*answer.endpoints, *endpoints}))
    return directory / PROFILE


def is_operator_of(profile: Profile, node_name: str) -> bool:
    """Whether the profile is root@NAME of this node."""
    identity = identity_of(profile.certificate_file.read_bytes())
    return identity is not None and client_name(identity.uri) == node_operator_name(node_name)


async def remove_node(client: Client, profile: Profile, node: str) -> str:
    """Remove the node with this name or member id, and return that id. `profile` is the client's.

    Removing the profile's own node revokes the profile. If the call is then retried, that refusal means success.
    """
    status = await client.get_status()
    named = next((each for each in (status.node, *status.peers) if node in (each.id, each.member_id)), None)
    try:
        return (await client.remove_member(node)).member_id
    except NotAllowed as error:
        if error.reason != "CERTIFICATE_REVOKED" or named is None or not is_operator_of(profile, named.id):
            raise
        return named.member_id
