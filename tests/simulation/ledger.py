"""A small sequential model of the product's promises, checked against the committed log and the clients' answers.

The model reads each entry once, when the first machine applies it, together with its results. It raises Violation if a
result contradicts the model. `accounts` models users, `holdings` models clients, leases and invitations. This module
checks the rules for all requests, such as the same answer for the same request id.
"""

from collections.abc import Mapping
from dataclasses import dataclass
from typing import NamedTuple

from msgspec.structs import replace

from cluster.state.clients.commands import AcquireLease, AddClient, ReleaseLease, RenewLease, RevokeClient
from cluster.state.core import features
from cluster.state.core.codec import Envelope, split_head, unpack, unpack_group
from cluster.state.core.commands import VERSION, Command
from cluster.state.core.results import Code, Decision, Result
from cluster.state.members.commands import FinishKeyExchange, Invite, Join, RaiseVersion
from cluster.state.settings.commands import SetSettings
from cluster.state.settings.records import Settings
from cluster.state.sign_in.commands import PinCommand, Verify
from cluster.state.users.commands import DeleteUser
from tests.simulation.accounts import PEOPLE, Accounts
from tests.simulation.checks import Applied, Results
from tests.simulation.clients import Answer, Call, answer_of
from tests.simulation.permissions import Clients, Invitations, Leases
from tests.simulation.site_model import SITE, SiteModel
from tests.simulation.world import Violation
from tests.support.versions import NEXT


class Answered(NamedTuple):
    """The first answer to a request, with its command. A rejected command is kept without its PIN checks."""

    at_index: int
    stamp_ms: int
    answer: Answer
    asked: Command


@dataclass(frozen=True, slots=True)
class Effects:
    """The effects of a restore on the model.

    `spent`: by token, the last accepted position that must stay closed though it is after the recovery point. `epochs`:
    the highest epoch of each lease.
    """

    stamp_ms: int
    counter_jump: int
    spent: Mapping[str, int]
    epochs: Mapping[str, int]


