"""Merges the attributes of a user's groups, of a client and of an upstream server. There is no I/O here."""

import re
from collections import defaultdict
from collections.abc import Iterable, Sequence

from frontends.radius.packets import Attribute, Type, name_of, select_attributes, split_vendor_attribute

# Vendors' attributes that hold a pair of a name and a value (`AVPair`): the vendor type by the vendor's number.
PAIRS = {
    9: 1,  # Cisco
    94: 1,  # Nokia
    674: 1,  # Dell EMC
    2011: 188,  # Huawei
    2636: 52,  # Juniper
    6027: 1,  # Force10
    8744: 0,  # Colubris
    25506: 210,  # H3C
    26928: 8,  # Aerohive
    30065: 1,  # Arista
    35098: 1,  # Pica8
    35265: 1,  # Eltex
    37538: 2,  # Big Switch
}
# An acceptance may have one of each (RFC 2865, section 5.44; RFC 2869, section 5.19; RFC 3162, section 3).
TIMEOUTS = frozenset({27, 28})  # Session-Timeout, Idle-Timeout
# Such as Service-Type (6), Framed-IP-Address (8), Port-Limit (62) and Framed-Pool (88).
ONLY_ONCE = frozenset({1, 6, 7, 8, 9, 10, 12, 15, 16, 19, 20, 23, 29, 62, 85, 88, 96, 100})
VLAN = 81  # Tunnel-Private-Group-Id, of which each tunnel has one
FILTER_RULE = 92  # NAS-Filter-Rule. The order of the rules matters, so lists are not combined
MOSTLY_ONCE = frozenset({11, 25, VLAN, FILTER_RULE, Type.VENDOR_SPECIFIC})  # Filter-Id, Class
ROUTES = frozenset({22, 99, 170})  # Framed-Route, Framed-IPv6-Route, Route-IPv6-Information
TAG_MAX = 0x1F  # RFC 2868, section 3.6: a greater first byte belongs to the value
_PAIR_NAME = re.compile(rb"[\w:#-]{1,64}(?= ?[=*])")
_ADDING = (":route", ":route-set")
_SETTING = re.compile(
    rb"[^=*]*#.*|(?:ip(?:v6)?:route|ipsec:route-set)\b.*|\w+:interface-config=\S+ \S+|[^=*]*", re.DOTALL
)
_LEVEL = re.compile(rb"(?:shell:)?priv-lvl[=*]", re.IGNORECASE)


def setting_of(attribute: Attribute) -> bytes:
    """A key for what the attribute sets: its kind, and the name in a text such as `shell:priv-lvl=15`.

    Cisco's and other vendors' `AVPair` attributes hold pairs of a name and a value. A `*` instead of `=` marks a value
    that the gateway may ignore. Each route, numbered line of a list, and command of an interface is a setting.
    """
    name = name_of(attribute)
    (kind, value) = attribute
    if kind != Type.VENDOR_SPECIFIC or PAIRS.get(int.from_bytes(value[:4], "big")) != int.from_bytes(value[4:5], "big"):
        return name
    pair = _SETTING.match(value[6:])
    return name + (pair[0].strip().lower().replace(b"shell:priv-lvl", b"priv-lvl") if pair else b"")


def merge_attributes(*sources: Iterable[Attribute]) -> tuple[Attribute, ...]:
    """The attributes of all sources. If several set the same, the earliest one wins."""
    found: list[Attribute] = []
    named: set[bytes] = set()
    for source in sources:
        fresh = [*select_attributes(source, lambda part: setting_of(part) not in named)]
        found += fresh
        named.update(setting_of(part) for each in fresh for part in split_vendor_attribute(each))
    return tuple(found)


def with_upstream(ours: Sequence[Attribute], theirs: Sequence[Attribute]) -> tuple[Attribute, ...]:
    """Merge as `merge_attributes` does, but also keep the upstream server's routes to this user's networks."""
    found = merge_attributes(ours, theirs)
    return found + tuple(each for each in theirs if each[0] in ROUTES and each not in found)


def find_replaced_labels(given: Iterable[Attribute], sent: Iterable[Attribute]) -> frozenset[str]:
    """The labels of attributes that were given, and aren't sent."""
    return frozenset(map(_label, _parts(given) - _parts(sent)))


def find_disputed_labels(groups: Sequence[Iterable[Attribute]]) -> frozenset[str]:
    """The labels of attributes that several groups set differently, although a gateway may take only one value."""
    values: defaultdict[str, set[frozenset[Attribute]]] = defaultdict(set)
    for group in groups if sum(map(bool, groups)) > 1 else ():
        own = {part for part in _parts(group) if part[0] in MOSTLY_ONCE}
        for label in {*map(_label, own)}:
            values[label].add(frozenset(part for part in own if _label(part) == label))
    return frozenset(label for label, each in values.items() if len(each) > 1 and not label.endswith(_ADDING))


def _parts(attributes: Iterable[Attribute]) -> set[Attribute]:
    return {part for each in attributes for part in split_vendor_attribute(each)}


def _label(attribute: Attribute) -> str:
    """Label an attribute for the log: `92`, `26.2636.3` (vendor and type), or `26.9.1 ip:inacl#1` (a pair)."""
    kind, value = attribute
    if kind != Type.VENDOR_SPECIFIC:
        return str(kind)
    vendor = int.from_bytes(value[:4], "big")
    own = int.from_bytes(value[4:5], "big")
    pair = _PAIR_NAME.match(value[6:]) if PAIRS.get(vendor) == own else None
    return f"{kind}.{vendor}.{own} {pair[0].decode().lower() if pair else ''}".rstrip()


def added_up(groups: Sequence[Sequence[Attribute]]) -> tuple[Attribute, ...]:
    """Combine the attributes of all groups. For single-valued attributes the first wins; for timeouts, the shortest."""
    found = dict.fromkeys(each for group in groups for each in group if each[0] != FILTER_RULE)
    rules = next(filter(None, ([each for each in group if each[0] == FILTER_RULE] for group in groups)), [])
    only: dict[bytes, bytes] = {}
    for kind, value in found:
        if kind in TIMEOUTS:
            before = only.get(key := _single_setting((kind, value)), value)
            only[key] = min(before, value, key=lambda seconds: (not any(seconds), seconds))  # 0: none
        elif key := _single_setting((kind, value)):
            only.setdefault(key, value)
    return (*(each for each in found if only.get(_single_setting(each), each[1]) == each[1]), *rules)


def _single_setting(attribute: Attribute) -> bytes:
    """A key for what the attribute sets, if that can have only one value; empty otherwise."""
    name = name_of(attribute)
    (kind, value) = attribute
    if kind == VLAN:
        return name + (value[:1].strip(b"\0") if value[:1] <= bytes([TAG_MAX]) else b"")
    is_level = kind == Type.VENDOR_SPECIFIC and _LEVEL.match(value[6:])
    return name if is_level or kind in TIMEOUTS or kind in ONLY_ONCE else b""
