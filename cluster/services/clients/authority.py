"""The interface of the certificate authority. The node implements it; the services know nothing of X.509."""

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Protocol

from cluster.services import limits
from cluster.services.errors import CallError, ErrorKind, invalid
from cluster.state.clients.authority import holder_of, replacement
from cluster.state.clients.records import IssuedCertificate, IssuingKey, Step
from cluster.state.core.context import Reads


class UnusableRequest(Exception):
    """A certificate signing request that is refused. The message says what is wrong and quotes nothing of it."""


@dataclass(frozen=True, slots=True)
class Terms:
    """The contents of a client's certificate. Times are in milliseconds UTC."""

    identity: str  # a URI
    serial: bytes  # big-endian, positive
    issued_ms: int
    valid_until_ms: int


class Authority(Protocol):
    """A certificate authority that signs with the issuing key in the replicated state."""

    def requested_key(self, csr: bytes) -> bytes:
        """The public key (SubjectPublicKeyInfo, DER) of a request in PEM.

        Raises:
            UnusableRequest: the request is not signed with this key, or the key's type is not allowed.
        """
        ...

    def valid_until_ms(self, issuing: IssuingKey) -> int:
        """The time at which the authority's own certificate expires."""
        ...

    def sign_node(
        self,
        issuing: IssuingKey,
        public_key: bytes,
        identity: str,
        hosts: Sequence[str],
        now_ms: int,
        site_names: Sequence[str],
    ) -> bytes:
        """Issue a node's certificate for its own hosts and the site file's names. Returns it and the CA's, in PEM."""
        ...

    def issue_joiner(self, issuing: IssuingKey, identity: str, until_ms: int, now_ms: int) -> tuple[bytes, bytes]:
        """Issue the certificate chain and the private key for a join token, in PEM."""
        ...

    def sign_client(self, issuing: IssuingKey, public_key: bytes, terms: Terms) -> bytes:
        """Issue a client's certificate. Returns it and the CA's, in PEM."""
        ...

    def check_root(self, root: bytes) -> None:
        """Raises UnusableRequest unless this is one self-signed certificate in PEM."""
        ...

    def check_issuing(self, issuing: IssuingKey) -> None:
        """Raises UnusableRequest unless the key belongs to the certificate, and the root has signed that."""
        ...

    def record_of_certificate(self, chain: bytes, root: bytes) -> IssuedCertificate:
        """The record of a certificate that was signed elsewhere. Raises UnusableRequest if it has another root."""
        ...


def check_may_issue(state: Reads, identity: str = "") -> None:
    """Raises CallError if the authority is about to be retired, or `identity` has moved to the next one."""
    latest = replacement(state)
    if latest.is_under_way and max(latest.step, holder_of(state, identity.split("/", 3)[-1]).step) >= Step.SWITCH:
        raise CallError(ErrorKind.AUTHORITY_REPLACING)


def requested_key(authority: Authority, csr: bytes) -> bytes:
    """As `Authority.requested_key`, for the field `csr` of a request. Raises CallError (INVALID_ARGUMENT)."""
    if not 0 < len(csr) <= limits.CSR_BYTES_MAX:
        raise invalid("csr", f"must be 1 to {limits.CSR_BYTES_MAX:,} bytes")
    try:
        return authority.requested_key(csr)
    except UnusableRequest as unusable:
        raise invalid("csr", str(unusable)) from None
