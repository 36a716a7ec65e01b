"""The calls of the Site service for the recovery from a break-in."""

import asyncio
from collections.abc import Generator, Mapping
from enum import StrEnum
from time import monotonic
from typing import Final, NamedTuple

from cluster.services import limits
from cluster.services.break_in import lost_methods, remaining
from cluster.services.core import fields
from cluster.services.core.refusals import raise_if_refused
from cluster.services.core.slices import run_in_slices
from cluster.services.errors import invalid
from cluster.services.rules import group_reading
from cluster.services.rules.applications import Application
from cluster.services.site.file_facts import applications_in
from cluster.services.site.site import Context, SiteService
from cluster.services.site.stored_file import site_file
from cluster.state.break_in import replacing, reviews
from cluster.state.break_in.commands import Also, ChangeBreakIn, Outcome, ReplaceExposed, Step
from cluster.state.break_in.records import REVIEWED_AS_A_WHOLE, open_break_in
from cluster.state.core.fates import Kind
from cluster.state.core.results import Result
from cluster.state.core.sourced_groups import SourcedGroup
from cluster.state.rules import known_groups
from cluster.state.rules.known_groups import Membership
from cluster.state.site.records import NEEDS
from cluster.state.tokens.commands import DeleteToken
from watchword.v1 import break_in_pb2 as messages

# ruff: noqa: N802 - methods are named as in the contract


APPLICATIONS_SHOWN: Final = 10
PAGE_S: Final = 1.0  # a page of the plan ends early after this time, since a site may have many applications
_TEXT_BYTES_MAX: Final = 1_024


class _Change(NamedTuple):
    """The command for one owner, and its description."""

    message: messages.ExposedOwner
    command: ReplaceExposed | DeleteToken
    generated: bytes

    def with_result(self, result: Result) -> messages.ExposedOwner:
        raise_if_refused(result)
        is_token = isinstance(self.command, DeleteToken)
        self.message.outcome = Outcome.RETIRED if is_token else ReplaceExposed.ANSWER.value_of(result)
        return self.message


