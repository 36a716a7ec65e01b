"""Converts the clients' calls into operations for the linearizability checker.

The check uses neither the log nor other knowledge of the simulation. It covers the calls until the cluster is lost for
the first time, since a restored cluster may lack the latest ones.
"""

from collections.abc import Callable, Mapping
from dataclasses import dataclass

from cluster.state.clients.commands import AcquireLease, ReleaseLease, RenewLease
from cluster.state.core import results
from cluster.state.core.commands import Command
from cluster.state.core.results import ACCEPTANCES, Code, Reason
from cluster.state.settings.commands import SetSettings
from cluster.state.settings.records import OathPin
from cluster.state.sign_in.commands import IssueBypass, IssueRecoveryCodes
from cluster.state.tokens.commands import AddToken, ConfirmToken, DeleteToken, DisableToken, EnableToken, ResyncToken
from cluster.state.tokens.records import TokenType
from cluster.state.users.commands import AddUser, DeleteUser, DisableUser, EnableUser, RestoreUser, UnlockUser
from factors.passcode import normalise
from factors.recovery import CHARACTERS, canonical
from tests.linearizability.checker import check
from tests.linearizability.model import Users
from tests.linearizability.operations import Answer as Words
from tests.linearizability.operations import Operation, Value
from tests.simulation.clients import Answer, Call, CallBook
from tests.simulation.requests import ChangePinRequest, PlainRequest, SignInRequest
from tests.simulation.world import ShownCode, Violation

USERS: dict[type[Command], str] = {
    AddUser: "add_user",
    DeleteUser: "delete_user",
    EnableUser: "enable_user",
    DisableUser: "disable_user",
    UnlockUser: "unlock_user",
    IssueRecoveryCodes: "recovery_codes",
    IssueBypass: "bypass",
}
TOKENS: dict[type[Command], str] = {
    ConfirmToken: "confirm_token",
    EnableToken: "enable_token",
    DisableToken: "disable_token",
    DeleteToken: "delete_token",
    ResyncToken: "resync_token",
}
SETTINGS: dict[str, Callable[[int], Value]] = {
    "lockout_failures": int,
    "hotp_look_ahead": int,
    "oath_pin": lambda value: value == OathPin.REQUIRED,
}
Asked = tuple[str, dict[str, Value]]


@dataclass(frozen=True, slots=True)
class Enrolled:
    user_id: str
    secret: str


def check_clients(book: CallBook, shown: Mapping[str, ShownCode], *, pin_required: bool) -> tuple[int, int]:
    """Checks that some order of the operations explains all answers. Raises Violation if there is none.

    Returns the number of operations, and the number of subjects for which the search took too long.
    """
    operations = operations_of(book, shown)
    refusals = check(operations, users=Users(pin_required=pin_required))
    refused = next((each for each in refusals if not each.undecided), None)
    if refused is not None:
        raise Violation(str(refused))
    return len(operations), len(refusals)


def operations_of(book: CallBook, shown: Mapping[str, ShownCode]) -> list[Operation]:
    calls = [call for call in book.calls.values() if call.started_s < book.lost_s]
    tokens = {
        call.answer[2]: Enrolled(call.request.command.user_id, call.request.command.secret.hex())
        for call in calls
        if call.answer is not None
        and isinstance(call.request, PlainRequest)
        and isinstance(call.request.command, AddToken)
    }
    # The checker's model has no deleted users, so only the ledger checks those whom an operator tries to restore.
    commands = (call.request.command for call in calls if isinstance(call.request, PlainRequest))
    restored = {each.user_id for each in commands if isinstance(each, RestoreUser)}
    found: list[Operation] = []
    for call in calls:
        asked = _asked(call, tokens, shown)
        # A refusal by an access rule changes nothing. The ledger checks it against the rules.
        is_refused = call.answer is not None and call.answer[1] in {Reason.RULE_DENIED, Reason.RULE_METHOD}
        if asked is not None and not is_refused and asked[1].get("user") not in restored:
            answers = [(call.answer, call.answered_s), *call.repeated] if call.answer is not None else []
            told = [(answer, at) for answer, at in answers if answer is not None and at < book.lost_s]
            found += [_operation(call, asked, _words(call, asked[0], answer), at) for answer, at in told]
            if not told:
                found.append(_operation(call, asked, None, None))
    return found


