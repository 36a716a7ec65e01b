"""Recognizes what happened to a node's machine while it was off, and names the procedure that fixes it.

There are three cases: the machine was reverted to a snapshot, its IP address changed, or the node's certificate
expired. `serve`, `diagnose` and `status` all use these texts. No check here needs the key-encryption key.
"""

import contextlib
import errno
import socket
from ipaddress import ip_address
from pathlib import Path
from typing import Final

from cluster.node.certificates.checks import UNREADABLE
from cluster.node.certificates.x509 import hosts_of, to_datetime, validity
from cluster.node.configuration.options import LoadedConfiguration
from cluster.node.directory import OLDER_COPY
from cluster.node.errors import DataRefusedError
from cluster.state.core.names import Address, parse_address
from cluster.state.members.records import Member
from datastore.errors import DatastoreError
from datastore.files import Files, write_file
from watchword.lookups import lookups
from watchword.paths import exists

RUN_BOOK: Final = "docs/disaster-recovery.md"
SNAPSHOT_CASE: Final = f"{RUN_BOOK}#one-node-was-reverted-to-a-snapshot"
ADDRESS_CASE: Final = f"{RUN_BOOK}#one-nodes-ip-address-changed"
ALL_ADDRESSES_CASE: Final = f"{RUN_BOOK}#the-ip-addresses-of-all-nodes-changed"
EXPIRY_CASE: Final = f"{RUN_BOOK}#certificates-expired-while-the-nodes-were-off"
WILDCARDS: Final = frozenset({"0.0.0.0", "::"})  # noqa: S104  # only compared


def older_copy_error(directory: Path | str) -> DataRefusedError:
    return DataRefusedError(
        "this node's data is an older copy, as after reverting to a VM snapshot, and the other nodes refuse it; run:"
        f" watchword node recover --dir {directory} ({SNAPSHOT_CASE})"
    )


def mark_older_copy(files: Files, directory: Path) -> None:
    """Record that peers have refused this node's data.

    Peers forget it when they restart, and the node could then vote a second time in a term. The mark prevents that,
    and lets `diagnose` and `node recover` know. If it can't be written, the peers still refuse the node.
    """
    with contextlib.suppress(DatastoreError, OSError):
        write_file(files, directory / OLDER_COPY, b"The other nodes refused this data. Run watchword diagnose.\n")
        files.sync_directory(str(directory))


def advise_on_older_copy(configuration: LoadedConfiguration) -> str | None:
    """What to do if the node's directory is marked as an older copy; otherwise None."""
    is_marked = exists(configuration.directory / OLDER_COPY)
    return str(older_copy_error(configuration.path.absolute().parent)) if is_marked else None


def advise_on_expired_certificate(configuration: LoadedConfiguration, now_ms: int) -> str | None:
    """What to do if the node's certificate has expired; None if it has not, or can't be read."""
    try:
        until_ms = validity(configuration.certificate_file.read_bytes()).until_ms
    except (OSError, *UNREADABLE):
        return None
    if now_ms <= until_ms:
        return None
    return (
        f"{configuration.certificate_file}: expired {to_datetime(until_ms):%Y-%m-%d %H:%M} UTC, and a"
        " node renews it only while"
        f" it runs; if today is {to_datetime(now_ms):%Y-%m-%d}, run: watchword node renew --dir"
        f" {configuration.path.absolute().parent} ({EXPIRY_CASE})"
    )


def advise_on_changed_address(
    configuration: LoadedConfiguration, member: Member | None = None, *, is_alone: bool = False
) -> str | None:
    """Compare the configured addresses with the machine's, the cluster's record `member`, and the certificate.

    Returns what to do if they differ. That is no reason to refuse a start, since they also differ behind NAT. Resolves
    host names, so it may block.
    """
    advice = (
        f"restore the cluster with the new address ({ALL_ADDRESSES_CASE})"
        if is_alone
        else f"stop the node and run: watchword node recover --although-good --dir"
        f" {configuration.path.absolute().parent} ({ADDRESS_CASE}; if the other nodes have no quorum, see the next"
        " case there)"
    )
    for option, listening, recorded in (
        ("peer_address", configuration.peer, member.peer_address if member else None),
        ("client_address", configuration.client, member.client_address if member else None),
    ):
        if listening.host in WILDCARDS:
            continue
        if not _is_local(listening.host):
            return (
                f"{option} is {listening}, but this machine does not have that IP address; if it has changed, put the"
                f" new one into {configuration.path}, then {advice}"
            )
        if known := _find_other_address(listening, recorded, configuration.certificate_file):
            return f"{option} is {listening}, but {known}; unless the node is behind NAT, {advice}"
    return None


def _find_other_address(listening: Address, recorded: str | None, certificate_file: Path) -> str | None:
    if recorded:
        known = parse_address(recorded)
        if known.port != listening.port or not _is_same_host(known.host, listening.host):
            return f"the cluster knows this node as {recorded}"
    with contextlib.suppress(OSError, *UNREADABLE):  # the check of the certificate reports that
        hosts = hosts_of(certificate_file.read_bytes())
        if listening.host not in hosts and not any(_is_same_host(host, listening.host) for host in hosts):
            return f"the node's certificate is for {', '.join(hosts)}"
    return None


def _is_same_host(one: str, other: str) -> bool:
    return one.lower() == other.lower() or not _resolve(one).isdisjoint(_resolve(other))


def _resolve(host: str) -> set[str]:
    try:
        return {str(ip_address(each)) for each in lookups.resolve_blocking(host)}
    except OSError:
        return set()


def _is_local(host: str) -> bool:
    """False only for an IP address that this machine lacks. A host name is corrected in DNS, not in the cluster."""
    try:
        family, kind, _, _, address = socket.getaddrinfo(host, 0, 0, socket.SOCK_DGRAM, 0, socket.AI_NUMERICHOST)[0]
        with socket.socket(family, kind) as probe:
            probe.bind(address)
    except (OSError, UnicodeError) as error:
        return getattr(error, "errno", None) != errno.EADDRNOTAVAIL
    return True
