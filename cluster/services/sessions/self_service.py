"""The SelfService service, with which users enroll and manage their own factors in a portal."""

import asyncio
from collections.abc import Callable
from functools import partial
from hashlib import blake2b
from typing import Any, Final

from grpc import aio

from cluster.services import limits
from cluster.services.app import activations
from cluster.services.browsers.browsers import browser_id
from cluster.services.challenges.challenges import Beginner, ChallengesService, challenge_id, language
from cluster.services.challenges.phones import number_of
from cluster.services.core import fields
from cluster.services.core.refusals import error_of_result
from cluster.services.core.state_gateway import StateGateway
from cluster.services.errors import CallError, ErrorKind, invalid
from cluster.services.sessions.self_views import self_message
from cluster.services.sessions.session_opening import SessionOpening
from cluster.services.sign_in.authentication import access_of, client_info, request_context_of
from cluster.services.sign_in.sign_ins import PinOutcome, SignIns
from cluster.services.site.file_facts import display_names_in
from cluster.services.site.stored_file import site_file
from cluster.services.tokens.codes import make_fingerprints, recover_issued_codes
from cluster.services.tokens.enrollment import account_label
from cluster.services.tokens.passkeys import Passkeys
from cluster.state.app.commands import IssueOwnActivation
from cluster.state.apply import State
from cluster.state.browsers.commands import ForgetOwnBrowser
from cluster.state.challenges import reads as challenge_reads
from cluster.state.challenges.commands import BeginByLink
from cluster.state.core import expiring
from cluster.state.core.records import AccessContext
from cluster.state.core.results import Code, Decision, Reason, Refused, Result
from cluster.state.sessions import links, own_rights, second_proof, sessions
from cluster.state.sessions.commands import (
    AddOwnApp,
    AddPasskey,
    CloseSession,
    ConfirmByMail,
    ConfirmOwnApp,
    ConfirmOwnPhone,
    CountAccountPassword,
    CountPassword,
    IssueOwnRecoveryCodes,
    MailConfirmation,
    OpenByCall,
    OpenByLink,
    OpenForPin,
    PasswordStep,
    RemoveDevice,
    RenameDevice,
    ReportSignIn,
    SetOwnDetails,
    TryOwnPhone,
)
from cluster.state.sessions.records import BROWSER_BYTES, LINKS, SESSIONS, Session
from cluster.state.settings.records import OwnRules
from cluster.state.sign_in import working_factors
from cluster.state.sign_in.records import RECOVERY_CODES
from cluster.state.staff.commands import ProveCallerByCode, ProveCallerByPasskey
from cluster.state.tokens import account_links
from cluster.state.tokens import reads as token_reads
from cluster.state.tokens.commands import add_token_random_bytes
from cluster.state.users.records import USER_DETAILS, Method
from factors import recovery
from factors.otp import Algorithm
from factors.passcode import normalise
from factors.secret import to_base32, totp_uri
from watchword.v1 import authentication_pb2 as authentication
from watchword.v1 import browsers_pb2, challenges_pb2, people_pb2, self_service_pb2_grpc
from watchword.v1 import self_service_pb2 as messages

# ruff: noqa: N802 - methods are named as in the contract

type Context = aio.ServicerContext[Any, Any]

_STEPS: Final = {
    messages.FinishPasswordRequest.OUTCOME_RIGHT: PasswordStep.RIGHT,
    messages.FinishPasswordRequest.OUTCOME_NOT_ASKED: PasswordStep.NOT_ASKED,
}
_BY_LINK: Final = frozenset({people_pb2.METHOD_PHONE_CALL, people_pb2.METHOD_TEXT_MESSAGE, people_pb2.METHOD_APP})
_PLACES: Final = {messages.PHONE_PLACE_FIRST: "phone", messages.PHONE_PLACE_BACKUP: "backup_phone"}
_CONFIRMED: Final = {
    Reason.ACCEPTED: messages.ConfirmDeviceResponse.OUTCOME_CONFIRMED,
    Reason.REPLAYED: messages.ConfirmDeviceResponse.OUTCOME_USED,
}


