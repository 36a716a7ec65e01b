"""Takes the code or the method off the old password of a password change. It is pure.

Programs such as SSSD ask once for the current password, and send that text both in the bind and in the change. Only the
exact text of this connection's accepted bind is replaced, and never in the new password.
"""

from dataclasses import dataclass, field, replace
from hmac import compare_digest
from typing import Final

from frontends.ldap_proxy import frames
from frontends.ldap_proxy.frames import ENUMERATED, SEQUENCE, SET, STRING, Message, Operation, element
from frontends.ldap_proxy.requests import PASSWORD_MODIFY

OLD_PASSWORD: Final = 0x81  # RFC 3062, section 2
DELETE: Final = b"\1"


@dataclass(frozen=True, slots=True)
class BoundPassword:
    """The password field of an accepted bind, and the part of it that the directory has checked."""

    typed: bytes = field(repr=False)
    password: bytes = field(repr=False)


def rewrite_for_directory(request: Message, bound: BoundPassword) -> Message:
    """Return a request that `requests.decide` has passed, as the directory needs it. Raises Malformed."""
    if request.tag == Operation.MODIFY:
        name, changes = frames.exactly(request.body, STRING, SEQUENCE)
        changes = b"".join(element(tag, _change(each, bound)) for tag, each in frames.elements(changes))
        return replace(request, body=element(STRING, name) + element(SEQUENCE, changes))
    match frames.elements(request.body) if request.tag == Operation.EXTENDED else []:
        case [(_, name), (tag, value)] if name == PASSWORD_MODIFY and value:
            value = element(SEQUENCE, _replace_typed_password(frames.exactly(value, SEQUENCE)[0], OLD_PASSWORD, bound))
            return replace(request, body=element(frames.OID, name) + element(tag, value))
    return request


def _change(change: bytes, bound: BoundPassword) -> bytes:
    """In a Modify request, the old password is the value that is deleted."""
    operation, attribute = frames.exactly(change, ENUMERATED, SEQUENCE)
    if operation != DELETE:
        return change
    name, values = frames.exactly(attribute, STRING, SET)
    if name.lower() == b"unicodepwd":
        bound = BoundPassword(_encode_for_windows(bound.typed), _encode_for_windows(bound.password))
    attribute = element(STRING, name) + element(SET, _replace_typed_password(values, STRING, bound))
    return element(ENUMERATED, operation) + element(SEQUENCE, attribute)


def _encode_for_windows(password: bytes) -> bytes:
    return f'"{password.decode(errors="replace")}"'.encode("utf-16-le")


def _replace_typed_password(values: bytes, wanted: int, bound: BoundPassword) -> bytes:
    return b"".join(
        element(tag, bound.password if tag == wanted and compare_digest(value, bound.typed) else value)
        for tag, value in frames.elements(values)
    )
