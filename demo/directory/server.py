"""A small, read-only LDAP server (RFC 4511) with simple binds, searches and comparisons.

It has no TLS, compares all values as text without regard to case, and ignores controls, so a search has one page.
"""

import asyncio
from collections.abc import Callable, Collection, Mapping, Sequence
from contextlib import closing, suppress
from typing import Final

from connectors.ldap import Code, Scope
from connectors.ldap_entries import canonical_name
from demo.directory.entries import Entries
from frontends.ldap_proxy import frames
from frontends.ldap_proxy.frames import SEQUENCE, SET, STRING, Malformed, Message, Operation, element
from frontends.ldap_proxy.responses import ENTRY

FRAME_BYTES_MAX: Final = 16 * 1024
FILTER_DEPTH_MAX: Final = 32
ACCOUNT_CLASSES: Final = frozenset({"person", "applicationprocess"})
# The tags of filters:
_AND, _OR, _NOT, _EQUALS, _SUBSTRINGS, _AT_LEAST, _AT_MOST = range(0xA0, 0xA7)
_PRESENT = 0x87
# The tags of substrings:
_INITIAL = 0x80
_FINAL = 0x82


class Entry:
    def __init__(self, name: str, attributes: Mapping[str, Sequence[str]]) -> None:
        self._name = name
        self._attributes = attributes
        self._folded = {key.lower().encode(): [*map(str.casefold, values)] for key, values in attributes.items()}

    def get_folded_values(self, attribute: bytes) -> Sequence[str]:
        """The attribute's values, for comparisons."""
        return self._folded.get(attribute.lower(), ())

    def encode(self, wanted: Collection[str]) -> bytes:
        """A search result with the wanted attributes, whose names are in lower case."""
        found = b""
        for name, values in self._attributes.items():
            if values and (not wanted or "*" in wanted or name.lower() in wanted):
                encoded = b"".join(element(STRING, each.encode()) for each in values)
                found += element(SEQUENCE, element(STRING, name.encode()) + element(SET, encoded))
        return element(STRING, self._name.encode()) + element(SEQUENCE, found)


class LdapServer:
    """All accounts have the same password. Without a bind, a client can read only the entry without a name."""

    def __init__(self, entries: Entries, password: str) -> None:
        self._entries = {_key(name.encode()): Entry(name, attributes) for name, attributes in entries.items()}
        self._password = password.encode()

    async def serve(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        """Answer one connection. A malformed request ends it."""
        data = b""
        is_bound = False
        with closing(writer), suppress(OSError, Malformed):
            while received := await reader.read(FRAME_BYTES_MAX):
                data += received
                while end := frames.frame_end(data, 0, FRAME_BYTES_MAX):
                    request = frames.message_of(data[:end])
                    data = data[end:]
                    if request.tag == Operation.ABANDON:
                        continue
                    if request.tag not in frames.RESPONSES:
                        return
                    answer, is_bound = self._answer(request, is_bound)
                    writer.write(answer)
                    await writer.drain()

    def _answer(self, request: Message, is_bound: bool) -> tuple[bytes, bool]:
        """The response, and whether the client has an account's rights afterward."""
        found: list[bytes] = []
        match request.tag:
            case Operation.BIND:
                code, is_bound = self._bind(request.body)
            case Operation.SEARCH:
                code, found = self._search(request.body, is_bound)
            case Operation.COMPARE:
                code = self._compare(request.body) if is_bound else Code.INSUFFICIENT_ACCESS_RIGHTS
            case _:
                code = Code.UNWILLING_TO_PERFORM
        results = b"".join(Message(request.identifier, ENTRY, each).encode() for each in found)
        return results + frames.response_frame(request, code), is_bound

    def _bind(self, body: bytes) -> tuple[Code, bool]:
        """The result, and whether the client now has an account's rights."""
        match frames.elements(body):
            case [_, (_, b""), (frames.SIMPLE, b"")]:
                return Code.SUCCESS, False
            case [_, (_, name), (frames.SIMPLE, password)]:
                entry = self._entries.get(_key(name))
                if (
                    entry
                    and ACCOUNT_CLASSES.intersection(entry.get_folded_values(b"objectClass"))
                    and password == self._password
                ):
                    return Code.SUCCESS, True
                return Code.INVALID_CREDENTIALS, False
        return Code.AUTH_METHOD_NOT_SUPPORTED, False

    def _search(self, body: bytes, is_bound: bool) -> tuple[Code, list[bytes]]:
        match frames.elements(body):
            case [(_, name), (_, scope), _, (_, size_limit), _, _, condition, (_, attributes)]:
                base = _key(name)
                matches = _filter(*condition)
            case _:
                raise Malformed("a search has eight elements")
        if base and not is_bound:
            return Code.INSUFFICIENT_ACCESS_RIGHTS, []
        if base not in self._entries:
            return Code.NO_SUCH_OBJECT, []
        wanted = {_fold_value(each) for _, each in frames.elements(attributes)}
        within = (each for key, each in self._entries.items() if _is_within(key, base, int.from_bytes(scope)))
        found = [each.encode(wanted) for each in within if matches(each)]
        most = int.from_bytes(size_limit) or len(found)
        return Code.SIZE_LIMIT_EXCEEDED if len(found) > most else Code.SUCCESS, found[:most]

    def _compare(self, body: bytes) -> Code:
        name, assertion = frames.exactly(body, STRING, SEQUENCE)
        if (entry := self._entries.get(_key(name))) is None:
            return Code.NO_SUCH_OBJECT
        return Code.COMPARE_TRUE if _filter(_EQUALS, assertion)(entry) else Code.COMPARE_FALSE


def _is_within(key: str, base: str, scope: int) -> bool:
    if scope == Scope.ONE_LEVEL:
        return key.partition(",")[2] == base
    return key == base or (scope == Scope.SUBTREE and key.endswith(f",{base}"))


def _filter(tag: int, body: bytes, depth: int = 0) -> Callable[[Entry], bool]:
    """Convert a search filter to a function. Approximate and extensible filters match nothing. Raises Malformed."""
    if depth > FILTER_DEPTH_MAX:
        raise Malformed("a filter is nested too deeply")
    if tag in {_AND, _OR, _NOT}:
        parts = [_filter(*each, depth + 1) for each in frames.elements(body)]
        combine = any if tag == _OR else all
        return lambda entry: combine(each(entry) for each in parts) != (tag == _NOT)
    if tag == _PRESENT:
        return lambda entry: bool(entry.get_folded_values(body))
    if tag == _SUBSTRINGS:
        attribute, encoded = frames.exactly(body, STRING, SEQUENCE)
        substrings = [(place, _fold_value(each)) for place, each in frames.elements(encoded)]
        return lambda entry: any(_has_substrings(each, substrings) for each in entry.get_folded_values(attribute))
    if compare := {_EQUALS: str.__eq__, _AT_LEAST: str.__ge__, _AT_MOST: str.__le__}.get(tag):
        attribute, value = frames.exactly(body, STRING, STRING)
        return lambda entry: any(compare(each, _fold_value(value)) for each in entry.get_folded_values(attribute))
    return lambda _: False


def _has_substrings(text: str, substrings: Sequence[tuple[int, str]]) -> bool:
    for place, part in substrings:
        at = text.find(part)
        if at < 0 or (place == _INITIAL and at) or (place == _FINAL and not text.endswith(part)):
            return False
        text = text[at + len(part) :]
    return True


def _fold_value(value: bytes) -> str:
    return value.decode(errors="replace").casefold()


def _key(name: bytes) -> str:
    return canonical_name(_fold_value(name)) if name else ""
