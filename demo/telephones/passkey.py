"""Simulates a browser with one software passkey, which responds to the cluster's WebAuthn options."""

import json
from dataclasses import dataclass, field
from hashlib import sha256
from typing import Any

from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.hashes import SHA256
from fido2.cose import ES256
from fido2.utils import websafe_decode, websafe_encode
from fido2.webauthn import Aaguid, AttestationObject, AttestedCredentialData, AuthenticatorData

FLAG = AuthenticatorData.FLAG


@dataclass
class Browser:
    """A simulated browser. `verifies` means that the passkey verifies the user, by fingerprint or PIN."""

    origin: str
    credential_id: bytes = b"credential-1"
    verifies: bool = True
    handle: bytes = b""
    domain: str = ""
    key: ec.EllipticCurvePrivateKey = field(default_factory=lambda: ec.generate_private_key(ec.SECP256R1()))
    backup_flags: int = FLAG.BE | FLAG.BS

    def create(self, options: str) -> str:
        """Register the passkey, and return the equivalent of `navigator.credentials.create(…).toJSON()`."""
        asked = json.loads(options)
        self.domain = asked["rp"]["id"]
        self.handle = websafe_decode(asked["user"]["id"])
        public = ES256.from_cryptography_key(self.key.public_key())  # type: ignore[no-untyped-call]
        made = AttestedCredentialData.create(Aaguid(bytes(16)), self.credential_id, public)
        data = AuthenticatorData.create(self._domain_hash, self._flags | FLAG.AT | self.backup_flags, 0, made)
        attestation = AttestationObject.create("none", data, {})
        client_data = self._client_data("webauthn.create", asked["challenge"])
        return self._answer({"clientDataJSON": client_data, "attestationObject": bytes(attestation)})

    def get(self, options: str) -> str:
        """Sign the challenge, and return the equivalent of `navigator.credentials.get(…).toJSON()`."""
        client_data = self._client_data("webauthn.get", json.loads(options)["challenge"])
        data = AuthenticatorData.create(self._domain_hash, self._flags, 0)
        signature = self.key.sign(data + sha256(client_data).digest(), ec.ECDSA(SHA256()))
        parts = {"clientDataJSON": client_data, "authenticatorData": bytes(data), "signature": signature}
        return self._answer({**parts, "userHandle": self.handle})

    @property
    def _domain_hash(self) -> bytes:
        return sha256(self.domain.encode()).digest()

    @property
    def _flags(self) -> Any:
        return FLAG.UP | FLAG.UV if self.verifies else FLAG.UP

    def _client_data(self, kind: str, challenge: str) -> bytes:
        data = {"type": kind, "challenge": challenge, "origin": self.origin, "crossOrigin": False}
        return json.dumps(data).encode()

    def _answer(self, response: dict[str, bytes]) -> str:
        name = websafe_encode(self.credential_id)
        encoded = {key: websafe_encode(value) for key, value in response.items()}
        return json.dumps(
            {"id": name, "rawId": name, "type": "public-key", "response": encoded, "clientExtensionResults": {}}
        )
