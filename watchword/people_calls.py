"""The client's calls for personal data, email to users, and the stored state of connectors."""

from collections.abc import Sequence
from typing import Literal, NamedTuple

from watchword.calls import Calls
from watchword.errors import WatchwordError
from watchword.grpc_errors import failed_of
from watchword.v1 import disconnects_pb2 as disconnects
from watchword.v1 import people_pb2 as people
from watchword.verification import text

CHANGES_MAX = 100  # in one call

# What a change would do to its user.
Effect = Literal["added", "changed", "unchanged", "accepted"]


class _PlannedTuple(NamedTuple):
    """Programs unpack these four values, so further ones must be attributes of `PlannedChange`."""

    error: WatchwordError | None
    effect: Effect
    changed_fields: Sequence[str] = ()
    disconnects: bool = False


class PlannedChange(_PlannedTuple):
    """What a change would do, or why it would be refused.

    `changed_fields`: the fields of an existing user that would get another value.
    `disconnects`: the user would be disconnected at an application.
    `old_values`: the values that would be replaced.
    `phone_stays_delayed`: the change repeats a directory's phone number that is not in effect yet.
    `stays_disabled`: an import asks for an enabled user, whom others have disabled or deleted.
    `withheld_fields`: the fields in which an import leaves out something that others have ended.
    `remaining_groups`: what it writes to those of them that list groups.
    `pin_ended`: the user's PIN was taken away, so none can be imported.
    """

    old_values: people.Person | None = None
    phone_stays_delayed: bool = False
    stays_disabled: bool = False
    withheld_fields: Sequence[str] = ()
    remaining_groups: people.Person | None = None
    pin_ended: bool = False


