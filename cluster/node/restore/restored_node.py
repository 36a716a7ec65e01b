"""Creates the first node of a restored cluster: data file, journal, certificate and configuration.

The cluster begins a new incarnation. All files are created in a temporary directory, which is renamed as the last step.
So there is either a whole node or none.

| a crash during | leaves |
|---|---|
| any step before the rename | `.NAME.restoring`; no node starts from it, and the next restore removes it |
| the rename, and the directory's sync | no directory of this name, or the whole node |
"""

import contextlib
import shutil
from collections.abc import Callable
from dataclasses import dataclass, replace
from pathlib import Path

from cluster.node import bootstrap
from cluster.node.certificates.key_file import sealed_key
from cluster.node.certificates.x509 import Credential, issue_client, issue_node, node_identity
from cluster.node.configuration.options import INHERITED_BACKUPS
from cluster.node.errors import ClockError
from cluster.node.interpreter import without_collections
from cluster.node.progress import OnProgress, no_progress
from cluster.node.restore.checks import check_directory_is_free, check_restore
from cluster.node.restore.plan import RestorePlan
from cluster.node.restore.revocations.model import Revocation
from cluster.node.restore.revocations.repeating import add_operator_again, repeat_revocations
from cluster.node.restore.state_copy import RecoveredState
from cluster.services.site.file_facts import has_directories_apart
from cluster.services.site.node_names import file_with_names, site_names_in
from cluster.services.site.stored_file import find_lost_facts, site_file
from cluster.state.apply import State
from cluster.state.clients import reads as client_reads
from cluster.state.clients.certificates import FIRST_LIFETIME_MS
from cluster.state.clients.reads import get_client, operators
from cluster.state.clients.records import SERIAL_BYTES, IssuedCertificate, IssuingKey
from cluster.state.core.commands import VERSION
from cluster.state.core.names import parse_identity
from cluster.state.members.records import Member
from cluster.state.members.versions import may_lack_facts
from cluster.state.rekeyed_state import rekey
from cluster.state.restored_state import ClockIsEarlier, InvalidationReport, Options, Successor, reincarnate
from datastore.datafile import Identity
from datastore.errors import DatastoreError
from datastore.files import Files, Lock, write_file
from datastore.keys import KeyRing

Random = Callable[[int], bytes]
PROFILE_FILE = "client.toml"


@dataclass(frozen=True, slots=True)
class Restoration:
    """The created node, what `reincarnate` closed in its state, and the revocations that could not be repeated."""

    identity: Identity
    member_id: str
    state: State
    closed: InvalidationReport
    refused: tuple[Revocation, ...] = ()


def restore(
    files: Files,
    recovered: RecoveredState,
    plan: RestorePlan,
    random: Random,
    now_ms: int,
    on_progress: OnProgress = no_progress,
) -> Restoration:
    """Creates the node. If NodeError or DatastoreError is raised, the directory holds no node."""
    restoration = restore_in_memory(recovered, plan, random, now_ms)
    write_restored(files, plan, restoration, random, now_ms, on_progress)
    return restoration


@without_collections()
def restore_in_memory(recovered: RecoveredState, plan: RestorePlan, random: Random, now_ms: int) -> Restoration:
    """Check the data and build the new state: the first half of `restore`. A dry run ends here. Raises NodeError."""
    check_restore(recovered, plan, now_ms)
    member = Member(plan.node.name, str(plan.node.peer), str(plan.node.client))
    operator = None
    if plan.operator is not None:
        certificate = IssuedCertificate(random(SERIAL_BYTES), now_ms, now_ms + FIRST_LIFETIME_MS)
        operator = operators(recovered.state)[plan.operator], certificate
    restoration = begin_incarnation(recovered, member, plan.incarnation, plan.options, random, now_ms, operator)
    if plan.operator is not None and operator is not None and plan.operator not in operators(restoration.state):
        add_operator_again(restoration.state, plan.operator, operator[1])
    if plan.new_keys is not None:
        restoration = replace(restoration, state=rekey(restoration.state, plan.new_keys, recovered.later))
    return restoration


