"""Simulated phones with the Watchword app, and their users.

A phone sends the same requests as the app's page, and has a software passkey.
"""

import asyncio
import json
import os
import ssl
from collections.abc import AsyncGenerator, Awaitable, Callable
from contextlib import AsyncExitStack, suppress
from dataclasses import dataclass
from html.parser import HTMLParser
from typing import Final, Self

import httpx
from fido2.utils import websafe_encode

from cluster.services.tokens.passkeys import approval_challenge
from demo.telephones.behavior import NOT_ME, SILENT, USERS, YES
from demo.telephones.passkey import Browser
from watchword.client import Client
from watchword.errors import NotFound, WatchwordError

RETRY_S: Final = 1.0
TIMEOUT_S: Final = 20.0  # longer than the server's long poll


@dataclass(frozen=True, slots=True)
class Question:
    """An approval request. `options` holds the WebAuthn options for the passkey."""

    id: str
    application: str
    needs_number: bool
    options: dict[str, object]


class AppPhone:
    """A simulated phone. `base` is the app's URL, and `tls` trusts its certificate."""

    def __init__(self, base: str, tls: ssl.SSLContext) -> None:
        self._passkey = Browser(base, os.urandom(16))
        self._http = httpx.AsyncClient(
            base_url=base,
            verify=tls,
            trust_env=False,
            follow_redirects=True,
            timeout=TIMEOUT_S,
            headers={"Sec-Fetch-Site": "same-origin", "User-Agent": "a simulated phone"},
        )

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *_: object) -> None:
        await self._http.aclose()

    async def activate(self, code: str) -> None:
        await self._post("/", code=code)
        options = (await self._http.get("/activate/passkey")).text
        await self._post("/activate/passkey", passkey=self._passkey.create(options))

    async def questions(self) -> AsyncGenerator[Question]:
        """Yield each approval request once, as soon as it arrives."""
        known = ""
        while True:
            try:
                status = (await self._http.get("/questions", params={"known": known})).status_code
                page = (await self._http.get("/")).text if status == httpx.codes.OK else ""
            except httpx.HTTPError:
                page = ""
                status = 0
            if page:
                found = _attributes(page)
                known = found.get("data-known", "")
                if known:
                    options = json.loads(found["data-options"])
                    yield Question(known, found["data-application"], 'name="number"' in page, options)
            elif status != httpx.codes.ACCEPTED:
                await asyncio.sleep(RETRY_S)

    async def approve(self, question: Question, number: str) -> None:
        challenge = websafe_encode(approval_challenge(question.id, question.application, number))
        signed = self._passkey.get(json.dumps({**question.options, "challenge": challenge}))
        await self._post("/answer", question=question.id, number=number, passkey=signed)

    async def decline(self, question: Question, *, not_me: bool = False) -> None:
        await self._post("/answer", question=question.id, **{"not_me" if not_me else "no": "1"})

    async def _post(self, path: str, **fields: str) -> None:
        (await self._http.post(path, data=fields)).raise_for_status()


def _attributes(page: str) -> dict[str, str]:
    """Extract the page's `data-` attributes."""
    found: dict[str, str] = {}

    class Reader(HTMLParser):
        def handle_starttag(self, _tag: str, attributes: list[tuple[str, str | None]]) -> None:
            found.update((name, value or "") for name, value in attributes if name.startswith("data-"))

    Reader().feed(page)
    return found


NumberShown = Callable[[str], Awaitable[str]]


async def run_users(
    operator: Client,
    number_shown: NumberShown,
    base: str,
    tls: ssl.SSLContext,
    ready: Callable[[], None],
    tell: Callable[[str], None],
) -> None:
    """Simulate all users in PEOPLE until canceled. They are recreated, so that no block survives a restart.

    `number_shown` returns the number that a request's user sees. For `base` and `tls`, see AppPhone.
    """
    async with AsyncExitStack() as stack:

        async def add_user_with_phone(person: str) -> AppPhone:
            with suppress(NotFound):
                await operator.delete_user(person)
            await operator.add_user(person)
            phone = await stack.enter_async_context(AppPhone(base, tls))
            await phone.activate((await operator.issue_activation(person)).code)
            return phone

        phones = await asyncio.gather(*map(add_user_with_phone, USERS))
        ready()
        await asyncio.gather(*(_live(*each, number_shown, tell) for each in zip(USERS, phones, strict=True)))


async def _live(person: str, phone: AppPhone, number_shown: NumberShown, tell: Callable[[str], None]) -> None:
    async for question in phone.questions():
        tell(f"app      {person} is asked about {question.application or 'a sign-in'}: {USERS[person]}")
        with suppress(httpx.HTTPError, WatchwordError):  # while the nodes or the web server are unavailable
            if person == YES:
                await phone.approve(question, await number_shown(question.id) if question.needs_number else "")
            elif person != SILENT:
                await phone.decline(question, not_me=person == NOT_ME)
