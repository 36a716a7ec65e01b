"""Repeats a former node's offers in the running cluster, with the calls that an operator would make."""

import asyncio
from collections.abc import Awaitable, Callable, Iterable, Mapping
from contextlib import suppress
from dataclasses import replace
from functools import partial
from typing import Final

from cluster.node.restore.revocations.model import Kind, Revocation
from cluster.node.restore.revocations.offers import Finding
from cluster.node.restore.revocations.repeating import try_revocations
from cluster.state.api_keys.records import API_KEYS
from cluster.state.apply import State
from cluster.state.clients.records import ROLES
from cluster.state.core.context import Reads
from cluster.state.core.parts import content_of
from cluster.state.core.store import TABLES
from cluster.state.members import reads as member_reads
from cluster.state.site.records import SECRETS
from cluster.state.staff.records import STAFF
from cluster.state.tokens.records import TOKENS
from cluster.state.users.records import BLOCKS, NOBODY, USER_DETAILS, USERS
from tools.cluster.history import Found, merge_answers, read_from_node, read_in_parts
from tools.failover.former_history import FormerHistory
from watchword.client import Client
from watchword.errors import WatchwordError
from watchword.internal_client import InternalClient
from watchword.profile import Profile
from watchword.v1.administration_pb2 import Role
from watchword.v1.events_pb2 import AuditEvent, ReadEventsRequest

type Call = Callable[[InternalClient], Awaitable[object]]

ASK_S: Final = 1.0
BLOCK_S_MIN: Final = 60
# The events by which a caller decides the same fact as an offer of each kind. The site's state can't show such a change
# if it has ended where it began, as when an offer of another former node was accepted, and taken back.
_DECIDED_BY: Final[Mapping[str, tuple[Kind, ...]]] = {
    "user_enabled": (Kind.USER_DISABLED,),
    "user_restored": (Kind.USER_DISABLED,),
    "user_unblocked": (Kind.USER_BLOCKED,),
    "phone_released": (Kind.PHONE_LOST,),
    "role_set": (Kind.ROLE_REMOVED, Kind.SCOPE_LIMITED),
    "token_enabled": (Kind.TOKEN_DISABLED,),
    "token_restored": (Kind.TOKEN_DISABLED,),
    "token_assigned": (Kind.TOKEN_UNASSIGNED,),
}
_RENAMED: Final = "user_renamed"  # it comes in pairs: with the former name, and with the new one


async def plan_calls(
    client: InternalClient, profile: Profile, former: FormerHistory, site: State, now_ms: int
) -> dict[Finding, Call]:
    """The call for each offer that overrides no later change of the site."""
    calls = {}
    for finding in former.findings:
        if finding.offer is not None and (call := _plan_call(finding.offer, site, former.fork_ms, now_ms)):
            calls[finding] = call
    if not calls:
        return {}
    # A node that has rejoined also answers with the events of the old side.
    events = await _read_events(client, profile, site, former.fork_ms)
    decided = _list_decided(event for event in events if (event.index, event.at_ms) not in former.entries)
    return {
        finding: call
        for finding, call in calls.items()
        if finding.offer is not None and (finding.offer.kind, finding.offer.subject) not in decided
    }


async def _read_events(client: InternalClient, profile: Profile, site: State, fork_ms: int) -> list[AuditEvent]:
    """The site's events since the fork. A node lacks those from before it joined, so the others are asked too."""

    async def ask(address: str, request: ReadEventsRequest) -> Found:
        with suppress(WatchwordError):
            async with InternalClient(replace(profile, endpoints=(address,)), timeout_s=ASK_S) as other:
                return await read_from_node(other, request)
        return Found()

    async def read(_client: Client, request: ReadEventsRequest) -> Found:
        others = (ask(member.client_address, request) for member in member_reads.members(site).values())
        return merge_answers([await read_from_node(client, request), *await asyncio.gather(*others)], request.limit)

    request = ReadEventsRequest(kinds=[*_DECIDED_BY, _RENAMED], since_ms=fork_ms + 1, whole_history=True)
    return [event async for found in read_in_parts(read, client, request) for event in found.events]


