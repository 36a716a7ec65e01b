"""Sends the requests of privacyIDEA's providers, as read in their source: 3.8.0 for Windows, and 1.4.1 for AD FS."""

import json
from typing import Any

import httpx
from fido2.utils import websafe_decode


class Provider:
    """`detail` is that of the latest challenge. Like both providers, it keeps the transaction after a rejection."""

    def __init__(self, client: httpx.AsyncClient, url: str, /, *, is_windows: bool, **fields: str) -> None:
        self._client, self.url, self._is_windows, self.fields = client, url, is_windows, fields
        self.detail: dict[str, Any] = {}

    async def send(self, typed: str, **more: str) -> bool | str:
        """Returns the decision, or the next prompt."""
        response = await self._client.post(f"{self.url}/validate/check", data=self.fields | {"pass": typed} | more)
        self.answer = response.json()
        result = self.answer.get("result", {})
        if result.get("error", {}).get("code") == 904:
            del self.fields["transaction_id"]  # the credential provider returns to its first step
        if result.get("authentication") != "CHALLENGE":
            return result.get("authentication") == "ACCEPT"
        self.detail = self.answer["detail"]
        self.fields["transaction_id"] = self.detail["transaction_id"]
        return self.detail["message"]

    async def poll(self) -> bool | str:
        if not self._challenge("push"):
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

    def _challenge(self, kind: str) -> dict[str, Any] | None:
        return next((each for each in self.detail.get("multi_challenge", ()) if each["type"] == kind), None)
