"""Repairs the profiles of a machine's agent and of root with the certificate of its node."""

import asyncio
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Final

from cryptography.hazmat.primitives.asymmetric import ec

from agent.machine import service
from agent.machine.client_files import key_pem, profile_text, replace_certificate, request_of, signed_request
from agent.machine.host import Host
from cluster.node.certificates.checks import UNREADABLE
from cluster.node.certificates.tls_files import load_tls_files
from cluster.node.certificates.x509 import identity_of, validity
from cluster.node.clock import system_wall_ms
from cluster.node.configuration.options import LoadedConfiguration, load_configuration
from cluster.node.errors import NodeError
from cluster.node.key_ring import load_keks
from datastore.errors import DatastoreError
from datastore.files import RealFiles
from datastore.private_files import replace_file
from watchword.credentials import Credentials
from watchword.errors import CredentialsError, WatchwordError
from watchword.internal_client import InternalClient
from watchword.lookups import lookups
from watchword.paths import exists
from watchword.profile import Profile, load_profile

WAIT_S: Final = 30.0
REPAIR_S: Final = 5.0


def node_client(node: LoadedConfiguration, endpoints: Sequence[str] = (), timeout_s: float = WAIT_S) -> InternalClient:
    """A client with the node's certificate, by default for that node. Raises NodeError or DatastoreError."""
    with service.credentials():
        tls = load_tls_files(*node.tls_files, load_keks(node, RealFiles()))
    lookups.load(node.directory)
    profile = Profile(tuple(endpoints) or (str(node.client),), *node.tls_files)
    return InternalClient(
        profile, timeout_s=timeout_s, credentials=Credentials(tls.root_pem, tls.chain_pem, tls.key_pem)
    )


async def renew_if_expired(profile: Profile, config: Path) -> bool:
    """Returns whether the certificate was renewed. Raises WatchwordError, NodeError or DatastoreError."""
    try:
        chain = profile.certificate_file.read_bytes()
        identity = identity_of(chain)
        until_ms = validity(chain).until_ms
    except (OSError, *UNREADABLE):
        return False  # using the profile reports that
    if identity is None or until_ms >= system_wall_ms():
        return False
    async with node_client(load_configuration(config), timeout_s=REPAIR_S) as client:
        answer = await client.renew_expired(identity.uri, until_ms, request_of(profile.key_file))
    replace_certificate(profile.certificate_file, answer.certificate_chain)
    return True


async def repair_root_profile(host: Host) -> None:
    """Renew root's profile if it has expired, and replace it after a failover. Raises like `renew_if_expired`."""
    profile = load_profile(host.profile)
    if not exists(host.outdated_mark):
        await renew_if_expired(profile, host.config)
        return
    key = ec.generate_private_key(ec.SECP256R1())
    async with node_client(load_configuration(host.config), timeout_s=REPAIR_S) as client:
        answer = await client.add_node_operator(signed_request(key))
    for name, contents in (
        ("root.key", key_pem(key)),
        ("root.pem", answer.certificate_chain),
        ("ca.pem", answer.root_certificate),
        (host.profile.name, profile_text(answer.endpoints, "root").encode()),
    ):
        replace_file(host.profile.with_name(name), contents)
    for path in filter(None, (profile.incarnation_file, host.outdated_mark)):  # the mark goes last
        path.unlink(missing_ok=True)


def repair_before_use(host: Host) -> None:
    """`repair_root_profile` for any command, whether or not it runs an event loop. Raises CredentialsError."""
    try:
        with ThreadPoolExecutor(1) as thread:
            thread.submit(asyncio.run, repair_root_profile(host)).result()
    except (WatchwordError, NodeError, DatastoreError) as error:
        why = "is from before the failover" if exists(host.outdated_mark) else "has expired"
        cause = error.message if isinstance(error, WatchwordError) else error.problem
        raise CredentialsError(
            f"root's profile {why}, and this machine's node can't renew it ({cause})",
            advice=f"the node must serve; check it with `watchword diagnose --config {host.config}`",
        ) from error
