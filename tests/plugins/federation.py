"""Stand-ins for an application, Microsoft Entra ID and AD FS, for a person whose domain is federated.

What they send each other is signed, and each checks what it gets. AD FS sends SAML in XML; here it is a JWT with the
same claims. The stand-in for the plug-in inside AD FS sends what privacyIDEA's provider 1.4 sends.
"""

import time
from dataclasses import dataclass, field
from typing import Any

from joserfc import jwt
from joserfc.jwk import OctKey

from tests.support.web.entra import StandIn, claims_by_certificate, form_in
from tests.support.web.in_process import BASE, OTHER_SITE, Web

METHODS = "http://schemas.microsoft.com/claims/authnmethodsreferences"
MULTIPLE = "http://schemas.microsoft.com/claims/multipleauthn"
PASSWORD = "urn:oasis:names:tc:SAML:1.0:am:password"
UPN = "http://schemas.xmlsoap.org/claims/UPN"


def signed(key: OctKey, **claims: Any) -> str:
    return jwt.encode({"alg": "HS256"}, {"exp": int(time.time()) + 60, **claims}, key)


def checked(key: OctKey, text: str) -> dict[str, Any]:
    return jwt.decode(text, key).claims


@dataclass
class Person:
    """`steps`: where the browser was, and what was typed there."""

    name: str
    password: str
    codes: list[str]
    steps: list[str] = field(default_factory=list)


@dataclass
class Plugin:
    """The plug-in inside AD FS. `address`: with the secret."""

    web: Web
    address: str

    def call(self, **fields: str) -> dict[str, Any]:
        # An empty transaction id is sent, too. `client` comes with `forward_client_ip`.
        data = {"client": "192.0.2.7", **fields}
        agent = {"user-agent": "PrivacyIDEA-ADFS/1.4.1"}
        answer: dict[str, Any] = self.web.client.post(f"{self.address}/validate/check", data=data, headers=agent).json()
        return answer

    def is_right(self, person: Person) -> bool:
        name, _, _ = person.name.partition("@")
        first = self.call(user=name, realm="corp", **{"pass": ""})
        transaction = first.get("detail", {}).get("transaction_id", "")
        person.steps.append("AD FS: code")
        answer = self.call(user=name, realm="corp", transaction_id=transaction, **{"pass": person.codes.pop(0)})
        return answer["result"]["authentication"] == "ACCEPT" and not answer["detail"].get("multi_challenge")


@dataclass
class AdFs:
    """`always`: its access control policy wants a second factor for Microsoft, not only when Microsoft asks for one."""

    key: OctKey
    plugin: Plugin | None
    always: bool = True

    def sign_in(self, asked: dict[str, str], person: Person) -> dict[str, str]:
        person.steps.append("AD FS: password")
        assert person.password == "right"
        methods = [PASSWORD]
        if self.plugin and (self.always or asked.get("wauth") == MULTIPLE):
            assert self.plugin.is_right(person)
            methods.append(MULTIPLE)
        return {"wctx": asked["wctx"], "wresult": signed(self.key, **{UPN: person.name, METHODS: methods})}


@dataclass
class Entra:
    """`behaviour`: the domain's `federatedIdpMfaBehavior`. Conditional Access wants a second factor."""

    key: OctKey
    adfs: AdFs
    web: Web
    external: StandIn
    behaviour: str

    def sign_in(self, asked: dict[str, str], person: Person) -> str:
        """The token for the application."""
        person.steps.append("Entra: name")
        question = {"wa": "wsignin1.0", "wtrealm": "urn:federation:MicrosoftOnline", "wctx": asked["state"]}
        came = self.adfs.sign_in(question, person)
        if self.behaviour == "enforceMfaByFederatedIdp" and not self._has_second_factor(came):
            came = self.adfs.sign_in(question | {"wauth": MULTIPLE}, person)
        accepts = self.behaviour != "rejectMfaByFederatedIdp" and self._has_second_factor(came)
        if not accepts:
            self._ask_watchword(person)
        name = checked(self.adfs.key, came["wresult"])[UPN]
        return signed(self.key, aud=asked["client_id"], nonce=asked["nonce"], upn=name, amr=["pwd", "mfa"])

    def _has_second_factor(self, came: dict[str, str]) -> bool:
        return MULTIPLE in checked(self.adfs.key, came["wresult"])[METHODS]

    def _ask_watchword(self, person: Person) -> None:
        """External MFA: our page, and our signed answer."""
        self.external.person = person.name
        form = self.external.form()
        _, page = form_in(self.web.post("/entra/authorize", form, OTHER_SITE).text)
        person.steps.append("Watchword: code")
        answered = self.web.post("/entra/answer", {"page": page["page"], "code": person.codes.pop(0)})
        to, fields = form_in(answered.text)
        assert (to, fields["state"]) == (self.external.redirect_uri, form["state"])
        keys = self.web.client.get("/entra/keys").json()
        claims = claims_by_certificate(fields["id_token"], keys, f"{BASE}/entra", self.external.client)
        assert (claims["nonce"], claims["amr"]) == (form["nonce"], ["otp"])


@dataclass
class Application:
    entra: Entra

    def sign_in(self, person: Person) -> dict[str, Any]:
        """What the application knows in the end."""
        person.steps.append("application")
        asked = {"client_id": "application", "nonce": "of the application", "state": "where it began"}
        claims = checked(self.entra.key, self.entra.sign_in(asked, person))
        assert (claims["aud"], claims["nonce"]) == (asked["client_id"], asked["nonce"])
        person.steps.append("application")
        return claims
