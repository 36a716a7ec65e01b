"""Every way to sign in, driven only through its protocol.

To add one, put its application into `servers.APPLICATIONS` and its driver into `PATHS`. A driver makes one attempt,
and gives up at the first refusal.
"""

import asyncio
import base64
import re
import secrets
from collections.abc import Awaitable, Callable
from contextlib import closing
from dataclasses import replace
from functools import partial
from typing import Any

import jwt
from lxml import etree
from pyrad.packet import AuthPacket

from frontends.radius.options import Prompts
from tests.support.ldap_proxy.proxy import Application
from tests.support.oidc import flow
from tests.support.radius.asking import ACCEPT, CHALLENGE, STATE, Gateway, access_request, proven
from tests.support.rules.front_ends import CALLING_STATION_ID, message_of
from tests.support.saml import documents
from tests.support.sign_in.attempts import Admitted, Attempt
from tests.support.sign_in.browser import Tab, http_client
from tests.support.sign_in.company import Company
from tests.support.sign_in.plugins import Provider
from tests.support.sign_in.servers import APP_URI, ORIGINS, SECRET, secret_of
from tests.support.web.entra_service import MICROSOFT
from tests.support.web.in_process import OTHER_SITE
from watchword.access import AccessContext
from watchword.methods import APP, BY_PHONE, CALL, CODE, FALLBACKS, PASSKEY, TEXT

NAS_IDENTIFIER = 32
STEPS_MAX = 10
WORDS = {CALL: "phone", TEXT: "text", APP: "app"}
DUO_WORDS = {CALL: "phone", TEXT: "sms", APP: "push"}
PROBLEM = "//*[@id='problem']"

# Sends what was typed. Returns the decision, or the next prompt.
Dialog = Callable[[str], Awaitable[bool | str]]
FirstPage = Callable[[Tab, Attempt], Awaitable[None]]


async def _by_prompts(attempt: Attempt, send: Dialog, first: str, *, has_chosen: bool = True) -> Admitted | None:
    """`has_chosen`: the first request starts the method, so the user doesn't name it at a prompt."""
    answer = await send(first)
    while isinstance(answer, str) and "factor" not in attempt.given:
        if answer == "Your PIN:" and "pin" not in attempt.given:
            answer = await send(attempt.pin())
        elif attempt.method in BY_PHONE and not attempt.is_reached:
            if has_chosen:
                break
            answer, has_chosen = await send(WORDS[attempt.method]), True
        elif attempt.method in {CALL, APP}:
            await attempt.confirm("".join(re.findall(r"(?<= )\d\d\b", answer)))
            answer = await send("")
        else:
            answer = await send(attempt.passcode())
    for prompt in (Prompts().change, Prompts().change_again):
        if answer == prompt:
            answer = await send(attempt.new_password())
    return Admitted() if answer is True else None


async def _in_one_field(attempt: Attempt, send: Dialog) -> Admitted | None:
    """The code of a text message comes with a second sign-in."""
    if attempt.method == TEXT:
        assert await send(f"{attempt.password()},{DUO_WORDS[TEXT]}") is False
        if not attempt.is_reached:
            return None
    if attempt.method in {CALL, APP}:
        answer = await attempt.while_held(send(f"{attempt.password()},{DUO_WORDS[attempt.method]}"))
    else:
        answer = await send(f"{attempt.password()},{attempt.passcode()}")
    assert isinstance(answer, bool), "this application can't show a prompt"
    return Admitted() if answer else None


def gateway_of(application: str, attempt: Attempt) -> Dialog:
    state = None

    async def send(typed: str) -> bool | str:
        async def ask(port: int) -> AuthPacket:
            await gateway.send(data, port)
            return proven(packet, await gateway.receive())

        nonlocal state
        packet = access_request(attempt.name, typed, secret=SECRET, state=state)
        packet[NAS_IDENTIFIER], packet[CALLING_STATION_ID] = [application.encode()], [attempt.address.encode()]
        data = packet.RequestPacket()
        with Gateway() as gateway:
            answer = await attempt.company.send("radius", ask, may_repeat=True)
        state = answer[STATE][0] if answer.code == CHALLENGE else None
        return message_of(answer) if state else answer.code == ACCEPT

    return send


async def radius_ask(application: str, attempt: Attempt) -> Admitted | None:
    return await _by_prompts(attempt, gateway_of(application, attempt), attempt.password(), has_chosen=False)


async def radius_hold(application: str, attempt: Attempt) -> Admitted | None:
    return await _in_one_field(attempt, gateway_of(application, attempt))


async def radius_passcode(application: str, attempt: Attempt) -> Admitted | None:
    first = attempt.pin() + WORDS[attempt.method] if attempt.method in BY_PHONE else attempt.passcode()
    return await _by_prompts(attempt, gateway_of(application, attempt), first)


