"""The node that `failover` and `rejoin` work on, and how its files are replaced without losing the old ones.

The new files are made in NODE_DIR/.recovering, as for `node recover`. Once they are complete, the old ones move to
NODE_DIR/incarnation-N-ID, which is a valid source for `restore`. An interrupted command continues from there.
Searches go on reading the audit trail in that directory.
"""

import contextlib
import re
import shutil
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Final

import tomli

from agent.directory import profile_path
from agent.enrollment import CLIENT
from agent.machine import host as hosts
from agent.machine import service
from agent.machine.ownership import hand_over_on_exit
from cluster.node import bootstrap
from cluster.node.certificates.checks import UNREADABLE
from cluster.node.certificates.listening_sockets import listen
from cluster.node.certificates.x509 import identity_of
from cluster.node.clock import system_wall_ms
from cluster.node.configuration.options import LoadedConfiguration, load_configuration
from cluster.node.directory import DATA_FILE, FENCED, JOURNAL, READY, RECOVERING, DirectoryLock, aside_suffix, holder_of
from cluster.node.errors import AddressError
from cluster.node.events.earlier_trails import KEPT_PREFIX, kept_name
from cluster.node.events.trail import DIRECTORY as EVENTS
from cluster.node.key_ring import load_keks
from cluster.node.restore.checks import check_not_trial
from cluster.node.restore.restored_node import PROFILE_FILE
from cluster.node.restore.source import recover_from_node
from cluster.node.restore.state_copy import RecoveredState
from cluster.state.apply import State
from cluster.state.core.names import ALL_ADDRESSES, MACHINE
from cluster.state.site.machines import machine_of
from datastore.backups.files import BackupFiles
from datastore.datafile import Identity
from datastore.files import RealFiles, write_file
from datastore.keys import KeyEncryptionKey
from datastore.private_files import replace_file
from datastore.recipients import OpeningKeys
from tools.install import starting
from tools.nodes import recovery
from tools.progress import Progress
from watchword.errors import FailedPrecondition, ProfileError
from watchword.lookups import lookups
from watchword.paths import exists, is_dir, list_matching
from watchword.profile import load_profile

_AGENT_REFUSED: Final = "agent-refused"  # a mark among the new files
_REJOINING: Final = "rejoining"  # a mark in the node's directory, until the agent's certificate is checked


