"""The TLS settings of a connection to a node. Only the profile's CA is trusted."""

import secrets
import ssl
import sys
from contextlib import suppress
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any

from cryptography.hazmat.primitives import serialization

from watchword.credentials import Credentials
from watchword.linux import memfd_create


def make_tls_context(credentials: Credentials) -> ssl.SSLContext:
    """Return a context that checks the node's certificate and name, and presents ours. Raises OSError."""
    context = _original_context_class()(ssl.PROTOCOL_TLS_CLIENT)
    # The same CA signs the clients' certificates, whose common names are chosen freely.
    context.hostname_checks_common_name = False
    _allow_ca_without_root(context)
    context.set_alpn_protocols(["h2"])
    try:
        context.load_verify_locations(cadata=credentials.ca.decode("ascii", "ignore"))
        _load_identity(context, credentials)
    except (ValueError, TypeError) as error:
        raise OSError("the certificates or the key can't be used") from error
    return context


def _original_context_class() -> type[ssl.SSLContext]:
    """Return Python's own class. truststore and pip-system-certs replace it by one that trusts the system's CAs."""
    return next(base for base in ssl.SSLContext.__mro__ if base.__module__ == "ssl")


def _allow_ca_without_root(context: ssl.SSLContext) -> None:
    """Let the profile name the issuing CA instead of the root, as gRPC's C core does.

    This sets the flag through the base class, because Python's own setter calls itself forever once truststore has
    replaced `ssl.SSLContext`.
    """
    base_class: Any = type(context).__base__
    base_class.verify_flags.__set__(context, context.verify_flags | ssl.VERIFY_X509_PARTIAL_CHAIN)


def _load_identity(context: ssl.SSLContext, credentials: Credentials) -> None:
    """Load our certificate and key. Python reads them only from files, but the plain key must never reach a disk."""
    if sys.platform == "linux":
        with suppress(OSError, AttributeError):  # a sandbox may lack /proc, and an old C library the system call
            _load_from_memory(context, credentials)
            return
    _load_from_encrypted_file(context, credentials)


def _load_from_memory(context: ssl.SSLContext, credentials: Credentials) -> None:
    with open(memfd_create("identity"), "wb") as file:
        file.write(credentials.certificate + b"\n" + credentials.key)
        file.flush()
        # Without a password, OpenSSL would ask for that of an encrypted key at the terminal.
        context.load_cert_chain(f"/proc/self/fd/{file.fileno()}", password=b"")


def _load_from_encrypted_file(context: ssl.SSLContext, credentials: Credentials) -> None:
    password = secrets.token_hex(32).encode()
    key = serialization.load_pem_private_key(credentials.key, password=None)
    encrypted_key = key.private_bytes(
        serialization.Encoding.PEM, serialization.PrivateFormat.PKCS8, serialization.BestAvailableEncryption(password)
    )
    with TemporaryDirectory() as folder:
        path = Path(folder, "identity")
        path.write_bytes(credentials.certificate + b"\n" + encrypted_key)
        context.load_cert_chain(path, password=password)
