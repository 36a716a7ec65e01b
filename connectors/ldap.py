"""LDAP connections (RFC 4511) for the directory connector and for the front ends that check passwords.

The library sansldap only encodes and decodes messages. Sockets and TLS are asyncio's, so every step has a timeout and
nothing blocks the event loop. Referrals are never followed, and neither ldap.conf nor LDAP* variables are read.
"""

import asyncio
import socket
import ssl
from collections.abc import AsyncIterator, Awaitable, Callable, Sequence
from contextlib import asynccontextmanager, closing, suppress
from enum import IntEnum
from functools import lru_cache
from pathlib import Path
from time import monotonic
from typing import Final
from urllib.parse import urlsplit

import sansldap
from sansldap import asn1

from connectors.configuration import make_trust_context
from connectors.errors import ConfigurationError
from connectors.ldap_entries import LdapEntry, standard_filter
from connectors.outgoing import ServerFailed, open_socket
from connectors.trial import is_trial
from watchword.lookups import lookups

Code = sansldap.LDAPResultCode

PORTS: Final = {"ldap": 389, "ldaps": 636}
GLOBAL_CATALOG_PORTS: Final = frozenset({3268, 3269})
READ_BYTES: Final = 64 * 1024
RESPONSE_BYTES_MAX: Final = 256 << 20  # of one page, or of a whole search if the server ignores paging
PASSWORD_POLICY: Final = "1.3.6.1.4.1.42.2.27.8.5.1"  # noqa: S105  # the control of draft-behera-ldap-password-policy
UNBIND: Final = bytes.fromhex("3008 02047fffffff 4200")  # sansldap's own has an invalid message ID and tag
_MODIFY_ID: Final = 0x7FFFFFFE  # sansldap has no Modify, and counts its own message IDs from 1
_MODIFY, _MODIFIED = (asn1.ASN1Tag(asn1.TagClass.APPLICATION, number, True) for number in (6, 7))
_ADD = 0
_DELETE = 1
NOT_HERE: Final = frozenset({Code.NO_SUCH_OBJECT, Code.REFERRAL})
_SERVER_PROBLEMS: Final[dict[int, str]] = {
    Code.STRONG_AUTH_REQUIRED: "it demands TLS",
    Code.CONFIDENTIALITY_REQUIRED: "it demands TLS",
    Code.BUSY: "it is too busy",
    Code.UNAVAILABLE: "it says that it is unavailable",
}

Response = sansldap.BindResponse | sansldap.ExtendedResponse | sansldap.SearchResultDone


class Scope(IntEnum):
    """RFC 4511, section 4.5.1.2."""

    BASE = 0
    ONE_LEVEL = 1
    SUBTREE = 2


class LdapError(ServerFailed):
    """The server refused a request. The connection remains usable.

    `diagnosis` is the server's own text, which may name users. `policy` is the password policy's error, if any.
    """

    def __init__(self, code: int, diagnosis: str = "", policy: int | None = None) -> None:
        super().__init__(_SERVER_PROBLEMS.get(code) or f"it answers {Code(code).name} (LDAP result {code})")
        self.code = code
        self.diagnosis = diagnosis
        self.policy = policy


class InvalidFilter(ValueError):
    """A search filter from the configuration is malformed."""


