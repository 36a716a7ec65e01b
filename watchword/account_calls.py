"""The client's calls for lost phones, displayed setup links, and approvals."""

from collections.abc import Iterable

from watchword.calls import Calls
from watchword.v1 import accounts_pb2 as accounts
from watchword.v1.administration_pb2 import User
from watchword.verification import text


def phones_of(user: User) -> list[str]:
    """A user's stored phone numbers, as `confirm_phones` takes them."""
    return [phone for phone in (user.person.phone, user.person.backup_phone) if phone]


class AccountCalls(Calls):
    """A part of `watchword.client.Client`."""

    async def show_link(
        self, user_id: str, *, for_staff: bool = False, request_id: str | None = None
    ) -> accounts.ShowLinkResponse:
        """Create a new portal link, and return its secret instead of emailing it. Staff need `for_staff`."""
        request = accounts.ShowLinkRequest(
            request_id=self._request_id(request_id), user_id=text("user_id", user_id), for_staff=for_staff
        )
        return await self._call(lambda stubs: stubs.administration.ShowLink, request)

    async def report_lost(self, user_id: str, *, keep: Iterable[str] = (), request_id: str | None = None) -> None:
        """Revoke everything that a lost phone gives access to.

        `keep`: token ids, "phone", "backup_phone", and the numbers in the user's `phone_delay`.
        """
        request = accounts.ReportLostRequest(
            request_id=self._request_id(request_id),
            user_id=text("user_id", user_id),
            keep=[text("keep", each) for each in keep],
        )
        await self._call(lambda stubs: stubs.administration.ReportLost, request)

    async def release_phones(self, user_id: str, *, phones: Iterable[str] = (), request_id: str | None = None) -> None:
        """Allow calls and text messages again to the numbers that `report_lost` barred, or only to `phones`."""
        request = accounts.ReleasePhonesRequest(
            request_id=self._request_id(request_id),
            user_id=text("user_id", user_id),
            phones=[text("phones", phone) for phone in phones],
        )
        await self._call(lambda stubs: stubs.administration.ReleasePhones, request)

    async def confirm_phones(self, user_id: str, phones: Iterable[str], *, request_id: str | None = None) -> None:
        """Put a directory's change of the user's numbers into effect. `phones`: the new ones, as they were shown."""
        request = accounts.ConfirmPhonesRequest(
            request_id=self._request_id(request_id),
            user_id=text("user_id", user_id),
            phones=[text("phones", phone) for phone in phones],
        )
        await self._call(lambda stubs: stubs.administration.ConfirmPhones, request)

    async def list_approvals(self, user_id: str = "") -> list[accounts.Approvals]:
        """Return what is waiting for an operator's approval, for one staff member or for all."""
        request = accounts.ListApprovalsRequest(user_id=text("user_id", user_id))
        return list((await self._call(lambda stubs: stubs.administration.ListApprovals, request)).users)

    async def approve_devices(self, user_id: str, token_ids: Iterable[str], *, request_id: str | None = None) -> None:
        """Approve these devices of the user for signing in to the console."""
        request = accounts.ApproveDevicesRequest(
            request_id=self._request_id(request_id),
            user_id=text("user_id", user_id),
            token_ids=[text("token_ids", each) for each in token_ids],
        )
        await self._call(lambda stubs: stubs.administration.ApproveDevices, request)

    async def decide_change(
        self, user_id: str, change: accounts.WaitingChange, *, approve: bool, request_id: str | None = None
    ) -> None:
        """Apply or discard a directory's change of a staff member, as `list_approvals` returned it."""
        request = accounts.DecideChangeRequest(
            request_id=self._request_id(request_id), user_id=text("user_id", user_id), change=change, approve=approve
        )
        await self._call(lambda stubs: stubs.administration.DecideChange, request)
