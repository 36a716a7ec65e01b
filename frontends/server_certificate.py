"""Loads a server's TLS certificate, for the web program, the HAProxy in front of it, or the LDAP proxy."""

import ssl
from pathlib import Path
from typing import Protocol

from connectors.configuration import private_path, read_private
from frontends.errors import ConfigurationError
from watchword.pem_files import pem_file
from watchword.text_files import UnusableFile

KEY_FILE_BYTES_MAX = 1 << 16


class CertificateOptions(Protocol):
    @property
    def certificate_file(self) -> str: ...
    @property
    def key(self) -> str: ...


def load_certificate(options: CertificateOptions, base: Path) -> ssl.SSLContext:
    """Read the TLS certificate and its key into a server's context. Raises ConfigurationError."""
    if not options.certificate_file or not options.key:
        raise ConfigurationError("certificate_file and key belong together; name both, or neither")
    context = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH)
    certificate = base / options.certificate_file
    key = private_path(options.key, base, "key")
    read_private(options.key, base, "key", KEY_FILE_BYTES_MAX)  # checks who may read it
    try:
        with pem_file(certificate) as plain_certificate, pem_file(key) as plain_key:
            # Without a passphrase here, OpenSSL would prompt at the terminal for an encrypted key.
            context.load_cert_chain(plain_certificate, plain_key, "")
    except UnusableFile as error:
        raise ConfigurationError(
            f"certificate_file: {certificate} or {key} can't be used: {error}; {error.advice}"
        ) from error
    except (OSError, ssl.SSLError) as error:
        raise ConfigurationError(
            f"certificate_file: {certificate} and {key} can't be used together ({error.strerror or 'not a PEM file'});"
            " name a certificate and its key, both in PEM: the server's certificate first, the key without a passphrase"
        ) from error
    return context
