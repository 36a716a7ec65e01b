"""If a server has no cipher suite in common with a connector, the error says what the server must offer."""

import asyncio
import socket
import ssl
from contextlib import asynccontextmanager, suppress

import httpx
import pytest

from connectors import ldap
from connectors.mail.configuration import Server
from connectors.mail.delivery import MailServer, MailServerUnavailable
from connectors.outgoing import HttpClientSettings, http_client, problem_of
from connectors.sms import smpp_session

HOST = "127.0.0.1"
TIMEOUT_S = 20.0
ADVICE = "TLS 1.2 with ECDHE"


def refuse_handshake(listener, has_starttls):
    """Answer one handshake with OpenSSL's alert. Without a certificate, a server can use no cipher suite."""
    connection, _ = listener.accept()
    with connection, suppress(ssl.SSLError):
        connection.settimeout(TIMEOUT_S)
        if has_starttls:
            for reply in (b"220 ready\r\n", b"250-hello\r\n250 STARTTLS\r\n"):
                connection.sendall(reply)
                connection.recv(1024)
            connection.sendall(b"220 go ahead\r\n")
        tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        tls.maximum_version = ssl.TLSVersion.TLSv1_2
        tls.wrap_socket(connection, server_side=True).close()


@asynccontextmanager
async def refusing_server(*, has_starttls=False):
    """Yields its port."""
    with socket.create_server((HOST, 0)) as listener:
        listener.settimeout(TIMEOUT_S)
        serving = asyncio.create_task(asyncio.to_thread(refuse_handshake, listener, has_starttls))
        yield listener.getsockname()[1]
        await serving


async def test_a_directory():
    async with refusing_server() as port:
        with pytest.raises(ssl.SSLError) as raised:
            await ldap.open_connection(f"ldaps://{HOST}:{port}", ca_file=None, allow_plain=False, timeout_s=TIMEOUT_S)
    assert ADVICE in problem_of(raised.value)


async def test_a_web_service(monkeypatch):
    monkeypatch.setenv("no_proxy", HOST)
    async with refusing_server() as port, http_client(HttpClientSettings()) as client:
        with pytest.raises(httpx.ConnectError) as raised:
            await client.get(f"https://{HOST}:{port}")
    assert ADVICE in problem_of(raised.value)


@pytest.mark.parametrize("tls_first", [False, True])
async def test_a_mail_server(tls_first):
    async with refusing_server(has_starttls=not tls_first) as port:
        server = MailServer(Server(HOST, port, ssl.create_default_context(), tls_first, "", "", TIMEOUT_S))
        with pytest.raises(MailServerUnavailable) as raised:
            await server.open()
    assert ADVICE in raised.value.advice


async def test_a_message_center_is_not_mistaken_for_one_without_tls():
    async with refusing_server() as port:
        deadline = asyncio.get_running_loop().time() + TIMEOUT_S
        with pytest.raises(ssl.SSLError) as raised:
            await smpp_session._connect(smpp_session.Host(HOST, port), ssl.create_default_context(), deadline)
    assert ADVICE in problem_of(raised.value)
