"""Three nodes, two web programs behind HAProxy, a stand-in for Microsoft Entra ID, and a browser."""

import asyncio
import html
import json
import re
import signal
import subprocess
import threading
from collections.abc import Callable, Coroutine, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

import uvicorn
from playwright.sync_api import Browser, BrowserContext, Locator, Page, expect
from starlette.applications import Starlette
from starlette.requests import Request
from starlette.responses import HTMLResponse, RedirectResponse, Response
from starlette.routing import Route

from tests.support.chromium import chromium
from tests.support.debian_packages import program
from tests.support.end_to_end.running import Cluster, Process, free_ports, wait_for
from tests.support.haproxy import check_confined, for_this_user
from tests.support.web.entra import StandIn
from tests.support.web.hand_written import web_configuration

EXAMPLE = Path(__file__).resolve().parents[3] / "docs" / "haproxy-web.cfg"
ADDRESSES = {"base", "mailbox", "app", "plugin", "certificate_file"} | {
    f"entra_{name}"
    for name in (
        "discovery",
        "client_id",
        "tenant_id",
        "issuer",
        "redirect_uri",
        "key_id",
        "private_key_file",
    )
}
FEDERATION = "/common/federation/externalauthprovider"
APPLICATION = "mail.application.localhost"
HOST = "login.entra.localhost"  # another site than 127.0.0.1, and loopback in Chromium without any setting
TRIES = 5


def run[T](work: Coroutine[Any, Any, T]) -> T:
    """Playwright has an event loop in this thread already."""
    with ThreadPoolExecutor(1) as threads:
        return threads.submit(asyncio.run, work).result()


@dataclass
class Microsoft:
    """Asks for a second factor at `/start`, and takes the answer."""

    stand_in: StandIn
    authorize: str
    asked: dict[str, str] = field(default_factory=dict)
    answers: list[dict[str, str]] = field(default_factory=list)

    @property
    def start(self) -> str:
        return self.stand_in.redirect_uri.replace(FEDERATION, "/start")

    async def ask(self, _: Request) -> HTMLResponse:
        self.asked = self.stand_in.form()
        inputs = "".join(
            f'<input type="hidden" name="{name}" value="{html.escape(value)}">' for name, value in self.asked.items()
        )
        return HTMLResponse(f'<form method="post" action="{self.authorize}">{inputs}<button>More</button></form>')

    async def take(self, request: Request) -> Response:
        """Sends the person on to the application, on another site."""
        self.answers.append({name: str(value) for name, value in (await request.form()).items()})
        if "id_token" not in self.answers[-1]:
            return HTMLResponse("<h1>Not signed in</h1>")
        return RedirectResponse(self.start.replace(HOST, APPLICATION).replace("/start", "/application"), 302)

    async def application(self, _: Request) -> Response:
        return HTMLResponse("<h1>Signed in</h1>")

    def app(self) -> Starlette:
        return Starlette(
            routes=[
                Route("/start", self.ask),
                Route(FEDERATION, self.take, methods=["POST"]),
                Route("/application", self.application),
            ]
        )


@dataclass
class Place:
    """Everything that runs. `base`: the address of HAProxy. `addresses`: those of `up --web`."""

    cluster: Cluster
    programs: list[Process]
    microsoft: Microsoft
    base: str
    certificate: Path
    browser: Browser
    addresses: dict[str, str]
    files: list[Path]

    def portals(self) -> list[str]:
        """The addresses of three web programs, without HAProxy. One that was killed is started again."""
        for number, file in enumerate(self.files):
            if (process := self.programs[number]).process.poll() is not None:
                process.close()
                self.programs.append(process)  # for its output
                self.programs[number] = Process("web", "--config", str(file))
                self.programs[number].says("listening")
        up = self.addresses["base"].rpartition(":")[2]
        return [f"{self.base.rpartition(':')[0]}:{port}" for port in (up, *(each.stem for each in self.files))]

    def code_page(self, page: Page, person: str = "anna@example.org") -> None:
        """Ask for a second factor, as Microsoft's page does."""
        self.microsoft.stand_in.person = person
        page.goto(self.microsoft.start)
        page.get_by_role("button").click()


@contextmanager
def served(app: Starlette, port: int, certificate: Path, key: Path) -> Iterator[None]:
    server = uvicorn.Server(
        uvicorn.Config(
            app, "127.0.0.1", port, ssl_certfile=certificate, ssl_keyfile=key, log_config=None, lifespan="off"
        )
    )
    thread = threading.Thread(target=lambda: asyncio.run(server.serve()), daemon=True)
    thread.start()
    wait_for(lambda: server.started, "the stand-in for Microsoft")
    try:
        yield
    finally:
        server.should_exit = True
        thread.join(10)


