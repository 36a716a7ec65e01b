"""Writes and signs responses, and writes metadata. It is pure.

Documents are built as trees and never from text, so no name or group can become markup.
"""

import base64
import zlib
from collections.abc import Iterable, Mapping, Sequence
from datetime import UTC, datetime
from typing import Final, NamedTuple
from urllib.parse import urlencode

from cryptography import x509
from cryptography.hazmat.primitives.asymmetric.padding import PKCS1v15
from cryptography.hazmat.primitives.asymmetric.rsa import RSAPrivateKey
from cryptography.hazmat.primitives.hashes import SHA256
from cryptography.hazmat.primitives.serialization import Encoding
from lxml import etree
from signxml.algorithms import CanonicalizationMethod, DigestAlgorithm, SignatureMethod
from signxml.signer import XMLSigner

from frontends.saml.names import ASSERTION, METADATA, POST, PROTOCOL, REDIRECT, SAML, SIGNATURE, Urls

CLOCK_SKEW_S: Final = 60
VALID_S: Final = 300
INDEX_PREFIX: Final = "_s"
_NAMESPACES: Final = {"samlp": PROTOCOL, "saml": ASSERTION, "md": METADATA, "ds": SIGNATURE}
type Element = etree._Element  # noqa: SLF001 - lxml has no other name for it


class Signer(NamedTuple):
    """An application's identity provider. The first certificate belongs to `key`, and a second one to the next key."""

    urls: Urls
    key: RSAPrivateKey
    certificates: Sequence[x509.Certificate]


class ResponseEnvelope(NamedTuple):
    """What every response has. `request_id` is empty if the sign-in has started at Watchword."""

    id: str
    request_id: str
    audience: str
    acs_url: str
    now_s: int


class Statement(NamedTuple):
    """What an assertion says about the user. Attributes without values are left out."""

    name_id: str
    name_id_format: str
    context_class: str
    signed_in_s: int
    attributes: Mapping[str, Sequence[str]]
    session_index: str = ""  # of single sign-on


def success(signer: Signer, envelope: ResponseEnvelope, statement: Statement) -> bytes:
    """A signed response with a signed assertion. Raises ValueError for a character that XML doesn't allow."""
    until = _time(envelope.now_s + VALID_S)
    recipient = _element(
        "saml:SubjectConfirmationData", NotOnOrAfter=until, Recipient=envelope.acs_url, InResponseTo=envelope.request_id
    )
    subject = _element(
        "saml:Subject",
        _element("saml:NameID", text=statement.name_id, Format=statement.name_id_format),
        _element("saml:SubjectConfirmation", recipient, Method=f"{SAML}:cm:bearer"),
    )
    conditions = _element(
        "saml:Conditions",
        _element("saml:AudienceRestriction", _element("saml:Audience", text=envelope.audience)),
        NotBefore=_time(envelope.now_s - CLOCK_SKEW_S),
        NotOnOrAfter=until,
    )
    authentication = _element(
        "saml:AuthnStatement",
        _element("saml:AuthnContext", _element("saml:AuthnContextClassRef", text=statement.context_class)),
        AuthnInstant=_time(statement.signed_in_s),
        SessionIndex=f"{INDEX_PREFIX}{statement.session_index or envelope.id}",
    )
    parts = [subject, conditions, authentication]
    if attributes := [_attribute(name, values) for name, values in statement.attributes.items() if values]:
        parts.append(_element("saml:AttributeStatement", *attributes))
    assertion = _add_issuer_and_time(
        signer.urls, _element("saml:Assertion", *parts, ID=f"_a{envelope.id}"), envelope.now_s
    )
    response = _response(signer.urls, envelope, _status_code("Success"), _sign_element(signer, assertion))
    return etree.tostring(_sign_element(signer, response), encoding="UTF-8")


def failure(urls: Urls, envelope: ResponseEnvelope, status: str) -> bytes:
    """A response without an assertion. `status` is a second-level status code, such as `NoPassive`.

    It is not signed. Anyone can get one, and signature wrapping at a service provider begins with any signed document.
    """
    return etree.tostring(_response(urls, envelope, _status_code("Responder", _status_code(status))), encoding="UTF-8")


