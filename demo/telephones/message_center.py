"""A simulated SMS center on loopback (SMPP 3.4, with delivery receipts) for the simulated phones."""

import asyncio
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager, suppress
from itertools import count
from typing import Final

from connectors.sms import pdus
from connectors.sms.pdus import Command, Message, Pdu, Status
from demo.telephones.behavior import Behavior, behavior_of

DOES_NOT_EXIST: Final = 404
RECEIPT: Final = 0x04  # in esm_class
_NOW: Final = "2601010000"  # a fixed timestamp for receipts; its value is not used

OnText = Callable[[str, str, str], None]


class MessageCenter:
    """An SMPP server that calls `on_text` with the sender, number and text of each message."""

    def __init__(self, on_text: OnText, behaviour: Callable[[str], Behavior] = behavior_of) -> None:
        self._on_text = on_text
        self._behavior = behaviour
        self._numbers = count(1)
        self._connections: set[asyncio.Task[None]] = set()
        self._parts: dict[str, str] = {}  # the parts of a multipart SMS received so far, by number
        self.port = 0

    @classmethod
    @asynccontextmanager
    async def open(cls, host: str, on_text: OnText, port: int = 0) -> AsyncIterator[MessageCenter]:
        centre = cls(on_text)
        server = await asyncio.start_server(centre.serve, host, port)
        centre.port = server.sockets[0].getsockname()[1]
        try:
            yield centre
        finally:
            server.close()
            for connection in centre._connections:
                connection.cancel()
            await asyncio.gather(*centre._connections, return_exceptions=True)

    async def serve(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        """Serve one connector until it disconnects. Any credentials are accepted, since nothing leaves this machine."""
        task = asyncio.current_task()
        assert task is not None, "the server makes one for each connection"
        self._connections.add(task)
        try:
            with suppress(asyncio.IncompleteReadError, ConnectionError, ValueError):
                while True:
                    pdu, length = pdus.decode_header(await reader.readexactly(pdus.HEADER.size))
                    for answer in self._answers(pdu._replace(body=await reader.readexactly(length))):
                        writer.write(answer.encode())
                    await writer.drain()
        finally:
            writer.close()
            self._connections.discard(task)

    def _answers(self, pdu: Pdu) -> list[Pdu]:
        match pdu.command:
            case Command.BIND_TRANSCEIVER | Command.BIND_TRANSMITTER:
                return [pdu.response(body=b"simulated\0")]
            case Command.ENQUIRE_LINK | Command.UNBIND:
                return [pdu.response()]
            case Command.SUBMIT_SM:
                return self._on_submit(pdu, pdus.decode_message(pdu))
        return []  # such as the response to a delivery receipt

    def _on_submit(self, pdu: Pdu, text: Message) -> list[Pdu]:
        to = text.destination.value
        if self._behavior(to).refusal == DOES_NOT_EXIST:
            return [pdu.response(Status.ESME_RINVDSTADR)]
        self._parts[to] = self._parts.get(to, "") + text.text
        # The header of a part ends with the total number of parts and this part's sequence number.
        if not text.esm_class & pdus.HAS_HEADER or text.data[4:5] == text.data[5:6]:
            self._on_text(text.source.value, f"+{to}", self._parts.pop(to))
        number = next(self._numbers)
        words = f"id:{number} sub:001 dlvrd:001 submit date:{_NOW} done date:{_NOW} stat:DELIVRD err:000 text:"
        receipt = Message(text.destination, text.source, words.encode(), esm_class=RECEIPT)
        return [pdu.response(body=b"%d\0" % number), Pdu(Command.DELIVER_SM, 0, number, receipt.encode())]