class Session:
    """An open connection. Its methods raise ServerFailed (including LdapError) or OSError (including timeouts)."""

    def __init__(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter, timeout_s: float) -> None:
        self._reader = reader
        self._writer = writer
        self._timeout_s = timeout_s
        self._codec = sansldap.LDAPClient()
        self._waited_s = 0.0

    def take_waited_s(self) -> float:
        """Return the time that successful requests have taken since the last call.

        A refusal says little about the server's health: a domain controller asks another one about a wrong password.
        """
        waited_s = self._waited_s
        self._waited_s = 0.0
        return waited_s

    async def bind(self, name: str, password: str, *, timeout_s_min: float = 0) -> None:
        """Authenticate. Also raises LdapError if the server accepts the password, but its policy reports an error."""
        assert password, "servers take an empty password for an anonymous bind, which succeeds"
        self._codec.bind_simple(name, password, [sansldap.LDAPControl(PASSWORD_POLICY, False, None)])
        _, response = await self._exchange(sansldap.BindResponse, timeout_s_min)
        _check(response, _policy_error(response.controls))

    async def search(
        self,
        base: str,
        scope: Scope,
        filter_text: str,
        attributes: Sequence[str],
        page_size: int = 0,
        take: Callable[[list[LdapEntry], bool], Awaitable[None]] | None = None,
    ) -> list[LdapEntry]:
        """Return all matching entries. With a `page_size`, the timeout applies to each page. Raises InvalidFilter.

        `take` gets each page instead, and whether another one follows.
        """
        condition = parsed_filter(filter_text)
        found: list[LdapEntry] = []
        cookie = b""
        while True:
            paging: list[sansldap.LDAPControl] = [sansldap.PagedResultControl(False, page_size, cookie)]
            self._codec.search_request(
                base, scope, filter=condition, attributes=[*attributes], controls=paging if page_size else None
            )
            entries, response = await self._exchange(sansldap.SearchResultDone)
            _check(response)
            pages = (each for each in response.controls if isinstance(each, sansldap.PagedResultControl))
            cookie = next((each.cookie for each in pages), b"")
            has_more = bool(cookie and page_size)
            if take is None:
                found += entries
            else:
                await take(entries, has_more)
            if not has_more:
                return found

    async def find(self, base: str, scope: Scope, filter_text: str, attributes: Sequence[str]) -> list[LdapEntry]:
        """Like `search`, for a few entries. The result is empty if this server doesn't have `base`."""
        try:
            return await self.search(base, scope, filter_text, attributes)
        except LdapError as error:
            if error.code not in NOT_HERE:
                raise
            return []

    async def swap_value(self, name: str, attribute: str, old: bytes, new: bytes, *, timeout_s_min: float = 0) -> None:
        """Delete one value of an entry's attribute and add another, in a single Modify."""
        if is_trial():
            raise ServerFailed("a rehearsal changes nothing in the directory")
        data = b""
        async with asyncio.timeout(max(self._timeout_s, timeout_s_min)):
            if self._writer.is_closing():
                raise ConnectionResetError
            self._writer.write(_modify_request(name, attribute, ((_DELETE, old), (_ADD, new))))
            while (result := _modify_result(data)) is None:
                if not (received := await self._reader.read(READ_BYTES)):
                    raise ConnectionResetError
                data += received
        if result[0]:
            raise LdapError(*result)

    def close(self) -> None:
        if not self._writer.is_closing():
            self._writer.write(UNBIND)
        self._writer.transport.abort()  # an orderly TLS shutdown would wait for the server

    async def _exchange(self, expected: type[Response], timeout_s_min: float = 0) -> tuple[list[LdapEntry], Response]:
        """Send the pending request, and return the entries and the final response."""
        entries: list[LdapEntry] = []
        size = 0
        began_s = monotonic()
        async with asyncio.timeout(max(self._timeout_s, timeout_s_min)):
            if self._writer.is_closing():
                raise ConnectionResetError  # uvloop's write would raise RuntimeError
            self._writer.write(self._codec.data_to_send())
            while size <= RESPONSE_BYTES_MAX:
                data = await self._reader.read(READ_BYTES)
                size += len(data)
                for message in _decode_messages(self._codec, data):
                    if isinstance(message, expected):
                        self._waited_s += 0 if message.result.result_code.value else monotonic() - began_s
                        return entries, message
                    if isinstance(message, sansldap.SearchResultEntry):
                        values = {each.name.lower(): tuple(each.values) for each in message.attributes}
                        entries.append(LdapEntry(message.object_name, values))
        raise ServerFailed(f"its response is larger than {RESPONSE_BYTES_MAX >> 20} MiB")


def parsed_filter(text: str) -> sansldap.LDAPFilter:
    """Parse a search filter. Raises InvalidFilter."""
    try:
        return sansldap.LDAPFilter.from_string(standard_filter(text))
    except (ValueError, RecursionError) as error:
        raise InvalidFilter(str(error)) from None


def endpoint_of(server: str) -> tuple[str, str, int]:
    """The scheme, host and port of a server's URL. Raises ValueError."""
    url = urlsplit(server)
    if url.scheme not in PORTS or not url.hostname:
        raise ValueError("not an LDAP URL")
    return url.scheme, url.hostname.encode("idna").decode(), url.port or PORTS[url.scheme]


def look_up_ahead(servers: Sequence[str]) -> None:
    """Look up all servers in the background, since DNS may fail together with the one that is in use."""
    for server in servers:
        with suppress(ValueError):  # connecting reports it
            lookups.begin(endpoint_of(server)[1], again_s=60.0)


@asynccontextmanager
async def connect_to_directory(
    server: str, *, ca_file: Path | None, allow_plain: bool, timeout_s: float
) -> AsyncIterator[Session]:
    """Connect to a server, as `open_connection` does, until the block ends."""
    reader, writer = await open_connection(server, ca_file=ca_file, allow_plain=allow_plain, timeout_s=timeout_s)
    with closing(Session(reader, writer, timeout_s)) as session:
        yield session