class PeopleCalls(Calls):
    """A part of `watchword.client.Client`.

    `lease` is the lease under which the calling connector works. Calls fail with `FailedPrecondition` and the reason
    LEASE_LOST as soon as another program has acquired it.
    """

    async def put_people(
        self,
        changes: Sequence[people.PersonChange],
        *,
        lease: people.HeldLease | None = None,
        request_id: str | None = None,
        approves_disconnects: bool = False,
        is_import: bool = False,
        holds_disconnects: bool = False,
        revive: bool = False,
    ) -> Sequence[WatchwordError | None]:
        """Add and change up to CHANGES_MAX users, independently of each other.

        Returns one element for each change, in the same order: None if it was made, or else the error.
        With `approves_disconnects`, an operator's changes are not held to the setting `disconnects_max`.
        With that or `is_import`, new phone numbers are announced only to users who have `notify`. An import
        enables only users whom an import has disabled, adds deleted users as disabled, and leaves out the groups and
        other values that others have taken from a user, unless `revive` is set.
        With `holds_disconnects`, the users whom a connector disables stay connected until `settle_disconnects`.
        """
        request = people.PutPeopleRequest(request_id=self._request_id(request_id), changes=changes, lease=lease)
        request.approves_disconnects = approves_disconnects
        request.is_import = is_import
        request.holds_disconnects = holds_disconnects
        request.revive = revive
        return _refusals_in(await self._call(lambda stubs: stubs.people.PutPeople, request))

    async def check_people(
        self, changes: Sequence[people.PersonChange], *, lease: people.HeldLease | None = None
    ) -> Sequence[WatchwordError | None]:
        """The result that `put_people` would have now. Changes nothing."""
        return [error for error, _ in await self.preview_people(changes, lease=lease)]

    async def preview_people(
        self, changes: Sequence[people.PersonChange], *, lease: people.HeldLease | None = None
    ) -> Sequence[tuple[WatchwordError | None, Effect]]:
        """Return the error and the effect that each change would have. Changes nothing."""
        return [(each.error, each.effect) for each in await self.plan_people(changes, lease=lease)]

    async def plan_people(
        self,
        changes: Sequence[people.PersonChange],
        *,
        lease: people.HeldLease | None = None,
        is_import: bool = False,
        revive: bool = False,
    ) -> Sequence[PlannedChange]:
        """Return the error, the effect and the changed fields that each change would have. Changes nothing."""
        request = people.PutPeopleRequest(changes=changes, lease=lease, is_import=is_import, revive=revive)
        response = await self._call(lambda stubs: stubs.people.CheckPeople, request)
        return [
            _planned_change_of(result, error)
            for error, result in zip(_refusals_in(response), response.results, strict=True)
        ]

    async def take_mail(
        self, lease: people.HeldLease, most: int, *, only_urgent: bool = False, request_id: str | None = None
    ) -> people.TakeMailResponse:
        """Take up to `most` (1 to 50) emails that are due, oldest first. Call `finish_mail` for each of them."""
        request = people.TakeMailRequest(
            request_id=self._request_id(request_id), lease=lease, most=most, only_urgent=only_urgent
        )
        return await self._call(lambda stubs: stubs.people.TakeMail, request)

    async def finish_mail(
        self,
        lease: people.HeldLease,
        mail_id: str,
        outcome: people.FinishMailRequest.Outcome.ValueType,
        *,
        retry_after_s: float = 0,
        error: str = "",
        request_id: str | None = None,
    ) -> None:
        """Report the outcome of an email.

        Raises:
            NotFound: the email was not taken in this epoch of the lease, or is finished already.
        """
        request = people.FinishMailRequest(
            request_id=self._request_id(request_id),
            lease=lease,
            mail_id=text("mail_id", mail_id),
            outcome=outcome,
            retry_after_ms=round(retry_after_s * 1000),
            error=text("error", error),
        )
        await self._call(lambda stubs: stubs.people.FinishMail, request)

    async def list_mail(
        self, *, failed: bool = False, page_size: int = 0, page_token: str = ""
    ) -> people.ListMailResponse:
        """Return one page of the queued emails, or with `failed` of the failed ones, and the totals of both."""
        request = people.ListMailRequest(page_size=page_size, page_token=page_token, failed=failed)
        return await self._call(lambda stubs: stubs.people.ListMail, request)

    async def retry_mail(self, mail_id: str = "", *, request_id: str | None = None) -> None:
        """Retry an email as soon as possible; without an id, retry up to 1,000 failed emails."""
        request = people.RetryMailRequest(request_id=self._request_id(request_id), mail_id=text("mail_id", mail_id))
        await self._call(lambda stubs: stubs.people.RetryMail, request)

    async def get_connector(self, name: str) -> people.Connector | None:
        """The stored state of the connector with this lease; None if it has stored nothing yet."""
        request = people.GetConnectorRequest(name=text("name", name))
        response = await self._call(lambda stubs: stubs.people.GetConnector, request)
        return response.connector if response.HasField("connector") else None

    async def put_connector(self, lease: people.HeldLease, memory: bytes, *, request_id: str | None = None) -> None:
        """Store the state of the connector, up to 32 KiB."""
        request = people.PutConnectorRequest(request_id=self._request_id(request_id), lease=lease, memory=memory)
        await self._call(lambda stubs: stubs.people.PutConnector, request)

    async def report_lockout_policy(self, lease: people.HeldLease, policy: people.LockoutPolicy | None) -> None:
        """Store the lockout policy of the connector's directory. None means that it is unknown."""
        request = people.ReportLockoutPolicyRequest(request_id=self._request_id(None), lease=lease, policy=policy)
        await self._call(lambda stubs: stubs.people.ReportLockoutPolicy, request)

    async def approve_connector(self, name: str, run: str, *, request_id: str | None = None) -> None:
        """Let a connector continue a run that it paused until an operator approves it."""
        request = people.ApproveConnectorRequest(
            request_id=self._request_id(request_id), name=text("name", name), run=text("run", run)
        )
        await self._call(lambda stubs: stubs.people.ApproveConnector, request)

    async def approve_revision(self, revision: int) -> None:
        """Internal: Approve the disconnects that a revision of the site file causes."""
        request = people.ApproveConnectorRequest(request_id=self._request_id(None), site_revision=revision)
        await self._call(lambda stubs: stubs.people.ApproveConnector, request)

    async def settle_disconnects(self, lease: people.HeldLease, allowed: int) -> int:
        """Internal: Release the disconnects that a synchronization has caused so far, and return their number."""
        request = disconnects.SettleDisconnectsRequest(
            request_id=self._request_id(None), lease=lease.name, epoch=lease.epoch, allowed=allowed
        )
        return (await self._call(lambda stubs: stubs.people.SettleDisconnects, request)).users

    async def request_sync(self, name: str, *, request_id: str | None = None) -> None:
        """Ask the directory connector with this lease to compare all users now."""
        request = people.RequestSyncRequest(request_id=self._request_id(request_id), name=text("name", name))
        await self._call(lambda stubs: stubs.people.RequestSync, request)


def _refusals_in(response: people.PutPeopleResponse) -> Sequence[WatchwordError | None]:
    return [
        failed_of(result.error, "the cluster").error if result.HasField("error") else None
        for result in response.results
    ]


def _planned_change_of(result: people.PersonResult, error: WatchwordError | None) -> PlannedChange:
    planned = PlannedChange(error, _effect_of(result), tuple(result.changed_fields), result.disconnects)
    if result.HasField("old_values"):
        planned.old_values = result.old_values
    planned.phone_stays_delayed = result.phone_stays_delayed
    planned.stays_disabled = result.stays_disabled
    planned.withheld_fields = tuple(result.withheld_fields)
    if result.HasField("remaining_groups"):
        planned.remaining_groups = result.remaining_groups
    planned.pin_ended = result.pin_ended
    return planned


def _effect_of(result: people.PersonResult) -> Effect:
    if not result.HasField("exists"):
        return "accepted"
    if result.unchanged:
        return "unchanged"
    return "changed" if result.exists else "added"
