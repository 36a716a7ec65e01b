"""The client's calls for tokens, which are users' authenticators."""

from collections.abc import Sequence
from typing import NamedTuple

from watchword.calls import Calls
from watchword.errors import AlreadyExists, FailedPrecondition, WatchwordError
from watchword.grpc_errors import failed_of
from watchword.v1 import administration_pb2 as administration
from watchword.verification import text

TOKENS_MAX = 100  # in one call


class _StoredTuple(NamedTuple):
    """Programs unpack these three values, so further ones must be attributes of `StoredToken`."""

    token_id: str
    user_tokens: int
    settings: administration.Token | None = None


class StoredToken(_StoredTuple):
    """A token in the cluster. `user_tokens` is the number of tokens that its user has.

    The others are set only by `check_tokens`, if the token already exists. `advances`: it would get a later counter or
    time step, or a drift. `was_disabled_by_import`: an import has once disabled it.
    """

    advances: bool = False
    was_disabled_by_import: bool = False


class DeletedToken(StoredToken):
    """Only from `check_tokens`: the token would be added, although one with its secret was deleted earlier."""


class TokenCalls(Calls):
    """A part of `watchword.client.Client`."""

    async def add_token(
        self,
        user_id: str,
        type: administration.TokenType.ValueType,  # noqa: A002  # the contract's name
        *,
        secret: bytes | None = None,
        algorithm: administration.Algorithm.ValueType = administration.ALGORITHM_UNSPECIFIED,
        digits: int = 0,
        period: int = 0,
        counter: int | None = None,
        pending: bool = False,
        last_step: int | None = None,
        drift_steps: int = 0,
        serial: str = "",
        hardware: bool | None = None,
        revive: bool = False,
        label: str = "",
        receipt: str = "",
        request_id: str | None = None,
    ) -> administration.AddTokenResponse:
        """Enroll an authenticator. The response's `uri` contains the secret; no later call shows it.

        With a `serial` number, `user_id` may be empty, and the token is added unassigned. `hardware` says whether
        it is a hardware token or an app: `report_lost` disables a token of unknown kind.

        `label` names the account in the app. A program's own user needs the `receipt` from `verify`, unless the user
        has never enrolled.

        Raises FailedPrecondition (SECRET_REVOKED) for a secret that was lost or deleted for good, without `revive`.
        """
        request = administration.AddTokenRequest(
            request_id=self._request_id(request_id),
            user_id=text("user_id", user_id),
            type=type,
            secret=secret,
            algorithm=algorithm,
            digits=digits,
            period=period,
            counter=counter,
            pending=pending,
            last_step=last_step,
            drift_steps=drift_steps,
            serial=text("serial", serial),
            hardware=hardware,
            revive=revive,
            label=text("label", label),
            receipt=text("receipt", receipt),
        )
        return await self._call(lambda stubs: stubs.administration.AddToken, request)

    async def has_token(self, user_id: str, secret: bytes) -> bool:
        """Whether one of the user's tokens has this secret. Raises NotFound if the user does not exist."""
        request = administration.AddTokenRequest(
            user_id=text("user_id", user_id), type=administration.TOKEN_TYPE_TOTP, secret=secret
        )
        try:
            await self._call(lambda stubs: stubs.administration.CheckToken, request)
        except AlreadyExists:
            return True
        except FailedPrecondition:
            pass  # the user has the maximum number of tokens, or the secret is revoked
        return False

    async def list_tokens(self, user_id: str) -> Sequence[administration.Token]:
        request = administration.ListTokensRequest(user_id=text("user_id", user_id))
        response = await self._call(lambda stubs: stubs.administration.ListTokens, request)
        return response.tokens

    async def put_tokens(
        self, tokens: Sequence[administration.AddTokenRequest], *, request_id: str | None = None
    ) -> Sequence[StoredToken | WatchwordError]:
        """Add up to TOKENS_MAX tokens, independently of each other. A token that already exists is not an error.

        Returns one element for each token, in the same order. Without `revive`, a token fails if one with its secret
        was deleted or disabled (SECRET_REVOKED), or if it was taken from this user (ENDED_BY_STAFF).
        """
        request = administration.PutTokensRequest(request_id=self._request_id(request_id), tokens=tokens)
        return _parse_token_results(await self._call(lambda stubs: stubs.administration.PutTokens, request))

    async def check_tokens(
        self, tokens: Sequence[administration.AddTokenRequest]
    ) -> Sequence[StoredToken | WatchwordError]:
        """The results that `put_tokens` would have now. Changes nothing. New tokens have no id yet."""
        request = administration.PutTokensRequest(tokens=tokens)
        return _parse_token_results(await self._call(lambda stubs: stubs.administration.CheckTokens, request))

    async def assign_token(self, serial: str, user_id: str, *, request_id: str | None = None) -> administration.Token:
        """Assign the token with this serial number. Raises FailedPrecondition if another user has it."""
        request = administration.AssignTokenRequest(
            request_id=self._request_id(request_id), serial=text("serial", serial), user_id=text("user_id", user_id)
        )
        return (await self._call(lambda stubs: stubs.administration.AssignToken, request)).token

    async def unassign_token(self, serial: str, *, request_id: str | None = None) -> administration.Token:
        """Unassign the token with this serial number. It can then be assigned to another user."""
        request = administration.UnassignTokenRequest(
            request_id=self._request_id(request_id), serial=text("serial", serial)
        )
        return (await self._call(lambda stubs: stubs.administration.UnassignToken, request)).token

    async def find_token(self, serial: str) -> administration.Token:
        """The token with this serial number. Raises NotFound if there is none."""
        request = administration.ListTokensRequest(serial=text("serial", serial))
        return (await self._call(lambda stubs: stubs.administration.ListTokens, request)).tokens[0]

    async def list_unassigned_tokens(
        self, *, page_size: int = 0, page_token: str = ""
    ) -> administration.ListTokensResponse:
        """One page of the unassigned tokens, by serial number. `next_page_token` is empty on the last page."""
        request = administration.ListTokensRequest(unassigned=True, page_size=page_size, page_token=page_token)
        return await self._call(lambda stubs: stubs.administration.ListTokens, request)

    async def confirm_token(self, token_id: str, code: str, *, request_id: str | None = None) -> str:
        """Activate a pending token with a code from it. Raises FailedPrecondition if the code is wrong.

        A program with users of its own gets a receipt, as from `verify`.
        """
        request = administration.ConfirmTokenRequest(
            request_id=self._request_id(request_id), token_id=text("token_id", token_id), code=text("code", code)
        )
        return (await self._call(lambda stubs: stubs.administration.ConfirmToken, request)).receipt

    async def resync_token(
        self, token_id: str, first_code: str, second_code: str, *, request_id: str | None = None
    ) -> int | None:
        """Resynchronize a token's counter or clock drift from two consecutive codes.

        If the token's user is still locked out, returns until when, in milliseconds since 1970.

        Raises:
            FailedPrecondition: the codes were not found near the expected position.
        """
        request = administration.ResyncTokenRequest(
            request_id=self._request_id(request_id),
            token_id=text("token_id", token_id),
            first_code=text("first_code", first_code),
            second_code=text("second_code", second_code),
        )
        return (await self._call(lambda stubs: stubs.administration.ResyncToken, request)).locked_until_ms or None

    async def enable_token(self, token_id: str, *, request_id: str | None = None) -> None:
        request = administration.EnableTokenRequest(
            request_id=self._request_id(request_id), token_id=text("token_id", token_id)
        )
        await self._call(lambda stubs: stubs.administration.EnableToken, request)

    async def disable_token(self, token_id: str, *, is_import: bool = False, request_id: str | None = None) -> None:
        """Disable a token. With `is_import`, it stays active if staff have enabled it since an import disabled it."""
        request = administration.DisableTokenRequest(
            request_id=self._request_id(request_id), token_id=text("token_id", token_id), is_import=is_import
        )
        await self._call(lambda stubs: stubs.administration.DisableToken, request)

    async def delete_token(
        self, token_id: str, *, final: bool = False, request_id: str | None = None
    ) -> administration.DeleteTokenResponse:
        """Delete a token. Set `final` if the device is lost, or its user removes it: then nobody can restore it."""
        request = administration.DeleteTokenRequest(
            request_id=self._request_id(request_id), token_id=text("token_id", token_id), final=final
        )
        return await self._call(lambda stubs: stubs.administration.DeleteToken, request)

    async def list_deleted_tokens(
        self, token_ids: Sequence[str] = (), *, since_ms: int = 0
    ) -> list[administration.DeletedToken]:
        """List the deleted tokens that are kept, oldest first.

        `token_ids` selects up to TOKENS_MAX of them.
        """
        request = administration.ListDeletedTokensRequest(
            token_ids=[text("token_ids", token_id) for token_id in token_ids], since_ms=since_ms
        )
        tokens: list[administration.DeletedToken] = []
        while True:
            page = await self._call(lambda stubs: stubs.administration.ListDeletedTokens, request)
            tokens += page.tokens
            if not page.next_after:
                return tokens
            request.after = page.next_after

    async def restore_token(
        self, deleted: administration.DeletedToken, *, chosen_by_id: bool = False, request_id: str | None = None
    ) -> None:
        """Restore a token from `list_deleted_tokens`. Needs an operator's certificate.

        Without `chosen_by_id`, the tokens of staff and of users who have enrolled again are refused.
        """
        request = administration.RestoreTokenRequest(
            request_id=self._request_id(request_id),
            token_id=deleted.token.token_id,
            deleted_ms=deleted.deleted_ms,
            chosen_by_id=chosen_by_id,
        )
        await self._call(lambda stubs: stubs.administration.RestoreToken, request)


def _parse_token_results(response: administration.PutTokensResponse) -> Sequence[StoredToken | WatchwordError]:
    outcomes: list[StoredToken | WatchwordError] = []
    for result in response.results:
        if result.HasField("error"):
            outcomes.append(failed_of(result.error, "the cluster").error)
        else:
            kind = DeletedToken if result.was_deleted else StoredToken
            settings = result.stored if result.HasField("stored") else None
            stored = kind(result.token_id, result.user_tokens, settings)
            stored.advances = result.advances
            stored.was_disabled_by_import = result.was_disabled_by_import
            outcomes.append(stored)
    return outcomes