def begin_incarnation(
    recovered: RecoveredState,
    member: Member,
    incarnation: int,
    options: Options,
    random: Random,
    now_ms: int,
    operator: tuple[str, IssuedCertificate] | None = None,
) -> Restoration:
    """The state that the restored cluster begins with. Writes no files. `operator`: as in `Successor`.

    Raises ClockError if this machine's clock is behind the last known entry.
    """
    counter = max(recovered.highest_incarnation + 1, incarnation)
    member_id = random(bootstrap.ID_BYTES).hex()
    successor = Successor(counter, random(bootstrap.ID_BYTES).hex(), member_id, member, now_ms, operator)
    options = replace(
        options,
        has_directories_apart=has_directories_apart(site_file(recovered.state)),
        lost_facts=find_lost_facts(recovered.state) if may_lack_facts(recovered.state, VERSION) else None,
        line=recovered.line,
    )
    try:
        state, closed = reincarnate(recovered.state, successor, options, recovered.later)
    except ClockIsEarlier as earlier:
        raise ClockError(
            f"this machine's clock is {earlier.behind_ms // 1000} s behind the last entry; correct the clock, or, if it"
            " is right and the cluster's clocks were wrong, use --accept-earlier-clock"
        ) from earlier
    identity = Identity(recovered.identity.cluster_id, counter, successor.incarnation_id)
    refused = repeat_revocations(state, recovered.revocations)
    return Restoration(identity, member_id, state, closed, tuple(refused))


def write_restored(
    files: Files,
    plan: RestorePlan,
    restoration: Restoration,
    random: Random,
    now_ms: int,
    on_progress: OnProgress = no_progress,
) -> None:
    """Write the node's files: the second half of `restore`."""
    check_directory_is_free(files, plan.directory)
    issuing = client_reads.issuing_key(restoration.state)
    keys = KeyRing.generate(plan.kek, random)
    temporary = plan.directory.with_name(f".{plan.directory.name}.restoring")
    lock = _create_locked_directory(files, temporary)
    try:
        _write_configuration(files, temporary, plan, restoration, issuing, now_ms)
        bootstrap.write_state(
            files,
            temporary,
            restoration.identity,
            restoration.state,
            restoration.member_id,
            keys,
            random,
            now_ms,
            on_progress,
        )
        bootstrap.rename_into_place(files, temporary, plan.directory)
    except BaseException:
        shutil.rmtree(temporary, ignore_errors=True)
        raise
    finally:
        lock.release()


def _create_locked_directory(files: Files, temporary: Path) -> Lock:
    """Creates the temporary directory and locks it. Raises InUse if another restore is using it."""
    if files.exists(str(temporary)):
        files.lock(str(temporary)).release()
        shutil.rmtree(temporary)  # an interrupted restore has left it
    try:
        files.make_directory(str(temporary))
    except DatastoreError:
        with contextlib.suppress(OSError):
            temporary.rmdir()
        raise
    return files.lock(str(temporary))


def _write_configuration(
    files: Files, directory: Path, plan: RestorePlan, restoration: Restoration, issuing: IssuingKey, now_ms: int
) -> None:
    authority = Credential(issuing.certificate, issuing.private_key)
    node = node_identity(restoration.identity.cluster_id, restoration.member_id)
    credential = issue_node(authority, node, plan.node.hosts, now_ms, site_names_in(file_with_names(restoration.state)))
    write_file(files, directory / bootstrap.CA_FILE, issuing.root_certificate)
    write_file(files, directory / bootstrap.CERTIFICATE_FILE, credential.chain_pem)
    key = sealed_key(credential.key_pem, plan.kek) if plan.seals_key else credential.key_pem
    write_file(files, directory / bootstrap.KEY_FILE, key)
    if plan.operator is not None:
        identity = parse_identity(operators(restoration.state)[plan.operator])
        assert identity is not None, "the state holds valid identities only"
        client = get_client(restoration.state, identity.uri)
        assert client is not None, "it was found a moment ago"
        serial = int.from_bytes(client.certificates[-1].serial, "big")
        _write_profile(files, directory, plan, plan.operator, issue_client(authority, identity, now_ms, serial))
    if plan.inherited_backups:
        write_file(files, directory / INHERITED_BACKUPS, plan.inherited_backups.encode())
    tables = {name: dict(options) for name, options in (plan.tables or {}).items()}
    text = bootstrap.configuration_text(plan.node, plan.kek_spec, **tables)
    write_file(files, directory / bootstrap.CONFIGURATION_FILE, text.encode())


def _write_profile(files: Files, directory: Path, plan: RestorePlan, name: str, credential: Credential) -> None:
    write_file(files, directory / f"{name}.pem", credential.chain_pem)
    write_file(files, directory / f"{name}.key", credential.key_pem)
    lines = [
        f'endpoints = ["{plan.node.client}"]',
        f'ca_file = "{bootstrap.CA_FILE}"',
        f'certificate_file = "{name}.pem"',
        f'key_file = "{name}.key"',
    ]
    write_file(files, directory / PROFILE_FILE, ("\n".join(lines) + "\n").encode())
