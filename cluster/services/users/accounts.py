"""The Administration calls for lost phones, displayed setup links, and approvals."""

from collections.abc import Generator
from typing import Any, Final

from grpc import aio

from cluster.services import limits
from cluster.services.browsers.browsers import browser_id
from cluster.services.core import fields
from cluster.services.core.gate import current_caller
from cluster.services.core.slices import run_in_slices
from cluster.services.core.state_gateway import StateGateway
from cluster.services.errors import CallError, ErrorKind, invalid
from cluster.services.owned.owner_calls import calls_of_owner
from cluster.state.apply import State
from cluster.state.browsers.commands import ForgetBrowser
from cluster.state.core import expiring
from cluster.state.rules import enforcement
from cluster.state.sessions import links
from cluster.state.sessions.commands import ShowLink
from cluster.state.sessions.records import LINKS
from cluster.state.staff import approvals as staff_approvals
from cluster.state.staff.commands import ApproveDevices, DecideChange
from cluster.state.staff.records import STAFF, WAITING_CHANGES, WaitingChange
from cluster.state.tokens.commands import ReleaseChosenPhones, ReleasePhones, ReportLost
from cluster.state.users.commands import ConfirmPhones
from cluster.state.users.fields import PHONE_CHARACTERS_MAX, PHONES
from watchword.v1 import accounts_pb2 as messages
from watchword.v1 import administration_pb2_grpc, browsers_pb2

# ruff: noqa: N802 - methods are named as in the contract

type Context = aio.ServicerContext[Any, Any]

LISTED_MAX: Final = 200  # users in one response
NAMED_MAX: Final = 64  # devices or fields in one request


class AccountAdministration(administration_pb2_grpc.AdministrationServicer):
    """A mixin of AdministrationService, which sets the attribute."""

    _gateway: StateGateway

    async def ShowLink(self, request: messages.ShowLinkRequest, context: Context) -> messages.ShowLinkResponse:
        user_id = fields.user_id(request.user_id)
        result = await self._gateway.propose_or_raise(ShowLink(user_id, request.for_staff), request.request_id, context)
        state = self._gateway.state
        key = ShowLink.ANSWER.value_of(result)
        link = state.read(LINKS, key)
        if link is None:
            raise CallError(ErrorKind.CODES_REPLACED)
        drawn = links.derive_secret(state, current_caller().identity, request.request_id, user_id)
        secret = links.text_of(key[: expiring.MINUTE_BYTES] + drawn)
        return messages.ShowLinkResponse(secret=secret, until_ms=link.until_ms)

    async def ForgetBrowser(
        self, request: browsers_pb2.ForgetBrowserRequest, context: Context
    ) -> browsers_pb2.ForgetBrowserResponse:
        command = ForgetBrowser(fields.user_id(request.user_id), browser_id(request.browser_id))
        await self._gateway.propose_or_raise(command, request.request_id, context)
        return browsers_pb2.ForgetBrowserResponse()

    async def ReportLost(self, request: messages.ReportLostRequest, context: Context) -> messages.ReportLostResponse:
        kept = _names("keep", list(request.keep))
        owner = calls_of_owner(self._gateway)
        command = (
            owner.report_lost_command(request, kept) if owner else ReportLost(fields.user_id(request.user_id), kept)
        )
        await self._gateway.propose_or_raise(command, request.request_id, context)
        return messages.ReportLostResponse()

    async def ReleasePhones(
        self, request: messages.ReleasePhonesRequest, context: Context
    ) -> messages.ReleasePhonesResponse:
        user_id = fields.user_id(request.user_id)
        phones = _names("phones", list(request.phones))
        command = ReleaseChosenPhones(user_id, phones) if phones else ReleasePhones(user_id)
        await self._gateway.propose_or_raise(command, request.request_id, context)
        return messages.ReleasePhonesResponse()

    async def ConfirmPhones(
        self, request: messages.ConfirmPhonesRequest, context: Context
    ) -> messages.ConfirmPhonesResponse:
        if len(request.phones) > len(PHONES):
            raise invalid("phones", f"must have at most {len(PHONES)} entries")
        phones = tuple(fields.visible_ascii("phones", phone, PHONE_CHARACTERS_MAX) for phone in request.phones)
        await self._gateway.propose_or_raise(
            ConfirmPhones(fields.user_id(request.user_id), phones), request.request_id, context
        )
        return messages.ConfirmPhonesResponse()

    async def ListApprovals(
        self, request: messages.ListApprovalsRequest, context: Context
    ) -> messages.ListApprovalsResponse:
        wanted = [fields.user_id(request.user_id).encode()] if request.user_id else []
        state = await self._gateway.read_latest_state(context)
        keys = wanted or sorted({*state.keys(STAFF), *state.keys(WAITING_CHANGES)})
        return messages.ListApprovalsResponse(users=await run_in_slices(_approvals(state, keys)))

    async def ApproveDevices(
        self, request: messages.ApproveDevicesRequest, context: Context
    ) -> messages.ApproveDevicesResponse:
        token_ids = _names("token_ids", list(request.token_ids))
        command = ApproveDevices(fields.user_id(request.user_id), token_ids)
        await self._gateway.propose_or_raise(command, request.request_id, context)
        return messages.ApproveDevicesResponse()

    async def DecideChange(
        self, request: messages.DecideChangeRequest, context: Context
    ) -> messages.DecideChangeResponse:
        given = request.change.values
        values = tuple(
            (name, fields.check_max_bytes("change", given[name], limits.USER_TEXT_BYTES_MAX))
            for name in _names("change", list(given))
        )
        change = WaitingChange(values, request.change.renamed)
        command = DecideChange(fields.user_id(request.user_id), change, request.approve)
        await self._gateway.propose_or_raise(command, request.request_id, context)
        return messages.DecideChangeResponse()


def _approvals(state: State, keys: list[bytes]) -> Generator[None, None, list[messages.Approvals]]:
    found: list[messages.Approvals] = []
    for key in keys:
        rules = enforcement.rules_for(state, state.access_rules, key.decode(), state.position.stamp_ms)
        token_ids = staff_approvals.list_unapproved(state, key, rules)
        waiting = state.read(WAITING_CHANGES, key)
        if token_ids or waiting is not None:
            found.append(messages.Approvals(user_id=key.decode(), token_ids=token_ids))
        if waiting is not None:
            found[-1].change.CopyFrom(messages.WaitingChange(values=dict(waiting.values), renamed=waiting.renamed))
        if len(found) == LISTED_MAX:
            break
        yield
    return found


def _names(field: str, names: list[str]) -> tuple[str, ...]:
    """Token ids, phone numbers or names of fields, sorted. Raises CallError (INVALID_ARGUMENT)."""
    if len(names) > NAMED_MAX:
        raise invalid(field, f"must have at most {NAMED_MAX} entries")
    return tuple(sorted(fields.visible_ascii(field, name, NAMED_MAX) for name in names))
