"""The accounts at message centers and providers: which one serves each country, and the status of each."""

import asyncio
from collections import deque
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from typing import Final

from connectors.sms.provider import Fate, Provider, Sending, Text
from watchword.v1.phones_pb2 import Route

# This many refused requests in a row are a problem of the account. A single one may be due to a user's phone number.
BAD_REQUESTS_MAX: Final = 3
TESTS_MAX: Final = 10


@dataclass(slots=True)
class Account:
    """An account, with the status that its latest messages have shown. `sender` is a number or a name.

    `countries` lists the countries that it serves, and is empty for the default account. `tests_sent` has the challenge
    IDs of the latest test messages that the provider accepted.
    """

    name: str
    countries: frozenset[str]
    sender: str
    provider: Provider
    tests_sent: deque[str] = field(default_factory=lambda: deque(maxlen=TESTS_MAX))
    _problem: str = ""
    _has_sent: bool = False
    _bad_requests: int = 0

    @property
    def takes_replies(self) -> bool:
        """Whether users can reply. It is not possible to reply to a name."""
        return self.provider.takes_replies and self.sender.removeprefix("+").isdigit()

    def route(self) -> Route:
        """The account's status for operators."""
        error = self.provider.problem or self._problem
        is_proven = self._has_sent if self.provider.is_connected is None else self.provider.is_connected
        return Route(name=self.name, error=error, untested=not (error or is_proven), tests_sent=self.tests_sent)

    async def send(self, text: Text) -> Sending:
        sending = await self.provider.send(text)
        self._bad_requests = self._bad_requests + 1 if sending.fate is Fate.BAD_REQUEST else 0
        if sending.fate in {Fate.ACCEPTED, Fate.INVALID_NUMBER, Fate.UNDELIVERABLE}:
            self._problem = ""
            self._has_sent = True
        elif sending.fate is Fate.REFUSED and self.provider.is_connected is False:
            pass  # the provider names this problem itself, until it is connected again
        elif sending.fate is not Fate.BAD_REQUEST or self._bad_requests >= BAD_REQUESTS_MAX:
            self._problem = sending.why
        return sending


class Accounts:
    """All accounts of a connector. The last one is the default. Several accounts may share a provider."""

    def __init__(self, accounts: Sequence[Account]) -> None:
        self._accounts = accounts
        self.providers = [*dict.fromkeys(account.provider for account in accounts)]

    def listen(self, on_receipt: Callable[[str, Sending], None], on_reply: Callable[[str, str], None]) -> None:
        for provider in self.providers:
            provider.on_receipt = on_receipt
            provider.on_reply = on_reply

    def routes(self) -> list[Route]:
        return [account.route() for account in self._accounts]

    def choose_for_country(self, country: str) -> Account:
        return next((each for each in self._accounts if country in each.countries), self._accounts[-1])

    @property
    def are_disconnected(self) -> bool:
        """Whether it is known that no account can send now."""
        return all(provider.is_connected is False and provider.problem for provider in self.providers)

    def open(self) -> None:
        for provider in self.providers:
            provider.open()

    async def close(self) -> None:
        await asyncio.gather(*(provider.close() for provider in self.providers))
