"""X.509 certificates of a cluster (ECDSA P-256, RFC 5280).

A root certificate signs the issuing authority's, which signs those of nodes and clients. A certificate carries one
identity, a URI among its subject alternative names (`cluster.state.core.names`). Roles are not in certificates but in
the replicated state.

A node's certificate has the node's own host names, followed by those from the site file. Its subject says how many
those are (`OU=site names: 2`), so that they can be taken out again, and the certificate stays the only file to change.

The functions are pure, except that keys and serial numbers are random. Times are integer milliseconds UTC.
"""

import ipaddress
import re
from collections.abc import Sequence
from dataclasses import dataclass, field
from datetime import UTC, datetime, timedelta
from typing import NamedTuple

from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.asymmetric.types import CertificatePublicKeyTypes
from cryptography.x509.oid import ExtendedKeyUsageOID, NameOID

from cluster.node.errors import CertificateError
from cluster.state.core.names import CLIENT_NAME, CertificateIdentity, parse_identity

ROOT_DAYS = 7300
ISSUING_DAYS = 3650
NODE_DAYS = 397
CLIENT_DAYS = 730
DAY_MS = 86_400_000
# A new certificate must be valid on a peer whose clock is a little behind, too.
BACKDATED = timedelta(minutes=5)
_SITE_NAMES = "site names: "


class Validity(NamedTuple):
    """The first and last moment at which a certificate is valid, in milliseconds UTC."""

    from_ms: int
    until_ms: int


@dataclass(frozen=True, slots=True)
class Credential:
    """A private key (PKCS #8 PEM), and its certificate followed by its issuer's, without the root (PEM)."""

    chain_pem: bytes
    key_pem: bytes = field(repr=False)


def node_identity(cluster_id: str, member_id: str) -> CertificateIdentity:
    return CertificateIdentity(cluster_id, "node", member_id)


def client_identity(cluster_id: str, name: str) -> CertificateIdentity:
    """The identity of a client in its first generation.

    Raises:
        CertificateError: no client can have that name.
    """
    if CLIENT_NAME.fullmatch(name) is None:
        raise CertificateError("a client's name must be 1 to 64 letters, digits or any of . _ @ -")
    return CertificateIdentity(cluster_id, "client", name)


def make_root(cluster_id: str, now_ms: int) -> Credential:
    """Create the cluster's root CA. Its key should leave the machine once it has signed the issuing CA."""
    key = ec.generate_private_key(ec.SECP256R1())
    name = _make_subject(f"Watchword root {cluster_id[:8]}")
    certificate = _sign_authority(name, key, issuer=None, signing_key=key, path_length=1, days=ROOT_DAYS, now_ms=now_ms)
    return Credential(_pem(certificate), _key_pem(key))


def make_issuing(root: Credential, cluster_id: str, now_ms: int) -> Credential:
    """Create the issuing CA, with which every node signs certificates. It is kept in the replicated state."""
    issuer = _load_pem_certificate(root.chain_pem)
    issuer_key = private_key(root.key_pem)
    key = ec.generate_private_key(ec.SECP256R1())
    name = _make_subject(f"Watchword issuing {cluster_id[:8]}")
    certificate = _sign_authority(
        name, key, issuer=issuer, signing_key=issuer_key, path_length=0, days=ISSUING_DAYS, now_ms=now_ms
    )
    return Credential(_pem(certificate), _key_pem(key))


def issue_node(
    issuing: Credential,
    identity: CertificateIdentity,
    hosts: Sequence[str],
    now_ms: int,
    site_names: Sequence[str] = (),
) -> Credential:
    """A node's certificate, for servers and clients. `hosts`: the host names and IP addresses that reach the node."""
    key = ec.generate_private_key(ec.SECP256R1())
    return Credential(sign_node(issuing, key.public_key(), identity.uri, hosts, now_ms, site_names), _key_pem(key))


def issue_server(issuing: Credential, hosts: Sequence[str], now_ms: int) -> Credential:
    """A certificate for a web server: it has no identity, so nodes don't accept it."""
    return _issue(
        issuing,
        common_name=hosts[0],
        alternatives=[_make_host_name(host) for host in hosts],
        usages=[ExtendedKeyUsageOID.SERVER_AUTH],
        days=NODE_DAYS,
        now_ms=now_ms,
    )


