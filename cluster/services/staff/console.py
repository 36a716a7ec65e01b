"""The Console service: staff sign-in, and the queries behind the console's pages."""

import asyncio
from collections.abc import Callable
from typing import Any, Final

from grpc import aio
from msgspec.structs import asdict

from cluster.services import limits
from cluster.services.audit.event_source import EventPage, PagedEvents, Wanted
from cluster.services.audit.events import client_shown
from cluster.services.clients.clients import ROLES
from cluster.services.core import fields
from cluster.services.core.node_interfaces import StatusSource
from cluster.services.core.paging import decode_page_token, encode_page_token
from cluster.services.core.slices import run_in_slices
from cluster.services.core.state_gateway import StateGateway
from cluster.services.errors import invalid
from cluster.services.problems.listing import Listing
from cluster.services.rules import exemptions, policies, population
from cluster.services.sessions.session_opening import SessionOpening
from cluster.services.sign_in.sign_ins import SignIns
from cluster.services.staff import groups, history, user_history
from cluster.services.staff.console_reads import ConsoleReads
from cluster.services.staff.scopes import scope_in
from cluster.services.staff.user_index import build_search, fold
from cluster.services.staff.user_view import explain_user
from cluster.services.tokens.passkeys import Passkeys
from cluster.state.core.names import client_prefix, fold_name
from cluster.state.core.results import Decision, Reason
from cluster.state.core.sourced_groups import SourcedGroup
from cluster.state.members.commands import RequestBackup
from cluster.state.members.records import INDEX_BYTES
from cluster.state.sign_in import tallies
from cluster.state.sign_in.records import ATTEMPTS_KEPT
from cluster.state.staff.commands import OpenConsoleByCode, OpenConsoleByPasskey, SetScopedRole, SetUserRole
from cluster.state.staff.records import STAFF
from cluster.state.users.commands import ForgetUser, ReviewFraudReport
from cluster.state.users.reads import get_details
from cluster.state.users.records import USERS
from watchword.v1 import administration_pb2 as administration
from watchword.v1 import authentication_pb2 as authentication
from watchword.v1 import console_pb2 as messages
from watchword.v1.groups_pb2 import ListGroupsRequest, ListGroupsResponse

# ruff: noqa: N802 - methods are named as in the contract

type Context = aio.ServicerContext[Any, Any]

NAME_SOUGHT_MS: Final = 3600 * 1000  # how far back to search for other forms of a user name
NAME_SOUGHT_S: Final = 0.1  # the time limit of that search
NAMES_SOUGHT: Final = 1_000  # how many sign-ins of unknown users it examines
HISTORY_S: Final = 0.2  # the time limit of each search for a user's own events
SAME_MAIL_MAX: Final = 10


