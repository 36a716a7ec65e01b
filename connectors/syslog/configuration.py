"""Reads and checks the syslog connector's configuration."""

import socket
import ssl
from dataclasses import dataclass
from datetime import datetime
from pathlib import Path
from typing import Final

from connectors.certificates import expiry_of
from connectors.configuration import errors_in, load_options, make_trust_context
from connectors.errors import ConfigurationError
from connectors.syslog.options import PORT, Options
from watchword.pem_files import pem_file
from watchword.reloading import on_reload, warn_before_expiry
from watchword.text_files import UnusableFile

MANUAL: Final = "docs/siem.md"
PORT_MAX: Final = 65_535


@dataclass(frozen=True, slots=True)
class Configuration:
    """The checked configuration. `host_name` is this machine's name in syslog messages."""

    options: Options
    profile: Path
    host: str
    port: int
    tls: ssl.SSLContext
    host_name: str
    checkpoint: Path


def load_configuration(path: Path) -> Configuration:
    """Read and validate the syslog connector's configuration file. Raises ConfigurationError."""
    options = load_options(path, Options, MANUAL)
    base = path.absolute().parent
    with errors_in(path):
        host, port = _server_of(options)
        tls = make_trust_context(options.ca_file, base, "ca_file")
        _show_certificate(tls, options, base)
    name = options.host_name or socket.gethostname()
    return Configuration(options, base / options.profile, host, port, tls, name, base / options.checkpoint)


def _server_of(options: Options) -> tuple[str, int]:
    host, colon, port = options.server.rpartition(":")
    if not colon or options.server.endswith("]"):
        return options.server.strip("[]"), PORT
    if not 1 <= int(port) <= PORT_MAX:
        raise ConfigurationError(f"server: {port} is not a valid port")
    return host.strip("[]"), int(port)


def _show_certificate(tls: ssl.SSLContext, options: Options, base: Path) -> None:
    """Load the client certificate, now and on SIGHUP."""
    if not options.certificate:
        return

    def check() -> datetime:
        # A failed load leaves a context without its key, so the files are tried on another one first.
        _load_certificate(ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT), options, base)
        return expiry_of((base / options.certificate).read_bytes())

    def use(context: ssl.SSLContext, expiry: datetime) -> None:
        _load_certificate(context, options, base)
        warn_before_expiry(context, "certificate", expiry, "replace the certificate, then reload this server (SIGHUP)")

    use(tls, check())
    on_reload(tls, "certificate", check, use)


def _load_certificate(tls: ssl.SSLContext, options: Options, base: Path) -> None:
    certificate = base / options.certificate
    key = base / (options.key or options.certificate)
    try:
        with pem_file(certificate) as plain_certificate, pem_file(key) as plain_key:
            tls.load_cert_chain(plain_certificate, plain_key, "")  # never prompt for a passphrase
    except UnusableFile as error:
        raise ConfigurationError(
            f"certificate: {certificate} or {key} can't be used: {error}", advice=error.advice
        ) from error
    except OSError as error:  # includes ssl.SSLError
        raise ConfigurationError(
            f"certificate: {certificate} and {key} can't be used",
            advice="check that both are PEM, and that the key matches the certificate",
        ) from error
