"""Three well-known libraries sign a person in: Authlib, openid-client, and mod_auth_openidc in a real Apache."""

import asyncio
import json
import os
import ssl
import subprocess
import threading
import warnings
from collections.abc import Iterator
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any
from urllib.parse import urlencode

import httpx
import pytest
import uvicorn
from axe_playwright_python.sync_playwright import Axe
from starlette.requests import Request

from tests.support.chromium import chromium
from tests.support.debian_packages import packages, program
from tests.support.end_to_end.running import free_ports, wait_for
from tests.support.node_packages import OPENID_CLIENT_PACKAGE, node_js, node_modules
from tests.support.oidc.flow import BACK, CODE, SECRET, TABLES, challenge, hidden, oidc_files
from tests.support.web import in_process
from tests.support.web.in_process import OWN, FakeCluster

with warnings.catch_warnings():
    import authlib.deprecate  # noqa: F401  # it shows its warnings, whatever filters there are

    warnings.simplefilter("ignore")  # Authlib prefers httpx2
    from authlib.integrations.starlette_client import OAuth

USER = "alice"
APP = "com.example.notes:/callback"


class Site:
    """The pages on a real port with TLS, and a browser that trusts its certificate."""

    def __init__(self, directory: Path, port: int) -> None:
        self.port, self.base = port, f"https://localhost:{port}"
        self.application = f"http://localhost:{port + 1}"
        self.certificate, self.key = directory / "tls.pem", directory / "tls.key"
        command = ["openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", "-days", "2", "-subj", "/CN=localhost"]
        names = ["-addext", "subjectAltName=DNS:localhost", "-keyout", str(self.key), "-out", str(self.certificate)]
        subprocess.run([*command, *names], check=True, capture_output=True, timeout=60)
        self.cluster = FakeCluster()
        oidc_files(directory)
        tables = TABLES.replace("http://127.0.0.1:7777/", f'{self.application}/private/back", "{APP}')
        with pytest.MonkeyPatch.context() as patch:
            patch.setattr(in_process, "BASE", self.base)
            self.web = in_process.web(directory, tables, self.cluster)

    @property
    def issuer(self) -> str:
        return f"{self.base}/oidc"

    def browser(self) -> httpx.Client:
        return httpx.Client(verify=ssl.create_default_context(cafile=self.certificate), follow_redirects=True)

    def sign_in(self, browser: httpx.Client, address: str) -> httpx.Response:
        """Follow the application's address to our pages, and type name and code there."""
        self.cluster.codes.add(CODE)
        page = browser.get(address)
        for path, fields in (("name", {"user": USER}), ("answer", {"code": CODE})):
            if f'action="/oidc/{path}"' in page.text:
                last = path == "answer"
                form = {"page": hidden(page), **fields}
                page = browser.post(f"{self.issuer}/{path}", data=form, headers=OWN, follow_redirects=not last)
        return page


@pytest.fixture(scope="module")
def site(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Site]:
    site = Site(tmp_path_factory.mktemp("oidc"), free_ports())
    options: dict[str, Any] = {"ssl_certfile": site.certificate, "ssl_keyfile": site.key, "log_config": None}
    server = uvicorn.Server(
        uvicorn.Config(site.web.client.app, "127.0.0.1", site.port, lifespan="off", ws="none", **options)
    )
    thread = threading.Thread(target=lambda: asyncio.run(server.serve()), daemon=True)
    thread.start()
    wait_for(lambda: server.started, "the pages")
    yield site
    server.should_exit = True
    thread.join(10)