class ConsoleService(ConsoleReads):
    def __init__(
        self,
        gateway: StateGateway,
        sign_ins: SignIns,
        passkeys: Passkeys,
        source: StatusSource,
        problems: Callable[[], Listing],
        trail: PagedEvents,
        wall_ms: Callable[[], int],
    ) -> None:
        super().__init__(gateway, problems, trail, wall_ms)
        self._source = source
        self._opening = SessionOpening(gateway, sign_ins, passkeys, OpenConsoleByCode, OpenConsoleByPasskey)

    async def SignIn(self, request: messages.StaffSignInRequest, context: Context) -> messages.StaffSignInResponse:
        result = await self._opening.open(request, context)
        if result is None:
            raise invalid("proof", "must be a passcode or a passkey")
        session = self._opening.opened_session(result)
        role = self._gateway.state.read(STAFF, session.user_id.encode()) if session else None
        if session is None or role is None:
            # A proof may be accepted without opening a session: see `cluster.state.staff`.
            return messages.StaffSignInResponse(
                decision=authentication.DECISION_REJECT,
                no_role=result.decision is Decision.ACCEPT and not result.value,
                not_approved=result.reason is Reason.METHOD_NOT_ALLOWED and bool(result.token_id),
                advice=authentication.ADVICE_TRY_AGAIN,
            )
        return messages.StaffSignInResponse(
            role=administration.Role.Value(f"ROLE_{role.role.name}"),
            access_needs_passkey=not self._gateway.state.settings.access_without_passkey,
            limited=bool(role.scope),
            **self._opening.response_fields(result, session, request.request_id),
        )

    async def SetUserRole(self, request: messages.SetUserRoleRequest, context: Context) -> messages.SetUserRoleResponse:
        if request.role != administration.ROLE_UNSPECIFIED and request.role not in ROLES:
            raise invalid("role", "must be ROLE_OPERATOR, ROLE_HELPDESK, ROLE_AUDITOR or unspecified")
        command = SetUserRole(fields.user_id(request.user_id), ROLES.get(request.role))
        if request.scope:
            command = SetScopedRole(
                **asdict(command), scope=scope_in(self._gateway.state, request.scope, [command.role])
            )
        await self._gateway.propose_or_raise(command, request.request_id, context)
        return messages.SetUserRoleResponse()

    async def ForgetUser(self, request: messages.ForgetUserRequest, context: Context) -> messages.ForgetUserResponse:
        await self._gateway.propose_or_raise(ForgetUser(fields.user_id(request.user_id)), request.request_id, context)
        return messages.ForgetUserResponse()

    async def ReviewFraudReport(
        self, request: messages.ReviewFraudReportRequest, context: Context
    ) -> messages.ReviewFraudReportResponse:
        command = ReviewFraudReport(fields.user_id(request.user_id), request.at_ms)
        await self._gateway.propose_or_raise(command, request.request_id, context)
        return messages.ReviewFraudReportResponse()

    async def RequestBackup(
        self, request: messages.RequestBackupRequest, context: Context
    ) -> messages.RequestBackupResponse:
        request_id = fields.request_id(request.request_id)
        following = (await self._gateway.read_latest_state(context)).position.index + 1
        await self._gateway.propose_or_raise(RequestBackup(), request_id, context, following.to_bytes(INDEX_BYTES))
        return messages.RequestBackupResponse()

    async def ListGroups(self, request: ListGroupsRequest, _context: Context) -> ListGroupsResponse:
        for name in ("text", "name", "source"):
            fields.check_max_bytes(name, getattr(request, name), groups.GROUP_NAME_BYTES_MAX)
        limit = fields.check_range("page_size", request.page_size or limits.PAGE_SIZE_DEFAULT, 1, limits.PAGE_SIZE_MAX)
        source, _, name = decode_page_token(request.page_token, 2 * groups.GROUP_NAME_BYTES_MAX).partition(":")
        after = SourcedGroup(source, fold_name(name))
        await self._refresh()
        state = self._gateway.state
        now_ms = self._wall_ms()
        counts = await run_in_slices(self._index.count_groups(state, now_ms))
        found = await run_in_slices(groups.page_of(state, counts, request, after, limit + 1, now_ms))
        page = found[:limit]
        following = encode_page_token(f"{page[-1].source}:{page[-1].name}") if found[limit:] else ""
        # The contract promises that `rules_have_sources` is always true.
        return ListGroupsResponse(groups=page, next_page_token=following, rules_have_sources=True)

    async def ExplainPerson(
        self, request: messages.ExplainPersonRequest, _context: Context
    ) -> messages.ExplainPersonResponse:
        has_quorum = self._source.cluster_status().quorum
        user_id = fields.user_id(request.user_id)
        answer = explain_user(self._gateway, user_id, self._wall_ms(), has_quorum=has_quorum)
        if answer.HasField("user"):
            await self._add_sign_ins(answer)
            if request.with_bypass:
                answer.bypass.CopyFrom(await self._bypass_use(user_id))
        for problem in answer.hindrances:
            if problem.kind == messages.HINDRANCE_KIND_DISABLED:
                await self._add_author(problem, answer.user)
        if [each.kind for each in answer.hindrances] == [messages.HINDRANCE_KIND_NOT_SEEN]:
            answer.hindrances[0].detail = await self._name_in_vain(answer.user)
        if answer.user.person.mail and any(map(_may_be_another, answer.hindrances)):
            answer.hindrances.extend(await self._with_same_mail(answer.user))
        return answer

    async def _events_of(self, user: administration.User, kinds: frozenset[str], limit: int) -> EventPage:
        """The user's latest events, without those of an earlier user who had the name."""
        pseudonym = self._gateway.state.pseudonyms.pseudonym_of(user.user_id)
        search = Wanted(kinds=kinds, pseudonym=pseudonym, since_ms=user.created_ms)
        return await self._trail.page(search, None, limit, HISTORY_S)

    async def _add_sign_ins(self, answer: messages.ExplainPersonResponse) -> None:
        state = self._gateway.state
        page = await self._events_of(answer.user, history.SIGN_INS, ATTEMPTS_KEPT)
        events = await run_in_slices(history.sign_ins_among(state, page.events, ""))
        rows = await run_in_slices(history.sign_in_rows(state, events, {}))
        user_history.complete(answer, rows, client_prefix(state.identity.cluster_id), self._wall_ms())

    async def _add_author(self, problem: messages.Hindrance, user: administration.User) -> None:
        """Say who has disabled the user, unless a later change may be missing from this node's trail."""
        page = await self._events_of(user, frozenset({"user_disabled", "user_enabled"}), 1)
        for event in page.events:
            is_latest = not event.earlier and all(0 < gap.until_ms <= event.at_ms for gap in page.missing)
            if event.kind == "user_disabled" and is_latest:
                by = client_shown(event.client, await self._names(page.events))
                problem.since_ms = event.at_ms
                problem.by = client_prefix(self._gateway.state.identity.cluster_id) + by

    async def _bypass_use(self, user_id: str) -> messages.BypassUse:
        now_ms = max(self._wall_ms(), self._gateway.state.position.stamp_ms)
        policy = policies.policy_in_effect(exemptions.simulate_bypass(self._gateway.state, user_id, now_ms), now_ms)
        sides = await asyncio.to_thread(population.sides_of, policy, policy)
        return await run_in_slices(exemptions.bypass_use(sides, user_id, now_ms))

    async def _with_same_mail(self, user: administration.User) -> list[messages.Hindrance]:
        """Find another account with the same email address. The application or the user may be using the wrong one."""
        await self._refresh()
        state = self._gateway.state
        mail = fold(user.person.mail)
        search = self._index.find(state, build_search(mail, "", ()), "", SAME_MAIL_MAX, self._wall_ms())
        found = (await run_in_slices(search)).user_ids
        others = [each for each in found if each != user.user_id and fold(get_details(state, each).mail) == mail]
        return [messages.Hindrance(kind=messages.HINDRANCE_KIND_SAME_MAIL, detail=each) for each in others[:1]]

    async def _name_in_vain(self, user: administration.User) -> str:
        """Find another form of the user's name that was recently used to sign in, but that no user has."""
        state = self._gateway.state
        mail = fold(user.person.mail)
        local, _, domain = mail.partition("@")
        forms = (mail, local, f"{user.user_id.partition('@')[0]}@{domain}") if mail else ()
        sought = {
            state.pseudonyms.pseudonym_of(name): name
            for name in forms
            if state.read_packed(USERS, name.encode()) is None
        }
        if not sought:
            return ""
        search = Wanted(kinds=tallies.KINDS, reason=Reason.UNKNOWN_USER.name, since_ms=self._wall_ms() - NAME_SOUGHT_MS)
        unknown = (await self._trail.page(search, None, NAMES_SOUGHT, NAME_SOUGHT_S)).events
        return next((sought[each.pseudonym] for each in unknown if each.pseudonym in sought), "")


def _may_be_another(problem: messages.Hindrance) -> bool:
    """Return whether the problem suggests that the user normally signs in with another account."""
    no_device = {messages.HINDRANCE_KIND_NO_FACTOR, messages.HINDRANCE_KIND_NOT_SEEN}
    return problem.kind in no_device or problem.detail == "unused"
