"""Assembles the configured services into one ASGI application behind the guard."""

from collections.abc import Awaitable, Callable, Sequence
from pathlib import Path

from msgspec import Struct
from starlette.applications import Starlette
from starlette.exceptions import HTTPException
from starlette.requests import Request
from starlette.responses import FileResponse, PlainTextResponse, Response
from starlette.routing import Route
from starlette.types import ASGIApp

from frontends.errors import ConfigurationError
from frontends.web.forms import FormError
from frontends.web.languages import said
from frontends.web.look import make_branding_routes
from frontends.web.site import WebService, WebSite
from frontends.web_server.configuration import Configuration
from frontends.web_server.guard import Guard
from watchword.errors import WatchwordError

# ruff: noqa: PLC0415 - see services_of

STATIC = Path(__file__).parents[1] / "web" / "static"
STATIC_FILES = {each.name: each for each in STATIC.iterdir()}
CACHED = {"cache-control": "public, max-age=3600"}


def services_of(configuration: Configuration, site: WebSite) -> tuple[WebService, ...]:
    """Build a service for each table of the configuration. Raises ConfigurationError.

    Only these services are imported. Behind HAProxy each one has a process, which the others would only make larger.
    """
    options = configuration.options
    tables = [name for name in options.__struct_fields__ if isinstance(getattr(options, name), Struct)]
    if "app" in tables and len(tables) > 1:
        raise ConfigurationError(
            "[app] can't be combined with other tables; run the app as a separate server with its own URL"
        )
    services = []
    if options.entra is not None:
        from frontends.entra.service import entra_service

        services.append(entra_service(options.entra, site))
    if options.plugins is not None:
        from frontends.plugins.service import plugins_service

        services.append(plugins_service(options.plugins, site))
    if options.oidc is not None:
        from frontends.oidc.service import oidc_service

        services.append(oidc_service(options.oidc, site))
    if options.saml is not None:
        from frontends.saml.service import saml_service

        services.append(saml_service(options.saml, site))
    if options.portal is not None:
        from frontends.portal.service import portal_service

        services.append(portal_service(options.portal, site))
    if options.console is not None:
        from frontends.console.service import console_service

        services.append(console_service(options.console, site))
    if options.api is not None:
        from frontends.api.service import api_service

        services.append(api_service(options.api, site))
    if options.app is not None:
        from frontends.app.service import app_service

        services.append(app_service(options.app, site, configuration.look))
    if options.mailbox is not None:
        from frontends.mailbox.service import mailbox_service

        services.append(mailbox_service(options.mailbox, site))
    return tuple(services)


def application(
    configuration: Configuration, site: WebSite, services: Sequence[WebService], serves: Callable[[], Awaitable[bool]]
) -> ASGIApp:
    """Build the ASGI application. `serves` tells the health check whether the cluster can decide on sign-ins now."""

    async def health(request: Request) -> Response:
        fine = request.url.query == "process" or await serves()  # HAProxy asks each program only whether it answers
        return PlainTextResponse("serving\n" if fine else "the cluster does not answer\n", 200 if fine else 503)

    async def static(request: Request) -> Response:
        file = STATIC_FILES.get(request.path_params["name"])
        return FileResponse(file, headers=CACHED) if file else not_found()

    def not_found() -> Response:
        return site.pages.problem(404, said("Page not found"), said("Check the URL, or contact your helpdesk."))

    async def on_http_error(_: Request, error: Exception) -> Response:
        if isinstance(error, HTTPException) and error.status_code == 405:
            text = said("Go back to the application and sign in again.")
            return site.pages.problem(405, said("This page can’t be opened directly"), text)
        return not_found()

    async def on_form_error(_: Request, _error: Exception) -> Response:
        text = said("Go back to the application and sign in again.")
        return site.pages.problem(400, said("Invalid request"), text)

    async def on_cluster_error(_: Request, error: Exception) -> Response:
        assert isinstance(error, WatchwordError)
        site.log.warning("no_decision", why=error.reason)
        text = said("Try again in a minute with a new code.")
        return site.pages.problem(503, said("Sign-in is temporarily unavailable"), text)

    async def on_defect(_: Request, _error: Exception) -> Response:
        text = said("The server encountered an error. Try again, or contact your helpdesk.")
        return site.pages.problem(500, said("Something went wrong"), text)

    app = Starlette(
        routes=[
            Route("/health", health),
            Route("/static/{name}", static),
            *make_branding_routes(configuration.look),
            *(route for service in services for route in service.routes),
        ],
        exception_handlers={
            HTTPException: on_http_error,
            FormError: on_form_error,
            WatchwordError: on_cluster_error,
            Exception: on_defect,
        },
    )
    return Guard(
        app,
        base=site.base,
        services=services,
        pages=site.pages,
        proxies=configuration.proxies,
        is_behind_proxy=configuration.socket is not None,
        posts_per_second=configuration.options.posts_per_second,
        log=site.log,
    )