class SiteWithBreakIn(SiteService):
    """A plan tries the very commands that a replacement proposes, so the two can't differ."""

    async def GetBreakIn(self, request: messages.GetBreakInRequest, context: Context) -> messages.GetBreakInResponse:
        state = await self._gateway.read_latest_state(context)
        if (break_in := open_break_in(state)) is None:
            return messages.GetBreakInResponse()
        answer = messages.GetBreakInResponse(
            recorded_ms=break_in.recorded_ms, began_ms=break_in.began_ms, keys_ms=break_in.keys_ms
        )
        if not request.after:
            answer.versions.update({each.value: reviews.version_of(state, each) for each in REVIEWED_AS_A_WHOLE})
            answer.items.extend(await run_in_slices(remaining.list_site_items(state, break_in)))
        if owners := remaining.owners_after(state, request.after):
            answer.items.extend(await run_in_slices(remaining.list_items_of_owners(state, break_in, owners)))
            answer.next_after = owners[-1]
        return answer

    async def ChangeBreakIn(
        self, request: messages.ChangeBreakInRequest, context: Context
    ) -> messages.ChangeBreakInResponse:
        fields.check_range("items", len(request.items), 0, reviews.ENTRIES_MAX)
        command = ChangeBreakIn(
            _word("step", Step, request.step),
            request.began_ms,
            _word("kind", Kind, request.kind) if request.kind else None,
            tuple((_check_text("user_id", each.user_id), _check_text("name", each.name)) for each in request.items),
            _check_text("version", request.version),
        )
        await self._gateway.propose_or_raise(command, request.request_id, context)
        return messages.ChangeBreakInResponse()

    async def ReplaceExposed(
        self, request: messages.ReplaceExposedRequest, context: Context
    ) -> messages.ReplaceExposedResponse:
        request_id = fields.visible_ascii("request_id", request.request_id, limits.BATCH_REQUEST_ID_CHARACTERS_MAX)
        fields.check_range("owners", len(request.owners), 0, reviews.ENTRIES_MAX)
        also = tuple(sorted({_word("also", Also, each) for each in request.also}))
        state = await self._gateway.read_latest_state(context)
        raise_if_refused(self._gateway.dry_run(ReplaceExposed("")))  # it refuses even if there is nothing to replace
        tables = await asyncio.to_thread(applications_in, site_file(state))
        applications = lost_methods.applications_of(state, tables)
        if not request.owners:
            group = await self._group(request.group, request_id, context) if request.group else None
            return await run_in_slices(self._plan(request.after, group, also, applications))
        changes = []
        for place, owner in enumerate(request.owners):
            if change := self._change_for(owner, also, applications):
                changes.append((f"{request_id}.{place}", change))
            await asyncio.sleep(0)
        results = await asyncio.gather(
            *(self._gateway.propose_or_raise(each.command, own_id, context, each.generated) for own_id, each in changes)
        )
        done = (each.with_result(result) for (_, each), result in zip(changes, results, strict=True))
        return messages.ReplaceExposedResponse(owners=done)

    async def _group(self, text: str, request_id: str, context: Context) -> SourcedGroup:
        """The one group that has this name. The directories are asked for it if nothing uses it yet."""
        state = self._gateway.state
        group = SourcedGroup.parse(fields.shown_text("group", text, _TEXT_BYTES_MAX))
        known = known_groups.current_view(state, state.position.stamp_ms)
        if unread := group_reading.select_pending(state, known.groups_followed_for(group)):
            await group_reading.read(self._gateway, unread, request_id, context)
            state = self._gateway.state
            if group_reading.select_pending(state, unread):
                raise invalid("group", "has not been read from the directory yet; try again in a minute")
            known = known_groups.current_view(state, state.position.stamp_ms)
        sources = [each for each in known.candidates(state, group.name) if group.source in ("", each)]
        if not sources:
            raise invalid("group", "is neither a local group with members nor a group in a directory")
        if len(sources) > 1:
            raise invalid("group", f"is ambiguous; put {' or '.join(f'{each}:' for each in sources)} before it")
        return SourcedGroup(sources[0], group.name)

    def _plan(
        self, after: bytes, group: SourcedGroup | None, also: tuple[Also, ...], applications: Mapping[str, Application]
    ) -> Generator[None, None, messages.ReplaceExposedResponse]:
        answer = messages.ReplaceExposedResponse()
        until_s = monotonic() + PAGE_S
        for owner in remaining.owners_after(self._gateway.state, after):
            answer.next_after = owner
            member = self._membership(owner, group)
            if member is not Membership.NO and (change := self._change_for(owner, also, applications)):
                message = change.with_result(self._gateway.dry_run(change.command, change.generated))
                if member is Membership.POSSIBLY:
                    message.outcome = "possible-member"
                answer.owners.append(message)
            if monotonic() > until_s:
                break
            yield
        return answer

    def _membership(self, owner: bytes, group: SourcedGroup | None) -> Membership:
        if group is None:
            return Membership.YES
        if owner[:1] != remaining.USER:
            return Membership.NO
        state = self._gateway.state
        return known_groups.membership(state, group, owner[1:].decode(), state.position.stamp_ms)

    def _change_for(
        self, owner: bytes, also: tuple[Also, ...], applications: Mapping[str, Application]
    ) -> _Change | None:
        """Returns None if the owner has no exposed secret."""
        state = self._gateway.state
        letter = owner[:1]
        break_in = open_break_in(state)
        user_id, items = remaining.list_owner_items(state, break_in, owner) if break_in else ("", [])
        if not (secrets := replacing.select_items(items, tuple(Also))):
            return None
        covered = replacing.select_items(items, also)
        lost = (
            lost_methods.find_unusable_applications(state, applications, user_id, covered)
            if letter == remaining.USER
            else []
        )
        entra = state.read(NEEDS, b"entra")
        message = messages.ExposedOwner(
            owner=owner,
            user_id=user_id,
            covered=[each.kind for each in covered],
            kept=[each.kind for each in secrets if each not in covered],
            applications=[*filter(None, lost)][:APPLICATIONS_SHOWN],
            loses_mailbox=entra is not None and not set(lost).isdisjoint(entra.applications),
            deleted=letter == remaining.DELETED,
        )
        if letter == remaining.STOCK and covered:
            return _Change(message, DeleteToken(covered[0].name), b"")
        command = ReplaceExposed("", also, owner[1:]) if message.deleted else ReplaceExposed(user_id, also)
        return _Change(message, command, b"link" if lost else b"")


def _check_text(field: str, text: str) -> str:
    return fields.check_max_bytes(field, text, _TEXT_BYTES_MAX)


def _word[W: StrEnum](field: str, words: type[W], text: str) -> W:
    try:
        return words(text)
    except ValueError:
        raise invalid(field, f"must be one of {', '.join(words)}") from None
