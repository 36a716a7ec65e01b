"""The endpoints that applications call directly: the token endpoint and the UserInfo endpoint."""

import secrets
from collections.abc import Mapping
from contextlib import suppress

from msgspec import Struct, field
from msgspec.structs import replace
from starlette.requests import Request
from starlette.responses import JSONResponse, Response

from frontends.oidc.clients import OidcClient, authenticate_client, credentials_in, explain_failed_authentication
from frontends.oidc.codes import CodeContents, Codes
from frontends.oidc.refusals import OidcRefusalLog, error_answer
from frontends.oidc.user_claims import NAMES, UserClaims, scopes_of
from frontends.web.forms import FormError, form_of
from frontends.web.signing import SigningKeys
from frontends.web.site import WebSite
from watchword.errors import WatchwordError
from watchword.methods import AMR

AUTHENTICATION_METHODS = ["client_secret_basic", "client_secret_post", "none"]
ACCESS = "openid access"
INDEX_BYTES = 16


class AccessTokenContents(Struct, frozen=True, array_like=True):
    """The contents of an access token. Only our own UserInfo endpoint accepts it."""

    subject: str
    claims: UserClaims = field(default_factory=dict)
    client: str = ""
    user: str = ""
    holder: str = ""  # as in `CodeContents`
    generation: int = 0


class Tokens:
    def __init__(
        self, issuer: str, clients: Mapping[str, OidcClient], codes: Codes, signing_keys: SigningKeys, site: WebSite
    ) -> None:
        self._issuer = issuer
        self._clients = clients
        self._refusals = OidcRefusalLog(site.log, clients)
        self._codes = codes
        self._signing_keys = signing_keys
        self._site = site

    async def oidc_token(self, request: Request) -> Response:
        """Exchange a code for tokens (OpenID Connect Core 1.0, section 3.1.3)."""
        header = request.headers.get("authorization", "")
        try:
            fields = await form_of(request)
        except FormError:
            return self._refusals.answer(
                credentials_in({}, header)[0], "invalid_request", "send a form with one value for each field"
            )
        claimed, _ = credentials_in(fields, header)
        client = authenticate_client(self._clients, fields, header)
        if client is None:
            headers = {"www-authenticate": f'Basic realm="{self._issuer}"'}
            return self._refusals.answer(
                claimed, "invalid_client", explain_failed_authentication(fields, header), 401, headers
            )
        if (grant := fields.get("grant_type", "")) != "authorization_code":
            return self._refusals.answer(
                claimed, "unsupported_grant_type", "grant_type must be authorization_code", sent=grant
            )
        try:
            answered = await self._codes.exchange(
                fields.get("code", ""),
                client.options.id,
                fields.get("redirect_uri", ""),
                fields.get("code_verifier", ""),
            )
        except WatchwordError as error:
            return self._unavailable(error)
        if answered is None:
            return self._refusals.answer(
                claimed,
                "invalid_grant",
                "the code is invalid, expired, already used, or was issued for another request",
                sent=fields.get("redirect_uri", "").partition("?")[0],  # a faulty client repeats the code in its query
            )
        of_user = {name: value for name, value in answered.claims.items() if name in NAMES}
        access = AccessTokenContents(
            answered.subject, of_user, answered.client, answered.user, answered.holder, answered.generation
        )
        try:
            if client.options.backchannel_logout_uri:
                if not (index := await self._record(client, access, answered)):
                    return self._refusals.answer(claimed, "invalid_grant", "the user has lost access since the sign-in")
                answered = replace(answered, claims=answered.claims | {"sid": index.hex()})
        except WatchwordError as error:
            return self._unavailable(error)
        lifetime_s = client.options.token_lifetime_s
        return JSONResponse(
            {
                "access_token": self._site.forms.seal(ACCESS, access, lifetime_s),
                "token_type": "Bearer",
                "expires_in": lifetime_s,
                "scope": answered.scope or " ".join(scopes_of(of_user)),
                "id_token": self._id_token(answered, lifetime_s),
            }
        )

    async def _record(self, client: OidcClient, access: AccessTokenContents, answered: CodeContents) -> bytes:
        """Tell the cluster what a logout must name, and return the `sid`.

        A revocation before that has sent no logout, so it returns nothing, and the code is refused.
        """
        cluster = self._site.cluster
        named = (access.user, client.options.key, access.subject.encode())
        index = bytes.fromhex(str(answered.claims.get("sid", ""))) or secrets.token_bytes(INDEX_BYTES)
        if "sid" not in answered.claims:
            index = await cluster.record_without_session(*named, index)
        elif not await cluster.record_signed_in(*named, index):
            return b""
        return index if await self._site.sign_ins.is_active(access.user, access.holder, access.generation) else b""

    def _id_token(self, answered: CodeContents, lifetime_s: int) -> str:
        now_s = int(self._site.now_s())
        claims = {
            "iss": self._issuer,
            "sub": answered.subject,
            "aud": answered.client,
            "iat": now_s,
            "exp": now_s + lifetime_s,
            "auth_time": answered.remembered_s or now_s,  # a code is valid for about a minute
            "acr": answered.acr,
            "amr": [AMR[answered.fallback or answered.method]] if answered.method else [],
            "nonce": answered.nonce,
        }
        return self._signing_keys.sign({name: value for name, value in claims.items() if value} | answered.claims)

    async def oidc_userinfo(self, request: Request) -> Response:
        """Return the user's claims (OpenID Connect Core 1.0, section 5.3), unless the user has lost access since."""
        tokens = await _tokens_in(request)
        if len(tokens) > 1:
            return error_answer("invalid_request", "the header and the form have different access tokens")
        access = self._site.forms.open(ACCESS, tokens.pop(), AccessTokenContents) if tokens else None
        try:
            if access is not None and await self._stands(access):
                return JSONResponse({"sub": access.subject, **access.claims})
        except WatchwordError as error:
            return self._unavailable(error)
        headers = {"www-authenticate": 'Bearer error="invalid_token"'}
        return error_answer("invalid_token", "the access token is invalid or expired", 401, headers)

    async def _stands(self, access: AccessTokenContents) -> bool:
        if access.client in self._clients and await self._site.sign_ins.is_active(
            access.user, access.holder, access.generation
        ):
            return True
        cause = "UserInfo: the sign-in was revoked, the user was renamed or deleted, or the application was removed"
        self._refusals.log(access.client, "invalid_token", cause)
        return False

    def _unavailable(self, error: WatchwordError) -> Response:
        self._site.log.warning("no_decision", why=error.reason)
        return error_answer("temporarily_unavailable", "the cluster does not answer", 503)


async def _tokens_in(request: Request) -> set[str]:
    """The access tokens in the header and in a posted form (RFC 6750, sections 2.1 and 2.2)."""
    kind, _, token = request.headers.get("authorization", "").partition(" ")
    found = {token.strip() if kind.lower() == "bearer" else ""}
    if request.method == "POST":
        with suppress(FormError):
            found.add((await form_of(request)).get("access_token", ""))
    return found - {""}
