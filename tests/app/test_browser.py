"""A phone with the app, in a real browser with a virtual authenticator, at a real node and two app programs."""

import asyncio
import json
import os
import re
from collections.abc import Iterator
from contextlib import ExitStack
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import pytest
from playwright.sync_api import Browser, BrowserContext, Page

from demo.telephones.behavior import NO, NOT_ME, YES
from demo.users import PLUGIN
from demo.web import key_digest
from tests.support.chromium import chromium
from tests.support.end_to_end.running import Cluster, Process, code, enrol, free_ports, wait_for
from tests.support.portal.authenticator import scan
from tests.support.radius.freeradius import FreeRadius, radclient, state_in
from tests.support.radius.in_process import client
from tests.support.radius.serving import RadiusServers, frontend
from tests.support.web.accessibility import look
from tests.support.web.browsing import activated, approve, authenticator, context, haproxy, kill, press, run, sees
from tests.support.web.hand_written import app_configuration
from watchword.access import AccessContext
from watchword.challenge import Challenge
from watchword.v1 import settings_pb2

# Chromium without a window shows no notifications, so the service worker writes down what it would show.
NOTED = """() => {
    self.noted = [];
    registration.showNotification = async (title, options) => { noted.push([title, options.body]); };
}"""
# Safari before 18.4 has no conversions from and to JSON.
WITHOUT_JSON = """
delete PublicKeyCredential.parseCreationOptionsFromJSON;
delete PublicKeyCredential.parseRequestOptionsFromJSON;
delete PublicKeyCredential.prototype.toJSON;
"""
# Password managers' extensions return plain objects with the browser's prototypes, whose methods then throw.
IMITATIONS = """
for (const name of ["create", "get"]) {
  const real = navigator.credentials[name].bind(navigator.credentials);
  navigator.credentials[name] = async options => {
    const {id, rawId, type, response} = await real(options), fields = {};
    for (const field of ["clientDataJSON", "attestationObject", "authenticatorData", "signature", "userHandle"]) {
      if (field in response) fields[field] = response[field] && new Uint8Array(response[field]);
    }
    const imitation = {id, rawId, type, response: Object.setPrototypeOf(fields, Object.getPrototypeOf(response))};
    return Object.setPrototypeOf(imitation, PublicKeyCredential.prototype);
  };
}
"""
# Chromium without a window has no push service. This push manager keeps its subscription in localStorage. With
# `localStorage.tab` there is none, as in a Safari tab.
PUSH_MANAGER = """
const subscription = () => localStorage.number && {
  options: {applicationServerKey: fromBase64(localStorage.forKey).buffer},
  toJSON: () => ({
    endpoint: `https://jmt17.google.com/fcm/send/${localStorage.number}`,
    keys: {p256dh: "B" + "A".repeat(86), auth: "A".repeat(22)}}),
  unsubscribe: async () => delete localStorage.number,
};
const manager = {
  getSubscription: async () => subscription(),
  async subscribe({applicationServerKey}) {
    localStorage.number ??= localStorage.made = Number(localStorage.made ?? 0) + 1;
    localStorage.forKey = applicationServerKey;
    return subscription();
  },
};
const get = () => localStorage.tab ? undefined : manager;
Object.defineProperty(ServiceWorkerRegistration.prototype, "pushManager", {get});
Object.defineProperty(Notification, "permission", {value: "granted"});
"""
pytestmark = pytest.mark.timeout(300)


