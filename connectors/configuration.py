"""Reads what the configurations of all connectors and front ends share: the TOML file, secrets, and CA files.

Each secret is in a file of its own, given as `file:PATH` (relative to the configuration file) or as `credential:NAME`
(a systemd credential).
"""

import ssl
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Annotated, Literal

import msgspec
from msgspec import Meta, Struct

from connectors.errors import ConfigurationError
from watchword import text_files
from watchword.errors import one_line
from watchword.pem_files import pem_of
from watchword.reloading import on_reload
from watchword.text_files import UnusableFile, secret_of
from watchword.toml_files import option_problem, options_in

FILE_BYTES_MAX = 1 << 20
SECRET_BYTES_MAX = 1024
SHARED_SECRET_BYTES_MIN = 16  # RFC 2865, section 3

Secret = Annotated[str, Meta(pattern=r"^(file|credential):.")]
LeaseName = Annotated[str, Meta(pattern=r"^[A-Za-z0-9._@/-]{1,64}$")]


class ConnectorOptions(Struct, frozen=True, forbid_unknown_fields=True, kw_only=True):
    """Options at the top of every connector's file.

    `profile`: the client profile, relative to the file. Its certificate needs the role connector.
    """

    profile: str
    log_level: Literal["debug", "info", "warning", "error"] = "info"


def load_options[Options: Struct](path: Path, kind: type[Options], manual: str) -> Options:
    """Read and check the options in a file. `manual` is their page in the docs. Raises ConfigurationError."""
    try:
        return msgspec.convert(options_in(path, FILE_BYTES_MAX), kind, strict=True)
    except msgspec.ValidationError as error:
        problem, advice = option_problem(str(error), kind.__struct_fields__, manual)
        raise ConfigurationError(f"{path}: {problem}", advice=advice) from error
    except UnusableFile as error:
        raise ConfigurationError(f"{path}: {error}", advice=error.advice or "name it with --config FILE") from error


@contextmanager
def errors_in(place: Path | str) -> Iterator[None]:
    """Prefix the message of any ConfigurationError in the block with the file or table that is being read."""
    try:
        yield
    except ConfigurationError as error:
        error.message = one_line(f"{place}: {error.message}")
        raise


def read_secret_bytes(
    spec: str, base: Path, option: str, bytes_min: int = SHARED_SECRET_BYTES_MIN, bytes_max: int = SECRET_BYTES_MAX
) -> bytes:
    """Read a key or a shared secret: a single line in any encoding.

    Raises:
        ConfigurationError: the file is missing, other users may read it, or it is not one line of a valid length.
    """
    # This leaves space for a byte-order mark, UTF-32 and the line break. A file that is cut off is too long anyway.
    secret = secret_of(read_private(spec, base, option, 4 * (bytes_max + 4)))
    rule = f"{option}: {private_path(spec, base, option)} must hold one line"
    if b"\n" in secret:
        raise ConfigurationError(rule, advice="remove the others")
    if len(secret) > bytes_max:
        raise ConfigurationError(f"{rule} of at most {bytes_max} bytes", advice="check that it has only the secret")
    if len(secret) < bytes_min:
        advice = "`openssl rand -base64 32` makes one" if bytes_min > 1 else "put the secret there"
        raise ConfigurationError(f"{rule} of {bytes_min} to {bytes_max} bytes", advice=advice)
    return secret


def read_secret(
    spec: str, base: Path, option: str, bytes_max: int = SECRET_BYTES_MAX, *, allow_invisible: bool = False
) -> str:
    """Read a password: a single line of printable UTF-8. Raises ConfigurationError."""
    data = read_secret_bytes(spec, base, option, 1, bytes_max)
    path = private_path(spec, base, option)
    try:
        text = data.decode()
    except UnicodeDecodeError:
        raise ConfigurationError(
            f"{option}: {path} has a character that is not UTF-8", advice="save the file as UTF-8"
        ) from None
    if not allow_invisible and not text.isprintable():
        raise ConfigurationError(f"{option}: {path} has an invisible character", advice="type it again")
    return text


def private_path(spec: str, base: Path, option: str) -> Path:
    """Return the path that `file:PATH` or `credential:NAME` refers to. Raises ConfigurationError."""
    try:
        return text_files.private_path(spec, base)
    except UnusableFile as error:
        raise ConfigurationError(f"{option}: {error}", advice=error.advice) from error


def read_private(spec: str, base: Path, option: str, bytes_max: int) -> bytes:
    """Read up to `bytes_max` bytes of a file that only its owner may read. Raises ConfigurationError."""
    try:
        return text_files.read_private(spec, base, bytes_max)[1]
    except UnusableFile as error:
        raise ConfigurationError(f"{option}: {error}", advice=error.advice) from error


def client_context(certificates: str | None = None) -> ssl.SSLContext:
    """Create a TLS context that verifies servers against these CA certificates, or else the system's.

    Python's default refuses CAs without the extension keyUsage, which OpenSSL and many companies leave out.
    As with OpenLDAP's tools, the issuing CA is enough without its root.
    """
    context = ssl.create_default_context(cadata=certificates)
    context.verify_flags &= ~ssl.VERIFY_X509_STRICT
    return context


def make_trust_context(ca_file: str, base: Path, option: str) -> ssl.SSLContext:
    """Create a TLS context that verifies servers against the file's CA certificates, or else the system's.

    SIGHUP adds the certificates that are new in the file. OpenSSL can't remove one from a context.
    """
    context = _load_trust_context(ca_file, base, option)
    if ca_file:
        on_reload(context, option, lambda: _checked_pem(ca_file, base, option), _trust)
    return context


def _checked_pem(ca_file: str, base: Path, option: str) -> str:
    _load_trust_context(ca_file, base, option)
    return pem_of((base / ca_file).read_bytes()).decode()


def _trust(context: ssl.SSLContext, certificates: str) -> None:
    context.load_verify_locations(cadata=certificates)


def _load_trust_context(ca_file: str, base: Path, option: str) -> ssl.SSLContext:
    try:
        # With the line break, an empty file is an error. Without it, the system's certificates would be trusted.
        certificates = f"{pem_of((base / ca_file).read_bytes()).decode()}\n" if ca_file else None
        return client_context(certificates)
    except UnusableFile as error:
        raise ConfigurationError(f"{option}: {base / ca_file} can't be used: {error}", advice=error.advice) from error
    except (OSError, ValueError) as error:  # ssl.SSLError is an OSError
        advice = "put the CA certificates there, as PEM; `openssl x509 -in FILE` converts a TRUSTED CERTIFICATE"
        raise ConfigurationError(f"{option}: {base / ca_file} can't be used", advice=advice) from error
