"""Stores a service's state between two pages in a cookie, so that the servers are stateless."""

from typing import Protocol, Self

from starlette.requests import Request
from starlette.responses import Response

from frontends.web.forms import FormSealer


class SealedVisit(Protocol):
    """A service's `msgspec.Struct` in which every field has a default.

    `notice` is the key of the message at the top of the next page. `but` returns a copy with changes.
    """

    @property
    def notice(self) -> str: ...

    def but(self, **changes: object) -> Self: ...


class Visits[AVisit: SealedVisit]:
    """Seals visits into the session cookie `__Host-SERVICE`, which also expires after `seconds`.

    With a `path`, other services under the same host name don't receive it. Browsers then allow only `__Secure-`.
    """

    def __init__(self, forms: FormSealer, service: str, kind: type[AVisit], seconds: int, path: str = "/") -> None:
        self._forms = forms
        self._service = service
        self._kind = kind
        self._seconds = seconds
        self._path = path

    def read_visit(self, request: Request) -> AVisit:
        return self._forms.open(self._service, request.cookies.get(self._cookie, ""), self._kind) or self._kind()

    def store_in_cookie(self, answer: Response, visit: AVisit) -> None:
        """Store the visit in the response's cookie, or delete the cookie if the visit is empty."""
        if visit == self._kind():
            forget(answer, self._cookie, self._path)
        else:
            put(answer, self._cookie, self._forms.seal(self._service, visit, self._seconds), path=self._path)

    @property
    def _cookie(self) -> str:
        return f"__Host-{self._service}" if self._path == "/" else f"__Secure-{self._service}"


def put(answer: Response, name: str, value: str, seconds: int | None = None, path: str = "/") -> None:
    """Set a Secure, HttpOnly, SameSite=Lax cookie. Without `seconds`, it is a session cookie."""
    answer.set_cookie(name, value, max_age=seconds, path=path, secure=True, httponly=True, samesite="lax")


def forget(answer: Response, name: str, path: str = "/") -> None:
    answer.delete_cookie(name, path=path, secure=True, httponly=True, samesite="lax")
