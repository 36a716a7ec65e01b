"""Encodes and decodes the protocol data units (PDUs) of SMPP 3.4 that the connector uses. There is no I/O here.

Decoding is lenient, because message centers add status codes, parameters and receipt formats of their own.
"""

import re
import struct
from collections.abc import Mapping
from dataclasses import dataclass, field
from enum import IntEnum
from typing import Final, NamedTuple

from connectors.sms import alphabets

HEADER: Final = struct.Struct(">4I")  # length, command, status, sequence number
PDU_BYTES_MAX: Final = 70_000  # a message_payload of 64 KiB, and the other fields
RESPONSE: Final = 0x8000_0000  # this bit turns a command into its response
SEQUENCE_MAX: Final = 0x7FFF_FFFF
VERSION: Final = 0x34
MESSAGE_ID_CHARACTERS_MAX: Final = 65

# Bits of the field esm_class.
MESSAGE_TYPE: Final = 0x3C  # all zero in a text that a phone has sent
HAS_HEADER: Final = 0x40


class Command(IntEnum):
    BIND_RECEIVER = 0x01
    BIND_TRANSMITTER = 0x02
    SUBMIT_SM = 0x04
    DELIVER_SM = 0x05
    UNBIND = 0x06
    BIND_TRANSCEIVER = 0x09
    ENQUIRE_LINK = 0x15
    ALERT_NOTIFICATION = 0x102
    DATA_SM = 0x103
    GENERIC_NACK = RESPONSE


class Status(IntEnum):
    """The status codes that operators are likely to see, with the names that providers' documentation uses."""

    ESME_ROK = 0x00
    ESME_RINVMSGLEN = 0x01
    ESME_RINVCMDID = 0x03
    ESME_RINVBNDSTS = 0x04
    ESME_RALYBND = 0x05
    ESME_RSYSERR = 0x08
    ESME_RINVSRCADR = 0x0A
    ESME_RINVDSTADR = 0x0B
    ESME_RBINDFAIL = 0x0D
    ESME_RINVPASWD = 0x0E
    ESME_RINVSYSID = 0x0F
    ESME_RMSGQFUL = 0x14
    ESME_RINVSERTYP = 0x15
    ESME_RINVESMCLASS = 0x43
    ESME_RSUBMITFAIL = 0x45
    ESME_RINVSRCTON = 0x48
    ESME_RINVSRCNPI = 0x49
    ESME_RINVSYSTYP = 0x53
    ESME_RTHROTTLED = 0x58
    ESME_RINVEXPIRY = 0x62


class Tag(IntEnum):
    """The tags of optional parameters (TLVs)."""

    RECEIPTED_MESSAGE_ID = 0x001E
    NETWORK_ERROR_CODE = 0x0423
    MESSAGE_PAYLOAD = 0x0424
    MESSAGE_STATE = 0x0427


_STATUS_NAMES: Final = {status.value: status.name for status in Status}
_RECEIPT_TAGS: Final = frozenset({Tag.RECEIPTED_MESSAGE_ID, Tag.NETWORK_ERROR_CODE, Tag.MESSAGE_STATE})
# The final states of a text that was not delivered: the value of message_state, and the word after "stat:".
_FAILED_STATES: Final = {3: "EXPIRED", 4: "DELETED", 5: "UNDELIV", 8: "REJECTD"}
_FAILED_WORDS: Final = {word[:5]: word for word in (*_FAILED_STATES.values(), "FAILED")}  # also REJECTED, UNDELIVERED
_RECEIPT_FIELD: Final = re.compile(r"\b(id|stat|dlvrd) ?:(?= ?([^\s\x00]{0,65}))", re.IGNORECASE | re.ASCII)
_NUMBER_DIGITS: Final = 7  # the last digits, which are the same in the national and the international form
_LONG_ID_CHARACTERS: Final = 6


class Malformed(ValueError):
    """The bytes are not valid SMPP."""


