"""The Rules service: operators read, replace and explain the access rules, and connectors store directory groups."""

import asyncio
from collections.abc import Awaitable, Callable, Collection, Iterable
from hashlib import sha256
from itertools import islice
from typing import Any, Final

from grpc import aio

from cluster.services import limits
from cluster.services.core import fields
from cluster.services.core.refusals import raise_if_refused
from cluster.services.core.state_gateway import StateGateway
from cluster.services.errors import CallError, ErrorKind, invalid
from cluster.services.rules import (
    group_calls,
    group_checks,
    restrictions,
    review,
    rule_file,
    time_zones,
    traits,
)
from cluster.services.rules.applications import Options, application_of, predict
from cluster.services.rules.assessing import requirement_message, with_long_lock
from cluster.services.rules.current_file import with_names
from cluster.services.rules.membership_parts import MembershipParts
from cluster.services.rules.reviewing import Reviews
from cluster.services.sign_in.hashing import HashPool
from cluster.services.site.file_facts import applications_with_portal
from cluster.services.site.stored_file import check_read_by_all, site_file
from cluster.state.apply import State
from cluster.state.core.names import fold_name
from cluster.state.core.parts import content_of
from cluster.state.core.records import AccessContext
from cluster.state.core.results import Refused
from cluster.state.core.rule_index import RuleIndex
from cluster.state.core.sourced_groups import SourcedGroup
from cluster.state.rules import enforcement, group_uses, known_groups, memberships, permitted, requirements, revisions
from cluster.state.rules.commands import PutMemberships, PutRulesPart, ReplaceRules, ReportGroups
from cluster.state.rules.deciding import packed_address
from cluster.state.rules.group_lists import LIST_PARTS
from cluster.state.rules.records import (
    DIRECTORY_REPORTS,
    FORWARDED,
    MEMBERSHIPS,
    OWN_APPLICATIONS,
    Action,
    CombinedRule,
    Exclusion,
    GroupReport,
)
from cluster.state.rules.unknown_applications import UnknownApplication
from cluster.state.sign_in.attempts import refused_methods
from cluster.state.site.contents import split
from cluster.state.site.records import CONTENT_BYTES_MAX, PART_BYTES_MAX, Parts
from cluster.state.users import blocks, named_users, resolver
from cluster.state.users.fields import FOREIGN
from cluster.state.users.records import NOBODY, USER_DETAILS, USERS
from watchword.v1 import rules_pb2 as messages

# ruff: noqa: ARG002, N802 - methods have names and arguments as in the contract

type Context = aio.ServicerContext[Any, Any]
PAGE: Final = 200  # records that one call examines
PAGE_BYTES: Final = 256 * 1024
_REVISION_MAX: Final = 1 << 53


