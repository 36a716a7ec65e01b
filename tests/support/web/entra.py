"""A stand-in for Microsoft Entra ID: its signed hints, and the forms that it posts."""

import base64
import json
import secrets
import time
from dataclasses import dataclass, field
from html.parser import HTMLParser
from pathlib import Path
from typing import Any
from uuid import NAMESPACE_DNS, uuid5

import jwt
from cryptography import x509
from cryptography.hazmat.primitives.asymmetric import rsa
from joserfc import jwt as joserfc_jwt
from joserfc.jwk import RSAKey

ISSUER = "https://login.entra.localhost/72f988bf-0000-4000-8000-2d7cd011db47/v2.0"
TENANT = "72f988bf-0000-4000-8000-2d7cd011db47"
CLIENT = "600b719b-0000-4000-8000-3c4a8dc31885"
REDIRECT = "https://login.entra.localhost/common/federation/externalauthprovider"
PERSON = str(uuid5(NAMESPACE_DNS, "anna@example.org"))
BACKDATED_S = 300
KEY_ID = "a stand-in"
AMR = ["face", "fido", "fpt", "hwk", "iris", "otp", "pop", "retina", "sc", "sms", "swk", "tel", "vbm"]
NOT_GIVEN: Any = object()


@dataclass
class StandIn:
    """Its key and values; `up --web` writes those of a development cluster into a file."""

    key: RSAKey = field(default_factory=lambda: RSAKey.generate_key(2048, {"kid": KEY_ID}))
    issuer: str = ISSUER
    tenant: str = TENANT
    client: str = CLIENT
    redirect_uri: str = REDIRECT
    person: str = "anna@example.org"

    @classmethod
    def of(cls, addresses: dict[str, str]) -> StandIn:
        """Of the addresses in `DIR/web/addresses.json`."""
        pem = Path(addresses["entra_private_key_file"]).read_bytes()
        return cls(
            key=RSAKey.import_key(pem, {"kid": addresses["entra_key_id"]}),
            issuer=addresses["entra_issuer"],
            tenant=addresses["entra_tenant_id"],
            client=addresses["entra_client_id"],
            redirect_uri=addresses["entra_redirect_uri"],
        )

    def key_set(self) -> str:
        return json.dumps({"keys": [self.key.as_dict(private=False)]})

    def hint(self, now_s: float | None = None, **changes: Any) -> str:
        """Issued expired and dated five minutes back, as Microsoft does. Each person has another object id."""
        now = int(time.time() if now_s is None else now_s) - BACKDATED_S
        claims = {
            "ver": "2.0",
            "iss": self.issuer,
            "sub": "mBfcvuhSHkDWVgV72x2r",
            "aud": self.client,
            "iat": now,
            "nbf": now,
            "exp": now - 1,
            "name": "Anna",
            "preferred_username": self.person,
            "upn": self.person,
            "oid": str(uuid5(NAMESPACE_DNS, self.person)),
            "tid": self.tenant,
        } | changes
        claims = {name: value for name, value in claims.items() if value is not NOT_GIVEN}
        return joserfc_jwt.encode({"typ": "JWT", "alg": "RS256", "kid": str(self.key.kid)}, claims, self.key)

    def form(self, now_s: float | None = None, hint: dict[str, Any] | None = None, **changes: Any) -> dict[str, str]:
        """What Microsoft's page posts. `hint`: changed claims."""
        acr = {"essential": True, "values": ["possessionorinherence"]}
        amr = {"essential": True, "values": AMR}
        fields = {
            "scope": "openid",
            "response_type": "Id_token",
            "response_mode": "form_post",
            "client_id": self.client,
            "redirect_uri": self.redirect_uri,
            "nonce": secrets.token_urlsafe(16),
            "state": '"><b>' + "s" * 900,
            "client-request-id": "72826bb4-abb7-4221-b253-100f530b4b0a",
            "id_token_hint": self.hint(now_s, **(hint or {})),
            "claims": json.dumps({"id_token": {"acr": acr, "amr": amr}}),
        } | changes
        return {name: value for name, value in fields.items() if value is not NOT_GIVEN}


class _Forms(HTMLParser):
    def __init__(self) -> None:
        super().__init__()
        self.action = ""
        self.fields: dict[str, str] = {}

    def handle_starttag(self, tag: str, attrs: list[tuple[str, str | None]]) -> None:
        given = {name: value or "" for name, value in attrs}
        if tag == "form":
            self.action = given["action"]
        elif tag == "input":
            self.fields[given["name"]] = given.get("value", "")


def form_in(html: str) -> tuple[str, dict[str, str]]:
    """Where a page's form goes to, and its fields."""
    parser = _Forms()
    parser.feed(html)
    return parser.action, parser.fields


def claims_by_certificate(token: str, key_set: dict[str, Any], issuer: str, audience: str) -> dict[str, Any]:
    """The claims of our token, accepted by the published certificate alone."""
    key = next(each for each in key_set["keys"] if each["kid"] == jwt.get_unverified_header(token)["kid"])
    public = x509.load_der_x509_certificate(base64.b64decode(key["x5c"][0])).public_key()
    assert isinstance(public, rsa.RSAPublicKey)
    claims: dict[str, Any] = jwt.decode(
        token, jwt.Key.load(public, "RS256"), ["RS256"], issuer=issuer, audience=audience
    )
    assert len(claims["amr"]) == 1, "Microsoft takes one method"
    assert claims["amr"][0] in AMR, "Microsoft takes only the methods of its own list"
    return claims
