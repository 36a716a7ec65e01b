"""The endpoint for privacyIDEA Authenticator, with requests and responses in the format that it expects.

The phone signs its messages, and a node signs the approval requests. This endpoint only relays both.
"""

from base64 import b32decode, b32encode, b64decode, b64encode
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Final

from starlette.requests import Request
from starlette.responses import JSONResponse, Response
from starlette.routing import Route

from frontends.app.notices import ACTIVATION_NOTICES, WRONG
from frontends.web.forms import FormError, fields_of
from frontends.web.languages import said, translated
from frontends.web.site import WebSite
from watchword import errors
from watchword.app_calls import AppCalls
from watchword.v1 import app_pb2 as app
from watchword.v1.store_app_pb2 import AnswerSignedRequest, SignedQuestion

PATH: Final = "/store-app"
SSL_VERIFY: Final = "1"  # the phone checks our certificate
DONE: Final = {
    app.AnswerResponse.OUTCOME_APPROVED,
    app.AnswerResponse.OUTCOME_DECLINED,
    app.AnswerResponse.OUTCOME_BLOCKED,
}
FAILED: Final = said("That didn’t work. Try again.")
Fields = Mapping[str, str]


@dataclass(frozen=True, slots=True)
class StoreApp:
    site: WebSite
    cluster: AppCalls

    def routes(self) -> tuple[Route, ...]:
        return (Route(PATH, self.store_app, methods=["GET", "POST"]),)

    async def store_app(self, request: Request) -> Response:
        try:
            if request.method == "GET":
                return await self._ask(request.query_params)
            return await self._handle_post(fields_of(await request.body()))
        except FormError, ValueError, KeyError:
            return _make_error_response(400, FAILED)
        except errors.InvalidArgument as error:
            return _make_error_response(400, error.message)
        except errors.WatchwordError as error:
            self.site.log.warning("no_decision", why=error.reason)
            return _make_error_response(503, FAILED)

    async def _handle_post(self, fields: Fields) -> Response:
        if "enrollment_credential" in fields:
            return await self._enroll(fields)
        if "nonce" in fields:
            return await self._answer(fields)
        return _make_result(value=True)  # an iPhone's first contact, or a token for Google's push service

    async def _enroll(self, fields: Fields) -> Response:
        serial = fields["serial"]
        code = fields["enrollment_credential"]
        key = b64decode(fields["pubkey"].replace(" ", "+").translate(_STANDARD), validate=True)
        enrolled = await self.cluster.enrol_phone(serial, code, key, request_id=self._request_id(fields))
        if enrolled.outcome != app.ActivateResponse.OUTCOME_ACTIVATED:
            return _make_error_response(400, WRONG[ACTIVATION_NOTICES[enrolled.outcome]])
        return _make_result(value=True, public_key=b64encode(enrolled.public_key).decode())

    async def _ask(self, fields: Fields) -> Response:
        serial = fields["serial"]
        found = await self.cluster.list_signed(serial, fields["timestamp"], b32decode(fields["signature"]))
        return _make_result(value=[_challenge(serial, question) for question in found])

    async def _answer(self, fields: Fields) -> Response:
        given = AnswerSignedRequest(
            serial=fields["serial"],
            nonce=fields["nonce"],
            decline=fields.get("decline", "") in {"1", "True", "true"},
            decline_reason=fields.get("decline_reason", ""),
            number=fields.get("presence_answer", ""),
            signature=b32decode(fields["signature"]),
        )
        outcome = await self.cluster.answer_signed(given, request_id=self._request_id(fields))
        return _make_result(value=outcome in DONE)

    def _request_id(self, fields: Fields) -> str:
        """Derive the request ID from the fields, since the app resends a request that got no response."""
        return self.site.forms.request_id("store app", *(f"{name}={fields[name]}" for name in sorted(fields)))


_STANDARD: Final = str.maketrans("-_", "+/")


def _challenge(serial: str, question: SignedQuestion) -> dict[str, str]:
    numbers = {"require_presence": ",".join(question.numbers), "version": "2"} if question.numbers else {}
    return {
        "nonce": question.nonce,
        "url": question.url,
        "serial": serial,
        "question": question.question,
        "title": question.title,
        "sslverify": SSL_VERIFY,
        "signature": b32encode(question.signature).decode(),
        "capabilities": question.capabilities,
        "capabilities_signature": b32encode(question.capabilities_signature).decode(),
        **numbers,
    }


def _make_result(value: object, **detail: str) -> JSONResponse:
    return JSONResponse({"id": 1, "jsonrpc": "2.0", "result": {"status": True, "value": value}, "detail": detail})


def _make_error_response(status: int, message: str) -> JSONResponse:
    error = {"code": status, "message": translated(message)}
    return JSONResponse({"id": 1, "jsonrpc": "2.0", "result": {"status": False, "error": error}}, status)
