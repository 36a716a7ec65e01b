"""Runs the jobs for text messages: composes and sends each one once, and reports failed deliveries and replies."""

import asyncio
import time
from collections.abc import Callable
from typing import Final

from structlog.typing import FilteringBoundLogger

from connectors.jobs import Report
from connectors.sms.accounts import Account, Accounts
from connectors.sms.options import Options
from connectors.sms.provider import Fate, Sending, Text
from connectors.sms.wording import text_of, texts_of
from watchword.v1.challenges_pb2 import (
    OUTCOME_INVALID_NUMBER,
    OUTCOME_NO_LINE,
    OUTCOME_REPLIED,
    OUTCOME_UNDELIVERABLE,
)
from watchword.v1.errands_pb2 import NEXT_AGAIN, Errand

# The other fates are not reported, because the user may get the text and type its code.
OUTCOMES: Final = {
    Fate.INVALID_NUMBER: OUTCOME_INVALID_NUMBER,
    Fate.REFUSED: OUTCOME_NO_LINE,
    Fate.BAD_REQUEST: OUTCOME_NO_LINE,
    Fate.THROTTLED: OUTCOME_NO_LINE,
    Fate.UNDELIVERABLE: OUTCOME_UNDELIVERABLE,
}
REPLY_CHARACTERS_MAX: Final = 100
DETAIL_CHARACTERS_MAX: Final = 64
CODE_DIGITS: Final = 6
VALID_S_MIN: Final = 60  # this machine's clock may be ahead of the cluster's


class SentMessage:
    """A job whose message was sent. `heard` receives its delivery receipt, and the user's replies."""

    def __init__(self, job: Errand, account: Account) -> None:
        self.code = job.text_code
        self.replies_from = digits_of(job.to) if job.reply and account.takes_replies else ""
        self.heard: asyncio.Queue[Sending | str] = asyncio.Queue()


class Texts:
    """Runs the jobs for text messages. `wall_ms` is the clock against which their expiry is measured."""

    def __init__(
        self,
        options: Options,
        accounts: Accounts,
        log: FilteringBoundLogger,
        *,
        wall_ms: Callable[[], int] = lambda: time.time_ns() // 1_000_000,
    ) -> None:
        self._options = options
        self._accounts = accounts
        self._accounts.listen(self._receipt, self._reply)
        self._log = log
        self._wall_ms = wall_ms
        # For each provider, so that a silent one does not hold up the texts of the others.
        self._places = {provider: asyncio.Semaphore(options.at_once) for provider in accounts.providers}
        self._waiting: dict[str, SentMessage] = {}

    async def carry_out(self, job: Errand, report: Report) -> None:
        """Send the message. Until the challenge ends, wait for a reply, or for a receipt of a failed delivery."""
        reference = f"{job.challenge_id}-{job.attempt}"
        account = self._accounts.choose_for_country(job.country)
        waiting = self._waiting[reference] = SentMessage(job, account)
        try:
            sending = await self._send(reference, waiting, job, account)
            self._log.info("text_sent", fate=sending.fate.value, why=sending.why)
            if job.test and sending.fate is Fate.ACCEPTED:
                account.tests_sent.append(job.challenge_id)
            elif job.test and sending.fate is Fate.UNKNOWN:
                sending = Sending(Fate.REFUSED, f"not confirmed: {sending.why}")
            if sending.fate not in OUTCOMES:
                async with asyncio.timeout(self._left_s(job)):
                    found = await self._lost_or_answered(waiting, report)
                if found is None:
                    return
                sending = found
            detail = sending.why.encode("ascii", "replace").decode()[:DETAIL_CHARACTERS_MAX]
            await report(OUTCOMES[sending.fate], "", detail)
        except TimeoutError:
            pass  # the code has expired
        finally:
            del self._waiting[reference]

    def _left_s(self, job: Errand) -> float:
        return (job.until_ms - self._wall_ms()) / 1000

    async def _send(self, reference: str, waiting: SentMessage, job: Errand, account: Account) -> Sending:
        """Send the message as soon as the provider has capacity. The cluster cancels this when the code expires."""
        async with self._places[account.provider]:
            left_s = self._left_s(job)
            words = self._words(job, left_s, replies=bool(waiting.replies_from))
            # A notice without a code is useful for much longer than its job lasts.
            valid_s = max(VALID_S_MIN, round(left_s)) if job.text_code else 0
            return await account.send(Text(reference, job.to, words, account.sender, valid_s))

    def _words(self, job: Errand, left_s: float, *, replies: bool) -> str:
        options = self._options
        texts = {**texts_of("code"), **options.texts} if job.text_code else texts_of("changed")
        if replies:
            texts = {**texts_of("reply_with_pin" if job.pin else "reply"), **options.reply_texts}
        minutes = round(left_s / 60)
        return text_of(texts, options.language, job.language, job.text_code, job.application, minutes)

    async def _lost_or_answered(self, waiting: SentMessage, report: Report) -> Sending | None:
        """Report replies until one is decisive. Networks deliver some twice, and a wrong one must not count twice."""
        before: set[str] = set()
        while True:
            heard = await waiting.heard.get()
            if isinstance(heard, Sending):
                return heard
            if heard in before:
                continue
            before.add(heard)
            if await report(OUTCOME_REPLIED, heard, "") != NEXT_AGAIN:
                return None

    def _receipt(self, reference: str, sending: Sending) -> None:
        if (waiting := self._waiting.get(reference)) is not None:
            waiting.heard.put_nowait(sending)

    def _reply(self, number: str, text: str) -> None:
        """Handle a reply from the number that got the message. A reply without a code is ignored, and is no failure."""
        text = text.encode("ascii", "ignore").decode()
        is_answer = sum(map(str.isdecimal, text)) >= CODE_DIGITS
        found = [each for each in self._waiting.values() if each.replies_from == digits_of(number)]
        self._log.info("text_answered", expected=bool(found), has_code=is_answer)
        if found and is_answer:
            whose = next((each for each in found if each.code in text), found[-1])  # several users may share a phone
            whose.heard.put_nowait(text[:REPLY_CHARACTERS_MAX])


def digits_of(number: str) -> str:
    """Remove the + or 00 before the country code, since networks differ in which they send."""
    return number.removeprefix("+").removeprefix("00")
