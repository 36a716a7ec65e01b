"""Directory entries of people. Each value follows two bytes: the number of its attribute, and its length."""

from collections.abc import Iterable

from cluster.services.users.user_details import detail_values
from cluster.state.users.fields import FIELDS
from connectors.directory import active_directory
from connectors.directory.cluster import change_message
from connectors.directory.options import AttributeOptions, ItemOptions
from connectors.directory.plan import Action, Change
from connectors.directory.users import desired_users
from connectors.errors import DirectoryRefused
from connectors.ldap_entries import LdapEntry

MAPPING = AttributeOptions(user_name=("userPrincipalName", "sAMAccountName"))
ASKED = (*active_directory.ATTRIBUTES, *MAPPING.user_name, *MAPPING.phone_attributes, *MAPPING.mail, *MAPPING.language)
ITEM = ItemOptions("staff", country="DE", mail=True)
NOW_S = 1_700_000_000.0


def fuzz_one(data: bytes) -> None:
    enabled = {"useraccountcontrol": (b"512",), "accountexpires": (b"0",)}  # otherwise no other value is converted
    try:
        entry = active_directory.entry_of(LdapEntry("CN=Anna", enabled | _values(data)), NOW_S)
    except DirectoryRefused as refused:
        assert str(refused).isprintable(), "an error message must be one printable line"
        return
    desired = desired_users([(ITEM, [entry])], MAPPING, {})
    assert desired.people or desired.problems, "a person is left out without a reported problem"
    for wanted in desired.people.values():
        message = change_message(Change(Action.ADD, wanted.id, wanted.user_id, wanted.person, wanted.welcome))
        for name, text in detail_values(message.person):
            assert FIELDS[name].parse(text) is not None, f"the cluster refuses {name}"


def _values(data: bytes) -> dict[str, tuple[bytes, ...]]:
    found: dict[str, tuple[bytes, ...]] = {}
    at = 0
    while at + 1 < len(data):
        name, end = ASKED[data[at] % len(ASKED)].lower(), at + 2 + data[at + 1]
        found[name] = (*found.get(name, ()), data[at + 2 : end])
        at = end
    return found


def _packed(values: Iterable[tuple[str, bytes]]) -> bytes:
    return b"".join(bytes([ASKED.index(name), len(value)]) + value for name, value in values)


def seeds() -> dict[str, bytes]:
    known = ("objectGUID", bytes(range(16)))
    anna = [known, ("userPrincipalName", b"Anna@Example.com"), ("mail", b"anna@example.com")]
    numbers = [("telephoneNumber", b"030 901820 x12"), ("mobile", b"none yet"), ("mobile", b"+49 171 1234567")]
    return {
        "whole": _packed([*anna, ("userAccountControl", b"512"), *numbers, ("preferredLanguage", b"pt-BR, en;q=0.5")]),
        "expired": _packed([*anna, ("accountExpires", b"116444736000000000")]),
        "no number": _packed([*anna, ("accountExpires", b"--1")]),
        "no address": _packed([*anna[:2], ("mail", b"anna@\x1b")]),
        "not utf-8": _packed([known, ("sAMAccountName", "Jürgen".encode("latin-1"))]),
        "without an id": _packed(anna[1:]),
    }
