"""The keys of a restore: from a recovery kit, from this machine, or from files that the operator names."""

import os
from collections.abc import Sequence
from dataclasses import dataclass, replace
from pathlib import Path

from agent.machine import host as hosts
from agent.machine import sealing
from agent.machine.host import Host
from cluster.node.bootstrap import CA_FILE, CERTIFICATE_FILE
from cluster.node.certificates.x509 import identity_of
from datastore.backups.files import BackupFiles
from datastore.errors import DatastoreError
from datastore.files import read_file
from datastore.keys import parse_kek
from datastore.recipients import OpeningKeys, parse_recovery_key
from tools.install import kits
from tools.install.kit_file import BYTES_MAX, CA, KEK, RECOVERY_KEY, Kit
from tools.kek_source import container_keys, required_keys, sources
from tools.restore.arguments import RestoreArguments
from tools.session import Session
from watchword.errors import FailedPrecondition


@dataclass(frozen=True, slots=True)
class RestoreKeys:
    """What opens the source, and what proves that it is the right cluster's.

    Anyone who knows the public recovery key can make a file that it opens, but not an issuing CA below one of `roots`.
    Key files come without `roots` and `cluster_id`.
    """

    opening: OpeningKeys
    roots: bytes | None = None
    cluster_id: str = ""
    kit: Kit | None = None


def keys_from_kit(kit: Kit) -> RestoreKeys:
    keys = parse_kek(KEK, kit.files[KEK]), parse_recovery_key(RECOVERY_KEY, kit.files[RECOVERY_KEY])
    return RestoreKeys(OpeningKeys(keys), kit.files[CA], kits.cluster_of(kit), kit)


def keys_for_restore(host: Host, arguments: RestoreArguments, session: Session) -> RestoreKeys:
    """Load the kit's or the machine's keys. A container's own come last, and open an earlier attempt's data."""
    keys = keys_from_kit(kits.read(arguments.kit, session.output)) if arguments.kit else None
    if not host.container:
        return keys or keys_from_machine(host)
    host.check_installed()
    if not host.container.kek.exists():
        problem = "this container has no key, because its secret can't be used"
        advice = "correct the secret as the container's log says, and repeat the command"
        raise FailedPrecondition(problem, reason="SECRET_UNUSABLE", advice=advice)
    container_own = required_keys(
        session, [*arguments.keks, *filter(None, [arguments.recovery_key]), *container_keys()]
    )
    return (
        replace(keys, opening=OpeningKeys((*keys.opening.keys, *container_own.keys)))
        if keys
        else RestoreKeys(container_own)
    )


def keys_for_command(session: Session, given: Sequence[Path] | None) -> RestoreKeys:
    """Load the keys that --kek, the environment or the profile names, or else those of an installed machine."""
    host = hosts.this_host()
    if not host.container and not sources(given, os.environ, session) and os.path.exists(host.config):
        return keys_from_machine(host)
    return RestoreKeys(required_keys(session, given))


def keys_from_machine(host: Host) -> RestoreKeys:
    """Load the keys of this machine's node, or of the last one that `leave` has renamed. Raises WatchwordError."""
    host.check_installed()
    host.check_not_trial()
    renamed = host.node.parent.glob(f"{host.node.name}.before-*")
    node = host.node if host.config.exists() else max(renamed, default=host.node)
    try:
        kek = parse_kek(KEK, sealing.stored(host))
        roots = read_file(BackupFiles(), str(node / CA_FILE), BYTES_MAX)
        chain = read_file(BackupFiles(), str(node / CERTIFICATE_FILE), BYTES_MAX)
        identity = identity_of(chain)
    except (OSError, ValueError, DatastoreError) as error:
        raise FailedPrecondition(
            f"this machine lacks the key in {host.etc}, or the certificates in {node}",
            advice="run this on a machine that had a node, or use --kit FILE",
        ) from error
    return RestoreKeys(OpeningKeys((kek,)), roots, identity.cluster_id if identity else "")
