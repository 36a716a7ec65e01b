"""OATH token secrets: their Base32 form, and the URI that authenticator apps scan."""

import base64
import hashlib
from typing import Final

import pyotp

from factors.otp import Algorithm, Otp

SECRET_BYTES_MIN: Final = 10  # RFC 4226, R6, asks for 16 bytes, but tokens with 80 bits are still in use
SECRET_BYTES_MAX: Final = 128

_HASHES: Final = {Algorithm.SHA1: hashlib.sha1, Algorithm.SHA256: hashlib.sha256, Algorithm.SHA512: hashlib.sha512}
# pyotp's constructors warn of a secret under 128 bits, so they get this one, and the real one is set afterward.
_PLACEHOLDER: Final = "A" * 32


def to_base32(secret: bytes) -> str:
    """Upper-case Base32 without padding, as authenticators show it."""
    return base64.b32encode(secret).decode("ascii").rstrip("=")


def totp_uri(otp: Otp, *, period_s: int, account: str, issuer: str) -> str:
    """The `otpauth://totp/…` URI. It contains the secret."""
    digest = _HASHES[otp.algorithm]
    token = pyotp.TOTP(_PLACEHOLDER, digits=otp.digits, digest=digest, name=account, issuer=issuer)
    token.secret = to_base32(otp.secret)
    token.interval = period_s  # pyotp's constructor takes at most 120 s, and old hardware tokens have more
    return token.provisioning_uri()


def hotp_uri(otp: Otp, *, counter: int, account: str, issuer: str) -> str:
    """The `otpauth://hotp/…` URI. `counter` is that of the next code. It contains the secret."""
    token = pyotp.HOTP(
        _PLACEHOLDER,
        digits=otp.digits,
        digest=_HASHES[otp.algorithm],
        name=account,
        issuer=issuer,
        initial_count=counter,
    )
    token.secret = to_base32(otp.secret)
    return token.provisioning_uri()
