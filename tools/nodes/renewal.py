"""`watchword node renew`: renews the certificate of a stopped node, which can't start after it has expired.

The node's data holds the cluster's issuing key, so this needs no other node, and works when all certificates expired.
"""

import os
from pathlib import Path

from agent.machine import service
from agent.machine.ownership import hand_over, hand_over_on_exit
from cluster.node import bootstrap
from cluster.node.certificates.checks import NEW_ONES, UNREADABLE, check_issuer_is_valid, leads_to
from cluster.node.certificates.tls_files import TlsFiles, check_tls_files, load_tls_files
from cluster.node.certificates.x509 import Credential, renew_node, to_datetime, validity
from cluster.node.clock import system_wall_ms
from cluster.node.configuration.options import LoadedConfiguration, load_configuration
from cluster.node.directory import DirectoryLock
from cluster.node.errors import CertificateError, NodeError
from cluster.node.key_ring import load_keks
from cluster.node.storage.opened_node import OpenedNode, open_node
from cluster.state.clients import reads as client_reads
from datastore.errors import DatastoreError, StorageFailed
from datastore.files import RealFiles
from datastore.private_files import replace_file
from tools.nodes.errors import print_node_error
from tools.output import ExitCode, Output, command_line


def renew_command(directory: Path, output: Output) -> int:
    now_ms = system_wall_ms()
    try:
        configuration = load_configuration(directory / bootstrap.CONFIGURATION_FILE)
        with service.credentials(), hand_over_on_exit(configuration.directory):
            lock = DirectoryLock.take(configuration.directory)
            try:
                until_ms = _renew(configuration, now_ms)
            finally:
                lock.release()
    except (NodeError, DatastoreError) as error:
        return print_node_error(error, output)
    name = configuration.options.name
    config = str(configuration.path)
    start = service.start_command(configuration.kek) or command_line("serve", "--config", config)
    output.answer(
        {"name": name, "config": config, "until_ms": until_ms},
        f"The certificate of {name} is valid from {to_datetime(now_ms):%Y-%m-%d} to"
        f" {to_datetime(until_ms):%Y-%m-%d}. Start the node:",
        f"    {start}",
    )
    return ExitCode.OK


def _renew(configuration: LoadedConfiguration, now_ms: int) -> int:
    """Replace the certificate file, and return when the new certificate expires."""
    files = RealFiles()
    keep = configuration.options.snapshots.generations
    keks = load_keks(configuration, files)
    opened = open_node(files, configuration.directory, keks[0], os.urandom, keep, other_keks=keks[1:])
    try:
        tls = _renew_certificate(
            load_tls_files(*configuration.tls_files, keks), opened, now_ms, configuration.certificate_file
        )
    finally:
        opened.journal.close()
    try:
        replace_file(configuration.certificate_file, tls.chain_pem)
    except OSError as error:
        raise StorageFailed(str(configuration.certificate_file), "write", error) from error
    hand_over(configuration.certificate_file, configuration.directory)
    return validity(tls.chain_pem).until_ms


def _renew_certificate(tls: TlsFiles, opened: OpenedNode, now_ms: int, path: Path) -> TlsFiles:
    """The files with a new certificate that the node can start with. Raises CertificateError."""
    key = client_reads.issuing_key(opened.state)
    if not key.private_key:
        raise CertificateError(f"{path}: can't be renewed here, since this node has never received data; {NEW_ONES}")
    check_issuer_is_valid(key.certificate, now_ms)
    try:
        # Validate as of the old certificate's start date, so that only its expiry is ignored.
        check_tls_files(tls, opened.identity.cluster_id, opened.member_id, validity(tls.chain_pem).from_ms, path)
    except UNREADABLE as error:
        raise CertificateError(f"{path}: is not a certificate; {NEW_ONES}") from error
    new = renew_node(Credential(key.certificate, key.private_key), Credential(tls.chain_pem, tls.key_pem), now_ms)
    if not leads_to(new.chain_pem, tls.root_pem, now_ms):
        raise CertificateError(f"{path}: was issued by another certificate authority; renew it there")
    return TlsFiles(tls.root_pem, new.chain_pem, tls.key_pem)
