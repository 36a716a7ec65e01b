"""Sends the emails in the cluster's outbox: takes them under the lease, submits them, and records the results."""

import asyncio
import time
from collections.abc import Awaitable, Callable, Mapping, Sequence
from contextlib import suppress
from datetime import UTC, datetime
from typing import Any, Final, NoReturn, Protocol

import msgspec
from structlog.typing import FilteringBoundLogger

from cluster.state.mail.daily_limit import Memory, add_to_counts, has_had_its_share
from connectors.errors import ConfigurationError
from connectors.mail.configuration import Configuration
from connectors.mail.delivery import Delivery, Fate, MailServer
from connectors.mail.errors import MailServerUnavailable
from connectors.mail.message import compose, message_id, parse_address
from connectors.mail.templates import KINDS, Templates, Text
from watchword.errors import NotFound, Unavailable
from watchword.methods import BY_API_VALUE, CODE, NAMES
from watchword.v1.people_pb2 import (
    MAIL_KIND_CHOOSE_PIN,
    MAIL_KIND_ENROLMENT,
    MAIL_KIND_UPDATED_USER,
    Connector,
    FinishMailRequest,
    HeldLease,
    ListMailResponse,
    Mail,
    MailKind,
    TakeMailResponse,
)

POLL_S: Final = 2.0  # between checks for new emails
POLLS_UNTIL_RETAKEN: Final = 15  # if no waiting email was due, ask again after half a minute
SERVER_RETRY_S: Final = 15.0  # between attempts to reach the mail server
SERVER_TRIES_MAX: Final = 4  # then another connector may try
LIMIT_RETRY_S: Final = 120.0  # at the daily limit, further attempts would only postpone every email in the queue
RECORD_RETRY_S: Final = 1.0  # between attempts to record a result in the cluster
FINISH_S: Final = 15.0  # less than the remaining time of a lease that is renewed in time
FIRST_WAIT_S: Final = 60.0
WAIT_S_MAX: Final = 4 * 3600.0
ATTEMPTS_MAX: Final = 30  # four days (RFC 5321, section 4.5.4.1)
# The names of the templates, such as "new-user" for MAIL_KIND_NEW_USER.
TEMPLATE_NAMES: Final = {MailKind.Value(f"MAIL_KIND_{kind.upper().replace('-', '_')}"): kind for kind in KINDS}
WITH_LINK: Final = frozenset({MAIL_KIND_ENROLMENT, MAIL_KIND_CHOOSE_PIN})

Outcome = FinishMailRequest.Outcome


class Cluster(Protocol):
    """The methods of `watchword.client.Client` that are used here."""

    async def list_mail(self, *, page_size: int) -> ListMailResponse: ...

    async def take_mail(self, lease: HeldLease, most: int, *, only_urgent: bool) -> TakeMailResponse: ...

    async def finish_mail(
        self, lease: HeldLease, mail_id: str, outcome: Outcome.ValueType, *, retry_after_s: float, error: str
    ) -> None: ...

    async def get_connector(self, name: str) -> Connector | None: ...

    async def put_connector(self, lease: HeldLease, memory: bytes) -> None: ...


def wait_s(attempts: int) -> float | None:
    """Return the pause after this number of failed attempts, or None to give up."""
    return None if attempts >= ATTEMPTS_MAX else min(FIRST_WAIT_S * 2 ** (attempts - 1), WAIT_S_MAX)