class Pdu(NamedTuple):
    command: int
    status: int
    sequence: int
    body: bytes = b""

    def encode(self) -> bytes:
        return HEADER.pack(HEADER.size + len(self.body), self.command, self.status, self.sequence) + self.body

    def response(self, status: int = Status.ESME_ROK, body: bytes = b"") -> Pdu:
        return Pdu(self.command | RESPONSE, status, self.sequence, body)


def decode_header(header: bytes) -> tuple[Pdu, int]:
    """Return the PDU without its body, and the length of the body. Raises Malformed."""
    length, command, status, sequence = HEADER.unpack(header)
    if not HEADER.size <= length <= PDU_BYTES_MAX:
        raise Malformed("the length of a PDU is out of range")
    return Pdu(command, status, sequence), length - HEADER.size


def status_name(status: int) -> str:
    return _STATUS_NAMES.get(status, f"status 0x{status:02X}")


def bind_body(system_id: str, password: str, system_type: str) -> bytes:
    """The body of a bind. Providers issue values that are longer than SMPP allows, so they are sent as they are."""
    return _string(system_id) + _string(password) + _string(system_type) + bytes([VERSION, 0, 0, 0])


def message_id_of(body: bytes) -> str:
    """The message ID in a response or parameter. It is empty if the message center gave none."""
    return body.partition(b"\0")[0][:MESSAGE_ID_CHARACTERS_MAX].decode("latin-1").strip()


class Address(NamedTuple):
    """A number or name, with its type of number (TON) and numbering plan (NPI)."""

    ton: int
    npi: int
    value: str

    def encode(self) -> bytes:
        return bytes([self.ton, self.npi]) + _string(self.value)


@dataclass(frozen=True, slots=True, repr=False)
class Message:
    """The body of submit_sm and deliver_sm, which have the same fields."""

    source: Address
    destination: Address
    data: bytes = b""
    coding: int = alphabets.GSM
    esm_class: int = 0
    service_type: str = ""
    validity: str = ""
    wants_receipt: bool = False
    parameters: Mapping[int, bytes] = field(default_factory=dict)

    def encode(self) -> bytes:
        return b"".join(
            (
                _string(self.service_type),
                self.source.encode(),
                self.destination.encode(),
                bytes([self.esm_class, 0, 0]),  # with protocol_id and priority_flag
                _string(""),  # schedule_delivery_time
                _string(self.validity),
                bytes([self.wants_receipt, 0, self.coding, 0, len(self.data)]),
                self.data,
                *(struct.pack(">2H", tag, len(value)) + value for tag, value in self.parameters.items()),
            )
        )

    @property
    def content(self) -> bytes:
        """The encoded text, without the header that the parts of a long text begin with."""
        data = self.data or self.parameters.get(Tag.MESSAGE_PAYLOAD, b"")
        return data[1 + data[0] :] if data and self.esm_class & HAS_HEADER else data

    @property
    def text(self) -> str:
        return alphabets.decode(self.coding, self.content)


def decode_message(pdu: Pdu) -> Message:
    """Decode the body of submit_sm, deliver_sm or data_sm. Raises Malformed."""
    fields = _Fields(pdu.body)
    service_type = fields.string()
    source = Address(fields.byte(), fields.byte(), fields.string())
    destination = Address(fields.byte(), fields.byte(), fields.string())
    esm_class = fields.byte()
    if pdu.command == Command.DATA_SM:
        validity = ""
        data = b""
        receipt, coding = fields.take(2)
    else:
        fields.take(2)
        _schedule = fields.string()
        validity = fields.string()
        receipt, _replace, coding, _default, length = fields.take(5)
        data = fields.take(length)
    parameters = fields.parameters()
    return Message(source, destination, data, coding, esm_class, service_type, validity, bool(receipt), parameters)


def relative_time(seconds: int) -> str:
    """A validity period in the relative form, which does not depend on the message center's clock or time zone."""
    minutes, seconds = divmod(min(seconds, 24 * 3600 - 1), 60)
    return f"000000{minutes // 60:02}{minutes % 60:02}{seconds:02}000R"


