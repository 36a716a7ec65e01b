"""Code shared by all portal pages: the cluster client, the session, and error handling."""

import functools
from collections.abc import Awaitable, Callable, Mapping
from dataclasses import dataclass
from typing import Any, Final

from starlette.requests import Request
from starlette.responses import Response

from frontends.portal.advice import Advice, advice_for, needs_approval
from frontends.portal.notices import DONE, WRONG
from frontends.portal.visit import PortalVisit
from frontends.sign_in.sessions import Passwords
from frontends.web.form_pages import FormPages, shown_time
from frontends.web.languages import said
from frontends.web.passkeys import PasskeyDomain
from watchword import errors
from watchword.internal_client import InternalClient
from watchword.v1 import self_service_pb2 as self_service
from watchword.v1.self_service_pb2 import Self

APPLICATION: Final = "portal"
KINDS: Final[Mapping[int, tuple[str, str]]] = {
    self_service.DEVICE_TYPE_APP: ("CODE", said("Authenticator app")),
    self_service.DEVICE_TYPE_PASSKEY: ("PASSKEY", said("Passkey")),
    self_service.DEVICE_TYPE_HARDWARE: ("TOKEN", said("Hardware token")),
}


@dataclass(frozen=True, slots=True)
class Portal(FormPages[PortalVisit]):
    """The base of the portal's pages. `cluster` has the `portal` role; `passwords` is None without a directory."""

    service = "portal"
    done = DONE
    wrong = WRONG

    cluster: InternalClient
    passkey_domain: PasskeyDomain
    passwords: Passwords | None = None
    phones: bool = False

    def asks_password(self, visit: PortalVisit) -> bool:
        return self.passwords is not None and not visit.is_local

    def needs_first_pin(self, own: Self, visit: PortalVisit) -> bool:
        """Whether the user should choose a PIN now: for signing in, or as the second proof in this portal."""
        return not own.has_pin and (own.needs_pin or (own.needs_portal_pin and not self.asks_password(visit)))

    def advice(self, own: Self, visit: PortalVisit) -> Advice:
        """A phone opens this portal only after a password or a PIN."""
        has_secret = own.has_pin if self.passwords is None else not visit.is_local
        return advice_for(own, phones_open_portal=self.phones and has_secret)

    def show(self, page: str, visit: PortalVisit, **values: Any) -> Response:
        return FormPages.show(
            self, page, visit, time=shown_time, kind_of=kind_of, needs_approval=needs_approval, **values
        )

    def refused(self, error: errors.WatchwordError, visit: PortalVisit) -> Response:
        match error.reason:
            case "SESSION_OVER":
                return self.go("/", PortalVisit(notice="session_over"))
            case "PASSWORD_NEEDED" if self.asks_password(visit):
                return self.go("/password", visit.but(password_due=True))
            case "PASSWORD_NEEDED":
                return self.go("/confirm", visit)
            case "PROOF_EXPOSED":  # that page says why
                return self.go("/me", visit)
            case "NOT_BY_ONESELF" | "LAST_WAY" | "NO_FACTOR" | "LIMIT_REACHED":
                return self.go("/me", visit.but(notice=error.reason.lower()))
        if visit.session and isinstance(error, errors.NotFound | errors.InvalidArgument):
            return self.go("/me", visit.but(notice="gone"))  # such as a device that another tab has removed
        raise error


def kind_of(device: self_service.Device) -> tuple[str, str]:
    """Return the name of a device's icon, and the label of its kind."""
    return ("APP", said("Watchword app")) if device.HasField("app") else KINDS.get(device.type, ("CODE", said("Code")))


def requires_session(
    page: Callable[[Any, Request, PortalVisit], Awaitable[Response]],
) -> Callable[[Any, Request, PortalVisit], Any]:
    """Decorate a page that requires a session, and the password if one is due."""

    @functools.wraps(page)
    async def guarded_page(self: Any, request: Request, visit: PortalVisit) -> Response:
        if not visit.session:
            return self.portal.go("/", PortalVisit(notice=visit.notice))  # type: ignore[no-any-return]
        if visit.password_due:
            return self.portal.go("/password", visit)  # type: ignore[no-any-return]
        if visit.for_pin and request.url.path != "/pin":
            return self.portal.go("/pin", visit)  # type: ignore[no-any-return]
        return await page(self, request, visit)

    return guarded_page
