"""Decides what an application sees of the directory's responses. It is pure. Its functions raise Malformed."""

import re
from dataclasses import dataclass, field, replace
from typing import Final

from connectors.ldap import Code
from frontends.ldap_proxy import frames
from frontends.ldap_proxy.frames import ENUMERATED, SEQUENCE, SET, STRING, Malformed, Message, Operation, element
from frontends.password.refusals import refusal_of

# The tags of a search's results.
ENTRY = 0x64
REFERENCE = 0x73
MECHANISMS: Final = b"supportedsaslmechanisms"
ROOT_ATTRIBUTES_MAX: Final = 1024
DISCONNECTION: Final = b"1.3.6.1.4.1.1466.20036"
PASSWORD_POLICY: Final = b"1.3.6.1.4.1.42.2.27.8.5.1"
POLICY_ERROR: Final = 0x81
ELSEWHERE: Final = "the entry is on another server, and Watchword's LDAP proxy leaves out referrals"
_WINDOWS_CODE: Final = re.compile(r"\bdata [0-9a-f]+\b", re.IGNORECASE)


@dataclass(frozen=True, slots=True)
class BindResult:
    """The directory's response to a bind. `why` is the cause of a refusal for the log, such as `password_expired`."""

    code: int
    why: str
    text: str = field(repr=False)
    frame: bytes = field(repr=False)


def bind_result(request: Message, frame: bytes) -> BindResult:
    """Read the response to this bind. After a wrong password, its `frame` is the same as for an unknown user."""
    response = frames.message_of(frame)
    is_same = response.identifier.lstrip(b"\0") == request.identifier.lstrip(b"\0")
    match frames.elements(response.body):
        case [(0x0A, value), _, (_, said), *_] if (
            value and is_same and response.tag == frames.RESPONSES[Operation.BIND]
        ):
            code = int.from_bytes(value, "big")
            text = said.decode(errors="replace")
        case _:
            raise Malformed("the directory did not respond to the bind")
    why = (refusal_of(code, text, _policy_error(response)) or "directory_error") if code else ""
    return BindResult(code, why, text, wrong_password(request, text) if why == "wrong_password" else frame)


def _policy_error(response: Message) -> int | None:
    values = (each.value for each in frames.controls_of(response) if each.oid == PASSWORD_POLICY and each.value)
    parts = (part for value in values for part in frames.elements(frames.exactly(value, SEQUENCE)[0]))
    return next((int.from_bytes(contents, "big") for tag, contents in parts if tag == POLICY_ERROR), None)


def wrong_password(request: Message, text: str) -> bytes:
    """The refusal of a wrong password or an unknown user, which directories tell apart by controls and texts.

    Only Active Directory's text is kept, because applications read its error code. 525 would mean "no such user".
    """
    text = text.replace("data 525", "data 52e") if _WINDOWS_CODE.search(text) else ""
    return frames.response_frame(request, Code.INVALID_CREDENTIALS, text)


def notice_of_disconnection(text: str) -> bytes:
    """The last message on a connection with a malformed request (RFC 4511, section 4.4.1)."""
    return frames.response_frame(Message(b"\0", Operation.EXTENDED, b""), Code.PROTOCOL_ERROR, text, DISCONNECTION)


def filter_frames(data: bytes, *, referrals: bool) -> bytes:
    """Return these whole frames without the SASL mechanisms, which the proxy refuses, and optionally the referrals."""
    if referrals and MECHANISMS not in data.lower():
        return data
    kept = []
    at = 0
    while end := frames.frame_end(data, at, len(data)):
        kept.append(_filter_frame(data[at:end], referrals=referrals))
        at = end
    return b"".join(kept)


def _filter_frame(frame: bytes, *, referrals: bool) -> bytes:
    response = frames.message_of(frame)
    if response.tag == ENTRY:
        name, attributes = frames.exactly(response.body, STRING, SEQUENCE)
        return frame if name else replace(response, body=_root_entry(attributes)).encode()
    if referrals:
        return frame
    if response.tag == REFERENCE:
        return b""
    if frames.elements(response.body)[:1] == [(ENUMERATED, bytes((Code.REFERRAL,)))]:
        return replace(response, body=frames.result_body(Code.NO_SUCH_OBJECT, ELSEWHERE)).encode()
    return frame


def _root_entry(attributes: bytes) -> bytes:
    found = frames.elements(attributes, ROOT_ATTRIBUTES_MAX)
    kept = (element(tag, each) for tag, each in found if frames.exactly(each, STRING, SET)[0].lower() != MECHANISMS)
    return element(STRING, b"") + element(SEQUENCE, b"".join(kept))