def test_authlib(site: Site) -> None:
    session: dict[str, Any] = {}

    def request(query: bytes = b"") -> Request:
        return Request({"type": "http", "method": "GET", "query_string": query, "headers": [], "session": session})

    async def sign_in() -> dict[str, Any]:
        oauth = OAuth()
        kwargs = {"scope": "openid", "code_challenge_method": "S256", "verify": str(site.certificate)}
        discovery = f"{site.issuer}/.well-known/openid-configuration"
        wiki = oauth.register(
            "wiki", client_id="wiki", client_secret=SECRET, server_metadata_url=discovery, client_kwargs=kwargs
        )
        asked = await wiki.authorize_redirect(request(), BACK, acr_values="possession")
        with site.browser() as browser:
            back = await asyncio.to_thread(site.sign_in, browser, asked.headers["location"])
        token: dict[str, Any] = await wiki.authorize_access_token(request(httpx.URL(back.headers["location"]).query))
        return token

    with warnings.catch_warnings():
        warnings.simplefilter("ignore")
        token = asyncio.run(sign_in())
    assert (token["userinfo"]["sub"], token["userinfo"]["amr"]) == (USER, ["otp"])


OPENID_CLIENT = """
import * as client from 'openid-client';
const [issuer, secret, back, step, kept] = JSON.parse(process.argv[1]);
const config = await client.discovery(new URL(issuer), 'wiki', secret);
if (step === 'ask') {
  const verifier = client.randomPKCECodeVerifier(), nonce = client.randomNonce(), state = client.randomState();
  const url = await client.buildAuthorizationUrlWithPAR(config, {
    redirect_uri: back, scope: 'openid', nonce, state, login_hint: 'alice',
    code_challenge: await client.calculatePKCECodeChallenge(verifier), code_challenge_method: 'S256',
  });
  console.log(JSON.stringify({url, verifier, nonce, state}));
} else {
  const checks = {pkceCodeVerifier: kept.verifier, expectedNonce: kept.nonce, expectedState: kept.state};
  const tokens = await client.authorizationCodeGrant(config, new URL(step), checks);
  const user = await client.fetchUserInfo(config, tokens.access_token, tokens.claims().sub);
  console.log(JSON.stringify([tokens.claims().amr, user.sub]));
}
"""


def test_openid_client(site: Site) -> None:
    directory = node_modules(OPENID_CLIENT_PACKAGE).parent

    def run(step: str, kept: Any = None) -> Any:
        given = json.dumps([site.issuer, SECRET, BACK, step, kept])
        ran = subprocess.run(
            [node_js(), "--input-type=module", "-e", OPENID_CLIENT, given],
            cwd=directory,
            env=os.environ | {"NODE_EXTRA_CA_CERTS": str(site.certificate)},
            capture_output=True,
            text=True,
            timeout=60,
            check=False,
        )
        assert ran.returncode == 0, ran.stderr
        return json.loads(ran.stdout)

    kept = run("ask")
    with site.browser() as browser:
        back = site.sign_in(browser, kept["url"])
    assert run(back.headers["location"], kept) == [["otp"], USER]


APACHE = """
ServerRoot {directory}
ServerName localhost
PidFile apache.pid
ErrorLog error.log
Listen 127.0.0.1:{port}
LoadModule mpm_event_module {modules}/mod_mpm_event.so
LoadModule authn_core_module {modules}/mod_authn_core.so
LoadModule authz_core_module {modules}/mod_authz_core.so
LoadModule authz_user_module {modules}/mod_authz_user.so
LoadModule headers_module {modules}/mod_headers.so
LoadModule auth_openidc_module {modules}/mod_auth_openidc.so
DocumentRoot {directory}/pages
OIDCProviderMetadataURL {issuer}/.well-known/openid-configuration
OIDCClientID phone
OIDCPKCEMethod S256
OIDCProviderTokenEndpointAuth none
OIDCRedirectURI {application}/private/back
OIDCCryptoPassphrase "of this test"
OIDCCABundlePath {certificate}
OIDCCookieSameSite Off
<Location /private>
AuthType openid-connect
Require valid-user
Header set X-User "expr=%{{REMOTE_USER}}"
</Location>
"""


