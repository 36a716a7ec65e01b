"""People sign in to Microsoft with a real browser, while a node and a web program are killed."""

import json
import os
import re
import ssl
import subprocess
from collections.abc import Iterator

import httpx
import pytest

from tests.support.end_to_end.running import code, enrol
from tests.support.node_packages import OPENID_CLIENT_PACKAGE, node_js, node_modules
from tests.support.web.accessibility import look
from tests.support.web.browsing import Place, activated, approve, context, kill, press, run, running, send
from tests.support.web.entra import claims_by_certificate
from watchword.v1 import settings_pb2

pytestmark = pytest.mark.timeout(300)
ANNA, BERT, CARL, DORA = (f"{name}@example.org" for name in ("anna", "bert", "carl", "dora"))
PIN = "25819374"  # longer than the ports and sizes in logs


@pytest.fixture(scope="module")
def place(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Place]:
    with running(tmp_path_factory.mktemp("web") / "cluster") as place:
        run(enroll_users(place))
        yield place


async def enroll_users(place: Place) -> None:
    """All have a PIN, and Bert must change his."""
    async with place.cluster.client() as client:
        for user in (ANNA, BERT, CARL):
            await enrol(client, user)
            await client.set_pin(user, PIN, must_change=user == BERT)
        await client.set_settings(settings_pb2.Settings(oath_pin=settings_pb2.OATH_PIN_REQUIRED))


@pytest.mark.long
def test_a_sign_in_while_a_node_and_a_program_are_killed(place: Place) -> None:
    with context(place) as browser:
        page = browser.new_page()
        place.code_page(page)
        send(page, "Continue", code="111111")
        page.get_by_role("alert").wait_for()
        kill(place.programs[0])
        place.cluster.kill(run(place.cluster.leader()))
        send(page, "Continue", code=f"{PIN} {code(0)}")
        page.get_by_role("heading", name="Signed in", exact=True).wait_for()
    check_token(place)


def check_token(place: Place, method: str = "otp") -> None:
    """A known client library accepts our answer, and so does PyJWT by the published certificate alone."""
    asked, answer = place.microsoft.asked, place.microsoft.answers[-1]
    issuer, client = f"{place.base}/entra", place.microsoft.stand_in.client
    assert answer["state"] == asked["state"]
    trusted = ssl.create_default_context(cafile=place.certificate)
    keys = httpx.get(f"{issuer}/keys", verify=trusted).json()
    claims = claims_by_certificate(answer["id_token"], keys, issuer, client)
    assert (claims["nonce"], claims["acr"], claims["amr"]) == (asked["nonce"], "possessionorinherence", [method])
    given = [issuer, client, asked["nonce"], asked["state"], place.microsoft.stand_in.redirect_uri, answer]
    program = """
        import * as client from 'openid-client';
        const [issuer, id, nonce, state, back, form] = JSON.parse(process.argv[1]);
        const config = await client.discovery(new URL(issuer + '/.well-known/openid-configuration'), id);
        client.useIdTokenResponseType(config);
        const request = new Request(back, {method: 'POST', body: new URLSearchParams(form)});
        const claims = await client.implicitAuthentication(config, request, nonce, {expectedState: state});
        console.log(claims.sub);
    """
    ran = subprocess.run(
        [node_js(), "--input-type=module", "-e", program, json.dumps(given)],
        cwd=node_modules(OPENID_CLIENT_PACKAGE).parent,
        env=os.environ | {"NODE_EXTRA_CA_CERTS": str(place.certificate)},
        capture_output=True,
        text=True,
        timeout=60,
        check=False,
    )
    assert (ran.stdout.strip(), ran.returncode) == (claims["sub"], 0), ran.stderr


def test_the_app_approves(place: Place) -> None:
    """Microsoft has checked the password, and here everybody has a PIN. The page goes on by itself."""

    async def activation() -> str:
        async with place.cluster.client() as client:
            await client.add_user(DORA)
            await client.set_pin(DORA, PIN)
            return (await client.issue_activation(DORA)).uri

    with context(place) as phone, context(place) as computer:
        app, page = activated(phone, run(activation())), computer.new_page()
        pin = page.get_by_label("PIN", exact=True)
        while not pin.is_visible():  # if the node is slow, there is only the question for a code
            place.code_page(page, DORA)
            page.locator("#pin, #code").wait_for()
        pin.fill(PIN)
        press(page, "Continue")
        number = page.locator(".number").inner_text()
        look(page, "app")
        approve(app, number)
        page.get_by_role("heading", name="Signed in", exact=True).wait_for()
    check_token(place, "pop")


def test_without_javascript(place: Place) -> None:
    with context(place, javascript=False) as browser:
        page = browser.new_page()
        place.code_page(page)
        send(page, "Continue", code=PIN + code(1))
        page.get_by_role("heading", name="Identity verified").wait_for()
        page.get_by_role("button", name="Continue").click()
        page.get_by_role("heading", name="Signed in", exact=True).wait_for()
    check_token(place)


def test_a_new_pin(place: Place) -> None:
    with context(place) as browser:
        page = browser.new_page()
        place.code_page(page, BERT)
        send(page, "Continue", code=PIN + code(0))
        save = "Save PIN and continue"
        send(page, save, new_pin="3692", new_pin_again="3693", code=code(1))
        page.get_by_text("The PINs don’t match").wait_for()
        send(page, save, new_pin="3692", new_pin_again="3692", code=code(1))
        page.get_by_role("heading", name="Signed in", exact=True).wait_for()
    check_token(place)


def test_every_other_page(place: Place) -> None:
    """Each of them is readable, and the way back to Microsoft works."""
    with context(place) as browser:
        page = browser.new_page()
        place.microsoft.stand_in.client, client = "x", place.microsoft.stand_in.client
        place.code_page(page)
        place.microsoft.stand_in.client = client
        place.code_page(page)
        page.get_by_role("button", name="This wasn’t me").click()
        page.get_by_role("button", name="Report sign-in").click()
        page.get_by_role("heading", name="canceled").wait_for()
        page.get_by_role("button", name="Back to Microsoft").click()
        page.get_by_role("heading", name="Not signed in").wait_for()
        assert place.microsoft.answers[-1] == {"error": "access_denied", "state": place.microsoft.asked["state"]}


def test_a_plugin(place: Place) -> None:
    """A form as PHP sends it, to the client that `up --web` has made, through HAProxy."""
    trusted = ssl.create_default_context(cafile=place.certificate)
    check = f"{place.base}/v/{plugin_secret(place)}/validate/check"
    outcomes = []
    for _ in range(2):
        parts = {"user": (None, CARL), "pass": (None, PIN + code(0))}
        outcomes.append(httpx.post(check, files=parts, verify=trusted, timeout=30).json()["result"]["authentication"])
    assert outcomes == ["ACCEPT", "REJECT"]


def plugin_secret(place: Place) -> str:
    return place.addresses["plugin"].rpartition("/")[2]


def test_no_log_has_a_name_a_path_or_a_code(place: Place) -> None:
    """Last, since it ends the web program that is left."""
    assert place.programs[1].end() == 0
    logs = [*(each.output for each in place.programs), (place.certificate.parent / "haproxy.log").read_text()]
    assert "page_sent" in logs[1]
    # Times and HAProxy's process id have the digits of a code now and then.
    text = re.sub(r'"time": "[^"]*"|\(\d+\)', "", "\n".join(logs))
    for each in (ANNA, DORA, "Anna", "/entra", PIN, code(0), code(1), "state", plugin_secret(place)):
        assert each not in text, re.findall(f".*{each}.*", text)
