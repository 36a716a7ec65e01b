"""Reads what service providers send: requests and metadata. It is pure.

Both are untrusted. Their size is limited before they are parsed, and a DOCTYPE ends the parsing, so there are no
entities. Signatures are ignored.
"""

import base64
import re
import zlib
from typing import Final, NamedTuple, NoReturn
from xml.etree.ElementTree import Element, TreeBuilder
from xml.parsers import expat

from frontends.saml.names import ASSERTION, METADATA, POST, PROTOCOL, REDIRECT

REQUEST_BYTES_MAX: Final = 16 << 10
METADATA_BYTES_MAX: Final = 256 << 10
COMPARISONS: Final = ("exact", "minimum", "better", "maximum")
_ID: Final = re.compile(r"[A-Za-z0-9_.:-]{1,256}")
_SUBJECT_CHARACTERS_MAX: Final = 256
_NAMESPACE_CHARACTERS_MAX: Final = 256
_INDEX_MAX: Final = 65_535
_PREFIXES: Final = {"samlp": PROTOCOL, "saml": ASSERTION, "md": METADATA}


class Unreadable(Exception):
    """A request or metadata is refused. The message repeats nothing of it."""


class AuthnRequest(NamedTuple):
    """Absent values are empty. `classes` is None if the request does not ask for an authentication context."""

    id: str
    issuer: str
    acs_url: str = ""
    binding: str = ""
    subject: str = ""
    force_authn: bool = False
    is_passive: bool = False
    classes: tuple[str, ...] | None = None
    comparison: str = "exact"
    acs_index: int | None = None
    name_id_format: str = ""


class LogoutRequest(NamedTuple):
    id: str
    issuer: str
    session_index: str


class ServiceProvider(NamedTuple):
    """`acs_urls` has the assertion consumer services with the POST binding, the default one first.

    `slo_url` is where it takes a LogoutResponse with the Redirect binding, if anywhere.
    """

    entity_id: str
    acs_urls: tuple[str, ...]
    acs_indexes: tuple[int | None, ...]
    name_id_formats: tuple[str, ...] = ()
    required_attributes: tuple[str, ...] = ()
    slo_url: str = ""


def request_in(parameter: str, *, is_redirect: bool) -> AuthnRequest | LogoutRequest:
    """Read the parameter `SAMLRequest`. Raises Unreadable."""
    if len(parameter) > 2 * REQUEST_BYTES_MAX:
        raise _too_large(REQUEST_BYTES_MAX)
    try:
        data = base64.b64decode("".join(parameter.split()), validate=True)
    except ValueError:
        raise Unreadable("it is not Base64") from None
    root = _parse_xml(_inflate(data, is_required=is_redirect), REQUEST_BYTES_MAX)
    is_logout = root.tag == f"{{{PROTOCOL}}}LogoutRequest"
    if not (is_logout or root.tag == f"{{{PROTOCOL}}}AuthnRequest") or root.get("Version") != "2.0":
        raise Unreadable("it is not an AuthnRequest or LogoutRequest of SAML 2.0")
    if not _ID.fullmatch(request_id := root.get("ID", "")):
        raise Unreadable("its ID is missing or invalid")
    issuer = root.findtext("saml:Issuer", "", _PREFIXES).strip()
    if is_logout:
        return LogoutRequest(request_id, issuer, root.findtext("samlp:SessionIndex", "", _PREFIXES).strip())
    context = root.find("samlp:RequestedAuthnContext", _PREFIXES)
    policy = root.find("samlp:NameIDPolicy", _PREFIXES)
    request = AuthnRequest(
        id=request_id,
        issuer=issuer,
        acs_url=root.get("AssertionConsumerServiceURL", ""),
        binding=root.get("ProtocolBinding", ""),
        subject=root.findtext("saml:Subject/saml:NameID", "", _PREFIXES).strip(),
        force_authn=_is_true(root, "ForceAuthn"),
        is_passive=_is_true(root, "IsPassive"),
        classes=None if context is None else tuple((each.text or "").strip() for each in context) or None,
        comparison="exact" if context is None else context.get("Comparison", "exact"),
        acs_index=_index(root.get("AssertionConsumerServiceIndex", "")),
        name_id_format="" if policy is None else policy.get("Format", ""),
    )
    if request.comparison not in COMPARISONS or len(request.subject) > _SUBJECT_CHARACTERS_MAX:
        raise Unreadable("its Comparison or Subject is invalid")
    return request


