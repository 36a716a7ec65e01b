"""The URIs that SAML 2.0 defines, and the URLs of an application's identity provider."""

from typing import Final, NamedTuple

SAML: Final = "urn:oasis:names:tc:SAML:2.0"
PROTOCOL = f"{SAML}:protocol"
ASSERTION = f"{SAML}:assertion"
METADATA = f"{SAML}:metadata"
SIGNATURE: Final = "http://www.w3.org/2000/09/xmldsig#"
POST = f"{SAML}:bindings:HTTP-POST"
REDIRECT = f"{SAML}:bindings:HTTP-Redirect"
NAME_ID_FORMATS: Final = {
    "name": "urn:oasis:names:tc:SAML:1.1:nameid-format:unspecified",
    "email": "urn:oasis:names:tc:SAML:1.1:nameid-format:emailAddress",
    "permanent_id": f"{SAML}:nameid-format:persistent",
}


class Urls(NamedTuple):
    """Each application has an identity provider of its own, because it has its own key."""

    entity_id: str
    metadata_url: str
    sign_in_url: str
    sign_out_url: str
    certificate_url: str
    start_url: str


def urls_of(base: str, application: str, entity_id: str | None = None) -> Urls:
    """By default, the entity ID is the URL of the metadata."""
    root = f"{base.removesuffix(':443')}/saml/{application}"
    urls = [f"{root}/{each}" for each in ("metadata", "sso", "signed-out", "certificate", "start")]
    return Urls(entity_id or urls[0], *urls)