@dataclass(frozen=True, slots=True)
class LocalNode:
    """The node on this machine. `host` is None for one that was set up by hand, which is not started or stopped."""

    node: LoadedConfiguration
    host: hosts.Host | None

    @property
    def new_files(self) -> Path:
        return self.node.directory / RECOVERING

    @property
    def is_interrupted(self) -> bool:
        return exists(self.new_files / READY)

    @property
    def is_rejoining(self) -> bool:
        """Whether an earlier rejoin is unfinished. A node that has been fenced since then must begin again."""
        return exists(self.node.directory / _REJOINING) and not exists(self.node.directory / FENCED)

    def load_keys(self) -> list[KeyEncryptionKey]:
        with service.credentials():
            return list(load_keks(self.node, RealFiles()))

    def read_state(self, directory: Path | None = None) -> RecoveredState:
        """Read the state in the stopped node's files, or in those that were kept."""
        with Progress("data") as progress:
            keys = OpeningKeys(tuple(self.load_keys()))
            recovered = recover_from_node(
                BackupFiles(), directory or self.node.directory, keys, on_progress=progress.part
            )
        check_not_trial(recovered.state)
        return recovered

    def plan_new_node(self) -> bootstrap.NewNode:
        node = self.node
        return bootstrap.NewNode(node.options.name, node.client, node.peer, node.metrics, recovery.further_hosts(node))

    def find_kept_directory(self) -> Path | None:
        """Return the latest directory with old files, if there is one."""
        directories = [path for path in list_matching(self.node.directory, f"{KEPT_PREFIX}*") if is_dir(path / JOURNAL)]
        return max(directories, key=lambda path: path.stat().st_mtime, default=None)

    @contextlib.contextmanager
    def lock_directory(self) -> Iterator[None]:
        lock = DirectoryLock.take(self.node.directory)
        try:
            with hand_over_on_exit(self.node.directory):
                yield
        finally:
            lock.release()

    def mark_agent_if_refused(self, new: State) -> None:
        """Make `replace_files` delete the agent's certificate if the new state refuses it."""
        if self._is_agent_refused(new):
            write_file(RealFiles(), self.new_files / _AGENT_REFUSED, b"")

    def mark_rejoining(self) -> None:
        """Record that a rejoin has begun, so that a second attempt continues it. Only installed machines need this."""
        if self.host is not None:
            replace_file(self.node.directory / _REJOINING, b"")

    def finish_rejoining(self, new: State) -> None:
        """Enroll the agent again if the new cluster refuses its certificate, and record that the rejoin has ended."""
        if self.host is None:
            return
        if self._is_agent_refused(new):
            _delete_agent_profile(self.host)
            self.host.start(hosts.AGENT)
        (self.node.directory / _REJOINING).unlink(missing_ok=True)
        RealFiles().sync_directory(str(self.node.directory))

    def _is_agent_refused(self, new: State) -> bool:
        if self.host is None:
            return False
        try:
            profile = load_profile(profile_path(self.host.agent))
            identity = identity_of(profile.certificate_file.read_bytes())
        except (ProfileError, OSError, *UNREADABLE):
            return False  # the machine has no agent, or that reports its unusable files itself
        return identity is not None and machine_of(new, MACHINE + identity.name) is None

    def mark_complete(self, old: Identity) -> None:
        files = RealFiles()
        name = kept_name(old.incarnation_counter, old.incarnation_id)
        write_file(files, self.new_files / "kept", name.encode())
        write_file(files, self.new_files / READY, b"")
        files.sync_directory(str(self.new_files))
        files.sync_directory(str(self.node.directory))

    def replace_files(self) -> Path:
        """Put the complete new files in place. Returns the directory of the old ones."""
        files = RealFiles()
        directory = self.node.directory
        kept = directory / Path((self.new_files / "kept").read_text()).name
        if exists(self.new_files / JOURNAL):  # it is the first of the new files to move
            kept.mkdir(mode=0o700, exist_ok=True)
            data_files = sorted(
                path.name for path in directory.iterdir() if re.fullmatch(rf"{DATA_FILE}(\.\w+)?", path.name)
            )
            # The data file goes first, since a node does not start without it.
            for name in (*data_files, JOURNAL, EVENTS, FENCED):
                if exists(directory / name):
                    files.replace(str(directory / name), str(kept / name))
            files.sync_directory(str(kept))
            files.sync_directory(str(directory))
        self._place_profile(kept)
        if self.host is not None and exists(self.new_files / _AGENT_REFUSED):
            _delete_agent_profile(self.host)
        if self.host is not None and exists(self.host.profile.with_name("root.pem")):
            replace_file(self.host.outdated_mark, b"")  # its certificate has ended with the old node
        recovery.take_places(files, self.node, aside_suffix(system_wall_ms()))
        return kept

    def _place_profile(self, kept: Path) -> None:
        """Put an operator's new profile in place, if the new files have one. The former one is kept."""
        if not exists(self.new_files / PROFILE_FILE):
            return
        files = RealFiles()
        profile = tomli.loads((self.new_files / PROFILE_FILE).read_text())
        for name in (profile["certificate_file"], profile["key_file"], PROFILE_FILE):
            if exists(self.new_files / name):
                if exists(self.node.directory / name):
                    files.replace(str(self.node.directory / name), str(kept / name))
                files.replace(str(self.new_files / name), str(self.node.directory / name))
        files.sync_directory(str(self.node.directory))

    async def check_names(self) -> None:
        """Raises AddressError unless DNS or the node's memory has the names that its start needs."""
        lookups.load(self.node.directory)
        names = {address.host for address in self.node.ports.values()} - {ALL_ADDRESSES}
        if self.host is not None:
            names.add(self.node.client.host)  # root gets its new profile there
        for name in sorted(names):
            try:
                await lookups.resolve(name)
            except OSError as error:
                advice = "add this machine's name and IP address to /etc/hosts, and try again"
                raise AddressError(f"{error.strerror}, so nothing was changed; {advice}") from error

    def check_ports(self) -> None:
        """Raises AddressError if the stopped node could not listen again. `lock_directory` refuses one that still runs.

        A container answers the probes at the port for metrics meanwhile.
        """
        if holder_of(self.node.directory) is None:
            for option, address in self.node.ports.items():
                if not (self.host and self.host.container and option == "metrics_address"):
                    listen(address, option).close()

    def stop(self) -> None:
        if self.host is not None:
            self.host.systemctl("stop", hosts.NODE)

    async def start(self) -> None:
        """On a machine with the package, start the node and the services."""
        if self.host is not None:
            await starting.start_node(self.host, self.node.options.name)
            if exists(self.host.agent / CLIENT):
                self.host.start(hosts.AGENT)


def _delete_agent_profile(host: hosts.Host) -> None:
    """Stop the agent and delete its key and certificate, so that it enrolls through the node at its next start."""
    host.systemctl("stop", hosts.AGENT)
    folder = host.agent / CLIENT
    with contextlib.suppress(FileNotFoundError):
        shutil.rmtree(folder)
    folder.mkdir(mode=0o700)  # it tells `LocalNode.start` that this machine has an agent
    RealFiles().sync_directory(str(host.agent))


@contextlib.contextmanager
def open_local_node(directory: Path | None) -> Iterator[LocalNode]:
    """Yield the node in `directory`, or else the one that the package runs."""
    if directory is not None:
        yield LocalNode(load_configuration(directory.absolute() / bootstrap.CONFIGURATION_FILE), None)
        return
    host = hosts.this_host()
    with host.changing():
        host.check_not_trial()
        if host.container and not exists(host.config):
            raise FailedPrecondition("this container has no node", advice="run this in one that still has its volume")
        yield LocalNode(load_configuration(host.config), host)