def issue_client(
    issuing: Credential, identity: CertificateIdentity, now_ms: int, serial: int | None = None
) -> Credential:
    alternatives = [x509.UniformResourceIdentifier(identity.uri)]
    usages = [ExtendedKeyUsageOID.CLIENT_AUTH]
    return _issue(
        issuing,
        common_name=f"client {identity.name}",
        alternatives=alternatives,
        usages=usages,
        days=CLIENT_DAYS,
        now_ms=now_ms,
        serial=serial,
    )


def sign_client(
    issuing: Credential,
    public_key: CertificatePublicKeyTypes,
    *,
    identity: str,
    serial: int,
    issued_ms: int,
    until_ms: int,
) -> bytes:
    """A certificate for a client that keeps its private key; returns it, followed by the authority's (PEM)."""
    holder = parse_identity(identity)
    assert holder is not None, "the state has identities of this form only"
    return _sign(
        issuing,
        public_key,
        subject=_make_subject(f"{holder.kind} {holder.name}"[:64]),
        alternatives=[x509.UniformResourceIdentifier(identity)],
        usages=[ExtendedKeyUsageOID.CLIENT_AUTH],
        validity=Validity(issued_ms, until_ms),
        serial=serial,
    )


def sign_node(
    issuing: Credential,
    public_key: CertificatePublicKeyTypes,
    identity: str,
    hosts: Sequence[str],
    now_ms: int,
    site_names: Sequence[str] = (),
) -> bytes:
    """A certificate for a node that keeps its private key; returns it, followed by the authority's (PEM)."""
    own = [x509.UniformResourceIdentifier(identity), *(_make_host_name(host) for host in dict.fromkeys(hosts))]
    return _sign_node(issuing, public_key, identity, own, site_names, Validity(now_ms, now_ms + NODE_DAYS * DAY_MS))


def issue_joiner(issuing: Credential, identity: str, until_ms: int, now_ms: int) -> Credential:
    """The credential within a join token."""
    key = ec.generate_private_key(ec.SECP256R1())
    chain = _sign(
        issuing,
        key.public_key(),
        subject=_make_subject("joining node"),
        alternatives=[x509.UniformResourceIdentifier(identity)],
        usages=[ExtendedKeyUsageOID.CLIENT_AUTH],
        validity=Validity(now_ms, until_ms),
    )
    return Credential(chain, _key_pem(key))


def renew_node(issuing: Credential, own: Credential, now_ms: int) -> Credential:
    """A new certificate with the node's key, identity and addresses, valid from now on.

    Because the key stays the same, only one file changes, atomically.
    """
    lifetime = Validity(now_ms, now_ms + NODE_DAYS * DAY_MS)
    return Credential(_sign_again(issuing, own.chain_pem, site_names_of(own.chain_pem), lifetime), own.key_pem)


def with_site_names(issuing: Credential, chain_pem: bytes, site_names: Sequence[str]) -> bytes:
    """A node's certificate with these names in place of its former ones from the site file.

    It is valid for the same period, so a client with a slow clock accepts it whenever it accepted the former one.
    """
    from_ms, until_ms = validity(chain_pem)
    return _sign_again(issuing, chain_pem, site_names, Validity(_to_ms(to_datetime(from_ms) + BACKDATED), until_ms))


def hosts_of(certificate: bytes) -> list[str]:
    """The host names and IP addresses in a certificate (DER, or the first one of PEM), without the site file's."""
    return _hosts_among(_alternatives_of(certificate)[0])


def site_names_of(certificate: bytes) -> list[str]:
    """The host names and IP addresses that a node's certificate has only from the site file."""
    return _hosts_among(_alternatives_of(certificate)[1])


def validity(certificate: bytes) -> Validity:
    """When a certificate (DER, or the first one of PEM) is valid."""
    decoded = parse_certificate(certificate)
    return Validity(_to_ms(decoded.not_valid_before_utc), _to_ms(decoded.not_valid_after_utc))


def valid_until_ms(certificate: bytes) -> int:
    return validity(certificate).until_ms