def _list_decided(events: Iterable[AuditEvent]) -> set[tuple[Kind, str]]:
    """The kinds and subjects that these events of the site have decided. Users have their present names."""
    kinds_by_subject: dict[str, set[Kind]] = {}
    former_name = None
    for event in events:
        if event.kind != _RENAMED:
            kinds_by_subject.setdefault(event.token_id or event.user_id, set()).update(_DECIDED_BY[event.kind])
        elif former_name is None:
            former_name = event.user_id
        else:
            kinds_by_subject[event.user_id] = kinds_by_subject.pop(former_name, set())
            former_name = None
    return {(kind, subject) for subject, kinds in kinds_by_subject.items() for kind in kinds}


def _plan_call(offer: Revocation, site: State, fork_ms: int, now_ms: int) -> Call | None:
    """The call that makes an offer's change. None if there is none, or if the site has its own subject of this name."""
    if not offer.has_subject:
        return None
    wanted = try_revocations(site, [offer])
    written = ((TABLES[name], key) for name, key in wanted.writes)
    if all(wanted.read_packed(*place) == site.read_packed(*place) for place in written):
        return None  # as for a deleted user who is disabled already
    return _plan_for_user(offer, site, wanted, now_ms) or _plan_for_credential(offer, site, wanted, fork_ms)


def _plan_for_user(offer: Revocation, site: State, wanted: Reads, now_ms: int) -> Call | None:
    """`wanted` is the site as it would be after the offer."""
    name = offer.subject
    key = name.encode()
    user = site.read(USERS, key)
    match offer.kind:
        case Kind.USER_DISABLED if user:
            return partial(InternalClient.disable_user, user_id=name)
        case Kind.USER_BLOCKED if user and (block := wanted.read(BLOCKS, key)):
            seconds = max(BLOCK_S_MIN, -(-(block.until_ms - now_ms) // 1000))  # rounded up
            return partial(InternalClient.block_user, user_id=name, reason=block.reason, seconds=seconds)
        case Kind.PHONE_LOST if user:
            details = site.read(USER_DETAILS, key) or NOBODY
            barring = wanted.read(USER_DETAILS, key) or NOBODY
            numbers = {number: number for number in details.phones_at(now_ms) if number not in details.phones}
            numbers |= {"phone": details.phone, "backup_phone": details.backup_phone}
            lost = {each for each, number in numbers.items() if number and barring.is_barred(number)}
            keep = (*user.token_ids, *sorted(numbers.keys() - lost))
            return partial(InternalClient.report_lost, user_id=name, keep=keep) if lost else None
        case Kind.ROLE_REMOVED | Kind.SCOPE_LIMITED if user:
            staff = wanted.read(STAFF, key)
            role = Role.Value(f"ROLE_{staff.role.name if staff else 'UNSPECIFIED'}")
            return partial(InternalClient.set_user_role, user_id=name, role=role, scope=staff.scope if staff else ())
    return None


def _plan_for_credential(offer: Revocation, site: State, wanted: Reads, fork_ms: int) -> Call | None:
    name = offer.subject
    key = name.encode()
    token = site.read(TOKENS, key)
    match offer.kind:
        case Kind.TOKEN_DISABLED if token:
            return partial(InternalClient.disable_token, token_id=name)
        case Kind.TOKEN_UNASSIGNED if token and token.serial:
            return partial(InternalClient.unassign_token, serial=token.serial)
        case Kind.CLIENT_REVOKED if client := site.read(ROLES, offer.target.detail.encode()):
            return partial(InternalClient.revoke_client, name=name) if client.created_ms <= fork_ms else None
        case Kind.API_KEY_REVOKED if api_key := site.read(API_KEYS, key):
            return partial(InternalClient.revoke_api_key, name=name) if api_key.created_ms <= fork_ms else None
        case Kind.SECRET_CHANGED if (secret := site.read(SECRETS, key)) and secret.set_ms <= fork_ms:
            value = content_of(wanted, (wanted.read(SECRETS, key) or secret).parts)
            return partial(InternalClient.set_secret, name=name, value=value, replaces=secret.version)
    return None
