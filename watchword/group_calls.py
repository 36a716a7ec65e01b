"""The client's calls for groups."""

from watchword.calls import Calls, newer_call
from watchword.v1 import groups_pb2 as groups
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
        with newer_call():
            await self._call(lambda stubs: stubs.people.SetMembership, request)

    async def list_groups(self, request: groups.ListGroupsRequest) -> groups.ListGroupsResponse:
        """Return a page of the local groups and of the directory groups that Watchword follows."""
        with newer_call():
            return await self._call(lambda stubs: stubs.console.ListGroups, request)
