"""Reads the SIP library's trace of messages. It is pure.

The library has no event for "100 Trying" or for the response to a hang-up, and does not show either side's SDP.
"""

import re
from ipaddress import IPv6Address, ip_address, ip_network
from typing import Final, NamedTuple

from connectors.voice.media_filter import Sender

_MESSAGE: Final = re.compile(
    r"(?P<direction>RX|TX) [^\n]*\n(SIP/2\.0 (?P<status>\d{3})|(?P<method>[A-Z]+)) .*?\n(call-id|i) *: *(?P<id>\S+)",
    re.IGNORECASE | re.DOTALL,
)
_AUDIO: Final = re.compile(r"\nm=audio (?P<port>[0-9]{1,5})\b(?P<lines>.*?)(?=\nm=|\Z)", re.DOTALL)
_CONNECTION: Final = re.compile(r"\nc=IN IP[46] (?P<host>[^\s/]+)")
_WITH_SDP: Final = frozenset({"INVITE", "ACK", "UPDATE", "PRACK"})
_PORT_MAX: Final = 65_535


class Offer(NamedTuple):
    """Our own INVITE, with the port of the call's RTP socket."""

    call_id: str
    port: int


class Response(NamedTuple):
    """A server's SIP response. `has_key_events`: whether its SDP accepts RFC 4733; None if it has no SDP."""

    call_id: str
    status: int
    has_key_events: bool | None


class Peer(NamedTuple):
    """The address of the audio in a server's SDP."""

    call_id: str
    sender: Sender


type Finding = Offer | Response | Peer


def read_message(text: str) -> list[Finding]:
    """What one traced message says about its call."""
    message = _MESSAGE.match(text)
    if message is None:
        return []
    call_id = message["id"]
    audio = _AUDIO.search(text)
    if message["direction"] == "TX":
        return [Offer(call_id, int(audio["port"]))] if audio and message["method"] == "INVITE" else []
    findings: list[Finding] = []
    negotiates = int(message["status"]) < 300 if message["status"] else message["method"] in _WITH_SDP
    if negotiates and audio and (sender := _sender_of(text, audio)):
        findings.append(Peer(call_id, sender))
    if message["status"]:
        has_key_events = "telephone-event/" in text.lower() if audio else None
        findings.append(Response(call_id, int(message["status"]), has_key_events))
    return findings


def _sender_of(text: str, audio: re.Match[str]) -> Sender | None:
    """The audio's own connection line takes precedence over that of the session (RFC 8866, section 5.7)."""
    connection = _CONNECTION.search(audio["lines"]) or _CONNECTION.search(text.partition("\nm=")[0])
    port = int(audio["port"])
    if connection is None or not 0 < port <= _PORT_MAX:
        return None
    try:
        address = ip_address(connection["host"])
    except ValueError:
        return None
    if isinstance(address, IPv6Address):
        address = address.ipv4_mapped or address
    return Sender(ip_network(address), port)
