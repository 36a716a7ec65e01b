"""The client's calls for servers of the Watchword app."""

import time
from collections.abc import Collection, Sequence

from watchword.calls import Calls
from watchword.challenge_calls import LOOK_S
from watchword.v1 import app_pb2 as app
from watchword.v1 import store_app_pb2 as store
from watchword.verification import text

WAIT_S = 60.0


class AppCalls(Calls):
    """A part of `InternalClient`, for a certificate with the role `relay`. See `app.proto`.

    Calls with a `visit` raise `FailedPrecondition` with the reason VISIT_OVER if the device has to open a new one.
    """

    async def begin_activation(self, code: str) -> str:
        """Return the browser's options, as JSON, for creating the device's passkey. Empty if the code is invalid."""
        request = app.BeginActivationRequest(code=text("code", code))
        return (await self._call(lambda stubs: stubs.app.BeginActivation, request)).passkey_options

    async def activate(
        self, code: str, passkey: str, *, name: str = "", request_id: str | None = None
    ) -> app.ActivateResponse:
        """Register a phone with its single-use activation code. `passkey` is the browser's response."""
        request = app.ActivateRequest(
            request_id=self._request_id(request_id),
            code=text("code", code),
            passkey=text("passkey", passkey),
            name=text("name", name),
        )
        return await self._call(lambda stubs: stubs.app.Activate, request)

    async def begin_visit(self) -> str:
        """Return the browser's options, as JSON, for requesting the device's passkey."""
        return (await self._call(lambda stubs: stubs.app.BeginVisit, app.BeginVisitRequest())).passkey_options

    async def open_visit(self, passkey: str, *, request_id: str | None = None) -> app.OpenVisitResponse:
        """Give the device a new visit secret. It is empty if the passkey is not that of an app device."""
        request = app.OpenVisitRequest(request_id=self._request_id(request_id), passkey=text("passkey", passkey))
        return await self._call(lambda stubs: stubs.app.OpenVisit, request)

    async def get_questions(
        self, visit: bytes, known: Collection[str] | None = None, *, timeout_s: float = WAIT_S
    ) -> app.GetQuestionsResponse:
        """Return the user's pending sign-in requests.

        With `known`, the ids of the requests that the page shows, wait up to `timeout_s` for the pending ones to
        change.
        """
        request = app.GetQuestionsRequest(visit=visit, known=known or (), wait=known is not None)
        until_s = time.monotonic() + timeout_s
        while True:
            # Each call is short, so that the client soon fails over from a node that hangs.
            left_s = max(until_s - time.monotonic(), LOOK_S) if request.wait else None
            answer = await self._call(lambda stubs: stubs.app.GetQuestions, request, left_s)
            is_same = {each.question_id for each in answer.questions} == set(request.known)
            if not request.wait or not is_same or time.monotonic() >= until_s:
                return answer

    async def answer(
        self,
        visit: bytes,
        question_id: str,
        answer: app.Answer.ValueType,
        *,
        number: str = "",
        passkey: str = "",
        request_id: str | None = None,
    ) -> app.AnswerResponse.Outcome.ValueType:
        """Answer a sign-in request. `number` and `passkey` are only for an approval."""
        request = app.AnswerRequest(
            request_id=self._request_id(request_id),
            visit=visit,
            question_id=text("question_id", question_id),
            answer=answer,
            number=text("number", number),
            passkey=text("passkey", passkey),
        )
        return (await self._call(lambda stubs: stubs.app.Answer, request)).outcome

    async def set_push(
        self, visit: bytes, address: str = "", p256dh: bytes = b"", auth: bytes = b"", *, request_id: str | None = None
    ) -> None:
        """Set the device's push URL, or remove it if `address` is empty. Call this whenever the app is opened."""
        request = app.SetPushRequest(
            request_id=self._request_id(request_id),
            visit=visit,
            address=text("address", address),
            p256dh=p256dh,
            auth=auth,
        )
        await self._call(lambda stubs: stubs.app.SetPush, request)

    # Phones with privacyIDEA Authenticator: see `store_app.proto`

    async def enrol_phone(
        self, serial: str, code: str, public_key: bytes, *, request_id: str | None = None
    ) -> store.EnrolPhoneResponse:
        """Register a phone with its single-use activation code."""
        request = store.EnrolPhoneRequest(
            request_id=self._request_id(request_id),
            serial=text("serial", serial),
            code=text("code", code),
            public_key=public_key,
        )
        return await self._call(lambda stubs: stubs.store_app.EnrolPhone, request)

    async def list_signed(self, serial: str, timestamp: str, signature: bytes) -> Sequence[store.SignedQuestion]:
        """Return the pending requests of this phone's user. Raises InvalidArgument without a recent signature."""
        request = store.ListSignedRequest(
            serial=text("serial", serial), timestamp=text("timestamp", timestamp), signature=signature
        )
        return (await self._call(lambda stubs: stubs.store_app.ListSigned, request)).questions

    async def answer_signed(
        self, answer: store.AnswerSignedRequest, *, request_id: str | None = None
    ) -> app.AnswerResponse.Outcome.ValueType:
        """Answer a sign-in request. The request id in `answer` is ignored."""
        request = store.AnswerSignedRequest()
        request.CopyFrom(answer)
        request.request_id = self._request_id(request_id)
        return (await self._call(lambda stubs: stubs.store_app.AnswerSigned, request)).outcome
