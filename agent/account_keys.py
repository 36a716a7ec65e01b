"""The key of an ACME account. It is derived from a generated secret, so all machines share the account."""

import json
from base64 import urlsafe_b64encode
from hashlib import sha256, sha512
from typing import Final

from cryptography.hazmat.primitives.asymmetric import ec

_CURVE: Final = ec.SECP256R1()


def encode_base64url(data: bytes) -> str:
    return urlsafe_b64encode(data).rstrip(b"=").decode()


def account_key(seed: bytes) -> ec.EllipticCurvePrivateKey:
    """The digest is twice as long as the key, which makes the bias of the remainder negligible."""
    return ec.derive_private_key(int.from_bytes(sha512(seed).digest()) % (_CURVE.group_order - 1) + 1, _CURVE)


def jwk_of(key: ec.EllipticCurvePrivateKey) -> dict[str, str]:
    """The public key, with its members in the order that RFC 7638 requires."""
    point = key.public_key().public_numbers()
    return {
        "crv": "P-256",
        "kty": "EC",
        "x": encode_base64url(point.x.to_bytes(32)),
        "y": encode_base64url(point.y.to_bytes(32)),
    }


def thumbprint_of(key: ec.EllipticCurvePrivateKey) -> str:
    return encode_base64url(sha256(json.dumps(jwk_of(key), separators=(",", ":")).encode()).digest())
