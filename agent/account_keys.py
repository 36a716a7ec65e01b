"""The key of an ACME account. It is derived from a generated secret, so all machines share the account."""

from base64 import urlsafe_b64encode
from hashlib import sha512
from typing import Final

from cryptography.hazmat.primitives.asymmetric import ec
from joserfc.jwk import ECKey

_CURVE: Final = ec.SECP256R1()


def encode_base64url(data: bytes) -> str:
    return urlsafe_b64encode(data).rstrip(b"=").decode()


def account_key(seed: bytes) -> ec.EllipticCurvePrivateKey:
    """The digest is twice as long as the key, which makes the bias of the remainder negligible."""
    return ec.derive_private_key(int.from_bytes(sha512(seed).digest()) % (_CURVE.group_order - 1) + 1, _CURVE)


def thumbprint_of(key: ec.EllipticCurvePrivateKey) -> str:
    """The thumbprint of RFC 7638."""
    return ECKey.import_key(key).thumbprint()
