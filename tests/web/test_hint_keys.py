"""Fetching Microsoft's keys: at the start, at a rollover, during an outage, and with the options for connections."""

import asyncio
import io
import json
import ssl
from dataclasses import dataclass, field
from datetime import UTC, datetime
from pathlib import Path

import httpx
import pytest

from cluster.node.logs import make_logger
from frontends.entra.clouds import HOSTS
from frontends.entra.hint_keys import PAUSE_AFTER_FAILURE_S, PAUSE_S, MicrosoftKeys
from frontends.web.signing import new_key_file
from frontends.web_server.application import services_of
from frontends.web_server.configuration import load_configuration
from tests.support.peers import faulty_peer
from tests.support.web.entra import KEY_ID
from tests.support.web.entra_service import MICROSOFT, OPTIONS, entra

WITHOUT_STAND_IN = OPTIONS.partition("[entra.stand_in]")[0]


@dataclass
class Microsoft:
    """Publishes one key under the id `key_id`, and answers only while `is_answering` is set."""

    key_id: str = "first"
    status: int = 200
    fetches: int = 0
    now_s: float = 0.0
    is_answering: asyncio.Event = field(default_factory=asyncio.Event)

    def keys(self) -> MicrosoftKeys:
        self.is_answering.set()
        transport, log = httpx.MockTransport(self.answer), make_logger(io.StringIO(), "info")
        return MicrosoftKeys("https://entra.localhost/", log, transport=transport, monotonic=lambda: self.now_s)

    async def answer(self, request: httpx.Request) -> httpx.Response:
        await asyncio.sleep(0)
        await self.is_answering.wait()
        if request.url.path == "/":
            self.fetches += 1
            return httpx.Response(self.status, json={"jwks_uri": "https://entra.localhost/keys"})
        return httpx.Response(200, text=MICROSOFT.key_set().replace(KEY_ID, self.key_id))


async def test_simultaneous_sign_ins_share_one_fetch() -> None:
    microsoft = Microsoft()
    keys = microsoft.keys()
    for fetches, microsoft.key_id in enumerate(("first", "after a rollover"), 1):
        assert all(await asyncio.gather(*(keys.find(microsoft.key_id) for _ in range(4))))
        assert await keys.find("made up") is None
        assert microsoft.fetches == fetches
        microsoft.now_s += PAUSE_S


async def test_a_failed_fetch_is_repeated_soon_and_known_keys_never_wait() -> None:
    microsoft = Microsoft(status=503)
    keys = microsoft.keys()
    assert (await keys.find("first"), keys.problem) == (None, "HTTP status 503")
    microsoft.status, microsoft.now_s = 200, PAUSE_AFTER_FAILURE_S
    assert await keys.find("first")
    assert not keys.problem
    microsoft.is_answering.clear()
    microsoft.now_s += PAUSE_S
    waiting = asyncio.create_task(keys.find("made up"))
    await asyncio.sleep(0)
    assert await keys.find("first")
    assert not waiting.done()
    microsoft.status = 503
    microsoft.is_answering.set()
    assert await waiting is None
    assert await keys.find("first")


async def test_the_keys_are_fetched_at_the_start_and_ca_file_is_trusted(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    (tmp_path / "tls.pem").write_bytes(pem := new_key_file("localhost", datetime.now(UTC)))
    (tmp_path / "ca.pem").write_bytes(pem[pem.index(b"-----BEGIN CERTIFICATE") :])
    tls = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH)
    tls.load_cert_chain(tmp_path / "tls.pem")
    keys_were_read = asyncio.Event()

    async def answer(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        is_keys = (await reader.readuntil(b"\r\n\r\n")).startswith(b"GET /keys")
        body = MICROSOFT.key_set() if is_keys else json.dumps({"jwks_uri": f"https://{HOSTS['global']}/keys"})
        writer.write(f"HTTP/1.1 200 OK\r\nconnection: close\r\ncontent-length: {len(body)}\r\n\r\n{body}".encode())
        writer.close()
        if is_keys:
            keys_were_read.set()

    async with await asyncio.start_server(answer, "127.0.0.1", 0, ssl=tls) as server:
        monkeypatch.setitem(HOSTS, "global", f"localhost:{server.sockets[0].getsockname()[1]}")
        site = entra(tmp_path, options=f'{WITHOUT_STAND_IN}proxy = "none"\nca_file = "ca.pem"\n').web.site
        ((keep_fresh,),) = (
            service.background for service in services_of(load_configuration(tmp_path / "web.toml"), site)
        )
        task = asyncio.create_task(keep_fresh())
        await asyncio.wait_for(keys_were_read.wait(), 30)
        task.cancel()
        await asyncio.wait([task])


def test_an_outage_is_not_blamed_on_the_user(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setitem(HOSTS, "global", "entra.localhost")
    with faulty_peer("dies") as proxy:
        site = entra(tmp_path, options=f'{WITHOUT_STAND_IN}proxy = "http://127.0.0.1:{proxy.port}"\n')
        answer = site.ask(redirect_uri="https://entra.localhost/common/federation/externalauthprovider")
    assert (answer.status_code, proxy.contacts) == (503, 1)
    assert "hint_keys_unavailable" in site.web.log.getvalue()
