"""Encodes attributes that the configuration names, such as `Filter-Id = "staff"`.

The standard attributes are here. Vendors' attributes come from dictionary files in FreeRADIUS's format, which the
option `dictionaries` names.
"""

import logging
import re
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from io import StringIO
from itertools import pairwise
from pathlib import Path
from typing import Any

from pyrad.dictionary import Dictionary, ParseError
from pyrad.packet import AuthPacket

from frontends.errors import ConfigurationError
from frontends.radius.attribute_encryption import Encryption
from frontends.radius.dictionary_lines import lines_of
from frontends.radius.merging import FILTER_RULE
from frontends.radius.options import Values
from frontends.radius.packets import HEADER_BYTES, Attribute, Type, attributes_of

# Attributes that an Access-Accept may have (RFC 2865, section 5.44; RFC 2548; RFC 2868; RFC 2869; RFC 3162; RFC 4675;
# RFC 4849), and those with the user's address, with FreeRADIUS's names.
STANDARD = """
ATTRIBUTE Service-Type 6 integer
ATTRIBUTE Framed-Protocol 7 integer
ATTRIBUTE Framed-IP-Address 8 ipaddr
ATTRIBUTE Framed-IP-Netmask 9 ipaddr
ATTRIBUTE Framed-Routing 10 integer
ATTRIBUTE Filter-Id 11 string
ATTRIBUTE Framed-MTU 12 integer
ATTRIBUTE Framed-Compression 13 integer
ATTRIBUTE Login-IP-Host 14 ipaddr
ATTRIBUTE Login-Service 15 integer
ATTRIBUTE Reply-Message 18 string
ATTRIBUTE Framed-Route 22 string
ATTRIBUTE Class 25 octets
ATTRIBUTE Session-Timeout 27 integer
ATTRIBUTE Idle-Timeout 28 integer
ATTRIBUTE Termination-Action 29 integer
ATTRIBUTE Calling-Station-Id 31 string
ATTRIBUTE Port-Limit 62 integer
ATTRIBUTE Tunnel-Type 64 integer has_tag
ATTRIBUTE Tunnel-Medium-Type 65 integer has_tag
ATTRIBUTE Tunnel-Client-Endpoint 66 string has_tag
ATTRIBUTE Tunnel-Private-Group-Id 81 string has_tag
ATTRIBUTE Acct-Interim-Interval 85 integer
ATTRIBUTE Framed-Pool 88 string
ATTRIBUTE NAS-Filter-Rule 92 string
ATTRIBUTE Framed-Interface-Id 96 ifid
ATTRIBUTE Framed-IPv6-Prefix 97 ipv6prefix
ATTRIBUTE Framed-IPv6-Route 99 string
ATTRIBUTE Framed-IPv6-Pool 100 string
ATTRIBUTE Tunnel-Password 69 string has_tag,encrypt=2
VALUE Service-Type Login-User 1
VALUE Service-Type Framed-User 2
VALUE Service-Type Administrative-User 6
VALUE Service-Type NAS-Prompt-User 7
VALUE Framed-Protocol PPP 1
VALUE Tunnel-Type VLAN 13
VALUE Tunnel-Medium-Type IEEE-802 6
VENDOR Microsoft 311
BEGIN-VENDOR Microsoft
ATTRIBUTE MS-CHAP-MPPE-Keys 12 octets encrypt=1
ATTRIBUTE MS-MPPE-Send-Key 16 octets encrypt=2
ATTRIBUTE MS-MPPE-Recv-Key 17 octets encrypt=2
END-VENDOR Microsoft
"""
CODE_MAX = 255  # FreeRADIUS uses greater numbers internally
ATTRIBUTES_BYTES_MAX = 1500  # a group's, a client's and an upstream server's attributes fit into one packet
# These are valid for one hop, authenticate a packet, or are set by this server itself.
NOT_CONFIGURABLE = frozenset({Type.STATE, Type.PROXY_STATE, Type.MESSAGE_AUTHENTICATOR})
_RULE = re.compile(r"(?:permit|deny)\b")
_NO_DICTIONARY = "this is not a dictionary in FreeRADIUS's format"


@dataclass(frozen=True, slots=True)
class AddressAttribute:
    """The attribute that holds the user's IP address. `key` is as `name_in_packets` returns it."""

    key: bytes = bytes([Type.CALLING_STATION_ID])
    is_binary: bool = False
    has_tag: bool = False


def load(files: Iterable[Path]) -> Any:
    """The standard attributes, and those in the files. Raises ConfigurationError, which names the invalid file."""
    # pyrad warns of what it skips. That matters only if the configuration uses it, and then it is refused by its name.
    logging.getLogger("pyrad").setLevel(logging.ERROR)
    dictionary = Dictionary(StringIO(STANDARD))
    for file in files:
        lines = [*lines_of(file)]
        try:
            dictionary.ReadDictionary(StringIO("".join(f"{line.text}\n" for line in lines)))
        except ParseError as error:
            line = lines[error.line - 1]
            where = f"{line.file}, line {line.number}" if error.line > 0 else file
            raise ConfigurationError(f"{where}: {_NO_DICTIONARY} ({error.msg}); correct it") from error
        except (ValueError, KeyError) as error:
            raise ConfigurationError(f"{file}: {_NO_DICTIONARY} ({error}); correct it") from error
        _check_vendors(dictionary, file)
    return dictionary


