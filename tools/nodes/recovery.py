"""`watchword node recover`: makes a node with damaged data a new member, which the other nodes fill.

1. The old member is removed from the cluster, and a new one is invited and joins. Its files are written to
   NODE_DIR/.recovering, with an empty file `ready` as the last.
2. The old files are renamed to NAME.damaged-TIME, and the new files take their names, the data file last.

An interrupted recovery is continued by the same command: without `ready` it begins again, with `ready` it only renames.
Until the last step the node either refuses to start, or starts with its old files unchanged.
"""

import asyncio
import contextlib
import os
import re
import shutil
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any, Final

from agent.machine import service
from agent.machine.client_files import replace_certificate, request_of
from agent.machine.own_profiles import node_client
from agent.machine.ownership import hand_over_on_exit
from cluster.node import bootstrap
from cluster.node.backup.newest_verified import find_newest_verified
from cluster.node.certificates.checks import UNREADABLE
from cluster.node.certificates.tls_files import node_of_certificate
from cluster.node.certificates.x509 import hosts_of, identity_of
from cluster.node.clock import system_wall_ms
from cluster.node.configuration.options import LoadedConfiguration, load_configuration
from cluster.node.directory import (
    ASIDE,
    DATA_FILE,
    FENCED,
    JOURNAL,
    OLDER_COPY,
    READY,
    RECOVERING,
    DirectoryLock,
    aside_suffix,
)
from cluster.node.errors import DirectoryError, NodeError
from cluster.node.events.trail import DIRECTORY as EVENTS
from cluster.node.key_ring import load_keks
from cluster.node.recovery_advice import advise_on_older_copy
from cluster.node.storage.last_known_good import ExaminedFiles, examine, recovery_options
from datastore.errors import DatastoreError
from datastore.files import Files, RealFiles, write_file
from datastore.keys import KeyEncryptionKey, KeyRing, new_data_key
from tools.cluster.status import refusal_of
from tools.cluster.view import UNREACHABLE, ClusterView, view_of
from tools.nodes.errors import print_files_error
from tools.nodes.joining import ask_to_join, begin_joining, check_answer, write_member
from tools.nodes.node_operator import is_operator_of, remove_node
from tools.output import ExitCode, command_line
from tools.session import Session
from watchword import join_token
from watchword.client import Client
from watchword.errors import (
    FailedPrecondition,
    InvalidArgument,
    NoConnection,
    NoQuorum,
    NotFound,
    ProfileError,
    WatchwordError,
)
from watchword.paths import exists
from watchword.profile import Profile

INVITATION_S: Final = 600
WAIT_S: Final = 30.0


@dataclass(frozen=True, slots=True)
class Recovery:
    """The recovery of one node, whose directory is locked meanwhile."""

    configuration: LoadedConfiguration
    session: Session
    although_good: bool
    files: Files

    @property
    def directory(self) -> Path:
        return self.configuration.directory

    @property
    def place(self) -> Path:
        """Where the new files are made."""
        return self.directory / RECOVERING


async def recover_command(directory: Path, session: Session, *, although_good: bool) -> ExitCode:
    try:
        configuration = load_configuration(directory / bootstrap.CONFIGURATION_FILE)
        with (
            service.credentials(),
            hand_over_on_exit(configuration.directory),
            _lock_directory(configuration.directory),
        ):
            return await _recover(Recovery(configuration, session, although_good, RealFiles()))
    except (NodeError, DatastoreError) as error:
        return print_files_error(error, session.output)


@contextlib.contextmanager
def _lock_directory(directory: Path) -> Iterator[None]:
    """Lock the directory, so that no node is running in it and none can start."""
    lock = DirectoryLock.take(directory)
    try:
        yield
    finally:
        lock.release()


async def _recover(recovery: Recovery) -> ExitCode:
    removed = None
    if not exists(recovery.place / READY):
        removed = await _become_a_new_member(recovery)
    member_id = _member_id(recovery)
    aside = take_places(recovery.files, recovery.configuration, aside_suffix(system_wall_ms()))
    configuration = recovery.configuration
    await _replace_own_operator(recovery)
    document: dict[str, Any] = {
        "name": configuration.options.name,
        "member_id": member_id,
        "removed": removed,
        "config": str(configuration.path),
        "set_aside": aside,
    }
    lines = [f"{configuration.options.name} is a new member of its cluster. Start it:"]
    start = service.start_command(configuration.kek)
    lines += [f"    {start or command_line('serve', '--config', str(configuration.path))}"]
    lines += ["It receives the cluster's data first, and votes after that: watchword node list"]
    has_trail = any(Path(path).name.startswith(EVENTS) for path in aside)
    kept = "the old files, and above all the audit trail" if has_trail else "the old files"
    lines += [f"Keep {kept}: {', '.join(aside)}"] if aside else []
    if has_trail:
        importing = command_line("events", "import", f"{recovery.directory}/", "--dir", str(recovery.directory))
        lines += ["Once the node has started, let searches read that trail again:", f"    {importing}"]
    recovery.session.output.answer(document, *lines)
    return ExitCode.OK