class RulesService(group_calls.GroupCalls):
    """Implements Rules. Files are parsed in a thread of `pool`, because a large one takes a second."""

    def __init__(
        self,
        gateway: StateGateway,
        pool: HashPool,
        wall_ms: Callable[[], int],
        samples: Callable[[set[bytes]], Awaitable[traits.Samples]],
    ) -> None:
        self._reviews = Reviews(gateway, pool, samples)
        self._gateway = gateway
        self._parts = MembershipParts()
        self._pool = pool
        self._wall_ms = wall_ms

    async def GetRules(self, request: messages.GetRulesRequest, context: Context) -> messages.GetRulesResponse:
        if request.only_warnings:
            problems = review.problems(self._gateway.state, self._wall_ms())
            return messages.GetRulesResponse(warnings=islice(problems, review.WARNINGS_MAX))
        state = await self._gateway.read_latest_state(context)
        latest = revisions.latest(state)
        now_ms = state.position.stamp_ms
        reports = revisions.directories(state, now_ms)
        answer = messages.GetRulesResponse(
            revision=latest.revision,
            file=content_of(state, latest.file),
            at_ms=latest.at_ms,
            by=latest.by,
            active_revision=state.access_rules.revision,
            groups=[
                _group(e, lease) for lease, report in reports.items() for e in report.groups if e.name[0] != FOREIGN
            ],
            warnings=islice(review.problems(state, now_ms), review.WARNINGS_MAX),
        )
        rules = state.access_rules.rules
        if names := named_users.current_names(state, latest.revision):
            answer.file = await self._pool.run(lambda: with_names(answer.file, names), 1)
        if any(each.schedule for each in rules):
            answer.warnings.extend(await self._pool.run(lambda: time_zones.warn_of_changed_zones(rules), 1))
        return answer

    async def PutRulesPart(
        self, request: messages.PutRulesPartRequest, context: Context
    ) -> messages.PutRulesPartResponse:
        if not 0 < len(request.data) <= PART_BYTES_MAX:
            raise invalid("data", f"must be 1 to {PART_BYTES_MAX:,} bytes")
        await self._gateway.propose_or_raise(PutRulesPart(request.data), request.request_id, context)
        return messages.PutRulesPartResponse()

    async def ReplaceRules(
        self, request: messages.ReplaceRulesRequest, context: Context
    ) -> messages.ReplaceRulesResponse:
        request_id = fields.visible_ascii("request_id", request.request_id, limits.BATCH_REQUEST_ID_CHARACTERS_MAX)
        replaces = fields.check_range("replaces", request.replaces, 0, _REVISION_MAX)
        state = await self._gateway.read_latest_state(context)
        is_partial = request.keeps_rules or request.HasField("site")
        if not request.dry_run and (request.permitted_groups or is_partial):
            raise invalid("dry_run", "must be set with permitted_groups, keeps_rules and site")
        if request.keeps_rules:
            return await self._reviews.answer(request, None, messages.ReplaceRulesResponse(), context)
        file = _content(state, tuple(request.parts)) + request.file
        if len(file) > CONTENT_BYTES_MAX:
            raise invalid("file", "must be at most 1 MiB")
        index = await self._pool.run(lambda: RuleIndex(rule_file.rules_in(file)), 1)
        await check_read_by_all(state, file)
        packed = revisions.pack_rules(index.rules)
        if len(packed) > CONTENT_BYTES_MAX:
            raise invalid("file", "must have fewer entries")
        state = self._gateway.state
        group_checks.check_groups(state, group_uses.Use.RULES, index.groups.named)
        awaited = [] if request.at_once else revisions.awaited_groups(state, index, state.position.stamp_ms)
        answer = messages.ReplaceRulesResponse(rules=len(index.rules), awaited_groups=awaited)
        if request.dry_run:
            if not awaited and revisions.shuts_out_operators(state, index, state.position.stamp_ms):
                raise CallError(ErrorKind.RULES_SHUT_OUT)
            return await self._reviews.answer(request, index, answer, context)
        await restrictions.check_new_entries(state, index)
        stored = (
            await self._store_parts(file, f"{request_id}/f", context),
            await self._store_parts(packed, f"{request_id}/r", context),
        )
        result = await self._gateway.propose_or_raise(
            ReplaceRules(replaces, *stored, request.at_once), request_id, context
        )
        answer.revision = ReplaceRules.ANSWER.value_of(result)
        return answer

    async def _store_parts(self, content: bytes, request_id: str, context: Context) -> Parts:
        parts = split(content)
        for number, part in enumerate(parts):
            await self._gateway.propose_or_raise(PutRulesPart(part), f"{request_id}{number}", context)
        return tuple(sha256(part).digest() for part in parts)

    async def ExplainRules(
        self, request: messages.ExplainRulesRequest, context: Context
    ) -> messages.ExplainRulesResponse:
        user_id = fields.user_id(request.user_id)
        application = fold_name(fields.shown_text("application", request.application, limits.APPLICATION_BYTES_MAX))
        if request.address and not packed_address(
            fields.check_max_bytes("address", request.address, limits.ADDRESS_BYTES_MAX)
        ):
            raise invalid("address", "must be an IP address, or empty if it is unknown")
        tables = await asyncio.to_thread(
            applications_with_portal, site_file(await self._gateway.read_latest_state(context))
        )
        place = AccessContext(application, request.address, True)
        return explain_sign_in(self._gateway.state, user_id, place, tables.get(application, {}))

    async def ListForwarded(
        self, request: messages.ListForwardedRequest, context: Context
    ) -> messages.ListForwardedResponse:
        state = await self._gateway.read_latest_state(context)
        keys = list(islice(state.keys_from(FORWARDED, _first_key_after(request.after)), PAGE))
        return messages.ListForwardedResponse(
            users=[
                messages.ForwardedUser(
                    user_id=key.decode(),
                    at_ms=last.at_ms,
                    application=last.application,
                    exists=state.read_packed(USERS, key) is not None,
                )
                for key in keys
                if (last := state.read(FORWARDED, key)) and requirements.is_unenrolled(state, key, self._wall_ms())
            ],
            next_after=keys[-1].decode() if len(keys) == PAGE else "",
        )

    async def GetWantedGroups(
        self, request: messages.GetWantedGroupsRequest, context: Context
    ) -> messages.GetWantedGroupsResponse:
        """Connectors ask every few seconds, so this needs no log entry."""
        state = self._gateway.state
        lease = fields.lease_name(request.lease)
        report = state.read(DIRECTORY_REPORTS, lease.encode())
        answer = group_calls.wanted_groups_response(state, lease, with_digests=request.with_digests)
        answer.reported.extend(_group(each, lease) for each in (report.groups if report else ()))
        return answer

    async def ListMemberships(
        self, request: messages.ListMembershipsRequest, context: Context
    ) -> messages.ListMembershipsResponse:
        lease = fields.lease_name(request.lease)
        state = await self._gateway.read_latest_state(context)
        answer = messages.ListMembershipsResponse()
        size = 0
        if request.only_digests:
            return messages.ListMembershipsResponse(digests=await self._parts.digests(state, lease))
        first = _first_key_after(request.after)
        keys: Iterable[bytes] = state.keys_from(MEMBERSHIPS, first)
        if request.user_ids:
            keys = sorted(each for each in _check_user_ids(request.user_ids) if each >= first)
        elif request.HasField("part"):
            keys = await self._parts.keys_from(
                state, fields.check_range("part", request.part, 0, LIST_PARTS - 1), first
            )
        for number, key in enumerate(keys, 1):
            stored = state.read(MEMBERSHIPS, key)
            if groups := dict(stored or ()).get(lease):
                size += answer.accounts.add(user_id=key.decode(), groups=groups).ByteSize()
            if number == 5 * PAGE or size > PAGE_BYTES:
                answer.next_after = key.decode()
                break
        return answer

    async def PutMemberships(
        self, request: messages.PutMembershipsRequest, context: Context
    ) -> messages.PutMembershipsResponse:
        accounts = tuple((fields.user_id(each.user_id), tuple(each.groups)) for each in request.accounts)
        await self._gateway.propose_or_raise(
            PutMemberships(*group_calls.lease_of(request), accounts), request.request_id, context
        )
        return messages.PutMembershipsResponse()

    async def ReportGroups(
        self, request: messages.ReportGroupsRequest, context: Context
    ) -> messages.ReportGroupsResponse:
        groups = tuple(
            GroupReport(
                each.name, each.known, each.exists, each.members, fields.shown_text("problem", each.problem, 200)
            )
            for each in request.groups
        )
        await self._gateway.propose_or_raise(
            ReportGroups(*group_calls.lease_of(request), groups), request.request_id, context
        )
        return messages.ReportGroupsResponse()


