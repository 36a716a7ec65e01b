"""The internal calls of the console, and of the commands that do the same."""

import copy
from collections.abc import Sequence
from typing import Self

from watchword.access import AccessContext
from watchword.console_calls import ConsoleCalls
from watchword.v1 import administration_pb2 as administration
from watchword.v1 import console_pb2 as console
from watchword.verification import describe_client, text


class StaffCalls(ConsoleCalls):
    """A part of `InternalClient`.

    With a certificate of the role `console`, sign a user in, and make all other calls on behalf of that user:

    signed_in = await client.sign_in_staff("bob", passcode="123456")
    staff = client.with_session(signed_in.session)
    await staff.unlock_user("alice")
    """

    async def sign_in_staff(
        self,
        user_id: str = "",
        *,
        passcode: str = "",
        passkey: str = "",
        application: str = "",
        address: str = "",
        access: AccessContext | None = None,
        account_name: str = "",
        directory_id: str = "",
        request_id: str | None = None,
    ) -> console.StaffSignInResponse:
        """Open a console session. It is valid only if `decision` is DECISION_ACCEPT."""
        request = console.StaffSignInRequest(
            request_id=self._request_id(request_id),
            user_id=text("user_id", user_id),
            account_name=text("account_name", account_name),
            directory_id=text("directory_id", directory_id),
        )
        if passkey:
            request.passkey = text("passkey", passkey)
        else:
            request.passcode = text("passcode", passcode)
        describe_client(request.client, application, address, access)
        return await self._call(lambda stubs: stubs.console.SignIn, request)

    def with_session(self, session: bytes, *, unattended: bool = False) -> Self:
        """Return a client that makes all calls in a user's session. It shares the connections, and needs no `close`.

        Set `unattended` for calls that the user did not trigger, such as those of a page that refreshes automatically.
        They don't keep the session alive.
        """
        session_client = copy.copy(self)
        unattended_metadata = (("watchword-unattended", "1"),) if unattended else ()
        session_client._acting_for = (("watchword-session-bin", session), *unattended_metadata)  # noqa: SLF001 - its own class
        return session_client

    async def set_user_role(
        self,
        user_id: str,
        role: administration.Role.ValueType,
        *,
        scope: Sequence[str] = (),
        request_id: str | None = None,
    ) -> None:
        """Grant a user a console role, or revoke it with ROLE_UNSPECIFIED. Requires an operator's certificate.

        `scope` limits a helpdesk to the members of these groups, such as `directory:Berlin`.
        """
        request = console.SetUserRoleRequest(
            request_id=self._request_id(request_id),
            user_id=text("user_id", user_id),
            role=role,
            scope=[text("scope", group) for group in scope],
        )
        await self._call(lambda stubs: stubs.console.SetUserRole, request)

    async def forget_user(self, user_id: str, *, request_id: str | None = None) -> None:
        """Erase a deleted user, who then can't be restored, and whom reports no longer name."""
        request = console.ForgetUserRequest(request_id=self._request_id(request_id), user_id=text("user_id", user_id))
        await self._call(lambda stubs: stubs.console.ForgetUser, request)

    async def review_fraud_report(self, user_id: str, at_ms: int, *, request_id: str | None = None) -> None:
        """Remove a user's fraud report of this time from the overview."""
        request = console.ReviewFraudReportRequest(
            request_id=self._request_id(request_id), user_id=text("user_id", user_id), at_ms=at_ms
        )
        await self._call(lambda stubs: stubs.console.ReviewFraudReport, request)

    async def request_backup(self, *, request_id: str | None = None) -> None:
        """Make the scheduled backup due. The nodes' statuses show when it is written."""
        request = console.RequestBackupRequest(request_id=self._request_id(request_id))
        await self._call(lambda stubs: stubs.console.RequestBackup, request)

    async def explain_person(self, user_id: str, *, with_bypass: bool = False) -> console.ExplainPersonResponse:
        """Return a user's sign-in problems, the most important first, and how to fix them."""
        request = console.ExplainPersonRequest(user_id=text("user_id", user_id), with_bypass=with_bypass)
        return await self._call(lambda stubs: stubs.console.ExplainPerson, request)

    async def get_overview(self, *, since_ms: int = 0, applications: Sequence[str] = ()) -> console.GetOverviewResponse:
        request = console.GetOverviewRequest(since_ms=since_ms, applications=applications)
        return await self._call(lambda stubs: stubs.console.GetOverview, request)

    async def list_changes(self, request: console.ListChangesRequest) -> console.ListChangesResponse:
        """Return a page of changes, from the same node as `list_sign_ins` would."""
        page = await self._call(lambda stubs: stubs.console.ListChanges, request)
        return await self._choose_most_complete(page, lambda stubs: stubs.console.ListChanges, request)