async def _replace_own_operator(recovery: Recovery) -> None:
    """If the profile is this node's root@NAME, which was revoked with the old member, get it a new certificate."""
    try:
        profile = recovery.session.profile()
        if not is_operator_of(profile, recovery.configuration.options.name):
            return
    except ProfileError, OSError:
        return  # a recovery that only renames files needs no profile
    async with node_client(recovery.configuration, profile.endpoints) as client:
        answer = await client.add_node_operator(request_of(profile.key_file))
    replace_certificate(profile.certificate_file, answer.certificate_chain)


def _member_id(recovery: Recovery) -> str:
    for path in (recovery.place / bootstrap.CERTIFICATE_FILE, recovery.configuration.certificate_file):
        if exists(path) and (identity := identity_of(path.read_bytes())) is not None:
            return identity.name
    raise DirectoryError(f"{recovery.place} has no certificate; remove it, and repeat this command")


# The cluster


async def _become_a_new_member(recovery: Recovery) -> str | None:
    """Step 1. Returns the id of the member that was removed, if there was one."""
    configuration = recovery.configuration
    session = recovery.session
    keks = load_keks(configuration, recovery.files)
    keys = KeyRing(keks[0], new_data_key(os.urandom), held=keks[1:])
    examined = examine(recovery.files, recovery.directory, keys)
    if examined.is_good and not recovery.although_good and not advise_on_older_copy(configuration):
        start = service.start_command(configuration.kek) or f"watchword serve --config {configuration.path}"
        raise FailedPrecondition(
            "the node's data is good, and nothing was changed",
            advice=f"start it: {start}; if its IP address has changed, or the"
            " others refuse it, repeat this command with --although-good",
        )
    async with session.client(timeout_s=WAIT_S) as client:
        view = await _view(client, examined, configuration, keys)
        same = _old_members(view, configuration)
        # The invitation comes first: if the profile is this node's root@NAME, the removal revokes it.
        token = join_token.decode((await client.invite(INVITATION_S)).token)
        removed = await _remove_old(client, session.profile(), same, configuration.options.name)
    kek = next((kek for kek in keks if kek.id == token.kek_id), None)
    if kek is None:
        raise InvalidArgument(
            f"this node does not have the cluster's key-encryption key, {token.kek_id}",
            field="kek",
            advice=f"name its file as kek in {configuration.path}, and repeat this command",
        )
    await _join(recovery, token, kek)
    return removed


async def _view(
    client: Client, examined: ExaminedFiles, configuration: LoadedConfiguration, keys: KeyRing
) -> ClusterView:
    """Return the state of the node's cluster. If it cannot rebuild the node, raise an error with the alternatives."""
    answers = await client.get_statuses()
    refusal = refusal_of(answers)
    if refusal is not None:
        raise refusal
    statuses = [answer for answer in answers.values() if not isinstance(answer, WatchwordError)]
    backup = (
        None
        if any(each.quorum for each in statuses)
        else await asyncio.to_thread(find_newest_verified, configuration, keys)
    )
    options = recovery_options(
        examined, configuration.path, system_wall_ms(), is_service=configuration.is_service, backup=backup
    )
    ways = "; or: ".join(each for each in options if "node recover" not in each)
    if not statuses and examined.is_alone:
        raise FailedPrecondition(
            "this is the only node of its cluster: there is no other that could fill it; nothing was changed",
            advice=ways,
        )
    if not statuses:
        raise NoConnection(
            "no other node answers, and nothing was changed",
            advice=f"start the other nodes, or name them with --profile; or: {ways}",
        )
    certificate = configuration.certificate_file
    own = node_of_certificate(certificate.read_bytes()) if exists(certificate) else None
    if own is not None and all(status.cluster_id != own[0] for status in statuses):
        raise FailedPrecondition(
            "the profile names another cluster, and nothing was changed",
            advice="use a profile of this node's cluster: --profile FILE",
        )
    view = view_of(answers)
    if not view.quorum:
        raise NoQuorum(
            "the other nodes have no quorum, and nothing was changed",
            advice=f"start more of them; or: {ways}",
        )
    return view


