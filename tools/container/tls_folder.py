"""Reads and checks the certificate and key that the platform mounts, as in a Secret of the type kubernetes.io/tls."""

import ssl
from dataclasses import dataclass, field
from datetime import datetime
from pathlib import Path
from typing import Final

from cryptography import x509

from frontends.server_certificate import KEY_FILE_BYTES_MAX
from tools.site.files import read_file
from watchword.errors import InvalidArgument
from watchword.linux import memfd_create
from watchword.paths import exists, is_dir
from watchword.pem_files import pem_of
from watchword.text_files import UnusableFile

CERTIFICATE_FILE: Final = "tls.crt"
KEY_FILE: Final = "tls.key"
_CURRENT_FILES: Final = "..data"  # the link that Kubernetes replaces to change all files at once
_ADVICE: Final = "put a current certificate with its chain there, and its key without a passphrase, both in PEM"


@dataclass(frozen=True, slots=True)
class TlsPair:
    chain: bytes
    key: bytes = field(repr=False)


def read_pair(folder: Path) -> TlsPair:
    """Read both files from the same version of the folder. Raises InvalidArgument."""
    if is_dir(folder / _CURRENT_FILES):
        folder = (folder / _CURRENT_FILES).resolve()
    return TlsPair(_read_pem(folder / CERTIFICATE_FILE), _read_pem(folder / KEY_FILE))


def _read_pem(file: Path) -> bytes:
    if not exists(file) or not file.stat().st_size:
        advice = "wait until the certificate is issued, or check what is mounted there"
        raise InvalidArgument(f"{file.name} is missing or empty", advice=advice)
    try:
        return pem_of(read_file(file))
    except UnusableFile as error:
        raise InvalidArgument(f"{file.name} can't be used: {error}", advice=error.advice) from error


def check_pair(pair: TlsPair, now: datetime) -> None:
    """Raise InvalidArgument unless the pages can be served with this pair now."""
    try:
        certificate = x509.load_pem_x509_certificates(pair.chain)[0]
    except ValueError, x509.InvalidVersion:
        raise InvalidArgument(f"{CERTIFICATE_FILE} has no readable certificate", advice=_ADVICE) from None
    if len(pair.key) > KEY_FILE_BYTES_MAX:
        raise InvalidArgument(f"{KEY_FILE} is larger than {KEY_FILE_BYTES_MAX // 1024} KiB", advice=_ADVICE)
    try:
        _load_as_server(pair)
    except ssl.SSLError as error:
        cause = (error.reason or "no readable key").lower().replace("_", " ")
        problem = f"{CERTIFICATE_FILE} and {KEY_FILE} can't be used together ({cause})"
        raise InvalidArgument(problem, advice=_ADVICE) from None
    begins = certificate.not_valid_before_utc
    expires = certificate.not_valid_after_utc
    if not begins <= now <= expires:
        period = f"from {begins:%Y-%m-%d %H:%M} to {expires:%Y-%m-%d %H:%M} UTC"
        raise InvalidArgument(f"{CERTIFICATE_FILE} is valid only {period}", advice="renew it, or correct the clock")


def _load_as_server(pair: TlsPair) -> None:
    """Load the pair as the services do, so that a weak key is refused too. The key must not reach a disk."""
    context = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH)
    with open(memfd_create("chain"), "wb") as chain, open(memfd_create("key"), "wb") as key:
        for file, contents in ((chain, pair.chain), (key, pair.key)):
            file.write(contents)
            file.flush()
        # Without a passphrase here, OpenSSL would prompt at the terminal for an encrypted key.
        context.load_cert_chain(f"/proc/self/fd/{chain.fileno()}", f"/proc/self/fd/{key.fileno()}", "")