class Ledger:
    """The model of one log. `calls` has the clients' records of their requests."""

    def __init__(self, settings: Settings, clients: Clients, calls: Mapping[tuple[str, str], Call]) -> None:
        self.accounts = Accounts(settings)
        self.leases = Leases()
        self.site = SiteModel()
        self._clients = clients
        self._invitations = Invitations()
        self._calls = calls
        self._answers: dict[tuple[str, str], Answered] = {}
        self.remembered = 0
        self.reused = 0
        self.late = self.risen = self.exchanged = 0
        self.newer = 0  # commands of the next version, also refused ones

    def index_of(self, call: Call) -> int | None:
        """The index at which the request was applied first."""
        entry = self._answers.get((call.identity, call.request_id))
        return None if entry is None else entry.at_index

    def restored(self, effects: Effects) -> None:
        """The log continues in a new incarnation."""
        self.accounts.restored(effects.counter_jump, effects.spent)
        self.leases.restored(effects.stamp_ms, effects.epochs)
        self._invitations = Invitations()
        self.site.restored()

    # -- the log -----------------------------------------------------------------------------------------------------
    def on_first(self, index: int, applied: Applied, results: Results) -> None:
        if applied.configuration is not None:
            return
        for payload, answers in zip(applied.groups, results, strict=True):
            _, commands = split_head(unpack_group(payload), NEXT.version)
            if commands is None or len(commands) != len(answers):
                raise Violation(f"the group at index {index} can't be unpacked, or its results are incomplete")
            for packed, result in zip(commands, answers, strict=True):
                envelope = unpack(packed, NEXT.version)
                command = None if envelope is None else NEXT.decode(envelope)
                if envelope is None or command is None or result.code in (Code.CORRUPT, Code.INTERNAL):
                    raise Violation(f"a command at index {index} was answered {result.code.name}")
                self.newer += envelope.version > VERSION
                if isinstance(command, RaiseVersion) and result.code is Code.OK and result.events:
                    self.risen += 1
                    self.accounts.command_version = command.command_version
                self.exchanged += isinstance(command, FinishKeyExchange) and bool(result.events)
                if envelope.request_id and not self._clients.is_node(envelope.client):
                    self._command(index, applied.stamp_ms, envelope, command, result)

    def _command(self, index: int, stamp_ms: int, envelope: Envelope, command: Command, result: Result) -> None:
        if result.code is Code.LATE:
            self.late += 1
            return
        may_ask = self._clients.may_ask(envelope.client) or self.site.is_agent(envelope.client)
        if may_ask == (result.code is Code.PERMISSION_DENIED):
            raise Violation(f"{envelope.request_id} of {envelope.client} was answered {result.code.name}")
        if result.code in (Code.STALE, Code.PERMISSION_DENIED):
            return  # not remembered
        if result.code is Code.RESOURCE_EXHAUSTED:
            raise Violation(f"{envelope.request_id} was answered {result.code.name}")
        request = (envelope.client, envelope.request_id)
        first = self._answers.get(request)
        if first is not None:
            self._again(stamp_ms, envelope.request_id, command, result, first)
            return
        if result.code is Code.REQUEST_ID_REUSED:
            raise Violation(f"{envelope.request_id} is a new request id, but was answered {result.code.name}")
        hides_errors = self.accounts.command_version >= features.BLIND_ANSWERS
        is_refused = result.decision is Decision.REJECT or (hides_errors and result.code is not Code.OK)
        asked = _without_pin(command) if is_refused else command
        self._answers[request] = Answered(index, stamp_ms, answer_of(result), asked)
        self._take(stamp_ms, envelope, command, result)

    def _again(self, stamp_ms: int, request_id: str, command: Command, result: Result, first: Answered) -> None:
        if stamp_ms - first.stamp_ms > self.accounts.settings.request_ids_kept_ms:
            raise Violation(f"{request_id} was applied again after its window: it was handed over too late")
        if first.asked not in (command, _without_pin(command)):
            self.reused += 1
            if result.code is not Code.REQUEST_ID_REUSED:
                raise Violation(f"{request_id} was reused for another command and answered {answer_of(result)}")
            return
        self.remembered += 1
        if answer_of(result) != first.answer:
            raise Violation(f"{request_id} was answered {first.answer} at first, then {answer_of(result)}")

    def _take(self, stamp_ms: int, envelope: Envelope, command: Command, result: Result) -> None:
        match command:
            case AcquireLease() | RenewLease() | ReleaseLease():
                self.leases.take(stamp_ms, command, envelope.client, result)
            case Verify() | PinCommand() if result.code is Code.OK and self.site.is_refused_by_rule(
                command.user_id, result
            ):
                pass  # it counts no failure and uses up no code, so the model of the accounts stays as it is
            case _ if isinstance(command, PEOPLE):
                call = self._calls.get((envelope.client, envelope.request_id))
                self.accounts.take(stamp_ms, command, envelope.generated, result, call)
                is_deleted = isinstance(command, DeleteUser) and result.code is Code.OK
                if is_deleted and self.accounts.command_version >= features.NAME_RESOLUTION:
                    self.site.user_deleted(command.user_id)
            case _ if isinstance(command, SITE):
                self.site.take(command, envelope.client, result)
            case _ if result.code is not Code.OK:
                pass
            case SetSettings(values):
                self.accounts.settings = replace(self.accounts.settings, **dict(values))
            case AddClient() | RevokeClient():
                self._clients.take(command)
            case Invite() | Join():
                self._invitations.take(command, envelope.client, result)

    # -- the clients -------------------------------------------------------------------------------------------------
    def answer_to(self, call: Call) -> Answer | None:
        entry = self._answers.get((call.identity, call.request_id))
        return None if entry is None else entry.answer

    def answered(self, call: Call) -> None:
        """Checks that a client's answer is the one in the log."""
        entry = self._answers.get((call.identity, call.request_id))
        if entry is None:
            raise Violation(f"{call.request_id} was answered, but is not in the log")
        if entry.answer != call.answer:
            raise Violation(f"{call.request_id} was answered {call.answer}, but the log has {entry.answer}")


def _without_pin(command: Command) -> Command:
    return replace(command, splits=()) if isinstance(command, PinCommand) else command
