"""How a SAML or OpenID Connect sign-in ends: the way back to the application, or the log line of a refusal."""

from collections.abc import Mapping
from typing import Final
from urllib.parse import urlencode

from starlette.responses import RedirectResponse, Response
from structlog.typing import FilteringBoundLogger

from frontends.web.pages import PageRenderer, form_action_for

SENT_CHARACTERS_MAX: Final = 512


def back_to(
    pages: PageRenderer, url: str, fields: Mapping[str, str], *, is_posted: bool, has_link: bool = False
) -> Response:
    """Send the browser to a registered return URL. The application may redirect it anywhere from there.

    `has_link`: a page with a link replaces the redirect. A phone's browser may open an app only after a tap.
    """
    if is_posted:
        return pages.answer("web/pages/onward.html", form_action=form_action_for(url), action=url, fields=fields)
    target = f"{url}{'&' if '?' in url else '?'}{urlencode(fields)}" if fields else url
    return pages.answer("web/pages/onward.html", action=target) if has_link else RedirectResponse(target, 303)


def escape_for_log(sent: str) -> str:
    """A request's value for the log. Escapes show the characters that only look like the registered ones."""
    return sent[:SENT_CHARACTERS_MAX].encode("unicode_escape").decode()[:SENT_CHARACTERS_MAX]


def log_refusal(log: FilteringBoundLogger, application: str, why: str, cause: str, sent: str = "") -> None:
    """`sent` is the value that was refused. It must be none that can hold a secret or a user's name."""
    log.warning("sign_in_refused", why=why, application=application, cause=cause, sent=escape_for_log(sent))
