"""Pushed authorization requests (RFC 9126), which an application sends directly before it redirects the user.

The browser cannot modify them. So the application can be trusted when it says that it has checked the user's password,
and phone methods are allowed.
"""

from collections.abc import Mapping, Sequence

import msgspec
from starlette.requests import Request
from starlette.responses import JSONResponse, Response

from frontends.oidc import asked
from frontends.oidc.asked import OidcRefusal, OidcRequest, Unanswerable
from frontends.oidc.clients import OidcClient, authenticate_client, credentials_in, explain_failed_authentication
from frontends.oidc.refusals import OidcRefusalLog
from frontends.web.forms import FormError, form_of
from frontends.web.languages import said
from frontends.web.site import WebSite

VALID_S = 60
PURPOSE = "watchword openid pushed 1"
PREFIX = "urn:ietf:params:oauth:request_uri:"


class PushedRequests:
    """Pushed requests are sealed into their `request_uri`, so that any web server can continue the sign-in."""

    def __init__(self, site: WebSite, clients: Mapping[str, OidcClient], acr_values: Sequence[str]) -> None:
        self._site = site
        self._clients = clients
        self._refusals = OidcRefusalLog(site.log, clients)
        self._acr_values = acr_values

    async def oidc_push(self, request: Request) -> Response:
        """Accept a pushed request (RFC 9126, section 2)."""
        header = request.headers.get("authorization", "")
        try:
            fields = await form_of(request)
        except FormError:
            return self._refusals.answer(
                credentials_in({}, header)[0], "invalid_request", "send a form with one value for each field"
            )
        claimed, _ = credentials_in(fields, header)
        client = authenticate_client(self._clients, fields, header)
        if client is None or not client.secret:
            return self._refusals.answer(claimed, "invalid_client", explain_failed_authentication(fields, header), 401)
        try:
            wanted = asked.check({**fields, "client_id": client.options.id}, self._clients, self._acr_values)
        except Unanswerable as why:
            return self._refusals.answer(claimed, "invalid_request", why.reason, sent=why.sent)
        except OidcRefusal as why:
            return self._refusals.answer(claimed, why.error, why.text, sent=why.sent)
        wanted = msgspec.structs.replace(wanted, password_checked=client.options.password_checked and bool(wanted.user))
        sealed = self._site.forms.seal(PURPOSE, wanted, VALID_S)
        return JSONResponse({"request_uri": PREFIX + sealed, "expires_in": VALID_S}, 201)

    def find(self, fields: Mapping[str, str]) -> OidcRequest:
        """Return the pushed request that the browser refers to. Raises Unanswerable."""
        sealed = fields["request_uri"].removeprefix(PREFIX)
        wanted = self._site.forms.open(PURPOSE, sealed, OidcRequest)
        if wanted is None or wanted.client != fields.get("client_id"):
            raise Unanswerable("request_uri", said("This request has expired."))
        return wanted