@dataclass
class Place:
    """Everything that runs. `base`: the app's address, at HAProxy. `first`: the configuration of the first program."""

    cluster: Cluster
    programs: list[Process]
    first: Path
    base: str
    browser: Browser

    def start_again(self) -> None:
        """The first program, until HAProxy uses it again."""
        self.programs.append(Process("web", "--config", str(self.first)))
        self.programs[-1].says("listening")
        log = self.cluster.directory / "web" / "haproxy.log"
        wait_for(lambda: re.findall("web-1 is (UP|DOWN)", log.read_text())[-1:] != ["DOWN"], "HAProxy to find it")

    async def activation(self, user: str) -> str:
        """The address in the QR code."""
        async with self.cluster.client() as client:
            await client.add_user(user)
            return (await client.issue_activation(user)).uri

    async def sign_in(self, user: str) -> Challenge:
        async with self.cluster.client() as client:
            origin = {"application": "VPN", "address": "192.0.2.7", "access": AccessContext(PLUGIN)}
            return await client.begin(user, os.urandom(16), method="APP", shows_number=True, **origin)

    async def end(self, challenge: Challenge) -> Challenge:
        async with self.cluster.client() as client:
            return await client.await_(challenge.challenge_id, timeout_s=10)


@pytest.fixture(scope="module")
def place(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Place]:
    directory = tmp_path_factory.mktemp("app") / "cluster"
    with ExitStack() as stack:
        cluster = Cluster.start(directory, "--web", "--phones", "--no-samples", "--nodes", "1")
        stack.callback(cluster.close)
        first = free_ports()
        base = f"https://localhost:{first}"
        text = app_configuration(cluster)
        text = re.sub("(?m)^base = .*", f'base = "{base}"\nproxies = ["127.0.0.1"]', text)
        programs: list[Process] = []
        stack.callback(lambda: [each.close() for each in programs])
        for port in (first + 1, first + 2):
            file = directory / "app" / f"{port}.toml"
            file.write_text(re.sub("(?m)^listen = .*", f'listen = ["127.0.0.1:{port}"]', text))
            programs.append(Process("web", "--config", str(file)))
        stack.enter_context(haproxy(directory / "web", first, [first + 1, first + 2]))
        # Chromium has service workers only where it trusts the certificate.
        trusted = f"--ignore-certificate-errors-spki-list={key_digest(directory / 'web' / 'web.pem')}"
        browser = stack.enter_context(chromium(trusted))
        for each in programs:
            each.says("listening")
        place = Place(cluster, programs, directory / "app" / f"{first + 1}.toml", base, browser)
        run(settle(place))
        yield place


async def settle(place: Place) -> None:
    async with place.cluster.client() as client:
        await client.set_settings(settings_pb2.Settings(app_address=place.base))


@pytest.mark.long
def test_a_program_is_killed_during_an_activation_and_one_during_an_approval(place: Place) -> None:
    with context(place) as browser:  # type: ignore[arg-type]
        page = browser.new_page()
        authenticator(browser, page)
        page.goto(place.base)
        look(page, "app-code")
        typed = run(place.activation("anna")).partition("#")[2]
        page.get_by_label("Activation code").fill(f"{typed[:4]} {typed[4:].lower()}")
        press(page, "Continue")
        page.get_by_text("anna").wait_for()
        look(page, "app-activate")
        kill(place.programs[0])
        press(page, "Set up")
        sees(page, "Ready")
        look(page, "app-start")
        place.start_again()
        question = run(place.sign_in("anna"))
        sees(page, "Are you trying to sign in?")  # without a reload
        look(page, "app-question")
        kill(place.programs[1])
        page.get_by_label("Enter the number shown").fill(question.number)
        press(page, "Approve sign-in")
        sees(page, "Approved")
        look(page, "app-end")
        assert run(place.end(question)).accepted


def test_a_sign_in_at_a_vpn_through_freeradius(place: Place, tmp_path: Path) -> None:
    with ExitStack() as stack:
        servers = RadiusServers(frontend(place.cluster))
        stack.callback(servers.close)
        known_client = client('password = "ignored"').replace('"vpn"', f'"{PLUGIN}"')  # the demo rejects other names
        freeradius = FreeRadius(tmp_path, [servers.start(known_client)])
        stack.callback(freeradius.close)
        app = activated(stack.enter_context(context(place)), run(place.activation("paul")))  # type: ignore[arg-type]

        def types(text: str, *state: str) -> str:
            return radclient(freeradius.proxy, "auth", "User-Name = paul", f'User-Password = "{text}"', *state)

        said = types("password")
        assert "Type app:" in said
        said = types("app", f"State = {state_in(said)}")
        (number,) = re.findall("Type ([0-9]{2}) in your app", said)
        approve(app, number)
        sees(app, "Approved")
        assert "Access-Accept" in types("", f"State = {state_in(said)}")


