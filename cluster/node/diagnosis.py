"""Checks a node's environment without starting it: configuration, permissions, keys, certificates, disk and ports.

Nothing is changed, and the temporary file that measures the disk is removed. Each check gives one line. Checks that
depend on a failed one are skipped.
"""

import contextlib
import os
import shutil
import stat
import time
from collections.abc import Callable, Iterable, Iterator, Mapping
from concurrent.futures import wait
from dataclasses import dataclass
from enum import StrEnum
from itertools import takewhile
from pathlib import Path
from typing import Final

import msgspec

from cluster.node.backup.newest_verified import find_newest_verified
from cluster.node.certificates.checks import UNREADABLE, check_own, leads_to
from cluster.node.certificates.listening_sockets import explain_loopback, listen
from cluster.node.certificates.renewal import DAYS_LOW
from cluster.node.certificates.tls_files import TlsFiles, load_tls_files, peer_contexts
from cluster.node.certificates.x509 import days_left, identity_of
from cluster.node.configuration.options import LoadedConfiguration, load_configuration
from cluster.node.directory import DATA_FILE, check_writable, holder_of, journal_directory
from cluster.node.errors import AddressError, CertificateError, NodeError
from cluster.node.histories.fence_files import fence_advice
from cluster.node.key_ring import load_keks
from cluster.node.recovery_advice import advise_on_changed_address, advise_on_expired_certificate, advise_on_older_copy
from cluster.node.storage.last_known_good import (
    advise_on_interrupted_recovery,
    describe_good_copies,
    examine,
    recovery_options,
)
from cluster.state.core.names import Address
from cluster.state.members.records import MEMBERS, Member
from datastore.datafile import DataFileReader, read_data_file
from datastore.errors import DatastoreError, JournalLost, NotFound
from datastore.files import Files
from datastore.keys import KeyEncryptionKey, KeyRing, new_data_key
from watchword.lookups import DNS_ADVICE, NO_ANSWER, host_of, is_address, lookups

FREE_BYTES_FAIL: Final = 128 << 20
FREE_BYTES_WARN: Final = 2 << 30
SYNCS: Final = 64
SYNCS_S_MAX: Final = 5.0
SYNC_BYTES: Final = 512
SYNC_P50_MS_WARN: Final = 20.0
SYNC_P99_MS_WARN: Final = 250.0
CLOCK_MS_WARN: Final = 500
CLOCK_MS_FAIL: Final = 2_000  # beyond this offset, a leader accepts no new entries
DNS_S_WARN: Final = 0.9  # a silent name server costs at least a second
DNS_S_MAX: Final = 6.0
SCRATCH: Final = ".sync-time"


class Verdict(StrEnum):
    OK = "ok"
    WARN = "warn"
    FAIL = "fail"


@dataclass(frozen=True, slots=True)
class Check:
    """One line of the diagnosis. `text` says what was found and, with WARN and FAIL, what to do."""

    name: str
    verdict: Verdict
    text: str


def exit_code(checks: list[Check]) -> int:
    """Return 0 if all checks passed, 1 if one has a warning, and 2 if the node would not start, or not serve."""
    verdicts = {check.verdict for check in checks}
    if Verdict.FAIL in verdicts:
        return 2
    return 1 if Verdict.WARN in verdicts else 0


def check_files(
    path: Path, files: Files, now_ms: int, environment: Mapping[str, str]
) -> tuple[LoadedConfiguration | None, list[Check]]:
    """Check configuration, permissions, keys and certificates. Returns the configuration too, if it is valid."""
    try:
        configuration = load_configuration(path)
    except NodeError as error:
        return None, [Check("configuration", Verdict.FAIL, str(error))]
    lookups.load(configuration.directory)
    reader, key_checks = _check_keys(configuration, files, environment)
    key_checks += _check_copies(configuration, files, environment, now_ms)
    cluster_id = reader.identity.cluster_id if reader else None
    checks = [
        Check("configuration", Verdict.OK, f"{configuration.options.name}, {configuration.directory}"),
        _check_permissions(configuration, files),
        *key_checks,
        *_check_certificates(
            configuration, cluster_id, now_ms, _load_keks_if_readable(configuration, files, environment)
        ),
        *_check_addresses(configuration, files, _load_keks_if_readable(configuration, files, environment)),
    ]
    return configuration, checks


