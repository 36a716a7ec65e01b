"""The routes of the identity provider: the request, the sign-in, and the form that posts the response."""

import asyncio
import base64
import os
from collections.abc import Mapping
from typing import Final, NamedTuple

import msgspec
from cryptography.hazmat.primitives.serialization import Encoding
from starlette.exceptions import HTTPException
from starlette.requests import Request
from starlette.responses import Response
from starlette.routing import Route

from frontends.errors import ConfigurationError
from frontends.names import Domains
from frontends.saml import contexts, writing
from frontends.saml.importing import allows
from frontends.saml.names import NAME_ID_FORMATS, POST, urls_of
from frontends.saml.options import SamlClientOptions, SamlOptions
from frontends.saml.reading import AuthnRequest, LogoutRequest, Unreadable, request_in
from frontends.sign_in.finishing import ApplicationTerms
from frontends.sign_in.questions import SignInQuestion, SignInResult
from frontends.web.claims import Claims, Unmet
from frontends.web.forms import FormError, fields_of, form_of
from frontends.web.languages import said
from frontends.web.returning import back_to, escape_for_log, log_refusal
from frontends.web.sign_in_flow import NewSignIn, PageExchange, SignInFlow
from frontends.web.sign_in_steps import SessionTerms
from frontends.web.sign_out import SignOutPages, SignOutRequest
from frontends.web.signing import read_key_file
from frontends.web.site import WebService, WebSite, expired_page
from frontends.web_applications import STATE_CHARACTERS_MAX
from watchword.methods import methods_of
from watchword.v1.browsers_pb2 import WantedClaims

ANSWER: Final = "/saml/answer"
LEAVE: Final = "/saml/leave"
INVALID: Final = said("The application sent an invalid request.")
UNREGISTERED: Final = said("The application’s entity ID or reply URL isn’t registered.")
INCOMPLETE: Final = said("Your account’s name or email address can’t be used with this application.")


class SamlProvider(NamedTuple):
    options: SamlClientOptions
    signer: writing.Signer


class SamlRequest(msgspec.Struct, frozen=True, array_like=True):
    """What the pages keep, sealed, until the response. `id` is random, so each sign-in gives one assertion ID."""

    id: str
    request_id: str
    audience: str
    acs_url: str
    relay_state: str
    classes: tuple[str, ...]
    subject: str
    is_passive: bool = False

    def is_registered(self, options: SamlClientOptions) -> bool:
        return self.audience in options.entity_ids and self.acs_url in options.acs_urls


def saml_service(options: SamlOptions, site: WebSite) -> WebService:
    """Build the routes. Raises ConfigurationError."""
    options.check()
    pages = SamlPages(options, site)
    paths = urls_of("", "{application}")
    return WebService(
        "saml",
        (
            Route(ANSWER, pages.saml_answer, methods=["GET", "POST"]),
            Route(LEAVE, pages.saml_leave, methods=["POST"]),
            Route(paths.metadata_url, pages.saml_metadata),
            Route(paths.certificate_url, pages.saml_certificate),
            Route(paths.sign_in_url, pages.saml_request, methods=["GET", "POST"]),
            Route(paths.start_url, pages.saml_start),
            Route(paths.sign_out_url, pages.saml_signed_out, methods=["GET", "POST"]),
        ),
        from_other_sites=tuple(
            path
            for own in (urls_of("", each.application_key) for each in options.clients)
            for path in (own.sign_in_url, own.sign_out_url)
        ),
        without_cookies=(ANSWER,),
    )


def _provider(options: SamlClientOptions, site: WebSite) -> SamlProvider:
    """An expired certificate is used all the same: the gateway decides whether it still trusts it."""
    where = f"saml.clients: {options.application_key}"
    key, certificates = read_key_file(options.signing_key, site.directory, where)
    urls = urls_of(site.base, options.application_key, options.idp_entity_id)
    return SamlProvider(options, writing.Signer(urls, key, certificates))


