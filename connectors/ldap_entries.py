"""LDAP entries, distinguished names (RFC 4514) and search filters (RFC 4515) as text. Pure."""

import re
from collections.abc import Mapping
from dataclasses import dataclass, field

_COMPONENT = re.compile(r"((?:\\.|[^\\,+])*)([,+]|\Z)", re.DOTALL)
_PLAIN_PART = r"\w+=[\w@.-]+(?: [\w@.-]+)*"
_PLAIN = re.compile(f"{_PLAIN_PART}(?:,{_PLAIN_PART})*", re.ASCII)
_ESCAPE = re.compile(rb"\\([0-9A-Fa-f]{2}|.)", re.DOTALL)


@dataclass(frozen=True, slots=True)
class LdapEntry:
    """An entry as the directory returns it. `values`: by the attribute's name in lower case."""

    name: str
    values: Mapping[str, tuple[bytes, ...]] = field(repr=False)

    def texts(self) -> dict[str, tuple[str, ...]]:
        return {name: tuple(value.decode("utf-8", "replace") for value in each) for name, each in self.values.items()}

    def text(self, name: str) -> str:
        """The attribute's first value; "" if there is none."""
        return self.value(name).decode("utf-8", "replace")

    def value(self, name: str) -> bytes:
        """The attribute's first value; b"" if there is none."""
        return next(iter(self.values.get(name.lower(), ())), b"")


def escape_for_filter(value: str) -> str:
    """Escape a value for a filter."""
    return re.sub(r"[\\*()\0]", _escape_as_hex, value)


def escape_for_name(value: str) -> str:
    """Escape a value for a distinguished name, so that it stays one value."""
    return re.sub(r'[\\"+,;<=>\0]|\A[ #]| \Z', _escape_as_hex, value)


def standard_filter(text: str) -> str:
    r"""Rewrite what OpenLDAP and Windows accept beyond RFC 4515: line breaks, escapes like `\(`, and `(!cn=a)`."""
    text = re.sub(r"\\([\\*()])", lambda found: escape_for_filter(found[1]), text)
    text = re.sub(r"(?<=[()])\s+(?=[()&|!])|\s+(?=\()", "", text)
    return re.sub(r"\(!\s*+([^()]+)\)", r"(!(\1))", text)


def canonical_name(name: str) -> str:
    """A distinguished name in a form that can be compared: case, spaces and the style of escapes don't matter."""
    if _PLAIN.fullmatch(name):  # most are, and a synchronization needs this for every member of every group
        return name.lower()
    return ",".join("+".join(sorted(f"{kind}={escape_for_name(value)}" for kind, value in rdn)) for rdn in _rdns(name))


def domain_of(name: str) -> str:
    """The DNS name in a distinguished name, in lower case: corp.example for OU=Staff,DC=corp,DC=example."""
    if _PLAIN.fullmatch(name):  # as above
        return ".".join(each[3:] for each in name.lower().split(",") if each.startswith("dc="))
    return ".".join(value for rdn in _rdns(name) for kind, value in rdn if kind == "dc")


def _rdns(name: str) -> list[list[tuple[str, str]]]:
    rdns: list[list[tuple[str, str]]] = [[]]
    for component, separator in _COMPONENT.findall(name):
        kind, _, value = component.partition("=")
        if "\\" in value:
            value = _ESCAPE.sub(_unescape_match, value.encode()).decode("utf-8", "backslashreplace")
        rdns[-1].append((kind.strip().casefold(), " ".join(value.casefold().split())))
        if not separator:
            break
        if separator == ",":
            rdns.append([])
    return rdns


def _escape_as_hex(found: re.Match[str]) -> str:
    return f"\\{ord(found[0]):02x}"


def _unescape_match(found: re.Match[bytes]) -> bytes:
    return bytes.fromhex(found[1].decode()) if len(found[1]) == 2 else found[1]
