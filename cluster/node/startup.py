"""Opens and checks a node's files before anything runs. Each check fails with its own error before the next begins."""

import os
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass
from functools import partial
from pathlib import Path

from cluster.node.backup.newest_verified import find_newest_verified
from cluster.node.certificates.tls_files import TlsFiles, check_tls_files, load_tls_files
from cluster.node.certificates.x509 import validity
from cluster.node.clock import AHEAD_MAX_MS, NodeClock, check_lone_start
from cluster.node.configuration.options import LoadedConfiguration
from cluster.node.container import how_to_end_rehearsal
from cluster.node.directory import EVENTS, DirectoryLock, check_writable
from cluster.node.errors import CertificateError, ConfigurationError, DataRefusedError, NewerDataError
from cluster.node.events.trail import remove_beyond_limit
from cluster.node.key_ring import load_keks
from cluster.node.progress import ProgressFile
from cluster.node.recovery_advice import advise_on_expired_certificate, advise_on_older_copy
from cluster.node.repair_at_start import open_with_repair
from cluster.node.storage.last_known_good import explain_damage
from cluster.node.storage.opened_node import OpenedNode, last_stamp_ms, open_node
from cluster.raft.log import read_membership
from cluster.raft.membership import Configuration
from cluster.state.apply import State
from cluster.state.core.names import is_loopback
from cluster.state.members.trials import trial_of
from datastore.errors import Damaged, DatastoreError, ForeignFile, NotFound
from datastore.files import RealFiles
from datastore.keys import KeyRing, new_data_key
from watchword.lookups import lookups


@dataclass(frozen=True, slots=True)
class PreparedNode:
    """The opened and checked files of a node that does not run yet."""

    configuration: LoadedConfiguration
    lock: DirectoryLock
    opened: OpenedNode
    tls: TlsFiles
    clock: NodeClock
    repaired_from: Path | None = None  # the copy that has replaced a damaged data file
    is_temporary: bool = False  # it never starts again, like the node of a drill


def prepare(
    configuration: LoadedConfiguration,
    *,
    accept_clock: bool,
    repair: bool = False,
    wait: Callable[[OpenedNode, TlsFiles], None] = lambda _opened, _tls: None,
) -> PreparedNode:
    """Open and verify a node's files. With `repair`, a damaged data file is replaced if nothing is lost by that.

    `wait` is called before the checks that depend on the clock.

    Raises:
        NodeError, DatastoreError: says in one line what is wrong and what to do. The node's data is unchanged.
    """
    files = RealFiles()
    clock = NodeClock()
    files.check_directory(str(configuration.directory))
    lock = DirectoryLock.take(configuration.directory, partial(_limit_trail, files, configuration))
    check_writable(configuration.directory)
    lookups.load(configuration.directory)
    if (advice := advise_on_older_copy(configuration)) is not None:
        raise DataRefusedError(advice)
    kek, *others = load_keks(configuration, files)
    keep = configuration.options.snapshots.generations
    keys = KeyRing(kek, new_data_key(os.urandom), held=tuple(others))
    repaired_from = None
    directory = configuration.directory
    progress = ProgressFile(configuration.directory)
    open_files = partial(
        open_node, files, directory, kek, os.urandom, keep, other_keks=tuple(others), on_progress=progress.report
    )
    try:
        if repair:
            opened, repaired_from = open_with_repair(open_files, files, configuration.directory, keys, clock.wall_ms())
        else:
            opened = open_files()
    except NewerDataError:
        raise
    except (Damaged, NotFound, ForeignFile, DataRefusedError) as error:
        find_backup = partial(find_newest_verified, configuration, keys)
        is_service = configuration.is_service
        error.args = (
            explain_damage(error, files, directory, keys, configuration.path, find_backup, is_service=is_service),
        )
        raise
    finally:
        progress.end()
    check_trial(opened.state, configuration)
    tls = load_tls_files(*configuration.tls_files, (kek, *others))
    wait(opened, tls)
    clock.accept()  # a correction before the start is no jump
    if (advice := advise_on_expired_certificate(configuration, clock.wall_ms())) is not None:
        raise CertificateError(advice)
    check_tls_files(tls, opened.identity.cluster_id, opened.member_id, clock.wall_ms(), configuration.certificate_file)
    if _is_alone(opened):
        # With `watchword node renew`, an operator has confirmed the date on which the certificate begins.
        is_confirmed = clock.wall_ms() - validity(tls.chain_pem).from_ms <= AHEAD_MAX_MS
        check_lone_start(last_stamp_ms(opened), clock.wall_ms(), accepted=accept_clock or is_confirmed)
    return PreparedNode(configuration, lock, opened, tls, clock, repaired_from)


def _limit_trail(files: RealFiles, configuration: LoadedConfiguration) -> None:
    """Apply `keep_files` before anything is written, since the disk may be full."""
    with suppress(DatastoreError):  # the trail is new, or opening it reports the error
        remove_beyond_limit(files, str(configuration.directory / EVENTS), configuration.options.events.keep_files)


def _is_alone(opened: OpenedNode) -> bool:
    """Whether there are no peers to compare the clock with. Those of a young cluster are only in the journal."""
    if len(opened.members) != 1:
        return False
    first = Configuration(tuple(opened.members), ())
    return not read_membership(opened.journal, opened.member_id, opened.state.position.index, first).others


def check_trial(state: State, configuration: LoadedConfiguration) -> None:
    """Refuse a rehearsal's node that listens beyond loopback.

    A client that reached a rehearsal would learn its incarnation, and then refuse the live site.
    """
    if trial_of(state) is None:
        return
    if not all(is_loopback(each.host) for each in configuration.ports.values()):
        raise ConfigurationError(
            f"{configuration.path}: a rehearsal's node listens only on loopback; correct its addresses and `listen`, or"
            f" {how_to_end_rehearsal()}"
        )