class Outbox:
    """Sends emails over several connections at once.

    It takes only as many emails as there are `servers`. After a crash, the only emails without a result are therefore
    those that it had begun to send.
    """

    def __init__(
        self,
        cluster: Cluster,
        configuration: Configuration,
        servers: Sequence[MailServer],
        cluster_id: str,
        log: FilteringBoundLogger,
        *,
        interval_s: float = 0.0,
        per_day: int | None = None,
        sleep: Callable[[float], Awaitable[None]] = asyncio.sleep,
        wall_ms: Callable[[], int] = lambda: time.time_ns() // 1_000_000,
    ) -> None:
        self._cluster = cluster
        self._configuration = configuration
        self._servers = servers
        self._cluster_id = cluster_id
        self._log = log
        self._sleep = sleep
        self._interval_s = interval_s
        self._per_day = per_day
        self._wall_ms = wall_ms
        self._sent: dict[int, int] = {}  # as in `Memory`
        self._is_at_limit = False  # whether the provider named its daily limit in the last round
        # Emails that the mail server has accepted, but the cluster has not recorded yet. They survive a lost lease.
        self._accepted: set[str] = set()
        self._recorded: Memory | None = None  # None if the cluster's record is unknown
        self._round_error = ""  # the error, if the server was at fault for a message in the last round that had mail
        self._more = 0  # emails that were waiting besides the last ones taken, and may be due
        self._not_due = 0  # emails that were waiting when none was due
        self._polls = 0  # the number of polls since then
        self._round = asyncio.Lock()  # held while mail is being sent

    async def work(self, lease: HeldLease) -> NoReturn:
        """Send emails indefinitely.

        Raises MailServerUnavailable after several attempts, so that a connector on another machine can try.
        """
        self._recorded = None  # another connector may have recorded another error, and sent emails
        if self._per_day and (stored := await self._cluster.get_connector(lease.name)) is not None:
            with suppress(msgspec.DecodeError):
                self._sent = msgspec.json.decode(stored.memory, type=Memory).sent
        self._not_due = 0  # emails that were taken under another lease are due now
        failures = 0
        while True:
            try:
                begun = await self.send_some(lease)
            except MailServerUnavailable as error:
                await self._record(lease, str(error))
                failures += 1
                if failures == SERVER_TRIES_MAX:
                    raise
                await self._sleep(SERVER_RETRY_S)
                continue
            failures = 0
            if not begun or self._is_at_limit:
                await asyncio.gather(*(server.close() for server in self._servers))
                await self._sleep(LIMIT_RETRY_S if self._is_at_limit else POLL_S)
            elif self._interval_s:
                await self._sleep(begun * self._interval_s)

    async def finish(self) -> None:
        """Stop taking emails, and wait up to 15 s until the results of those being sent are recorded."""
        with suppress(TimeoutError):
            async with asyncio.timeout(FINISH_S):
                await self._round.acquire()

    async def send_some(self, lease: HeldLease) -> int:
        """Send emails that are due, one for each connection. Returns the number of emails taken."""
        async with self._round:
            self._is_at_limit = False
            return await self._send_some(lease)

    async def _send_some(self, lease: HeldLease) -> int:
        # Listing costs the cluster less than taking. After a round that took mail, the number is already known.
        waiting = self._more or (await self._cluster.list_mail(page_size=1)).waiting
        if not waiting or self._is_none_due(waiting):
            return 0
        await self._servers[0].open()  # first, so that an outage does not count as a failed attempt
        answer = await self._cluster.take_mail(lease, len(self._servers), only_urgent=self._count(0))
        taken = answer.mails
        self._more = answer.waiting if taken else 0
        # This count is from before the call, so an email that has arrived since then changes it at the next poll.
        self._not_due = 0 if taken else waiting
        self._polls = 0
        tries = (self._send(lease, mail, server) for mail, server in zip(taken, self._servers, strict=False))
        ends = await asyncio.gather(*tries, return_exceptions=True)
        for end in ends:
            if isinstance(end, BaseException):
                raise end
        # A server that greets us may still break off every message, so only a round with mail clears that error.
        if taken:
            self._round_error = next((end for end in ends if isinstance(end, str) and end), "")
        await self._record(lease, self._round_error)
        return len(taken)

    def _count(self, more: int) -> bool:
        """Count emails toward a known daily limit. Returns whether only urgent ones may be sent now."""
        if self._per_day is None:
            return False
        self._sent = add_to_counts(self._sent, more, self._wall_ms())
        return has_had_its_share(self._sent, self._per_day)

    def _is_none_due(self, waiting: int) -> bool:
        """Whether probably no email is due: recently none was, and the same number is waiting now."""
        self._polls += 1
        return waiting == self._not_due and self._polls < POLLS_UNTIL_RETAKEN

    async def _send(self, lease: HeldLease, mail: Mail, server: MailServer) -> str:
        """Send one message and record its result. Returns the error for the status if the server is at fault."""
        if mail.mail_id in self._accepted:
            await self._finish(lease, mail, Outcome.OUTCOME_SENT)
            return ""
        if mail.kind in WITH_LINK and not self._configuration.enrolment_url:
            await self._finish(lease, mail, Outcome.OUTCOME_WITHHELD)
            return ""
        try:
            delivery = await self._deliver(mail, server)
        except MailServerUnavailable:
            await self._retry_later(lease, mail, Outcome.OUTCOME_RETRY, "the mail server was not ready")
            raise
        except Exception as error:  # noqa: BLE001 - a defect with one mail must not stop the others
            await server.close()
            delivery = Delivery(Fate.UNKNOWN, f"a defect ({type(error).__name__})")
        match delivery.fate:
            case Fate.ACCEPTED:
                self._accepted.add(mail.mail_id)
                self._count(1)
                await self._finish(lease, mail, Outcome.OUTCOME_SENT)
            case Fate.NEVER:
                await self._finish(lease, mail, Outcome.OUTCOME_FAILED, error=delivery.why)
            case Fate.LATER:
                await self._retry_later(lease, mail, Outcome.OUTCOME_RETRY, delivery.why)
            case Fate.UNKNOWN:
                await self._retry_later(lease, mail, Outcome.OUTCOME_UNCERTAIN, delivery.why)
        if delivery.at_daily_limit:
            self._is_at_limit = True
            return f"the mail server accepts no more email for now: {delivery.why}"
        return f"the mail server broke off a message: {delivery.why}" if delivery.broken_off else ""

    async def _deliver(self, mail: Mail, server: MailServer) -> Delivery:
        to = parse_address(mail.to)
        if to is None:
            return Delivery(Fate.NEVER, "the email address is not valid")
        configuration = self._configuration
        try:
            text = _text_of(configuration.templates, mail, _values_of(mail, configuration.enrolment_url))
        except ConfigurationError, KeyError:
            return Delivery(Fate.LATER, "its template can't be filled in")
        identifier = message_id(mail.mail_id, self._cluster_id)
        message = compose(text, to, configuration.letterhead, identifier, mail.created_ms)
        await server.open()
        return await server.send(message, configuration.letterhead.sender, to)

    async def _retry_later(self, lease: HeldLease, mail: Mail, outcome: Outcome.ValueType, error: str) -> None:
        """Schedule another attempt or, after too many attempts, record that the email has failed."""
        after_s = wait_s(mail.attempts + 1)
        if after_s is None:
            await self._finish(lease, mail, Outcome.OUTCOME_FAILED, error=error)
        else:
            await self._finish(lease, mail, outcome, error=error, retry_after_s=after_s)

    async def _finish(
        self,
        lease: HeldLease,
        mail: Mail,
        outcome: Outcome.ValueType,
        *,
        error: str = "",
        retry_after_s: float = 0,
    ) -> None:
        """Record an email's result. Retries until the lease is lost, since an email without a result is sent again."""
        while True:
            try:
                await self._cluster.finish_mail(lease, mail.mail_id, outcome, retry_after_s=retry_after_s, error=error)
            except NotFound:
                break  # an earlier try of this loop has recorded it
            except Unavailable:
                await self._sleep(RECORD_RETRY_S)
            else:
                break
        self._accepted.discard(mail.mail_id)
        name = Outcome.Name(outcome).removeprefix("OUTCOME_").lower()
        self._log.info(f"mail_{name}", mail_id=mail.mail_id, error=error)

    async def _record(self, lease: HeldLease, error: str) -> None:
        """Store the mail server's error, which is empty if there is none, and the count of emails."""
        is_holding = self._count(0)
        if (memory := Memory(error, self._sent, is_holding)) == self._recorded:
            return
        if error and (self._recorded is None or error != self._recorded.trouble):
            self._log.warning("mail_server_unavailable", error=error)
        await self._cluster.put_connector(lease, msgspec.json.encode(memory))
        self._recorded = memory


