"""Requests and metadata of a gateway."""

import base64
import zlib
from xml.sax.saxutils import quoteattr

from frontends.saml.names import ASSERTION, METADATA, POST, PROTOCOL, REDIRECT

ENTITY, ACS = "https://vpn.example.org:443/SAML20/SP", "https://vpn.example.org:443/+CSCOE+/acs?tgname=a"
OTHER_ACS = "https://vpn2.example.org/acs"
GATEWAY = f"""<EntityDescriptor xmlns="{METADATA}" entityID="{ENTITY}"><SPSSODescriptor>
<AssertionConsumerService Binding="{REDIRECT}" Location="https://vpn.example.org/unused"/>
<AssertionConsumerService Binding="{POST}" Location="{OTHER_ACS}"/>
<AssertionConsumerService Binding="{POST}" Location="{ACS}" isDefault="true"/>
</SPSSODescriptor></EntityDescriptor>""".encode()


def request(inner: str = "", issuer: str = ENTITY, **attributes: str) -> bytes:
    given = {"xmlns:p": PROTOCOL, "xmlns": ASSERTION, "ID": "_1", "Version": "2.0"} | attributes
    written = " ".join(f"{name}={quoteattr(value)}" for name, value in given.items())
    return f"<p:AuthnRequest {written}><Issuer>{issuer}</Issuer>{inner}</p:AuthnRequest>".encode()


def context(name: str, comparison: str = "exact") -> str:
    reference = f"<AuthnContextClassRef>{name}</AuthnContextClassRef>"
    return f'<p:RequestedAuthnContext Comparison="{comparison}">{reference}</p:RequestedAuthnContext>'


def deflated(document: bytes) -> bytes:
    return zlib.compress(document, wbits=-zlib.MAX_WBITS)


def encoded(data: bytes) -> str:
    return base64.b64encode(data).decode()
