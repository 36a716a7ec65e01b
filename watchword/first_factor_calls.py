"""The client's calls for sign-in pages that ask for the first factor themselves."""

from collections.abc import Mapping, Sequence
from typing import Final, NamedTuple

from watchword.browser_calls import SignInDescription
from watchword.calls import Calls
from watchword.password_change import PasswordChange
from watchword.v1 import first_factor_pb2 as messages
from watchword.v1.authentication_pb2 import (
    BeginPasskeyRequest,
    BeginPasswordChangeRequest,
    CheckOfflineKeyRequest,
    CheckOfflineKeyResponse,
    IdentifyByCodeRequest,
    IdentifyByPasskeyRequest,
    Proof,
)
from watchword.verification import describe_client, name_of, text

REFUSALS_MAX: Final = 64  # in one call
NAMES_MAX: Final = 256  # in one call of FindKnownNames
LOGON_NAMES_MAX: Final = 64  # in one call
NAME_BYTES_MAX: Final = 128


class CodeIdentity(NamedTuple):
    """Whose passcode it was. `method` is empty unless it also counts as the second factor."""

    user_id: str
    method: str
    proved_ms: int


class ChangeProof(NamedTuple):
    """The account whose password has expired, and the user's second factor or portal session."""

    directory_id: str
    method: str = ""
    proved_ms: int = 0
    session: bytes = b""