def check_machine(configuration: LoadedConfiguration, clock: Callable[[], float] = time.perf_counter) -> list[Check]:
    """Check the disk and the ports of this machine."""
    running = holder_of(configuration.directory) is not None
    ports = [check_port(option, address, running=running) for option, address in configuration.ports.items()]
    return [*check_disk(configuration.directory, clock), *ports]


def check_dns(configuration: LoadedConfiguration, endpoints: Iterable[str]) -> Iterator[Check]:
    """Look up the names of this node, of the nodes that it remembers, and of `endpoints`, if there are any."""
    hosts = {configuration.client.host, configuration.peer.host, *map(host_of, endpoints), *lookups.names()}
    names = sorted(each for each in hosts if not is_address(each))
    running = {lookups.begin(each): each for each in names}
    slow = [running[each] for each in wait(running, DNS_S_WARN).not_done]
    silent = [f"{NO_ANSWER} {running[each]}" for each in wait(running, DNS_S_MAX).not_done]
    if failures := [*filter(None, map(lookups.failure, names)), *silent]:
        yield Check("dns", Verdict.WARN, f"{min(failures)}: {DNS_ADVICE}")
    elif slow:
        what = f"DNS answers slowly for {min(slow)}: check whether the first name server in /etc/resolv.conf is down"
        yield Check("dns", Verdict.WARN, what)
    elif names:
        yield Check("dns", Verdict.OK, f"DNS answers for {', '.join(names)}")


def _check_permissions(configuration: LoadedConfiguration, files: Files) -> Check:
    name = "permissions"
    directory = configuration.directory
    try:
        files.check_directory(str(directory))
        owner = directory.stat().st_uid
    except (DatastoreError, OSError) as error:
        return Check(name, Verdict.FAIL, str(error))
    if owner != os.geteuid():
        what = f"{directory} belongs to user {owner}, and this is user {os.geteuid()}; run this as the node's user"
        return Check(name, Verdict.WARN, what)
    try:
        check_writable(directory)
    except NodeError as error:
        return Check(name, Verdict.FAIL, str(error))
    mode = stat.S_IMODE(configuration.path.stat().st_mode)
    if mode & 0o022:
        return Check(
            name,
            Verdict.WARN,
            f"{configuration.path}: mode {mode:04o} lets other users change it; run chmod go-w on it",
        )
    return Check(name, Verdict.OK, f"{directory}: only its owner has access")


def _check_keys(
    configuration: LoadedConfiguration, files: Files, environment: Mapping[str, str]
) -> tuple[DataFileReader | None, list[Check]]:
    """Check the key-encryption keys, and that one of them opens the data file."""
    try:
        kek, *others = load_keks(configuration, files, environment)
    except DatastoreError as error:
        return None, [Check("key", Verdict.FAIL, str(error))]
    source = Path(configuration.kek.removeprefix("file:"))
    is_file = configuration.kek.startswith("file:")
    is_beside_data = is_file and source.resolve().is_relative_to(configuration.directory.resolve())
    further = f"; {others[0].id} from {configuration.next_kek}" if others else ""
    key = Check("key", Verdict.OK, f"key-encryption key {kek.id} from {configuration.kek}{further}")
    if is_beside_data:
        what = f"{source} is in the data directory, so a copy of the data includes its key; keep the key elsewhere"
        key = Check("key", Verdict.WARN, what)
    path = str(configuration.directory / DATA_FILE)
    keys = KeyRing(kek, new_data_key(os.urandom), held=tuple(others))
    try:
        with read_data_file(files, path, keys, None) as reader:
            at = f"opens with this key; it goes up to entry {reader.position.index}"
            return reader, [key, Check("data file", Verdict.OK, f"{path} {at}"), *_check_journal(configuration, files)]
    except DatastoreError as error:
        return None, [key, Check("data file", Verdict.FAIL, str(error)), *_check_journal(configuration, files)]


