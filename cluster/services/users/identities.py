"""The calls for permanent IDs, claims and bound accounts, as parts of Authentication and Administration."""

from collections.abc import Sequence
from itertools import islice
from typing import Any, Final

from grpc import aio
from msgspec.structs import replace

from cluster.services import limits
from cluster.services.core import fields
from cluster.services.core.gate import current_caller
from cluster.services.core.state_gateway import StateGateway
from cluster.services.errors import CallError, ErrorKind, invalid
from cluster.services.users.unbound_users import UnboundUsers
from cluster.state.apply import State
from cluster.state.browsers import forgetting
from cluster.state.core.names import SOURCED_GROUPS_BYTES_MAX, client_prefix
from cluster.state.core.sourced_groups import SourcedGroup, is_spelling
from cluster.state.rules.known_groups import Membership, Purpose, membership
from cluster.state.tokens.commands import LinkPasskey
from cluster.state.users import claims, identities, watched_accounts
from cluster.state.users.commands import (
    AccountState,
    BindAccount,
    FoundAccount,
    ReleaseAccount,
    ReportAccountIds,
    SetLocal,
)
from cluster.state.users.owned_users import site_keys_from
from cluster.state.users.reads import SELECTIONS, get_details
from cluster.state.users.records import (
    ACCOUNT_CHARACTERS_MAX,
    ACCOUNTS_OF_NAME_MAX,
    ACCOUNTS_REPORTED_MAX,
    BINDINGS,
    BOUND_USERS,
    USERS,
)
from watchword.v1 import administration_pb2_grpc, authentication_pb2_grpc
from watchword.v1 import identities_pb2 as messages

# ruff: noqa: N802 - methods are named as in the contract

type Context = aio.ServicerContext[Any, Any]

USERS_SCANNED_MAX: Final = 500
_SELECTIONS: Final = {messages.UserSelection.Value(f"USER_SELECTION_{name}"): each for name, each in SELECTIONS.items()}


class IdentityAuthentication(authentication_pb2_grpc.AuthenticationServicer):
    """A part of `AuthenticationService`."""

    _gateway: StateGateway

    async def FindAccount(self, request: messages.FindAccountRequest, context: Context) -> messages.FindAccountResponse:
        account = fields.visible_ascii("account", request.account, ACCOUNT_CHARACTERS_MAX)
        named = request.user_id and fields.user_id(request.user_id)
        state = await self._gateway.read_latest_state(context)
        client = current_caller().identity.removeprefix(client_prefix(state.identity.cluster_id))
        return messages.FindAccountResponse(
            user_id=identities.user_of(state, account, named, client),
            bound=state.read_packed(BOUND_USERS, account.encode()) is not None,
        )

    async def BindAccount(self, request: messages.BindAccountRequest, context: Context) -> messages.BindAccountResponse:
        account = fields.visible_ascii("account", request.account, ACCOUNT_CHARACTERS_MAX)
        command = BindAccount(fields.user_id(request.user_id), account)
        await self._gateway.propose_or_raise(command, request.request_id, context)
        return messages.BindAccountResponse()

    async def GetPermanentId(
        self, request: messages.GetPermanentIdRequest, context: Context
    ) -> messages.GetPermanentIdResponse:
        user_id = fields.user_id(request.user_id)
        state = await self._gateway.read_latest_state(context)
        return messages.GetPermanentIdResponse(permanent_id=identities.permanent_id(state, user_id).hex())

    async def GetClaims(self, request: messages.GetClaimsRequest, context: Context) -> messages.GetClaimsResponse:
        user_id = fields.user_id(request.user_id)
        groups = checked_groups(request.groups, self._gateway.state.identity.command_version)
        state = await self._gateway.read_latest_state(context)
        client = current_caller().identity.removeprefix(client_prefix(state.identity.cluster_id))
        if not claims.may_be_read(state, user_id, client, state.position.stamp_ms):
            return messages.GetClaimsResponse()
        return claims_message(state, user_id, groups)

    async def IsUserActive(
        self, request: messages.IsUserActiveRequest, context: Context
    ) -> messages.IsUserActiveResponse:
        user_id = fields.user_id(request.user_id)
        state = await self._gateway.read_latest_state(context)
        is_same = request.permanent_id in {"", identities.permanent_id(state, user_id).hex()}
        is_current = request.generation in {0, forgetting.generation(state, user_id)}
        return messages.IsUserActiveResponse(
            active=is_same and is_current and claims.is_active(state, user_id, state.position.stamp_ms)
        )

    async def GetAcrRules(
        self, _request: messages.GetAcrRulesRequest, _context: Context
    ) -> messages.GetAcrRulesResponse:
        """No cluster that serves has the retired setting `acr_any_method`. The call is a part of the contract."""
        return messages.GetAcrRulesResponse(any_method=False)


