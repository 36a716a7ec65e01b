"""The web program's TLS certificate, which SIGHUP reloads."""

import ssl
from datetime import datetime

from connectors.certificates import expiry_of
from frontends.server_certificate import load_certificate
from frontends.web_server.configuration import Configuration
from watchword.reloading import on_reload, warn_before_expiry

ADVICE = "replace the certificate and its key, then reload this server (SIGHUP)"


def server_tls(configuration: Configuration) -> ssl.SSLContext | None:
    """The context for the listening sockets; None without TLS. Raises ConfigurationError."""
    certificate = configuration.certificate
    key = configuration.key
    if certificate is None or key is None:
        return None

    def read() -> tuple[ssl.SSLContext, datetime]:
        return load_certificate(configuration.options, configuration.directory), expiry_of(certificate.read_bytes())

    listening, expiry = read()
    warn_before_expiry(listening, "certificate_file", expiry, ADVICE)
    on_reload(listening, "certificate_file", read, _use)
    return listening


def _use(listening: ssl.SSLContext, loaded: tuple[ssl.SSLContext, datetime]) -> None:
    """Switch each new connection to the new context. OpenSSL calls the callback even if a client names no server.

    Loading the files into the listening context instead would leave the old certificate in use beside one with
    another type of key.
    """
    current, expiry = loaded
    listening.sni_callback = lambda connection, _name, _context: setattr(connection, "context", current)
    warn_before_expiry(listening, "certificate_file", expiry, ADVICE)
