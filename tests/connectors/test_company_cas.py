"""Outgoing connections accept the same CAs under every Python, and trust only their own `ca_file`."""

import asyncio
import ssl
import subprocess
from contextlib import asynccontextmanager, closing, suppress

import httpx
import pytest

from connectors.configuration import make_trust_context
from connectors.outgoing import HttpClientSettings, http_client, problem_of
from tests.support.debian_packages import program
from tools.install.ask_services import _acme_directory

DOCUMENT = b'{"newOrder": ""}'
# The extensions of CAs that Python's own checks refuse.
UNTIDY = {
    "openssl": (),
    "easy-rsa": ("-addext", "basicConstraints=CA:TRUE", "-addext", "keyUsage=cRLSign,keyCertSign"),
}


def issue(folder, name, *options):
    """Write NAME.pem and NAME.key."""
    key = ("-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-keyout", f"{name}.key")
    command = (program("openssl", "openssl"), "req", "-x509", "-subj", f"/CN={name}", "-out", f"{name}.pem", *key)
    subprocess.run([*command, *options], cwd=folder, check=True, capture_output=True)


@pytest.fixture(autouse=True, params=UNTIDY)
def certificates(tmp_path, monkeypatch, request):
    """The CA `company` has signed `server`. `other` is the system's only CA."""
    for name in ("company", "other"):
        issue(tmp_path, name, *UNTIDY[request.param])
    signed = ("-CA", "company.pem", "-CAkey", "company.key", "-addext", "basicConstraints=CA:FALSE")
    issue(tmp_path, "server", *signed, "-addext", "subjectAltName=IP:127.0.0.1")
    monkeypatch.setenv("SSL_CERT_FILE", str(tmp_path / "other.pem"))
    monkeypatch.setenv("no_proxy", "127.0.0.1")


@asynccontextmanager
async def https_server(folder):
    """Yields its URL. It gives every request the same response, so it also stands for a proxy."""

    async def serve(reader, writer):
        with closing(writer), suppress(OSError, EOFError):
            await reader.readuntil(b"\r\n\r\n")
            writer.write(b"HTTP/1.1 200 OK\r\nContent-Length: %d\r\n\r\n%s" % (len(DOCUMENT), DOCUMENT))
            await reader.read()

    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain(folder / "server.pem", folder / "server.key")
    async with await asyncio.start_server(serve, "127.0.0.1", 0, ssl=tls) as server:
        yield f"https://127.0.0.1:{server.sockets[0].getsockname()[1]}"
        await asyncio.gather(*(each for each in asyncio.all_tasks() if each.get_coro().__name__ == "serve"))


async def is_trusted(url, access):
    try:
        async with http_client(access) as client:
            return (await client.get(url)).content == DOCUMENT
    except httpx.ConnectError as error:
        problem = problem_of(error)
    assert "not trusted" in problem
    return False


async def test_a_connection_trusts_its_ca_file_and_nothing_else(tmp_path, monkeypatch):
    company = tmp_path / "company.pem"
    async with https_server(tmp_path) as url:
        assert not await is_trusted(url, HttpClientSettings(tls=ssl.create_default_context(cafile=company))), (
            "a tidy CA"
        )
        assert await is_trusted(url, HttpClientSettings(tls=make_trust_context(company.name, tmp_path, ""))), (
            "the CA was refused"
        )
        assert await _acme_directory(url, company.read_bytes()) == DOCUMENT
        assert not await is_trusted(url, HttpClientSettings(tls=make_trust_context("", tmp_path, "")))
        monkeypatch.setenv("SSL_CERT_FILE", str(company))
        assert not await is_trusted(url, HttpClientSettings(tls=make_trust_context("other.pem", tmp_path, "")))


async def test_without_a_ca_file_and_for_a_proxy_the_systems_cas_count(tmp_path, monkeypatch):
    async with https_server(tmp_path) as url:
        through_proxy = url.replace("https", "http"), HttpClientSettings(url)
        assert not await is_trusted(*through_proxy)
        monkeypatch.setenv("SSL_CERT_FILE", str(tmp_path / "company.pem"))
        assert await is_trusted(*through_proxy)
        assert await is_trusted(url, HttpClientSettings())
        assert await is_trusted(url, HttpClientSettings(tls=make_trust_context("", tmp_path, "")))
        assert await _acme_directory(url, None) == DOCUMENT
