"""A real browser is woken by the connector's message: Firefox, with a push service of the test's own."""

import asyncio
import base64
import contextlib
import os
import sqlite3
import subprocess
from collections.abc import Iterator
from pathlib import Path

import msgspec
import pytest
from starlette.requests import Request
from starlette.responses import Response
from starlette.routing import Route

from connectors.outgoing import HttpClientSettings
from connectors.push.keys import PushKey
from connectors.push.messages import Fate, Messages
from connectors.push.options import Options
from frontends.app.installed import WORKER
from tests.support.debian_packages import program
from tests.support.push.push_service import CONTACT, push_service, serving
from watchword.v1.errands_pb2 import PushAddress

DELIVERED = 100  # Mozilla's code: decrypted, and given to the page's service worker
WAIT_S = 120
PREFERENCES = {
    "dom.push.testing.allowInsecureServerURL": True,
    "alerts.useSystemBackend": False,  # a machine without a desktop shows no notifications
    # The browser reaches nothing but this machine.
    "network.proxy.type": 1,
    "network.proxy.http": "127.0.0.1",
    "network.proxy.http_port": 1,
    "network.proxy.ssl": "127.0.0.1",
    "network.proxy.ssl_port": 1,
    # Things that a first start does besides.
    "browser.aboutwelcome.enabled": False,
    "browser.newtabpage.enabled": False,
    "browser.startup.homepage_override.mstone": "ignore",
    "datareporting.policy.dataSubmissionEnabled": False,
    "services.settings.server": "data:,",
}
# The browser's own table, in which it keeps who may show notifications.
ALLOWED = """
CREATE TABLE moz_perms (id INTEGER PRIMARY KEY, origin TEXT, type TEXT, permission INTEGER, expireType INTEGER,
    expireTime INTEGER, modificationTime INTEGER);
CREATE TABLE moz_hosts (id INTEGER PRIMARY KEY, host TEXT, type TEXT, permission INTEGER, expireType INTEGER,
    expireTime INTEGER, modificationTime INTEGER, isInBrowserElement INTEGER);
PRAGMA user_version = 12;
"""
# Asks for a push address as the app's page does, and tells what the worker shows.
PAGE = """<!doctype html><script type="module">
const later = ms => new Promise(done => setTimeout(done, ms));
const tell = said => fetch("/told", {method: "POST", body: JSON.stringify(said)});
try {
  const worker = await navigator.serviceWorker.register("/worker.js", {scope: "/"});
  await navigator.serviceWorker.ready;
  const subscribe = () => worker.pushManager.subscribe({userVisibleOnly: true, applicationServerKey: "KEY"});
  let address, shown = [];
  while (!address) address = await Promise.race([subscribe(), later(500)]);  // a browser that starts loses the first
  await tell(address);
  while (!shown.length) { await later(50); shown = await worker.getNotifications(); }
  await tell({shown: shown.map(each => each.title)});
} catch (error) { await tell({error: String(error)}); }
</script>"""


@contextlib.contextmanager
def firefox(directory: Path, url: str, push_server: str) -> Iterator[None]:
    lines = [
        f'user_pref("{name}", {msgspec.json.encode(value).decode()});\n'
        for name, value in {**PREFERENCES, "dom.push.serverURL": push_server}.items()
    ]
    (directory / "user.js").write_text("".join(lines))
    with contextlib.closing(sqlite3.connect(directory / "permissions.sqlite")) as permissions:
        permissions.executescript(ALLOWED)
        permissions.execute("INSERT INTO moz_perms VALUES (1, ?, 'desktop-notification', 1, 0, 0, 0)", [url])
        permissions.commit()
    command = [program("firefox-esr", "firefox-esr"), "--headless", "--no-remote", "--profile", str(directory), url]
    with (directory / "output").open("wb") as output:
        browser = subprocess.Popen(command, env={**os.environ, "HOME": str(directory)}, stdout=output, stderr=output)
        try:
            yield
        finally:
            browser.terminate()
            browser.wait(WAIT_S)


@pytest.mark.long
async def test_firefox_is_woken(tmp_path: Path) -> None:
    key, told = PushKey.new(), asyncio.Queue[dict[str, object]]()

    async def take(request: Request) -> Response:
        told.put_nowait(await request.json())
        return Response()

    routes = [
        Route("/", lambda _: Response(PAGE.replace("KEY", key.public), media_type="text/html")),
        Route("/worker.js", lambda _: Response(f'const TITLE = "?", TEXT = "";{WORKER}', media_type="text/javascript")),
        *(Route(f"/{path}", lambda _: Response()) for path in ("offline", "static/style.css", "static/icon.svg")),
        Route("/told", take, methods=["POST"]),
    ]
    async with push_service(tmp_path) as (service, tls), serving([*routes, *service.routes()]) as port:
        messages = Messages(Options(profile="", contact=CONTACT), HttpClientSettings("none", tls))
        with firefox(tmp_path, f"http://127.0.0.1:{port}", f"ws://127.0.0.1:{port}/phones"):
            async with asyncio.timeout(WAIT_S):
                address = msgspec.convert(await told.get(), Subscription)
                keys = {name: base64.urlsafe_b64decode(f"{text}==") for name, text in address.keys.items()}
                to = PushAddress(address=address.endpoint, **keys)
                assert await messages.send(key, to, 60) is Fate.SENT
                assert await service.acknowledged.get() == DELIVERED
                assert await told.get() == {"shown": ["?"]}
        await messages.close()


class Subscription(msgspec.Struct):
    """What a browser says of a push address."""

    endpoint: str
    keys: dict[str, str]
