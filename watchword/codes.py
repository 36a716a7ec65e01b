"""The client's calls for PINs, recovery codes, bypasses, activation codes and settings."""

from collections.abc import Sequence

from watchword.access import AccessContext
from watchword.calls import PINS_S_MAX, Calls
from watchword.v1 import app_pb2 as app
from watchword.v1 import authentication_pb2 as authentication
from watchword.v1 import codes_pb2 as codes
from watchword.v1 import settings_pb2 as settings
from watchword.verification import Verification, describe_client, name_of, text


class CodeCalls(Calls):
    """A part of `watchword.client.Client`."""

    async def change_pin(
        self,
        user_id: str,
        old_pin: str,
        code: str,
        new_pin: str,
        *,
        application: str = "",
        address: str = "",
        access: AccessContext | None = None,
        request_id: str | None = None,
    ) -> Verification:
        """Change a PIN for a user who knows the old one and has a code. The new PIN is valid if `accepted` is true.

        This is a sign-in attempt: it uses the code, and a rejection counts as a failure.

        Raises:
            InvalidArgument: the new PIN breaks a rule.
            FailedPrecondition: the user had the new PIN before.
        """
        request = authentication.ChangePinRequest(
            request_id=self._request_id(request_id),
            user_id=text("user_id", user_id),
            old_pin=text("old_pin", old_pin),
            code=text("code", code),
            new_pin=text("new_pin", new_pin),
        )
        describe_client(request.client, application, address, access)
        response = await self._call(lambda stubs: stubs.authentication.ChangePin, request, attempt_s_max=PINS_S_MAX)
        return Verification(
            accepted=response.decision == authentication.DECISION_ACCEPT,
            reason=name_of(authentication.Reason, response.reason, "REASON_"),
            advice=name_of(authentication.Advice, response.advice, "ADVICE_"),
            token_id="",
        )

    async def set_pin(
        self, user_id: str, pin: str, *, must_change: bool = False, request_id: str | None = None
    ) -> None:
        """Set a user's PIN. With `must_change`, the next sign-in advises the user to change it.

        Raises:
            InvalidArgument: the PIN breaks a rule.
            FailedPrecondition: the user had this PIN before.
        """
        request = codes.SetPinRequest(
            request_id=self._request_id(request_id),
            user_id=text("user_id", user_id),
            pin=text("pin", pin),
            must_change=must_change,
        )
        await self._call(lambda stubs: stubs.administration.SetPin, request, attempt_s_max=PINS_S_MAX)

    async def import_pin(self, user_id: str, hashed: codes.PinHash, *, request_id: str | None = None) -> None:
        """Give a user the PIN that another server has hashed. A PIN that the user already has is kept."""
        request = codes.ImportPinRequest(
            request_id=self._request_id(request_id), user_id=text("user_id", user_id), hash=hashed
        )
        await self._call(lambda stubs: stubs.administration.ImportPin, request)

    async def issue_activation(self, user_id: str, *, request_id: str | None = None) -> app.Activation:
        """Issue an activation code, which registers one of the user's phones for approving sign-ins in the app."""
        request = codes.IssueActivationRequest(
            request_id=self._request_id(request_id), user_id=text("user_id", user_id)
        )
        return (await self._call(lambda stubs: stubs.administration.IssueActivation, request)).activation

    async def issue_recovery_codes(self, user_id: str, *, request_id: str | None = None) -> Sequence[str]:
        """Issue ten new recovery codes. No later call shows them. The user's earlier codes become invalid."""
        request = codes.IssueRecoveryCodesRequest(
            request_id=self._request_id(request_id), user_id=text("user_id", user_id)
        )
        response = await self._call(lambda stubs: stubs.administration.IssueRecoveryCodes, request)
        return response.codes

    async def issue_bypass(
        self,
        user_id: str,
        reason: str,
        *,
        seconds: int = 0,
        without_code: bool = False,
        request_id: str | None = None,
    ) -> codes.IssueBypassResponse:
        """Issue a passcode that works once, within `seconds` (0 means 300). No later call shows it.

        With `without_code`, the bypass also works at gateways where the user can't enter it.
        """
        request = codes.IssueBypassRequest(
            request_id=self._request_id(request_id),
            user_id=text("user_id", user_id),
            seconds=seconds,
            reason=text("reason", reason),
            without_code=without_code,
        )
        return await self._call(lambda stubs: stubs.administration.IssueBypass, request)

    async def revoke_bypass(self, user_id: str, *, request_id: str | None = None) -> None:
        """Revoke the user's bypass, if there is one."""
        request = codes.IssueBypassRequest(
            request_id=self._request_id(request_id), user_id=text("user_id", user_id), revoke=True
        )
        await self._call(lambda stubs: stubs.administration.IssueBypass, request)

    async def send_enrolment(self, user_id: str, *, request_id: str | None = None) -> None:
        """Email a user a new portal link for enrolling a first device."""
        request = codes.SendEnrolmentRequest(request_id=self._request_id(request_id), user_id=text("user_id", user_id))
        await self._call(lambda stubs: stubs.administration.SendEnrolment, request)

    async def get_settings(self) -> settings.Settings:
        response = await self._call(lambda stubs: stubs.administration.GetSettings, settings.GetSettingsRequest())
        return response.settings

    async def set_settings(
        self, changed: settings.Settings, *, lose_passkeys: bool = False, request_id: str | None = None
    ) -> int:
        """Change the settings that are given, all or none. `InvalidArgument` names a value that is out of range.

        `lose_passkeys`: delete all passkeys if passkey_domain changes. Returns how many were deleted.
        """
        request = settings.SetSettingsRequest(
            request_id=self._request_id(request_id), settings=changed, lose_passkeys=lose_passkeys
        )
        answer = await self._call(lambda stubs: stubs.administration.SetSettings, request)
        return answer.passkeys_lost
