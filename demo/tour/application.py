"""The demo's sample application: an OpenID Connect client, with pushed requests and PKCE."""

import secrets
import ssl
from base64 import urlsafe_b64encode
from dataclasses import dataclass
from hashlib import sha256
from pathlib import Path
from typing import Any, Final
from urllib.parse import urlencode

import httpx
from joserfc import jwt
from joserfc.errors import JoseError
from joserfc.jwk import KeySet

CLIENT: Final = "demo"  # the application in the site file, and its secret
CALLBACK: Final = "/application/callback"
SCOPE: Final = "openid profile email"
WAITING_MAX: Final = 100
TIMEOUT_S: Final = 15.0


class NotSignedIn(Exception):
    """The sign-in failed. The message is for the user."""


@dataclass(frozen=True, slots=True)
class _Begun:
    nonce: str
    verifier: str


class SampleApplication:
    """Signs users in at the provider `issuer`. `url` is the demo's own."""

    def __init__(self, url: str, issuer: str, secret_file: Path, tls: ssl.SSLContext) -> None:
        self._redirect_uri, self._issuer, self._secret_file, self._tls = url + CALLBACK, issuer, secret_file, tls
        self._waiting: dict[str, _Begun] = {}  # by state

    async def begin(self, user: str) -> str:
        """Return the URL at which a user signs in. `user` only fills in the name. Raises NotSignedIn."""
        state, begun = secrets.token_urlsafe(), _Begun(secrets.token_urlsafe(), secrets.token_urlsafe())
        challenge = urlsafe_b64encode(sha256(begun.verifier.encode()).digest()).decode().rstrip("=")
        fields = {"response_type": "code", "scope": SCOPE, "redirect_uri": self._redirect_uri, "login_hint": user}
        fields |= {"state": state, "nonce": begun.nonce, "code_challenge": challenge, "code_challenge_method": "S256"}
        provider = await self._fetch(f"{self._issuer}/.well-known/openid-configuration")
        pushed = await self._fetch(provider["pushed_authorization_request_endpoint"], fields)
        self._waiting = dict([*self._waiting.items(), (state, begun)][-WAITING_MAX:])
        query = urlencode({"client_id": CLIENT, "request_uri": pushed["request_uri"]})
        return f"{provider['authorization_endpoint']}?{query}"

    async def finish(self, state: str, code: str) -> dict[str, Any]:
        """Exchange the code, and return the claims of the verified ID token. Raises NotSignedIn."""
        begun = self._waiting.pop(state, None)
        if begun is None:
            raise NotSignedIn("This sign-in has expired or was already completed.")
        if not code:
            raise NotSignedIn("Watchword did not confirm the sign-in.")
        provider = await self._fetch(f"{self._issuer}/.well-known/openid-configuration")
        fields = {"grant_type": "authorization_code", "code": code, "redirect_uri": self._redirect_uri}
        tokens = await self._fetch(provider["token_endpoint"], fields | {"code_verifier": begun.verifier})
        keys = KeySet.import_key_set(await self._fetch(provider["jwks_uri"]))
        expected = {"iss": self._issuer, "aud": CLIENT, "nonce": begun.nonce}
        required: dict[str, Any] = {name: {"essential": True, "value": value} for name, value in expected.items()}
        try:
            claims = jwt.decode(tokens["id_token"], keys, algorithms=["RS256"]).claims
            jwt.JWTClaimsRegistry(leeway=5, **required).validate(claims)
        except JoseError:
            raise NotSignedIn("The ID token is not valid for this sign-in.") from None
        return claims

    async def _fetch(self, url: str, fields: dict[str, str] | None = None) -> Any:
        """Get JSON from the provider, or post a form with the client's secret. Raises NotSignedIn."""
        try:
            async with httpx.AsyncClient(verify=self._tls, trust_env=False, timeout=TIMEOUT_S) as http:
                if fields is None:
                    return (await http.get(url)).raise_for_status().json()
                secret = self._secret_file.read_text().strip()
                return (await http.post(url, data=fields, auth=(CLIENT, secret))).raise_for_status().json()
        except (httpx.HTTPError, OSError, ValueError):
            raise NotSignedIn("Watchword is unavailable or refused the request. Are most nodes running?") from None
