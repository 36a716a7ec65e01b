"""The client's calls for groups."""

from collections.abc import Iterable, Mapping

from watchword.calls import Calls
from watchword.parts import PART_BYTES
from watchword.v1 import groups_pb2 as groups
from watchword.v1.people_pb2 import HeldLease
from watchword.verification import text


class GroupCalls(Calls):
    """A part of `watchword.client.Client`. `find_people` lists a group's members."""

    async def set_membership(self, user_id: str, group: str, *, member: bool, request_id: str | None = None) -> None:
        """Add a user to a local group, or remove the user. The user's other groups stay as they are."""
        request = groups.SetMembershipRequest(
            request_id=self._request_id(request_id),
            user_id=text("user_id", user_id),
            group=text("group", group),
            member=member,
        )
        await self._call(lambda stubs: stubs.people.SetMembership, request)

    async def list_groups(self, request: groups.ListGroupsRequest) -> groups.ListGroupsResponse:
        """Return a page of the local groups and of the directory groups that Watchword follows."""
        return await self._call(lambda stubs: stubs.console.ListGroups, request)

    async def check_groups(self, names: Iterable[str], *, in_rules: bool = False) -> list[groups.GroupFinding]:
        """Find the groups that exist nowhere, are gone, or share their name."""
        request = groups.CheckGroupsRequest(groups=[text("groups", each) for each in names], in_rules=in_rules)
        return list((await self._call(lambda stubs: stubs.rules.CheckGroups, request)).findings)

    async def rebind_group(self, group: str, *, request_id: str | None = None) -> None:
        """Ask the connector to bind a directory's group, written SOURCE:NAME, to the group that has this name now."""
        request = groups.RebindGroupRequest(request_id=self._request_id(request_id), group=text("group", group))
        await self._call(lambda stubs: stubs.rules.RebindGroup, request)

    # For directory connectors

    async def bind_groups(self, lease: HeldLease, bound: Iterable[groups.BoundGroup]) -> None:
        """Replace the bindings of these groups."""
        remaining = list(bound)
        while remaining:
            request = groups.BindGroupsRequest(request_id=self._request_id(None), lease=lease.name, epoch=lease.epoch)
            while remaining and (not request.groups or request.ByteSize() + remaining[-1].ByteSize() < PART_BYTES):
                request.groups.append(remaining.pop())
            await self._call(lambda stubs: stubs.rules.BindGroups, request)

    async def put_group_names(self, lease: HeldLease, parts: Mapping[int, str], *, is_complete: bool) -> None:
        """Replace these parts of the list of all groups. groups.proto describes them."""
        remaining = list(parts.items())
        while True:
            request = groups.PutGroupNamesRequest(
                request_id=self._request_id(None), lease=lease.name, epoch=lease.epoch
            )
            while remaining and (not request.parts or request.ByteSize() + len(remaining[-1][1].encode()) < PART_BYTES):
                request.parts.update([remaining.pop()])
            request.is_complete = is_complete and not remaining
            await self._call(lambda stubs: stubs.rules.PutGroupNames, request)
            if not remaining:
                return
