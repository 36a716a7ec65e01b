"""The identity of a caller: the one `watchword://` URI among the subject alternative names of its certificate.

TLS has verified the certificate by then. The caller's roles are not in the certificate, but in the replicated state.
"""

from collections.abc import Iterable, Mapping
from functools import lru_cache
from typing import Final

from cluster.services.errors import CallError, ErrorKind
from cluster.state.core.names import CertificateIdentity, parse_identity

SCHEME: Final = b"watchword://"


def certificate_identity(auth_context: Mapping[str, Iterable[bytes]], cluster_id: str) -> CertificateIdentity:
    """The identity in a gRPC authentication context.

    Raises:
        CallError: UNAUTHENTICATED if there is none, more than one, or one of another cluster.
    """
    uris = [uri for uri in auth_context.get("peer_uri", ()) if uri.startswith(SCHEME)]
    if len(uris) != 1:
        raise CallError(ErrorKind.NO_IDENTITY, "must name exactly one watchword:// identity")
    return _identity_in(uris[0], cluster_id)


@lru_cache(maxsize=1_024)
def _identity_in(uri: bytes, cluster_id: str) -> CertificateIdentity:
    identity = parse_identity(uri.decode("ascii", errors="replace"))
    if identity is None:
        raise CallError(ErrorKind.NO_IDENTITY, "names a malformed identity")
    if identity.cluster_id != cluster_id:
        raise CallError(ErrorKind.NO_IDENTITY, "belongs to another cluster")
    return identity
