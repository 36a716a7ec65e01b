"""The interface between `watchword web` and its services.

A service is a package beside this one. It defines the options of its table in the configuration, and a function that
builds a `Service` from them and the `Site`.
"""

import time
from collections.abc import Callable, Coroutine, Iterable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Final, Protocol, TypedDict
from urllib.parse import quote, urlencode, urlsplit

from starlette.requests import Request
from starlette.responses import RedirectResponse, Response
from starlette.routing import Route
from structlog.typing import FilteringBoundLogger

from frontends.addresses import Network
from frontends.web.forms import FormSealer
from frontends.web.pages import Pages
from watchword.access import AccessContext, Requirement
from watchword.browser_calls import Remembered, SignIn
from watchword.challenge import Challenge
from watchword.errors import FailedPrecondition
from watchword.identity_calls import CLUSTER_VERSION
from watchword.v1.browsers_pb2 import RequestSetupLinkResponse
from watchword.v1.first_factor_pb2 import IdentifyByPasskeyResponse, ReservePasswordTryResponse
from watchword.v1.identities_pb2 import FindAccountResponse, GetAcrRulesResponse, GetClaimsResponse
from watchword.verification import Verification

SENT_ON: Final = "sent-on"
IS_OWN_ADDRESS: Final = "watchword.is_own_address"  # the guard sets this in the request's scope


class Cluster(Protocol):
    """The calls of `watchword.client.Client` that pages make. Tests have a substitute."""

    async def assess(
        self,
        user_id: str,
        *,
        access: AccessContext,
        application: str = "",
        address: str = "",
        other_names: Iterable[str] = (),
        needs_factor: bool = False,
        without_passkeys: bool = False,
    ) -> Requirement: ...

    async def verify(
        self,
        user_id: str,
        passcode: str = "",
        *,
        application: str = "",
        address: str = "",
        access: AccessContext | None = None,
        without_password: bool = False,
        passkey: str = "",
        request_id: str | None = None,
    ) -> Verification: ...

    async def remember_browser(self, sign_in: SignIn, secret: bytes, method: str, name: str = "") -> int: ...

    async def use_browser(
        self, sign_in: SignIn, secret: bytes, methods: Iterable[str], max_age_s: int | None = None
    ) -> Remembered | None: ...

    async def recheck_sign_in(self, sign_in: SignIn, method: str, proved_ms: int = 0) -> int | None: ...

    async def request_setup_link(
        self, sign_in: SignIn, *, by_email: bool, request_id: str | None = None
    ) -> RequestSetupLinkResponse: ...

    async def reserve_password_try(
        self, user_id: str, directory_id: str, *, request_id: str, user_address: str = "", passkey_user_id: str = ""
    ) -> ReservePasswordTryResponse: ...

    async def release_password_try(self, user_id: str, reserve_request_id: str, *, accepted: bool) -> str: ...

    async def identify_by_passkey(
        self, sign_in: SignIn, passkey: str, *, request_id: str | None = None
    ) -> IdentifyByPasskeyResponse: ...

    async def recheck_first_factor(
        self, user_id: str, permanent_id: str, directory_id: str, *, by_pin: bool
    ) -> bool: ...

    async def begin_passkey(self) -> str: ...

    async def change_pin(
        self,
        user_id: str,
        old_pin: str,
        code: str,
        new_pin: str,
        *,
        application: str = "",
        address: str = "",
        access: AccessContext | None = None,
        request_id: str | None = None,
    ) -> Verification: ...

    async def begin(
        self,
        user_id: str,
        session: bytes,
        *,
        method: str = "",
        shows_number: bool = False,
        passkeys: bool = False,
        pin: str = "",
        application: str = "",
        address: str = "",
        access: AccessContext | None = None,
    ) -> Challenge: ...

    async def await_(self, challenge_id: str, *, timeout_s: float, attempt: int = 0) -> Challenge: ...

    async def cancel(self, challenge_id: str) -> None: ...

    async def put_continuation(
        self, user_id: str, contents: bytes, *, seconds: int, request_id: str | None = None
    ) -> bytes: ...

    async def take_continuation(self, continuation_id: bytes, *, request_id: str | None = None) -> bytes | None: ...

    async def find_continuation(self, user_id: str, request_id: str) -> bytes | None: ...

    async def find_account(self, account: str, user_id: str) -> FindAccountResponse: ...

    async def bind_account(self, account: str, user_id: str) -> None: ...

    async def report_fraud(self, user_id: str, *, application: str = "", address: str = "") -> None: ...

    async def get_permanent_id(self, user_id: str) -> str: ...

    async def get_claims(self, user_id: str, groups: Iterable[str] = ()) -> GetClaimsResponse: ...

    async def get_acr_rules(self) -> GetAcrRulesResponse: ...


@contextmanager
def until_upgraded() -> Iterator[None]:
    """Skip the rest of the block if the cluster can't answer one of its calls because a node is not upgraded yet."""
    try:
        yield
    except FailedPrecondition as error:
        if error.reason != CLUSTER_VERSION:
            raise


@dataclass(frozen=True, slots=True)
class Site:
    """What all services share.

    - `base`: the public URL of the site, such as `https://mfa.example.org`.
    - `directory`: the folder of the configuration, against which relative paths are resolved.
    - `now_s`: the wall clock, which must be roughly the same on all machines.
    - `forms`: seals the state of a page into its form or cookie.
    """

    base: str
    directory: Path
    cluster: Cluster
    pages: Pages
    forms: FormSealer
    log: FilteringBoundLogger
    now_s: Callable[[], float] = time.time


@dataclass(frozen=True, slots=True)
class Service:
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


def address_of(request: Request) -> str:
    """Return the user's IP address, for the audit trail. The guard has already resolved trusted proxies."""
    return request.client.host if request.client else ""


def trusted_address_of(request: Request) -> str:
    """Return the user's IP address for access rules, or an empty string if it may be that of a proxy."""
    return address_of(request) if request.scope.get(IS_OWN_ADDRESS) else ""


class Origin(TypedDict):
    """The arguments that tell the cluster where a user signs in."""

    application: str
    address: str
    access: AccessContext


def origin_at(application: str, request: Request) -> Origin:
    """Describe a sign-in at the portal or the console."""
    access = AccessContext(application, trusted_address_of(request))
    return Origin(application=application, address=address_of(request), access=access)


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