def _check_copies(
    configuration: LoadedConfiguration, files: Files, environment: Mapping[str, str], now_ms: int
) -> list[Check]:
    """Read all data of a stopped node. If it is damaged, list the good copies and the recovery options."""
    unfinished_recovery = advise_on_interrupted_recovery(configuration.directory, configuration.path)
    if not unfinished_recovery and (advice := advise_on_older_copy(configuration)) is not None:
        return [Check("older copy", Verdict.FAIL, advice)]
    try:
        if not unfinished_recovery and (advice := fence_advice(configuration.directory)) is not None:
            return [Check("fence", Verdict.FAIL, advice)]
    except NodeError as error:
        return [Check("fence", Verdict.FAIL, str(error))]
    if holder_of(configuration.directory) is not None:
        return []  # a running node checks its files itself, and changes them meanwhile
    try:
        kek, *others = load_keks(configuration, files, environment)
        keys = KeyRing(kek, new_data_key(os.urandom), held=tuple(others))
        examined = examine(files, configuration.directory, keys)
    except DatastoreError:
        return []  # an earlier check has reported it
    good = ", ".join(f"{copy.path} (entry {copy.index})" for copy in examined.copies)
    if examined.is_good and not unfinished_recovery:
        return [Check("last known good", Verdict.OK, f"{good}; the journal continues from there")]
    backup = find_newest_verified(configuration, keys)
    options = unfinished_recovery or recovery_options(
        examined, configuration.path, now_ms, is_service=configuration.is_service, backup=backup
    )
    damage = [Check("damage", Verdict.FAIL, each) for each in examined.problems]
    return [
        *damage,
        Check("last known good", Verdict.WARN, describe_good_copies(good, backup)),
        *(Check("way back", Verdict.WARN, option) for option in options),
    ]


def _check_journal(configuration: LoadedConfiguration, files: Files) -> Iterator[Check]:
    """Check that there is a journal, without reading it: a running node may be writing it."""
    name = "journal"
    directory = journal_directory(configuration.directory)
    try:
        files.check_directory(directory)
        if not any(entry.endswith(".journal") for entry in files.list(directory)):
            raise JournalLost(directory)
        yield Check(name, Verdict.OK, f"{directory} exists")
    except NotFound:
        yield Check(name, Verdict.FAIL, str(JournalLost(directory)))
    except DatastoreError as error:
        yield Check(name, Verdict.FAIL, str(error))


def _load_keks_if_readable(
    configuration: LoadedConfiguration, files: Files, environment: Mapping[str, str] | None
) -> tuple[KeyEncryptionKey, ...]:
    try:
        return load_keks(configuration, files, environment)
    except DatastoreError:
        return ()  # an earlier check has reported it


def _check_certificates(
    configuration: LoadedConfiguration, cluster_id: str | None, now_ms: int, keks: tuple[KeyEncryptionKey, ...]
) -> Iterator[Check]:
    if not keks:
        return  # the node's private key is encrypted with them
    name = "certificate"
    path = configuration.certificate_file
    if (advice := advise_on_expired_certificate(configuration, now_ms)) is not None:
        yield Check(name, Verdict.FAIL, advice)
        return
    try:
        tls = load_tls_files(*configuration.tls_files, keks)
        _check_chain(configuration, tls, cluster_id, now_ms)
        peer_contexts(*configuration.tls_files, keks)
    except CertificateError as error:
        yield Check(name, Verdict.FAIL, str(error))
        return
    days = days_left(tls.chain_pem, now_ms)
    verdict = Verdict.OK
    what = f"{path} expires in {days} days"
    if days < DAYS_LOW:
        verdict = Verdict.WARN
        what = f"{what}; a running node renews it: start the node, or look for certificate_not_renewed in its log"
    yield Check(name, verdict, what)


def _check_chain(configuration: LoadedConfiguration, tls: TlsFiles, cluster_id: str | None, now_ms: int) -> None:
    """Check the certificate, except for the member id, which only the start reads from the journal.

    Raises:
        CertificateError: says what is wrong and what to do.
    """
    path = configuration.certificate_file
    try:
        identity = identity_of(tls.chain_pem)
    except ValueError as error:
        raise CertificateError(f"{path}: is not a certificate; install this node's certificate") from error
    if identity is None or identity.kind != "node":
        raise CertificateError(f"{path}: is not a node's certificate; install this node's certificate")
    if cluster_id is not None and identity.cluster_id != cluster_id:
        raise CertificateError(
            f"{path}: belongs to another cluster than the data file; install this node's certificate"
        )
    check_own(tls.chain_pem, tls.key_pem, identity, now_ms, str(path))
    if not leads_to(tls.chain_pem, tls.root_pem, now_ms):
        raise CertificateError(
            f"{path}: does not chain to a root CA in {configuration.ca_file}; add the issuing root CA to that file"
        )