class FirstFactorCalls(Calls):
    """A part of `watchword.client.Client`. first_factor.proto describes the arguments."""

    async def reserve_password_try(
        self,
        user_id: str,
        directory_id: str,
        *,
        request_id: str,
        user_address: str = "",
        passkey_user_id: str = "",
        familiar: bool = False,
        logon: bool = False,
    ) -> messages.ReservePasswordTryResponse:
        """Count one bind at the directory. Send it only if the response has `allowed` set."""
        request = messages.ReservePasswordTryRequest(
            request_id=self._request_id(request_id),
            user_id=text("user_id", user_id),
            directory_id=text("directory_id", directory_id),
            user_address=text("user_address", user_address),
            passkey_user_id=text("passkey_user_id", passkey_user_id),
            familiar=familiar,
            logon=logon,
        )
        return await self._call(lambda stubs: stubs.authentication.ReservePasswordTry, request)

    async def release_password_try(self, user_id: str, reserve_request_id: str, *, accepted: bool) -> str:
        """Give a try back after a correct password, and return the user's permanent ID.

        A wrong password or an unanswered bind needs no call.
        """
        request = messages.ReleasePasswordTryRequest(
            request_id=self._request_id(None),
            user_id=text("user_id", user_id),
            reserve_request_id=text("reserve_request_id", reserve_request_id),
            accepted=accepted,
        )
        return (await self._call(lambda stubs: stubs.authentication.ReleasePasswordTry, request)).permanent_id

    async def begin_password_change(
        self, sign_in: SignInDescription, proof: ChangeProof, change_id: bytes, *, request_id: str
    ) -> PasswordChange:
        """Ask whether an expired password may be changed. Send the change only if this returns SEND."""
        request = BeginPasswordChangeRequest(
            request_id=self._request_id(request_id),
            user_id=text("user_id", sign_in.user_id),
            directory_id=text("directory_id", proof.directory_id),
            change_id=change_id,
            method=Proof.Value(f"PROOF_{proof.method or 'UNSPECIFIED'}"),
            proved_ms=proof.proved_ms,
            session=proof.session,
        )
        describe_client(request.client, sign_in.application, sign_in.address, sign_in.access)
        state = (await self._call(lambda stubs: stubs.authentication.BeginPasswordChange, request)).state
        return PasswordChange(state) if state in map(int, PasswordChange) else PasswordChange.NOT_ALLOWED

    async def finish_password_change(self, user_id: str, begin_request_id: str, outcome: PasswordChange) -> None:
        """Record what has become of a password change."""
        request = messages.FinishPasswordChangeRequest(
            request_id=self._request_id(None),
            user_id=text("user_id", user_id),
            begin_request_id=text("begin_request_id", begin_request_id),
            outcome=messages.PasswordChange.ValueType(outcome),
        )
        await self._call(lambda stubs: stubs.authentication.FinishPasswordChange, request)

    async def record_refusals(self, refusals: Sequence[messages.RefusedSignIn]) -> None:
        """Add up to 64 sign-ins that this program has refused to the users' histories and the audit trail."""
        request = messages.RecordRefusalsRequest(request_id=self._request_id(None), refusals=refusals)
        await self._call(lambda stubs: stubs.authentication.RecordRefusals, request)

    async def find_known_names(self, names: Sequence[str]) -> list[bool]:
        """For each of up to 256 typed names, whether it has signed in before."""
        request = messages.FindKnownNamesRequest(names=[text("names", each) for each in names])
        return [*(await self._call(lambda stubs: stubs.authentication.FindKnownNames, request)).known]

    async def record_logon_names(self, users: Mapping[str, str]) -> None:
        """Tell the cluster whose names up to 64 typed names are, so that `find_known_names` knows them."""
        request = messages.RecordLogonNamesRequest(request_id=self._request_id(None), users=users)
        await self._call(lambda stubs: stubs.authentication.RecordLogonNames, request)

    async def begin_users_passkey(self, sign_in: SignInDescription) -> str:
        """Return the WebAuthn options for a user at a plug-in, or an empty string if no passkey works there."""
        request = BeginPasskeyRequest(user_id=text("user_id", sign_in.user_id))
        describe_client(request.client, sign_in.application, sign_in.address, sign_in.access)
        return (await self._call(lambda stubs: stubs.authentication.BeginPasskey, request)).options

    async def check_offline_key(
        self, sign_in: SignInDescription, token_id: str, refill_token: bytes, *, offered: bool
    ) -> CheckOfflineKeyResponse:
        """Internal: Ask whether a PC may keep a passkey's public key. `sign_in.user_id` is ignored."""
        request = CheckOfflineKeyRequest(
            request_id=self._request_id(None),
            token_id=text("token_id", token_id),
            refill_token=refill_token,
            offered=offered,
        )
        describe_client(request.client, sign_in.application, sign_in.address, sign_in.access)
        return await self._call(lambda stubs: stubs.authentication.CheckOfflineKey, request)

    async def identify_by_passkey(
        self, sign_in: SignInDescription, passkey: str, *, request_id: str | None = None
    ) -> messages.IdentifyByPasskeyResponse:
        """Verify a passkey, and return its user. `sign_in.user_id` is ignored."""
        request = IdentifyByPasskeyRequest(request_id=self._request_id(request_id), passkey=text("passkey", passkey))
        describe_client(request.client, sign_in.application, sign_in.address, sign_in.access)
        return await self._call(lambda stubs: stubs.authentication.IdentifyByPasskey, request)

    async def identify_by_code(
        self, sign_in: SignInDescription, directory_id: str, passcode: str, *, request_id: str | None = None
    ) -> CodeIdentity | None:
        """Verify a passcode before the password. Returns None unless it is correct."""
        request = IdentifyByCodeRequest(
            request_id=self._request_id(request_id),
            user_id=text("user_id", sign_in.user_id),
            directory_id=text("directory_id", directory_id),
            passcode=text("passcode", passcode),
        )
        describe_client(request.client, sign_in.application, sign_in.address, sign_in.access)
        response = await self._call(lambda stubs: stubs.authentication.IdentifyByCode, request)
        method = name_of(Proof, response.method, "PROOF_")
        return CodeIdentity(response.user_id, method, response.proved_ms) if response.user_id else None

    async def recheck_first_factor(self, user_id: str, permanent_id: str, directory_id: str, *, by_pin: bool) -> bool:
        """Whether a first factor still counts for the user who has this name now."""
        request = messages.RecheckFirstFactorRequest(
            user_id=text("user_id", user_id),
            permanent_id=text("permanent_id", permanent_id),
            directory_id=text("directory_id", directory_id),
            by_pin=by_pin,
        )
        return (await self._call(lambda stubs: stubs.authentication.RecheckFirstFactor, request)).stands
