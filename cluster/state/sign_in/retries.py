"""Says by what a repeated request is recognized if a node has compared its secret before proposing it.

The log has only the node's finding, such as "the PIN was right". If a refusal were remembered with that finding, a
client could repeat its request ID with other secrets, and REQUEST_ID_REUSED would reveal the right one without a
failure. If an acceptance were remembered without it, any secret would get that acceptance again.
"""

from typing import Final, NamedTuple

import msgspec
from msgspec.msgpack import decode
from msgspec.structs import replace

from cluster.state.challenges.commands import BeginChallenge, BeginFacts, ReportFacts, ReportJob
from cluster.state.core import features
from cluster.state.core.codec import Envelope
from cluster.state.core.commands import Command
from cluster.state.core.results import Code, Decision, Next, Result
from cluster.state.sessions.commands import ConfirmByPin, OwnPinFacts, PinCheck, SetOwnPin
from cluster.state.sign_in.commands import LetteredGenerated, PinCommand, VerifyHidden

WITH_FINDINGS: Final = (PinCommand, VerifyHidden, BeginChallenge, ReportJob, ConfirmByPin, SetOwnPin)
_encode: Final = msgspec.msgpack.Encoder().encode


class RequestForms(NamedTuple):
    """The contents under which a request is remembered, by its outcome."""

    accepted: bytes
    rejected: bytes
    failed: bytes  # with an error


def forms_of(envelope: Envelope, command: Command, version: int) -> RequestForms:
    """Return the forms under which a request may be remembered. The blind form lacks the node's finding."""
    plain = envelope.contents
    blind = _encode(replace(command, splits=())) if isinstance(command, PinCommand) else plain
    if version < features.BLIND_ANSWERS:
        return RequestForms(plain, blind, plain)
    if isinstance(command, VerifyHidden):
        blind = _encode(replace(command, passcode=""))
    try:
        return RequestForms(plain + _name_secret(command, envelope.generated), blind, blind)
    except msgspec.DecodeError, UnicodeDecodeError:
        return RequestForms(plain, blind, blind)  # the handler refuses it


def choose_form(forms: RequestForms, command: Command, result: Result) -> bytes:
    """Return the form under which a request with this result is remembered."""
    if result.code is not Code.OK:
        return forms.failed
    if isinstance(command, ReportJob):
        return forms.accepted if command.ANSWER.value_of(result) is Next.VERIFIED else forms.rejected
    return forms.rejected if result.decision is Decision.REJECT else forms.accepted


def _name_secret(command: Command, generated: bytes) -> bytes:
    """What tells the right secret from all others, beyond the command's own fields. A PIN is named by its version."""
    match command:
        case PinCommand():
            return decode(generated, type=LetteredGenerated).version
        case BeginChallenge(pin_given=True):
            begin_facts = decode(generated, type=BeginFacts)
            return begin_facts.pin_version if begin_facts.pin_right else b""
        case ReportJob():
            return _encode(decode(generated, type=ReportFacts))
        case ConfirmByPin():
            return _encode(decode(generated, type=PinCheck))
        case SetOwnPin():
            pin_facts = decode(generated, type=OwnPinFacts)
            return pin_facts.version if pin_facts.right else b""  # a first PIN needs no old one
    return b""
