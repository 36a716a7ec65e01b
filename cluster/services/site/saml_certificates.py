"""The public part of a SAML application's keys, and the warning before it expires. It is pure."""

from collections.abc import Iterator
from datetime import UTC, datetime
from typing import Final

from cryptography import x509
from cryptography.hazmat.primitives.hashes import SHA256
from cryptography.hazmat.primitives.serialization import Encoding

from cluster.state.core.context import Reads
from cluster.state.site import saml_keys
from watchword.problems import warning
from watchword.v1.problems_pb2 import SiteProblem
from watchword.v1.site_pb2 import SamlCertificate

WARNING_MS: Final = 60 * 86_400_000


def certificates_of(reads: Reads, application: str) -> list[SamlCertificate]:
    """The certificate of the key that signs, and that of a prepared key. They are encoded anew, so no key gets out."""
    try:
        return [
            SamlCertificate(
                pem=each.public_bytes(Encoding.PEM).decode(),
                sha256=each.fingerprint(SHA256()).hex(),
                expires_ms=int(each.not_valid_after_utc.timestamp()) * 1000,
            )
            for each in x509.load_pem_x509_certificates(saml_keys.value_of(reads, application))[:2]
        ]
    except ValueError, x509.InvalidVersion:
        return []  # if the application exists, its machines report the unusable key


def problems_of(reads: Reads, application: str, now_ms: int) -> Iterator[SiteProblem]:
    found = certificates_of(reads, application)
    if found and (until_ms := max(found[0].expires_ms, 0)) < now_ms + WARNING_MS:
        day = datetime.fromtimestamp(until_ms // 1000, UTC).date()
        advice = f"run `watchword application {'activate-key' if found[1:] else 'prepare-key'} {application}`"
        first = "upload the next certificate there, and " if found[1:] else ""
        text = f"the SAML certificate of {application} is valid only until {day}: {first}{advice}"
        yield warning("saml_certificate_expiring", text, subject=application, until_ms=until_ms)
