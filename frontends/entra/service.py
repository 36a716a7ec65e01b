"""The routes of `[entra]`: the metadata for Microsoft, and the pages between its request and our response."""

from dataclasses import dataclass
from functools import cached_property
from uuid import UUID

import msgspec
from starlette.requests import Request
from starlette.responses import JSONResponse, Response
from starlette.routing import Route

from connectors.outgoing import http_access
from frontends.entra.asked import (
    AMR,
    EntraRequest,
    NotAsked,
    claims_of,
    key_id,
    other_factor,
    user_of,
    validate_request,
)
from frontends.entra.clouds import Cloud, cloud_of
from frontends.entra.hint_keys import FileKeys, HintKeys, MicrosoftKeys
from frontends.entra.options import EntraOptions
from frontends.entra.users import UsersFile, bound_otherwise
from frontends.sign_in import finishing
from frontends.sign_in.questions import VALID_S, SignInQuestion, SignInResult
from frontends.web.claims import Unmet
from frontends.web.forms import form_of
from frontends.web.languages import said
from frontends.web.sign_in_flow import NewSignIn, PageExchange, SignInFlow
from frontends.web.signing import SigningKeys
from frontends.web.site import WebService, WebSite, sign_in_address
from watchword.errors import Unavailable

DISCOVERY = "/entra/.well-known/openid-configuration"
AUTHORIZE = "/entra/authorize"
ANSWER = "/entra/answer"
TOKEN_S = VALID_S + 300  # counted from the moment when the page was shown


def entra_service(options: EntraOptions, site: WebSite) -> WebService:
    """Build the routes. Raises ConfigurationError."""
    cloud = cloud_of(options)
    stand_in = options.stand_in
    access = http_access(options, site.directory, "entra.")
    hint_keys: HintKeys = (
        FileKeys(site.directory / stand_in.keys_file) if stand_in else MicrosoftKeys(cloud.discovery, site.log, access)
    )
    pages = EntraPages(
        options=options,
        site=site,
        cloud=cloud,
        hint_keys=hint_keys,
        signing_keys=SigningKeys.load(options.signing_keys, site.directory, "entra.signing_keys", site.now_s),
        people=UsersFile(site.directory / options.people_file if options.people_file else None, site.log),
    )
    return WebService(
        "entra",
        (
            Route(DISCOVERY, pages.entra_discovery),
            Route("/entra/keys", pages.entra_keys),
            Route(AUTHORIZE, pages.entra_authorize, methods=["POST"]),
            Route(ANSWER, pages.entra_answer, methods=["GET", "POST"]),
        ),
        from_other_sites=(AUTHORIZE,),
        without_cookies=(ANSWER,),
        background=(hint_keys.keep_fresh,),
    )


