"""Decides what the proxy does with a request. It is pure.

No request may prove a password to an application without the second factor. So only requests that are known to be
harmless are passed on.
"""

import re
from dataclasses import dataclass, field
from enum import Enum, auto
from typing import Final

from connectors.ldap import Code
from frontends.ldap_proxy import frames
from frontends.ldap_proxy.frames import ENUMERATED, INTEGER, SEQUENCE, SET, STRING, Malformed, Message, Operation
from frontends.radius.typed import Fields, split, split_method

NAME_BYTES_MAX: Final = 2048
PASSWORD_BYTES_MAX: Final = 1024
START_TLS: Final = b"1.3.6.1.4.1.1466.20037"
PASSWORD_MODIFY: Final = b"1.3.6.1.4.1.4203.1.11.1"
HARMLESS: Final = frozenset({b"1.3.6.1.4.1.4203.1.11.3", b"1.3.6.1.1.8"})  # Who am I, and Cancel
PASSWORD_ATTRIBUTES: Final = frozenset({b"userpassword", b"unicodepwd"})
# An attribute by its name. Its numeric OID could be that of a password.
_COMPARED: Final = re.compile(rb"(?i)(?!.*(passw|pwd))[a-z][a-z0-9-]{0,127}(;[a-z0-9-]{1,64}){0,8}")


class Action(Enum):
    PASS_ON = auto()
    START_TLS = auto()
    CLOSE = auto()


@dataclass(frozen=True, slots=True)
class Bind:
    """A simple bind. It has both a name and a password, or neither."""

    name: str = field(repr=False)
    password: bytes = field(repr=False)


@dataclass(frozen=True, slots=True)
class Refusal:
    """The proxy's own response. `why` is for the log, and `text` for the application."""

    code: int
    why: str
    text: str = ""


WRITE: Final = Refusal(Code.UNWILLING_TO_PERFORM, "write", "Watchword's LDAP proxy allows no changes except passwords")


def decide(request: Message, *, is_private: bool, is_bound: bool) -> Action | Bind | Refusal:
    """`is_private`: passwords may be sent on this connection. `is_bound`: it is not anonymous. Raises Malformed."""
    match request.tag:
        case Operation.SEARCH | Operation.ABANDON:
            return Action.PASS_ON
        case Operation.UNBIND:
            return Action.CLOSE
        case Operation.BIND:
            return _bind(request.body, is_private=is_private)
        case Operation.COMPARE:
            attribute, _ = frames.exactly(frames.exactly(request.body, STRING, SEQUENCE)[1], STRING, STRING)
            text = "Watchword's LDAP proxy does not compare passwords; use a bind"
            return (
                Action.PASS_ON if _COMPARED.fullmatch(attribute) else _make_unwilling_refusal("compare_password", text)
            )
        case Operation.MODIFY:
            return _password_change(is_bound=is_bound) if _is_of_passwords(request.body) else WRITE
        case Operation.ADD | Operation.DELETE | Operation.RENAME:
            return WRITE
        case Operation.EXTENDED:
            return _decide_extended_request(request, is_bound=is_bound)
    raise Malformed("a message is not a request")


def restrict_for_rehearsal(request: Message, decided: Action | Bind | Refusal) -> Action | Bind | Refusal:
    """Narrow a decision for a rehearsal, which passes on only requests that are known to change nothing."""
    if decided is not Action.PASS_ON or request.tag in {Operation.SEARCH, Operation.ABANDON, Operation.COMPARE}:
        return decided
    if request.tag == Operation.EXTENDED and frames.elements(request.body)[0][1] in HARMLESS:
        return decided
    return _make_unwilling_refusal(
        "trial", "this Watchword site is a rehearsal, which changes nothing in the directory"
    )


def _make_unwilling_refusal(why: str, text: str) -> Refusal:
    return Refusal(Code.UNWILLING_TO_PERFORM, why, text)


def _bind(body: bytes, *, is_private: bool) -> Bind | Refusal:
    match frames.elements(body):
        case [(first, version), (second, name), (method, password)] if (first, second) == (INTEGER, STRING):
            pass
        case _:
            raise Malformed("a bind does not consist of a version, a name and credentials")
    if version.lstrip(b"\0") != b"\3":
        return Refusal(Code.PROTOCOL_ERROR, "ldap_version", "only LDAP version 3 is supported")
    if method != frames.SIMPLE:
        return Refusal(
            Code.AUTH_METHOD_NOT_SUPPORTED, "not_simple", "SASL and NTLM are not supported; use a simple bind"
        )
    if bool(name) != bool(password):  # directories would accept this as anonymous (RFC 4513, section 5.1.2)
        return _make_unwilling_refusal("empty_name_or_password", "a bind needs both a name and a password")
    if password and not is_private:
        return Refusal(Code.CONFIDENTIALITY_REQUIRED, "no_tls", "use LDAPS or StartTLS")
    text = name.decode(errors="surrogateescape")
    # Some directories cut a password at a NUL.
    if len(name) > NAME_BYTES_MAX or not text.isprintable() or len(password) > PASSWORD_BYTES_MAX or 0 in password:
        return Refusal(Code.INVALID_CREDENTIALS, "unusable_name_or_password")
    return Bind(text, password)


def _is_of_passwords(body: bytes) -> bool:
    """Whether a Modify request changes a password and nothing else."""
    changes = frames.elements(frames.exactly(body, STRING, SEQUENCE)[1])
    attributes = {
        frames.exactly(frames.exactly(change, ENUMERATED, SEQUENCE)[1], STRING, SET)[0].lower() for _, change in changes
    }
    return bool(attributes) and attributes <= PASSWORD_ATTRIBUTES


def _password_change(*, is_bound: bool) -> Action | Refusal:
    """Allow a password change only after a bind.

    Some directories let an anonymous client change a password with the old one, which would skip the factor.
    """
    refusal = Refusal(Code.INSUFFICIENT_ACCESS_RIGHTS, "anonymous_password_change", "bind before changing a password")
    return Action.PASS_ON if is_bound else refusal


def _decide_extended_request(request: Message, *, is_bound: bool) -> Action | Refusal:
    """Unknown operations are refused, since some check passwords, such as OpenLDAP's Verify Credentials."""
    parts = frames.elements(request.body)
    if [tag for tag, _ in parts] not in ([frames.OID], [frames.OID, frames.OID + 1]):
        raise Malformed("an extended request does not consist of a name and a value")
    name = parts[0][1]
    if name == START_TLS:
        if any(each.is_critical for each in frames.controls_of(request)):  # RFC 4511, section 4.1.11
            return Refusal(Code.UNAVAILABLE_CRITICAL_EXTENSION, "critical_control", "StartTLS supports no controls")
        return Action.START_TLS
    if name == PASSWORD_MODIFY:
        return _password_change(is_bound=is_bound)
    text = "Watchword's LDAP proxy does not support this extended operation"
    return Action.PASS_ON if name in HARMLESS else Refusal(Code.PROTOCOL_ERROR, "extended_operation", text)


def fields_of(typed: bytes, code_digits: int, *, with_method: bool = False) -> Fields:
    """Split the code from the end of a password, as at RADIUS. With no `code_digits`, only a comma separates them."""
    if with_method and (chosen := split_method(typed)):
        return chosen
    fields = split(typed, "end", code_digits or 6)
    return fields if code_digits or typed[len(fields.password) :].startswith(b",") else Fields(typed)
