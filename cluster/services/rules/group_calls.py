"""The calls of the Rules service that check, bind and list groups."""

from collections.abc import Iterator
from typing import Any, Final

from grpc import aio
from msgspec.structs import asdict

from cluster.services import limits
from cluster.services.core import fields
from cluster.services.core.state_gateway import StateGateway
from cluster.services.errors import invalid
from cluster.services.rules import directory_group_names, group_checks
from cluster.state.apply import State
from cluster.state.clients.records import CONNECTORS, Connector
from cluster.state.core.sourced_groups import SourcedGroup
from cluster.state.rules import group_uses, known_groups, reviewed_groups
from cluster.state.rules.commands import BindGroups, PutGroupNames, RebindGroup
from cluster.state.rules.group_uses import Use
from cluster.state.rules.known_groups import KnownGroups, foreign_name
from cluster.state.rules.records import GROUP_CHARACTERS_MAX, GROUP_LISTS, GROUPS_MAX, BoundGroup
from watchword.v1 import groups_pb2 as messages
from watchword.v1 import rules_pb2, rules_pb2_grpc

# ruff: noqa: N802 - methods have names and arguments as in the contract

type Context = aio.ServicerContext[Any, Any]
# Of the groups that other directories ask one connector about, so that its report fits into one request.
FOREIGN_GROUPS_MAX: Final = 200
FOREIGN_NAMES_BYTES_MAX: Final = 8_000
FOREIGN_BYTES_MAX: Final = 512 * 1024


class GroupCalls(rules_pb2_grpc.RulesServicer):
    """A mixin of RulesService, which sets the attribute."""

    _gateway: StateGateway

    async def CheckGroups(self, request: messages.CheckGroupsRequest, context: Context) -> messages.CheckGroupsResponse:
        if len(request.groups) > GROUPS_MAX:
            raise invalid("groups", f"must be at most {GROUPS_MAX:,}")
        texts = [fields.shown_text("groups", each, 4 * GROUP_CHARACTERS_MAX).strip() for each in request.groups]
        uses = [each for each in Use if (each is Use.RULES) == request.in_rules]
        found = group_checks.findings(await self._gateway.read_latest_state(context), uses, filter(None, texts))
        return messages.CheckGroupsResponse(
            findings=(
                messages.GroupFinding(
                    group=str(each.group),
                    state=messages.GroupState.ValueType(each.state),
                    text=each.text,
                    spellings=each.spellings,
                )
                for each in found[: limits.PAGE_SIZE_DEFAULT]
            )
        )

    async def RebindGroup(self, request: messages.RebindGroupRequest, context: Context) -> messages.RebindGroupResponse:
        group = SourcedGroup.parse(fields.shown_text("group", request.group, 4 * GROUP_CHARACTERS_MAX))
        if not group.source:
            raise invalid("group", "must have its source, such as directory:Berlin")
        await self._gateway.propose_or_raise(RebindGroup(*group), request.request_id, context)
        return messages.RebindGroupResponse()

    async def BindGroups(self, request: messages.BindGroupsRequest, context: Context) -> messages.BindGroupsResponse:
        groups = tuple(
            BoundGroup(
                each.name,
                fields.shown_text("id", each.id, limits.SOURCE_ID_CHARACTERS_MAX),
                fields.shown_text("entry", each.entry, 4 * GROUP_CHARACTERS_MAX),
                fields.shown_text("new_name", each.new_name, 4 * GROUP_CHARACTERS_MAX),
                each.misses,
                tuple(each.foreign),
            )
            for each in request.groups
        )
        await self._gateway.propose_or_raise(BindGroups(*lease_of(request), groups), request.request_id, context)
        return messages.BindGroupsResponse()

    async def PutGroupNames(
        self, request: messages.PutGroupNamesRequest, context: Context
    ) -> messages.PutGroupNamesResponse:
        for part in request.parts.values():
            fields.shown_text("parts", part.replace("\n", "").replace("\t", ""), limits.MESSAGE_RECEIVED_BYTES_MAX)
        command = PutGroupNames(*lease_of(request), tuple(sorted(request.parts.items())), request.is_complete)
        await self._gateway.propose_or_raise(command, request.request_id, context)
        return messages.PutGroupNamesResponse()


def lease_of(request: Any) -> tuple[str, int]:
    return fields.lease_name(request.lease), fields.check_range("epoch", request.epoch, 1, limits.LEASE_EPOCH_MAX)


def wanted_groups_response(state: State, lease: str, *, with_digests: bool) -> rules_pb2.GetWantedGroupsResponse:
    """What a connector must follow, and how its groups are bound."""
    now_ms = state.position.stamp_ms
    known = known_groups.current_view(state, now_ms)
    groups = reviewed_groups.add_to_groups_in_use(state, now_ms, group_uses.groups_in_use(state, now_ms))
    return rules_pb2.GetWantedGroupsResponse(
        requested_ms=(state.read(CONNECTORS, lease.encode()) or Connector()).requested_ms,
        names=sorted(group_uses.names_wanted_from(known, groups, lease)),
        bound=(messages.BoundGroup(**asdict(each)) for group, each in known.bound.items() if group.source == lease),
        foreign=_foreign(known, lease),
        has_names=state.read_packed(GROUP_LISTS, lease.encode()) is not None,
        name_digests=directory_group_names.digests(state, lease) if with_digests else None,
    )


def _foreign(known: KnownGroups, lease: str) -> Iterator[messages.BoundGroup]:
    """Yield the groups of other directories that have members from outside. `status` reports those that don't fit."""
    count = names = size = 0
    for group, bound_group in known.bound.items():
        name = foreign_name(group)
        if bound_group.foreign and group.source != lease and len(name) <= GROUP_CHARACTERS_MAX:
            message = messages.BoundGroup(name=name, foreign=bound_group.foreign)
            count = count + 1
            names = names + len(name.encode())
            size = size + message.ByteSize()
            if count > FOREIGN_GROUPS_MAX or names > FOREIGN_NAMES_BYTES_MAX or size > FOREIGN_BYTES_MAX:
                return
            yield message