def _check_addresses(
    configuration: LoadedConfiguration, files: Files, keks: tuple[KeyEncryptionKey, ...]
) -> Iterator[Check]:
    """Report configured addresses that differ from those in the cluster's membership or in the certificate."""
    member = None
    is_alone = False
    # Other checks report files that can't be read.
    with contextlib.suppress(DatastoreError, OSError, msgspec.DecodeError, *UNREADABLE):
        identity = identity_of(configuration.certificate_file.read_bytes())
        if identity is not None and keks:
            keys = KeyRing(keks[0], new_data_key(os.urandom), held=keks[1:])
            member = _read_members(files, configuration.directory, keys).get(identity.name)
            if advise_on_changed_address(configuration, member) and not holder_of(configuration.directory):
                is_alone = examine(files, configuration.directory, keys).is_alone
    if (advice := advise_on_changed_address(configuration, member, is_alone=is_alone)) is not None:
        yield Check("address", Verdict.WARN, advice)


def _read_members(files: Files, directory: Path, keys: KeyRing) -> dict[str, Member]:
    """The members in the data file, by id. Records are sorted by table, so users and tokens are not read."""
    with read_data_file(files, str(directory / DATA_FILE), keys, None) as reader:
        records = takewhile(lambda record: record[0] <= MEMBERS.name, reader.records())
        return {key.decode(): MEMBERS.decode(packed) for table, key, packed in records if table == MEMBERS.name}


def check_disk(directory: Path, clock: Callable[[], float]) -> Iterator[Check]:
    """Check the free space, and measure how long a small write takes to reach the disk."""
    try:
        free = shutil.disk_usage(directory).free
        times_ms = sorted(1000 * seconds for seconds in measure_syncs(directory, clock))
    except OSError as error:
        yield Check(
            "disk", Verdict.FAIL, f"{directory}: can't be written ({error.strerror}); repair the disk or free up space"
        )
        return
    space = f"{free / (1 << 30):.1f} GiB free"
    if free < FREE_BYTES_WARN:
        verdict = Verdict.FAIL if free < FREE_BYTES_FAIL else Verdict.WARN
        yield Check("disk", verdict, f"{space}: free up space, because a node stops when the disk is full")
    else:
        yield Check("disk", Verdict.OK, space)
    p50 = times_ms[len(times_ms) // 2]
    p99 = times_ms[min(len(times_ms) - 1, len(times_ms) * 99 // 100)]
    measured = f"fdatasync p50 {p50:.1f} ms, p99 {p99:.1f} ms"
    if p50 > SYNC_P50_MS_WARN or p99 > SYNC_P99_MS_WARN:
        yield Check("sync", Verdict.WARN, f"{measured}: every sign-in waits for it; use a faster disk")
    else:
        yield Check("sync", Verdict.OK, measured)


def measure_syncs(directory: Path, clock: Callable[[], float]) -> list[float]:
    """The seconds that each of SYNCS small writes takes; fewer writes if they take longer than SYNCS_S_MAX in all."""
    path = directory / f"{SCRATCH}-{os.getpid()}"
    descriptor = os.open(path, os.O_WRONLY | os.O_CREAT | os.O_EXCL | os.O_CLOEXEC, 0o600)
    try:
        times: list[float] = []
        while len(times) < SYNCS and sum(times) < SYNCS_S_MAX:
            before = clock()
            os.write(descriptor, bytes(SYNC_BYTES))
            os.fdatasync(descriptor)
            times.append(clock() - before)
        return times
    finally:
        os.close(descriptor)
        path.unlink()


def check_port(option: str, address: Address, *, running: bool) -> Check:
    if (why := explain_loopback(address)) is not None:
        return Check(option, Verdict.WARN, why)
    try:
        listen(address, option).close()
        return Check(option, Verdict.OK, f"{address} is free")
    except AddressError as error:
        why = str(error)
    if running:
        return Check(option, Verdict.OK, f"{address} is in use by the running node")
    return Check(option, Verdict.FAIL, why)


def check_clock(offsets_ms: Mapping[str, int]) -> Check:
    """Check this machine's clock. `offsets_ms`: by endpoint, how far it is ahead of that node's clock."""
    if not offsets_ms:
        what = "not compared: no node answered. Specify a cluster with --profile, or check NTP (chronyc tracking)"
        return Check("clock", Verdict.WARN, what)
    worst = max(offsets_ms.values(), key=abs)
    what = f"at most {worst:+d} ms from the nodes that answered ({len(offsets_ms)})"
    if abs(worst) < CLOCK_MS_WARN:
        return Check("clock", Verdict.OK, what)
    verdict = Verdict.FAIL if abs(worst) >= CLOCK_MS_FAIL else Verdict.WARN
    return Check("clock", verdict, f"{what}: correct the clock that is wrong (chrony) before the node starts")
