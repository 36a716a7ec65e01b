"""The client's calls for access rules."""

import time
from collections.abc import AsyncIterator, Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from functools import cache
from hashlib import sha256
from typing import Final

from watchword import errors
from watchword.access import AccessContext, Requirement
from watchword.calls import Calls
from watchword.challenge import method_names
from watchword.names import is_visible
from watchword.parts import CONTENT_BYTES_MAX, PART_BYTES
from watchword.v1 import authentication_pb2 as authentication
from watchword.v1 import challenges_pb2 as challenges
from watchword.v1 import rules_pb2 as rules
from watchword.v1.site_pb2 import PermittedGroups
from watchword.verification import describe_client, name_of, text

MEMBERSHIPS_MAX: Final = 200  # in one request
OTHER_NAMES_MAX: Final = 200
NAME_BYTES_MAX: Final = 256
CHECK_S: Final = 20.0  # a dry run examines every user


@dataclass(frozen=True, slots=True)
class ProposedSite:
    """The arguments of `activate_site`."""

    file: bytes
    needs: bytes
    replaces: int
    restore_kept: bool = False
    reverts: int = 0


@dataclass(frozen=True, slots=True)
class ProposedChange:
    """What a review compares with the present state: a rule file, a site file, or both.

    `permitted_groups` are those that change, by application. `site` takes their place.
    """

    rules: bytes | None = None
    site: ProposedSite | None = None
    permitted_groups: Mapping[str, Iterable[str]] = field(default_factory=dict)
    at_once: bool = False
    application_tables: bytes = b""  # as in ReplaceRulesRequest


