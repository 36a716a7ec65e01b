"""The `end_session_endpoint` of OpenID Connect RP-Initiated Logout 1.0."""

from collections.abc import Mapping
from typing import Final

import msgspec
from starlette.requests import Request
from starlette.responses import Response

from frontends.oidc.clients import OidcClient
from frontends.oidc.refusals import OidcRefusalLog
from frontends.web.returning import back_to
from frontends.web.sign_out import SignOutPages, SignOutRequest
from frontends.web.signing import SigningKeys
from frontends.web.site import WebSite
from frontends.web_applications import STATE_CHARACTERS_MAX

ANSWER: Final = "/oidc/leave"


class OidcSignOut:
    """A faulty request still lets the user sign out, after a confirmation, but doesn't return to the application."""

    def __init__(
        self, site: WebSite, issuer: str, clients: Mapping[str, OidcClient], signing_keys: SigningKeys
    ) -> None:
        self._site = site
        self._issuer = issuer
        self._clients = clients
        self._signing_keys = signing_keys
        self._refusals = OidcRefusalLog(site.log, clients)
        self._pages = SignOutPages(site, ANSWER, self._go_back)

    async def begin(self, request: Request, fields: Mapping[str, str]) -> Response:
        return await self._pages.begin(request, self._parse_request(fields))

    async def oidc_leave(self, request: Request) -> Response:
        return await self._pages.answer(request)

    def _parse_request(self, fields: Mapping[str, str]) -> SignOutRequest:
        client_id = fields.get("client_id", "")
        index = ""
        if hint := fields.get("id_token_hint"):
            claims = self._signing_keys.verified(hint) or {}  # an expired token still names its session
            if claims.get("iss") != self._issuer or client_id not in {"", claims.get("aud")}:
                self._refusals.log(client_id, "invalid_request", "sign-out: id_token_hint is not ours for this client")
                return SignOutRequest()
            client_id = claims["aud"]
            index = claims.get("sid", "")
        if (client := self._clients.get(client_id)) is None:
            return SignOutRequest()
        options = client.options
        uri = fields.get("post_logout_redirect_uri", "")
        state = fields.get("state", "")
        asked = SignOutRequest(options.key, options.name, index)
        if uri in options.post_logout_redirect_uris and len(state) <= STATE_CHARACTERS_MAX:
            return msgspec.structs.replace(asked, context=msgspec.msgpack.encode((client_id, uri, state)))
        if uri:
            cause = "sign-out: the URI is not in post_logout_redirect_uris, or state is too long"
            self._refusals.log(client_id, "invalid_request", cause, uri)
            return msgspec.structs.replace(asked, index="")
        return asked

    def _go_back(self, asked: SignOutRequest) -> Response | None:
        client_id, uri, state = msgspec.msgpack.decode(asked.context, type=tuple[str, str, str])
        if (client := self._clients.get(client_id)) is None or uri not in client.options.post_logout_redirect_uris:
            return None
        return back_to(self._site.pages, uri, {"state": state} if state else {}, is_posted=False)
