"""Sends the requests of privacyIDEA's providers, as read in their source: 3.8.0 for Windows, and 1.4.1 for AD FS."""

import hashlib
import json
import os
from collections.abc import Callable
from typing import Any

import httpx
from fido2 import cbor
from fido2.cose import ES256, CoseKey
from fido2.utils import websafe_decode, websafe_encode


class Provider:
    """`detail` is that of the latest challenge. Like both providers, it keeps the transaction after a rejection.

    The credential provider polls only until a rejection, and waits for a security key if that is the preferred mode.
    `offline` has its stored keys by serial, and `renewals` counts the refills that have extended them.
    """

    def __init__(self, client: httpx.AsyncClient, url: str, /, *, is_windows: bool, **fields: str) -> None:
        self._client, self.url, self._is_windows, self.fields = client, url, is_windows, fields
        self.detail: dict[str, Any] = {}
        self.offline: dict[str, dict[str, Any]] = {}
        self.is_polling, self.waits_for_key, self.renewals = False, False, 0

    async def send(self, typed: str, **more: str) -> bool | str:
        """Returns the decision, or the next prompt."""
        assert more or not self.waits_for_key, "the screen waits for a security key, and shows no field"
        response = await self._client.post(f"{self.url}/validate/check", data=self.fields | {"pass": typed} | more)
        self.answer = response.json()
        result, self.is_polling, self.waits_for_key = self.answer.get("result", {}), False, False
        for item in self.answer.get("auth_items", {}).get("offline", ()):
            assert {"credentialId", "rpId", "pubKey"} <= item["response"].keys(), "it would be taken for offline codes"
            self.offline[self.answer["detail"]["serial"]] = item
        if result.get("error", {}).get("code") == 904:
            del self.fields["transaction_id"]  # the credential provider returns to its first step
        if result.get("authentication") != "CHALLENGE":
            return result.get("authentication") == "ACCEPT"
        self.detail = self.answer["detail"]
        self.fields["transaction_id"] = self.detail["transaction_id"]
        self.is_polling = self._challenge("push") is not None
        self.waits_for_key = self._is_windows and self.detail["preferred_client_mode"] == "webauthn"
        return self.detail["message"]

    async def poll(self) -> bool | str:
        if not (self.is_polling if self._is_windows else self._challenge("push")):
            return False
        query = {"transaction_id": self.fields["transaction_id"]}
        polled = await self._client.get(f"{self.url}/validate/polltransaction", params=query)
        return polled.json()["result"]["value"] and await self.send("")

    @property
    def passkey_options(self) -> str:
        if not (challenge := self._challenge("webauthn")):
            return ""
        options = challenge["attributes"]["webAuthnSignRequest"]
        assert all(options[each] for each in ("allowCredentials", "challenge", "rpId", "userVerification"))
        return json.dumps(options)

    async def send_passkey(self, assertion: str) -> bool:
        """For Windows, this is the case of a key with several assertions, in which any `result` logs the user on."""
        name, parts = map(json.loads(assertion).get, ("id", "response"))
        if not self._is_windows:
            handle = websafe_decode(parts.get("userHandle", "")).decode(errors="replace")
            return await self.send("", credential_id=name, **parts | {"userHandle": handle}) is True
        await self.send(
            "",
            credentialid=name,
            clientdata=parts["clientDataJSON"],
            authenticatordata=parts["authenticatorData"],
            signaturedata=parts["signature"],
        )
        assert "username" not in self.answer.get("detail", {}), "the provider would log on that name"
        return "result" in self.answer

    async def refill(self) -> None:
        """The credential provider does this before each use of a security key, online or offline."""
        for serial, item in [*self.offline.items()]:
            fields = {"refilltoken": item["refilltoken"], "serial": serial, "pass": ""}
            self.answer = (await self._client.post(f"{self.url}/validate/offlinerefill", data=fields)).json()
            if self.answer.get("result", {}).get("error", {}).get("code") == 905:
                del self.offline[serial]
            elif renewed := self.answer.get("auth_items", {}).get("offline", [{}])[0].get("refilltoken"):
                item["refilltoken"], self.renewals = renewed, self.renewals + 1

    def log_on_offline(self, sign: Callable[[str], str]) -> str | None:
        """Verify a security key with the stored ones, and return the name that Windows logs on."""
        for item in self.offline.values():
            stored = item["response"]
            options = {"challenge": websafe_encode(os.urandom(64)), "rpId": stored["rpId"]}
            signed = json.loads(sign(json.dumps(options | {"allowCredentials": [{"id": stored["credentialId"]}]})))
            if signed["id"] == stored["credentialId"]:
                parts = {name: websafe_decode(each) for name, each in signed["response"].items() if each}
                key = CoseKey.parse(cbor.decode(bytes.fromhex(stored["pubKey"])))
                assert isinstance(key, ES256)
                assert parts["authenticatorData"].startswith(hashlib.sha256(stored["rpId"].encode()).digest())
                key.verify(
                    parts["authenticatorData"] + hashlib.sha256(parts["clientDataJSON"]).digest(), parts["signature"]
                )
                return item["username"]
        return None

    def _challenge(self, kind: str) -> dict[str, Any] | None:
        return next((each for each in self.detail.get("multi_challenge", ()) if each["type"] == kind), None)