class RuleCalls(Calls):
    """A part of `watchword.client.Client`.

    access = AccessContext("wiki", user_address, password_checked=True)
    required = await client.assess("alice", access=access)  # after the first factor
    if required.kind == "SECOND_FACTOR":
        accepted = (await client.verify("alice", passcode, access=access)).accepted
    """

    async def assess(
        self,
        user_id: str,
        *,
        access: AccessContext = AccessContext(),  # noqa: B008 - it is immutable
        application: str = "",
        address: str = "",
        other_names: Iterable[str] = (),
        directory_id: str = "",
        needs_factor: bool = False,
        can_forward: bool = False,
        in_directory: bool = False,
        forward_unknown: bool = False,
        without_passkeys: bool = False,
        only_by_rule: bool = False,
        after_failure: bool = False,
        request_id: str | None = None,
    ) -> Requirement:
        """Ask what the user must do to sign in. challenges.proto describes the arguments, in AssessRequest.

        A node that is too old for this call has no rules, so the result is then to give any second factor.
        """
        request = challenges.AssessRequest(
            request_id=self._request_id(request_id),
            user_id=text("user_id", user_id),
            other_names=[each for each in other_names if _may_be_user(each)][:OTHER_NAMES_MAX],
            directory_id=text("directory_id", directory_id),
            needs_factor=needs_factor,
            can_forward=can_forward,
            in_directory=in_directory,
            forward_unknown=forward_unknown,
            without_passkeys=without_passkeys,
            only_by_rule=only_by_rule,
            after_failure=after_failure,
        )
        describe_client(request.client, application or access.key, address or access.user_address, access)
        return requirement_of(await self._call(lambda stubs: stubs.challenges.Assess, request))

    async def get_rules(self, *, only_warnings: bool = False) -> rules.GetRulesResponse:
        """The latest rule file, its revision, its directory groups, and warnings. `only_warnings` needs no quorum."""
        request = rules.GetRulesRequest(only_warnings=only_warnings)
        return await self._call(lambda stubs: stubs.rules.GetRules, request)

    async def replace_rules(
        self,
        file: bytes,
        replaces: int = 0,
        *,
        dry_run: bool = False,
        at_once: bool = False,
        permitted_groups: Mapping[str, Iterable[str]] | None = None,
    ) -> rules.ReplaceRulesResponse:
        """Replace all rules with those of a file. `replaces` is the revision that `get_rules` returned.

        A dry run also takes the `permitted_groups` that change at the same time, by application.

        Raises:
            InvalidArgument: the file is wrong. The message names the rule and the cause.
            FailedPrecondition: with reason RULES_CHANGED, RULES_SHUT_OUT or PASSKEY_NEEDED.
        """
        request = rules.ReplaceRulesRequest(
            replaces=replaces,
            dry_run=dry_run,
            at_once=at_once,
            permitted_groups=_to_permitted_groups(permitted_groups or {}),
        )
        await self._attach_rules(request, file)
        return await self._replace_rules(request)

    async def review_change(self, change: ProposedChange, *, reading_s: float = 0) -> rules.ReplaceRulesResponse:
        """The dry run of a change: who gains and who loses, and the warnings. It has the errors of the real change.

        With `reading_s`, new directory groups are read first, for about this long at most.
        """
        request = await self._request_for(change)
        deadline = time.monotonic() + reading_s
        request.read_groups = reading_s > 0
        while (checked := await self._replace_rules(request)).HasField("still_reading"):
            request.read_groups = checked.still_reading and time.monotonic() < deadline
        return checked

    async def list_affected(self, change: ProposedChange) -> AsyncIterator[rules.AccessReview]:
        """Yield the review with all its users, page by page. `watchword.affected_users` reads the pages."""
        request = await self._request_for(change)
        request.list_after = ""
        while True:
            page = (await self._replace_rules(request)).review
            yield page
            if not page.next_after:
                return
            request.list_after = page.next_after

    async def _request_for(self, change: ProposedChange) -> rules.ReplaceRulesRequest:
        request = rules.ReplaceRulesRequest(
            dry_run=True,
            at_once=change.at_once,
            keeps_rules=change.rules is None,
            application_tables=change.application_tables,
            permitted_groups=_to_permitted_groups(change.permitted_groups),
        )
        await self._attach_rules(request, change.rules or b"")
        if (site := change.site) is not None:
            request.site.replaces = site.replaces
            request.site.restore_kept = site.restore_kept
            request.site.reverts = site.reverts
            for digests, content in ((request.site.file, site.file), (request.site.needs, site.needs)):
                if content and request.ByteSize() + len(content) <= PART_BYTES:  # so it stores nothing
                    request.site_parts.append(content)
                    digests.append(sha256(content).digest())
                else:
                    digests.extend(await self._put_parts(content))
        return request

    async def _attach_rules(self, request: rules.ReplaceRulesRequest, file: bytes) -> None:
        if len(file) > CONTENT_BYTES_MAX:
            raise errors.InvalidArgument(f"the rule file has {len(file):,} bytes, and the limit is 1 MiB", field="file")
        uploaded_bytes = max(len(file) - 1, 0) // PART_BYTES * PART_BYTES  # the last part goes in the request itself
        request.parts.extend(await self._put_parts(file[:uploaded_bytes]))
        request.file = file[uploaded_bytes:]

    async def _put_parts(self, content: bytes) -> list[bytes]:
        parts = [content[start : start + PART_BYTES] for start in range(0, len(content), PART_BYTES)]
        for part in parts:
            upload = rules.PutRulesPartRequest(request_id=self._request_id(None), data=part)
            await self._call(lambda stubs: stubs.rules.PutRulesPart, upload)
        return [sha256(part).digest() for part in parts]

    async def _replace_rules(self, request: rules.ReplaceRulesRequest) -> rules.ReplaceRulesResponse:
        request.request_id = self._request_id(None)
        return await self._call(lambda stubs: stubs.rules.ReplaceRules, request, attempt_s_max=CHECK_S)

    async def review_permitted_groups(self, groups: Mapping[str, Iterable[str]]) -> rules.ReplaceRulesResponse:
        """The dry run of new permitted groups, by application, under the rules that are in effect."""
        return await self.review_change(ProposedChange(permitted_groups=groups))

    async def explain_rules(self, user_id: str, application: str, address: str = "") -> rules.ExplainRulesResponse:
        """Which rule decides this user's sign-in after a correct password, and why each other rule does not."""
        request = rules.ExplainRulesRequest(
            user_id=text("user_id", user_id),
            application=text("application", application),
            address=text("address", address),
        )
        return await self._call(lambda stubs: stubs.rules.ExplainRules, request)

    async def list_forwarded(self) -> list[rules.ForwardedUser]:
        """All users whose sign-ins were forwarded to another RADIUS server, and who still have no factor."""
        users = list[rules.ForwardedUser]()
        request = rules.ListForwardedRequest()
        while True:
            page = await self._call(lambda stubs: stubs.rules.ListForwarded, request)
            users += page.users
            if not page.next_after:
                return users
            request.after = page.next_after

    # For directory connectors

    async def get_wanted_groups(self, lease: str, *, with_digests: bool = False) -> rules.GetWantedGroupsResponse:
        """The groups in use, their bindings, and the last report under this lease."""
        request = rules.GetWantedGroupsRequest(lease=text("lease", lease), with_digests=with_digests)
        return await self._call(lambda stubs: stubs.rules.GetWantedGroups, request)

    async def get_membership_digests(self, lease: str) -> list[bytes]:
        """The digest of each part of `list_memberships`."""
        request = rules.ListMembershipsRequest(lease=text("lease", lease), only_digests=True)
        return [*(await self._call(lambda stubs: stubs.rules.ListMemberships, request)).digests]

    async def list_memberships(
        self, lease: str, *, part: int | None = None, user_ids: Iterable[str] = ()
    ) -> dict[str, frozenset[str]]:
        """The groups of each account, as they were stored under this lease.

        With `part` or `user_ids`, only of those accounts.
        """
        groups_by_user = dict[str, frozenset[str]]()
        shared = cache(frozenset[str])
        names = [text("user_ids", each) for each in user_ids]
        request = rules.ListMembershipsRequest(lease=text("lease", lease), part=part, user_ids=names)
        while True:
            page = await self._call(lambda stubs: stubs.rules.ListMemberships, request)
            groups_by_user |= {each.user_id: shared(tuple(each.groups)) for each in page.accounts}
            if not page.next_after:
                return groups_by_user
            request.after = page.next_after

    async def put_memberships(self, lease: str, epoch: int, accounts: Mapping[str, Iterable[str]]) -> None:
        """Replace the groups of these accounts. An account without groups is removed."""
        remaining = [rules.Membership(user_id=name, groups=sorted(groups)) for name, groups in sorted(accounts.items())]
        while remaining:
            request = rules.PutMembershipsRequest(request_id=self._request_id(None), lease=lease, epoch=epoch)
            size = 0
            while (
                remaining
                and len(request.accounts) < MEMBERSHIPS_MAX
                and (not size or size + remaining[-1].ByteSize() < PART_BYTES)
            ):
                size += remaining[-1].ByteSize()
                request.accounts.append(remaining.pop())
            await self._call(lambda stubs: stubs.rules.PutMemberships, request)

    async def report_groups(self, lease: str, epoch: int, groups: Sequence[rules.RuleGroup]) -> None:
        """Report the groups whose members are stored."""
        request = rules.ReportGroupsRequest(request_id=self._request_id(None), lease=lease, epoch=epoch, groups=groups)
        await self._call(lambda stubs: stubs.rules.ReportGroups, request)


