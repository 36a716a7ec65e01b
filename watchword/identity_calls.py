"""The client's calls for permanent IDs and claims, and for accounts at an identity provider."""

from collections.abc import Iterable, Mapping, Sequence

from watchword.calls import Calls
from watchword.v1 import identities_pb2 as identities
from watchword.verification import text


class IdentityCalls(Calls):
    """A part of `watchword.client.Client`."""

    async def find_account(self, account: str, user_id: str) -> identities.FindAccountResponse:
        """Find the user who must complete the second factor for an account. `user_id` is what its name maps to."""
        request = identities.FindAccountRequest(account=text("account", account), user_id=text("user_id", user_id))
        return await self._call(lambda stubs: stubs.authentication.FindAccount, request)

    async def bind_account(self, account: str, user_id: str, *, request_id: str | None = None) -> None:
        """Bind an account to a user who has just signed in through this client.

        Raises:
            FailedPrecondition: with the reason NOT_BINDABLE if one of the two already has another binding.
        """
        request = identities.BindAccountRequest(
            request_id=self._request_id(request_id), account=text("account", account), user_id=text("user_id", user_id)
        )
        await self._call(lambda stubs: stubs.authentication.BindAccount, request)

    async def get_permanent_id(self, user_id: str) -> str:
        """Return the user's permanent ID, which survives renames and is never given to another user."""
        request = identities.GetPermanentIdRequest(user_id=text("user_id", user_id))
        return (await self._call(lambda stubs: stubs.authentication.GetPermanentId, request)).permanent_id

    async def get_claims(self, user_id: str, groups: Iterable[str] = ()) -> identities.GetClaimsResponse:
        """What an application may know about a user who has just signed in through this client."""
        request = identities.GetClaimsRequest(
            user_id=text("user_id", user_id), groups=[text("groups", each) for each in groups]
        )
        return await self._call(lambda stubs: stubs.authentication.GetClaims, request)

    async def is_user_active(self, user_id: str, permanent_id: str = "", generation: int = 0) -> bool:
        """Whether the user is enabled and not blocked, and has the permanent ID, if given.

        With the `generation` from `finish_sign_in`, the answer is also False after any revocation since that sign-in.
        """
        request = identities.IsUserActiveRequest(
            user_id=text("user_id", user_id), permanent_id=text("permanent_id", permanent_id), generation=generation
        )
        return (await self._call(lambda stubs: stubs.authentication.IsUserActive, request)).active

    async def get_acr_rules(self) -> identities.GetAcrRulesResponse:
        return await self._call(lambda stubs: stubs.authentication.GetAcrRules, identities.GetAcrRulesRequest())

    async def get_identity(self, user_id: str) -> identities.GetIdentityResponse:
        """The user's permanent ID and bound account, for staff."""
        request = identities.GetIdentityRequest(user_id=text("user_id", user_id))
        return await self._call(lambda stubs: stubs.administration.GetIdentity, request)

    async def release_account(self, user_id: str, *, request_id: str | None = None) -> None:
        """Remove the user's binding, so that the next sign-in creates a new one. Needs an operator's certificate."""
        request = identities.ReleaseAccountRequest(
            request_id=self._request_id(request_id), user_id=text("user_id", user_id)
        )
        await self._call(lambda stubs: stubs.administration.ReleaseAccount, request)

    async def set_local(self, user_id: str, *, local: bool = True, request_id: str | None = None) -> None:
        """Mark a user as one without a directory account. Ask the directory first."""
        request = identities.SetLocalRequest(
            request_id=self._request_id(request_id), user_id=text("user_id", user_id), local=local
        )
        await self._call(lambda stubs: stubs.administration.SetLocal, request)

    async def report_accounts(
        self,
        lease: str,
        epoch: int,
        accounts: Mapping[str, identities.AccountState.ValueType],
        found: Sequence[identities.NamedAccount] = (),
        *,
        same_people: bool = False,
    ) -> None:
        """Internal: Report the directory accounts of at most 100 unmatched users, by their names."""
        request = identities.ReportAccountsRequest(
            request_id=self._request_id(None),
            lease=text("lease", lease),
            epoch=epoch,
            accounts=accounts,
            found=found,
            same_people=same_people,
        )
        await self._call(lambda stubs: stubs.administration.ReportAccounts, request)

    async def list_deleted_users(self, user_id: str = "", *, since_ms: int = 0) -> list[identities.DeletedUser]:
        """The users who can be restored, in the order of their deletion."""
        request = identities.ListDeletedUsersRequest(user_id=text("user_id", user_id), since_ms=since_ms)
        users: list[identities.DeletedUser] = []
        while True:
            page = await self._call(lambda stubs: stubs.administration.ListDeletedUsers, request)
            users += page.users
            if not page.next_after:
                return users
            request.after = page.next_after

    async def restore_user(
        self, user_id: str, *, permanent_id: str = "", request_id: str | None = None
    ) -> identities.RestoreUserResponse:
        """Restore a deleted user. `permanent_id` is needed if several had the name."""
        request = identities.RestoreUserRequest(
            request_id=self._request_id(request_id),
            user_id=text("user_id", user_id),
            permanent_id=text("permanent_id", permanent_id),
        )
        return await self._call(lambda stubs: stubs.administration.RestoreUser, request)

    async def link_passkey(self, token_id: str, *, request_id: str | None = None) -> None:
        """Let a passkey replace its user's directory password. Needs an operator's certificate."""
        request = identities.LinkPasskeyRequest(
            request_id=self._request_id(request_id), token_id=text("token_id", token_id)
        )
        await self._call(lambda stubs: stubs.administration.LinkPasskey, request)

    async def select_users(self, selection: identities.UserSelection.ValueType) -> list[str]:
        """The names of all users in a selection, in order."""
        return [name for page in await self._read_selection_pages(selection) for name in page.user_ids]

    async def list_unmatched_leavers(self) -> dict[str, set[str]]:
        """Internal: By name, the IDs of the accounts that have disabled each unmatched leaver."""
        pages = await self._read_selection_pages(identities.USER_SELECTION_UNMATCHED_LEAVER)
        account_ids = {name: set[str]() for page in pages for name in page.user_ids}
        for page in pages:
            for account in page.accounts:
                account_ids[account.user_id].add(account.id)
        return account_ids

    async def _read_selection_pages(
        self, selection: identities.UserSelection.ValueType
    ) -> list[identities.SelectUsersResponse]:
        request = identities.SelectUsersRequest(selection=selection)
        pages = list[identities.SelectUsersResponse]()
        while True:
            page = await self._call(lambda stubs: stubs.administration.SelectUsers, request)
            pages.append(page)
            if not page.next_after:
                return pages
            request.after = page.next_after