def identity_of(certificate: bytes) -> CertificateIdentity | None:
    """The identity in a certificate (DER, or the first one of PEM); None unless there is exactly one."""
    alternatives = parse_certificate(certificate).extensions.get_extension_for_class(x509.SubjectAlternativeName).value
    identities = [parse_identity(uri) for uri in alternatives.get_values_for_type(x509.UniformResourceIdentifier)]
    return identities[0] if len(identities) == 1 else None


def days_left(certificate: bytes, now_ms: int) -> int:
    """Return the whole days until a certificate expires; negative once it has expired."""
    left = parse_certificate(certificate).not_valid_after_utc - to_datetime(now_ms)
    return left // timedelta(days=1)


def _issue(
    issuing: Credential,
    *,
    common_name: str,
    alternatives: Sequence[x509.GeneralName],
    usages: Sequence[x509.ObjectIdentifier],
    days: int,
    now_ms: int,
    serial: int | None = None,
) -> Credential:
    key = ec.generate_private_key(ec.SECP256R1())
    chain = _sign(
        issuing,
        key.public_key(),
        subject=_make_subject(common_name),
        alternatives=alternatives,
        usages=usages,
        validity=Validity(now_ms, now_ms + days * DAY_MS),
        serial=serial,
    )
    return Credential(chain, _key_pem(key))


def _sign_node(
    issuing: Credential,
    public_key: CertificatePublicKeyTypes,
    identity: str,
    own: Sequence[x509.GeneralName],
    site_names: Sequence[str],
    validity: Validity,
) -> bytes:
    """Sign a node's certificate. `own` includes its identity. A name that the site has too counts as the node's own."""
    added = [name for name in map(_make_host_name, site_names) if name not in own]
    count = [x509.NameAttribute(NameOID.ORGANIZATIONAL_UNIT_NAME, f"{_SITE_NAMES}{len(added)}")] if added else []
    return _sign(
        issuing,
        public_key,
        subject=x509.Name([*count, *_make_subject(f"node {identity.rpartition('/')[2]}")]),
        alternatives=[*own, *added],
        usages=[ExtendedKeyUsageOID.SERVER_AUTH, ExtendedKeyUsageOID.CLIENT_AUTH],
        validity=Validity(validity.from_ms, min(validity.until_ms, valid_until_ms(issuing.chain_pem))),
    )


def _sign_again(issuing: Credential, chain_pem: bytes, site_names: Sequence[str], validity: Validity) -> bytes:
    identity = identity_of(chain_pem)
    own, _ = _alternatives_of(chain_pem)
    assert identity is not None, "the node's certificate was checked when it was read"
    return _sign_node(issuing, _load_pem_certificate(chain_pem).public_key(), identity.uri, own, site_names, validity)


def _alternatives_of(certificate: bytes) -> tuple[list[x509.GeneralName], list[x509.GeneralName]]:
    """The subject alternative names: the holder's own, and those from the site file."""
    decoded = parse_certificate(certificate)
    names = list(decoded.extensions.get_extension_for_class(x509.SubjectAlternativeName).value)
    units = "".join(
        str(each.value) for each in decoded.subject.get_attributes_for_oid(NameOID.ORGANIZATIONAL_UNIT_NAME)
    )
    count = re.fullmatch(f"{_SITE_NAMES}([0-9]{{1,3}})", units)
    first = max(len(names) - int(count[1]), 0) if count else len(names)
    return names[:first], names[first:]


def _hosts_among(names: Sequence[x509.GeneralName]) -> list[str]:
    return [str(each.value) for each in names if isinstance(each, x509.DNSName | x509.IPAddress)]


def _sign(
    issuing: Credential,
    public_key: CertificatePublicKeyTypes,
    *,
    subject: x509.Name,
    alternatives: Sequence[x509.GeneralName],
    usages: Sequence[x509.ObjectIdentifier],
    validity: Validity,
    serial: int | None = None,
) -> bytes:
    issuer = _load_pem_certificate(issuing.chain_pem)
    issuer_key = private_key(issuing.key_pem)
    certificate = (
        _make_builder(subject, issuer.subject, public_key, validity, serial)
        .add_extension(x509.BasicConstraints(ca=False, path_length=None), critical=True)
        .add_extension(_key_usage(signs_certificates=False), critical=True)
        .add_extension(x509.ExtendedKeyUsage(usages), critical=False)
        .add_extension(x509.SubjectAlternativeName(alternatives), critical=False)
        .add_extension(_authority_key_identifier(issuer), critical=False)
        .sign(issuer_key, hashes.SHA256())
    )
    return _pem(certificate) + issuing.chain_pem