def binding_of(attempt: Attempt) -> Dialog:
    async def bind(typed: str, port: int) -> bool:
        with closing(Application(*await asyncio.open_connection("127.0.0.1", port), 1 << 20)) as connection:
            return {0: True, 49: False}[await connection.bind(attempt.name, typed)]

    return lambda typed: attempt.company.send("ldap", partial(bind, typed), may_repeat=False)


async def ldap(_application: str, attempt: Attempt) -> Admitted | None:
    return await _in_one_field(attempt, binding_of(attempt))


def provider_of(application: str, attempt: Attempt) -> Provider:
    client, url = http_client(attempt.company), f"/v/{secret_of(application)}"
    return Provider(client, url, is_windows=application == "windows", user=attempt.name, client=attempt.address)


async def plugin(application: str, attempt: Attempt) -> Admitted | None:
    provider, first = provider_of(application, attempt), attempt.password() if application == "windows" else ""

    async def send(typed: str) -> bool | str:
        if provider.waits_for_key and attempt.method != PASSKEY:
            return False  # there is no field for a code
        answer = await (provider.poll() if provider.detail and not typed else provider.send(typed))
        if attempt.method == PASSKEY and isinstance(answer, str):
            options = provider.passkey_options
            return bool(options) and await provider.send_passkey(attempt.signed(options, ORIGINS[application]))
        return answer

    return await _by_prompts(attempt, send, first)


async def program(application: str, attempt: Attempt) -> Admitted | None:
    client, name, method = await attempt.company.program(application), attempt.name, attempt.method
    access = AccessContext(user_address=attempt.address)
    if (await client.assess(name, access=access)).kind != "SECOND_FACTOR":
        return None
    if method in BY_PHONE:
        begin = partial(client.begin, name, secrets.token_bytes(16), method=method, shows_number=True, access=access)
        if (challenge := await begin()).advice == "ASK_PIN":
            challenge = await begin(pin=attempt.pin())
        if challenge.decision == "PENDING":
            await attempt.confirm(challenge.number)
            return Admitted() if (await client.await_(challenge.challenge_id)).accepted else None
        if challenge.decision != "CHALLENGE":
            return None
    return Admitted() if (await client.verify(name, attempt.passcode(), access=access)).accepted else None


async def with_password(tab: Tab, attempt: Attempt) -> None:
    await tab.enter(user=attempt.name, password=attempt.password())


async def change_password(tab: Tab, old: str, new: str) -> None:
    await tab.enter(old_password=old, new_password=new, new_password_again=new)


async def with_passkey(tab: Tab, attempt: Attempt) -> None:
    await tab.enter(passkey=attempt.signed(await tab.passkey_options()))


async def with_pin(tab: Tab, attempt: Attempt) -> None:
    await tab.press("//button[@value='pin']", user=attempt.name)


async def with_code_first(tab: Tab, attempt: Attempt) -> None:
    """The page offers this after a refusal."""
    await tab.enter(user=attempt.name, password="a typo")
    await tab.press("//button[@value='code']")


async def through_pages(tab: Tab, attempt: Attempt) -> None:
    """Give what the pages ask for, until they refuse or ask for nothing more."""
    method = attempt.method
    field = "other" if method in FALLBACKS else "code"
    option = f"//button[@name='way'][@value='{'FALLBACK' if method in FALLBACKS else method}']"
    for _ in range(STEPS_MAX):
        is_due = "factor" not in attempt.given and (method not in BY_PHONE or attempt.is_reached)
        if tab.has(PROBLEM):
            return
        if tab.has(onward := "//form[@data-submit][starts-with(@action, '/')]//button"):
            await tab.press(onward)
        elif tab.asks("new_password"):
            await change_password(tab, attempt.password(), attempt.new_password())
        elif tab.asks("password"):
            await tab.enter(password=attempt.password())
        elif tab.asks("pin") and "factor" not in attempt.given:
            await tab.enter(pin=attempt.pin())
        elif is_due and method in {CALL, APP}:
            await attempt.confirm(tab.text("//*[@class='number']"))
            await tab.press("//button[.='Continue']")
        elif is_due and method == PASSKEY and tab.asks("passkey"):
            await with_passkey(tab, attempt)
        elif is_due and method != PASSKEY and tab.asks(field):
            await tab.enter(**{field: attempt.passcode()})
        elif tab.has(option):
            await tab.press(option)
        else:
            return
    raise AssertionError(f"the pages don't end: {tab.text('//main')}")


async def saml_page(application: str, attempt: Attempt) -> Tab:
    tab = attempt.tab or Tab(attempt.company, attempt.address)
    request = documents.encoded(documents.deflated(documents.request()))
    await tab.open(f"/saml/{application}/sso", headers=OTHER_SITE, params={"SAMLRequest": request})
    return tab


async def saml(application: str, attempt: Attempt, begin: FirstPage = with_password) -> Admitted | None:
    tab = await saml_page(application, attempt)
    await begin(tab, attempt)
    await through_pages(tab, attempt)
    response = etree.fromstring(base64.b64decode(tab.value("SAMLResponse")) or b"<none/>")
    if (user := response.findtext(".//{*}NameID")) is None:
        return None
    return Admitted(user, response.findtext(".//*[@Name='email']/*", ""))