class SelfService(self_service_pb2_grpc.SelfServiceServicer):
    def __init__(
        self,
        gateway: StateGateway,
        sign_ins: SignIns,
        passkeys: Passkeys,
        phones: tuple[Beginner, ChallengesService],
        random_bytes: Callable[[int], bytes],
    ) -> None:
        self._gateway = gateway
        self._sign_ins = sign_ins
        self._passkeys = passkeys
        self._opening = SessionOpening(gateway, sign_ins, passkeys)
        self._callers = SessionOpening(gateway, sign_ins, passkeys, ProveCallerByCode, ProveCallerByPasskey)
        self._beginner, self._challenges = phones
        self._random_bytes = random_bytes

    # Sessions

    async def OpenSession(self, request: messages.OpenSessionRequest, context: Context) -> messages.OpenSessionResponse:
        if request.HasField("pin_link"):
            result = await self._open_for_pin(request, context)
        else:
            result = await self._opening.open(request, context) or await self._open(request, context)
        session = self._opening.opened_session(result)
        if session is None:
            return messages.OpenSessionResponse(
                decision=authentication.DECISION_REJECT, advice=authentication.ADVICE_TRY_AGAIN
            )
        return messages.OpenSessionResponse(
            **self._opening.response_fields(result, session, request.request_id),
            needs_password=account_links.needs_password(self._gateway.state, session),
        )

    async def _open(self, request: messages.OpenSessionRequest, context: Context) -> Result:
        """Open a session with one of the proofs that only a portal accepts: a challenge or a link."""
        application, address = client_info(request.client)
        match request.WhichOneof("proof"):
            case "challenge_id":
                by_call = OpenByCall(challenge_id(request.challenge_id), application, address)
                return await self._gateway.propose_or_raise(by_call, request.request_id, context)
            case "link":
                by_link = OpenByLink(*link_of(request.link), application, address)
                return await self._gateway.propose_or_raise(
                    by_link, request.request_id, context, access=access_of(request.client)
                )
        raise invalid("proof", "must be a passcode, a passkey, a challenge_id or a link")

    async def _open_for_pin(self, request: messages.OpenSessionRequest, context: Context) -> Result:
        """Open a session with a link for choosing a PIN, together with a code or a call."""
        application, address = client_info(request.client)
        link = link_of(request.pin_link)
        match request.WhichOneof("proof"):
            case "challenge_id":
                by_call = OpenByCall(challenge_id(request.challenge_id), application, address, *link)
                return await self._gateway.propose_or_raise(by_call, request.request_id, context)
            case "passcode":
                passcode = fields.passcode("passcode", request.passcode)
                found = (await self._gateway.read_latest_state(context)).read(LINKS, link[0])
                if found is None:
                    return Result(Code.OK, Reason.EXPIRED)
                by_code = OpenForPin(found.user_id, passcode, "", application, address, *link)
                origin = request_context_of(request.request_id, context, access_of(request.client))
                return await self._sign_ins.verify_code(by_code, origin)
        raise invalid("proof", "must be a passcode or a challenge_id, besides a pin_link")

    async def CloseSession(
        self, request: messages.CloseSessionRequest, context: Context
    ) -> messages.CloseSessionResponse:
        await self._gateway.propose_or_raise(CloseSession(session_key(request.session)), request.request_id, context)
        return messages.CloseSessionResponse()

    async def ProveCaller(self, request: messages.ProveCallerRequest, context: Context) -> messages.ProveCallerResponse:
        result = await self._callers.open(request, context)
        if result is None:
            raise invalid("proof", "must be a passcode or a passkey")
        accepted = result.decision is Decision.ACCEPT
        return messages.ProveCallerResponse(accepted=accepted, word=ProveCallerByCode.ANSWER.value_of(result))

    async def GetLink(self, request: messages.GetLinkRequest, context: Context) -> messages.GetLinkResponse:
        key, browser = link_of(request.link)
        state = await self._gateway.read_latest_state(context)
        link = links.find_usable(state, key, browser, state.position.stamp_ms)
        if not state.settings.self_enrolment:
            return messages.GetLinkResponse()
        if link is None:
            held = state.read(LINKS, key)
            elsewhere = held and links.find_usable(state, key, held.holder, state.position.stamp_ms)
            return messages.GetLinkResponse(in_other_browser=elsewhere is not None)
        key = link.user_id.encode()
        details = state.read(USER_DETAILS, key)
        methods = working_factors.selectable_methods(state, key, state.position.stamp_ms) if link.for_pin else ()
        return messages.GetLinkResponse(
            user_id=link.user_id,
            language=details.language if details else "",
            for_pin=link.for_pin,
            methods=map(people_pb2.Method.ValueType, methods),
        )

    async def BeginByLink(self, request: messages.BeginByLinkRequest, context: Context) -> challenges_pb2.Challenge:
        if request.method not in _BY_LINK:
            raise invalid("method", "must be METHOD_PHONE_CALL, METHOD_TEXT_MESSAGE or METHOD_APP")
        key, browser = link_of(request.link)
        found = (await self._gateway.read_latest_state(context)).read(LINKS, key)
        method = Method(request.method)
        if found is None:
            return self._challenges.response_to_begin(Result(Code.OK, Reason.EXPIRED), "", method)
        application, address = client_info(request.client)
        origin = request_context_of(request.request_id, context, access_of(request.client))
        command = BeginByLink(
            found.user_id,
            browser,  # used as the session, so that a text message can follow an unanswered call
            method,
            shows_number=True,
            language=language(request.language),
            application=application,
            address=address,
            link=key,
            browser=browser,
        )
        numbers = partial(self._challenges.numbers_of, found.user_id)
        return self._challenges.response_to_begin(
            await self._beginner.begin(command, origin, numbers), found.user_id, method
        )

    # The directory's password

    async def BeginPassword(
        self, request: messages.BeginPasswordRequest, context: Context
    ) -> messages.BeginPasswordResponse:
        session, user_id = _details(request)
        access = AccessContext(
            "", fields.check_max_bytes("user_address", request.user_address, limits.ADDRESS_BYTES_MAX)
        )
        command = self._password_command(request, PasswordStep.COUNT, "")
        result = await self._gateway.propose_or_raise(command, request.request_id, context, access=access)
        if session and (found := self._gateway.state.read(SESSIONS, session)) is not None:
            user_id = found.user_id
        return messages.BeginPasswordResponse(allowed=result.reason is Reason.ACCEPTED, user_id=user_id)

    async def FinishPassword(
        self, request: messages.FinishPasswordRequest, context: Context
    ) -> messages.FinishPasswordResponse:
        if request.outcome not in _STEPS:
            raise invalid("outcome", "must be OUTCOME_RIGHT or OUTCOME_NOT_ASKED")
        begun = fields.visible_ascii("begin_request_id", request.begin_request_id, limits.REQUEST_ID_CHARACTERS_MAX)
        command = self._password_command(request, _STEPS[request.outcome], begun)
        await self._gateway.propose_or_raise(command, request.request_id, context)
        return messages.FinishPasswordResponse()

    def _password_command(
        self, request: messages.BeginPasswordRequest | messages.FinishPasswordRequest, step: PasswordStep, begun: str
    ) -> CountPassword:
        directory_id = fields.check_max_bytes("directory_id", request.directory_id, limits.SOURCE_ID_CHARACTERS_MAX)
        if directory_id:
            return CountAccountPassword(*_details(request), step, begun, directory_id)
        return CountPassword(*_details(request), step, begun)

    # Other second proofs

    async def MailConfirmation(
        self, request: messages.MailConfirmationRequest, context: Context
    ) -> messages.MailConfirmationResponse:
        command = MailConfirmation(session_key(request.session))
        drawn = self._random_bytes(second_proof.RANDOM_BYTES)
        result = await self._gateway.propose_or_raise(command, request.request_id, context, drawn)
        return messages.MailConfirmationResponse(sent=result.reason is Reason.ACCEPTED)

    async def ConfirmSession(
        self, request: messages.ConfirmSessionRequest, context: Context
    ) -> messages.ConfirmSessionResponse:
        key = session_key(request.session)
        if request.WhichOneof("proof") == "pin":
            pin = fields.passcode("pin", request.pin)
            user_id = self._session(await self._gateway.read_latest_state(context), request.session).user_id
            result = await self._sign_ins.confirm_session(
                key, user_id, pin, request_context_of(request.request_id, context)
            )
        else:
            code = normalise(fields.passcode("mailed_code", request.mailed_code))
            # Other text may be a PIN or a password that was typed by mistake, and stays out of the log.
            command = ConfirmByMail(key, code if len(code) == second_proof.CODE_DIGITS else "")
            result = await self._gateway.propose_or_raise(command, request.request_id, context)
        return messages.ConfirmSessionResponse(confirmed=result.reason is Reason.ACCEPTED)

    # The user

    async def GetSelf(self, request: messages.GetSelfRequest, context: Context) -> messages.Self:
        state = await self._gateway.read_latest_state(context)
        own = self_message(state, self._session(state, request.session, for_pin=True))
        names = await asyncio.to_thread(display_names_in, site_file(state)) if own.web_sessions else {}
        for web_session in own.web_sessions:
            web_session.application_names.extend(names.get(key, key) for key in web_session.application.split(", "))
        return own

    def _session(self, state: State, secret: bytes, *, for_pin: bool = False) -> Session:
        """Return the session, or raise CallError (FAILED_PRECONDITION). `for_pin` also accepts a PIN-only session."""
        try:
            return sessions.session_of(state, session_key(secret), state.position.stamp_ms, for_pin=for_pin)
        except Refused as refused:
            raise error_of_result(refused.result) or CallError(ErrorKind.INTERNAL) from None

    # Devices

    async def AddDevice(self, request: messages.AddDeviceRequest, context: Context) -> messages.AddDeviceResponse:
        key = session_key(request.session)
        if request.type == messages.DEVICE_TYPE_PASSKEY:
            state = await self._gateway.read_latest_state(context)
            session = self._session(state, request.session)
            if own_rights.needs_second_proof(session, OwnRules.from_settings(state.settings)):
                raise CallError(ErrorKind.PASSWORD_NEEDED)
            return messages.AddDeviceResponse(passkey_options=self._passkeys.creation_options(session.user_id, key))
        if request.type != messages.DEVICE_TYPE_APP:
            raise invalid("type", "must be DEVICE_TYPE_APP or DEVICE_TYPE_PASSKEY")
        generated = self._random_bytes(add_token_random_bytes(Algorithm.SHA1))
        result = await self._gateway.propose_or_raise(AddOwnApp(key), request.request_id, context, generated)
        state = self._gateway.state
        token = token_reads.token_with_secret(state, result.token_id)
        if token is None:
            raise CallError(ErrorKind.NO_SUCH_TOKEN, result.token_id)
        account = account_label(state, result.token_id, token)
        uri = totp_uri(token.otp, period_s=token.period_s, account=account, issuer=state.settings.issuer)
        return messages.AddDeviceResponse(token_id=result.token_id, uri=uri, secret=to_base32(token.secret))

    async def ConfirmDevice(
        self, request: messages.ConfirmDeviceRequest, context: Context
    ) -> messages.ConfirmDeviceResponse:
        key = session_key(request.session)
        name = device_name(request.name)
        if request.passkey:
            made = await self._passkeys.check_new(request.passkey, key, request_context_of(request.request_id, context))
            if made is None:
                return messages.ConfirmDeviceResponse(outcome=messages.ConfirmDeviceResponse.OUTCOME_WRONG)
            facts = made.facts
            command: AddPasskey | ConfirmOwnApp = AddPasskey(
                key, made.credential, made.domain, made.challenge, made.synced, name
            )
        else:
            code = fields.passcode("code", request.code)
            command = ConfirmOwnApp(key, fields.token_id(request.token_id), code, name)
            facts = b""
        result = await self._gateway.propose_or_raise(command, request.request_id, context, facts)
        outcome = _CONFIRMED.get(result.reason, messages.ConfirmDeviceResponse.OUTCOME_WRONG)
        return messages.ConfirmDeviceResponse(outcome=outcome, token_id=result.token_id)

    async def RenameDevice(
        self, request: messages.RenameDeviceRequest, context: Context
    ) -> messages.RenameDeviceResponse:
        token_id = fields.token_id(request.token_id)
        name = device_name(request.name)
        command = RenameDevice(session_key(request.session), token_id, name)
        await self._gateway.propose_or_raise(command, request.request_id, context)
        return messages.RenameDeviceResponse()

    async def RemoveDevice(
        self, request: messages.RemoveDeviceRequest, context: Context
    ) -> messages.RemoveDeviceResponse:
        command = RemoveDevice(session_key(request.session), fields.token_id(request.token_id))
        await self._gateway.propose_or_raise(command, request.request_id, context)
        return messages.RemoveDeviceResponse()

    async def IssueOwnActivation(
        self, request: messages.IssueOwnActivationRequest, context: Context
    ) -> messages.IssueOwnActivationResponse:
        key = session_key(request.session)
        drawn = activations.make_generated(self._gateway.state, request.request_id, key.hex())
        await self._gateway.propose_or_raise(IssueOwnActivation(key), request.request_id, context, drawn)
        issued_now = activations.activation_message(self._gateway.state, request.request_id, key.hex())
        return messages.IssueOwnActivationResponse(activation=issued_now)

    # Recovery codes and PIN

    async def IssueOwnRecoveryCodes(
        self, request: messages.IssueOwnRecoveryCodesRequest, context: Context
    ) -> messages.IssueOwnRecoveryCodesResponse:
        key = session_key(request.session)
        state = self._gateway.state
        found = state.read(SESSIONS, key)
        user_id = found.user_id if found else ""
        salt = self._random_bytes(recovery.SALT_BYTES)
        generated = make_fingerprints(state, request.request_id, user_id, recovery.RECOVERY_CODES, salt)
        await self._gateway.propose_or_raise(IssueOwnRecoveryCodes(key), request.request_id, context, generated)
        kept = state.read(RECOVERY_CODES, user_id.encode())
        if kept is None:
            raise CallError(ErrorKind.CODES_REPLACED)
        codes = recover_issued_codes(
            state, request.request_id, user_id, recovery.RECOVERY_CODES, kept.salt, kept.fingerprints
        )
        return messages.IssueOwnRecoveryCodesResponse(codes=codes)

    async def SetOwnPin(self, request: messages.SetOwnPinRequest, context: Context) -> messages.SetOwnPinResponse:
        old = fields.passcode("old_pin", request.old_pin) if request.old_pin else ""
        new = fields.passcode("new_pin", request.new_pin)
        state = await self._gateway.read_latest_state(context)
        user_id = self._session(state, request.session, for_pin=True).user_id
        origin = request_context_of(request.request_id, context)
        outcome = await self._sign_ins.set_own_pin(session_key(request.session), user_id, old, new, origin)
        return messages.SetOwnPinResponse(outcome=_PIN_OUTCOMES[outcome])

    # Phones and further details

    async def BeginPhone(self, request: messages.BeginPhoneRequest, context: Context) -> challenges_pb2.Challenge:
        if request.place not in _PLACES:
            raise invalid("place", "must be PHONE_PLACE_FIRST or PHONE_PLACE_BACKUP")
        if request.method not in {people_pb2.METHOD_PHONE_CALL, people_pb2.METHOD_TEXT_MESSAGE}:
            raise invalid("method", "must be METHOD_PHONE_CALL or METHOD_TEXT_MESSAGE")
        typed = fields.check_max_bytes("number", request.number, limits.USER_TEXT_BYTES_MAX)
        homes = [code for code, country in challenge_reads.list_countries(self._gateway.state) if country.home]
        number = number_of(typed, homes)
        if not number:
            raise invalid("number", "must be a phone number, such as +493012345678")
        key = session_key(request.session)
        method = Method(request.method)
        command = TryOwnPhone(key, number, _PLACES[request.place], method, language(request.language))
        result = await self._beginner.begin(command, request_context_of(request.request_id, context), lambda: (number,))
        response = self._challenges.response_to_begin(result, "", method)
        if result.reason in {Reason.METHOD_NOT_ALLOWED, Reason.COUNTRY_CLOSED}:  # the user has signed in, and may know
            response.reason = authentication.Reason.ValueType(result.reason)
        return response

    async def ConfirmPhone(
        self, request: messages.ConfirmPhoneRequest, context: Context
    ) -> messages.ConfirmPhoneResponse:
        code = "".join(fields.check_max_bytes("code", request.code, limits.PASSCODE_BYTES_MAX).split())
        command = ConfirmOwnPhone(session_key(request.session), challenge_id(request.challenge_id), code)
        result = await self._gateway.propose_or_raise(command, request.request_id, context)
        return messages.ConfirmPhoneResponse(confirmed=result.reason is Reason.ACCEPTED)

    async def SetOwnPerson(
        self, request: messages.SetOwnPersonRequest, context: Context
    ) -> messages.SetOwnPersonResponse:
        values = []
        if request.HasField("language"):
            values.append(("language", language(request.language)))
        if request.HasField("method"):
            values.append(("method", str(int(request.method))))
        if request.without_phone in _PLACES:
            values.append((_PLACES[request.without_phone], ""))
        command = SetOwnDetails(session_key(request.session), tuple(values))
        await self._gateway.propose_or_raise(command, request.request_id, context)
        return messages.SetOwnPersonResponse()

    async def ReportSignIn(
        self, request: messages.ReportSignInRequest, context: Context
    ) -> messages.ReportSignInResponse:
        command = ReportSignIn(session_key(request.session), request.at_ms)
        await self._gateway.propose_or_raise(command, request.request_id, context)
        return messages.ReportSignInResponse()

    async def ForgetOwnBrowser(
        self, request: browsers_pb2.ForgetOwnBrowserRequest, context: Context
    ) -> browsers_pb2.ForgetOwnBrowserResponse:
        command = ForgetOwnBrowser(session_key(request.session), browser_id(request.browser_id))
        await self._gateway.propose_or_raise(command, request.request_id, context)
        return browsers_pb2.ForgetOwnBrowserResponse()