async def open_connection(
    server: str, *, ca_file: Path | None, allow_plain: bool, timeout_s: float
) -> tuple[asyncio.StreamReader, asyncio.StreamWriter]:
    """Connect to a server. An ldap:// URL uses StartTLS unless `allow_plain`. Raises ServerFailed or OSError."""
    try:
        scheme, host, port = endpoint_of(server)
        encrypts = scheme == "ldaps" or not allow_plain
        tls = _tls(ca_file) if encrypts else None
    except ValueError:
        raise ServerFailed("this is not a URL like ldaps://dc-1.corp.example") from None
    except ConfigurationError, OSError:
        raise ServerFailed("ca_file can no longer be used") from None
    deadline = asyncio.get_running_loop().time() + timeout_s
    plain = await open_socket(host, port, timeout_s, has_tls=encrypts)
    async with asyncio.timeout_at(deadline):
        try:
            if tls and scheme == "ldap":
                await _start_tls(plain)
        except BaseException:
            plain.close()
            raise
        return await asyncio.open_connection(sock=plain, ssl=tls, server_hostname=host if tls else None)


def _tls(ca_file: Path | None) -> ssl.SSLContext:
    """The TLS settings for a CA file, which is read again when it has changed."""
    return _load_tls_context(ca_file, ca_file.stat().st_mtime_ns if ca_file else 0)


@lru_cache(maxsize=32)
def _load_tls_context(ca_file: Path | None, _modified_ns: int) -> ssl.SSLContext:
    return make_trust_context(str(ca_file or ""), Path(), "ca_file")


async def _start_tls(plain: socket.socket) -> None:
    """Ask for TLS. This has its own codec and no stream, so no unencrypted byte can pass for a later response."""
    loop = asyncio.get_running_loop()
    codec = sansldap.LDAPClient()
    codec.extended_request(sansldap.ExtendedOperations.LDAP_START_TLS.value)
    await loop.sock_sendall(plain, codec.data_to_send())
    for _ in range(100):  # the response is tiny, however it is split
        for message in _decode_messages(codec, await loop.sock_recv(plain, 4096)):
            if not isinstance(message, sansldap.ExtendedResponse) or message.result.result_code.value:
                raise ServerFailed("it does not offer StartTLS")
            return
    raise ServerFailed("its response is not valid LDAP")


def _decode_messages(codec: sansldap.LDAPClient, data: bytes) -> list[sansldap.LDAPMessage]:
    if not data:
        raise ConnectionResetError
    try:
        return codec.receive(data)
    except (sansldap.ProtocolError, LookupError) as error:
        if isinstance(getattr(error, "request", None), sansldap.ExtendedResponse):  # a notice of disconnection
            raise ConnectionResetError from None
        raise ServerFailed("its response is not valid LDAP") from None


def _modify_request(name: str, attribute: str, changes: Sequence[tuple[int, bytes]]) -> bytes:
    """RFC 4511, section 4.6. Each change is an operation and its value."""
    writer = asn1.ASN1Writer()
    with writer.push_sequence() as message:
        message.write_integer(_MODIFY_ID)
        with message.push_sequence(_MODIFY) as request:
            request.write_octet_string(name.encode())
            with request.push_sequence() as listed:
                for operation, value in changes:
                    with listed.push_sequence() as change:
                        change.write_enumerated(operation)
                        with change.push_sequence() as modification:
                            modification.write_octet_string(attribute.encode())
                            with modification.push_set() as values:
                                values.write_octet_string(value)
    return bytes(writer.get_data())


def _modify_result(data: bytes) -> tuple[int, str] | None:
    """The result code and the server's text, or None if the response is incomplete."""
    try:
        message = asn1.ASN1Reader(data).read_sequence()
        if message.read_integer() == _MODIFY_ID:
            result = message.read_sequence(_MODIFIED)
            code = result.read_enumerated(int)
            _ = result.read_octet_string()
            text = result.read_octet_string()
            return code, text.decode(errors="replace")
    except asn1.NotEnougData:
        if len(data) < READ_BYTES:
            return None
    except ValueError, LookupError:
        pass
    raise ServerFailed("its response is not valid LDAP")


def _check(response: Response, policy: int | None = None) -> None:
    code = response.result.result_code.value  # not the member itself, which equals SUCCESS for every unknown code
    if code or policy is not None:
        raise LdapError(code, response.result.diagnostics_message, policy)


def _policy_error(controls: Sequence[sansldap.LDAPControl]) -> int | None:
    """The error in a password policy's response: SEQUENCE { warning [0] OPTIONAL, error [1] ENUMERATED OPTIONAL }."""
    value = next((each.value for each in controls if each.control_type == PASSWORD_POLICY), None)
    try:
        fields = asn1.ASN1Reader(value).read_sequence() if value else None
        while fields:
            header = fields.peek_header()
            if header.tag.tag_number == 1:
                return fields.read_integer(header=header)
            fields.skip_value(header)
    except ValueError, LookupError, asn1.NotEnougData:
        raise ServerFailed("its response is not valid LDAP") from None
    return None
