"""This node's certificate files, and the TLS contexts made of them.

The certificate is checked before the first connection. So an expired certificate, or one of another node, is an error
at the start of this node, and not a puzzling line in the logs of its peers.
"""

import os
import ssl
import stat
from collections.abc import Collection
from dataclasses import dataclass, field
from pathlib import Path

from cluster.node.certificates.checks import NEW_ONES, UNREADABLE, check_own
from cluster.node.certificates.key_file import open_key, password_of
from cluster.node.certificates.x509 import identity_of, node_identity
from cluster.node.errors import CertificateError
from datastore.keys import KeyEncryptionKey
from watchword.pem_files import pem_file, pem_of
from watchword.text_files import UnusableFile


@dataclass(frozen=True, slots=True)
class TlsFiles:
    """The PEM contents of the root certificate, the node's chain and its private key (decrypted).

    `kek_id`: the key-encryption key that the key file needs; empty if the file is in plain text.
    """

    root_pem: bytes
    chain_pem: bytes
    key_pem: bytes = field(repr=False)
    kek_id: str = field(default="", compare=False)


def load_tls_files(
    ca_file: Path, certificate_file: Path, key_file: Path, keks: Collection[KeyEncryptionKey] = ()
) -> TlsFiles:
    """Read the three files; `keks` decrypt the private key.

    Raises:
        CertificateError: a file is missing, the private key can't be decrypted, or other users may read it.
    """
    contents = []
    for path in (ca_file, certificate_file, key_file):
        try:
            if path.exists() and not path.is_file():  # reading a pipe might never end
                raise CertificateError(f"{path}: is not a regular file; replace it with the PEM file")
            contents.append(pem_of(path.read_bytes()))
        except OSError as error:
            raise CertificateError(
                f"{path}: can't be read ({error.strerror}); install this node's file or, {NEW_ONES}"
            ) from error
        except UnusableFile as error:
            raise CertificateError(f"{path}: {error}; {error.advice}") from error
    mode = stat.S_IMODE(os.stat(key_file).st_mode)
    if mode & 0o077:
        raise CertificateError(
            f"{key_file}: mode {mode:04o} lets other users read the private key; run chmod 600 on it"
        )
    root_pem, chain_pem, key = contents
    return TlsFiles(root_pem, chain_pem, *open_key(key_file, key, keks))


def check_tls_files(files: TlsFiles, cluster_id: str, member_id: str, now_ms: int, path: Path) -> None:
    """Check that the certificate is this member's and valid now; `path` is its file, for the error.

    Raises:
        CertificateError: it isn't.
    """
    check_own(files.chain_pem, files.key_pem, node_identity(cluster_id, member_id), now_ms, str(path))


def peer_contexts(
    ca_file: Path, certificate_file: Path, key_file: Path, keks: Collection[KeyEncryptionKey] = ()
) -> tuple[ssl.SSLContext, ssl.SSLContext]:
    """Contexts to accept and to dial peers: TLS 1.3, with certificates on both sides. `keks` decrypt the private key.

    Host names are not checked: the member id in a peer's certificate identifies it at any address.

    Raises:
        CertificateError: OpenSSL refuses the files.
    """
    try:
        kek_id = open_key(key_file, pem_of(key_file.read_bytes()), keks).kek_id
    except OSError as error:
        raise CertificateError(f"{key_file}: can't be read ({error.strerror})") from error
    except UnusableFile as error:
        raise CertificateError(f"{key_file}: {error}; {error.advice}") from error
    password = next((password_of(kek) for kek in keks if kek.id == kek_id), None)
    contexts = []
    for protocol in (ssl.PROTOCOL_TLS_SERVER, ssl.PROTOCOL_TLS_CLIENT):
        context = ssl.SSLContext(protocol)
        context.minimum_version = ssl.TLSVersion.TLSv1_3
        context.check_hostname = False
        context.verify_mode = ssl.CERT_REQUIRED
        if protocol == ssl.PROTOCOL_TLS_SERVER:
            context.num_tickets = 0  # no session is resumed: each connection shows its certificate
        try:
            with pem_file(ca_file) as ca, pem_file(certificate_file) as certificate, pem_file(key_file) as key:
                context.load_verify_locations(ca)
                context.load_cert_chain(certificate, key, password)
        except (ssl.SSLError, OSError, UnusableFile) as error:
            raise CertificateError(
                f"{certificate_file}: does not match {key_file} or {ca_file}; install this node's files or, {NEW_ONES}"
            ) from error
        contexts.append(context)
    return contexts[0], contexts[1]


def node_of_certificate(certificate: bytes) -> tuple[str, str] | None:
    """The cluster id and member id in a node's certificate (DER); None for any other certificate."""
    try:
        identity = identity_of(certificate)
    except UNREADABLE:
        return None
    if identity is None or identity.kind != "node":
        return None
    return identity.cluster_id, identity.name
