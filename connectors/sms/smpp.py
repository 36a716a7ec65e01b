"""Sends texts to a message center by SMPP 3.4, and takes its receipts and users' replies."""

import asyncio
import secrets
from collections import deque
from collections.abc import Callable
from dataclasses import replace
from functools import partial
from itertools import count
from typing import Final, NamedTuple

from connectors.outgoing import ServerFailed
from connectors.sms import alphabets, pdus
from connectors.sms.options import SmppOptions
from connectors.sms.pdus import Address, Command, Message, Receipt, Status
from connectors.sms.provider import Fate, Sending, Text, despite_throttling
from connectors.sms.smpp_session import Access, Session

BINDS: Final = {  # the first one sends
    "transceiver": (Command.BIND_TRANSCEIVER,),
    "transmitter": (Command.BIND_TRANSMITTER,),
    "separate": (Command.BIND_TRANSMITTER, Command.BIND_RECEIVER),
}
FATES: Final[dict[int, Fate]] = {
    Status.ESME_RTHROTTLED: Fate.THROTTLED,
    Status.ESME_RMSGQFUL: Fate.THROTTLED,
    Status.ESME_RINVDSTADR: Fate.INVALID_NUMBER,
}
PARTS_MAX: Final = 20
SENT_MAX: Final = 2_000  # texts for which a receipt is still recognized
EARLY_MAX: Final = 100  # receipts that are kept because they may have overtaken the response with their message ID
SHORT_CODE_DIGITS_MAX: Final = 8
# Types of number, and numbering plans.
UNKNOWN = 0
INTERNATIONAL = 1
NETWORK_SPECIFIC = 3
ALPHANUMERIC = 5
ISDN: Final = 1


class _Sent(NamedTuple):
    message_id: str
    to: str
    reference: str


class Smpp:
    """An account at a message center. Texts are never queued: without a session they are refused at once."""

    def __init__(self, options: SmppOptions, access: Access) -> None:
        self._options = options
        self._timeout_s = access.timeout_s
        self.access = access
        self.system_id = options.system_id
        self._sessions = [Session(access, command, self._take) for command in BINDS[options.bind]]
        self._long_texts = count(secrets.randbelow(256))
        self._sends_validity = True
        self._sent: deque[_Sent] = deque(maxlen=SENT_MAX)  # the latest first
        self._early: deque[tuple[float, Receipt]] = deque(maxlen=EARLY_MAX)
        self.takes_replies = options.bind != "transmitter"
        self.on_receipt: Callable[[str, Sending], None] = lambda _reference, _sending: None
        self.on_reply: Callable[[str, str], None] = lambda _number, _text: None

    @property
    def is_connected(self) -> bool:
        return self._sessions[0].is_bound

    @property
    def problem(self) -> str:
        return next((session.problem for session in self._sessions if session.problem), "")

    def open(self) -> None:
        for session in self._sessions:
            session.open()

    async def close(self) -> None:
        await asyncio.gather(*(session.close() for session in self._sessions))

    async def send(self, text: Text) -> Sending:
        messages = messages_of(text, self._options, next(self._long_texts))
        if len(messages) > PARTS_MAX:
            return Sending(Fate.REFUSED, f"the text has more than {PARTS_MAX} parts")
        for message in messages:
            sending = await despite_throttling(partial(self._submit, message, text.reference), self._timeout_s)
            if sending.fate is not Fate.ACCEPTED:
                return sending
        return Sending(Fate.ACCEPTED)

    async def _submit(self, message: Message, reference: str) -> Sending:
        if (connection := await self._sessions[0].connection()) is None:
            return Sending(Fate.REFUSED, "not connected to the message center")
        if not self._sends_validity:
            message = replace(message, validity="")
        started_s = asyncio.get_running_loop().time()
        try:
            response = await connection.request(Command.SUBMIT_SM, message.encode(), self._timeout_s)
        except ServerFailed as error:
            return Sending(Fate.UNKNOWN, str(error))
        if response.status == Status.ESME_RINVEXPIRY and message.validity:
            self._sends_validity = False  # this message center takes no relative periods, or none so short
            return await self._submit(message, reference)
        if response.status or response.command == Command.GENERIC_NACK:
            return Sending(FATES.get(response.status, Fate.REFUSED), pdus.status_name(response.status))
        sent = _Sent(pdus.message_id_of(response.body), message.destination.value, reference)
        self._sent.appendleft(sent)
        for at_s, receipt in self._early:
            if at_s >= started_s and receipt.closeness(sent.message_id, sent.to):
                return Sending(Fate.UNDELIVERABLE, receipt.failure)
        return Sending(Fate.ACCEPTED)

    def _take(self, message: Message) -> None:
        receipt = pdus.receipt_of(message)
        if receipt is None:
            self.on_reply(message.source.value, message.text)
        elif receipt.failure:
            sent = max(self._sent, key=lambda each: receipt.closeness(each.message_id, each.to), default=None)
            if sent is not None and receipt.closeness(sent.message_id, sent.to):
                self.on_receipt(sent.reference, Sending(Fate.UNDELIVERABLE, receipt.failure))
            else:
                self._early.append((asyncio.get_running_loop().time(), receipt))


def messages_of(text: Text, options: SmppOptions, number: int) -> list[Message]:
    """The bodies of submit_sm for a text. `number` distinguishes the parts of this text from those of others."""
    coding, parts = alphabets.encode(text.text)
    whole = Message(
        sender_address(text.sender, options),
        Address(INTERNATIONAL, ISDN, text.to.removeprefix("+")),
        coding=coding,
        service_type=options.service_type,
        validity=pdus.relative_time(text.valid_s) if text.valid_s else "",
        wants_receipt=options.bind != "transmitter",
    )
    if len(parts) == 1 or len(parts) > PARTS_MAX:
        return [replace(whole, data=part) for part in parts]
    if options.long_texts == "payload":
        return [replace(whole, parameters={pdus.Tag.MESSAGE_PAYLOAD: b"".join(parts)})]
    return [
        replace(whole, esm_class=pdus.HAS_HEADER, data=pdus.part_header(number, len(parts), place) + part)
        for place, part in enumerate(parts, 1)
    ]


def sender_address(sender: str, options: SmppOptions) -> Address:
    """The sender with the type of number that its form suggests, unless the options name another type."""
    digits = sender.removeprefix("+")
    if not digits.isdigit():
        ton = ALPHANUMERIC
    elif sender.startswith("0"):
        ton = UNKNOWN  # as it is dialed, with a national or international prefix
    else:
        ton = INTERNATIONAL if sender.startswith("+") or len(digits) > SHORT_CODE_DIGITS_MAX else NETWORK_SPECIFIC
    npi = UNKNOWN if ton == ALPHANUMERIC else ISDN
    return Address(
        ton if options.sender_ton is None else options.sender_ton,
        npi if options.sender_npi is None else options.sender_npi,
        digits,
    )
