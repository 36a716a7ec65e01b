"""The pages of the authorization code flow: the request, the user name, the second factor, and the redirect."""

from collections.abc import Callable, Coroutine
from functools import partial
from urllib.parse import urlsplit

import msgspec
from starlette.middleware import Middleware
from starlette.middleware.cors import CORSMiddleware
from starlette.requests import Request
from starlette.responses import JSONResponse, Response
from starlette.routing import Route

from connectors.outgoing import http_access
from frontends.names import Domains
from frontends.oidc import asked, sign_out, user_claims
from frontends.oidc.acr import methods_by_acr
from frontends.oidc.asked import OidcRefusal, OidcRequest, Unanswerable
from frontends.oidc.back_channel import deliver_logouts
from frontends.oidc.clients import browser_origins, load_clients
from frontends.oidc.codes import CodeContents, Codes
from frontends.oidc.options import OidcClientOptions, OidcOptions, is_phishing_resistant
from frontends.oidc.pushed import PREFIX, PushedRequests
from frontends.oidc.refusals import OidcRefusalLog
from frontends.oidc.tokens import AUTHENTICATION_METHODS, Tokens
from frontends.sign_in.finishing import ApplicationTerms
from frontends.sign_in.questions import NAME_BYTES_MAX, VALID_S, SignInQuestion, SignInResult
from frontends.web.claims import Claims, Unmet, amr_of
from frontends.web.forms import FormError, form_of
from frontends.web.languages import said
from frontends.web.returning import back_to
from frontends.web.sign_in_flow import NewSignIn, PageExchange, SignInFlow
from frontends.web.sign_in_steps import SessionTerms
from frontends.web.signing import SigningKeys
from frontends.web.site import WebService, WebSite, expired_page
from frontends.web_applications import has_own_scheme
from watchword.errors import InvalidArgument
from watchword.methods import CODE, FALLBACKS, methods_of
from watchword.names import is_visible, normalised_name
from watchword.v1.browsers_pb2 import WantedClaims

ISSUER = "/oidc"
AUTHORIZE = f"{ISSUER}/authorize"
NAME = f"{ISSUER}/name"
ANSWER = f"{ISSUER}/answer"
TOKEN = f"{ISSUER}/token"
USERINFO = f"{ISSUER}/userinfo"
PUSH = f"{ISSUER}/push"
END_SESSION = f"{ISSUER}/logout"
CLAIMS = ("iss", "sub", "aud", "exp", "iat", "auth_time", "nonce", "acr", "amr", "sid", *user_claims.NAMES)
UNMET = "unmet_authentication_requirements"
NO_DIRECTORY = "Watchword has no directory to check the password; an operator must set the application's first_factor"


def oidc_service(options: OidcOptions, site: WebSite) -> WebService:
    """Build the routes. Raises ConfigurationError."""
    options.check()
    pages = OidcPages(options, site)
    public = [Middleware(CORSMiddleware, allow_origins=["*"])]
    for_scripts = [
        Middleware(
            CORSMiddleware, allow_origins=pages.origins, allow_methods=["GET", "POST"], allow_headers=["authorization"]
        )
    ]
    return WebService(
        "oidc",
        (
            Route(f"{ISSUER}/.well-known/openid-configuration", pages.oidc_discovery, middleware=public),
            Route(f"{ISSUER}/keys", pages.oidc_keys, middleware=public),
            Route(AUTHORIZE, pages.oidc_authorize, methods=["GET", "POST"]),
            Route(NAME, pages.oidc_name, methods=["POST"]),
            Route(ANSWER, pages.oidc_answer, methods=["GET", "POST"]),
            Route(END_SESSION, pages.oidc_logout, methods=["GET", "POST"]),
            Route(sign_out.ANSWER, pages.sign_out.oidc_leave, methods=["POST"]),
            Route(PUSH, pages.pushed.oidc_push, methods=["POST"]),
            Route(TOKEN, pages.tokens.oidc_token, methods=["POST", "OPTIONS"], middleware=for_scripts),
            Route(USERINFO, pages.tokens.oidc_userinfo, methods=["GET", "POST", "OPTIONS"], middleware=for_scripts),
        ),
        from_other_sites=(AUTHORIZE, END_SESSION),
        from_programs=(TOKEN, USERINFO, PUSH),
        without_cookies=(NAME, ANSWER),
        background=pages.background,
    )