def _sign_authority(
    subject: x509.Name,
    key: ec.EllipticCurvePrivateKey,
    *,
    issuer: x509.Certificate | None,
    signing_key: ec.EllipticCurvePrivateKey,
    path_length: int,
    days: int,
    now_ms: int,
) -> x509.Certificate:
    issuer_name = issuer.subject if issuer is not None else subject
    builder = (
        _make_builder(subject, issuer_name, key.public_key(), Validity(now_ms, now_ms + days * DAY_MS))
        .add_extension(x509.BasicConstraints(ca=True, path_length=path_length), critical=True)
        .add_extension(_key_usage(signs_certificates=True), critical=True)
    )
    if issuer is not None:
        builder = builder.add_extension(_authority_key_identifier(issuer), critical=False)
    return builder.sign(signing_key, hashes.SHA256())


def _make_builder(
    subject: x509.Name,
    issuer: x509.Name,
    public_key: CertificatePublicKeyTypes,
    validity: Validity,
    serial: int | None = None,
) -> x509.CertificateBuilder:
    return (
        x509.CertificateBuilder()
        .subject_name(subject)
        .issuer_name(issuer)
        .public_key(public_key)
        .serial_number(serial or x509.random_serial_number())
        .not_valid_before(to_datetime(validity.from_ms) - BACKDATED)
        .not_valid_after(to_datetime(validity.until_ms))
        .add_extension(x509.SubjectKeyIdentifier.from_public_key(public_key), critical=False)
    )


def _authority_key_identifier(issuer: x509.Certificate) -> x509.AuthorityKeyIdentifier:
    identifier = issuer.extensions.get_extension_for_class(x509.SubjectKeyIdentifier).value
    return x509.AuthorityKeyIdentifier.from_issuer_subject_key_identifier(identifier)


def _key_usage(*, signs_certificates: bool) -> x509.KeyUsage:
    return x509.KeyUsage(
        digital_signature=not signs_certificates,
        content_commitment=False,
        key_encipherment=False,
        data_encipherment=False,
        key_agreement=False,
        key_cert_sign=signs_certificates,
        crl_sign=signs_certificates,
        encipher_only=False,
        decipher_only=False,
    )


def _make_host_name(host: str) -> x509.GeneralName:
    try:
        return x509.IPAddress(ipaddress.ip_address(host))
    except ValueError:
        return x509.DNSName(host)


def _make_subject(common_name: str) -> x509.Name:
    return x509.Name([x509.NameAttribute(NameOID.COMMON_NAME, common_name)])


def to_datetime(now_ms: int) -> datetime:
    return datetime.fromtimestamp(now_ms / 1000, tz=UTC)


def _to_ms(moment: datetime) -> int:
    return round(moment.timestamp() * 1000)


def parse_certificate(certificate: bytes) -> x509.Certificate:
    """Parse a certificate in DER, or the first one of PEM."""
    return (
        _load_pem_certificate(certificate)
        if b"-----BEGIN" in certificate
        else x509.load_der_x509_certificate(certificate)
    )


def _load_pem_certificate(pem: bytes) -> x509.Certificate:
    return x509.load_pem_x509_certificate(pem)


def private_key(pem: bytes) -> ec.EllipticCurvePrivateKey:
    key = serialization.load_pem_private_key(pem, password=None)
    if not isinstance(key, ec.EllipticCurvePrivateKey):
        raise TypeError("not an elliptic curve key")
    return key


def _pem(certificate: x509.Certificate) -> bytes:
    return certificate.public_bytes(serialization.Encoding.PEM)


def _key_pem(key: ec.EllipticCurvePrivateKey) -> bytes:
    return key.private_bytes(
        serialization.Encoding.PEM, serialization.PrivateFormat.PKCS8, serialization.NoEncryption()
    )
