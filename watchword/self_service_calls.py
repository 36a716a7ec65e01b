"""The client's calls for a portal, in which users set up and change their own factors."""

from collections.abc import Sequence

from watchword import errors
from watchword.access import AccessContext
from watchword.calls import PINS_S_MAX, Calls
from watchword.challenge import Challenge, challenge_of
from watchword.challenge_calls import method_of
from watchword.v1 import app_pb2 as app
from watchword.v1 import browsers_pb2
from watchword.v1 import self_service_pb2 as portal
from watchword.verification import describe_client, text


class SelfServiceCalls(Calls):
    """A part of `InternalClient`, for a certificate with the role `portal`.

    opened = await client.open_session("alice", passcode="123456")
    if opened.decision == DECISION_ACCEPT:
        own = await client.get_self(opened.session)

    Calls with a session raise `FailedPrecondition` with the reason SESSION_OVER, PASSWORD_NEEDED, NOT_BY_ONESELF or
    LAST_WAY; `self_service.proto` says what each means.
    """

    async def open_session(
        self,
        user_id: str = "",
        *,
        passcode: str = "",
        passkey: str = "",
        challenge_id: str = "",
        link: portal.Link | None = None,
        pin_link: portal.Link | None = None,
        application: str = "",
        address: str = "",
        access: AccessContext | None = None,
        account_name: str = "",
        directory_id: str = "",
        request_id: str | None = None,
    ) -> portal.OpenSessionResponse:
        """Sign a user in with exactly one proof. `user_id` is needed only with a passcode.

        `pin_link` is a link for choosing a PIN, given in addition to a passcode or a call. Such a session can only set
        the PIN.
        """
        if [bool(passcode), bool(passkey), bool(challenge_id), link is not None].count(True) > 1:
            raise errors.InvalidArgument(
                "a session must be opened with exactly one proof", field="proof", advice="give only one"
            )
        request = portal.OpenSessionRequest(
            request_id=self._request_id(request_id),
            user_id=text("user_id", user_id),
            account_name=text("account_name", account_name),
            directory_id=text("directory_id", directory_id),
        )
        if link is not None:
            request.link.CopyFrom(link)
        elif passkey:
            request.passkey = text("passkey", passkey)
        elif challenge_id:
            request.challenge_id = text("challenge_id", challenge_id)
        else:
            request.passcode = text("passcode", passcode)
        if pin_link is not None:
            request.pin_link.CopyFrom(pin_link)
        describe_client(request.client, application, address, access)
        return await self._call(lambda stubs: stubs.self_service.OpenSession, request)

    async def close_session(self, session: bytes, *, request_id: str | None = None) -> None:
        request = portal.CloseSessionRequest(request_id=self._request_id(request_id), session=session)
        await self._call(lambda stubs: stubs.self_service.CloseSession, request)

    async def prove_caller(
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
    ) -> portal.ProveCallerResponse:
        """Check the passkey, or else the passcode, of a helpdesk's caller. The response has the word to read out."""
        request = portal.ProveCallerRequest(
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
        return await self._call(lambda stubs: stubs.self_service.ProveCaller, request)

    async def get_link(self, link: portal.Link) -> portal.GetLinkResponse:
        """Return the link's user; `user_id` is empty if it no longer works in this browser. Changes nothing."""
        return await self._call(lambda stubs: stubs.self_service.GetLink, portal.GetLinkRequest(link=link))

    async def begin_by_link(
        self,
        link: portal.Link,
        *,
        method: str,
        language: str = "",
        application: str = "",
        address: str = "",
        access: AccessContext | None = None,
        request_id: str | None = None,
    ) -> Challenge:
        """Begin a challenge for a user who has a link for choosing a PIN. `method` is as in `begin`."""
        request = portal.BeginByLinkRequest(
            request_id=self._request_id(request_id),
            link=link,
            method=method_of(method),
            language=text("language", language),
        )
        describe_client(request.client, application, address, access)
        return challenge_of(await self._call(lambda stubs: stubs.self_service.BeginByLink, request))

    async def begin_password(
        self,
        *,
        session: bytes = b"",
        user_id: str = "",
        directory_id: str = "",
        user_address: str = "",
        request_id: str | None = None,
    ) -> portal.BeginPasswordResponse:
        """Count a directory password attempt. Check the password only if the response has `allowed` set."""
        request = portal.BeginPasswordRequest(
            request_id=self._request_id(request_id),
            directory_id=text("directory_id", directory_id),
            user_address=text("user_address", user_address),
        )
        if session:
            request.session = session
        else:
            request.user_id = text("user_id", user_id)
        return await self._call(lambda stubs: stubs.self_service.BeginPassword, request)

    async def finish_password(
        self,
        begin_request_id: str,
        *,
        session: bytes = b"",
        user_id: str = "",
        asked: bool = True,
        directory_id: str = "",
        request_id: str | None = None,
    ) -> None:
        """Record that the password was correct, or with `asked=False`, that it never reached the directory.

        A wrong password needs no call.
        """
        outcome = (
            portal.FinishPasswordRequest.OUTCOME_RIGHT if asked else portal.FinishPasswordRequest.OUTCOME_NOT_ASKED
        )
        request = portal.FinishPasswordRequest(
            request_id=self._request_id(request_id),
            begin_request_id=begin_request_id,
            outcome=outcome,
            directory_id=text("directory_id", directory_id),
        )
        if session:
            request.session = session
        else:
            request.user_id = text("user_id", user_id)
        await self._call(lambda stubs: stubs.self_service.FinishPassword, request)

    async def mail_confirmation(self, session: bytes, *, request_id: str | None = None) -> bool:
        """Send the user a code for `confirm_session`. False if the user can't confirm by email, or asked too often."""
        request = portal.MailConfirmationRequest(request_id=self._request_id(request_id), session=session)
        return (await self._call(lambda stubs: stubs.self_service.MailConfirmation, request)).sent

    async def confirm_session(
        self, session: bytes, *, pin: str = "", mailed_code: str = "", request_id: str | None = None
    ) -> bool:
        """Give the session its second proof: the PIN, or the emailed code. Returns whether it was right."""
        request = portal.ConfirmSessionRequest(request_id=self._request_id(request_id), session=session)
        if pin:
            request.pin = text("pin", pin)
        else:
            request.mailed_code = text("mailed_code", mailed_code)
        response = await self._call(lambda stubs: stubs.self_service.ConfirmSession, request, attempt_s_max=PINS_S_MAX)
        return response.confirmed

    async def get_self(self, session: bytes) -> portal.Self:
        """Return everything that the portal shows to the user, and what the session may change."""
        return await self._call(lambda stubs: stubs.self_service.GetSelf, portal.GetSelfRequest(session=session))

    async def add_device(
        self, session: bytes, type_: portal.DeviceType.ValueType, *, request_id: str | None = None
    ) -> portal.AddDeviceResponse:
        """Begin to add an app (`uri` for the QR code) or a passkey (`passkey_options` for the browser)."""
        request = portal.AddDeviceRequest(request_id=self._request_id(request_id), session=session, type=type_)
        return await self._call(lambda stubs: stubs.self_service.AddDevice, request)

    async def confirm_device(
        self,
        session: bytes,
        *,
        token_id: str = "",
        code: str = "",
        passkey: str = "",
        name: str = "",
        request_id: str | None = None,
    ) -> portal.ConfirmDeviceResponse:
        """Add the device: an app with `token_id` and `code`, or a passkey with the browser's response."""
        request = portal.ConfirmDeviceRequest(
            request_id=self._request_id(request_id),
            session=session,
            token_id=text("token_id", token_id),
            code=text("code", code),
            passkey=text("passkey", passkey),
            name=text("name", name),
        )
        return await self._call(lambda stubs: stubs.self_service.ConfirmDevice, request)

    async def rename_device(self, session: bytes, token_id: str, name: str, *, request_id: str | None = None) -> None:
        request = portal.RenameDeviceRequest(
            request_id=self._request_id(request_id),
            session=session,
            token_id=text("token_id", token_id),
            name=text("name", name),
        )
        await self._call(lambda stubs: stubs.self_service.RenameDevice, request)

    async def remove_device(self, session: bytes, token_id: str, *, request_id: str | None = None) -> None:
        request = portal.RemoveDeviceRequest(
            request_id=self._request_id(request_id), session=session, token_id=text("token_id", token_id)
        )
        await self._call(lambda stubs: stubs.self_service.RemoveDevice, request)

    async def issue_own_activation(self, session: bytes, *, request_id: str | None = None) -> app.Activation:
        """Issue an activation code for the Watchword app. `get_self` shows the device once the code is used."""
        request = portal.IssueOwnActivationRequest(request_id=self._request_id(request_id), session=session)
        return (await self._call(lambda stubs: stubs.self_service.IssueOwnActivation, request)).activation

    async def issue_own_recovery_codes(self, session: bytes, *, request_id: str | None = None) -> Sequence[str]:
        """Issue ten new recovery codes. Within a minute, the same `request_id` gets the same codes."""
        request = portal.IssueOwnRecoveryCodesRequest(request_id=self._request_id(request_id), session=session)
        return (await self._call(lambda stubs: stubs.self_service.IssueOwnRecoveryCodes, request)).codes

    async def set_own_pin(
        self, session: bytes, old_pin: str, new_pin: str, *, request_id: str | None = None
    ) -> portal.SetOwnPinResponse.Outcome.ValueType:
        """Set the first PIN (`old_pin` is empty then), or change it."""
        request = portal.SetOwnPinRequest(
            request_id=self._request_id(request_id),
            session=session,
            old_pin=text("old_pin", old_pin),
            new_pin=text("new_pin", new_pin),
        )
        response = await self._call(lambda stubs: stubs.self_service.SetOwnPin, request, attempt_s_max=PINS_S_MAX)
        return response.outcome

    async def begin_phone(
        self,
        session: bytes,
        number: str,
        *,
        method: str = "PHONE_CALL",
        backup: bool = False,
        language: str = "",
        request_id: str | None = None,
    ) -> Challenge:
        """Verify a new number with a call or a text message. Then call `await_` and `confirm_phone`.

        Raises:
            InvalidArgument: `number` is not a phone number.
        """
        request = portal.BeginPhoneRequest(
            request_id=self._request_id(request_id),
            session=session,
            number=text("number", number),
            place=portal.PHONE_PLACE_BACKUP if backup else portal.PHONE_PLACE_FIRST,
            method=method_of(method),
            language=text("language", language),
        )
        return challenge_of(await self._call(lambda stubs: stubs.self_service.BeginPhone, request))

    async def confirm_phone(
        self, session: bytes, challenge_id: str, *, code: str = "", request_id: str | None = None
    ) -> bool:
        """Save the verified number for the user: after an accepted call, or with the code from the text message."""
        request = portal.ConfirmPhoneRequest(
            request_id=self._request_id(request_id),
            session=session,
            challenge_id=text("challenge_id", challenge_id),
            code=text("code", code),
        )
        return (await self._call(lambda stubs: stubs.self_service.ConfirmPhone, request)).confirmed

    async def set_own_person(
        self,
        session: bytes,
        *,
        language: str | None = None,
        method: str = "",
        without_phone: portal.PhonePlace.ValueType = portal.PHONE_PLACE_UNSPECIFIED,
        request_id: str | None = None,
    ) -> None:
        """Change the language or the preferred method, or remove a phone."""
        request = portal.SetOwnPersonRequest(
            request_id=self._request_id(request_id),
            session=session,
            language=None if language is None else text("language", language),
            method=method_of(method) or None,
            without_phone=without_phone,
        )
        await self._call(lambda stubs: stubs.self_service.SetOwnPerson, request)

    async def report_sign_in(self, session: bytes, at_ms: int, *, request_id: str | None = None) -> None:
        """Report the sign-in at `at_ms`, one of `Self.sign_ins`, as fraudulent. Ends the user's other sessions."""
        request = portal.ReportSignInRequest(request_id=self._request_id(request_id), session=session, at_ms=at_ms)
        await self._call(lambda stubs: stubs.self_service.ReportSignIn, request)

    async def forget_own_browser(self, session: bytes, browser_id: str, *, request_id: str | None = None) -> None:
        """Forget one of `Self.browsers`."""
        request = browsers_pb2.ForgetOwnBrowserRequest(
            request_id=self._request_id(request_id), session=session, browser_id=text("browser_id", browser_id)
        )
        await self._call(lambda stubs: stubs.self_service.ForgetOwnBrowser, request)