def test_a_wrong_number_and_a_no(place: Place) -> None:
    with context(place) as browser:  # type: ignore[arg-type]
        page = activated(browser, run(place.activation("bert")))
        question = run(place.sign_in("bert"))
        sees(page, "Are you trying to sign in?")
        page.get_by_label("Enter the number shown").fill(f"{(int(question.number) + 1) % 100:02}")
        press(page, "Approve sign-in")
        sees(page, "The number didn’t match")
        assert run(place.end(question)).decision == "REJECT"
        question = run(place.sign_in("bert"))
        sees(page, "Are you trying to sign in?")
        press(page, "Deny")
        sees(page, "Sign-in denied")
        look(page, "app-declined")
        assert run(place.end(question)).decision == "REJECT"
        press(page, "Report suspicious sign-in")
        sees(page, "Your account is blocked")
        assert run(place.sign_in("bert")).decision == "REJECT"


def test_a_request_cannot_be_approved_before_the_apps_script_has_arrived(place: Place) -> None:
    with context(place) as browser:  # type: ignore[arg-type]
        browser.add_init_script("delete Navigator.prototype.serviceWorker")  # its requests could not be held back
        page = activated(browser, run(place.activation("slow")))
        held = []
        page.route("**/app.js", lambda route: held.append(route))  # noqa: PLW0108 - Playwright needs a function
        question = run(place.sign_in("slow"))
        sees(page, "Are you trying to sign in?")
        wait_for(lambda: page.evaluate("typeof optionsOf") == "function" and held, "the shared script")
        assert page.get_by_role("button", name="Approve sign-in").is_hidden()
        held[0].continue_()
        page.unroute("**/app.js")
        approve(page, question.number)
        sees(page, "Approved")


@pytest.mark.long
def test_a_browser_that_has_forgotten_the_app_opens_it_by_its_passkey(place: Place) -> None:
    with context(place) as browser:  # type: ignore[arg-type]
        page = activated(browser, run(place.activation("carl")))
        browser.clear_cookies()
        page.goto(f"{place.base}/open")  # as the home screen's icon does
        look(page, "app-open")
        press(page, "Open")
        sees(page, "Ready")


@pytest.mark.parametrize(
    ("user", "script"), [("ines", WITHOUT_JSON), ("milo", IMITATIONS)], ids=["iOS 16", "extension"]
)
def test_passkeys_work_without_the_browsers_json_functions(place: Place, user: str, script: str) -> None:
    with context(place) as browser:  # type: ignore[arg-type]
        browser.add_init_script(script)
        page = activated(browser, run(place.activation(user)))
        browser.clear_cookies()
        page.goto(f"{place.base}/open")
        press(page, "Open")
        sees(page, "Ready")
        question = run(place.sign_in(user))
        approve(page, question.number)
        sees(page, "Approved")
        assert run(place.end(question)).accepted


def test_subscriptions_survive_a_safari_tab_and_dead_ones_are_replaced(place: Place) -> None:
    with context(place) as browser:  # type: ignore[arg-type]
        browser.add_init_script(f"{{{PUSH_MANAGER}}}")
        page = activated(browser, run(place.activation("sara")))

        def opened_again(script: str) -> tuple[bool, str]:
            """Whether the cluster has a subscription afterwards, and the number of the browser's."""
            page.wait_for_function("() => sessionStorage.told")
            page.evaluate(f"async () => {{ {script}; sessionStorage.clear(); }}")
            page.reload()
            page.wait_for_function("() => sessionStorage.told")
            is_registered = "data-registered" in page.evaluate("() => fetch('/').then(answer => answer.text())")
            return is_registered, page.evaluate("() => localStorage.number ?? ''")

        press(page, "Turn on")
        page.get_by_role("button", name="Turn off").wait_for()
        assert opened_again("") == (True, "1")
        assert opened_again("localStorage.tab = 1") == (True, "1")
        dropped = "await fetch('/notifications', {method: 'POST', body: new URLSearchParams({address: ''})})"
        assert opened_again(f"delete localStorage.tab; {dropped}") == (True, "2")
        assert opened_again("localStorage.forKey = 'AAAA'") == (True, "3")
        press(page, "Turn off")
        page.get_by_role("button", name="Turn on").wait_for()
        assert opened_again("") == (False, "")