@dataclass(frozen=True)
class EntraPages:
    """The route handlers for Microsoft Entra ID sign-ins."""

    options: EntraOptions
    site: WebSite
    cloud: Cloud
    hint_keys: HintKeys
    signing_keys: SigningKeys
    people: UsersFile

    @cached_property
    def flow(self) -> SignInFlow:
        return SignInFlow(self.site, "entra", ANSWER)

    @property
    def issuer(self) -> str:
        return f"{self.site.base}/entra"

    @property
    def _name(self) -> str:
        return self.options.application_key or self.options.application

    async def entra_discovery(self, _: Request) -> Response:
        """Serve the provider metadata (OpenID Connect Discovery 1.0, section 3)."""
        return JSONResponse(
            {
                "issuer": self.issuer,
                "authorization_endpoint": f"{self.site.base}{AUTHORIZE}",
                "jwks_uri": f"{self.issuer}/keys",
                "scopes_supported": ["openid"],
                "response_types_supported": ["id_token"],
                "response_modes_supported": ["form_post"],
                "grant_types_supported": ["implicit"],
                "subject_types_supported": ["public"],
                "id_token_signing_alg_values_supported": ["RS256"],
                "claim_types_supported": ["normal"],
                "claims_supported": ["iss", "sub", "aud", "exp", "iat", "nonce", "acr", "amr"],
                "claims_parameter_supported": True,
                "request_parameter_supported": False,
                "request_uri_parameter_supported": False,
            }
        )

    async def entra_keys(self, _: Request) -> Response:
        return JSONResponse(self.signing_keys.public_key_set())

    async def entra_authorize(self, request: Request) -> Response:
        """Handle Microsoft's authorization request, which the user's browser posts."""
        form = await form_of(request)
        try:
            question = await self._question(form)
        except NotAsked as why:
            return self._refuse(why, _uuid(form.get("client-request-id")))
        return await self._sign_in(request, NewSignIn(question))

    def _refuse(self, why: NotAsked, correlation_id: str = "") -> Response:
        self.site.log.warning("sign_in_refused", why=why.reason, application=self._name, correlation_id=correlation_id)
        title = said("We couldn’t sign you in")
        return self.site.pages.problem(400, title, *why.sentences, reference=correlation_id)

    async def _question(self, form: dict[str, str]) -> SignInQuestion:
        """Validate the request and identify the user. Raises NotAsked or WatchwordError."""
        wanted, methods = validate_request(form, self.options, self.cloud)
        hint = form.get("id_token_hint", "")
        key = await self.hint_keys.find(key_id(hint))
        if key is None and self.hint_keys.problem:
            raise Unavailable("Microsoft's keys can't be read", reason="HINT_KEYS_UNAVAILABLE")
        person = user_of(claims_of(hint, key), self.options, self.cloud, self.site.now_s())
        user, is_bound = await self.people.people().match(person, self.options, self.site.sign_ins)
        wanted = msgspec.structs.replace(wanted, subject=person.subject, unbound="" if is_bound else person.account)
        question = SignInQuestion(
            user,
            person.shown or user,
            self.options.application,
            msgspec.msgpack.encode(wanted),
            phones=True,
            passkeys=True,
            methods=tuple(sorted(methods)),
            key=self.options.application_key,
            needs_factor=True,
            max_age_s=None if is_bound else 0,  # only a fresh second factor binds an account
        )
        if not await self.flow.is_answerable(question):
            raise other_factor()
        return question

    async def entra_answer(self, request: Request) -> Response:
        """Handle the user's input, and respond to Microsoft once the sign-in is complete."""
        return await self._sign_in(request)

    async def _sign_in(self, request: Request, new: NewSignIn | None = None) -> Response:
        async with self.flow.exchange(request, new) as exchange:
            if answered := await exchange.run():
                exchange.response = await self._finish(request, exchange, answered)
        return exchange.response

    async def _finish(self, request: Request, exchange: PageExchange, answered: SignInResult) -> Response:
        wanted = msgspec.msgpack.decode(answered.question.context, type=EntraRequest)
        if not answered.accepted or not answered.method:  # Microsoft takes any token for a second factor
            return self._back("web/pages/onward.html", wanted, error="access_denied")
        sign_ins = self.site.sign_ins
        address = sign_in_address(request)
        is_bound = not wanted.unbound or await finishing.bind(sign_ins, address, answered, wanted.unbound)
        terms = finishing.ApplicationTerms(frozenset(answered.question.methods), unsuitable=not is_bound)
        found = await exchange.conclude(answered, terms)
        if isinstance(found, Response):
            return found
        if isinstance(found, Unmet):
            return self._refuse(bound_otherwise())
        return self._back("entra/pages/accepted.html", wanted, id_token=self._token(wanted, answered))

    def _token(self, wanted: EntraRequest, answered: SignInResult) -> str:
        """Sign the ID token. A form that is submitted twice gets the same token."""
        return self.signing_keys.sign(
            {
                "iss": self.issuer,
                "aud": self.options.client_id,
                "sub": wanted.subject,
                "iat": answered.at_s,
                "exp": answered.at_s + TOKEN_S,
                "nonce": wanted.nonce,
                "acr": wanted.acr,
                "amr": [AMR[answered.method]],
                **({"auth_time": answered.remembered_s} if answered.remembered_s else {}),
            }
        )

    def _back(self, template: str, wanted: EntraRequest, **fields: str) -> Response:
        """Render a page that posts the response to Microsoft, automatically or with a button."""
        if wanted.state is not None:
            fields["state"] = wanted.state
        return self.site.pages.answer(template, form_action="anywhere", action=self.cloud.redirect_uri, fields=fields)


def _uuid(text: str | None) -> str:
    """Normalize Microsoft's correlation ID, which identifies the sign-in in its logs. Empty if it is invalid."""
    try:
        return str(UUID(text or ""))
    except ValueError:
        return ""
