"""The demo's simulated directory: just enough of an LDAP server to find a demo user and check the password."""

import asyncio
from contextlib import closing, suppress
from pathlib import Path
from typing import Any, Final

from cluster.state.core.names import Address
from connectors.ldap import Code
from connectors.lease import under_lease
from demo.users import NAMES, NEWCOMER
from frontends.ldap_proxy import frames
from frontends.ldap_proxy.frames import INTEGER, SEQUENCE, SET, SIMPLE, STRING, Malformed, Message, Operation, element
from frontends.ldap_proxy.responses import ENTRY
from watchword.client import Client
from watchword.errors import NotFound, WatchwordError
from watchword.v1.people_pb2 import PRESENCE_EXISTING, HeldLease, PersonChange

PASSWORD: Final = "demo"  # noqa: S105 - of every account; the demo displays it
BASE: Final = "o=demo"
LEASE: Final = "watchword/demo"  # with this prefix, `status` expects no running connector
FRAME_BYTES_MAX: Final = 16 * 1024
_OR, _EQUALS = 0xA1, 0xA3  # the tags of search filters


def options(address: Address, password_file: Path) -> dict[str, Any]:
    """The table `[ldap]` for this directory."""
    access = {"bind_name": f"cn=watchword,{BASE}", "password": f"file:{password_file}", "allow_plain": True}
    return {"servers": [f"ldap://{address}"], "base": BASE, "timeout_s": 15, **access}


class Directory:
    """It also does a connector's work, and binds a user to the account when that is first looked up."""

    def __init__(self, client: Client) -> None:
        self._client = client

    async def serve(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        data = b""
        with closing(writer), suppress(OSError, Malformed, WatchwordError):
            while received := await reader.read(FRAME_BYTES_MAX):
                data += received
                while end := frames.frame_end(data, 0, FRAME_BYTES_MAX):
                    writer.write(await self._answer(frames.message_of(data[:end])))
                    data = data[end:]
                await writer.drain()

    async def _answer(self, request: Message) -> bytes:
        if request.tag == Operation.BIND:
            *_, password = frames.exactly(request.body, INTEGER, STRING, SIMPLE)
            return frames.response_frame(request, 0 if password == PASSWORD.encode() else Code.INVALID_CREDENTIALS)
        if request.tag != Operation.SEARCH:
            raise Malformed("any other request ends the connection")
        conditions = frames.elements(dict(frames.elements(request.body)).get(_OR, b""))
        values = {frames.exactly(each, STRING, STRING)[1].lower() for tag, each in conditions if tag == _EQUALS}
        names = [name for name in (NEWCOMER, *NAMES) if name.encode() in values]
        for name in names:
            await self._synchronize(name)
        entries = (Message(request.identifier, ENTRY, _entry(name)).encode() for name in names)
        return b"".join(entries) + frames.response_frame(request, 0)

    async def _synchronize(self, name: str) -> None:
        async def bind(lease: HeldLease) -> None:
            change = PersonChange(user_id=name, presence=PRESENCE_EXISTING, source_id=_id_of(name))
            await self._client.put_people([change], lease=lease)

        with suppress(NotFound):
            if not (await self._client.get_user(name)).user.source.id:
                await under_lease(self._client, LEASE, bind)


def _id_of(name: str) -> str:
    return f"demo-{name}"


def _entry(name: str) -> bytes:
    attributes = (
        element(SEQUENCE, element(STRING, attribute) + element(SET, element(STRING, value.encode())))
        for attribute, value in ((b"uid", name), (b"entryUUID", _id_of(name)))
    )
    return element(STRING, f"uid={name},{BASE}".encode()) + element(SEQUENCE, b"".join(attributes))
