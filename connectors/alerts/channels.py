"""Delivers alerts. Email goes directly to the mail server, because the cluster's outbox needs a quorum."""

import secrets
import time
from dataclasses import dataclass, field
from email.headerregistry import Address
from typing import Final, NamedTuple, Protocol

import httpx

from connectors.alerts.messages import Message, webhook_body
from connectors.mail.configuration import Server
from connectors.mail.delivery import Fate, MailServer
from connectors.mail.errors import MailServerUnavailable
from connectors.mail.message import Letterhead, compose, message_id
from connectors.mail.refusals import explain_refusal
from connectors.mail.templates import Text
from connectors.outgoing import HttpClientSettings, http_client, problem_of, retry_after_s

REFUSALS: Final = frozenset({400, 413, 422})  # HTTP statuses that may be due to the message's contents


class Result(NamedTuple):
    """A message that has arrived may still have a `problem`, if it has not reached all recipients.

    `is_refused`: the same message would be refused again. `pause_s`: the server has asked us to wait this long.
    """

    has_arrived: bool
    problem: str = ""
    is_refused: bool = False
    pause_s: float = 0.0


class Channel(Protocol):
    async def send(self, message: Message) -> Result: ...


@dataclass(frozen=True, slots=True)
class Email:
    server: Server
    sender: Address
    recipients: tuple[Address, ...]

    async def send(self, message: Message) -> Result:
        connection = MailServer(self.server)
        text = Text(message.subject, message.text)
        has_arrived = False
        problem = ""
        is_refused = False
        try:
            for number, to in enumerate(self.recipients, 1):
                identifier = message_id(secrets.token_hex(16), "alerts")
                email = compose(text, to, Letterhead(self.sender), identifier, time.time_ns() // 1_000_000)
                await connection.open()
                delivery = await connection.send(email, self.sender, to)
                if delivery.fate is Fate.ACCEPTED:
                    has_arrived = True
                else:
                    problem = f"the mail server did not accept recipient {number}: {explain_refusal(delivery.why)}"
                    is_refused = is_refused or delivery.fate is Fate.NEVER
        except MailServerUnavailable as error:
            problem = str(error)
        finally:
            await connection.close()
        return Result(has_arrived, problem, is_refused and not has_arrived)


@dataclass(frozen=True, slots=True)
class Endpoint:
    """A secret URL. No result repeats it, or anything that the server says."""

    url: httpx.URL = field(repr=False)
    access: HttpClientSettings

    async def call(self, body: bytes | None = None) -> Result:
        """POST the JSON in `body`, or GET without one. Any 2xx status is a success."""
        method, headers = ("GET", {}) if body is None else ("POST", {"Content-Type": "application/json"})
        try:
            async with (
                http_client(self.access) as client,
                client.stream(method, self.url, content=body, headers=headers) as answer,
            ):
                if answer.is_success:
                    return Result(has_arrived=True)
                problem = f"it answers with HTTP {answer.status_code}"
                is_refused = answer.status_code in REFUSALS
                return Result(False, problem, is_refused, retry_after_s(answer.headers, time.time()))
        except (httpx.HTTPError, OSError, UnicodeError) as error:
            return Result(False, problem_of(error))


@dataclass(frozen=True, slots=True)
class Webhook:
    endpoint: Endpoint
    template: str

    async def send(self, message: Message) -> Result:
        return await self.endpoint.call(webhook_body(message, self.template))