class SamlPages:
    """The route handlers."""

    def __init__(self, options: SamlOptions, site: WebSite) -> None:
        self._site = site
        self._providers = {each.application_key: _provider(each, site) for each in options.clients}
        if len(self._providers) < len(options.clients):
            raise ConfigurationError("saml.clients: two have the same application_key; rename one")
        domains = Domains(options.domains, options.domain_aliases)
        self._flow = SignInFlow(site, "saml", ANSWER, options.ldap, domains)
        self._sign_out = SignOutPages(site, LEAVE, self._answer_logout, needs_response=True)

    def _provider_of(self, request: Request) -> SamlProvider:
        if (provider := self._providers.get(request.path_params["application"])) is None:
            raise HTTPException(404)
        return provider

    async def saml_metadata(self, request: Request) -> Response:
        options, signer = self._provider_of(request)
        document = writing.metadata(signer, NAME_ID_FORMATS[options.name_id])
        return _download(document, "application/samlmetadata+xml", f"{options.application_key}.xml")

    async def saml_certificate(self, request: Request) -> Response:
        """Serve the certificate of the key that signs, or with `?next`, that of the prepared key."""
        options, signer = self._provider_of(request)
        wanted = signer.certificates[1:] if "next" in request.query_params else signer.certificates
        if not wanted:
            raise HTTPException(404)
        pem = wanted[0].public_bytes(Encoding.PEM)
        return _download(pem, "application/x-pem-file", f"{options.application_key}.pem")

    async def saml_signed_out(self, request: Request) -> Response:
        """Offer a sign-out even if the gateway sends no LogoutRequest, or one that can't be read."""
        provider = self._provider_of(request)
        wanted = None
        relay_state = ""
        try:
            if request.method == "POST" or "SAMLRequest" in request.query_params:
                wanted, relay_state = await _request_in(request)
        except (Unreadable, FormError) as error:
            cause = error if isinstance(error, Unreadable) else "its form is too large, or repeats a field"
            self._note(provider, "sign_out_unanswered", f"SAMLRequest: {cause}", "")
        return await self._log_out(request, provider, wanted, relay_state)

    async def saml_request(self, request: Request) -> Response:
        provider = self._provider_of(request)
        try:
            wanted, relay_state = await _request_in(request)
        except Unreadable as error:
            return self._stop(provider, "invalid_request", f"SAMLRequest: {error}", INVALID)
        if len(relay_state) > STATE_CHARACTERS_MAX:
            cause = f"RelayState exceeds {STATE_CHARACTERS_MAX} characters"
            return self._stop(provider, "invalid_request", cause, INVALID, f"{len(relay_state)} characters")
        if isinstance(wanted, LogoutRequest):
            return await self._log_out(request, provider, wanted, relay_state)
        return await self._begin(request, provider, wanted, relay_state)

    async def saml_leave(self, request: Request) -> Response:
        return await self._sign_out.answer(request)

    async def _log_out(
        self, request: Request, provider: SamlProvider, wanted: AuthnRequest | LogoutRequest | None, relay_state: str
    ) -> Response:
        options = provider.options
        index = ""
        context = b""
        if isinstance(wanted, LogoutRequest) and wanted.issuer in options.entity_ids:
            index = wanted.session_index.removeprefix(writing.INDEX_PREFIX)
            if len(relay_state) <= STATE_CHARACTERS_MAX:
                context = msgspec.msgpack.encode((wanted.id, relay_state))
        if wanted is not None and (cause := _explain_missing_logout_response(options, wanted, relay_state)):
            self._note(provider, "sign_out_unanswered", cause, wanted.issuer)
        return await self._sign_out.begin(
            request, SignOutRequest(options.application_key, options.name, index, context)
        )

    def _answer_logout(self, asked: SignOutRequest) -> Response | None:
        request_id, relay_state = msgspec.msgpack.decode(asked.context, type=tuple[str, str])
        if (provider := self._providers.get(asked.key)) is None or not (url := provider.options.slo_url):
            return None
        envelope = writing.ResponseEnvelope(os.urandom(20).hex(), request_id, "", url, int(self._site.now_s()))
        fields = writing.logout_query(provider.signer, envelope, relay_state)
        return back_to(self._site.pages, url, fields, is_posted=False)

    async def saml_start(self, request: Request) -> Response:
        """Start a sign-in without a request. The link can't choose where it ends."""
        provider = self._provider_of(request)
        options = provider.options
        return await self._begin(request, provider, AuthnRequest("", options.entity_ids[0]), options.relay_state)

    async def saml_answer(self, request: Request) -> Response:
        return await self._sign_in(request)

    async def _begin(
        self, request: Request, provider: SamlProvider, wanted: AuthnRequest, relay_state: str
    ) -> Response:
        options = provider.options
        classes = contexts.acceptable(wanted.classes, wanted.comparison)
        if wanted.issuer not in options.entity_ids:
            return self._stop(
                provider, "not_registered", "the issuer is not in entity_ids", UNREGISTERED, wanted.issuer
            )
        if (url := wanted.acs_url or options.reply_url(wanted.issuer, wanted.acs_index)) is None:
            cause = "it may mean any of acs_urls: set acs_indexes, or add an application for each server"
            sent = f"{wanted.issuer} with {'no index' if wanted.acs_index is None else f'index {wanted.acs_index}'}"
            if options.acs_indexes is not None:
                return self._stop(provider, "ambiguous_reply_url", cause, UNREGISTERED, sent)
            self._note(provider, "ambiguous_reply_url", cause, sent)  # Stored by 0.4.0: no acs_indexes
            url = options.acs_urls[0]
        own = relay_state, classes, wanted.subject, wanted.is_passive
        asked = SamlRequest(os.urandom(20).hex(), wanted.id, wanted.issuer, url, *own)
        if not asked.is_registered(options):
            return self._stop(provider, "not_registered", "the reply URL is not in acs_urls", UNREGISTERED, url)
        if not allows(wanted.name_id_format, options.name_id):  # many ask for a format, and then take any
            self._note(provider, "name_id_format", f'name_id is "{options.name_id}"', wanted.name_id_format)
        if wanted.binding not in {"", POST}:
            return self._refuse(provider, asked, "UnsupportedBinding", "responses use only HTTP-POST", wanted.binding)
        if wanted.is_passive and not options.single_sign_on:
            return self._refuse(provider, asked, "NoPassive", "this application has no single sign-on")
        demands = contexts.demands_of(classes)
        if not (methods := methods_of(options.methods) & demands.methods):
            sent = " ".join((wanted.comparison, *(wanted.classes or ())))
            return self._refuse(provider, asked, "NoAuthnContext", "no allowed method earns a requested class", sent)
        question = SignInQuestion(
            "",
            "" if options.name_id == "permanent_id" else wanted.subject,
            options.name,
            msgspec.msgpack.encode(asked),
            methods=tuple(sorted(methods)),
            key=options.application_key,
            needs_factor=demands.second_factor,
            max_age_s=0 if wanted.force_authn or demands.fresh else None,
        )
        passwordless = options.passwordless and not demands.password
        max_age_s = 0 if wanted.force_authn else self._lifetime_at(options)
        hints = tuple(filter(None, [wanted.subject]))
        session = SessionTerms(max_age_s, hints, wanted.is_passive, demands.fresh) if options.single_sign_on else None
        return await self._sign_in(request, NewSignIn(question, True, passwordless, session))

    def _lifetime_at(self, options: SamlClientOptions) -> int:
        return self._site.lifetime_at(options.session_lifetime_s, has_sessions=options.single_sign_on)

    async def _sign_in(self, request: Request, new: NewSignIn | None = None) -> Response:
        async with self._flow.exchange(request, new) as exchange:
            if answered := await exchange.run():
                exchange.response = await self._finish(exchange, answered)
        return exchange.response

    async def _finish(self, exchange: PageExchange, answered: SignInResult) -> Response:
        asked = msgspec.msgpack.decode(answered.question.context, type=SamlRequest)
        provider = self._providers.get(answered.question.key)
        if provider is None or not asked.is_registered(provider.options):  # it has changed during the sign-in
            return expired_page(self._site)
        if not answered.accepted and asked.is_passive:
            return self._without_session(provider, asked)
        if not answered.accepted and not asked.request_id:
            return self._site.pages.problem(200, said("Sign-in canceled"))
        if not answered.accepted:
            return self._refuse(provider, asked, "AuthnFailed", "the user has canceled the sign-in")
        return await self._accept(exchange, provider, asked, answered)

    async def _accept(
        self, exchange: PageExchange, provider: SamlProvider, asked: SamlRequest, answered: SignInResult
    ) -> Response:
        options = provider.options
        proofs = contexts.proofs_of(answered)
        question = answered.question
        context_class = contexts.find_satisfied_context_class(asked.classes, proofs)
        name_id = {"name": question.user, "permanent_id": question.permanent_id}.get(options.name_id)
        wanted = WantedClaims(groups=options.groups)
        if name_id is None:  # only the cluster knows the email address
            wanted.needs_email = True
            wanted.email = asked.subject
        is_other = name_id is not None and asked.subject.lower() not in {"", name_id.lower()}
        is_unsuitable = context_class is None or is_other
        lifetime_s = self._lifetime_at(options)
        terms = ApplicationTerms(methods_of(options.methods), options.passwordless, wanted, is_unsuitable, lifetime_s)
        claims = await exchange.conclude(answered, terms)
        if isinstance(claims, Response):
            return self._without_session(provider, asked) if asked.is_passive else claims
        if context_class is None:
            return self._refuse(provider, asked, "NoAuthnContext", "the sign-in earns no requested class")
        if isinstance(claims, Unmet) and not claims.lacks_email:
            return self._refuse(provider, asked, "UnknownPrincipal", "another user than the Subject signed in")
        if isinstance(claims, Unmet) or not (name_id := name_id or claims.email):
            return self._stop(provider, "no_name_id", "the user has no email address that may be sent", INCOMPLETE)
        envelope = self._envelope(asked)
        attributes = _attributes(options, claims, proofs)
        signed_in_s = claims.signed_in_s or contexts.signed_in_s(answered, asked.classes, context_class)
        name_format = NAME_ID_FORMATS[options.name_id]
        index = claims.session_index
        statement = writing.Statement(name_id, name_format, context_class, signed_in_s, attributes, index)
        try:
            return self._post(asked, await asyncio.to_thread(writing.success, provider.signer, envelope, statement))
        except ValueError:
            return self._stop(provider, "invalid_character", "XML can't hold a character in a name", INCOMPLETE)

    def _without_session(self, provider: SamlProvider, asked: SamlRequest) -> Response:
        """It is no fault, so it is not logged."""
        return self._post(asked, writing.failure(provider.signer.urls, self._envelope(asked), "NoPassive"))

    def _envelope(self, asked: SamlRequest) -> writing.ResponseEnvelope:
        return writing.ResponseEnvelope(
            asked.id, asked.request_id, asked.audience, asked.acs_url, int(self._site.now_s())
        )

    def _stop(self, provider: SamlProvider, why: str, cause: str, text: str, sent: str = "") -> Response:
        """End on a page of our own, and send nothing to the application."""
        log_refusal(self._site.log, provider.options.application_key, why, cause, sent)
        return self._site.pages.problem(400, said("We couldn’t sign you in"), text, said("Contact your helpdesk."))

    def _refuse(self, provider: SamlProvider, asked: SamlRequest, status: str, cause: str, sent: str = "") -> Response:
        log_refusal(self._site.log, provider.options.application_key, status, cause, sent)
        return self._post(asked, writing.failure(provider.signer.urls, self._envelope(asked), status))

    def _note(self, provider: SamlProvider, why: str, cause: str, sent: str) -> None:
        key = provider.options.application_key
        self._site.log.warning("request_not_followed", why=why, application=key, cause=cause, sent=escape_for_log(sent))

    def _post(self, asked: SamlRequest, response: bytes) -> Response:
        fields = {"SAMLResponse": base64.b64encode(response).decode()}
        fields |= {"RelayState": asked.relay_state} if asked.relay_state else {}
        return back_to(self._site.pages, asked.acs_url, fields, is_posted=True)


