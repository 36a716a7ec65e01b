"""Checks of certificates: this node's own, at the start and when its files change, and a restored authority."""

from contextlib import suppress
from typing import Final

from cryptography import x509
from cryptography.exceptions import InvalidSignature, UnsupportedAlgorithm
from cryptography.hazmat.primitives.hashes import SHA256
from cryptography.x509.verification import PolicyBuilder, Store, VerificationError

from cluster.node.certificates.x509 import identity_of, parse_certificate, private_key, to_datetime, validity
from cluster.node.errors import CertificateError
from cluster.state.core.names import CertificateIdentity

# Errors on reading parts of a foreign certificate: cryptography parses most of them only when they are used.
UNREADABLE: Final = (
    ValueError,
    TypeError,
    UnsupportedAlgorithm,
    x509.InvalidVersion,
    x509.ExtensionNotFound,
    x509.DuplicateExtension,
    x509.UnsupportedGeneralNameType,
)

RENEW_IF_RIGHT: Final = "if the clock is right, stop the node and run `watchword node renew --dir NODE_DIR`"
NEW_ONES: Final = "if other nodes are running, get new ones with `watchword node recover --although-good`"


def check_own(chain_pem: bytes, key_pem: bytes, expected: CertificateIdentity, now_ms: int, path: str) -> None:
    """Check that this is the certificate of `expected`, that the key belongs to it, and that it is valid now.

    Raises:
        CertificateError: says what is wrong with `path`, and what to do.
    """
    try:
        certificate = parse_certificate(chain_pem)
        key = private_key(key_pem)
        identity = identity_of(chain_pem)
        fits = certificate.public_key() == key.public_key()
        ends = certificate.not_valid_after_utc
    except UNREADABLE as error:
        raise CertificateError(
            f"{path}: is not a Watchword certificate and key; install this node's files or, {NEW_ONES}"
        ) from error
    if not fits:
        raise CertificateError(f"{path}: does not match the private key; install a matching certificate and key")
    if identity != expected:
        raise CertificateError(
            f"{path}: identifies {identity.uri if identity else 'no node or client'}, but this node is {expected.uri};"
            " install the certificate that was issued to this node"
        )
    if to_datetime(now_ms) > ends:
        raise CertificateError(
            f"{path}: expired {ends:%Y-%m-%d %H:%M} UTC, and a node renews it only while it runs;"
            " install a valid one, or stop the node and run `watchword node renew --dir NODE_DIR`"
        )
    if problem := describe_if_not_yet_valid(chain_pem, now_ms, path):
        raise CertificateError(problem)


def describe_if_not_yet_valid(chain_pem: bytes, now_ms: int, path: str) -> str | None:
    """What to tell the operator about a certificate from the future; None for any other."""
    begins = parse_certificate(chain_pem).not_valid_before_utc
    if to_datetime(now_ms) >= begins:
        return None
    return f"{path}: is not valid before {begins:%Y-%m-%d %H:%M} UTC; check this machine's clock; {RENEW_IF_RIGHT}"


def leads_to(chain_pem: bytes, roots_pem: bytes, now_ms: int) -> bool:
    """Whether the chain is a valid client certificate chain under these roots at that time."""
    try:
        leaf, *between = x509.load_pem_x509_certificates(chain_pem)
        store = Store(x509.load_pem_x509_certificates(roots_pem))
        PolicyBuilder().store(store).time(to_datetime(now_ms)).build_client_verifier().verify(leaf, between)
    except (VerificationError, *UNREADABLE):
        return False
    return True


def check_authority(certificate_pem: bytes, key_pem: bytes, root_pem: bytes) -> None:
    """Check that the issuing key belongs to its certificate, and that the root has signed that certificate.

    Both are true only of a state that the cluster itself has written: a forger would need its issuing key.

    Raises:
        CertificateError: one of them is not true.
    """
    try:
        certificate = parse_certificate(certificate_pem)
        key = private_key(key_pem)
        root = parse_certificate(root_pem)
        certificate.verify_directly_issued_by(root)
        fits = certificate.public_key() == key.public_key()
    except (InvalidSignature, *UNREADABLE):
        fits = False
    if not fits:
        raise CertificateError(
            "this copy's issuing certificate was not signed by its root certificate, so the cluster did not write it,"
            " and clients would refuse its nodes; restore another copy, and find out who made this one"
        )


def check_issuer_is_valid(certificate_pem: bytes, now_ms: int) -> None:
    """Raises CertificateError if the cluster's issuing CA can't give a node a certificate now."""
    from_ms, until_ms = validity(certificate_pem)
    if from_ms <= now_ms < until_ms:
        return
    first = f"{to_datetime(from_ms):%Y-%m-%d}"
    last = f"{to_datetime(until_ms):%Y-%m-%d}"
    now = f"{to_datetime(now_ms):%Y-%m-%d}"
    advice = "correct the clock"
    if now_ms >= until_ms:
        advice += (
            f" if it is wrong; otherwise restore with the clock set back to before {last}, and run `watchword authority"
            ' replace` (docs/disaster-recovery.md, "The CA has expired")'
        )
    raise CertificateError(
        f"the cluster's issuing certificate is valid from {first} to {last}, and this machine's clock says {now}:"
        f" no node would get a certificate; {advice}"
    )


def fingerprint(certificate_pem: bytes) -> str:
    """SHA-256 of the certificate, hex."""
    return parse_certificate(certificate_pem).fingerprint(SHA256()).hex()


def roots_in(pem: bytes) -> frozenset[x509.Certificate]:
    """The certificates in a file of roots; none if it can't be read."""
    try:
        return frozenset(x509.load_pem_x509_certificates(pem))
    except UNREADABLE:
        return frozenset()


def is_under(chain_pem: bytes, roots_pem: bytes) -> bool:
    """Whether one of the roots has signed the last certificate of a chain. Unlike `leads_to`, it ignores the time."""
    for root in roots_in(roots_pem):
        with suppress(InvalidSignature, *UNREADABLE):
            x509.load_pem_x509_certificates(chain_pem)[-1].verify_directly_issued_by(root)
            return True
    return False