def test_mod_auth_openidc(site: Site, tmp_path: Path) -> None:
    packages("apache2-bin", "libapache2-mod-auth-openidc")
    (tmp_path / "pages/private").mkdir(parents=True)
    (tmp_path / "pages/private/page.txt").write_text("for members")
    file = tmp_path / "apache.conf"
    values = {"directory": tmp_path, "port": site.port + 1, "modules": "/usr/lib/apache2/modules"}
    file.write_text(
        APACHE.format(**values, issuer=site.issuer, application=site.application, certificate=site.certificate)
    )
    log = tmp_path / "error.log"
    process = subprocess.Popen([program("apache2", "apache2-bin"), "-f", str(file), "-DFOREGROUND"])
    try:
        wait_for(lambda: log.exists() and "resuming normal operations" in log.read_text(), "Apache")
        with site.browser() as browser:
            back = site.sign_in(browser, f"{site.application}/private/page.txt")
            page = browser.get(back.headers["location"])
        assert (page.text, page.headers["x-user"].partition("@")[0]) == ("for members", USER), log.read_text()
    finally:
        process.terminate()
        process.wait(30)


class Callback(BaseHTTPRequestHandler):
    """An application that redirects onward to its desktop client, which has another origin."""

    def do_GET(self) -> None:
        path, _, query = self.path.partition("?")
        self.send_response(302 if path == "/private/back" else 200)
        self.send_header("Location", f"http://127.0.0.1:{self.server.server_port}/desktop?{query}")
        self.send_header("Content-Type", "text/plain")
        self.end_headers()


def test_a_mobile_app_is_opened_by_a_script_or_else_by_a_link(site: Site) -> None:
    site.cluster.codes.add(CODE)
    asked = {"client_id": "phone", "redirect_uri": APP, "response_type": "code", "scope": "openid", "login_hint": USER}
    asked |= {"code_challenge": challenge(), "code_challenge_method": "S256"}
    with chromium() as browser:
        page = browser.new_page(ignore_https_errors=True, java_script_enabled=True)
        page.goto(f"{site.issuer}/authorize?{urlencode(asked)}")
        page.get_by_label("Code", exact=True).fill(CODE)
        with page.expect_request(lambda request: request.url.startswith(f"{APP}?code=")) as opened:
            page.get_by_role("button", name="Continue").click(no_wait_after=True)
        assert page.get_by_role("link", name="Continue").get_attribute("href") == opened.value.url  # no app has opened
        if pictures := os.environ.get("WATCHWORD_PICTURES"):
            page.set_viewport_size({"width": 390, "height": 500})
            page.screenshot(path=Path(pictures) / "oidc-app.png")


def test_a_browser_finds_its_way_back(site: Site) -> None:
    """The policy of our pages lets the answer lead to the application, and beyond. axe finds no barrier."""
    site.cluster.codes.add(CODE)
    asked = {
        "client_id": "phone",
        "redirect_uri": f"{site.application}/private/back",
        "response_type": "code",
        "scope": "openid",
        "code_challenge": challenge(),
        "code_challenge_method": "S256",
    }
    with chromium() as browser:
        page = browser.new_page(ignore_https_errors=True, java_script_enabled=True, color_scheme="dark")
        page.goto(f"{site.issuer}/authorize?{urlencode(asked)}")
        for colours in ("dark", "light"):
            page.emulate_media(color_scheme=colours)  # type: ignore[arg-type]
            found = Axe().run(page)
            assert found.violations_count == 0, found.generate_report()
        if pictures := os.environ.get("WATCHWORD_PICTURES"):
            page.set_viewport_size({"width": 390, "height": 700})
            page.screenshot(path=Path(pictures) / "oidc-name.png")
        page.get_by_label("User name").fill(USER)
        page.get_by_role("button", name="Continue").click()
        page.get_by_label("Code", exact=True).fill(CODE)
        with ThreadingHTTPServer(("127.0.0.1", site.port + 1), Callback) as server:
            threading.Thread(target=server.serve_forever, daemon=True).start()
            try:
                page.get_by_role("button", name="Continue").click()
                page.wait_for_url(f"http://127.0.0.1:{site.port + 1}/desktop?code=*")
            finally:
                server.shutdown()
