"""Reads the user's IP address from the attribute that the client's option `address_attribute` names."""

from ipaddress import ip_address
from typing import Final

from frontends.addresses import ip_address_in
from frontends.radius.dictionary import AddressAttribute
from frontends.radius.packets import Request, Type, name_of, split_vendor_attribute
from frontends.radius.typed import address_of

LENGTH_MAX: Final = 64
TAG_MAX: Final = b"\x1f"  # a greater first byte belongs to the text (RFC 2868, section 3.3)
VENDOR_HEADER_BYTES: Final = 6


def user_address(request: Request, attribute: AddressAttribute) -> str:
    """Return the IP address, or else the attribute's text for the audit trail, which may be a MAC address.

    An attribute such as Cisco-AVPair occurs several times. If it names different addresses, none of them counts.
    """
    parts = (
        part for each in request.attributes if each[0] == attribute.key[0] for part in split_vendor_attribute(each)
    )
    texts = [_text(*each, attribute) for each in parts if name_of(each) == attribute.key]
    addresses = sorted({found for each in texts if (found := ip_address_in(each))})
    return " ".join(addresses or texts[:1])[:LENGTH_MAX]


def written_address(request: Request, attribute: AddressAttribute) -> str:
    """Return Calling-Station-Id with its port or prefix, as the audit trail records it, or else `user_address`."""
    if attribute != AddressAttribute():
        return user_address(request, attribute)
    return address_of(request.value(Type.CALLING_STATION_ID) or b"")[:LENGTH_MAX]


def _text(kind: int, value: bytes, attribute: AddressAttribute) -> str:
    if kind == Type.VENDOR_SPECIFIC:
        value = value[VENDOR_HEADER_BYTES:]
    if attribute.is_binary:
        return str(ip_address(value)) if len(value) in {4, 16} else value.hex()
    return address_of(value[1:] if attribute.has_tag and value[:1] <= TAG_MAX else value)