_PIN_OUTCOMES: Final = {each: messages.SetOwnPinResponse.Outcome.Value(f"OUTCOME_{each.name}") for each in PinOutcome}


def session_key(secret: bytes) -> bytes:
    """The key of a session's record."""
    return expiring.key_of(fields.check_length("session", secret, expiring.KEY_BYTES))


def link_of(link: messages.Link) -> tuple[bytes, bytes]:
    """The key of the link's record, and the digest of the browser."""
    if not limits.BROWSER_BYTES_MIN <= len(link.browser) <= limits.BROWSER_BYTES_MAX:
        raise invalid("link.browser", f"must be {limits.BROWSER_BYTES_MIN} to {limits.BROWSER_BYTES_MAX} random bytes")
    return expiring.key_of(links.secret_of(link.secret)), blake2b(link.browser, digest_size=BROWSER_BYTES).digest()


def device_name(name: str) -> str:
    return fields.shown_text("name", name.strip(), limits.DEVICE_NAME_BYTES_MAX)


def _details(request: messages.BeginPasswordRequest | messages.FinishPasswordRequest) -> tuple[bytes, str]:
    """Return the session's key and the user's name. Exactly one of them is set."""
    if request.WhichOneof("person") == "session":
        return session_key(request.session), ""
    return b"", fields.user_id(request.user_id)