def _values_of(mail: Mail, enrolment_url: str) -> dict[str, Any]:
    """Return the values for an email's template. docs/mail.md describes them."""
    return {
        "user": mail.user_id,
        "display_name": mail.display_name or mail.user_id,
        "pin": mail.pin,
        "codes_alone": mail.codes_alone,
        "url": link_of(enrolment_url, mail),
        "expires": datetime.fromtimestamp(mail.link_expires_ms / 1000, UTC) if mail.link_expires_ms else "",
        "reminder": mail.reminder,
        "was_enrolled": mail.was_enrolled,
        "method": NAMES[BY_API_VALUE.get(mail.method, CODE)],
        "phone_ending": mail.phone_ending,
        "changed": list(mail.changed),
        "without_password": "without_password" in mail.changed,
        "changed_at": datetime.fromtimestamp(mail.created_ms / 1000, UTC),
        "device_change": mail.device_change,
        "device_kind": mail.device_kind,
        "device_name": mail.device_name,
    }


def _text_of(templates: Templates, mail: Mail, values: Mapping[str, Any]) -> Text:
    """Render an email. If a custom template can't handle a newer kind of change, the built-in one is used."""
    kind = TEMPLATE_NAMES[mail.kind]
    try:
        return templates.fill(kind, mail.language, values)
    except ConfigurationError:
        if mail.kind != MAIL_KIND_UPDATED_USER:
            raise
        return templates.built_in.fill(kind, mail.language, values)


def link_of(url: str, mail: Mail) -> str:
    """Build the link to the portal, or return "" if there is none.

    The first email to a user with a phone has a link if that phone can't be called or texted.
    """
    if not url or not mail.link_secret:
        return url if mail.kind in WITH_LINK else ""
    return f"{url}{'&' if '?' in url else '?'}t={mail.link_secret}"
