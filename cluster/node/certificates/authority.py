"""Signs certificates for clients and nodes with the issuing key, which is in the replicated state."""

from collections.abc import Callable, Sequence
from typing import Final

from cryptography import x509
from cryptography.hazmat.primitives import serialization
from cryptography.hazmat.primitives.asymmetric import ec, rsa
from cryptography.hazmat.primitives.asymmetric.types import CertificatePublicKeyTypes

from cluster.node.certificates.checks import UNREADABLE, check_authority, is_under, roots_in
from cluster.node.certificates.x509 import (
    Credential,
    issue_joiner,
    parse_certificate,
    sign_client,
    sign_node,
    valid_until_ms,
    validity,
)
from cluster.node.errors import CertificateError
from cluster.services.clients.authority import Terms, UnusableRequest
from cluster.state.clients.records import SERIAL_BYTES, IssuedCertificate, IssuingKey

RSA_BITS_MIN: Final = 2048
RSA_BITS_MAX: Final = 4096  # checking the signatures of longer keys costs too much
RSA_EXPONENT: Final = 65_537
KEYS: Final = "must have a key of ECDSA P-256 or P-384, or of RSA with 2048 to 4096 bits"


class IssuingAuthority:
    """Checks signing requests and issues certificates. Implements `cluster.services.clients.authority.Authority`."""

    def requested_key(self, csr: bytes) -> bytes:
        request = _parse_or_refuse(
            lambda: x509.load_pem_x509_csr(csr), "must be a certificate signing request (PKCS #10) in PEM"
        )
        key = _parse_or_refuse(request.public_key, KEYS)
        # Check the key type first, so that an unsupported key cannot cause an expensive signature check.
        if not _is_supported(key):
            raise UnusableRequest(KEYS)
        if not _parse_or_refuse(lambda: request.is_signature_valid, "must be signed with a supported algorithm"):
            raise UnusableRequest("must be signed by its own key")
        return key.public_bytes(serialization.Encoding.DER, serialization.PublicFormat.SubjectPublicKeyInfo)

    def valid_until_ms(self, issuing: IssuingKey) -> int:
        return valid_until_ms(issuing.certificate)

    def sign_node(
        self,
        issuing: IssuingKey,
        public_key: bytes,
        identity: str,
        hosts: Sequence[str],
        now_ms: int,
        site_names: Sequence[str],
    ) -> bytes:
        key = serialization.load_der_public_key(public_key)
        assert isinstance(key, ec.EllipticCurvePublicKey | rsa.RSAPublicKey), "`requested_key` returned it"
        return sign_node(Credential(issuing.certificate, issuing.private_key), key, identity, hosts, now_ms, site_names)

    def issue_joiner(self, issuing: IssuingKey, identity: str, until_ms: int, now_ms: int) -> tuple[bytes, bytes]:
        credential = issue_joiner(Credential(issuing.certificate, issuing.private_key), identity, until_ms, now_ms)
        return credential.chain_pem, credential.key_pem

    def sign_client(self, issuing: IssuingKey, public_key: bytes, terms: Terms) -> bytes:
        key = serialization.load_der_public_key(public_key)
        assert isinstance(key, ec.EllipticCurvePublicKey | rsa.RSAPublicKey), "`requested_key` returned it"
        return sign_client(
            Credential(issuing.certificate, issuing.private_key),
            key,
            identity=terms.identity,
            serial=int.from_bytes(terms.serial, "big"),
            issued_ms=terms.issued_ms,
            until_ms=terms.valid_until_ms,
        )

    def check_root(self, root: bytes) -> None:
        if len(roots_in(root)) != 1 or not is_under(root, root):
            raise UnusableRequest("must be one self-signed certificate in PEM")

    def check_issuing(self, issuing: IssuingKey) -> None:
        try:
            check_authority(issuing.certificate, issuing.private_key, issuing.root_certificate)
        except CertificateError:
            raise UnusableRequest("must have signed the certificate of the issuing key") from None

    def record_of_certificate(self, chain: bytes, root: bytes) -> IssuedCertificate:
        if not is_under(chain, root):
            raise UnusableRequest("must be certificates under the new root, in PEM")
        serial = parse_certificate(chain).serial_number % 256**SERIAL_BYTES  # only those of nodes are longer
        return IssuedCertificate(serial.to_bytes(SERIAL_BYTES), *validity(chain))


def _is_supported(key: CertificatePublicKeyTypes) -> bool:
    match key:
        case ec.EllipticCurvePublicKey():
            return isinstance(key.curve, ec.SECP256R1 | ec.SECP384R1)
        case rsa.RSAPublicKey():
            return RSA_BITS_MIN <= key.key_size <= RSA_BITS_MAX and key.public_numbers().e == RSA_EXPONENT
        case _:
            return False


def _parse_or_refuse[T](parse: Callable[[], T], otherwise: str) -> T:
    """The result of `parse`, which reads bytes from outside. Raises UnusableRequest with `otherwise` if it fails."""
    try:
        return parse()
    except UNREADABLE:
        raise UnusableRequest(otherwise) from None