def explain_sign_in(
    state: State, user_id: str, place: AccessContext, options: Options
) -> messages.ExplainRulesResponse:
    """Explain a sign-in with the functions that decide it."""
    index = state.access_rules
    now_ms = state.position.stamp_ms
    key = user_id.encode()
    verdict = enforcement.verdict_at(state, index, place, user_id, now_ms)
    application = application_of(state, place.key, options)
    is_own = place.key in OWN_APPLICATIONS
    required = with_long_lock(state, predict(state, application, verdict.rule, user_id, now_ms), key, now_ms)
    if refused := refused_methods(state, key, now_ms):
        required = required._replace(methods=required.methods - refused)
    action = verdict.rule.action if verdict.rule else Action.REQUIRE
    user = state.read(USERS, key)
    is_excluded = isinstance(verdict.rule, Exclusion)
    unknown = {
        "groups": enforcement.facts_of(state, index, user_id, now_ms).unknown_groups,
        "networks": 0 if place.user_address else index.with_networks,
    }
    continuing = verdict.applied & index.continuing
    overridden = verdict.applied & index.skipping & -(continuing & -continuing)  # those after the first that continues
    answer = messages.ExplainRulesResponse(
        revision=index.revision,
        rule=verdict.rule.name if verdict.rule and not is_excluded else "",
        permitted_groups=permitted.permission_of(state, place.key).active,
        not_permitted=is_excluded,
        unknown_application=isinstance(verdict.rule, UnknownApplication),
        membership_unknown=verdict.rule is permitted.POSSIBLE_MEMBER,
        action=messages.RuleAction.ValueType(
            Action.REQUIRE if action is Action.SKIP and (is_own or application.asks.needs_factor) else action
        ),
        requirement=requirement_message(state, required, verdict, user_id),
        matches=[
            messages.RuleMatch(
                rule=rule.name,
                missed=verdict.missed_conditions(number),
                report_only=rule.report_only,
                unknown=[name for name, bits in unknown.items() if bits >> number & 1],
                applies=bool(verdict.applied >> number & 1),
                schedule=rule_file.schedule_text(rule.schedule) if rule.schedule else "",
                continues=rule.continues,
                overridden=bool(overridden >> number & 1),
            )
            for number, rule in enumerate(index.rules)
        ],
        groups=_groups_of(state, key),
        user_exists=user is not None,
        user_ambiguous=resolver.resolve(state, user_id).match is resolver.Match.AMBIGUOUS,
        user_barred=user is not None and (not user.enabled or blocks.is_blocked(state, key, now_ms)),
    )
    if isinstance(combined := verdict.rule, CombinedRule):
        answer.no_common_method = combined.action is Action.DENY
        if required.methods and any(each.remember_ms for each in index.rules_of(verdict.applied)):
            answer.remember_rule = combined.remember_from
        if requirements.is_unenrolled(state, key, now_ms):
            answer.unenrolled_rule = combined.unenrolled_from
    return answer