@contextmanager
def haproxy(directory: Path, port: int, programs: list[int]) -> Iterator[None]:
    """docs/haproxy-web.cfg with this machine's addresses."""
    both = directory / "both.pem"
    both.write_bytes((directory / "web.pem").read_bytes() + (directory / "web.key").read_bytes())
    text = for_this_user(EXAMPLE.read_text()).replace("bind :443 ", f"bind 127.0.0.1:{port} ")
    text = text.replace("/etc/haproxy/mfa.example.org.pem", str(both)).replace("log /dev/log", "log stderr format raw")
    text = text.replace("/etc/haproxy/web-ca.pem", str(directory / "web.pem"))
    text = text.replace("src 10.0.0.0/8", "src 127.0.0.0/8")
    text = text.replace("/run/haproxy/admin.sock", str(directory / "haproxy.sock"))
    for number, its_port in enumerate(programs, 1):
        text, changed = re.subn(rf"192\.0\.2\.2{number}:8443", f"127.0.0.1:{its_port}", text)
        assert changed == 2
    file = directory / "haproxy.cfg"
    file.write_text(text)
    command = [program("haproxy", "haproxy"), "-f", str(file)]
    checked = subprocess.run([*command, "-c"], capture_output=True, text=True, timeout=30, check=False)
    assert (checked.returncode, "WARNING" in checked.stderr) == (0, False), checked.stderr
    with (directory / "haproxy.log").open("w") as log:
        process = subprocess.Popen([*command, "-db"], stdout=log, stderr=log)
    try:
        check_confined(process.pid)
        yield
    finally:
        process.terminate()
        process.wait(30)


@contextmanager
def running(directory: Path, *, host: str = "127.0.0.1", pins: bool = True) -> Iterator[Place]:
    """Start everything. `up --web` makes the files. Browsers have passkeys only if `host` is a name."""
    with ExitStack() as stack:
        cluster = Cluster.start(directory, "--web")
        stack.callback(cluster.close)
        web = directory / "web"
        addresses = json.loads((web / "addresses.json").read_text())
        assert addresses.keys() == ADDRESSES
        first = free_ports()
        base = f"https://{host}:{first}"
        stand_in = StandIn.of(addresses)
        stand_in.redirect_uri = f"https://{HOST}:{first + 1}{FEDERATION}"
        text = web_configuration(cluster)
        text = text.replace(addresses["entra_redirect_uri"], stand_in.redirect_uri)
        own = f'base = "{base}"\nproxies = ["127.0.0.1"]\npins = {str(pins).lower()}'
        text = re.sub("^base = .*", own, text, flags=re.MULTILINE)
        programs: list[Process] = []
        files = [web / f"{port}.toml" for port in (first + 2, first + 3)]
        stack.callback(lambda: [each.close() for each in programs])
        for file in files:
            file.write_text(re.sub("listen = .*", f'listen = ["127.0.0.1:{file.stem}"]', text))
            programs.append(Process("web", "--config", str(file)))
        stack.enter_context(haproxy(web, first, [first + 2, first + 3]))
        microsoft = Microsoft(stand_in, f"{base}/entra/authorize")
        stack.enter_context(served(microsoft.app(), first + 1, web / "web.pem", web / "web.key"))
        browser = stack.enter_context(chromium())
        for each in programs:
            each.says("listening")
        yield Place(cluster, programs, microsoft, base, web / "web.pem", browser, addresses, files)


def kill(process: Process) -> None:
    process.end(signal.SIGKILL)


def authenticator(browser: BrowserContext, page: Page) -> Callable[..., dict]:
    """Gives the page a virtual authenticator. Returns a function that sends WebAuthn commands for it."""
    session = browser.new_cdp_session(page)
    session.send("WebAuthn.enable")
    options = {
        "protocol": "ctap2",
        "transport": "internal",
        "hasResidentKey": True,
        "hasUserVerification": True,
        "isUserVerified": True,
        "automaticPresenceSimulation": True,
    }
    added = session.send("WebAuthn.addVirtualAuthenticator", {"options": options})
    return lambda command, **more: session.send(f"WebAuthn.{command}", added | more)


def press(page: Page, name: str) -> None:
    page.get_by_role("button", name=name, exact=True).or_(page.get_by_role("link", name=name, exact=True)).click()


def send(page: Page, button: str, **fields: str) -> None:
    """Fill in the fields, by their names, and press the button. While nodes are too busy to decide, the page says so;
    then a person tries again.
    """
    for _ in range(TRIES):
        for name, text in fields.items():
            page.locator(f"[name={name}]").fill(text)
        press(page, button)
        page.wait_for_load_state("domcontentloaded")
        if not page.get_by_text("temporarily unavailable").is_visible():
            return


def type_when_focused(control: Locator, text: str) -> None:
    """Type into a field that the page itself must focus.

    Chromium applies `autofocus` when it draws the page, which can be after the page has loaded. Earlier keys are lost.
    """
    expect(control).to_be_focused(timeout=30_000)
    control.page.keyboard.type(text)


def sees(page: Page, title: str) -> None:
    page.get_by_role("heading", level=1, name=title).wait_for()


def activated(phone: BrowserContext, address: str) -> Page:
    """The app on a phone that has opened the address in a QR code."""
    page = phone.new_page()
    authenticator(phone, page)
    page.goto(address)
    press(page, "Set up")
    sees(page, "Ready")
    return page


def approve(app: Page, number: str) -> None:
    sees(app, "Are you trying to sign in?")
    app.get_by_label("Enter the number shown").fill(number)
    press(app, "Approve sign-in")


def context(place: Place, *, javascript: bool = True, width: int = 390, colours: Any = "light") -> BrowserContext:
    return place.browser.new_context(
        ignore_https_errors=True,
        java_script_enabled=javascript,
        viewport={"width": width, "height": 800},
        color_scheme=colours,
    )