def _explain_missing_logout_response(
    options: SamlClientOptions, wanted: AuthnRequest | LogoutRequest, relay_state: str
) -> str:
    """Why a request at the sign-out URL gets no LogoutResponse; empty if it gets one."""
    causes = {
        "it is not a LogoutRequest": not isinstance(wanted, LogoutRequest),
        "the issuer is not in entity_ids": wanted.issuer not in options.entity_ids,
        f"RelayState exceeds {STATE_CHARACTERS_MAX} characters": len(relay_state) > STATE_CHARACTERS_MAX,
        "the application has no slo_url": not options.slo_url,
    }
    return next((cause for cause, applies in causes.items() if applies), "")


async def _request_in(request: Request) -> tuple[AuthnRequest | LogoutRequest, str]:
    """The request and its RelayState. Raises Unreadable and FormError."""
    is_redirect = request.method != "POST"
    fields = fields_of(request.scope["query_string"]) if is_redirect else await form_of(request)
    return request_in(fields.get("SAMLRequest", ""), is_redirect=is_redirect), fields.get("RelayState", "")


def _attributes(options: SamlClientOptions, claims: Claims, proofs: list[str]) -> Mapping[str, list[str]]:
    values = {
        "username": [claims.user],
        "name": [claims.name],
        "given_name": [claims.given_name],
        "family_name": [claims.family_name],
        "email": [claims.email],
        "groups": [*claims.groups],
        "amr": proofs,
    }
    return {name: [*filter(None, values[option])] for option, name in options.attributes.names_to_send().items()}


def _download(content: bytes, media_type: str, name: str) -> Response:
    headers = {"content-disposition": f'attachment; filename="watchword-{name}"'}
    return Response(content, media_type=media_type, headers=headers)
