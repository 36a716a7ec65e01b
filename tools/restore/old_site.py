"""Looks for the old site before a restore starts a second one beside it.

Only a proof stops the restore: a node that shows this cluster's certificate, or a new file of this cluster in the
backup folder or off site. A fenced node does not listen for clients, so it gives no such proof. Silence proves nothing.

The source is watched from the moment before it is read, so the time of reading counts toward the wait.
"""

import asyncio
import os
import socket
import ssl
import tempfile
import threading
import time
from collections.abc import Callable, Iterable, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from functools import partial
from pathlib import Path
from typing import Any, Final

from agent.machine.host import Host
from agent.offsite.access import StoreFailed
from cluster.node.certificates.own_credentials import issue_node_credentials
from cluster.node.certificates.tls_files import node_of_certificate
from cluster.node.clock import system_wall_ms
from cluster.node.restore.archive_source import ARCHIVE
from cluster.services.site.stored_file import site_file
from cluster.state.clients.reads import issuing_key
from cluster.state.core.names import parse_address
from cluster.state.members import reads as member_reads
from datastore.backups.files import BackupFiles
from datastore.errors import DatastoreError, StorageFailed
from datastore.header import header_of
from tools.install import kit_offsite, kits
from tools.restore.offsite_fetcher import FetchResult, is_of_cluster
from tools.restore.preparation import PreparedRestore
from tools.restore.restore_keys import RestoreKeys
from tools.restore.site_folder import backup_folder_of, backups_table
from tools.times import moment
from watchword.errors import FailedPrecondition, WatchwordError
from watchword.internal_client import InternalClient
from watchword.problems import current_statuses
from watchword.profile import Profile, load_profile
from watchword.v1.cluster_pb2 import GetStatusResponse

OPTION: Final = "--although-running"
WATCH_S: Final = 6.0  # a busy cluster adds an archive file every two seconds
RECENT_S: Final = 300.0  # allows for the clock of the off-site storage
LISTING_S: Final = 60.0
STATUS_S: Final = 3.0
POLL_S: Final = 0.25


@dataclass(frozen=True, slots=True)
class OldSiteCheck:
    """Where no running site was found. `folder` is None if the backup folder could not be watched.

    `offsite` says what was seen in the off-site storage, or why nothing was.
    """

    addresses: tuple[str, ...]
    folder: Path | None
    offsite: str = ""

    def document(self) -> dict[str, Any]:
        return {"addresses": list(self.addresses), "folder": self.folder and str(self.folder), "offsite": self.offsite}

    def line(self) -> str:
        watched = "the backup folder could not be watched"
        if self.folder is not None:
            watched = f"the cluster added no file to {self.folder} within {WATCH_S:.0f} s"
        return (
            f"No node answered at {', '.join(self.addresses)}, and {watched}. {self.offsite}".rstrip()
            + " This does not prove that the old site has stopped: it may be cut off from this machine, or start again."
        )


@dataclass(frozen=True, slots=True)
class FolderListing:
    """The names in a folder, as of `listed_s` on the monotonic clock."""

    folder: Path
    names: frozenset[str]
    listed_s: float

    @classmethod
    def of(cls, folder: Path) -> FolderListing:
        """Raises DatastoreError."""
        names = frozenset(BackupFiles().list(str(folder)))
        return cls(folder, names, time.monotonic())


def list_source(source: Path | None) -> FolderListing | None:
    """Call this before the source is read. None unless it is a folder that can be listed in time."""
    listings = list[FolderListing]()

    def list_folder(folder: Path) -> None:
        with suppress(DatastoreError):
            listings.append(FolderListing.of(folder))

    if source is not None:
        _run_in_threads(STATUS_S, [partial(list_folder, source)], until=lambda: False)
    return next(iter(listings), None)


