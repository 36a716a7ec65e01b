"""The routes of `[api]`. It forwards each call with the script's key, and the cluster decides what that key may do."""

from pathlib import Path
from typing import Final, cast

from starlette.requests import Request
from starlette.responses import JSONResponse, Response
from starlette.routing import Route

from frontends.addresses import parse_network
from frontends.api import messages
from frontends.api.options import ApiOptions
from frontends.web.site import Service, Site, address_of
from watchword import api_keys, errors
from watchword.client import Client

ROOT: Final = "/api/"
DOCUMENT: Final = Path(__file__).with_name("openapi.json")
VERBS: Final = ("GET", "POST", "PUT", "PATCH", "DELETE", "OPTIONS", "TRACE", "QUERY")  # all get a JSON response
KEYS_SINCE: Final = 7  # the command version
HEADERS: Final = {401: {"www-authenticate": "Bearer"}, 429: {"retry-after": "1"}, 503: {"retry-after": "1"}}


def api_service(options: ApiOptions, site: Site) -> Service:
    """Create the service for `[api]`. Raises ConfigurationError."""
    route = Route(ROOT + "{path:path}", Api(site).api_call, methods=VERBS)
    networks = tuple(parse_network(each, "api.networks") for each in options.networks)
    return Service("api", (route,), from_programs=(ROOT,), refusal=failure, networks=networks)


def failure(status: int, reason: str, message: str, advice: str = "", field: str = "") -> Response:
    document = {"reason": reason.upper(), "message": message, "advice": advice, "field": field}
    return JSONResponse(document, status, HEADERS.get(status))


class Api:
    def __init__(self, site: Site) -> None:
        self._client = cast("Client", site.cluster)
        self._log = site.log
        self._document = DOCUMENT.read_bytes()
        self._has_keys = False  # whether all nodes are known to check keys

    async def api_call(self, request: Request) -> Response:
        path, address = request.scope["path"], address_of(request)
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
            return Response(self._document, media_type="application/json")
        try:
            return await self._forward(request, address)
        except errors.WatchwordError as error:
            status = messages.status_of(error)
            if status in {401, 403} or status >= 500:
                self._log.warning("api_refused", why=error.reason, address=address)
            return failure(status, error.reason, error.message, error.advice, getattr(error, "field", ""))

    async def _forward(self, request: Request, address: str) -> Response:
        scheme, _, key = request.headers.get("authorization", "").partition(" ")
        key = key.strip()
        if scheme.lower() != "bearer" or not api_keys.name_in(key):
            raise errors.NotAllowed(
                "the request has no API key, or an incomplete one",
                reason="API_KEY_MISSING",
                advice="send the header `Authorization: Bearer KEY`, with a key from `watchword api-key add`",
            )
        method = messages.METHODS[request.scope["path"]]
        message = messages.request_of(method, await request.body(), request.headers.get("idempotency-key"))
        await self._check_version()
        response = await self._client.call_with_key(method, message, key, address.partition("%")[0])
        return JSONResponse(messages.document_of(response))

    async def _check_version(self) -> None:
        """A node of release 0.2.0 would ignore the key, and give the script the roles of this server's certificate."""
        self._has_keys = self._has_keys or (await self._client.get_status()).command_version >= KEYS_SINCE
        if not self._has_keys:
            advice = "upgrade all nodes, then try again"
            raise errors.FailedPrecondition("a node is too old for API keys", reason="CLUSTER_VERSION", advice=advice)