def _operation(call: Call, asked: Asked, words: Words | None, ended: float | None) -> Operation:
    return Operation(call.identity, call.request_id, *asked, words, call.started_s, ended)


def _asked(call: Call, tokens: Mapping[str, Enrolled], shown: Mapping[str, ShownCode]) -> Asked | None:
    """The operation's kind and arguments; None if the model doesn't cover this request."""
    request = call.request
    if isinstance(request, SignInRequest):
        return "verify", {"user": request.user_id, **_typed(normalise(request.passcode), shown)}
    if isinstance(request, ChangePinRequest):
        return "change_pin", {"user": request.user_id, **_typed(request.code, shown), "typed": "pin+code"}
    return _commanded(request.command, tokens, shown) if isinstance(request, PlainRequest) else None


def _commanded(command: Command, tokens: Mapping[str, Enrolled], shown: Mapping[str, ShownCode]) -> Asked | None:
    match command:
        case AcquireLease():
            return "acquire", {"lease": command.name, "ttl_ms": command.ttl_ms}
        case RenewLease():
            return "renew", {"lease": command.name, "epoch": command.epoch, "ttl_ms": command.ttl_ms}
        case ReleaseLease():
            return "release", {"lease": command.name, "epoch": command.epoch}
        case SetSettings():
            changed = {name: SETTINGS[name](int(value)) for name, value in command.values if name in SETTINGS}
            if "oath_pin" in changed:
                changed["pin_required"] = changed.pop("oath_pin")
            return ("settings", changed) if changed else None
        case AddToken():
            hotp = command.type is TokenType.HOTP
            enrolled = {"user": command.user_id, "token": command.secret.hex(), "hotp": hotp}
            return "add_token", {**enrolled, "pending": command.pending}
        case (
            AddUser()
            | DeleteUser()
            | EnableUser()
            | DisableUser()
            | UnlockUser()
            | IssueRecoveryCodes()
            | IssueBypass()
        ):
            return USERS[type(command)], {"user": command.user_id}
        case _ if type(command) in TOKENS and command.token_id in tokens:
            enrolled = tokens[command.token_id]
            more: dict[str, Value] = {}
            if isinstance(command, ConfirmToken | ResyncToken):
                last = shown[command.code if isinstance(command, ConfirmToken) else command.second_code]
                more = {"position": last.position, "hotp": last.hotp}
            return TOKENS[type(command)], {"user": enrolled.user_id, "token": enrolled.secret, **more}
    return None


def _typed(passcode: str, shown: Mapping[str, ShownCode]) -> dict[str, Value]:
    code = canonical(passcode[-CHARACTERS:])
    found: dict[str, Value] = {"code": code, "typed": "code" if len(passcode) == CHARACTERS else "pin+code"}
    whose = shown.get(code)
    if whose is not None:
        found |= {"token": whose.token, "position": whose.position, "hotp": whose.hotp}
    return found


def _words(call: Call, kind: str, answer: Answer) -> Words:
    code, reason, token_id, _ = answer
    if kind in ("verify", "change_pin") and code == Code.OK:
        if reason not in ACCEPTANCES:
            return (Reason(reason).name,)
        return ("ACCEPTED", token_id if token_id in (results.RECOVERY_CODE, results.BYPASS) else "token")
    if code == Code.OK:
        return ("OK", token_id) if kind in ("acquire", "add_token") else ("OK", *call.shown)
    if kind in ("acquire", "renew", "release") and code == Code.FAILED_PRECONDITION:
        return (answer[3].upper(),)
    return (Code(code).name if code in (Code.NOT_FOUND, Code.ALREADY_EXISTS) else "REFUSED",)