def _check_vendors(dictionary: Any, file: Path) -> None:
    """Refuse a vendor's attribute that is declared without its vendor: a gateway would read it as a standard one."""
    vendors = tuple(f"{vendor}-" for vendor in dictionary.vendors.forward if vendor)
    for name, known in dictionary.attributes.items():
        if not known.vendor and known.code <= CODE_MAX and name.startswith(vendors):
            vendor = name.partition("-")[0]
            raise ConfigurationError(
                f"{file}: {name} is not declared as an attribute of {vendor}; write BEGIN-VENDOR {vendor} above it"
            )


def encode_attributes(dictionary: Any, attributes: Mapping[str, Values]) -> tuple[Attribute, ...]:
    """Attributes as in a packet. Raises ConfigurationError, which names an attribute that is unknown or invalid."""
    packet = AuthPacket(id=0, secret=b"-", authenticator=bytes(16), dict=dictionary)
    for name, values in attributes.items():
        known = _look_up_attribute(dictionary, name)
        if known.encrypt or (not known.vendor and known.code in NOT_CONFIGURABLE):
            raise ConfigurationError(f"{name}: this attribute can't be configured; remove it")
        try:
            packet.AddAttribute(name, _as_sent(known, as_tuple(values)))
        except (TypeError, ValueError) as error:
            raise ConfigurationError(
                f"{name}: this is not of the type {known.type}, or is longer than 253 bytes; correct it"
            ) from error
    try:
        data = bytes(packet.ReplyPacket())[HEADER_BYTES:]
    except ValueError as error:
        raise ConfigurationError("an attribute holds at most 253 bytes; shorten it") from error
    if len(data) > ATTRIBUTES_BYTES_MAX:
        raise ConfigurationError(f"attributes: more than {ATTRIBUTES_BYTES_MAX} bytes in total; remove some")
    return tuple(attributes_of(data))


def _as_sent(known: Any, values: Sequence[str | int]) -> Sequence[str | int | bytes]:
    if known.type == "octets":
        return [*map(_octets, values)]
    if not known.vendor and known.code == FILTER_RULE:  # a gateway joins them, and splits at NULs (RFC 4849, section 2)
        pairs = pairwise(map(str, (*values, "")))  # a long rule may have several parts
        return [f"{part}\0" if _RULE.match(following) and "\0" not in part else part for part, following in pairs]
    return values


def name_in_packets(dictionary: Any, name: str) -> bytes:
    """An attribute's key, as `packets.name_of` returns it. Raises ConfigurationError if the attribute is unknown."""
    known = _look_up_attribute(dictionary, name)
    vendor: int = dictionary.vendors.GetForward(known.vendor)
    code: int = known.code
    return bytes([Type.VENDOR_SPECIFIC, *vendor.to_bytes(4, "big"), code] if vendor else [code])


def address_attribute(dictionary: Any, name: str) -> AddressAttribute:
    """Raises ConfigurationError if the attribute is unknown, or can't hold an address."""
    known = _look_up_attribute(dictionary, name)
    if known.encrypt or known.code > CODE_MAX or known.type not in {"string", "ipaddr", "ipv6addr"}:
        raise ConfigurationError(f"address_attribute: {name} can't hold an IP address; name another attribute")
    return AddressAttribute(name_in_packets(dictionary, name), known.type != "string", bool(known.has_tag))


def encryptions_of(dictionary: Any) -> dict[bytes, Encryption]:
    """How each encrypted attribute is encrypted, by the key of `name_in_packets`."""
    return {
        name_in_packets(dictionary, name): Encryption(known.encrypt, known.has_tag)
        for name, known in dictionary.attributes.items()
        if known.encrypt and not known.is_sub_attribute
    }


def names_of(dictionary: Any) -> dict[str, str]:
    """The name of each attribute, by its number: `11`, or `26.9.1` with a vendor's number and type."""
    vendors = {
        name: f"{Type.VENDOR_SPECIFIC:d}.{number}." for name, number in dictionary.vendors.forward.items() if name
    }
    return {
        f"{vendors.get(known.vendor, '')}{known.code}": name
        for name, known in dictionary.attributes.items()
        if not known.is_sub_attribute
    }


def _look_up_attribute(dictionary: Any, name: str) -> Any:
    known = dictionary.attributes.get(name.partition(":")[0])
    if known is None or known.is_sub_attribute:
        raise ConfigurationError(
            f"{name}: this attribute is unknown; name the vendor's dictionary file in `dictionaries`"
        )
    return known


def as_tuple(values: Values) -> tuple[str | int, ...]:
    return values if isinstance(values, tuple) else (values,)


def _octets(value: str | int) -> bytes:
    """Hexadecimal digits after `0x`, otherwise the text itself. pyrad would turn the text "65" into one byte."""
    if not isinstance(value, str):
        raise TypeError("octets are written as text")
    return bytes.fromhex(value[2:]) if value.startswith("0x") else value.encode()