def part_header(reference: int, count: int, number: int) -> bytes:
    """The user data header by which a phone joins the parts of a long text. `number` begins with 1."""
    return bytes([5, 0, 3, reference % 256, count, number])


@dataclass(frozen=True, slots=True, repr=False)
class Receipt:
    """A notice from the network about a text. `failure` is empty unless the text has finally failed.

    `numbers` has both addresses, because message centers disagree on which one is the phone's.
    """

    message_id: str
    failure: str
    numbers: tuple[str, str]

    def closeness(self, message_id: str, to: str) -> int:
        """How well this receipt fits a text that was sent to the number `to`. Zero means that it is about another text.

        Some message centers write an ID in hexadecimal in the response and in decimal in the receipt, or the reverse.
        Short IDs can match across the two bases by chance, so the number must then match too.
        """
        ours, theirs = (each.lower().lstrip("0") for each in (message_id, self.message_id))
        if not message_id or not self.message_id:
            return 0
        is_same_number = any(number.endswith(to[-_NUMBER_DIGITS:]) for number in self.numbers)
        if ours == theirs:
            return 4 if is_same_number else 2
        if _convert_to_hexadecimal(ours) != theirs and _convert_to_hexadecimal(theirs) != ours:
            return 0
        return 3 if is_same_number else int(len(ours) >= _LONG_ID_CHARACTERS)


def _convert_to_hexadecimal(decimal: str) -> str | None:
    return f"{int(decimal):x}" if decimal.isascii() and decimal.isdecimal() else None


def receipt_of(message: Message) -> Receipt | None:
    """Return the receipt in a delivered message, or None if the message is a user's reply.

    A notice comes from the user's number and may quote the start of our text, which has the code. If it were taken for
    a reply, it would sign the user in. Therefore any one sign of a notice is enough: its type, a parameter that only
    receipts have, or the fields of a receipt in its text.
    """
    # Some message centers label a receipt with the coding of the original text, but write it in ASCII.
    fields = _receipt_fields(message.text) | _receipt_fields(message.content.decode("latin-1"))
    parameters = message.parameters
    if not (message.esm_class & MESSAGE_TYPE or _RECEIPT_TAGS & parameters.keys() or fields.keys() - {"id"}):
        return None
    message_id = message_id_of(parameters.get(Tag.RECEIPTED_MESSAGE_ID, b"")) or fields.get("id", "")
    if state := parameters.get(Tag.MESSAGE_STATE):
        failure = _FAILED_STATES.get(state[-1], "")
    else:
        failure = _FAILED_WORDS.get(fields.get("stat", "")[:5].upper(), "")
    return Receipt(message_id, failure, (message.source.value, message.destination.value))


def _receipt_fields(text: str) -> dict[str, str]:
    """The fields of a receipt's text (SMPP 3.4, appendix B). The first value counts: a quoted text comes last."""
    return {name.lower(): value for name, value in reversed(_RECEIPT_FIELD.findall(text))}


def _string(text: str) -> bytes:
    return text.encode() + b"\0"


class _Fields:
    """Reads the fields of a body in order. The methods raise Malformed if the body ends too early."""

    def __init__(self, body: bytes) -> None:
        self._body = body
        self._position = 0

    def take(self, count: int) -> bytes:
        start = self._position
        self._position = self._position + count
        if self._position > len(self._body):
            raise Malformed("a PDU ends in the middle of a field")
        return self._body[start : self._position]

    def byte(self) -> int:
        return self.take(1)[0]

    def string(self) -> str:
        end = self._body.find(b"\0", self._position)
        if end < 0:
            raise Malformed("a string in a PDU has no end")
        return self.take(end + 1 - self._position)[:-1].decode("latin-1")

    def parameters(self) -> dict[int, bytes]:
        """The optional parameters in the rest of the body. Padding that is too short to be a parameter is ignored."""
        found = {}
        while len(self._body) - self._position >= struct.calcsize(">2H"):
            tag, length = struct.unpack(">2H", self.take(4))
            found[tag] = self.take(length)
        return found
