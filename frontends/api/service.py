"""The routes of `[api]`. It forwards each call with the script's key, and the cluster decides what that key may do."""

from pathlib import Path
from time import monotonic
from typing import Final

from starlette.requests import Request
from starlette.responses import JSONResponse, Response
from starlette.routing import Route

from frontends.addresses import parse_network
from frontends.api import messages
from frontends.api.options import ApiOptions
from frontends.web.limits import RateLimit
from frontends.web.site import WebService, WebSite, address_of
from watchword import api_keys, errors
from watchword.v1.administration_pb2 import GetUserRequest

ROOT: Final = "/api/"
DOCUMENT: Final = Path(__file__).with_name("openapi.json")
VERBS: Final = ("GET", "POST", "PUT", "PATCH", "DELETE", "OPTIONS", "TRACE", "QUERY")  # all get a JSON response
JSON: Final = "application/json; charset=utf-8"  # Windows PowerShell assumes ISO-8859-1 otherwise
WRONG_KEYS_MAX: Final = 30  # from one address; after these, one more each second
ACCEPTED_MAX: Final = 10_000
HEADERS: Final = {401: {"www-authenticate": "Bearer"}, 429: {"retry-after": "1"}, 503: {"retry-after": "1"}}


def api_service(options: ApiOptions, site: WebSite) -> WebService:
    """Create the service for `[api]`. Raises ConfigurationError."""
    route = Route(ROOT + "{path:path}", Api(site).api_call, methods=VERBS)
    networks = tuple(parse_network(each, "api.networks") for each in options.networks)
    return WebService("api", (route,), from_programs=(ROOT,), refusal=failure, networks=networks)


def failure(status: int, reason: str, message: str, advice: str = "", field: str = "") -> Response:
    document = {"reason": reason.upper(), "message": message, "advice": advice, "field": field}
    return JSONResponse(document, status, HEADERS.get(status), JSON)


class Api:
    def __init__(self, site: WebSite) -> None:
        self._client = site.sign_ins.cluster
        self._log = site.log
        self._document = DOCUMENT.read_bytes()
        self._wrong_keys = RateLimit(1, WRONG_KEYS_MAX)
        # Keys' digests, with addresses from which they have worked. The cluster still checks the key with each call.
        self._accepted: set[tuple[bytes, str]] = set()

    async def api_call(self, request: Request) -> Response:
        path = request.scope["path"]
        is_document = path == messages.PREFIX + DOCUMENT.name
        if not is_document and path not in messages.METHODS:
            return failure(404, "NO_SUCH_METHOD", "the API has no such method", f"see {messages.PREFIX}{DOCUMENT.name}")
        allowed = ("GET", "HEAD") if is_document else ("POST",)
        if request.method not in allowed:
            response = failure(
                405, "WRONG_HTTP_METHOD", f"this URL does not take {request.method}", f"use {allowed[0]}"
            )
            response.headers["allow"] = ", ".join(allowed)
            return response
        if is_document:
            return Response(self._document, media_type=JSON)
        return await self._call(request)

    async def _call(self, request: Request) -> Response:
        scheme, _, key = request.headers.get("authorization", "").partition(" ")
        key = key.strip() if scheme.lower() == "bearer" else ""
        address = address_of(request).partition("%")[0]
        caller = (api_keys.digest_of(key), address)
        method = messages.METHODS[request.scope["path"]]
        try:
            if caller not in self._accepted:
                await self._check_key(key, address)
                if len(self._accepted) >= ACCEPTED_MAX:
                    self._accepted.pop()
                self._accepted.add(caller)
            message = messages.request_of(method, await request.body(), request.headers.get("idempotency-key"))
            response = await self._client.call_with_key(method, message, key, address)
        except errors.WatchwordError as error:
            status = messages.status_of(error)
            if status == 401:
                self._accepted.discard(caller)
                self._wrong_keys.allows(address, monotonic())
            if status in {401, 403, 429} or status >= 500:
                name = api_keys.name_in(key)
                self._log.warning("api_refused", why=error.reason, name=name, method=method.name, address=address)
            return failure(status, error.reason, error.message, error.advice, getattr(error, "field", ""))
        return JSONResponse(messages.response_to_json(response), media_type=JSON)

    async def _check_key(self, key: str, address: str) -> None:
        """Raise WatchwordError unless the cluster accepts the key from this address.

        Nodes check the key before the role and the fields, so an empty request tests it, in every release.
        """
        if self._wrong_keys.is_reached(address, monotonic()):
            raise errors.Overloaded(
                "too many calls from this IP address had no valid API key",
                reason="TOO_MANY_WRONG_KEYS",
                advice="correct or stop the script that sends them, then try again",
            )
        if not api_keys.name_in(key):
            raise errors.NotAllowed(
                "the request has no API key, or an incomplete one",
                reason="API_KEY_MISSING",
                advice="send the header `Authorization: Bearer KEY`, with a key from `watchword api-key add`",
            )
        get_user = messages.METHODS[f"{messages.PREFIX}Administration/GetUser"]
        try:
            await self._client.call_with_key(get_user, GetUserRequest(), key, address)
        except (errors.InvalidArgument, errors.NotAllowed) as error:
            if isinstance(error, errors.NotAllowed) and error.reason != "NOT_ALLOWED":  # more than a missing role
                raise
