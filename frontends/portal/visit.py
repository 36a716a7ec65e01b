"""The portal's state for a user between two pages, which is stored in cookies. The web servers are stateless."""

import re
import secrets

import msgspec
from starlette.requests import Request
from starlette.responses import Response

from frontends.web.second_factor import TOO_OFTEN_AFTER
from frontends.web.visits import put

VISIT_S = 3600  # the session in it ends after 15 minutes
NAME_MAX = 256  # characters of a typed name, so that it fits into the cookie
BROWSER_COOKIE = "__Host-browser"
BROWSER_S = 30 * 86_400  # the maximum lifetime of a link


class PortalVisit(msgspec.Struct, frozen=True, array_like=True):
    """A user's state, sealed in a cookie that lasts for the browser session.

    - `session`: the cluster's session. `user`: the name that was entered, or the session's user.
    - `password_due`: the directory password is required before any other page is shown.
    - `is_new`: the user came from an emailed link, and is guided through enrollment. `has_first`: the first method is
      enrolled. `for_pin`: the link was for choosing a PIN, and the session can do nothing else.
    - `link`: the link's secret. `opened_by`: the secret of the link that has opened the session.
    - `call`: the ID of a challenge that verifies a phone or signs the user in. `by_text`, `by_app`: it uses a text
      message or the Watchword app. `where`: the phone. `number`: the digits to enter on it.
    - `has_password`: the password was correct. `pin_due`: it was correct, and the PIN is required next.
    - `is_mailed`: a code for the second proof was sent by email.
    - `by_fallback`: the sign-in page asks for a recovery code or a bypass.
    - `then`: the service whose sign-in page sent the user to enroll, and continues afterwards. `methods`: those that
      it accepts.
    - `is_local`: the session's user has no directory password.
    - `expired`: the permanent ID of the account whose password was correct, but must be changed.
    - `rejected`: the wrong entries that this browser has sent. It says nothing about any account.
    - `is_backup`, `replaces_phone`: the number that is being verified is the backup phone's, or replaces another.
    - `notice`: the message for the next page; see `notices.py`. `until_ms`: the end of the lock that it names.
    """

    session: bytes = b""
    user: str = ""
    password_due: bool = False
    is_new: bool = False
    link: str = ""
    call: str = ""
    by_text: bool = False
    where: str = ""
    number: str = ""
    notice: str = ""
    has_password: bool = False
    by_app: bool = False
    pin_due: bool = False
    has_first: bool = False
    for_pin: bool = False
    is_mailed: bool = False
    by_fallback: bool = False
    then: str = ""
    methods: tuple[str, ...] = ()
    is_local: bool = False
    expired: str = ""
    opened_by: str = ""
    rejected: int = 0
    is_backup: bool = False
    replaces_phone: bool = False
    until_ms: int = 0

    def __repr__(self) -> str:
        return "PortalVisit()"  # without names and secrets

    def but(self, **changes: object) -> PortalVisit:
        return msgspec.structs.replace(self, **changes)

    def after_refusal(self, notice: str, too_often: str = "too_often") -> PortalVisit:
        rejected = self.rejected + 1
        return self.but(rejected=rejected, notice=too_often if rejected >= TOO_OFTEN_AFTER else notice)


def browser_of(request: Request) -> str:
    """Return this browser's random ID, to which an emailed link is bound, or an empty string if it has none."""
    name = request.cookies.get(BROWSER_COOKIE, "")
    return name if re.fullmatch("[0-9a-f]{64}", name) else ""


def new_browser(answer: Response) -> None:
    put(answer, BROWSER_COOKIE, secrets.token_hex(32), BROWSER_S)
