"""Reads the certificate files that an administrator names in `setup`, and finds out whether a server needs one."""

import ssl
from datetime import UTC, datetime
from pathlib import Path
from typing import Final

from cryptography import x509
from cryptography.exceptions import UnsupportedAlgorithm
from cryptography.hazmat.primitives import serialization

from watchword.errors import InvalidArgument
from watchword.pem_files import pem_of
from watchword.text_files import UnusableFile

FILE_BYTES_MAX: Final = 512 * 1024


def pem_in(name: str) -> bytes:
    """Raises InvalidArgument."""
    try:
        with Path(name).open("rb") as file:
            data = file.read(FILE_BYTES_MAX + 1)
        if len(data) > FILE_BYTES_MAX:
            raise InvalidArgument(f"{name} is larger than 512 KiB", advice="name a PEM file")
        return pem_of(data)
    except OSError as error:
        raise InvalidArgument(f"{name} can't be read ({error.strerror})", advice="check the path") from error
    except UnusableFile as error:
        raise InvalidArgument(f"{name} can't be used: {error}", advice=error.advice) from error


def chain_in(name: str) -> bytes:
    """The certificates in a file, without any key beside them. Raises InvalidArgument."""
    try:
        chain = x509.load_pem_x509_certificates(pem_in(name))
    except ValueError:
        raise InvalidArgument(f"{name} has no certificate", advice="name a file in PEM or DER") from None
    return b"".join(each.public_bytes(serialization.Encoding.PEM) for each in chain)


def check_for_browsers(chain: bytes, key: bytes, host: str) -> None:
    """Raises InvalidArgument unless the first certificate is valid for `host` now, and `key` is its key."""
    certificate = x509.load_pem_x509_certificates(chain)[0]
    try:
        private = serialization.load_pem_private_key(key, password=None)
    except ValueError, TypeError, UnsupportedAlgorithm:
        raise InvalidArgument("the key can't be read", advice="name a PEM file without a passphrase") from None
    if private.public_key() != certificate.public_key():
        advice = "put the server's certificate first in its file, and name its key"
        raise InvalidArgument("the key does not belong to the certificate", advice=advice)
    if not certificate.not_valid_before_utc <= datetime.now(UTC) <= certificate.not_valid_after_utc:
        until = f"{certificate.not_valid_before_utc:%Y-%m-%d} to {certificate.not_valid_after_utc:%Y-%m-%d}"
        raise InvalidArgument(f"the certificate is valid only from {until}", advice="name a current one")
    listed = (each.value for each in certificate.extensions if isinstance(each.value, x509.SubjectAlternativeName))
    names = [name.lower() for each in listed for name in each.get_values_for_type(x509.DNSName)]
    if not {host, f"*.{host.partition('.')[2]}"} & set(names):
        have = ", ".join(names[:5]) or "no DNS name"
        raise InvalidArgument(f"the certificate is for {have}", advice=f"name one for {host}")


def is_untrusted(error: BaseException | None) -> bool:
    """Whether a connection failed because of the server's certificate."""
    while error is not None and not isinstance(error, ssl.SSLCertVerificationError):
        error = error.__cause__ or error.__context__
    return error is not None
