"""The certificates that browsers see, unless they come from a file. It is pure.

Each host name has a generated secret. At first that is a random seed, from which every machine derives the same
temporary certificate. When a CA has issued one, the secret is replaced by an `Issued`.
"""

import hmac
from contextlib import suppress
from datetime import UTC, datetime, timedelta
from ipaddress import ip_address
from typing import Final

import msgspec
from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.x509.oid import ExtendedKeyUsageOID, NameOID

from agent.account_keys import account_key, thumbprint_of
from agent.machine.client_files import key_pem
from cluster.node.certificates.checks import UNREADABLE
from frontends.site.browsers import Derived, Entrance
from watchword.pem_files import pem_of
from watchword.text_files import UnusableFile
from watchword.v1.site_pb2 import CertificateReport

WARNING: Final = timedelta(days=30)
_TEMPORARY: Final = (datetime(2025, 1, 1, tzinfo=UTC), datetime(2049, 1, 1, tzinfo=UTC))


class Issued(msgspec.Struct, frozen=True):
    """A certificate from the CA with the ACME `directory`, in PEM. It is stored as JSON."""

    directory: str
    key: str
    chain: str


def derived_file(reference: Derived, value: bytes) -> bytes:
    """The contents of a program's file, from the value of the secret."""
    if reference.what == "thumbprint":
        return thumbprint_of(account_key(value)).encode()
    return issued_pem(value, reference.host, reference.acme) or _temporary_pem(value, reference.host)


def issued_pem(value: bytes, host: str, directory: str) -> bytes | None:
    """The chain and its key, if the value has a usable certificate for this host from this CA.

    Another machine has stored the value, so nothing in it may keep this one from starting.
    """
    with suppress(*UNREADABLE, RecursionError):
        issued = msgspec.json.decode(value, type=Issued)
        key = serialization.load_pem_private_key(issued.key.encode(), None)
        chain = x509.load_pem_x509_certificates(issued.chain.encode())
        names = chain[0].extensions.get_extension_for_class(x509.SubjectAlternativeName).value
        is_ours = isinstance(key, ec.EllipticCurvePrivateKey) and key.curve.name == ec.SECP256R1.name
        is_wanted = directory and issued.directory == directory and host in names.get_values_for_type(x509.DNSName)
        if is_ours and is_wanted and chain[0].public_key() == key.public_key():
            assert isinstance(key, ec.EllipticCurvePrivateKey)
            return b"".join(each.public_bytes(serialization.Encoding.PEM) for each in chain) + key_pem(key)
    return None


def _temporary_pem(seed: bytes, host: str) -> bytes:
    """Make the temporary certificate for a host name.

    It has the same bytes each time, so that no program restarts, and a browser's exception holds on all machines.
    """
    key = account_key(hmac.digest(seed, f"temporary {host}".encode(), "sha256"))
    name = x509.Name([x509.NameAttribute(NameOID.COMMON_NAME, "Watchword temporary certificate")])
    try:
        alternative: x509.GeneralName = x509.IPAddress(ip_address(host))
    except ValueError:
        alternative = x509.DNSName(host)
    serial = int.from_bytes(hmac.digest(seed, f"serial {host}".encode(), "sha256")[:16]) + 1
    certificate = (
        x509.CertificateBuilder(name, name, key.public_key(), serial, *_TEMPORARY)
        .add_extension(x509.SubjectAlternativeName([alternative]), critical=False)
        .add_extension(x509.BasicConstraints(ca=False, path_length=None), critical=True)
        .add_extension(x509.ExtendedKeyUsage([ExtendedKeyUsageOID.SERVER_AUTH]), critical=False)
        .sign(key, hashes.SHA256(), ecdsa_deterministic=True)
    )
    return certificate.public_bytes(serialization.Encoding.PEM) + key_pem(key)


def served_chain(entrance: Entrance, secrets: dict[str, bytes]) -> bytes | None:
    """The certificate that browsers get, with what follows it; None if it is a temporary one."""
    if entrance.source == "acme":
        return issued_pem(secrets.get(entrance.secret, b""), entrance.host, entrance.given["acme"]["directory"])
    file = entrance.given.get("certificate_file")
    return secrets.get(file.name) if file else None


def report_of(entrance: Entrance, chain: bytes | None, now: datetime) -> CertificateReport:
    """A certificate expires soon in its last 30 days, but not before its last quarter, since ACME renews it earlier."""
    report = CertificateReport(host=entrance.host, source=entrance.source, temporary=chain is None)
    with suppress(*UNREADABLE, UnusableFile):  # the program's own check names what is wrong with a file
        first = x509.load_pem_x509_certificates(pem_of(chain or b""))[0]
        begins = first.not_valid_before_utc
        ends = first.not_valid_after_utc
        report.expires_ms = int(ends.timestamp() * 1000)
        report.expires_soon = now > ends - min(WARNING, (ends - begins) / 4)
    return report