async def oidc(application: str, attempt: Attempt, begin: FirstPage | None = with_password) -> Admitted | None:
    """Without `begin`, the application has checked the password, and names the user in a pushed request."""
    tab, server = attempt.tab or Tab(attempt.company, attempt.address), http_client(attempt.company)
    client, secret = {"client_id": application}, {"client_secret": secret_of(application)}
    query = flow.Flow(None).question | client | ({"redirect_uri": APP_URI} if application == "oidc-app" else {})
    query |= {"scope": "openid email profile", "state": secrets.token_hex(8), "login_hint": ""}
    if begin is None:
        pushed = await server.post("/oidc/push", data=query | secret | {"login_hint": attempt.name})
        query = client | {"request_uri": pushed.json()["request_uri"]}
    await tab.open("/oidc/authorize", headers=OTHER_SITE, params=query)
    if begin is not None:
        await begin(tab, attempt)
    await through_pages(tab, attempt)
    if application == "oidc-session" and "code" in tab.url.params and attempt.method not in FALLBACKS:
        await tab.open("/oidc/authorize", headers=OTHER_SITE, params=query | {"prompt": "none"})  # by the session
    claims = await claims_of(application, tab, attempt.company)
    return Admitted(claims.get("preferred_username", ""), claims.get("email", "")) if claims else None


async def claims_of(application: str, tab: Tab, company: Company) -> dict[str, Any]:
    """The ID token's claims, if the browser has brought the application a code."""
    if not (code := tab.url.params.get("code")):
        return {}
    grant = {"grant_type": "authorization_code", "code_verifier": flow.VERIFIER, "client_id": application, "code": code}
    own = {"redirect_uri": flow.BACK, "client_secret": secret_of(application)}
    if application == "oidc-app":  # a desktop or mobile app can't keep a secret
        own = {"redirect_uri": APP_URI}
    tokens = (await http_client(company).post("/oidc/token", data=grant | own)).raise_for_status()
    return jwt.decode(tokens.json()["id_token"], options={"verify_signature": False})


async def entra(_application: str, attempt: Attempt) -> Admitted | None:
    tab = Tab(attempt.company, attempt.address)
    form = replace(MICROSOFT, person=attempt.name).form(hint={"oid": attempt.person.account.id})
    await tab.open("/entra/authorize", "POST", OTHER_SITE, data=form)
    await through_pages(tab, attempt)
    return Admitted() if tab.value("id_token") else None


async def portal_session(attempt: Attempt) -> Tab | None:
    tab = Tab(attempt.company, attempt.address)
    await tab.open("/")
    if attempt.method != PASSKEY:
        await tab.enter(user=attempt.name)
    if attempt.method in FALLBACKS:
        await tab.open("/code?use=fallback")
    elif attempt.method in BY_PHONE:
        await tab.open("/phone")
        button = "//button[@name='{}']".format((WORDS | {CALL: "call"})[attempt.method])
        for word, secret in (("password", attempt.password), ("PIN", attempt.pin)):
            if word in tab.text("//label[@for='secret']") and not tab.has(PROBLEM):
                await tab.press(button, secret=secret())
    await through_pages(tab, attempt)
    return tab if tab.url.path == "/me" else None


async def portal(_application: str, attempt: Attempt) -> Admitted | None:
    return Admitted() if await portal_session(attempt) else None


async def console(_application: str, attempt: Attempt) -> Admitted | None:
    tab = Tab(attempt.company, attempt.address)
    await tab.open("/console/sign-in")
    if attempt.method != PASSKEY:
        await tab.enter(user=attempt.name, code=attempt.passcode())
    await through_pages(tab, attempt)
    return Admitted() if tab.url.path == "/console" else None


# By application.
PATHS = {
    "radius-ask": radius_ask,
    "radius-hold": radius_hold,
    "radius-passcode": radius_passcode,
    "ldap": ldap,
    "plugin": plugin,
    "adfs": plugin,
    "windows": plugin,
    "program": program,
    "program-passcode": program,
    "saml": saml,
    "oidc": oidc,
    "oidc-app": oidc,
    "oidc-session": oidc,
    "oidc-second": partial(oidc, begin=None),
    "entra": entra,
    "portal": portal,
    "console": console,
}


# The first page's other beginnings, each with its method and its application.
SHORTCUTS = {
    f"{name}-{way}": (method, name + suffix, partial(PATHS[name], begin=begin))
    for name in ("saml", "oidc")
    for way, method, suffix, begin in (
        ("passkey-first", PASSKEY, "", with_passkey),
        ("passwordless", PASSKEY, "-passwordless", with_passkey),
        ("pin", CODE, "", with_pin),
        ("code-first", CODE, "", with_code_first),
    )
}


async def sign_in(path: str, attempt: Attempt) -> Admitted | None:
    if path in SHORTCUTS:
        _, application, driver = SHORTCUTS[path]
        return await driver(application, attempt)
    return await PATHS[path](path, attempt)