def has_gains(checked: rules.ReplaceRulesResponse) -> bool:
    """Whether anybody gains anything through a change. That can't be ruled out if nothing was compared."""
    return (
        not checked.HasField("review")
        or checked.review.has_gains
        or any(change.gain for change in checked.review.changes)
    )


def _to_permitted_groups(groups: Mapping[str, Iterable[str]]) -> dict[str, PermittedGroups]:
    return {
        name: PermittedGroups(names=[text("groups", group) for group in group_names])
        for name, group_names in groups.items()
    }


def _may_be_user(name: str) -> bool:
    """Whether a user can have this name. A directory may list other names, which must not make the request fail."""
    return is_visible(name) and len(name.encode(errors="replace")) <= NAME_BYTES_MAX


def requirement_of(message: challenges.Requirement) -> Requirement:
    """Convert a message into a Requirement. An unknown kind becomes a denial."""
    return Requirement(
        kind=name_of(challenges.RequirementKind, message.kind, "REQUIREMENT_KIND_") or "DENY",
        methods=frozenset(filter(None, (name_of(authentication.Proof, each, "PROOF_") for each in message.methods))),
        remember_ms=message.remember_ms,
        locked_until_ms=message.locked_until_ms,
        rule=message.rule,
        revision=message.revision,
        token_id=message.token_id,
        group=message.group,
        further_groups=message.further_groups,
        last_method=name_of(authentication.Proof, message.last_method, "PROOF_"),
        user_id=message.user_id,
        ambiguous=message.ambiguous,
        disputed=message.disputed,
        never_enrolled=message.never_enrolled,
        disabled=message.disabled,
        blocked=message.blocked,
        others=method_names(message.others.methods) if message.HasField("others") else None,
    )