def check_stopped(
    keys: RestoreKeys, prepared: PreparedRestore, source: Path | None, before: FolderListing | None, host: Host
) -> OldSiteCheck:
    """Look for the old site, and return where it was not found. Raises FailedPrecondition if it runs.

    `before` is the result of `list_source`.
    """
    recovered = prepared.recovered
    ends = [end for end in prepared.later.ends if end.is_proven and end.is_of_site]
    folder = ends[-1].folder if ends else backup_folder_of(recovered.state)
    if source is not None and recovered.kind == ARCHIVE:
        folder = source
    cluster_id = recovered.identity.cluster_id
    roots = keys.roots or issuing_key(recovered.state).root_certificate
    with tempfile.TemporaryDirectory(dir=host.memory) as temporary:
        profile = None
        if keys.kit is not None:
            kits.unpack(keys.kit, Path(temporary, "kit"))
            profile = replace(load_profile(Path(temporary, "kit", "client.toml")), incarnation_file=None)
        addresses = tuple(sorted({*(profile.endpoints if profile else ()), *_list_former_addresses(prepared)}))
        answered = list[str]()
        watch = _FolderWatch(folder, cluster_id, before if before and before.folder == folder else None)
        attempts = (
            partial(_try_node, address, _make_tls_context(roots, profile), cluster_id, answered.append)
            for address in addresses
        )
        _run_in_threads(WATCH_S, [watch.run, *attempts], until=lambda: bool(answered or watch.added))
        if answered:
            has_quorum = asyncio.run(_has_quorum(replace(profile, endpoints=addresses))) if profile else None
            raise _still_running_error(f"its node at {answered[0]} answers", has_quorum=has_quorum)
    if watch.added:
        raise _still_running_error(f"it has just written {watch.added}", has_quorum=True)
    # In another namespace, neither the names nor the folder lead to the old site.
    looks_off_site = source is None or (host.container and "offsite" in backups_table(site_file(recovered.state)))
    offsite = _check_offsite(keys, host, prepared.fetched) if looks_off_site else ""
    return OldSiteCheck(addresses, folder if watch.is_listed else None, offsite)


def find_quorum(prepared: PreparedRestore) -> str | None:
    """Return the address of a former node that reports a quorum, if one does."""
    state = prepared.recovered.state
    tls = _make_tls_context(issuing_key(state).root_certificate, None)
    answered = list[str]()
    attempts = [
        partial(_try_node, address, tls, state.identity.cluster_id, answered.append)
        for address in _list_former_addresses(prepared)
    ]
    _run_in_threads(STATUS_S, attempts, until=lambda: False)
    if not answered:
        return None

    async def ask() -> str | None:
        unused = Path(os.devnull)
        profile = Profile(tuple(sorted(answered)), unused, unused, unused)
        with suppress(WatchwordError):
            credentials = issue_node_credentials(state, system_wall_ms())
            async with InternalClient(profile, credentials=credentials, timeout_s=STATUS_S) as client:
                statuses = current_statuses(await client.get_statuses())
            return next((address for address, status in statuses.items() if status.quorum), None)
        return None

    return asyncio.run(ask())


def _list_former_addresses(prepared: PreparedRestore) -> set[str]:
    """The client addresses of the nodes at the recovery point, and in the proven later data."""
    addresses = {member.client_address for member in member_reads.members(prepared.recovered.state).values()}
    return addresses | {address for end in prepared.later.ends if end.is_proven for address in end.addresses}


def _check_offsite(keys: RestoreKeys, host: Host, fetched: FetchResult | None) -> str:
    """Watch the off-site storage, and return a sentence on what was seen. It waits only if the last file is recent.

    Raises FailedPrecondition if a file of the cluster arrives.
    """
    if (reader := kit_offsite.reader_in(keys.kit)) is None:
        return "The off-site storage was not checked, because only a kit with an account can read it."
    url = reader.access.options.url
    wait_s = reader.access.options.interval_s + 2 * WATCH_S
    last_stored_s = list[int]()

    def find_last_stored_s() -> int:
        own_files = (stored for stored in store.versions() if is_of_cluster(stored, reader.cluster_id))
        return max((stored.stored_s for stored in own_files), default=0)

    def watch() -> None:
        with suppress(StoreFailed, OSError, WatchwordError):
            before_s = fetched.last_stored_s if fetched else find_last_stored_s()
            listed_s = fetched.listed_s if fetched else time.monotonic()
            is_recent = before_s > time.time() - RECENT_S
            if is_recent:
                time.sleep(max(0, listed_s + wait_s - time.monotonic()))
            after_s = find_last_stored_s() if is_recent or fetched else before_s
            last_stored_s.extend((before_s, after_s))

    with kit_offsite.store_of(reader, host) as store:
        _run_in_threads(wait_s + LISTING_S, [watch], until=lambda: False)
    if not last_stored_s:
        return f"{url} was not checked, because it could not be listed in time."
    before_s, after_s = last_stored_s
    if after_s > before_s:
        raise _still_running_error(f"it has just stored a copy in {url}", has_quorum=True)
    return f"No copy has arrived in {url} since {moment(1000 * before_s) or 'its creation'}; an idle site stores few."