def _groups_of(state: State, key: bytes) -> list[str]:
    """The names of the groups in which the user is for certain."""
    known = known_groups.current_view(state, state.position.stamp_ms)
    account = known_groups.account_of(state, key)
    listed = memberships.with_sources(state, key, state.read(USER_DETAILS, key) or NOBODY)
    groups = (SourcedGroup(source, fold_name(name)) for source, name in listed)
    return sorted({each.name for each in groups if known.membership(each, account) is known_groups.Membership.YES})


def _content(state: State, parts: Parts) -> bytes:
    try:
        return content_of(state, parts)
    except Refused as refused:
        raise_if_refused(refused.result)
        raise


def _group(group: GroupReport, lease: str) -> messages.RuleGroup:
    return messages.RuleGroup(
        name=group.name,
        known=group.is_known,
        exists=group.exists,
        members=group.members,
        problem=group.problem,
        directory=lease,
    )


def _check_user_ids(names: Collection[str]) -> set[bytes]:
    if len(names) > limits.USERS_ASKED_MAX:
        raise invalid("user_ids", f"must have at most {limits.USERS_ASKED_MAX} values")
    return {fields.check_max_bytes("user_ids", each, limits.USER_ID_BYTES_MAX).encode() for each in names}


def _first_key_after(name: str) -> bytes:
    """The first possible key after this name."""
    return fields.check_max_bytes("after", name, limits.USER_ID_BYTES_MAX).encode() + b"\0" if name else b""
