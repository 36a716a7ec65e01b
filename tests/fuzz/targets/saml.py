"""SAML requests and metadata. Each input is tried as metadata, and as a request in each encoding."""

from contextlib import suppress

from frontends.saml import contexts, writing
from frontends.saml.names import urls_of
from frontends.saml.reading import Unreadable, provider_in, request_in
from tests.support.saml.documents import ACS, GATEWAY, context, deflated, encoded, request


def fuzz_one(data: bytes) -> None:
    with suppress(Unreadable):
        assert provider_in(data).acs_urls
    for parameter, is_redirect in ((encoded(data), False), (encoded(data), True), (data.decode("latin-1"), False)):
        try:
            found = request_in(parameter, is_redirect=is_redirect)
        except Unreadable:
            continue
        contexts.demands_of(contexts.acceptable(found.classes, found.comparison))
        writing.failure(urls_of("", "vpn"), writing.ResponseEnvelope("1", found.id, found.issuer, ACS, 0), "NoPassive")


def seeds() -> dict[str, bytes]:
    inner = "<Subject><NameID>anna</NameID></Subject>" + context("https://refeds.org/profile/mfa", "minimum")
    whole = b'<?xml version="1.0" encoding="utf-8"?>' + request(inner, ForceAuthn="1", AssertionConsumerServiceURL=ACS)
    return {"metadata": GATEWAY, "post": whole, "redirect": deflated(whole), "parameter": encoded(whole).encode()}