def _old_members(view: ClusterView, configuration: LoadedConfiguration) -> list[dict[str, Any]]:
    """The members with this node's name or address: the damaged one, or that of an interrupted recovery."""
    options = configuration.options
    same = [node for node in view.nodes if options.name == node["id"] or options.peer_address == node["peer_address"]]
    for node in same:
        if node["role"] != UNREACHABLE:
            raise FailedPrecondition(
                f"{node['id']} runs elsewhere, and this directory is a copy of it; nothing was changed",
                advice="if this directory is to replace that node, stop it first",
            )
    return same


async def _remove_old(client: Client, profile: Profile, same: list[dict[str, Any]], name: str) -> str | None:
    removed = None
    # The last one goes by its name: a member that has only just joined is not in the nodes' status yet.
    for node_id in (*(node["member_id"] for node in same if node["id"] != name), name):
        with contextlib.suppress(NotFound):
            removed = await remove_node(client, profile, node_id)
    return removed


async def _join(recovery: Recovery, token: join_token.JoinToken, kek: KeyEncryptionKey) -> None:
    configuration = recovery.configuration
    place = recovery.place
    begin_joining(place)
    hosts = further_hosts(configuration)
    node = bootstrap.NewNode(
        configuration.options.name, configuration.client, configuration.peer, configuration.metrics, hosts
    )
    request = request_of(place / bootstrap.KEY_FILE)
    answer = await ask_to_join(token, node, request, kek_id=kek.id)
    check_answer(answer, token)
    write_member(place, answer, kek)
    write_file(recovery.files, place / READY, b"")
    recovery.files.sync_directory(str(place))
    recovery.files.sync_directory(str(recovery.directory))


def further_hosts(configuration: LoadedConfiguration) -> tuple[str, ...]:
    """Return the names that the old certificate has from --host, or none if it is missing or damaged."""
    own = {configuration.client.host, configuration.peer.host}
    try:
        return tuple(host for host in hosts_of(configuration.certificate_file.read_bytes()) if host not in own)
    except (FileNotFoundError, *UNREADABLE):
        return ()


# The files


def take_places(files: Files, configuration: LoadedConfiguration, aside: str) -> list[str]:
    """Perform or resume step 2. Returns the new names of the old files."""
    directory = configuration.directory
    place = configuration.directory / RECOVERING
    moved: list[str] = []
    if exists(place / DATA_FILE):
        for name in _old_names(files, directory, place):
            files.replace(str(directory / name), str(directory / f"{name}{aside}"))
            files.sync_directory(str(directory))
            moved.append(str(directory / f"{name}{aside}"))
        _write_credentials(files, configuration, place)
        for name in (JOURNAL, DATA_FILE):
            if exists(place / name):
                files.replace(str(place / name), str(directory / name))
                files.sync_directory(str(place))
                files.sync_directory(str(directory))
    done = place.with_name(f"{RECOVERING}.done")
    shutil.rmtree(done, ignore_errors=True)
    # atomically: a partly deleted .recovering would look like an interrupted recovery
    files.replace(str(place), str(done))
    files.sync_directory(str(directory))
    shutil.rmtree(done)
    return moved


def _old_names(files: Files, directory: Path, place: Path) -> list[str]:
    """The names of the old files, the data file first: without it, a node refuses to start."""
    names = [name for name in files.list(str(directory)) if ASIDE not in name]
    data = [name for name in names if re.fullmatch(re.escape(DATA_FILE) + r"(\.(\d+|received))?", name)]
    journal = [JOURNAL] if JOURNAL in names and exists(place / JOURNAL) else []
    events = [EVENTS] if EVENTS in names and exists(place / JOURNAL) else []
    return [*data, *journal, *events, *[name for name in names if name in {OLDER_COPY, FENCED}]]


def _write_credentials(files: Files, configuration: LoadedConfiguration, place: Path) -> None:
    """Write key and certificates to the paths that the configuration names; each file is replaced in one step."""
    for source, target in (
        (bootstrap.KEY_FILE, configuration.key_file),
        (bootstrap.CERTIFICATE_FILE, configuration.certificate_file),
        (bootstrap.CA_FILE, configuration.ca_file),
    ):
        beside = target.with_name(f"{target.name}.recovered")
        if files.exists(str(beside)):
            files.remove(str(beside))
        write_file(files, beside, (place / source).read_bytes())
        files.replace(str(beside), str(target))
        files.sync_directory(str(target.parent))
