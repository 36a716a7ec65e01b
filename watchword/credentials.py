"""The client's certificate and key, and the cluster's CA certificate. They are checked before anything is sent."""

from dataclasses import dataclass, field
from datetime import UTC, datetime
from pathlib import Path

from cryptography import x509
from cryptography.exceptions import UnsupportedAlgorithm
from cryptography.hazmat.primitives import serialization

from watchword.errors import CredentialsError
from watchword.pem_files import pem_of
from watchword.profile import Profile
from watchword.text_files import UnusableFile, renaming

PEM_BYTES_MAX = 1024 * 1024


@dataclass(frozen=True, slots=True)
class Credentials:
    """In PEM: the CA's certificates, the client's certificate with its chain, and the client's private key."""

    ca: bytes
    certificate: bytes
    key: bytes = field(repr=False)


def load_credentials(profile: Profile, now: datetime) -> Credentials:
    """Read the files that the profile names. `now` must have a time zone.

    Raises:
        CredentialsError: names the file that can't be used, and the reason.
    """
    credentials = Credentials(
        ca=_read_pem(profile.ca_file, "CA's certificate"),
        certificate=_read_pem(profile.certificate_file, "certificate"),
        key=_read_pem(profile.key_file, "key"),
    )
    _check_validity(_parse_certificates(credentials.ca, profile.ca_file), profile.ca_file, now)
    _check_validity(
        _parse_certificates(credentials.certificate, profile.certificate_file)[:1], profile.certificate_file, now
    )
    _check_key(credentials, profile)
    return credentials


class CredentialFiles:
    """Notices when the files that a profile names are replaced. Create it before they are first read."""

    def __init__(self, profile: Profile) -> None:
        self._profile = profile
        self._loaded_versions = self._versions()

    def changed(self) -> Credentials | None:
        """Return the credentials if the files have changed and are usable.

        Unusable files are read again at the next call, because somebody may still be copying them.
        """
        versions = self._versions()
        if versions == self._loaded_versions:
            return None
        try:
            credentials = load_credentials(self._profile, datetime.now(UTC))
        except CredentialsError:
            return None
        self._loaded_versions = versions
        return credentials

    def _versions(self) -> list[tuple[int, int, int]] | None:
        paths = self._profile.ca_file, self._profile.certificate_file, self._profile.key_file
        try:
            return [(each.st_ino, each.st_ctime_ns, each.st_size) for each in map(Path.stat, paths)]
        except OSError:
            return None


_CORRECT_THE_PROFILE = "correct the profile, or ask an operator for a new certificate"


def _read_pem(path: Path, what: str) -> bytes:
    try:
        with path.open("rb") as file:
            data = file.read(PEM_BYTES_MAX + 1)
    except FileNotFoundError:
        raise CredentialsError(
            f"there is no {what} {path}, which the profile names", advice=renaming(path) or _CORRECT_THE_PROFILE
        ) from None
    except OSError as error:
        raise CredentialsError(
            f"the {what} {path} cannot be read ({error.strerror})", advice=_CORRECT_THE_PROFILE
        ) from error
    if len(data) > PEM_BYTES_MAX:
        raise CredentialsError(f"the {what} {path} is larger than {PEM_BYTES_MAX} bytes", advice=_CORRECT_THE_PROFILE)
    try:
        return pem_of(data)
    except UnusableFile as error:
        raise CredentialsError(f"the {what} {path} can't be used: {error}", advice=error.advice) from error


def _parse_certificates(data: bytes, path: Path) -> list[x509.Certificate]:
    try:
        return x509.load_pem_x509_certificates(data)
    except ValueError as error:
        raise CredentialsError(f"{path} holds no certificate in PEM", advice=_CORRECT_THE_PROFILE) from error


def _check_validity(certificates: list[x509.Certificate], path: Path, now: datetime) -> None:
    """Raise CredentialsError unless at least one of the certificates is currently valid."""
    assert now.tzinfo is not None, "the validity of certificates has a time zone"
    assert certificates, "reading an empty file fails"
    last = max(certificates, key=lambda certificate: certificate.not_valid_after_utc)
    if last.not_valid_after_utc < now:
        error = CredentialsError(
            f"the certificate {path} expired on {_format_time(last.not_valid_after_utc)}",
            advice="ask an operator for a new one, and check this machine's clock",
        )
        error.expired = True
        raise error
    if all(certificate.not_valid_before_utc > now for certificate in certificates):
        first = min(certificate.not_valid_before_utc for certificate in certificates)
        raise CredentialsError(
            f"the certificate {path} is valid from {_format_time(first)} on",
            advice=f"check this machine's clock, which says {_format_time(now)}",
        )


def _check_key(credentials: Credentials, profile: Profile) -> None:
    """Check that the key matches the certificate. gRPC accepts any key, and then fails to connect without a reason."""
    try:
        key = serialization.load_pem_private_key(credentials.key, password=None)
    except (ValueError, TypeError, UnsupportedAlgorithm) as error:
        raise CredentialsError(
            f"{profile.key_file} holds no unencrypted private key in PEM", advice=_CORRECT_THE_PROFILE
        ) from error
    certificate, *others = _parse_certificates(credentials.certificate, profile.certificate_file)
    if key.public_key() != certificate.public_key() and any(key.public_key() == each.public_key() for each in others):
        raise CredentialsError(
            f"{profile.certificate_file} does not begin with the client's certificate",
            advice="move the client's certificate to the top, above its issuer's",
        )
    if key.public_key() != certificate.public_key():
        raise CredentialsError(
            f"the key {profile.key_file} does not belong to the certificate {profile.certificate_file}",
            advice=_CORRECT_THE_PROFILE,
        )


def _format_time(moment: datetime) -> str:
    return moment.astimezone(UTC).strftime("%Y-%m-%d %H:%M UTC")
