"""An LDAP server without TLS that gives scripted responses, for those that real servers don't give on demand."""

import asyncio
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager, suppress

import sansldap
from sansldap import LDAPResultCode, LDAPServer

Script = Callable[[LDAPServer, sansldap.LDAPMessage], object]


def answering(bind: int = 0, search: int = 0) -> Script:
    """A script that answers binds and searches with these result codes."""

    def script(codec: LDAPServer, request: sansldap.LDAPMessage) -> None:
        if isinstance(request, sansldap.BindRequest):
            codec.bind_response(request.message_id, result_code=LDAPResultCode(bind))
        else:
            codec.search_result_done(request.message_id, LDAPResultCode(search))

    return script


@asynccontextmanager
async def scripted_server(script: Script) -> AsyncIterator[str]:
    """Yields the server's URL."""
    connections = []

    async def serve(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        connections.append(asyncio.current_task())
        codec = LDAPServer()
        with suppress(ConnectionError, sansldap.ProtocolError):  # the latter is raised for an unbind
            while data := await reader.read(65536):
                for request in codec.receive(data):
                    script(codec, request)
                writer.write(codec.data_to_send())
        writer.close()

    async with await asyncio.start_server(serve, "127.0.0.1", 0) as server:
        yield f"ldap://127.0.0.1:{server.sockets[0].getsockname()[1]}"
        await asyncio.gather(*connections)