class OidcPages:
    """The route handlers of the OpenID Connect provider."""

    def __init__(self, options: OidcOptions, site: WebSite) -> None:
        self._site = site
        self._issuer = f"{site.base}{ISSUER}"
        self._clients = load_clients(options.clients, site.directory)
        self._refusals = OidcRefusalLog(site.log, self._clients)
        self._acr_values = options.acr_values
        self._domains = Domains(options.domains, options.domain_aliases)
        if self._domains.ambiguous:
            site.log.warning("ambiguous_domains", domains=", ".join(sorted(self._domains.ambiguous)))
        self._signing_keys = SigningKeys.load(options.signing_keys, site.directory, "oidc.signing_keys", site.now_s)
        self._flow = SignInFlow(site, "oidc", ANSWER, options.ldap, self._domains)
        self._has_directory = bool(options.ldap)
        self._codes = Codes(site.forms, site.cluster)
        # By whether Watchword checks the first factor too.
        self._acrs = {strict: methods_by_acr(options, strict=strict) for strict in (False, True)}
        self.origins = browser_origins(self._clients.values())
        self.pushed = PushedRequests(site, self._clients, self._acr_values)
        self.tokens = Tokens(self._issuer, self._clients, self._codes, self._signing_keys, site)
        self.background: tuple[Callable[[], Coroutine[None, None, None]], ...] = ()
        if reachable := [each for each in options.clients if each.backchannel_logout_uri]:
            access = http_access(options, site.directory, "oidc.")
            self.background = (partial(deliver_logouts, site, self._issuer, reachable, self._signing_keys, access),)
        self.sign_out = sign_out.OidcSignOut(site, self._issuer, self._clients, self._signing_keys)

    async def oidc_discovery(self, _: Request) -> Response:
        """Serve the provider metadata (OpenID Connect Discovery 1.0, section 3)."""
        base = self._site.base
        return JSONResponse(
            {
                "issuer": self._issuer,
                "authorization_endpoint": f"{base}{AUTHORIZE}",
                "token_endpoint": f"{base}{TOKEN}",
                "userinfo_endpoint": f"{base}{USERINFO}",
                "end_session_endpoint": f"{base}{END_SESSION}",
                "backchannel_logout_supported": True,
                "backchannel_logout_session_supported": True,
                "pushed_authorization_request_endpoint": f"{base}{PUSH}",
                "jwks_uri": f"{self._issuer}/keys",
                "scopes_supported": user_claims.scopes_of(user_claims.NAMES),
                "response_types_supported": ["code"],
                "response_modes_supported": asked.RESPONSE_MODES,
                "grant_types_supported": ["authorization_code"],
                "subject_types_supported": ["public"],
                "id_token_signing_alg_values_supported": ["RS256"],
                "token_endpoint_auth_methods_supported": AUTHENTICATION_METHODS,
                "code_challenge_methods_supported": ["S256"],
                "acr_values_supported": self._acr_values,
                "claim_types_supported": ["normal"],
                "claims_supported": CLAIMS,
                "claims_parameter_supported": True,
                "request_parameter_supported": False,
                "request_uri_parameter_supported": False,
                "authorization_response_iss_parameter_supported": True,
            }
        )

    async def oidc_keys(self, _: Request) -> Response:
        return JSONResponse(self._signing_keys.public_key_set())

    async def oidc_authorize(self, request: Request) -> Response:
        """Handle the application's authorization request, which arrives through the user's browser."""
        fields = await _fields_of(request)
        try:
            is_pushed = fields.get("request_uri", "").startswith(PREFIX)
            wanted = self.pushed.find(fields) if is_pushed else asked.check(fields, self._clients, self._acr_values)
        except Unanswerable as why:
            self._refusals.log(fields.get("client_id", ""), why.reason, why.sentence, why.sent)
            return self._site.pages.problem(
                400, said("We couldn’t sign you in"), why.sentence, said("Contact your helpdesk.")
            )
        except OidcRefusal as why:
            return self._refuse(why, why.error, why.text, why.sent)
        client = self._clients[wanted.client].options
        if client.has_default_first_factor and not self._has_directory:
            return self._refuse(wanted, "access_denied", NO_DIRECTORY)
        name = wanted.user or (wanted.subject if client.subject == "name" else "")
        if self._has_first_factor(wanted):
            return await self._start(request, wanted, "", name)
        return await self._ask(request, wanted, name) if name else self._ask_for_name(wanted)

    async def oidc_logout(self, request: Request) -> Response:
        return await self.sign_out.begin(request, await _fields_of(request))

    async def oidc_name(self, request: Request) -> Response:
        """Handle the user name form, which is shown if the application did not identify the user."""
        form = await form_of(request)
        wanted = self._site.forms.open(NAME, form.get("page", ""), OidcRequest)
        if wanted is None or self._has_first_factor(wanted):
            return expired_page(self._site)
        name = form.get("user", "").strip()
        return (
            await self._ask(request, wanted, name)
            if name
            else self._ask_for_name(wanted, said("Enter your user name."))
        )

    def _ask_for_name(self, wanted: OidcRequest, problem: str = "") -> Response:
        # the application did not say whose password it checked
        wanted = msgspec.structs.replace(wanted, password_checked=False)
        return self._site.pages.answer(
            "oidc/pages/name.html",
            action=NAME,
            page=self._site.forms.seal(NAME, wanted, VALID_S),
            application=self._clients[wanted.client].options.name,
            problem=problem,
        )

    async def _ask(self, request: Request, wanted: OidcRequest, typed: str) -> Response:
        """Ask for the second factor. The name is untrusted input, so it is validated first."""
        if self._domains.is_ambiguous(typed):
            self._refusals.log(wanted.client, "ambiguous_domain", "the domain is ambiguous")
            return self._back(wanted, error="access_denied", error_description="the domain is ambiguous")
        user = normalised_name(self._domains.full_name(typed))
        if not is_visible(user) or len(user.encode()) > NAME_BYTES_MAX:
            return self._ask_for_name(wanted, said("This isn’t a valid user name."))
        client = self._clients[wanted.client].options
        if client.subject == "permanent_id":
            wanted = msgspec.structs.replace(wanted, permanent_id=await self._site.sign_ins.permanent_id(user))
        elif wanted.subject and normalised_name(wanted.subject) != user:
            return self._refuse(wanted, "login_required", "this is not the user that the request names as sub")
        return await self._start(request, wanted, user, typed)

    def _has_first_factor(self, wanted: OidcRequest) -> bool:
        """Whether Watchword asks for the first factor of this application."""
        client = self._clients.get(wanted.client)
        if client is None:
            return False
        return client.options.first_factor == "directory" or client.options.has_default_first_factor

    async def _start(self, request: Request, wanted: OidcRequest, user: str, typed: str) -> Response:
        client = self._clients[wanted.client].options
        has_first_factor = self._has_first_factor(wanted)
        methods = methods_of(client.methods)
        if wanted.essential:
            earning = self._acrs[has_first_factor]
            methods &= {method for acr in wanted.acrs for method in earning.get(acr, ())}
        needs_passkey = has_first_factor and wanted.essential and all(map(is_phishing_resistant, wanted.acrs))
        question = SignInQuestion(
            user,
            typed,
            client.name,
            msgspec.msgpack.encode(wanted),
            without_password=not wanted.password_checked,
            leads_to=_origin_of(wanted.redirect_uri),
            phones=wanted.password_checked or has_first_factor,
            passkeys=True,
            methods=tuple(sorted(methods)),
            key=client.key,
            needs_factor=wanted.essential,
            max_age_s=0 if needs_passkey else wanted.max_age_s,
            permanent_id=await self._site.sign_ins.permanent_id(user) if user and wanted.claims else "",
        )
        if not await self._flow.is_answerable(question):
            return self._refuse(
                wanted, UNMET, "none of the methods that this request allows is available", " ".join(wanted.acrs)
            )
        session = None
        if lifetime_s := self._lifetime_at(client):
            hinted = wanted.user and normalised_name(self._domains.full_name(wanted.user))
            hints = tuple(filter(None, (wanted.subject, hinted)))
            max_age_s = lifetime_s if wanted.max_age_s is None else min(lifetime_s, wanted.max_age_s)
            session = SessionTerms(max_age_s, hints, wanted.is_passive, needs_passkey)
        elif wanted.is_passive:  # the request was pushed before the option was turned off
            return self._refuse(wanted, "login_required", asked.NO_SESSIONS)
        return await self._sign_in(request, NewSignIn(question, has_first_factor, client.passwordless, session))

    def _lifetime_at(self, client: OidcClientOptions) -> int:
        return self._site.lifetime_at(client.session_lifetime_s, has_sessions=client.single_sign_on)

    async def oidc_answer(self, request: Request) -> Response:
        """Handle the user's input, and respond to the application once the sign-in is complete."""
        return await self._sign_in(request)

    async def _sign_in(self, request: Request, new: NewSignIn | None = None) -> Response:
        async with self._flow.exchange(request, new) as exchange:
            if answered := await exchange.run():
                exchange.response = await self._finish(exchange, answered)
        return exchange.response

    async def _finish(self, exchange: PageExchange, answered: SignInResult) -> Response:
        question = answered.question
        wanted = msgspec.msgpack.decode(question.context, type=OidcRequest)
        client = self._clients.get(wanted.client)
        if client is None or not client.may_redirect_to(wanted.redirect_uri):
            return expired_page(self._site)
        if not answered.accepted:
            return self._back(wanted, error="login_required" if wanted.is_passive else "access_denied")
        if self._has_first_factor(wanted) != (question.first is not None):
            return expired_page(self._site)  # the application was changed during the sign-in
        if question.first is not None and client.options.subject == "permanent_id":
            wanted = msgspec.structs.replace(wanted, permanent_id=question.permanent_id)
        is_wanted_user = await self._is_wanted_user(wanted, question)
        method = answered.method
        earning = self._acrs[question.first is not None]
        if question.first and answered.remembered_s:  # a cookie is no passkey
            earning = {acr: each for acr, each in earning.items() if not is_phishing_resistant(acr)}
        acr = next((each for each in wanted.acrs or (wanted.acr,) if method in earning.get(each, ())), "")
        terms = ApplicationTerms(
            methods_of(client.options.methods),
            client.options.passwordless,
            WantedClaims(groups=client.options.groups) if wanted.claims else None,
            unsuitable=not is_wanted_user or (wanted.essential and not acr),
            session_lifetime_s=self._lifetime_at(client.options),
        )
        found = await exchange.conclude(answered, terms)
        if isinstance(found, Response):
            return self._back(wanted, error="login_required") if wanted.is_passive else found
        if not is_wanted_user:
            return self._refuse(wanted, "login_required", "the user who signed in is not the requested user")
        if isinstance(found, Unmet):
            return self._refuse(wanted, UNMET, "the user's method does not earn this acr", " ".join(wanted.acrs))
        claims: user_claims.UserClaims = {"amr": tuple(amr_of(answered))} if question.first else {}
        claims |= {"sid": found.session_index} if found.session_index else {}
        if wanted.claims:
            claims |= user_claims.select_claims(found, wanted.claims)
        contents = CodeContents(
            wanted.client,
            wanted.redirect_uri,
            wanted.challenge,
            wanted.nonce,
            acr,
            question.user,
            method=CODE if method in FALLBACKS else method,
            fallback=method if method in FALLBACKS else "",
            permanent_id=wanted.permanent_id,
            remembered_s=answered.remembered_s,
            claims=claims,
        )
        # A form that is submitted twice gets the same code.
        visit = answered.visit + (question.first.nonce if question.first else b"")
        once = self._site.forms.request_id(
            "openid code", question.context.hex(), question.user, str(answered.at_s), method, visit.hex()
        )
        try:
            return self._back(wanted, code=await self._code(contents, wanted, answered, once, found))
        except InvalidArgument as error:
            if error.field != "request_id":
                raise
            return expired_page(self._site)  # the form has had its code, with a session that it no longer gets

    async def _code(
        self, contents: CodeContents, wanted: OidcRequest, answered: SignInResult, once: str, found: Claims
    ) -> str:
        earlier_s = 0 if answered.password_checked and not wanted.essential else answered.remembered_s
        complete = msgspec.structs.replace(
            contents,
            scope=wanted.scope,
            generation=found.generation,
            holder=wanted.permanent_id or answered.question.permanent_id,
            remembered_s=found.signed_in_s or earlier_s,
        )
        return await self._codes.issue(complete, once)

    async def _is_wanted_user(self, wanted: OidcRequest, question: SignInQuestion) -> bool:
        """Whether the permanent ID is the one that the application asked for, and still belongs to this name.

        It is compared only after the second factor, so that a stranger can't test which name has an ID.
        """
        if not wanted.permanent_id:
            return not wanted.subject or normalised_name(wanted.subject) == question.user
        # After its own first factor, `PageExchange.conclude` confirms the ID.
        now = question.permanent_id if question.first else await self._site.sign_ins.permanent_id(question.user)
        return now == wanted.permanent_id and wanted.subject in {"", now}

    def _refuse(self, request: OidcRequest | OidcRefusal, error: str, text: str, sent: str = "") -> Response:
        self._refusals.log(request.client, error, text, sent)
        return self._back(request, error=error, error_description=text)

    def _back(self, request: OidcRequest | OidcRefusal, **answer: str) -> Response:
        """Send the browser to the application, with the response, its state and the issuer (RFC 9207)."""
        fields = answer | ({"state": request.state} if request.state else {}) | {"iss": self._issuer}
        # A request that is refused at once may have forbidden any page too, with `prompt=none`.
        has_link = has_own_scheme(request.redirect_uri) and isinstance(request, OidcRequest) and not request.is_passive
        return back_to(self._site.pages, request.redirect_uri, fields, is_posted=request.form_post, has_link=has_link)


def _origin_of(uri: str) -> str:
    parts = urlsplit(uri)
    return f"{parts.scheme}://{parts.netloc}"


async def _fields_of(request: Request) -> dict[str, str]:
    """Return the form, or the query parameters. Raises FormError if one is repeated (RFC 6749, section 3.1)."""
    if request.method == "POST":
        return await form_of(request)
    pairs = request.query_params.multi_items()
    fields = dict(pairs)
    if len(fields) != len(pairs):
        raise FormError("a parameter is there twice")
    return fields
