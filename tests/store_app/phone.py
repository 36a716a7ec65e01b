"""A phone with the app privacyIDEA Authenticator, as far as servers can see it.

It follows the protocol that privacyIDEA documents for its push tokens, without Firebase, and was tried with a server of
privacyIDEA 3.14.
"""

import base64
import json
from datetime import UTC, datetime, timedelta
from typing import Any
from urllib.parse import parse_qsl, urlsplit

import httpx
from cryptography.hazmat.primitives.asymmetric import padding, rsa
from cryptography.hazmat.primitives.hashes import SHA256
from cryptography.hazmat.primitives.serialization import Encoding, PublicFormat, load_der_public_key

SIGNED = ("nonce", "url", "serial", "question", "title", "sslverify")
Challenge = dict[str, str]


class Refused(Exception):
    """The server's message, as the app shows it."""


class Phone:
    """`uri`: what the QR code says. `bits`: real phones have 4,096, which takes seconds."""

    def __init__(self, uri: str, http: httpx.AsyncClient, bits: int = 2048) -> None:
        found = urlsplit(uri)
        assert (found.scheme, found.netloc) == ("otpauth", "pipush"), uri
        self.uri = uri
        self.code = dict(parse_qsl(found.query))
        assert (self.code["v"], self.code["poll_only"], self.code["sslverify"]) == ("1", "True", "1")
        self.serial, self.url = self.code["serial"], self.code["url"]
        self.http = http
        self._key = rsa.generate_private_key(65537, bits)
        self._server: Any = None

    async def enrol(self) -> None:
        await self.http.post(self.url)  # an iPhone's first contact
        public = self._key.public_key().public_bytes(Encoding.DER, PublicFormat.SubjectPublicKeyInfo)
        answer = await self._post(
            enrollment_credential=self.code["enrollment_credential"],
            serial=self.serial,
            fbtoken="no_firebase_token",
            pubkey=base64.b64encode(public).decode(),
            capabilities=json.dumps({"decline_reason": True}),
        )
        server = base64.b64decode(answer["detail"]["public_key"])
        self._server = load_der_public_key(server)
        assert self._server.public_bytes(Encoding.DER, PublicFormat.PKCS1) == server, "the app reads no other form"

    async def ask(self, *, clock: timedelta = timedelta(), serial: str = "") -> list[Challenge]:
        """The sign-ins that wait. `clock`: how wrong the phone's is."""
        stamp = (datetime.now(UTC) + clock).isoformat()
        serial = serial or self.serial
        fields = {"serial": serial, "timestamp": stamp, "signature": self._sign(serial, stamp)}
        found: list[Challenge] = _read(await self.http.get(self.url, params=fields))["result"]["value"]
        for challenge in found:
            self._check(challenge)
        return found

    def _check(self, challenge: Challenge) -> None:
        """Raises InvalidSignature. The app ignores such challenges."""
        assert challenge["url"] == self.url
        values = [challenge[name] for name in SIGNED]
        if "require_presence" in challenge:
            assert challenge["version"] == "2"
            values.append(challenge["require_presence"])
        self._verify("|".join(values), challenge["signature"])
        if "capabilities" in challenge:
            said = {"capabilities": json.loads(challenge["capabilities"]), "nonce": challenge["nonce"]}
            self._verify(json.dumps(said, separators=(",", ":")), challenge["capabilities_signature"])

    def _verify(self, text: str, signature: str) -> None:
        self._server.verify(base64.b32decode(signature), text.encode(), padding.PKCS1v15(), SHA256())

    async def approve(self, challenge: Challenge, number: str = "") -> bool:
        """`number`: the button that the person taps."""
        assert number in challenge.get("require_presence", "").split(",")
        given = {"presence_answer": number} if number else {}
        return await self._answer(challenge, [number] if number else [], given)

    async def decline(self, challenge: Challenge, reason: str = "") -> bool:
        given = {"decline": "1", **({"decline_reason": reason} if reason else {})}
        return await self._answer(challenge, ["decline", *([reason] if reason else [])], given)

    async def _answer(self, challenge: Challenge, signed: list[str], given: dict[str, str]) -> bool:
        nonce = challenge["nonce"]
        signature = self._sign(nonce, self.serial, *signed)
        answer = await self._post(serial=self.serial, nonce=nonce, signature=signature, **given)
        return bool(answer["result"]["value"])

    def _sign(self, *values: str) -> str:
        signature = self._key.sign("|".join(values).encode(), padding.PKCS1v15(), SHA256())
        return base64.b32encode(signature).decode()

    async def _post(self, **fields: str) -> dict[str, Any]:
        return _read(await self.http.post(self.url, data=fields))


def _read(response: httpx.Response) -> dict[str, Any]:
    answer: dict[str, Any] = response.json()
    if response.status_code != httpx.codes.OK:
        raise Refused(answer["result"]["error"]["message"])
    assert answer["result"]["status"] is True
    return answer
