"""Code shared by all pages of the app: its two cookies, and the handling of errors from the cluster."""

import base64
import re
from collections.abc import Mapping
from dataclasses import dataclass
from typing import ClassVar, Final

import msgspec
from starlette.requests import Request
from starlette.responses import Response

from frontends.app.notices import DONE, WRONG
from frontends.web.form_pages import FormPages
from frontends.web.visits import forget, put
from watchword import errors
from watchword.app_calls import AppCalls

STEP_S: Final = 600  # the lifetime of an activation code
COOKIE: Final = "__Host-device"
COOKIE_S: Final = 400 * 86_400  # the maximum that browsers allow; renewed each time the app is opened


class Step(msgspec.Struct, frozen=True, array_like=True):
    """The app's state between two pages, sealed in a cookie.

    - `notice`: the message for the next page; see `notices.py`.
    - `code`: the activation code.
    - `declined`: the ID of the request that the user denied. The next page asks why.
    """

    notice: str = ""
    code: str = ""
    declined: str = ""

    def __repr__(self) -> str:
        return "Step()"  # without the code

    def but(self, **changes: object) -> Step:
        return msgspec.structs.replace(self, **changes)


@dataclass(frozen=True, slots=True)
class AppPages(FormPages[Step]):
    """The base of the app's pages. `cluster` provides the calls of the `relay` role."""

    service: ClassVar[str] = "app"
    done: ClassVar[Mapping[str, str]] = DONE
    wrong: ClassVar[Mapping[str, str]] = WRONG

    cluster: AppCalls

    def refused(self, error: errors.WatchwordError, visit: Step) -> Response:
        if error.reason != "VISIT_OVER":
            raise error
        answer = self.go("/open", visit.but(notice="visit_over"))
        forget(answer, COOKIE)
        return answer

    def start_visit(self, secret: bytes) -> Response:
        """Store a new visit secret on the device, and redirect to the start page."""
        return remember(self.go("/", Step()), secret)


def secret_of(request: Request) -> bytes:
    """The visit secret of this device; empty if it has none."""
    text = request.cookies.get(COOKIE, "")
    return base64.urlsafe_b64decode(f"{text}=") if re.fullmatch("[A-Za-z0-9_-]{43}", text) else b""


def remember(answer: Response, secret: bytes) -> Response:
    put(answer, COOKIE, base64.urlsafe_b64encode(secret).decode().rstrip("="), COOKIE_S)
    return answer
