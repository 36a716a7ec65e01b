"""Reads the configuration of `watchword web`, one TOML file. All servers behind one URL have the same file."""

import ssl
from dataclasses import dataclass, field
from pathlib import Path

from connectors.configuration import errors_in, load_options, private_path, read_private, read_secret_bytes
from connectors.look import Look, look_of
from frontends.addresses import Address, Network, parse_listen, parse_network
from frontends.errors import ConfigurationError
from frontends.web_server.options import WebOptions
from watchword.pem_files import pem_file
from watchword.text_files import UnusableFile

MANUAL = "docs/web.md"
KEY_FILE_BYTES_MAX = 1 << 16


@dataclass(frozen=True, slots=True)
class Configuration:
    """The options, with absolute paths and the contents of the secrets. `directory` is the base of relative paths."""

    options: WebOptions
    directory: Path
    listen: tuple[Address, ...]
    profile: Path
    state_keys: tuple[bytes, ...] = field(repr=False)
    look: Look
    proxies: tuple[Network, ...] = ()
    certificate: Path | None = None
    key: Path | None = None


def load_configuration(path: Path) -> Configuration:
    """Read and check a configuration file and the files that it names. Raises ConfigurationError."""
    options = load_options(path, WebOptions, MANUAL)
    with errors_in(path):
        return _resolved(options, path.absolute().parent)


def _resolved(options: WebOptions, base: Path) -> Configuration:
    listen = parse_listen(options.listen)
    certificate, key = _certificate(options, base)
    open_to_others = next((each for each in listen if not each.host.is_loopback), None)
    if certificate is None and open_to_others is not None:
        raise ConfigurationError(
            f"listen: {open_to_others} is not loopback, and codes must not travel in plain text;"
            " name certificate_file and key"
        )
    return Configuration(
        options=options,
        directory=base,
        listen=listen,
        profile=base / options.profile,
        state_keys=tuple(read_secret_bytes(each, base, "state_keys") for each in options.state_keys),
        look=look_of(options, base),
        proxies=tuple(parse_network(each, "proxies") for each in options.proxies),
        certificate=certificate,
        key=key,
    )


def _certificate(options: WebOptions, base: Path) -> tuple[Path | None, Path | None]:
    """The files for TLS; None without it."""
    if not options.certificate_file and not options.key:
        return None, None
    if not options.certificate_file or not options.key:
        raise ConfigurationError("certificate_file and key belong together; name both, or neither")
    load_certificate(options, base)
    return base / options.certificate_file, private_path(options.key, base, "key")


def load_certificate(options: WebOptions, base: Path) -> ssl.SSLContext:
    """Read the TLS certificate and its key into a server's context. Raises ConfigurationError."""
    context = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH)
    certificate, key = base / options.certificate_file, private_path(options.key, base, "key")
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
