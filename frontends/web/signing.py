"""The keys with which this site signs its tokens (JWT, RS256).

A key file holds the private key and its certificate, in PEM. Relying parties may read the public keys only once a day,
so a new key is published for two days before it signs, counted from the creation of its certificate.
"""

import base64
import math
import time
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from datetime import UTC, datetime
from pathlib import Path
from typing import Any, Self

from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import rsa
from joserfc import jwt
from joserfc.errors import JoseError
from joserfc.jwk import KeySet, RSAKey

from connectors.configuration import private_path, read_private
from frontends.errors import ConfigurationError
from watchword.reloading import on_reload, warn_before_expiry
from watchword.signing_keys import KEY_BITS
from watchword.signing_keys import new_key_file as new_key_file  # noqa: PLC0414 - exported with the reader of these files

ALGORITHM = "RS256"
PUBLISHED_FIRST_S = 2 * 86_400
FILE_BYTES_MAX = 1 << 16


@dataclass(frozen=True, slots=True)
class SigningKey:
    """A private key with its certificate. `since_s` and `until_s`: when the certificate was made, and expires."""

    key: RSAKey = field(repr=False)
    since_s: float
    until_s: float = math.inf


class SigningKeys:
    """All keys are published, and one of them signs. `now_s` is the wall clock, roughly the same in all programs."""

    def __init__(self, keys: Sequence[SigningKey], now_s: Callable[[], float] = time.time) -> None:
        assert keys, "there is at least one key"
        self._keys = sorted(keys, key=lambda each: each.since_s, reverse=True)
        self._now_s = now_s

    @classmethod
    def load(cls, files: Sequence[str], directory: Path, option: str, now_s: Callable[[], float] = time.time) -> Self:
        """Load the keys from `files`, each `file:PATH` or `credential:NAME`. Raises ConfigurationError."""

        def read() -> list[SigningKey]:
            return [_read(each, directory, option) for each in files]

        keys = read()
        loaded = cls(keys, now_s)
        loaded.use(keys, option)
        on_reload(loaded, option, read, lambda owner, keys: owner.use(keys, option))
        return loaded

    def use(self, keys: Sequence[SigningKey], option: str) -> None:
        """Replace the keys by those that `option` names now, and warn before the first of them expires."""
        self._keys = sorted(keys, key=lambda each: each.since_s, reverse=True)
        advice = f"add a key from `watchword web signing-key` to {option}, and remove the old one two days later"
        warn_before_expiry(self, option, datetime.fromtimestamp(min(each.until_s for each in keys), UTC), advice)

    def current_key(self) -> SigningKey:
        """Return the newest key that has been published for two days, or else the oldest key."""
        known = (each for each in self._keys if self._now_s() >= each.since_s + PUBLISHED_FIRST_S)
        return next(known, self._keys[-1])

    def sign(self, claims: Mapping[str, Any], kind: str = "JWT") -> str:
        """Sign a JWT. The same claims give the same token."""
        key = self.current_key().key
        return jwt.encode({"typ": kind, "alg": ALGORITHM, "kid": key.kid}, dict(claims), key, algorithms=[ALGORITHM])

    def verified(self, token: str) -> dict[str, Any] | None:
        """The claims of a token that one of the keys has signed, whether or not it has expired."""
        try:
            return jwt.decode(token, KeySet([each.key for each in self._keys]), algorithms=[ALGORITHM]).claims
        except JoseError, ValueError, TypeError, RecursionError:
            return None

    def public_key_set(self) -> dict[str, Any]:
        """The public keys with their certificates, as a JSON Web Key Set (RFC 7517)."""
        return {"keys": [each.key.as_dict(private=False) for each in self._keys]}


def read_key_file(spec: str, directory: Path, option: str) -> tuple[rsa.RSAPrivateKey, list[x509.Certificate]]:
    """The file's first key, and its certificates, of which the first is that key's. Raises ConfigurationError."""
    data = read_private(spec, directory, option, FILE_BYTES_MAX)
    path = private_path(spec, directory, option)
    try:
        private = serialization.load_pem_private_key(data, None)
        certificates = x509.load_pem_x509_certificates(data)
    except TypeError, ValueError:
        private = None
    if not isinstance(private, rsa.RSAPrivateKey) or private.key_size < KEY_BITS:
        raise ConfigurationError(
            f"{option}: {path} must hold an RSA key of at least {KEY_BITS} bits and its certificate, in PEM;"
            " `watchword web signing-key FILE` makes one"
        )
    if certificates[0].public_key() != private.public_key():
        raise ConfigurationError(f"{option}: the certificate in {path} belongs to another key; make a new file")
    return private, certificates


def _read(spec: str, directory: Path, option: str) -> SigningKey:
    private, (certificate, *_) = read_key_file(spec, directory, option)
    path = private_path(spec, directory, option)
    if certificate.not_valid_after_utc < datetime.now(UTC):
        raise ConfigurationError(f"{option}: the certificate in {path} has expired; make a new file")
    since = certificate.not_valid_before_utc
    until = certificate.not_valid_after_utc
    return SigningKey(with_certificate(private, certificate), since.timestamp(), until.timestamp())


def with_certificate(private: rsa.RSAPrivateKey, certificate: x509.Certificate) -> RSAKey:
    """Build the key in the form that Microsoft requires: its id is the certificate's thumbprint."""
    thumbprint = base64.urlsafe_b64encode(certificate.fingerprint(hashes.SHA1())).rstrip(b"=").decode()  # noqa: S303  # an id
    der = certificate.public_bytes(serialization.Encoding.DER)
    parameters: Any = {
        "kid": thumbprint,
        "x5t": thumbprint,
        "use": "sig",
        "alg": ALGORITHM,
        "x5c": [base64.b64encode(der).decode()],
    }
    return RSAKey.import_key(private, parameters)