def test_a_push_message_and_no_network(place: Place) -> None:
    with context(place) as browser:  # type: ignore[arg-type]
        browser.grant_permissions(["notifications"])
        page = activated(browser, run(place.activation("otto")))
        page.evaluate("navigator.serviceWorker.ready.then(() => null)")
        (worker,) = browser.service_workers
        worker.evaluate(NOTED)
        push(browser, page, place.base)
        wait_for(lambda: worker.evaluate("noted") != [], "a notification")
        assert worker.evaluate("noted") == [["Are you trying to sign in?", "Tap to approve or deny the sign-in."]]
        browser.set_offline(True)
        page.reload()
        look(page, "app-offline")
        sees(page, "You’re offline")


def push(browser: BrowserContext, page: Page, base: str) -> None:
    """Deliver an empty push message, as the browser's push service does."""
    session, found = browser.new_cdp_session(page), []

    def updated(event: Any) -> None:
        found.extend(each["registrationId"] for each in event["registrations"])

    session.on("ServiceWorker.workerRegistrationUpdated", updated)
    session.send("ServiceWorker.enable")
    while not found:
        page.wait_for_timeout(20)
    message = {"origin": f"{base}/", "registrationId": found[0], "data": ""}
    session.send("ServiceWorker.deliverPushMessage", message)


@pytest.mark.long
def test_a_phone_gets_the_app_from_the_portal(place: Place) -> None:
    run(enroll_rosa(place))
    portal = json.loads((place.cluster.directory / "web" / "addresses.json").read_text())["base"]
    with context(place) as computer, context(place) as phone:  # type: ignore[arg-type]
        page, app = computer.new_page(), phone.new_page()
        page.goto(portal)
        page.get_by_label("User name").fill("rosa")
        press(page, "Continue")
        page.get_by_label("Code", exact=True).fill(code(0))
        press(page, "Continue")
        press(page, "Verify your identity")
        page.get_by_label("Your PIN").fill("735219")
        press(page, "Continue")
        press(page, "Add sign-in method")
        press(page, "Set up Watchword app")
        look(page, "portal-phone-app")
        authenticator(phone, app)
        app.goto(scan(page))
        press(app, "Set up")
        sees(app, "Ready")
        page.get_by_text("Watchword app added").wait_for()


def test_users_without_a_phone_see_simulated_ones_answer(place: Place) -> None:
    """Those of `watchword up --web --phones`, at its own address of the app."""
    own = json.loads((place.cluster.directory / "web" / "addresses.json").read_text())["app"]

    async def asked(person: str) -> str:
        return (await place.end(await place.sign_in(person))).reason

    async def all_asked() -> list[str]:
        async with place.cluster.client() as client:
            await client.set_settings(settings_pb2.Settings(app_address=own))
            try:
                return await asyncio.gather(*map(asked, (YES, NO, NOT_ME)))
            finally:
                await client.set_settings(settings_pb2.Settings(app_address=place.base))

    assert run(all_asked()) == ["ACCEPTED", "DENIED", "BLOCKED"]
    place.cluster.up.says(f"{YES} is asked about VPN")


async def enroll_rosa(place: Place) -> None:
    async with place.cluster.client() as client:
        await enrol(client, "rosa")
        await client.set_pin("rosa", "735219")