class IdentityAdministration(administration_pb2_grpc.AdministrationServicer):
    """A part of `AdministrationService`."""

    _gateway: StateGateway
    _unbound: UnboundUsers

    async def GetIdentity(self, request: messages.GetIdentityRequest, context: Context) -> messages.GetIdentityResponse:
        user_id = fields.user_id(request.user_id)
        state = await self._gateway.read_latest_state(context)
        if state.read_packed(USERS, user_id.encode()) is None:
            raise CallError(ErrorKind.NO_SUCH_USER)
        answer = messages.GetIdentityResponse(permanent_id=identities.permanent_id(state, user_id).hex())
        if (binding := state.read(BINDINGS, user_id.encode())) is not None:
            answer.account = binding.account
            answer.bound_ms = binding.bound_ms
        return answer

    async def ReleaseAccount(
        self, request: messages.ReleaseAccountRequest, context: Context
    ) -> messages.ReleaseAccountResponse:
        command = ReleaseAccount(fields.user_id(request.user_id))
        await self._gateway.propose_or_raise(command, request.request_id, context)
        return messages.ReleaseAccountResponse()

    async def SetLocal(self, request: messages.SetLocalRequest, context: Context) -> messages.SetLocalResponse:
        await self._gateway.propose_or_raise(
            SetLocal(fields.user_id(request.user_id), request.local), request.request_id, context
        )
        return messages.SetLocalResponse()

    async def ReportAccounts(
        self, request: messages.ReportAccountsRequest, context: Context
    ) -> messages.ReportAccountsResponse:
        """A connector reports all unmatched users in each run, so only those for whom something changes are logged."""
        lease = fields.lease_name(request.lease)
        epoch = fields.check_range("epoch", request.epoch, 1, limits.LEASE_EPOCH_MAX)
        if len(request.accounts) > ACCOUNTS_REPORTED_MAX or not set(request.accounts.values()) <= set(AccountState):
            raise invalid("accounts", f"must have at most {ACCOUNTS_REPORTED_MAX} entries, with values of AccountState")
        accounts = sorted((fields.user_id(name), AccountState(found)) for name, found in request.accounts.items())
        report = ReportAccountIds(lease, epoch, (), _found_accounts(request), request.same_people)
        state = await self._gateway.read_latest_state(context)
        changing = tuple(
            (name, found)
            for name, found in accounts
            if watched_accounts.record_after_report(state, name, found, report, state.position.stamp_ms) is not None
        )
        if changing:
            await self._gateway.propose_or_raise(replace(report, accounts=changing), request.request_id, context)
        return messages.ReportAccountsResponse()

    async def LinkPasskey(self, request: messages.LinkPasskeyRequest, context: Context) -> messages.LinkPasskeyResponse:
        await self._gateway.propose_or_raise(
            LinkPasskey(fields.token_id(request.token_id)), request.request_id, context
        )
        return messages.LinkPasskeyResponse()

    async def SelectUsers(self, request: messages.SelectUsersRequest, context: Context) -> messages.SelectUsersResponse:
        if (is_selected := _SELECTIONS.get(request.selection)) is None:
            raise invalid("selection", "must be a value of UserSelection")
        after = fields.check_max_bytes("after", request.after, limits.USER_ID_BYTES_MAX).encode()
        state = await self._gateway.read_latest_state(context)
        of_leavers = request.selection == messages.USER_SELECTION_UNMATCHED_LEAVER
        if of_leavers or request.selection == messages.USER_SELECTION_UNMATCHED:  # each synchronization asks for these
            candidates = await self._unbound.keys_from(state, after + b"\0")
        else:
            candidates = site_keys_from(state, after + b"\0")
        keys = list(islice(candidates, USERS_SCANNED_MAX))
        selected = [key for key in keys if is_selected(state, key)]
        return messages.SelectUsersResponse(
            user_ids=[key.decode() for key in selected],
            accounts=(
                messages.NamedAccount(user_id=key.decode(), id=each, state=messages.ACCOUNT_STATE_DISABLED)
                for key in selected
                if of_leavers
                for each in watched_accounts.disabling_ids(state, key)
            ),
            next_after=keys[-1].decode() if len(keys) == USERS_SCANNED_MAX else "",
        )


def checked_groups(groups: Sequence[str], command_version: int) -> tuple[str, ...]:
    """Raises CallError (INVALID_ARGUMENT)."""
    fields.check_max_bytes("groups", ";".join(groups), SOURCED_GROUPS_BYTES_MAX)
    if not all(is_spelling(each, command_version) for each in groups):
        raise invalid("groups", "must name groups, such as directory:Berlin")
    return tuple(groups)


def claims_message(state: State, user_id: str, groups: Sequence[str]) -> messages.GetClaimsResponse:
    now_ms = state.position.stamp_ms
    details = get_details(state, user_id)
    found = {each: membership(state, SourcedGroup.parse(each), user_id, now_ms, Purpose.CLAIM) for each in groups}
    return messages.GetClaimsResponse(
        signed_in=True,
        permanent_id=identities.permanent_id(state, user_id).hex(),
        name=details.display_name,
        given_name=details.given_name,
        family_name=details.family_name,
        email=claims.email_of(state, user_id),
        groups=[each for each, member in found.items() if member is Membership.YES],
        unknown_groups=[each for each, member in found.items() if member is Membership.POSSIBLY],
    )


def _found_accounts(request: messages.ReportAccountsRequest) -> tuple[tuple[str, FoundAccount], ...]:
    most = ACCOUNTS_REPORTED_MAX * ACCOUNTS_OF_NAME_MAX
    if len(request.found) > most or not {each.state for each in request.found} <= set(AccountState):
        raise invalid("found", f"must have at most {most} entries, with values of AccountState")
    ids = (fields.visible_ascii("found.id", each.id, limits.SOURCE_ID_CHARACTERS_MAX) for each in request.found)
    return tuple(
        (fields.user_id(each.user_id), FoundAccount(account, AccountState(each.state), each.created_ms))
        for each, account in zip(request.found, ids, strict=True)
    )
