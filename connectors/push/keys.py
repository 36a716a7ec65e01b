"""The key pair by which push services recognize this cluster (VAPID, RFC 8292).

A phone's push subscription is bound to one public key, so all connectors use the same pair. The first connector
generates it, and stores it in the cluster.
"""

import base64
from typing import Final, Self
from urllib.parse import urlsplit

from cryptography.hazmat.primitives.serialization import Encoding, PublicFormat
from joserfc import jwt
from joserfc.jwk import ECKey

VALID_S: Final = 12 * 3600  # push services refuse more than a day
REUSED_S: Final = 6 * 3600  # Apple asks for no more than one new token an hour
TOKENS_MAX: Final = 1_000


class PushKey:
    def __init__(self, key: ECKey) -> None:
        self._key = key
        self._tokens: dict[tuple[str, str], tuple[float, str]] = {}  # with their time, by host and contact
        assert key.private_key is not None, "both ways to make one give a private key"
        public = key.private_key.public_key().public_bytes(Encoding.X962, PublicFormat.UncompressedPoint)
        self.public: Final = base64.urlsafe_b64encode(public).rstrip(b"=").decode()

    @classmethod
    def new(cls) -> Self:
        return cls(ECKey.generate_key("P-256", private=True))

    @classmethod
    def load(cls, private: bytes) -> Self:
        """Load a key from the value of the property `private`, which may come from another machine."""
        return cls(ECKey.import_key(private))

    @property
    def private(self) -> bytes:
        return self._key.as_pem(private=True)

    def authorization(self, address: str, contact: str, now_s: float) -> str:
        """Build the Authorization header for a push URL. `contact` is a mailto: or https: URL of the operator."""
        host = urlsplit(address).netloc
        signed_s, token = self._tokens.pop((host, contact), (0.0, ""))
        if not token or not signed_s <= now_s < signed_s + REUSED_S:
            claims = {"aud": f"https://{host}", "exp": int(now_s) + VALID_S, "sub": contact}
            signed_s = now_s
            token = jwt.encode({"typ": "JWT", "alg": "ES256"}, claims, self._key)
        self._tokens[host, contact] = signed_s, token
        if len(self._tokens) > TOKENS_MAX:
            del self._tokens[next(iter(self._tokens))]
        return f"vapid t={token}, k={self.public}"