def provider_in(metadata: bytes) -> ServiceProvider:
    """Read the metadata of one service provider. The caller validates the values. Raises Unreadable."""
    entities = _parse_xml(metadata.lstrip(), METADATA_BYTES_MAX).iter(f"{{{METADATA}}}EntityDescriptor")
    providers = [each for each in entities if each.find("md:SPSSODescriptor", _PREFIXES) is not None]
    if len(providers) != 1:
        raise Unreadable(f"it describes {len(providers)} service providers instead of one")
    services = providers[0].findall("md:SPSSODescriptor/md:AssertionConsumerService", _PREFIXES)
    # The default is the first one that says so, or else the first that doesn't deny it.
    services.sort(key=lambda each: (not _is_true(each, "isDefault"), "isDefault" in each.attrib))
    if not (posted := [each for each in services if each.get("Binding") == POST]):
        raise Unreadable("it has no assertion consumer service with the HTTP-POST binding")
    formats = providers[0].findall("md:SPSSODescriptor/md:NameIDFormat", _PREFIXES)
    attributes = providers[0].findall(
        "md:SPSSODescriptor/md:AttributeConsumingService/md:RequestedAttribute", _PREFIXES
    )
    logouts = providers[0].findall(f"md:SPSSODescriptor/md:SingleLogoutService[@Binding='{REDIRECT}']", _PREFIXES)
    return ServiceProvider(
        providers[0].get("entityID", "").strip(),
        tuple(each.get("Location", "").strip() for each in posted),
        tuple(_index(each.get("index", "")) for each in posted),
        tuple(filter(None, ((each.text or "").strip() for each in formats))),
        tuple(each.get("Name", "") for each in attributes if _is_true(each, "isRequired")),
        next((each.get("ResponseLocation", each.get("Location", "")).strip() for each in logouts), ""),
    )


def _index(text: str) -> int | None:
    return int(text) if re.fullmatch(r" *[0-9]{1,5} *", text) and int(text) <= _INDEX_MAX else None


def _inflate(data: bytes, *, is_required: bool) -> bytes:
    """Inflate at most one byte more than the limit. Some libraries compress with the POST binding too."""
    inflater = zlib.decompressobj(-zlib.MAX_WBITS)
    try:
        inflated = inflater.decompress(data, REQUEST_BYTES_MAX + 1)
    except zlib.error:
        inflated = b""
    if inflater.eof or len(inflated) > REQUEST_BYTES_MAX:
        return inflated
    if is_required:
        raise Unreadable("it is not compressed with DEFLATE")
    return data


def _parse_xml(data: bytes, bytes_max: int) -> Element:
    if len(data) > bytes_max:
        raise _too_large(bytes_max)
    builder = TreeBuilder()
    parser = expat.ParserCreate(namespace_separator="}")
    parser.StartDoctypeDeclHandler = _refuse_doctype
    parser.StartNamespaceDeclHandler = _check_namespace
    parser.StartElementHandler = lambda tag, attributes: builder.start(f"{{{tag}", attributes)
    parser.EndElementHandler = lambda tag: builder.end(f"{{{tag}")
    parser.CharacterDataHandler = builder.data
    try:
        parser.Parse(data, True)
    except expat.ExpatError, LookupError, ValueError:  # the last two for unknown encodings
        raise Unreadable("it is not well-formed XML") from None
    return builder.close()


def _refuse_doctype(*_: object) -> NoReturn:
    raise Unreadable("it has a DOCTYPE")


def _check_namespace(_prefix: str | None, uri: str | None) -> None:
    """Every element's name repeats its namespace, so a long one would multiply the size like an entity."""
    if len(uri or "") > _NAMESPACE_CHARACTERS_MAX:
        raise Unreadable(f"it has a namespace of more than {_NAMESPACE_CHARACTERS_MAX} characters")


def _too_large(bytes_max: int) -> Unreadable:
    return Unreadable(f"it is larger than {bytes_max >> 10} KiB")


def _is_true(element: Element, attribute: str) -> bool:
    return element.get(attribute, "").strip().lower() in {"true", "1"}