def logout_query(signer: Signer, envelope: ResponseEnvelope, relay_state: str) -> dict[str, str]:
    """A LogoutResponse for the Redirect binding (SAML bindings, section 3.4.4.1).

    Anyone can get one. So only the query is signed, which unlike a signed document can't be wrapped into a response.
    """
    status = _element("samlp:Status", _status_code("Success"))
    names = {"ID": f"_l{envelope.id}", "Destination": envelope.acs_url, "InResponseTo": envelope.request_id}
    response = _add_issuer_and_time(
        signer.urls, _element("samlp:LogoutResponse", status, text=None, **names), envelope.now_s
    )
    packed = zlib.compress(etree.tostring(response, encoding="UTF-8"), wbits=-zlib.MAX_WBITS)
    fields = {"SAMLResponse": base64.b64encode(packed).decode()} | ({"RelayState": relay_state} if relay_state else {})
    fields["SigAlg"] = SignatureMethod.RSA_SHA256.value
    signature = signer.key.sign(urlencode(fields).encode(), PKCS1v15(), SHA256())
    return fields | {"Signature": base64.b64encode(signature).decode()}


def metadata(signer: Signer, name_id_format: str) -> bytes:
    descriptor = _element(
        "md:IDPSSODescriptor",
        *map(_key_descriptor, signer.certificates),
        *(
            _element("md:SingleLogoutService", Binding=each, Location=signer.urls.sign_out_url)
            for each in (REDIRECT, POST)
        ),
        _element("md:NameIDFormat", text=name_id_format),
        *(
            _element("md:SingleSignOnService", Binding=each, Location=signer.urls.sign_in_url)
            for each in (REDIRECT, POST)
        ),
        WantAuthnRequestsSigned="false",
        protocolSupportEnumeration=PROTOCOL,
    )
    root = _element("md:EntityDescriptor", descriptor, entityID=signer.urls.entity_id)
    return etree.tostring(root, encoding="UTF-8", xml_declaration=True, pretty_print=True)


def _key_descriptor(certificate: x509.Certificate) -> Element:
    text = base64.b64encode(certificate.public_bytes(Encoding.DER)).decode()
    data = _element("ds:X509Data", _element("ds:X509Certificate", text=text))
    return _element("md:KeyDescriptor", _element("ds:KeyInfo", data), use="signing")


def _attribute(name: str, values: Iterable[str]) -> Element:
    name_format = f"{SAML}:attrname-format:{'uri' if ':' in name else 'basic'}"
    children = (_element("saml:AttributeValue", text=each) for each in values)
    return _element("saml:Attribute", *children, Name=name, NameFormat=name_format)


def _status_code(name: str, *inner: Element) -> Element:
    return _element("samlp:StatusCode", *inner, Value=f"{SAML}:status:{name}")


def _response(urls: Urls, envelope: ResponseEnvelope, code: Element, *assertions: Element) -> Element:
    response = _element(
        "samlp:Response",
        _element("samlp:Status", code),
        *assertions,
        ID=f"_r{envelope.id}",
        Destination=envelope.acs_url,
        InResponseTo=envelope.request_id,
    )
    return _add_issuer_and_time(urls, response, envelope.now_s)


def _add_issuer_and_time(urls: Urls, element: Element, now_s: int) -> Element:
    """Add what assertions and responses share."""
    element.set("Version", "2.0")
    element.set("IssueInstant", _time(now_s))
    element.insert(0, _element("saml:Issuer", text=urls.entity_id))
    return element


def _sign_element(signer: Signer, element: Element) -> Element:
    """The schema wants the signature directly after the issuer."""
    element.insert(1, _element("ds:Signature", Id="placeholder"))
    return XMLSigner(
        signature_algorithm=SignatureMethod.RSA_SHA256,
        digest_algorithm=DigestAlgorithm.SHA256,
        c14n_algorithm=CanonicalizationMethod.EXCLUSIVE_XML_CANONICALIZATION_1_0,
    ).sign(element, key=signer.key, cert=[signer.certificates[0]], reference_uri=element.get("ID"))


def _element(tag: str, /, *children: Element, text: str | None = None, **attributes: str) -> Element:
    """Empty attributes are left out."""
    prefix, name = tag.split(":")
    given = {key: value for key, value in attributes.items() if value}
    element = etree.Element(f"{{{_NAMESPACES[prefix]}}}{name}", given, {prefix: _NAMESPACES[prefix]})
    element.text = text
    element.extend(children)
    return element


def _time(seconds: int) -> str:
    return f"{datetime.fromtimestamp(seconds, UTC):%Y-%m-%dT%H:%M:%SZ}"
