"""The email connector's outbox, between a fake cluster and a fake mail server."""

import asyncio
from collections.abc import Callable
from email.headerregistry import Address
from email.message import EmailMessage
from types import SimpleNamespace
from typing import Any

import structlog

from connectors.mail.delivery import Delivery, Fate
from connectors.mail.errors import MailServerUnavailable
from connectors.mail.message import Letterhead
from connectors.mail.outbox import Outbox
from connectors.mail.templates import Templates
from watchword.v1.people_pb2 import (
    MAIL_KIND_LOCKED_OUT,
    Connector,
    FinishMailRequest,
    HeldLease,
    ListMailResponse,
    Mail,
    TakeMailResponse,
)

LEASE = HeldLease(name="mail", epoch=1)


class Cluster:
    """A cluster whose outbox has `mails`. `finishing` is called for each recorded result, and may raise an error."""

    def __init__(self, *mails: Mail) -> None:
        self.mails = list(mails)
        self.finished: list[tuple[str, str, float, str]] = []
        self.finishing: Callable[[], None] = lambda: None
        self.memory: list[bytes] = []

    async def list_mail(self, *, page_size: int) -> ListMailResponse:
        return ListMailResponse(waiting=len(self.mails))

    async def take_mail(self, lease: HeldLease, most: int, *, only_urgent: bool) -> TakeMailResponse:
        due = (mail for mail in self.mails if not mail.next_ms)
        taken = [mail for mail in due if not only_urgent or mail.kind == MAIL_KIND_LOCKED_OUT][:most]
        return TakeMailResponse(mails=taken, waiting=len(self.mails) - len(taken))

    async def finish_mail(
        self, lease: HeldLease, mail_id: str, outcome: int, *, retry_after_s: float, error: str
    ) -> None:
        self.finishing()
        name = FinishMailRequest.Outcome.Name(outcome).removeprefix("OUTCOME_")  # type: ignore[arg-type]
        self.finished.append((mail_id, name, retry_after_s, error))
        self.mails = [mail for mail in self.mails if mail.mail_id != mail_id]

    async def get_connector(self, name: str) -> Connector | None:
        return Connector(memory=self.memory[-1]) if self.memory else None

    async def put_connector(self, lease: HeldLease, memory: bytes) -> None:
        self.memory.append(memory)


class Server:
    """A mail server that answers each mail with `delivery`. It is unavailable while `away` is set."""

    def __init__(self, delivery: Delivery | None = None) -> None:
        self.delivery = delivery or Delivery(Fate.ACCEPTED)
        self.away = False
        self.opened = 0
        self.sent: list[tuple[EmailMessage, Address]] = []

    async def open(self) -> None:
        self.opened += 1
        if self.away:
            raise MailServerUnavailable("the mail server does not answer")

    async def send(self, message: EmailMessage, sender: Address, to: Address) -> Delivery:
        self.sent.append((message, to))
        return self.delivery

    async def close(self) -> None:
        pass


def outbox(cluster: Cluster, *servers: Server, url: str = "", sleep: Any = None, **more: Any) -> Outbox:
    configuration: Any = SimpleNamespace(
        enrolment_url=url,
        letterhead=Letterhead(Address("", "watchword", "example.org")),
        templates=Templates.load(None, "en", {"organisation": "", "contact": ""}),
    )

    async def pass_by(_seconds: float) -> None:
        await asyncio.sleep(0)

    log = structlog.get_logger()
    return Outbox(cluster, configuration, servers, "c1", log, sleep=sleep or pass_by, **more)  # type: ignore[arg-type]
