"""The endpoints that plug-ins call, such as `/v/SECRET/validate/check`."""

import time
from dataclasses import replace

from joserfc import jwt
from joserfc.jwk import OctKey
from starlette.exceptions import HTTPException
from starlette.requests import Request
from starlette.responses import JSONResponse, Response
from starlette.routing import Route

from frontends.errors import AmbiguousDomain
from frontends.names import Domains, spellings
from frontends.plugins import answers
from frontends.plugins.clients import PluginClient, find_client, load_clients
from frontends.plugins.fields import WINDOWS_PASSKEY, address_of_user, decode_field, fields_of, passkey_of, user_of
from frontends.plugins.options import RELATED_ORIGINS, PluginsOptions
from frontends.plugins.sign_in import PluginAttempt, PluginRequests, refusal
from frontends.sign_in.sign_in import SignInAddress
from frontends.web.site import WebService, WebSite, address_of
from watchword import errors

PREFIX = "/v/"
TOKEN_S = 3600
TOKEN_KEY = OctKey.generate_key(256)
NOT_OFFERED = "Watchword does not have this call; see docs/plugins in its manual"
NO_ENROLLMENT = "Watchword enrolls devices itself; turn off enrollment in this plug-in"


def plugins_service(options: PluginsOptions, site: WebSite) -> WebService:
    """Create the service for `[plugins]`. Raises ConfigurationError."""
    calls = Calls(options, site)
    routes = [Route(PREFIX + "{secret}/{call:path}", calls.answer, methods=["GET", "POST"])]
    origins = sorted({origin for each in options.clients for origin in each.passkey_origins})

    async def related_origins(_: Request) -> Response:
        return JSONResponse({"origins": origins})

    if origins:
        routes.append(Route(RELATED_ORIGINS, related_origins))
    return WebService("plugins", tuple(routes), (), (PREFIX,))


class Calls:
    """Finds the client by its secret, and answers its call."""

    def __init__(self, options: PluginsOptions, site: WebSite) -> None:
        self._clients = load_clients(options.clients, site.directory)
        self._domains = Domains(options.domains, options.domain_aliases)
        self._sign_in = PluginRequests(site, options)
        self._log = site.log
        if self._domains.ambiguous:
            self._log.warning("ambiguous_domains", domains=", ".join(sorted(self._domains.ambiguous)))

    async def answer(self, request: Request) -> Response:
        address = address_of(request)
        client = find_client(self._clients, request.path_params["secret"])
        if client is None or not client.may_come_from(address):
            why = "wrong_secret" if client is None else "other_network"
            self._log.warning("plugin_refused", why=why, name=client.options.name if client else "", address=address)
            return JSONResponse({}, 404)  # the same for both
        try:
            fields = await self._fields(client, request)
        except HTTPException:
            malformed = answers.make_error_answer(400, "the request is not a form with one value for each field")
            return answers.unreadable_unless_accepted(malformed) if client.options.passkey_computers else malformed
        answer = await self._decide(client, request, fields, address)
        is_windows_passkey = client.options.has_passkeys and WINDOWS_PASSKEY in fields
        return answers.unreadable_unless_accepted(answer) if is_windows_passkey else answer

    async def _decide(
        self, client: PluginClient, request: Request, fields: dict[str, str], address: str
    ) -> JSONResponse:
        try:
            return await self._answer(client, request, fields, address)
        except errors.WatchwordError as error:
            self._log.warning("no_decision", why=error.reason)
            return answers.make_error_answer(
                503, "Signing in is not possible at the moment. Try again in a minute, with a new code."
            )

    async def _fields(self, client: PluginClient, request: Request) -> dict[str, str]:
        """The decoded fields."""
        options = client.options
        sent = await fields_of(request)
        if options.first_factor and not options.decode_twice:  # a password may look like an escape
            return sent
        user_agent = request.headers.get("user-agent", "")
        return {name: decode_field(value, options.decode_twice, user_agent) for name, value in sent.items()}

    async def _answer(
        self, client: PluginClient, request: Request, fields: dict[str, str], address: str
    ) -> JSONResponse:
        trusted = address_of_user(fields, "") if client.options.trust_address else ""
        origin = SignInAddress(address_of_user(fields, address), trusted)
        match request.method, request.path_params["call"].strip("/"):
            case "POST", "validate/check" | "validate/triggerchallenge" as call:
                attempt = PluginAttempt(
                    client,
                    origin,
                    typed=fields.get("pass", ""),
                    transaction_id=fields.get("transaction_id") or fields.get("state", ""),
                    has_left=request.is_disconnected,
                    passkey=passkey_of(fields) if client.options.has_passkeys else "",
                    sent_name=fields.get("user", ""),
                    triggers=call != "validate/check",
                )
                return await self._check(attempt, fields, address)
            case _, "validate/polltransaction":
                return await self._sign_in.poll(client, fields.get("transaction_id", ""))
            case "POST", "validate/offlinerefill":
                serial = fields.get("serial", "")
                refill_token = fields.get("refilltoken", "")
                return await self._sign_in.refill(client, origin, serial, refill_token)
            case "POST", "auth":
                return answers.service_token(_token())
            case _, "token" | "token/init":
                return answers.make_error_answer(403, NO_ENROLLMENT)
            case _:
                return answers.make_error_answer(404, NOT_OFFERED)

    async def _check(self, attempt: PluginAttempt, fields: dict[str, str], address: str) -> JSONResponse:
        """Add the user's name to the attempt, and answer it."""
        try:
            if not (user := user_of(fields, self._domains)):
                return answers.make_error_answer(400, "the field `user` is missing")
            others = tuple(sorted(spellings(user, self._domains.table)))
            return await self._sign_in.answer(replace(attempt, user=user, other_names=others))
        except AmbiguousDomain:
            self._log.warning(
                "plugin_refused", why="ambiguous_domain", name=attempt.client.options.name, address=address
            )
        except errors.InvalidArgument:
            pass  # a name or a passcode is too long, or has control characters
        return refusal(attempt, self._sign_in.prompts.rejected)


def _token() -> str:
    """Issue the token that plug-ins request before a challenge. It is never checked: the secret in the URL is."""
    now = int(time.time())
    return jwt.encode({"alg": "HS256"}, {"iat": now, "exp": now + TOKEN_S, "role": "admin"}, TOKEN_KEY)
