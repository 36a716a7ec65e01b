"""The interface between `watchword web` and its services.

A service is a package beside this one. It defines the options of its table in the configuration, and a function that
builds a `WebService` from them and the `WebSite`.
"""

import time
from collections.abc import Callable, Coroutine
from contextlib import AbstractAsyncContextManager
from dataclasses import dataclass
from pathlib import Path
from typing import Final, Protocol, TypedDict
from urllib.parse import quote, urlencode, urlsplit

from starlette.requests import Request
from starlette.responses import RedirectResponse, Response
from starlette.routing import Route
from structlog.typing import FilteringBoundLogger

from frontends.addresses import Network
from frontends.disconnects import DisconnectQueue
from frontends.sign_in.admission import PAGE_WAIT_S, Arrival, deadline_after
from frontends.sign_in.browser import WebSignIns
from frontends.sign_in.cluster import Storage
from frontends.sign_in.sign_in import SignInAddress
from frontends.web.forms import FormSealer
from frontends.web.languages import said
from frontends.web.pages import PageRenderer
from frontends.web_applications import SESSION_LIFETIME_S
from watchword.access import AccessContext

SENT_ON: Final = "sent-on"
IS_OWN_ADDRESS: Final = "watchword.is_own_address"  # the guard sets this in the request's scope


class ProtocolCluster(Storage, DisconnectQueue, Protocol):
    """The calls that a service makes itself. Those of a sign-in go through `frontends.sign_in`."""


@dataclass(frozen=True, slots=True)
class WebSite:
    """What all services share.

    - `base`: the public URL of the site, such as `https://mfa.example.org`.
    - `directory`: the folder of the configuration, against which relative paths are resolved.
    - `cluster`: the client. Protocols only store data with it, and leave all other calls to `sign_ins`.
    - `now_s`: the wall clock, which must be roughly the same on all machines.
    - `forms`: seals the state of a page into its form or cookie.
    - `session_lifetime_s`: that of single sign-on. An application can shorten it.
    """

    base: str
    directory: Path
    cluster: ProtocolCluster
    sign_ins: WebSignIns
    pages: PageRenderer
    forms: FormSealer
    log: FilteringBoundLogger
    now_s: Callable[[], float] = time.time
    session_lifetime_s: int = SESSION_LIFETIME_S

    def lifetime_at(self, application_s: int | None, *, has_sessions: bool) -> int:
        """The age up to which a session counts at an application with these options."""
        return min(self.session_lifetime_s, application_s or self.session_lifetime_s) if has_sessions else 0

    def wait_for_admission(
        self, request: Request, application: str, name: str, *, has_begun: bool = False
    ) -> AbstractAsyncContextManager[None]:
        """Wait for the turn of a page that starts a sign-in. Raises TurnedAway. Read the request's form first."""
        arrival = Arrival(application, name, deadline_after(PAGE_WAIT_S), has_begun, request.is_disconnected)
        return self.sign_ins.admission.enter(arrival)


@dataclass(frozen=True, slots=True)
class WebService:
    """The routes of a service. `name` is the name of its table in the configuration.

    Browsers may post to the routes only from this site's own pages. The exceptions are given as path prefixes:

    - `from_other_sites`: browsers post from other sites' pages. The service must authenticate the request itself.
    - `from_programs`: programs post, not browsers. They get JSON if the guard refuses them, and are not rate limited,
      so the service must check a secret first.
    - `without_cookies`: a sealed form field is the only credential, so another site gains nothing by posting. Browsers
      that don't report the origin of a post, such as the Windows sign-in window, are accepted.

    `background` has functions that run for as long as the server does. `refusal` replaces the guard's JSON for
    programs, and gets the status, the reason and a message.

    With `networks`, the routes answer only users there, and nothing that an unlisted proxy has forwarded.
    """

    name: str
    routes: tuple[Route, ...]
    from_other_sites: tuple[str, ...] = ()
    from_programs: tuple[str, ...] = ()
    without_cookies: tuple[str, ...] = ()
    uploads: tuple[str, ...] = ()  # the paths that take a file, and so a larger body
    background: tuple[Callable[[], Coroutine[None, None, None]], ...] = ()
    refusal: Callable[[int, str, str], Response] | None = None
    networks: tuple[Network, ...] | None = None


def expired_page(site: WebSite) -> Response:
    return site.pages.problem(410, said("This page has expired"), said("Go back to the application and sign in again."))


def address_of(request: Request) -> str:
    """Return the user's IP address, for the audit trail. The guard has already resolved trusted proxies."""
    return request.client.host if request.client else ""


def trusted_address_of(request: Request) -> str:
    """Return the user's IP address for access rules, or an empty string if it may be that of a proxy."""
    return address_of(request) if request.scope.get(IS_OWN_ADDRESS) else ""


def sign_in_address(request: Request) -> SignInAddress:
    return SignInAddress(address_of(request), trusted_address_of(request))


class OriginArguments(TypedDict):
    """The arguments that tell the cluster where a user signs in."""

    application: str
    address: str
    access: AccessContext


def origin_at(application: str, request: Request) -> OriginArguments:
    """Describe a sign-in at the portal or the console."""
    access = AccessContext(application, trusted_address_of(request))
    return OriginArguments(application=application, address=address_of(request), access=access)


def to_base(request: Request, base: str) -> Response | None:
    """Redirect a browser that opens a page under another host name or an IP address to the same page under `base`.

    Passkeys are bound to one host name. Returns None if the page can be shown. A load balancer may have changed the
    name, so a browser is redirected only once: a query parameter records that, and is removed at `base`.
    """
    if request.method != "GET" or request.headers.get("sec-fetch-mode") != "navigate":
        return None  # a program, or a browser that is too old for passkeys
    is_elsewhere = request.headers.get("host", "") != urlsplit(base).netloc
    if is_elsewhere == (SENT_ON in request.query_params):
        return None
    query = [each for each in request.query_params.multi_items() if each[0] != SENT_ON]
    query += [(SENT_ON, "1")] if is_elsewhere else []
    return RedirectResponse(f"{base}{quote(request.scope['path'])}{'?' if query else ''}{urlencode(query)}", 303)