def _still_running_error(proof: str, *, has_quorum: bool | None) -> FailedPrecondition:
    failover = {
        True: "",
        False: "to go on with its newer data, run `watchword failover` on that machine; ",
        None: "if it has no quorum, run `watchword failover` on that machine; ",
    }
    about_quorum = ", but has no quorum" if has_quorum is False else ""
    return FailedPrecondition(
        f"the old site is still running: {proof}{about_quorum}",
        reason="OLD_SITE_RUNS",
        advice=f"{failover[has_quorum]}to rehearse a recovery, add --trial; to replace the site, first run `watchword"
        f" leave --force` on each of its machines, or add {OPTION} if you can't stop them",
    )


def _run_in_threads(seconds: float, jobs: Iterable[Callable[[], None]], until: Callable[[], bool]) -> None:
    """Run the jobs for at most this time. Their threads may be left behind, since a resolver or mount can hang."""
    threads = [threading.Thread(target=job, daemon=True) for job in jobs]
    deadline = time.monotonic() + seconds
    for thread in threads:
        thread.start()
    while time.monotonic() < deadline and not until() and any(thread.is_alive() for thread in threads):
        time.sleep(POLL_S / 5)


def _make_tls_context(roots: bytes, profile: Profile | None) -> ssl.SSLContext:
    """Make a context that checks no host name, since a node's certificate proves enough under any."""
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    tls.check_hostname = False
    tls.set_alpn_protocols(["h2"])
    tls.load_verify_locations(cadata=roots.decode())
    if profile is not None:
        tls.load_cert_chain(profile.certificate_file, profile.key_file)
    return tls


def _try_node(address: str, tls: ssl.SSLContext, cluster_id: str, on_found: Callable[[str], None]) -> None:
    """Call `on_found` if a node of the cluster answers. It shows its certificate even if ours is unusable."""
    with (
        suppress(OSError, ValueError),
        socket.create_connection(parse_address(address), WATCH_S) as plain,
        tls.wrap_socket(plain) as secure,
    ):
        node = node_of_certificate(secure.getpeercert(binary_form=True) or b"")
        if node is not None and node[0] == cluster_id:
            on_found(address)


async def _has_quorum(profile: Profile) -> bool | None:
    """Ask whether the site has a quorum. Returns None if no node tells, as when the kit's certificate has expired."""
    answers: Sequence[object] = ()
    with suppress(WatchwordError):
        async with InternalClient(profile, timeout_s=STATUS_S) as client:
            answers = [*(await client.get_statuses()).values()]
    statuses = [each for each in answers if isinstance(each, GetStatusResponse)]
    return any(each.quorum for each in statuses) if statuses else None


class _FolderWatch:
    """Watches a folder until WATCH_S after its first listing. `added` becomes the path of a new file of the cluster."""

    def __init__(self, folder: Path | None, cluster_id: str, first_listing: FolderListing | None) -> None:
        self._folder = folder
        self._first_listing = first_listing
        self._cluster_id = cluster_id
        self.added = ""
        self.is_listed = False

    def run(self) -> None:
        if self._folder is None:
            return
        try:
            first = self._first_listing or FolderListing.of(self._folder)
            while True:
                latest = FolderListing.of(self._folder)
                new = (str(self._folder / name) for name in latest.names - first.names)
                self.added = next(filter(self._is_own, new), "")
                self.is_listed = True
                if self.added or latest.listed_s >= first.listed_s + WATCH_S:
                    return
                time.sleep(POLL_S)
        except DatastoreError:
            self.is_listed = False  # the report must not say that nobody writes there

    def _is_own(self, path: str) -> bool:
        """Raises StorageFailed if the file can't be read, so that it may be this cluster's."""
        try:
            return header_of(BackupFiles(), path).identity.cluster_id == self._cluster_id
        except StorageFailed:
            raise
        except DatastoreError:
            return False  # it has gone, or is no file of Watchword
